"""Makes the clocks of `time` and `datetime` show the current node's simulated time."""

from __future__ import annotations

import os
import time
from collections.abc import Callable
from types import BuiltinFunctionType, ModuleType
from typing import Any

from . import isolation, patching
from .isolation import Sandbox


class Reads:
    #: Called before each read of a clock. It may let time pass.
    observe: Callable[[], None] = staticmethod(lambda: None)


def _wall_ns() -> int:
    Reads.observe()
    return Sandbox.current.now


def _uptime_ns() -> int:
    Reads.observe()
    return Sandbox.current.uptime


def _cpu_ns() -> int:
    return 0  # Code takes no simulated time.


def _clock_ns(clock: int, /) -> int:
    return _CLOCKS.get(clock, _uptime_ns)()


#: The clocks of `clock_gettime` that do not count from the boot.
_CLOCKS = {
    getattr(time, name): read
    for name, read in {
        "CLOCK_REALTIME": _wall_ns,
        "CLOCK_TAI": _wall_ns,
        "CLOCK_PROCESS_CPUTIME_ID": _cpu_ns,
        "CLOCK_THREAD_CPUTIME_ID": _cpu_ns,
    }.items()
    if hasattr(time, name)
}


def _redirect_clock(name: str, read: Callable[..., int]) -> None:
    if hasattr(time, name):
        patching.redirect(getattr(time, name), lambda *clock: read(*clock) / 1e9)
        patching.redirect(getattr(time, f"{name}_ns"), read)


def _default_to_now(name: str, position: int, now: Callable[[], object]) -> None:
    """Supplies the time argument of a function that otherwise reads the real clock."""

    def call(*args: Any) -> Any:
        if args[position:] in ((), (None,)):
            args = (*args[:position], now())
        return original(*args)

    original = patching.redirect(getattr(time, name), call)


def _patch_datetime(module: ModuleType) -> None:
    date, datetime, utc = module.date, module.datetime, module.timezone.utc

    def now(cls: Any, tz: Any = None) -> Any:
        seconds, nanoseconds = divmod(_wall_ns(), 10**9)
        return cls.fromtimestamp(seconds + nanoseconds // 1000 / 1e6, tz)

    def utcnow(cls: Any) -> Any:
        return now(cls, utc).replace(tzinfo=None)

    def today(cls: Any) -> Any:
        return cls.fromtimestamp(time.time())

    methods: dict[str, patching.Function] = {"now": now, "utcnow": utcnow, "today": today}
    for name, method in methods.items():
        patching.set_attribute(date if name == "today" else datetime, name, classmethod(method))
    # Each `datetime.now` that a library has stored is an object of its own.
    for bound in isolation.objects_of(BuiltinFunctionType):
        owner = bound.__self__
        if bound.__name__ in methods and isinstance(owner, type) and issubclass(owner, date):
            patching.redirect(bound, methods[bound.__name__].__get__(owner))


def install() -> None:
    # A run must not depend on the machine's time zone.
    os.environ["TZ"] = "UTC"
    time.tzset()
    _redirect_clock("time", _wall_ns)
    _redirect_clock("monotonic", _uptime_ns)
    _redirect_clock("perf_counter", _uptime_ns)
    _redirect_clock("process_time", _cpu_ns)
    _redirect_clock("thread_time", _cpu_ns)
    _redirect_clock("clock_gettime", _clock_ns)
    for name in ("gmtime", "localtime", "ctime"):
        _default_to_now(name, 0, time.time)
    _default_to_now("asctime", 0, time.localtime)
    _default_to_now("strftime", 1, time.localtime)
    isolation.on_import("datetime", _patch_datetime)
