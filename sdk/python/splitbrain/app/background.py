"""Fails the seed when a task, a future or a callback dies of a bug that no code looks at.

An exception may be retrieved at any later time. It is lost for certain only once its future is
freed, or is held only under names that the project never reads. Other cases get a warning.
"""

from __future__ import annotations

import asyncio
import concurrent.futures
import dataclasses
import gc
import os
import traceback
import weakref
from typing import Any

from .. import sources
from . import holders
from .errors import reason_of
from .handlers import Execution
from .scheduler import ORIGIN, SCHEDULER


@dataclasses.dataclass
class _Suspect:
    """A future that has died of a bug. Its exception could keep it alive, so only text is kept."""

    future: weakref.ref[Any]
    origin: Execution | None
    warning: str


def _is_unread(future: Any) -> bool:
    # This is asyncio's own flag, which `Watcher` also gives to the futures of executors.
    return bool(getattr(future, "_log_traceback", False))


def _fail(error: BaseException, origin: Execution | None = None) -> None:
    SCHEDULER.fail(error, origin or ORIGIN.get())


def _is_bug(error: BaseException | None) -> bool:
    # Libraries also wake their own waiters with exceptions that they never raise.
    is_raised = isinstance(error, Exception) and error.__traceback__ is not None
    return error is not None and is_raised and reason_of(error) is None


class Watcher:
    """Watches the background work of one instance."""

    def __init__(self) -> None:
        self._suspects: list[_Suspect] = []
        self._warnings: set[str] = set()
        #: The executions of requests, jobs and timers that have not ended.
        self._running: list[Execution] = []
        #: The classes of the exceptions that each execution has retrieved from executors.
        self._retrieved: set[tuple[Execution | None, type]] = set()
        self._is_review_due = False

    def install(self) -> None:
        self._watch_loops()
        self._watch_executors()

    def begin(self, execution: Execution) -> None:
        self._running.append(execution)

    def is_running(self, execution: Execution) -> bool:
        return execution in self._running

    def end(self, execution: Execution) -> None:
        if execution in self._running:
            self._running.remove(execution)
        self._is_review_due = True

    def notice(self, future: Any, origin: Execution | None) -> None:
        """Takes a future that may have just ended."""
        if not _is_unread(future) or any(one.future() is future for one in self._suspects):
            return
        if _is_bug(future._exception):
            self._suspects.append(_Suspect(weakref.ref(future), origin, _warning(future)))
            self._is_review_due = True

    def after_callback(self, handle: Any, origin: Execution | None) -> None:
        """Takes a callback of asyncio. It may be a task's step, or have ended its argument."""
        for one in (getattr(handle._callback, "__self__", None), *(handle._args or ())):
            if issubclass(type(one), asyncio.Future):
                self.notice(one, origin)

    def needs_review(self) -> bool:
        """Returns whether to run `review`. Call it when all threads are parked."""
        self._suspects = [one for one in self._suspects if _is_unread(one.future())]
        is_due, self._is_review_due = self._is_review_due, False
        return is_due and bool(self._suspects)

    def review(self) -> None:
        """Finds the exceptions that are lost. It runs finalizers, so it needs a thread."""
        gc.collect()
        for suspect in self._suspects:
            if holders.are_write_only(suspect.future) and _is_unread(future := suspect.future()):
                self._report(future, suspect.origin)

    def warnings(self) -> list[str]:
        """Returns what to warn of if the instance ends now."""
        if SCHEDULER.error is not None:
            return []
        abandoned = {one.warning for one in self._suspects if one.origin not in self._running}
        return sorted(abandoned | self._warnings)

    def _report(self, future: Any, origin: Execution | None) -> None:
        # Code that has caught the first error of a batch need not look at the others.
        is_of_executor = isinstance(future, concurrent.futures.Future)
        if is_of_executor and (origin, type(future._exception)) in self._retrieved:
            self._warnings.add(_warning(future))
        else:
            _fail(future._exception, origin)

    def _watch_loops(self) -> None:
        loop_type: Any = asyncio.BaseEventLoop
        report = loop_type.call_exception_handler

        def report_and_check(loop: Any, details: dict[str, Any]) -> None:
            report(loop, details)
            if details.keys() & {"future", "handle", "task"} and _is_bug(details.get("exception")):
                _fail(details["exception"])

        def set_and_notice(future: Any, exception: BaseException) -> None:
            asyncio.Future.set_exception(future, exception)
            self.notice(future, ORIGIN.get())

        loop_type.call_exception_handler = report_and_check
        # `gather` retrieves the exception of a task, and passes it to this future.
        vars(asyncio.tasks)["_GatheringFuture"].set_exception = set_and_notice

    def _watch_executors(self) -> None:
        future_type: Any = concurrent.futures.Future
        set_exception, add_callback = future_type.set_exception, future_type.add_done_callback

        def set_and_notice(future: Any, exception: BaseException | None) -> None:
            vars(future).setdefault("_log_traceback", True)
            future._origin = ORIGIN.get()
            set_exception(future, exception)
            self.notice(future, future._origin)

        def finalize(future: Any) -> None:
            if _is_unread(future) and _is_bug(future._exception):
                self._report(future, future._origin)

        def add_checked_callback(future: Any, fn: Any) -> None:
            def call(done: Any) -> None:
                try:
                    fn(done)
                except Exception as error:
                    # The callback of `wrap_future` fails if its loop has closed, which is harmless.
                    if getattr(fn, "__module__", None) != "asyncio.futures" and _is_bug(error):
                        _fail(error)
                    raise

            add_callback(future, call)

        def reading(method: Any) -> Any:
            def call(future: Any, *arguments: Any, **options: Any) -> Any:
                try:
                    return method(future, *arguments, **options)
                finally:
                    # A caller that cancels a future, or gives up waiting, wants no outcome.
                    future._log_traceback = False
                    if future._exception is not None:
                        self._retrieved.add((ORIGIN.get(), type(future._exception)))
                    del future  # The exception's traceback must not keep it alive.

            return call

        future_type.set_exception, future_type.__del__ = set_and_notice, finalize
        future_type.add_done_callback = add_checked_callback
        for name in ("cancel", "exception", "result"):
            setattr(future_type, name, reading(getattr(future_type, name)))


def _warning(future: Any) -> str:
    error = future._exception
    frames = [frame for frame, _line in traceback.walk_tb(error.__traceback__)]
    own = [one.f_code for one in frames if sources.is_project(one.f_code.co_filename)]
    code = own[-1] if own else frames[-1].f_code
    return (
        f"background work died of {type(error).__name__} in {code.co_name} "
        f"({os.path.basename(code.co_filename)}), and no code had retrieved the exception when "
        "its instance ended: await the task, or call its `result()`, to see the traceback"
    )
