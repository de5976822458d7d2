"""Gives the test one database: every connection leads to it, whatever its address."""

from __future__ import annotations

import contextlib
import os
import sys
from collections.abc import Mapping

from .. import guards
from ..app import database
from .state import TEST

#: The databases from which fixtures create their own.
_MAINTENANCE = ("postgres", "template1")
#: The options of libpq that say where the server is, or how to log in.
_ADDRESS_OPTIONS = ("host", "service", "ssl", "gss", "require", "channel_binding", "target_session")
ADDRESS = {"host": database.HOST, "port": database.PORT, "user": database.NAME}

POSTGRESQL_ADVICE = (
    'give the test a PostgreSQL database: the ENGINE "django.db.backends.postgresql", or a URL '
    'such as "postgresql+psycopg:///test". Any address will do, and no server has to run'
)


def use(name: str | None) -> None:
    """Notes a connection to the database of this name."""
    TEST.database.has_connected = True
    name = name or os.environ.get("PGDATABASE")
    if name is None or (name in _MAINTENANCE and not TEST.is_frozen):
        return
    if TEST.database.name not in (None, name):
        guards.refuse(
            f"the test uses the databases {TEST.database.name!r} and {name!r}, and `race` has only "
            "one: give all connections the same database name"
        )
    TEST.database.name = name


def note_creation(name: str) -> None:
    """The test database replaces the one that the project has used so far."""
    if not TEST.database.is_created:
        TEST.database.name = None
    TEST.database.is_created = True
    with contextlib.suppress(RuntimeError):  # The refusal is recorded.
        use(name)


def redirected(options: Mapping[str, object]) -> dict[str, object]:
    """Returns the options of libpq that lead to the simulated database instead."""
    merged = dict(options)
    given = merged.pop("database", None) or merged.get("dbname")
    use(None if given is None else str(given))
    kept = {name: one for name, one in merged.items() if not name.startswith(_ADDRESS_OPTIONS)}
    return {**kept, **ADDRESS, "dbname": database.NAME}


def _refuse_sqlite(event: str, _arguments: tuple[object, ...]) -> None:
    if event == "sqlite3.connect":
        guards.refuse(f"the test uses SQLite, whose races `race` cannot see: {POSTGRESQL_ADVICE}")


def install() -> None:
    sys.addaudithook(_refuse_sqlite)
