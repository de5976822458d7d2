"""The socket that the application's drivers connect to. Its bytes travel as simulated messages.

The drivers wait through `select`, by their own public settings, so that the scheduler sees it.
"""

from __future__ import annotations

import itertools
import os
import select
import socket
import struct
from collections.abc import Callable
from types import ModuleType
from typing import Any

from .. import guards, isolation, patching
from ..wire import Effects
from .models import Models

#: A descriptor that each instance points at a folder of its own. So the settings, which are read
#: before the fork, lead to the instance's socket.
FOLDER = os.open(os.devnull, os.O_RDONLY)
HOST, PORT, NAME = f"/proc/self/fd/{FOLDER}", 5432, "simulation"
SOCKET = f"{HOST}/.s.PGSQL.{PORT}"
DRIVERS = ("psycopg", "psycopg2", "asyncpg")

#: The most bytes that one reply to splitbrain carries. The rest follows the next event.
BYTES_PER_EVENT_MAX = 300_000
#: The length and the code with which a cancel request starts.
CANCEL_REQUEST = struct.pack("!II", 16, 80877102)
_TERMINATE = b"X\0\0\0\4"
_real_poll = select.poll


class _Connection:
    def __init__(self, number: int, peer: socket.socket) -> None:
        self.number, self.peer = number, peer
        self.unsent = bytearray()
        #: Whether the server has closed it.
        self.is_closed = False
        #: Whether it carries a cancel request, or None before its first bytes.
        self.is_cancel: bool | None = None


class Listener:
    """The server's end of the connections of one instance."""

    #: The number of connections that the server or a fault has ended or refused since the boot.
    losses = 0

    def __init__(self, folder: str, effects: Effects) -> None:
        os.dup2(os.open(folder, os.O_RDONLY | os.O_DIRECTORY), FOLDER)
        self._effects = effects
        self._socket = socket.socket(socket.AF_UNIX)
        self._socket.bind(SOCKET)
        self._socket.listen(socket.SOMAXCONN)
        self._poll = _real_poll()
        self._poll.register(self._socket, select.POLLIN)
        self._connections: dict[int, _Connection] = {}
        self._numbers = itertools.count(1)
        #: The bytes that the current event may still carry.
        self.budget = BYTES_PER_EVENT_MAX

    def deliver(self, event: dict[str, Any]) -> None:
        """Takes an answer of the database."""
        connection = self._connections.get(event["connection"])
        if connection is not None:
            connection.unsent += bytes.fromhex(event["data"])
            connection.is_closed = event["closed"]
            if connection.is_closed and not connection.is_cancel:
                Listener.losses += 1

    def transfer(self, describe_sender: Callable[[], dict[str, Any]]) -> None:
        """Passes answers to the drivers, and what they have written to splitbrain."""
        for connection in [
            one for one in self._connections.values() if one.unsent or one.is_closed
        ]:
            self._write(connection)
        while self.budget > 0 and (ready := dict(self._poll.poll(0))):
            for connection in [
                one for one in self._connections.values() if one.peer.fileno() in ready
            ]:
                self._read(connection, describe_sender)
            if self._socket.fileno() in ready:
                self.accept(self._socket.accept()[0])

    def accept(self, peer: socket.socket) -> int:
        """Adds a connection, and returns its number."""
        connection = _Connection(next(self._numbers), peer)
        peer.setblocking(False)
        self._connections[connection.number] = connection
        self._poll.register(peer, select.POLLIN)
        return connection.number

    def send(self, effect: dict[str, Any]) -> None:
        self._effects.add(effect)

    def _write(self, connection: _Connection) -> None:
        try:
            del connection.unsent[: connection.peer.send(connection.unsent)]
        except BlockingIOError:
            return
        except OSError:
            connection.unsent.clear()
        if connection.is_closed and not connection.unsent:
            self._close(connection)

    def _read(self, connection: _Connection, describe_sender: Callable[[], dict[str, Any]]) -> None:
        try:
            data = connection.peer.recv(max(self.budget, len(_TERMINATE)))
        except OSError:
            data = b""
        if data in (b"", _TERMINATE):
            self._close(connection)
            return
        self.budget -= len(data)
        if connection.is_cancel is None:
            connection.is_cancel = data.startswith(CANCEL_REQUEST)
        effect = {"do": "database_send", "connection": connection.number, "data": data.hex()}
        self.send({**effect, **describe_sender()})

    def _close(self, connection: _Connection) -> None:
        self._poll.unregister(connection.peer)
        connection.peer.close()
        del self._connections[connection.number]
        self.send({"do": "database_close", "connection": connection.number})


def _make_psycopg2_wait(module: ModuleType) -> None:
    states = module.extensions

    def wait(connection: Any) -> None:
        while (state := connection.poll()) != states.POLL_OK:
            waited = [connection.fileno()]
            select.select(*((waited, []) if state == states.POLL_READ else ([], waited)), [])

    states.set_wait_callback(wait)
    for name in ("copy_expert", "copy_from", "copy_to"):
        _refuse_blocking(states.cursor, name, "COPY")
    _refuse_blocking(states.connection, "lobject", "large objects")


def _refuse_blocking(kind: type, name: str, feature: str) -> None:
    """With a wait callback, psycopg2 raises an error that looks like the application's own."""
    method = getattr(kind, name)

    def call(*arguments: Any, **options: Any) -> Any:
        if Models.since_4:
            guards.refuse(
                f"psycopg2 cannot use {feature} in a simulation: use psycopg 3 or asyncpg"
            )
        return method(*arguments, **options)

    patching.set_attribute(kind, name, call)


def install() -> None:
    for name in ("PGHOSTADDR", "PGSERVICE"):
        os.environ.pop(name, None)
    os.environ.update(PGHOST=HOST, PGPORT=str(PORT), PSYCOPG_WAIT_FUNC="wait_select")
    isolation.on_import("psycopg2", _make_psycopg2_wait)
