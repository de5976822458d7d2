"""psycopg 3 waits through `select`, cancels without blocking, and reaches only the simulation."""

from __future__ import annotations

import os
import select
from collections.abc import Callable, Mapping
from types import ModuleType
from typing import Any

from ..app import containment, database
from ..app.state import PROCESS
from ..patching import Function
from ..race import databases
from .base import Adapter

PSYCOPG = Adapter("psycopg", "3.2 or 3.3")


def describe() -> None:
    libraries = PROCESS.libraries
    libraries.drivers.append("psycopg")
    libraries.carriers.update(("psycopg", "psycopg_binary", "psycopg_c", "psycopg_pool"))
    libraries.pools.add("psycopg_pool.pool")
    libraries.timeouts.add(("psycopg_pool", "TooManyRequests"))


def install() -> None:
    os.environ["PSYCOPG_WAIT_FUNC"] = "wait_select"
    PSYCOPG.on_import("psycopg", _check_addresses)
    PSYCOPG.on_import("psycopg", _replace_cancellation)


def install_for_test() -> None:
    PSYCOPG.on_import("psycopg", _redirect)


def _wrap_connect(module: ModuleType, wrap: Callable[[Function], Function]) -> None:
    for kind in (module.Connection, module.AsyncConnection):
        PSYCOPG.replace(kind, "connect", classmethod(PSYCOPG.guard(wrap(kind.connect.__func__))))
    PSYCOPG.replace(module, "connect", module.Connection.connect)


def _merged(module: ModuleType, conninfo: str, options: Mapping[str, object]) -> dict[str, object]:
    given = {name: value for name, value in options.items() if value is not None}
    return {**module.conninfo.conninfo_to_dict(conninfo), **given}


def _check_addresses(module: ModuleType) -> None:
    def checked(connect: Function) -> Function:
        def call(cls: type, /, conninfo: str = "", **options: object) -> object:
            containment.check_database_address(_merged(module, conninfo, options))
            return connect(cls, conninfo, **options)

        return call

    _wrap_connect(module, checked)


def _redirect(module: ModuleType) -> None:
    def redirected(connect: Function) -> Function:
        def call(cls: type, /, conninfo: str = "", **options: object) -> object:
            return connect(cls, **databases.redirected(_merged(module, conninfo, options)))

        return call

    _wrap_connect(module, redirected)


class _Cancel:
    """A replacement for `PGcancel`."""

    def __init__(self, connection: Any) -> None:
        self._backend_pid: int = connection.backend_pid

    def cancel(self) -> None:
        database.cancel(self._backend_pid)

    def free(self) -> None:
        pass


def _replace_cancellation(module: ModuleType) -> None:
    states = module.pq.PollingStatus

    def blocking(request: Any) -> None:
        request.start()
        while (state := request.poll()) != states.OK:
            if state == states.FAILED:
                raise module.OperationalError("couldn't send cancellation")
            waited = [request.socket]
            select.select(*((waited, []) if state == states.READING else ([], waited)), [])

    PSYCOPG.replace(module.pq.PGconn, "get_cancel", lambda connection: _Cancel(connection))
    if hasattr(module.pq, "PGcancelConn"):
        PSYCOPG.replace(module.pq.PGcancelConn, "blocking", blocking)
