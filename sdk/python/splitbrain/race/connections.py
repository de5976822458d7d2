"""Lets the connections that the fixtures have opened work in each fork.

    the driver's first bytes ──▶ wait ──▶ startup · settings · BEGIN · its statement ──▶ those bytes

A run has a new database, so each session is opened again when the driver first uses it. Temporary
tables, cursors and advisory locks are not restored.
"""

from __future__ import annotations

import contextlib
import dataclasses
import functools
import os
import re
import select
import socket
import struct
from collections.abc import Iterator

from ..app import database, forks
from ..app.messages import DatabaseAnswer, DatabaseClose, DatabaseSend
from ..app.scheduler import SCHEDULER
from ..app.state import PROCESS
from ..wire import Effects
from . import databases, resources, settings
from .state import TEST

#: What may precede a statement's first word.
_PREAMBLE = re.compile(rb"(\s+|/\*.*?\*/|--[^\n]*)*", re.DOTALL)
_SETTING = re.compile(
    rb"(SET\s+(?!LOCAL\b|TRANSACTION\b|CONSTRAINTS\b)|RESET\s|(UN)?LISTEN\s"
    rb"|SELECT\s+(pg_catalog\.)?set_config\b)",
    re.IGNORECASE,
)
_OF_TRANSACTION = re.compile(
    rb"(BEGIN|START|SAVEPOINT|RELEASE|SET\s+(LOCAL|TRANSACTION|CONSTRAINTS))\b", re.IGNORECASE
)
_OF_DATABASE = re.compile(rb'(CREATE|DROP)\s+DATABASE\s+("[^"]*"|\w+)', re.IGNORECASE)
_NEW_EXTENSION = re.compile(rb'\b(CREATE\s+EXTENSION\s+)("?([\w-]+)"?)', re.IGNORECASE)
#: The start of `ReadyForQuery`, which ends an answer.
_READY = b"Z\0\0\0\5"
#: The server's tag for a statement that has changed something.
_WRITE = re.compile(rb"(INSERT 0|UPDATE|DELETE|MERGE|COPY) [1-9]|CREATE|ALTER|DROP|TRUNCATE")


def _message(kind: bytes, body: bytes = b"") -> bytes:
    return kind + struct.pack("!I", len(body) + 4) + body


def _take_messages(buffer: bytearray) -> Iterator[tuple[bytes, bytes]]:
    while len(buffer) >= 5 and len(buffer) > (size := int.from_bytes(buffer[1:5], "big")):
        whole = bytes(buffer[: size + 1])
        del buffer[: size + 1]
        yield whole[:1], whole[5:]


def _without_preamble(text: bytes) -> bytes:
    preamble = _PREAMBLE.match(text)
    assert preamble is not None, "it may be empty"
    return text[preamble.end() :]


def _adapted(kind: bytes, body: bytes) -> bytes:
    """Fits the statement of a `Query` or a `Parse` message to the test's database."""
    start = body.index(b"\0") + 1 if kind == b"P" else 0
    end = body.index(b"\0", start)
    text = body[start:end]

    # The database exists and is empty, so creating or dropping it does nothing.
    if command := _OF_DATABASE.match(_without_preamble(text)):
        if command[1].upper() == b"CREATE":
            databases.note_creation(command[2].decode().strip('"'))
        text = b"UNLISTEN splitbrain"
    elif listed := databases.listed_extensions():
        text = _NEW_EXTENSION.sub(functools.partial(_unless_created, listed), text)
    return body[:start] + text + body[end:]


def _unless_created(listed: list[str], statement: re.Match[bytes]) -> bytes:
    is_created = statement[3].decode() in listed
    return statement[1] + b"IF NOT EXISTS " * is_created + statement[2]


def _has_only_settings(script: bytes) -> bool:
    statements = map(_without_preamble, script.split(b";"))
    return all(_SETTING.match(one) or not one for one in statements)


def _only_value(answer: bytes) -> bytes:
    """Returns the one value of a query's one row. NULL is empty."""
    for kind, body in _take_messages(bytearray(answer)):
        if kind == b"D":
            return body[6:]  # It follows the number of columns, and its own length.
    raise RuntimeError(f"the server does not tell the settings of a session: {answer!r}")


@dataclasses.dataclass
class Session:
    """The state of a connection, as its bytes show it."""

    startup: bytes
    #: The rest of the `Parse` message of each prepared statement.
    prepared: dict[bytes, bytes] = dataclasses.field(default_factory=dict)
    #: The requests that restore its settings, and those that have opened its transaction.
    settings: list[bytes] = dataclasses.field(default_factory=list)
    transaction: list[bytes] = dataclasses.field(default_factory=list)
    #: The custom settings that its statements have named.
    custom_settings: set[str] = dataclasses.field(default_factory=set)
    #: The verb of the first write that is not committed.
    uncommitted: str | None = None
    is_in_transaction: bool = False
    is_waiting: bool = True
    #: What the server no longer knows of: the session, and some of its statements.
    is_lost: bool = False
    lost_statements: set[bytes] = dataclasses.field(default_factory=set)
    #: The effects to send, each with whether the driver must not see its answer.
    queue: list[tuple[DatabaseSend, bool]] = dataclasses.field(default_factory=list)
    is_restoring: bool = False
    sent: bytearray = dataclasses.field(default_factory=bytearray)
    received: bytearray = dataclasses.field(default_factory=bytearray)

    def lose(self) -> None:
        self.is_lost = True
        self.lost_statements = set(self.prepared)
        self.uncommitted = None

    def read_request(self, data: bytes) -> tuple[list[bytes], bytes]:
        """Returns the requests that must precede these bytes, and the bytes to send for them."""
        restoring = [self.startup, *self.settings, *self.transaction] if self.is_lost else []
        self.is_lost = False
        self.is_waiting = True

        # The rest of a long message follows in later calls.
        forwarded = len(self.sent)
        self.sent += data
        messages = []
        for kind, body in _take_messages(self.sent):
            if kind in b"QP" and not forwarded:
                body = _adapted(kind, body)
            restoring += self._read_message(kind, body)
            messages.append(_message(kind, body))
        return restoring, b"".join([*messages, self.sent])[forwarded:]

    def _read_message(self, kind: bytes, body: bytes) -> list[bytes]:
        used = None
        if kind == b"Q":
            self._remember(body, _message(kind, body))
            if body.startswith(b"DEALLOCATE "):
                used = body.removeprefix(b"DEALLOCATE ")[:-1]
        elif kind == b"P":
            name, rest = body.split(b"\0", 1)
            self.prepared[name] = rest
            self.lost_statements.discard(name)
        elif kind == b"D" and body.startswith(b"S"):
            used = body[1:-1]
        elif kind == b"B":
            _portal, used, values = body.split(b"\0", 2)
            statement = self.prepared.get(used, b"")
            unnamed = _message(b"P", b"\0" + statement) + _message(b"B", b"\0\0" + values)
            self._remember(statement, unnamed + _message(b"E", bytes(5)) + _message(b"S"), values)

        if used is None or used not in self.lost_statements:
            return []
        self.lost_statements.remove(used)
        return [_message(b"P", used + b"\0" + self.prepared[used]) + _message(b"S")]

    def _remember(self, text: bytes, request: bytes, parameters: bytes = b"") -> None:
        text = _without_preamble(text.partition(b"\0")[0])
        if _OF_TRANSACTION.match(text):
            self.transaction.append(request)
        elif not TEST.is_frozen:
            self.custom_settings |= settings.custom_names(text, parameters)
        # In a run, a question to the server would be a step of the story, so the text decides.
        elif _SETTING.match(text) and _has_only_settings(text):
            self.settings = [*(one for one in self.settings if one != request), request]

    def read_answer(self, data: bytes) -> None:
        self.is_waiting = False
        self.received += data
        for kind, body in _take_messages(self.received):
            if kind == b"C" and _WRITE.match(body):
                self.uncommitted = self.uncommitted or body.split()[0].decode()
            elif kind == b"E":
                databases.note_error(body)
            elif kind == b"Z":
                self.is_in_transaction = body != b"I"
                if body != b"T":
                    self.uncommitted = None
                if not self.is_in_transaction:
                    self.transaction.clear()


class Listener(database.Listener):
    """Follows the session of each connection."""

    def __init__(self, folder: str, effects: Effects) -> None:
        super().__init__(folder, effects)
        self.sessions: dict[int, Session] = {}
        #: What stories show instead of a line, for a statement that is not the application's.
        self.label: str | None = None
        #: The connections that `_ask` waits for, each with what has come of its answer.
        self._questions: dict[int, bytes] = {}
        #: The custom settings that closed sessions have named, perhaps in a routine.
        self._custom_settings: set[str] = set()

    def uncommitted_write(self) -> str | None:
        return next(filter(None, (one.uncommitted for one in self.sessions.values())), None)

    def save_settings(self) -> None:
        """Reads the settings of the fixtures' sessions from the server. It is their last use."""
        custom = self._custom_settings.union(*(it.custom_settings for it in self.sessions.values()))
        for number, session in list(self.sessions.items()):
            if session.is_waiting:
                continue
            # The transaction has no write. Ending it tells a `SET` from a `SET LOCAL`.
            if session.is_in_transaction:
                self._ask(number, "COMMIT")
            answer = self._ask(number, settings.query(custom))
            if number in self.sessions and (script := _only_value(answer)):
                session.settings = [_message(b"Q", script + b"\0")]

    def _ask(self, number: int, sql: str) -> bytes:
        """Runs a statement that the driver does not see. A closed connection answers nothing."""
        if number not in self.sessions:
            return b""
        self._questions[number] = b""
        super().send(DatabaseSend(number, _message(b"Q", f"{sql}\0".encode()).hex(), None, None))

        def has_ended() -> bool:
            # A notification may come before the answer.
            return self._questions[number][-6:-1] == _READY or number not in self.sessions

        while not has_ended():
            SCHEDULER.park(None, has_ended)
        return self._questions.pop(number)

    def roll_back(self) -> None:
        """Ends the open transactions, as the end of a real request closes its session."""
        for number, session in self.sessions.items():
            if session.is_in_transaction and not session.is_lost and not session.is_waiting:
                super().send(DatabaseClose(number))
                session.lose()

    def send(self, effect: DatabaseSend | DatabaseClose) -> None:
        number = effect.connection
        if isinstance(effect, DatabaseClose):
            if (closed := self.sessions.pop(number, None)) is not None:
                self._custom_settings |= closed.custom_settings
            super().send(effect)
            return

        effect.task, effect.place = PROCESS.only_task, self.label or effect.place
        data = bytes.fromhex(effect.data)
        if number not in self.sessions:
            self.sessions[number] = Session(data)
            super().send(effect)
            return

        session = self.sessions[number]
        restoring, data = session.read_request(data)
        session.queue += [(dataclasses.replace(effect, data=one.hex()), True) for one in restoring]
        session.queue.append((dataclasses.replace(effect, data=data.hex()), False))
        self._flush(session)

    def _flush(self, session: Session) -> None:
        while session.queue and not session.is_restoring:
            effect, session.is_restoring = session.queue.pop(0)
            super().send(effect)

    def deliver(self, answer: DatabaseAnswer) -> None:
        if answer.connection in self._questions and not answer.closed:
            self._questions[answer.connection] += bytes.fromhex(answer.data)
            return

        session = self.sessions.get(answer.connection)
        if session is not None and session.is_restoring and not answer.closed:
            session.is_restoring = False
            self._flush(session)
            return
        if session is not None:
            session.read_answer(bytes.fromhex(answer.data))
        super().deliver(answer)

    def by_descriptor(self) -> dict[int, Session]:
        """Returns each session under the descriptor that its driver holds."""
        sockets = resources.sockets()
        found = {}
        for number, session in self.sessions.items():
            # Only the driver's end of this connection becomes readable.
            before = set(select.select(sockets, [], [], 0)[0])
            with contextlib.suppress(OSError):
                self._connections[number].peer.send(b"?")
            for descriptor in set(select.select(sockets, [], [], 0)[0]) - before:
                os.read(descriptor, 1)
                found[descriptor] = session
        return found

    def adopt(self, descriptor: int, session: Session) -> None:
        """Connects a driver's descriptor to this listener."""
        ours, theirs = socket.socketpair()
        forks.replace(descriptor, theirs)
        self.sessions[self.accept(ours)] = session
        session.lose()
