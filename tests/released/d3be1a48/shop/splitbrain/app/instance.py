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
from importlib import import_module
from types import FrameType
from typing import Any

from .. import guards, isolation, runtime, wire
from ..isolation import Sandbox
from . import (
    addresses,
    asgi_server,
    background,
    database,
    failures,
    models,
    places,
    processes,
    setup_cache,
    threads,
)
from .errors import reason_of
from .handlers import REGISTRY, Context
from .inputs import RECORDER
from .models import Models
from .redis import links
from .scheduler import ORIGIN, SCHEDULER, Blocked, Worker, deadline_after, has_passed, nanoseconds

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


class Instance:
    listener_type = database.Listener

    def __init__(
        self, boot: dict[str, Any], folder: str, after_setup: Callable[[str | None], None]
    ) -> None:
        self._after_setup = after_setup
        self.watcher = background.Watcher()
        self.boot(boot, folder)
        if Models.since_4:
            self.watcher.install()
        self._follow_callbacks()

    def boot(self, boot: dict[str, Any], folder: str) -> None:
        """Gives the process the identity, the clocks and the socket of this boot."""
        self.name: str = boot["name"]
        models.select(boot)
        processes.boot(boot)
        addresses.boot(boot["seed"])
        Sandbox.current = self._sandbox = Sandbox(None, boot["seed"])
        self._sandbox.clock_offset, self._sandbox.effects.is_open = boot["clock_offset"], True
        self.listener = self.listener_type(folder, self._sandbox.effects)
        self._events, self._request_ids = itertools.count(1), itertools.count(1)
        #: The thread that waits for each request, and the results that they have yet to take.
        self._waiters: dict[int, Worker] = {}
        self._results: dict[int, dict[str, Any]] = {}
        #: The uptime at which the simulator's one timer fires.
        self._timer: int | None = None
        self._loop: asyncio.AbstractEventLoop | None = None
        own = [name for name in REGISTRY.startups if name.partition(".")[0] == boot["role"]]
        self._startups = {name: threading.Event() for name in own}
        #: Only the instance that is the Redis server has it. It runs none of the application.
        self._redis: Any = None
        links.boot(boot)
        if "schedule" in boot:
            # Actors continue at the same instant, but real ones seldom read the same microsecond.
            self._sandbox.clock_offset += 1000 * int(self.name.removeprefix(boot["role"]))
            threads.observe_sleeps(self._announce_sleep)

    def answer(self, event: dict[str, Any]) -> str:
        """Handles an event, and returns the reply."""
        sandbox, failure = self._sandbox, None
        sandbox.now, sandbox.uptime = event["now"] + sandbox.clock_offset, event["uptime"]
        self.listener.budget = database.BYTES_PER_EVENT_MAX
        try:
            if event["on"] == "boot" and "redis" in event:
                self._redis = import_module(".redis.node", __package__).Node(event, self.add)
            (self._redis.handle if self._redis else self._handle)(event)
        except Blocked as blocked:
            if blocked.frame is not None:
                sandbox.refusal = isolation.Refusal(RuntimeError(_BLOCKED), blocked.frame)
        except Exception as error:
            SCHEDULER.error = error
        if sandbox.refusal is not None:
            failure = runtime._refusal_failure(sandbox.refusal)
        elif SCHEDULER.error is not None:
            failure = failures.describe(SCHEDULER.error, SCHEDULER.error_origin)
        return sandbox.effects.take(failure)

    def _handle(self, event: dict[str, Any]) -> None:
        self._dispatch(event)
        SCHEDULER.run(self._after_thread)
        if self.watcher.needs_review():
            SCHEDULER.spawn(self.watcher.review)
            SCHEDULER.run(self._after_thread)
        self._set_timer()

    def add(self, effect: dict[str, Any]) -> None:
        self._sandbox.effects.add(effect)

    def request(self, effect: dict[str, Any], timeout: float | None = None) -> dict[str, Any]:
        number = next(self._request_ids)
        self._waiters[number] = SCHEDULER.caller()
        if timeout is not None:
            if "abandon" not in wire.FEATURES:
                guards.refuse("`ctx.within` needs a newer splitbrain")
            effect = {**effect, "timeout": nanoseconds(timeout)}
        self.add({**effect, "id": number})

        deadline = deadline_after(timeout)
        while number not in self._results:
            if has_passed(deadline):
                self.add({"do": "abandon", "task": effect["task"], "id": number})
                deadline = None
            SCHEDULER.park(deadline)
        return self._results.pop(number)

    def _announce_sleep(self, seconds: float) -> None:
        """Keeps a schedule from taking slow work for a wait, which would end a hold."""
        context = ORIGIN.get()
        if context is not None and self.watcher.is_running(context):
            context._slept += seconds
            if context._slept <= SLEEP_SECONDS_MAX:
                self.add(
                    {"do": "sleep", "task": context._start["task"], "for": nanoseconds(seconds)}
                )

    def _dispatch(self, event: dict[str, Any]) -> None:
        kind = event["on"]
        if kind == "database":
            self.listener.deliver(event)
        elif kind == "redis":
            links.deliver(event)
        elif kind == "result":
            self._results[event["id"]] = event
            SCHEDULER.wake(self._waiters.pop(event["id"]))
        elif kind == "timer":
            self._timer = None
        elif kind in ("start", "setup"):
            thread = threading.Thread(name=event.get("handler", kind))
            execute = functools.partial(self._execute, Context(self, event), event)
            vars(thread).update(run=execute, is_execution=True)
            thread.start()
        if next(self._events) % EVENTS_PER_COLLECTION == 0:
            SCHEDULER.spawn(_collect)

    def _set_timer(self) -> None:
        """A timer that fires too early is harmless, and most waits end before their timeout."""
        deadline = SCHEDULER.next_deadline()
        if deadline is not None and (self._timer is None or deadline < self._timer):
            self._timer = deadline
            self.add({"do": "set_timer", "id": 1, "after": deadline - self._sandbox.uptime})

    def _after_thread(self, worker: Worker | None) -> None:
        origin, frame = (worker.origin, worker.frame) if worker else (None, None)
        self._transfer(origin, lambda: places.callers(frame))

    def _transfer(self, origin: Context | None, frames: Callable[[], Iterable[FrameType]]) -> None:
        task = origin and origin._start["task"]
        self.listener.transfer(lambda: {"task": task, "place": places.innermost(frames())})

    def _follow_callbacks(self) -> None:
        """Attributes the bytes that a callback of asyncio writes to its task."""
        handle_type: Any = asyncio.Handle
        run = handle_type._run

        def run_and_transfer(handle: Any) -> None:
            task, context = getattr(handle._callback, "__self__", None), handle._context
            run(handle)
            is_task = isinstance(task, asyncio.Task)
            if Models.since_4:
                self.watcher.after_callback(handle, context.get(ORIGIN))
            self._transfer(context.get(ORIGIN), lambda: places.awaiters(task) if is_task else ())

        handle_type._run = run_and_transfer

    def _execute(self, context: Context, start: dict[str, Any]) -> None:
        ORIGIN.set(context)
        if start["on"] == "setup":
            self._set_up(context, start)
            return

        name = start["handler"]
        if context._is_served:
            self.watcher.begin(context)
        for startup in itertools.takewhile(name.__ne__, self._startups):
            self._startups[startup].wait()
        run = self._supervise if start.get("boot") else self._attempt
        result, reason = run(context, start)
        self.watcher.end(context)
        if name in self._startups:
            self._startups[name].set()
        self.add(context._effect("end", result if type(result) is dict else {}, reason=reason))

    def _set_up(self, context: Context, start: dict[str, Any]) -> None:
        keys = links.load_setup()
        setup_cache.begin_setup(start)
        self._attempt(context, start)
        self.watcher.end(context)
        if links.save_setup(keys):
            RECORDER.gap = "it leaves keys or scripts in Redis"
        setup_cache.end_setup(self.add, bool(self.watcher.warnings()))
        self._after_setup(start.get("database"))
        self.add(context._effect("end", {}, reason=None))

    def _supervise(self, context: Context, start: dict[str, Any]) -> tuple[Any, str | None]:
        name = start["handler"]
        while True:
            losses_before = database.Listener.losses
            result, reason = self._attempt(context, start)
            if reason is None and not REGISTRY.restarts.get(name):
                break
            time.sleep(RESTART_SECONDS)

        if name not in REGISTRY.restarts:
            cause = " after a lost connection" if losses_before < database.Listener.losses else ""
            wire.warn(
                f"the `Boot` handler {name} has returned{cause}, and nothing starts it again: give "
                "`@app.handler` the option `restart=True` if a supervisor would, or else "
                "`restart=False`. If requests must wait for it, make it an `@app.startup`"
            )
        return result, None

    def _attempt(self, context: Context, start: dict[str, Any]) -> tuple[Any, str | None]:
        """Returns the result of a function, or the reason with which it has failed."""
        losses_before = database.Listener.losses
        try:
            for prepare in REGISTRY.before_each:
                prepare(context)
            return asgi_server.outcome_of(self._call(context, start)), None
        except SystemExit as request:
            if start.get("boot") and REGISTRY.restarts.get(start["handler"]):
                return None, None
            raise RuntimeError(f"the application exits with {request.code!r}") from request
        except Exception as error:
            reason = reason_of(error, losses_before) if start["on"] == "start" else None
            if reason is None:
                raise
            print("".join(traceback.format_exception_only(error)), end="")
            return None, reason
        finally:
            for clean_up in REGISTRY.after_each:
                clean_up(context)

    def _call(self, context: Context, start: dict[str, Any]) -> Any:
        if start["on"] == "setup":
            setup = REGISTRY.setups.get(start.get("database", ""), REGISTRY.setup)
            phase = REGISTRY.fixtures if start.get("fixtures") else setup
            assert phase is not None
            result = phase()
        else:
            name = start["handler"]
            result = (REGISTRY.handlers.get(name) or REGISTRY.jobs[name.partition(".")[2]])(context)
        if not inspect.iscoroutine(result):
            return result
        result = asyncio.run_coroutine_threadsafe(
            _exit_as_result(result), self._event_loop()
        ).result()
        if isinstance(result, SystemExit):
            raise result
        return result

    def _event_loop(self) -> asyncio.AbstractEventLoop:
        """Returns the loop that all `async` handlers share, as they do in a server."""
        if self._loop is None:
            self._loop = asyncio.new_event_loop()
            threading.Thread(target=self._loop.run_forever, name="asyncio", daemon=True).start()
        return self._loop
