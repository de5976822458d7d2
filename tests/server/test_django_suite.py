"""Django's own tests have the same results inside the simulation as on a plain PostgreSQL.

They come with Django's source package, which the first run downloads below `target`.
"""

import fcntl
import json
import os
import subprocess
import sys
import tarfile
import tempfile
from collections import Counter
from importlib import metadata
from pathlib import Path

import pytest
from conftest import FIRST_SEED, ROOT
from psycopg.conninfo import conninfo_to_dict
from test_comparison import plain_server

APPLICATIONS = ROOT / "tests/server/applications"
TOOLS = ROOT / "target/server-tools"
VERSION = "5.2.20"
SHA256 = "37a2895b4039ad388ffc8fb62603aba497b0c2fe884eb40ead3e8ad7a3ccad57"

#: Django itself skips the tests of features that only other databases have or lack.
OUTCOMES = {
    ("get_or_create", "pass"): 49,
    ("select_for_update", "pass"): 33,
    ("select_for_update", "skip"): 5,
    ("transaction_hooks", "pass"): 21,
    ("transactions", "pass"): 85,
    ("transactions", "skip"): 2,
}
#: `select_for_update` imports a router from `multiple_database`.
PACKAGES = {package for package, _ in OUTCOMES} | {"multiple_database"}


def download(destination):
    with tempfile.TemporaryDirectory(dir=TOOLS) as name:
        folder = Path(name)
        requirements = folder / "requirements.txt"
        requirements.write_text(f"Django=={VERSION} --hash=sha256:{SHA256}\n")
        pip = [sys.executable, "-m", "pip", "download", "--quiet", "--no-deps", "--dest", folder]
        subprocess.run([*pip, "--no-binary", "Django", "--requirement", requirements], check=True)

        tests = f"django-{VERSION}/tests"
        wanted = tuple(f"{tests}/{package}/" for package in PACKAGES)
        with tarfile.open(folder / f"django-{VERSION}.tar.gz") as archive:
            members = (one for one in archive if one.name.startswith(wanted))
            archive.extractall(folder, members, filter="data")
        (folder / tests).rename(destination)


@pytest.fixture(scope="module")
def django_tests():
    """Returns the folder of Django's tests."""
    assert metadata.version("Django") == VERSION, "update VERSION, SHA256 and the counts"
    folder = TOOLS / f"django-{VERSION}-tests"
    with open(TOOLS / "django-tests.lock", "w") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        if not folder.exists():
            download(folder)
    return folder


def run_outside(splitbrain):
    with plain_server() as url:
        done = subprocess.run(
            [sys.executable, APPLICATIONS / "django_suite.py"],
            cwd=splitbrain.folder,
            env={**splitbrain.environment, "DJANGO_SOCKETS": conninfo_to_dict(url)["host"]},
            capture_output=True,
            text=True,
            timeout=900,
        )
    assert done.returncode == 0, done.stderr
    return [json.loads(line) for line in done.stdout.splitlines()]


def run_inside(splitbrain):
    scenario, program = APPLICATIONS / "django_suite.ron", APPLICATIONS / "django_suite_sim.py"
    splitbrain("run", scenario, "--seed", FIRST_SEED, "--export", "events", program=program)
    (path,) = splitbrain.folder.rglob("events.jsonl")
    events = map(json.loads, path.read_text().splitlines())
    return [event for event in events if event["event"] == "result"]


def outcomes(results):
    return [(one["test"], one["outcome"]) for one in results]


def tracebacks(results):
    failed = [one for one in results if one["outcome"] in ("fail", "error")]
    return "\n".join(f"{one['test']}\n{one['detail']}" for one in failed)


@pytest.mark.parametrize("driver", ["psycopg", "psycopg2"])
def test_each_of_djangos_tests_has_the_same_result(splitbrain, django_tests, driver):
    splitbrain.environment["PYTHONPATH"] += f"{os.pathsep}{django_tests}"
    splitbrain.environment["DJANGO_DRIVER"] = driver

    outside = run_outside(splitbrain)
    counts = Counter((test.partition(".")[0], outcome) for test, outcome in outcomes(outside))
    assert counts == OUTCOMES, f"outside: {tracebacks(outside)}"

    inside = run_inside(splitbrain)
    assert outcomes(inside) == outcomes(outside), f"inside: {tracebacks(inside)}"
