"""Serves splitbrain: one instance for each boot of a node, and one reply for each event.

This module knows nothing about the meaning of requests or messages. A `Host` supplies that.
"""

from __future__ import annotations

import asyncio
import contextlib
import contextvars
import dataclasses
import enum
import gc
import io
import os
import signal
import sys
import traceback
import warnings
from collections import deque
from collections.abc import Callable, Iterable, Mapping
from types import FrameType
from typing import Any, Protocol

from . import clocks, combinators, debugger, entropy, guards, isolation, logs, loop, sources, wire
from .disk import is_disk_fault
from .isolation import Sandbox

#: The folders whose frames are left out of tracebacks.
INTERNAL = (os.path.dirname(__file__) + os.sep, os.path.dirname(asyncio.__file__) + os.sep)
#: The maximum number of frames, and of characters, in a traceback.
FRAMES_MAX, TRACEBACK_MAX = 40, 20_000
#: The maximum number of the project's frames that a traceback keeps beyond `FRAMES_MAX`.
OWN_FRAMES_MAX = 5
#: The maximum number of items, and of nested levels, that are shown of a node's field.
ITEMS_MAX, DEPTH_MAX = 100, 5


class Host(Protocol):
    """The code that connects a user's object to the events of one boot."""

    def handle(self, event: dict[str, Any]) -> None:
        """Handles any event except a timer or an inspection, starting with the boot."""

    def state(self) -> Mapping[str, Any]:
        """Returns the fields that reports show."""


class Abandoned(BaseException):
    """Unwinds a handler that waits for a result, if splitbrain has ended its run meanwhile."""


class Instance:
    """One boot of one node."""

    def __init__(self, program: isolation.Program, seed: int, connection: wire.Wire) -> None:
        self.sandbox = Sandbox(program, seed)
        self.effects = self.sandbox.effects
        self.loop = loop.VirtualLoop(self.effects)
        self.host: Host | None = None
        self.has_failed = False
        #: Whether splitbrain no longer waits for a reply to the current event.
        self.is_abandoned = False
        self._connection = connection

    def perform(self, effect: dict[str, Any]) -> dict[str, Any]:
        """Replies with the effects so far and this one, and waits for its result."""
        # At any other time, splitbrain would take the line for the reply to another input.
        is_handling = self.effects.is_open and Sandbox.current is self.sandbox
        if not (is_handling and isolation.is_main_thread()):
            raise RuntimeError("a node's disk works only in its own handlers, until it crashes")
        self._connection.send(self.effects.take(effect))
        event = self._connection.receive()
        if event is None or event["on"] != "result":
            self._connection.put_back(event)
            self.is_abandoned, self.effects.is_open = True, False
            raise Abandoned
        return event

    def close(self) -> None:
        """Ends the instance without any effect, like a crash."""
        if not self.has_failed:
            self.loop.warn_of_stuck_handlers()
        asyncio._set_running_loop(self.loop)
        with self.sandbox:
            self.loop.crash()

    def inspect(self) -> str:
        try:
            with self.sandbox:
                state = self.host.state() if self.host else {}
                return wire.encode({name: _visible(value, 0) for name, value in state.items()})
        except Exception as error:
            return wire.encode({"error": f"{type(error).__name__}: {error}"})


class Printed(io.TextIOBase):
    """Standard output and error, which become notes of the current node."""

    encoding = "utf-8"

    def writable(self) -> bool:
        return True

    def write(self, text: str, /) -> int:
        return Sandbox.current.effects.write(text)


class Collector:
    """Runs the cycle collector outside any node. It starts at no repeatable time and frees the
    objects of all nodes, so its finalizers must not send, print, or draw a node's numbers."""

    def __init__(self) -> None:
        self._interrupted: tuple[Sandbox, bool, Any] | None = None

    def __call__(self, phase: str, _info: dict[str, int]) -> None:
        if not isolation.is_main_thread():
            return
        if phase == "start":
            sandbox = Sandbox.current
            self._interrupted = sandbox, sandbox.effects.is_open, asyncio._get_running_loop()
            sandbox.effects.is_open, Sandbox.current = False, Sandbox.outside
            asyncio._set_running_loop(None)
        elif self._interrupted is not None:
            (sandbox, is_open, running), self._interrupted = self._interrupted, None
            sandbox.effects.is_open, Sandbox.current = is_open, sandbox
            asyncio._set_running_loop(running)


class Unawaited:
    """Turns Python's warning about a coroutine that was never awaited into a failure."""

    def __init__(self) -> None:
        #: The `fail` effect for the first such coroutine of the current event.
        self.failure: dict[str, Any] | None = None
        self._show_other = warnings.showwarning

    def install(self) -> None:
        warnings.filterwarnings("always", "coroutine .* was never awaited", RuntimeWarning)
        vars(warnings).update(showwarning=self._show)

    def _show(
        self, message: Any, category: type[Warning], filename: str, lineno: int, *rest: Any
    ) -> None:
        if category is not RuntimeWarning or "was never awaited" not in str(message):
            self._show_other(message, category, filename, lineno, *rest)
        # The cycle collector runs at no repeatable time, and frees the objects of other nodes.
        elif self.failure is None and Sandbox.current.effects.is_open:
            summary = f"RuntimeWarning: {str(message).splitlines()[0]}"
            is_users = not filename.startswith(INTERNAL)
            place = f'  File "{filename}", line {lineno}\n' if is_users else ""
            hint = "await it, or pass it to asyncio.create_task"
            self.failure = {"do": "fail", "message": summary, "traceback": _relative(place) + hint}


class Server:
    """The instances of this process."""

    #: Whether a server is running, so that a node that runs the main file does not start another.
    is_running = False

    def __init__(self, create_host: Callable[[Instance], Host]) -> None:
        self._create_host = create_host
        self._program = isolation.Program()
        self._unawaited = Unawaited()
        self._instances: dict[int, Instance] = {}

    def serve(self, connection: wire.Wire, protocol: str, declarations: dict[str, Any]) -> None:
        """Answers events until splitbrain closes the connection."""
        Server.is_running = True
        signal.signal(signal.SIGTERM, _report_hang)
        isolation.install(self._program)
        for module in (clocks, entropy, guards, logs, debugger, loop, combinators):
            module.install()
        self._unawaited.install()
        gc.callbacks.append(Collector())
        printed, streams = Printed(), (sys.stdout, sys.stderr)
        for stream in streams:
            stream.flush()
            vars(stream)["write"] = printed.write  # A log handler may hold the stream.
        sys.stdout = sys.stderr = printed
        try:
            for event in connection:
                if event["on"] != "hello":
                    if (reply := self._answer(event, connection)) is not None:
                        connection.send(reply)
                elif problem := wire.check_hello(
                    protocol, event["protocol"], event.get("features", ())
                ):
                    connection.send(wire.encode({"error": problem}))
                else:
                    connection.send(wire.encode({"version": wire.VERSION, **declarations}))
        finally:
            for instance in self._instances.values():
                instance.close()
            asyncio._set_running_loop(None)
            Sandbox.current = Sandbox.outside
            for stream in streams:
                vars(stream).pop("write", None)
            sys.stdout, sys.stderr = sys.__stdout__, sys.__stderr__

    def _answer(self, event: dict[str, Any], connection: wire.Wire) -> str | None:
        """Returns the reply that ends an event, or None if splitbrain no longer waits for it."""
        kind, number = event["on"], event["node"]
        if kind == "boot":
            if number in self._instances:
                self._instances[number].close()
            self._instances[number] = Instance(self._program, event["seed"], connection)
        instance = self._instances[number]
        if kind == "inspect":
            return instance.inspect()
        sandbox = instance.sandbox
        sandbox.clock_offset = event.get("clock_offset", sandbox.clock_offset)
        sandbox.now, sandbox.uptime = event["now"] + sandbox.clock_offset, event["uptime"]
        instance.loop.uptime = sandbox.uptime / 1e9
        # Despite its name, asyncio exports this function for other event loops to call.
        asyncio._set_running_loop(instance.loop)
        instance.effects.is_open = True
        try:
            with sandbox:
                self._unawaited.failure = None  # Forgets the coroutines that a crash dropped.
                if kind == "timer":
                    instance.loop.fire_timer(event["id"])
                else:
                    contextvars.Context().run(self._dispatch, instance, event)
                instance.loop.run_ready()
            failure = self._unawaited.failure
        except BaseException as error:
            failure = _stop(error, instance) if is_disk_fault(error) else _failure(error)
        instance.effects.is_open = False
        if sandbox.refusal is not None:
            failure, sandbox.refusal = _refusal_failure(sandbox.refusal), None
        if failure is not None:
            instance.has_failed = True
        return None if instance.is_abandoned else instance.effects.take(failure)

    def _dispatch(self, instance: Instance, event: dict[str, Any]) -> None:
        if instance.host is None:
            self._program.run_main()
            instance.host = self._create_host(instance)
        instance.host.handle(event)


def serve(
    protocol: str, declarations: dict[str, Any], create_host: Callable[[Instance], Host]
) -> None:
    """Runs the program under splitbrain, or explains how to start it."""
    if Server.is_running:
        return
    if wire.WIRE is None:
        command = f"splitbrain run SCENARIO.ron --program 'python3 {sys.argv[0]}'"
        sys.exit(f"This program runs inside the simulator:\n  {command}")
    Server(create_host).serve(wire.WIRE, protocol, declarations)


def _users_frames(stack: traceback.StackSummary) -> list[traceback.FrameSummary]:
    frames = [frame for frame in stack if not frame.filename.startswith(INTERNAL)]
    frames = [frame for frame in frames if not frame.filename.startswith("<frozen importlib")]
    # A deep stack of libraries must not hide the project's line that has called them.
    own = [frame for frame in frames[:-FRAMES_MAX] if sources.is_project(frame.filename)]
    return [*own[-OWN_FRAMES_MAX:], *frames[-FRAMES_MAX:]]


def _relative(text: str) -> str:
    with contextlib.suppress(OSError):
        text = text.replace(f'File "{os.getcwd()}{os.sep}', 'File "')
    return text


def _failure(error: BaseException) -> dict[str, Any]:
    """Returns the `fail` effect for an exception. Its message has no line number, because it
    identifies the failure across edits."""
    report = traceback.TracebackException.from_exception(error)
    pending = [report]
    while pending:
        part = pending.pop()
        part.stack[:] = _users_frames(part.stack)
        pending += filter(None, [part.__cause__, part.__context__])
        pending += getattr(part, "exceptions", None) or []
    message = f"{type(error).__name__}: {report}".removesuffix(": ").splitlines()[0][:200]
    if report.stack:
        message += f" (in {report.stack[-1].name})"
    return {"do": "fail", "message": message, "traceback": _shorten(report.format())}


def _stop(error: BaseException, instance: Instance) -> dict[str, Any]:
    """Returns the effect that ends the process, as an unhandled error of a real disk would."""
    instance.effects.write(f"unhandled {_failure(error)['message']}\n")
    return {"do": "stop"}


def _shorten(parts: Iterable[str]) -> str:
    """Joins a traceback. If it is too long, its end stays, which has the last exception."""
    limit = TRACEBACK_MAX // 4
    text = _relative("".join(one if len(one) <= limit else f"{one[:limit]}...\n" for one in parts))
    if len(text) <= TRACEBACK_MAX:
        return text
    head = text[:limit] + "\n...\n"
    return head + text[len(head) - TRACEBACK_MAX :]


def _refusal_failure(refusal: isolation.Refusal) -> dict[str, Any]:
    """Returns the `fail` effect for a call that cannot be simulated, even if it was caught."""
    # The frames up to the server's are those of the main file's call of `main`.
    ours = (nth for nth, frame in enumerate(refusal.stack) if frame.filename == __file__)
    outermost = next(ours, 0)
    frames = _users_frames(traceback.StackSummary.from_list(refusal.stack[outermost:]))
    summary = f"RuntimeError: {refusal.error}"
    text = "".join(
        ["Traceback (most recent call last):\n", *traceback.format_list(frames), summary]
    )
    place = f" (in {frames[-1].name})" if frames else ""
    return {"do": "fail", "message": summary + place, "traceback": _relative(text)[:TRACEBACK_MAX]}


def _report_hang(_signal: int, frame: FrameType | None, skipped: int = 1) -> None:
    """Shows where the program is stuck. Splitbrain sends SIGTERM when a reply is overdue."""
    lines = traceback.format_list(_users_frames(traceback.extract_stack(frame))[skipped:])
    text = _relative("Traceback (most recent call last):\n" + "".join(lines))
    os.write(2, text.encode(errors="replace"))
    os._exit(1)


def _visible(value: Any, depth: int) -> Any:
    """Converts a value to JSON data that contains no addresses and has a repeatable order."""
    if isinstance(value, enum.Enum):
        return value.name
    if value is None or isinstance(value, (bool, int)):
        return value
    if isinstance(value, float):
        return value if value - value == 0 else str(value)
    if isinstance(value, (str, bytes)):
        return str(value[: 2 * ITEMS_MAX])
    if dataclasses.is_dataclass(value) and not isinstance(value, type):
        value = {field.name: getattr(value, field.name) for field in dataclasses.fields(value)}
    if depth == DEPTH_MAX or not isinstance(value, (dict, list, tuple, set, frozenset, deque)):
        return f"<{type(value).__name__}>"
    more = f"{len(value) - ITEMS_MAX} more" if len(value) > ITEMS_MAX else None
    if isinstance(value, dict):
        entries = list(value.items())[:ITEMS_MAX]
        shown = {str(_visible(key, depth + 1)): _visible(one, depth + 1) for key, one in entries}
        return {**shown, "...": more} if more else shown
    if isinstance(value, (set, frozenset)):
        items = [_visible(one, depth + 1) for one in value]
        items.sort(key=lambda one: (0, one, "") if isinstance(one, int) else (1, 0, str(one)))
    else:
        items = [_visible(one, depth + 1) for one in list(value)[:ITEMS_MAX]]
    return [*items[:ITEMS_MAX], more] if more else items
