"""Handlers for the services of a `System`. The scenario's action `Program` runs them.

    @handler("shop.checkout")
    async def checkout(ctx: Context) -> None:
        async with ctx.db.transaction() as tx:
            tx.insert("orders", ctx.fields["order"], status="placed")
            tx.outbox("orders", "OrderPlaced")

Each instance of a service has its own global variables, and loses them when it crashes.
"""

from __future__ import annotations

import asyncio
import inspect
import itertools
import traceback
from collections import deque
from collections.abc import Callable, Coroutine, Mapping
from datetime import timedelta
from types import TracebackType
from typing import Any, NoReturn, TypeVar

from . import isolation, node, runtime, sql
from .loop import DELAY_MAX, Timeout
from .sql import Row, SqlError, SqlTransaction, SqlValue

__all__ = [
    "Cache",
    "Conflict",
    "Context",
    "Database",
    "Fields",
    "Leases",
    "OutcomeUnknown",
    "Refused",
    "Row",
    "SqlError",
    "SqlTransaction",
    "SqlValue",
    "Transaction",
    "Value",
    "handler",
    "main",
]

#: The value of a field, a column or a key.
Value = int | bool | str
#: The fields of a request, a row or a response.
Fields = dict[str, Any]

Function = Callable[["Context"], Coroutine[Any, Any, Mapping[str, SqlValue] | None]]
Handler = TypeVar("Handler", bound=Function)

#: The handlers that the latest run of the main file has registered.
_registered: dict[str, Function] = {}


class Refused(node.Refused):
    """The request had no effect, and the answer is final. Unless a handler catches it, its own
    request is refused, or its event is consumed."""

    def __init__(self, reason: str = "refused") -> None:
        super().__init__(reason)
        self.reason = reason


class Conflict(Exception):
    """The request had no effect, and may succeed later: a row has changed, a lease is held, or a
    fencing token is stale. Unless a handler catches it, the handler fails and may be retried."""

    def __init__(self, reason: str = "conflict") -> None:
        super().__init__(reason)
        self.reason = reason


class OutcomeUnknown(Exception):
    """The request may or may not have taken effect. Unless a handler catches it, the handler fails
    and may be retried."""

    def __init__(self, reason: str = "timeout") -> None:
        super().__init__(reason)
        self.reason = reason


class SqlRefused(SqlError, Refused):
    """A statement violates a constraint, has an invalid value, or follows an error."""


class SqlConflict(SqlError, Conflict):
    """A transaction has rolled back, and may succeed if it runs again."""


class SqlOutcomeUnknown(SqlError, OutcomeUnknown):
    """A commit got no answer."""


_ERRORS = {"refused": Refused, "conflict": Conflict, "unknown": OutcomeUnknown}
_SQL_ERRORS = {"refused": SqlRefused, "conflict": SqlConflict, "unknown": SqlOutcomeUnknown}
#: The prefixes of the SQLSTATEs that refuse a request. Other final errors are bugs in the handler.
_REFUSING_SQLSTATES = ("22", "23", "25P02")
#: The exceptions after which a handler may run again.
_RETRIED = (Conflict, OutcomeUnknown, Timeout)


def handler(name: str, /) -> Callable[[Handler], Handler]:
    """Registers the code of the handler `"service.name"`. It may return fields for its caller."""
    if not isinstance(name, str):
        raise TypeError('name the service and the handler: @handler("shop.checkout")')

    def register(function: Handler) -> Handler:
        if not inspect.iscoroutinefunction(inspect.unwrap(function)):
            raise TypeError(f"the handler {name!r} must be `async def`")
        if name in _registered and not runtime.Server.is_running:
            raise ValueError(f"the handler {name!r} is registered twice")
        _registered[name] = function
        return function

    return register


def main() -> None:
    """Runs the registered handlers."""
    if not runtime.Server.is_running:
        names = sorted(_registered)
        for function in _registered.values():
            isolation.isolate_package_of(function.__module__)
        _registered.clear()
        runtime.serve("System", {"handlers": names}, _ServiceHost)


def _fail(error: Exception) -> NoReturn:
    """Fails the seed, even if the handler catches the exception."""
    stack = traceback.extract_stack()
    frames = [frame for frame in stack if not frame.filename.startswith(runtime.INTERNAL)]
    message, place = f"{type(error).__name__}: {error}", traceback.format_list(frames[1:][-10:])
    failure = {"do": "fail", "message": message, "traceback": runtime._relative("".join(place))}
    isolation.Sandbox.current.effects.add(failure)
    raise error


class Context(sql.Statements):
    """One execution of a handler. Calls and events carry the trigger's fields and the given ones.
    A task that the handler creates may use it after the handler has ended."""

    def __init__(self, host: _ServiceHost, task: int, fields: Fields) -> None:
        #: The fields of the request, event or timer.
        self.fields: Mapping[str, Any] = fields
        #: The name of this instance, such as `shop2`.
        self.instance = host.name
        #: The version that this instance runs: "Old", or "New" after a deploy.
        self.version = host.version
        #: The service's database.
        self.db = Database(self)
        self._context, self._host, self._task = self, host, task
        #: The time of each cache miss, which guards the fill.
        self._misses: dict[tuple[str, Value], int] = {}

    def transaction(self, *, isolation: str | None = None, standby: bool = False) -> SqlTransaction:
        """Returns a SQL transaction for `async with`. The statements in the block join it. The
        default isolation level is the database's. With `standby`, it only reads, on a standby.
        Within another transaction, it is a savepoint."""
        return SqlTransaction(self, isolation, standby)

    async def call(
        self, to: str, /, *, idempotency_key: Value | None = None, **fields: SqlValue
    ) -> Fields:
        """Calls a service or an external API under the service's `calls` policy, including its
        retries. Returns the fields of the response."""
        key = None if idempotency_key is None else _key(idempotency_key)
        return await self._fields("call", to=to, idempotency_key=key, fields=self._encoded(fields))

    async def publish(self, topic: str, event: str, /, **fields: SqlValue) -> None:
        """Sends an event straight to the broker, outside any transaction."""
        await self._request("publish", topic=topic, name=event, fields=self._encoded(fields))

    async def enqueue(
        self,
        queue: str,
        job: str,
        /,
        fields: Mapping[str, SqlValue] | None = None,
        *,
        after: float | timedelta | None = None,
        **more: SqlValue,
    ) -> None:
        """Sends a job straight to a queue, outside any transaction. `after`, in seconds, replaces
        the queue's `delay`."""
        seconds = after.total_seconds() if isinstance(after, timedelta) else after
        nanoseconds = None if seconds is None else round(min(max(seconds, 0), DELAY_MAX) * 1e9)
        encoded = self._encoded({**(fields or {}), **more})
        await self._request("enqueue", queue=queue, job=job, fields=encoded, after=nanoseconds)

    async def query(self, view: str, /, **fields: SqlValue) -> Fields | None:
        """Returns a view's result, or None if it has none."""
        try:
            return await self._fields("query", view=view, fields=self._encoded(fields))
        except Refused:
            return None

    def cache(self, name: str, /) -> Cache:
        return Cache(self, name)

    def leases(self, name: str, /) -> Leases:
        return Leases(self, name)

    def emit(self, event: str, /, **fields: SqlValue) -> None:
        """Emits an event for the scenario's rules."""
        self._add("emit", name=event, fields=self._encoded(fields))

    def step(self, name: str, /) -> None:
        """Marks a place where faults can strike."""
        self._add("step", name=name)

    def reply(self, **fields: SqlValue) -> None:
        """Answers the request or acknowledges the event now. The handler continues."""
        self._add("reply", fields=self._encoded(fields))

    def _add(self, effect: str, /, **members: Any) -> None:
        self._host.instance.effects.add({"do": effect, "task": self._task, **members})

    _fail = staticmethod(_fail)

    def _encoded(self, fields: Mapping[str, SqlValue]) -> dict[str, Any]:
        try:
            return {name: sql.encode(f"the field {name}", value) for name, value in fields.items()}
        except TypeError as error:
            self._fail(error)

    @staticmethod
    def _error(result: dict[str, Any]) -> Exception:
        outcome, sqlstate = result["outcome"], result.get("sqlstate")
        if sqlstate is None:
            return _ERRORS[outcome](result["reason"])
        is_bug = outcome == "refused" and not sqlstate.startswith(_REFUSING_SQLSTATES)
        kind = SqlError if is_bug else _SQL_ERRORS[outcome]
        return kind(sqlstate, result["message"], result["reason"])

    def _send(self, effect: str, /, **members: Any) -> asyncio.Future[Any]:
        host = self._host
        request_id = next(host.request_ids)
        self._add(effect, id=request_id, **members)
        future = host.requests[request_id] = host.instance.loop.create_future()
        return future

    async def _request(self, effect: str, /, **members: Any) -> dict[str, Any]:
        result: dict[str, Any] = await self._send(effect, **members)
        if result["outcome"] != "done":
            raise self._error(result)
        return result

    async def _fields(self, effect: str, /, **members: Any) -> Fields:
        fields: Fields = (await self._request(effect, **members))["fields"]
        return fields

    def _end(self, task: asyncio.Task[Any]) -> None:
        fields, reason = None, None
        try:
            fields = task.result()
        except (node.Refused, Conflict, OutcomeUnknown) as error:
            reason = getattr(error, "reason", "refused")
        except Timeout:
            reason = "timeout"
        if not isinstance(fields, Mapping | None):
            raise TypeError(f"a handler returned {fields!r}, not a dict of fields or None")
        self._add("end", fields=self._encoded(fields or {}), reason=reason)

    def _end_boot(self, task: asyncio.Task[Any]) -> None:
        """Nothing retries a `Boot` handler, so every exception fails the seed."""
        task.result()
        self._end(task)


class Database:
    """A service's database."""

    def __init__(self, context: Context) -> None:
        self._context = context

    async def get(self, table: str, key: Value, /, *, standby: bool = False) -> Fields | None:
        """Reads a row outside any transaction. A standby may lag."""
        return (
            await self._context._fields("read", table=table, key=_key(key), standby=standby) or None
        )

    def transaction(self) -> Transaction:
        """Returns a transaction for `async with`."""
        return Transaction(self._context)


class Transaction:
    """An optimistic, serializable transaction. Writes are buffered. The end of the `async with`
    block commits them, and raises `Conflict` if a row that was read has changed. An exception in
    the block discards them. After several reads, `Conflict` replaces it if a row has changed."""

    def __init__(self, context: Context) -> None:
        #: After the commit, the version of the last written row.
        self.version: int | None = None
        self._context = context
        self._reads: dict[tuple[str, Value], Fields | None] = {}
        self._writes: list[dict[str, Any]] = []
        self._is_open = False

    async def __aenter__(self) -> Transaction:
        if self._is_open:
            raise RuntimeError("the transaction is already open")
        self.version, self._reads, self._writes, self._is_open = None, {}, [], True
        return self

    async def __aexit__(
        self,
        kind: type[BaseException] | None,
        error: BaseException | None,
        traceback: TracebackType | None,
    ) -> None:
        self._is_open = False
        # A single read is atomic by itself.
        may_be_skewed = len(self._reads) > 1
        if error is None:
            if self._writes or may_be_skewed:
                self.version = (await self._commit(self._writes)).get("version")
        elif may_be_skewed and isinstance(error, Exception) and not isinstance(error, _RETRIED):
            # The exception may stem from rows that never existed together.
            await self._commit([])

    async def _commit(self, writes: list[dict[str, Any]]) -> Fields:
        checks = [
            {"op": "expect", "table": table, "key": key, "version": row and row["version"]}
            for (table, key), row in self._reads.items()
        ]
        return await self._context._fields("commit", ops=checks + writes)

    async def get(self, table: str, key: Value, /) -> Fields | None:
        """Reads a row, including this transaction's writes. Returns None if it is missing."""
        self._require_open()
        if (table, key) not in self._reads:
            self._reads.setdefault((table, key), await self._context.db.get(table, key))
        row = self._reads[table, key]
        for write in self._writes:
            if (write.get("table"), write.get("key")) != (table, key):
                continue
            if write["op"] == "delete":
                row = None
            elif row is not None or write["op"] != "update":
                row = {self._context._host.keys[table]: key, **(row or {}), **write["fields"]}
        return None if row is None else dict(row)

    def insert(self, table: str, key: Value, /, **columns: Value) -> None:
        """Adds a row. The commit is refused with `already_exists` if there is one."""
        self._add(op="insert", table=table, key=_key(key), fields=_checked(columns))

    def update(self, table: str, key: Value, /, **columns: Value) -> None:
        """Sets columns of a row. The commit is refused with `not_found` if it is missing."""
        self._add(op="update", table=table, key=_key(key), fields=_checked(columns))

    def upsert(self, table: str, key: Value, /, **columns: Value) -> None:
        """Updates a row, or inserts it if it is missing."""
        self._add(op="upsert", table=table, key=_key(key), fields=_checked(columns))

    def delete(self, table: str, key: Value, /) -> None:
        """Deletes a row. The commit is refused with `not_found` if it is missing."""
        self._add(op="delete", table=table, key=_key(key))

    def outbox(self, topic: str, event: str, /, **fields: SqlValue) -> None:
        """Writes an event to the service's outbox. It has the version of the last written row."""
        self._add(op="outbox", topic=topic, name=event, fields=self._context._encoded(fields))

    def fence(self, leases: str, key: Value, token: int, /) -> None:
        """Makes the commit raise `Conflict` if the database has seen a higher token."""
        self._add(op="fence", lease=leases, key=_key(key), token=token)

    def _add(self, **write: Any) -> None:
        self._require_open()
        self._writes.append(write)

    def _require_open(self) -> None:
        if not self._is_open:
            raise RuntimeError("use a transaction inside `async with ctx.db.transaction() as tx`")


class Cache:
    """A look-aside cache."""

    def __init__(self, context: Context, name: str) -> None:
        self._context, self._name = context, name

    async def get(self, key: Value, /) -> Fields | None:
        """Returns the entry, or None after a miss."""
        result = await self._context._request("cache", op="get", cache=self._name, key=_key(key))
        if "missed_at" in result:
            self._context._misses[self._name, key] = result["missed_at"]
        return result.get("fields")

    async def fill(self, key: Value, /, **fields: Value) -> None:
        """Stores an entry. With `guarded_fills`, it needs a miss since the last invalidation."""
        missed_at = self._context._misses.get((self._name, _key(key)))
        await self._context._request(
            "cache",
            op="fill",
            cache=self._name,
            key=key,
            fields=_checked(fields),
            missed_at=missed_at,
        )

    async def invalidate(self, key: Value, /) -> None:
        await self._context._request("cache", op="invalidate", cache=self._name, key=_key(key))


class Leases:
    """A lease service."""

    def __init__(self, context: Context, name: str) -> None:
        self._context, self._name = context, name

    async def acquire(self, key: Value, /) -> int:
        """Takes a lease and returns its fencing token. Raises `Conflict` if it is held."""
        grant = await self._context._fields("lease", op="acquire", lease=self._name, key=_key(key))
        return int(grant["token"])

    async def release(self, key: Value, token: int, /) -> None:
        await self._context._request(
            "lease", op="release", lease=self._name, key=_key(key), token=token
        )


class _ServiceHost:
    """Connects one boot of a service instance to its events and effects."""

    def __init__(self, instance: runtime.Instance) -> None:
        self.instance = instance
        instance.loop.expected = (Refused, *_RETRIED)
        self.name, self.version = "", "Old"
        #: The key column of each table.
        self.keys: dict[str, str] = {}
        self.request_ids = itertools.count(1)
        self.requests: dict[int, asyncio.Future[Any]] = {}
        instance.loop.calls = self.requests
        self._handlers = dict(_registered)
        _registered.clear()

    def handle(self, event: dict[str, Any]) -> None:
        if "fields" in event:
            event["fields"] = {name: sql.decode(data) for name, data in event["fields"].items()}
        if event["on"] == "boot":
            self.name, self.keys = event["name"], event["keys"]
            self.version = event.get("version", "Old")
        elif event["on"] == "start":
            name = event["handler"]
            if name not in self._handlers:
                raise LookupError(f"register {name!r} outside `if __name__ == ...`")
            context = Context(self, event["task"], event["fields"])
            loop, work = self.instance.loop, self._handlers[name](context)
            if event.get("boot"):
                loop.create_task(work).add_done_callback(context._end_boot)
            else:
                loop.start_handler(work).add_done_callback(context._end)
        elif not (future := self.requests.pop(event["id"])).done():
            future.set_result(event)

    def state(self) -> dict[str, Any]:
        """Returns the global variables of the handlers' modules, except constants."""
        return {
            name: value
            for function in self._handlers.values()
            for name, value in getattr(inspect.unwrap(function), "__globals__", {}).items()
            if isinstance(value, int | float | str | dict | list | set | deque)
            and not (name.startswith("_") or name.isupper())
        }


def _key(key: Value) -> Value:
    return _checked({"key": key})["key"]


def _checked(fields: Mapping[str, Value]) -> dict[str, Value]:
    for name, value in fields.items():
        if not (node._is_integer(value) or isinstance(value, str)):
            _fail(TypeError(f"{name}={value!r} is not a 64-bit integer, a boolean or a string"))
    return dict(fields)
