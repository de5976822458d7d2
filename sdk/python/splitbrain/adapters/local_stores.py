"""Warns of a stand-in for a shared store that lives in the memory of each instance.

Its commands never wait, which hides races, and each instance has its own, which breaks locks.
"""

from __future__ import annotations

import functools
from collections.abc import Iterable

from .. import wire
from ..app.state import PROCESS
from ..patching import Function
from .base import Adapter


def watch(adapter: Adapter, store: str, kind: type, methods: Iterable[str]) -> None:
    """`store` is the name that users know, and a call of one of `methods` shows a use."""
    for name in methods:
        adapter.wrap(kind, name, functools.partial(_warn_and_call, store))


def _warn_and_call(
    store: str, method: Function, /, *arguments: object, **options: object
) -> object:
    if PROCESS.is_in_run and store not in PROCESS.policy.shared_stores:
        wire.warn(
            f"a handler uses {store}, which does not behave like a server that all instances "
            "share, so it can hide a race and break a lock: if production has Redis, keep "
            "those settings, since Redis is simulated"
        )
    return method(*arguments, **options)
