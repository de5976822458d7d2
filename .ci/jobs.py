"""Runs each test in a process of its own, one per core, and measures its CPU time.

That time includes the processes that the test waits for, and so omits a server that detaches.
"""

import os
import shlex
import signal
import subprocess
import tempfile
import time
from collections.abc import Callable, Collection, Iterator, Sequence
from dataclasses import dataclass
from typing import IO

from catalog import TARGET, is_for_release, program_of

# A job that runs for longer is assumed not to end. The installations have three builds.
SECONDS_MAX = {"long": 900, "release": 4 * 3600}

# These keep all cores busy, or measure time.
ALONE = ("script/", "server/test_busy_machine.py")
# Some of these measure how long a page takes, so only one browser runs at a time.
BROWSER = "browser/"

# This test needs a server, which the script starts.
LIVE_SQL_TEST = "lib/sql::postgres_tests::a_live_server_gives_the_same_answers"
LIVE_SQL_SCRIPT = "tests/postgresql/differential.sh"


@dataclass(frozen=True)
class Job:
    """One test, on its fixed seeds or on those from `first_seed`."""

    test: str
    first_seed: int | None = None

    def __str__(self) -> str:
        return self.test if self.first_seed is None else f"{self.test} from seed {self.first_seed}"

    def command(self, executable: str | None = None) -> list[str]:
        """Returns the job's command. Without its `executable`, a Rust test is run by cargo."""
        program, _, path = self.test.partition("/")
        command = ["env", "SPLITBRAIN_AMOUNT=full"]
        if self.first_seed is not None:
            command.append(f"SPLITBRAIN_FIRST_SEED={self.first_seed}")
        if program == "script":
            return [*command, ".ci/run", "script", path]
        if program == "server":
            return [*command, "tests/server/check.sh", f"{TARGET}/optimized/splitbrain", path]
        if self.test == LIVE_SQL_TEST:
            return [*command, LIVE_SQL_SCRIPT, "--profile", "optimized"]
        target = "--lib" if program == "lib" else f"--test={program}"
        cargo = ["cargo", "test", "--locked", "--profile", "optimized", target, "--"]
        harness = [executable] if executable else cargo
        return [*command, *harness, "--include-ignored", "--exact", path]

    def repetition(self) -> list[str]:
        """Returns the command for a person. Only `.ci/run` builds what a test of pytest needs."""
        if program_of(self.test) != "server":
            return self.command()
        if self.first_seed is not None:
            return [".ci/run", "long", f"{self.test}@{self.first_seed}"]
        return [".ci/run", "release" if is_for_release(self.test) else "long", self.test]

    def can_run_beside(self, others: Collection["Job"]) -> bool:
        for other in others:
            if self.test.startswith(ALONE) or other.test.startswith(ALONE):
                return False
            # Two runs of one test would write the same files.
            if self.test == other.test:
                return False
            if self.test.startswith(BROWSER) and other.test.startswith(BROWSER):
                return False
        return True


@dataclass(frozen=True)
class Outcome:
    job: Job
    has_passed: bool
    wall_seconds: float
    cpu_seconds: float


@dataclass(frozen=True)
class Process:
    job: Job
    child: subprocess.Popen[bytes]
    output: IO[bytes]
    start: float


# Returns a job that can run beside the running ones, or None.
Source = Callable[[Collection[Job]], Job | None]


def in_order(jobs: Sequence[Job]) -> Source:
    """Returns a source of these jobs. One that must wait is overtaken by later ones."""
    pending = list(jobs)

    def take(running: Collection[Job]) -> Job | None:
        for index, job in enumerate(pending):
            if job.can_run_beside(running):
                return pending.pop(index)
        return None

    return take


@dataclass(frozen=True)
class Runner:
    executables: dict[str, str]
    seconds_max: float
    # The measurements and benchmarks of `release` print their results.
    shows_passes: bool = False
    workers: int = os.cpu_count() or 1

    def run(self, source: Source) -> Iterator[Outcome]:
        """Prints and yields the outcome of each job, until none runs and the source has none."""
        running: dict[int, Process] = {}
        try:
            while True:
                jobs = [process.job for process in running.values()]
                if len(jobs) < self.workers and (job := source(jobs)):
                    process = self.start(job)
                    running[process.child.pid] = process
                elif running:
                    pid, status, usage = os.wait4(-1, 0)
                    yield self.finish(running.pop(pid), status, usage.ru_utime + usage.ru_stime)
                else:
                    return
        finally:
            for process in running.values():
                process.child.send_signal(signal.SIGTERM)
                process.child.wait()
                process.output.close()

    def start(self, job: Job) -> Process:
        # `timeout` passes a signal on to the whole job, so that a script stops its server.
        limit = ["timeout", "--verbose", "--kill-after=10", str(self.seconds_max)]
        output = tempfile.TemporaryFile()  # noqa: SIM115
        child = subprocess.Popen(
            [*limit, *job.command(self.executables.get(program_of(job.test)))],
            stdin=subprocess.DEVNULL,
            stdout=output,
            stderr=subprocess.STDOUT,
        )
        return Process(job, child, output, time.monotonic())

    def finish(self, process: Process, status: int, cpu_seconds: float) -> Outcome:
        process.child.returncode = os.waitstatus_to_exitcode(status)
        with process.output as output:
            if status != 0 or self.shows_passes:
                output.seek(0)
                print(output.read().decode(errors="replace"))
            if status == 0:
                print(f"ok {cpu_seconds:7.1f} s  {process.job}", flush=True)
            else:
                print(f"FAILED {shlex.join(process.job.repetition())}\n", flush=True)
        return Outcome(process.job, status == 0, time.monotonic() - process.start, cpu_seconds)
