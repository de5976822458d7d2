"""Records what the import and the set-up ask of the machine: files, folders and variables.

The record has the first answer to each question, because a later one may not be what the code saw.
"""

from __future__ import annotations

import contextlib
import glob
import os
import stat
import sys
from collections.abc import Iterator
from importlib.machinery import FileFinder
from typing import Any

from .. import patching
from . import files, native_io, places

#: The modules that list every folder of `sys.path`, but look only for some names.
_SEARCHERS = ("importlib._bootstrap_external", "_frozen_importlib_external")
_METADATA_SEARCHERS = ("importlib.metadata", "importlib_metadata")
#: These stand for all names in a folder, and for those of the metadata of packages.
ALL_NAMES, METADATA = "*", "*-info"
_MACHINE = ("/proc/", "/sys/", "/dev/null", "/dev/tty", "/dev/std", "/dev/urandom")
#: Running the tests creates these, and no set-up depends on them.
_CACHE_FOLDERS = ("__pycache__/", ".pytest_cache/")


def status_of(path: str) -> list[object]:
    """Returns what code can learn of a path without opening it, apart from its times."""
    found: list[object] = []
    with contextlib.suppress(OSError, ValueError):
        found.append(os.readlink(path))
    with contextlib.suppress(OSError, ValueError):
        status = os.stat(path)
        found += [status.st_mode, status.st_size if stat.S_ISREG(status.st_mode) else 0]
    return found


def listing_of(folder: str) -> list[str]:
    """Returns the names in a folder. That of a subfolder ends with a slash."""
    try:
        with os.scandir(folder) as entries:
            names = [one.name + "/" * one.is_dir() for one in entries]
    except (OSError, ValueError):
        return []
    return sorted(name for name in names if name not in _CACHE_FOLDERS)


class Recorder:
    def __init__(self) -> None:
        self.read: set[str] = set()
        self.written: set[str] = set()
        self.statuses: dict[str, list[object]] = {}
        self.listings: dict[str, list[str]] = {}
        #: What was looked for in each folder: modules, `METADATA` or `ALL_NAMES`.
        self.sought: dict[str, set[str]] = {}
        self.variables: set[str] = set()
        #: Whether code has gone through all variables, and so has also learnt which are absent.
        self.has_listed_variables = False
        #: The reason that the record may be incomplete.
        self.gap: str | None = None
        self.is_on = False
        # Under `race`, the first folder of the path has the SDK, and perhaps all other packages.
        self._project = {os.getcwd()}
        if not glob.glob(os.path.join(glob.escape(sys.path[0]), "*.dist-info")):
            self._project.add(os.path.abspath(sys.path[0]))
        self._skipped: tuple[str, ...] = _MACHINE
        self._watcher: native_io.Watcher | None = None

    def skip(self, folder: str) -> None:
        """Leaves out the reads in one of the command's own folders."""
        # Resolving the path would record its parents, which a later command may not have.
        with self._paused():
            self._skipped += (f"{folder}/", f"{os.path.realpath(folder)}/")

    def start(self) -> None:
        self.written.clear()
        self._watcher = native_io.Watcher(sorted(self._project))
        self.is_on = True

    def stop(self) -> None:
        watcher, self._watcher = self._watcher, None
        self.is_on = False
        if watcher is None:
            return
        watcher.finish()
        self.gap = self.gap or watcher.gap
        self.written |= watcher.written
        for path in (*watcher.read, *module_files()):
            self.note_read(path)

    @contextlib.contextmanager
    def _paused(self) -> Iterator[None]:
        was_on, self.is_on = self.is_on, False
        try:
            yield
        finally:
            self.is_on = was_on

    def _resolve(self, name: object, folder: int | None = None) -> str | None:
        """Returns an absolute path, or None for one that is no input."""
        if not isinstance(name, str | bytes | os.PathLike):
            return None
        path = os.fsdecode(name)
        if not os.path.isabs(path):
            base = os.getcwd() if folder is None else os.readlink(f"/proc/self/fd/{folder}")
            path = os.path.join(base, path)
        return None if f"{path}/".startswith(self._skipped) or _is_bytecode(path) else path

    def note_status(self, name: object, folder: int | None = None) -> str | None:
        path = self._resolve(name, folder)
        if path is not None and path not in self.statuses:
            with self._paused():
                self.statuses[path] = status_of(path)
        return path

    def note_read(self, name: object) -> None:
        if path := self.note_status(name):
            self.read.add(path)

    def note_search(self, name: object, sought: str) -> None:
        folder = self._resolve(".", name) if isinstance(name, int) else self._resolve(name or ".")
        if folder is None:
            return
        if folder not in self.listings:
            with self._paused():
                self.listings[folder] = listing_of(folder)
        self.sought.setdefault(folder, set()).add(sought)


RECORDER = Recorder()
#: The functions with which Python and pytest create the folders of their bytecode.
_CACHERS = ("set_data", "try_makedirs")


def _is_bytecode(path: str) -> bool:
    """The folder of `PYTHONPYCACHEPREFIX` may hold other files too."""
    prefix = sys.pycache_prefix
    if prefix is None or not f"{path}/".startswith(os.path.join(prefix, "")):
        return "/__pycache__" in path
    frames = places.callers(sys._getframe())
    return ".pyc" in os.path.basename(path) or any(one.f_code.co_name in _CACHERS for one in frames)


def module_files() -> list[str]:
    # Attribute access could make a lazy module load itself.
    modules = [one for one in list(sys.modules.values()) if issubclass(type(one), type(sys))]
    paths = [object.__getattribute__(one, "__dict__").get("__file__") for one in modules]
    return [path for path in paths if isinstance(path, str)]


def _audit(event: str, arguments: tuple[Any, ...]) -> None:
    if not RECORDER.is_on:
        return
    if event in ("os.listdir", "os.scandir"):
        caller = sys._getframe(1).f_globals.get("__name__")
        if caller not in _SEARCHERS:
            sought = METADATA if caller in _METADATA_SEARCHERS else ALL_NAMES
            RECORDER.note_search(arguments[0], sought)
    elif event == "open" and not arguments[2] & (os.O_WRONLY | os.O_TRUNC):
        RECORDER.note_read(arguments[0])
    elif event == "sqlite3.connect" and arguments[0] not in ("", ":memory:"):
        RECORDER.gap = f"it opens the SQLite database {arguments[0]}"
    elif event == "exec" and hasattr(arguments[0], "co_filename"):
        # A module that fails, or that is loaded by its path, is not in `sys.modules`.
        RECORDER.note_read(arguments[0].co_filename)

    name = files.changed_name(event, arguments)
    if name is not None and name != os.devnull and not _is_bytecode(name):
        RECORDER.written.add(name)


def _record_statuses(function: patching.Function) -> None:
    def call(path: Any, *arguments: Any, **options: Any) -> Any:
        if RECORDER.is_on:
            RECORDER.note_status(path, options.get("dir_fd"))
        return original(path, *arguments, **options)

    # Redirecting changes the function's hash, and `shutil` looks for it in these sets.
    sets = (os.supports_dir_fd, os.supports_effective_ids, os.supports_fd)
    memberships = [one for one in (*sets, os.supports_follow_symlinks) if function in one]
    original = patching.redirect(function, call)
    for members in memberships:
        members.add(function)


def _is_copied_for_cgi() -> bool:
    """Django imports `wsgiref`, which copies all variables for a server that never runs here."""
    frames = places.callers(sys._getframe())
    return any(frame.f_globals.get("__name__") == "wsgiref.handlers" for frame in frames)


def install() -> None:
    def find_spec(finder: FileFinder, fullname: str, target: Any = None) -> Any:
        if RECORDER.is_on:
            RECORDER.note_search(finder.path, fullname.rpartition(".")[2])
        return find(finder, fullname, target)

    def get_variable(environment: Any, name: Any) -> Any:
        if RECORDER.is_on and isinstance(name, str | bytes) and not _is_copied_for_cgi():
            RECORDER.variables.add(os.fsdecode(name))
        return get(environment, name)

    def list_variables(environment: Any) -> Any:
        if RECORDER.is_on and not _is_copied_for_cgi():
            RECORDER.has_listed_variables = True
        return iterate(environment)

    find = FileFinder.find_spec
    get, iterate = type(os.environ).__getitem__, type(os.environ).__iter__
    patching.set_attribute(type(os.environ), "__iter__", list_variables)
    patching.set_attribute(FileFinder, "find_spec", find_spec)
    patching.set_attribute(type(os.environ), "__getitem__", get_variable)
    for function in (os.stat, os.lstat, os.access, os.readlink):
        _record_statuses(function)
    sys.addaudithook(_audit)
