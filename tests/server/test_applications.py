"""Drivers, threads, Celery and HTTP clients work in an application, and nothing else is reached."""

import socket
import textwrap

import pytest
from conftest import ROOT, violated

SCHEMA = "CREATE TABLE t (id int PRIMARY KEY, n int); INSERT INTO t VALUES (1, 0), (2, 0)"


def scenario(*, rules=None, system="", action="Program()", services="", clients=3, more=""):
    rules = rules or '"counts": Finally(no_rows: "SELECT a.n FROM t a, t b WHERE a.n < b.n")'
    return f"""Scenario(
    title: "Test",
    protocol: System(
        databases: {{"db": (schema: "{SCHEMA}")}}, {system}
        services: {{"web": (database: "db", handlers: [(on: Request("work"), do: [{action}])]), {services}}},
    ),
    workload: Calls([(to: "web.work", clients: {clients}, think: "5ms", operations_max: 1, fields: {{"order": Unique}})]),
    checks: [Rules({{{rules}}})],
    run: (for: "20s"), {more}
)"""


def program(splitbrain, work, *, top="", is_async=False):
    body = textwrap.indent(textwrap.dedent(work).strip("\n"), "    ")
    kind = "async def" if is_async else "def"
    text = f"from splitbrain import app\n{textwrap.dedent(top)}\n@app.handler('web.work')\n{kind} work(ctx):\n{body}"
    return splitbrain.write("sim.py", f"{text}\napp.main()\n")


MODEL = """
from sqlalchemy import *
from sqlalchemy.ext.asyncio import AsyncSession, create_async_engine
from sqlalchemy.orm import *
class Base(DeclarativeBase): pass
class Row(Base):
    __tablename__ = "t"
    id: Mapped[int] = mapped_column(primary_key=True)
    n: Mapped[int]
engine = {create}(app.database_url("postgresql+{driver}"), pool_size=2, max_overflow=0)
"""
INCREMENTS = """
{async_}with {session}(engine) as session, session.begin():
    row = {await_}session.get(Row, 1, with_for_update={lock})
    row.n += 1
    {async_}with session.begin_nested():
        {await_}session.execute(update(Row).where(Row.id == 2).values(n=Row.n + 1))
"""


@pytest.mark.parametrize(
    ("driver", "is_async"),
    [("psycopg", False), ("psycopg2", False), ("asyncpg", True), ("psycopg", True)],
)
def test_sqlalchemy_loses_an_update_without_a_lock(splitbrain, driver, is_async):
    words = ("async ", "await ", "AsyncSession") if is_async else ("", "", "Session")
    top = MODEL.format(create="create_async_engine" if is_async else "create_engine", driver=driver)

    def write(lock):
        work = INCREMENTS.format(
            **dict(zip(("async_", "await_", "session"), words, strict=True)), lock=lock
        )
        return program(splitbrain, work, top=top, is_async=is_async)

    splitbrain.write("s.ron", scenario())
    assert "[sim.py:" in splitbrain("run", "s.ron", program=write(None), code=1)
    splitbrain("sweep", "s.ron", "-n", 30, "--chaos=aimed", program=write(True))


@pytest.mark.parametrize("variant", ["psycopg2", "pool"])
def test_django_with_another_driver_or_its_pool(splitbrain, variant):
    splitbrain.write("settings.py", "SECRET_KEY = 'x'")
    options = {"pool": {"min_size": 1, "max_size": 2}} if variant == "pool" else {}
    top = f"""
        import sys
        if {variant == "psycopg2"}: sys.modules["psycopg"] = None
        app.django("settings", DATABASES={{"default": {{"ENGINE": "django.db.backends.postgresql", "OPTIONS": {options}}}}})
        from django.db import connection, transaction"""
    work = """
        with transaction.atomic(), connection.cursor() as cursor:
            cursor.executemany("UPDATE t SET n = n + 1 WHERE id = %s", [[1], [2]])"""
    splitbrain.write("s.ron", scenario())
    splitbrain(
        "sweep", "s.ron", "-n", 30, "--chaos=aimed", program=program(splitbrain, work, top=top)
    )


def test_large_values_copy_and_threads(splitbrain):
    work = """
        def round_trip(size):
            with psycopg.connect(user="splitbrain", dbname="postgres") as connection:
                assert connection.execute("SELECT current_user, current_database()").fetchone() == ("simulation",) * 2
                with connection.cursor().copy("COPY t FROM stdin") as copy:
                    copy.write_row((size + ctx.fields["order"], 0))
                return len(connection.execute("SELECT %s::text", ["x" * size]).fetchone()[0])
        with ThreadPoolExecutor(2) as pool:
            assert list(pool.map(round_trip, [10, 2_000_000])) == [10, 2_000_000]"""
    top = "import psycopg\nfrom concurrent.futures import ThreadPoolExecutor"
    splitbrain.write("s.ron", scenario(clients=1))
    splitbrain("run", "s.ron", program=program(splitbrain, work, top=top))


CELERY = """
import celery, psycopg
queue = celery.Celery(broker="redis://localhost", backend="redis://localhost")
@queue.task(bind=True, name="shop.tasks.count")
def count(self, order, note):
    if self.request.retries == 0:
        raise self.retry(countdown=2)
    app.context().emit("counted", length=len(note["text"]))
"""


def celery_scenario(acknowledge="Before"):
    return scenario(
        system=f'queues: {{"jobs": (acknowledge: {acknowledge})}},',
        action='Program(enqueues: {"jobs": ["count"]})',
        services="""
            "worker": (database: "db", handlers: [(on: Job("jobs", "count"),
                do: [Program(enqueues: {"jobs": ["count"]}, emits: ["counted"])])])""",
        rules="""
            "runs": LeadsTo(after: "web.work.succeeded", any_of: (name: "counted", where: {"length": Is(500)}), per: "order"),
            "waits": Never(event: (name: "counted", when: "at < '2026-01-01 00:00:03'"))""",
    )


@pytest.mark.parametrize(
    ("options", "acknowledge", "message"),
    [
        ("", "Before", None),
        ("priority=5", "Before", "the option `priority`"),
        ("", "After", "`acks_late=False`"),
    ],
)
def test_celery(splitbrain, options, acknowledge, message):
    work = (
        f"count.apply_async((ctx.fields['order'], {{'text': 'x' * 500}}), countdown=1, {options})"
    )
    written = program(splitbrain, work, top=CELERY + "app.celery('__main__:queue', queue='jobs')")
    splitbrain.write("s.ron", celery_scenario(acknowledge))
    assert (message or "rules.runs holds") in splitbrain(
        "run", "s.ron", "--verbose", program=written, code=int(bool(message))
    )


URL = "https://pay.example.com/charges"
CLIENTS = {
    "requests": (
        f"with_requests.route('POST', '{URL}', 'psp.charge')",
        "requests.post",
        "requests.Timeout",
    ),
    "httpx": (
        f"with_httpx.route({{'{URL}': 'psp.charge'}})",
        "httpx.post",
        "httpx.TimeoutException",
    ),
    "httpx_async": (
        f"with_httpx.route({{'{URL}': 'psp.charge'}})",
        "await httpx.AsyncClient().post",
        "httpx.TimeoutException",
    ),
}


@pytest.mark.parametrize("client", CLIENTS)
def test_a_retry_after_the_clients_own_timeout_charges_twice(splitbrain, client):
    route, post, timeout = CLIENTS[client]
    splitbrain.environment["PYTHONPATH"] += f":{ROOT}/book/recipes/http_clients"
    work = f"""
        for _ in range(2):
            try:
                return ({post}("{URL}", json={{"amount": 5}})).raise_for_status()
            except {timeout}:
                continue"""
    top = f"import httpx, requests, with_httpx, with_requests\n{route}"
    text = scenario(
        system='externals: {"psp": (operations: {"charge": ()})},',
        action='Program(calls: ["psp.charge"])',
        rules='"once": AtMostOnce(event: "psp.charge", per: "order")',
    ).replace('(database: "db", h', '(database: "db", calls: (attempts_max: 1), h')
    splitbrain.write("s.ron", text)
    written = program(splitbrain, work, top=top, is_async=client == "httpx_async")
    splitbrain("run", "s.ron", program=written)
    assert violated(splitbrain.sweep("s.ron", "-n", 40, "--chaos=aimed", program=written)) == {
        "rules.once"
    }


@pytest.mark.parametrize("client", CLIENTS)
def test_a_client_gives_up_after_its_own_timeout(splitbrain, client):
    route, post, timeout = CLIENTS[client]
    splitbrain.environment["PYTHONPATH"] += f":{ROOT}/book/recipes/http_clients"
    work = f"""
        started = time.monotonic()
        with pytest.raises({timeout}):
            {post}("{URL}", json={{}}, timeout=0.1)
        assert time.monotonic() - started == pytest.approx(0.1)
        {post}("{URL}", json={{}}, timeout=0.5)"""
    top = f"import httpx, pytest, requests, time, with_httpx, with_requests\n{route}"
    text = scenario(
        system='externals: {"psp": (operations: {"charge": (latency: Fixed("300ms"))})},',
        action='Program(calls: ["psp.charge"])',
        rules='"runs": Sometimes(event: "web.work.succeeded")',
    )
    written = program(splitbrain, work, top=top, is_async=client == "httpx_async")
    splitbrain("run", splitbrain.write("s.ron", text), program=written)


@pytest.fixture
def servers(tmp_path):
    """A port on loopback and a folder with a Unix socket, neither of which may get a connection."""
    with socket.create_server(("127.0.0.1", 0)) as tcp, socket.socket(socket.AF_UNIX) as unix:
        unix.bind(str(tmp_path / ".s.PGSQL.5432"))
        unix.listen()
        yield {"port": tcp.getsockname()[1], "folder": tmp_path}
        for server in (tcp, unix):
            server.setblocking(False)
            with pytest.raises(BlockingIOError):
                server.accept()


ESCAPES = {
    "alias": "connections['tcp'].cursor()",
    "unix_alias": "connections['unix'].cursor()",
    "psycopg": "psycopg.connect('host=127.0.0.1 port={port}')",
    "psycopg2": "psycopg2.connect(host='{folder}')",
    "PGHOST": "os.environ['PGHOST'] = '{folder}'; psycopg.connect()",
    "asyncpg": "asyncio.run(asyncpg.connect(host='{folder}'))",
    "mail": "mail.send_mail('s', 'm', 'a@example.com', ['b@example.com'])",
    "http": "urllib.request.urlopen('http://127.0.0.1:{port}')",
}
ESCAPE = """
import asyncio, os, urllib.request, asyncpg, psycopg, psycopg2
alias = {{"ENGINE": "django.db.backends.postgresql", "NAME": "real"}}
aliases = {{"tcp": {{**alias, "HOST": "127.0.0.1", "PORT": {port}}}, "unix": {{**alias, "HOST": "{folder}"}}}}
app.django("settings", DATABASES=aliases, EMAIL_HOST="127.0.0.1", EMAIL_PORT={port})
from django.core import mail
from django.db import connections
def escape():
    try:
        {attempt}
    except Exception:
        pass
"""


@pytest.mark.parametrize("when", ["import", "setup", "handler"])
@pytest.mark.parametrize("name", ESCAPES)
def test_nothing_outside_is_reached(splitbrain, servers, name, when):
    splitbrain.write("settings.py", "SECRET_KEY = 'x'")
    top = ESCAPE.format(attempt=ESCAPES[name].format(**servers), **servers)
    top += {"import": "escape()", "setup": "app.setup(escape)", "handler": ""}[when]
    written = program(splitbrain, "escape()", top=top)
    output = splitbrain(
        "run",
        splitbrain.write("s.ron", scenario()),
        program=written,
        code=1 if when == "handler" else 2,
    )
    assert "which is outside the simulation" in output


def test_a_refusal_names_the_address_and_the_library(splitbrain, servers):
    work = f"await asyncpg.connect(host='127.0.0.1', port={servers['port']})"
    written = program(splitbrain, work, top="import asyncpg", is_async=True)
    output = splitbrain("run", splitbrain.write("s.ron", scenario()), program=written, code=1)
    assert f"reach 127.0.0.1:{servers['port']} through asyncpg" in output


def test_the_kernel_stops_a_c_library(splitbrain, servers):
    work = f"assert psycopg.pq.PGconn.connect(b'host=127.0.0.1 port={servers['port']}').status == psycopg.pq.ConnStatus.BAD"
    written = program(splitbrain, work, top="import psycopg")
    text = scenario(rules='"runs": Sometimes(event: "web.work.succeeded")')
    splitbrain("run", splitbrain.write("s.ron", text), program=written)


@pytest.mark.parametrize(
    ("work", "message"),
    [
        ("os.read(os.pipe()[0], 1)", "a thread blocks outside the simulation"),
        ("os.system('true')", "subprocesses are not available"),
        ("os._exit(3)", "process has ended with the status 3"),
        ("{}['missing']", "KeyError: 'missing' (in work)"),
        ("while True: pass", "in work"),
        ("try: raise app.OutcomeUnknown\nexcept Exception: raise os.error('bug')", "OSError: bug"),
    ],
)
def test_a_failure_names_its_cause(splitbrain, work, message):
    written = program(splitbrain, work, top="import os")
    assert message in splitbrain(
        "run", splitbrain.write("s.ron", scenario()), program=written, code=1
    )


def test_an_application_needs_the_server(splitbrain):
    written = program(splitbrain, "pass")
    output = splitbrain(
        "run", splitbrain.write("s.ron", scenario()), program=written, server=False, code=2
    )
    assert "add `--postgres`" in output


def test_a_test_client_raises_only_its_own_exception(splitbrain):
    splitbrain.write("settings.py", "SECRET_KEY = 'x'\nROOT_URLCONF = '__main__'")
    top = """
        app.django("settings")
        import time
        from django import db, http, test, urls
        def view(request, order):
            time.sleep(order)
            if order == 1:
                raise db.OperationalError
            return http.HttpResponse()
        urlpatterns = [urls.path("<int:order>", view)]"""
    written = program(splitbrain, "test.Client().get(f'/{ctx.fields[\"order\"]}')", top=top)
    rules = '"own": Never(event: (name: "web.work.failed", where: {"order": IsNot(1)}))'
    splitbrain("run", splitbrain.write("s.ron", scenario(rules=rules)), program=written)


def test_a_refusal_has_any_reason_and_a_fault_ends_only_its_thread(splitbrain):
    work = """
        def fail():
            raise ConnectionError
        threading.Thread(target=fail).start()
        raise app.Refused("sold out")"""
    rules = '"why": Never(event: (name: "web.work.refused", where: {"reason": Is("sold out")}))'
    written = program(splitbrain, work, top="import threading")
    assert "VIOLATED rules.why" in splitbrain(
        "run", splitbrain.write("s.ron", scenario(rules=rules)), program=written, code=1
    )


def test_a_commit_that_no_rule_could_see_is_inconclusive(splitbrain):
    work = """psycopg.connect(autocommit=True).execute("UPDATE t SET n = -1; COMMIT; UPDATE t SET n = 1")"""
    text = scenario(rules='"positive": Always(no_rows: "SELECT n FROM t WHERE n < 0")')
    written = program(splitbrain, work, top="import psycopg")
    assert "committed several times" in splitbrain(
        "run", splitbrain.write("s.ron", text), program=written, code=3
    )


# As on a busy machine, each new thread gets ahead of the scheduler that has started it.
SLOW_SCHEDULER = """
from splitbrain.app.state import REAL
def start_slowly(*arguments, start=REAL.start_thread):
    start(*arguments)
    pause = REAL.allocate_lock()
    pause.acquire()
    pause.acquire(timeout=0.05)
REAL.start_thread = start_slowly
"""


def test_a_run_does_not_depend_on_how_fast_the_scheduler_is(splitbrain):
    file = splitbrain.write("test.ron", scenario(clients=6))
    work = """
        if ctx.fields["order"] % 2:
            with psycopg.connect(app.database_url()) as connection:
                connection.execute("UPDATE t SET n = n + 1")
    """

    def trace(top):
        output = splitbrain("run", file, "-v", program=program(splitbrain, work, top=top))
        return output.partition(" · trace ")[2].split()[0]

    assert trace("import psycopg" + SLOW_SCHEDULER) == trace("import psycopg")
