"""Tests the pytest plugin against an executable: `tests/python/check.sh --plugin PROGRAM`."""

from __future__ import annotations

import os
import pty
import re
import select
import shlex
import subprocess
import sys

import pytest

pytest_plugins = ["pytester"]

SCENARIO = """Scenario(
    title: "One request",
    protocol: Process(nodes: 1, settings: {"mode": "correct"}),
    workload: Calls([(to: "roll", clients: 1, operations_max: 1)]),
    checks: [Rules({"never_bad": Never(event: (name: "rolled", where: {"bad": Is(1)}))})],
    run: (for: "100ms"),
)"""

NODE = """
import os, random, sys
from splitbrain import Node, main, on_message, on_request

class Die(Node):
    events = {"rolled": ["bad"]}

    @on_request
    def roll(self):
        mode = self.settings["mode"]
        with open("runs.txt", "a") as file:
            print(sys.executable, os.environ.get("SPLITBRAIN_DEBUG"), file=file)
        if mode == "exception":
            raise KeyError("oops")
        while mode == "hang":
            pass
        if mode == "entropy":
            self.send("n1", "noise", value=os.path.getsize("runs.txt"))
        if mode != "silent":
            self.emit("rolled", bad=int(mode == "it's rare" and random.random() < 0.2))

    @on_message
    def noise(self, value):
        pass

main(Die)
"""


class Project:
    """A scenario, a node and a test in a subfolder whose name needs quoting."""

    def __init__(self, pytester: pytest.Pytester) -> None:
        self.pytester = pytester
        self.folder = pytester.mkdir("it's $here")
        (self.folder / "a die.ron").write_text(SCENARIO)
        (self.folder / "a die.py").write_text(NODE)

    def write_test(self, mode: str = "correct", arguments: str = "seeds=2") -> None:
        setting = f'protocol.settings={{"mode": "{mode}"}}'
        call = f"sweep('a die.ron', 'a die.py', '--set', {setting!r}, {arguments})"
        (self.folder / "test_die.py").write_text(f"def test_die(sweep):\n    {call}\n")

    def edit(self, name: str, old: str, new: str) -> None:
        text = (self.folder / name).read_text()
        assert old in text
        (self.folder / name).write_text(text.replace(old, new))

    def passes(self, *options: str) -> str:
        result = self.pytester.runpytest(*options)
        result.assert_outcomes(passed=1)
        return str(result.stdout)

    def fails(self, *options: str) -> str:
        """Returns the test's failure message."""
        (report,) = self.pytester.inline_run(*options).getfailures()
        assert report.when == "call"
        return report.longreprtext

    def take_runs(self) -> list[str]:
        """Returns a line for each run of the node since the last call."""
        runs = (self.folder / "runs.txt").read_text().splitlines()
        (self.folder / "runs.txt").unlink()
        return runs


@pytest.fixture
def project(pytester: pytest.Pytester, monkeypatch: pytest.MonkeyPatch) -> Project:
    monkeypatch.setenv("PYTEST_PLUGINS", "pytest_splitbrain")
    return Project(pytester)


def find(pattern: str, text: str) -> str:
    match = re.search(pattern, text, re.MULTILINE)
    assert match, text
    return match[1]


def shell(command: str) -> subprocess.CompletedProcess[str]:
    return subprocess.run(["sh", "-c", command], capture_output=True, text=True, check=False)


def test_a_correct_program_passes_with_the_tests_interpreter(
    project: Project, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv("SPLITBRAIN_DEBUG", "1")
    project.write_test()
    assert "warning" not in project.passes()
    assert set(project.take_runs()) == {f"{sys.executable} None"}


def test_a_failure_has_its_story_its_seed_and_commands_that_repeat_it(project: Project) -> None:
    project.write_test("it's rare", "seeds=20")
    message = project.fails()
    assert re.match(r"a die.ron: rules.never_bad is violated in \d+ of 20 seeds", message)
    seed = find(r"^seed (\d+) violates rules.never_bad: ", message)
    event = find(r"^  0\.\d{3}s +(n1 emitted rolled .*)", message)
    assert not list(project.pytester.path.rglob("failed.json"))

    repeated = shell(find(r"^repeat +(.*)", message))
    assert repeated.returncode == 1
    assert f"seed {seed} " in repeated.stdout and event in repeated.stdout
    _, *arguments = shlex.split(find(r"^or +(.*)", message))
    assert f"seed {seed} violates" in project.fails(*arguments)

    assert int(seed) > 1
    project.passes(f"--splitbrain-seed={int(seed) - 1}")
    project.passes(f"--splitbrain-seeds={int(seed) - 1}")


def test_an_exception_fails_with_its_traceback(project: Project) -> None:
    project.write_test("exception")
    message = project.fails()
    assert message.count('File "a die.py", line 14, in roll') == 1
    assert "--splitbrain-seed=1" in message


def test_an_inconclusive_sweep_fails(project: Project) -> None:
    late = 'LeadsTo(after: "rolled", any_of: ["node.crashed"], within: "1h")'
    project.edit("a die.ron", 'Never(event: (name: "rolled", where: {"bad": Is(1)}))', late)
    project.write_test()
    message = project.fails()
    assert message.startswith("a die.ron: inconclusive: rules.never_bad is unknown")
    assert shell(find(r"^repeat +(.*)", message)).returncode == 3
    assert "seed 1: inconclusive" in project.fails("--splitbrain-seed=1")


@pytest.mark.parametrize(
    ("mode", "arguments", "expected"),
    [
        ("silent", "seeds=2", "inconclusive: rules.never_bad was exercised in 0"),
        ("entropy", "seeds=2", "the program is not deterministic"),
        ("hang", "'--program-timeout=200ms', seeds=1", "did not reply within 200ms"),
        ("correct", "'--sett'", "unexpected argument '--sett'"),
        ("correct", "sweep_options=['--dry-run']", "nothing was run"),
    ],
)
def test_a_sweep_without_a_result_fails(
    project: Project, mode: str, arguments: str, expected: str
) -> None:
    project.write_test(mode, arguments)
    assert expected in project.fails()


@pytest.mark.parametrize(
    ("mode", "arguments", "kind"),
    [
        ("it's rare", "seeds=20", "Violation"),
        ("exception", "seeds=1", "Violation"),
        ("silent", "seeds=2", "Inconclusive"),
        ("entropy", "seeds=2", "Nondeterminism"),
        ("correct", "'--sett'", "SetupError"),
    ],
)
def test_each_cause_of_a_failure_has_its_own_subclass_of_failed(
    project: Project, mode: str, arguments: str, kind: str
) -> None:
    project.write_test(mode, arguments)
    project.edit("test_die.py", "def ", "import pytest, pytest_splitbrain\ndef ")
    catch = "    with pytest.raises(pytest.fail.Exception) as caught:\n        sweep("
    project.edit("test_die.py", "    sweep(", catch)
    with (project.folder / "test_die.py").open("a") as file:
        print(f"    assert caught.type is pytest_splitbrain.{kind}", file=file)
    project.passes()


@pytest.mark.parametrize("raises", ["None", "pytest.fail.Exception", "Violation"])
@pytest.mark.parametrize("file", ["a die.ron", "a die.py"])
def test_xfail_accepts_a_violation_but_not_a_missing_file(
    project: Project, raises: str, file: str
) -> None:
    project.write_test("exception", "seeds=1")
    imports = "import pytest\nfrom pytest_splitbrain import SetupError, Violation\n"
    project.edit("test_die.py", "def ", f"{imports}@pytest.mark.xfail(raises={raises})\ndef ")
    project.pytester.runpytest().assert_outcomes(xfailed=1)
    (project.folder / file).unlink()
    assert file in project.fails()
    project.edit("test_die.py", f"raises={raises}", "raises=(KeyError, SetupError)")
    project.pytester.runpytest().assert_outcomes(xfailed=1)


def test_paths_and_numbers_are_accepted_as_arguments(project: Project) -> None:
    (project.folder / "more.ron").write_text('Rules({"rolls": Sometimes(event: "rolled")})')
    options = "'--rules', Path('more.ron'), sweep_options=['--junit', Path('out.xml'), '-j', 1]"
    project.write_test(arguments=f"{options}, seeds=2")
    project.edit("test_die.py", "'a die.py'", "[Path('a die.py')]")
    project.edit("test_die.py", "def ", "from pathlib import Path\ndef ")
    project.passes()
    assert "rules.rolls" in (project.folder / "out.xml").read_text()


def test_an_error_in_the_scenario_fails_with_its_position(project: Project) -> None:
    project.edit("a die.ron", "nodes: 1", "nods: 1")
    project.write_test()
    assert "a die.ron:3:" in project.fails()


def test_an_expected_violation_must_occur(project: Project) -> None:
    project.edit("a die.ron", "run:", 'expect: Violates("rules.never_bad"), run:')
    project.write_test("it's rare", "seeds=20")
    project.passes()
    project.write_test()
    assert "violated in 0 of 2 seeds, expected in at least 1" in project.fails()


def test_the_command_repeats_the_failing_variant(project: Project) -> None:
    project.edit("a die.py", "if mode ==", "assert len(self.nodes) == 1\n        if mode ==")
    project.write_test(arguments="seeds=1, sweep_options=['--vary', 'protocol.nodes=1,2']")
    message = project.fails()
    assert "AssertionError" in shell(find(r"^repeat +(.*)", message)).stderr
    assert "--splitbrain-seed" not in message


def test_a_warning_of_a_passing_sweep_is_reported_at_the_test(project: Project) -> None:
    project.edit("a die.py", 'mode != "silent"', "random.random() < 0.3")
    project.write_test(arguments="seeds=20")
    assert "test_die.py:2: SplitbrainWarning: a die.ron: " in project.passes()


def test_a_warning_of_the_program_is_reported(project: Project) -> None:
    warn = 'os.write(2, b"splitbrain warning: mind the gap\\n")'
    project.edit("a die.py", "with open", f"{warn}\n        with open")
    project.write_test()
    assert "SplitbrainWarning: mind the gap" in project.passes()


def test_the_program_imports_from_pytests_pythonpath(project: Project) -> None:
    (project.pytester.mkdir("src") / "dice.py").write_text(NODE)
    (project.folder / "test_die.py").write_text(
        "def test_die(sweep):\n    sweep('a die.ron', ['-m', 'dice'], seeds=1)\n"
    )
    assert "No module named dice" in project.fails()
    project.pytester.makeini("[pytest]\npythonpath = src")
    project.passes()


def test_the_program_imports_from_the_folder_of_a_conftest(project: Project) -> None:
    project.pytester.makepyfile(dice=NODE)
    project.pytester.makeconftest("")
    (project.folder / "test_die.py").write_text(
        "def test_die(sweep):\n    sweep('a die.ron', ['-m', 'dice'], seeds=1)\n"
    )
    project.passes()


def test_only_a_debug_run_enables_the_debugger(project: Project) -> None:
    project.write_test()
    project.passes("--splitbrain-seed=1")
    assert set(project.take_runs()) == {f"{sys.executable} None"}
    project.passes("--splitbrain-seed=1", "--splitbrain-debug")
    assert set(project.take_runs()) == {f"{sys.executable} 1"}


def read_until(terminal: int, text: str) -> None:
    output = b""
    while text.encode() not in output:
        assert select.select([terminal], [], [], 60)[0], output
        chunk = os.read(terminal, 4096)
        assert chunk, output
        output += chunk


def test_a_debug_run_stops_once_at_a_breakpoint(project: Project) -> None:
    project.edit("a die.py", "with open", "breakpoint()\n        with open")
    project.write_test()
    child, terminal = pty.fork()
    if child == 0:
        os.execlp("pytest", "pytest", "--splitbrain-seed=1", "--splitbrain-debug")
    try:
        read_until(terminal, "(Pdb)")
        os.write(terminal, b"p mode.upper()\n")
        read_until(terminal, "'CORRECT'")
        os.write(terminal, b"continue\n")
        read_until(terminal, "1 passed")
    finally:
        os.close(terminal)  # The hangup ends a run that still waits.
        os.waitpid(child, 0)


@pytest.mark.parametrize("option", ["debug", "seeds=0", "seed=-1"])
def test_an_invalid_option_is_a_usage_error(project: Project, option: str) -> None:
    project.write_test()
    result = project.pytester.runpytest(f"--splitbrain-{option}")
    assert result.ret == pytest.ExitCode.USAGE_ERROR
    assert "unrecognized" not in str(result.stderr)


def test_a_new_service_fails_until_it_locks_the_row(project: Project) -> None:
    (project.folder / "README.md").write_text("mine")
    subprocess.run(["splitbrain", "new", "service", project.folder], check=True)
    assert (project.folder / "README.md").read_text() == "mine"
    assert "violates rules.no_lost_update" in project.fails("--splitbrain-seeds=4")
    project.edit("bank.py", 'WHERE id = $1"', 'WHERE id = $1 FOR UPDATE"')
    project.passes("--splitbrain-seeds=4")
