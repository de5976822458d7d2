"""Keeps the objects that fixtures have loaded from hiding a race.

Each fork starts with the values that such an object had at the call. An actor that used them would
overwrite the others' updates even in a serial run, and no schedule would differ. So an actor first
loads the objects that it refers to, as a request does, and may not change any other. If it
reads a column of another, splitbrain learns of that, and refuses the test if an actor writes it.
"""

from __future__ import annotations

import dataclasses
import sys
from collections.abc import Callable, Collection, Mapping, Sequence
from typing import NoReturn, Protocol

from ..app import places
from ..launcher.exchange import MapperName
from . import host, scenario
from .host import reject
from .references import is_identifier, stored_objects
from .state import TEST

#: Returns the result of a call, or of the awaitable that it has returned.
Complete = Callable[[object], object]


class Loader(Protocol):
    def reload(self, complete: Complete) -> bool:
        """Loads one object again. Returns False if its row has been deleted."""


@dataclasses.dataclass
class OldRow:
    """The row of an object that was loaded before the actors started."""

    #: It keeps the object alive, so that no other gets its id.
    instance: object
    key: Sequence[object]
    #: Such as `account.credits`, by the attribute. One that has been reported is removed.
    columns: dict[str, str]


class Mapper:
    """An object-relational mapper. Its adapter overrides the steps that it needs."""

    name: MapperName

    def __init__(self) -> None:
        #: The objects that have the values of the fixtures in this fork.
        self.stale: list[object] = []
        #: The rows of all objects with such values, even of those that may be changed, by their id.
        self.old_rows: dict[int, OldRow] = {}

    def is_in_use(self) -> bool:
        raise NotImplementedError

    def columns(self, value: object) -> list[str]:
        """Returns the attributes of one of its stored objects that are columns, or else none."""
        raise NotImplementedError

    def loader(self, instance: object) -> Loader:
        raise NotImplementedError

    def pending_write(self) -> str | None:
        """Returns the verb of a change that has not even been sent to the database."""
        return None

    def before_search(self) -> None:
        """Runs at the call of `race`, before the objects of the actors are searched."""

    def after_search(self) -> None:
        """Runs once those have their loaders."""

    def begin_execution(self, used: Collection[object]) -> None:
        """Runs in a fork, before the objects of its execution are loaded again."""

    def explain(self, error: BaseException) -> None:
        """Ends the test if one of these steps has caused an actor's exception."""

    def mark_as_loaded(self, instance: object, *_details: object) -> None:
        self.stale = [one for one in self.stale if one is not instance]
        self.old_rows.pop(id(instance), None)

    def note_read(self, instance: object, attribute: str) -> None:
        """Reports an actor's first read of each column of an old object."""
        row = self.old_rows.get(id(instance))
        if row is None or TEST.observed is None or attribute not in row.columns:
            return
        # What the test itself passes on, such as a token, is what a client would send.
        if _is_read_by_test() and is_identifier(instance, attribute):
            return
        key = ",".join(map(str, row.key))
        host.emit("stale", row.columns.pop(attribute), {"race.stale": key})

    def check_change(self, instance: object, *_details: object) -> None:
        if any(one is instance for one in self.stale):
            refuse_stale(f"changes a fixture's {type(instance).__name__}")


class Loaded:
    """The objects of mappers at the call of `race`."""

    def __init__(self, actors: Mapping[str, object], check: object) -> None:
        mappers = TEST.libraries.mappers
        for mapper in mappers:
            mapper.before_search()

        self._used = {
            name: stored_objects(actor, skips_identifiers=True) for name, actor in actors.items()
        }
        self._used[scenario.CHECK] = stored_objects(check, skips_identifiers=False)
        unique = {id(one): one for found in self._used.values() for one in found}
        self._loaders = {key: _mapper_of(one).loader(one) for key, one in unique.items()}

        for mapper in mappers:
            mapper.after_search()

    def reload(self, name: str, complete: Complete) -> bool:
        """Prepares a fork for a handler. Returns False if one of its rows has been deleted."""
        used = self._used.get(name, [])
        for mapper in TEST.libraries.mappers:
            mapper.begin_execution(used)

        all_exist = True
        for instance in used:
            TEST.host.listener.label = f"loading the fixture's {type(instance).__name__}"
            all_exist &= self._loaders[id(instance)].reload(complete)
        TEST.host.listener.label = None
        return all_exist


def _is_read_by_test() -> bool:
    frames = places.callers(sys._getframe())
    outside = (
        one for one in frames if not one.f_globals.get("__name__", "").startswith("splitbrain.")
    )
    return next(outside).f_code.co_filename == TEST.description.file


def mapper_in_use() -> MapperName | None:
    return next((mapper.name for mapper in TEST.libraries.mappers if mapper.is_in_use()), None)


def _mapper_of(instance: object) -> Mapper:
    return next(mapper for mapper in TEST.libraries.mappers if mapper.columns(instance))


def uncommitted_write() -> str | None:
    """Returns the verb of a change that no other process would see."""
    pending = (mapper.pending_write() for mapper in TEST.libraries.mappers)
    return TEST.host.listener.uncommitted_write() or next(filter(None, pending), None)


def explain(error: BaseException) -> None:
    for mapper in TEST.libraries.mappers:
        mapper.explain(error)


def refuse_stale(predicate: str) -> NoReturn:
    reject(
        f"an actor {predicate}. That object has old values, which would "
        "hide a lost update: pass its id, and load it in the actor"
    )
