"""The service `orders` stores an order, and has `billing` charge it."""

import contextlib
import os
from collections.abc import AsyncIterator
from typing import Any

import httpx
from fastapi import FastAPI, HTTPException, Request
from sqlalchemy import text
from sqlalchemy.ext.asyncio import create_async_engine

ATTEMPTS = 3


@contextlib.asynccontextmanager
async def lifespan(_api: FastAPI) -> AsyncIterator[dict[str, Any]]:
    engine = create_async_engine(os.environ["DATABASE_URL"])
    async with httpx.AsyncClient(base_url="http://billing", timeout=0.3) as billing:
        yield {"engine": engine, "billing": billing}
    await engine.dispose()


api = FastAPI(lifespan=lifespan)


async def charge(billing: httpx.AsyncClient, order: int) -> bool:
    headers = {"Idempotency-Key": f"order-{order}"}
    for _ in range(ATTEMPTS):
        with contextlib.suppress(httpx.TimeoutException):
            response = await billing.post("/charges", json={"order": order}, headers=headers)
            return bool(response.is_success)
    return False


@api.put("/orders/{order}")
async def place(order: int, request: Request) -> dict[str, bool]:
    async with request.state.engine.begin() as connection:
        insert = text("INSERT INTO orders VALUES (:id, false) ON CONFLICT DO NOTHING")
        await connection.execute(insert, {"id": order})

    if not await charge(request.state.billing, order):
        raise HTTPException(503, "the payment is not confirmed")

    async with request.state.engine.begin() as connection:
        update = text("UPDATE orders SET paid = true WHERE id = :id")
        await connection.execute(update, {"id": order})
    return {"paid": True}
