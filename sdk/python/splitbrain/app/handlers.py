"""The registered functions of an application, and the context of one execution."""

from __future__ import annotations

import copy
import dataclasses
from collections.abc import Callable, Mapping
from datetime import timedelta
from typing import Any, Protocol

from .. import guards, service, sql
from ..service import Fields, Value
from ..sql import SqlValue
from .messages import Call, Effect, Emit, EncodedFields, End, Enqueue, Request, Result, Setup, Start
from .scheduler import ORIGIN, nanoseconds


@dataclasses.dataclass
class Registry:
    setup: Callable[[], object] | None = None
    #: The set-ups of an application with several databases, by their database.
    setups: dict[str, Callable[[], object]] = dataclasses.field(default_factory=dict)
    #: The second phase of the set-up, which is never cached.
    fixtures: Callable[[], object] | None = None
    handlers: dict[str, Callable[[Context], object]] = dataclasses.field(default_factory=dict)
    #: The `Boot` handlers for which the others of their service wait, in order.
    startups: list[str] = dataclasses.field(default_factory=list)
    #: Whether a `Boot` handler starts again after it has returned, where the application says so.
    restarts: dict[str, bool] = dataclasses.field(default_factory=dict)
    #: The handlers of jobs, in whichever service.
    jobs: dict[str, Callable[[Execution], object]] = dataclasses.field(default_factory=dict)
    #: The functions to call once before the first fork, and in its thread around each execution.
    before_forks: list[Callable[[], None]] = dataclasses.field(default_factory=list)
    before_each: list[Callable[[Execution], None]] = dataclasses.field(default_factory=list)
    after_each: list[Callable[[Execution], None]] = dataclasses.field(default_factory=list)


REGISTRY = Registry()


class Host(Protocol):
    name: str

    def add(self, effect: Effect) -> None: ...

    def request(self, request: Request, timeout: float | None = None) -> Result:
        """Adds an effect, and waits for its result."""


class Context:
    """One execution of a handler. Its methods block the calling thread in virtual time."""

    def __init__(self, host: Host, start: Start | Setup) -> None:
        #: The fields of the request, job or timer.
        self.fields: Mapping[str, Any] = _decoded(start.fields) if isinstance(start, Start) else {}
        #: The name of this instance, such as `web2`.
        self.instance = host.name
        self._host, self._task = host, start.task
        self._timeout: float | None = None

    def within(self, seconds: float | None, /) -> Context:
        """Returns a context whose calls raise `OutcomeUnknown` after this time, as an HTTP client's
        own timeout does. The call itself goes on."""
        limited = copy.copy(self)
        limited._timeout = seconds
        return limited

    def call(
        self, to: str, /, *, idempotency_key: Value | None = None, **fields: SqlValue
    ) -> Fields:
        """Calls a service or an external API under the service's `calls` policy. Raises `Refused`,
        `Conflict` or `OutcomeUnknown` unless it returns the fields of the response."""
        result = self._request(Call(self._task, to, _encoded(fields), idempotency_key))
        return _decoded(result.fields)

    def enqueue(
        self,
        queue: str,
        job: str,
        /,
        fields: Mapping[str, SqlValue] | None = None,
        *,
        after: float | timedelta | None = None,
        **more: SqlValue,
    ) -> None:
        """Sends a job to a queue. `after`, in seconds, replaces the queue's `delay`."""
        seconds = after.total_seconds() if isinstance(after, timedelta) else after
        delay = None if seconds is None else nanoseconds(seconds)
        given = {**(fields or {}), **more}
        self._request(Enqueue(self._task, queue, job, _encoded(given), delay))

    def emit(self, event: str, /, **fields: SqlValue) -> None:
        """Emits an event for the scenario's rules."""
        self._host.add(Emit(self._task, event, _encoded(fields)))

    def _request(self, request: Request) -> Result:
        result = self._host.request(request, self._timeout)
        if result.outcome != "done":
            raise service.Context._error(vars(result))
        return result


class Execution(Context):
    """A context with the parts that only the SDK uses."""

    def __init__(self, host: Host, start: Start | Setup) -> None:
        super().__init__(host, start)
        self.start, self.task = start, start.task
        #: Whether a server would run it in one of its threads: it is no `Boot` handler or set-up.
        self.is_served = isinstance(start, Start) and not start.boot
        #: In seconds. It is counted only in a schedule.
        self.slept = 0.0

    def enqueue_from(
        self, place: str | None, queue: str, job: str, fields: Fields, after: float
    ) -> None:
        """Is `enqueue`, with the line that stories show."""
        self._request(Enqueue(self.task, queue, job, _encoded(fields), nanoseconds(after), place))

    def end(
        self, fields: Mapping[str, object], reason: str | None, has_raised: bool | None = None
    ) -> None:
        self._host.add(End(self.task, _encoded(fields), reason, has_raised))


def _encoded(fields: Mapping[str, object]) -> EncodedFields:
    try:
        return {name: sql.encode(f"the field {name}", one) for name, one in fields.items()}
    except TypeError as error:
        guards.refuse(str(error))


def _decoded(fields: EncodedFields) -> Fields:
    return {name: sql.decode(data) for name, data in fields.items()}


def current_execution() -> Execution:
    execution = ORIGIN.get()
    if execution is None:
        guards.refuse("`app.context()` works only in a handler, and in the threads that it starts")
    return execution


def context() -> Context:
    """Returns the context of the handler that the calling code works for."""
    return current_execution()
