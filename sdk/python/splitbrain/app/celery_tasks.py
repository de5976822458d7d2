"""Sends Celery's tasks to simulated queues, and runs their functions for the jobs.

A job has the task's arguments as JSON, and each simple argument as a field of its own for rules.
"""

from __future__ import annotations

import contextlib
import functools
import inspect
import uuid
from collections import Counter
from datetime import datetime, timezone
from importlib import import_module
from typing import Any

from .. import guards, sources
from ..service import Conflict, OutcomeUnknown, Refused
from .handlers import REGISTRY, Context, context

#: The options of `apply_async` that are simulated, or that cannot change a run.
_ACCEPTED = {
    *("countdown", "eta", "queue", "retries", "task_id", "task_type", "result_cls"),
    *("compression", "headers", "ignore_result", "origin", "parent_id", "reply_to", "root_id"),
    *("serializer", "shadow", "stamped_headers", "stamps", "argsrepr", "kwargsrepr", "producer"),
}
#: The fields of a job that the simulator or this module sets.
_RESERVED = {"arguments", "task_id", "retries", "request", "version", "attempt", "reason"}
#: The most bytes of a text that gets a field of its own.
_TEXT_MAX = 64


def configure(path: str, default_queue: str) -> None:
    module, _, name = path.partition(":")
    celery = getattr(import_module(module), name or "app")
    sources.claim(module)
    celery.send_task = functools.partial(_send, celery, default_queue)
    REGISTRY.before_forks.append(functools.partial(_register, celery))


def _job_name(task: str) -> str:
    return task.rpartition(".")[2]


def _register(celery: Any) -> None:
    # Django's checks, which Celery would run here, may query the database.
    with _without_checks():
        celery.loader.import_default_modules()
    if celery.conf.task_always_eager:
        guards.refuse("with `task_always_eager`, no task reaches a queue: turn that setting off")
    tasks = [task for name, task in celery.tasks.items() if not name.startswith("celery.")]
    counts = Counter(_job_name(task.name) for task in tasks)
    for task in tasks:
        if counts[_job_name(task.name)] == 1:
            REGISTRY.jobs[_job_name(task.name)] = functools.partial(_run, task)


def _without_checks() -> Any:
    return import_module("unittest.mock").patch.dict("os.environ", CELERY_SKIP_CHECKS="1")


def _named_arguments(task: Any, args: Any, kwargs: Any) -> dict[str, Any]:
    named = dict(kwargs)
    with contextlib.suppress(TypeError):
        named = dict(inspect.signature(task.run).bind(*args, **kwargs).arguments)
    return {
        name: value
        for name, value in named.items()
        if name not in _RESERVED
        and (
            isinstance(value, int | uuid.UUID)
            or (isinstance(value, str) and len(value) < _TEXT_MAX)
        )
    }


def _send(
    celery: Any, default_queue: str, name: str, args: Any = None, kwargs: Any = None, **options: Any
) -> Any:
    args, kwargs, task = args or (), kwargs or {}, celery.tasks.get(name)
    if task is None or _job_name(name) not in REGISTRY.jobs:
        guards.refuse(f"the task {name} is unknown, or another one is called {_job_name(name)}")
    limits = {"rate_limit": task.rate_limit, "task_time_limit": celery.conf.task_time_limit}
    limits["task_soft_time_limit"] = celery.conf.task_soft_time_limit
    for option, value in {**limits, **options}.items():
        if option not in _ACCEPTED and value not in (None, False, [], {}):
            guards.refuse(f"the option `{option}` of the task {name} is not simulated: unset it")
    routed = celery.amqp.router.route({"queue": options.get("queue")}, name, args, kwargs, task)
    queue = routed["queue"].name
    delay = delay_of(celery, options)
    task_id = options.get("task_id") or str(uuid.uuid4())
    fields = {
        **_named_arguments(task, args, kwargs),
        "arguments": import_module("kombu.utils.json").dumps([args, kwargs]),
        "task_id": uuid.UUID(task_id) if _is_uuid(task_id) else task_id,
        "retries": options.get("retries") or 0,
    }
    is_default = queue == celery.conf.task_default_queue
    try:
        context().enqueue(
            default_queue if is_default else queue, _job_name(name), fields, after=delay
        )
    except (Conflict, OutcomeUnknown) as error:
        raise import_module("kombu.exceptions").OperationalError(error.reason) from error
    return celery.AsyncResult(task_id)


def delay_of(celery: Any, options: dict[str, Any]) -> float | None:
    """Returns the seconds that a task's `countdown` or `eta` asks for."""
    seconds: float | None = options.get("countdown")
    if seconds is None and (eta := options.get("eta")) is not None:
        eta = eta if eta.tzinfo else eta.replace(tzinfo=celery.timezone)
        seconds = (eta - datetime.now(timezone.utc)).total_seconds()
    return seconds


def _is_uuid(text: str) -> bool:
    with contextlib.suppress(ValueError):
        return str(uuid.UUID(text)) == text
    return False


def _run(task: Any, job: Context) -> None:
    if bool(task.acks_late) == job._start["acknowledged"]:
        needed = "After" if task.acks_late else "Before"
        guards.refuse(
            f"the task {task.name} has `acks_late={bool(task.acks_late)}`: "
            f"give its queue `acknowledge: {needed}`"
        )
    args, kwargs = import_module("kombu.utils.json").loads(job.fields["arguments"])
    task_id = str(job.fields["task_id"])
    request = {"id": task_id, "retries": job.fields["retries"], "hostname": job.instance}
    error = trace(task, args, kwargs, request)
    if isinstance(error, tuple(task.throws)):
        raise Refused from error
    if error is not None:
        raise error


def trace(task: Any, args: Any, kwargs: Any, request: dict[str, Any]) -> BaseException | None:
    """Runs a task as a worker does, and returns the exception with which it has finally failed."""
    # `eager` only keeps the result out of the backend.
    tracer = import_module("celery.app.trace").build_tracer(
        task.name, task, eager=True, app=task.app
    )
    outcome = tracer(request["id"], args, kwargs, request).info
    if outcome is None or outcome.state in ("RETRY", "IGNORED"):
        return None
    if outcome.state == "REJECTED":
        guards.refuse(f"the task {task.name} raises `Reject`, which is not simulated")
    error: BaseException = outcome.retval
    return error
