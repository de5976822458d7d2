"""An application's races are found, and their stories name the right statements and values."""

import pytest
from test_applications import program, scenario

CLAIM = "INSERT INTO t SELECT {order} + 9, 1 WHERE NOT EXISTS (SELECT FROM t WHERE n = 1)"
CLAIMED_ONCE = '"once": Always(no_rows: "SELECT count(*) FROM t WHERE n = 1 HAVING count(*) > 1")'
SUCCEEDS = '"runs": Sometimes(event: "web.work.succeeded")'
AUTOCOMMIT = {
    "psycopg.sql": f"psycopg.connect(autocommit=True).execute(f'DO $$ BEGIN {CLAIM.format(order='{order}')}; END $$')",
    "psycopg": f"psycopg.connect(autocommit=True).execute('{CLAIM.format(order='%s')}', [order])",
    "psycopg2": f"""connection = psycopg2.connect(app.database_url())
connection.autocommit = True
connection.cursor().execute('{CLAIM.format(order="%s")}', [order])""",
    "asyncpg": f"await (await asyncpg.connect(app.database_url())).execute('{CLAIM.format(order='$1')}', order)",
}


@pytest.mark.parametrize("driver", AUTOCOMMIT)
def test_a_statement_outside_a_transaction_races_with_its_twin(splitbrain, driver):
    work = f"order = ctx.fields['order']\n{AUTOCOMMIT[driver]}"
    written = program(splitbrain, work, top=f"import {driver}", is_async=driver == "asyncpg")
    splitbrain.write("s.ron", scenario(rules=CLAIMED_ONCE))
    output = splitbrain("sweep", "s.ron", "-n", 10, program=written, code=1)
    # Stories do not show the statements inside a `DO` block.
    if "DO $$" not in AUTOCOMMIT[driver]:
        assert output.count("INSERT INTO t") >= 2
    assert "left out" not in output
    splitbrain("sweep", "s.ron", "-n", 10, "--set", "version=3", program=written)


def test_an_exception_has_the_story_of_both_requests(splitbrain):
    top = "import psycopg"
    work = """
        with psycopg.connect() as connection:
            if not connection.execute("SELECT 1 FROM t WHERE id = 3").fetchone():
                connection.execute("INSERT INTO t VALUES (3, 0)")"""
    written = program(splitbrain, work, top=top)
    splitbrain.write("s.ron", scenario(clients=2))
    for command in (["sweep", "s.ron", "-n", 3], ["run", "s.ron"]):
        output = splitbrain(*command, program=written, code=1)
        assert output.count("ran SELECT 1 FROM t WHERE id = 3 [sim.py:6] → 0 rows") == 2
        assert output.count("ran INSERT INTO t VALUES (3, 0) [sim.py:7]") == 2
        assert "raised UniqueViolation" in output
        assert "never started" not in output


def test_answers_belong_to_the_statements_of_their_connection(splitbrain):
    top = """
        import threading, psycopg
        def repeat(statement):
            with psycopg.connect(autocommit=True) as connection:
                for _ in range(3):
                    connection.execute(statement)"""
    work = """
        poller = threading.Thread(target=repeat, args=["SELECT id FROM t WHERE id = 9"])
        poller.start()
        repeat("UPDATE t SET n = n + 1")
        poller.join()"""
    splitbrain.write("s.ron", scenario(clients=1))
    written = program(splitbrain, work, top=top)
    lines = splitbrain.execute("run", "s.ron", "--follow", "request=1", program=written).stdout
    told = {"UPDATE": set(), "SELECT": set()}
    for line in lines.splitlines():
        if " ran " in line:
            told[line.split(" ran ")[1][:6]].add(line.split(" → ")[1].split(" (")[0])
    assert told == {"UPDATE": {"2 rows"}, "SELECT": {"0 rows"}}


READ = "SELECT n, 1.50 AS price, 'é' AS name FROM t WHERE id = {} AND 'x' = {}"
VALUES = {
    "psycopg": f'psycopg.connect().execute("{READ.format("%b", "%b")}", [1, "x"], binary=True)',
    "psycopg2": f'psycopg2.connect("").cursor().execute("{READ.format("%s", "%s")}", [1, "x"])',
    "asyncpg": f'await (await asyncpg.connect(app.database_url())).fetchrow("{READ.format("$1", "$2")}", 1, "x")',
}


@pytest.mark.parametrize("driver", VALUES)
def test_a_story_shows_parameters_and_read_values(splitbrain, driver):
    written = program(
        splitbrain, VALUES[driver], top=f"import {driver}", is_async=driver == "asyncpg"
    )
    splitbrain.write("s.ron", scenario(clients=1, rules=SUCCEEDS))
    output = splitbrain("run", "s.ron", "--follow", "request=1", program=written)
    assert "WHERE id = 1 AND 'x' = 'x'" in output
    assert "→ n 0, price 1.50, name é" in output


def test_a_statement_that_commits_after_its_timeout_is_not_called_rolled_back(splitbrain):
    text = """Scenario(
        title: "Test",
        protocol: System(
            databases: {"db": (schema: "CREATE TABLE t (n int, m int); INSERT INTO t VALUES (0, 0)")},
            services: {
                "batch": (database: "db", handlers: [(on: Request("hold"),
                    do: [Transaction([Sql("UPDATE t SET m = 1"), Compute(Fixed("1s"))])])]),
                "web": (database: "db", storage_timeout: "600ms", handlers: [(on: Request("sell"),
                    do: [Try(do: [Sql("UPDATE t SET n = n + 1")], attempts: 3)])]),
            },
        ),
        workload: Requests([
            (at: "10ms", ask: Call(to: "batch.hold", fields: {})),
            (at: "100ms", ask: Call(to: "web.sell", fields: {})),
        ]),
        checks: [Rules({"once": Always(no_rows: "SELECT n FROM t WHERE n > 1")})],
        run: (for: "5s"),
    )"""
    output = splitbrain("run", splitbrain.write("s.ron", text), server=False, code=1)
    assert output.count("ran UPDATE t SET n = n + 1") == 2
    assert "rolled back" not in output


def test_runs_that_differ_show_the_differing_values(splitbrain):
    work = """
        real = open("/proc/self/stat").read().split()[0]
        psycopg.connect().execute("SELECT %s", ["worker of the shop " * 4 + real])"""
    written = program(splitbrain, work, top="import psycopg")
    output = splitbrain("run", splitbrain.write("s.ron", scenario()), program=written, code=5)
    one, other = output.partition("it has `")[2].split("`")[0:3:2]
    assert one != other
    assert "of the shop" in one


def test_a_handler_that_never_ends_makes_a_sweep_inconclusive(splitbrain):
    work = """
        psycopg.connect(autocommit=True).execute("UPDATE t SET n = 1")
        threading.Event().wait()"""
    written = program(splitbrain, work, top="import psycopg, threading")
    splitbrain.write("s.ron", scenario(clients=1))
    assert "never ended" in splitbrain("sweep", "s.ron", "-n", 2, program=written, code=3)
