"""Checks what an adapter uses of its library, so that another version gets a clear refusal."""

from __future__ import annotations

import contextlib
import dataclasses
import functools
import importlib
import os
import traceback
from collections.abc import Callable
from types import ModuleType
from typing import Any, NoReturn, ParamSpec, TypeVar

from .. import guards, isolation, patching
from ..patching import Function

_Parameters = ParamSpec("_Parameters")
_Result = TypeVar("_Result")

_ADAPTERS = os.path.join(os.path.dirname(__file__), "")


@dataclasses.dataclass(frozen=True)
class Adapter:
    #: The library's name for pip.
    name: str
    #: The versions that are known to work. Others are tried too.
    versions: str

    def refuse(self, lack: str) -> NoReturn:
        guards.refuse(
            f"splitbrain does not support {self._installed()}, in which {lack}: "
            f"use {self.name} {self.versions}"
        )

    def guard(self, function: Callable[_Parameters, _Result]) -> Callable[_Parameters, _Result]:
        """Decorates a function that uses the library. A name that the adapter itself misses causes
        a refusal, while the errors of the library and of the application pass unchanged."""

        @functools.wraps(function)
        def guarded(*arguments: _Parameters.args, **options: _Parameters.kwargs) -> _Result:
            try:
                return function(*arguments, **options)
            except AttributeError as error:
                if not _is_raised_by_adapter(error):
                    raise
                lack = str(error)
            self.refuse(lack)

        return guarded

    def on_import(self, module: str, patch: Callable[[ModuleType], None]) -> None:
        """Calls `patch` now, or once the application has imported the module."""
        isolation.on_import(module, self.guard(patch))

    def module(self, name: str) -> Any:
        """Imports one of the library's modules."""
        try:
            return importlib.import_module(name)
        except ModuleNotFoundError as error:
            is_own_submodule = "." in (error.name or "") and name.startswith(error.name or "")
            if not is_own_submodule:
                raise
        self.refuse(f"there is no module {name}")

    def replace(self, owner: Any, name: str, value: object) -> None:
        """Replaces an attribute that a module or a class must already have."""
        self._require(owner, name)
        if isinstance(owner, type):
            patching.set_attribute(owner, name, value)
        else:
            setattr(owner, name, value)

    def wrap(self, owner: Any, name: str, wrapper: Function) -> None:
        """Replaces a function or a method. `wrapper` gets the original as its first argument."""
        self._require(owner, name)
        original, guarded = getattr(owner, name), self.guard(wrapper)

        @functools.wraps(original)
        def wrapped(*arguments: object, **options: object) -> object:
            return guarded(original, *arguments, **options)

        self.replace(owner, name, wrapped)

    def _require(self, owner: Any, name: str) -> None:
        if not hasattr(owner, name):
            self.refuse(f"`{getattr(owner, '__name__', type(owner).__name__)}` has no `{name}`")

    def _installed(self) -> str:
        from importlib import metadata  # It is slow to import, and only a refusal needs it.

        with contextlib.suppress(metadata.PackageNotFoundError):
            return f"{self.name} {metadata.version(self.name)}"
        return f"this version of {self.name}"


def _is_raised_by_adapter(error: BaseException) -> bool:
    *_, (innermost, _line) = traceback.walk_tb(error.__traceback__)
    return innermost.f_code.co_filename.startswith(_ADAPTERS)
