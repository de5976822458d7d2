"""psycopg2 waits through `select`, cancels without blocking, and reaches only the simulation."""

from __future__ import annotations

import functools
import select
from collections.abc import Mapping
from types import ModuleType
from typing import Any

from .. import guards, patching
from ..app import containment, database
from ..app.models import Correction
from ..app.state import PROCESS
from ..patching import Function
from ..race import databases
from .base import Adapter

PSYCOPG2 = Adapter("psycopg2", "2.9")


def describe() -> None:
    PROCESS.libraries.drivers.append("psycopg2")
    PROCESS.libraries.carriers.add("psycopg2")


def install() -> None:
    for patch in (_check_addresses, _wait_in_scheduler):
        PSYCOPG2.on_import("psycopg2", patch)


def install_for_test() -> None:
    PSYCOPG2.on_import("psycopg2", _redirect)


def _merged(
    module: ModuleType, dsn: str | None, options: Mapping[str, object]
) -> dict[str, object]:
    given = {name: value for name, value in options.items() if value is not None}
    return {**module.extensions.parse_dsn(dsn or ""), **given}


def _check_addresses(module: ModuleType) -> None:
    def checked(dsn: str | None = None, *arguments: object, **options: object) -> object:
        containment.check_database_address(_merged(module, dsn, options))
        return connect(dsn, *arguments, **options)

    connect = patching.redirect(module.connect, PSYCOPG2.guard(checked))


def _redirect(module: ModuleType) -> None:
    def redirected(
        connect: Function, /, dsn: str | None = None, *arguments: object, **options: object
    ) -> object:
        return connect(None, *arguments, **databases.redirected(_merged(module, dsn, options)))

    PSYCOPG2.wrap(module, "connect", redirected)


def _wait_in_scheduler(module: ModuleType) -> None:
    extensions = module.extensions

    def wait(connection: Any) -> None:
        while (state := connection.poll()) != extensions.POLL_OK:
            waited = [connection.fileno()]
            select.select(*((waited, []) if state == extensions.POLL_READ else ([], waited)), [])

    extensions.set_wait_callback(wait)
    PSYCOPG2.replace(extensions.connection, "cancel", _cancel)
    for name in ("copy_expert", "copy_from", "copy_to"):
        PSYCOPG2.wrap(extensions.cursor, name, functools.partial(_refuse_blocking, "COPY"))
    refuse_large_objects = functools.partial(_refuse_blocking, "large objects")
    PSYCOPG2.wrap(extensions.connection, "lobject", refuse_large_objects)


def _cancel(connection: Any) -> None:
    database.cancel(connection.get_backend_pid())


def _refuse_blocking(
    feature: str, method: Function, /, *arguments: object, **options: object
) -> object:
    """With a wait callback, psycopg2 raises an error that looks like the application's own."""
    if PROCESS.has(Correction.PSYCOPG2_REFUSALS):
        guards.refuse(f"psycopg2 cannot use {feature} in a simulation: use psycopg 3 or asyncpg")
    return method(*arguments, **options)
