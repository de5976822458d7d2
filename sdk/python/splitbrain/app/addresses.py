"""Numbers objects in the order of their first use, in place of their addresses.

A set of objects is ordered by their hashes, which Python derives from addresses. The numbers are
the hashes of the objects of every class that is defined from here on, and the `id` of the project's
code. Libraries keep the real `id`, because they share its values with C.
"""

from __future__ import annotations

import asyncio
import concurrent.futures
import ctypes
import functools
import itertools
import sys
import threading
import weakref
from collections.abc import Iterator
from importlib.machinery import ModuleSpec
from types import ModuleType
from typing import Any

from .. import patching, sources

#: The index of `tp_hash` among the words of a `PyTypeObject`, and its number for `PyType_GetSlot`.
_HASH_WORD, _HASH_SLOT = 15, 59
#: Ids look like the addresses of a real process.
_FIRST_ID = 0x6000_0000_0000
#: The names that show that a file's ids are addresses, or keys that it shares with a library.
_NEEDS_ADDRESSES = (b"ctypes", b"cffi", b"deepcopy", b"Pickler", b"get_objects")


class _Numbering:
    def __init__(self) -> None:
        self.counter: Iterator[int] = itertools.count(1)
        #: The number of each object, and what keeps the entry valid, by the object's address.
        self.numbers: dict[int, int] = {}
        self.keepers: dict[int, object] = {}
        #: The addresses of the objects that allow no weak reference, and so are kept alive.
        self.pinned: list[int] = []


_NUMBERING = _Numbering()


def boot(seed: int) -> None:
    """Gives each boot numbers of its own, as each process has addresses of its own."""
    _NUMBERING.counter = itertools.count((1 << 32) + seed % (1 << 32) * 257)
    _NUMBERING.pinned.clear()


def _number(value: object, /) -> int:
    address = id(value)
    try:
        return _NUMBERING.numbers[address]
    except KeyError:
        pass
    try:
        _NUMBERING.keepers[address] = weakref.ref(value, functools.partial(_forget, address))
    except TypeError:
        _NUMBERING.keepers[address] = value
        _NUMBERING.pinned.append(address)
    number = _NUMBERING.numbers[address] = next(_NUMBERING.counter)
    return number


def _forget(address: int, _reference: object = None) -> None:
    del _NUMBERING.numbers[address], _NUMBERING.keepers[address]


def release() -> None:
    """Frees the objects that only their numbers keep alive. Their finalizers may wait."""
    probe = {0: object()}
    addresses, _NUMBERING.pinned = _NUMBERING.pinned, []
    for address in addresses:
        if sys.getrefcount(_NUMBERING.keepers[address]) > sys.getrefcount(probe[0]):
            _NUMBERING.pinned.append(address)
        else:
            _forget(address)


@functools.cache
def _has_virtual_ids(path: str) -> bool:
    if not sources.is_project(path):
        return False
    with open(path, "rb") as source:
        text = source.read()
    return not any(name in text for name in _NEEDS_ADDRESSES)


def _id_for_caller(value: object, /) -> int:
    caller = sys._getframe(1).f_code.co_filename
    return _FIRST_ID + 16 * _number(value) if _has_virtual_ids(caller) else id(value)


def _offer_id(namespace: dict[str, Any]) -> None:
    """Shadows `id` in one of the project's modules, which costs the libraries nothing."""
    path = namespace.get("__file__")
    if isinstance(path, str) and _has_virtual_ids(path):
        # `import *` may pass it on to a module that needs addresses.
        namespace.setdefault("id", _id_for_caller)


def _rehash(kind: type) -> None:
    """Gives an existing class the slot that calls `object.__hash__`, which later classes have."""
    get_slot = ctypes.PYFUNCTYPE(ctypes.c_size_t, ctypes.py_object, ctypes.c_int)(
        ("PyType_GetSlot", ctypes.pythonapi)
    )
    later = type("Later", (), {})
    words, later_words = ((ctypes.c_size_t * 16).from_address(id(one)) for one in (kind, later))
    if later_words[_HASH_WORD] == get_slot(later, _HASH_SLOT):
        words[_HASH_WORD] = later_words[_HASH_WORD]


def install() -> None:
    patching.set_attribute(object, "__hash__", _number)
    for kind in (asyncio.Future, asyncio.Task, concurrent.futures.Future, threading.Thread):
        _rehash(kind)

    machinery = vars(sys.modules["_frozen_importlib"])
    create = machinery["module_from_spec"]

    def create_with_id(spec: ModuleSpec) -> Any:
        module = create(spec)
        if type(module) is ModuleType:
            _offer_id(vars(module))
        return module

    machinery["module_from_spec"] = create_with_id
    _offer_id(vars(sys.modules["__main__"]))
