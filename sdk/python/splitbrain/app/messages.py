"""The events that splitbrain sends to an application, and the effects with which that replies.

This is the only module that knows their JSON, which the book's page on the program interface
defines. All times are in nanoseconds.
"""

from __future__ import annotations

import dataclasses
from collections.abc import Mapping
from dataclasses import dataclass, field
from typing import Any, ClassVar, Literal, TypedDict

#: Values by name, as `sql.encode` gives them.
EncodedFields = dict[str, object]
AccessKind = Literal["read", "write", "call"]


@dataclass(kw_only=True)
class Event:
    """An event of a kind without a class of its own only moves the clocks."""

    node: int = 0
    #: The wall clock, and the time since the boot.
    now: int = 0
    uptime: int = 0


@dataclass(kw_only=True)
class Hello(Event):
    protocol: str
    features: list[str] = field(default_factory=list)


@dataclass(kw_only=True)
class CheckCache(Event):
    #: The record of `CacheSetup`.
    inputs: str


@dataclass(kw_only=True)
class Inspect(Event):
    pass


class RedisSettings(TypedDict):
    persistence: Literal["Always", "EverySecond", "Off"]
    #: The number of disks that the server has lost.
    disk: int


@dataclass(kw_only=True)
class Boot(Event):
    name: str
    role: str
    seed: int
    incarnation: int
    clock_offset: int
    #: A number that the boots of one run share.
    run: int | None = None
    models: int | None = None
    #: The kind of the schedule, in a run of `race`.
    schedule: str | None = None
    #: Only the instance that is the Redis server gets this.
    redis: RedisSettings | None = None


@dataclass(kw_only=True)
class Start(Event):
    """A request, a job, a timer or a boot starts a handler."""

    task: int
    handler: str
    fields: EncodedFields = field(default_factory=dict)
    boot: bool = False
    #: Whether the queue has acknowledged the job already.
    acknowledged: bool | None = None


@dataclass(kw_only=True)
class Setup(Event):
    task: int
    database: str | None = None
    #: Whether this is the second phase, which is never cached.
    fixtures: bool = False


@dataclass(kw_only=True)
class Result(Event):
    """The outcome of the `Request` with this id."""

    id: int
    outcome: str
    fields: EncodedFields = field(default_factory=dict)
    reason: str | None = None
    sqlstate: str | None = None
    message: str | None = None


@dataclass(kw_only=True)
class Timer(Event):
    pass


@dataclass(kw_only=True)
class DatabaseAnswer(Event):
    connection: int
    #: In hexadecimal.
    data: str
    closed: bool


@dataclass(kw_only=True)
class RedisAnswer(Event):
    connection: int
    data: str = ""
    closed: bool = False


@dataclass(kw_only=True)
class RedisCommands(Event):
    connection: int
    data: str
    request: int | None = None


@dataclass(kw_only=True)
class RedisClosed(Event):
    connection: int


_EVENTS: dict[str, type[Event]] = {
    "boot": Boot,
    "check_cache": CheckCache,
    "database": DatabaseAnswer,
    "hello": Hello,
    "inspect": Inspect,
    "redis": RedisAnswer,
    "redis_closed": RedisClosed,
    "redis_commands": RedisCommands,
    "result": Result,
    "setup": Setup,
    "start": Start,
    "timer": Timer,
}
#: The members of each class.
_MEMBERS: dict[type[Event], list[str]] = {
    kind: [one.name for one in dataclasses.fields(kind)] for kind in [*_EVENTS.values(), Event]
}


def read_event(data: Mapping[str, Any]) -> Event:
    """Skips unknown members, since a later splitbrain may add some."""
    kind = _EVENTS.get(data["on"], Event)
    return kind(**{name: data[name] for name in _MEMBERS[kind] if name in data})


@dataclass
class Effect:
    do: ClassVar[str]
    #: The members that are left out if they are None.
    optional: ClassVar[tuple[str, ...]] = ()

    def to_json(self) -> dict[str, object]:
        data: dict[str, object] = {"do": self.do}
        for name, value in vars(self).items():
            if value is not None or name not in self.optional:
                data[name.removesuffix("_")] = value
        return data


@dataclass
class Request(Effect):
    """An effect that gets a `Result`. The instance sets its id and its timeout."""

    optional: ClassVar[tuple[str, ...]] = ("timeout",)
    task: int
    id: int = field(default=0, kw_only=True)
    timeout: int | None = field(default=None, kw_only=True)


@dataclass
class Call(Request):
    do = "call"
    to: str
    fields: EncodedFields
    idempotency_key: int | bool | str | None


@dataclass
class Enqueue(Request):
    do = "enqueue"
    optional = ("timeout", "place")
    queue: str
    job: str
    fields: EncodedFields
    after: int | None
    #: The line that sends it.
    place: str | None = None


@dataclass
class Access(Request):
    """A step that the program has performed itself. A hold delays the result."""

    do = "access"
    optional = ("timeout", "key", "refused")
    store: str
    kind: AccessKind
    text: str
    key: str | None = None
    #: Whether a write has failed because its key exists.
    refused: bool | None = None


@dataclass
class Abandon(Effect):
    do = "abandon"
    task: int
    id: int


@dataclass
class Emit(Effect):
    do = "emit"
    task: int
    name: str
    fields: EncodedFields


@dataclass
class Sleep(Effect):
    do = "sleep"
    task: int
    for_: int


@dataclass
class End(Effect):
    do = "end"
    optional = ("raised",)
    task: int
    fields: EncodedFields
    #: None for a success.
    reason: str | None
    raised: bool | None = None


@dataclass
class Fail(Effect):
    do = "fail"
    optional = ("traceback", "place", "task")
    message: str
    traceback: str | None = None
    place: str | None = None
    task: int | None = None


@dataclass
class SetTimer(Effect):
    do = "set_timer"
    after: int
    #: An instance has only one timer.
    id: int = 1


@dataclass
class DatabaseSend(Effect):
    do = "database_send"
    connection: int
    #: In hexadecimal.
    data: str
    task: int | None
    place: str | None


@dataclass
class DatabaseClose(Effect):
    do = "database_close"
    connection: int


@dataclass
class CacheSetup(Effect):
    do = "cache_setup"
    inputs: str


@dataclass
class RefuseCache(Effect):
    do = "refuse_cache"
    reason: str


@dataclass
class UseCache(Effect):
    do = "use_cache"


@dataclass
class RedisSend(Effect):
    do = "redis_send"
    connection: int
    first: bool
    task: int | None
    data: str
    text: str
    #: None stands for all keys.
    reads: list[str | None]
    writes: list[str | None]
    timeout: int | None
    #: Whether it may be an attempt to take a lock.
    claims: bool


@dataclass
class RedisClose(Effect):
    do = "redis_close"
    connection: int


@dataclass
class RedisOutput(Effect):
    do = "redis_output"
    connection: int
    data: str
    #: The replies in words, in the one output that completes a `RedisSend`.
    answer: str | None
    written: bool
    subscribed: bool


@dataclass
class RedisEvent(Effect):
    do = "redis_event"
    name: str
    fields: EncodedFields


@dataclass
class RedisLease(Effect):
    do = "redis_lease"
    for_: int


class Application(TypedDict, total=False):
    """The member `application` of the reply to `Hello`."""

    setup: bool
    jobs: list[str]
    fixtures: bool
    redis: bool
    setups: list[str]
    startups: list[str]
    setup_key: str


class Greeting(TypedDict, total=False):
    """The reply to `Hello`. It has either `error`, or all other members."""

    version: int
    handlers: list[str]
    application: Application
    error: str
