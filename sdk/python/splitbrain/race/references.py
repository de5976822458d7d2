"""Finds the objects of mappers that a function refers to, directly or indirectly."""

from __future__ import annotations

import collections
import contextlib
import dis
import functools
import gc
import inspect
import types
import uuid
from collections.abc import Iterator, Mapping
from typing import Any, NamedTuple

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


class _Use(NamedTuple):
    """One use of a variable, such as `self.item.pk`."""

    variable: str
    attributes: list[str]
    #: Whether the code decides by the value of the first attribute, of the second, and so on.
    are_tested: list[bool]


def _uses(code: types.CodeType) -> Iterator[_Use]:
    instructions = list(dis.get_instructions(code))
    for index, load in enumerate(instructions):
        if load.opname not in ("LOAD_DEREF", "LOAD_GLOBAL") and "LOAD_FAST" not in load.opname:
            continue
        # Since Python 3.13, one instruction may load two local variables.
        *others, variable = load.argval if isinstance(load.argval, tuple) else [load.argval]
        yield from (_Use(one, [], []) for one in others)

        use, position = _Use(variable, [], []), index + 1
        while instructions[position].opname in ("LOAD_ATTR", "LOAD_METHOD"):
            later = instructions[position + 1 : position + 3]
            use.attributes.append(instructions[position].argval)
            use.are_tested.append(any(one.opname.startswith(_TESTS) for one in later))
            position += 1
        yield use
    for constant in code.co_consts:
        if isinstance(constant, types.CodeType):
            yield from _uses(constant)


def _is_test_case(value: object) -> bool:
    return any(base.__module__ == "unittest.case" for base in type(value).__mro__)


def _used_part(value: object, use: _Use) -> tuple[object, str | None]:
    """Returns the object that a use needs, with the attribute if it only passes one on. A test
    case holds the objects of all its tests, so only the named one counts."""
    depth = 0
    if _is_test_case(value) and use.attributes:
        member = inspect.getattr_static(value, use.attributes[0], None)
        if isinstance(member, types.FunctionType):
            return types.MethodType(member, value), None
        if type(member) is property and member.fget is not None:
            return types.MethodType(member.fget, value), None
        if not hasattr(type(member), "__get__"):
            value, depth = member, 1

    is_passed_on = depth < len(use.attributes) and not use.are_tested[depth]
    return value, use.attributes[depth] if is_passed_on else None


def is_identifier(value: object, attribute: str | None) -> bool:
    """A test's `item.pk` or `token.key` is what a client sends, and must not follow the row."""
    if attribute is None or not (names := columns(value)) or attribute not in (*names, "pk"):
        return False
    is_key = attribute in ("pk", "id") or attribute.endswith("_id")
    return is_key or isinstance(attributes_of(value).get(attribute), str | uuid.UUID)


def _variables(
    function: types.FunctionType, skips_identifiers: bool, case: object = None
) -> Iterator[object]:
    """`case` is the test case to which the function is bound, if any."""
    yield from (function.__defaults__, function.__kwdefaults__)
    code = function.__code__
    known = {} if case is None else dict.fromkeys(code.co_varnames[:1], case)
    for name, cell in zip(code.co_freevars, function.__closure__ or (), strict=True):
        with contextlib.suppress(ValueError):  # The cell is empty.
            known[name] = cell.cell_contents

    for use in _uses(code):
        if use.variable in known:
            value = known[use.variable]
        elif use.variable not in (*code.co_varnames, *code.co_freevars):
            value = function.__globals__.get(use.variable)
        else:
            continue
        value, attribute = _used_part(value, use)
        if not (skips_identifiers and is_identifier(value, attribute)):
            yield value


def _is_opaque(kind: type) -> bool:
    package = kind.__module__.partition(".")[0]
    return package in _OPAQUE or package in TEST.libraries.opaque_packages


def _is_code(member: object) -> bool:
    """Returns whether a class attribute is a method, a property or a class, and not data."""
    return hasattr(type(member), "__get__") or issubclass(type(member), type)


def _is_plain_test_method(method: types.MethodType) -> bool:
    """A decorator or `super()` passes the test case on in a way that its code does not show."""
    function = method.__func__
    if not _is_test_case(method.__self__) or type(function) is not types.FunctionType:
        return False
    return function.__code__.co_argcount > 0 and not function.__closure__


def _referents(value: Any, skips_identifiers: bool) -> Iterator[object]:
    kind = type(value)
    if kind is types.FunctionType:
        if sources.is_project(value.__code__.co_filename):
            yield from _variables(value, skips_identifiers)
        yield vars(value).get("__wrapped__")
    elif kind is types.MethodType and _is_plain_test_method(value):
        if sources.is_project(value.__func__.__code__.co_filename):
            yield from _variables(value.__func__, skips_identifiers, value.__self__)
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
        if _is_test_case(value):
            # `setUpTestData` stores its objects in the class.
            for base in kind.__mro__:
                yield from (one for one in vars(base).values() if not _is_code(one))
        if hasattr(kind, "__slots__"):
            yield from gc.get_referents(value)


def stored_objects(function: object, *, skips_identifiers: bool) -> list[object]:
    found = []
    # It keeps the objects alive, so that no other gets their id.
    seen = {id(function): function}
    pending = collections.deque([(function, 0)])
    while pending and len(seen) < _OBJECTS_MAX:
        value, depth = pending.popleft()
        if columns(value):
            found.append(value)
        elif depth < _DEPTH_MAX:
            for referent in _referents(value, skips_identifiers):
                if id(referent) not in seen:
                    seen[id(referent)] = referent
                    pending.append((referent, depth + 1))
    return found
