"""Fails the seed when a node does something that cannot be simulated.

The call raises an exception, and the failure is also recorded, so a retry loop that catches the
exception cannot hide it. Libraries may do all of this while they are being imported.
"""

from __future__ import annotations

import _thread
import select
import signal
import sys
import threading
import time
from collections.abc import Callable
from types import ModuleType
from typing import Any, NoReturn

from . import isolation, patching
from .isolation import Sandbox

_UNAVAILABLE = "threads, sockets and subprocesses are not available in a simulation"
THREAD = f"{_UNAVAILABLE}: call the function directly, or make it `async def`"
SOCKET = f"{_UNAVAILABLE}: reach other nodes and services through the SDK"
PROCESS = f"{_UNAVAILABLE}: replace the command with a function"
_BLOCKING = "a blocking wait does not advance virtual time: await its counterpart in asyncio"
_SLEEP = "time.sleep does not advance virtual time: use `await asyncio.sleep(...)`"
_ALARM = "a signal timer does not use virtual time: use `asyncio.wait_for`"

#: The reason to refuse each audit event.
_REFUSED = {
    "_thread.start_joinable_thread": THREAD,
    **{f"socket.{name}": SOCKET for name in ("bind", "connect", "sendmsg", "sendto")},
    **{
        f"socket.get{name}": SOCKET for name in ("addrinfo", "hostbyaddr", "hostbyname", "nameinfo")
    },
    **{f"os.{name}": PROCESS for name in ("exec", "fork", "forkpty", "posix_spawn", "system")},
    "subprocess.Popen": PROCESS,
}


def refuse(reason: str) -> NoReturn:
    """Fails the current event, even if the caller handles the exception."""
    error, sandbox = RuntimeError(reason), Sandbox.current
    if sandbox.refusal is None:
        sandbox.refusal = isolation.Refusal(error, sys._getframe(1))
    raise error


def _is_node_running() -> bool:
    return Sandbox.current is not Sandbox.outside and isolation.is_main_thread()


def _audit(event: str, _args: tuple[Any, ...]) -> None:
    if event in _REFUSED and _is_node_running():
        refuse(_REFUSED[event])


def _guard(
    function: patching.Function, reason: str, is_harmless: Callable[..., bool] | None = None
) -> None:
    def call(*args: Any, **options: Any) -> Any:
        if _is_node_running() and not (is_harmless and is_harmless(*args, **options)):
            refuse(reason)
        return original(*args, **options)

    original = patching.redirect(function, call)


def _guard_multiprocessing(module: ModuleType) -> None:
    _guard(module.spawnv_passfds, PROCESS)  # It raises no audit event.


def install() -> None:
    sys.addaudithook(_audit)
    _guard(_thread.start_new_thread, THREAD)  # Its audit event is missing in some versions.
    _guard(time.sleep, _SLEEP)
    _guard(select.select, _BLOCKING)
    _guard(signal.alarm, _ALARM, lambda seconds: seconds == 0)
    _guard(signal.setitimer, _ALARM, lambda _which, seconds, _interval=0: seconds == 0)
    # Events, queues, semaphores and the futures of `concurrent` all wait here.
    _guard(threading.Condition.wait, _BLOCKING, lambda _self, timeout=None: timeout == 0)
    isolation.on_import("multiprocessing.util", _guard_multiprocessing)
