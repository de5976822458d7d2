"""Starts each run from the files that the set-up has left.

The instances of one run share its files, which survive their crashes. Each run has a copy of the
temporary folder and the media folder, and `overlays` of the project's folder and of `/tmp`. A write
to any other place is real, and gets a warning.
"""

from __future__ import annotations

import contextlib
import io
import itertools
import os
import random
import shutil
import sys
import tempfile
from collections.abc import Hashable, Iterable
from typing import Any

from .. import wire
from . import bytecode, database, overlays
from .models import Correction
from .state import PROCESS

#: A descriptor that each process points at the files of its run. So their paths, which an
#: application may store in the database, are the same in every run.
_FOLDER = os.open(os.devnull, os.O_RDONLY)
_ROOT = f"/proc/self/fd/{_FOLDER}"
TEMPORARY, MEDIA = f"{_ROOT}/tmp", f"{_ROOT}/media"
#: The number of the run that is the set-up.
SETUP_RUN = 0

#: The positions of the changed path, and of the descriptor that it is relative to, in each event.
_CHANGES = {
    "open": (0, None),
    "os.link": (1, 3),
    "os.mkdir": (0, 2),
    "os.remove": (0, 1),
    "os.rename": (1, 3),
    "os.rmdir": (0, 1),
    "os.symlink": (1, 2),
    "os.truncate": (0, None),
    "sqlite3.connect": (0, None),
}
_WRITE_FLAGS = os.O_WRONLY | os.O_RDWR | os.O_CREAT | os.O_TRUNC


class _Names(tempfile._RandomNameSequence):  # type: ignore[name-defined,misc]
    """Names for temporary files. They leave the application's own random numbers alone."""

    #: This hides a property of the base class.
    rng = random.Random(0)


_NAMES = _Names()


def _point_at(folder: str) -> None:
    descriptor = os.open(folder, os.O_RDONLY | os.O_DIRECTORY)
    os.dup2(descriptor, _FOLDER)
    os.close(descriptor)


def _copy(source: str, target: str) -> None:
    shutil.copytree(source, target, symlinks=True)


def shared(name: str) -> str:
    """Returns the path of a file of the SDK's own, which the instances of one run share."""
    return f"{_ROOT}/{name}"


def read_shared(name: str) -> bytes:
    """A missing file is empty. `FileIO` also works in a test that mocks `open`."""
    with contextlib.suppress(FileNotFoundError), io.FileIO(shared(name)) as file:
        return file.readall()
    return b""


def write_shared(name: str, data: bytes, mode: str = "wb") -> None:
    with io.BufferedWriter(io.FileIO(shared(name), mode)) as file:
        file.write(data)


def changed_name(event: str, arguments: tuple[Any, ...]) -> str | None:
    """Returns the path that an audit event is about to change, if any."""
    if event not in _CHANGES or (event == "open" and not arguments[2] & _WRITE_FLAGS):
        return None
    position, base = _CHANGES[event]
    if not isinstance(arguments[position], str | bytes | os.PathLike):
        return None
    name = os.fsdecode(arguments[position])
    if event == "sqlite3.connect" and (name in ("", ":memory:") or name.startswith("file:")):
        return None
    if base is not None and arguments[base] not in (None, -1):
        name = os.path.join(f"/proc/self/fd/{arguments[base]}", name)
    if event == "os.mkdir" and os.path.isdir(name):
        return None
    return name


def _is_bytecode(path: str) -> bool:
    prefix = sys.pycache_prefix
    return "__pycache__" in path or (prefix is not None and overlays.is_within(path, prefix))


class Run:
    """The files of one run."""

    def __init__(
        self,
        storage: str,
        source: str,
        covered: Iterable[str],
        bytecode_cache: bytecode.Cache,
        is_setup: bool,
    ) -> None:
        self._storage, self._is_setup = storage, is_setup
        self._bytecode_cache = bytecode_cache
        self._files = f"{storage}/files"
        _copy(source, self._files)
        views = {one: overlays.mount(one, f"{storage}/{nth}") for nth, one in enumerate(covered)}
        self._views = {folder: view for folder, view in views.items() if view is not None}
        self._private: list[str] = []

    def enter(self, seed: int) -> None:
        """Makes a new fork use these files."""
        _point_at(self._files)
        _NAMES.rng = random.Random(f"files {seed}")
        if not PROCESS.has(Correction.EMPTY_MEDIA_ROOT) and PROCESS.original_media is not None:
            with contextlib.suppress(OSError):
                os.rmdir(MEDIA)
                os.makedirs(PROCESS.original_media, exist_ok=True)
                os.symlink(PROCESS.original_media, MEDIA)
        if self._views:
            overlays.cover(self._views)
        if not self._is_setup:
            self._private = [
                *self._views,
                os.path.realpath(self._files),
                os.path.realpath(database.HOST),
            ]
            self._private += ["/dev", "/proc"]
            sys.addaudithook(self._audit)
            self._bytecode_cache.install()

    def remove(self) -> None:
        for view in self._views.values():
            overlays.unmount(view)
        shutil.rmtree(self._storage, ignore_errors=True)

    def outliving_path(self, name: str) -> str | None:
        """Returns the real path of a file, unless changes of it end with the run."""
        if name.startswith(tuple(PROCESS.policy.own_folders)):
            return None
        path = os.path.realpath(name)
        is_private = any(overlays.is_within(path, one) for one in self._private)
        is_shared_memory = overlays.is_within(path, "/dev/shm")
        return path if (is_shared_memory or not is_private) and not _is_bytecode(path) else None

    def _audit(self, event: str, arguments: tuple[Any, ...]) -> None:
        name = changed_name(event, arguments)
        if name is not None and (path := self.outliving_path(name)):
            wire.warn(
                f"the application writes {path}, which outlives the run, so a seed may depend on "
                "earlier ones: put it below `tempfile.gettempdir()`"
            )


class Store:
    """The files of the runs of this process. Creating it sends the import's own to `folder`."""

    def __init__(self, folder: str) -> None:
        self.folder, self._imported = folder, f"{folder}/import"
        # Only one of a command's processes runs the set-up.
        self._shared = os.environ.get("SPLITBRAIN_SCRATCH", folder)
        self._left_by_setup = f"{self._shared}/application-files"
        self._runs: dict[Hashable, Run] = {}
        self._numbers = itertools.count()
        self._bytecode_cache = bytecode.Cache(f"{self._shared}/bytecode")

        project = [os.getcwd(), os.path.dirname(os.path.abspath(sys.argv[0]))]
        has_mounts = overlays.enter_namespace()
        self._covered = overlays.coverable([*project, "/tmp", "/var/tmp"]) if has_mounts else []

        for name in ("tmp", "media"):
            os.makedirs(f"{self._imported}/{name}")
        _point_at(self._imported)
        os.environ["TMPDIR"] = tempfile.tempdir = TEMPORARY
        vars(tempfile)["_name_sequence"] = _NAMES

    def run(self, number: Hashable) -> Run:
        """Returns the files of a run, and creates them at its first boot."""
        if number not in self._runs:
            is_setup = number == SETUP_RUN
            is_set_up = not is_setup and os.path.exists(self._left_by_setup)
            source = self._left_by_setup if is_set_up else self._imported
            storage = f"{self.folder}/run-{next(self._numbers)}"
            # What the set-up writes in the project's folder is real, so every process sees it.
            covered = () if is_setup else self._covered
            self._runs[number] = Run(storage, source, covered, self._bytecode_cache, is_setup)
        return self._runs[number]

    def keep_only(self, numbers: Iterable[Hashable]) -> None:
        for number in self._runs.keys() - numbers:
            self._runs.pop(number).remove()

    def start_from_current(self) -> None:
        """Makes the calling fork's files the start of the runs that it serves from now on."""
        self._left_by_setup = os.path.realpath(_ROOT)
        self._runs.clear()

    def publish(self, database: str | None) -> None:
        """Makes the calling fork's files the start of all runs. A command's first set-up of each
        database wins, and continues with the files of the one before it."""
        mark = f"{self._left_by_setup}.{database}"
        if database is not None and not os.path.exists(mark):
            os.mkdir(mark)
            shutil.rmtree(self._left_by_setup, ignore_errors=True)
        draft = f"{self._left_by_setup}-{os.readlink('/proc/self')}"
        _copy(_ROOT, draft)
        try:
            os.rename(draft, self._left_by_setup)
        except OSError:
            shutil.rmtree(draft)
