"""Sends every connection of the three drivers to the simulated database, whatever its address."""

from __future__ import annotations

import contextlib
import os
import sys
import urllib.parse
from collections.abc import Mapping
from types import ModuleType
from typing import Any

from .. import guards, isolation, patching
from ..app import database

#: The databases from which fixtures create their own.
_MAINTENANCE = ("postgres", "template1")
#: The options of libpq that say where the server is, or how to log in.
_ADDRESS_OPTIONS = ("host", "service", "ssl", "gss", "require", "channel_binding", "target_session")
_ADDRESS = {"host": database.HOST, "port": database.PORT, "user": database.NAME}

POSTGRESQL_ADVICE = (
    'give the test a PostgreSQL database: the ENGINE "django.db.backends.postgresql", or a URL '
    'such as "postgresql+psycopg:///test". Any address will do, and no server has to run'
)


class Databases:
    #: The name under which the project knows the one database.
    name: str | None = None
    is_created = False
    has_connected = False
    #: Whether the fixtures have ended.
    is_final = False


def _use(name: str | None) -> None:
    Databases.has_connected = True
    name = name or os.environ.get("PGDATABASE")
    if name is None or (name in _MAINTENANCE and not Databases.is_final):
        return
    if Databases.name not in (None, name):
        guards.refuse(
            f"the test uses the databases {Databases.name!r} and {name!r}, and `race` has only "
            "one: give all connections the same database name"
        )
    Databases.name = name


def note_creation(name: str) -> None:
    """The test database replaces the one that the project has used so far."""
    if not Databases.is_created:
        Databases.name = None
    Databases.is_created = True
    with contextlib.suppress(RuntimeError):  # The refusal is recorded.
        _use(name)


def _redirected(parsed: Mapping[str, Any], options: Mapping[str, Any]) -> dict[str, Any]:
    merged = {**parsed, **{name: one for name, one in options.items() if one is not None}}
    _use(merged.pop("database", None) or merged.get("dbname"))
    kept = {name: one for name, one in merged.items() if not name.startswith(_ADDRESS_OPTIONS)}
    return {**kept, **_ADDRESS, "dbname": database.NAME}


def _redirect_psycopg(module: ModuleType) -> None:
    def redirected(connect: patching.Function) -> Any:
        def call(cls: type, /, conninfo: str = "", **options: Any) -> Any:
            return connect(cls, **_redirected(module.conninfo.conninfo_to_dict(conninfo), options))

        return classmethod(call)

    for kind in (module.Connection, module.AsyncConnection):
        kind.connect = redirected(kind.connect.__func__)
    vars(module)["connect"] = module.Connection.connect


def _redirect_psycopg2(module: ModuleType) -> None:
    connect = module.connect

    def call(dsn: str | None = None, *arguments: Any, **options: Any) -> Any:
        parsed = module.extensions.parse_dsn(dsn or "")
        return connect(None, *arguments, **_redirected(parsed, options))

    vars(module)["connect"] = call


def _redirect_asyncpg(module: ModuleType) -> None:
    parse = module._parse_connect_arguments

    def call(**options: Any) -> Any:
        _use(options["database"] or urllib.parse.urlsplit(options["dsn"] or "").path[1:])
        return parse(**{**options, **_ADDRESS, "database": database.NAME, "ssl": False})

    vars(module)["_parse_connect_arguments"] = call


def _refuse_sqlite(event: str, _arguments: tuple[Any, ...]) -> None:
    if event == "sqlite3.connect":
        guards.refuse(f"the test uses SQLite, whose races `race` cannot see: {POSTGRESQL_ADVICE}")


def install() -> None:
    isolation.on_import("psycopg", _redirect_psycopg)
    isolation.on_import("psycopg2", _redirect_psycopg2)
    isolation.on_import("asyncpg.connect_utils", _redirect_asyncpg)
    sys.addaudithook(_refuse_sqlite)
