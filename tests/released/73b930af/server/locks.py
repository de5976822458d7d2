"""A lock in Redis expires while its holder is paused, so two instances count at once."""

from splitbrain import app

import psycopg
import redis

client = redis.Redis()


@app.handler("web.count")
def count(ctx):
    while not client.set("lock", ctx.instance, nx=True, px=1000):
        client.blpop("released", timeout=0.5)
    with psycopg.connect(app.database_url(), autocommit=True) as connection:
        (n,) = connection.execute("SELECT n + 1 FROM counters").fetchone()
        connection.execute("UPDATE counters SET n = %s, calls = calls + 1", (n,))
    client.delete("lock")


app.main()
