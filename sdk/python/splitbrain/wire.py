"""The JSON lines between splitbrain and this process.

Under splitbrain, importing this module moves the lines to private file descriptors, so that neither
`print` nor a C library can corrupt them.
"""

from __future__ import annotations

import dataclasses
import json
import os
from collections.abc import Callable, Iterable, Iterator
from typing import Any, NoReturn

VERSION = 1
#: The additions to the interface that splitbrain has offered in `hello`.
FEATURES: set[str] = set()
#: The additions that the SDK uses without a condition, by protocol.
REQUIRED_FEATURES = {
    "System": (
        "savepoints",
        "standby_sql",
        "setup_cache",
        "fixtures",
        "redis",
        "setups",
        "startups",
        "abandon",
        "race_details",
        "race_texts",
        "race_cookies",
    ),
}
#: The maximum number of effects of one reply. Printed text and the last effect take two more.
EFFECTS_MAX = 9_998
#: The maximum number of printed characters that are kept for one event.
PRINTED_MAX = 16_384

#: How to send a value of each class, by the name of the class or of one of its bases.
_CONVERSIONS = {
    "BaseModel": 'send value.model_dump(mode="json")',
    "Decimal": "send str(value), and read it with Decimal(text)",
    "UUID": "send str(value), and read it with UUID(text)",
    "Enum": "send value.name",
    "date": "send value.isoformat()",
    "timedelta": "send value.total_seconds()",
    "bytes": "send value.hex()",
    "set": "send sorted(value)",
    "frozenset": "send sorted(value)",
}


def _reject(value: object) -> NoReturn:
    hints = [_CONVERSIONS.get(base.__name__) for base in type(value).__mro__]
    if dataclasses.is_dataclass(value):
        hints.append("send dataclasses.asdict(value)")
    hint = next(filter(None, hints), "send numbers, strings, booleans, None, lists and dicts")
    raise TypeError(f"Object of type {type(value).__name__} is not JSON serializable: {hint}")


#: Encodes a string.
quote: Callable[[str], str] = json.encoder.encode_basestring


def _create_encoder() -> Callable[[Any], str]:
    general = json.JSONEncoder(
        separators=(",", ":"), allow_nan=False, ensure_ascii=False, default=_reject
    ).encode
    # `JSONEncoder.encode` builds this object for every call, which takes longer than using it.
    create = vars(json.encoder).get("c_make_encoder")
    if create is None:
        return general
    chunks = create(None, _reject, quote, None, ":", ",", False, False, False)

    def encode(value: Any) -> str:
        try:
            return "".join(chunks(value, 0))
        except RecursionError:
            return general(value)  # It names a circular reference.

    return encode


encode = _create_encoder()
decode = json.JSONDecoder().decode
_decode_prefix = json.JSONDecoder().raw_decode


def check_hello(expected: str, protocol: str, features: Iterable[str]) -> str | None:
    """Notes the features, and returns the error if a program for `expected` cannot run."""
    FEATURES.update(features)
    if protocol != expected:
        return f"it is written for {expected}, not for {protocol}"
    if missing := [name for name in REQUIRED_FEATURES.get(protocol, ()) if name not in FEATURES]:
        return (
            f"its SDK is newer than this splitbrain, which lacks {', '.join(missing)}\n"
            "upgrade splitbrain to the release that the SDK comes from"
        )
    return None


_warned: set[str] = set()


def warn(text: str) -> None:
    """Makes splitbrain show a warning when the command ends, even if every seed passes."""
    if text not in _warned:
        _warned.add(text)
        os.write(2, f"splitbrain warning: {text}\n".encode(errors="replace"))


class Wire:
    """Private copies of standard input and output."""

    def __init__(self) -> None:
        self._input = os.fdopen(os.dup(0), "rb")
        self._output = os.fdopen(os.dup(1), "wb")
        self._unread: dict[str, Any] | None = None
        with open(os.devnull, "rb") as nothing:
            os.dup2(nothing.fileno(), 0)
        os.dup2(2, 1)

    def __iter__(self) -> Iterator[dict[str, Any]]:
        return iter(self.receive, None)

    def receive(self) -> dict[str, Any] | None:
        """Returns the next input, or None once splitbrain has closed the connection."""
        event, self._unread = self._unread, None
        if event is None and (line := self._input.readline()):
            event = _decode_prefix(line.decode())[0]
        return event

    def put_back(self, event: dict[str, Any] | None) -> None:
        """Makes `receive` return its last result again."""
        self._unread = event

    def close(self) -> None:
        self._input.close()
        self._output.close()

    def send(self, line: str) -> None:
        self._output.write(line.encode(errors="replace") + b"\n")
        self._output.flush()


class Effects:
    """A node's reply to its current event, including the text that it prints."""

    def __init__(self) -> None:
        self._effects: list[str] = []
        self._printed = ""
        #: Whether the node's event is being handled. Otherwise only a finalizer can add effects.
        self.is_open = False

    def add(self, effect: dict[str, Any]) -> str:
        """Encodes an effect now, so that later changes to its values do not reach it."""
        return self.add_encoded(encode(effect))

    def add_encoded(self, text: str) -> str:
        """Adds an effect as JSON. For frequent effects, a template is faster than `encode`."""
        if len(self._effects) >= EFFECTS_MAX:
            raise RuntimeError(f"one event has more than {EFFECTS_MAX} effects")
        if self.is_open:
            self._effects.append(text)
        return text

    def write(self, text: str, /) -> int:
        if self.is_open:
            self._printed += text[: PRINTED_MAX - len(self._printed)]
        return len(text)

    def take(self, last: dict[str, Any] | None = None) -> str:
        """Returns the reply line and starts the next one. `last` is an effect that ends a reply."""
        effects, self._effects = self._effects, []
        if self._printed:
            effects.append(encode({"do": "print", "text": self._printed}))
            self._printed = ""
        if last is not None:
            effects.append(encode(last))
        return f"[{','.join(effects)}]"


#: The connection to splitbrain, or None if something else started this process. The variable is
#: removed so that a subprocess does not take its own streams for the connection.
WIRE = Wire() if os.environ.pop("SPLITBRAIN_PROGRAM", None) else None
