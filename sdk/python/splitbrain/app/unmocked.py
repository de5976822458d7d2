"""Keeps the application's mocks of the standard library from reaching the SDK's own calls.

The SDK shares its process with the application. If `hashlib.sha256` were mocked for both, different
values would get one digest, and a race could pass. So the SDK's modules use copies of the standard
modules with which they compare values and keep files.
"""

from __future__ import annotations

import genericpath
import hashlib
import io
import json
import marshal
import os
import pickle
import shutil
import zlib
from types import FunctionType, ModuleType

from .. import isolation, patching

_MODULES = (genericpath, hashlib, io, json, marshal, os, os.path, pickle, shutil, zlib)
_SDK_PREFIX = f"{isolation.__package__}."

#: The copy of each module, by the original.
_Copies = dict[ModuleType, ModuleType]


def install() -> None:
    """It must come after the runtime's own patches, so that the copies have them."""
    copies = {module: ModuleType(module.__name__) for module in _MODULES}
    for module, copy in copies.items():
        vars(copy).update({name: _copy_value(one, copies) for name, one in vars(module).items()})

    def use_copies(module: ModuleType) -> None:
        # Attribute access could make a lazy module load itself.
        namespace = object.__getattribute__(module, "__dict__")
        if str(namespace.get("__name__")).startswith(_SDK_PREFIX):
            for name, value in list(namespace.items()):
                if type(value) is ModuleType and value in copies:
                    namespace[name] = copies[value]

    isolation.on_import(None, use_copies)


def _copy_value(value: object, copies: _Copies) -> object:
    """The copy of a function, such as `shutil.copytree`, also calls only copies."""
    if type(value) is ModuleType:
        return copies.get(value, value)
    if isinstance(value, FunctionType) and value.__closure__ is None:
        for module, copy in copies.items():
            if value.__globals__ is vars(module):
                return patching.copy_function(value, vars(copy))
    return value
