"""Runs `splitbrain race` with a test as its program, and waits for the outcome."""

from __future__ import annotations

import contextlib
import ctypes
import dataclasses
import functools
import itertools
import multiprocessing
import os
import select
import shlex
import signal
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable, Sequence
from pathlib import Path
from typing import IO, Literal

from . import command, exchange, findings
from .command import FailureKind, Result
from .reports import Finding

BUDGET_DEFAULT = 1000
#: If the tests apply fewer migrations in all, a second import of the project costs more than their
#: cache saves.
CACHED_MIGRATIONS_MIN = 30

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
_PR_SET_PDEATHSIG = 1


@dataclasses.dataclass(frozen=True)
class Options:
    budget: int = BUDGET_DEFAULT
    #: Whether the first failure ends the search.
    stops_at_failure: bool = False
    #: The only schedule to run.
    schedule: str | None = None
    #: Whether that one stops at `breakpoint()`.
    is_debugging: bool = False
    #: The number of test processes that share the machine.
    workers: int = 1
    #: The time for which an actor may compute between two waits, instead of splitbrain's default.
    timeout_seconds: int | None = None
    #: The untrusted extensions to create, besides those in the environment.
    extensions: Sequence[str] = ()


@dataclasses.dataclass(frozen=True)
class Outcome:
    kind: Literal["passed", "skip", "xfail"] | FailureKind
    #: For a pass, what it covers and what it suspects.
    message: str
    #: Those of the program, which say that a part of it was not tested.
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

    def announce(self, text: str) -> None:
        self.clear()
        self._write(f"\n{self._test}:\n{text}\n")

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
            return self._outcome(result, folder)

    def _arguments(self) -> list[str]:
        # The program's arguments are a part of the key under which its migrations are cached.
        program = [sys.executable, str(_PROGRAM), self.cache_key]
        binaries = os.environ.get("SPLITBRAIN_POSTGRES")
        schedule, timeout = self.options.schedule, self.options.timeout_seconds
        return [
            *("race", str(self.output / exchange.SCENARIO), "--format=json", "--color=never"),
            f"--test={shlex.join(self.test_command)}",
            f"--program={shlex.join(program)}",
            f"--postgres={binaries}" if binaries else "--postgres",
            f"--jobs={max(1, len(os.sched_getaffinity(0)) // self.options.workers)}",
            f"--budget={self.options.budget}" if schedule is None else f"--schedule={schedule}",
            *(["--fail-fast"] if self.options.stops_at_failure else []),
            *([] if timeout is None else [f"--program-timeout={timeout}s"]),
        ]

    def _environment(self) -> dict[str, str]:
        environment = {**os.environ, exchange.FOLDER_VARIABLE: str(self.output)}
        environment.pop(command.DEBUG_VARIABLE, None)
        if self.options.is_debugging:
            environment[command.DEBUG_VARIABLE] = "1"
        if self.options.extensions:
            listed = [environment.get(exchange.EXTENSIONS_VARIABLE, ""), *self.options.extensions]
            environment[exchange.EXTENSIONS_VARIABLE] = ",".join(filter(None, listed))
        return environment

    def _execute(self, arguments: list[str], folder: exchange.Folder) -> Result:
        prctl, parent = ctypes.CDLL(None).prctl, os.getppid()
        with tempfile.TemporaryFile() as stdout, tempfile.TemporaryFile() as stderr:
            process = subprocess.Popen(
                arguments,
                cwd=self.working_directory,
                env=self._environment(),
                stdin=subprocess.DEVNULL,
                stdout=stdout,
                stderr=stderr,
                preexec_fn=functools.partial(_end_with_parent, prctl, os.getpid()),
            )
            announced = 0
            try:
                while process.poll() is None and folder.reason_to_stop() is None:
                    # The test's set-up may have frozen the clock, or mocked `time.sleep`.
                    select.select([], [], [], _POLL_SECONDS)
                    _end_if_orphaned_worker(parent)
                    announced = self._announce(folder, announced)
                    if not self.options.is_debugging:
                        self.progress.show(self._state(folder.runs()))
            except KeyboardInterrupt:
                self._announce(folder, announced)
                raise
            finally:
                # Its servers, programs and folders end with it.
                process.kill()
                process.wait()
                self.progress.clear()
            return Result.of(process.returncode, _text_of(stdout), _text_of(stderr))

    def _announce(self, folder: exchange.Folder, announced: int) -> int:
        """Prints the failures after the first `announced`, and returns the number of all."""
        found = folder.found()
        for finding in found[announced:]:
            if self.description.runner == "unittest":
                finding["command"] = self._command_with_variable(finding)
            self.progress.announce(findings.announcement(finding))
        return len(found)

    def _state(self, runs: int) -> str:
        if runs == 0:
            return "running the fixtures"
        return f"{min(runs, self.options.budget)} of at most {self.options.budget} runs"

    def _outcome(self, result: Result, folder: exchange.Folder) -> Outcome:
        if (stop := folder.reason_to_stop()) is not None:
            return Outcome(stop.kind, stop.message)

        runner, notes = self.description.runner, result.messages("note")
        if runner == "unittest":
            self._repeat_with_variable(result)
        wording = findings.Wording(result, runner, folder.mapper(), folder.lost_threads())
        if result.has_passed:
            return Outcome("passed", wording.summary(), result.messages("warning"), notes)

        # Both make splitbrain report a failure that says nothing about a race.
        if stacks := folder.stacks():
            return Outcome("error", findings.slow_code(stacks, runner), notes=notes)
        if paths := folder.reread_files():
            message = command.join(findings.real_files(paths), wording.failure())
            return Outcome("error", message, notes=notes)
        kind = result.failure_kind()
        # A fixture's object is a mistake in the test, and not a lack of runs.
        if kind == "inconclusive" and result.races[0].get("stale_reads"):
            kind = "error"
        return Outcome(kind, wording.failure(), notes=notes)

    def _command_with_variable(self, finding: Finding) -> str:
        """Splitbrain writes the command of a finding with an option that only pytest has."""
        variable = f"SPLITBRAIN_SCHEDULE={shlex.quote(finding['schedule'])}"
        return f"{variable} {shlex.join(self.test_command)}"

    def _repeat_with_variable(self, result: Result) -> None:
        lists = (
            one for race in result.races for one in (race["findings"], race.get("warnings", []))
        )
        for finding in itertools.chain.from_iterable(lists):
            written, right = finding["command"], self._command_with_variable(finding)
            finding["command"] = right
            if finding["report"] is not None:
                page = Path(finding["report"])
                page.write_bytes(page.read_bytes().replace(written.encode(), right.encode()))


def _end_with_parent(prctl: Callable[..., int], parent: int) -> None:
    """Runs in the new process. The kernel then kills it, however the test runner ends."""
    prctl(_PR_SET_PDEATHSIG, signal.SIGKILL, 0, 0, 0)
    if os.getppid() != parent:
        os._exit(1)


def _end_if_orphaned_worker(parent: int) -> None:
    """A worker of `manage.py test --parallel` would outlive its killed runner, with the search."""
    if multiprocessing.parent_process() is not None and os.getppid() != parent:
        os._exit(1)


def _text_of(file: IO[bytes]) -> str:
    file.seek(0)
    return file.read().decode(errors="replace")
