"""An application sees the same inside the simulation as on a plain PostgreSQL.

No result is written down: each probe runs on both, and the plain server is the oracle. Set
SPLITBRAIN_PROBES to a regular expression to run only the probes whose names match it.
"""

import contextlib
import fcntl
import json
import os
import re
import shutil
import signal
import subprocess
import sys
import tempfile
import time
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import psycopg
import pytest
from conftest import FIRST_SEED, Simulator
from probes.harness import PROBES

FOLDER = Path(__file__).resolve().parent
PROGRAM = FOLDER / "probes/sim.py"
SCHEMA = (FOLDER / "probes/schema.sql").read_text()
SCENARIO = """Scenario(
    title: "Probes",
    protocol: System(
        databases: {"db": (schema_files: ["schema.sql"])},
        services: {"web": (database: "db", handlers: [(on: Request("work"), do: [Program()])])},
    ),
    workload: Calls([(to: "web.work", clients: 1, think: "5ms", operations_max: 1)]),
    checks: [Rules({"not_negative": Finally(no_rows: "SELECT id FROM t WHERE n < 0")})],
    run: (for: "1h"),
)"""
#: The entry among the observations for the last command as a whole.
COMMAND = "command"
#: The words with which the command must stop.
REFUSALS = {
    "refusals-replication-psycopg": "a replication connection",
    "refusals-unknown_message-socket": "message of the type 'z'",
    "refusals-old_protocol-socket": "version 2 of PostgreSQL's protocol",
    "refusals-query_terminate-psycopg2": "pg_terminate_backend",
    "refusals-query_cancel-psycopg2": "pg_cancel_backend",
    "refusals-query_idle_session_timeout-psycopg2": "the setting `idle_session_timeout`",
    "refusals-query_ambiguous_wait-psycopg2": "statements have different timeouts",
    "timeouts-expires_same_query_after_a_write-psycopg2": "statements have different timeouts",
    "timeouts-expires_restored_by_savepoint-psycopg2": "statements have different timeouts",
    "timeouts-ended_by_savepoint-psycopg2": "statements have different timeouts",
    "timeouts-ended_by_end_of_a_clause-psycopg2": "a routine with a `SET` clause",
    "timeouts-expires_caught-psycopg2": "a routine that can catch it",
    "timeouts-expires_caught_as_others-psycopg2": "a routine that can catch it",
    "timeouts-expires_statement_caught-psycopg2": "a routine that can catch it",
}
#: What psycopg2 cannot do while it waits through a callback. These fail the seed.
BLOCKING = {"refusals-copy-psycopg2": "COPY", "sessions-large_object-psycopg2": "large objects"}
COMPARED = [name for name in PROBES if name not in REFUSALS | BLOCKING]


def selected(names):
    return [name for name in names if re.search(os.environ.get("SPLITBRAIN_PROBES", ""), name)]


def binaries():
    """Returns the folder of PostgreSQL's programs, by the same search as splitbrain's."""
    if named := os.environ.get("SPLITBRAIN_POSTGRES"):
        return Path(named).resolve()
    folders = []
    if shutil.which("pg_config"):
        folders.append(Path(subprocess.check_output(["pg_config", "--bindir"], text=True).strip()))
    folders += map(Path, os.get_exec_path())
    folders += sorted(Path("/usr/lib/postgresql").glob("*/bin"), reverse=True)
    return next(folder for folder in folders if (folder / "initdb").exists())


@contextlib.contextmanager
def plain_server():
    """Yields the URL of a private server with the role, the database and the locale of a run."""
    programs = binaries()
    with tempfile.TemporaryDirectory() as folder:
        account = {"cwd": folder}
        if os.geteuid() == 0:
            shutil.chown(folder, "postgres")
            account |= {"user": "postgres", "group": "postgres", "extra_groups": []}
        locale = ["--encoding=UTF8", "--locale=C", "--lc-ctype=C.UTF-8"]
        initdb = [programs / "initdb", "--no-sync", "--auth=trust", "-U", "admin", *locale, "data"]
        subprocess.run(initdb, check=True, stdout=subprocess.DEVNULL, **account)

        settings = ["--listen_addresses=", "--fsync=off", "--autovacuum=off", "--timezone=UTC"]
        settings += ["--deadlock_timeout=100ms", "--log_min_messages=panic"]
        command = [programs / "postgres", "-D", "data", "-k", folder, "-p", "5432", *settings]
        with subprocess.Popen(command, **account) as server:
            try:
                yield create_database(server, f"host={folder}&port=5432")
            finally:
                server.send_signal(signal.SIGQUIT)


def create_database(server, address):
    administrator = f"postgresql://admin@/postgres?{address}"
    while psycopg.pq.PGconn.ping(administrator.encode()) != psycopg.pq.Ping.OK:
        assert server.poll() is None, "PostgreSQL has not started"
        time.sleep(0.05)
    with psycopg.connect(administrator, autocommit=True) as connection:
        connection.execute("CREATE ROLE simulation LOGIN")
        connection.execute("CREATE DATABASE simulation OWNER simulation")

    url = f"postgresql://simulation@/simulation?{address}"
    with psycopg.connect(url) as connection:
        connection.execute(SCHEMA)
    return url


def prepare(folder, names):
    folder.mkdir(exist_ok=True)
    simulator = Simulator(folder)
    simulator.environment["PYTHONPATH"] += f"{os.pathsep}{FOLDER}"
    simulator.write("s.ron", SCENARIO)
    simulator.write("schema.sql", SCHEMA)
    simulator.write("observed.jsonl", "")
    simulator.write("names.json", json.dumps(names))
    return simulator


def run_inside(simulator):
    return simulator.execute("run", "s.ron", "--seed", FIRST_SEED, program=PROGRAM)


def run_outside(simulator):
    with plain_server() as url:
        return subprocess.run(
            [sys.executable, PROGRAM, url],
            cwd=simulator.folder,
            env=simulator.environment,
            capture_output=True,
            text=True,
            timeout=900,
        )


def observations_in(folder):
    return dict(map(json.loads, (folder / "observed.jsonl").read_text().splitlines()))


def observe(run, names, folder):
    """Runs the probes. One that ends its command fails, and a new command runs the rest."""
    observed = {COMMAND: {"failure": None}}
    while remaining := [name for name in selected(names) if name not in observed]:
        done = run(prepare(folder, remaining))
        observed |= observations_in(folder)
        failure = {"failure": f"exit code {done.returncode}\n{done.stdout}{done.stderr}"}
        missing = [name for name in remaining if name not in observed]
        if missing:
            # A failure that repeats before any probe has ended is that of the command.
            is_general = missing == remaining and failure in observed.values()
            observed |= dict.fromkeys(missing if is_general else missing[:1], failure)
        elif done.returncode:
            observed[COMMAND] = failure
    return observed


def observe_all(folder):
    """The plain server mostly waits for its timeouts, so the simulations run meanwhile."""
    jobs = {
        "outside": (run_outside, COMPARED),
        "inside": (run_inside, COMPARED),
        "refused": (run_inside, [*REFUSALS, *BLOCKING]),
    }
    with ThreadPoolExecutor(2) as pool:
        futures = {side: pool.submit(observe, *job, folder / side) for side, job in jobs.items()}
    return {side: future.result() for side, future in futures.items()}


@pytest.fixture(scope="module")
def observed(tmp_path_factory):
    """Returns the observations by side and name. The workers of pytest-xdist share them."""
    folder = tmp_path_factory.getbasetemp()
    if "PYTEST_XDIST_WORKER" in os.environ:
        folder = folder.parent
    with open(folder / "comparison.json", "a+") as file:
        fcntl.flock(file, fcntl.LOCK_EX)
        if file.seek(0, os.SEEK_END) == 0:
            json.dump(observe_all(folder), file)
        file.seek(0)
        return json.load(file)


@pytest.mark.parametrize("name", selected(COMPARED))
def test_a_probe_sees_the_same(observed, name):
    outside = observed["outside"][name]
    inside = observed["inside"][name]
    _, _, must_wait = PROBES[name]
    assert not outside["failure"], f"outside: {outside['failure']}"
    assert outside["seen"], "the probe has observed nothing"
    assert outside["has_waited"] == must_wait

    assert not inside["failure"], f"inside: {inside['failure']}"
    assert inside == outside


def test_the_run_of_the_probes_is_deterministic_and_finds_no_bug(observed):
    for side in ("outside", "inside"):
        failure = observed[side][COMMAND]["failure"]
        assert not failure, failure


@pytest.mark.parametrize("name", selected(REFUSALS))
def test_what_is_not_carried_is_refused_by_name(observed, name):
    failure = " ".join((observed["refused"][name]["failure"] or "").split())
    assert failure.startswith("exit code 3") and REFUSALS[name] in failure, failure


@pytest.mark.parametrize("name", selected(BLOCKING))
def test_psycopg2_names_the_drivers_that_have_a_feature(observed, name):
    failure = " ".join(observed["refused"][name]["failure"].split())
    assert f"cannot use {BLOCKING[name]} in a simulation: use psycopg 3" in failure
