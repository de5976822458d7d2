"""Redis is one node for all instances, and faults reach it."""

import pytest
from conftest import violated
from test_applications import program, scenario

TOP = """
import psycopg, redis, redis.asyncio, time
client = redis.Redis(host="cache", password="secret")
def execute(sql):
    with psycopg.connect(app.database_url()) as connection:
        return connection.execute(sql).fetchone()[0]
"""
INCREMENT = """n = execute("SELECT n FROM t WHERE id = 1"); execute(f"UPDATE t SET n = CASE id WHEN 1 THEN {n + 1} ELSE n + 1 END RETURNING n")"""
ONCE = '"once": Always(no_rows: "SELECT n FROM t WHERE n > 1")'
WRITE = 'execute("UPDATE t SET n = n + 1 RETURNING n")'
RUNS = '"runs": Sometimes(event: "web.work.succeeded")'


def write(splitbrain, **options):
    return splitbrain.write(
        "s.ron", scenario(**options).replace('"web": (', '"web": (instances: 2, ')
    )


def fault(when, action):
    return f'faults: [(id: "fault", when: {when}, do: {action})],'


def test_a_lock_that_expires_during_a_pause_admits_two_holders(splitbrain):
    work = f"""
        with contextlib.suppress(redis.exceptions.LockError), client.lock("lock", timeout=1):
            {INCREMENT}"""
    written = program(splitbrain, work, top=TOP + "import contextlib")
    splitbrain("sweep", write(splitbrain, clients=4), "-n", 10, program=written)
    report = splitbrain.sweep("s.ron", "-n", 60, "--chaos=aimed", program=written)
    assert violated(report) == {"rules.counts"}

    pause = fault('Before(event: Step("web.work.Commit"))', 'Pause(node: Actor, for: "2s")')
    story = splitbrain("run", write(splitbrain, clients=4, more=pause), program=written, code=1)
    before, _, after = story.partition("removed an expired key (key lock)")
    taken = "NX PX 1000 [sim.py:11] → OK"
    assert before.count(taken) == 1 and "was paused" in before and taken in after, story
    assert "secret" not in splitbrain("run", "s.ron", "--trace", program=written, code=1)


def test_set_nx_is_an_idempotency_key_for_all_instances(splitbrain):
    work = f"if await redis.asyncio.Redis().set('key', 1, nx=True):\n    {WRITE}"
    written = program(splitbrain, work, top=TOP, is_async=True)
    sweep = (write(splitbrain, rules=ONCE), "-n", 40, "--chaos=aimed", "-j")
    one, other = (splitbrain.sweep(*sweep, jobs, program=written) for jobs in (1, 2))
    assert (violated(one), one["counts"]["hashes"]) == (set(), other["counts"]["hashes"])


@pytest.mark.parametrize(
    ("backend", "code", "phrase"),
    [
        ("django_redis.cache.RedisCache", 1, "ran GET :1:used [sim.py:"),
        ("django.core.cache.backends.redis.RedisCache", 1, "ran GET :1:used [sim.py:"),
        ("django.core.cache.backends.locmem.LocMemCache", 0, "a handler uses LocMemCache"),
    ],
)
def test_a_read_modify_write_of_the_cache_loses_an_update(splitbrain, backend, code, phrase):
    caches = {"default": {"BACKEND": backend, "LOCATION": "rediss://:secret@cache:6380/2"}}
    splitbrain.write("settings.py", f"SECRET_KEY = 'x'\nCACHES = {caches}")
    work = """
        if (used := cache.get("used", 0)) == 0:
            cache.set("used", used + 1)
            connection.cursor().execute("UPDATE t SET n = n + 1")"""
    top = "app.django('settings')\nfrom django.core.cache import cache\nfrom django.db import connection"
    written = program(splitbrain, work, top=top)
    splitbrain.write("s.ron", scenario(rules=ONCE, clients=5))
    assert phrase in splitbrain("sweep", "s.ron", "-n", 5, program=written, code=code)


@pytest.mark.parametrize(
    ("persistence", "kept"),
    [("Always", "early import late setup"), ("EverySecond", "early import setup"), ("Off", "")],
)
def test_the_scenario_says_what_a_crash_loses(splitbrain, persistence, kept):
    top = TOP + "client.set('import', 1)\napp.setup(lambda: client.mset({'setup': 1, 'gone': 1}))"
    work = f"""
        script = client.register_script("return redis.call('keys', '*')")
        assert client.delete("gone") and client.rpush("early", 1) and script()
        time.sleep(1.1)
        client.set("late", 1, ex=10)
        client.set("brief", 1, ex=1)
        time.sleep(2)
        assert client.script_exists(script.sha) == [False]
        assert b" ".join(sorted(script())) == b"{kept}" """
    crash = fault('At("1500ms")', 'Crash(node: Node("redis1"), down: "100ms")')
    system = f"redis: (persistence: {persistence}),"
    write(splitbrain, rules=RUNS, clients=1, system=system, more=crash)
    written = program(splitbrain, work, top=top)
    # The second command would take the set-up from the cache.
    for _ in range(2):
        splitbrain("sweep", "s.ron", "-n", 3, program=written)


@pytest.mark.parametrize(
    ("action", "error", "count"),
    [
        ('Crash(node: Node("redis1"), down: "1s")', "ConnectionError", 1),
        ('Pause(node: Node("redis1"), for: "1s")', "TimeoutError", 2),
        ('Cut(groups: [Nodes(["redis1"]), Rest], for: "1s")', "TimeoutError", 2),
    ],
)
def test_a_fault_raises_the_clients_own_error(splitbrain, action, error, count):
    work = f"""
        client = redis.Redis(socket_timeout=0.3, retry=None)
        client.incr("n")
        time.sleep(0.6)
        with pytest.raises(redis.{error}):
            client.incr("n")
        time.sleep(3)
        assert client.get("n") == b"{count}" """
    write(splitbrain, rules=RUNS, clients=1, more=fault('At("500ms")', action))
    splitbrain("run", "s.ron", program=program(splitbrain, work, top=TOP + "import pytest"))


def test_a_subscription_of_the_import_gets_messages(splitbrain):
    top = "heard = []\nlistener = client.pubsub()\nlistener.subscribe(news=heard.append)\nlistener.run_in_thread(1)"
    work = "time.sleep(0.1); client.publish('news', 1); time.sleep(0.1); assert len(heard) == 1"
    splitbrain(
        "run",
        write(splitbrain, rules=RUNS, clients=1),
        program=program(splitbrain, work, top=TOP + top),
    )


@pytest.mark.parametrize(
    ("action", "phrase"),
    [(WRITE, "redis1 restarted without the writes"), ("1 / 0", "ran SET key 1 NX")],
)
def test_a_story_has_its_cause_in_redis(splitbrain, action, phrase):
    work = f"time.sleep(ctx.fields['request'])\nif client.set('key', 1, nx=True): {action}"
    crash = fault('At("1500ms")', 'Crash(node: Node("redis1"), down: "100ms")')
    write(splitbrain, rules=ONCE, system="redis: (persistence: Off),", more=crash)
    assert phrase in splitbrain("run", "s.ron", program=program(splitbrain, work, top=TOP), code=1)


def test_a_crashed_worker_pops_nothing_and_no_database_is_needed(splitbrain):
    top = """
@app.handler("worker.run")
def run(ctx):
    while True:
        ctx.emit("done", order=int(redis.Redis("cache", socket_timeout=None).blpop("jobs")[1]))"""
    text = scenario(
        services='"worker": (handlers: [(on: Boot("run"), do: [Program(emits: ["done"])])])',
        rules='"done": LeadsTo(after: "web.work.started", any_of: "done", per: "order")',
        more=fault('At("300ms")', 'Crash(node: Node("worker1"), down: "1s")'),
    )
    work = "time.sleep(0.5); client.rpush('jobs', ctx.fields['order'])"
    splitbrain.write("s.ron", text.replace('database: "db", ', ""))
    splitbrain(
        "sweep", "s.ron", "-n", 5, program=program(splitbrain, work, top=TOP + top), server=False
    )


@pytest.mark.parametrize(
    ("top", "work", "phrase"),
    [
        (TOP, "client.execute_command('CLUSTER SLOTS')", "command CLUSTER is not simulated"),
        (TOP, "client.client_pause(5)", "command CLIENT PAUSE is not simulated"),
        (TOP, "client.eval(\"redis.pcall('latency')\", 0)", "command LATENCY is not simulated"),
        (TOP + "import sys; sys.modules['lupa'] = None", "client.ping()", "splitbrain[redis]"),
        (TOP, "client.eval('return cmsgpack.pack(1)', 0)", "`cmsgpack` of Redis's Lua is not"),
        ("", "import redis; redis.Redis().ping()", "add `redis: ()`"),
    ],
)
def test_what_cannot_run_fails_by_name_even_if_it_is_caught(splitbrain, top, work, phrase):
    written = program(splitbrain, f"try: {work}\nexcept Exception: pass", top=top)
    assert phrase in splitbrain("run", write(splitbrain), program=written, code=1)
