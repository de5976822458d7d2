"""Gives each connection of redis-py a simulated socket, whatever its address.

Its pools, parsers, timeouts and retries stay its own.
"""

from __future__ import annotations

import asyncio
import contextlib
import errno
import os
import sys
from collections.abc import Iterable
from types import ModuleType
from typing import Any

from ..app import places, polling
from ..app.redis.links import Link
from ..app.scheduler import SCHEDULER, deadline_after, has_passed
from ..app.state import PROCESS
from ..patching import Function
from .base import Adapter

REDIS = Adapter("redis", "8")
_PEER = ("127.0.0.1", 6379)
_LOOPBACK = ("127.0.0.1", "::1", "0.0.0.0")


def _address(connection: Any) -> str:
    if path := getattr(connection, "path", None):
        return str(path)
    return f"{'localhost' if connection.host in _LOOPBACK else connection.host}:{connection.port}"


def _note_sender(link: Link, connection: Any) -> None:
    link.place = places.innermost(places.callers(sys._getframe()))
    link.timeout = connection.socket_timeout


class _Socket:
    """It has no descriptor, so each fork has a copy of its own."""

    def __init__(self, connection: Any) -> None:
        self._received = bytearray()
        self._timeout: float | None = connection.socket_timeout
        self.link = Link(_address(connection), self._received.extend)

    def can_read(self, timeout: float | None) -> bool:
        def is_ready() -> bool:
            return bool(self._received) or self.link.is_closed

        if timeout == 0:
            polling.count(polling.SYSTEM_CALL)
        deadline = deadline_after(timeout)
        while not is_ready() and not has_passed(deadline):
            SCHEDULER.park(deadline, is_ready)
        return is_ready()

    def recv(self, size: int) -> bytes:
        if not self.can_read(self._timeout):
            if self._timeout == 0:
                raise BlockingIOError(errno.EAGAIN, os.strerror(errno.EAGAIN))
            raise TimeoutError("timed out")
        data = bytes(self._received[:size])
        del self._received[:size]
        return data

    def recv_into(self, buffer: bytearray) -> int:
        data = self.recv(len(buffer))
        buffer[: len(data)] = data
        return len(data)

    def sendall(self, data: bytes) -> None:
        if self.link.is_closed:
            raise BrokenPipeError(errno.EPIPE, os.strerror(errno.EPIPE))
        self.link.write(data)

    def settimeout(self, timeout: float | None) -> None:
        self._timeout = timeout

    def gettimeout(self) -> float | None:
        return self._timeout

    def getpeername(self) -> tuple[str, int]:
        return _PEER

    def close(self, *_how: int) -> None:
        self.link.close()

    getsockname = getpeername
    shutdown = close


class _Transport(asyncio.Transport):
    def __init__(self, connection: Any, protocol: asyncio.Protocol) -> None:
        super().__init__({"peername": _PEER, "sockname": _PEER})
        self._loop, self._protocol = asyncio.get_running_loop(), protocol
        self._has_ended = False
        self.link = Link(_address(connection), self._schedule)

    def _schedule(self, data: bytes) -> None:
        with contextlib.suppress(RuntimeError):  # The loop has closed.
            self._loop.call_soon_threadsafe(self._deliver, data)

    def _deliver(self, data: bytes) -> None:
        if self._has_ended:
            return
        if data:
            self._protocol.data_received(data)
        else:
            self._has_ended = True
            self._protocol.connection_lost(None)

    def write(self, data: Any) -> None:
        if not self.link.is_closed:
            self.link.write(data)

    def is_closing(self) -> bool:
        return self.link.is_closed

    def close(self) -> None:
        self.link.close()
        self._schedule(b"")

    abort = close


def describe() -> None:
    PROCESS.libraries.carriers.add("redis")


def install() -> None:
    REDIS.on_import("redis.connection", _redirect)
    REDIS.on_import("redis._parsers.hiredis", _redirect_hiredis)
    REDIS.on_import("redis.asyncio.connection", _redirect_asyncio)


def _redirect(module: ModuleType) -> None:
    PROCESS.libraries.has_redis_client = True
    for kind in (module.Connection, module.SSLConnection, module.UnixDomainSocketConnection):
        REDIS.replace(kind, "_connect", _connect)
    base = getattr(module, "AbstractConnection", module.Connection)
    REDIS.wrap(base, "send_packed_command", _send)


@REDIS.guard
def _connect(connection: object) -> _Socket:
    return _Socket(connection)


def _send(
    send: Function, connection: Any, /, command: Iterable[bytes], *more: object, **options: object
) -> object:
    if isinstance(connection._sock, _Socket):
        _note_sender(connection._sock.link, connection)
        # A pipeline is one message, however the client has cut it up.
        command = [b"".join(command)] if isinstance(command, list) else command
    return send(connection, command, *more, **options)


def _redirect_hiredis(module: ModuleType) -> None:
    # Earlier versions have no such function, and read from the socket instead.
    vars(module)["_socket_can_read"] = _Socket.can_read


def _redirect_asyncio(module: ModuleType) -> None:
    base = getattr(module, "AbstractConnection", module.Connection)
    REDIS.wrap(base, "send_packed_command", _send_with_asyncio)
    for kind in (module.Connection, module.UnixDomainSocketConnection):
        REDIS.replace(kind, "_connect", _connect_with_asyncio)


async def _connect_with_asyncio(connection: Any) -> None:
    reader = asyncio.StreamReader()
    protocol = asyncio.StreamReaderProtocol(reader)
    transport = _Transport(connection, protocol)
    protocol.connection_made(transport)
    writer = asyncio.StreamWriter(transport, protocol, reader, asyncio.get_running_loop())
    connection._reader, connection._writer = reader, writer


def _send_with_asyncio(
    send: Function, connection: Any, /, *arguments: object, **options: object
) -> object:
    # Another task does the writing, so only this call has the sender's frames.
    if isinstance(transport := getattr(connection._writer, "transport", None), _Transport):
        _note_sender(transport.link, connection)
    return send(connection, *arguments, **options)
