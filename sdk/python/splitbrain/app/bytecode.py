"""Shares the bytecode of the modules that the application imports only during a run.

Python's own cache cannot, because a run's files end with the run. In a fresh checkout, each run
would compile these modules again. An entry is named by its source's digest, so none is stale.
"""

from __future__ import annotations

import contextlib
import hashlib
import io
import marshal
import os
import sys
from importlib.machinery import SourceFileLoader
from typing import Any

from .. import patching
from .state import PROCESS

_compile_source: patching.Function = SourceFileLoader.source_to_code


class Cache:
    def __init__(self, folder: str) -> None:
        os.makedirs(folder, exist_ok=True)
        # A descriptor still leads to the real folder after a run has covered it with an overlay.
        self._prefix = f"/proc/self/fd/{os.open(folder, os.O_PATH)}/"
        PROCESS.policy.own_folders.add(self._prefix)

    def install(self) -> None:
        """Makes this fork use the cache for the modules that have no bytecode of their own."""
        # The result of the application's own hook may depend on more than the source.
        if SourceFileLoader.source_to_code is not _compile_source:
            return

        def source_to_code(loader: object, data: object, *arguments: Any, **options: Any) -> Any:
            if not isinstance(data, bytes):
                return _compile_source(loader, data, *arguments, **options)
            name = hashlib.sha256(repr((data, arguments, options)).encode()).hexdigest()
            entry = self._read(name)
            if entry is None:
                entry = marshal.dumps(_compile_source(loader, data, *arguments, **options))
                self._write(name, entry)
            # Loading may reorder a constant set, so even the run that has compiled it loads it.
            return marshal.loads(entry)

        patching.set_attribute(SourceFileLoader, "source_to_code", source_to_code)
        # Under an overlay, Python's own files would be written and lost in every run.
        sys.dont_write_bytecode = True

    def _read(self, name: str) -> bytes | None:
        """`FileIO` also works in a test that mocks `open`."""
        with contextlib.suppress(OSError), io.FileIO(self._prefix + name) as file:
            return file.readall()
        return None

    def _write(self, name: str, entry: bytes) -> None:
        """An entry appears atomically, because another run may be reading it."""
        # Inside the simulation, `os.getpid` is virtual.
        draft = f"{self._prefix}{name}.{os.readlink('/proc/self')}"
        with contextlib.suppress(OSError):
            with io.BufferedWriter(io.FileIO(draft, "w")) as file:
                file.write(entry)
            os.rename(draft, self._prefix + name)
