"""The first process of the program. Its set-up is the test, and it takes no part in any run."""

from __future__ import annotations

import contextlib
import ctypes
import os
from collections.abc import Iterator
from typing import Any, NoReturn

from .. import wire
from ..app import commands, containment, local_stores, server
from ..app.handlers import REGISTRY
from . import caches, drivers, effects, fake_redis, plugin, relay, runner, tasks
from .host import Host

_PR_SET_CHILD_SUBREAPER = 36


def serve(connection: wire.Wire) -> NoReturn:
    containment.Policy.advice = "mock that client in a fixture, or replace it in the test settings"
    containment.Policy.own_sockets.add(relay.ADDRESS)
    local_stores.Shared.names = ("LocMemCache",)
    commands.Policy.allowing = "list it under `splitbrain_commands` in pytest's configuration"
    for command in plugin.TEST["commands"]:
        commands.declare(command, None, 0)
    for module in (drivers, effects, caches, fake_redis, tasks):
        module.install()
    REGISTRY.setup = runner.migrate if plugin.TEST["migrates_first"] else None
    REGISTRY.fixtures = runner.run_test
    REGISTRY.handlers["*"] = lambda _context: None

    # The frozen test outlives its parent. This process adopts it, so that its time is accounted.
    ctypes.CDLL(None).prctl(_PR_SET_CHILD_SUBREAPER, 1, 0, 0, 0)
    server.serve(connection, _events(connection), Host)


def _events(connection: wire.Wire) -> Iterator[dict[str, Any]]:
    """Yields the events of the set-up, and ends the frozen test when the command ends."""
    yield from connection
    with contextlib.suppress(OSError, ValueError):
        os.waitpid(int(relay.Channel().exchange({"on": "exit"})), 0)
