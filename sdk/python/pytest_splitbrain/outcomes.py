"""The exceptions with which a fixture fails a test. Each is a `pytest.fail.Exception`."""

from __future__ import annotations

from typing import TYPE_CHECKING

import pytest

from .sdk import command

if TYPE_CHECKING:
    from _pytest.outcomes import Failed
else:
    Failed = pytest.fail.Exception


class Violation(Failed):
    """A property is violated, the program crashes, or an expected violation does not occur."""


class Inconclusive(Failed):
    """The seeds ran, but did not decide a property."""


class Nondeterminism(Failed):
    """The program did not repeat a run."""


class SetupError(Failed):
    """There is no result: a file is missing, or the scenario, program or an option is invalid."""


class SplitbrainWarning(UserWarning):
    """A test passed with a warning, such as a check that tested little."""

    __module__ = "pytest_splitbrain"


def failure(kind: command.FailureKind, message: str) -> Failed:
    """Returns the exception for a command that did not pass."""
    classes = {
        "violation": Violation,
        "inconclusive": Inconclusive,
        "nondeterminism": Nondeterminism,
        "error": SetupError,
    }
    return classes[kind](message, pytrace=False)


def expects_setup_error(item: pytest.Item) -> bool:
    """Returns whether an `xfail` mark of the test names `SetupError` itself."""
    named = [mark.kwargs.get("raises") for mark in item.iter_markers("xfail")]
    return any(SetupError in (kinds if isinstance(kinds, tuple) else [kinds]) for kinds in named)
