"""Shows that no code can retrieve a future's outcome, although the future is still referenced.

    tasks.add(asyncio.create_task(audit()))    # If no other line reads `tasks`, no line awaits it.

The search covers the project's global variables, and the attributes of its objects and classes.
"""

from __future__ import annotations

import ast
import functools
import sys
import weakref
from collections import deque
from collections.abc import Iterator
from types import ModuleType
from typing import Any

from .. import sources

#: The methods of futures and of containers that give out neither a future nor its outcome.
_BLIND_METHODS = {"add", "append", "cancel", "cancelled", "clear", "discard", "done", "remove"}
_CONTAINERS = (deque, dict, list, set)


def are_write_only(reference: weakref.ref[Any]) -> bool:
    """Returns whether every reference to a future is under a name that the project never reads."""
    # Versions of Python count a local variable differently, but an item of a list alike.
    items = [reference(), object()]
    references = sys.getrefcount(items[0]) - sys.getrefcount(items[1])
    future = items[0]
    if future is None:
        return False

    modules = [one for one in list(sys.modules.values()) if _is_project_module(one)]
    holders = [(name, value) for name, value in _variables(modules) if _count(future, value)]
    if sum(_count(future, value) for _name, value in holders) != references:
        return False

    names = {name for name, _value in holders}
    paths = {vars(one)["__file__"] for one in modules}
    return not any(names & _names_read_in(path) for path in paths)


def _is_project_module(module: object) -> bool:
    if not issubclass(type(module), ModuleType):
        return False
    # Attribute access could make a lazy module load itself.
    path = object.__getattribute__(module, "__dict__").get("__file__")
    return isinstance(path, str) and sources.is_project(path)


def _variables(modules: list[ModuleType]) -> Iterator[tuple[str, Any]]:
    """Yields the names and values of variables, and each container only once."""
    names = {one.__name__ for one in modules}
    pending: list[Any] = list(modules)
    seen = {id(one) for one in pending}
    while pending:
        for name, value in list(vars(pending.pop()).items()):
            if id(value) in seen:
                continue
            yield name, value

            kind = value if issubclass(type(value), type) else type(value)
            is_own = kind.__module__ in names and hasattr(value, "__dict__")
            if is_own or kind in _CONTAINERS:
                seen.add(id(value))
            if is_own:
                pending.append(value)


def _count(future: object, value: Any) -> int:
    if type(value) not in _CONTAINERS:
        return int(value is future)
    return sum(one is future for one in (value.values() if type(value) is dict else value))


@functools.cache
def _names_read_in(path: str) -> frozenset[str]:
    """Returns the variables and attributes whose values, or items, a file may pass on or await."""
    with open(path, "rb") as source:
        tree = ast.parse(source.read())

    names = set()
    for parent in ast.walk(tree):
        for node in ast.iter_child_nodes(parent):
            if isinstance(node, ast.Name | ast.Attribute):
                if isinstance(node.ctx, ast.Load) and not _is_blind_use(parent):
                    names.add(node.id if isinstance(node, ast.Name) else node.attr)
            elif isinstance(node, ast.alias) and node.asname:
                names.add(node.name)
            elif isinstance(node, ast.Constant) and isinstance(node.value, str):
                names.add(node.value)  # It may be the argument of `getattr`.
    return frozenset(names)


def _is_blind_use(parent: ast.AST) -> bool:
    if isinstance(parent, ast.Attribute):
        return parent.attr in _BLIND_METHODS
    if isinstance(parent, ast.Subscript):
        return not isinstance(parent.ctx, ast.Load)
    if isinstance(parent, ast.Call):
        return isinstance(parent.func, ast.Name) and parent.func.id == "len"
    return isinstance(parent, ast.Compare | ast.If)
