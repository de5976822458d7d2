"""The client's end of the connections to Redis.

Outside a run there is no network, so the process executes its own commands. The keys that the
import and the set-up leave are those with which each run starts.
"""

from __future__ import annotations

import functools
import itertools
import math
import pickle
import weakref
from collections.abc import Callable
from typing import TYPE_CHECKING, NamedTuple

from ... import guards
from ...isolation import Sandbox
from .. import files
from ..messages import Boot, RedisAnswer, RedisClose, RedisSend
from ..scheduler import ORIGIN, nanoseconds
from ..state import PROCESS
from . import protocol
from .protocol import Command

if TYPE_CHECKING:
    from ...adapters.fakeredis.store import Key, Session, Store

#: The commands whose effect a connection keeps.
_LASTING = (b"HELLO", b"SELECT", b"SUBSCRIBE", b"PSUBSCRIBE", b"UNSUBSCRIBE", b"PUNSUBSCRIBE")
_SETUP_FILE = "redis-setup"


class Contents(NamedTuple):
    keys: dict[Key, bytes]
    #: By the address of their server, and their digest.
    scripts: dict[bytes, dict[bytes, bytes]]


class _Clients:
    """The connections of this process."""

    def __init__(self) -> None:
        self.links = weakref.WeakValueDictionary[int, "Link"]()
        self.numbers = itertools.count(1)
        #: None until `is_available` has imported it.
        self.store: Store | None = None
        self.has_loaded_setup = False


_CLIENTS = _Clients()


@functools.cache
def is_available() -> bool:
    try:
        from . import node
    except ImportError:
        return False
    _CLIENTS.store = node.STORE
    return True


def prepare() -> bool:
    """Returns whether the application may use Redis, and if so imports the server for all forks."""
    for import_clients in PROCESS.libraries.client_importers:
        import_clients()
    return PROCESS.libraries.has_redis_client and is_available()


def _store() -> Store:
    if not is_available() or _CLIENTS.store is None:
        guards.refuse(
            "the application connects to Redis, whose simulation needs fakeredis 2.42 with Lua: "
            "pip install 'splitbrain[redis]', or 'fakeredis[lua]~=2.42.1'"
        )
    return _CLIENTS.store


class Link:
    """One connection. `on_data` gets what arrives, and no bytes once the connection is lost."""

    def __init__(self, address: str, on_data: Callable[[bytes], None]) -> None:
        _store()
        self.is_closed = False
        #: The line that sends the next commands, and the seconds that it waits for their replies.
        self.place: str | None = None
        self.timeout: float | None = None
        self._address, self._on_data = address.encode(), on_data
        self._unsent = bytearray()
        #: Its session in this process, and the commands that give a new session the same state.
        self._session: Session | None = None
        self._prelude: list[Command] = []
        self._has_sent = False
        #: A published message can overtake a reply that a schedule holds.
        self._early: dict[int, bytes] = {}
        self._received = 0

        self._number = next(_CLIENTS.numbers)
        _CLIENTS.links[self._number] = self

    def write(self, data: bytes) -> None:
        self._unsent += data
        if commands := protocol.take_commands(self._unsent):
            reads, writes = _store().accesses(commands)
            if PROCESS.is_in_run:
                self._send(commands, reads, writes)
            else:
                self._execute(commands)

    def _send(
        self, commands: list[Command], reads: list[str | None], writes: list[str | None]
    ) -> None:
        # The arguments of a greeting may include a password.
        words = [[protocol.describe(one) for one in it[: 7 if reads else 1]] for it in commands]
        text = protocol.abridged([protocol.abridged(one, " ") for one in words], "; ")
        origin = ORIGIN.get() if commands else None
        effect = RedisSend(
            connection=self._number,
            first=not self._has_sent,
            task=PROCESS.only_task or (None if origin is None else origin.task),
            data=protocol.pack([self._address, self._prelude, commands]),
            text=f"{text} [{self.place}]" if self.place and reads else text or "SUBSCRIBE",
            reads=reads,
            writes=writes,
            timeout=nanoseconds(self.timeout) if self.timeout else None,
            claims=any(map(protocol.may_claim, commands)),
        )
        Sandbox.current.effects.add(effect.to_json())
        self._has_sent, self._prelude = True, []

    def _execute(self, commands: list[Command]) -> None:
        store = _store()
        if self._session is None:
            self._session = store.open_session(self._address)
            self._session.submit(self._prelude)
            self._session.take_outputs()
        self._prelude += [one for one in commands if one[0].upper() in _LASTING]
        self._session.submit(commands)
        # No other process could end a wait, so it times out at once.
        while self._session in store.waits:
            self._session.retry(math.inf)
            self._session.proceed()

        store.changes.clear()
        for link in list(_CLIENTS.links.values()):
            for output in link._session.take_outputs() if link._session else ():
                link._pass_on(output.data)

    def _pass_on(self, data: bytes) -> None:
        if data:
            self._on_data(data)

    def receive(self, answer: RedisAnswer) -> None:
        if answer.closed:
            PROCESS.losses += 1
            self.close()
            self._on_data(b"")
            return
        number, data = protocol.unpack(answer.data)
        self._early[number] = data
        while self._received in self._early:
            self._pass_on(self._early.pop(self._received))
            self._received += 1

    def close(self) -> None:
        if self.is_closed:
            return
        self.is_closed = True
        _CLIENTS.links.pop(self._number, None)
        if self._has_sent:
            Sandbox.current.effects.add(RedisClose(self._number).to_json())
        elif self._session is not None:
            self._session.disconnect()


def boot(event: Boot) -> None:
    for link in list(_CLIENTS.links.values()):
        session, link._session = link._session, None
        # A subscriber may never send another command.
        if session and session.is_subscribed() and PROCESS.is_in_run and event.redis is None:
            link._send([], [], [])


def deliver(answer: RedisAnswer) -> None:
    if (link := _CLIENTS.links.get(answer.connection)) is not None:
        link.receive(answer)


def _contents() -> Contents:
    store = _CLIENTS.store
    return Contents({}, {}) if store is None else Contents(dict(store.saved), store.scripts())


def load_setup() -> Contents:
    """Continues with what earlier set-ups have left. Returns that, for `save_setup`."""
    if not _CLIENTS.has_loaded_setup and (saved := files.read_shared(_SETUP_FILE)):
        _store().restart(*pickle.loads(saved))
    _CLIENTS.has_loaded_setup = True
    return _contents()


def save_setup(before: Contents) -> bool:
    """Returns whether the set-up has changed anything."""
    if has_changed := _contents() != before:
        files.write_shared(_SETUP_FILE, pickle.dumps(_contents()))
    return has_changed
