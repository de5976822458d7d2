"""Derives every usual source of randomness from the current node's seed.

The functions of `random` use one generator, and the operating system's entropy is another. A call
of `random.seed(1)` on every node therefore does not give them all the same UUIDs.
"""

from __future__ import annotations

import base64
import os
import random
import string
from types import FunctionType, ModuleType
from typing import Any

from . import isolation, patching
from .isolation import Sandbox

_Generator = random.Random
_seed = _Generator.seed


def _urandom(size: int, /) -> bytes:
    sandbox = Sandbox.current
    if _urandom not in sandbox.state:
        sandbox.state[_urandom] = _Generator(f"entropy {sandbox.seed}")
    generator: random.Random = sandbox.state[_urandom]
    return generator.randbytes(size)


def _seed_from_entropy(self: random.Random, a: Any = None, version: int = 2) -> None:
    _seed(self, _urandom(32) if a is None else a, version)


class _PerNode(random.Random):
    """A generator of a shared module. Each boot of a node has its own state behind it."""

    def _own(self) -> random.Random:
        sandbox = Sandbox.current
        if self is _DEFAULT:
            return sandbox.random
        if self not in sandbox.state:
            sandbox.state[self] = _Generator()
        generator: random.Random = sandbox.state[self]
        return generator

    def random(self) -> float:
        return self._own().random()

    def getrandbits(self, k: int, /) -> int:
        return self._own().getrandbits(k)

    def gauss(self, mu: float = 0.0, sigma: float = 1.0) -> float:
        return self._own().gauss(mu, sigma)

    def seed(self, a: Any = None, version: int = 2) -> None:
        if a is not None:
            self._own().seed(a, version)

    def getstate(self) -> tuple[Any, ...]:
        return self._own().getstate()

    def setstate(self, state: tuple[Any, ...]) -> None:
        self._own().setstate(state)


#: The generator behind the functions of `random`.
_DEFAULT: random.Random = vars(random)["_inst"]


def _share_generators(module: ModuleType) -> None:
    """Keeps one node's draws from a library's global generators away from other nodes."""
    for value in list(object.__getattribute__(module, "__dict__").values()):
        if type(value) is _Generator:
            value.__class__ = _PerNode


def _patch_uuid(module: ModuleType) -> None:
    # Left alone, `uuid1` asks libuuid, and `getnode` reads the network interfaces.
    patching.redirect(module.getnode, _node_address)
    for name in ("uuid1", "uuid6", "uuid7"):
        if hasattr(module, name):
            _give_own_globals(getattr(module, name), {**vars(module), "_generate_time_safe": None})


def _patch_bcrypt(module: ModuleType) -> None:
    """Its native code draws salts from the kernel."""
    gensalt = module.gensalt
    characters = string.ascii_uppercase + string.ascii_lowercase + string.digits
    to_own_alphabet = bytes.maketrans(f"{characters}+/".encode(), f"./{characters}".encode())

    def seeded(*args: Any, **options: Any) -> Any:
        salt = base64.b64encode(_urandom(16)).rstrip(b"=").translate(to_own_alphabet)
        return gensalt(*args, **options)[: -len(salt)] + salt

    # Before version 4, it uses `os.urandom`.
    if not isinstance(gensalt, FunctionType):
        vars(module)["gensalt"] = seeded


def _node_address() -> int:
    multicast = 1 << 40  # Marks an address as random.
    return multicast | Sandbox.current.seed


def _give_own_globals(function: patching.Function, namespace: dict[str, Any]) -> None:
    """Separates the timestamps and counters that a function of `uuid` keeps between calls."""
    unused = {name: None for name in namespace if name.startswith("_last_timestamp")}

    def call(*args: Any, **options: Any) -> Any:
        state = Sandbox.current.state
        if function not in state:
            state[function] = patching.copy_function(original, {**namespace, **unused})
        return state[function](*args, **options)

    original = patching.redirect(function, call)


def install() -> None:
    real_urandom = patching.redirect(os.urandom, _urandom)
    # Temporary files are real, and other processes must not get the same names.
    real = {"_Random": lambda: _Generator(real_urandom(32))}
    isolation.on_import("tempfile", lambda module: vars(module).update(real))
    if hasattr(os, "getrandom"):
        patching.redirect(os.getrandom, lambda size, flags=0: _urandom(size))
    patching.set_attribute(_Generator, "seed", _seed_from_entropy)
    isolation.on_import(None, _share_generators)
    patching.redirect(random.random, lambda: Sandbox.current.random.random())
    patching.redirect(random.getrandbits, lambda k: Sandbox.current.random.getrandbits(k))
    # These are bound to the methods that `_PerNode` overrides.
    names = ("gauss", "seed", "getstate", "setstate")
    patching.rebind({getattr(random, name): getattr(_DEFAULT, name) for name in names})
    isolation.on_import("uuid", _patch_uuid)
    isolation.on_import("bcrypt", _patch_bcrypt)
