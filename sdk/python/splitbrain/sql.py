"""SQL for the handlers of `splitbrain.service`, and the types of values that they exchange.

async with ctx.transaction(isolation="repeatable read"):
    free = await ctx.fetchval("SELECT free FROM stock WHERE item = $1", item)
    await ctx.execute("UPDATE stock SET free = $2 WHERE item = $1", item, free - 1)
"""

from __future__ import annotations

import asyncio
import contextlib
import contextvars
from datetime import datetime, timedelta, timezone
from decimal import Decimal
from types import TracebackType
from typing import TYPE_CHECKING, Any
from uuid import UUID

if TYPE_CHECKING:
    from .service import Context

#: The value of a SQL parameter or of a field. None is NULL, or an absent field.
SqlValue = int | bool | str | Decimal | datetime | timedelta | UUID | None
#: A row of a result, by column.
Row = dict[str, Any]

ISOLATION_LEVELS = ("read committed", "repeatable read", "serializable")

_EPOCH = datetime(1970, 1, 1, tzinfo=timezone.utc)
_MICROSECOND = timedelta(microseconds=1)

#: The latest transaction that this task, or the task that created it, has entered.
_current: contextvars.ContextVar[SqlTransaction | None] = contextvars.ContextVar(
    "transaction", default=None
)


class SqlError(Exception):
    """The failure of a statement or a commit. Except for a programming error, it is also a
    `Refused`, a `Conflict` or an `OutcomeUnknown`."""

    def __init__(self, sqlstate: str, message: str, reason: str = "refused") -> None:
        Exception.__init__(self, sqlstate, message, reason)
        #: PostgreSQL's error code, such as "40001".
        self.sqlstate = sqlstate
        self.message = message
        self.reason = reason

    def __str__(self) -> str:
        return f"{self.sqlstate}: {self.message}"


def encode(name: str, value: object) -> Any:
    """Converts the parameter or field `name` to JSON data."""
    if value is None or isinstance(value, str):
        return value
    if isinstance(value, int):
        return value if -(2**63) <= value < 2**63 else {"numeric": str(int(value))}
    if isinstance(value, Decimal):
        return {"numeric": str(value)}
    if isinstance(value, datetime):
        aware = value.replace(tzinfo=timezone.utc) if value.utcoffset() is None else value
        return {"timestamp": (aware - _EPOCH) // _MICROSECOND}
    if isinstance(value, timedelta):
        return {"interval": value // _MICROSECOND}
    if isinstance(value, UUID):
        return {"uuid": str(value)}
    raise TypeError(
        f"{name} has the unsupported type {type(value).__name__}; "
        "pass an int, bool, str, Decimal, datetime, timedelta, UUID or None"
    )


def decode(data: Any) -> Any:
    """Inverts `encode`. A datetime is in UTC."""
    match data:
        case {"numeric": text}:
            return Decimal(text)
        case {"timestamp": microseconds}:
            return _EPOCH + microseconds * _MICROSECOND
        case {"interval": microseconds}:
            return microseconds * _MICROSECOND
        case {"uuid": text}:
            return UUID(text)
    return data


class Statements:
    """Runs SQL in the service's database. `$1` is bound to the first parameter."""

    _context: Context

    async def execute(self, sql: str, /, *parameters: SqlValue) -> int:
        """Returns the number of rows that the statement wrote or returned."""
        return int((await self._run(sql, parameters))["count"])

    async def fetch(self, sql: str, /, *parameters: SqlValue) -> list[Row]:
        """Returns all rows."""
        result = await self._run(sql, parameters)
        return [_row(result["columns"], values) for values in result["rows"]]

    async def fetchrow(self, sql: str, /, *parameters: SqlValue) -> Row | None:
        """Returns the first row, or None if there is none."""
        result = await self._run(sql, parameters)
        return _row(result["columns"], result["rows"][0]) if result["rows"] else None

    async def fetchval(self, sql: str, /, *parameters: SqlValue) -> Any:
        """Returns the first column of the first row, or None if there is no row."""
        rows = (await self._run(sql, parameters))["rows"]
        return decode(rows[0][0]) if rows and rows[0] else None

    def _transaction(self) -> SqlTransaction | None:
        """Returns the transaction that a statement joins."""
        transaction = _current.get()
        while transaction is not None and not transaction._is_open:
            transaction = transaction._outer
        return transaction

    async def _run(self, sql: str, parameters: tuple[SqlValue, ...]) -> dict[str, Any]:
        if not isinstance(sql, str):
            self._context._fail(TypeError(f"SQL must be a str, not {type(sql).__name__}"))
        try:
            values = [encode(f"${nth}", value) for nth, value in enumerate(parameters, 1)]
        except TypeError as error:
            self._context._fail(error)
        if (transaction := self._transaction()) is None:
            return await self._context._request("sql", text=sql, parameters=values)
        return await transaction._request("sql", text=sql, parameters=values)


class SqlTransaction(Statements):
    """A transaction on one connection. The end of the `async with` block commits it, and an
    exception rolls it back. It takes one statement at a time, so concurrent ones wait.
    Within another transaction it is a savepoint, and an exception undoes only its own writes."""

    def __init__(self, context: Context, isolation: str | None, standby: bool = False) -> None:
        self._context, self._standby = context, standby
        self._isolation = None if isolation is None else str(isolation).lower().replace("_", " ")
        if self._isolation not in (None, *ISOLATION_LEVELS):
            levels = ", ".join(map(repr, ISOLATION_LEVELS))
            context._fail(ValueError(f"unknown isolation level {isolation!r}; use one of {levels}"))
        self._number: int | None = None
        self._connection = asyncio.Lock()
        self._operations: list[dict[str, Any]] = []
        self._is_open = self._has_begun = self._has_ended = False
        #: For a savepoint, the transaction or savepoint around it.
        self._outer: SqlTransaction | None = None
        self._inner: SqlTransaction | None = None

    async def __aenter__(self) -> SqlTransaction:
        if self._number is not None:
            self._context._fail(RuntimeError("call ctx.transaction() again for each attempt"))
        self._number = next(self._context._host.request_ids)
        if (outer := super()._transaction()) is not None:
            await self._define_savepoint(outer)
        self._is_open = True
        _current.set(self)
        return self

    async def __aexit__(
        self,
        kind: type[BaseException] | None,
        error: BaseException | None,
        traceback: TracebackType | None,
    ) -> None:
        self._is_open = False
        if self._outer is not None:
            await self._end_savepoint(self._outer, kind)
        elif kind is None:
            await self._commit()
        # A coroutine that is being closed must not wait.
        elif (rollback := self._roll_back()) is not None and kind is not GeneratorExit:
            await rollback

    def outbox(self, topic: str, event: str, /, **fields: SqlValue) -> None:
        """Writes an event to the service's outbox, just before the commit."""
        self._add(op="outbox", topic=topic, name=event, fields=self._context._encoded(fields))

    def fence(self, leases: str, key: int | bool | str, token: int, /) -> None:
        """Makes the commit raise `Conflict` if the database has seen a higher token."""
        self._add(op="fence", lease=leases, key=key, token=token)

    def _add(self, **operation: Any) -> None:
        # As a statement would, it belongs to the innermost savepoint.
        innermost = self._transaction()
        while innermost._inner is not None:
            innermost = innermost._inner
        innermost._operations.append(operation)

    async def _savepoint(self, verb: str) -> None:
        depth, outer = 0, self._outer
        while outer is not None:
            depth, outer = depth + 1, outer._outer
        await self._request("sql", text=f"{verb} nested_{depth}", parameters=[])

    async def _define_savepoint(self, outer: SqlTransaction) -> None:
        if self._isolation is not None or self._standby:
            self._context._fail(ValueError("a nested transaction takes no isolation or standby"))
        if outer._inner is not None:
            message = "two tasks have savepoints in one transaction; run them one after the other"
            self._context._fail(RuntimeError(message))
        self._outer, outer._inner = outer, self
        try:
            await self._savepoint("SAVEPOINT")
        except BaseException:
            outer._inner = None
            raise

    async def _end_savepoint(self, outer: SqlTransaction, kind: type[BaseException] | None) -> None:
        try:
            if kind is None:
                await self._savepoint("RELEASE SAVEPOINT")
                outer._operations += self._operations
            elif kind is not GeneratorExit:
                await self._undo_savepoint()
        except SqlError:
            await self._undo_savepoint()
            raise
        finally:
            outer._inner = None

    async def _undo_savepoint(self) -> None:
        # If the session is lost, the transaction's next statement reports that.
        with contextlib.suppress(SqlError):
            await self._savepoint("ROLLBACK TO SAVEPOINT")
            await self._savepoint("RELEASE SAVEPOINT")

    def _transaction(self) -> SqlTransaction:
        if not self._is_open:
            message = "use a transaction inside `async with ctx.transaction() as tx`"
            self._context._fail(RuntimeError(message))
        return self

    async def _request(self, effect: str, /, **members: Any) -> dict[str, Any]:
        if self._outer is not None:
            return await self._outer._request(effect, **members)
        async with self._connection:
            if self._has_ended:
                message = "an earlier error or cancellation has aborted the transaction"
                result = {"outcome": "refused", "reason": "refused", "sqlstate": "25P02"}
                raise self._context._error({**result, "message": message})
            if not self._has_begun:
                self._has_begun, members["isolation"] = True, self._isolation
                if self._standby:
                    members["standby"] = True
            self._has_ended = effect == "sql_commit"
            try:
                return await self._context._request(effect, transaction=self._number, **members)
            except asyncio.CancelledError:
                # A driver cancels the statement on the server, which aborts the transaction.
                self._roll_back()
                raise

    async def _commit(self) -> None:
        # As in PostgreSQL, the commit of an aborted transaction is no error.
        if self._operations or (self._has_begun and not self._has_ended):
            try:
                await self._request("sql_commit", ops=self._operations)
            except asyncio.CancelledError:
                self._roll_back()
                raise
        self._has_ended = True

    def _roll_back(self) -> asyncio.Future[Any] | None:
        is_needed, self._has_ended = self._has_begun and not self._has_ended, True
        return self._context._send("sql_rollback", transaction=self._number) if is_needed else None


def _row(columns: list[str], values: list[Any]) -> Row:
    return dict(zip(columns, map(decode, values), strict=True))
