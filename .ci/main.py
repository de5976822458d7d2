"""The commands `long` and `release` of `.ci/run`, and two steps of its short checks."""

import hashlib
import os
import re
import shlex
import signal
import subprocess
import sys
import time
from collections.abc import Sequence
from datetime import datetime, timezone
from pathlib import Path

import catalog
import soak
import times
from catalog import TARGET, CheckError, matching, require_matches
from jobs import SECONDS_MAX, Job, Outcome, Runner, in_order

LONG_MINUTES = 40
NEW_SEEDS_MINUTES_MIN = 5
# The start of the names of the tests that mount a loop device.
NEEDS_ROOT = "search/explore::file_systems::real_ext4::a_real_ext4_"

NO_MATCH = """\
these filters match no test of this command. The other command may have the test; a name starts
with its program, as in patterns/raft::, and `.ci/run --help` has more examples"""


def git(*arguments: str) -> str:
    return subprocess.check_output(["git", *arguments], text=True).strip()


def selected(names: Sequence[str], filters: Sequence[str]) -> set[str]:
    return set(matching(names, filters) if filters else names)


def times_file() -> Path:
    return TARGET / "test-times.txt"


def summarize(outcomes: Sequence[Outcome]) -> bool:
    """Stores the times, prints the highest and the failures, and returns whether all passed."""
    times.store(times_file(), outcomes)
    minutes = sum(outcome.cpu_seconds for outcome in outcomes) / 60
    print(f"\nThe most expensive tests, of {minutes:.1f} minutes of CPU time in all:")
    for outcome in sorted(outcomes, key=lambda outcome: -outcome.cpu_seconds)[:10]:
        print(f"{outcome.cpu_seconds:10.1f} s  {outcome.job}")
    print(f"{times_file()} has the latest time of every test.")
    failed = [outcome.job for outcome in outcomes if not outcome.has_passed]
    for job in failed:
        print(f"FAILED {shlex.join(job.repetition())}")
    print(f"{len(outcomes) - len(failed)} passed, {len(failed)} failed")
    return not failed


def long_minutes(filters: Sequence[str]) -> int:
    text = os.environ.get("SPLITBRAIN_MINUTES", "0" if filters else str(LONG_MINUTES))
    if not text.isdecimal():
        raise CheckError(f"SPLITBRAIN_MINUTES is {text!r}; set it to a whole number")
    return int(text)


def seeded_job(name: str, tests: Sequence[str]) -> Job | None:
    """Returns the job that a filter such as `patterns/raft::a@7` names."""
    test, _, seed = name.rpartition("@")
    is_known = test in tests or soak.is_pytest_case(test)
    return Job(test, int(seed)) if is_known and seed.isdecimal() else None


def long(filters: Sequence[str], executables: dict[str, str]) -> bool:
    """Runs the tests on their fixed seeds, then the regressions, and then the soak."""
    deadline = time.monotonic() + 60 * long_minutes(filters)
    tests = catalog.tests(executables)
    fixed = {name: Job(name) for name in catalog.suites(tests)["long"]}
    fixed |= {f"regressions/{job.test}@{job.first_seed}": job for job in soak.regressions(tests)}
    fixed |= {name: job for name in filters if (job := seeded_job(name, tests))}
    groups = soak.groups(tests)
    soaked = [f"seeds/{test}" for group in groups.values() for test in group.tests]
    # New seeds take minutes, so only a filter that asks for them selects them.
    if filters:
        soaked = matching(soaked, [it for it in filters if it.startswith("seeds/")])
    require_matches([*fixed, *soaked], filters, NO_MATCH)

    runner = Runner(executables, SECONDS_MAX["long"])
    chosen = selected(list(fixed), filters)
    jobs = [job for name, job in fixed.items() if name in chosen]
    outcomes = list(runner.run(in_order(times.longest_first(times_file(), jobs))))
    if soaked:
        key = f"{git('rev-parse', 'HEAD')} {datetime.now(timezone.utc).date()}"
        deadline = max(deadline, time.monotonic() + 60 * NEW_SEEDS_MINUTES_MIN)
        print(f"\nNew seeds of {key}, for {(deadline - time.monotonic()) / 60:.0f} minutes")
        for group in groups.values():
            group.tests[:] = [test for test in group.tests if f"seeds/{test}" in soaked]
        state = soak.Soak(groups, key, deadline)
        for outcome in runner.run(state.take):
            state.record(outcome)
            outcomes.append(outcome)
        if state.failed:
            print(f"\n{soak.FAILURES} now lists the failures of new seeds:")
            for outcome in outcomes:
                if outcome.job.first_seed is not None and not outcome.has_passed:
                    print(outcome.job.test, outcome.job.first_seed)
    return summarize(outcomes)


def digest_of_checkout() -> str:
    """Covers all that decides a test's result. The installations use the commit, not the files."""
    variables = sorted(it for it in os.environ.items() if it[0].startswith("SPLITBRAIN_"))
    compiler = subprocess.check_output(["rustc", "--version"], text=True)
    digest = hashlib.sha256(repr([git("rev-parse", "HEAD^{tree}"), compiler, variables]).encode())
    names = git("ls-files", "-z", "--cached", "--others", "--exclude-standard").split("\0")
    for path in filter(Path.is_file, map(Path, sorted(names))):
        digest.update(bytes(path) + hashlib.sha256(path.read_bytes()).digest())
    return digest.hexdigest()[:16]


def release(filters: Sequence[str], executables: dict[str, str], built_from: str = "") -> bool:
    """Runs the tests that have not yet passed on the files with the digest `built_from`."""
    built_from = built_from or digest_of_checkout()
    names = catalog.suites(catalog.tests(executables))["release"]
    require_matches(names, filters, NO_MATCH)
    chosen = selected(names, filters)
    skipped = {name for name in chosen if name.startswith(NEEDS_ROOT) and os.geteuid() != 0}
    chosen -= skipped

    progress = TARGET / "release-progress" / built_from
    progress.parent.mkdir(parents=True, exist_ok=True)
    progress.touch()
    passed = dict(line.split() for line in progress.read_text().splitlines())
    outcomes = [Outcome(Job(it), True, 0, float(passed[it])) for it in chosen if it in passed]
    if outcomes:
        print(f"Passed already: {len(outcomes)}. To repeat those tests, remove {progress}")

    pending = [Job(name) for name in names if name in chosen and name not in passed]
    runner = Runner(executables, SECONDS_MAX["release"], shows_passes=True)
    for outcome in runner.run(in_order(times.longest_first(times_file(), pending))):
        outcomes.append(outcome)
        if outcome.has_passed and digest_of_checkout() == built_from:
            with progress.open("a") as file:
                print(outcome.job.test, outcome.cpu_seconds, file=file)
    for name in sorted(skipped):
        print(f"SKIPPED {name}: it needs root")
    return summarize(outcomes)


def run_interpreted(executable: str) -> bool:
    """Runs the quick tests that `cargo test` skips only because they need an interpreter."""
    ignored = catalog.listed_paths(executable, "--ignored")
    # Only a run prints the reasons. This one selects just the tests that it then skips.
    command = [executable, "--format=pretty", "--exact", "", *ignored]
    printed = subprocess.check_output(command, text=True)
    paths = re.findall(r"^test (\S+) \.\.\. ignored, needs", printed, re.MULTILINE)
    if not paths:
        raise CheckError('no test of `command` is ignored with a reason that starts with "needs"')
    return subprocess.run([executable, "--ignored", "--exact", *paths]).returncode == 0


def check_tables(executables: dict[str, str]) -> bool:
    """Checks that no table has a stale name. Every profile has the same tests."""
    tests = catalog.tests(executables)
    suites = catalog.suites(tests)
    soaked = sum(len(group.tests) for group in soak.groups(tests).values())
    print(f"`long` has {len(suites['long'])} tests, and `release` has {len(suites['release'])}.")
    print(f"The soak has {soaked} tests and {len(soak.regressions(tests))} regressions.")
    return True


def dispatch(arguments: Sequence[str]) -> bool:
    match arguments:
        case ["long", *filters]:
            return long(filters, catalog.build("optimized"))
        case ["release", *filters]:
            built_from = digest_of_checkout()
            return release(filters, catalog.build("optimized"), built_from)
        case ["interpreted"]:
            return run_interpreted(catalog.build("dev")["command"])
        case ["tables"]:
            return check_tables(catalog.build("dev"))
    raise CheckError("wrong arguments; `.ci/run --help` lists them")


def main() -> int:
    os.chdir(catalog.ROOT)
    # A cancelled job of CI stops its tests as Ctrl-C does.
    signal.signal(signal.SIGTERM, signal.default_int_handler)
    try:
        return 0 if dispatch(sys.argv[1:]) else 1
    except CheckError as error:
        print(f"error: {error}", file=sys.stderr)
        return 2
    except subprocess.CalledProcessError as error:
        # The command has printed its own errors.
        return error.returncode
    except KeyboardInterrupt:
        return 130


if __name__ == "__main__":
    sys.exit(main())
