"""Sweeps on a server repeat exactly, whatever the machine does meanwhile."""

import os
import subprocess
import sys

import pytest
from conftest import FIRST_SEED, system

SEEDS = int(os.environ.get("SPLITBRAIN_SEEDS", "40"))
TABLE = "CREATE TABLE t (id int PRIMARY KEY, n int); INSERT INTO t VALUES (1, 0), (2, 0);"


def transaction(*statements):
    return f"Transaction([{', '.join(f'Sql({chr(34)}{sql}{chr(34)})' for sql in statements)}])"


CASES = {
    "hot_row": system(
        TABLE, transaction("UPDATE t SET n = n + 1 WHERE id = 1 RETURNING n"), clients=8
    ),
    "upserts": system(
        TABLE,
        transaction(
            "INSERT INTO t VALUES (3, $request) ON CONFLICT (id) DO UPDATE SET n = excluded.n",
            "DELETE FROM t WHERE id = 3 AND $k = 1 RETURNING gen_random_uuid(), random(), now()",
        ),
        clients=3,
    ),
    "skip_locked": system(
        TABLE,
        transaction(
            "UPDATE t SET n = n + 1 WHERE id = (SELECT id FROM t LIMIT 1 FOR UPDATE SKIP LOCKED)"
        ),
        clients=3,
    ),
    "foreign_keys": system(
        TABLE + "CREATE TABLE child (id serial, parent int REFERENCES t)",
        transaction(
            "INSERT INTO child (parent) VALUES ($k)",
            "SELECT FROM t WHERE id = $k FOR UPDATE",
            "UPDATE t SET n = 1 WHERE id = $k",
        ),
        clients=3,
    ),
    "opposite_transfers": system(
        TABLE,
        transaction(
            "UPDATE t SET n = n - 1 WHERE id = $k", "UPDATE t SET n = n + 1 WHERE id = 3 - $k"
        ),
        clients=3,
    ),
    "serializable": system(
        TABLE,
        transaction("SELECT sum(n) AS total FROM t", "UPDATE t SET n = $total + 1 WHERE id = $k"),
        clients=3,
        database="isolation: Serializable,",
    ),
}


@pytest.mark.parametrize("name", CASES)
def test_two_sweeps_have_one_checksum(splitbrain, name):
    scenario = splitbrain.write("s.ron", CASES[name])
    arguments = (scenario, "-n", SEEDS, "--start", FIRST_SEED, "--chaos=aimed")
    quiet = splitbrain.sweep(*arguments, "-j", 2)
    with subprocess.Popen([sys.executable, "-c", "while True: pass"]) as load:
        try:
            busy = splitbrain.sweep(*arguments, "-j", 5)
        finally:
            load.kill()
    assert (quiet["counts"]["seeds"], quiet["failures"]) == (SEEDS, [])
    assert busy["counts"]["hashes"] == quiet["counts"]["hashes"]


@pytest.mark.parametrize(
    "sql",
    [
        "UPDATE t SET at = 'now'::timestamptz",
        "UPDATE t SET at = 'today'",
        "UPDATE t SET at = timeofday()::timestamptz",
        "UPDATE t SET at = concat('no', 'w')::timestamptz",
        "UPDATE t SET id = txid_current()",
    ],
)
@pytest.mark.parametrize("command", [("run",), ("sweep", "-n", 3)], ids=["run", "sweep"])
def test_sql_that_does_not_repeat_is_named(splitbrain, sql, command):
    schema = "CREATE TABLE t (id int, at timestamptz); INSERT INTO t VALUES (1)"
    splitbrain.write("s.ron", system(schema, f'Sql("{sql}")'))
    assert sql in splitbrain(*command, "s.ron", code=5)
