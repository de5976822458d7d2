"""Sends Celery's tasks to simulated queues, and runs their functions for the jobs.

A job has the task's arguments as JSON, and each simple argument as a field of its own for rules.
Celery's whole message waits in a file of the run.
"""

from __future__ import annotations

import contextlib
import functools
import hashlib
import inspect
import json
import pickle
import uuid
from collections import Counter
from collections.abc import Mapping
from importlib import import_module
from typing import Any

from ... import guards, sources, wire
from ...app import files, values
from ...app.handlers import REGISTRY, Execution, context
from ...app.messages import Start
from ...app.models import Correction
from ...app.scheduler import SCHEDULER, Alarm, deadline_after, has_passed
from ...app.state import PROCESS
from ...service import Conflict, OutcomeUnknown, Refused
from . import CELERY, broker
from .broker import Message, job_name

#: The fields of a job that the simulator or this module sets.
_RESERVED = {"arguments", "task_id", "retries", "request", "version", "attempt", "reason"}
#: The most bytes of a text that gets a field of its own.
_TEXT_MAX = 64
_FIELD_BYTES_MAX = 4096
#: The name of an alarm.
_SOFT_LIMIT = "soft_time_limit"
#: The options of `apply_async` that version 3 of the models accepts.
_OPTIONS_OF_VERSION_3 = {
    *("countdown", "eta", "queue", "retries", "task_id", "task_type", "result_cls"),
    *("compression", "headers", "ignore_result", "origin", "parent_id", "reply_to", "root_id"),
    *("serializer", "shadow", "stamped_headers", "stamps", "argsrepr", "kwargsrepr", "producer"),
}

#: The simulated queue that stands for the default queue of each Celery application.
_default_queues: dict[Any, str] = {}


def describe() -> None:
    PROCESS.libraries.relays.add(("celery", "raise_with_context"))


def configure(path: str, default_queue: str) -> None:
    module, _, name = path.partition(":")
    celery = getattr(import_module(module), name or "app")
    sources.claim(module)
    celery.send_task = functools.partial(_send_task, celery)
    _default_queues[celery] = default_queue
    CELERY.guard(broker.replace_broker)(CELERY.module("celery.app.base"), _send)
    REGISTRY.before_forks.append(functools.partial(_register, celery))


@CELERY.guard
def _register(celery: Any) -> None:
    broker.import_tasks(celery)
    if celery.conf.task_always_eager:
        guards.refuse("with `task_always_eager`, no task reaches a queue: turn that setting off")
    tasks = [task for name, task in celery.tasks.items() if not name.startswith("celery.")]
    broker.warm_up(celery)
    counts = Counter(job_name(task.name) for task in tasks)
    for task in tasks:
        if counts[job_name(task.name)] == 1:
            REGISTRY.jobs[job_name(task.name)] = functools.partial(_run, task)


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


def _refuse_options(task: str, options: Mapping[str, Any]) -> None:
    for option, value in options.items():
        if value not in (None, False, [], {}):
            guards.refuse(f"the option `{option}` of the task {task} is not simulated: unset it")


def _send(celery: Any, message: Message, countdown: float | None = None) -> None:
    name = message.request["task"]
    task = celery.tasks.get(name)
    if name.startswith("celery."):
        guards.refuse(f"Celery's own task {name} is not simulated: use `group` or `chain`")
    if celery not in _default_queues:
        guards.refuse(f"the task {name} has another Celery application: pass that to `app.celery`")
    if task is None or job_name(name) not in REGISTRY.jobs:
        guards.refuse(f"the task {name} is unknown, or another one is called {job_name(name)}")
    priority = message.request.get("delivery_info", {}).get("priority")
    _refuse_options(name, {"rate_limit": task.rate_limit, "priority": priority})

    args, kwargs, _ = message.load()
    task_id = str(message.request["id"])
    fields = {
        **_named_arguments(task, args, kwargs),
        "arguments": _arguments_text(args, kwargs),
        "task_id": uuid.UUID(task_id) if _is_uuid(task_id) else task_id,
        "retries": message.request["retries"],
    }
    if PROCESS.has(Correction.CELERY_MESSAGES):
        files.write_shared(_file_name(task, fields), pickle.dumps(message))

    is_default = message.queue == celery.conf.task_default_queue
    queue = _default_queues[celery] if is_default else message.queue
    delay = message.seconds_until("eta", celery) if countdown is None else countdown
    try:
        context().enqueue(queue, job_name(name), fields, after=delay)
    except (Conflict, OutcomeUnknown) as error:
        raise CELERY.module("kombu.exceptions").OperationalError(error.reason) from error


@CELERY.guard
def _send_task(celery: Any, name: str, args: Any = None, kwargs: Any = None, **options: Any) -> Any:
    """Up to version 3 of the models, a message has no headers and causes no signals."""
    if PROCESS.has(Correction.CELERY_MESSAGES):
        return type(celery).send_task(celery, name, args, kwargs, **options)

    limits = {one: celery.conf[one] for one in ("task_time_limit", "task_soft_time_limit")}
    others = {one: value for one, value in options.items() if one not in _OPTIONS_OF_VERSION_3}
    _refuse_options(name, limits | others)

    args, kwargs, task = args or (), kwargs or {}, celery.tasks.get(name)
    routed = celery.amqp.router.route({"queue": options.get("queue")}, name, args, kwargs, task)
    request = {"task": name, "id": options.get("task_id") or str(uuid.uuid4())}
    request["retries"] = options.get("retries") or 0
    if options.get("eta") is not None:
        request["eta"] = options["eta"].isoformat()
    body = CELERY.module("kombu.serialization").dumps((args, kwargs, {}), "json")
    _send(celery, Message(routed["queue"].name, body, request), options.get("countdown"))
    return celery.AsyncResult(request["id"])


def _arguments_text(args: Any, kwargs: Any) -> str:
    try:
        text = CELERY.module("kombu.utils.json").dumps([args, kwargs])
    except (TypeError, ValueError):  # The task has another serializer.
        text = json.dumps(values.plain([args, kwargs]))
    return values.shortened(text, _FIELD_BYTES_MAX)


def _file_name(task: Any, fields: Mapping[str, Any]) -> str:
    identity = f"{task.name} {fields['task_id']} {fields['retries']} {fields['arguments']}"
    return f"task-{hashlib.sha256(identity.encode()).hexdigest()}"


def _is_uuid(text: str) -> bool:
    with contextlib.suppress(ValueError):
        return str(uuid.UUID(text)) == text
    return False


@CELERY.guard
def _run(task: Any, job: Execution) -> None:
    assert isinstance(job.start, Start), "a job starts a handler"
    if bool(task.acks_late) == job.start.acknowledged:
        needed = "After" if task.acks_late else "Before"
        guards.refuse(
            f"the task {task.name} has `acks_late={bool(task.acks_late)}`: "
            f"give its queue `acknowledge: {needed}`"
        )
    if stored := files.read_shared(_file_name(task, job.fields)):
        error = _run_message(task, pickle.loads(stored), job.instance)
    else:
        args, kwargs = CELERY.module("kombu.utils.json").loads(job.fields["arguments"])
        task_id = str(job.fields["task_id"])
        request = {"id": task_id, "retries": job.fields["retries"], "hostname": job.instance}
        error = broker.trace(task, args, kwargs, request, has_backend=False)
    if isinstance(error, tuple(task.throws)):
        raise Refused from error
    if error is not None:
        raise error


def _exceed_soft_limit() -> None:
    raise CELERY.module("celery.exceptions").SoftTimeLimitExceeded()


def _run_message(task: Any, message: Message, instance: str) -> BaseException | None:
    settings = task.app.conf
    hard, soft = message.request["timelimit"]
    worker = SCHEDULER.caller()
    if deadline := deadline_after(soft or settings.task_soft_time_limit or None):
        worker.alarms[_SOFT_LIMIT] = Alarm(deadline, _exceed_soft_limit)
    hard_deadline = deadline_after(hard or settings.task_time_limit or None)

    error = broker.run(task, message, instance)
    worker.alarms.pop(_SOFT_LIMIT, None)
    if has_passed(hard_deadline):
        wire.warn(
            f"the task {task.name} has outlasted its `time_limit`, at which a real worker would "
            "kill it: only a `Crash` of the worker tests that"
        )
    return error
