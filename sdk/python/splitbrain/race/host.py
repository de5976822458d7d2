"""The instance that runs the test, and that each fork boots again."""

from __future__ import annotations

import collections
import contextlib
import faulthandler
import os
import signal
import sys
import threading
import traceback
from collections.abc import Mapping
from typing import NoReturn

from .. import debugger, guards, runtime, sources
from ..app import places
from ..app.handlers import Execution
from ..app.instance import Instance
from ..app.messages import Access, AccessKind, Boot, Event, Start
from ..app.scheduler import ORIGIN, SCHEDULER, Worker
from ..app.state import PROCESS
from ..isolation import Sandbox
from ..launcher.exchange import StopKind
from ..sql import SqlValue
from .connections import Listener
from .state import TEST

EARLY_FAILURE = "the test fails before it calls `race`"
NO_CALL = "the test has the fixture `race`, but does not call it"


class Host(Instance):
    """It runs one execution at a time, on the test's thread, which has the fixtures' state."""

    listener_type = Listener
    listener: Listener
    #: It is opened at the first event, because a new fork moves its open files into its run.
    _stacks: int | None = None

    def boot(self, boot: Boot, folder: str) -> None:
        super().boot(boot, folder)
        TEST.host = self
        if self._stacks is not None:
            os.close(self._stacks)
            self._stacks = None
        self._starts: collections.deque[Start] = collections.deque()
        self._idle: Worker | None = None

    def answer(self, event: Event) -> str:
        if self._stacks is None:
            self._stacks = TEST.folder.open_stacks()
        # Splitbrain sends SIGTERM if a reply is overdue. A handler in Python could not run while
        # the test is in a call of C.
        faulthandler.register(signal.SIGTERM, self._stacks)
        reply = super().answer(event)
        faulthandler.unregister(signal.SIGTERM)

        # What cannot be simulated is a problem of the test, and no finding.
        if (refusal := self._sandbox.refusal) is not None:
            TEST.folder.stop("error", "\n".join([str(refusal.error), *_origin(refusal.stack)]))
        return reply

    def _dispatch(self, event: Event) -> None:
        if not isinstance(event, Start):
            super()._dispatch(event)
            return
        self._starts.append(event)
        if self._idle is not None:
            SCHEDULER.wake(self._idle)

    def next_execution(self) -> tuple[str, Execution]:
        """Waits for an execution, and returns it with the name of its handler."""
        while not self._starts:
            self._idle = SCHEDULER.caller()
            SCHEDULER.park(None)
        self._idle = None

        start = self._starts.popleft()
        execution = Execution(self, start)
        ORIGIN.set(execution)
        PROCESS.only_task = start.task
        return start.handler, execution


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
    return list(dict.fromkeys(lines))


def halt() -> NoReturn:
    """Parks the calling thread until its process ends, so that no teardown runs."""
    while True:
        SCHEDULER.park(None)


def reject(reason: str) -> NoReturn:
    """Ends the test with a message about its set-up."""
    with contextlib.suppress(RuntimeError):
        guards.refuse(reason)
    halt()


def stop(kind: StopKind, message: str) -> NoReturn:
    """Ends the test before its call of `race`. A refusal that has caused this takes precedence."""
    if kind == "error" and TEST.database.advice is not None:
        message = f"{message}\n\n{TEST.database.advice}"
    if Sandbox.current.refusal is None:
        TEST.folder.stop(kind, message)
    halt()


def prepare_for_runner() -> None:
    """Makes the calling thread look like the main thread of the user's test runner."""
    sys.path[:] = TEST.description.path
    vars(threading)["_main_thread"] = threading.current_thread()
    debugger.Breakpoints.are_active = False


def printed() -> str:
    """Returns what the test runner has printed since the last event."""
    return Sandbox.current.effects._printed


def caller_place() -> str | None:
    return places.innermost(places.callers(sys._getframe()))


def emit(store: str, item: str | None, fields: Mapping[str, SqlValue]) -> None:
    """Reports a part of the outcome."""
    assert TEST.observed is not None, "only actors and tasks have effects"
    TEST.observed.emit(store, **fields, **{"race.item": item})


def access(
    store: str, kind: AccessKind, text: str, *, key: str | None = None, is_refused: bool = False
) -> None:
    """Adds a step to the story. The schedule may then hold the execution, or crash it."""
    assert TEST.observed is not None, "only actors and tasks have steps"
    place = caller_place()
    request = Access(TEST.observed.task, store, kind, f"{text} [{place}]" if place else text)
    request.key, request.refused = key, is_refused or None
    TEST.host.request(request)
