"""Registers probes, runs them one after another on the same tables, and writes what each saw."""

import asyncio
import contextlib
import functools
import inspect
import json
import threading
import time
import traceback

import asyncpg
import psycopg

from .drivers import SESSIONS

ALL = tuple(SESSIONS)
#: One driver for each of the two protocols, for probes that take real time.
BOTH_PROTOCOLS = ("psycopg", "psycopg2")
#: The timeout that probes set, as `150ms`. This and the other durations are in seconds.
TIMEOUT = 0.15
#: The longest wait for something that must happen.
PATIENCE = 10
#: The statement that waits for `Lab.hold`.
BUMP = "UPDATE t SET n = n + 1 WHERE id = 1"

#: The function, the driver and whether it must wait for a lock, by name.
PROBES = {}


def register(name, function, drivers, waits):
    topic = function.__module__.rpartition(".")[2]
    for driver in drivers:
        assert f"{topic}-{name}-{driver}" not in PROBES, name
        PROBES[f"{topic}-{name}-{driver}"] = (function, driver, waits)


def probe(*drivers, waits=False, cases=None):
    """Registers a function of a `Lab`. With `cases`, it also gets the value of each one."""

    def decorate(function):
        if cases is None:
            register(function.__name__, function, drivers, waits)
        for name, value in (cases or {}).items():
            case = functools.partial(function, case=value)
            case.__module__ = function.__module__
            register(f"{function.__name__}_{name}", case, drivers, waits)
        return function

    return decorate


def describe(error):
    """Returns the class of an exception, its SQLSTATE, and the server's message."""
    state = getattr(error, "sqlstate", None) or getattr(error, "pgcode", None)
    message = getattr(getattr(error, "diag", error), "message_primary", None)
    message = message or getattr(error, "message", None)
    return [f"{type(error).__module__}.{type(error).__name__}", state, message]


class Background(threading.Thread):
    def __init__(self, function):
        super().__init__(daemon=True)
        self._function, self._value, self._error = function, None, None
        self.start()

    def run(self):
        try:
            self._value = self._function()
        except Exception as error:
            self._error = error

    def result(self):
        self.join(PATIENCE)
        assert not self.is_alive(), "the call has not returned"
        if self._error:
            raise self._error
        return self._value


class Lab:
    """The connections and the observations of one probe."""

    def __init__(self, url, driver, monitor):
        self.url, self.driver, self.monitor = url, driver, monitor
        self.cleanup = contextlib.ExitStack()
        self.seen = []
        self.has_waited = False

    def session(self, **settings):
        session = SESSIONS[self.driver](self, settings)
        self.cleanup.callback(session.close)
        return session

    def connect(self, **options):
        """Returns a connection of psycopg, whatever the probe's driver is."""
        connection = psycopg.connect(self.url, **{"autocommit": True, **options})
        self.cleanup.callback(connection.close)
        return connection

    @contextlib.asynccontextmanager
    async def connect_async(self, **options):
        if self.driver == "asyncpg":
            connection = await asyncpg.connect(self.url, **options)
        else:
            connection = await psycopg.AsyncConnection.connect(self.url, autocommit=True, **options)
        try:
            yield connection
        finally:
            await connection.close()

    def note(self, *values):
        self.seen.append(json.loads(json.dumps(values, default=repr)))

    def outcome(self, function, *arguments, **options):
        try:
            return function(*arguments, **options)
        except Exception as error:
            return describe(error)

    def call(self, function, *arguments, **options):
        self.note(self.outcome(function, *arguments, **options))

    async def wait(self, awaitable):
        try:
            self.note(await awaitable)
        except (Exception, asyncio.CancelledError) as error:
            self.note(describe(error))

    @contextlib.contextmanager
    def catching(self):
        try:
            yield
        except Exception as error:
            self.note(describe(error))
        else:
            self.note("no error")

    def note_rows(self):
        """Notes the committed rows."""
        for table in ("t", "child"):
            self.note(table, self.monitor.execute(f"TABLE {table} ORDER BY 1, 2").fetchall())

    def hold(self, sql="UPDATE t SET n = n + 10 WHERE id = 1"):
        """Returns a connection whose open transaction has run `sql`."""
        holder = self.connect(autocommit=False)
        holder.execute(sql)
        return holder

    def until(self, condition):
        deadline = time.monotonic() + PATIENCE
        while not condition():
            assert time.monotonic() < deadline, "the condition has not come true"
            time.sleep(0.005)

    def waiters(self):
        return self.monitor.execute("SELECT count(*) FROM pg_locks WHERE NOT granted").fetchone()[0]

    def until_waiting(self, count=1):
        self.until(lambda: count <= self.waiters())
        self.has_waited = True

    def start_waiting(self, function, *arguments, count=1):
        """Calls a function in a thread, and returns that once `count` statements wait."""
        call = Background(lambda: self.outcome(function, *arguments))
        self.until_waiting(count)
        return call

    async def start_task(self, coroutine):
        """Returns a task once it waits for a lock."""
        task = asyncio.ensure_future(coroutine)
        await asyncio.to_thread(self.until_waiting)
        return task

    def time_out(self, function, *arguments):
        """Holds the lock until the call gives up. A wait that short can escape `pg_locks`."""
        holder = self.hold()
        start = time.monotonic()
        call = Background(lambda: self.outcome(function, *arguments))
        call.join(PATIENCE)
        self.has_waited = time.monotonic() - start >= TIMEOUT
        holder.commit()
        self.note(call.result())

    def outlast(self, function, *arguments):
        """Holds the lock for longer than `TIMEOUT`, and then frees it."""
        holder = self.hold()
        call = self.start_waiting(function, *arguments)
        call.join(1.5 * TIMEOUT)
        holder.commit()
        self.note(call.result())


def observe(url, name, monitor):
    function, driver, _ = PROBES[name]
    lab = Lab(url, driver, monitor)
    monitor.execute("DELETE FROM child; DELETE FROM t; INSERT INTO t VALUES (1), (2)")

    failure = None
    try:
        with lab.cleanup:
            if inspect.iscoroutinefunction(function):
                asyncio.run(asyncio.wait_for(function(lab), 3 * PATIENCE))
            else:
                function(lab)
    except Exception:
        failure = traceback.format_exc()

    # The server may still be ending the transactions of the closed connections.
    monitor.execute("BEGIN; LOCK t, child; COMMIT")
    count = len(lab.seen)
    lab.note_rows()
    seen, tables = lab.seen[:count], lab.seen[count:]
    return {"seen": seen, "tables": tables, "has_waited": lab.has_waited, "failure": failure}


def run(url, names, output):
    with psycopg.connect(url, autocommit=True) as monitor:
        for name in names:
            print(json.dumps([name, observe(url, name, monitor)]), file=output, flush=True)
