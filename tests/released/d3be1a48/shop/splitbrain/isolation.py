"""Gives each boot of a node its own modules, random numbers and clock.

All nodes of all seeds share one process. If they also shared the program's global variables, a
value kept there would survive crashes and reach other nodes, and a wrong program would pass.
Installed packages and the standard library stay shared, because importing them again is slow.
`isolate` exempts a package from that.
"""

from __future__ import annotations

import gc
import importlib
import importlib.util
import os
import random
import site
import sys
import sysconfig
import threading
import traceback
from collections.abc import Callable
from importlib.machinery import ModuleSpec
from types import FrameType, ModuleType
from typing import Any

from .wire import Effects

#: The name under which each node runs the program's main file.
MAIN = "__node__"

#: The top-level packages that are the user's own, wherever they are installed.
_own_packages: set[str] = set()
_MAIN_THREAD = threading.get_ident()


def is_main_thread() -> bool:
    """Returns False in a thread that a library has started while it was imported."""
    return threading.get_ident() == _MAIN_THREAD


def isolate(*packages: str) -> None:
    """Marks installed packages as your own: each boot of a node imports them anew, so a crash
    erases their global variables. Call it at the top level of the main file."""
    for name in packages:
        if name in _own_packages:
            continue
        if hasattr(Sandbox, "outside"):
            raise RuntimeError(f"call isolate({name!r}) at the top level of the main file")
        if "." in name:
            raise ValueError(f"isolate takes a top-level package: {name.partition('.')[0]!r}")
        if name == __package__ or name in sys.stdlib_module_names:
            raise ValueError(f"{name!r} cannot be isolated: all nodes share it")
        if importlib.util.find_spec(name) is None:
            raise ValueError(f"there is no package {name!r} to isolate; use its import name")
        _own_packages.add(name)


def isolate_package_of(module: str) -> None:
    """Marks the package of a module that is known to be the user's."""
    package = module.partition(".")[0]
    if package not in ("", "__main__", __package__):
        _own_packages.add(package)


class Program:
    """The user's source files."""

    def __init__(self) -> None:
        self._main = sys.modules["__main__"]
        path = getattr(self._main, "__file__", None)
        if path is None:
            raise RuntimeError("the program must be a file, because each node runs it again")
        with open(path, "rb") as source:
            self._code = compile(source.read(), path, "exec", dont_inherit=True)
        libraries = [sysconfig.get_path(name) for name in ("stdlib", "platstdlib", "purelib")]
        libraries += [*site.getsitepackages(), site.getusersitepackages()]
        libraries.append(os.path.dirname(__file__))
        self._libraries = tuple(os.path.join(os.path.realpath(one), "") for one in libraries)
        isolate_package_of(self._main.__package__ or "")
        self._shared = {"__main__"}
        self.take_modules()

    def run_main(self) -> None:
        """Runs the main file in a new namespace, which imports the user's other modules anew."""
        module = sys.modules[MAIN] = ModuleType(MAIN)
        module.__file__, module.__package__ = self._main.__file__, self._main.__package__
        exec(self._code, vars(module))

    def take_modules(self) -> dict[str, ModuleType]:
        """Removes the user's modules from `sys.modules` and returns them."""
        taken = {}
        if len(sys.modules) != len(self._shared):
            for name in sys.modules.keys() - self._shared:
                if name == MAIN or self._is_users(name, sys.modules[name]):
                    taken[name] = sys.modules.pop(name)
            self._shared = set(sys.modules)
        return taken

    def _is_users(self, name: str, module: ModuleType) -> bool:
        attributes = getattr(module, "__dict__", {})
        path = attributes.get("__file__")
        if path is None:  # A namespace package has only folders.
            path = next(iter(attributes.get("__path__") or ()), None)
            return path is not None and self._is_own(name, path)
        return self.owns(name, path)

    def owns(self, name: str, path: str) -> bool:
        """Returns whether each node loads its own copy of the module in this file."""
        # An extension module cannot be loaded twice.
        return path.endswith(".py") and self._is_own(name, path)

    def _is_own(self, name: str, path: str) -> bool:
        is_marked = name.partition(".")[0] in _own_packages
        return is_marked or not _resolve(path).startswith(self._libraries)


_resolved: dict[str, str] = {}


def _resolve(path: str) -> str:
    if path not in _resolved:
        _resolved[path] = os.path.realpath(path)
    return _resolved[path]


class Refusal:
    """A call that cannot be simulated, and its place."""

    def __init__(self, error: Exception, frame: FrameType) -> None:
        self.error, self.stack = error, traceback.extract_stack(frame)


class Sandbox:
    """The process-wide state of one boot of one node. It is in effect inside a `with` block."""

    #: The sandbox in effect, or the latest one.
    current: Sandbox
    #: The sandbox of code that belongs to no node: imports of libraries, and the cycle collector.
    outside: Sandbox

    def __init__(self, program: Program | None, seed: int) -> None:
        self.seed, self.random = seed, random.Random(seed)
        self.effects = Effects()
        #: This node's part of the state of shared modules, under keys that their patches choose.
        self.state: dict[object, Any] = {}
        #: The first call of the current event that cannot be simulated.
        self.refusal: Refusal | None = None
        #: The wall clock and the time since the boot, in nanoseconds.
        self.now = self.uptime = 0
        #: The nanoseconds that the wall clock is ahead of the `now` of events.
        self.clock_offset = 0
        self._program = program
        self._modules: dict[str, ModuleType] = {}

    def __enter__(self) -> None:
        Sandbox.current = self
        self.random.gauss_next = None  # type: ignore[attr-defined]
        sys.modules.update(self._modules)

    def __exit__(self, *_error: object) -> None:
        for name in self._modules:
            sys.modules.pop(name, None)
        if self._program is not None:
            self._modules.update(self._program.take_modules())

    def copy_of(self, original: type) -> Any:
        """Returns this node's own definition of a class."""
        name = MAIN if original.__module__ == "__main__" else original.__module__
        found: Any = importlib.import_module(name)
        for part in original.__qualname__.split("."):
            found = getattr(found, part, None)
        if found is None:
            raise RuntimeError(
                f"define {original.__name__} at the top level of its file, "
                "outside functions and `if __name__ == ...`"
            )
        return found


def objects_of(kind: type) -> list[Any]:
    """Returns all objects that have exactly this type."""
    return [one for one in gc.get_objects() if type(one) is kind]


#: The functions to call after the import of a shared module. Those under None apply to all.
_import_hooks: dict[str | None, list[Callable[[ModuleType], None]]] = {}


def on_import(name: str | None, hook: Callable[[ModuleType], None]) -> None:
    """Calls `hook` for a shared module, or for all of them, now or once it is imported."""
    _import_hooks.setdefault(name, []).append(hook)
    for loaded, module in list(sys.modules.items()):
        if name in (None, loaded) and isinstance(module, ModuleType):
            hook(module)


def _run_hooks(spec: ModuleSpec, module: Any) -> Any:
    if isinstance(module, ModuleType):
        for hook in (*_import_hooks.get(spec.name, ()), *_import_hooks.get(None, ())):
            hook(module)
    return module


def install_for_one_node() -> None:
    """Runs the hooks of `on_import` in a process that never has more than one node."""
    Sandbox.current = Sandbox.outside = Sandbox(None, 0)
    machinery = vars(sys.modules["_frozen_importlib"])
    load = machinery["_load_unlocked"]
    machinery["_load_unlocked"] = lambda spec: _run_hooks(spec, load(spec))


def install(program: Program) -> None:
    """Makes shared modules load outside any node. Only the first node that needs one imports it,
    so the random numbers that it draws and the handlers that it adds must not be that node's."""
    Sandbox.current = Sandbox.outside = Sandbox(program, 0)
    machinery = vars(sys.modules["_frozen_importlib"])
    load = machinery["_load_unlocked"]

    def load_outside(spec: ModuleSpec) -> Any:
        if not spec.has_location and spec.origin is None:
            return load(spec)  # A namespace package has no code.
        if not is_main_thread():
            return load(spec)
        if spec.has_location and program.owns(spec.name, spec.origin or ""):
            return load(spec)
        node, Sandbox.current = Sandbox.current, Sandbox.outside
        try:
            return _run_hooks(spec, load(spec))
        finally:
            Sandbox.current = node

    machinery["_load_unlocked"] = load_outside
