"""Starts the threads of a process again in its fork, which none of them survives."""

from __future__ import annotations

import contextlib
import dataclasses
import functools
import os
import socket
import sys
import threading
import warnings
from collections.abc import Callable
from types import FrameType
from typing import Any

from . import places, threads
from .scheduler import SCHEDULER, Worker
from .state import PROCESS


def fork() -> int:
    """Python warns of a fork with threads, which the project may have made an error. The warning
    does not apply, because the other threads are parked and hold no real lock."""
    with warnings.catch_warnings():
        warnings.simplefilter("ignore", DeprecationWarning)
        return os.fork()


def replace(descriptor: int, replacement: socket.socket) -> None:
    with replacement:
        replacement.setblocking(os.get_blocking(descriptor))
        os.dup2(replacement.fileno(), descriptor)


def separate_loop(loop: Any) -> None:
    """Gives an event loop a wake-up socket that no other fork reads."""
    for old, new in zip((loop._ssock, loop._csock), socket.socketpair(), strict=True):
        replace(old.fileno(), new)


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
        is_of_pool = taker == "concurrent.futures.thread" or taker in PROCESS.libraries.pools
        return self.thread is not None and bool(is_of_pool or self.loop())

    def abandon(self) -> Callable[[], None]:
        """Keeps the thread from ever continuing. Returns a function that starts it anew."""
        # Otherwise the lost thread would take the notification of a condition, or a lock.
        waiting = self.frames.get(("threading", "wait"))
        if waiting is not None and "waiter" in waiting.f_locals:
            with contextlib.suppress(ValueError):
                waiting.f_locals["self"]._waiters.remove(waiting.f_locals["waiter"])
        if (locking := self.frames.get((threads.__name__, "acquire"))) is not None:
            with contextlib.suppress(ValueError):
                locking.f_locals["self"]._waiters.remove(self.worker)
        SCHEDULER.forget(self.worker)
        return functools.partial(_start_again, self.thread, self.worker, self.loop())

    def name(self) -> str:
        return getattr(self.thread, "name", f"thread {self.worker.ident}")


def _start_again(thread: Any, worker: Worker, loop: Any) -> None:
    if thread is None:
        SCHEDULER.spawn(worker.body, worker.ident)
        return
    if loop is not None:
        separate_loop(loop)
        loop._thread_id = None
        thread.run = loop.run_forever
    threads.start_again(thread, worker.ident)


def other_threads() -> list[Thread]:
    found = []
    for innermost in sys._current_frames().values():
        stack = reversed(list(places.callers(innermost)))
        frames = {(one.f_globals.get("__name__", ""), one.f_code.co_name): one for one in stack}
        root = frames.get((Worker.__module__, "_run_thread"))
        if root is not None and (worker := root.f_locals["worker"]) is not SCHEDULER.current:
            found.append(Thread(worker, vars(threading)["_active"].get(worker.ident), frames))
    return sorted(found, key=lambda one: one.worker.ident)
