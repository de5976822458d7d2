"""The plugin's adapter for pytest: all that it needs beyond pytest's public interface."""

from __future__ import annotations

import contextlib
import os
import shlex
from collections.abc import Callable, Mapping, Sequence
from pathlib import Path
from typing import Any, NoReturn, Protocol

import pytest

VERSIONS = "7.0 to 9"


class Fixture(Protocol):
    """The definition of a fixture."""

    func: Callable[..., object]
    scope: str
    argnames: tuple[str, ...]


def _attribute(owner: object, name: str) -> Any:
    if not hasattr(owner, name):
        pytest.fail(
            f"splitbrain does not support pytest {pytest.__version__}, in which "
            f"`{type(owner).__name__}` has no `{name}`: use pytest {VERSIONS}",
            pytrace=False,
        )
    return getattr(owner, name)


def fixtures_of(item: pytest.Item) -> Mapping[str, Sequence[Fixture]]:
    """Returns the definitions of each fixture that a test uses. The last overrides the others."""
    if not isinstance(item, pytest.Function):
        return {}
    return dict(_attribute(_attribute(item, "_fixtureinfo"), "name2fixturedefs"))


def new_folder(config: pytest.Config, name: str) -> Path:
    """Does the work of the fixture `tmp_path_factory`, for a test whose fixtures are not set up."""
    factory: pytest.TempPathFactory = _attribute(config, "_tmp_path_factory")
    return factory.mktemp(name)


def replace_test(item: pytest.Item, run: Callable[[], None]) -> None:
    """Makes pytest call `run` instead of the test and its fixtures."""
    replacements = {"setup": lambda: None, "runtest": run, "teardown": lambda: None}
    for name, replacement in replacements.items():
        _attribute(item, name)
        setattr(item, name, replacement)


def expects_failure(item: pytest.Item) -> bool:
    """Returns whether a test or its class has `unittest.expectedFailure`."""
    owners = (getattr(item, "obj", None), getattr(item, "cls", None))
    return any(getattr(owner, "__unittest_expecting_failure__", False) for owner in owners)


def given_options(config: pytest.Config) -> dict[str, object]:
    """Returns the options of the command line. `config.option` also has what plugins have stored
    there, such as a random seed."""
    parse = _attribute(_attribute(config, "_parser"), "parse_known_args")
    arguments = [*shlex.split(os.environ.get("PYTEST_ADDOPTS", "")), *config.invocation_params.args]
    given, defaults = vars(parse(arguments)), vars(parse([]))
    return {name: value for name, value in given.items() if value != defaults.get(name)}


def skip(reason: str) -> NoReturn:
    """Reports the skip at the test's own line."""
    raise pytest.skip.Exception(reason, _use_item_location=True)


def terminal(config: pytest.Config) -> contextlib.AbstractContextManager[None]:
    """Suspends pytest's capture of output."""
    capture = config.pluginmanager.getplugin("capturemanager")
    if capture is None:
        return contextlib.nullcontext()
    suspend: Callable[[], contextlib.AbstractContextManager[None]] = _attribute(
        capture, "global_and_fixture_disabled"
    )
    return suspend()
