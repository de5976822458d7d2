"""An application's process ids, signals, polling loops, sets and files behave as outside, and repeat."""

import subprocess
import sys

import pytest
from conftest import ROOT, violated
from test_applications import program, scenario
from test_errors import SUCCEEDS, TOP, requests_at, run

SIGNALS = """
import ctypes, os, signal
def attempt(pid):
    for send in (os.kill, os.killpg, lambda pid, number: signal.pidfd_send_signal(os.pidfd_open(pid), number)):
        send(os.getpid(), 0)
        try:
            send(pid, signal.SIGKILL)
        except ProcessLookupError:
            continue
        raise AssertionError
    os.kill(os.getppid(), 0)
def attempt_in_c(pid):
    attempt(pid)
    assert ctypes.CDLL(None).kill(pid, signal.SIGKILL) == -1
    assert ctypes.CDLL(None).sigqueue(pid, signal.SIGKILL, None) == -1
"""


def test_no_signal_reaches_a_real_process(splitbrain):
    with subprocess.Popen(["cat"], stdin=subprocess.PIPE, start_new_session=True) as real:
        top = f"{SIGNALS}\nattempt({real.pid})\napp.setup(lambda: attempt_in_c({real.pid}))"
        run(splitbrain, f"attempt_in_c({real.pid})", top=top)
        assert real.poll() is None


def test_a_signal_to_itself_calls_the_handler(splitbrain):
    work = """
        seen, stop = [], asyncio.Event()
        signal.signal(signal.SIGUSR1, lambda number, frame: seen.append(number))
        os.kill(os.getpid(), signal.SIGUSR1)
        signal.raise_signal(signal.SIGUSR1)
        signal.pthread_kill(threading.get_ident(), signal.SIGUSR1)
        assert seen == [signal.SIGUSR1] * 3
        asyncio.get_running_loop().add_signal_handler(signal.SIGTERM, stop.set)
        os.kill(os.getpid(), signal.SIGTERM)
        await stop.wait()"""
    run(splitbrain, work, top=SIGNALS)


def test_a_fatal_signal_to_itself_is_named(splitbrain):
    output = run(splitbrain, "os.kill(os.getpid(), signal.SIGTERM)", top=SIGNALS, code=1)
    assert "sends itself SIGTERM" in output


def test_each_boot_of_each_instance_has_its_own_id(splitbrain):
    handlers = '[(on: Boot("run"), do: [Program()])]'
    output = run(
        splitbrain,
        "pass",
        top="import os\napp.handler('worker.run')(lambda ctx: execute(f'INSERT INTO t VALUES ({os.getpid()})'))",
        services=f'"worker": (instances: 2, database: "db", handlers: {handlers})',
        more='faults: [(id: "crash", when: At("200ms"), do: Crash(node: Node("worker1"), down: "100ms"))],',
        rules='"three": Finally(no_rows: "SELECT count(*) FROM t HAVING count(*) <> 2 + 3")',
    )
    assert "PASS 1 property holds" in output


@pytest.mark.parametrize(
    ("age", "expected"),
    [(600, "None 1 2"), (None, "None 1 2"), (2, "None 1 None"), (0, "None None None")],
)
def test_a_persistent_connection_outlives_its_request(splitbrain, age, expected):
    splitbrain.write(
        "settings.py", f"SECRET_KEY = 'x'\nDATABASES = {{'default': {{'CONN_MAX_AGE': {age}}}}}"
    )
    work = f"""
        cursor, order = connection.cursor(), ctx.fields["order"]
        cursor.execute("SELECT nullif(current_setting('site.order', true), '')")
        assert str(cursor.fetchone()[0]) == {expected.split()}[order - 1]
        cursor.execute("SELECT set_config('site.order', %s, false)", [str(order)])"""
    top = "app.django('settings')\nfrom django.db import connection"
    requests_at(splitbrain, ["10ms", "1s", "5s"], work, top=top)


POLLS = {
    "thread_pool": "with ThreadPool(2) as pool: assert pool.map(abs, [-1, -2]) == [1, 2]\npool.join()",
    "clock": "end = time.time() + 0.5\nwhile time.time() < end: pass\nassert time.time() < end + 0.1",
    "counting": "end, n = time.monotonic() + 0.01, 0\nwhile time.monotonic() < end: n += 1",
    "lock": "lock = threading.Lock(); lock.acquire(); later(lock.release)\nwhile not lock.acquire(False): pass",
    "select": "r, w = os.pipe(); later(os.write, w, b'x')\nwhile not select.select([r], [], [], 0)[0]: pass",
    "event": "event = threading.Event(); later(event.set)\nwhile not event.wait(0): pass",
    "queue": """
        jobs = queue.Queue(); later(jobs.put, 1)
        while True:
            try: return jobs.get_nowait()
            except queue.Empty: pass""",
    "asyncio": "task = asyncio.create_task(asyncio.sleep(0.01))\nwhile not task.done(): await asyncio.sleep(0)",
    "ordinary": """
        assert len({time.time() for _ in range(100_000)}) == 1
        assert len(set(map(lambda _: time.time(), range(50_000)))) == 1""",
}


@pytest.mark.parametrize("name", POLLS)
def test_time_passes_for_a_loop_that_polls(splitbrain, name):
    top = """
import os, queue, select
from multiprocessing.pool import ThreadPool
def later(function, *arguments):
    threading.Timer(0.05, function, arguments).start()"""
    run(splitbrain, POLLS[name], top=top)


@pytest.mark.parametrize(
    ("driver", "cancel"),
    [
        ("psycopg", "connection.cancel()"),
        ("psycopg", "connection.cancel_safe()"),
        ("psycopg", "connection.pgconn.get_cancel().cancel()"),
        ("psycopg", "connection.pgconn.cancel_conn().blocking()"),
        ("psycopg2", "connection.cancel()"),
    ],
)
def test_a_blocking_cancel_returns(splitbrain, driver, cancel):
    work = f"""
        holder, connection = psycopg.connect(URL), {driver}.connect(URL)
        holder.execute("UPDATE t SET n = 1")
        timer = threading.Timer(0.2, lambda: {cancel})
        timer.start()
        try:
            connection.cursor().execute("UPDATE t SET n = 2")
        except {driver}.errors.QueryCanceled:
            return timer.join()
        raise AssertionError"""
    run(splitbrain, work)


OBJECTS = """
import copy, sqlalchemy
from sqlalchemy import orm
Base = orm.declarative_base()
class Row(Base):
    __tablename__ = "t"
    id = sqlalchemy.Column(sqlalchemy.Integer, primary_key=True)
def child(name):
    columns = {"id": sqlalchemy.Column(sqlalchemy.ForeignKey("t.id"), primary_key=True)}
    return type(name, (Base,), {"__tablename__": name, "row": orm.relationship(Row, backref=name), **columns})
CHILDREN = [child(name) for name in "abcde"]
engine = sqlalchemy.create_engine(app.database_url("postgresql+psycopg"))
app.setup(lambda: Base.metadata.create_all(engine))
class Plain: pass
class Slotted: __slots__ = ()
"""


def test_sets_of_objects_and_ids_repeat(splitbrain):
    work = """
        with orm.Session(engine) as session:
            session.query(Row).all()
            session.expunge_all()
            session.query(Row).options(*(orm.selectinload(getattr(Row, name)) for name in "abcde")).all()
        tasks = [asyncio.create_task(asyncio.sleep(0)) for _ in range(9)]
        for objects in (tasks, *([kind() for _ in range(9)] for kind in (Plain, Slotted, concurrent.futures.Future))):
            execute(f"SELECT '{[objects.index(one) for one in set(objects)]} {id(objects)} {id(objects[0])}'")
        await asyncio.wait(tasks)"""
    outputs = [run(splitbrain, work, top=OBJECTS, flags=["-v"]) for _ in range(2)]
    assert len({one.partition(" · trace ")[2].split()[0] for one in outputs}) == 1


def test_ids_stay_addresses_for_ctypes(splitbrain):
    run(splitbrain, "assert ctypes.cast(id(ctx), ctypes.py_object).value is ctx", top=SIGNALS)


def has_overlays():
    check = "from splitbrain.app import overlays; exit(not overlays.enter_namespace())"
    return subprocess.run([sys.executable, "-c", check], cwd=ROOT / "sdk/python").returncode == 0


@pytest.mark.parametrize("folder", ["'.'", "tempfile.gettempdir()", "settings.MEDIA_ROOT"])
def test_each_seed_starts_from_the_files_of_the_setup(splitbrain, folder):
    if folder == "'.'" and not has_overlays():
        pytest.skip("this machine denies mount namespaces")
    splitbrain.write("settings.py", "SECRET_KEY = 'x'\nMEDIA_ROOT = 'media'")
    top = f"""{TOP}
app.django("settings")
import pathlib, tempfile
from django.conf import settings
FOLDER = pathlib.Path({folder})
app.setup(lambda: (FOLDER / "log").write_text("start"))"""
    work = """
        with tempfile.NamedTemporaryFile() as file:
            execute(f"SELECT '{file.name}'")
        if (FOLDER / "log").read_text() == "start":
            execute("UPDATE t SET n = n + 1")
            (FOLDER / "log").write_text("done")"""
    written = program(splitbrain, work, top=top)
    rules = '"once": Always(no_rows: "SELECT n FROM t WHERE n > 1"), "runs": Finally(no_rows: "SELECT n FROM t WHERE n = 0")'

    file = splitbrain.write("s.ron", scenario(rules=rules))
    assert violated(splitbrain.sweep(file, "-n", 6, "-j", 2, program=written)) == {"rules.once"}
    assert not (splitbrain.folder / "media").exists()
    assert [one.read_text() for one in splitbrain.folder.glob("log")] in ([], ["start"])


COUNT_COMPILATIONS = """
import os, sys
LOG = os.open("compilations", os.O_WRONLY | os.O_CREAT | os.O_APPEND)
def count(event, arguments):
    if event == "compile" and str(arguments[1]).endswith("late.py"):
        os.write(LOG, b"x")
sys.addaudithook(count)
"""


def test_a_module_that_each_run_imports_is_compiled_once(splitbrain):
    splitbrain.write("late.py", "VALUE = 7")
    work = "import late; assert late.VALUE == 7"
    written = program(splitbrain, work, top=TOP + COUNT_COMPILATIONS)

    file = splitbrain.write("s.ron", scenario(rules=SUCCEEDS))
    assert not violated(splitbrain.sweep(file, "-n", 4, "-j", 1, program=written))
    assert (splitbrain.folder / "compilations").read_text() == "x"


def test_a_module_that_a_run_rewrites_is_compiled_again(splitbrain):
    work = """
        order = ctx.fields["order"]
        path = pathlib.Path(tempfile.gettempdir(), "generated.py")
        path.write_text(f"VALUE = {order}")
        assert SourceFileLoader("generated", str(path)).load_module().VALUE == order"""
    top = "import pathlib, tempfile\nfrom importlib.machinery import SourceFileLoader"
    requests_at(splitbrain, ["10ms", "20ms"], work, top=top)


def test_a_mocked_digest_does_not_mix_up_the_modules_that_a_run_imports(splitbrain):
    splitbrain.write("first.py", "VALUE = 1")
    splitbrain.write("second.py", "VALUE = 2")
    work = """
        with mock.patch("hashlib.sha256") as sha256:
            sha256.return_value.hexdigest.return_value = "0"
            import first, second
        assert (first.VALUE, second.VALUE) == (1, 2)"""
    run(splitbrain, work, top="from unittest import mock")


def test_files_survive_a_crash(splitbrain):
    work = """
        path = pathlib.Path(tempfile.gettempdir(), "marker")
        assert path.exists() == (ctx.fields["order"] == 2)
        path.touch()"""
    crash = (
        'faults: [(id: "crash", when: At("200ms"), do: Crash(node: Node("web1"), down: "100ms"))],'
    )
    requests_at(splitbrain, ["10ms", "2s"], work, top="import pathlib, tempfile", more=crash)


def test_a_write_that_outlives_the_run_gets_a_warning(splitbrain):
    path = f"/absent-{splitbrain.folder.name}/marker"
    work = f"try: open('{path}', 'w')\nexcept FileNotFoundError: pass"
    assert f"writes {path}, which outlives the run" in run(splitbrain, work, rules=SUCCEEDS)


def test_an_old_python_is_told_the_needed_version():
    code = "import sys; sys.version_info = (3, 9, 0); import splitbrain"
    done = subprocess.run(
        [sys.executable, "-c", code], cwd=ROOT / "sdk/python", capture_output=True, text=True
    )
    assert "needs Python 3.10 or newer" in done.stderr
