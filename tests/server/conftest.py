"""Runs the program in SPLITBRAIN, on the server in SPLITBRAIN_POSTGRES or the usual one."""

import json
import os
import shlex
import subprocess
import sys
import tempfile
from pathlib import Path

import pytest

ROOT = Path(__file__).resolve().parents[2]
SPLITBRAIN = os.environ["SPLITBRAIN"]
POSTGRES = "=".join(filter(None, ["--postgres", os.environ.get("SPLITBRAIN_POSTGRES")]))
# The soak sets this.
FIRST_SEED = os.environ.get("SPLITBRAIN_FIRST_SEED", "1")


class Simulator:
    def __init__(self, folder):
        self.folder = folder
        self.environment = {**os.environ, "PYTHONPATH": str(ROOT / "sdk/python")}

    def command(self, *arguments, program=None, server=True):
        flags = ["--program", shlex.join([sys.executable, str(program)])] if program else []
        return [SPLITBRAIN, *map(str, arguments), *flags, *([POSTGRES] if server else [])]

    def __call__(self, *arguments, code=0, **options):
        """Returns the output and the errors, with each run of white space as one space."""
        done = self.execute(*arguments, **options)
        assert code is None or done.returncode == code, done.stdout + done.stderr
        return " ".join((done.stdout + done.stderr).split())

    def execute(self, *arguments, **options):
        command = self.command(*arguments, **options)
        return subprocess.run(
            command,
            cwd=self.folder,
            env=self.environment,
            capture_output=True,
            text=True,
            timeout=900,
        )

    def sweep(self, *arguments, **options):
        """Returns the JSON report, or None if there is none."""
        done = self.execute("sweep", *arguments, "--format", "json", **options)
        reports = [one for one in json.loads(done.stdout or "[]") if one["type"] == "sweep"]
        assert reports, done.stdout + done.stderr
        return reports[0]

    def write(self, name, text):
        (self.folder / name).parent.mkdir(parents=True, exist_ok=True)
        (self.folder / name).write_text(text)
        return name


def violated(report):
    return {one["fingerprint"].partition("/")[0] for one in report["failures"]}


def system(schema, actions, *, rule="SELECT * FROM t WHERE false", clients=1, database="", more=""):
    """Returns a scenario whose clients each call one handler twice, with a field `k` of 1 or 2."""
    return f"""Scenario(
    title: "Test",
    protocol: System(
        databases: {{"db": ({database} schema: r#"{schema}"#)}},
        services: {{"app": (instances: 2, database: "db", handlers: [
            (on: Request("work"), do: [{actions}]),
        ])}},
    ),
    workload: Calls([(to: "app.work", clients: {clients}, think: "5ms", operations_max: 2,
        fields: {{"k": Between(1, 2)}})]),
    checks: [Rules({{"rule": Finally(no_rows: "{rule}")}})],
    run: (for: "20s"),
    {more}
)"""


@pytest.fixture(scope="session", autouse=True)
def private_cache():
    """Keeps all tests away from the user's own cache."""
    with tempfile.TemporaryDirectory() as folder:
        os.environ["SPLITBRAIN_CACHE"] = folder
        yield


@pytest.fixture
def splitbrain(tmp_path):
    return Simulator(tmp_path)
