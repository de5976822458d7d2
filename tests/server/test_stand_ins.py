"""Redis, Celery's worker and the ASGI server give the answers of the real ones."""

import pytest
from test_applications import program, scenario

TOP = """
import asyncio, celery, httpx, redis, time
site = celery.Celery("site", broker="redis://localhost", backend="redis://localhost")
app.celery("__main__:site", queue="jobs")
store = redis.Redis()
celery.signals.task_revoked.connect(lambda **it: store.set("expired", int(it["expired"])), weak=False)

@site.task
def inner():
    return 1
@site.task
def outer():
    return outcome(lambda: inner.delay().get(timeout=1))

async def slow(scope, receive, send):
    assert scope["type"] == "http"
    await asyncio.sleep(6)
    store.incr("served")
    await send({"type": "http.response.start", "status": 200})
    await send({"type": "http.response.body"})
client = app.asgi(slow, "web")

def outcome(function):
    try:
        return function()
    except Exception as error:
        return type(error).__name__
def state(result):
    time.sleep(1)
    return result.state
def watched(key, change):
    with store.pipeline() as pipeline:
        pipeline.watch(key)
        change()
        pipeline.multi()
        return pipeline.set("other", 1).execute()
async def status(**options):
    try:
        return (await client.get("/", **options)).status_code
    except httpx.ReadTimeout:
        await asyncio.sleep(7)
        return "ReadTimeout"
"""
PREPARATION = """
store.rpush("list", 1)
store.xadd("stream", {"a": 1}, id="1-1")
store.xgroup_create("stream", "group", 0)
"""
#: Each expression, with its value on the real server and in version 4 of the models.
ANSWERS = {
    "outer.delay().get(timeout=5)": ("RuntimeError", 1),
    "state(inner.apply_async(serializer='pickle'))": ("PENDING", "SUCCESS"),
    "state(inner.apply_async(countdown=0.5, expires=0.1)) and store.get('expired')": (b"1", None),
    "store.eval('redis.replicate_commands() return 1', 0)": (1, "ResponseError"),
    "watched('list', lambda: store.lmpop(1, 'list', direction='LEFT'))": ("WatchError", [True]),
    "store.keys('list')": ([], [b"list"]),
    "watched('stream', lambda: store.xreadgroup('group', 'me', {'stream': '>'}))": ([True], [True]),
    "watched('stream', lambda: store.xdel('stream', '1-1'))": ("WatchError", [True]),
    "'addr' in store.client_info()": (True, False),
    "asyncio.run(status(timeout=0.1))": ("ReadTimeout", 200),
    "asyncio.run(status())": (200, 200),
    "store.get('served')": (b"2", b"2"),
}
PROGRAM = 'Program(enqueues: {"jobs": ["inner", "outer"]}, emits: ["checked"])'
WORKER = f""""worker": (instances: 2, handlers: [
    (on: Job("jobs", "inner"), do: [{PROGRAM}]), (on: Job("jobs", "outer"), do: [{PROGRAM}])])"""


@pytest.mark.parametrize(("version", "column"), [("", 0), ("version: 4,", 1)])
def test_each_answer(splitbrain, version, column):
    checks = [
        f"assert (found := outcome(lambda: {code})) == {answers[column]!r}, found"
        for code, answers in ANSWERS.items()
    ]
    text = scenario(
        system='queues: {"jobs": (preset: Celery)},',
        action=PROGRAM,
        services=WORKER,
        rules='"checked": Sometimes(event: "checked")',
        clients=1,
        more=version,
    )
    text = text.replace('"20s"', '"40s"')
    written = program(splitbrain, "\n".join([PREPARATION, *checks, 'ctx.emit("checked")']), top=TOP)
    output = splitbrain("run", splitbrain.write("s.ron", text), program=written)
    assert ("is not in `accept_content`" in output) == (column == 0)


def test_a_pipeline_pickles_its_key_once(splitbrain):
    top = """
import pickle, redis
from splitbrain.adapters.fakeredis import store
def fill():
    pickled, dumps = [], pickle.dumps
    pickle.dumps = lambda value: pickled.append(value) or dumps(value)
    with redis.Redis().pipeline(transaction=False) as pipeline:
        for field in range(500):
            pipeline.hset("prices", field, 1)
        pipeline.hdel("prices", 0).execute()
    pickle.dumps = dumps
    assert len(pickled) <= 2, len(pickled)
fill()"""
    written = program(splitbrain, 'assert redis.Redis().hlen("prices") == 499', top=top)
    text = scenario(rules='"ends": Sometimes(event: "web.work.succeeded")', clients=1)
    splitbrain("run", splitbrain.write("s.ron", text), program=written)
