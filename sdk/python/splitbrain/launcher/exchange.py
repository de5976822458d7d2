"""The files that the user's test runner exchanges with the test inside the simulation."""

from __future__ import annotations

import contextlib
import dataclasses
import io
import json
import os
from typing import Literal

#: The environment variable with the path of the folder.
FOLDER_VARIABLE = "SPLITBRAIN_RACE_FOLDER"
SCENARIO = "race.ron"


@dataclasses.dataclass(frozen=True)
class Description:
    """How to run the test again."""

    #: The arguments of the test runner.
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

    def note_uncompared_mock(self, name: str) -> None:
        self._write(f"{name}.mock", "")

    def uncompared_mocks(self) -> list[str]:
        names = os.listdir(self._descriptor)
        return sorted(name.removesuffix(".mock") for name in names if name.endswith(".mock"))

    def _read(self, name: str) -> str:
        """A missing file is empty. `FileIO` also works in a test that mocks `open`."""
        with contextlib.suppress(FileNotFoundError):
            descriptor = os.open(name, os.O_RDONLY, dir_fd=self._descriptor)
            with io.FileIO(descriptor) as file:
                return file.readall().decode()
        return ""

    def _write(self, name: str, text: str) -> None:
        """Replaces a file at once, because the other side may be reading it."""
        # Inside the simulation, `os.getpid` is virtual.
        draft = f"{name}.{os.readlink('/proc/self')}"
        flags = os.O_WRONLY | os.O_CREAT | os.O_TRUNC
        descriptor = os.open(draft, flags, 0o600, dir_fd=self._descriptor)
        with io.BufferedWriter(io.FileIO(descriptor, "w")) as file:
            file.write(text.encode())
        os.rename(draft, name, src_dir_fd=self._descriptor, dst_dir_fd=self._descriptor)
