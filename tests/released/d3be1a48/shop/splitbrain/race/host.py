"""The instance that runs the test, and that each fork boots again."""

from __future__ import annotations

import collections
import contextlib
import sys
import traceback
from collections.abc import Mapping
from typing import Any, ClassVar, NoReturn

from .. import guards, runtime, sources
from ..app import places
from ..app.handlers import Context
from ..app.instance import Instance
from ..app.redis import links
from ..app.scheduler import ORIGIN, SCHEDULER, Worker
from . import plugin
from .connections import Listener


class Host(Instance):
    """It runs one execution at a time, on the test's thread, which has the fixtures' state."""

    listener_type = Listener
    listener: Listener
    #: The one of this process.
    own: ClassVar[Host]
    #: The execution of an actor or a task. It is None for the fixtures and the check.
    observed: ClassVar[Context | None] = None

    def boot(self, boot: dict[str, Any], folder: str) -> None:
        super().boot(boot, folder)
        Host.own = self
        self._starts: collections.deque[dict[str, Any]] = collections.deque()
        self._idle: Worker | None = None

    def answer(self, event: dict[str, Any]) -> str:
        reply = super().answer(event)
        # What cannot be simulated is a problem of the test, and no finding.
        if (refusal := self._sandbox.refusal) is not None:
            plugin.stop("error", "\n".join([str(refusal.error), *_origin(refusal.stack)]))
        return reply

    def _dispatch(self, event: dict[str, Any]) -> None:
        if event["on"] != "start":
            super()._dispatch(event)
            return
        self._starts.append(event)
        if self._idle is not None:
            SCHEDULER.wake(self._idle)

    def next_execution(self) -> Context:
        while not self._starts:
            self._idle = SCHEDULER.caller()
            SCHEDULER.park(None)
        self._idle = None

        start = self._starts.popleft()
        context = Context(self, start)
        ORIGIN.set(context)
        self.listener.task = links.Process.task = start["task"]
        return context


def _origin(stack: traceback.StackSummary) -> list[str]:
    """Formats the project's frames, and the first one in each package that they have called."""
    lines: list[str] = []
    packages = set()
    for frame in runtime._users_frames(stack):
        path = places.short_path(frame.filename)
        package = path.partition("/")[0]
        if sources.is_project(frame.filename) or (lines and package not in packages):
            lines.append(f"  {path}:{frame.lineno}: {frame.line}")
            packages.add(package)
    return lines


def halt() -> NoReturn:
    """Parks the calling thread until its process ends, so that no teardown runs."""
    while True:
        SCHEDULER.park(None)


def reject(reason: str) -> NoReturn:
    """Ends the test with a message about its set-up."""
    with contextlib.suppress(RuntimeError):
        guards.refuse(reason)
    halt()


def emit(store: str, item: str | None, fields: Mapping[str, Any]) -> None:
    """Reports a part of the outcome."""
    assert Host.observed is not None
    Host.observed.emit(store, **fields, **{"race.item": item})


def access(store: str, kind: str, text: str) -> None:
    """Adds a step to the story. The schedule may then hold the execution, or crash it."""
    assert Host.observed is not None
    place = places.innermost(places.callers(sys._getframe()))
    text = f"{text} [{place}]" if place else text
    task = Host.observed._start["task"]
    Host.own.request({"do": "access", "task": task, "store": store, "kind": kind, "text": text})
