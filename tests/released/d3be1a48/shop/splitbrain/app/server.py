"""Imports the application once, and forks it for each boot of an instance.

    splitbrain ── lines ──▶ this process ── lines ──▶ the fork of each instance

A boot kills the fork that had its number, so a crash leaves nothing to clear.
"""

from __future__ import annotations

import contextlib
import gc
import os
import signal
import socket
import subprocess
import sys
import tempfile
import traceback
from collections.abc import Callable, Iterable
from types import FrameType
from typing import Any, NoReturn

from .. import clocks, debugger, entropy, isolation, runtime, wire
from ..isolation import Sandbox
from . import (
    addresses,
    cancellation,
    containment,
    database,
    files,
    forks,
    local_stores,
    processes,
    setup_cache,
    threads,
)
from .handlers import REGISTRY
from .instance import Instance
from .redis import clients as redis_clients
from .scheduler import SCHEDULER

#: The wall clock during the import, in nanoseconds. Each run starts at this time.
IMPORT_TIME = 1_767_225_600 * 10**9
#: Removes the folder of the sockets once this process and its forks have ended, however they do.
_REMOVER = 'trap "" HUP INT TERM; cat >/dev/null; rm -rf -- "$1"'


#: The file, beside an instance's socket, with the warnings to give when the instance ends.
_WARNINGS = "warnings"


class _Workspace:
    """This process's private folder."""

    folder: str
    remover: subprocess.Popen[bytes]
    store: files.Store
    instance_type = Instance
    #: Each starts a thread that was still running at the end of the import.
    restarts: list[Callable[[], None]]


def prepare() -> None:
    """Takes over the process. It must come before the application's import."""
    for name in filter(sys.modules.__contains__, database.DRIVERS):
        raise ImportError(f"import splitbrain.app before {name}, and before your application")
    _Workspace.folder = tempfile.mkdtemp(prefix="splitbrain-")
    _Workspace.remover = _start_remover(_Workspace.folder)
    _Workspace.store = files.Store(_Workspace.folder)
    setup_cache.install(_Workspace.folder)
    signal.signal(signal.SIGTERM, _report_hang)
    isolation.install_for_one_node()
    Sandbox.current.now = IMPORT_TIME
    for module in (containment, processes, database, threads, clocks, entropy, debugger):
        module.install()
    for module in (cancellation, addresses, redis_clients, local_stores):
        module.install()
    SCHEDULER.begin_import()


def _report_hang(number: int, frame: FrameType | None) -> None:
    if SCHEDULER.current is not None or (Sandbox.current is Sandbox.outside and not _Fork.exists):
        runtime._report_hang(number, SCHEDULER.running_frame() or frame, skipped=0)


class _Fork:
    """The process of one boot."""

    exists = False

    def __init__(self, boot: dict[str, Any], folder: str, inherited: list[Any]) -> None:
        _Fork.exists = True
        with contextlib.suppress(FileNotFoundError):
            os.unlink(os.path.join(folder, os.path.basename(database.SOCKET)))
        os.makedirs(folder, exist_ok=True)
        self.run: int | None = boot.get("run")
        self._warnings = os.path.join(folder, _WARNINGS)
        run_files = _Workspace.store.run(self.run)
        ours, theirs = socket.socketpair()
        self._pid: int | None = os.fork()
        if self._pid == 0:
            for other in (ours, *inherited):
                other.close()
            _run_instance(boot, folder, run_files, theirs)
        theirs.close()
        self._lines = ours.makefile("rwb")
        ours.close()

    def exchange(self, event: dict[str, Any]) -> str:
        with contextlib.suppress(OSError):
            self._lines.write(wire.encode(event).encode() + b"\n")
            self._lines.flush()
            if reply := self._lines.readline():
                return reply.decode().rstrip("\n")
        message = f"the application's process has ended with the status {self.kill()}"
        return wire.encode([{"do": "fail", "message": message}])

    def close(self) -> None:
        with contextlib.suppress(OSError):
            self._lines.close()

    def kill(self) -> int | None:
        pid, self._pid = self._pid, None
        if pid is None:
            return None
        processes.Real.kill(pid, signal.SIGKILL)
        self.close()
        status = os.waitstatus_to_exitcode(os.waitpid(pid, 0)[1])
        with contextlib.suppress(FileNotFoundError), open(self._warnings) as lines:
            os.unlink(self._warnings)
            for line in lines:
                wire.warn(line.rstrip("\n"))
        return status


def _leave_warnings(warnings: list[str]) -> None:
    """A fork is killed without notice, so the fork server gives its last warnings."""
    with open(f"{database.HOST}/{_WARNINGS}", "w") as file:
        file.writelines(f"{one}\n" for one in warnings)


def _run_instance(
    boot: dict[str, Any], folder: str, run_files: files.Run, channel: socket.socket
) -> NoReturn:
    try:
        gc.disable()
        instance = _Workspace.instance_type(boot, folder, _Workspace.store.publish)
        printed = runtime.Printed()
        run_files.enter(boot["seed"])
        for restart in _Workspace.restarts:
            restart()
        for stream in (sys.stdout, sys.stderr):
            vars(stream)["write"] = printed.write  # A log handler may hold the stream.
        warnings: list[str] = []
        for line in channel.makefile("rb"):
            reply = instance.answer(wire.decode(line.decode()))
            if warnings != instance.watcher.warnings():
                warnings = instance.watcher.warnings()
                _leave_warnings(warnings)
            channel.sendall(reply.encode(errors="replace") + b"\n")
    except BaseException:
        os.write(2, traceback.format_exc().encode(errors="replace"))
    os._exit(0)


def _hello(protocol: str) -> dict[str, Any]:
    if protocol != "System":
        return {"error": f"it is written for System, not for {protocol}"}
    for warm_up in REGISTRY.before_forks:
        warm_up()
    has_redis = redis_clients.prepare()
    _Workspace.restarts = [thread.abandon() for thread in forks.other_threads()]
    SCHEDULER.importer = None
    if Sandbox.current.refusal is not None:
        failure = runtime._refusal_failure(Sandbox.current.refusal)
        return {"error": f"{failure['message']}\n{failure['traceback']}"}
    sys.stdout.flush()
    # The forks then share these objects' memory, and their collections skip them.
    gc.collect()
    gc.freeze()
    application = {"setup": REGISTRY.setup is not None, "jobs": sorted(REGISTRY.jobs)}
    additions = {
        "fixtures": REGISTRY.fixtures is not None,
        "redis": has_redis,
        "setups": sorted(REGISTRY.setups),
        "startups": REGISTRY.startups,
    }
    for feature in filter(additions.get, additions):
        if feature not in wire.FEATURES:
            return {"error": f"it has {feature}, which this splitbrain lacks: update splitbrain"}
        application[feature] = additions[feature]
    return {
        "version": wire.VERSION,
        "handlers": sorted(REGISTRY.handlers),
        "application": application | setup_cache.end_import(),
    }


def _start_remover(folder: str) -> subprocess.Popen[bytes]:
    command, nothing = ["/bin/sh", "-c", _REMOVER, "remover", folder], subprocess.DEVNULL
    return subprocess.Popen(
        command, stdin=subprocess.PIPE, stdout=nothing, stderr=nothing, start_new_session=True
    )


def take_over_files() -> files.Store:
    """Lets a fork of the set-up serve the runs. The files still end with this server."""
    assert _Workspace.remover.stdin is not None
    _Workspace.remover.stdin.close()
    _Workspace.store.start_from_current()
    return _Workspace.store


def serve(
    connection: wire.Wire,
    events: Iterable[dict[str, Any]] | None = None,
    instance_type: type[Instance] = Instance,
) -> NoReturn:
    """Answers `events`, by default all those of the connection."""
    _Workspace.instance_type = instance_type
    folder, instances = _Workspace.folder, dict[int, _Fork]()
    for event in events or connection:
        kind, number = event["on"], event.get("node", 0)
        if kind == "check_cache":
            connection.send(wire.encode(setup_cache.check(event)))
            continue
        if kind == "hello":
            wire.FEATURES.update(event.get("features", ()))
            connection.send(wire.encode(_hello(event["protocol"])))
            continue
        if kind == "boot":
            if number in instances:
                instances.pop(number).kill()
            _Workspace.store.keep_only([event.get("run"), *(one.run for one in instances.values())])
            instances[number] = _Fork(
                event, f"{folder}/{number}", [connection, *instances.values()]
            )
        connection.send("{}" if kind == "inspect" else instances[number].exchange(event))
    for fork in instances.values():
        fork.kill()
    _Workspace.store.keep_only([])
    _Workspace.remover.communicate()
    # The application's threads have never started here, so its exit handlers would wait for ever.
    os._exit(0)
