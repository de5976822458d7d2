"""The pytest plugin. The fixture `race` finds the races of an application from an ordinary test,
and `sweep` runs a scenario with your program under many seeds.

    def test_buying(race, client, item):
        race(lambda: client.post(f"/items/{item.pk}/buy/"))

    def test_deposits_add_up(sweep):
        sweep("bank.ron", "bank.py")

It is not part of the package `splitbrain`, because a project's own copy of the SDK can shadow that.
"""

from __future__ import annotations

import argparse
import functools
import os
import shlex
import site
import sys
import warnings
from collections.abc import Generator, Sequence
from pathlib import Path
from typing import TYPE_CHECKING, Any

import pytest

from . import internals, messages, outcomes, racing
from .outcomes import Inconclusive, Nondeterminism, SetupError, SplitbrainWarning, Violation
from .sdk import command, interface, search
from .simulator import Simulator

__all__ = [
    "Inconclusive",
    "Nondeterminism",
    "Race",
    "SetupError",
    "SplitbrainWarning",
    "Sweep",
    "Violation",
]

if TYPE_CHECKING:
    from splitbrain.launcher.interface import Race
else:
    Race = interface.Race

#: A word of a command.
Argument = str | os.PathLike[str] | int

SEEDS_DEFAULT = 100


def _import_paths(config: pytest.Config, folder: Path) -> list[Path]:
    """Returns pytest's `pythonpath`, and the project's other folders that the test imports from.
    `python -m pytest` and a `conftest.py` add those."""
    configured: list[Path] = config.getini("pythonpath")
    roots = (config.rootpath, config.invocation_params.dir)
    installations = (sys.prefix, sys.base_prefix, site.getuserbase())
    inherited = [
        Path(one).resolve() for one in os.getenv("PYTHONPATH", "").split(os.pathsep) if one
    ]

    def is_needed(path: Path) -> bool:
        is_installed = any(map(path.is_relative_to, installations))
        is_own = any(map(path.is_relative_to, roots)) and not is_installed
        return (is_own or path in folder.parents) and path not in (folder, *configured, *inherited)

    return [*configured, *filter(is_needed, dict.fromkeys(Path(one).resolve() for one in sys.path))]


def pytest_addoption(parser: pytest.Parser) -> None:
    parser.addini(
        "splitbrain_commands",
        "the commands that imports and fixtures may run under `race`, one per line",
        type="linelist",
    )
    parser.addini(
        "splitbrain_extensions",
        "the untrusted extensions of PostgreSQL that the database of `race` starts with",
        type="args",
    )
    group = parser.getgroup("splitbrain", "deterministic simulation")
    group.addoption(
        "--splitbrain-seeds",
        type=_natural,
        metavar="N",
        help=f"sweep N seeds in every test; defaults to the test's `seeds`, or {SEEDS_DEFAULT}",
    )
    group.addoption(
        "--splitbrain-seed", type=_natural, metavar="SEED", help="run only this seed in every test"
    )
    group.addoption(
        "--splitbrain-budget",
        type=_natural,
        metavar="RUNS",
        help=f"spend at most this many runs on each `race`; defaults to {search.BUDGET_DEFAULT}",
    )
    group.addoption(
        "--splitbrain-fail-fast",
        action="store_true",
        help="end each `race` at its first failure, as -x does",
    )
    group.addoption(
        "--splitbrain-schedule", metavar="ID", help="run only this schedule of a test's `race`"
    )
    group.addoption(
        "--splitbrain-timeout",
        type=_natural,
        metavar="SECONDS",
        help="let an actor of `race` compute for this long between two waits; defaults to 5",
    )
    group.addoption(
        "--splitbrain-debug",
        action="store_true",
        help="with one seed or schedule, open pdb where the program calls breakpoint()",
    )


def _natural(text: str) -> int:
    if not text.isdecimal():
        raise argparse.ArgumentTypeError(f"{text!r} is not a non-negative integer")
    return int(text)


def pytest_configure(config: pytest.Config) -> None:
    option = config.option
    if option.splitbrain_seeds == 0:
        raise pytest.UsageError("--splitbrain-seeds must be at least 1")
    if option.splitbrain_budget == 0:
        raise pytest.UsageError("--splitbrain-budget must be at least 1")
    if option.splitbrain_timeout == 0:
        raise pytest.UsageError("--splitbrain-timeout must be at least 1")
    is_one_run = option.splitbrain_seed is not None or option.splitbrain_schedule is not None
    if option.splitbrain_debug and not is_one_run:
        raise pytest.UsageError(
            "--splitbrain-debug runs one seed: add --splitbrain-seed=SEED, or for `race` "
            "--splitbrain-schedule=ID"
        )
    if option.splitbrain_debug and config.getoption("numprocesses", None):
        raise pytest.UsageError("--splitbrain-debug needs the terminal to itself: add -n 0")


@pytest.hookimpl(hookwrapper=True, tryfirst=True)
def pytest_runtest_makereport(
    item: pytest.Item, call: pytest.CallInfo[None]
) -> Generator[None, Any, None]:
    """Keeps `xfail` from taking a sweep that never ran for the known bug."""
    report = (yield).get_result()
    is_broken = call.excinfo is not None and call.excinfo.errisinstance(SetupError)
    if is_broken and hasattr(report, "wasxfail") and not outcomes.expects_setup_error(item):
        report.outcome = "failed"
        del report.wasxfail


@pytest.hookimpl(tryfirst=True)
def pytest_runtest_setup(item: pytest.Item) -> None:
    """A test with `race` runs only inside the simulation, and so do all its fixtures."""
    if racing.is_racing(item) and not item.config.pluginmanager.has_plugin(racing.RUNNER):
        internals.replace_test(item, functools.partial(racing.run, item))


def pytest_terminal_summary(terminalreporter: Any) -> None:
    """Says what each passing `race` has covered, and gives its warnings."""
    reports = terminalreporter.getreports("passed") + terminalreporter.getreports("failed")
    notes = set()
    for report in reports:
        for name, text in getattr(report, "user_properties", ()):
            if name == racing.SUMMARY:
                terminalreporter.write_line(f"{report.nodeid}: {text}")
            elif name == racing.NOTE:
                notes.add(text)
    for note in sorted(notes):
        terminalreporter.write_line(f"splitbrain: {note}")


@pytest.fixture
def race(request: pytest.FixtureRequest) -> Race:
    """Runs functions in each order that matters, and fails the test if a result differs from
    those that they give one at a time: `race(buy, cancel)`."""
    runner = request.config.pluginmanager.get_plugin(racing.RUNNER)
    if not isinstance(runner, racing.Runner):
        raise SetupError("`race` must be a parameter of the test or of a fixture", pytrace=False)
    return runner.fixture(request)


@pytest.fixture
def sweep(request: pytest.FixtureRequest, tmp_path_factory: pytest.TempPathFactory) -> Sweep:
    """Sweeps a scenario with a Python program, and fails the test unless the result is as
    expected: `sweep("bank.ron", "bank.py")`."""
    return Sweep(request, tmp_path_factory.mktemp("splitbrain"))


class Sweep:
    """The type of the fixture `sweep`."""

    def __init__(self, request: pytest.FixtureRequest, scratch: Path) -> None:
        executable = command.find_executable()
        if executable is None:
            raise SetupError(command.MISSING, pytrace=False)
        self._config = config = request.config
        file = os.path.relpath(request.path, config.invocation_params.dir)
        self._test = f"{file}::{request.node.nodeid.partition('::')[2]}"
        self._scratch = scratch
        self._simulator = Simulator(
            executable,
            folder=request.path.parent,
            shell_folder=config.invocation_params.dir,
            import_paths=_import_paths(config, request.path.parent),
        )

    def __call__(
        self,
        scenario: str | os.PathLike[str],
        program: str | os.PathLike[str] | Sequence[Argument],
        *options: Argument,
        seeds: int = SEEDS_DEFAULT,
        sweep_options: Sequence[Argument] = (),
    ) -> None:
        """Runs the scenario. Relative paths start at the folder of the test's file.

        `program` is a Python file, or the interpreter's arguments. `options` are flags that both
        `splitbrain sweep` and `splitbrain run` accept, and `sweep_options` those of `sweep` alone.
        """
        __tracebackhide__ = True
        words = _words([program] if isinstance(program, (str, os.PathLike)) else program)
        flags = [*_words(options), "--program", shlex.join([sys.executable, *words])]
        option = self._config.option
        if option.splitbrain_seed is None:
            count = option.splitbrain_seeds or seeds
            failure = self._sweep(os.fspath(scenario), _words(["-n", count, *sweep_options]), flags)
        else:
            failure = self._run(os.fspath(scenario), str(option.splitbrain_seed), flags)
        if failure is not None:
            raise failure

    def _sweep(self, scenario: str, selection: list[str], flags: list[str]) -> BaseException | None:
        """Returns the failure, if any."""
        arguments = ["sweep", scenario, *selection, *flags]
        result = self._simulator.execute(arguments, scratch=self._scratch)
        if result.has_passed:
            _warn(result)
            return None
        sections = messages.sweep_summary(result)
        example = messages.example(result)
        if example is None:
            sections += [messages.errors(result), self._repeat(arguments)]
            return outcomes.failure(result.failure_kind(), command.join(*sections))
        arguments = ["run", example.scenario, "--seed", example.seed, *flags, *example.variation]
        rerun = self._simulator.execute(arguments, scratch=self._scratch)
        # The test has no option that selects one value of `--vary`.
        repeat = self._repeat(arguments, None if example.variation else example.seed)
        errors = dict.fromkeys(map(messages.errors, [result, rerun]))
        sections += [*messages.stories(rerun), *errors, repeat]
        return outcomes.failure(result.failure_kind(), command.join(*sections))

    def _run(self, scenario: str, seed: str, flags: list[str]) -> BaseException | None:
        """Returns the failure, if any."""
        arguments = ["run", scenario, "--seed", seed, *flags]
        if self._config.option.splitbrain_debug:
            result = self._debug(arguments)
        else:
            result = self._simulator.execute(arguments, scratch=self._scratch)
        if result.has_passed:
            _warn(result)
            return None
        summary = messages.run_summary(result, scenario, seed)
        repeat = self._repeat(arguments, seed)
        sections = [summary, *messages.stories(result), messages.errors(result), repeat]
        return outcomes.failure(result.failure_kind(), command.join(*sections))

    def _debug(self, arguments: list[str]) -> command.Result:
        with internals.terminal(self._config):
            print(flush=True)  # Ends pytest's line of progress.
            return self._simulator.execute(arguments, scratch=self._scratch, debug=True)

    def _repeat(self, arguments: list[str], seed: str | None = None) -> str:
        lines = [f"repeat  {self._simulator.shell_command(arguments)}"]
        if seed is not None:
            test = shlex.join(["pytest", self._test, f"--splitbrain-seed={seed}"])
            lines.append(f"or      {test}")
            lines.append("        add --splitbrain-debug to stop at breakpoint()")
        return "\n".join(lines)


def _words(arguments: Sequence[Argument]) -> list[str]:
    return [os.fspath(word) if isinstance(word, os.PathLike) else str(word) for word in arguments]


def _warn(result: command.Result) -> None:
    for text in messages.warnings(result):
        # The level of the test that called the fixture.
        warnings.warn(text, SplitbrainWarning, stacklevel=4)
