"""An exception fails only its request if a fault or a timeout explains it, and otherwise the seed."""

import sys

import pytest
from test_applications import CELERY, celery_scenario, program, scenario

TOP = """
import asyncio, concurrent.futures, threading, time, asyncpg, psycopg, psycopg2
from unittest import mock
URL = app.database_url()
DUPLICATE = "INSERT INTO t VALUES (1, 0)"
def execute(sql):
    with psycopg.connect(URL, autocommit=True) as connection:
        connection.execute(sql)
def raise_state(state):
    execute(f"DO $$ BEGIN RAISE SQLSTATE '{state}'; END $$")
async def bug():
    await asyncio.sleep(0.01)
    {}["missing"]
"""
# As in Tortoise, every error is an `OperationalError`, and wraps the driver's as an argument.
MAPPER = """
class OperationalError(Exception): pass
class IntegrityError(OperationalError): pass
def wrap(kind, function, *arguments):
    try:
        function(*arguments)
    except Exception as error:
        raise kind(error)
"""
RESTART = (
    'faults: [(id: "restart", when: At("200ms"), do: Crash(node: Node("db1"), down: "100ms"))],'
)
FAILS = '"fails": Sometimes(event: "web.work.failed")'
SUCCEEDS = '"succeeds": Sometimes(event: "web.work.succeeded")'


def run(splitbrain, work, *, top="", rules=SUCCEEDS, code=0, flags=(), **options):
    written = program(splitbrain, work, top=TOP + top, is_async="await " in work)
    file = splitbrain.write("s.ron", scenario(rules=rules, **{"clients": 1, **options}))
    return splitbrain("run", file, *flags, program=written, code=code)


def requests_at(splitbrain, times, work, *, top="", rules=SUCCEEDS, more="", code=0):
    """Runs one request at each time. Their field `order` counts from 1."""
    asks = (
        f'(at: "{at}", ask: Call(to: "web.work", fields: {{"order": {order}}}))'
        for order, at in enumerate(times, 1)
    )
    lines = scenario(rules=rules, more=more).splitlines()
    lines = [
        f"workload: Requests([{', '.join(asks)}])," if "workload" in one else one for one in lines
    ]
    written = program(splitbrain, work, top=TOP + top, is_async="await " in work)
    return splitbrain(
        "run", splitbrain.write("s.ron", "\n".join(lines)), program=written, code=code
    )


BUGS = {
    "wrapped": ("wrap(IntegrityError, execute, DUPLICATE)", "IntegrityError"),
    "wrapped_syntax": ("wrap(OperationalError, execute, 'SELEC')", "syntax error"),
    "arguments": (
        "await (await asyncpg.connect(URL)).execute('SELECT $1::int', 1, 2)",
        "No fault or timeout explains",
    ),
    "closed": ("c = psycopg.connect(URL); c.close(); c.execute('SELECT 1')", "is closed"),
    "closed_in_c": ("c = psycopg2.connect(URL); c.close(); c.cursor()", "already closed"),
    "state": ("raise_state('55000')", "ObjectNotInPrerequisiteState"),
    "unregistered": (
        "import requests, responses; responses.start(); requests.get('https://example.com')",
        "from work)",
    ),
    "group": ("raise ExceptionGroup('both', [app.Conflict(), KeyError()])", "KeyError"),
    "thread": (
        "threading.Thread(target=wrap, args=(IntegrityError, execute, DUPLICATE)).start()",
        "IntegrityError",
    ),
}


@pytest.mark.parametrize("name", BUGS)
def test_an_unexplained_error_fails_the_seed(splitbrain, name):
    work, message = BUGS[name]
    output = run(splitbrain, work, top=MAPPER, code=1)
    assert "the program failed" in output
    assert message in output


OUTAGES = {
    "states": """
        for state in ("40001", "40P01", "08006", "57P03", "53300", "25P03", "57014", "55P03"):
            threading.Thread(target=wrap, args=(RuntimeError, raise_state, state)).start()
        raise_state("40001")""",
    "own": "raise psycopg2.OperationalError",
    "own_cause": "try: execute(DUPLICATE)\nexcept Exception as error: raise ConnectionError from error",
    "mock": "mock.Mock(side_effect=ConnectionResetError)()",
    "responses": """
        import requests, responses
        responses.get("https://example.com", body=requests.ConnectionError())
        responses.start()
        requests.get("https://example.com")""",
    "timeout": "await asyncio.wait_for(asyncio.sleep(1), 0.01)",
    "pool": """
        import psycopg_pool
        pool = psycopg_pool.ConnectionPool(URL, min_size=1, timeout=0.1, open=True)
        pool.getconn(), pool.getconn()""",
    "sqlalchemy_pool": """
        import sqlalchemy
        engine = sqlalchemy.create_engine(app.database_url("postgresql+psycopg"), pool_size=1, max_overflow=0, pool_timeout=0.1)
        engine.connect(), engine.connect()""",
}


@pytest.mark.parametrize("name", OUTAGES)
def test_an_explained_error_fails_the_request(splitbrain, name):
    run(splitbrain, OUTAGES[name], top=MAPPER, rules=FAILS)


def test_version_3_classifies_by_name(splitbrain):
    run(splitbrain, BUGS["wrapped"][0], top=MAPPER, rules=FAILS, flags=["--set", "version=3"])


def test_a_restart_explains_an_error_in_a_task_group(splitbrain):
    top = """
async def poll():
    async with await psycopg.AsyncConnection.connect(URL) as connection:
        for _ in range(8):
            await connection.execute("SELECT 1")
            await asyncio.sleep(0.1)"""
    work = """
        await asyncio.sleep(0)
        async with asyncio.TaskGroup() as group:
            group.create_task(poll())"""
    run(splitbrain, work, top=top, rules=FAILS, more=RESTART)


@pytest.mark.parametrize(
    ("connect", "use"),
    [
        ("psycopg.connect(URL)", "execute('SELECT 1')"),
        ("psycopg2.connect(URL)", "cursor().execute('SELECT 1')"),
        ("await asyncpg.connect(URL)", "execute('SELECT 1')"),
    ],
)
def test_a_kept_connection_was_lost_before_the_request(splitbrain, connect, use):
    work = f"""
        if not kept:
            kept.append({connect})
        {"await " * ("await" in connect)}kept[0].{use}"""
    times = ["10ms", "1s", "10s"]
    requests_at(splitbrain, times, work, top="kept = []", rules=FAILS, more=RESTART)


def test_an_earlier_loss_does_not_explain_a_wrong_call(splitbrain):
    work = """
        kept.append(await asyncpg.connect(URL))
        await kept[-1].execute("SELECT $1::int", *range(ctx.fields["order"]))
        await asyncio.sleep(0.3)
        await kept[-1].execute("SELECT 1")"""
    output = requests_at(splitbrain, ["10ms", "15s"], work, top="kept = []", more=RESTART, code=1)
    assert "the server expects 1 argument" in output


def test_a_thread_calls_the_excepthook(splitbrain):
    work = """
        def fail():
            raise ConnectionError
        seen = []
        threading.excepthook = lambda arguments: seen.append(arguments.thread)
        thread = threading.Thread(target=fail)
        thread.start()
        thread.join()
        assert seen == [thread]"""
    run(splitbrain, work)


@pytest.mark.skipif(sys.version_info < (3, 14), reason="`Thread(context=)` needs Python 3.14")
def test_a_thread_runs_in_its_given_context(splitbrain):
    work = """
        variable, context, seen = contextvars.ContextVar("v"), contextvars.Context(), []
        context.run(variable.set, 5)
        thread = threading.Thread(target=lambda: seen.extend([variable.get(), app.context()]), context=context)
        thread.start()
        thread.join()
        assert seen == [5, ctx]"""
    run(splitbrain, work, top="import contextvars")


def test_a_celery_task_raises_an_outage_on_purpose(splitbrain):
    top = CELERY.replace("raise self.retry(countdown=2)", "raise ConnectionError")
    top += "app.celery('__main__:queue', queue='jobs')"
    written = program(splitbrain, "count.delay(ctx.fields['order'], {})", top=top)
    output = splitbrain(
        "run", splitbrain.write("s.ron", celery_scenario()), program=written, code=1
    )
    assert "VIOLATED" in output
    assert "the program failed" not in output


HOLDERS = """
tasks = set()
class Service:
    def start(self):
        self.task = asyncio.create_task(bug())
service = Service()
pool = concurrent.futures.ThreadPoolExecutor()
"""
LOST = {
    "dropped": "asyncio.create_task(bug())",
    "in_a_set": "tasks.add(asyncio.create_task(bug()))",
    "in_an_attribute": "service.start()",
    "in_a_cycle": "cycle = [asyncio.create_task(bug())]; cycle.append(cycle)",
    "gathered": "asyncio.gather(bug())",
    "callback": "asyncio.get_running_loop().call_soon({}.pop, 'missing')",
    "executor": "pool.submit({}.pop, 'missing')",
    "kept_executor": "tasks.add(pool.submit({}.pop, 'missing'))",
    "kept_gather": "tasks.add(asyncio.gather(bug()))",
    "kept_in_executor": "tasks.add(asyncio.get_running_loop().run_in_executor(None, {}.pop, 'missing'))",
    "executor_callback": "pool.submit(int).add_done_callback(lambda _: {}['missing'])",
    "threadsafe": "asyncio.run_coroutine_threadsafe(bug(), asyncio.get_running_loop())",
}


@pytest.mark.parametrize("name", LOST)
def test_background_work_that_dies_fails_the_seed(splitbrain, name):
    output = run(splitbrain, f"{LOST[name]}\nawait asyncio.sleep(0)", top=HOLDERS, code=1)
    assert "KeyError: 'missing'" in output


AWAITED_LATER = """
if ctx.fields["order"] == 1:
    tasks.add(asyncio.create_task(bug()))
else:
    await asyncio.gather(*tasks, return_exceptions=True)
"""


@pytest.mark.parametrize(("times", "is_warned"), [(["10ms", "15s"], False), (["10ms"], True)])
def test_a_task_that_may_be_awaited_later_gets_at_most_a_warning(splitbrain, times, is_warned):
    output = requests_at(splitbrain, times, AWAITED_LATER, top=HOLDERS)
    assert ("background work died of KeyError in bug" in output) == is_warned


def test_retrieved_and_expected_exceptions_raise_no_alarm(splitbrain):
    work = """
        async def outage():
            raise ConnectionError
        asyncio.create_task(outage())
        task = asyncio.create_task(bug())
        await asyncio.sleep(1)
        for wait in (lambda: task, lambda: asyncio.to_thread(lambda: list(pool.map({}.pop, "abc")))):
            try:
                await wait()
            except KeyError:
                pass"""
    assert "background work" not in run(splitbrain, work, top=HOLDERS)


LIBRARY = """
def descend(depth, function):
    return climb(depth - 1, function) if depth else function()
def climb(depth, function):
    return descend(depth, function)
def update(url):
    import psycopg
    psycopg.connect(url, autocommit=True).execute("UPDATE t SET n = 1 WHERE id = 1")
"""


@pytest.fixture
def library(splitbrain):
    """Installs a module as `pip install --target` does."""
    splitbrain.write("target/library.py", LIBRARY)
    splitbrain.write("target/library-1.dist-info/RECORD", "library.py,,\n")
    splitbrain.environment["PYTHONPATH"] += f":{splitbrain.folder / 'target'}"
    return "import library"


def test_a_deep_library_does_not_hide_the_projects_line(splitbrain, library):
    output = run(splitbrain, "library.descend(60, {}.popitem)", top=library, code=1)
    assert "(in descend from work)" in output
    assert "library.descend(60," in output


def test_a_story_names_the_library_and_the_project(splitbrain, library):
    rules = '"zero": Always(no_rows: "SELECT n FROM t WHERE n > 0")'
    output = run(splitbrain, "library.update(URL)", top=library, rules=rules, code=1)
    assert "library.py:8 from sim.py:" in output
