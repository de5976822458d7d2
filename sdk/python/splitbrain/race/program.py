"""The first process of the program. Its set-up is the test, and afterwards it is a relay."""

from __future__ import annotations

import contextlib
import ctypes
import itertools
import os
from collections.abc import Iterator
from typing import Any, NoReturn

from .. import wire
from ..app import containment, files, server
from ..app.handlers import REGISTRY
from . import caches, drivers, effects, plugin, relay, runner, tasks
from .host import Host

_PR_SET_CHILD_SUBREAPER = 36


def serve(connection: wire.Wire) -> NoReturn:
    containment.Policy.advice = "mock that client in a fixture, or replace it in the test settings"
    containment.Policy.own_sockets.add(relay.ADDRESS)
    for module in (drivers, effects, caches, tasks):
        module.install()
    REGISTRY.setup = runner.migrate if plugin.TEST["migrates_first"] else None
    REGISTRY.fixtures = runner.run_test
    REGISTRY.handlers["*"] = lambda _context: None

    # The frozen test outlives its parent. This process adopts it, so that its time is accounted.
    ctypes.CDLL(None).prctl(_PR_SET_CHILD_SUBREAPER, 1, 0, 0, 0)
    server.serve(connection, _events_of_setup(connection), Host)


def _events_of_setup(connection: wire.Wire) -> Iterator[dict[str, Any]]:
    """Yields the events up to the first run, and relays all others."""
    events = iter(connection)
    for event in events:
        if event["on"] == "boot" and event["run"] != files.SETUP_RUN:
            relay.serve(connection, itertools.chain([event], events))
            break
        yield event

    with contextlib.suppress(OSError, ValueError):
        os.waitpid(int(relay.Channel().exchange({"on": "exit"})), 0)
