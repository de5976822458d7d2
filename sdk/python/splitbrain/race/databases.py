"""Gives the test one database: every connection leads to it, whatever its address."""

from __future__ import annotations

import contextlib
import os
import re
from collections.abc import Mapping

from .. import guards
from ..app import database
from ..launcher.exchange import EXTENSIONS_VARIABLE, setting
from .state import TEST

#: The databases from which fixtures create their own.
_MAINTENANCE = ("postgres", "template1")
#: The options of libpq that say where the server is, or how to log in.
_ADDRESS_OPTIONS = ("host", "service", "ssl", "gss", "require", "channel_binding", "target_session")
ADDRESS = {"host": database.HOST, "port": database.PORT, "user": database.NAME}
#: Fields of the server's error message.
_REFUSED_EXTENSION = re.compile(rb'\0Mpermission denied to create extension "([^"]+)"')
_UNDEFINED_TABLE, _ABORTED_TRANSACTION = b"\0C42P01\0", b"\0C25P02\0"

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


def note_error(fields: bytes) -> None:
    """The application may handle the error, so the advice shows only if a fixture then fails."""
    if refused := _REFUSED_EXTENSION.search(fields):
        TEST.database.advice = (
            f"only a superuser can create the extension {refused[1].decode()}: list it under "
            + setting(TEST.description.runner, "extensions")
        )
    elif _UNDEFINED_TABLE in fields and not TEST.description.has_django:
        TEST.database.advice = (
            "the database of `race` starts empty: create the tables in a fixture that runs before "
            "those that use them, with your migrations or `metadata.create_all`"
        )
    elif _ABORTED_TRANSACTION not in fields:
        TEST.database.advice = None


def redirected(options: Mapping[str, object]) -> dict[str, object]:
    """Returns the options of libpq that lead to the simulated database instead."""
    merged = dict(options)
    given = merged.pop("database", None) or merged.get("dbname")
    use(None if given is None else str(given))
    kept = {name: one for name, one in merged.items() if not name.startswith(_ADDRESS_OPTIONS)}
    return {**kept, **ADDRESS, "dbname": database.NAME}


def listed_extensions() -> list[str]:
    """Returns the untrusted extensions that splitbrain has created."""
    return os.environ.get(EXTENSIONS_VARIABLE, "").replace(",", " ").split()
