"""What the applications of both mappers share: their values, their answers, and Redis."""

import dataclasses
import functools
from datetime import datetime, timedelta, timezone


@dataclasses.dataclass
class Response:
    status_code: int


def extend(item, column):
    """Changes a column in a way that depends on its value."""
    now = datetime.now(timezone.utc)
    if column == "number":
        item.number += 1
    elif column == "due":
        item.due = (item.due or now) + timedelta(hours=1)
    elif column == "log":
        item.log += f"[{now:%X.%f}] seen\n"
    else:
        item.data = {"visits": [*item.data.get("visits", []), {"at": now.isoformat()}]}


def as_actor(function, variation):
    """`function` returns False if it refuses."""

    @functools.wraps(function)
    def actor():
        try:
            is_done = function() is not False
        except Exception:
            if variation.errors == "raise":
                raise
            return Response(500) if variation.errors == "500" else None
        answers = {"boolean": is_done, "response": Response(200 if is_done else 409)}
        return answers.get(variation.answer)

    return actor


def count_in_redis(is_repaired):
    import redis

    server = redis.Redis()

    def count():
        if is_repaired:
            server.incr("count")
        else:
            server.set("count", int(server.get("count") or 0) + 1)

    return [count]


def limited(work):
    """Lets two calls a minute do their work."""
    import redis

    server = redis.Redis()

    def call():
        count, _ = server.pipeline().incr("calls").expire("calls", 60).execute()
        if count > 2:
            return False
        return work()

    return [call]


def cached(read, count):
    """Caches a value that the writer does not change, although it drops the copy."""
    import redis

    server = redis.Redis()

    def show():
        if server.get("note") is None:
            server.set("note", read())

    def change():
        count()
        server.delete("note")

    return [show, change]
