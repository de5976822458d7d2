"""Writes the scenario of a test: one request for each actor, and one job for each Celery task."""

from __future__ import annotations

import dataclasses
import itertools
import math
import re
from collections.abc import Collection, Container, Iterable, Mapping

ACTORS = "actor"
WORKERS = "worker"
CHECK = "test.check"
#: The queue for each value of `acks_late`.
QUEUES = {False: "celery", True: "celery_late"}

#: The effects and stores that `ignore` can name.
_STORES = ("cache", "call", "http", "mail", "mock", "stale")
#: The number of actors that overlap, at most. All others may run before them.
_TOGETHER_MAX = 3
_NAME_LENGTH_MAX = 48


@dataclasses.dataclass
class Settings:
    ignore: list[str]
    allow: list[str]
    crashes: str
    has_check: bool
    has_redis: bool
    #: The actors that run only once.
    once: list[str]
    #: The time that the fixtures have taken.
    elapsed_nanoseconds: int


def unique_name(name: str, taken: Container[str]) -> str:
    """Returns a valid name for a handler."""
    name = re.sub(r"\W", "_", name).encode()[:_NAME_LENGTH_MAX].decode(errors="ignore")
    numbered = (f"{name}_{number}" for number in itertools.count(2))
    return next(one for one in itertools.chain([name], numbered) if one not in taken)


def _quote(text: str) -> str:
    return '"' + re.sub(r'["\\\0-\x1f]', lambda found: f"\\u{{{ord(found[0]):x}}}", text) + '"'


def _list(texts: Iterable[str]) -> str:
    return f"[{', '.join(map(_quote, texts))}]"


def _service(name: str, instances: int, triggers: Iterable[str], program: str) -> str:
    handlers = "".join(f"\n                (on: {one}, do: [{program}])," for one in triggers)
    return f"""
            "{name}": (instances: {instances}, workers: 1, database: "db", handlers: [{handlers}
            ]),"""


def write(
    title: str, actors: Collection[str], jobs: Mapping[str, list[str]], settings: Settings
) -> str:
    """`jobs` has the names in each queue."""
    enqueues = ", ".join(f'"{queue}": {_list(names)}' for queue, names in jobs.items())
    program = f"Program(emits: {_list(_STORES)}, enqueues: {{{enqueues}}})"
    requests = [f'Request("{name}")' for name in actors]
    services = _service(ACTORS, len(actors) + _TOGETHER_MAX, requests, program)
    if jobs:
        triggers = [f'Job("{queue}", "{name}")' for queue in jobs for name in jobs[queue]]
        services += _service(WORKERS, _TOGETHER_MAX + 1, triggers, program)

    callees = [f"{ACTORS}.{name}" for name in actors]
    if settings.has_check:
        service, handler = CHECK.split(".")
        services += _service(service, 1, [f'Request("{handler}")'], "Program()")
        callees.append(CHECK)
    calls = "".join(
        f'\n        (at: "0s", client: {client}, ask: Call(to: "{callee}", fields: {{}})),'
        for client, callee in enumerate(callees, 1)
    )

    queues = ", ".join(
        f'"{queue}": (acknowledge: {"After" if is_late else "Before"}, retry: Never, extend: true, '
        'visibility_timeout: "1min")'
        for is_late, queue in QUEUES.items()
        if queue in jobs
    )
    more = ""
    if settings.once:
        more += f"\n            once: {_list(f'{ACTORS}.{name}' for name in settings.once)},"
    if settings.elapsed_nanoseconds:
        more += f'\n            elapsed: "{math.ceil(settings.elapsed_nanoseconds / 1e6)}ms",'
    return f"""Scenario(
    title: {_quote(title)},
    protocol: System(
        databases: {{"db": ()}},
        queues: {{{queues}}},
        redis: {"()" if settings.has_redis else None},
        services: {{{services}
        }},
        race: (
            ignore: {_list(settings.ignore)},
            allow: {_list(settings.allow)},
            crashes: {settings.crashes.title()},
            check: {_quote(CHECK) if settings.has_check else None},{more}
        ),
    ),
    workload: Requests([{calls}
    ]),
    checks: [],
    // This run only lists the requests. Each schedule has a length of its own.
    run: (for: "100us"),
)
"""
