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
from collections.abc import Callable, Iterable, Mapping
from types import FrameType
from typing import NoReturn, Protocol

from .. import clocks, debugger, entropy, isolation, runtime, wire
from ..isolation import Sandbox
from . import (
    addresses,
    containment,
    database,
    failures,
    files,
    forks,
    messages,
    processes,
    setup_cache,
    threads,
    unmocked,
)
from .handlers import REGISTRY
from .instance import Instance
from .messages import Application, Boot, CheckCache, Fail, Greeting, Hello, Inspect, UseCache
from .redis import links
from .scheduler import SCHEDULER
from .state import PROCESS, REAL

#: The wall clock during the import, in nanoseconds. Each run starts at this time.
IMPORT_TIME = 1_767_225_600 * 10**9
#: Removes the folder of the sockets once this process and its forks have ended, however they do.
_REMOVER = 'trap "" HUP INT TERM; cat >/dev/null; rm -rf -- "$1"'
#: The file, beside an instance's socket, with the warnings to give when the instance ends.
_WARNINGS = "warnings"


class Workspace:
    """This process's private folder, and what its forks start from."""

    def __init__(self) -> None:
        self.folder = tempfile.mkdtemp(prefix="splitbrain-")
        self.remover = _start_remover(self.folder)
        self.store = files.Store(self.folder)
        self.instance_type = Instance
        #: Each starts a thread that was still running at the end of the import.
        self.restarts: list[Callable[[], None]] = []
        self.has_forked = False


def prepare() -> None:
    """Takes over the process. It must come before the application's import."""
    for name in filter(sys.modules.__contains__, PROCESS.libraries.drivers):
        raise ImportError(f"import splitbrain.app before {name}, and before your application")
    PROCESS.workspace = Workspace()
    setup_cache.install(PROCESS.workspace.folder)
    signal.signal(signal.SIGTERM, _report_hang)
    isolation.install_for_one_node()
    Sandbox.current.now = IMPORT_TIME
    for module in (containment, processes, database, threads, clocks, entropy, debugger, addresses):
        module.install()
    unmocked.install()
    SCHEDULER.begin_import()


def _report_hang(number: int, frame: FrameType | None) -> None:
    is_importing = Sandbox.current is Sandbox.outside and not PROCESS.workspace.has_forked
    if SCHEDULER.current is not None or is_importing:
        runtime._report_hang(number, SCHEDULER.running_frame() or frame, skipped=0)


class _Closeable(Protocol):
    def close(self) -> None: ...


class _Fork:
    """The process of one boot."""

    def __init__(self, boot: Boot, folder: str, inherited: list[_Closeable]) -> None:
        PROCESS.workspace.has_forked = True
        with contextlib.suppress(FileNotFoundError):
            os.unlink(os.path.join(folder, os.path.basename(database.SOCKET)))
        os.makedirs(folder, exist_ok=True)
        self.run = boot.run
        self._warnings = os.path.join(folder, _WARNINGS)
        run_files = PROCESS.workspace.store.run(self.run)

        ours, theirs = socket.socketpair()
        self._pid: int | None = forks.fork()
        if self._pid == 0:
            for other in (ours, *inherited):
                other.close()
            _run_instance(boot, folder, run_files, theirs)
        theirs.close()
        self._lines = ours.makefile("rwb")
        ours.close()

    def exchange(self, event: Mapping[str, object]) -> str:
        """Passes an event on as it has arrived, and returns the reply."""
        with contextlib.suppress(OSError):
            self._lines.write(wire.encode(event).encode() + b"\n")
            self._lines.flush()
            if reply := self._lines.readline():
                return reply.decode().rstrip("\n")
        failure = Fail(f"the application's process has ended with the status {self.kill()}")
        return wire.encode([failure.to_json()])

    def close(self) -> None:
        with contextlib.suppress(OSError):
            self._lines.close()

    def kill(self) -> int | None:
        pid, self._pid = self._pid, None
        if pid is None:
            return None
        REAL.kill(pid, signal.SIGKILL)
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
    boot: Boot, folder: str, run_files: files.Run, channel: socket.socket
) -> NoReturn:
    try:
        gc.disable()
        instance = PROCESS.workspace.instance_type(boot, folder)
        printed = runtime.Printed()
        run_files.enter(boot.seed)
        for restart in PROCESS.workspace.restarts:
            restart()
        for stream in (sys.stdout, sys.stderr):
            vars(stream)["write"] = printed.write  # A log handler may hold the stream.
        warnings: list[str] = []
        for line in channel.makefile("rb"):
            reply = instance.answer(messages.read_event(wire.decode(line.decode())))
            if warnings != instance.watcher.warnings():
                warnings = instance.watcher.warnings()
                _leave_warnings(warnings)
            channel.sendall(reply.encode(errors="replace") + b"\n")
    except BaseException:
        os.write(2, traceback.format_exc().encode(errors="replace"))
    os._exit(0)


def _greet(hello: Hello) -> Greeting:
    """Ends the import."""
    if error := wire.check_hello("System", hello.protocol, hello.features):
        return Greeting(error=error)
    for warm_up in REGISTRY.before_forks:
        warm_up()
    has_redis = links.prepare()
    PROCESS.workspace.restarts = [thread.abandon() for thread in forks.other_threads()]
    SCHEDULER.importer = None
    if Sandbox.current.refusal is not None:
        failure = failures.of_refusal(Sandbox.current.refusal)
        return Greeting(error=f"{failure.message}\n{failure.traceback}")

    sys.stdout.flush()
    # The forks then share these objects' memory, and their collections skip them.
    gc.collect()
    gc.freeze()

    application = _additions(has_redis)
    application["setup"], application["jobs"] = REGISTRY.setup is not None, sorted(REGISTRY.jobs)
    if (key := setup_cache.end_import()) is not None:
        application["setup_key"] = key
    handlers = sorted(REGISTRY.handlers)
    return Greeting(version=wire.VERSION, handlers=handlers, application=application)


def _additions(has_redis: bool) -> Application:
    """Returns the members that only some applications have."""
    additions = Application()
    if REGISTRY.fixtures is not None:
        additions["fixtures"] = True
    if has_redis:
        additions["redis"] = True
    if REGISTRY.setups:
        additions["setups"] = sorted(REGISTRY.setups)
    if REGISTRY.startups:
        additions["startups"] = REGISTRY.startups
    return additions


def _start_remover(folder: str) -> subprocess.Popen[bytes]:
    command, nothing = ["/bin/sh", "-c", _REMOVER, "remover", folder], subprocess.DEVNULL
    return subprocess.Popen(
        command, stdin=subprocess.PIPE, stdout=nothing, stderr=nothing, start_new_session=True
    )


def take_over_files() -> files.Store:
    """Lets a fork of the set-up serve the runs. The files still end with this server."""
    assert PROCESS.workspace.remover.stdin is not None
    PROCESS.workspace.remover.stdin.close()
    PROCESS.workspace.store.start_from_current()
    return PROCESS.workspace.store


def serve(
    connection: wire.Wire,
    events: Iterable[Mapping[str, object]] | None = None,
    instance_type: type[Instance] = Instance,
) -> NoReturn:
    """Answers `events`, by default all those of the connection."""
    workspace = PROCESS.workspace
    workspace.instance_type = instance_type
    instances: dict[int, _Fork] = {}
    for data in events or connection:
        match event := messages.read_event(data):
            case Hello():
                reply = wire.encode(_greet(event))
            case CheckCache():
                reply = wire.encode([UseCache().to_json()] if setup_cache.is_current(event) else [])
            case Inspect():
                reply = "{}"
            case Boot():
                if event.node in instances:
                    instances.pop(event.node).kill()
                workspace.store.keep_only([event.run, *(one.run for one in instances.values())])
                folder = f"{workspace.folder}/{event.node}"
                instances[event.node] = _Fork(event, folder, [connection, *instances.values()])
                reply = instances[event.node].exchange(data)
            case _:
                reply = instances[event.node].exchange(data)
        connection.send(reply)

    for fork in instances.values():
        fork.kill()
    workspace.store.keep_only([])
    workspace.remover.communicate()
    # The application's threads have never started here, so its exit handlers would wait for ever.
    os._exit(0)
