"""Describes a test with the fixture `race` to the launcher, and reports its outcome to pytest."""

from __future__ import annotations

import functools
import os
import sys
import warnings
from typing import Protocol, runtime_checkable

import pytest

from . import internals, migrations, outcomes
from .outcomes import SplitbrainWarning
from .sdk import exchange, interface, search

#: The plugin that runs the test inside the simulation.
RUNNER = "splitbrain-race"
#: The properties of a test's report: what its pass covers, and a note of the command.
SUMMARY = "race"
NOTE = "race_note"

#: The options that take effect too early to be turned off later, by the plugin that has them.
_EARLY_OPTIONS = {"capture": "--capture=no", "pytest_cov": "--no-cov"}


@runtime_checkable
class Runner(Protocol):
    """The plugin `RUNNER`."""

    def fixture(self, request: pytest.FixtureRequest) -> interface.Race: ...


def is_racing(item: pytest.Item) -> bool:
    """A project may have its own fixture or parameter of that name."""
    if getattr(getattr(item, "obj", None), interface.MARK, False):
        return True
    for definition in reversed(internals.fixtures_of(item).get("race", ())):
        if definition.func.__module__ == __package__:
            return True
        if "race" not in definition.argnames:
            break
    return False


def run(item: pytest.Item) -> None:
    """Takes the place of the test in the user's pytest."""
    outcome = _search(item).run()
    item.user_properties += [(NOTE, note) for note in outcome.notes]
    if outcome.kind == "skip":
        internals.skip(outcome.message)
    if outcome.kind == "xfail":
        pytest.xfail(outcome.message)
    if internals.expects_failure(item):
        _apply_expected_failure(outcome)
    if outcome.kind != "passed":
        raise outcomes.failure(outcome.kind, outcome.message)

    item.user_properties.append((SUMMARY, outcome.message))
    line = (item.location[1] or 0) + 1
    for text in outcome.warnings:
        warnings.warn_explicit(text, SplitbrainWarning, str(item.path), line)


def _apply_expected_failure(outcome: search.Outcome) -> None:
    """Does the work of `unittest.expectedFailure`, for which only a finding is the known bug."""
    if outcome.kind == "violation":
        pytest.xfail("expected failure")
    if outcome.kind == "passed":
        pytest.fail("Unexpected success", pytrace=False)


def _search(item: pytest.Item) -> search.Search:
    config, description = item.config, _describe(item)
    file = os.path.relpath(item.path, config.invocation_params.dir)
    test_command = ["pytest", "::".join([file, *description.names[1:]])]
    if settings := getattr(config.option, "ds", None):
        test_command.append(f"--ds={settings}")

    reporter = config.pluginmanager.get_plugin("terminalreporter")
    is_terminal = bool(getattr(reporter, "isatty", False))
    write = functools.partial(_write, config)
    return search.Search(
        description,
        _options(config),
        test_command,
        working_directory=config.invocation_params.dir,
        cache_key=migrations.digest_of_options(config),
        output=internals.new_folder(config, "race"),
        progress=search.Progress(item.name, write, is_terminal=is_terminal),
    )


def _describe(item: pytest.Item) -> exchange.Description:
    plugins = item.config.pluginmanager
    arguments = list(map(str, item.config.invocation_params.args))
    end = arguments.index("--") if "--" in arguments else len(arguments)
    arguments[end:end] = [one for it, one in _EARLY_OPTIONS.items() if plugins.has_plugin(it)]

    module = item.getparent(pytest.Module)
    assert module is not None, "a test with fixtures is in a module"
    return exchange.Description(
        runner="pytest",
        arguments=arguments,
        path=list(map(str, sys.path)),
        file=str(item.path),
        names=item.listnames()[len(module.listchain()) - 1 :],
        commands=item.config.getini("splitbrain_commands"),
        has_django=migrations.has_django(item),
        migrates_first=migrations.can_run_first(item, sum(map(is_racing, item.session.items))),
    )


def _options(config: pytest.Config) -> search.Options:
    option = config.option
    return search.Options(
        budget=option.splitbrain_budget or search.BUDGET_DEFAULT,
        stops_at_failure=option.splitbrain_fail_fast or option.maxfail == 1,
        schedule=option.splitbrain_schedule,
        is_debugging=option.splitbrain_debug and option.splitbrain_schedule is not None,
        workers=int(os.environ.get("PYTEST_XDIST_WORKER_COUNT", 1)),
        timeout_seconds=option.splitbrain_timeout,
        extensions=config.getini("splitbrain_extensions"),
    )


def _write(config: pytest.Config, text: str) -> None:
    with internals.terminal(config):
        print(text, end="", file=sys.stderr, flush=True)
