"""The socket that the application's drivers connect to. Its bytes travel as simulated messages.

Their adapters make the drivers wait through `select`, so that the scheduler sees it.
"""

from __future__ import annotations

import itertools
import os
import select
import socket
import struct
from collections.abc import Callable
from typing import NamedTuple

from ..wire import Effects
from .messages import DatabaseAnswer, DatabaseClose, DatabaseSend
from .state import PROCESS

#: A descriptor that each instance points at a folder of its own. So the settings, which are read
#: before the fork, lead to the instance's socket.
FOLDER = os.open(os.devnull, os.O_RDONLY)
HOST, PORT, NAME = f"/proc/self/fd/{FOLDER}", 5432, "simulation"
SOCKET = f"{HOST}/.s.PGSQL.{PORT}"

#: The most bytes that one reply to splitbrain carries. The rest follows the next event.
BYTES_PER_EVENT_MAX = 300_000
#: The length and the code with which a cancel request starts.
_CANCEL_REQUEST = struct.pack("!II", 16, 80877102)
_TERMINATE = b"X\0\0\0\4"
_real_poll = select.poll


class Sender(NamedTuple):
    """The execution and the line that have written some bytes."""

    task: int | None
    place: str | None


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

    def deliver(self, answer: DatabaseAnswer) -> None:
        """Takes an answer of the database."""
        connection = self._connections.get(answer.connection)
        if connection is not None:
            connection.unsent += bytes.fromhex(answer.data)
            connection.is_closed = answer.closed
            if connection.is_closed and not connection.is_cancel:
                PROCESS.losses += 1

    def transfer(self, describe_sender: Callable[[], Sender]) -> None:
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

    def send(self, effect: DatabaseSend | DatabaseClose) -> None:
        self._effects.add(effect.to_json())

    def _write(self, connection: _Connection) -> None:
        try:
            del connection.unsent[: connection.peer.send(connection.unsent)]
        except BlockingIOError:
            return
        except OSError:
            connection.unsent.clear()
        if connection.is_closed and not connection.unsent:
            self._close(connection)

    def _read(self, connection: _Connection, describe_sender: Callable[[], Sender]) -> None:
        try:
            data = connection.peer.recv(max(self.budget, len(_TERMINATE)))
        except OSError:
            data = b""
        if data in (b"", _TERMINATE):
            self._close(connection)
            return
        self.budget -= len(data)
        if connection.is_cancel is None:
            connection.is_cancel = data.startswith(_CANCEL_REQUEST)
        sender = describe_sender()
        self.send(DatabaseSend(connection.number, data.hex(), sender.task, sender.place))

    def _close(self, connection: _Connection) -> None:
        self._poll.unregister(connection.peer)
        connection.peer.close()
        del self._connections[connection.number]
        self.send(DatabaseClose(connection.number))


def cancel(backend_pid: int) -> None:
    """Sends a cancel request, and waits until the server closes its connection. It replaces the
    calls of libpq that do so in C, where the scheduler cannot run."""
    secret = 0  # The simulated server gives every session this one.
    with socket.socket(socket.AF_UNIX) as connection:
        connection.connect(SOCKET)
        connection.sendall(_CANCEL_REQUEST + struct.pack("!ii", backend_pid, secret))
        select.select([connection], [], [])


def install() -> None:
    for name in ("PGHOSTADDR", "PGSERVICE"):
        os.environ.pop(name, None)
    os.environ.update(PGHOST=HOST, PGPORT=str(PORT))
