"""Passes the events of one of splitbrain's threads to forks of the frozen test.

Each thread starts a process of the program, which runs only this module and so never imports the
application.
"""

from __future__ import annotations

import contextlib
import os
import socket
from typing import Any

from .. import wire

#: The socket of the frozen test. The folder's own path may be too long for an address.
ADDRESS = f"/proc/self/fd/{os.open(os.environ['SPLITBRAIN_SCRATCH'], os.O_PATH)}/frozen-test"

_GREETING = wire.encode(
    {
        "version": wire.VERSION,
        "handlers": ["*"],
        "application": {"setup": False, "fixtures": True, "jobs": []},
    }
)
_ENDED = wire.encode([{"do": "fail", "message": "the application's process has ended"}])


class Channel:
    """The connection to one fork, which ends when this is closed."""

    def __init__(self, run: int = 0) -> None:
        self.run = run
        with socket.socket(socket.AF_UNIX) as connection:
            connection.connect(ADDRESS)
            self._lines = connection.makefile("rwb")

    def exchange(self, event: dict[str, Any]) -> str:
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
            event.update(relay=os.getpid(), group=os.getpgrp(), live_runs=live_runs)
        connection.send(channels[number].exchange(event))

    for channel in channels.values():
        channel.close()
