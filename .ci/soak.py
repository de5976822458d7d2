"""Runs the randomized tests of the table `soak` on new seeds, for a given time.

The groups of the table take turns, so that each gets the same time. A test's seeds depend only on
the commit, the test and how often it has run, so a soak of one commit can be repeated.
"""

import contextlib
import hashlib
import itertools
import os
import re
import shlex
import signal
import subprocess
import threading
import time
from collections import Counter
from collections.abc import Iterator, Sequence
from concurrent.futures import ThreadPoolExecutor, as_completed
from dataclasses import dataclass
from fnmatch import fnmatchcase

from rust_tests import OPTIMIZED, build, commands, list_tests, program_of
from tables import ROOT, CheckError, rows

FAILURES = "tests/soak_failures.txt"

# The tests' own seeds are below this, and `SPLITBRAIN_FIRST_SEED` takes 32 bits.
SEED_MIN = 10_000_000
SEED_MAX = 2**32 - 1

# A test that runs for longer is assumed not to end.
SECONDS_MAX = 900

# In the table, `PROGRAM/@proptest` stands for the program's property tests.
PROPERTY_TESTS = "@proptest"

# A name that starts so is a pytest test in tests/server. It is not a pattern, and pytest checks it.
SERVER = "server/"

# What cargo and pytest print if a test fails, and not if its build or its installation does.
TEST_FAILED = re.compile(r"^error: test failed|^\d+ failed", re.MULTILINE)

# The process group of each running job, which includes the server that its script started.
RUNNING: set[int] = set()


@dataclass(frozen=True)
class Job:
    """One test, on the seeds from `seed`."""

    test: str
    seed: int

    def command(self) -> str:
        if self.test.startswith(SERVER):
            program = f"{os.environ.get('CARGO_TARGET_DIR', 'target')}/{OPTIMIZED}/splitbrain"
            arguments = ["tests/server/check.sh", program, self.test.removeprefix(SERVER)]
        else:
            [arguments] = commands(OPTIMIZED, [self.test])
        return f"SPLITBRAIN_AMOUNT=full SPLITBRAIN_FIRST_SEED={self.seed} {shlex.join(arguments)}"


def signal_group(process_group: int, number: int) -> None:
    with contextlib.suppress(ProcessLookupError):
        os.killpg(process_group, number)


def run_job(job: Job) -> str | None:
    """Returns the output of a test that fails, or None if it passes."""
    with subprocess.Popen(
        job.command(),
        shell=True,
        cwd=ROOT,
        stdin=subprocess.DEVNULL,
        stdout=subprocess.PIPE,
        stderr=subprocess.STDOUT,
        text=True,
        errors="replace",
        start_new_session=True,
    ) as process:
        RUNNING.add(process.pid)
        try:
            output, _ = process.communicate(timeout=SECONDS_MAX)
        except subprocess.TimeoutExpired:
            # SIGTERM lets a script stop its server.
            signal_group(process.pid, signal.SIGTERM)
            with contextlib.suppress(subprocess.TimeoutExpired):
                process.communicate(timeout=10)
            signal_group(process.pid, signal.SIGKILL)
            return f"The test did not end within {SECONDS_MAX} s."
        finally:
            RUNNING.discard(process.pid)
    if process.returncode and not TEST_FAILED.search(output):
        raise CheckError(f"this command failed outside its test: {job.command()}\n{output}")
    return output if process.returncode else None


def digest(*words: object) -> int:
    return int.from_bytes(hashlib.sha256(repr(words).encode()).digest()[:8], "big")


def jobs(commit: str, tests: Sequence[str]) -> Iterator[Job]:
    """Yields the tests again and again with new seeds, in an order that the commit decides."""
    ordered = sorted(tests, key=lambda test: digest(commit, test))
    for lap in itertools.count():
        for test in ordered:
            yield Job(test, SEED_MIN + digest(commit, test, lap) % (SEED_MAX - SEED_MIN))


def property_test_names() -> set[str]:
    """Returns the names of the functions in `proptest!` blocks."""
    names: set[str] = set()
    for path in [*ROOT.glob("src/**/*.rs"), *ROOT.glob("tests/**/*.rs")]:
        blocks = re.findall(
            r"^( *)(?:\w+::)?proptest! \{$(.*?)^\1\}", path.read_text(), re.M | re.S
        )
        for _, block in blocks:
            names.update(re.findall(r"\bfn (\w+)", block))
    return names


def patterns() -> list[str]:
    return [pattern for _, *patterns in rows(".ci/soak") for pattern in patterns]


def build_and_list(names: Sequence[str]) -> list[str]:
    """Builds what these tests or patterns need, and returns all tests of those Rust programs."""
    programs = sorted({program_of(name) for name in names if not name.startswith(SERVER)})
    build(programs)
    if any(name.startswith(SERVER) for name in names):
        subprocess.run(["cargo", "build", "--locked", "--profile", OPTIMIZED], cwd=ROOT, check=True)
    return [test for program in programs for test in list_tests(OPTIMIZED, program)]


def groups(rust_tests: Sequence[str]) -> dict[str, list[str]]:
    """Returns the tests of each group in the table."""
    tests = [*rust_tests, *(name for name in patterns() if name.startswith(SERVER))]
    properties = property_test_names()

    def matches(test: str, pattern: str) -> bool:
        if pattern == f"{program_of(test)}/{PROPERTY_TESTS}":
            return test.rpartition("::")[2] in properties
        return test == pattern or fnmatchcase(test, pattern)

    found = {}
    for group, *members in rows(".ci/soak"):
        for pattern in members:
            if not any(matches(test, pattern) for test in tests):
                raise CheckError(f"{pattern} in .ci/soak matches no test; correct or remove it")
        found[group] = [test for test in tests if any(matches(test, one) for one in members)]
    return found


def saved_failures() -> list[Job]:
    for row in rows(FAILURES):
        if len(row) != 2 or not row[1].isdecimal():
            raise CheckError(f"{FAILURES}: write the row of {row[0]} as TEST SEED")
    return [Job(test, int(seed)) for test, seed in rows(FAILURES)]


def check_failures(tests: Sequence[str]) -> None:
    """Checks that each saved failure names a test, because cargo passes if it finds none."""
    for job in saved_failures():
        if job.test not in tests and not job.test.startswith(SERVER):
            raise CheckError(f"{FAILURES} names {job.test}, which is not a test; rename it")


def save_failure(job: Job) -> None:
    path = ROOT / FAILURES
    row = f"{job.test} {job.seed}"
    if row not in path.read_text().splitlines():
        with path.open("a") as file:
            print(row, file=file)


class Soak:
    """Hands out jobs to several threads, and collects their results."""

    def __init__(self, commit: str, tests: dict[str, list[str]], seconds: float) -> None:
        self.deadline = time.monotonic() + seconds
        self.tests = tests
        self.queues = {group: jobs(commit, members) for group, members in tests.items()}
        self.seconds = dict.fromkeys(tests, 0.0)
        self.running = Counter[str]()
        self.finished: dict[str, list[Job]] = {group: [] for group in tests}
        self.failures: list[Job] = []
        self.is_stopped = False
        self.lock = threading.Lock()

    def next_job(self) -> tuple[str, Job] | None:
        """Returns a job of the group that has had the least time. A failed test is not repeated."""
        failed = {job.test for job in self.failures}
        left = [group for group, tests in self.tests.items() if not failed.issuperset(tests)]
        if self.is_stopped or not left or time.monotonic() >= self.deadline:
            return None
        group = min(left, key=lambda group: (self.running[group], self.seconds[group]))
        self.running[group] += 1
        return group, next(job for job in self.queues[group] if job.test not in failed)

    def work(self) -> None:
        while True:
            with self.lock:
                chosen = self.next_job()
            if chosen is None:
                return
            group, job = chosen
            start = time.monotonic()
            output = run_job(job)
            with self.lock:
                # A job that Ctrl-C or an error has stopped did not fail.
                if not self.is_stopped:
                    self.record(group, job, time.monotonic() - start, output)

    def record(self, group: str, job: Job, seconds: float, output: str | None) -> None:
        self.running[group] -= 1
        self.seconds[group] += seconds
        self.finished[group].append(job)
        if output is not None:
            self.failures.append(job)
            save_failure(job)
            print(f"{output}\nFAILED {job.command()}\n", flush=True)
        else:
            print(f"ok {seconds:5.1f} s  {job.test} from seed {job.seed}", flush=True)

    def run(self, workers: int) -> None:
        with ThreadPoolExecutor(workers) as pool:
            try:
                for worker in as_completed(pool.submit(self.work) for _ in range(workers)):
                    worker.result()
            finally:
                self.is_stopped = True
                for process_group in list(RUNNING):
                    signal_group(process_group, signal.SIGTERM)

    def summary(self) -> str:
        lines = []
        for group, finished in self.finished.items():
            reached = len({job.test for job in finished})
            lines.append(
                f"{group:12} {len(finished):4} runs of {reached} of its {len(self.tests[group])} "
                f"tests, in {self.seconds[group]:.0f} s"
            )
        if self.failures:
            lines.append(f"\nThese fail, and {FAILURES} now lists them:")
            lines += [f"  {job.command()}" for job in self.failures]
        passed = sum(map(len, self.finished.values())) - len(self.failures)
        lines.append(f"{passed} passed, {len(self.failures)} failed")
        return "\n".join(lines)


def soak(minutes: float) -> bool:
    """Runs a soak after its build, and returns whether it passed."""
    tests = build_and_list(patterns())
    commit = subprocess.check_output(["git", "rev-parse", "HEAD"], cwd=ROOT, text=True).strip()
    print(f"A soak of {minutes:g} min, on seeds derived from {commit[:8]}", flush=True)
    state = Soak(commit, groups(tests), 60 * minutes)
    state.run(os.cpu_count() or 1)
    print(f"\n{state.summary()}")
    if not any(state.finished.values()):
        raise CheckError("no test started in that time; give more minutes")
    return not state.failures


def replay() -> bool:
    """Runs the jobs that failed in earlier soaks, and returns whether they pass now."""
    saved = saved_failures()
    check_failures(build_and_list([job.test for job in saved]))
    failed = [
        job for job in saved if subprocess.run(job.command(), shell=True, cwd=ROOT).returncode
    ]
    for job in failed:
        print(f"FAILED {job.command()}")
    print(f"{len(saved) - len(failed)} passed, {len(failed)} failed")
    return not failed
