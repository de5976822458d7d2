"""Runs a test with the fixture `race`, by starting `splitbrain race` with the test as its program.

The package `splitbrain.race` is that program. The two exchange files in a temporary folder.
"""

from __future__ import annotations

import contextlib
import json
import os
import shlex
import subprocess
import sys
import time
import warnings
from collections.abc import Callable, Iterable
from pathlib import Path
from typing import Any, Literal, NoReturn, Protocol

import pytest

from . import findings, migrations, outcomes
from .command import DEBUG_VARIABLE, Result, find_executable, terminal
from .outcomes import SetupError, SplitbrainWarning

BUDGET_DEFAULT = 1000
#: The plugin that runs the test inside the simulation.
RUNNER = "splitbrain-race"
#: The properties of a test's report: what its pass covers, and a note of the command.
SUMMARY = "race"
NOTE = "race_note"

_PROGRAM = Path(__file__).resolve().parents[1] / "splitbrain/race/__main__.py"
#: Loading this runs the test up to its call, which then writes the real scenario.
_FIRST_SCENARIO = """Scenario(
    title: "A test",
    protocol: System(
        databases: {"db": ()},
        services: {"test": (database: "db", handlers: [(on: Request("run"), do: [Program()])])},
    ),
    workload: Requests([(at: "0s", ask: Call(to: "test.run", fields: {}))]),
    checks: [],
    run: (for: "1s"),
)
"""
_POLL_SECONDS = 0.1
#: The intervals of the progress on a terminal, and in a log.
_TERMINAL_SECONDS = 2
_LOG_SECONDS = 30
#: The options that take effect too early to be turned off later, by the plugin that has them.
_EARLY_OPTIONS = {"capture": "--capture=no", "pytest_cov": "--no-cov"}


class Race(Protocol):
    """The type of the fixture `race`."""

    def __call__(
        self,
        *actors: Callable[[], object],
        ignore: Iterable[str] = (),
        allow: Iterable[str] = (),
        check: Callable[..., object] | None = None,
        crashes: Literal["warn", "fail", "off"] = "warn",
    ) -> NoReturn: ...


def is_racing(item: pytest.Item) -> bool:
    """A project may have its own fixture or parameter of that name."""
    definitions = getattr(getattr(item, "_fixtureinfo", None), "name2fixturedefs", {})
    for definition in reversed(definitions.get("race", ())):
        if definition.func.__module__ == __package__:
            return True
        if "race" not in definition.argnames:
            break
    return False


class Search:
    """The search of one test."""

    def __init__(self, item: pytest.Item) -> None:
        self._item = item
        self._config = item.config
        self._budget = item.config.option.splitbrain_budget or BUDGET_DEFAULT
        self._folder: Path = vars(item.config)["_tmp_path_factory"].mktemp("race")
        module = item.getparent(pytest.Module)
        assert module is not None, "a test with fixtures is in a module"
        self._names = item.listnames()[len(module.listchain()) - 1 :]

    def run(self) -> None:
        if sys.platform != "linux":
            raise SetupError("`race` needs Linux; elsewhere, use a container or WSL", pytrace=False)
        executable = find_executable()
        if executable is None:
            raise SetupError("splitbrain is not on the PATH: install its wheel", pytrace=False)

        (self._folder / "race.ron").write_text(_FIRST_SCENARIO)
        (self._folder / "test.json").write_text(json.dumps(self._description()))
        result = self._execute([executable, *self._arguments()])
        if (stop := self._read("stop.json")) is not None:
            if stop["outcome"] == "skip":
                raise pytest.skip.Exception(stop["message"], _use_item_location=True)
            if stop["outcome"] == "xfail":
                pytest.xfail(stop["message"])
            raise SetupError(stop["message"], pytrace=False)

        self._item.user_properties += [(NOTE, one) for one in findings.messages(result, "note")]
        for report in result.reports:
            report["uncompared_mocks"] = sorted(one.stem for one in self._folder.glob("*.mock"))
        if not result.has_passed:
            lost_threads = (self._read("call.json") or {}).get("lost_threads", [])
            raise outcomes.failure(result, findings.failure(result, lost_threads))
        self._item.user_properties.append((SUMMARY, findings.summary(result)))
        line = (self._item.location[1] or 0) + 1
        for text in findings.warnings(result):
            warnings.warn_explicit(text, SplitbrainWarning, str(self._item.path), line)

    def _read(self, name: str) -> Any:
        with contextlib.suppress(FileNotFoundError):
            return json.loads((self._folder / name).read_text())
        return None

    def _description(self) -> dict[str, Any]:
        plugins = self._config.pluginmanager
        arguments = list(map(str, self._config.invocation_params.args))
        end = arguments.index("--") if "--" in arguments else len(arguments)
        arguments[end:end] = [one for it, one in _EARLY_OPTIONS.items() if plugins.has_plugin(it)]
        return {
            "arguments": arguments,
            "path": list(map(str, sys.path)),
            "file": str(self._item.path),
            "names": self._names,
            "commands": self._item.config.getini("splitbrain_commands"),
            "has_django": migrations.has_django(self._item),
            "migrates_first": migrations.can_run_first(self._item),
        }

    def _arguments(self) -> list[str]:
        option = self._config.option
        file = os.path.relpath(self._item.path, self._config.invocation_params.dir)
        test = ["pytest", "::".join([file, *self._names[1:]])]
        if settings := getattr(option, "ds", None):
            test.append(f"--ds={settings}")

        # The program's arguments are a part of the key under which its migrations are cached.
        program = [sys.executable, str(_PROGRAM), migrations.digest_of_options(self._config)]
        binaries = os.environ.get("SPLITBRAIN_POSTGRES")
        workers = int(os.environ.get("PYTEST_XDIST_WORKER_COUNT", 1))
        schedule = option.splitbrain_schedule
        return [
            *("race", str(self._folder / "race.ron"), "--format=json", "--color=never"),
            f"--test={shlex.join(test)}",
            f"--program={shlex.join(program)}",
            f"--postgres={binaries}" if binaries else "--postgres",
            f"--jobs={max(1, len(os.sched_getaffinity(0)) // workers)}",
            f"--budget={self._budget}" if schedule is None else f"--schedule={schedule}",
        ]

    def _execute(self, command: list[str]) -> Result:
        option = self._config.option
        environment = {**os.environ, "SPLITBRAIN_RACE_FOLDER": str(self._folder)}
        environment.pop(DEBUG_VARIABLE, None)
        if is_debugging := option.splitbrain_debug and option.splitbrain_schedule is not None:
            environment[DEBUG_VARIABLE] = "1"

        progress = _Progress(self._item)
        with subprocess.Popen(
            command,
            cwd=self._config.invocation_params.dir,
            env=environment,
            stdin=subprocess.DEVNULL,
            stdout=subprocess.PIPE,
            stderr=subprocess.PIPE,
            encoding="utf-8",
            errors="replace",
        ) as process:
            try:
                while self._read("stop.json") is None:
                    with contextlib.suppress(subprocess.TimeoutExpired):
                        stdout, stderr = process.communicate(timeout=_POLL_SECONDS)
                        return Result.of(process.returncode, stdout, stderr)
                    if not is_debugging:
                        progress.show(self._state())
            finally:
                # Its servers and folders end with it.
                process.kill()
                progress.clear()
        return Result.of(process.returncode, "", "")

    def _state(self) -> str:
        runs = self._read("runs.json")
        if runs is None:
            return "running the fixtures"
        return f"{min(runs, self._budget)} of at most {self._budget} runs"


class _Progress:
    """A terminal shows it after pytest's own line, and a log gets a line now and then."""

    def __init__(self, item: pytest.Item) -> None:
        self._item = item
        reporter = item.config.pluginmanager.get_plugin("terminalreporter")
        self._is_terminal = bool(getattr(reporter, "isatty", False))
        self._interval = _TERMINAL_SECONDS if self._is_terminal else _LOG_SECONDS
        self._shown_at = time.monotonic()

    def show(self, state: str) -> None:
        if time.monotonic() < self._shown_at + self._interval:
            return
        self._shown_at = time.monotonic()
        if self._is_terminal:
            # It saves the cursor, and turns wrapping off meanwhile.
            self._write(f"\x1b7\x1b[?7l\x1b[K {state}\x1b[?7h\x1b8")
        else:
            self._write(f"\n{self._item.name}: {state} ")

    def clear(self) -> None:
        if self._is_terminal:
            self._write("\x1b[K")

    def _write(self, text: str) -> None:
        with terminal(self._item.config):
            print(text, end="", file=sys.stderr, flush=True)
