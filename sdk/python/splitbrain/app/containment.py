"""Keeps the application from reaching anything outside the simulation, from before its import.

The kernel denies every socket but Unix ones, which also holds for C libraries. The paths of Unix
sockets are checked in Python's sockets, and by the adapters of the drivers.
"""

from __future__ import annotations

import os
import socket
import sys
from collections.abc import Mapping
from typing import Any

from .. import guards, patching, sources
from ..isolation import Sandbox
from . import commands, database, places, seccomp
from .state import PROCESS

_PROCESS_EVENTS = {"os.exec", "os.fork", "os.forkpty", "os.posix_spawn", "os.system"}
_LOOKUP_EVENTS = {f"socket.get{name}" for name in ("addrinfo", "hostbyaddr", "hostbyname")}
_ADDRESS_EVENTS = {f"socket.{name}" for name in ("bind", "connect", "sendmsg", "sendto")}
_EVENTS = {
    "socket.__new__",
    "subprocess.Popen",
    *_PROCESS_EVENTS,
    *_LOOKUP_EVENTS,
    *_ADDRESS_EVENTS,
}


def _refuse_address(address: object) -> None:
    library = _calling_library()
    through = f" through {library}" if library else ""
    guards.refuse(
        f"the application tries to reach {address}{through}, which is outside the simulation: "
        + PROCESS.policy.network_advice
    )


def _calling_library() -> str | None:
    """Returns the package that the project's own code has called."""
    library = None
    for frame in places.callers(sys._getframe()):
        if sources.is_project(frame.f_code.co_filename):
            break
        package = frame.f_globals.get("__name__", "").partition(".")[0]
        if package not in ("asyncio", "concurrent", "socket", "splitbrain", "threading"):
            library = package
    return library


def _intended_address() -> str:
    """A socket is refused before it has an address, so only its callers' variables tell."""
    for frame in places.callers(sys._getframe()):
        variables = frame.f_locals
        pair = variables.get("host"), variables.get("port")
        for one in (pair, variables.get("address"), variables.get("addr")):
            if type(one) is tuple and [type(part) for part in one[:2]] == [str, int]:
                return f"{one[0]}:{one[1]}"
    return "the network"


def _is_called_by(*modules: str) -> bool:
    return any(one.f_globals.get("__name__") in modules for one in places.callers(sys._getframe(1)))


def _is_declared() -> bool:
    code = commands.start_declared.__code__
    return any(frame.f_code is code for frame in places.callers(sys._getframe()))


def _is_own_process() -> bool:
    """Returns whether the SDK starts the process. These frames are in no thread of a handler."""
    forking = (f"{__package__}.server", "splitbrain.race.freezing")
    return Sandbox.current is Sandbox.outside and _is_called_by(*forking)


def _audit(event: str, arguments: tuple[Any, ...]) -> None:
    if event not in _EVENTS:
        return
    if event == "socket.__new__":
        # Libraries test for IPv6 while they are imported. The kernel denies that socket.
        if arguments[1] not in (-1, socket.AF_UNIX) and not _is_called_by("importlib._bootstrap"):
            _refuse_address(_intended_address())
    elif event in _LOOKUP_EVENTS:
        _refuse_address(":".join(str(part) for part in arguments[:2]))
    elif event in _ADDRESS_EVENTS:
        if arguments[1] is not None and str(arguments[1]) not in PROCESS.policy.own_sockets:
            _refuse_address(arguments[1])
    elif not (_is_called_by("ctypes.util", "platform") or _is_own_process() or _is_declared()):
        if event == "subprocess.Popen":
            guards.refuse(commands.advice(arguments[1]))
        guards.refuse("subprocesses are not available in a simulation: replace the command")


def check_database_address(options: Mapping[str, object]) -> None:
    """Checks where libpq would connect to."""
    host = options.get("hostaddr") or options.get("host") or options.get("service")
    host = host or os.environ.get("PGSERVICE") or os.environ.get("PGHOST") or "its default socket"
    if host != database.HOST:
        guards.refuse(
            f"the application tries to reach a database at {host}, which is outside the "
            "simulation: give it `app.database_url()`"
        )


def _look_up(name: str) -> str:
    if name not in (PROCESS.host, "localhost"):
        _refuse_address(name)
    return "127.0.0.1"


def install() -> None:
    PROCESS.policy.own_sockets.add(database.SOCKET)
    seccomp.deny_network()
    sys.addaudithook(_audit)
    patching.redirect(socket.gethostname, lambda: PROCESS.host)
    patching.redirect(socket.getfqdn, lambda name="": name or PROCESS.host)
    patching.redirect(socket.gethostbyname, _look_up)
