"""A sweep knows which rows and keys a program, an application or the server's SQL contended for."""

from typing import Any

import pytest
from conftest import Simulator, system
from test_applications import program

SCHEMA = "CREATE TABLE t (id serial PRIMARY KEY, name text, n int)"
RULE = "SELECT id FROM t WHERE n < 0"

APPLICATION = """
name = f"user{ctx.fields['k']}"
connection = driver.connect(app.database_url())
with connection, connection.cursor() as cursor:
    cursor.execute("SELECT id FROM t WHERE t.name = %s", [name])
    cursor.execute("INSERT INTO t (name, n) VALUES (%s, 0) RETURNING id", [name])
    cursor.execute("UPDATE t SET n = 1 WHERE id = %s", cursor.fetchone())
connection.close()
"""

SERVICE = """
from splitbrain.service import handler, main
@handler("app.work")
async def work(ctx):
    k = ctx.fields["k"]
    await ctx.cache("redis").get(k)
    await ctx.fetch("SELECT id FROM t WHERE n = $1", k)
    await ctx.execute("INSERT INTO t (n) VALUES ($1)", k)
    await ctx.cache("redis").fill(k)
main()
"""


def assert_only_unique_keys_warn(
    splitbrain: Simulator, scenario: str, stores: list[str], **options: Any
) -> None:
    for keys, expected in [("Unique", stores), ("Is(1)", [])]:
        splitbrain.write("s.ron", scenario.replace("Between(1, 2)", keys))
        output = splitbrain("sweep", "s.ron", "-n", 3, **options)
        assert [one for one in stores if f"of {one}, so no race" in output] == expected, output


def test_handlers_on_the_server(splitbrain: Simulator) -> None:
    actions = 'Sql("SELECT id FROM t WHERE n = $k"), Sql("INSERT INTO t (n) VALUES ($k)")'
    assert_only_unique_keys_warn(splitbrain, system(SCHEMA, actions, rule=RULE, clients=3), ["t"])


@pytest.mark.parametrize("driver", ["psycopg", "psycopg2"])
def test_an_application(splitbrain: Simulator, driver: str) -> None:
    path = program(splitbrain, APPLICATION, top=f"import {driver} as driver")
    scenario = system(SCHEMA, "Program()", rule=RULE, clients=3).replace('"app', '"web')
    assert_only_unique_keys_warn(splitbrain, scenario, ["t"], program=path)


@pytest.mark.parametrize("server", [False, True])
def test_a_service(splitbrain: Simulator, server: bool) -> None:
    path = splitbrain.write("service.py", SERVICE)
    scenario = system(SCHEMA, "Program()", rule=RULE, clients=3)
    scenario = scenario.replace("services:", 'caches: {"redis": (key: "k")}, services:')
    assert_only_unique_keys_warn(splitbrain, scenario, ["t", "redis"], program=path, server=server)


def test_a_rule_that_contradicts_a_key_of_the_server(splitbrain: Simulator) -> None:
    rule = "SELECT id FROM t GROUP BY id HAVING count(*) > 1"
    splitbrain.write("s.ron", system(SCHEMA, 'Sql("INSERT INTO t (n) VALUES (1)")', rule=rule))
    assert "the same unique key" in splitbrain("check", "s.ron")
