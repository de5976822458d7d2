"""Runs `splitbrain race` with a test as its program, and waits for the outcome."""

from __future__ import annotations

import contextlib
import dataclasses
import os
import shlex
import subprocess
import sys
import time
from collections.abc import Callable
from pathlib import Path
from typing import Literal

from . import command, exchange, findings
from .command import FailureKind, Result

BUDGET_DEFAULT = 1000

_PROGRAM = Path(__file__).resolve().parents[1] / "race/__main__.py"
#: Loading this runs the test up to its call, which then writes the real scenario.
_FIRST_SCENARIO = """Scenario(
    title: "A test",
    protocol: System(
        databases: {"db": ()},
        services: {"test": (database: "db", handlers: [(on: Request("run"), do: [Program()])])},
    ),
    workload: Requests([(at: "0s", ask: Call(to: "test.run", fields: {}))]),
    checks: [],
    run: (for: "1s"),
)
"""
_POLL_SECONDS = 0.1
#: The intervals of the progress on a terminal, and in a log.
_TERMINAL_SECONDS = 2
_LOG_SECONDS = 30


@dataclasses.dataclass(frozen=True)
class Options:
    budget: int = BUDGET_DEFAULT
    #: The only schedule to run.
    schedule: str | None = None
    #: Whether that one stops at `breakpoint()`.
    is_debugging: bool = False
    #: The number of test processes that share the machine.
    workers: int = 1


@dataclasses.dataclass(frozen=True)
class Outcome:
    kind: Literal["passed", "skip", "xfail"] | FailureKind
    #: For a pass, what it covers.
    message: str
    warnings: list[str] = dataclasses.field(default_factory=list)
    notes: list[str] = dataclasses.field(default_factory=list)


class Progress:
    """A terminal shows it after the runner's own line, and a log gets a line now and then."""

    def __init__(self, test: str, write: Callable[[str], None], *, is_terminal: bool) -> None:
        self._test, self._write, self._is_terminal = test, write, is_terminal
        self._interval = _TERMINAL_SECONDS if is_terminal else _LOG_SECONDS
        self._shown_at = time.monotonic()

    def show(self, state: str) -> None:
        if time.monotonic() < self._shown_at + self._interval:
            return
        self._shown_at = time.monotonic()
        if self._is_terminal:
            # It saves the cursor, and turns wrapping off meanwhile.
            self._write(f"\x1b7\x1b[?7l\x1b[K {state}\x1b[?7h\x1b8")
        else:
            self._write(f"\n{self._test}: {state} ")

    def clear(self) -> None:
        if self._is_terminal:
            self._write("\x1b[K")


@dataclasses.dataclass(frozen=True)
class Search:
    """The search of one test."""

    description: exchange.Description
    options: Options
    #: The command with which the user runs only this test, and its working directory.
    test_command: list[str]
    working_directory: Path
    #: It covers what the migrations can learn from the test runner.
    cache_key: str
    #: An empty folder, which keeps the reports.
    output: Path
    progress: Progress

    def run(self) -> Outcome:
        if sys.platform != "linux":
            return Outcome("error", "`race` needs Linux; elsewhere, use a container or WSL")
        executable = command.find_executable()
        if executable is None:
            return Outcome("error", command.MISSING)

        with contextlib.closing(exchange.Folder(str(self.output))) as folder:
            folder.write_scenario(_FIRST_SCENARIO)
            folder.describe(self.description)
            result = self._execute([executable, *self._arguments()], folder)
            return _outcome(result, folder)

    def _arguments(self) -> list[str]:
        # The program's arguments are a part of the key under which its migrations are cached.
        program = [sys.executable, str(_PROGRAM), self.cache_key]
        binaries = os.environ.get("SPLITBRAIN_POSTGRES")
        schedule = self.options.schedule
        return [
            *("race", str(self.output / exchange.SCENARIO), "--format=json", "--color=never"),
            f"--test={shlex.join(self.test_command)}",
            f"--program={shlex.join(program)}",
            f"--postgres={binaries}" if binaries else "--postgres",
            f"--jobs={max(1, len(os.sched_getaffinity(0)) // self.options.workers)}",
            f"--budget={self.options.budget}" if schedule is None else f"--schedule={schedule}",
        ]

    def _environment(self) -> dict[str, str]:
        environment = {**os.environ, exchange.FOLDER_VARIABLE: str(self.output)}
        environment.pop(command.DEBUG_VARIABLE, None)
        if self.options.is_debugging:
            environment[command.DEBUG_VARIABLE] = "1"
        return environment

    def _execute(self, arguments: list[str], folder: exchange.Folder) -> Result:
        with subprocess.Popen(
            arguments,
            cwd=self.working_directory,
            env=self._environment(),
            stdin=subprocess.DEVNULL,
            stdout=subprocess.PIPE,
            stderr=subprocess.PIPE,
            encoding="utf-8",
            errors="replace",
        ) as process:
            try:
                while folder.reason_to_stop() is None:
                    with contextlib.suppress(subprocess.TimeoutExpired):
                        stdout, stderr = process.communicate(timeout=_POLL_SECONDS)
                        return Result.of(process.returncode, stdout, stderr)
                    if not self.options.is_debugging:
                        self.progress.show(self._state(folder.runs()))
            finally:
                # Its servers and folders end with it.
                process.kill()
                self.progress.clear()
        return Result.of(process.returncode, "", "")

    def _state(self, runs: int) -> str:
        if runs == 0:
            return "running the fixtures"
        return f"{min(runs, self.options.budget)} of at most {self.options.budget} runs"


def _outcome(result: Result, folder: exchange.Folder) -> Outcome:
    if (stop := folder.reason_to_stop()) is not None:
        return Outcome(stop.kind, stop.message)

    notes, mocks = result.messages("note"), folder.uncompared_mocks()
    if not result.has_passed:
        message = findings.failure(result, mocks, folder.lost_threads())
        return Outcome(result.failure_kind(), message, notes=notes)
    return Outcome("passed", findings.summary(result, mocks), findings.warnings(result), notes)
