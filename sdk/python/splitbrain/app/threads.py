"""Makes the standard library's threads, locks, sleeps and selectors wait in the scheduler.

Events, conditions, queues, executors and asyncio are built on these, so they need no change.
"""

from __future__ import annotations

import _thread
import asyncio
import contextvars
import functools
import itertools
import queue
import select
import selectors
import sys
import threading
import time
from collections.abc import Callable
from typing import Any

from .. import clocks, patching
from . import polling
from .errors import reason_of
from .handlers import Execution
from .models import Correction
from .scheduler import ORIGIN, SCHEDULER, Worker, deadline_after, has_passed
from .state import PROCESS, REAL

#: The virtual time of `sleep(0)`, so that a loop around it lets time pass.
YIELD_SECONDS = 0.0001
_ASYNCIO_SLEEP = asyncio.sleep.__code__


class Lock:
    """A replacement for `threading.Lock`."""

    def __init__(self) -> None:
        self._is_locked = False
        self._waiters: list[Worker] = []

    def acquire(self, blocking: bool = True, timeout: float = -1) -> bool:
        if self._is_locked:
            if not blocking or timeout == 0:
                polling.count()
            deadline = deadline_after(timeout if timeout >= 0 else None)
            while self._is_locked:
                if not blocking or has_passed(deadline):
                    return False
                worker = SCHEDULER.caller()
                self._waiters.append(worker)
                try:
                    SCHEDULER.park(deadline)
                finally:
                    self._waiters.remove(worker)
        self._is_locked = True
        return True

    def release(self) -> None:
        if not self._is_locked:
            raise RuntimeError("release unlocked lock")
        self._is_locked = False
        if self._waiters:
            SCHEDULER.wake(self._waiters[0])

    def locked(self) -> bool:
        return self._is_locked

    __enter__ = acquire
    # Otherwise `Condition` would test its own lock with `acquire`, which counts as a poll.
    _is_owned = locked

    def __exit__(self, *_error: object) -> None:
        self.release()

    def _at_fork_reinit(self) -> None:
        self._is_locked = False


def _in_own_context(thread: Any) -> patching.Function:
    """Returns a function that runs a thread in the context that Python 3.14 gives it."""
    context = getattr(thread, "_context", None) if sys.version_info >= (3, 14) else None
    if context is None and getattr(sys.flags, "thread_inherit_context", False):
        context = contextvars.copy_context()

    def run_for(origin: Execution | None) -> None:
        ORIGIN.set(origin)
        thread.run()

    def run() -> None:
        if PROCESS.has(Correction.THREAD_CONTEXT) and context is not None:
            context.run(run_for, ORIGIN.get())
        else:
            thread.run()

    return run


def _call_excepthook(thread: threading.Thread, error: Exception) -> None:
    is_replaced = threading.excepthook is not threading.__excepthook__
    if is_replaced and PROCESS.has(Correction.THREAD_EXCEPTHOOK):
        arguments = (type(error), error, error.__traceback__, thread)
        threading.excepthook(threading.ExceptHookArgs(arguments))


def _start(thread: Any, ident: int | None = None) -> None:
    if thread._started.is_set():
        raise RuntimeError("threads can only be started once")
    active, has_ended = vars(threading)["_active"], threading.Event()

    run = _in_own_context(thread)

    def body() -> None:
        active[thread._ident] = thread
        losses_before = PROCESS.losses
        try:
            run()
        except SystemExit:
            pass
        except Exception as error:
            if getattr(thread, "is_execution", False):
                raise
            _call_excepthook(thread, error)
            # As in a real process, a fault ends only this thread. A bug fails the seed.
            if reason_of(error, losses_before) is None:
                raise
            print(f"{thread.name} has ended: {error!r}")
        finally:
            active.pop(thread._ident, None)
            has_ended.set()

    thread._has_ended, thread._ident = has_ended, SCHEDULER.spawn(body, ident).ident
    thread._started.set()


def start_again(thread: Any, ident: int) -> None:
    """Runs a thread from its beginning, after a fork has ended it."""
    thread._started.clear()
    if isinstance(getattr(thread, "_context", None), contextvars.Context):
        thread._context = thread._context.copy()  # The original still counts as entered.
    _start(thread, ident)


def _join(thread: Any, timeout: float | None = None) -> None:
    if not hasattr(thread, "_has_ended"):
        raise RuntimeError("cannot join thread before it is started")
    thread._has_ended.wait(timeout)


def _is_alive(thread: Any) -> bool:
    return bool(thread._started.is_set()) and not (
        hasattr(thread, "_has_ended") and thread._has_ended.is_set()
    )


def _start_function(function: patching.Function, args: Any, options: Any = None) -> int:
    return SCHEDULER.spawn(functools.partial(function, *args, **(options or {}))).ident


def _native_id() -> int:
    return PROCESS.pid + (SCHEDULER.current.ident if SCHEDULER.current else 0)


_import_sleeps = itertools.count()
_sleep_observers: list[Callable[[float], None]] = []


def observe_sleeps(observer: Callable[[float], None]) -> None:
    """Reports the seconds of each `time.sleep` and `asyncio.sleep`, but no timeout."""
    _sleep_observers.append(observer)
    loop_type: Any = asyncio.BaseEventLoop
    original = loop_type.call_later

    def call_later(loop: Any, delay: float, *arguments: Any, **options: Any) -> Any:
        if sys._getframe(1).f_code is _ASYNCIO_SLEEP:
            observer(delay)
        return original(loop, delay, *arguments, **options)

    loop_type.call_later = call_later


def _sleep(seconds: float, /) -> None:
    if seconds < 0:
        raise ValueError("sleep length must be non-negative")
    for observer in _sleep_observers:
        observer(seconds)
    deadline = deadline_after(seconds or YIELD_SECONDS)
    # An import that keeps sleeping is polling for one of its threads, unless a command runs.
    is_real_wait = sys._getframe(1).f_globals.get("__name__") == "subprocess"
    can_wait = SCHEDULER.current is not None or (SCHEDULER.importer and next(_import_sleeps) > 2)
    while can_wait and not is_real_wait and not has_passed(deadline):
        SCHEDULER.park(deadline)


def _install_select() -> None:
    def wait(readers: Any, writers: Any, errors: Any, timeout: float | None = None, /) -> Any:
        def is_ready() -> bool:
            try:
                return any(poll(readers, writers, errors, 0))
            except (OSError, ValueError):
                return True

        if timeout is not None and timeout <= 0:
            polling.count(polling.SYSTEM_CALL)
        deadline = deadline_after(timeout)
        while not any(ready := poll(readers, writers, errors, 0)) and not has_passed(deadline):
            SCHEDULER.park(deadline, is_ready)
        return ready

    poll = patching.redirect(select.select, wait)
    # Libraries fall back to `select` where the others are missing.
    vars(selectors)["DefaultSelector"] = selectors.SelectSelector
    for module, names in ((select, "poll epoll"), (selectors, "PollSelector EpollSelector")):
        for name in names.split():
            vars(module).pop(name, None)


def _count_polls(kind: type, name: str, would_wait: Callable[[Any], bool]) -> None:
    """Counts the calls of a method that fail at once. The thread must yield before the method
    takes its mutex, or no other thread could end the wait."""
    method = getattr(kind, name)

    @functools.wraps(method)
    def call(self: Any, *arguments: Any, **options: Any) -> Any:
        if would_wait(self):
            polling.count()
        return method(self, *arguments, **options)

    setattr(kind, name, call)


def install() -> None:
    real_lock = threading.Lock
    REAL.allocate_lock = patching.redirect(_thread.allocate_lock, Lock)
    REAL.get_ident = patching.redirect(_thread.get_ident, SCHEDULER.ident)
    REAL.start_thread = patching.redirect(_thread.start_new_thread, _start_function)
    patching.rebind(
        {
            real_lock: Lock,
            _thread.RLock: vars(threading)["_PyRLock"],
            queue.SimpleQueue: vars(queue)["_PySimpleQueue"],
        }
    )
    for name, method in {"start": _start, "join": _join, "is_alive": _is_alive}.items():
        setattr(threading.Thread, name, method)
    patching.redirect(time.sleep, _sleep)
    _install_select()
    clocks.Reads.observe = polling.count
    _count_polls(queue.Queue, "get", lambda one: not one._qsize())
    _count_polls(queue.Queue, "put", lambda one: 0 < one.maxsize <= one._qsize())
    _count_polls(queue.Queue, "empty", lambda one: not one._qsize())
    _count_polls(threading.Semaphore, "acquire", lambda one: one._value == 0)
    _count_polls(threading.Event, "is_set", lambda one: not one._flag)
    REAL.get_native_id = patching.redirect(_thread.get_native_id, _native_id)
