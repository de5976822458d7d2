"""The test's `check`, and the record of a run that it receives.

The check runs in a fork of its own, where no actor has touched a mock, an outbox or a variable. An
assertion about those would pass on an empty record, so reading them is an error.
"""

from __future__ import annotations

import collections
import contextlib
import dataclasses
import functools
import inspect
import json
import os
import sys
import types
from collections.abc import Callable, Container
from typing import Any, NoReturn

from ..app import files
from .host import reject
from .state import TEST

_RECORD = files.shared("record")
_CONTAINERS = (list, dict, set, collections.deque)


@dataclasses.dataclass(frozen=True)
class Answer:
    actor: str
    status: int | None = None
    value: Any = None
    error: str | None = None


@dataclasses.dataclass(frozen=True)
class Effect:
    name: str
    fields: dict[str, Any]


def record(key: object, entry: Answer | Effect) -> None:
    """Adds an entry to the record of the run. It replaces an earlier one with the same key."""
    descriptor = os.open(_RECORD, os.O_WRONLY | os.O_APPEND | os.O_CREAT, 0o600)
    with os.fdopen(descriptor, "w") as file:
        file.write(json.dumps([key, vars(entry)]) + "\n")


def recorded() -> dict[object, Answer | Effect]:
    with os.fdopen(os.open(_RECORD, os.O_RDONLY | os.O_CREAT, 0o600)) as file:
        entries = map(json.loads, file)
        return {key: (Answer if "actor" in one else Effect)(**one) for key, one in entries}


def refuse_read(what: str) -> NoReturn:
    reject(
        f"`check` reads {what}, but each actor changes only its own process's copy: use the "
        "database, or the arguments of `check(answers, effects)`"
    )


def hide_property(kind: type, name: str, recorders: Container[str]) -> None:
    """Refuses to read a mock's record of its calls. `recorders` has the functions in which the
    mock records a call of the check itself."""
    original = vars(kind).get(name)
    if not isinstance(original, property):
        return

    def read(mock: object) -> object:
        if sys._getframe(1).f_code.co_name not in recorders:
            refuse_read(f"a mock's `{name}`")
        return original.__get__(mock)

    setattr(kind, name, property(read, original.fset))


def _state(value: Any, depth: int = 0) -> object:
    """Summarizes a variable, so that an appended item or an incremented counter shows."""
    if type(value) in (bool, int, float, str):
        return value
    if issubclass(type(value), _CONTAINERS):
        items = value.values() if isinstance(value, dict) else value
        return [_state(one, depth + 1) for one in items] if depth < 2 else len(value)
    # The check loads the objects of mappers again.
    if depth or inspect.ismodule(value):
        return {}
    attributes = getattr(value, "__dict__", {})
    if attributes.keys() & TEST.libraries.marker_attributes:
        return None
    # `setUpTestData` stores its values in the class.
    attributes = collections.ChainMap(
        dict(attributes), *(dict(vars(it)) for it in type(value).__mro__)
    )
    public = {name: _state(one, 2) for name, one in attributes.items() if not name.startswith("_")}
    return {name: state for name, state in public.items() if isinstance(state, int)}


def _variables(check: object) -> dict[str, object]:
    """Returns the variables of a check by their names, and of the helpers in the same file."""
    if isinstance(check, functools.partial):
        arguments = {f"argument {number}": one for number, one in enumerate(check.args, 1)}
        return {**_variables(check.func), **arguments, **check.keywords}
    if isinstance(check, types.MethodType):
        return {**_variables(check.__func__), "self": check.__self__}
    if not isinstance(check, types.FunctionType):
        return {"self": check}

    variables: dict[str, object] = {}
    functions = [check]
    for function in functions:
        found = inspect.getclosurevars(function)
        for name, value in {**found.globals, **found.nonlocals}.items():
            variables.setdefault(name, value)
            is_helper = type(value) is types.FunctionType and value.__globals__ is check.__globals__
            if is_helper and value not in functions:
                functions.append(value)
    return variables


class Check:
    def __init__(self, function: Callable[..., object]) -> None:
        self._function = function
        counts = [count for count in (0, 2) if self._accepts(count)]
        if not counts:
            reject("`check` must be a function of `(answers, effects)`, or one without parameters")
        self._takes_record = counts == [2]
        self._variables = self._read_variables()

    def _accepts(self, count: int) -> bool:
        with contextlib.suppress(TypeError):
            inspect.signature(self._function).bind(*range(count))
            return True
        return False

    def _read_variables(self) -> dict[str, object]:
        return {name: _state(one) for name, one in _variables(self._function).items()}

    def verify_variables(self) -> None:
        """Call it after an actor or a task, in its fork."""
        for name, state in self._read_variables().items():
            if state != self._variables.get(name):
                refuse_read(f"the variable `{name}`")

    def run(self) -> object:
        for hide_record in TEST.libraries.before_check:
            hide_record()

        if not self._takes_record:
            return self._function()
        entries = recorded().values()
        answers = [one for one in entries if isinstance(one, Answer)]
        return self._function(answers, [one for one in entries if isinstance(one, Effect)])

    def verify_result(self, result: object) -> None:
        """A lambda cannot assert, so it returns its condition."""
        if result is not None and not result:
            raise AssertionError(f"the check returns {result!r}")
