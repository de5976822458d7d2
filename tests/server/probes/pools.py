"""Exhaustion, reset and reuse. A temporary table shows whether a connection is the same one."""

import asyncio

import asyncpg
import psycopg2.pool
import psycopg_pool
import sqlalchemy
from sqlalchemy.ext.asyncio import create_async_engine

from .harness import BUMP, PATIENCE, probe

LEAVE = "CREATE TEMP TABLE mine AS SELECT set_config('work_mem', '5MB', false)"
LOOK = "SELECT to_regclass('mine')::text, current_setting('work_mem')"


@probe("psycopg")
def pool(lab):
    with psycopg_pool.ConnectionPool(lab.url, min_size=1, open=False) as pool:
        with pool.connection() as connection:
            connection.execute(LEAVE)
            lab.call(pool.getconn, timeout=0.05)

        connection = pool.getconn()
        connection.execute(BUMP)
        pool.putconn(connection)
        pool.check()
        with pool.connection() as connection:
            lab.note(connection.execute(LOOK).fetchall())
            connection.close()
        with pool.connection() as connection:
            lab.note(connection.execute(LOOK).fetchall())


@probe("psycopg_async")
async def queue(lab):
    async def reset(connection):
        await connection.execute("DISCARD TEMP")
        await connection.commit()

    async def work():
        async with pool.connection() as connection:
            await connection.execute(LEAVE)
            return await (await connection.execute(f"{BUMP} RETURNING n")).fetchone()

    async with psycopg_pool.AsyncConnectionPool(
        lab.url, min_size=2, reset=reset, open=False
    ) as pool:
        lab.note(sorted(await asyncio.gather(*(work() for _ in range(5)))))


@probe("psycopg2")
def threaded(lab):
    pool = psycopg2.pool.ThreadedConnectionPool(1, 1, lab.url)
    lab.cleanup.callback(pool.closeall)
    connection = pool.getconn()
    lab.call(pool.getconn)
    connection.cursor().execute(f"{LEAVE}; COMMIT; BEGIN; {BUMP}")
    pool.putconn(connection)
    cursor = pool.getconn().cursor()
    cursor.execute(LOOK)
    lab.note(cursor.fetchall())
    lab.call(connection.reset)
    cursor.execute(LOOK)
    lab.note(cursor.fetchall())


@probe("asyncpg", waits=True)
async def reset(lab):
    async with asyncpg.create_pool(lab.url, min_size=1, max_size=1) as pool:
        async with pool.acquire() as connection:
            await connection.execute(f"{LEAVE}; SET lock_timeout = '1min'")
            await lab.wait(pool.acquire(timeout=0.05))
        await lab.wait(pool.fetch(LOOK))

        holder = lab.hold()
        waiter = await lab.start_task(pool.execute(BUMP))
        waiter.cancel()
        await lab.wait(waiter)
        await lab.wait(pool.fetch(LOOK, timeout=PATIENCE))
        holder.commit()


def engine_options(lab):
    url = lab.url.replace("postgresql", f"postgresql+{lab.driver}", 1)
    return {"url": url, "pool_size": 1, "max_overflow": 0, "pool_timeout": 0.05}


def use_engine(lab, engine):
    with engine.connect() as connection:
        connection.exec_driver_sql(LEAVE)
        connection.commit()
        connection.exec_driver_sql(BUMP)
        lab.call(engine.connect)
    with engine.connect().execution_options(isolation_level="SERIALIZABLE") as connection:
        lab.note(connection.exec_driver_sql(LOOK).all())
        lab.call(connection.exec_driver_sql, "INSERT INTO t VALUES (1)")
    with engine.connect() as connection:
        lab.note(connection.get_isolation_level())
        connection.invalidate()
    with engine.begin() as connection:
        lab.note(connection.exec_driver_sql(LOOK).all())
    engine.dispose()


@probe("psycopg", "psycopg2")
def engine(lab):
    use_engine(lab, sqlalchemy.create_engine(**engine_options(lab), pool_pre_ping=True))


@probe("asyncpg")
async def async_engine(lab):
    engine = create_async_engine(**engine_options(lab), pool_pre_ping=True)
    await sqlalchemy.util.greenlet_spawn(use_engine, lab, engine.sync_engine)
