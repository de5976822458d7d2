"""The instance that is the Redis server: its connections, its events and its append-only file."""

from __future__ import annotations

import functools
import io
import math
import pickle
import time
from collections.abc import Callable

from ...adapters.fakeredis.store import STORE, Change, Item, Key, Session, contents
from ...isolation import Sandbox
from .. import files, values
from ..messages import (
    Boot,
    Effect,
    EncodedFields,
    Event,
    RedisClosed,
    RedisCommands,
    RedisEvent,
    RedisLease,
    RedisOutput,
    RedisSettings,
    SetTimer,
    Timer,
)
from ..scheduler import nanoseconds
from . import links, protocol

__all__ = ["STORE", "Node"]

#: The commands with which a cache stores a copy of other data. A lock is stored with a claim.
_FILLS = {"mset", "msetex", "psetex", "set", "setex"}
_CLAIMS = {"set nx", "setnx"}
_HASH_FILLS = {"hmset", "hset"}
_EXPIRES = {"expire", "expireat", "getex", "persist", "pexpire", "pexpireat"}
#: A timer fires this many seconds late, since a key outlives its last instant.
_TIMER_MARGIN = 0.00001
_SERVER_BYTES_MAX = 24


class _Log:
    """The writes that survive a crash."""

    def __init__(self, persistence: str, disk: int) -> None:
        self._persistence = persistence
        self._file = f"redis-log-{disk}"
        self._unsynced = b""
        self.sync_at = math.inf

    def replay(self, keys: dict[Key, bytes]) -> dict[Key, bytes]:
        latest: dict[Key, bytes | None] = dict(keys)
        data = files.read_shared(self._file)
        records = io.BytesIO(data)
        while records.tell() < len(data):
            latest.update(pickle.load(records))
        return {key: item for key, item in latest.items() if item is not None}

    def append(self, keys: list[Key]) -> None:
        now = time.time()
        if keys and self._persistence != "Off":
            self._unsynced += pickle.dumps({key: STORE.saved.get(key) for key in keys})
            self.sync_at = min(self.sync_at, now if self._persistence == "Always" else int(now) + 1)
        if self.sync_at <= now:
            files.write_shared(self._file, self._unsynced, mode="ab")
            self._unsynced, self.sync_at = b"", math.inf


class Node:
    def __init__(
        self, boot: Boot, settings: RedisSettings, add_effect: Callable[[Effect], None]
    ) -> None:
        self._add = add_effect
        self._sessions: dict[int, Session] = {}
        #: The number of outputs that each connection has had.
        self._counts: dict[int, int] = {}
        self._timer = math.inf
        self._is_compared = boot.schedule is not None
        #: The command that has last changed the value of each key.
        self._writers: dict[Key, str] = {}
        self._leases: set[int] = set()

        links.load_setup()
        self._first = dict(STORE.saved)
        #: The keys that existed before their latest change.
        self._existing = set(self._first)
        persistence, disk = settings["persistence"], settings["disk"]
        self._log = _Log(persistence, disk)
        if boot.incarnation == 0:
            STORE.restart(self._first, STORE.scripts())
        else:
            is_lost = persistence == "Off" or disk > 0
            STORE.restart(self._log.replay({} if is_lost else self._first), {})

    def handle(self, event: Event) -> None:
        STORE.expire()
        if isinstance(event, Timer):
            self._timer = math.inf
        elif isinstance(event, RedisCommands):
            self._execute(event)
        elif isinstance(event, RedisClosed) and event.connection in self._sessions:
            self._sessions.pop(event.connection).disconnect()

        # A pipeline is one step, so only the last of its writes of a key is reported.
        for change in STORE.changes:
            self._note_writer(change)
        latest = {(one.key, one.verb == "expired", one.request): one for one in STORE.changes}
        STORE.changes.clear()
        self._log.append([change.key for change in latest.values()])
        for change in latest.values():
            self._report(change)
        self._send_outputs()
        self._set_timer()

    def _execute(self, event: RedisCommands) -> None:
        number = event.connection
        address, prelude, commands = protocol.unpack(event.data)
        if number not in self._sessions:
            # The words of an answer are part of the trace hash, which saved seeds must keep.
            self._sessions[number] = Session(address, explains_aborts=self._is_compared)
            self._counts[number] = 0
            self._sessions[number].submit(prelude)
            self._sessions[number].take_outputs()
        self._sessions[number].submit(commands, event.request)

    def _send_outputs(self) -> None:
        for number, session in self._sessions.items():
            for output in session.take_outputs():
                data = protocol.pack([self._counts[number], output.data])
                is_subscribed = session.is_subscribed()
                self._add(
                    RedisOutput(number, data, output.answer, output.has_written, is_subscribed)
                )
                self._counts[number] += 1

    def _set_timer(self) -> None:
        deadline = min(STORE.next_deadline(), self._log.sync_at)
        if deadline < self._timer:
            self._timer = deadline
            delay = nanoseconds(deadline - time.time() + _TIMER_MARGIN)
            self._add(SetTimer(after=delay))

    def _note_writer(self, change: Change) -> None:
        for command in change.commands:
            if command not in _EXPIRES and change.verb == "written":
                self._writers[change.key] = command

    def _report(self, change: Change) -> None:
        item = STORE.item(change.key)
        fields: EncodedFields = {"key": protocol.key_text(change.key.name)}
        if change.verb == "written" and item is not None:
            data = contents(item.value, protocol.decode)
            is_scalar = isinstance(data, int | str)
            fields.update(values.leaves({"value": data if is_scalar else values.brief(data)}))
            self._report_lease(change, item)
        if change.request is not None:
            fields["request"] = change.request
        self._add(RedisEvent(f"redis.{change.verb}", fields))

        # The time of an expiry differs between schedules, so it is no part of their outcomes.
        if self._is_compared and change.verb != "expired":
            self._add(RedisEvent("redis", self._outcome(change.key)))

    def _report_lease(self, change: Change, item: Item) -> None:
        """A key that was claimed, or whose lifetime is set by itself, may be a lock."""
        if item.expireat is not None and {"set nx", *_EXPIRES}.intersection(change.commands):
            lifetime = nanoseconds(float(f"{item.expireat - time.time():.2g}"))
            if lifetime > 0 and lifetime not in self._leases:
                self._leases.add(lifetime)
                self._add(RedisLease(lifetime))

    def _outcome(self, key: Key) -> EncodedFields:
        """Returns how a key differs from its state at the start, for the comparison of `race`."""
        first = pickle.loads(self._first[key]) if key in self._first else None
        item = STORE.item(key)
        data, writer = _comparable(item), self._writers.get(key)
        was_missing = key not in self._existing
        if item is None:
            self._existing.discard(key)
        else:
            self._existing.add(key)

        is_original = not _is_temporary_copy(item, writer) if item else _is_lasting(first)
        is_whole = item is not None and writer in _FILLS | _CLAIMS
        is_unchanged = data == _comparable(first)
        # A copy that has its first value again may be stale, or may have lost an update.
        is_stored = (item is not None or is_original) and (
            not is_unchanged or is_whole or not is_original
        )
        fields: EncodedFields = {
            **values.leaves({"value": "removed" if item is None else data}),
            "race.item": _item_name(key),
            "race.stored": is_stored,
        }
        flags = {
            "race.original": is_original,
            "race.filled": is_whole and was_missing,
            "race.removed": item is None,
            "race.unchanged": is_unchanged,
        }
        return fields | {name: True for name, is_set in flags.items() if is_set}


def _is_temporary_copy(item: Item, writer: str | None) -> bool:
    """Without a lifetime, only its writer's reads tell a copy, and splitbrain sees those."""
    is_stored_whole = writer is None or writer in _FILLS | _HASH_FILLS
    return is_stored_whole and item.expireat is not None


def _is_lasting(item: Item | None) -> bool:
    return item is not None and item.expireat is None


def _item_name(key: Key) -> str:
    """The key comes first, so that `ignore` needs neither its database nor its server."""
    parts = [values.key_name(protocol.key_text(key.name))]
    if key.database != 0:
        parts.append(f"db{key.database}")
    if (server := key.address.decode().removesuffix(":6379")) != "localhost":
        parts.append(values.item_name(values.shortened(server, _SERVER_BYTES_MAX)))
    return ".".join(parts)


def _comparable(item: Item | None) -> object:
    # An object that cannot be loaded here is compared by its bytes, and is no failure.
    refusal = Sandbox.current.refusal
    data = item and contents(item.value, functools.partial(protocol.decode, has_objects=True))
    Sandbox.current.refusal = refusal
    return data
