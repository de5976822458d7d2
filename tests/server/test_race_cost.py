"""A test with `race` stays within its budget, and tells a failure as soon as it is found."""

import re
import signal
import subprocess

import pytest
from test_fixture import PYTEST, environment, run  # noqa: F401

LONG_REQUEST = """
import psycopg

def test_it(race):
    with psycopg.connect() as db:
        db.execute("CREATE TABLE gauge AS SELECT id, 0 AS level FROM generate_series(1, 30) id")

    def raise_all():
        with psycopg.connect(autocommit=True) as db:
            for key in range(1, 31):
                {}

    race(raise_all, crashes="off")
"""
ATOMIC = 'db.execute("UPDATE gauge SET level = level + 1 WHERE id = %s", [key])'
RACY = """level = db.execute("SELECT level FROM gauge WHERE id = %s", [key]).fetchone()[0]
                db.execute("UPDATE gauge SET level = %s WHERE id = %s", [level + 1, key])"""
BLOCK_PAGE = """
import os

if folder := os.environ.get("SPLITBRAIN_RACE_FOLDER"):
    os.mkdir(f"{folder}/finding-1.html")
"""
PLUGINS = ("-p", "pytest_splitbrain", "-p", "no:django")


@pytest.fixture
def racy(tmp_path):
    (tmp_path / "test_it.py").write_text(LONG_REQUEST.format(RACY))
    return tmp_path


def started_runs(folder):
    return int((folder / "base/race0/runs").read_text())


def test_no_run_starts_beyond_the_budget(run, tmp_path):  # noqa: F811
    (tmp_path / "test_it.py").write_text(LONG_REQUEST.format(ATOMIC))
    output = run(tmp_path, *PLUGINS, "--splitbrain-budget=6", "--basetemp=base")
    assert "the budget ended before every pair was tried" in output
    assert " in 6 runs" in output
    assert 0 < started_runs(tmp_path) <= 6


@pytest.mark.parametrize("option", ["-x", "--splitbrain-fail-fast"])
def test_the_first_failure_ends_the_search_and_its_report_is_counted(run, racy, option):  # noqa: F811
    output = run(racy, *PLUGINS, option, "--basetemp=base")
    assert "VIOLATED lost update" in output
    assert "because the search was stopped" in output
    runs, more = map(int, re.search(r"in (\d+) runs and (\d+) more", output).groups())
    assert runs <= 15
    assert runs < started_runs(racy) <= runs + more


def test_a_failure_is_printed_while_the_search_goes_on(racy, environment):  # noqa: F811
    with subprocess.Popen(
        [*PYTEST, *PLUGINS],
        cwd=racy,
        env=environment,
        stderr=subprocess.PIPE,
        text=True,
        # A shell's background job inherits an ignored SIGINT.
        preexec_fn=lambda: signal.signal(signal.SIGINT, signal.SIG_DFL),
    ) as process:
        printed = ""
        while "\nagain " not in printed and (line := process.stderr.readline()):
            printed += line
        process.send_signal(signal.SIGINT)
        assert process.wait() == pytest.ExitCode.INTERRUPTED
    assert "found     lost update" in printed
    assert "reads  level 0" in printed


def test_the_unreduced_search_tries_more_and_finds_the_same(run, environment, tmp_path):  # noqa: F811
    (tmp_path / "test_it.py").write_text(LONG_REQUEST.format(RACY).replace("1, 31", "1, 3"))
    reduced = run(tmp_path, *PLUGINS)
    environment["SPLITBRAIN_UNREDUCED"] = "1"
    unreduced = run(tmp_path, *PLUGINS)

    def tried(output):
        return int(re.search(r"tried (\d+) schedules", output)[1])

    def findings(output):
        return set(re.findall(r"VIOLATED (.*?) \[serial\]", output))

    assert tried(reduced) < tried(unreduced)
    assert findings(reduced) == findings(unreduced) != set()


def test_a_finding_is_reported_although_its_page_cannot_be_written(run, racy):  # noqa: F811
    (racy / "conftest.py").write_text(BLOCK_PAGE)
    output = run(racy, *PLUGINS, "-x")
    assert "VIOLATED lost update" in output
    assert re.search(r"warning failed to write \S*finding-1\.html", output)
    assert "report none: either its file cannot be written" in output
