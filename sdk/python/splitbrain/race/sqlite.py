"""Refuses an actor's use of SQLite, whose races `race` cannot see.

A file that only the import or the fixtures use, such as a cache, cannot change the verdict.
"""

from __future__ import annotations

import contextlib
import sys
from collections.abc import Iterable

from .. import guards
from .databases import POSTGRESQL_ADVICE
from .state import TEST

REFUSAL = f"the test uses SQLite, whose races `race` cannot see: {POSTGRESQL_ADVICE}"


def install() -> None:
    sys.addaudithook(_audit)


def _audit(event: str, _arguments: tuple[object, ...]) -> None:
    if event == "sqlite3.connect":
        TEST.database.has_opened_sqlite = True
        _refuse_in_actor()


def watch_open_connections(objects: Iterable[object]) -> None:
    if not TEST.database.has_opened_sqlite:
        return
    import sqlite3  # Python may be built without it.

    for connection in objects:
        if issubclass(type(connection), sqlite3.Connection):
            # It is closed or belongs to another thread, so no actor can use it either.
            with contextlib.suppress(sqlite3.ProgrammingError):
                sqlite3.Connection.set_trace_callback(connection, _refuse_in_actor)  # type: ignore[arg-type]


def _refuse_in_actor(_statement: str = "") -> None:
    """SQLite drops the exception of a callback, but the refusal is recorded."""
    if TEST.observed is not None:
        guards.refuse(REFUSAL)
