"""Finds and runs the `splitbrain` executable, and quotes its commands for a shell."""

from __future__ import annotations

import contextlib
import json
import os
import shlex
import shutil
import subprocess
from collections.abc import Sequence
from dataclasses import dataclass
from importlib import metadata
from pathlib import Path
from typing import Any

import pytest

#: An object in the output of `--format json`.
Report = dict[str, Any]

DEBUG_VARIABLE = "SPLITBRAIN_DEBUG"


def find_executable() -> str | None:
    """Prefers the wheel's executable, because its environment may not be activated."""
    with contextlib.suppress(metadata.PackageNotFoundError):
        for file in metadata.files("splitbrain") or []:
            if file.name in ("splitbrain", "splitbrain.exe") and os.path.isfile(str(file.locate())):
                return os.path.realpath(str(file.locate()))
    found = shutil.which("splitbrain")
    return found and os.path.abspath(found)


def terminal(config: pytest.Config) -> contextlib.AbstractContextManager[None]:
    """Suspends pytest's capture of output."""
    capture = config.pluginmanager.getplugin("capturemanager")
    return capture.global_and_fixture_disabled() if capture else contextlib.nullcontext()


@dataclass(frozen=True)
class Result:
    code: int
    reports: list[Report]
    #: The diagnostics of a scenario or a program that did not load.
    mistakes: list[Report]
    stderr: str

    @staticmethod
    def of(code: int, stdout: str, stderr: str) -> Result:
        objects = _objects(stdout)
        return Result(
            code,
            reports=[one for one in objects if one.get("type") in ("sweep", "run", "race")],
            mistakes=[one for one in objects if one.get("type") == "mistake"],
            stderr=stderr.strip(),
        )

    @property
    def has_passed(self) -> bool:
        # `--dry-run` and `--help` exit with 0, but report no run.
        return self.code == 0 and bool(self.reports)


@dataclass(frozen=True)
class Simulator:
    executable: str
    #: The working directory of every command.
    folder: Path
    #: The directory in which the user started pytest, and will paste a command.
    shell_folder: Path
    #: The folders that the program needs for the same imports as the test.
    import_paths: Sequence[Path]

    def execute(self, arguments: Sequence[str], *, scratch: Path, debug: bool = False) -> Result:
        """Runs a command. It writes its files to `scratch`, unless `--out` names a folder."""
        command = [self.executable, *arguments, "--format", "json", "--color", "never"]
        if not any(word.partition("=")[0] == "--out" for word in arguments):
            command += ["--out", str(scratch)]
        environment = {**os.environ, **self._variables()}
        environment.pop(DEBUG_VARIABLE, None)
        if debug:
            environment[DEBUG_VARIABLE] = "1"
        process = subprocess.run(
            command,
            cwd=self.folder,
            env=environment,
            stdin=subprocess.DEVNULL,
            capture_output=True,
            encoding="utf-8",
            errors="replace",
            check=False,
        )
        return Result.of(process.returncode, process.stdout, process.stderr)

    def shell_command(self, arguments: Sequence[str]) -> str:
        """Returns a command for a POSIX shell in `shell_folder`."""
        on_path = shutil.which("splitbrain")
        is_on_path = (
            on_path and os.path.isabs(on_path) and os.path.samefile(on_path, self.executable)
        )
        words = [f"{name}={shlex.quote(value)}" for name, value in self._variables().items()]
        words.append(shlex.join(["splitbrain" if is_on_path else self.executable, *arguments]))
        command = " ".join(words)
        if self.folder == self.shell_folder:
            return command
        folder = os.path.join(os.curdir, os.path.relpath(self.folder, self.shell_folder))
        return f"(cd {shlex.quote(folder)} && {command})"

    def _variables(self) -> dict[str, str]:
        """Returns the environment variables that differ from those of the user's shell."""
        inherited = [path for path in os.environ.get("PYTHONPATH", "").split(os.pathsep) if path]
        # Relative entries would change their meaning in `folder`.
        paths = [
            str(self.shell_folder / path) for path in [*map(str, self.import_paths), *inherited]
        ]
        return {} if paths == inherited else {"PYTHONPATH": os.pathsep.join(paths)}


def _objects(stdout: str) -> list[Report]:
    try:
        document = json.loads(stdout)
    except ValueError:
        return []
    if isinstance(document, dict):
        return [document]
    return document if isinstance(document, list) else []
