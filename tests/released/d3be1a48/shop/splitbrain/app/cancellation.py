"""Replaces the cancel calls of libpq that block in C, where the scheduler cannot run."""

from __future__ import annotations

import select
import socket
import struct
from types import ModuleType
from typing import Any

from .. import isolation, patching
from . import database


def _cancel(backend_pid: int) -> None:
    """Sends a cancel request, and waits until the server closes its connection, as libpq does."""
    secret = 0  # The simulated server gives every session this one.
    with socket.socket(socket.AF_UNIX) as connection:
        connection.connect(database.SOCKET)
        connection.sendall(database.CANCEL_REQUEST + struct.pack("!ii", backend_pid, secret))
        select.select([connection], [], [])


class _Cancel:
    """A replacement for psycopg's `PGcancel`."""

    def __init__(self, connection: Any) -> None:
        self._backend_pid: int = connection.backend_pid

    def cancel(self) -> None:
        _cancel(self._backend_pid)

    def free(self) -> None:
        pass


def _patch_psycopg(module: ModuleType) -> None:
    states = module.pq.PollingStatus

    def blocking(request: Any) -> None:
        request.start()
        while (state := request.poll()) != states.OK:
            if state == states.FAILED:
                raise module.OperationalError("couldn't send cancellation")
            waited = [request.socket]
            select.select(*((waited, []) if state == states.READING else ([], waited)), [])

    patching.set_attribute(module.pq.PGconn, "get_cancel", lambda connection: _Cancel(connection))
    if hasattr(module.pq, "PGcancelConn"):
        patching.set_attribute(module.pq.PGcancelConn, "blocking", blocking)


def _patch_psycopg2(module: ModuleType) -> None:
    def cancel(connection: Any) -> None:
        _cancel(connection.get_backend_pid())

    patching.set_attribute(module.extensions.connection, "cancel", cancel)


def install() -> None:
    isolation.on_import("psycopg", _patch_psycopg)
    isolation.on_import("psycopg2", _patch_psycopg2)
