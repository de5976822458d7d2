"""A seed has the same trace alone, after any other seeds, and on a fresh copy of the database."""

import os
import shutil

import pytest
from conftest import FIRST_SEED, ROOT, Simulator, system, violated

SEEDS = int(os.environ.get("SPLITBRAIN_SEEDS", "24"))
APPLICATIONS = ROOT / "tests/server/applications"
SCENARIO = """Scenario(
    title: "Histories",
    protocol: System(
        databases: {"db": (schema_files: ["history.sql", "more.sql"])},
        services: {"web": (instances: 2, database: "db", handlers: [
            (on: Request("work"), do: [Program()]),
        ])},
    ),
    workload: Calls([(to: "web.work", clients: 3, think: "5ms", operations_max: 1)]),
    checks: [Rules({"positive": Always(no_rows: "SELECT id FROM parent WHERE n < 0")})],
    run: (for: "20s"),
)"""
#: From its sixth call on, a backend uses the generic plan, which returns the rows in another order.
REPLANNED = """
CREATE TABLE big (id int PRIMARY KEY);
INSERT INTO big SELECT generate_series(3000, 1, -1);
ANALYZE big;
CREATE FUNCTION first_of(low int, high int) RETURNS int LANGUAGE plpgsql SET enable_bitmapscan = off
    AS $$ BEGIN RETURN (SELECT (array_agg(id))[1] FROM big WHERE id BETWEEN low AND high); END $$;
"""
SETTING_ROUTINE = "CREATE FUNCTION f() RETURNS int LANGUAGE sql AS 'RESET app.tenant; SELECT 1'"
SETTING_DEFAULT = "CREATE TABLE marked (tenant text DEFAULT set_config('app.tenant', '1', true))"

#: The end of the schema, the share of requests with a lasting change, and their last statements.
CASES = {
    "dump": ("", 0, ""),
    "analyzed": ("VACUUM child; ANALYZE; UPDATE parent SET n = 0 WHERE id < 4", 0, ""),
    "lasting_changes": ("", 0.3, ""),
    "open_transactions": ("", 0, "BEGIN\nINSERT INTO parted VALUES (1, 1)"),
    "replanned_routine": (REPLANNED, 0, "RESET ALL" + "\nSELECT first_of(0, 9000)" * 3),
    "setting_in_routine": (SETTING_ROUTINE, 0, "SELECT f()"),
    "setting_in_default": (SETTING_DEFAULT, 0, "INSERT INTO marked DEFAULT VALUES"),
}


def checksum(splitbrain: Simulator, start: int, count: int, threads: int = 1) -> int:
    """Returns the sum of the hashes of some seeds."""
    arguments = ("s.ron", "--start", start, "-n", count, "-j", threads, "--chaos=aimed")
    report = splitbrain.sweep(*arguments, program=APPLICATIONS / "history_sim.py")
    assert (report["counts"]["seeds"], report["failures"]) == (count, [])
    return int(report["counts"]["hashes"], 16)


@pytest.mark.parametrize("name", CASES)
def test_a_seed_does_not_depend_on_the_seeds_before_it(splitbrain: Simulator, name: str) -> None:
    schema, share, last = CASES[name]
    shutil.copy(APPLICATIONS / "history.sql", splitbrain.folder)
    splitbrain.write("more.sql", schema)
    splitbrain.write("s.ron", SCENARIO)
    splitbrain.environment.update(LASTING_SHARE=str(share), LAST_STATEMENTS=last)
    first = int(FIRST_SEED)
    count = 8 if last else SEEDS

    in_order = checksum(splitbrain, first, count)
    interleaved = checksum(splitbrain, first, count - 1, threads=2)
    alone = checksum(splitbrain, first + count - 1, 1)
    splitbrain.environment["SPLITBRAIN_FRESH"] = "1"
    assert checksum(splitbrain, first, count) == in_order == (interleaved + alone) % 2**128


#: The last connection starts while a snapshot still needs an old row version on a full page.
PRUNING = """from splitbrain import app
import psycopg

@app.handler("web.work")
def work(ctx):
    reader, writer = (psycopg.connect(app.database_url(), autocommit=True) for _ in range(2))
    {first}
    reader.execute("BEGIN ISOLATION LEVEL REPEATABLE READ; SELECT 1")
    writer.execute("UPDATE wide SET id = id WHERE id = 1")
    last = psycopg.connect(app.database_url(), autocommit=True)
    reader.execute("COMMIT")
    {meanwhile}
    last.execute("UPDATE wide SET id = id WHERE id = 2 + sign(0) RETURNING ctid; COMMIT")

app.main()
"""
#: A new backend takes another snapshot to look `sign` up, and an old one has it in its cache.
LOOKUP = """last.execute("UPDATE wide SET id = id WHERE false")
    last.execute("BEGIN ISOLATION LEVEL REPEATABLE READ; SELECT")
    writer.execute("INSERT INTO parent VALUES (1, 1)")"""


@pytest.mark.parametrize(
    ("first", "meanwhile"),
    [
        ("", LOOKUP),
        ('for _ in range(300): reader.execute("")', LOOKUP),
        ('reader.execute("SELECT 1 AS index")', LOOKUP),
    ],
    ids=["held_horizon", "moved_horizon", "released_horizon"],
)
def test_an_old_and_a_new_backend_prune_a_page_alike(
    splitbrain: Simulator, first: str, meanwhile: str
) -> None:
    wide = "CREATE TABLE wide AS SELECT id, repeat('x', 700) FROM generate_series(1, 30) id"
    splitbrain.write("history.sql", "CREATE TABLE parent (id int, n int)")
    splitbrain.write("more.sql", wide)
    splitbrain.write("s.ron", SCENARIO.replace("clients: 3", "clients: 1"))
    splitbrain.write("sim.py", PRUNING.format(first=first, meanwhile=meanwhile))
    # Seed 64 follows several others on its backends, and is rerun on new ones.
    report = splitbrain.sweep("s.ron", "--start", 57, "-n", 8, "-j", 1, program="sim.py")
    assert (report["counts"]["twice"], report["failures"]) == (5, [])


def test_only_the_first_failure_of_a_kind_is_rerun(splitbrain: Simulator) -> None:
    insert = 'Sql("INSERT INTO t VALUES (1)")'
    splitbrain.write("s.ron", system("CREATE TABLE t (n int)", insert, rule="SELECT n FROM t"))
    for threads in (1, 3):
        counts = splitbrain.sweep("s.ron", "-n", 70, "-j", threads)["counts"]
        assert (counts["failing"], counts["twice"]) == (70, len([1, 2, 3, 4, 64]))


def test_runs_share_a_database_and_a_rerun_on_a_fresh_copy_would_notice(
    splitbrain: Simulator,
) -> None:
    is_old = "SELECT 1 FROM pg_database WHERE datname = 'simulation' AND age(xmin) > 30"
    schema = "CREATE TABLE t (n int); INSERT INTO t VALUES (0)"
    splitbrain.write("s.ron", system(schema, f'Sql("UPDATE t SET n = n + 1"), Sql("{is_old}")'))
    sweep = ("s.ron", "--start", 40, "-n", 25, "-j", 1)
    assert violated(splitbrain.sweep(*sweep)) == {"nondeterminism"}

    splitbrain.environment["SPLITBRAIN_FRESH"] = "1"
    assert violated(splitbrain.sweep(*sweep)) == set()
