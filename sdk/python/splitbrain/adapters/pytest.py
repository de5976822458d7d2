"""Runs pytest inside the simulation, with the user's options, for one test.

It calls only the hooks that set the test up and run it, and never ends its session. So no plugin
writes a report, and no fixture is torn down.
"""

from __future__ import annotations

import contextlib
import os
import pdb
import unittest
from collections.abc import Callable, Generator
from pathlib import Path
from typing import Any, NoReturn

import pytest

from ..app import files
from ..app.inputs import RECORDER
from ..race import call, host
from ..race.state import TEST
from .base import Adapter
from .django import outside as django_outside
from .django import testing as django_testing
from .unittest import subtests

PYTEST = Adapter("pytest", "7.0 to 9")
#: The options that only the user's own pytest acts on, each with the value that turns it off.
_OPTIONS_OFF: dict[str, object] = {
    "cacheclear": False,
    "debug": None,
    "disable_socket": False,
    "dist": "no",
    "lf": False,
    "log_file": os.devnull,
    "looponfail": False,
    "numprocesses": 0,
    "report_log": None,
    "stepwise": False,
    "trace": False,
    "tx": [],
    "usepdb": False,
}
#: It opens a socket for the workers of xdist.
_PLUGINS_OFF = ("rerunfailures",)


def _turn_options_off(config: pytest.Config) -> None:
    options = vars(config.option)
    options.update({name: off for name, off in _OPTIONS_OFF.items() if name in options})
    for name in _PLUGINS_OFF:
        config.pluginmanager.set_blocked(name)


def migrate() -> None:
    """Applies Django's migrations without the test, so that splitbrain can cache the result. As
    with `--reuse-db`, the test's own fixture then applies what remains, and reports any error."""
    host.prepare_for_runner()
    with contextlib.suppress(Exception):
        config = PYTEST.module("_pytest.config")._prepareconfig(TEST.description.arguments)
        # Pytest has only looked for the test's file, so an edit of it must keep the cache valid.
        RECORDER.statuses.pop(TEST.description.file, None)
        _turn_options_off(config)
        # Its own cache has the names of the tests that have failed last time.
        if config.pluginmanager.has_plugin("cacheprovider"):
            RECORDER.skip(str(config.rootpath / config.getini("cache_dir")))
        # It would write its seed to a file, and a set-up that writes is not cached.
        config.pluginmanager.set_blocked("randomly")
        config._do_configure()
        config.stash[PYTEST.module("pytest_django.plugin").blocking_manager_key].unblock()
        django_testing.create_test_database()


def run_test() -> NoReturn:
    host.prepare_for_runner()
    TEST.libraries.opaque_packages.update(("_pytest", "pluggy"))
    _let_subtests_fail()
    pytest.main(TEST.description.arguments, plugins=[Runner()])
    host.stop("error", f"pytest has ended before the test\n\n{host.printed()}")


def _let_subtests_fail() -> None:
    """The fixture `subtests` is a plugin before pytest 9."""
    subtests.let_failures_through()
    if hasattr(pytest, "Subtests"):
        PYTEST.replace(pytest.Subtests, "test", subtests.transparent)
    PYTEST.on_import(
        "pytest_subtests.plugin",
        lambda plugin: PYTEST.replace(plugin.SubTests, "test", subtests.transparent),
    )


@PYTEST.guard
def _move_temporary_folders(config: Any) -> None:
    # This path leads to each run's own copy, unless it is resolved.
    PYTEST.replace(config._tmp_path_factory, "_basetemp", Path(files.TEMPORARY))
    PYTEST.replace(config._tmp_path_factory, "_ensure_relative_to_basetemp", os.path.normpath)


class Runner:
    """A plugin of pytest."""

    #: The name under which the fixture finds it.
    __name__ = "splitbrain-race"

    def __init__(self) -> None:
        self._item: Any = None
        self._set_trace = pdb.set_trace

    def fixture(self, request: pytest.FixtureRequest) -> call.Race:
        if "transactional_db" in request.fixturenames:
            request.getfixturevalue("transactional_db")
        return call.Race(request.function)

    @pytest.hookimpl(hookwrapper=True)
    def pytest_cmdline_main(self, config: pytest.Config) -> Generator[None, Any, None]:
        _turn_options_off(config)
        config.args = [TEST.description.file]
        yield

    def pytest_sessionstart(self, session: pytest.Session) -> None:
        pdb.set_trace = self._set_trace
        _move_temporary_folders(session.config)

    def pytest_collectreport(self, report: pytest.CollectReport) -> None:
        if report.failed:
            host.stop(
                "error", f"the test cannot be imported in the simulation\n\n{report.longrepr}"
            )

    def pytest_itemcollected(self, item: pytest.Item) -> None:
        names = TEST.description.names
        if item.listnames()[-len(names) :] == names:
            self._item = item

    @pytest.hookimpl(tryfirst=True)
    @PYTEST.guard
    def pytest_runtestloop(self, session: pytest.Session) -> NoReturn:
        item = self._item
        if item is None:
            host.stop(
                "error", "the test has another name in the simulation: give its parameters `ids`"
            )
        session.items[:] = [item]
        # Another test's module may have configured Django, and only in the user's own pytest.
        if TEST.description.has_django and django_outside.is_configured():
            item.fixturenames.append("transactional_db")

        # This applies the test's own `filterwarnings`.
        catch_warnings = PYTEST.module("_pytest.warnings").catch_warnings_for_item
        with catch_warnings(config=item.config, ihook=item.ihook, when="runtest", item=item):
            self._run("a fixture fails", item.ihook.pytest_runtest_setup)
            self._run(host.EARLY_FAILURE, item.ihook.pytest_runtest_call)
        host.stop("error", host.NO_CALL)

    @PYTEST.guard
    def _run(self, failure: str, hook: Callable[..., object]) -> None:
        try:
            hook(item=self._item)
            # A `TestCase` reports its exceptions instead of raising them.
            for reported in getattr(self._item, "_excinfo", None) or ():
                raise reported.value
        except (pytest.skip.Exception, unittest.SkipTest) as outcome:
            host.stop("skip", str(outcome))
        except pytest.xfail.Exception as outcome:
            # With `expectedFailure`, any exception before the call would count as the known bug.
            if not isinstance(self._item.instance, unittest.TestCase) or outcome.msg:
                host.stop("xfail", outcome.msg or "")
            host.stop("error", f"{failure}: remove `expectedFailure` to see the exception")
        except BaseException:
            report = self._item._repr_failure_py(pytest.ExceptionInfo.from_current(), "short")
            host.stop("error", f"{failure}\n\n{report}")
