"""Takes the messages that Celery publishes, and runs them as its worker would.

Celery itself builds, routes and serializes each message, and sends its signals. Only the last step,
to the broker, is replaced.
"""

from __future__ import annotations

import contextlib
import dataclasses
import re
import threading
from collections.abc import Callable
from contextvars import ContextVar
from datetime import datetime, timezone
from types import ModuleType
from typing import Any

from ... import guards, wire
from ...app import files
from ...app.models import Correction
from ...app.redis import links
from ...app.state import PROCESS
from . import CELERY

_REVOKED_FILE = "revoked-tasks"
#: Whether waiting for a result is an error, as it is in a worker's task.
_IS_RESULT_DENIED = ContextVar("is_result_denied", default=False)


@dataclasses.dataclass
class _Worker:
    #: None until this process gets its first task.
    is_ready: threading.Event | None = None


_WORKER = _Worker()


@dataclasses.dataclass
class Message:
    queue: str
    #: Its content type, its encoding and its bytes.
    body: tuple[str, str, Any]
    #: Its headers and properties, as a task finds them in `self.request`.
    request: dict[str, Any]

    def load(self) -> tuple[Any, dict[str, Any], dict[str, Any]]:
        """Returns the arguments, the keywords, and the callbacks of a chain or a chord."""
        kind, encoding, data = self.body
        args, kwargs, embedded = CELERY.module("kombu.serialization").loads(
            data, kind, encoding, [kind]
        )
        return args, kwargs, embedded

    def seconds_until(self, header: str, celery: Any) -> float | None:
        if not self.request.get(header):
            return None
        at = datetime.fromisoformat(self.request[header].replace("Z", "+00:00"))
        at = at if at.tzinfo else at.replace(tzinfo=celery.timezone)
        return (at - datetime.now(timezone.utc)).total_seconds()


class _Producer:
    """Stands in for that of kombu."""

    def __init__(self, celery: Any, send: Callable[[Any, Message], None]) -> None:
        self._celery, self._send = celery, send
        self.connection = self._celery.connection_for_write()

    def revive(self, _connection: Any) -> None:
        pass

    def publish(self, body: Any, *, exchange: Any, routing_key: str, **options: Any) -> None:
        if "task" not in options["headers"]:
            guards.refuse("`task_protocol = 1` is not simulated: remove that setting")
        serialized = CELERY.module("kombu.serialization").dumps(body, options["serializer"])
        exchange = getattr(exchange, "name", exchange)
        route = {"exchange": exchange, "routing_key": routing_key}
        properties = {name: options.get(name) for name in ("correlation_id", "reply_to")}
        request = {
            **options["headers"],
            **properties,
            "properties": properties,
            "delivery_info": {**route, "priority": options.get("priority"), "redelivered": False},
        }

        known = [*self._celery.amqp.queues.values(), *(options.get("declare") or ())]
        bound = [one.name for one in known if _is_bound(one, exchange, routing_key)]
        for queue in dict.fromkeys(bound if exchange else [routing_key]):
            self._send(self._celery, Message(queue, serialized, request))


def _is_bound(queue: Any, exchange: str, key: str) -> bool:
    def matches(binding: Any) -> bool:
        if binding.exchange is None or binding.exchange.name != exchange:
            return False
        if binding.exchange.type != "topic":
            return bool(binding.exchange.type == "fanout" or binding.routing_key == key)
        wildcards = {"*": r"\.[^.]+", "#": r"(\..*)?"}
        words = binding.routing_key.split(".")
        pattern = "".join(wildcards.get(word) or re.escape(f".{word}") for word in words)
        return re.fullmatch(pattern, f".{key}") is not None

    return any(map(matches, (queue, *queue.bindings)))


def stores_results(celery: Any) -> bool:
    """Returns whether the result backend is a store that all instances share."""
    backend = str(celery.backend_cls or celery.conf.result_backend)
    is_redis = backend.startswith(("redis:", "rediss:"))
    return backend == "django-db" or (is_redis and links.is_available())


def _refuse_results(*_arguments: Any, **_options: Any) -> None:
    guards.refuse(
        "a chord, or the result of a task, needs a `result_backend` that is simulated: "
        'use Redis or "django-db"'
    )


def _replace_control(module: ModuleType) -> None:
    def broadcast(_control: Any, command: str, arguments: Any = None, **_options: Any) -> None:
        if not PROCESS.has(Correction.CELERY_CONTROL):
            return
        if command != "revoke" or arguments["terminate"]:
            name = "terminate" if command == "revoke" else command
            guards.refuse(f"Celery's control command `{name}` is not simulated: mock that call")
        for task_id in CELERY.module("celery.utils.functional").maybe_list(arguments["task_id"]):
            files.write_shared(_REVOKED_FILE, f"{task_id}\n".encode(), mode="ab")

    CELERY.replace(module.Control, "broadcast", CELERY.guard(broadcast))


def replace_broker(module: ModuleType, send: Callable[[Any, Message], None]) -> None:
    """Passes the messages of all applications to `send`. The module is `celery.app.base`."""
    get_backend = module.Celery._get_backend

    def create_sender(owner: Any) -> Any:
        publish = owner._create_task_sender()

        def send_message(_producer: Any, name: str, message: Any, **options: Any) -> Any:
            message = message._replace(sent_event=None)
            return publish(_Producer(owner.app, send), name, message, **options)

        return CELERY.guard(send_message)

    def get_shared_backend(celery: Any) -> Any:
        if stores_results(celery):
            return get_backend(celery)
        backend = CELERY.module("celery.backends.base").DisabledBackend(celery)
        backend.ensure_chords_allowed = backend.wait_for = backend.get_task_meta = _refuse_results
        return backend

    def connect_to_memory(celery: Any, *_arguments: Any, **_options: Any) -> Any:
        return celery.amqp.Connection("memory://")

    def acquire_producer(celery: Any, producer: Any = None, **_options: Any) -> Any:
        return contextlib.nullcontext(producer or celery.amqp.Producer(connect_to_memory(celery)))

    def replace_sender(amqp: ModuleType) -> None:
        CELERY.replace(amqp.AMQP, "send_task_message", property(CELERY.guard(create_sender)))

    CELERY.on_import("celery.app.control", _replace_control)
    CELERY.on_import("celery.app.amqp", replace_sender)
    CELERY.replace(module.Celery, "_get_backend", CELERY.guard(get_shared_backend))
    CELERY.replace(module.Celery, "_connection", CELERY.guard(connect_to_memory))
    CELERY.replace(module.Celery, "producer_or_acquire", CELERY.guard(acquire_producer))


def job_name(task: str) -> str:
    return task.rpartition(".")[2]


def import_tasks(celery: Any) -> None:
    from unittest import mock  # It is slow to import, and only applications with Celery need it.

    # Django's checks, which Celery would run here, may query the database.
    with mock.patch.dict("os.environ", CELERY_SKIP_CHECKS="1"):
        celery.loader.import_default_modules()


def warm_up(celery: Any) -> None:
    """Imports what each fork would otherwise import for its first task."""
    for name in ("celery.app.amqp", "celery.app.trace", "celery.result", "kombu.transport.memory"):
        CELERY.module(name)
    if stores_results(celery):
        celery._get_backend()


def _deny_results_per_thread() -> None:
    """Celery has one flag for its process, in which handlers may run beside the tasks here."""
    results = CELERY.module("celery.result")
    CELERY.replace(results, "task_join_will_block", _IS_RESULT_DENIED.get)
    CELERY.replace(results, "_set_task_join_will_block", _IS_RESULT_DENIED.set)


def refusal_of_content(celery: Any, message: Message) -> str | None:
    """Returns the reason for which a worker would discard a message unread."""
    accepted = CELERY.module("kombu.serialization").prepare_accept_content(
        celery.conf.accept_content
    )
    if not PROCESS.has(Correction.CELERY_WORKER) or accepted is None or message.body[0] in accepted:
        return None
    return (
        f"a worker discards the task {message.request['task']}, because its type "
        f"{message.body[0]} is not in `accept_content`: add it there, or use another serializer"
    )


def _start_worker() -> None:
    if _WORKER.is_ready is None:
        _WORKER.is_ready = threading.Event()
        if PROCESS.has(Correction.CELERY_WORKER):
            _deny_results_per_thread()
        CELERY.module("celery.signals").worker_process_init.send(sender=None)
        _WORKER.is_ready.set()
    _WORKER.is_ready.wait()


def run(task: Any, message: Message, hostname: str) -> BaseException | None:
    """Returns the exception with which the task has finally failed."""
    _start_worker()
    if (refusal := refusal_of_content(task.app, message)) is not None:
        wire.warn(refusal)
        return None

    args, kwargs, embedded = message.load()
    request = {**message.request, **embedded, "hostname": hostname, "args": args, "kwargs": kwargs}
    lifetime = message.seconds_until("expires", task.app)
    is_revoked = request["id"] in files.read_shared(_REVOKED_FILE).decode().splitlines()
    if is_revoked or (lifetime is not None and lifetime < 0):
        reason = "revoked" if is_revoked else "expired"
        context = CELERY.module("celery.app.task").Context(request)
        task.backend.mark_as_revoked(request["id"], reason, request=context)
        if PROCESS.has(Correction.CELERY_WORKER):
            details = {"terminated": False, "signum": None, "expired": not is_revoked}
            CELERY.module("celery.signals").task_revoked.send(task, request=context, **details)
        return None

    token = _IS_RESULT_DENIED.set(True)
    try:
        return trace(task, args, kwargs, request, has_backend=True)
    finally:
        _IS_RESULT_DENIED.reset(token)


def trace(
    task: Any, args: Any, kwargs: Any, request: dict[str, Any], *, has_backend: bool
) -> BaseException | None:
    build_tracer = CELERY.module("celery.app.trace").build_tracer
    tracer = build_tracer(task.name, task, eager=not has_backend, app=task.app)
    outcome = tracer(request["id"], args, kwargs, request).info
    if outcome is None or outcome.state in ("RETRY", "IGNORED"):
        return None
    if outcome.state == "REJECTED":
        guards.refuse(f"the task {task.name} raises `Reject`, which is not simulated")
    error: BaseException = outcome.retval
    return error
