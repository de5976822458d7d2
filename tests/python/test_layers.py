"""In `splitbrain.app` and `splitbrain.race`, no code imports a library or uses its private names.

That is the job of `splitbrain.adapters`.
"""

import ast
import re
import sys
import unittest
from collections.abc import Iterator
from pathlib import Path

PACKAGE = Path(__file__).resolve().parents[2] / "sdk/python/splitbrain"
RUNTIME = sorted(
    path for name in ("app", "race", "launcher") for path in (PACKAGE / name).rglob("*.py")
)

#: The private names of the standard library that the runtime uses, by module.
STANDARD = {
    "asyncio": "_GatheringFuture _args _callback _context _csock _exception _get_running_loop "
    "_leave_task _log_traceback _run _set_running_loop _ssock _thread_id",
    "importlib": "_frozen_importlib _frozen_importlib_external",
    "queue": "_PySimpleQueue _qsize",
    "sys": "_current_frames _getframe",
    "tempfile": "_RandomNameSequence _name_sequence",
    "threading": "_PyRLock _active _flag _ident _main_thread _started _value _waiters",
}
#: The calls that reach a module by its name.
LOOKUPS = ("import_module", "__import__", "on_import", "sys.modules.get")
PRIVATE = re.compile(r"_[A-Za-z]\w*")


def own_private_names() -> set[str]:
    """Returns those that the SDK defines or assigns, outside its adapters."""
    names = set()
    for path in [*RUNTIME, *PACKAGE.glob("*.py")]:
        for node in ast.walk(ast.parse(path.read_text())):
            if isinstance(node, ast.FunctionDef | ast.AsyncFunctionDef | ast.ClassDef):
                names.add(node.name)
            elif isinstance(node, ast.Name) and isinstance(node.ctx, ast.Store):
                names.add(node.id)
            elif isinstance(node, ast.Attribute) and ast.unparse(node.value) == "self":
                names.add(node.attr)
    # The runtime adds two to objects of the standard library. `_id` ends the name of a foreign key.
    return names | {"_has_ended", "_origin", "_id"}


ALLOWED = own_private_names() | set(" ".join(STANDARD.values()).split())


def named_modules(node: ast.AST) -> Iterator[str]:
    if isinstance(node, ast.Import):
        yield from (alias.name for alias in node.names)
    elif isinstance(node, ast.ImportFrom) and node.level == 0 and node.module:
        yield node.module
    elif isinstance(node, ast.Call) and ast.unparse(node.func).endswith(LOOKUPS):
        name = node.args[0]
        if not isinstance(name, ast.Constant):
            yield "a computed name"
        elif name.value is not None:  # A hook for all modules names no library.
            yield str(name.value)
    elif isinstance(node, ast.Subscript) and ast.unparse(node.value) == "sys.modules":
        yield str(node.slice.value) if isinstance(node.slice, ast.Constant) else "a computed name"


def used_name(node: ast.AST) -> str:
    if isinstance(node, ast.Attribute):
        return node.attr
    # A text may be the argument of `getattr`, or a key of `vars`.
    return node.value if isinstance(node, ast.Constant) and isinstance(node.value, str) else ""


def violations(source: str) -> list[str]:
    found = []
    for node in ast.walk(ast.parse(source)):
        for module in named_modules(node):
            package = module.partition(".")[0]
            if package not in (*sys.stdlib_module_names, "__main__", "splitbrain"):
                found.append(f"imports {module}")
        if PRIVATE.fullmatch(name := used_name(node)) and name not in ALLOWED:
            found.append(f"uses {name}")
    return found


class Layers(unittest.TestCase):
    def test_only_adapters_know_libraries(self) -> None:
        self.assertGreater(len(RUNTIME), 40)
        found = {str(path.relative_to(PACKAGE)): violations(path.read_text()) for path in RUNTIME}
        self.assertEqual({path: lines for path, lines in found.items() if lines}, {})

    def test_each_way_to_a_library_is_noticed(self) -> None:
        ways = {
            "import django.db": "imports django.db",
            "from celery import Task": "imports celery",
            "importlib.import_module('redis')": "imports redis",
            "import_module(name)": "imports a computed name",
            "isolation.on_import('httpx', patch)": "imports httpx",
            "sys.modules['flask']": "imports flask",
            "sys.modules.get('rq')": "imports rq",
            "model._meta.fields": "uses _meta",
            "vars(row)['_sa_instance_state']": "uses _sa_instance_state",
        }
        self.assertEqual({way: violations(way)[0] for way in ways}, ways)
