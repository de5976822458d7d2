"""The files that the user's test runner exchanges with the test inside the simulation."""

from __future__ import annotations

import contextlib
import dataclasses
import hashlib
import io
import json
import os
from typing import Literal

from .reports import Finding

#: The environment variable with the path of the folder.
FOLDER_VARIABLE = "SPLITBRAIN_RACE_FOLDER"
SCENARIO = "race.ron"
#: The environment variable with the untrusted extensions that the database starts with.
EXTENSIONS_VARIABLE = "SPLITBRAIN_EXTENSIONS"

Runner = Literal["pytest", "unittest"]
MapperName = Literal["django", "sqlalchemy"]


def setting(runner: Runner, name: str) -> str:
    """Returns how the user of a runner spells a setting, such as `budget`."""
    if runner == "unittest":
        return f"the variable SPLITBRAIN_{name.upper()}"
    if name in ("commands", "extensions"):
        return f"`splitbrain_{name}` in pytest's configuration"
    return f"--splitbrain-{name}"


@dataclasses.dataclass(frozen=True)
class Description:
    """How to run the test again."""

    runner: Runner
    #: The arguments of pytest, or for another runner those of the interpreter.
    arguments: list[str]
    #: The value of `sys.path`.
    path: list[str]
    file: str
    #: The names of the test's module, of its classes, and of the test itself.
    names: list[str]
    #: The commands that imports and fixtures may run.
    commands: list[str]
    has_django: bool
    #: Whether Django's migrations run in a set-up of their own, which can be cached.
    migrates_first: bool


StopKind = Literal["error", "skip", "xfail"]


@dataclasses.dataclass(frozen=True)
class Stop:
    """A reason to end the search without a verdict."""

    kind: StopKind
    message: str


class Folder:
    """A descriptor still leads to the real folder after a run has covered it with an overlay."""

    def __init__(self, path: str) -> None:
        self._descriptor = os.open(path, os.O_RDONLY | os.O_DIRECTORY)
        #: The start of the path of each file.
        self.prefix = f"/proc/self/fd/{self._descriptor}/"

    def close(self) -> None:
        os.close(self._descriptor)

    def describe(self, description: Description) -> None:
        self._write("test.json", json.dumps(vars(description)))

    def description(self) -> Description:
        return Description(**json.loads(self._read("test.json")))

    def write_scenario(self, text: str) -> None:
        self._write(SCENARIO, text)

    def stop(self, kind: StopKind, message: str) -> None:
        self._write("stop.json", json.dumps(vars(Stop(kind, message))))

    def reason_to_stop(self) -> Stop | None:
        text = self._read("stop.json")
        return Stop(**json.loads(text)) if text else None

    def note_lost_threads(self, names: list[str]) -> None:
        self._write("threads.json", json.dumps(names))

    def lost_threads(self) -> list[str]:
        """Returns the threads of the fixtures that no actor's process has."""
        return list(json.loads(self._read("threads.json") or "[]"))

    def note_runs(self, count: int) -> None:
        self._write("runs", str(count))

    def runs(self) -> int:
        """Returns the number of runs that have started."""
        return int(self._read("runs") or 0)

    def found(self) -> list[Finding]:
        """Returns the failures found so far. The search may still be writing the last line."""
        return [json.loads(line) for line in self._read("found.jsonl").split("\n")[:-1]]

    def note_mapper(self, name: MapperName | None) -> None:
        self._write("mapper.json", json.dumps(name))

    def mapper(self) -> MapperName | None:
        """Returns the object-relational mapper that the project uses."""
        name: MapperName | None = json.loads(self._read("mapper.json") or "null")
        return name

    def note_real_write(self, path: str) -> None:
        """Takes a file that a run changes, and that outlives the run."""
        if not self._read(name := f"{_digest(path)}.written"):
            self._write(name, path)

    def note_real_read(self, path: str) -> None:
        if self._read(f"{_digest(path)}.written"):
            self._write(f"{_digest(path)}.reread", path)

    def reread_files(self) -> list[str]:
        """Returns the real files that a run has read after it or another run had changed them."""
        return sorted(self._read(name) for name in self._names(".reread"))

    def open_stacks(self) -> int:
        """Returns the descriptor to which a process writes its stacks when its time is up."""
        return self._open("stacks", os.O_WRONLY | os.O_CREAT | os.O_APPEND)

    def stacks(self) -> str:
        return self._read("stacks")

    def _names(self, suffix: str) -> list[str]:
        return sorted(name for name in os.listdir(self._descriptor) if name.endswith(suffix))

    def _path(self, name: str) -> str:
        return f"{self.prefix}{name}"

    def _open(self, name: str, flags: int) -> int:
        return os.open(self._path(name), flags, 0o600)

    def _read(self, name: str) -> str:
        """A missing file is empty. `FileIO` also works in a test that mocks `open`."""
        with (
            contextlib.suppress(FileNotFoundError),
            io.FileIO(self._open(name, os.O_RDONLY)) as file,
        ):
            return file.readall().decode(errors="replace")
        return ""

    def _write(self, name: str, text: str) -> None:
        """Replaces a file at once, because the other side may be reading it."""
        # Inside the simulation, `os.getpid` is virtual.
        draft = f"{name}.{os.readlink('/proc/self')}"
        descriptor = self._open(draft, os.O_WRONLY | os.O_CREAT | os.O_TRUNC)
        with io.BufferedWriter(io.FileIO(descriptor, "w")) as file:
            file.write(text.encode(errors="replace"))
        os.rename(self._path(draft), self._path(name))


def _digest(path: str) -> str:
    return hashlib.sha256(os.fsencode(path)).hexdigest()
