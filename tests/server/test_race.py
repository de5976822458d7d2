"""`race` has the same findings on a real server, and holds the handlers of applications."""

import json

import pytest
from conftest import ROOT, system
from test_applications import program, scenario

THREADS = """CREATE TABLE t (id serial PRIMARY KEY, k int, made timestamptz DEFAULT now());
CREATE TABLE posts (id serial PRIMARY KEY, k int, thread int REFERENCES t);"""


def race(splitbrain, path, budget=60, **options):
    """Returns the verdict, and the property and subjects of each failure."""
    flags = ("--set", "checks=[]", "--set", "expect=Holds", "--budget", budget, "--format", "json")
    done = splitbrain.execute("race", path, *flags, **options)
    assert done.stdout, done.stderr
    report = json.loads(done.stdout)
    failures = [one for one in report["findings"] if one["severity"] == "error"]
    return report["verdict"], [(one["property"], one["subjects"]) for one in failures]


@pytest.mark.parametrize("name", ["check_then_insert", "foreign_key_deadlock", "job_before_commit"])
def test_both_databases_have_the_same_findings(splitbrain, name):
    path = ROOT / f"scenarios/system/{name}.ron"
    _, expected = race(splitbrain, path, budget=40, server=False)
    assert expected
    assert race(splitbrain, path, budget=40) == ("failed", expected)


@pytest.mark.parametrize(
    ("thread", "expected"),
    [("$id", []), ("(SELECT max(id) FROM t)", [("serial", ["posts.thread"])])],
)
def test_a_foreign_key_is_compared_by_its_row(splitbrain, thread, expected):
    actions = f"""Sql("INSERT INTO t (k) VALUES ($k) RETURNING id"),
        Sql("INSERT INTO posts (k, thread) VALUES ($k, {thread})")"""
    path = splitbrain.write("s.ron", system(THREADS, actions, clients=4))
    assert race(splitbrain, path) == ("failed" if expected else "holds", expected)


@pytest.mark.parametrize(("lock", "expected"), [("", [("serial", ["t.n"])]), (" FOR UPDATE", [])])
def test_an_application_is_held_between_its_statements(splitbrain, lock, expected):
    work = f"""
        with psycopg.connect() as connection:
            (n,) = connection.execute("SELECT n FROM t WHERE id = 1{lock}").fetchone()
            connection.execute("UPDATE t SET n = %s WHERE id = 1", [n + 1])
    """
    written = program(splitbrain, work, top="import psycopg")
    path = splitbrain.write("s.ron", scenario(clients=1))
    found = race(splitbrain, path, budget=20, program=written)
    assert found == ("failed" if expected else "holds", expected)
