"""Runs the threads of one instance one at a time, in a repeatable order.

Each `Worker` is a real thread. It runs until it parks, and then hands control back to the main
thread. Nothing preempts it, so only waits are points at which another thread can run.
"""

from __future__ import annotations

import contextvars
import io
import itertools
import math
import os
import sys
from collections import deque
from collections.abc import Callable
from types import FrameType
from typing import TYPE_CHECKING, NamedTuple

from .. import debugger, guards
from ..isolation import Sandbox
from .state import REAL

if TYPE_CHECKING:
    from .handlers import Execution
    from .polling import Streak

#: If all threads sleep in the kernel for this many checks, one is blocked outside the simulation.
BLOCKED_CHECKS, CHECK_SECONDS = 10, 0.1
#: The longest delay in seconds, about 100 years.
DELAY_MAX = 3e9
#: The virtual time for which an import may wait in all, in nanoseconds.
IMPORT_WAIT_MAX = 120 * 10**9

#: The execution of a handler that the running code works for.
ORIGIN: contextvars.ContextVar[Execution | None] = contextvars.ContextVar("origin", default=None)


class Blocked(Exception):
    """The running thread waits for something that is not simulated."""

    def __init__(self, frame: FrameType | None) -> None:
        self.frame = frame


class Alarm(NamedTuple):
    """It interrupts a thread's wait, as a signal does."""

    #: An uptime.
    deadline: int
    #: Runs in that thread, and may raise an exception.
    ring: Callable[[], None]


class Worker:
    """A thread of the application."""

    def __init__(self, body: Callable[[], object], ident: int) -> None:
        self.body, self.ident = body, ident
        self.origin = ORIGIN.get()
        #: Its real identifiers, once it has started.
        self.real_ident = self.native_id = 0
        self.gate = REAL.allocate_lock()
        self.gate.acquire()
        #: The place at which it is parked.
        self.frame: FrameType | None = None
        self.has_returned = False
        #: What `polling` has seen since the thread last parked.
        self.streak: Streak | None = None
        #: By the name of what has set them.
        self.alarms: dict[str, Alarm] = {}

    def ring_alarms(self) -> None:
        for name, alarm in list(self.alarms.items()):
            if has_passed(alarm.deadline):
                del self.alarms[name]
                alarm.ring()


class Scheduler:
    def __init__(self) -> None:
        self.current: Worker | None = None
        #: The first exception that a thread has not caught.
        self.error: BaseException | None = None
        #: The execution that this thread worked for.
        self.error_origin: Execution | None = None
        self._ready: deque[Worker] = deque()
        #: The uptime at which each parked thread wakes, and the tests that wake it sooner.
        self._deadlines: dict[Worker, int] = {}
        self._tests: dict[Worker, Callable[[], bool]] = {}
        self._idents = itertools.count(1)
        #: Stands for the main thread while that imports the application.
        self.importer: Worker | None = None
        self._baton = REAL.allocate_lock()
        self._baton.acquire()

    def ident(self) -> int:
        """Returns the calling thread's identifier, which is the same in every run."""
        real: int = REAL.get_ident()
        return self.current.ident if self.current and self.current.real_ident == real else real

    def spawn(self, body: Callable[[], object], ident: int | None = None) -> Worker:
        """Adds a thread. One that is added during the import starts at each boot."""
        worker = Worker(body, ident or next(self._idents))
        self._ready.append(worker)
        return worker

    def caller(self) -> Worker:
        """Returns the calling thread, which is about to wait."""
        worker = self.current or self.importer
        if worker is None or worker.real_ident != REAL.get_ident():
            guards.refuse("the application waits in a thread that the simulation has not started")
        return worker

    def begin_import(self) -> None:
        self.importer = Worker(lambda: None, 0)
        self.importer.real_ident = REAL.get_ident()

    def _run_for_import(self, importer: Worker) -> None:
        """Runs threads until the import can go on. The newest run first, so that most of those that
        never end can still start at each boot."""
        sandbox = Sandbox.current
        while importer not in self._ready:
            self._wake_due()
            self._wake_tested()
            if importer in self._ready:
                break
            if self._ready:
                self.current = worker = self._ready.pop()
                self._resume(worker)
                self.current = None
            elif (deadline := self.next_deadline()) is not None and deadline < IMPORT_WAIT_MAX:
                sandbox.now += deadline - sandbox.uptime
                sandbox.uptime = deadline
            else:
                self.forget(importer)
                guards.refuse(
                    "the application waits while it is imported, and none of its threads ends "
                    "that wait: move the code into an `@app.startup`"
                )
        self._ready.remove(importer)

    def park(self, deadline: int | None, test: Callable[[], bool] | None = None) -> None:
        """Suspends the calling thread until `wake`, the deadline, or a successful test."""
        worker = self.caller()
        worker.streak = None
        for alarm in worker.alarms.values():
            deadline = alarm.deadline if deadline is None else min(deadline, alarm.deadline)
        if deadline is not None:
            self._deadlines[worker] = deadline
        if test is not None:
            self._tests[worker] = test
        worker.frame, worker.origin = sys._getframe(1), ORIGIN.get()
        if worker is self.importer:
            self._run_for_import(worker)
        else:
            self._baton.release()
            worker.gate.acquire()
        if worker.alarms:
            worker.ring_alarms()

    def wake(self, worker: Worker) -> None:
        if worker.frame is not None:
            worker.frame = None
            self._deadlines.pop(worker, None)
            self._tests.pop(worker, None)
            self._ready.append(worker)

    def yield_to_ready(self) -> None:
        """Lets all other threads run until they wait. No time passes."""
        self.park(None, lambda: True)

    def forget(self, worker: Worker) -> None:
        self.wake(worker)
        if worker in self._ready:
            self._ready.remove(worker)

    def forget_others(self) -> None:
        """Makes the calling thread the only one, as it is after a fork."""
        self._ready.clear()
        self._deadlines.clear()
        self._tests.clear()

    def hand_over(self, start_main_thread: Callable[[], object]) -> None:
        """Suspends the only thread of a fork, until a new main thread calls `run`."""
        worker = self.caller()
        worker.native_id = REAL.get_native_id()
        self.current = None
        self._ready.append(worker)
        self._baton = REAL.allocate_lock()
        self._baton.acquire()
        start_main_thread()
        worker.gate.acquire()

    def fail(self, error: BaseException, origin: Execution | None) -> None:
        if self.error is None:
            self.error, self.error_origin = error, origin

    def next_deadline(self) -> int | None:
        return min(self._deadlines.values(), default=None)

    def run(self, after_each: Callable[[Worker | None], None]) -> None:
        """Runs threads until all are parked, or one has failed."""
        self._wake_due()
        after_each(None)
        while self.error is None:
            if not self._ready:
                self._wake_tested()
            if not self._ready:
                return
            self.current = worker = self._ready.popleft()
            self._resume(worker)
            self.current = None
            after_each(worker)

    def _wake_due(self) -> None:
        due = [one for one, deadline in self._deadlines.items() if has_passed(deadline)]
        for worker in sorted(due, key=self._deadlines.__getitem__):
            self.wake(worker)

    def _wake_tested(self) -> None:
        for worker in [one for one, test in self._tests.items() if test()]:
            self.wake(worker)

    def _resume(self, worker: Worker) -> None:
        # The worker's state is read only while it waits at its gate.
        if not worker.has_returned:
            if worker.real_ident:
                worker.gate.release()
            else:
                REAL.start_thread(self._run_thread, (worker,))
            self._await_baton()
        if worker.has_returned:
            self._await_exit(worker)

    def _await_exit(self, worker: Worker) -> None:
        """Lets a thread free its local variables, which may close connections or park it again."""
        worker.gate.release()
        while os.path.exists(f"/proc/self/task/{worker.native_id}"):
            if self._baton.acquire(timeout=0.00005):
                return

    def _await_baton(self) -> None:
        idle_checks, activity = 0, ""
        while not self._baton.acquire(timeout=CHECK_SECONDS):
            before, activity = activity, _activity()
            idle_checks = idle_checks + 1 if activity and activity == before else 0
            if idle_checks == BLOCKED_CHECKS and not debugger.IS_ENABLED:
                raise Blocked(self.running_frame())

    def running_frame(self) -> FrameType | None:
        return sys._current_frames().get(self.current.real_ident if self.current else 0)

    def _run_thread(self, worker: Worker) -> None:
        worker.real_ident, worker.native_id = REAL.get_ident(), REAL.get_native_id()
        ORIGIN.set(worker.origin)
        try:
            worker.body()
        except BaseException as error:
            self.fail(error, ORIGIN.get())
        worker.streak = None
        del worker.body
        worker.has_returned = True
        self._baton.release()
        worker.gate.acquire()


def _activity() -> str:
    """Returns the processor time of the other threads if all sleep in the kernel, and otherwise
    nothing. A thread may wait for native ones that compute, such as those of a password hasher."""
    times = []
    for thread in sorted(set(os.listdir("/proc/self/task")) - {str(REAL.get_native_id())}):
        try:
            with io.FileIO(f"/proc/self/task/{thread}/stat") as file:
                fields = file.readall().decode(errors="replace").rpartition(") ")[2].split()
        except OSError:
            return ""
        if fields[:1] != ["S"]:
            return ""
        times += [thread, *fields[11:13]]
    return " ".join(times)


def nanoseconds(seconds: float) -> int:
    return round(min(max(seconds, 0), DELAY_MAX) * 1e9)


def deadline_after(seconds: float | None) -> int | None:
    if seconds is None:
        return None
    return Sandbox.current.uptime + math.ceil(min(max(seconds, 0), DELAY_MAX) * 1e9)


def has_passed(deadline: int | None) -> bool:
    return deadline is not None and deadline <= Sandbox.current.uptime


SCHEDULER = Scheduler()
