"""Runs pytest inside the simulation, with the user's options, for one test.

It calls only the hooks that set the test up and run it, and never ends its session. So no plugin
writes a report, and no fixture is torn down.
"""

from __future__ import annotations

import contextlib
import os
import pdb
import sys
import threading
from collections.abc import Generator
from importlib import import_module
from pathlib import Path
from typing import Any, NoReturn

import pytest

from .. import debugger, isolation
from ..app import django_project, files, places
from ..app.inputs import RECORDER
from ..isolation import Sandbox
from . import call, plugin
from .host import halt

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


def _prepare_process() -> None:
    sys.path[:] = plugin.TEST["path"]
    vars(threading)["_main_thread"] = threading.current_thread()
    debugger.Breakpoints.are_active = False


def _turn_options_off(config: pytest.Config) -> None:
    options = vars(config.option)
    options.update({name: off for name, off in _OPTIONS_OFF.items() if name in options})
    for name in _PLUGINS_OFF:
        config.pluginmanager.set_blocked(name)


def migrate() -> None:
    """Applies Django's migrations without the test, so that splitbrain can cache the result. As
    with `--reuse-db`, the test's own fixture then applies what remains, and reports any error."""
    _prepare_process()
    with contextlib.suppress(Exception):
        config = import_module("_pytest.config")._prepareconfig(plugin.TEST["arguments"])
        # Pytest has only looked for the test's file, so an edit of it must keep the cache valid.
        RECORDER.statuses.pop(plugin.TEST["file"], None)
        _turn_options_off(config)
        config._do_configure()
        config.stash[import_module("pytest_django.plugin").blocking_manager_key].unblock()
        utilities = import_module("django.test.utils")
        utilities.setup_test_environment(debug=False)
        utilities.setup_databases(0, False, aliases={"default"}, serialized_aliases=set())


def run_test() -> NoReturn:
    _prepare_process()
    places.ENTRY_POINTS.add(plugin.TEST["file"])
    isolation.on_import("django.test.client", django_project._separate_clients)
    pytest.main(plugin.TEST["arguments"], plugins=[Runner()])
    _stop("error", f"pytest has ended before the test\n\n{Sandbox.current.effects._printed}")


def _stop(outcome: str, message: str) -> NoReturn:
    if Sandbox.current.refusal is None:
        plugin.stop(outcome, message)
    halt()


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
        config.args = [plugin.TEST["file"]]
        yield

    def pytest_sessionstart(self, session: pytest.Session) -> None:
        pdb.set_trace = self._set_trace
        # This path leads to each run's own copy, unless it is resolved.
        factory = vars(session.config)["_tmp_path_factory"]
        factory._basetemp = Path(files.TEMPORARY)
        factory._ensure_relative_to_basetemp = os.path.normpath

    def pytest_collectreport(self, report: pytest.CollectReport) -> None:
        if report.failed:
            _stop("error", f"the test cannot be imported in the simulation\n\n{report.longrepr}")

    def pytest_itemcollected(self, item: pytest.Item) -> None:
        names = plugin.TEST["names"]
        if item.listnames()[-len(names) :] == names:
            self._item = item

    @pytest.hookimpl(tryfirst=True)
    def pytest_runtestloop(self, session: pytest.Session) -> NoReturn:
        item = self._item
        if item is None:
            _stop("error", "the test has another name in the simulation: give its parameters `ids`")
        session.items[:] = [item]
        if plugin.TEST["has_django"]:
            item.fixturenames.append("transactional_db")

        self._run("a fixture fails", item.ihook.pytest_runtest_setup)
        self._run("the test fails before it calls `race`", item.ihook.pytest_runtest_call)
        _stop("error", "the test has the fixture `race`, but does not call it")

    def _run(self, failure: str, hook: Any) -> None:
        try:
            hook(item=self._item)
        except pytest.skip.Exception as outcome:
            _stop("skip", outcome.msg or "")
        except pytest.xfail.Exception as outcome:
            _stop("xfail", outcome.msg or "")
        except BaseException:
            report = self._item._repr_failure_py(pytest.ExceptionInfo.from_current(), "short")
            _stop("error", f"{failure}\n\n{report}")
