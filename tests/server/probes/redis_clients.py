"""Uses each Redis client as applications do, and prints what it sends and what it returns.

python redis_clients.py PORT PARSER     against a real server
"""

# ruff: noqa: E501

import asyncio
import json
import re
import sys
import threading
import time

if sys.argv[2] != "hiredis":
    sys.modules["hiredis"] = None

import redis.asyncio
from django.conf import settings
from django.core.cache import caches

URL = f"redis://127.0.0.1:{sys.argv[1]}"
BACKENDS = {
    "default": "django.core.cache.backends.redis.RedisCache",
    "django_redis": "django_redis.cache.RedisCache",
}
settings.configure(
    CACHES={name: {"BACKEND": one, "LOCATION": f"{URL}/3"} for name, one in BACKENDS.items()}
)

COMMANDS = r"""
flushall(); set("a", 1, nx=True, ex=100); set("a", 2, nx=True); set("a", 3, get=True, keepttl=True)
expire("a", 50, gt=True); persist("a"); ttl("a"); incrby("a", 4); incrbyfloat("a", 0.1); incr("a")
getdel("a"); get("a"); mset({"x": b"\0\r\n\xff", "y": ""}); mget("x", "y", "z"); msetnx({"x": 1})
append("y", "é"); strlen("y"); rename("y", "z"); rename("y", "z"); exists("y", "z"); type("z")
set("big", "x" * 3_000_000); getrange("big", -3, -1); unlink("big"); set("a", 1, ex=0); lpush("x", 1)
hset("h", mapping={"a": 1, "b": 2}); hsetnx("h", "a", 5); hincrby("h", "a", 2); hgetall("h")
hmget("h", ["a", "c"]); hdel("h", "a", "b"); exists("h"); hgetall("h")
rpush("l", 1, 2, 3, 2); lrem("l", 1, 2); lmove("l", "m"); lrange("l", 0, -1); lpop("l", 5); lpop("l")
blpop(["l", "m"], 1); blpop("l", 0.05); blmove("l", "m", 0.05); ltrim("l", 0, 1)
sadd("s", 1, 2, 1); smembers("s"); sismember("s", 1); smove("s", "t", 1); spop("s"); scard("s")
zadd("r", {"a": 1.5, "b": 2}); zincrby("r", 1, "a"); zrange("r", 0, -1, withscores=True)
zscore("r", "b"); zrank("r", "a"); zremrangebyscore("r", 0, 2); bzpopmin("r", 1); zpopmin("r")
xadd("q", {"a": 1}, id="1-1"); xgroup_create("q", "g", 0); xgroup_create("q", "g", 0)
xreadgroup("g", "c", {"q": ">"}); xpending("q", "g"); xautoclaim("q", "g", "d", 0); xack("q", "g", "1-1")
xread({"q": "$"}, block=50); xrange("q"); setbit("b", 9, 1); bitcount("b"); pfadd("p", 1, 2); pfcount("p")
eval("return {1, 2.7, 'x', false, redis.call('get', KEYS[1])}", 1, "z"); evalsha("0" * 40, 0)
eval("return cjson.decode(ARGV[1]).a", 0, '{"a": 4}'); eval("return redis.error_reply('NO way')", 0)
pipeline().incr("n").incr("n").get("n").execute(); pipeline(False).incr("n").hgetall("h").execute()
pipeline().incr("x").incr("n").execute(); get("n"); keys("n*"); publish("nobody", 1); dbsize()
"""
CACHE = """
clear(); set("a", {"b": [1]}); get("a"); add("a", 2); add("n", 2); incr("n"); decr("n", 5); incr("none")
get_or_set("c", "x", None); set_many({"d": 1.5, "e": None}); get_many(["d", "e", "f"]); touch("d", 9)
has_key("d"); delete("d"); delete_many(["a", "c"]); set("n", 1, 0); get("n", "gone"); incr_version("e")
"""
DJANGO_REDIS = """
set("p1", 1, nx=True); persist("p1"); ttl("p1"); expire("p1", 5); keys("p*"); delete_pattern("p*")
incr("new", ignore_key_check=True); lock("l", timeout=5).acquire(token="t"); lock("l").acquire(blocking=False, token="u")
"""
LOCK = """
acquire(token="t"); locked(); owned(); extend(5); reacquire(); release(); release(); locked()
"""
lines = []


def record_commands(module):
    send = module.AbstractConnection.send_packed_command

    def call(connection, command, *arguments, **options):
        data = b"".join(command)
        # The order of two threads is not fixed outside.
        if threading.current_thread().name != "other":
            lines.append(f"sent {len(data)} bytes: {data[:600]}")
        return send(connection, command, *arguments, **options)

    module.AbstractConnection.send_packed_command = call


async def ask(target, calls):
    for call in re.split(r"; |\n", calls.strip()):
        try:
            result = eval(f"target.{call}")
            result = await result if hasattr(result, "__await__") else result
        except (redis.RedisError, ValueError) as error:
            result = error
        lines.append(f"{call} -> {sorted(result) if isinstance(result, set) else result!r}")


async def probe(client):
    other = redis.Redis.from_url(f"{URL}/1")
    await ask(client, "script_flush()" + COMMANDS)
    await ask(client.lock("lock", timeout=5), LOCK)

    expiring = client.lock("lock", timeout=0.05)
    await ask(expiring, "acquire(token='t')")
    time.sleep(0.1)
    await ask(expiring, "owned(); release()")

    transaction = client.pipeline()
    await ask(transaction, "watch('n'); get('n'); multi()")
    other.incr("n")
    await ask(transaction, "set('n', 0).execute()")

    pusher = threading.Timer(0.05, other.rpush, ["late", 1])
    pusher.name = "other"
    pusher.start()
    await ask(client, "brpop('late', 4)")
    pusher.join()

    subscriber = client.pubsub()
    await ask(subscriber, "psubscribe('news.*'); get_message(timeout=4)")
    await ask(other, "publish('news.a', 1); publish('news.b', 2)")
    await ask(
        subscriber, "get_message(timeout=4); get_message(timeout=4); get_message(timeout=0.05)"
    )
    await ask(subscriber, "punsubscribe(); get_message(timeout=4)")


async def transcript():
    for module in (redis.connection, redis.asyncio.connection):
        record_commands(module)
    for package in (redis, redis.asyncio):
        for options in ({}, {"protocol": 2}, {"protocol": 3}):
            await probe(package.Redis.from_url(f"{URL}/1", **options))
    await ask(caches["default"], CACHE)
    await ask(caches["django_redis"], CACHE.rstrip() + DJANGO_REDIS)
    return lines


if __name__ == "__main__":
    print(json.dumps(asyncio.run(transcript())))
