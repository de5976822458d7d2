"""Django's caches in memory: `race` shares `LocMemCache`, and a scenario warns of them all."""

from __future__ import annotations

import contextlib
import functools
import sys
from types import ModuleType
from typing import Any

from ...patching import Function
from ...race import caches
from .. import local_stores
from . import DJANGO

_BACKENDS = "django.core.cache.backends"
#: The module of each backend that is no server, and the methods that show a use.
_LOCAL = {
    "LocMemCache": ("locmem", ("add", "incr", "set")),
    "DummyCache": ("dummy", ("add",)),
    "FileBasedCache": ("filebased", ("set",)),
}
_READS = ("get", "has_key")
_WRITES = ("add", "set", "touch", "incr", "delete", "clear")


def warn_of_local_caches() -> None:
    for name, (module, _methods) in _LOCAL.items():
        DJANGO.on_import(f"{_BACKENDS}.{module}", functools.partial(_watch, name))


def _watch(name: str, module: ModuleType) -> None:
    local_stores.watch(DJANGO, name, getattr(module, name), _LOCAL[name][1])


@DJANGO.guard
def import_redis() -> None:
    """Django imports a cache's client only at its first use."""
    settings = getattr(sys.modules.get("django.conf"), "settings", None)
    configured = settings.CACHES.values() if settings is not None and settings.configured else ()
    if any("redis" in cache.get("BACKEND", "").lower() for cache in configured):
        with contextlib.suppress(ImportError):
            DJANGO.module("redis")


def share_local_memory() -> None:
    DJANGO.on_import(f"{_BACKENDS}.locmem", _share)


def _share(module: ModuleType) -> None:
    for name in (*_READS, *_WRITES):
        DJANGO.wrap(module.LocMemCache, name, functools.partial(_execute, module, name))


def _execute(
    module: ModuleType, name: str, method: Function, cache: object, /, *args: object, **more: object
) -> object:
    command = caches.Command(name, args, is_write=name in _WRITES)
    perform = functools.partial(method, cache, *args, **more)
    return caches.execute(_LocalMemory(module, cache), command, perform)


class _LocalMemory:
    """The module has the entries of all its caches, by their location."""

    name = "django"

    def __init__(self, module: ModuleType, cache: Any) -> None:
        self._tables = (module._caches, module._expire_info)
        self._cache = cache

    def state(self) -> object:
        return self._tables

    def restore(self, state: Any) -> None:
        for own, shared in zip(self._tables, state, strict=True):
            for location, entries in shared.items():
                # The backends hold these dictionaries.
                own.setdefault(location, type(entries)()).clear()
                own[location].update(entries)

    def entries(self) -> dict[str, bytes]:
        prefix = self._cache.make_key("")
        return {key.removeprefix(prefix): data for key, data in self._cache._cache.items()}
