"""Starts the search of a test with `@with_race`, and reports its outcome to the user's runner.

That runner has no options of ours, so they are environment variables.
"""

from __future__ import annotations

import functools
import inspect
import os
import shutil
import sys
import tempfile
import unittest
from pathlib import Path

from ...launcher import command, exchange
from ...launcher.search import BUDGET_DEFAULT, Options, Outcome, Progress, Search
from ..django import outside as django

#: This name makes `unittest` leave the frames of this file out of a traceback.
__unittest = True


class SetupError(Exception):
    """There is no verdict."""


def search(case: unittest.TestCase) -> None:
    if not isinstance(case, unittest.TestCase):
        raise SetupError("`@with_race` is for the methods of a TestCase: use the fixture `race`")

    output = Path(tempfile.mkdtemp(prefix="splitbrain-race-"))
    try:
        _report(case, _search(case, output).run())
    finally:
        if not any(output.glob("*.html")):
            shutil.rmtree(output, ignore_errors=True)


def _search(case: unittest.TestCase, output: Path) -> Search:
    start = _start_of_command()
    description = exchange.Description(
        runner="unittest",
        arguments=[*start, *sys.argv[1:]],
        path=list(map(str, sys.path)),
        file=inspect.getfile(type(case)),
        names=[case.id().rpartition(".")[0], case.id().rpartition(".")[2]],
        commands=[one.strip() for one in _variable("COMMANDS").split(",") if one.strip()],
        has_django=django.is_configured(),
        migrates_first=django.is_configured() and django.can_migrate_first(),
    )
    options = Options(
        budget=_number("BUDGET") or BUDGET_DEFAULT,
        stops_at_failure=_variable("FAIL_FAST") not in ("", "0") or _fails_fast(case),
        schedule=_variable("SCHEDULE") or None,
        is_debugging=bool(_variable("SCHEDULE") and os.environ.get(command.DEBUG_VARIABLE)),
        timeout_seconds=_number("TIMEOUT"),
    )

    kept = _kept_arguments()
    write = functools.partial(print, end="", file=sys.stderr, flush=True)
    return Search(
        description,
        options,
        test_command=["python", *start, *kept, case.id().removeprefix("__main__.")],
        working_directory=Path.cwd(),
        cache_key=" ".join([*start, *(one for one in sys.argv[1:] if one.startswith("--")), *kept]),
        output=output,
        progress=Progress(case.id(), write, is_terminal=sys.stderr.isatty()),
    )


def _start_of_command() -> list[str]:
    """Returns the interpreter's arguments that have started the runner, such as `manage.py`."""
    main = sys.modules["__main__"]
    if main.__spec__ is not None:
        return ["-m", main.__spec__.name.removesuffix(".__main__")]
    if not hasattr(main, "__file__"):
        raise SetupError("`@with_race` must run the tests again: start them from a file or module")
    return [os.path.relpath(str(main.__file__))]


def _kept_arguments() -> list[str]:
    """Returns the subcommand `test` and the choice of Django's settings, if there are any."""
    arguments = sys.argv[1:]
    kept = ["test"] if arguments[:1] == ["test"] else []
    for previous, argument in zip(["", *arguments], arguments, strict=False):
        if argument.startswith("--settings") or previous == "--settings":
            kept.append(argument)
    return kept


def _fails_fast(case: unittest.TestCase) -> bool:
    """Returns whether the runner has the option `--failfast`."""
    result = getattr(getattr(case, "_outcome", None), "result", None)
    return bool(getattr(result, "failfast", False))


def _variable(name: str) -> str:
    return os.environ.get(f"SPLITBRAIN_{name}", "")


def _number(name: str) -> int | None:
    if not (text := _variable(name)):
        return None
    if not text.isdecimal() or int(text) == 0:
        raise SetupError(f"SPLITBRAIN_{name} is {text!r}, and must be a positive integer")
    return int(text)


def _report(case: unittest.TestCase, outcome: Outcome) -> None:
    lines = [f"splitbrain: {note}" for note in outcome.notes]
    if outcome.kind == "passed":
        lines += [f"{case.id()}: {outcome.message}", *outcome.warnings]
    if lines:
        print("", *lines, sep="\n", file=sys.stderr)

    if outcome.kind in ("skip", "xfail"):
        case.skipTest(outcome.message)
    if outcome.kind == "violation":
        case.fail(f"a race\n\n{outcome.message}")
    if outcome.kind != "passed":
        _expect_no_failure(case)
        label = "the search is undecided\n\n" if outcome.kind == "inconclusive" else ""
        raise SetupError(label + outcome.message)


def _expect_no_failure(case: unittest.TestCase) -> None:
    """Keeps `expectedFailure` from taking a search without a verdict for the known bug."""
    outcome = getattr(case, "_outcome", None)
    if outcome is not None:
        outcome.expecting_failure = False
