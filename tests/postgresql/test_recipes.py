"""Runs the PostgreSQL recipes against the temporary server that check.sh starts."""

import json
import os
import re
import signal
import subprocess
import sys
import unittest
from pathlib import Path

import psycopg

ROOT = Path(__file__).parents[2]
RECIPES = ROOT / "book/recipes/postgresql"
RULES = str(RECIPES / "outbox_rules.ron")
URL = os.environ["POSTGRES_URL"]
SPLITBRAIN = os.environ["SPLITBRAIN"]

# From weakest to strongest.
LEVELS = [
    "read-committed",
    "read-atomic",
    "causal",
    "snapshot-isolation",
    "serializable",
    "strict-serializable",
]
PROMISED = {
    "read-committed": "read-committed",
    "repeatable-read": "snapshot-isolation",
    "serializable": "serializable",
}


def execute(*command: str, stdin: str = "") -> subprocess.CompletedProcess[str]:
    return subprocess.run(command, input=stdin, capture_output=True, text=True, cwd=ROOT)


def recipe(name: str, *arguments: str) -> str:
    done = execute(sys.executable, "-B", str(RECIPES / name), URL, *arguments)
    assert done.returncode == 0, done.stderr
    return done.stdout


def record(isolation: str, workload: str) -> str:
    return recipe("record_history.py", "--isolation", isolation, "--workload", workload)


def count(history: str, kind: str) -> int:
    return sum(json.loads(line)["type"] == kind for line in history.splitlines())


class Isolation(unittest.TestCase):
    def assert_strongest(self, history: str, strongest: str, anomaly: str = "") -> None:
        """Every level up to `strongest` holds, and every stronger one is violated."""
        for level in LEVELS:
            judged = execute(SPLITBRAIN, "judge", "-", "--level", level, stdin=history)
            is_stronger = LEVELS.index(level) > LEVELS.index(strongest)
            self.assertEqual(judged.returncode, int(is_stronger), judged)
            if level == LEVELS[-1]:
                self.assertIn(anomaly, judged.stdout)

    def test_read_committed_allows_read_skew(self) -> None:
        self.assert_strongest(record("read-committed", "read-skew"), "read-committed", "G-single")

    def test_stronger_levels_prevent_read_skew(self) -> None:
        for isolation in ["repeatable-read", "serializable"]:
            history = record(isolation, "read-skew")
            self.assertEqual(count(history, "ok"), 3)
            self.assert_strongest(history, "strict-serializable")

    def test_weaker_levels_allow_write_skew(self) -> None:
        for isolation in ["read-committed", "repeatable-read"]:
            self.assert_strongest(record(isolation, "write-skew"), "snapshot-isolation", "G2-item")

    def test_serializable_aborts_one_side_of_a_write_skew(self) -> None:
        history = record("serializable", "write-skew")
        self.assertEqual((count(history, "ok"), count(history, "fail")), (2, 1))
        self.assert_strongest(history, "strict-serializable")

    def test_an_imported_snapshot_is_serializable_but_stale(self) -> None:
        for isolation in ["repeatable-read", "serializable"]:
            self.assert_strongest(record(isolation, "old-snapshot"), "serializable", "realtime")

    def test_each_level_keeps_its_promise_under_random_load(self) -> None:
        for isolation, level in PROMISED.items():
            history = record(isolation, "random")
            self.assertEqual(count(history, "ok") + count(history, "fail"), 1000)
            judged = execute(SPLITBRAIN, "judge", "-", "--level", level, stdin=history)
            self.assertEqual(judged.returncode, 0, judged)


class Outbox(unittest.TestCase):
    def assert_both(self, cursor: str, scenario: str, no_event_lost: str) -> list[str]:
        """The server and the simulation get these verdicts from one rules file."""
        log = recipe("outbox_gap.py", "--cursor", cursor)
        simulated = f"scenarios/outbox/{scenario}.ron"
        outputs = [
            execute(SPLITBRAIN, "judge", "-", "--rules", RULES, stdin=log).stdout,
            execute(SPLITBRAIN, "run", simulated, "--rules", RULES, "--verbose").stdout,
        ]
        expected = {"no_event_lost": no_event_lost, "no_phantom_event": "holds"}
        for output in outputs:
            self.assertEqual(dict(re.findall(r"rules\.(\w+)  +(\w+)", output)), expected, output)
        return outputs

    def test_a_cursor_by_id_loses_the_row_that_commits_late(self) -> None:
        real, _ = self.assert_both("id", "id_gap", "VIOLATED")
        self.assertIn("op 1: order.committed", real)

    def test_a_cursor_by_transaction_loses_nothing(self) -> None:
        self.assert_both("transaction", "cursor_by_transaction", "holds")


class Housekeeping(unittest.TestCase):
    def test_a_recipe_needs_a_url(self) -> None:
        for name, option in [
            ("record_history.py", "--isolation=serializable"),
            ("outbox_gap.py", "--cursor=id"),
        ]:
            done = execute(sys.executable, "-B", str(RECIPES / name), option)
            self.assertEqual(done.returncode, 2)
            self.assertIn("required: url", done.stderr)

    def test_a_recipe_drops_its_schema(self) -> None:
        record("serializable", "write-skew")
        with psycopg.connect(URL) as connection:
            query = "SELECT nspname FROM pg_namespace WHERE nspname LIKE 'splitbrain%'"
            self.assertEqual(connection.execute(query).fetchall(), [])

    def test_the_server_is_removed_after_a_failure_or_a_signal(self) -> None:
        show = (
            "import os, psycopg; server = psycopg.connect(os.environ['POSTGRES_URL']);"
            "print(*next(server.execute('SHOW data_directory')), flush=True); input(); exit(7)"
        )
        command = [str(RECIPES / "with_server.sh"), sys.executable, "-c", show]
        for terminate, code in [(False, 7), (True, 128 + signal.SIGTERM)]:
            with subprocess.Popen(
                command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True
            ) as script:
                assert script.stdout
                data = Path(script.stdout.readline().strip())
                pid = (data / "postmaster.pid").read_text().split()[0]
                if terminate:
                    script.terminate()
                script.communicate("\n")
            self.assertEqual(script.returncode, code)
            self.assertFalse(data.parent.exists())
            # A process that has exited has no working directory, even before it is reaped.
            self.assertFalse(Path(f"/proc/{pid}/cwd").exists())
