"""Makes a cache in memory one cache for all forks of a run, since it stands in for a server.

Only one fork runs at a time, so each command loads the entries from a file and stores them again.
"""

from __future__ import annotations

import pickle
from collections.abc import Callable, Sequence
from typing import NamedTuple, Protocol

from ..app import files, values
from ..app.scheduler import SCHEDULER, deadline_after
from . import host
from .state import TEST

#: The time of a command, so that a loop around one lets time pass.
_COMMAND_SECONDS = 0.0001


class Cache(Protocol):
    """An adapter's view of one cache."""

    #: The same in all forks, and in no other cache.
    name: str

    def state(self) -> object:
        """Returns the entries and their lifetimes, as data that can be pickled."""

    def restore(self, state: object) -> None: ...

    def entries(self) -> dict[str, bytes]:
        """Returns the pickled value of each key, by the name that the application gives it."""


class Command(NamedTuple):
    name: str
    arguments: Sequence[object]
    is_write: bool


def execute(cache: Cache, command: Command, perform: Callable[[], object]) -> object:
    """Performs a command on the shared entries, as a step of the story."""
    if not TEST.is_frozen:
        return perform()

    SCHEDULER.park(deadline_after(_COMMAND_SECONDS))
    file = f"cache-{cache.name}"
    if stored := files.read_shared(file):
        cache.restore(pickle.loads(stored))
    before = cache.entries()

    shown = command.arguments[: 2 if command.name == "set" else 1]
    text = f"ran cache.{command.name}({', '.join(map(_brief, shown))})"
    result = None
    try:
        result = perform()
        if command.name not in ("set", "clear"):
            # A bare object is the caller's mark for a missing entry.
            text += f" → {_brief(None if type(result) is object else result)}"
        return result
    finally:
        if command.is_write:
            files.write_shared(file, pickle.dumps(cache.state()))
        if TEST.observed is not None:
            _report_changes(before, cache.entries())
            host.access(
                "cache",
                "write" if command.is_write else "read",
                text,
                key=next((values.key_name(str(one)) for one in command.arguments[:1]), None),
                is_refused=command.name == "add" and not result,
            )


def _brief(value: object) -> str:
    return values.brief(values.plain(value))


def _report_changes(before: dict[str, bytes], after: dict[str, bytes]) -> None:
    for key in {**before, **after}:
        if (data := after.get(key)) != before.get(key):
            value = None if data is None else values.plain(pickle.loads(data), has_rows=True)
            fields = {**values.leaves({"value": value}), "race.stored": data is not None}
            host.emit("cache", values.key_name(key), fields)
