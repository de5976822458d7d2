"""Scenarios get the server's results, and the commands work on them."""

import json
import shutil

import pytest
from conftest import ROOT, system, violated

SHIPPED = [path for path in sorted(ROOT.glob("scenarios/*/*.ron")) if "schema:" in path.read_text()]
JOB_QUEUE = ROOT / "book/recipes/job_queue"
TABLE = "CREATE TABLE t (id int PRIMARY KEY, n int); INSERT INTO t VALUES (1, 0), (2, 0);"
INCREMENT = 'Sql("UPDATE t SET n = n + 1 WHERE id = 1")'


@pytest.mark.parametrize("path", SHIPPED, ids=lambda path: path.stem)
def test_a_shipped_scenario_has_the_same_verdict(splitbrain, path):
    if "is not supported with `--postgres`" in splitbrain("check", path, code=None):
        pytest.skip("it needs the built-in database")
    # The server makes its own choices.
    plain = path.read_text().replace("schema:", "random_choices: false, schema:")
    path = splitbrain.write("s.ron", plain)
    # A failing scenario must fail in the seed that its built-in sweep names.
    built_in = splitbrain.sweep(path, "-n", 200, server=False)
    first = min((int(one["smallest_seed"]) for one in built_in["failures"]), default=1)
    seeds = (path, "--start", first, "-n", 6)
    expected, found = splitbrain.sweep(*seeds, server=False), splitbrain.sweep(*seeds)
    assert (found["verdict"], violated(found)) == (expected["verdict"], violated(expected))


@pytest.mark.parametrize(
    "path", sorted(ROOT.glob("tests/server/scenarios/*.ron")), ids=lambda path: path.stem
)
def test_a_difference_from_the_built_in_database(splitbrain, path):
    output = splitbrain("sweep", path, "-n", 5, "--verbose")
    assert "races inside one are missed" not in output


def test_the_job_queue_fails_and_its_repair_holds(splitbrain):
    splitbrain("sweep", JOB_QUEUE / "job_queue.ron", "-n", 5)
    output = splitbrain("run", JOB_QUEUE / "job_queue.ron")
    assert output.count("ran SELECT claim_job") == 2
    assert "A routine runs as one step" in output
    splitbrain("sweep", JOB_QUEUE / "job_queue_repaired.ron", "-n", 40, "--chaos=aimed")
    assert "`--postgres`" in splitbrain("check", JOB_QUEUE / "job_queue.ron", server=False, code=2)


def test_saved_files_work_without_the_schema_files(splitbrain):
    shutil.copytree(JOB_QUEUE, splitbrain.folder / "queue")
    splitbrain("run", "queue/job_queue.ron", "--record", "run.json", "--report=run.html")
    splitbrain("shrink", "queue/job_queue.ron@1", "--output", "small.ron")
    shutil.rmtree(splitbrain.folder / "queue")
    assert "VIOLATED rules.one_worker_at_a_time" in splitbrain("run", "small.ron")
    splitbrain("replay", "run.json")
    assert "add --postgres" in splitbrain("replay", "run.json", server=False, code=2)


def test_merge_does_not_repeat_a_seed_of_the_server_on_the_built_in_database(splitbrain):
    sweep = ("sweep", ROOT / "tests/server/bank.ron", "-n", 5)
    splitbrain.write("shard.jsonl", splitbrain.execute(*sweep, "--format", "jsonl").stdout)
    merged = splitbrain.execute("merge", "shard.jsonl").stdout
    assert "ran SELECT" in merged
    assert merged == splitbrain.execute(*sweep).stdout

    output = splitbrain("merge", "shard.jsonl", server=False, code=1)
    assert "the shards ran with --postgres" in output
    assert "ran SELECT" not in output


def test_merge_rejects_shards_from_different_databases(splitbrain):
    sweep = ("sweep", ROOT / "tests/server/bank.ron", "-n", 5, "--format", "jsonl", "--partition")
    splitbrain.write("real.jsonl", splitbrain.execute(*sweep, "slice:1/2").stdout)
    splitbrain.write("model.jsonl", splitbrain.execute(*sweep, "slice:2/2", server=False).stdout)
    for files in [("real.jsonl", "model.jsonl"), ("model.jsonl", "real.jsonl")]:
        output = splitbrain("merge", *files, code=2)
        assert "real.jsonl ran with --postgres but model.jsonl did not" in output

    # A shard that was stopped before its header names no database.
    splitbrain.write("empty.jsonl", "")
    assert "VIOLATED" in splitbrain("merge", "real.jsonl", "empty.jsonl", code=1)


def test_why_finds_the_lock(splitbrain):
    actions = """Transaction([Sql("SELECT n FROM t WHERE id = 1"),
        Sql("UPDATE t SET n = $n + 1 WHERE id = 1"), Sql("UPDATE t SET n = n + 1 WHERE id = 2")])"""
    rule = "SELECT a.n FROM t a, t b WHERE a.n < b.n"
    splitbrain.write("s.ron", system(TABLE, actions, rule=rule, clients=2))
    assert "FOR UPDATE" in splitbrain("why", "s.ron@1", "--budget", 150)


def test_a_story_has_the_steps_of_the_built_in_database(splitbrain):
    bank = (ROOT / "tests/server/bank.ron").read_text()
    splitbrain.write("s.ron", bank)
    built_in, real = (
        splitbrain("run", "s.ron", server=server, code=1).split(" FAIL ")[0]
        for server in (False, True)
    )
    assert (built_in.count("ran SELECT"), real) == (2, built_in)


@pytest.mark.parametrize(
    ("changes", "place"),
    [
        ({"schema": "\nCREATE TABLE t (id nosuchtype)"}, "s.ron:5:20"),
        ({"actions": 'Sql("SELECT now(), $k, missing FROM t")'}, "s.ron:6:63"),
        ({"rule": "SELECT current_date, missing FROM t"}, "s.ron:11:68"),
    ],
)
def test_an_error_points_to_its_word(splitbrain, changes, place):
    splitbrain.write("s.ron", system(**{"schema": TABLE, "actions": INCREMENT, **changes}))
    assert place in splitbrain("check", "s.ron", code=2)


def test_a_dump_loads_with_its_rows(splitbrain):
    dump = """\\restrict key
SELECT pg_catalog.set_config('search_path', '', false);
SET statement_timeout = 0;
CREATE EXTENSION IF NOT EXISTS "uuid-ossp" WITH SCHEMA public;
CREATE TABLE public.t (id int, note text, key uuid DEFAULT public.uuid_generate_v4());
ALTER TABLE public.t OWNER TO someone;
COPY public.t (id, note) FROM stdin;
1\tit's; here
\\.
GRANT ALL ON public.t TO someone;
"""
    splitbrain.write("db/dump.sql", dump)
    actions, files = 'Sql("INSERT INTO t VALUES (2)")', 'schema_files: ["db/dump.sql"],'
    rule = "SELECT note FROM t WHERE id = 1"
    splitbrain.write("s.ron", system("", actions, rule=rule, database=files))
    output = splitbrain("run", "s.ron", "--record", "run.json", code=1)
    assert "(note it's; here)" in output
    assert "run.json contains the rows of db/dump.sql" in output
    splitbrain.write("db/dump.sql", dump + "CREATE TABLE public.u (id nosuchtype);")
    assert "db/dump.sql:11:27" in splitbrain("check", "s.ron", code=2)


def events(splitbrain, scenario, name):
    splitbrain.write("s.ron", scenario)
    splitbrain("run", "s.ron", "--export", "events", "--out", name, code=None)
    lines = next((splitbrain.folder / name).rglob("events.jsonl")).read_text().splitlines()
    return [one for one in map(json.loads, lines) if one.get("event") == name]


def test_the_clock_is_virtual_in_defaults_and_routines(splitbrain):
    schema = """CREATE TABLE t (a timestamptz DEFAULT CURRENT_TIMESTAMP(3), b timestamptz);
        CREATE FUNCTION f() RETURNS timestamptz LANGUAGE plpgsql AS $$ BEGIN RETURN localtimestamp; END $$"""
    rule = "SELECT * FROM t WHERE NOT (least(a, b) > '2026-01-01' AND greatest(a, b) < '2026-01-01 00:00:01')"
    splitbrain.write("s.ron", system(schema, 'Sql("INSERT INTO t (b) VALUES (f())")', rule=rule))
    splitbrain("run", "s.ron")


def test_a_rollback_to_a_savepoint_leaves_no_row_event(splitbrain):
    actions = """Transaction([Sql("SAVEPOINT s"),
        Try(do: [Sql("DELETE FROM t"), Sql("SELECT 1 / 0")], on_failure: [Sql("ROLLBACK TO s")]),
        Sql("UPDATE t SET n = n + 1 WHERE id = 1")])"""
    assert events(splitbrain, system(TABLE, actions), "t.deleted") == []
    assert [one["n"] for one in events(splitbrain, system(TABLE, actions), "t.updated")] == [1, 2]


def test_a_nested_transaction_is_a_savepoint(splitbrain):
    actions = f"""Transaction([
        Try(do: [Transaction([Sql("DELETE FROM t"), Sql("SELECT 1 / 0")])]),
        Transaction([{INCREMENT}])])"""
    assert events(splitbrain, system(TABLE, actions), "t.deleted") == []
    assert [one["n"] for one in events(splitbrain, system(TABLE, actions), "t.updated")] == [1, 2]


def test_a_lock_timeout_uses_virtual_time(splitbrain):
    actions = f"""Transaction([Sql("SET LOCAL lock_timeout = '2s'"), {INCREMENT}, Compute(Fixed("3s"))])"""
    failed = events(splitbrain, system(TABLE, actions, clients=2), "app.work.failed")
    assert failed[0]["sqlstate"] == "55P03"


def test_a_crash_of_the_database_keeps_exactly_the_reported_commits(splitbrain):
    crashes = """faults: [(id: "crash", when: Times(count: (1, 3), within: ("0s", "30ms")),
        do: Crash(node: Node("db1"), down: "1ms..5ms"))],"""
    scenario = system(TABLE, f"Transaction([{INCREMENT}])", clients=3, more=crashes)
    # The first rule runs on the server and the second on the row events, so both must agree.
    rules = """Rules({"on_server": Finally(no_rows: "SELECT n FROM t WHERE n % 2 = 1"),
        "on_events": Finally(no_rows: "SELECT count(*) FROM t.updated HAVING count(*) % 2 = 1")})"""
    splitbrain.write("rules.ron", rules)
    report = splitbrain.sweep(splitbrain.write("s.ron", scenario), "-n", 60, "--rules", "rules.ron")
    counts = report["counts"]["properties"]
    assert 0 < counts["rules.on_server"]["violated"] == report["counts"]["failing"]
    assert counts["rules.on_events"]["violated"] == report["counts"]["failing"]


def test_the_sdk_sends_sql_to_the_server(splitbrain):
    splitbrain("new", "service", "bank", server=False)
    report = splitbrain.sweep("bank/bank.ron", "-n", 20, program="bank/bank.py")
    assert violated(report) == {"rules.no_lost_update"}
    program = splitbrain.folder / "bank/bank.py"
    program.write_text(program.read_text().replace('WHERE id = $1"', 'WHERE id = $1 FOR UPDATE"'))
    splitbrain("sweep", "bank/bank.ron", "-n", 20, program=program)


NEGATIVE = "SELECT id FROM t WHERE n < 0"


@pytest.mark.parametrize(
    ("schema", "sql"),
    [
        (
            """ALTER TABLE t ENABLE ROW LEVEL SECURITY, FORCE ROW LEVEL SECURITY;
            CREATE POLICY p ON t USING (current_setting('my.tenant', true) = 'a')""",
            "SELECT set_config('my.tenant', 'a', true)",
        ),
        (
            "CREATE TABLE child () INHERITS (t); DELETE FROM t; INSERT INTO child VALUES (1, 0)",
            "SELECT 1",
        ),
    ],
    ids=["policy", "inheritance"],
)
def test_a_rule_sees_every_row(splitbrain, schema, sql):
    actions = f'Transaction([Sql("{sql}"), Sql("UPDATE t SET n = -1 - n")])'
    scenario = system(TABLE + schema, actions, rule=NEGATIVE).replace("Finally", "Always")
    assert "VIOLATED rules.rule: after a commit in" in splitbrain(
        "run", splitbrain.write("s.ron", scenario), code=1
    )


def test_the_settings_of_the_database_reach_every_session(splitbrain):
    schema = f"""CREATE SCHEMA own; SET search_path = own; {TABLE}
        ALTER DATABASE production SET search_path = own; ALTER ROLE CURRENT_USER SET lock_timeout = '1s';
        ALTER ROLE other SET work_mem = '1MB'"""
    scenario = system(schema, f'Transaction([{INCREMENT}, Compute(Fixed("3s"))])', clients=2)
    assert events(splitbrain, scenario, "app.work.failed")[0]["sqlstate"] == "55P03"
    assert "the setting of this role is skipped" in splitbrain("check", "s.ron")


def test_a_timeout_with_a_computed_name_uses_virtual_time(splitbrain):
    actions = f"""Transaction([Sql("SELECT set_config('lock' || '_timeout', '2s', true)"),
        {INCREMENT}, Compute(Fixed("3s"))])"""
    assert (
        events(splitbrain, system(TABLE, actions, clients=2), "app.work.failed")[0]["sqlstate"]
        == "55P03"
    )


def test_dynamic_sql_reads_the_virtual_clock(splitbrain):
    schema = (
        TABLE
        + """CREATE FUNCTION f() RETURNS void LANGUAGE plpgsql AS $$ BEGIN
        EXECUTE 'UPDATE t SET n = CASE WHEN CURRENT_TIMESTAMP = now() THEN 1 ELSE -1 END'; END $$"""
    )
    splitbrain("run", splitbrain.write("s.ron", system(schema, 'Sql("SELECT f()")', rule=NEGATIVE)))
