"""An asyncio event loop on virtual time.

The loop never waits. Each event from splitbrain runs the callbacks that are ready, and each delay
becomes a timer of the simulator. Futures and tasks hash by their creation order instead of their
address, so the sets that asyncio keeps them in have the same order in every run.
"""

from __future__ import annotations

import asyncio
import contextlib
import contextvars
import itertools
import sys
from collections import deque
from collections.abc import AsyncGenerator, Callable, Generator, Sized
from typing import TYPE_CHECKING, Any, NoReturn

from . import guards, isolation, wire
from .wire import Effects

if TYPE_CHECKING:
    from typing_extensions import TypeVarTuple, Unpack

    Args = TypeVarTuple("Args")

#: Raised when a call gets no reply in time. Since Python 3.11 this is the built-in TimeoutError.
Timeout = asyncio.TimeoutError

#: The maximum number of callbacks of one event.
CALLBACKS_MAX = 100_000
#: The longest delay in seconds, about 100 years.
DELAY_MAX = 3e9


class Handle:
    """A scheduled callback."""

    __slots__ = ("args", "callback", "context", "is_cancelled")

    def __init__(
        self, callback: Callable[..., object], args: Any, context: contextvars.Context | None
    ) -> None:
        self.callback = callback
        self.args = args
        self.context = contextvars.copy_context() if context is None else context
        self.is_cancelled = False

    def cancel(self) -> None:
        self.is_cancelled = True

    def cancelled(self) -> bool:
        return self.is_cancelled

    def get_context(self) -> contextvars.Context:
        return self.context


class Timer(Handle):
    """A callback that waits for a timer of the simulator."""

    __slots__ = ("deadline", "id", "label", "loop")
    deadline: float
    id: int
    label: str
    loop: VirtualLoop

    def cancel(self) -> None:
        self.is_cancelled = True
        if self.loop.timers.pop(self.id, None) is not None:
            self.loop.effects.add_encoded(
                f'{{"do":"cancel_timer","type":{wire.quote(self.label)},"id":{self.id}}}'
            )

    def when(self) -> float:
        return self.deadline


class Future(asyncio.Future):  # type: ignore[type-arg]
    """A future with a repeatable hash."""

    def __init__(self, loop: VirtualLoop) -> None:
        self.serial = next(loop.serials)
        super().__init__(loop=loop)

    def __hash__(self) -> int:
        return self.serial


class Tracked(asyncio.Future):  # type: ignore[type-arg]
    """A future that knows whether the user's code reads its outcome."""

    is_observed = False
    #: The number of unfinished calls of `wait` that include it.
    waiters = 0
    #: The futures of `gather` and `shield` that pass its exception on.
    receivers: tuple[Tracked, ...] = ()

    def __await__(self) -> Generator[Any, None, Any]:
        self.is_observed = True
        return super().__await__()

    def result(self) -> Any:
        self.is_observed = True
        return super().result()

    def exception(self) -> BaseException | None:
        self.is_observed = True
        return super().exception()

    def has_outcome(self) -> bool:
        """Returns whether it has finished, other than by a cancellation."""
        is_finished = self.done() and not self.cancelled()
        return is_finished and not isinstance(error_of(self), asyncio.CancelledError)

    def is_read(self) -> bool:
        passed_on = (one.is_read() for one in self.receivers if one.has_outcome())
        return self.is_observed or any(passed_on)

    def is_on_its_way(self) -> bool:
        """Returns whether a `wait` or a `gather` has yet to return the outcome."""
        return self.waiters > 0 or any(
            not one.done() or one.is_on_its_way() for one in self.receivers
        )


#: The original class. In a simulation, `asyncio.Task` is the one below.
_BaseTask = asyncio.Task


class Task(Tracked, asyncio.Task):  # type: ignore[type-arg]
    """A task with a repeatable hash."""

    def __init__(self, coro: Any, *, loop: Any = None, name: Any = None, **options: Any) -> None:
        loop = loop or asyncio.get_running_loop()
        self.serial: int = next(loop.serials)
        if name is None:  # The default name counts the tasks of all nodes and seeds.
            name = f"Task-{next(loop.task_numbers)}"
        _BaseTask.__init__(self, coro, loop=loop, name=name, **options)
        loop.tasks[self.serial] = self
        self.add_done_callback(loop.finish)

    def __hash__(self) -> int:
        return self.serial


def error_of(future: asyncio.Future[Any]) -> BaseException | None:
    """Returns the exception of a finished future, without counting that as reading it."""
    return None if future.cancelled() else asyncio.Future.exception(future)


def _name_of(task: asyncio.Task[Any] | None) -> str:
    return getattr(task and task.get_coro(), "__name__", "a coroutine")


def _refusing(reason: str) -> Any:
    def refuse(*_args: Any, **_options: Any) -> NoReturn:
        guards.refuse(reason)

    return refuse


def _already_running(*_args: Any) -> NoReturn:
    raise RuntimeError("This event loop is already running")


def _is_internal(callback: object) -> bool:
    return str(getattr(callback, "__module__", "")).startswith(f"{__package__}.")


def _on_first_iteration(generator: AsyncGenerator[Any, Any]) -> None:
    loop = asyncio._get_running_loop()
    if isinstance(loop, VirtualLoop):
        loop.generators.add(id(generator))


def _on_abandoned(generator: AsyncGenerator[Any, Any]) -> None:
    """Closes an unfinished generator in a task, unless another node has started it."""
    loop = asyncio._get_running_loop()
    if isinstance(loop, VirtualLoop) and id(generator) in loop.generators:
        loop.generators.remove(id(generator))
        loop.call_soon(lambda: loop.create_task(generator.aclose()))


def install() -> None:
    sys.set_asyncgen_hooks(_on_first_iteration, _on_abandoned)


class VirtualLoop(asyncio.AbstractEventLoop):
    """The event loop of one boot of one node."""

    def __init__(self, effects: Effects) -> None:
        self.effects = effects
        #: Seconds since the boot.
        self.uptime = 0.0
        self.serials = itertools.count()
        self.timers: dict[int, Timer] = {}
        #: The exceptions that are normal outcomes of a call. Unread, they do not fail the run.
        self.expected: tuple[type[Exception], ...] = (Timeout,)
        #: The calls to other nodes that await their reply.
        self.calls: Sized = ()
        self.task_numbers = itertools.count(1)
        #: The unfinished tasks, by their serial number.
        self.tasks: dict[int, Task] = {}
        #: The addresses of the asynchronous generators that this node has started.
        self.generators: set[int] = set()
        self._handlers: set[asyncio.Task[Any]] = set()
        self._task_factory: Any = None
        self._exception_handler: Any = None
        #: An exception that was reported where raising it would have no effect.
        self._reported: BaseException | None = None
        self._timer_ids = itertools.count(1)
        self._ready: deque[Handle] = deque()
        self._failed: list[Task] = []

    def run_ready(self) -> None:
        """Runs callbacks until every task waits. Raises an exception that no code has handled."""
        self._run_callbacks()
        while self._failed and self._report_unread():
            self._run_callbacks()
        if self._reported is not None:
            error, self._reported = self._reported, None
            raise error

    def _run_callbacks(self) -> None:
        ready = self._ready
        for _ in range(CALLBACKS_MAX):
            if not ready:
                return
            handle = ready.popleft()
            if not handle.is_cancelled:
                try:
                    handle.context.run(handle.callback, *handle.args)
                except Exception as error:
                    if self._exception_handler is None or _is_internal(handle.callback):
                        raise
                    self._report("Exception in callback", error, handle=handle)
        raise RuntimeError("tasks keep running while no time passes: sleep for longer than 0")

    def _report(self, message: str, error: BaseException | None, **source: object) -> None:
        self.call_exception_handler({"message": message, "exception": error, **source})

    def _report_unread(self) -> bool:
        """Returns whether an exception handler has scheduled callbacks."""
        unread = [task for task in self._failed if not task.is_read()]
        self._failed = []
        for task in unread:
            error = error_of(task)
            if task.is_on_its_way():
                self._failed.append(task)
            else:
                self._report("Task exception was never retrieved", error, future=task)
        return bool(self._ready)

    def start_handler(self, coro: Any) -> asyncio.Task[Any]:
        """Starts the task of a request or message, which is expected to finish."""
        task = self.create_task(coro)
        self._handlers.add(task)
        return task

    def warn(self, text: str) -> None:
        """Reports lost work in the trace, and at the end of the command."""
        if self.effects.is_open:
            self.effects.write(f"{text}\n")
            wire.warn(text)

    def warn_of_stuck_handlers(self) -> None:
        """Reports the unfinished handlers, if nothing is due that could wake them."""
        if not self.timers and not self.calls:
            for task in self._handlers:
                wire.warn(
                    f"the handler {_name_of(task)} never finished: when its node crashed or the "
                    "run ended, it was waiting, and no timer or call was pending"
                )

    def start_timer(
        self,
        label: str,
        delay: float,
        callback: Callable[..., object],
        args: Any,
        context: contextvars.Context | None = None,
    ) -> Timer:
        """Calls `callback` after `delay` seconds. The label names the timer in scenarios."""
        delay = min(max(delay, 0), DELAY_MAX)
        timer = Timer(callback, args, context)
        timer.loop, timer.label, timer.id = self, label, next(self._timer_ids)
        timer.deadline = self.uptime + delay
        after = round(delay * 1e9)
        self.effects.add_encoded(
            f'{{"do":"set_timer","type":{wire.quote(label)},"id":{timer.id},"after":{after}}}'
        )
        self.timers[timer.id] = timer
        return timer

    def fire_timer(self, timer_id: int) -> None:
        timer = self.timers.pop(timer_id, None)
        if timer is not None:
            self._ready.append(timer)

    def crash(self) -> None:
        """Ends all coroutines now. Otherwise the garbage collector would run their `finally`
        blocks during another node's event."""
        while self.tasks:
            coro: Any = self.tasks.popitem()[1].get_coro()
            # A coroutine that awaits in `finally` survives one attempt for each such block.
            for _ in range(100):
                with contextlib.suppress(BaseException):
                    coro.close()
                    break

    def finish(self, task: Task) -> None:
        self.tasks.pop(task.serial, None)
        self._handlers.discard(task)
        if error_of(task) is not None:
            self._failed.append(task)

    # The interface of AbstractEventLoop.

    def time(self) -> float:
        return self.uptime

    def call_soon(
        self, callback: Callable[[Unpack[Args]], object], *args: Unpack[Args], context: Any = None
    ) -> Any:
        handle = Handle(callback, args, context)
        self._ready.append(handle)
        return handle

    def call_later(
        self,
        delay: float,
        callback: Callable[[Unpack[Args]], object],
        *args: Unpack[Args],
        context: Any = None,
    ) -> Any:
        return self.start_timer("sleep", delay, callback, args, context)

    def call_at(
        self,
        when: float,
        callback: Callable[[Unpack[Args]], object],
        *args: Unpack[Args],
        context: Any = None,
    ) -> Any:
        return self.start_timer("sleep", when - self.uptime, callback, args, context)

    def create_future(self) -> asyncio.Future[Any]:
        return Future(self)

    def create_task(self, coro: Any, **options: Any) -> asyncio.Task[Any]:
        if self._task_factory is None:
            return Task(coro, loop=self, **options)
        # As in asyncio, a factory need not accept the options that the caller leaves out.
        given = {key: value for key, value in options.items() if value is not None}
        name = given.pop("name", None)
        task: asyncio.Task[Any] = self._task_factory(self, coro, **given)
        if name is not None:
            task.set_name(name)
        return task

    def set_task_factory(self, factory: Any) -> None:
        if factory is not None and not callable(factory):
            raise TypeError("task factory must be a callable or None")
        self._task_factory = factory

    def get_task_factory(self) -> Any:
        return self._task_factory

    def call_soon_threadsafe(
        self, callback: Callable[[Unpack[Args]], object], *args: Unpack[Args], context: Any = None
    ) -> Any:
        if not isolation.is_main_thread():
            guards.refuse(guards.THREAD)
        return self.call_soon(callback, *args, context=context)

    def is_running(self) -> bool:
        return True

    def is_closed(self) -> bool:
        return False

    def get_debug(self) -> bool:
        return False

    def set_debug(self, enabled: bool) -> None:
        """Does nothing: the checks of the debug mode concern real time and threads."""

    def add_signal_handler(
        self, sig: int, callback: Callable[[Unpack[Args]], object], *args: Unpack[Args]
    ) -> None:
        """Does nothing: a simulated node gets no signals."""

    def remove_signal_handler(self, sig: Any) -> bool:
        return False

    def set_default_executor(self, executor: Any) -> None:
        """Does nothing: only using the executor fails."""

    def close(self) -> None:
        raise RuntimeError("Cannot close a running event loop")

    def set_exception_handler(self, handler: Any) -> None:
        if handler is not None and not callable(handler):
            raise TypeError(f"A callable object or None is expected, got {handler!r}")
        self._exception_handler = handler

    def get_exception_handler(self) -> Any:
        return self._exception_handler

    def call_exception_handler(self, context: dict[str, Any]) -> None:
        # The cycle collector reports at no repeatable time, and a crashed node reports nothing.
        if not self.effects.is_open:
            return
        future = context.get("future")
        if isinstance(future, Tracked) and not isinstance(future, Task):
            return  # The result of `gather` or `shield` repeats the exception of a task.
        if self._exception_handler is None:
            return self.default_exception_handler(context)
        self.effects.write(f"the loop's exception handler gets: {_describe(context)}\n")
        try:
            self._exception_handler(self, context)
        except Exception as error:
            self._reported = self._reported or error

    def default_exception_handler(self, context: dict[str, Any]) -> None:
        """Fails the seed for the exception of a task or a callback, and notes anything else."""
        error, future = context.get("exception"), context.get("future")
        is_task = isinstance(future, _BaseTask)
        if future is not None and isinstance(error, self.expected):
            if is_task:  # An abandoned call is normal, and gets no note.
                cause = f"{type(error).__name__}: {error}".removesuffix(": ")
                self.effects.write(f"the task {_name_of(future)} ended with an unhandled {cause}\n")
        elif error is None or (future is not None and not is_task):
            self.effects.write(f"{_describe(context)}\n")
        else:
            self._reported = self._reported or error

    run_forever = run_until_complete = _already_running  # type: ignore[assignment]
    stop = shutdown_asyncgens = shutdown_default_executor = _refusing(
        "only the simulator stops a node's event loop: inject a crash instead"
    )
    run_in_executor = _refusing(guards.THREAD)
    subprocess_exec = subprocess_shell = _refusing(guards.PROCESS)
    getaddrinfo = getnameinfo = sendfile = start_tls = _refusing(guards.SOCKET)
    create_connection = create_server = create_datagram_endpoint = _refusing(guards.SOCKET)
    create_unix_connection = create_unix_server = _refusing(guards.SOCKET)
    connect_accepted_socket = connect_read_pipe = connect_write_pipe = _refusing(guards.SOCKET)
    add_reader = add_writer = remove_reader = remove_writer = _refusing(guards.SOCKET)
    sock_accept = sock_connect = sock_sendall = sock_sendfile = _refusing(guards.SOCKET)
    sock_recv = sock_recv_into = sock_recvfrom = sock_recvfrom_into = _refusing(guards.SOCKET)
    sock_sendto = _refusing(guards.SOCKET)


def _describe(context: dict[str, Any]) -> str:
    error = context.get("exception")
    cause = "" if error is None else f" ({type(error).__name__}: {error})"
    return f"{context.get('message', 'Unhandled exception')}{cause}"
