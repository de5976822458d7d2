"""Finds the objects of mappers that a function refers to, directly or indirectly."""

from __future__ import annotations

import collections
import contextlib
import dis
import functools
import gc
import types
import uuid
from collections.abc import Iterator, Mapping
from typing import Any

from .. import sources
from .state import TEST

#: The limits of the search for the objects of one actor, which goes breadth first.
_DEPTH_MAX = 7
_OBJECTS_MAX = 20_000
#: The instructions that decide by a value.
_TESTS = ("COMPARE_OP", "CONTAINS_OP", "IS_OP", "POP_JUMP", "TO_BOOL")
#: The packages whose objects refer to no row that an actor uses. Adapters add others.
_OPAQUE = {"asyncio", "logging", "splitbrain", "threading"}


def attributes_of(value: object) -> Mapping[str, Any]:
    """Reads no attribute, because that would evaluate a lazy object."""
    with contextlib.suppress(AttributeError):
        if type(found := object.__getattribute__(value, "__dict__")) is dict:
            return found
    return {}


def columns(value: object) -> list[str]:
    """Returns the attributes of a stored object that are columns, and for any other value none."""
    for mapper in TEST.libraries.mappers:
        if names := mapper.columns(value):
            return names
    return []


def _uses(code: types.CodeType) -> Iterator[tuple[str, str | None]]:
    """Yields each use of a variable, with the attribute if it only passes one on."""
    instructions = list(dis.get_instructions(code))
    for index, load in enumerate(instructions):
        if load.opname in ("LOAD_DEREF", "LOAD_GLOBAL"):
            use, *later = instructions[index + 1 : index + 4]
            is_tested = any(one.opname.startswith(_TESTS) for one in later)
            yield load.argval, use.argval if use.opname == "LOAD_ATTR" and not is_tested else None
    for constant in code.co_consts:
        if isinstance(constant, types.CodeType):
            yield from _uses(constant)


def _is_identifier(value: object, attribute: str | None) -> bool:
    """A test's `item.pk` or `token.key` is what a client sends, and must not follow the row."""
    if attribute is None or not (names := columns(value)) or attribute not in (*names, "pk"):
        return False
    is_key = attribute in ("pk", "id") or attribute.endswith("_id")
    return is_key or isinstance(attributes_of(value).get(attribute), str | uuid.UUID)


def _variables(function: types.FunctionType, skips_identifiers: bool) -> Iterator[object]:
    yield from (function.__defaults__, function.__kwdefaults__)
    cells = dict(zip(function.__code__.co_freevars, function.__closure__ or (), strict=True))
    for name, attribute in _uses(function.__code__):
        with contextlib.suppress(ValueError):
            value = cells[name].cell_contents if name in cells else function.__globals__.get(name)
            if not (skips_identifiers and _is_identifier(value, attribute)):
                yield value


def _is_opaque(kind: type) -> bool:
    package = kind.__module__.partition(".")[0]
    return package in _OPAQUE or package in TEST.libraries.opaque_packages


def _referents(value: Any, skips_identifiers: bool) -> Iterator[object]:
    kind = type(value)
    if kind is types.FunctionType:
        if sources.is_project(value.__code__.co_filename):
            yield from _variables(value, skips_identifiers)
        yield vars(value).get("__wrapped__")
    elif kind is types.MethodType:
        yield from (value.__self__, value.__func__)
    elif kind is functools.partial:
        yield from (value.func, *value.args, *value.keywords.values())
    elif issubclass(kind, dict):
        yield from dict.values(value)
    elif issubclass(kind, list | tuple | set):
        yield from value
    elif kind is not types.ModuleType and not _is_opaque(kind):
        yield from attributes_of(value).values()
        if hasattr(kind, "__slots__"):
            yield from gc.get_referents(value)


def stored_objects(function: object, *, skips_identifiers: bool) -> list[object]:
    found = []
    seen = {id(function)}
    pending = collections.deque([(function, 0)])
    while pending and len(seen) < _OBJECTS_MAX:
        value, depth = pending.popleft()
        if columns(value):
            found.append(value)
        elif depth < _DEPTH_MAX:
            for referent in _referents(value, skips_identifiers):
                if id(referent) not in seen:
                    seen.add(id(referent))
                    pending.append((referent, depth + 1))
    return found
