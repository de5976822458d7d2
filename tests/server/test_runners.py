"""`race` works under `manage.py test` and `unittest`, and nothing outlives the user's runner."""

import os
import re
import shutil
import signal
import subprocess
import sys
import tempfile
import time
from pathlib import Path

import pytest
from test_fixture import PYTEST, RACING, environment, run  # noqa: F401
from test_projects import edit

MIGRATION = """from django.db import migrations
class Migration(migrations.Migration):
    dependencies = [("shop", "{previous}")]
"""


@pytest.fixture
def project(tmp_path):
    return Path(shutil.copytree(RACING / "classes", tmp_path / "project"))


@pytest.fixture
def shell(environment):  # noqa: F811
    """Runs a command as a user would paste it."""
    environment["SPLITBRAIN_BUDGET"] = "60"
    environment["PATH"] = f"{Path(sys.executable).parent}:{environment['PATH']}"
    # The server's user must be able to enter it.
    with tempfile.TemporaryDirectory() as folder:
        os.chmod(folder, 0o1777)
        environment["TMPDIR"] = folder

        def shell(cwd, command):
            done = subprocess.run(
                command, shell=True, cwd=cwd, env=environment, capture_output=True, text=True
            )
            print(done.stdout, done.stderr)
            return done.stdout + done.stderr

        yield shell


def test_manage_py_runs_races_beside_ordinary_tests(shell, project):
    selection = "-k ordinary -k the_client -k row_lock"
    output = shell(project, f"python manage.py test cases {selection} --parallel 2")
    assert "Ran 3 tests" in output
    assert "FAILED (failures=1)" in output
    assert "test_a_row_lock: no race in" in output
    assert "is 1, but one at a time it is 0" in " ".join(output.split())
    assert "loading the fixture's" not in output

    again = re.search(r"again +(.*)", output)[1]
    assert again.endswith("python manage.py test cases.Buying.test_the_client")
    page = Path(re.search(r"report +file://(\S+)", output)[1]).read_text()
    assert "--splitbrain-schedule" not in page
    assert "tried     1 schedule " in shell(project, again)


def test_a_project_on_sqlite_is_told_the_setting(shell, project):
    edit(project / "shop/settings.py", ("SPLITBRAIN_USE_POSTGRESQL = True", ""))
    output = shell(project, "python manage.py test cases.Buying.test_the_client")
    assert "add `SPLITBRAIN_USE_POSTGRESQL = True` to Django's settings" in output
    assert "FAILED (errors=1)" in output


def test_unittest_takes_only_a_finding_for_the_expected_failure(shell, tmp_path):
    # Unlike pytest, this runner also calls `setUp` outside the simulation.
    (tmp_path / "test_plan.py").write_text("""
import psycopg, unittest
from splitbrain.testing import with_race

class Plan(unittest.TestCase):
    @unittest.expectedFailure
    @with_race
    def test_known_bug(self, race):
        db = psycopg.connect("dbname=test", autocommit=True)
        db.execute("CREATE TABLE days (day int)")
        race(lambda: db.execute("SELECT FROM days").rowcount or db.execute("INSERT INTO days VALUES (1)").rowcount)

    @unittest.expectedFailure
    @with_race
    def test_mistake(self, race):
        self.fail("no such plan")
""")
    output = shell(tmp_path, "python -m unittest")
    assert "FAILED (errors=1, expected failures=1)" in output
    assert "ERROR: test_mistake" in output
    assert "AssertionError: no such plan" in output


@pytest.mark.parametrize(
    ("variable", "option"), [("SPLITBRAIN_FAIL_FAST=1", ""), ("", "--failfast")]
)
def test_manage_py_can_end_a_search_at_its_first_failure(shell, project, variable, option):
    command = f"{variable} python manage.py test cases.Buying.test_the_client {option}"
    output = " ".join(shell(project, command).split())
    assert "VIOLATED lost update" in output
    assert int(re.search(r"tried (\d+) schedule", output)[1]) == 1


def add_migrations(shell, project, count):
    shell(project, "python manage.py makemigrations shop --name step")
    for number in range(2, count + 1):
        text = MIGRATION.format(previous=f"{number - 1:04}_step")
        (project / f"shop/migrations/{number:04}_step.py").write_text(text)


def test_the_tests_of_one_session_share_fewer_migrations(shell, project):
    add_migrations(shell, project, 15)
    command = "python -m pytest -p pytest_splitbrain cases.py -k 'row_lock or the_client'"
    output = " ".join(shell(project, command).split())
    assert "1 failed, 1 passed" in output
    assert "set-up's database came from the cache" in output


@pytest.mark.parametrize(
    "command",
    [
        "python manage.py test cases.Buying.test_the_client",
        "python -m pytest -p pytest_splitbrain cases.py::Buying::test_the_client"
        " --splitbrain-schedule=$SPLITBRAIN_SCHEDULE",
    ],
)
def test_many_migrations_are_cached(shell, project, environment, command):  # noqa: F811
    add_migrations(shell, project, 31)
    # Like pytest-randomly, it stores another value among pytest's options each time.
    seeding = "import os\ndef pytest_configure(config): config.option.seed = os.urandom(8)"
    (project / "conftest.py").write_text(seeding)

    # The SDK is installed beside more folders than are watched.
    packages = project.parent / "site-packages"
    shutil.copytree(environment["PYTHONPATH"], packages)
    for name in ("large-1.0.dist-info", *(f"large/{number}" for number in range(5001))):
        (packages / name).mkdir(parents=True)
    environment.update(PYTHONPATH=str(packages), SPLITBRAIN_SCHEDULE="1,1@actor.lambda1:1:1")

    assert "set-up's database came from" not in shell(project, command)
    edit(project / "cases.py", ("stock=2)", "stock=3)"))
    output = " ".join(shell(project, command).split())
    assert "set-up's database came from the cache" in output
    assert "is 2, but one at a time it is 1" in output


def test_an_installed_plugin_causes_no_warning(run, environment, tmp_path):  # noqa: F811
    """Pytest rewrites the packages of an installed plugin, and warns of one that is imported."""
    record = tmp_path / "splitbrain-1.0.dist-info"
    record.mkdir()
    (record / "METADATA").write_text("Metadata-Version: 2.1\nName: splitbrain\nVersion: 1.0\n")
    (record / "entry_points.txt").write_text("[pytest11]\nsplitbrain = pytest_splitbrain\n")
    (record / "RECORD").write_text("splitbrain/__init__.py,,\npytest_splitbrain/__init__.py,,\n")
    (tmp_path / "splitbrain").symlink_to(f"{environment['PYTHONPATH']}/splitbrain")
    (tmp_path / "pytest_splitbrain").symlink_to(f"{environment['PYTHONPATH']}/pytest_splitbrain")
    environment["PYTHONPATH"] = str(tmp_path)
    test = "cases.py::test_a_warning_that_the_test_ignores"
    assert "= 1 passed in" in run(RACING / "plain", "-W", "error", test)


def processes_with(marker):
    """Returns the commands of the processes that work in a folder, or have it as their TMPDIR."""
    found = []
    for process in Path("/proc").glob("[0-9]*"):
        try:
            traces = (process / "environ").read_bytes() + os.fsencode(os.readlink(process / "cwd"))
            if marker.encode() in traces:
                found.append((process / "cmdline").read_bytes())
        except OSError:
            continue
    return found


def wait_until(condition):
    deadline = time.monotonic() + 120
    while not condition() and time.monotonic() < deadline:
        time.sleep(0.2)
    return condition()


@pytest.mark.parametrize(
    ("number", "place"), [(signal.SIGKILL, "race(spin)"), (signal.SIGTERM, "spin()")]
)
def test_nothing_outlives_pytest(environment, tmp_path, number, place):  # noqa: F811
    spinning = Path(environment["REAL_FOLDER"]) / "spinning"
    (tmp_path / "test_spin.py").write_text(f"""
import psycopg

def spin():
    open({str(spinning)!r}, "w").close()
    while True:
        pass

def test_spin(race):
    psycopg.connect("dbname=test", autocommit=True).execute("CREATE TABLE t (n int)")
    {place}
""")
    with tempfile.TemporaryDirectory() as folder:
        os.chmod(folder, 0o1777)
        environment["TMPDIR"] = folder
        options = [
            "-p",
            "pytest_splitbrain",
            "--splitbrain-timeout=600",
            f"--basetemp={tmp_path}/t",
        ]
        with subprocess.Popen([*PYTEST, *options], cwd=tmp_path, env=environment) as runner:
            try:
                assert wait_until(spinning.exists)
                assert any(b"postgres" in command for command in processes_with(folder))
            finally:
                runner.send_signal(number)

        assert wait_until(lambda: not processes_with(folder)), processes_with(folder)
        assert os.listdir(folder) == []
