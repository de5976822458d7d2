"""Makes a test's `FakeRedis` a client of the simulated Redis, since it stands in for a server.

In a scenario, each instance has its own, which gets a warning.
"""

from __future__ import annotations

from types import ModuleType
from typing import Any

from ...app.state import PROCESS
from .. import local_stores
from . import FAKEREDIS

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
    FAKEREDIS.replace(fake, "__init__", FAKEREDIS.guard(initialize_with_address))


def _share_all(module: ModuleType) -> None:
    for name in ("FakeRedisConnection", "FakeAsyncRedisConnection", "FakeConnection"):
        if isinstance(fake := getattr(module, name, None), type):
            _share(fake, next(one for one in fake.__mro__ if one.__module__.startswith("redis.")))


def _warn_of_use(module: ModuleType) -> None:
    local_stores.watch(FAKEREDIS, "FakeRedis", module.FakeSocket, ["sendall"])


def describe() -> None:
    PROCESS.libraries.carriers.add("fakeredis")


def install() -> None:
    FAKEREDIS.on_import("fakeredis._socket", _warn_of_use)


def install_for_test() -> None:
    FAKEREDIS.on_import("fakeredis", _share_all)
