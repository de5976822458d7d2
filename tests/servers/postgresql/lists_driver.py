"""Runs transactions on lists in PostgreSQL, at the level that the setting `isolation` names."""

import json
import os
import sys
from contextlib import closing

import psycopg2

OPTIONS = "user=postgres sslmode=disable gssencmode=disable"
# Predicate locks cover whole index pages, so in one table false conflicts can mask real ones.
TABLES = [f"lists{number}" for number in range(5)]
CREATE = "create table if not exists {} (key text primary key, items text[])"
APPEND = """insert into {} as old values (%s, array[%s])
    on conflict (key) do update set items = old.items || excluded.items"""
STATEMENTS = {"append": APPEND, "read": "select (select items from {} where key = %s)"}
connection = None


def run(cursor, step):
    table = TABLES[ord(step[1][-1]) % len(TABLES)]
    cursor.execute(STATEMENTS[step[0]].format(table), step[1:])
    return [*step, *cursor.fetchone()] if cursor.description else step


for line in sys.stdin:
    server, verb, *rest = line.strip().split(" ", 2)
    try:
        if connection is None or connection.closed:
            connection = psycopg2.connect(f"host={server} {OPTIONS}")
            connection.isolation_level = os.environ["SPLITBRAIN_SETTING_ISOLATION"]
        with connection, closing(connection.cursor()) as cursor:
            if verb == "setup":
                cursor.execute(";".join(map(CREATE.format, TABLES)))
            steps = [run(cursor, step) for step in json.loads(rest[0])] if rest else []
        print("ok", json.dumps(steps), flush=True)
    except psycopg2.extensions.TransactionRollbackError as error:
        print("fail", error.pgcode, flush=True)
    except psycopg2.Error as error:
        print("err", repr(error), flush=True)
