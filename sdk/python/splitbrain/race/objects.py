"""Keeps the objects that fixtures have loaded from hiding a race.

Each fork starts with the values that such an object had at the call. An actor that used them would
overwrite the others' updates even in a serial run, and no schedule would differ. So an actor first
loads the objects that it refers to, as a request does, and SQLAlchemy's sessions forget all others.
"""

from __future__ import annotations

import collections
import concurrent.futures
import contextlib
import dis
import functools
import itertools
import sys
import types
from collections.abc import Callable, Iterator, Mapping
from typing import Any

from .. import sources
from . import scenario
from .host import reject

#: The limits of the search for the objects of one actor, which goes breadth first.
_DEPTH_MAX = 7
_OBJECTS_MAX = 20_000
#: The packages whose objects refer to no row that an actor uses.
_OPAQUE = {"_pytest", "asyncio", "logging", "pluggy", "splitbrain", "sqlalchemy", "threading"}

#: Returns the result of a call, or of the awaitable that it has returned.
Complete = Callable[[Any], Any]


def _sessions() -> list[Any]:
    module = sys.modules.get("sqlalchemy.orm.session")
    return list(module._sessions.values()) if module else []


def _is_async(session: Any) -> bool:
    module = sys.modules.get("sqlalchemy.ext.asyncio.session")
    return module is not None and module.async_session(session) is not None


def pending_write() -> str | None:
    """Returns the verb of a change that a session of SQLAlchemy has not even sent."""
    for session in _sessions():
        if session.new or session.deleted or any(map(session.is_modified, session.dirty)):
            return "INSERT" if session.new else "DELETE" if session.deleted else "UPDATE"
    return None


def _attributes(value: object) -> Mapping[str, Any]:
    """Reads no attribute, because that would evaluate a lazy object."""
    with contextlib.suppress(AttributeError):
        if type(found := object.__getattribute__(value, "__dict__")) is dict:
            return found
    return {}


def _is_of_django(value: object) -> bool:
    module = sys.modules.get("django.db.models.base")
    return module is not None and issubclass(type(value), module.Model)


def _columns(value: Any) -> list[str]:
    """Returns the attributes of a stored object that are columns, and for any other value none."""
    if _is_of_django(value) and not value._state.adding and value.pk is not None:
        return [field.attname for field in value._meta.concrete_fields]
    state = _attributes(value).get("_sa_instance_state")
    return list(state.mapper.column_attrs.keys()) if state and state.key else []


def _uses(code: types.CodeType) -> Iterator[tuple[str, str | None]]:
    """Yields each use of a variable, with the attribute that it reads."""
    for load, use in itertools.pairwise(dis.get_instructions(code)):
        if load.opname in ("LOAD_DEREF", "LOAD_GLOBAL"):
            yield load.argval, use.argval if use.opname == "LOAD_ATTR" else None
    for constant in code.co_consts:
        if isinstance(constant, types.CodeType):
            yield from _uses(constant)


def _variables(function: types.FunctionType, is_test: bool) -> Iterator[Any]:
    """A test's `item.pk` or `token.key` is a constant of its request, and needs no load."""
    yield from function.__defaults__ or ()
    cells = dict(zip(function.__code__.co_freevars, function.__closure__ or (), strict=True))
    for name, attribute in _uses(function.__code__):
        with contextlib.suppress(ValueError):
            value = cells[name].cell_contents if name in cells else function.__globals__.get(name)
            if not (is_test and (columns := _columns(value)) and attribute in (*columns, "pk")):
                yield value


def _referents(value: Any, has_constants: bool) -> Iterator[Any]:
    kind = type(value)
    if kind is types.FunctionType:
        if sources.is_project(value.__code__.co_filename):
            yield from _variables(value, has_constants)
        yield vars(value).get("__wrapped__")
    elif kind is types.MethodType:
        yield from (value.__self__, value.__func__)
    elif kind is functools.partial:
        yield from (value.func, *value.args, *value.keywords.values())
    elif issubclass(kind, dict):
        yield from dict.values(value)
    elif issubclass(kind, list | tuple | set):
        yield from value
    elif kind is not types.ModuleType and kind.__module__.partition(".")[0] not in _OPAQUE:
        yield from _attributes(value).values()


def _stored_objects(function: object, has_constants: bool) -> list[Any]:
    found = []
    seen = {id(function)}
    pending = collections.deque([(function, 0)])
    while pending and len(seen) < _OBJECTS_MAX:
        value, depth = pending.popleft()
        if _columns(value):
            found.append(value)
        elif depth < _DEPTH_MAX:
            for referent in _referents(value, has_constants):
                if id(referent) not in seen:
                    seen.add(id(referent))
                    pending.append((referent, depth + 1))
    return found


class _DjangoObject:
    def __init__(self, instance: Any) -> None:
        self._instance = instance
        # Django runs no query on the thread of an `async` test.
        with concurrent.futures.ThreadPoolExecutor(1) as thread:
            self._first_row = thread.submit(self._row).result()
            thread.submit(sys.modules["django.db"].connections.close_all).result()

    def _row(self) -> dict[str, Any] | None:
        rows = type(self._instance)._base_manager.filter(pk=self._instance.pk).order_by()
        return next(iter(rows.values(*_columns(self._instance))), None)

    def reload(self, _complete: Complete) -> bool:
        """Takes only what other actors have changed, so the test's unsaved assignments stay."""
        if self._first_row is None:
            return True
        if (row := self._row()) is None:
            return False

        instance = self._instance
        for name in list(vars(instance)):
            descriptors = (vars(base).get(name) for base in type(instance).__mro__)
            if any(type(one).__name__ == "cached_property" for one in descriptors):
                del vars(instance)[name]
        vars(instance).pop("_prefetched_objects_cache", None)
        instance._state.fields_cache.clear()
        vars(instance).update({key: one for key, one in row.items() if one != self._first_row[key]})
        return True


class _AlchemyObject:
    def __init__(self, instance: Any) -> None:
        self._instance = instance
        self._session = instance._sa_instance_state.session

    def reload(self, complete: Complete) -> bool:
        if self._session is None:
            return True
        if _is_async(self._session):
            return bool(complete(sys.modules["sqlalchemy.util"].greenlet_spawn(self._load)))
        return self._load()

    def _load(self) -> bool:
        self._session.expire(self._instance)
        identity = self._instance._sa_instance_state.identity
        return self._session.get(type(self._instance), identity) is not None


class Loaded:
    """The objects of mappers at the call of `race`."""

    def __init__(self, actors: Mapping[str, object], check: object) -> None:
        self._used = {name: _stored_objects(actor, True) for name, actor in actors.items()}
        self._used[scenario.CHECK] = _stored_objects(check, False)
        unique = {id(one): one for found in self._used.values() for one in found}
        self._loaders = {
            key: _DjangoObject(one) if _is_of_django(one) else _AlchemyObject(one)
            for key, one in unique.items()
        }
        #: The objects of SQLAlchemy that have the values of the fixtures in this fork.
        self._stale: list[Any] = []

        # A detached object cannot load even its key.
        for session in itertools.filterfalse(_is_async, _sessions()):
            was_in_transaction = session.in_transaction()
            for instance in list(session):
                if (state := instance._sa_instance_state).expired:
                    session.get(type(instance), state.identity)
            if not was_in_transaction:
                _commit_without_expiry(session)

    def reload(self, name: str, complete: Complete) -> bool:
        """Prepares a fork for a handler. Returns False if one of its rows has been deleted."""
        used = {id(one): one for one in self._used.get(name, ())}
        for session in _sessions():
            for instance in [one for one in session if id(one) not in used]:
                # `expunge` would cascade to the objects that are used.
                session._expunge_states([instance._sa_instance_state])
                self._watch(instance)
        for instance in itertools.filterfalse(_is_of_django, used.values()):
            if instance._sa_instance_state.detached:
                self._watch(instance)

        # A missing row must not keep the others from loading.
        results = [self._loaders[key].reload(complete) for key in used]
        return all(results)

    def _watch(self, instance: Any) -> None:
        """Refuses a change of a detached object, unless it has been loaded again."""
        event = sys.modules["sqlalchemy.event"]
        if all(type(one) is not type(instance) for one in self._stale):
            event.listen(type(instance), "refresh", self._forget)
            for column in _columns(instance):
                event.listen(getattr(type(instance), column), "set", self._check_change)
        self._stale.append(instance)

    def _forget(self, instance: object, *_details: object) -> None:
        self._stale = [one for one in self._stale if one is not instance]

    def _check_change(self, instance: object, *_details: object) -> None:
        if any(one is instance for one in self._stale):
            _refuse_stale(f"changes a fixture's {type(instance).__name__}")


def _commit_without_expiry(session: Any) -> None:
    expires = session.expire_on_commit
    session.expire_on_commit = False
    session.commit()
    session.expire_on_commit = expires


def _refuse_stale(predicate: str) -> None:
    reject(
        f"an actor {predicate}. That object belongs to no session, because its old values would "
        "hide a lost update: pass its id, and load it in the actor"
    )


def explain(error: BaseException) -> None:
    """Ends the test if an actor's exception comes from the detaching of objects."""
    if type(error).__name__ == "DetachedInstanceError":
        _refuse_stale(f"raises DetachedInstanceError ({str(error).partition(' (Background')[0]})")
