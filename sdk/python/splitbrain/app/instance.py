"""One boot of one service instance: a fork that turns events into runs of its threads."""

from __future__ import annotations

import asyncio
import functools
import gc
import inspect
import itertools
import threading
import time
import traceback
from collections.abc import Callable, Iterable
from types import FrameType
from typing import TYPE_CHECKING, Any, NamedTuple

from .. import isolation, wire
from ..isolation import Sandbox
from . import addresses, background, database, failures, places, processes, setup_cache, threads
from .errors import reason_of
from .handlers import REGISTRY, Execution
from .inputs import RECORDER
from .messages import (
    Abandon,
    Boot,
    DatabaseAnswer,
    Effect,
    Event,
    Fail,
    RedisAnswer,
    Request,
    Result,
    SetTimer,
    Setup,
    Sleep,
    Start,
    Timer,
)
from .models import UNSTATED_VERSION, Correction
from .redis import links
from .scheduler import ORIGIN, SCHEDULER, Blocked, Worker, deadline_after, has_passed, nanoseconds
from .state import PROCESS

if TYPE_CHECKING:
    from .redis.node import Node

#: The cycle collector runs only after this many events, so that finalizers run at repeatable times.
EVENTS_PER_COLLECTION = 512
#: The pause before a `Boot` handler starts again, as under a supervisor.
RESTART_SECONDS = 1.0
#: An execution that sleeps for longer in all is taken to wait for another.
SLEEP_SECONDS_MAX = 120

_BLOCKED = (
    "a thread blocks outside the simulation: only the database, Redis, and the standard library's "
    "locks, sleeps and `select`, can wait"
)


def _collect() -> None:
    addresses.release()
    gc.collect()


async def _exit_as_result(coroutine: Any) -> Any:
    """Otherwise `sys.exit` would end the loop that all handlers share."""
    try:
        return await coroutine
    except SystemExit as request:
        return request


class _Attempt(NamedTuple):
    result: object = None
    #: The reason with which it has failed, if it has.
    reason: str | None = None


class Instance:
    listener_type = database.Listener

    def __init__(self, boot: Boot, folder: str) -> None:
        self.watcher = background.Watcher()
        self.boot(boot, folder)
        if PROCESS.has(Correction.BACKGROUND_ERRORS):
            self.watcher.install()
        self._follow_callbacks()

    def boot(self, boot: Boot, folder: str) -> None:
        """Gives the process the identity, the clocks and the socket of this boot."""
        self.name = boot.name
        PROCESS.models_version = boot.models or UNSTATED_VERSION
        processes.boot(boot)
        addresses.boot(boot.seed)
        Sandbox.current = self._sandbox = Sandbox(None, boot.seed)
        self._sandbox.clock_offset, self._sandbox.effects.is_open = boot.clock_offset, True
        self.listener = self.listener_type(folder, self._sandbox.effects)

        self._events, self._request_ids = itertools.count(1), itertools.count(1)
        #: The thread that waits for each request, and the results that they have yet to take.
        self._waiters: dict[int, Worker] = {}
        self._results: dict[int, Result] = {}
        #: The uptime at which the simulator's one timer fires.
        self._timer: int | None = None
        self._loop: asyncio.AbstractEventLoop | None = None
        own = [name for name in REGISTRY.startups if name.partition(".")[0] == boot.role]
        self._startups = {name: threading.Event() for name in own}
        #: Only the instance that is the Redis server has it. It runs none of the application.
        self._redis: Node | None = None

        links.boot(boot)
        if boot.schedule is not None:
            # Actors continue at the same instant, but real ones seldom read the same microsecond.
            self._sandbox.clock_offset += 1000 * int(self.name.removeprefix(boot.role))
            threads.observe_sleeps(self._announce_sleep)

    def answer(self, event: Event) -> str:
        """Handles an event, and returns the reply."""
        sandbox = self._sandbox
        sandbox.now, sandbox.uptime = event.now + sandbox.clock_offset, event.uptime
        self.listener.budget = database.BYTES_PER_EVENT_MAX
        try:
            self._handle(event)
        except Blocked as blocked:
            if blocked.frame is not None:
                sandbox.refusal = isolation.Refusal(RuntimeError(_BLOCKED), blocked.frame)
        except Exception as error:
            SCHEDULER.error = error

        failure = self._failure()
        return sandbox.effects.take(None if failure is None else failure.to_json())

    def _failure(self) -> Fail | None:
        if self._sandbox.refusal is not None:
            return failures.of_refusal(self._sandbox.refusal)
        if SCHEDULER.error is not None:
            return failures.of_exception(SCHEDULER.error, SCHEDULER.error_origin)
        return None

    def _handle(self, event: Event) -> None:
        if isinstance(event, Boot) and event.redis is not None:
            from .redis.node import Node  # It needs fakeredis, which is optional.

            self._redis = Node(event, event.redis, self.add)
        if self._redis is not None:
            self._redis.handle(event)
            return

        self._dispatch(event)
        SCHEDULER.run(self._after_thread)
        if self.watcher.needs_review():
            SCHEDULER.spawn(self.watcher.review)
            SCHEDULER.run(self._after_thread)
        self._set_timer()

    def add(self, effect: Effect) -> None:
        self._sandbox.effects.add(effect.to_json())

    def request(self, request: Request, timeout: float | None = None) -> Result:
        request.id = next(self._request_ids)
        self._waiters[request.id] = SCHEDULER.caller()
        if timeout is not None:
            request.timeout = nanoseconds(timeout)
        self.add(request)

        deadline = deadline_after(timeout)
        while request.id not in self._results:
            if has_passed(deadline):
                self.add(Abandon(request.task, request.id))
                deadline = None
            SCHEDULER.park(deadline)
        return self._results.pop(request.id)

    def _announce_sleep(self, seconds: float) -> None:
        """Keeps a schedule from taking slow work for a wait, which would end a hold."""
        execution = ORIGIN.get()
        if execution is not None and self.watcher.is_running(execution):
            execution.slept += seconds
            if execution.slept <= SLEEP_SECONDS_MAX:
                self.add(Sleep(execution.task, nanoseconds(seconds)))

    def _dispatch(self, event: Event) -> None:
        match event:
            case DatabaseAnswer():
                self.listener.deliver(event)
            case RedisAnswer():
                links.deliver(event)
            case Result():
                self._results[event.id] = event
                SCHEDULER.wake(self._waiters.pop(event.id))
            case Timer():
                self._timer = None
            case Start() | Setup():
                self._start_thread(Execution(self, event))
        if next(self._events) % EVENTS_PER_COLLECTION == 0:
            SCHEDULER.spawn(_collect)

    def _start_thread(self, execution: Execution) -> None:
        start = execution.start
        thread = threading.Thread(name=start.handler if isinstance(start, Start) else "setup")
        vars(thread).update(run=functools.partial(self._execute, execution), is_execution=True)
        thread.start()

    def _set_timer(self) -> None:
        """A timer that fires too early is harmless, and most waits end before their timeout."""
        deadline = SCHEDULER.next_deadline()
        if deadline is not None and (self._timer is None or deadline < self._timer):
            self._timer = deadline
            self.add(SetTimer(after=deadline - self._sandbox.uptime))

    def _after_thread(self, worker: Worker | None) -> None:
        origin, frame = (worker.origin, worker.frame) if worker else (None, None)
        self._transfer(origin, lambda: places.callers(frame))

    def _transfer(
        self, origin: Execution | None, frames: Callable[[], Iterable[FrameType]]
    ) -> None:
        task = None if origin is None else origin.task
        self.listener.transfer(lambda: database.Sender(task, places.innermost(frames())))

    def _follow_callbacks(self) -> None:
        """Attributes the bytes that a callback of asyncio writes to its task."""
        handle_type: Any = asyncio.Handle
        run = handle_type._run

        def run_and_transfer(handle: Any) -> None:
            task, context = getattr(handle._callback, "__self__", None), handle._context
            run(handle)
            is_task = isinstance(task, asyncio.Task)
            if PROCESS.has(Correction.BACKGROUND_ERRORS):
                self.watcher.after_callback(handle, context.get(ORIGIN))
            self._transfer(context.get(ORIGIN), lambda: places.awaiters(task) if is_task else ())

        handle_type._run = run_and_transfer

    def _execute(self, execution: Execution) -> None:
        ORIGIN.set(execution)
        start = execution.start
        if isinstance(start, Setup):
            self._set_up(execution, start)
            return

        if execution.is_served:
            self.watcher.begin(execution)
        for startup in itertools.takewhile(start.handler.__ne__, self._startups):
            self._startups[startup].wait()
        if start.boot:
            result, reason = self._supervise(execution, start.handler)
        else:
            result, reason = self._attempt(execution)
        self.watcher.end(execution)

        if start.handler in self._startups:
            self._startups[start.handler].set()
        execution.end(result if type(result) is dict else {}, reason)

    def _set_up(self, execution: Execution, setup: Setup) -> None:
        keys = links.load_setup()
        setup_cache.begin_setup(setup)
        self._attempt(execution)
        self.watcher.end(execution)

        if links.save_setup(keys):
            RECORDER.gap = "it leaves keys or scripts in Redis"
        if (decision := setup_cache.end_setup(bool(self.watcher.warnings()))) is not None:
            self.add(decision)
        PROCESS.workspace.store.publish(setup.database)
        execution.end({}, None)

    def _supervise(self, execution: Execution, name: str) -> _Attempt:
        while True:
            losses_before = PROCESS.losses
            attempt = self._attempt(execution)
            if attempt.reason is None and not REGISTRY.restarts.get(name):
                break
            time.sleep(RESTART_SECONDS)

        if name not in REGISTRY.restarts:
            cause = " after a lost connection" if losses_before < PROCESS.losses else ""
            wire.warn(
                f"the `Boot` handler {name} has returned{cause}, and nothing starts it again: give "
                "`@app.handler` the option `restart=True` if a supervisor would, or else "
                "`restart=False`. If requests must wait for it, make it an `@app.startup`"
            )
        return attempt

    def _attempt(self, execution: Execution) -> _Attempt:
        start, losses_before = execution.start, PROCESS.losses
        try:
            for prepare in REGISTRY.before_each:
                prepare(execution)
            result = self._call(execution)
            for read in PROCESS.libraries.result_readers:
                result = read(result)
            return _Attempt(result)
        except SystemExit as request:
            if isinstance(start, Start) and start.boot and REGISTRY.restarts.get(start.handler):
                return _Attempt()
            raise RuntimeError(f"the application exits with {request.code!r}") from request
        except Exception as error:
            reason = reason_of(error, losses_before) if isinstance(start, Start) else None
            if reason is None:
                raise
            print("".join(traceback.format_exception_only(error)), end="")
            return _Attempt(reason=reason)
        finally:
            for clean_up in REGISTRY.after_each:
                clean_up(execution)

    def _call(self, execution: Execution) -> object:
        start = execution.start
        if isinstance(start, Setup):
            setup = REGISTRY.setups.get(start.database or "", REGISTRY.setup)
            phase = REGISTRY.fixtures if start.fixtures else setup
            assert phase is not None, "`hello` has announced this phase"
            result = phase()
        elif start.handler in REGISTRY.handlers:
            result = REGISTRY.handlers[start.handler](execution)
        else:
            result = REGISTRY.jobs[start.handler.partition(".")[2]](execution)
        if not inspect.iscoroutine(result):
            return result

        coroutine = _exit_as_result(result)
        result = asyncio.run_coroutine_threadsafe(coroutine, self._event_loop()).result()
        if isinstance(result, SystemExit):
            raise result
        return result

    def _event_loop(self) -> asyncio.AbstractEventLoop:
        """Returns the loop that all `async` handlers share, as they do in a server."""
        if self._loop is None:
            self._loop = asyncio.new_event_loop()
            threading.Thread(target=self._loop.run_forever, name="asyncio", daemon=True).start()
        return self._loop
