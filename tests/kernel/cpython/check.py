#!/usr/bin/env python3
"""Runs CPython's tests under the kernel. None may hang, and `failures.txt` explains each failure.

    tests/kernel/cpython/check.py SPLITBRAIN PYTHON [MODULE...]

PYTHON needs its package `test`, which Debian has in libpython3.11-testsuite. The tests never run on
Linux itself, because they resolve names and listen on all addresses.
"""

import shlex
import subprocess
import sys
import tempfile
from collections import Counter
from dataclasses import dataclass
from fnmatch import fnmatchcase
from pathlib import Path

HERE = Path(__file__).resolve().parent
KERNEL_PAGE = HERE.parents[2] / "book/src/kernel.md"


@dataclass(frozen=True)
class Excuse:
    pattern: str
    kind: str
    text: str


@dataclass(frozen=True)
class Run:
    outcomes: dict[str, str]
    screen: str
    log: str


def lines_of(name: str) -> list[str]:
    lines = (HERE / name).read_text().splitlines()
    return [line for line in lines if line and not line.startswith("#")]


def read_excuses() -> list[Excuse]:
    excuses = []
    for line in lines_of("failures.txt"):
        if not line.startswith(" "):
            kind, text = line.split(": ", 1)
        else:
            excuses.append(Excuse(line.strip(), kind, text))
    return excuses


def run(splitbrain: Path, python: str, name: str, omitted: list[str]) -> Run:
    with tempfile.TemporaryDirectory() as folder:
        results = Path(folder, "results")
        program = ["env", "LANG=C.UTF-8", python, str(HERE / "server.py"), str(results), name]
        command = [str(splitbrain), "run", str(HERE / "host.ron"), "--share", folder]
        command += ["--program-timeout", "1s", "--program", shlex.join(program + omitted)]
        # The verdict does not matter: no client writes, and some tests crash on purpose.
        output = subprocess.run(command, cwd=folder, capture_output=True, text=True, check=False)
        screen = output.stdout + output.stderr
        lines = results.read_text().splitlines() if results.exists() else []
        if lines[-1:] != ["END"]:
            sys.exit(f"{screen}error: {name} has stopped after {lines[-1:]}")
        outcomes = dict(line.split() for line in lines[:-1])
        return Run(outcomes, screen, Path(f"{results}.log").read_text(errors="replace"))


def holds(excuse: Excuse, test: str, splitbrain: Path, python: str) -> bool:
    """A refusal must be named when the test runs alone, and a difference must be in the book."""
    if excuse.kind == "refusal":
        return f"does not model {excuse.text}" in run(splitbrain, python, test, []).screen
    assert excuse.kind == "difference", excuse
    return excuse.text in " ".join(KERNEL_PAGE.read_text().split())


def check_module(splitbrain: Path, python: str, module: str, omitted: list[str]) -> list[str]:
    """Returns the errors."""
    result = run(splitbrain, python, module, omitted)
    counts = Counter(result.outcomes.values())
    print(module, *(f"{count} {outcome}" for outcome, count in sorted(counts.items())), flush=True)

    errors = [f"{test} hangs" for test, outcome in result.outcomes.items() if outcome == "HANGS"]
    if counts["PASSES"] == 0:
        errors.append(f"no test of {module} passes")
    excuses = [excuse for excuse in read_excuses() if excuse.pattern.startswith(f"{module}.")]
    failed = [test for test, outcome in result.outcomes.items() if outcome == "FAILS"]
    for test in failed:
        matching = (excuse for excuse in excuses if fnmatchcase(test, excuse.pattern))
        if not any(holds(excuse, test, splitbrain, python) for excuse in matching):
            traceback = result.log.partition(f"test.{test} ")[2].partition("\n\n")[0]
            errors.append(f"{test} fails without an excuse\n{traceback}")
    for excuse in excuses:
        if not any(fnmatchcase(test, excuse.pattern) for test in failed):
            errors.append(f"{excuse.pattern} needs no excuse")
    return errors


def main() -> None:
    splitbrain, python, *chosen = sys.argv[1:]
    has_failed = False
    for module, *omitted in map(str.split, lines_of("modules.txt")):
        if module in chosen or not chosen:
            for error in check_module(Path(splitbrain).resolve(), python, module, omitted):
                print(f"error: {error}", flush=True)
                has_failed = True
    sys.exit(has_failed)


if __name__ == "__main__":
    main()
