"""Lists the Rust tests, and builds the commands that run them.

A test is named PROGRAM/PATH, such as `patterns/raft::a_leader_is_elected`. The program `lib` has
the library's unit tests.
"""

import re
import subprocess
from collections.abc import Sequence
from functools import cache

from tables import ROOT, CheckError, longest_prefix, parts_by_test_prefix

OPTIMIZED = "optimized"

# These tests need a server, and these scripts start it and run them.
SCRIPTS = {
    "lib/sql::postgres_tests::a_live_server_gives_the_same_answers": (
        "tests/postgresql/differential.sh"
    ),
}


@cache
def all_programs() -> list[str]:
    """Returns the test programs that cargo discovers."""
    files = [path.stem for path in ROOT.glob("tests/*.rs")]
    folders = [path.parent.name for path in ROOT.glob("tests/*/main.rs")]
    return ["lib", *sorted(files + folders)]


def program_of(name: str) -> str:
    return name.partition("/")[0]


def cargo_test(profile: str, programs: Sequence[str]) -> list[str]:
    targets = ["--lib" if program == "lib" else f"--test={program}" for program in programs]
    return ["cargo", "test", "--locked", "--profile", profile, *targets]


def build(programs: Sequence[str]) -> None:
    """Builds the optimized programs in one call, so that cargo uses all cores."""
    if programs:
        subprocess.run([*cargo_test(OPTIMIZED, programs), "--no-run"], cwd=ROOT, check=True)


def harness_output(profile: str, program: str, arguments: Sequence[str]) -> str:
    command = [*cargo_test(profile, [program]), "--quiet", "--", *arguments]
    return subprocess.check_output(command, cwd=ROOT, text=True)


def list_tests(profile: str, program: str) -> list[str]:
    """Returns the program's tests, including the ignored ones."""
    listed = harness_output(profile, program, ["--list", "--format=terse"])
    return [f"{program}/{path}" for path in re.findall(r"^(\S+): test$", listed, re.MULTILINE)]


def ignored_because(profile: str, program: str, reason: str) -> list[str]:
    """Returns the program's ignored tests whose reason starts with `reason`."""
    listed = harness_output(profile, program, ["--list", "--format=terse", "--ignored"])
    ignored = re.findall(r"^(\S+): test$", listed, re.MULTILINE)
    # Only a run prints the reasons. This one selects just the tests that it then skips.
    printed = harness_output(profile, program, ["--format=pretty", "--exact", "", *ignored])
    reasons = re.findall(r"^test (\S+) \.\.\. ignored, (.*)$", printed, re.MULTILINE)
    return [f"{program}/{path}" for path, given in reasons if given.startswith(reason)]


def commands(profile: str, tests: Sequence[str]) -> list[list[str]]:
    """Returns the commands that run exactly these tests, even if they are ignored."""
    found = [[SCRIPTS[test], "--profile", profile] for test in tests if test in SCRIPTS]
    paths_by_program: dict[str, list[str]] = {}
    for test in tests:
        if test not in SCRIPTS:
            program, _, path = test.partition("/")
            paths_by_program.setdefault(program, []).append(path)
    for program, paths in paths_by_program.items():
        selection = ["--include-ignored", "--exact", *paths]
        found.append([*cargo_test(profile, [program]), "--", *selection])
    return found


def programs_of_parts(parts: Sequence[str]) -> list[str]:
    prefixes = [prefix for prefix, part in parts_by_test_prefix().items() if part in parts]
    return sorted({program_of(prefix) for prefix in prefixes})


def prefix_of(test: str, prefixes: Sequence[str]) -> str:
    """Returns the prefix in `.ci/parts` that assigns the test to its part."""
    prefix = longest_prefix(test, prefixes)
    if prefix is None:
        raise CheckError(f"{test} has no part; add {program_of(test)}/ to a row of .ci/parts")
    return prefix


def tests_of_part(part: str) -> list[str]:
    parts = parts_by_test_prefix()
    found = []
    for program in programs_of_parts([part]):
        tests = list_tests(OPTIMIZED, program)
        own = [test for test in tests if parts[prefix_of(test, list(parts))] == part]
        if not own:
            raise CheckError(f".ci/parts gives {part} no test of {program}; correct its prefixes")
        found += own
    return found
