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
from .scheduler import ORIGIN, nanoseconds


@dataclasses.dataclass
class Registry:
    setup: Callable[[], Any] | None = None
    #: The set-ups of an application with several databases, by their database.
    setups: dict[str, Callable[[], Any]] = dataclasses.field(default_factory=dict)
    #: The second phase of the set-up, which is never cached.
    fixtures: Callable[[], Any] | None = None
    handlers: dict[str, Callable[[Context], Any]] = dataclasses.field(default_factory=dict)
    #: The `Boot` handlers for which the others of their service wait, in order.
    startups: list[str] = dataclasses.field(default_factory=list)
    #: Whether a `Boot` handler starts again after it has returned, where the application says so.
    restarts: dict[str, bool] = dataclasses.field(default_factory=dict)
    #: The handlers of jobs, in whichever service.
    jobs: dict[str, Callable[[Context], Any]] = dataclasses.field(default_factory=dict)
    #: The functions to call once before the first fork, and in its thread around each execution.
    before_forks: list[Callable[[], None]] = dataclasses.field(default_factory=list)
    before_each: list[Callable[[Context], None]] = dataclasses.field(default_factory=list)
    after_each: list[Callable[[Context], None]] = dataclasses.field(default_factory=list)


REGISTRY = Registry()


class Host(Protocol):
    name: str

    def add(self, effect: dict[str, Any]) -> None: ...

    def request(self, effect: dict[str, Any], timeout: float | None = None) -> dict[str, Any]:
        """Adds an effect, and waits for its result."""


class Context:
    """One execution of a handler. Its methods block the calling thread in virtual time."""

    def __init__(self, host: Host, start: Mapping[str, Any]) -> None:
        #: The fields of the request, job or timer.
        self.fields: Mapping[str, Any] = {
            name: sql.decode(data) for name, data in start.get("fields", {}).items()
        }
        #: The name of this instance, such as `web2`.
        self.instance = host.name
        self._host, self._start = host, start
        #: Whether a server would run it in one of its threads: it is no `Boot` handler or set-up.
        self._is_served = start["on"] == "start" and not start.get("boot")
        #: In seconds. It is counted only in a schedule.
        self._slept = 0.0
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
        effect = self._effect("call", fields, to=to, idempotency_key=idempotency_key)
        return {name: sql.decode(data) for name, data in self._request(effect)["fields"].items()}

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
        self._request(self._effect("enqueue", given, queue=queue, job=job, after=delay))

    def emit(self, event: str, /, **fields: SqlValue) -> None:
        """Emits an event for the scenario's rules."""
        self._host.add(self._effect("emit", fields, name=event))

    def _effect(self, kind: str, fields: Mapping[str, Any], /, **members: Any) -> dict[str, Any]:
        try:
            encoded = {name: sql.encode(f"the field {name}", one) for name, one in fields.items()}
        except TypeError as error:
            guards.refuse(str(error))
        return {"do": kind, "task": self._start["task"], "fields": encoded, **members}

    def _request(self, effect: dict[str, Any]) -> dict[str, Any]:
        result = self._host.request(effect, self._timeout)
        if result["outcome"] != "done":
            raise service.Context._error(result)
        return result


def context() -> Context:
    """Returns the context of the handler that the calling code works for."""
    found: Context | None = ORIGIN.get()
    if found is None:
        guards.refuse("`app.context()` works only in a handler, and in the threads that it starts")
    return found
