"""Each class of error, and the state that it leaves."""

import asyncio

import psycopg

from .harness import ALL, BUMP, Background, probe

ERRORS = {
    "integrity": [
        "INSERT INTO t VALUES (1)",
        "UPDATE t SET n = -1",
        "UPDATE t SET n = NULL",
    ],
    "data": ["SELECT 1 / 0", "SELECT 'x'::int", "UPDATE t SET n = 2147483647 + id"],
    "syntax": ["SELEC 1", "SELECT 'open", "TABLE missing", "SELECT missing FROM t"],
    "aborted": ["BEGIN", BUMP, "SELECT 1 / 0", "SELECT 1", "SHOW lock_timeout", "COMMIT"],
    "read_only": ["BEGIN READ ONLY", BUMP, "ROLLBACK"],
    "raised": [f"DO $$ BEGIN {BUMP}; RAISE 'no %', 1; END $$", "DO $$ BEGIN ASSERT false; END $$"],
    "raised_cancellation": ["DO $$ BEGIN RAISE query_canceled; END $$"],
    "raised_serialization_failure": ["DO $$ BEGIN RAISE serialization_failure; END $$"],
    "raised_deadlock": ["DO $$ BEGIN RAISE deadlock_detected; END $$"],
    "privilege": ["SELECT pg_read_file('PG_VERSION')", "CREATE ROLE other"],
    "two_phase_commit": ["BEGIN", BUMP, "PREPARE TRANSACTION 'p'"],
}


@probe(*ALL, cases=ERRORS)
def of(lab, case):
    lab.session().run(*case, "SELECT 1")


DIAGNOSED = {
    "a_constraint": "INSERT INTO t VALUES (1)",
    "a_raise": "DO $$ BEGIN RAISE 'm' USING DETAIL = 'd', HINT = 'h', ERRCODE = 'P1234'; END $$",
    "a_column": "SELECT 'é', missing",
    "a_column_after_the_clock": "SELECT CURRENT_TIMESTAMP, missing",
}


@probe("psycopg", cases=DIAGNOSED)
def fields_of(lab, case):
    try:
        lab.connect().execute(case)
    except psycopg.Error as error:
        lab.note(str(error), error.diag.constraint_name, error.diag.statement_position)


@probe(*ALL)
def nowait(lab):
    lab.hold()
    query = "SELECT id FROM t ORDER BY id FOR UPDATE"
    lab.session().run(f"{query} NOWAIT", f"{query} SKIP LOCKED")


@probe(*ALL, waits=True)
def concurrent_update(lab):
    session, holder = lab.session(default_transaction_isolation="serializable"), lab.hold()
    call = lab.start_waiting(session.attempt, BUMP)
    holder.commit()
    lab.note(call.result())


@probe(*ALL)
def write_skew(lab):
    sessions = [lab.session(), lab.session()]
    for session in sessions:
        session.run("BEGIN ISOLATION LEVEL SERIALIZABLE", "SELECT sum(n) FROM t")
    for key, session in enumerate(sessions, 1):
        session.run(f"UPDATE t SET n = 1 WHERE id = {key}")
    for session in sessions:
        session.run("COMMIT")


@probe(*ALL, waits=True)
def deadlock(lab):
    """Both transactions make the same changes, so the tables do not show the victim."""
    first, second = lab.session(), lab.session()
    first.run("BEGIN", BUMP)
    second.run("BEGIN", "UPDATE t SET n = n + 1 WHERE id = 2")
    calls = [
        lab.start_waiting(first.execute, "UPDATE t SET n = n + 1 WHERE id = 2"),
        Background(lambda: lab.outcome(second.execute, BUMP)),
    ]
    lab.note(sorted((call.result() for call in calls), key=repr))
    lab.note(sorted((session.attempt("COMMIT") for session in (first, second)), key=repr))


@probe("psycopg", "psycopg2")
def misuse(lab):
    connection = lab.session().connection
    cursor = connection.cursor()
    lab.call(cursor.fetchone)
    for parameters in ([], [1, 2], [object()], ["\0"]):
        lab.call(cursor.execute, "SELECT %s", parameters)
    connection.autocommit = False
    cursor.execute(BUMP)
    lab.call(setattr, connection, "autocommit", True)
    connection.close()
    lab.call(cursor.execute, "SELECT 1")
    lab.call(connection.commit)


@probe("asyncpg", waits=True)
async def misuse_of_tasks(lab):
    async with lab.connect_async() as connection:
        await lab.wait(connection.fetchval("SELECT $1::int"))
        await lab.wait(connection.fetchval("SELECT $1::int", "x"))
        await lab.wait(connection.fetchval("SELECT 1; SELECT 2"))
        holder = lab.hold()
        waiter = await lab.start_task(connection.execute(BUMP))
        await lab.wait(connection.execute("SELECT 1"))
        await asyncio.to_thread(holder.commit)
        await lab.wait(waiter)
    await lab.wait(connection.execute("SELECT 1"))
