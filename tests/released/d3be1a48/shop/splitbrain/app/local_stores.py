"""Warns of a stand-in for a shared store that lives in the memory of each instance.

Its commands never wait, which hides races, and each instance has its own, which breaks locks.
"""

from __future__ import annotations

import functools
from typing import Any

from .. import isolation, wire
from .processes import Identity

#: The module, the class and the methods that show a use, by the name that users know.
_STORES = {
    "LocMemCache": ("django.core.cache.backends.locmem", "LocMemCache", ("add", "incr", "set")),
    "DummyCache": ("django.core.cache.backends.dummy", "DummyCache", ("add",)),
    "FileBasedCache": ("django.core.cache.backends.filebased", "FileBasedCache", ("set",)),
    "FakeRedis": ("fakeredis._socket", "FakeSocket", ("sendall",)),
}


class Shared:
    #: The stores that the fixture `race` makes one for all instances.
    names: tuple[str, ...] = ()


def _warning(store: str, method: Any) -> Any:
    @functools.wraps(method)
    def call(*arguments: Any, **options: Any) -> Any:
        if Identity.is_in_run and store not in Shared.names:
            wire.warn(
                f"a handler uses {store}, which does not behave like a server that all instances "
                "share, so it can hide a race and break a lock: if production has Redis, keep "
                "those settings, since Redis is simulated"
            )
        return method(*arguments, **options)

    return call


def _watch(store: str, module: Any) -> None:
    _, class_name, methods = _STORES[store]
    kind = getattr(module, class_name)
    for name in methods:
        setattr(kind, name, _warning(store, getattr(kind, name)))


def install() -> None:
    for store, (module, _, _) in _STORES.items():
        isolation.on_import(module, functools.partial(_watch, store))
