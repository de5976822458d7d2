"""Loads an actor's model objects again, and refuses to save any other object of the fixtures."""

from __future__ import annotations

import concurrent.futures
import gc
import inspect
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
    name = "django"

    @DJANGO.guard
    def is_in_use(self) -> bool:
        registry = sys.modules.get("django.apps.registry")
        return registry is not None and bool(registry.apps.ready and registry.apps.get_models())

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
        for instance in self.stale:
            self._watch_reads(instance)
        DJANGO.wrap(model, "refresh_from_db", self._refresh)
        DJANGO.wrap(model, "save_base", self._save)

    def _watch_reads(self, instance: Any) -> None:
        plain = DJANGO.module("django.db.models.query_utils").DeferredAttribute
        columns = {}
        for field in instance._meta.concrete_fields:
            if field.primary_key or field.attname not in vars(instance):
                continue
            columns[field.attname] = f"{field.model._meta.db_table}.{field.column}"
            descriptor = inspect.getattr_static(type(instance), field.attname, None)
            if isinstance(descriptor, plain):
                setattr(type(instance), field.attname, _Column(self, field.attname, descriptor))
        key = instance.pk if isinstance(instance.pk, tuple) else [instance.pk]
        self.old_rows[id(instance)] = objects.OldRow(instance, key, columns)

    def _refresh(
        self, refresh: Function, instance: object, /, *args: object, **more: object
    ) -> None:
        self.mark_as_loaded(instance)
        refresh(instance, *args, **more)

    def _save(self, save: Function, instance: object, /, *args: object, **more: object) -> None:
        self.check_change(instance)
        save(instance, *args, **more)


class _Column:
    """Replaces a field's descriptor, which Python skips for an object that has a value."""

    def __init__(self, mapper: Mapper, name: str, descriptor: Any) -> None:
        self._mapper, self._name, self._descriptor = mapper, name, descriptor

    def __get__(self, instance: object, owner: type | None = None) -> object:
        if id(instance) in self._mapper.old_rows:
            self._mapper.note_read(instance, self._name)
        return self._descriptor.__get__(instance, owner)

    def __set__(self, instance: object, value: object) -> None:
        if hasattr(self._descriptor, "__set__"):
            self._descriptor.__set__(instance, value)
        else:
            vars(instance)[self._name] = value

    def __delete__(self, instance: object) -> None:
        if self._name not in vars(instance):
            raise AttributeError(self._name)
        del vars(instance)[self._name]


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
