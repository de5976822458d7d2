"""Runs both services in the simulation. It needs `with_httpx.py` of the recipe `http_clients`."""

import os
from typing import Any

from splitbrain import app

os.environ["DATABASE_URL"] = app.database_url("postgresql+asyncpg")

import alembic.command
import alembic.config

# SQLAlchemy and httpx import these late, which would cost time at each boot.
import asyncpg  # noqa: F401
import httpcore  # noqa: F401

import billing
import orders
import with_httpx

orders_client = app.asgi(orders.api, "orders")
billing_client = app.asgi(billing.api, "billing")
with_httpx.route({}, services={"billing": "billing.http"})


@app.setup("orders_db")
def migrate_orders() -> None:
    alembic.command.upgrade(alembic.config.Config("alembic.ini", ini_section="orders"), "head")


@app.setup("billing_db")
def migrate_billing() -> None:
    alembic.command.upgrade(alembic.config.Config("alembic.ini", ini_section="billing"), "head")


@app.handler("orders.place")
async def place(ctx: app.Context) -> Any:
    return await orders_client.put(f"/orders/{ctx.fields['order']}")


@app.handler("billing.http")
async def serve_billing(ctx: app.Context) -> Any:
    return await with_httpx.serve(billing_client, ctx)


app.main()
