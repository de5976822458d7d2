"""Keeps the test's process as it is at the call of `race`, and forks it for each boot.

    the set-up ──fork──▶ frozen: accepts the relays' connections ──fork──▶ one instance

Only the calling thread survives a fork. So the test's thread does the forking, and each instance
starts a new thread for its scheduler.
"""

from __future__ import annotations

import contextlib
import ctypes
import gc
import os
import shutil
import socket
import traceback
from typing import Any, BinaryIO

from .. import debugger, wire
from ..app import files, processes, server
from ..app.handlers import context
from ..app.scheduler import SCHEDULER, Real
from ..isolation import Sandbox
from . import plugin, relay, resources
from .host import Host, halt

#: A run, by the process of its relay and its number there.
_RunId = tuple[int, int]


def freeze(snapshot: resources.Snapshot) -> None:
    """Ends the set-up. It returns only in the forks, once each has booted."""
    sessions = Host.own.listener.by_descriptor()
    sockets = resources.sockets()
    door = socket.socket(socket.AF_UNIX)
    door.bind(relay.ADDRESS)
    door.listen(socket.SOMAXCONN)

    sandbox = Sandbox.current
    Sandbox.current = Sandbox.outside
    # The intermediate process ends at once, so that the first one adopts the frozen one.
    if (intermediate := os.fork()) != 0:
        os.waitpid(intermediate, 0)
        door.close()
        Sandbox.current = sandbox
        Host.own.add(context()._effect("end", {}, reason=None))
        halt()
    if os.fork() != 0:
        os._exit(0)

    try:
        # The fork has freed the variables of the other threads, and with them their connections.
        remaining = dict(resources.sockets().items() & sockets.items())
        old_files = os.path.realpath(files.TEMPORARY)
        boot, run_files, lines = _Frozen(door).fork_on_request()

        # Splitbrain times and ends a program by its process group.
        ctypes.CDLL(None).setpgid(0, boot["group"])
        Host.own.boot(boot, boot["folder"])
        for descriptor in filter(remaining.__contains__, sessions):
            Host.own.listener.adopt(descriptor, sessions[descriptor])
        run_files.enter(boot["seed"])
        resources.reopen_files((old_files, files.TEMPORARY))
        snapshot.restore()
    except BaseException:
        plugin.stop("error", f"the test's process cannot be forked\n\n{traceback.format_exc()}")
        os._exit(1)
    SCHEDULER.hand_over(lambda: Real.start_thread(_answer_all, (boot, lines, sandbox.uptime)))


class _Frozen:
    def __init__(self, door: socket.socket) -> None:
        self._door = door
        self._store = server.take_over_files()
        self._live_runs: dict[int, list[_RunId]] = {}
        self._started: set[_RunId] = set()
        #: The one run that stops at `breakpoint()`.
        self._debugged: _RunId | None = None
        self._forks: dict[int, str] = {}
        self._count = 0

    def fork_on_request(self) -> tuple[dict[str, Any], files.Run, Any]:
        gc.freeze()
        while True:
            with self._door.accept()[0] as channel:
                lines = channel.makefile("rwb")
            if not (line := lines.readline()):
                continue
            boot = wire.decode(line.decode())
            self._reap()
            if boot["on"] == "exit":
                self._store.keep_only([])
                self._reap()
                lines.write(b"%d\n" % processes.Real.getpid())
                lines.flush()
                os._exit(0)

            run = (boot["relay"], boot["run"])
            run_files = self._prepare(run, boot)
            if (pid := os.fork()) == 0:
                self._door.close()
                debugger.Breakpoints.are_active = run == self._debugged
                return boot, run_files, lines
            self._forks[pid] = boot["folder"]
            lines.close()

    def _prepare(self, run: _RunId, boot: dict[str, Any]) -> files.Run:
        if run not in self._started:
            self._started.add(run)
            plugin.write("runs.json", str(len(self._started)))
        if self._debugged is None and boot.get("schedule") == "concurrent":
            self._debugged = run

        self._count += 1
        boot["folder"] = f"{self._store.folder}/fork-{self._count}"
        os.mkdir(boot["folder"])

        self._live_runs[boot["relay"]] = [(boot["relay"], one) for one in boot["live_runs"]]
        self._store.keep_only(one for runs in self._live_runs.values() for one in runs)
        return self._store.run(run)

    def _reap(self) -> None:
        while self._forks and (pid := os.waitpid(-1, os.WNOHANG)[0]):
            shutil.rmtree(self._forks.pop(pid), ignore_errors=True)


def _answer_all(boot: dict[str, Any], lines: BinaryIO, uptime: int) -> None:
    event = boot
    try:
        with contextlib.suppress(ConnectionError):
            while True:
                # The monotonic clock continues from the fixtures.
                event["uptime"] += uptime
                lines.write(Host.own.answer(event).encode(errors="replace") + b"\n")
                lines.flush()
                if not (line := lines.readline()):
                    break
                event = wire.decode(line.decode())
        for warning in Host.own.watcher.warnings():
            wire.warn(warning)
    except BaseException:
        plugin.stop("error", traceback.format_exc())
    os._exit(0)
