"""Imports, set-ups, start-ups and workers behave as they do outside."""

import pytest
from test_applications import program, scenario

RUNS = '"runs": Sometimes(event: "web.work.succeeded")'


def run(splitbrain, top, work="pass", *, code=0, rules=RUNS, **options):
    written = program(splitbrain, work, top=top)
    text = scenario(rules=rules, **options)
    return splitbrain("run", splitbrain.write("s.ron", text), program=written, code=code)


IMPORTS = {
    "tracing": ("import opentelemetry.sdk.trace as t; t.TracerProvider()", "pass"),
    "kept_pool": (
        "pool = ThreadPoolExecutor(1); assert pool.submit(abs, -1).result() == 1",
        "assert pool.submit(abs, -2).result() == 2",
    ),
    "sleeping_thread": ("t = Thread(target=time.sleep, args=[3]); t.start(); t.join()", "pass"),
    "polling": ("t = Thread(); t.start()\nwhile t.is_alive(): time.sleep(0.1)", "pass"),
    "asyncio": ("asyncio.run(asyncio.to_thread(time.sleep, 1))", "pass"),
    "loop_thread": (
        "loop = asyncio.new_event_loop(); Thread(target=loop.run_forever).start()\n"
        "ask = lambda: asyncio.run_coroutine_threadsafe(asyncio.sleep(0.1, 5), loop).result(); ask()",
        "assert ask() == 5",
    ),
    "allowed": (
        "app.command('echo'); text = subprocess.check_output(['echo', 'x'], timeout=1)",
        "assert text == b'x\\n'",
    ),
    "answered": (
        "app.command('git describe', output='$v1 %s'); app.command('git', status=3)\n"
        "assert subprocess.call(['/usr/bin/git', 'push']) == 3",
        "assert os.popen('git describe --tags').read() == '$v1 %s'",
    ),
}
MODULES = """import asyncio, os, subprocess, sys, time, psycopg
from concurrent.futures import ThreadPoolExecutor
from threading import Event, Thread
"""


@pytest.mark.parametrize("name", IMPORTS)
def test_an_import_waits_or_runs_a_command(splitbrain, name):
    top, work = IMPORTS[name]
    run(splitbrain, MODULES + top, work)


@pytest.mark.parametrize(
    ("top", "work", "code", "phrase"),
    [
        ("Event().wait()", "pass", 2, "none of its threads ends that wait"),
        ("while True: time.sleep(1)", "pass", 2, "none of its threads ends that wait"),
        ("subprocess.run(['true'])", "pass", 2, 'allow it with app.command("true")'),
        ("app.command('true')", "subprocess.run(['true'])", 1, "runs `true`"),
        ("app.startup('wbe')(print)", "pass", 0, '"wbe.startup" never runs'),
        ("app.setup('bd')(print)", "pass", 2, 'sets up "bd", which none of its services uses'),
    ],
)
def test_a_mistake_is_named(splitbrain, top, work, code, phrase):
    assert phrase in run(splitbrain, MODULES + top, work, code=code)


def crash(node, at):
    return f'faults: [(id: "crash", when: At("{at}"), do: Crash(node: Node("{node}"), down: "100ms"))],'


def test_requests_wait_for_the_startup_which_runs_at_each_boot(splitbrain):
    top = """
state = {}
@app.startup("web")
def start(ctx):
    time.sleep(0.3)
    state["connection"] = psycopg.connect(app.database_url(), autocommit=True)
    state["connection"].execute("UPDATE t SET n = n + 1")"""
    rules = f'{RUNS}, "twice": Finally(no_rows: "SELECT n FROM t WHERE n <> 2")'
    run(splitbrain, MODULES + top, "state['connection']", rules=rules, more=crash("web1", "5s"))


@pytest.mark.parametrize(
    ("restart", "kind", "end"),
    [(None, "def", "return"), (True, "def", "return"), (True, "async def", "sys.exit(1)")],
)
def test_a_worker_that_ends_starts_again_or_gets_a_warning(splitbrain, restart, kind, end):
    top = f"""
@app.handler("worker.run", restart={restart})
{kind} poll(ctx):
    try:
        connection = psycopg.connect(app.database_url(), autocommit=True)
        while True:
            connection.execute("UPDATE t SET n = n + 1")
            time.sleep(1)
    except psycopg.OperationalError:
        {end}"""
    output = run(
        splitbrain,
        MODULES + top,
        services='"worker": (database: "db", handlers: [(on: Boot("run"), do: [Program()])])',
        rules='"goes_on": Finally(no_rows: "SELECT n FROM t WHERE n < 5")',
        more=crash("db1", "500ms"),
        code=0 if restart else 1,
    )
    assert ("worker.run has returned after a lost connection" in output) == (not restart)


TWO_DATABASES = """Scenario(
    title: "Only workers",
    protocol: System(databases: {"first": (), "second": ()}, services: {
        "a": (database: "first", handlers: [(on: Boot("run"), do: [Program()])]),
        "b": (database: "second", handlers: [(on: Boot("run"), do: [Program()])]),
    }),
    checks: [Rules({"rule": Finally(no_rows: "%s")})],
    run: (for: "1s"),
)"""
TWO_SERVICES = """from splitbrain import app
import psycopg, redis
def execute(sql):
    with psycopg.connect(app.database_url()) as connection:
        connection.execute(sql)
def create():
    execute(f"CREATE TABLE t AS SELECT {redis.Redis().incr('setups')} AS n")
def run(ctx):
    execute(f"UPDATE t SET n = n * 10 + {int(redis.Redis().get('setups'))}")
for database, service in ("first", "a"), ("second", "b"):
    app.setup(database)(create)
    app.handler(f"{service}.run", restart=False)(run)
app.main()
"""


@pytest.mark.parametrize(
    ("query", "code", "phrase"),
    [
        ("SELECT n FROM first.t", 1, "(n 12)"),
        ("SELECT n FROM second.t", 1, "(n 22)"),
        ("SELECT a.n + b.n AS total FROM first.t a, second.t b", 1, "(total 34)"),
        ("SELECT a.n FROM t a, first.t b, second.t c", 2, "name the database"),
        ("SELECT n FROM t", 2, "name the database"),
    ],
)
def test_each_service_has_its_own_table_of_one_name(splitbrain, query, code, phrase):
    splitbrain.write("s.ron", TWO_DATABASES % query)
    written = splitbrain.write("sim.py", TWO_SERVICES)
    assert phrase in splitbrain("run", "s.ron", program=written, code=code)


def test_a_setup_that_reads_the_keys_of_another_is_not_cached(splitbrain):
    splitbrain.write("s.ron", TWO_DATABASES % "SELECT n FROM second.t")
    fill = "def create():\n    redis.Redis().get('setups') or redis.Redis().set('setups', open('n.txt').read())"
    text = TWO_SERVICES.replace("incr('setups')", "get('setups').decode()")
    splitbrain.write("sim.py", text.replace("def create():", fill))
    for digit in "34":
        splitbrain.write("n.txt", digit)
        assert f"(n {digit * 2})" in splitbrain("run", "s.ron", program="sim.py", code=1)


def test_a_file_below_the_folder_of_the_bytecode_is_an_input(splitbrain):
    splitbrain.environment["PYTHONPYCACHEPREFIX"] = str(splitbrain.folder.parent)
    top = "app.setup(lambda: psycopg.connect(app.database_url(), autocommit=True).execute(open('m.sql').read()))"
    for digit in "34":
        splitbrain.write("m.sql", f"UPDATE t SET n = {digit}")
        rules = '"shown": Finally(no_rows: "SELECT n FROM t")'
        assert f"(n {digit})" in run(splitbrain, MODULES + top, rules=rules, code=1)
