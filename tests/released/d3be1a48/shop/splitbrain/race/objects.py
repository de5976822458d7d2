"""Keeps the objects that fixtures have loaded from hiding a race.

Each fork starts with the values that such an object had at the call. An actor that used them would
overwrite the others' updates even in a serial run, and no schedule would differ. So an actor first
loads the objects that it refers to, as a request does, and SQLAlchemy's sessions forget all others.
"""

from __future__ import annotations

import concurrent.futures
import gc
import itertools
import sys
from collections.abc import Callable, Mapping
from typing import Any

from . import scenario
from .host import Host, reject
from .references import columns, is_of_django, stored_objects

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


class _DjangoObject:
    def __init__(self, instance: Any) -> None:
        self._instance = instance
        # Django runs no query on the thread of an `async` test.
        with concurrent.futures.ThreadPoolExecutor(1) as thread:
            self._first_row = thread.submit(self._row).result()
            thread.submit(sys.modules["django.db"].connections.close_all).result()

    def _row(self) -> dict[str, Any] | None:
        rows = type(self._instance)._base_manager.filter(pk=self._instance.pk).order_by()
        return next(iter(rows.values(*columns(self._instance))), None)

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
        # A detached object cannot load even its key.
        for session in itertools.filterfalse(_is_async, _sessions()):
            _load_expired(session)

        self._used = {
            name: stored_objects(actor, skips_identifiers=True) for name, actor in actors.items()
        }
        self._used[scenario.CHECK] = stored_objects(check, skips_identifiers=False)
        unique = {id(one): one for found in self._used.values() for one in found}
        self._loaders = {
            key: _DjangoObject(one) if is_of_django(one) else _AlchemyObject(one)
            for key, one in unique.items()
        }
        #: The objects that have the values of the fixtures in this fork.
        self._stale: list[Any] = []
        if "django.db.models" in sys.modules:
            self._watch_django(sys.modules["django.db.models"].Model)

    def reload(self, name: str, complete: Complete) -> bool:
        """Prepares a fork for a handler. Returns False if one of its rows has been deleted."""
        used = {id(one): one for one in self._used.get(name, ())}
        for session in _sessions():
            for instance in [one for one in session if id(one) not in used]:
                # `expunge` would cascade to the objects that are used.
                session._expunge_states([instance._sa_instance_state])
                self._watch(instance)
        for instance in itertools.filterfalse(is_of_django, used.values()):
            if instance._sa_instance_state.detached:
                self._watch(instance)

        all_exist = True
        for key, instance in used.items():
            Host.own.listener.label = f"loading the fixture's {type(instance).__name__}"
            all_exist &= self._loaders[key].reload(complete)
            if is_of_django(instance):
                self._forget(instance)
        Host.own.listener.label = None
        return all_exist

    def _watch_django(self, model: Any) -> None:
        """Refuses to save an object that the search has missed, unless it has been loaded again."""
        instances = (one for one in gc.get_objects() if issubclass(type(one), model))
        self._stale += [one for one in instances if "_state" in vars(one) and columns(one)]
        refresh, save = model.refresh_from_db, model.save_base

        def refresh_from_db(instance: Any, *arguments: Any, **options: Any) -> None:
            self._forget(instance)
            refresh(instance, *arguments, **options)

        def save_base(instance: Any, *arguments: Any, **options: Any) -> None:
            self._check_change(instance)
            save(instance, *arguments, **options)

        model.refresh_from_db, model.save_base = refresh_from_db, save_base

    def _watch(self, instance: Any) -> None:
        """Refuses a change of a detached object, unless it has been loaded again."""
        event = sys.modules["sqlalchemy.event"]
        if all(type(one) is not type(instance) for one in self._stale):
            event.listen(type(instance), "refresh", self._forget)
            for column in columns(instance):
                event.listen(getattr(type(instance), column), "set", self._check_change)
        self._stale.append(instance)

    def _forget(self, instance: object, *_details: object) -> None:
        self._stale = [one for one in self._stale if one is not instance]

    def _check_change(self, instance: object, *_details: object) -> None:
        if any(one is instance for one in self._stale):
            _refuse_stale(f"changes a fixture's {type(instance).__name__}")


def _load_expired(session: Any) -> None:
    was_in_transaction = session.in_transaction()
    for instance in list(session):
        if (state := instance._sa_instance_state).expired:
            session.get(type(instance), state.identity)
    if was_in_transaction:
        return

    expires = session.expire_on_commit
    session.expire_on_commit = False
    session.commit()
    session.expire_on_commit = expires


def _refuse_stale(predicate: str) -> None:
    reject(
        f"an actor {predicate}. That object has old values, which would "
        "hide a lost update: pass its id, and load it in the actor"
    )


def explain(error: BaseException) -> None:
    """Ends the test if an actor's exception comes from the detaching of objects."""
    if type(error).__name__ == "DetachedInstanceError":
        _refuse_stale(f"raises DetachedInstanceError ({str(error).partition(' (Background')[0]})")
