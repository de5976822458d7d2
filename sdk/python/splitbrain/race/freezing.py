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
from typing import IO, NamedTuple

from .. import debugger, wire
from ..app import files, forks, messages, processes, server
from ..app.handlers import current_execution
from ..app.messages import Boot, Event
from ..app.scheduler import SCHEDULER
from ..app.state import REAL
from ..isolation import Sandbox
from . import real_files, relay, resources
from .host import halt
from .state import TEST


class _RunId(NamedTuple):
    #: The process of its relay, and its number there.
    relay: int
    number: int | None


class _Birth(NamedTuple):
    """What a new fork starts with."""

    boot: Boot
    #: The process group of its relay.
    group: int
    #: The folder of its socket.
    folder: str
    run_files: files.Run
    lines: IO[bytes]


def freeze(snapshot: resources.Snapshot) -> None:
    """Ends the set-up. It returns only in the forks, once each has booted."""
    sessions = TEST.host.listener.by_descriptor()
    sockets = resources.sockets()
    door = socket.socket(socket.AF_UNIX)
    door.bind(relay.address())
    door.listen(socket.SOMAXCONN)

    sandbox = Sandbox.current
    Sandbox.current = Sandbox.outside
    # The intermediate process ends at once, so that the first one adopts the frozen one.
    if (intermediate := forks.fork()) != 0:
        os.waitpid(intermediate, 0)
        door.close()
        Sandbox.current = sandbox
        current_execution().end({}, None)
        halt()
    if forks.fork() != 0:
        os._exit(0)

    try:
        # The fork has freed the variables of the other threads, and with them their connections.
        remaining = dict(resources.sockets().items() & sockets.items())
        old_files = os.path.realpath(files.TEMPORARY)
        boot, group, folder, run_files, lines = _Frozen(door).fork_on_request()

        ctypes.CDLL(None).setpgid(0, group)
        TEST.host.boot(boot, folder)
        for descriptor in filter(remaining.__contains__, sessions):
            TEST.host.listener.adopt(descriptor, sessions[descriptor])
        run_files.enter(boot.seed)
        real_files.watch(run_files)
        processes.announce(boot)
        resources.reopen_files((old_files, files.TEMPORARY))
        snapshot.restore()
    except BaseException:
        TEST.folder.stop(
            "error", f"the test's process cannot be forked\n\n{traceback.format_exc()}"
        )
        os._exit(1)
    SCHEDULER.hand_over(lambda: REAL.start_thread(_answer_all, (boot, lines, sandbox.uptime)))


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

    def fork_on_request(self) -> _Birth:
        gc.freeze()
        while True:
            with self._door.accept()[0] as channel:
                lines: IO[bytes] = channel.makefile("rwb")  # type: ignore[assignment]
            if not (line := lines.readline()):
                continue
            data = wire.decode(line.decode())
            self._reap()
            if data == relay.EXIT:
                self._exit(lines)

            boot = messages.read_event(data)
            assert isinstance(boot, Boot), "a relay connects only for a boot"
            sender: relay.Sender = data["relay"]
            run = _RunId(sender["pid"], boot.run)
            self._note_start(run, boot)
            folder, run_files = self._new_folder(), self._files_of(run, sender)
            if (pid := forks.fork()) == 0:
                self._door.close()
                debugger.Breakpoints.are_active = run == self._debugged
                return _Birth(boot, sender["group"], folder, run_files, lines)
            self._forks[pid] = folder
            lines.close()

    def _exit(self, lines: IO[bytes]) -> None:
        self._store.keep_only([])
        self._reap()
        lines.write(b"%d\n" % REAL.getpid())
        lines.flush()
        os._exit(0)

    def _note_start(self, run: _RunId, boot: Boot) -> None:
        if run not in self._started:
            self._started.add(run)
            TEST.folder.note_runs(len(self._started))
        if self._debugged is None and boot.schedule == "concurrent":
            self._debugged = run

    def _new_folder(self) -> str:
        self._count += 1
        folder = f"{self._store.folder}/fork-{self._count}"
        os.mkdir(folder)
        return folder

    def _files_of(self, run: _RunId, sender: relay.Sender) -> files.Run:
        """Also removes the files of the relay's runs that have ended."""
        self._live_runs[run.relay] = [_RunId(run.relay, one) for one in sender["live_runs"]]
        self._store.keep_only(one for runs in self._live_runs.values() for one in runs)
        return self._store.run(run)

    def _reap(self) -> None:
        while self._forks and (pid := os.waitpid(-1, os.WNOHANG)[0]):
            shutil.rmtree(self._forks.pop(pid), ignore_errors=True)


def _answer_all(boot: Boot, lines: IO[bytes], uptime: int) -> None:
    event: Event = boot
    try:
        with contextlib.suppress(ConnectionError):
            while True:
                # The monotonic clock continues from the fixtures.
                event.uptime += uptime
                lines.write(TEST.host.answer(event).encode(errors="replace") + b"\n")
                lines.flush()
                if not (line := lines.readline()):
                    break
                event = messages.read_event(wire.decode(line.decode()))
        for warning in TEST.host.watcher.warnings():
            wire.warn(warning)
    except BaseException:
        TEST.folder.stop("error", traceback.format_exc())
    os._exit(0)
