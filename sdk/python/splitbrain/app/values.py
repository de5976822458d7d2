"""Converts an application's values into fields, which rules read and `race` compares.

Each leaf of a value is a field of its own, so that a generated one masks no other.
"""

from __future__ import annotations

import collections
import contextlib
import dataclasses
import datetime
import decimal
import enum
import functools
import hashlib
import json
import os
import re
import uuid
from collections.abc import Iterator, Mapping
from typing import Any

from .state import PROCESS

#: Further leaves, and longer texts and names, are compared by their digest.
_LEAVES_MAX = 200
_TEXT_LENGTH_MAX = 1000
_NAME_LENGTH_MAX = 60
_DEPTH_MAX = 12
_PRINTABLE = (datetime.date, datetime.time, datetime.timedelta, decimal.Decimal, uuid.UUID)


def has_base(value: object, *names: str) -> bool:
    return any(base.__name__ in names for base in type(value).__mro__)


def plain(value: Any, *, has_rows: bool = False, parents: tuple[Any, ...] = ()) -> Any:
    """Returns JSON data. An object of a mapper gives only its key, since its row is compared
    anyway, unless `has_rows` says that the value is a stored copy, all of whose data counts."""
    inner = functools.partial(plain, has_rows=has_rows, parents=(*parents, value))
    is_cycle = any(one is value for one in parents)
    if has_base(value, "NonCallableMock") or is_cycle or len(parents) == _DEPTH_MAX:
        return type(value).__name__
    if isinstance(value, enum.Enum):
        return inner(value.value)
    if value is None or isinstance(value, bool | int | float | str):
        return value
    if isinstance(value, bytes | bytearray):
        return value.decode(errors="backslashreplace")
    if isinstance(value, (*_PRINTABLE, os.PathLike)) or has_base(value, "Promise"):
        return str(value)
    if isinstance(value, Mapping):
        return {str(inner(key)): inner(one) for key, one in value.items()}
    if isinstance(value, set | frozenset):
        return sorted((inner(one) for one in value), key=repr)
    if isinstance(value, list | tuple | collections.deque) or has_base(
        value, "QuerySet", "Row", "Record"
    ):
        return [inner(one) for one in value]
    return inner(_contents(value, has_rows))


def _contents(value: Any, has_rows: bool) -> Any:
    attributes = getattr(value, "__dict__", {})
    if _is_response(value):
        return dict(zip(("status", "redirect", "body"), read_result(value), strict=True))
    row = {name: one for name, one in attributes.items() if not name.startswith("_")}
    for read in PROCESS.libraries.object_readers:
        if (stored := read(value)) is not None:
            return {type(value).__name__: row if has_rows else stored.key}
    if dataclasses.is_dataclass(value) and not isinstance(value, type):
        return {field.name: getattr(value, field.name) for field in dataclasses.fields(value)}
    if has_base(value, "BaseModel", "SimpleNamespace"):
        return attributes
    if has_rows and not callable(value):
        slots = [name for base in type(value).__mro__ for name in getattr(base, "__slots__", ())]
        in_slots = {name: getattr(value, name, None) for name in slots if not name.startswith("__")}
        return {type(value).__name__: {**attributes, **in_slots}}
    return type(value).__name__


def _is_response(value: object) -> bool:
    return isinstance(getattr(value, "status_code", None), int)


def read_result(result: Any) -> tuple[int | None, str | None, Any]:
    """Returns the status, the redirect and the JSON body of a response, or else only a value."""
    if not _is_response(result):
        return None, None, plain(result)

    headers = getattr(result, "headers", {})
    # A view of Django REST framework that was called directly has not rendered its data.
    body = None if getattr(result, "is_rendered", True) else plain(getattr(result, "data", None))
    if body is None and "json" in headers.get("Content-Type", ""):
        contents = (getattr(result, name, None) for name in ("content", "body", "data"))
        with contextlib.suppress(ValueError):
            body = json.loads(next((one for one in contents if isinstance(one, bytes)), b""))
    return int(result.status_code), headers.get("Location"), body


def segments(url: str | None) -> list[str] | None:
    return None if url is None else re.findall(r"[^/?&=#]+", url)


def shortened(text: str, length_max: int) -> str:
    """The length is in bytes."""
    data = text.encode(errors="replace")
    if len(data) <= length_max:
        return text
    digest = hashlib.sha256(data).hexdigest()[:12]
    return f"{data[: length_max - len(digest) - 1].decode(errors='ignore')}#{digest}"


def _walk(name: str, data: Any) -> Iterator[tuple[str, Any]]:
    if isinstance(data, dict | list) and data:
        for key, one in data.items() if isinstance(data, dict) else enumerate(data):
            yield from _walk(f"{name}.{key}", one)
    elif data is not None:
        is_exact = type(data) in (bool, int) and abs(data) < 2**63
        value = data if is_exact else shortened(f"{data}".replace("\0", " "), _TEXT_LENGTH_MAX)
        yield shortened(name, _NAME_LENGTH_MAX), value


def leaves(parts: Mapping[str, Any]) -> dict[str, Any]:
    """Returns a field such as `body.items.0.id` for each leaf of some JSON data."""
    found = [leaf for name, data in parts.items() for leaf in _walk(name, data)]
    if len(found) > _LEAVES_MAX:
        found[_LEAVES_MAX:] = [("rest", shortened(repr(found[_LEAVES_MAX:]), _NAME_LENGTH_MAX))]
    return dict(found)


def brief(data: Any) -> str:
    """Formats JSON data for a story."""
    text = repr(data)
    return text if len(text) <= 40 else f"{text[:39]}…"


def item_name(text: str) -> str:
    """Returns a name for `ignore`, in which dots separate the parts of a key or a path."""
    return re.sub(r"[^\w-]+", ".", text, flags=re.ASCII).strip(".")[:120] or "unnamed"


def key_name(key: str) -> str:
    """Like `item_name`, but no two keys get the same."""
    name = item_name(key)
    if name.replace(".", ":") == key.removeprefix(":"):
        return name
    return f"{name}.{hashlib.sha256(key.encode(errors='replace')).hexdigest()[:6]}"
