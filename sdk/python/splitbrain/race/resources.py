"""Gives a fork its own threads, event loops and file positions.

No thread survives a fork. One that runs an event loop, or that waits for the work of a pool, has no
state of its own and starts again. Any other is lost.
"""

from __future__ import annotations

import asyncio
import contextlib
import dataclasses
import fcntl
import os
import socket
import stat
import sys
import threading
from collections.abc import Callable, Iterable
from types import FrameType
from typing import Any

from ..app import places, threads
from ..app.scheduler import SCHEDULER, Worker

#: The modules whose threads take their work from a queue, and keep nothing between two items.
_POOLS = ("anyio._backends._asyncio", "concurrent.futures.thread", "psycopg_pool.pool")


def _descriptors(is_kind: Callable[[int], bool]) -> dict[int, int]:
    """Returns the inode of each open descriptor of one kind."""
    found = {}
    for descriptor in map(int, os.listdir("/proc/self/fd")):
        with contextlib.suppress(OSError):
            status = os.fstat(descriptor)
            if is_kind(status.st_mode):
                found[descriptor] = status.st_ino
    return found


def sockets() -> dict[int, int]:
    return _descriptors(stat.S_ISSOCK)


def replace(descriptor: int, replacement: socket.socket) -> None:
    with replacement:
        replacement.setblocking(os.get_blocking(descriptor))
        os.dup2(replacement.fileno(), descriptor)


def reopen_files(moved: tuple[str, str]) -> None:
    """Opens each file again in the run's own copy, with a position that no other fork moves.
    `moved` has the old and the new path of the temporary files."""
    for descriptor in _descriptors(stat.S_ISREG):
        link = f"/proc/self/fd/{descriptor}"
        path = os.readlink(link).replace(*moved, 1)
        flags = fcntl.fcntl(descriptor, fcntl.F_GETFL) & (os.O_ACCMODE | os.O_APPEND)
        with contextlib.suppress(OSError):
            copy = os.open(path if os.path.exists(path) else link, flags)
            os.lseek(copy, os.lseek(descriptor, 0, os.SEEK_CUR), os.SEEK_SET)
            os.dup2(copy, descriptor)
            os.close(copy)


@dataclasses.dataclass
class Thread:
    """A parked thread, by what it is doing."""

    worker: Worker
    thread: Any
    #: The innermost frame of each function, by its module and name.
    frames: dict[tuple[str, str], FrameType]

    def loop(self) -> Any:
        frame = self.frames.get(("asyncio.base_events", "run_forever"))
        return frame and frame.f_locals["self"]

    def is_idle(self) -> bool:
        callers = places.callers(self.frames.get(("queue", "get")))
        modules = (frame.f_globals.get("__name__") for frame in callers)
        taker = next((one for one in modules if one not in ("queue", threads.__name__)), None)
        return self.thread is not None and bool(taker in _POOLS or self.loop())

    def name(self) -> str:
        return getattr(self.thread, "name", f"thread {self.worker.ident}")


def other_threads() -> list[Thread]:
    found = []
    for innermost in sys._current_frames().values():
        stack = reversed(list(places.callers(innermost)))
        frames = {(one.f_globals.get("__name__", ""), one.f_code.co_name): one for one in stack}
        root = frames.get((Worker.__module__, "_run_thread"))
        if root is not None and (worker := root.f_locals["worker"]) is not SCHEDULER.current:
            found.append(Thread(worker, vars(threading)["_active"].get(worker.ident), frames))
    return sorted(found, key=lambda one: one.worker.ident)


class Snapshot:
    """The threads and event loops at the call of `race`. Creating it ends the other threads."""

    def __init__(self, objects: Iterable[Any]) -> None:
        loops = (one for one in objects if issubclass(type(one), asyncio.BaseEventLoop))
        self.loops: list[Any] = [loop for loop in loops if not loop.is_closed()]

        others = other_threads()
        self.lost = [one.name() for one in others if not one.is_idle()]
        self._idle = [(one.thread, one.worker.ident, one.loop()) for one in others if one.is_idle()]
        for one in others:
            # Otherwise the lost thread would take the notification of a condition.
            waiting = one.frames.get(("threading", "wait"))
            if waiting is not None and "waiter" in waiting.f_locals:
                with contextlib.suppress(ValueError):
                    waiting.f_locals["self"]._waiters.remove(waiting.f_locals["waiter"])
            one.worker.frame = None
        SCHEDULER.forget_others()

        #: The loop for the test's coroutines: that of the test, or else that of its fixtures.
        self.own_loop = _leave_loop() or next(
            (it for it in self.loops if not it.is_running()), None
        )

    def restore(self) -> None:
        for loop in self.loops:
            for old, new in zip((loop._ssock, loop._csock), socket.socketpair(), strict=True):
                replace(old.fileno(), new)
        for thread, ident, loop in self._idle:
            if loop is not None:
                loop._thread_id = None
                thread.run = loop.run_forever
            threads.start_again(thread, ident)


def _leave_loop() -> Any:
    """An `async` test never continues, so its loop can be entered again."""
    loop: Any = asyncio._get_running_loop()
    if loop is not None:
        if (task := asyncio.current_task()) is not None:
            asyncio._leave_task(loop, task)
        asyncio._set_running_loop(None)
        loop._thread_id = None
    return loop
