"""Names every test, and decides whether it belongs to `long` or to `release`.

    patterns/raft::a_leader_is_elected   a Rust test as PROGRAM/PATH; `lib` has the unit tests
    server/test_race.py                  a file of pytest tests in tests/server
    script/engines                       the function `long_engines` or `release_engines` of .ci/run

The names come from the test programs and the files, so a new test needs no row in a table.
"""

import json
import os
import re
import subprocess
from collections.abc import Iterable, Sequence
from fnmatch import fnmatchcase
from pathlib import Path

ROOT = Path(__file__).resolve().parents[1]
TARGET = Path(os.environ.get("CARGO_TARGET_DIR", "target"))
RELEASE_TABLE = ".ci/release"


class CheckError(Exception):
    """A mistake in a table or in the arguments. The message includes the fix."""


def rows(path: str) -> list[list[str]]:
    """Returns the words of each row of a table. An indented line continues the row above it."""
    found: list[list[str]] = []
    for line in (ROOT / path).read_text().splitlines():
        words = line.partition("#")[0].split()
        if words and line[0].isspace() and found:
            found[-1] += words
        elif words:
            found.append(words)
    return found


def matching(names: Iterable[str], patterns: Sequence[str]) -> list[str]:
    """Returns the names that start with a pattern, or that contain one that has no `/`."""
    globs = [f"{pattern}*" if "/" in pattern else f"*{pattern}*" for pattern in patterns]
    # Brackets are part of the names of pytest's cases.
    globs = [glob.replace("[", "[[]") for glob in globs]
    return [name for name in names if any(fnmatchcase(name, glob) for glob in globs)]


def require_matches(names: Sequence[str], patterns: Iterable[str], problem: str) -> None:
    if unused := [pattern for pattern in patterns if not matching(names, [pattern])]:
        raise CheckError("\n  ".join([f"{problem}:", *unused]))


def program_of(name: str) -> str:
    return name.partition("/")[0]


def build(profile: str) -> dict[str, str]:
    """Builds all tests, the examples and the program. Returns each test program's executable."""
    command = ["cargo", "test", "--locked", "--profile", profile, "--no-run"]
    command.append("--message-format=json-render-diagnostics")
    executables = {}
    for message in map(json.loads, subprocess.check_output(command, text=True).splitlines()):
        if message.get("executable") and message["target"]["kind"] == ["lib"]:
            executables["lib"] = message["executable"]
        elif message.get("executable") and message["target"]["kind"] == ["test"]:
            executables[message["target"]["name"]] = message["executable"]
    return executables


def listed_paths(executable: str, *flags: str) -> list[str]:
    listed = subprocess.check_output([executable, "--list", "--format=terse", *flags], text=True)
    return re.findall(r"^(\S+): test$", listed, re.MULTILINE)


def scripts(suite: str) -> list[str]:
    text = (ROOT / ".ci/run").read_text()
    return [f"script/{name}" for name in re.findall(rf"^{suite}_([\w-]+)\(\)", text, re.MULTILINE)]


def tests(executables: dict[str, str]) -> list[str]:
    """Returns the files of pytest and the Rust tests, including the ignored ones."""
    found = sorted(f"server/{path.name}" for path in ROOT.glob("tests/server/test_*.py"))
    for program, executable in sorted(executables.items()):
        found += [f"{program}/{path}" for path in listed_paths(executable)]
    return found


def release_patterns() -> list[str]:
    return [pattern for row in rows(RELEASE_TABLE) for pattern in row]


def is_for_release(name: str) -> bool:
    return bool(matching([name], release_patterns()))


def suites(names: Sequence[str]) -> dict[str, list[str]]:
    """Divides these tests and the scripts between `long` and `release`."""
    patterns = release_patterns()
    require_matches(names, patterns, f"correct these in {RELEASE_TABLE}, which match no test")
    release = matching(names, patterns)
    return {
        "long": scripts("long") + [name for name in names if name not in release],
        "release": release + scripts("release"),
    }
