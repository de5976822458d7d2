"""Makes process ids and signals virtual.

Each instance is a host of its own, with three processes: init, the process of the import, and its
fork for this boot. So the id of another instance, or of an earlier boot, names no process. Under
`race`, the instances are the workers of one machine instead, and see each other's current ids.
"""

from __future__ import annotations

import contextlib
import dataclasses
import errno
import math
import operator
import os
import resource
import signal
import string
import sys
import threading
import zlib
from typing import Any

from .. import guards, patching
from ..isolation import Sandbox
from . import files, seccomp
from .messages import Boot
from .models import Correction
from .scheduler import SCHEDULER, Alarm, Worker, deadline_after
from .state import FIRST_BOOT_PID, IMPORT_PID, INIT_PID, PROCESS, REAL

#: The name of the alarm behind SIGALRM.
_TIMER = "SIGALRM"
_IGNORED_BY_DEFAULT = (signal.SIGCHLD, signal.SIGCONT, signal.SIGURG, signal.SIGWINCH)


@dataclasses.dataclass
class _Signals:
    handlers: dict[int, Any] = dataclasses.field(default_factory=dict)
    #: The descriptor through which an event loop learns of a signal.
    wakeup: int = -1
    #: The process of each descriptor from `pidfd_open`.
    descriptors: dict[int, int] = dataclasses.field(default_factory=dict)
    #: The thread that has started the timer of SIGALRM, and the seconds after which that repeats.
    timer_thread: Worker | None = None
    timer_interval: float = 0.0


_SIGNALS = _Signals()


def boot(event: Boot) -> None:
    """Gives a new fork its identity."""
    seccomp.deny_signals(REAL.getpid())
    offset = _first_offset(event.name) if PROCESS.has(Correction.PROCESS_ID_PER_INSTANCE) else 0
    PROCESS.host, PROCESS.parent = event.name, IMPORT_PID
    PROCESS.is_in_run = event.role != "setup"
    PROCESS.pid = FIRST_BOOT_PID + offset + event.incarnation


def announce(event: Boot) -> None:
    """Shows this process to the other instances of its run, in place of its previous boot."""
    files.write_shared(f"pid-{PROCESS.pid}", b"running")
    if event.incarnation > 0:
        files.write_shared(f"pid-{PROCESS.pid - 1}", b"")


def _first_offset(instance: str) -> int:
    """Spreads the services over Linux's range of ids, with 1,000 ids for each instance's boots."""
    service = instance.rstrip(string.digits)
    number = int(instance.removeprefix(service) or 0)
    return (zlib.crc32(service.encode()) + 1000 * number) % 4_000_000


def _error(number: int) -> OSError:
    return OSError(number, os.strerror(number))


def _find(pid: int) -> int:
    """Returns the id of an existing process. Zero stands for the caller."""
    is_own = operator.index(pid) in (0, PROCESS.pid, IMPORT_PID, INIT_PID)
    if not is_own and not files.read_shared(f"pid-{pid}"):
        raise _error(errno.ESRCH)
    return pid or PROCESS.pid


def _kill(pid: int, number: int, /) -> None:
    if number != 0 and operator.index(number) not in signal.valid_signals():
        raise _error(errno.EINVAL)
    # Each process leads its own group, which a negative id names.
    target = _find(abs(pid))
    if number == 0:
        return
    if target != PROCESS.pid:
        is_ancestor = target in (IMPORT_PID, INIT_PID)
        receiver = "the process that started it" if is_ancestor else "another worker"
        guards.refuse(
            f"the application sends {_name(number)} to {receiver}, "
            "which is not simulated: use a `Crash` fault"
        )
    _deliver(number)


def _name(number: int) -> str:
    return next((one.name for one in signal.Signals if one == number), f"the signal {number}")


def _deliver(number: int) -> None:
    """Calls the handler in the sending thread, because the application has no main thread."""
    handler = _SIGNALS.handlers.get(number, signal.SIG_DFL)
    if callable(handler) and number not in (signal.SIGKILL, signal.SIGSTOP):
        with contextlib.suppress(OSError):
            os.write(_SIGNALS.wakeup, bytes([number]))
        handler(int(number), sys._getframe(1))
    elif handler != signal.SIG_IGN and number not in _IGNORED_BY_DEFAULT:
        guards.refuse(
            f"the application sends itself {_name(number)}, which would stop its process: "
            "handle the signal, or use a `Crash` fault"
        )


def _get_timer(which: int, /) -> tuple[float, float]:
    """Returns the seconds until SIGALRM, and its interval."""
    thread = _SIGNALS.timer_thread
    if which != signal.ITIMER_REAL or thread is None or _TIMER not in thread.alarms:
        return 0.0, 0.0
    return (thread.alarms[_TIMER].deadline - Sandbox.current.uptime) / 1e9, _SIGNALS.timer_interval


def _set_timer(which: int, seconds: float, interval: float = 0.0, /) -> tuple[float, float]:
    """The signal interrupts the calling thread, which stands for the main one."""
    if which != signal.ITIMER_REAL:
        if seconds:
            guards.refuse("code takes no virtual time, so only ITIMER_REAL can fire: use that")
        return 0.0, 0.0

    previous = _get_timer(which)
    if _SIGNALS.timer_thread is not None:
        _SIGNALS.timer_thread.alarms.pop(_TIMER, None)
    if (deadline := deadline_after(seconds or None)) is not None:
        _SIGNALS.timer_thread, _SIGNALS.timer_interval = SCHEDULER.caller(), interval
        _SIGNALS.timer_thread.alarms[_TIMER] = Alarm(deadline, _ring_timer)
    return previous


def _ring_timer() -> None:
    _set_timer(signal.ITIMER_REAL, _SIGNALS.timer_interval, _SIGNALS.timer_interval)
    _deliver(signal.SIGALRM)


def _alarm(seconds: int, /) -> int:
    return math.ceil(_set_timer(signal.ITIMER_REAL, seconds)[0])


def _kill_thread(ident: int, number: int, /) -> None:
    if ident not in (threading.get_ident(), *(one.ident for one in threading.enumerate())):
        raise _error(errno.ESRCH)
    _kill(0, number)


def _open_descriptor(pid: int, flags: int = 0) -> int:
    target = _find(pid)
    descriptor = os.eventfd(0)  # It is never readable, like that of a process that runs.
    _SIGNALS.descriptors[descriptor] = target
    return descriptor


def _kill_descriptor(descriptor: int, number: int, _info: None = None, _flags: int = 0, /) -> None:
    if descriptor not in _SIGNALS.descriptors:
        raise _error(errno.EBADF)
    _kill(_SIGNALS.descriptors[descriptor], number)


def _set_handler(number: int, handler: Any) -> Any:
    previous = _SIGNALS.handlers.get(number, signal.SIG_DFL)
    _SIGNALS.handlers[number] = handler
    return previous


def _set_wakeup(descriptor: int, /, **_options: bool) -> int:
    previous, _SIGNALS.wakeup = _SIGNALS.wakeup, descriptor
    return previous


def _apply_to_caller(function: patching.Function, position: int) -> None:
    """Keeps a function that takes a process id, such as `setpriority`, from other processes."""

    def call(*arguments: Any) -> Any:
        _find(arguments[position])
        return original(*arguments[:position], 0, *arguments[position + 1 :])

    original = patching.redirect(function, call)


def install() -> None:
    REAL.getpid = patching.redirect(os.getpid, lambda: PROCESS.pid)
    REAL.kill = patching.redirect(os.kill, _kill)
    replacements: dict[tuple[object, str], patching.Function] = {
        (os, "getppid"): lambda: PROCESS.parent,
        (os, "getpgrp"): lambda: PROCESS.pid,
        (os, "getpgid"): _find,
        (os, "getsid"): _find,
        # Splitbrain ends the program through its real process group.
        (os, "setsid"): lambda: None,
        (os, "setpgrp"): lambda: None,
        (os, "setpgid"): lambda _pid, _group: None,
        (os, "killpg"): _kill,
        (os, "pidfd_open"): _open_descriptor,
        (signal, "alarm"): _alarm,
        (signal, "getitimer"): _get_timer,
        (signal, "setitimer"): _set_timer,
        (signal, "pidfd_send_signal"): _kill_descriptor,
        (signal, "pthread_kill"): _kill_thread,
        (signal, "raise_signal"): lambda number: _kill(0, number),
    }
    for (module, name), replacement in replacements.items():
        if hasattr(module, name):
            patching.redirect(getattr(module, name), replacement)

    for name in ("affinity", "param", "scheduler"):
        _apply_to_caller(getattr(os, f"sched_get{name}"), 0)
        _apply_to_caller(getattr(os, f"sched_set{name}"), 0)
    _apply_to_caller(resource.prlimit, 0)
    _apply_to_caller(os.getpriority, 1)
    _apply_to_caller(os.setpriority, 1)

    vars(signal).update(
        signal=_set_handler,
        getsignal=lambda number: _SIGNALS.handlers.get(number, signal.SIG_DFL),
        set_wakeup_fd=_set_wakeup,
        siginterrupt=lambda _number, _flag: None,
    )
