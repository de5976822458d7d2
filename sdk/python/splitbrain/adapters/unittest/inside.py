"""Runs the user's command again inside the simulation, and lets it run only one test.

So the project's own script and runner class prepare the settings and the database, as always.
"""

from __future__ import annotations

import contextlib
import runpy
import sys
import traceback
import unittest
from collections.abc import Iterator
from typing import Any, NoReturn

from ...patching import Function
from ...race import host
from ...race.state import TEST
from ..base import Adapter
from ..django import runner as django_runner
from . import subtests

UNITTEST = Adapter("unittest", "of Python 3.10 or newer")


def migrate() -> None:
    """Applies Django's migrations without the test, so that splitbrain can cache the result. The
    test's own run then applies what remains, and reports any error."""
    django_runner.only_create_database()
    with contextlib.suppress(BaseException):
        _run_command()


def run_test() -> NoReturn:
    django_runner.load_only(_test_id())
    subtests.let_failures_through()
    UNITTEST.wrap(unittest.TestSuite, "run", _run_only_the_test)
    try:
        _run_command()
    except SystemExit:
        pass
    except BaseException:
        host.stop("error", f"the test runner fails\n\n{traceback.format_exc()}")
    host.stop("error", f"the test runner has ended before the test\n\n{host.printed()}")


def _test_id() -> str:
    return ".".join(TEST.description.names)


def _run_command() -> None:
    host.prepare_for_runner()
    first, *rest = TEST.description.arguments
    if first == "-m":
        sys.argv[:] = rest
        runpy.run_module(rest[0], run_name="__main__", alter_sys=True)
    else:
        sys.argv[:] = [first, *rest]
        runpy.run_path(first, run_name="__main__")


def _tests_in(suite: unittest.TestSuite) -> Iterator[unittest.TestCase]:
    for member in suite:
        if isinstance(member, unittest.TestSuite):
            yield from _tests_in(member)
        else:
            yield member


def _run_only_the_test(run: Function, suite: unittest.TestSuite, /, *_: object) -> NoReturn:
    tests = list(_tests_in(suite))
    # A module that cannot be imported is loaded as a test that fails.
    found = [one for one in tests if one.id() == _test_id()]
    found = found or [one for one in tests if type(one).__module__ == "unittest.loader"]
    if not found:
        host.stop("error", f"the test runner does not find {_test_id()} in the simulation")
    run(unittest.TestSuite(found[:1]), _Result())
    host.stop("error", host.NO_CALL)


class _Result(unittest.TestResult):
    """A test that calls `race` never ends, so each result is a reason to stop."""

    def addError(self, test: unittest.TestCase, err: Any) -> None:
        super().addError(test, err)
        host.stop("error", f"{host.EARLY_FAILURE}\n\n{self.errors[-1][1]}")

    addFailure = addExpectedFailure = addError

    def addSkip(self, test: unittest.TestCase, reason: str) -> None:
        host.stop("skip", reason)
