"""Sends random statements to history.sql. Their answers show all that earlier runs left."""

from splitbrain import app

# isort: split

import contextlib
import os
import random

import psycopg

READS = [
    "SELECT ctid, id, n FROM parent",
    "SELECT ctid, * FROM child WHERE parent = {k} OR tags @> ARRAY[{k}]",
    "SELECT ctid, id, length(note) FROM fresh WHERE id < 9 OR note = '{k}'",
    "SELECT ctid, * FROM parted UNION ALL SELECT ctid, * FROM scratch",
    "TABLE total",
    "EXPLAIN SELECT * FROM parent p JOIN child c ON parent = p.id JOIN fresh f ON f.id = n",
    "SELECT relname, reltuples, pg_relation_size(oid) FROM pg_class WHERE relnamespace = 2200",
    "SELECT current_setting('app.tenant', true), current_setting('work_mem'), random()",
    "SELECT name FROM pg_prepared_statements UNION ALL SELECT pg_listening_channels()",
    "SELECT pid, (SELECT count(*) FROM pg_largeobject_metadata) FROM pg_stat_activity",
    "SELECT datacl FROM pg_database WHERE datname = current_database()",
    "SELECT lastval()",
    "FETCH held",
    "EXECUTE lookup({k})",
    "INSERT INTO temporary VALUES (1), (1)",
]
WRITES = [
    *["UPDATE parent SET n = n + 1 WHERE id = {k} RETURNING ctid"] * 4,
    "SELECT id FROM parent WHERE id = {k} FOR SHARE",
    "DELETE FROM parent WHERE id = {k} + 6",
    "INSERT INTO child (parent, tags) VALUES ({k}, ARRAY[{k}]) RETURNING ctid, id",
    "INSERT INTO fresh (note) SELECT g FROM generate_series(1, {k} * {k} * 12) g",
    "INSERT INTO fresh (note) SELECT string_agg(md5(g::text), '') FROM generate_series(1, 300) g",
    "INSERT INTO parted VALUES ({k}, 0) RETURNING ctid",
    "UPDATE scratch SET n = n + {k} RETURNING *",
    "SELECT nextval('tickets')",
]
SESSION = [
    "BEGIN",
    "BEGIN ISOLATION LEVEL SERIALIZABLE",
    "COMMIT",
    "ROLLBACK",
    "SET work_mem = '{k}MB'",
    "SET enable_seqscan = off",
    "SELECT pg_try_advisory_lock({k})",
    "PREPARE lookup(int) AS SELECT id FROM child WHERE parent < $1",
    "DECLARE held CURSOR WITH HOLD FOR SELECT id FROM parent",
    "LISTEN news",
    "NOTIFY news",
]
#: After these, a run's backends or its whole database must be replaced.
LASTING = [
    "ANALYZE",
    "VACUUM parent",
    "TRUNCATE scratch",
    "ALTER TABLE child ADD COLUMN extra int DEFAULT 1",
    "CREATE INDEX ON parent (n)",
    "CREATE INDEX CONCURRENTLY ON scratch (n)",
    "REFRESH MATERIALIZED VIEW total",
    "CREATE TEMPORARY TABLE temporary (id int PRIMARY KEY)",
    "SELECT lo_create({k})",
    "SET app.tenant = {k}",
    "RESET app.tenant",
    "DO LANGUAGE plpgsql $$ BEGIN PERFORM set_config('app.tenant', '{k}', true); END $$",
    "ALTER ROLE CURRENT_USER SET work_mem = '9MB'",
    "REVOKE TEMPORARY ON DATABASE simulation FROM PUBLIC",
]

left_open: list[psycopg.Connection] = []


@app.handler("web.work")
def work(ctx: app.Context) -> None:
    statements = random.choices(READS + WRITES * 2 + SESSION, k=16)
    if random.random() < float(os.environ["LASTING_SHARE"]):
        statements[random.randrange(len(statements))] = random.choice(LASTING)
    statements += ["COMMIT", *READS, *os.environ["LAST_STATEMENTS"].splitlines()]

    connection = psycopg.connect(app.database_url(), autocommit=True)
    for sql in statements:
        with contextlib.suppress(psycopg.Error):
            connection.execute(sql.format(k=random.randint(1, 6)))
    if random.random() < 0.5:
        left_open.append(connection)
    else:
        connection.close()


app.main()
