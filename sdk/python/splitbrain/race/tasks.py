"""Runs the Celery tasks that actors send on simulated workers, without a declaration.

Each worker is a fork of the test, so it has the test's mocks. The tasks of fixtures run at once if
the settings make them eager, and otherwise never, as in an ordinary test.
"""

from __future__ import annotations

import itertools
import os
import pickle
import sys
import uuid
from importlib import import_module
from types import ModuleType
from typing import Any

from .. import isolation
from ..app import celery_tasks
from ..app.handlers import Context
from . import scenario
from .host import Host, reject, shared_file

#: The number of tasks that get a job of their own name. The others share one.
_NAMED_MAX = 40
#: A longer countdown is shortened, so that a run ends. It still outlasts a hold.
_DELAY_MAX = 60

#: The job of each task, and under None that of the others, for each value of `acks_late`.
_jobs: dict[tuple[str | None, bool], str] = {}
_applications: list[Any] = []


def name_jobs() -> dict[str, list[str]]:
    """Returns the jobs of each queue. From now on, no task is eager."""
    if "celery.app.base" not in sys.modules:
        return {}
    state = sys.modules["celery._state"]
    _applications[:] = dict.fromkeys([state.get_current_app(), *state._get_active_apps()])
    # An assignment would lose against a setting with a namespace, such as `CELERY_`.
    never = property(lambda _settings: False)
    sys.modules["celery.app.utils"].Settings.task_always_eager = never

    found = {}
    for application in _applications:
        with celery_tasks._without_checks():
            application.loader.import_default_modules()
        found.update(application.tasks)
    import_module("celery.app.trace")

    names = [name for name in sorted(found) if not name.startswith("celery.")]
    named = [(name, bool(found[name].acks_late)) for name in names[:_NAMED_MAX]]
    queues: dict[str, list[str]] = {}
    for name, is_late in [*named, (None, False), (None, True)]:
        job = scenario.unique_name(celery_tasks._job_name(name or "task"), _jobs.values())
        _jobs[name, is_late] = job
        queues.setdefault(scenario.QUEUES[is_late], []).append(job)
    return queues


def _send(application: Any, name: str, args: Any = None, kwargs: Any = None, **options: Any) -> Any:
    task_id = options.get("task_id") or str(uuid.uuid4())
    if Host.observed is None:
        return application.AsyncResult(task_id)
    if application not in _applications or name not in application.tasks:
        reject(f"the task {name} is not known: import its module in the test, or mock the call")
    if options.get("chord") or name.startswith("celery.chord"):
        reject(f"the task {name} is part of a chord, which is not simulated: mock that call")

    task = application.tasks[name]
    as_list = import_module("celery.utils.functional").maybe_list
    request = {
        "id": task_id,
        "retries": options.get("retries") or 0,
        "headers": options.get("headers"),
        "callbacks": as_list(options.get("link")),
        "errbacks": as_list(options.get("link_error")),
        "chain": options.get("chain"),
    }
    serializer = options.get("serializer") or application.conf.task_serializer
    message = import_module("kombu.serialization").dumps((args, kwargs, request), serializer)
    number = next(one for one in itertools.count(1) if not os.path.exists(_message_file(one)))
    with os.fdopen(os.open(_message_file(number), os.O_WRONLY | os.O_CREAT, 0o600), "wb") as file:
        pickle.dump((_applications.index(application), task.__module__, name, message), file)

    is_late = bool(task.acks_late)
    job = _jobs.get((name, is_late), _jobs[None, is_late])
    delay = min(celery_tasks.delay_of(application, options) or 0, _DELAY_MAX)
    # No comparison counts the field `token`.
    Host.observed.enqueue(scenario.QUEUES[is_late], job, token=number, after=delay)
    return application.AsyncResult(task_id)


def _message_file(number: int) -> str:
    return shared_file(f"task-{number}")


def run(job: Context) -> None:
    with os.fdopen(os.open(_message_file(job.fields["token"]), os.O_RDONLY), "rb") as file:
        index, module, name, (kind, encoding, data) = pickle.load(file)
    args, kwargs, request = import_module("kombu.serialization").loads(data, kind, encoding, [kind])
    import_module(module)  # An actor may have been the first to import it.
    request.update(hostname=job.instance, delivery_info={})
    error = celery_tasks.trace(_applications[index].tasks[name], args or (), kwargs or {}, request)
    if error is not None:
        raise error


def _replace_broker(module: ModuleType) -> None:
    if Host.observed is not None:
        reject("Celery is first imported by an actor: import your tasks at the top of the test")
    module.Celery.send_task = _send


def install() -> None:
    isolation.on_import("celery.app.base", _replace_broker)
