"""The recordings of each release reproduce, and its starter works, with the repository's SDK.

`tests/released/COMMIT` has the starter as `new app` wrote it in `shop`, without its copy of the SDK,
and the recordings with their programs in `server`. They are never regenerated or formatted.

An application's trace hash covers the bytes that its driver sends and receives. So the tests use the
packages of the recording, and allow for the ids of tables on another major version of the server.
"""

import json
import shutil
import subprocess
import sys
from importlib.metadata import version
from pathlib import Path

import pytest
from conftest import ROOT, SPLITBRAIN, violated

RELEASED = ROOT / "tests/released"


@pytest.fixture(scope="module", params=["3c5fa986", "d3be1a48", "b89f7f42", "0a82f008", "73b930af"])
def release(request):
    """Returns the folder of a release. A test that only some releases have names them."""
    return RELEASED / request.param


@pytest.fixture(scope="module")
def packages(release, tmp_path_factory):
    """Returns a folder that overrides the installed packages if they are not the recorded ones."""
    folder = tmp_path_factory.mktemp("packages")
    requirements = release / "server/requirements.txt"
    pins = [line.split("==") for line in requirements.read_text().split()]
    if any(version(name) != pinned for name, pinned in pins):
        install = [sys.executable, "-m", "pip", "install", "--quiet"]
        subprocess.run([*install, "--target", folder, "--requirement", requirements], check=True)
    return folder


@pytest.fixture
def released(splitbrain, release, packages):
    """Runs splitbrain in a copy of the starter, to which the recordings and programs are added."""
    splitbrain.environment["PYTHONPATH"] += f":{packages}"

    splitbrain.folder /= "shop"
    shutil.copytree(release / "server", splitbrain.folder)
    shutil.copytree(release / "shop", splitbrain.folder, dirs_exist_ok=True)
    return splitbrain


def read_json(path):
    return json.loads(path.read_text())


def assert_identical_replay(splitbrain, recording, **options):
    done = splitbrain.execute("replay", recording, "--format", "jsonl", **options)
    assert done.returncode == 0, done.stdout + done.stderr
    assert json.loads(done.stdout)["same"], done.stdout


def record_again(splitbrain, saved, program):
    """Returns a new recording of the scenario, seed and version of the models of a saved one."""
    scenario = splitbrain.write("again.ron", saved["text"])
    flags = ["--seed", saved["seed"], "--set", f"version={saved['version']}"]
    output = splitbrain(
        "run", scenario, *flags, "--record", "again.run", program=program, code=None
    )
    assert (splitbrain.folder / "again.run").exists(), output
    return read_json(splitbrain.folder / "again.run")


def major_version(recording):
    return recording["server"].partition(".")[0]


def test_a_recording_on_a_server_replays_on_every_version(released):
    """None of its statements returns a column of a table, so its hash has no table's id."""
    assert_identical_replay(released, "sessions.run")


def test_a_recording_of_a_python_service_replays(released):
    assert_identical_replay(released, "bank.run", program="bank.py", server=False)


@pytest.mark.parametrize(
    ("release", "recording", "program"),
    [
        ("3c5fa986", "shop.run", "sim.py"),
        ("3c5fa986", "tasks.run", "tasks.py"),
        ("d3be1a48", "shop.run", "sim.py"),
        ("d3be1a48", "tasks.run", "tasks.py"),
        ("d3be1a48", "locks.run", "locks.py"),
        ("b89f7f42", "shop.run", "sim.py"),
        ("b89f7f42", "tasks.run", "tasks.py"),
        ("b89f7f42", "locks.run", "locks.py"),
        ("0a82f008", "shop.run", "sim.py"),
        ("0a82f008", "tasks.run", "tasks.py"),
        ("0a82f008", "locks.run", "locks.py"),
        ("73b930af", "shop.run", "sim.py"),
        ("73b930af", "tasks.run", "tasks.py"),
        ("73b930af", "locks.run", "locks.py"),
    ],
    indirect=["release"],
)
def test_a_recording_of_an_application_reproduces(released, recording, program):
    saved = read_json(released.folder / recording)
    now = record_again(released, saved, program)

    for field in ("verdicts", "events", "event", "at"):
        assert now[field] == saved[field], field

    # An answer with rows has the id of their table, which each major version numbers differently.
    # In the released models, an error has its line in the server's source, which any version moves.
    varying = ["Rows(1 row ("] if major_version(now) != major_version(saved) else []
    if now["server"] != saved["server"]:
        varying.append("SqlError(")
    for told, saved_hash, new_hash in zip(saved["told"], saved["word"], now["word"], strict=True):
        event = saved["strings"][told]
        assert new_hash == saved_hash or any(text in event for text in varying), event

    if now["word"] == saved["word"]:
        assert_identical_replay(released, recording, program=program)


def test_the_starter_finds_its_bugs(released):
    # Without a `version`, the scenario follows the corrections of the models, as a user's does.
    report = released.sweep("shop.ron", "-n", 100, program="sim.py")
    assert violated(report) == {"rules.not_oversold", "rules.every_order_ships"}


@pytest.mark.parametrize("release", ["d3be1a48", "b89f7f42", "0a82f008", "73b930af"], indirect=True)
@pytest.mark.parametrize(
    ("option", "phrases"),
    [
        ("--splitbrain-budget=50", ["is 1, but one at a time it is 0", "all_or_nothing"]),
        # The release printed these schedules for its two findings.
        ("--splitbrain-schedule=1,1@actor.buy:1:1", ["is 1, but one at a time it is 0"]),
        ("--splitbrain-schedule=1@crash:actor.buy:1:4", ["all_or_nothing"]),
    ],
)
def test_the_starters_race_test_still_fails(released, option, phrases):
    inherited = released.environment.items()
    environment = {name: value for name, value in inherited if not name.startswith("PYTEST_")}
    environment["PATH"] = f"{Path(SPLITBRAIN).parent}:{environment['PATH']}"

    done = subprocess.run(
        [sys.executable, "-m", "pytest", "-p", "no:cacheprovider", option],
        cwd=released.folder,
        env=environment,
        capture_output=True,
        text=True,
        timeout=900,
    )

    output = " ".join(done.stdout.split())
    assert done.returncode == pytest.ExitCode.TESTS_FAILED, done.stdout + done.stderr
    assert [phrase for phrase in phrases if phrase not in output] == [], done.stdout
