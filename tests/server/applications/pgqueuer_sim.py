from splitbrain import app

import asyncio
from datetime import timedelta

import asyncpg
from pgqueuer.db import AsyncpgDriver
from pgqueuer.qm import QueueManager
from pgqueuer.queries import Queries


async def connect():
    return AsyncpgDriver(await asyncpg.connect(app.database_url()))


@app.setup
async def setup():
    await Queries(await connect()).install()


@app.handler("web.submit")
async def submit(ctx):
    await Queries(await connect()).enqueue("work", None)


@app.handler("worker.run", restart=True)
async def run(ctx):
    manager = QueueManager(await connect())

    @manager.entrypoint("work", retry_timer=timedelta(seconds=2), serialized_dispatch=True)
    async def work(job):
        await asyncio.sleep(0.05)

    await manager.run(dequeue_timeout=timedelta(seconds=1))


app.main()
