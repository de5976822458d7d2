"""Runs the commands of the fixture `sweep`, and quotes them for a shell."""

from __future__ import annotations

import os
import shlex
import shutil
import subprocess
from collections.abc import Sequence
from dataclasses import dataclass
from pathlib import Path

from .sdk import command


@dataclass(frozen=True)
class Simulator:
    executable: str
    #: The working directory of every command.
    folder: Path
    #: The directory in which the user started pytest, and will paste a command.
    shell_folder: Path
    #: The folders that the program needs for the same imports as the test.
    import_paths: Sequence[Path]

    def execute(
        self, arguments: Sequence[str], *, scratch: Path, debug: bool = False
    ) -> command.Result:
        """Runs a command. It writes its files to `scratch`, unless `--out` names a folder."""
        words = [self.executable, *arguments, "--format", "json", "--color", "never"]
        if not any(word.partition("=")[0] == "--out" for word in arguments):
            words += ["--out", str(scratch)]
        environment = {**os.environ, **self._variables()}
        environment.pop(command.DEBUG_VARIABLE, None)
        if debug:
            environment[command.DEBUG_VARIABLE] = "1"
        process = subprocess.run(
            words,
            cwd=self.folder,
            env=environment,
            stdin=subprocess.DEVNULL,
            capture_output=True,
            encoding="utf-8",
            errors="replace",
            check=False,
        )
        return command.Result.of(process.returncode, process.stdout, process.stderr)

    def shell_command(self, arguments: Sequence[str]) -> str:
        """Returns a command for a POSIX shell in `shell_folder`."""
        on_path = shutil.which("splitbrain")
        is_on_path = (
            on_path and os.path.isabs(on_path) and os.path.samefile(on_path, self.executable)
        )
        words = [f"{name}={shlex.quote(value)}" for name, value in self._variables().items()]
        words.append(shlex.join(["splitbrain" if is_on_path else self.executable, *arguments]))
        line = " ".join(words)
        if self.folder == self.shell_folder:
            return line
        folder = os.path.join(os.curdir, os.path.relpath(self.folder, self.shell_folder))
        return f"(cd {shlex.quote(folder)} && {line})"

    def _variables(self) -> dict[str, str]:
        """Returns the environment variables that differ from those of the user's shell."""
        inherited = [path for path in os.environ.get("PYTHONPATH", "").split(os.pathsep) if path]
        # Relative entries would change their meaning in `folder`.
        paths = [
            str(self.shell_folder / path) for path in [*map(str, self.import_paths), *inherited]
        ]
        return {} if paths == inherited else {"PYTHONPATH": os.pathsep.join(paths)}
