"""Makes Django's `LocMemCache` one cache for all forks of a run, since it stands in for a server.

Only one fork runs at a time, so each command loads the entries from a file and stores them again.
"""

from __future__ import annotations

import functools
import pickle
from types import ModuleType
from typing import Any

from .. import isolation
from ..app import files, values
from ..app.scheduler import SCHEDULER, deadline_after
from . import drivers, host
from .host import Host

_READS = ("get", "has_key")
_WRITES = ("add", "set", "touch", "incr", "delete", "clear")
#: The time of a command, so that a loop around one lets time pass.
_COMMAND_SECONDS = 0.0001
_FILE = "caches"


def _load(module: ModuleType) -> None:
    if stored := files.read_shared(_FILE):
        for own, shared in zip(
            (module._caches, module._expire_info), pickle.loads(stored), strict=True
        ):
            for location, entries in shared.items():
                # The backends hold these dictionaries.
                own.setdefault(location, type(entries)()).clear()
                own[location].update(entries)


def _store(module: ModuleType) -> None:
    files.write_shared(_FILE, pickle.dumps((module._caches, module._expire_info)))


def _report_changes(cache: Any, before: dict[str, bytes]) -> None:
    for key in {**before, **cache._cache}:
        if (data := cache._cache.get(key)) != before.get(key):
            value = None if data is None else values.plain(pickle.loads(data), has_rows=True)
            name = values.key_name(key.removeprefix(cache.make_key("")))
            fields = {**values.leaves({"value": value}), "race.stored": data is not None}
            host.emit("cache", name, fields)


def _share(module: ModuleType, name: str) -> None:
    method = getattr(module.LocMemCache, name)

    @functools.wraps(method)
    def command(cache: Any, *arguments: Any, **options: Any) -> Any:
        if not drivers.Databases.is_final:
            return method(cache, *arguments, **options)

        SCHEDULER.park(deadline_after(_COMMAND_SECONDS))
        _load(module)
        before = dict(cache._cache)
        shown = arguments[: 2 if name == "set" else 1]
        text = f"ran cache.{name}({', '.join(values.brief(values.plain(one)) for one in shown)})"
        try:
            result = method(cache, *arguments, **options)
            if name not in ("set", "clear"):
                text += (
                    f" → {values.brief(None if type(result) is object else values.plain(result))}"
                )
            return result
        finally:
            if name in _WRITES:
                _store(module)
            if Host.observed is not None:
                _report_changes(cache, before)
                host.access("cache", "write" if name in _WRITES else "read", text)

    setattr(module.LocMemCache, name, command)


def _share_all(module: ModuleType) -> None:
    for name in (*_READS, *_WRITES):
        _share(module, name)


def install() -> None:
    isolation.on_import("django.core.cache.backends.locmem", _share_all)
