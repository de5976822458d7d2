"""cachelib's `SimpleCache`, which is the usual stand-in of Flask-Caching for a server.

`race` shares it between the actors, and a scenario warns of it.
"""

from __future__ import annotations

import functools
import itertools
from contextvars import ContextVar
from types import ModuleType
from typing import Any

from ..app.state import PROCESS
from ..patching import Function
from ..race import caches
from ..race.state import TEST
from . import local_stores
from .base import Adapter

CACHELIB = Adapter("cachelib", "0.17")
_MODULE = "cachelib.simple"
_READS = ("get", "has")
_WRITES = ("add", "set", "inc", "dec", "delete", "clear")

_numbers = itertools.count(1)
#: Some commands call others, but are one step, as on a server.
_IS_IN_COMMAND = ContextVar("is_in_command", default=False)


def describe() -> None:
    PROCESS.libraries.carriers.update(("cachelib", "flask_caching"))


def install() -> None:
    CACHELIB.on_import(_MODULE, _warn_of_use)


def install_for_test() -> None:
    PROCESS.policy.shared_stores.add("SimpleCache")
    CACHELIB.on_import(_MODULE, _share)


def _warn_of_use(module: ModuleType) -> None:
    local_stores.watch(CACHELIB, "SimpleCache", module.SimpleCache, ("add", "set"))


def _share(module: ModuleType) -> None:
    CACHELIB.wrap(module.SimpleCache, "__init__", _initialize)
    for name in (*_READS, *_WRITES):
        CACHELIB.wrap(module.SimpleCache, name, functools.partial(_execute, name))
    # Flask-Caching's class inherits these from the base class first.
    for name in ("inc", "dec"):
        CACHELIB.wrap(module.BaseCache, name, functools.partial(_execute, name))


def _initialize(initialize: Function, cache: Any, /, *args: object, **options: object) -> None:
    """A cache that an actor creates is its own. All those stand for one server, however."""
    initialize(cache, *args, **options)
    cache.splitbrain_name = "simple" if TEST.is_frozen else f"simple-{next(_numbers)}"


def _execute(name: str, method: Function, cache: Any, /, *args: object, **more: object) -> object:
    if _IS_IN_COMMAND.get() or not hasattr(cache, "splitbrain_name"):
        return method(cache, *args, **more)

    token = _IS_IN_COMMAND.set(True)
    try:
        command = caches.Command(name, args, is_write=name in _WRITES)
        perform = functools.partial(method, cache, *args, **more)
        return caches.execute(_Memory(cache), command, perform)
    finally:
        _IS_IN_COMMAND.reset(token)


class _Memory:
    def __init__(self, cache: Any) -> None:
        self.name: str = cache.splitbrain_name
        #: The expiry and the pickled value of each key.
        self._entries: dict[str, tuple[int, bytes]] = cache._cache

    def state(self) -> object:
        return self._entries

    def restore(self, state: Any) -> None:
        self._entries.clear()
        self._entries.update(state)

    def entries(self) -> dict[str, bytes]:
        return {str(key): data for key, (_expiry, data) in self._entries.items()}
