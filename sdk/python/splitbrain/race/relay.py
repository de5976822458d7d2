"""Passes the events of one of splitbrain's threads to forks of the frozen test.

Each thread starts a process of the program, which runs only this module and so never imports the
application or its runtime. It reads only the members that say where an event goes.
"""

from __future__ import annotations

import contextlib
import functools
import os
import signal
import socket
from collections.abc import Mapping
from typing import TypedDict

from .. import wire

_GREETING = wire.encode(
    {
        "version": wire.VERSION,
        "handlers": ["*"],
        "application": {"setup": False, "fixtures": True, "jobs": []},
    }
)
_ENDED = wire.encode([{"do": "fail", "message": "the application's process has ended"}])


class Sender(TypedDict):
    """The member `relay`, which a relay adds to each `boot`."""

    pid: int
    #: Splitbrain times and ends a program by its process group.
    group: int
    #: The runs whose files are still needed.
    live_runs: list[int]


#: The event that ends the frozen test. The reply is the id of its process.
EXIT = {"on": "exit"}


@functools.cache
def address() -> str:
    """Returns the socket of the frozen test. The folder's own path may be too long for that."""
    folder = os.open(os.environ["SPLITBRAIN_SCRATCH"], os.O_PATH)
    return f"/proc/self/fd/{folder}/frozen-test"


class Channel:
    """The connection to one fork, which ends when this is closed."""

    def __init__(self, run: int = 0) -> None:
        self.run = run
        with socket.socket(socket.AF_UNIX) as connection:
            connection.connect(address())
            self._lines = connection.makefile("rwb")

    def exchange(self, event: Mapping[str, object]) -> str:
        with contextlib.suppress(OSError):
            self._lines.write(wire.encode(event).encode() + b"\n")
            self._lines.flush()
            if reply := self._lines.readline():
                return reply.decode().rstrip("\n")
        return _ENDED

    def close(self) -> None:
        with contextlib.suppress(OSError):
            self._lines.close()


def serve(connection: wire.Wire) -> None:
    # An overdue fork writes its stack on SIGTERM. If this process ended, the fork could be
    # killed before that.
    signal.signal(signal.SIGTERM, signal.SIG_IGN)
    channels: dict[int, Channel] = {}
    for event in connection:
        kind = event["on"]
        if kind in ("hello", "inspect"):
            connection.send(_GREETING if kind == "hello" else "{}")
            continue

        number = event["node"]
        if kind == "boot":
            if number in channels:
                channels[number].close()
            channels[number] = Channel(event["run"])
            live_runs = [channel.run for channel in channels.values()]
            event["relay"] = Sender(pid=os.getpid(), group=os.getpgrp(), live_runs=live_runs)
        connection.send(channels[number].exchange(event))

    for channel in channels.values():
        channel.close()
