"""The soak: it runs the randomized tests of the table `soak` on new seeds, for a given time.

A test's seeds depend only on the commit, the date and how often the test has run. So each night
tries other seeds, even without a new commit. A failure is saved, and later runs as a regression.
"""

import hashlib
import re
import time
from collections import Counter
from collections.abc import Collection, Sequence
from dataclasses import dataclass

from catalog import ROOT, CheckError, matching, require_matches, rows
from jobs import Job, Outcome

TABLE = ".ci/soak"
FAILURES = "tests/soak_failures.txt"

# The tests' own seeds are below this, and `SPLITBRAIN_FIRST_SEED` takes 32 bits.
SEED_MIN = 10_000_000
SEED_MAX = 2**32 - 1


@dataclass(frozen=True)
class Group:
    weight: int
    tests: list[str]


def digest(*words: object) -> int:
    return int.from_bytes(hashlib.sha256(repr(words).encode()).digest()[:8], "big")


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


def is_pytest_case(name: str) -> bool:
    """Returns whether a name such as `server/FILE::FUNCTION[CASE]` has an existing function."""
    parts = re.fullmatch(r"(server/\w+\.py)::(\w+)(\[.*\])?", name)
    if not parts:
        return False
    path = ROOT / "tests" / parts[1]
    return path.exists() and f"def {parts[2]}(" in path.read_text()


def groups(tests: Sequence[str]) -> dict[str, Group]:
    """Returns the groups of the table, by name."""
    properties = property_test_names()
    found = {}
    for name, weight, *patterns in rows(TABLE):
        candidates = [*tests, *filter(is_pytest_case, patterns)]
        if name == "properties":
            candidates = [test for test in tests if test.rpartition("::")[2] in properties]
        require_matches(candidates, patterns, f"correct these in {TABLE}, which match no test")
        found[name] = Group(int(weight), matching(candidates, patterns))
    return found


def regressions(tests: Sequence[str]) -> list[Job]:
    """Returns the saved failures. Each must name a test, because cargo passes if it finds none."""
    found = []
    for test, *seeds in rows(FAILURES):
        if len(seeds) != 1 or not seeds[0].isdecimal():
            raise CheckError(f"{FAILURES}: write the row of {test} as TEST FIRST_SEED")
        if test not in tests and not is_pytest_case(test):
            raise CheckError(f"{FAILURES} names {test}, which is not a test; rename it")
        found.append(Job(test, int(seeds[0])))
    return found


class Soak:
    """Shares the time until a deadline among the groups, in proportion to their weights."""

    def __init__(self, groups: dict[str, Group], key: str, deadline: float) -> None:
        self.groups = groups
        self.key = key
        self.deadline = deadline
        self.seconds = dict.fromkeys(groups, 0.0)
        self.runs = Counter[str]()
        self.failed: set[str] = set()

    def take(self, running: Collection[Job]) -> Job | None:
        """Returns the least tried test of the group that is furthest behind its share."""
        if time.monotonic() >= self.deadline:
            return None
        # The time of a running job is not counted yet, so its group comes last.
        busy = {job.test for job in running}

        def priority(name: str) -> tuple[bool, float]:
            group = self.groups[name]
            return not busy.isdisjoint(group.tests), self.seconds[name] / group.weight

        for name in sorted(self.groups, key=priority):
            tests = self.groups[name].tests
            for test in sorted(tests, key=lambda test: (self.runs[test], digest(self.key, test))):
                seed = SEED_MIN + digest(self.key, test, self.runs[test]) % (SEED_MAX - SEED_MIN)
                if test not in self.failed and Job(test, seed).can_run_beside(running):
                    self.runs[test] += 1
                    return Job(test, seed)
        return None

    def record(self, outcome: Outcome) -> None:
        job = outcome.job
        for name, group in self.groups.items():
            if job.test in group.tests:
                self.seconds[name] += outcome.wall_seconds
        if not outcome.has_passed:
            self.failed.add(job.test)
            if [job.test, str(job.first_seed)] not in rows(FAILURES):
                with (ROOT / FAILURES).open("a") as file:
                    print(job.test, job.first_seed, file=file)
