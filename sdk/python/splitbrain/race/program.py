"""The first process of the program. Its set-up is the test, and it takes no part in any run."""

from __future__ import annotations

import contextlib
import ctypes
import os
from collections.abc import Iterator, Mapping
from typing import NoReturn

from .. import wire
from ..adapters import installation
from ..app import commands, server
from ..app.handlers import REGISTRY
from ..app.inputs import RECORDER
from ..app.state import PROCESS
from ..launcher import exchange
from . import relay, sqlite
from .host import Host
from .state import TEST

_PR_SET_CHILD_SUBREAPER = 36
#: A base model's `save`, the method that calls it, and the view.
_PROJECT_FILES = 3


def serve(connection: wire.Wire) -> NoReturn:
    path = os.environ[exchange.FOLDER_VARIABLE]
    # Each command has another folder, which must not make cached migrations stale.
    RECORDER.skip(path)
    TEST.folder = exchange.Folder(path)
    TEST.description = TEST.folder.description()

    _set_policy()
    sqlite.install()
    _register_test()

    # The frozen test outlives its parent. This process adopts it, so that its time is accounted.
    ctypes.CDLL(None).prctl(_PR_SET_CHILD_SUBREAPER, 1, 0, 0, 0)
    server.serve(connection, _events(connection), Host)


def _set_policy() -> None:
    policy = PROCESS.policy
    policy.network_advice = "mock that client in a fixture, or replace it in the test settings"
    policy.command_advice = f"list it under {exchange.setting(TEST.description.runner, 'commands')}"
    policy.own_sockets.add(relay.address())
    policy.own_folders.add(TEST.folder.prefix)
    policy.entry_points.add(TEST.description.file)
    policy.project_files = _PROJECT_FILES
    for command in TEST.description.commands:
        commands.declare(command, None, 0)


def _register_test() -> None:
    installation.install_for_test()
    migrate, run_test = installation.runner(TEST.description.runner)
    REGISTRY.setup = migrate if TEST.description.migrates_first else None
    REGISTRY.fixtures = run_test
    REGISTRY.handlers["*"] = lambda _context: None


def _events(connection: wire.Wire) -> Iterator[Mapping[str, object]]:
    """Yields the events of the set-up, and ends the frozen test when the command ends."""
    yield from connection
    with contextlib.suppress(OSError, ValueError):
        os.waitpid(int(relay.Channel().exchange(relay.EXIT)), 0)
