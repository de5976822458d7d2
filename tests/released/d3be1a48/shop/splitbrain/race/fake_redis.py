"""Makes a test's `FakeRedis` a client of the simulated Redis, since it stands in for a server."""

from __future__ import annotations

from types import ModuleType
from typing import Any

from .. import isolation

_servers: list[Any] = []


def _share(fake: Any, real: type) -> None:
    """Gives a class of connections the methods of redis-py back."""
    initialize = fake.__init__

    def initialize_with_address(connection: Any, *arguments: Any, **options: Any) -> None:
        initialize(connection, *arguments, **options)
        if connection._server not in _servers:
            _servers.append(connection._server)
        connection.path = getattr(connection, "server_key", _servers.index(connection._server) + 1)

    for base in fake.__mro__[1 : fake.__mro__.index(real)]:
        for name, method in vars(base).items():
            if callable(method) and hasattr(real, name):
                setattr(fake, name, getattr(real, name))
    fake.__init__ = initialize_with_address


def _share_all(module: ModuleType) -> None:
    for name in ("FakeRedisConnection", "FakeAsyncRedisConnection", "FakeConnection"):
        if isinstance(fake := getattr(module, name, None), type):
            _share(fake, next(one for one in fake.__mro__ if one.__module__.startswith("redis.")))


def install() -> None:
    isolation.on_import("fakeredis", _share_all)
