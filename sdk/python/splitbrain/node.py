"""`Node`, the base class of a program for the protocol `Process`.

A node lists its effects in order, and a crash can occur between any two. After a crash it starts
again as a new object that knows only its log and its files.
"""

from __future__ import annotations

import asyncio
import contextvars
import difflib
import itertools
from collections.abc import Awaitable, Callable, Collection, Mapping, Sequence
from types import CoroutineType
from typing import Any, ClassVar, TypeVar, overload

from . import isolation, runtime, wire
from .disk import Disk
from .loop import Timeout, Timer

Handler = TypeVar("Handler", bound=Callable[..., Any])

#: The suffix of the message that answers an `rpc`.
REPLY = "_reply"
#: The field that matches such a message to its call.
CALL_ID = "rpc"

#: The sender of the request or message being handled, and the client request that it stems from.
#: The latter is the topic of all messages sent on its behalf, which keeps their latencies unchanged
#: when `shrink` removes other requests.
_cause: contextvars.ContextVar[tuple[str, int]] = contextvars.ContextVar("cause", default=("", 0))


class Refused(Exception):
    """Raise it in a request handler if the request has not taken effect and never will."""


class Redirect(Exception):
    """Raise it in a request handler to send the client to another node."""

    def __init__(self, node: str) -> None:
        super().__init__(node)
        self.node = node


class _Marker:
    """A decorator that marks handlers. It takes an optional name: `@on_request("shop.buy")`."""

    def __init__(self, kind: str) -> None:
        self._kind = kind

    @overload
    def __call__(self, target: str, /) -> Callable[[Handler], Handler]: ...
    @overload
    def __call__(self, target: Handler, /) -> Handler: ...
    def __call__(self, target: Any, /) -> Any:
        def mark(handler: Any) -> Any:
            name = target if isinstance(target, str) else handler.__name__
            if _is_reserved(handler.__name__):
                raise TypeError(
                    f"Node uses the name `{handler.__name__}`: rename the method, and write "
                    f'@on_{self._kind}("{name}")'
                )
            handler.handles = (*getattr(handler, "handles", ()), (self._kind, name))
            return handler

        return mark if isinstance(target, str) else mark(target)


def _is_reserved(name: str) -> bool:
    # Programs from before `Node.disk` may use that name for something else.
    return name != "disk" and (hasattr(Node, name) or name in Node.__annotations__)


#: Marks the handler of a client request. It returns an integer or None.
on_request = _Marker("request")
#: Marks the handler of a message. If the message came from `rpc`, its result is sent back.
on_message = _Marker("message")
#: Marks the method that applies a log record, both when it is logged and after every restart.
on_record = _Marker("record")


class Log:
    """A node's durable log. Each method also calls the record's `@on_record` handler."""

    def __init__(self, host: _NodeHost) -> None:
        self._host = host

    def force(self, record: str, /, *, step: str | None = None, **fields: Any) -> None:
        """Appends a record and syncs it. The node's later effects wait until it is durable. If the
        scenario omits `step`, the record is not synced."""
        effect = {"do": "force"}
        if step is not None:
            effect["step"] = _known("step", step, self._host.steps)
        self._host.log(effect, record, fields)

    def write(self, record: str, /, **fields: Any) -> None:
        """Appends a record that becomes durable with the next force. A crash may lose it."""
        self._host.log({"do": "write"}, record, fields)

    def checkpoint(self, record: str, /, **fields: Any) -> None:
        """Atomically replaces the whole log with one record."""
        self._host.log({"do": "checkpoint"}, record, fields)


class Node:
    """One node. Its attributes are set before `__init__` runs, which takes no arguments."""

    #: The events that it emits, each with the names of its fields.
    events: ClassVar[Mapping[str, Sequence[str]]] = {}
    #: Its named steps, each with the property that fails without it, or None.
    steps: ClassVar[Mapping[str, str | None]] = {}

    #: This node's name and role.
    name: str
    role: str
    #: The names of all nodes, of all other nodes, and of the nodes of each role.
    nodes: list[str]
    peers: list[str]
    roles: dict[str, list[str]]
    #: The scenario's `settings`.
    settings: dict[str, Any]
    #: A number that grows with each restart.
    incarnation: int
    log: Log
    #: Its files. A class that defines this name itself keeps its own definition.
    disk: Disk

    _host: _NodeHost

    def start(self) -> Awaitable[None] | None:
        """Runs after every boot, once the log has been applied. It may be `async`."""
        return None

    @property
    def sender(self) -> str:
        """The node or client whose message or request is being handled."""
        return _cause.get()[0]

    def send(self, to: str, message: str, /, **fields: Any) -> None:
        """Sends a message, which the network may delay, duplicate or lose."""
        self._host.send(to, _known("message", message, self._host.messages), _body(fields))

    def rpc(
        self, to: str, message: str, /, *, timeout: float | None = None, **fields: Any
    ) -> asyncio.Future[Any]:
        """Sends a message once, and returns a future for the result of its handler. After
        `timeout` seconds the future raises `Timeout`; the handler may or may not have run."""
        message = _known("message", message, self._host.messages)
        return self._host.call(to, message, _body(fields), timeout)

    def emit(self, event: str, /, **fields: int | bool | str) -> None:
        """Emits an event for the scenario's rules. In an `@on_record` handler, it is emitted
        exactly when the record takes effect, and not again after a restart."""
        self._host.emit(event, fields)

    def step(self, name: str, /) -> bool:
        """Marks a place where faults can strike. Returns False if the scenario omits the step."""
        self._host.add({"do": "step", "name": _known("step", name, self._host.steps)})
        return name not in self._host.ablated


def main(node: type[Node] | None = None, /, **roles: type[Node]) -> None:
    """Runs the program: `main(Replica)`, or `main(coordinator=Coordinator, worker=Worker)`. A
    class without a keyword plays all roles that have no class of their own."""
    if runtime.Server.is_running:
        return
    classes = [*roles.values(), *([node] if node else [])]
    if not classes or not all(isinstance(one, type) and issubclass(one, Node) for one in classes):
        raise TypeError("pass subclasses of Node to main, such as main(Replica)")
    declared = _Declarations(classes)
    for cls in classes:
        isolation.isolate_package_of(cls.__module__)

    def create_host(instance: runtime.Instance) -> _NodeHost:
        return _NodeHost(instance, declared, lambda role: roles.get(role, classes[-1]))

    runtime.serve("Process", {**declared.hello(), "roles": None if node else [*roles]}, create_host)


def _known(kind: str, name: str, known: Collection[str]) -> str:
    if name in known:
        return name
    near = difflib.get_close_matches(str(name), list(known), n=1)
    hint = f"did you mean {near[0]!r}?" if near else f"known: {', '.join(known) or 'none'}"
    raise ValueError(f"unknown {kind} {name!r}; {hint}")


def _body(fields: dict[str, Any]) -> dict[str, Any]:
    if CALL_ID in fields:
        raise ValueError(f"the field name {CALL_ID!r} is reserved")
    return fields


def _handlers(cls: type[Node]) -> dict[tuple[str, str], str]:
    """Returns the name of the method for each kind and name of input."""
    return {
        handled: method
        for base in reversed(cls.__mro__)
        for method, value in vars(base).items()
        if callable(value)
        for handled in getattr(value, "handles", ())
    }


class _Declarations:
    """The names that all classes of a program use."""

    def __init__(self, classes: list[type[Node]]) -> None:
        self.handlers = {cls: _handlers(cls) for cls in classes}
        self.steps = {name: guards for cls in classes for name, guards in cls.steps.items()}
        self.events: dict[str, list[str]] = {}
        for cls in classes:
            for event, fields in cls.events.items():
                if isinstance(fields, str):
                    raise TypeError(f"the fields of {event!r} must be a list: [{fields!r}]")
                self.events[event] = list(dict.fromkeys([*self.events.get(event, []), *fields]))
        self.messages = self._names("message")

    def _names(self, wanted: str) -> list[str]:
        # Sorted, because a label's position is part of a run's hash.
        handled = itertools.chain(*self.handlers.values())
        return sorted({name for kind, name in handled if kind == wanted})

    def hello(self) -> dict[str, Any]:
        return {
            "requests": self._names("request"),
            "messages": [*self.messages, *(name + REPLY for name in self.messages)],
            "records": self._names("record"),
            "timers": ["sleep", "rpc_timeout"],
            "steps": [{"name": name, "guards": guards} for name, guards in self.steps.items()],
            "events": [{"name": name, "fields": fields} for name, fields in self.events.items()],
        }


class _NodeHost:
    """Connects one boot of a `Node` to its events and effects."""

    def __init__(
        self,
        instance: runtime.Instance,
        declared: _Declarations,
        class_of: Callable[[str], type[Node]],
    ) -> None:
        self.messages, self.steps = declared.messages, declared.steps
        self.ablated: list[str] = []
        self._instance, self._declared, self._class_of = instance, declared, class_of
        self._call_ids = itertools.count(1)
        self._calls: dict[str, tuple[asyncio.Future[Any], Timer | None]] = {}
        instance.loop.calls = self._calls
        #: The events of the record being applied; None outside `@on_record` handlers.
        self._record_events: list[dict[str, Any]] | None = None

    def handle(self, event: dict[str, Any]) -> None:
        kind, body = event["on"], event.get("body", {})
        if kind == "boot":
            self._boot(event)
        elif kind == "request":
            _cause.set((event["client"], event["op"]))
            self._run(event, body, self._reply)
        elif event["type"] in self.messages:
            _cause.set((event["from"], event["topic"]))
            event[CALL_ID] = body.pop(CALL_ID, None)
            self._run(event, body, self._answer_call)
        else:
            self._complete_call(body[CALL_ID], body.get("result"))

    def state(self) -> dict[str, Any]:
        return {
            name: value
            for name, value in vars(self._node).items()
            if not name.startswith("_") and self._provided.get(name, self) is not value
        }

    def _boot(self, event: dict[str, Any]) -> None:
        self._names = [node["name"] for node in event["nodes"]]
        self._incarnation, self.ablated = event["incarnation"], event["ablated"]
        roles: dict[str, list[str]] = {}
        for node in event["nodes"]:
            roles.setdefault(node["role"], []).append(node["name"])
        self._provided = {
            **{key: event[key] for key in ("name", "role", "settings", "incarnation")},
            "nodes": list(self._names),
            "peers": [name for name in self._names if name != event["name"]],
            "roles": roles,
            "log": Log(self),
        }
        original = self._class_of(event["role"])
        self._handlers = self._declared.handlers[original]
        cls = self._instance.sandbox.copy_of(original)
        if not hasattr(cls, "disk"):
            self._provided["disk"] = Disk(self._call_disk)
        self._node: Node = cls.__new__(cls)
        vars(self._node).update(self._provided, _host=self)
        cls.__init__(self._node)
        for record in event["log"]:
            self._apply(record["type"], record["body"])
        started = self._node.start()
        if started is not None:
            asyncio.ensure_future(started).add_done_callback(_raise_if_failed)

    def _handler(self, kind: str, name: str) -> Any:
        method = self._handlers.get((kind, name))
        if method is None:
            raise LookupError(f"{type(self._node).__name__} has no @on_{kind} handler {name!r}")
        return getattr(self._node, method)

    def _run(
        self,
        event: dict[str, Any],
        body: dict[str, Any],
        respond: Callable[[dict[str, Any], Any], None],
    ) -> None:
        """Calls a handler, and responds once it has a result."""

        def finish(task: asyncio.Task[Any]) -> None:
            if task.cancelled():
                name = event["type"]
                return self._instance.loop.warn(
                    f"the handler {name} was cancelled, without a reply"
                )
            try:
                respond(event, task.result())
            except (Refused, Redirect, Timeout) as error:
                self._decline(event, error)

        try:
            result = self._handler(event["on"], event["type"])(**body)
        except (Refused, Redirect) as error:
            return self._decline(event, error)
        if isinstance(result, CoroutineType):
            self._instance.loop.start_handler(result).add_done_callback(finish)
        else:
            respond(event, result)

    def _decline(self, event: dict[str, Any], error: Exception) -> None:
        if isinstance(error, Timeout):
            return  # The outcome is unknown, so the sender has to time out as well.
        if event["on"] != "request":
            raise TypeError("only a request handler can refuse or redirect") from error
        if isinstance(error, Redirect):
            to = _known("node", error.node, self._names)
            self.add({"do": "redirect", "op": event["op"], "to": to})
        else:
            self.add({"do": "refuse", "op": event["op"]})

    def _reply(self, request: dict[str, Any], value: Any) -> None:
        if value is not None and not _is_integer(value):
            name = request["type"]
            raise TypeError(
                f"the handler {name!r} returned {value!r}, not a 64-bit integer or None"
            )
        self.add({"do": "reply", "op": request["op"], "value": None if value is None else +value})

    def _answer_call(self, message: dict[str, Any], result: Any) -> None:
        if message[CALL_ID] is not None:
            body = {} if result is None else {"result": result}
            self.send(message["from"], message["type"] + REPLY, {**body, CALL_ID: message[CALL_ID]})

    def _complete_call(self, call_id: str, result: Any) -> None:
        if call_id in self._calls:  # Otherwise the reply is late or a duplicate.
            future, timer = self._calls.pop(call_id)
            if timer is not None:
                timer.cancel()
            if not future.done():
                future.set_result(result)

    def _expire_call(self, call_id: str, to: str, message: str) -> None:
        future, _ = self._calls.pop(call_id)
        if not future.done():
            future.set_exception(Timeout(f"{to} did not answer {message!r}"))

    def _apply(self, record: str, fields: dict[str, Any]) -> list[dict[str, Any]]:
        """Calls a record's handler, and returns the events that it emits."""
        events = self._record_events = []
        try:
            result = self._handler("record", record)(**fields)
        finally:
            self._record_events = None
        if isinstance(result, CoroutineType):
            result.close()
            raise TypeError(f"the @on_record handler {record!r} must not be async")
        return events

    def _require_effects_allowed(self) -> None:
        if self._record_events is not None:
            raise RuntimeError(
                "an @on_record handler runs again after a restart: it may only set fields and emit"
            )

    def add(self, effect: dict[str, Any]) -> None:
        self._require_effects_allowed()
        self._instance.effects.add(effect)

    def _call_disk(self, effect: dict[str, Any]) -> dict[str, Any]:
        self._require_effects_allowed()
        return self._instance.perform(effect)

    def send(self, to: str, message: str, body: dict[str, Any]) -> None:
        to, topic = _known("node", to, self._names), _cause.get()[1]
        self._require_effects_allowed()
        self._instance.effects.add_encoded(
            f'{{"do":"send","to":{wire.quote(to)},"type":{wire.quote(message)},'
            f'"body":{wire.encode(body)},"topic":{topic}}}'
        )

    def call(
        self, to: str, message: str, body: dict[str, Any], timeout: float | None
    ) -> asyncio.Future[Any]:
        # With the incarnation, a reply to a call from before a crash matches no later call.
        call_id = f"{self._incarnation}.{next(self._call_ids)}"
        self.send(to, message, {**body, CALL_ID: call_id})
        loop, timer = self._instance.loop, None
        if timeout is not None:
            arguments = (call_id, to, message)
            timer = loop.start_timer("rpc_timeout", timeout, self._expire_call, arguments)
        future = loop.create_future()
        self._calls[call_id] = (future, timer)
        return future

    def log(self, effect: dict[str, Any], record: str, fields: dict[str, Any]) -> None:
        self._require_effects_allowed()
        # The handler gets what it will get after a restart: lists for tuples, strings for keys.
        encoded = wire.encode(fields)
        events = self._apply(record, wire.decode(encoded))
        effect = {**effect, "type": record, "body": wire.decode(encoded)}
        if effect["do"] == "checkpoint":  # It carries no events, so they follow it.
            self.add(effect)
            for event in events:
                self.add({"do": "emit", **event})
        else:
            self.add({**effect, "events": events} if events else effect)

    def emit(self, name: str, fields: Mapping[str, Any]) -> None:
        declared = self._declared.events[_known("event", name, self._declared.events)]
        for field, value in fields.items():
            _known("field", field, declared)
            if not (_is_integer(value) or isinstance(value, str)):
                raise TypeError(f"{field}={value!r} is not a 64-bit integer, a boolean or a string")
        if self._record_events is None:
            self.add({"do": "emit", "name": name, "fields": fields})
        else:
            self._record_events.append({"name": name, "fields": fields})


def _is_integer(value: object) -> bool:
    return isinstance(value, int) and -(2**63) <= value < 2**63


def _raise_if_failed(task: asyncio.Future[None]) -> None:
    """Fails the run even for a `Timeout`, which would otherwise end `start` unnoticed."""
    if not task.cancelled():
        task.result()
