"""The service `billing` means to charge once for each idempotency key. It has a race."""

import contextlib
import os
from collections.abc import AsyncIterator
from typing import Annotated, Any

from fastapi import Body, FastAPI, Header, HTTPException, Request
from redis.asyncio import Redis
from sqlalchemy import text
from sqlalchemy.ext.asyncio import create_async_engine

DAY = 24 * 3600


@contextlib.asynccontextmanager
async def lifespan(_api: FastAPI) -> AsyncIterator[dict[str, Any]]:
    engine = create_async_engine(os.environ["DATABASE_URL"])
    async with Redis.from_url("redis://cache:6379/0", decode_responses=True) as redis:
        yield {"engine": engine, "redis": redis}
    await engine.dispose()


api = FastAPI(lifespan=lifespan)


@api.post("/charges")
async def charge(
    order: Annotated[int, Body(embed=True)],
    key: Annotated[str, Header(alias="Idempotency-Key")],
    request: Request,
) -> None:
    redis = request.state.redis
    status = await redis.get(key)
    if status == "done":
        return
    if status is not None:
        raise HTTPException(409, "the charge is in progress")

    async with request.state.engine.begin() as connection:
        insert = text("INSERT INTO charges (order_id) VALUES (:order)")
        await connection.execute(insert, {"order": order})
    await redis.set(key, "done", ex=DAY)
