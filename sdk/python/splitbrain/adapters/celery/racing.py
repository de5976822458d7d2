"""Runs the Celery tasks that actors send on simulated workers, without a declaration.

Each worker is a fork of the test, so it has the test's mocks. The tasks of fixtures run at once if
the settings make them eager, and otherwise never, as in an ordinary test.
"""

from __future__ import annotations

import itertools
import pickle
import sys
from importlib import import_module
from types import ModuleType
from typing import Any

from ...app import files, places
from ...app.handlers import Execution
from ...race import scenario
from ...race.host import reject
from ...race.state import TEST
from . import CELERY, broker

#: The number of tasks that get a job of their own name. The others share one.
_NAMED_MAX = 40
#: The number of times that a task runs which always schedules itself again.
_ROUNDS_MAX = 3


def _sending_line() -> str | None:
    frames = places.callers(sys._getframe())
    return places.innermost(
        one for one in frames if not one.f_globals.get("__name__", "").startswith("celery.")
    )


class Tasks:
    def __init__(self) -> None:
        #: The job of each task, and under None that of the others, for each value of `acks_late`.
        self._jobs: dict[tuple[str | None, bool], str] = {}
        self._applications: list[Any] = []
        #: The tasks that have led to the running one, and that one. Retries are left out.
        self._lineage: list[str] = []

    @CELERY.guard
    def name_jobs(self) -> dict[str, list[str]]:
        """Returns the jobs of each queue. From now on, no task is eager."""
        state = CELERY.module("celery._state")
        applications = [state.get_current_app(), *state._get_active_apps()]
        self._applications = list(dict.fromkeys(applications))
        # An assignment would lose against a setting with a namespace, such as `CELERY_`.
        never = property(lambda _settings: False)
        CELERY.module("celery.app.utils").Settings.task_always_eager = never

        found = {}
        for application in self._applications:
            broker.import_tasks(application)
            broker.warm_up(application)
            found.update(application.tasks)

        names = [name for name in sorted(found) if not name.startswith("celery.")]
        named = [(name, bool(found[name].acks_late)) for name in names[:_NAMED_MAX]]
        queues: dict[str, list[str]] = {}
        for name, is_late in [*named, (None, False), (None, True)]:
            job = scenario.unique_name(broker.job_name(name or "task"), self._jobs.values())
            self._jobs[name, is_late] = job
            queues.setdefault(scenario.QUEUES[is_late], []).append(job)
        return queues

    def send(self, application: Any, message: broker.Message) -> None:
        if TEST.observed is None:
            return
        name = message.request["task"]
        if application not in self._applications or name not in application.tasks:
            reject(f"the task {name} is not known: import its module in the test, or mock the call")

        # A test would pass without ever running the task.
        if (refusal := broker.refusal_of_content(application, message)) is not None:
            reject(refusal)

        delay = max(message.seconds_until("eta", application) or 0, 0)
        is_retry = bool(message.request.get("retries"))
        if delay and not is_retry and self._lineage.count(name) >= _ROUNDS_MAX:
            return
        lineage = self._lineage if is_retry else [*self._lineage, name]

        task = application.tasks[name]
        number = next(one for one in itertools.count(1) if not files.read_shared(f"task-{one}"))
        stored = (self._applications.index(application), task.__module__, message, lineage)
        files.write_shared(f"task-{number}", pickle.dumps(stored))

        is_late = bool(task.acks_late)
        job = self._jobs.get((name, is_late), self._jobs[None, is_late])
        place = _sending_line()
        # No comparison counts the field `token`.
        TEST.observed.enqueue_from(place, scenario.QUEUES[is_late], job, {"token": number}, delay)

    @CELERY.guard
    def run(self, job: Execution) -> None:
        stored = files.read_shared(f"task-{job.fields['token']}")
        index, module, message, self._lineage = pickle.loads(stored)
        import_module(module)  # An actor may have been the first to import it.
        task = self._applications[index].tasks[message.request["task"]]
        if (error := broker.run(task, message, job.instance)) is not None:
            raise error


def _replace_broker(module: ModuleType) -> None:
    if TEST.observed is not None:
        reject("Celery is first imported by an actor: import your tasks at the top of the test")
    TEST.libraries.tasks = tasks = Tasks()
    broker.replace_broker(module, tasks.send)


def install_for_test() -> None:
    CELERY.on_import("celery.app.base", _replace_broker)
