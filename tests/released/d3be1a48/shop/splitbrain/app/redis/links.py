"""The client's end of the connections to Redis.

Outside a run there is no network, so the process executes its own commands. The keys that the
import and the set-up leave are those with which each run starts.
"""

from __future__ import annotations

import functools
import itertools
import math
import pickle
import sys
import weakref
from collections.abc import Callable
from importlib import import_module
from typing import Any

from ... import guards, wire
from ...isolation import Sandbox
from .. import database, files
from ..processes import Identity
from ..scheduler import ORIGIN, nanoseconds
from . import protocol
from .protocol import Command

#: The commands whose effect a connection keeps.
_LASTING = (b"HELLO", b"SELECT", b"SUBSCRIBE", b"PSUBSCRIBE", b"UNSUBSCRIBE", b"PUNSUBSCRIBE")
_SETUP_FILE = "redis-setup"
_STORE = f"{__package__}.store"


class Process:
    has_loaded_setup = False
    #: The execution that all threads work for, if the process runs only one at a time.
    task: int | None = None


_links = weakref.WeakValueDictionary[int, "Link"]()
_numbers = itertools.count(1)


@functools.cache
def is_available() -> bool:
    try:
        import_module(f"{__package__}.node")
    except ImportError:
        return False
    return True


def _store() -> Any:
    if not is_available():
        guards.refuse(
            "the application connects to Redis, whose simulation needs fakeredis 2.42 with Lua: "
            "pip install 'splitbrain[redis]', or 'fakeredis[lua]~=2.42.1'"
        )
    return sys.modules[_STORE]


class Link:
    """One connection. `on_data` gets what arrives, and no bytes once the connection is lost."""

    def __init__(self, address: str, on_data: Callable[[bytes], None]) -> None:
        _store()
        if Identity.is_in_run and "redis" not in wire.FEATURES:
            guards.refuse(f"the application connects to Redis at {address}: update splitbrain")
        self.is_closed = False
        #: The line that sends the next commands, and the seconds that it waits for their replies.
        self.place: str | None = None
        self.timeout: float | None = None
        self._address, self._on_data = address.encode(), on_data
        self._unsent = bytearray()
        #: Its session in this process, and the commands that give a new session the same state.
        self._session: Any = None
        self._prelude: list[Command] = []
        self._has_sent = False
        #: A published message can overtake a reply that a schedule holds.
        self._early: dict[int, bytes] = {}
        self._received = 0

        self._number = next(_numbers)
        _links[self._number] = self

    def write(self, data: bytes) -> None:
        self._unsent += data
        if commands := protocol.take_commands(self._unsent):
            reads, writes = _store().accesses(commands)
            if Identity.is_in_run:
                self._send(commands, reads, writes)
            else:
                self._execute(commands)

    def _send(self, commands: list[Command], reads: list[str], writes: list[str]) -> None:
        # The arguments of a greeting may include a password.
        words = [[protocol.describe(one) for one in it[: 7 if reads else 1]] for it in commands]
        text = protocol.abridged([protocol.abridged(one, " ") for one in words], "; ")
        origin = ORIGIN.get() if commands else None
        Sandbox.current.effects.add(
            {
                "do": "redis_send",
                "connection": self._number,
                "first": not self._has_sent,
                "task": Process.task or (origin and origin._start["task"]),
                "data": protocol.pack([self._address, self._prelude, commands]),
                "text": f"{text} [{self.place}]" if self.place and reads else text or "SUBSCRIBE",
                "reads": reads,
                "writes": writes,
                "timeout": nanoseconds(self.timeout) if self.timeout else None,
            }
        )
        self._has_sent, self._prelude = True, []

    def _execute(self, commands: list[Command]) -> None:
        store = _store()
        if self._session is None:
            self._session = store.Session(self._address)
            self._session.submit(self._prelude)
            self._session.take_outputs()
        self._prelude += [one for one in commands if one[0].upper() in _LASTING]
        self._session.submit(commands)
        # No other process could end a wait, so it times out at once.
        while self._session in store.STORE.waits:
            self._session.retry(math.inf)
            self._session.proceed()

        store.STORE.changes.clear()
        for link in list(_links.values()):
            for output in link._session.take_outputs() if link._session else ():
                link._pass_on(output.data)

    def _pass_on(self, data: bytes) -> None:
        if data:
            self._on_data(data)

    def receive(self, event: dict[str, Any]) -> None:
        if event.get("closed"):
            database.Listener.losses += 1
            self.close()
            self._on_data(b"")
            return
        number, data = protocol.unpack(event["data"])
        self._early[number] = data
        while self._received in self._early:
            self._pass_on(self._early.pop(self._received))
            self._received += 1

    def close(self) -> None:
        if self.is_closed:
            return
        self.is_closed = True
        _links.pop(self._number, None)
        if self._has_sent:
            Sandbox.current.effects.add({"do": "redis_close", "connection": self._number})
        elif self._session is not None:
            self._session.disconnect()


def boot(event: dict[str, Any]) -> None:
    for link in list(_links.values()):
        session, link._session = link._session, None
        # A subscriber may never send another command.
        if session and session.is_subscribed() and Identity.is_in_run and "redis" not in event:
            link._send([], [], [])


def deliver(event: dict[str, Any]) -> None:
    if (link := _links.get(event["connection"])) is not None:
        link.receive(event)


def _contents() -> tuple[Any, Any]:
    store = sys.modules.get(_STORE)
    return (dict(store.STORE.saved), store.STORE.scripts()) if store else ({}, {})


def load_setup() -> tuple[Any, Any]:
    """Continues with what earlier set-ups have left. Returns that, for `save_setup`."""
    if not Process.has_loaded_setup and (saved := files.read_shared(_SETUP_FILE)):
        _store().STORE.restart(*pickle.loads(saved))
    Process.has_loaded_setup = True
    return _contents()


def save_setup(before: tuple[Any, Any]) -> bool:
    """Returns whether the set-up has changed anything."""
    if has_changed := _contents() != before:
        files.write_shared(_SETUP_FILE, pickle.dumps(_contents()))
    return has_changed
