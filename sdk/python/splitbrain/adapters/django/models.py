"""Loads an actor's model objects again, and refuses to save any other object of the fixtures."""

from __future__ import annotations

import concurrent.futures
import gc
import sys
from typing import Any

from ...app import values
from ...app.state import StoredObject
from ...patching import Function
from ...race import objects
from . import DJANGO


def read_object(value: Any) -> StoredObject | None:
    """This also recognizes the objects of the mappers that imitate Django's."""
    is_model = values.has_base(value, "Model") and hasattr(value, "pk")
    return StoredObject(value.pk) if is_model else None


class Mapper(objects.Mapper):
    @DJANGO.guard
    def columns(self, value: Any) -> list[str]:
        module = sys.modules.get("django.db.models.base")
        if module is None or not issubclass(type(value), module.Model):
            return []
        if value._state.adding or value.pk is None:
            return []
        return [field.attname for field in value._meta.concrete_fields]

    @DJANGO.guard
    def loader(self, instance: object) -> objects.Loader:
        return _Loader(self, instance)

    @DJANGO.guard
    def after_search(self) -> None:
        """Refuses to save an object that the search has missed, unless it has been loaded again."""
        if "django.db.models" not in sys.modules:
            return
        model = sys.modules["django.db.models"].Model
        instances = (one for one in gc.get_objects() if issubclass(type(one), model))
        self.stale += [one for one in instances if "_state" in vars(one) and self.columns(one)]
        DJANGO.wrap(model, "refresh_from_db", self._refresh)
        DJANGO.wrap(model, "save_base", self._save)

    def _refresh(
        self, refresh: Function, instance: object, /, *args: object, **more: object
    ) -> None:
        self.mark_as_loaded(instance)
        refresh(instance, *args, **more)

    def _save(self, save: Function, instance: object, /, *args: object, **more: object) -> None:
        self.check_change(instance)
        save(instance, *args, **more)


class _Loader:
    def __init__(self, mapper: Mapper, instance: Any) -> None:
        self._mapper, self._instance = mapper, instance
        # Django runs no query on the thread of an `async` test.
        with concurrent.futures.ThreadPoolExecutor(1) as thread:
            self._first_row = thread.submit(self._row).result()
            thread.submit(DJANGO.module("django.db").connections.close_all).result()

    def _row(self) -> dict[str, object] | None:
        rows = type(self._instance)._base_manager.filter(pk=self._instance.pk).order_by()
        return next(iter(rows.values(*self._mapper.columns(self._instance))), None)

    @DJANGO.guard
    def reload(self, complete: objects.Complete) -> bool:
        """Takes only what other actors have changed, so the test's unsaved assignments stay."""
        instance = self._instance
        self._mapper.mark_as_loaded(instance)
        if self._first_row is None:
            return True
        if (row := self._row()) is None:
            return False

        for name in list(vars(instance)):
            descriptors = (vars(base).get(name) for base in type(instance).__mro__)
            if any(type(one).__name__ == "cached_property" for one in descriptors):
                del vars(instance)[name]
        vars(instance).pop("_prefetched_objects_cache", None)
        instance._state.fields_cache.clear()
        vars(instance).update({key: one for key, one in row.items() if one != self._first_row[key]})
        return True
