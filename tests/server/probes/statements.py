"""Statements outside a transaction, the commands that control one, and waits that end well."""

from .harness import ALL, BUMP, Background, probe

ORPHAN = "INSERT INTO child VALUES (1, 9)"
QUERIES = {
    "returning": [f"{BUMP} RETURNING *", "DELETE FROM t WHERE id = 9 RETURNING id"],
    "upsert": ["INSERT INTO t VALUES (1), (3) ON CONFLICT (id) DO UPDATE SET n = 5 RETURNING id"],
    "merge": ["MERGE INTO t USING (VALUES (1)) v (id) ON t.id = v.id WHEN MATCHED THEN DELETE"],
    "write_in_a_query": ["SELECT bump()", f"WITH b AS ({BUMP} RETURNING n) TABLE b"],
    "empty": ["", ";", "-- nothing", f"{BUMP};;"],
    "several": [f"{BUMP}; SELECT n FROM t ORDER BY id; DELETE FROM t WHERE id = 2"],
    "several_with_an_error": [f"{BUMP}; SELECT 1 / 0; DELETE FROM t", f"{BUMP}; SELEC"],
    "several_with_commit": [f"{BUMP}; COMMIT; {BUMP}; SELECT 1 / 0"],
    "several_with_begin": [f"{BUMP}; BEGIN; {BUMP}", "ROLLBACK"],
    "several_with_savepoint": [f"{BUMP}; SAVEPOINT s"],
    "several_with_set": [
        f"SET LOCAL work_mem = '5MB'; {BUMP}",
        "SET work_mem = '6MB'; INSERT INTO t VALUES (1)",
        "SHOW work_mem",
        f"SET TRANSACTION READ ONLY; {BUMP}",
        f"LOCK t; {BUMP}",
    ],
    "deferred": [ORPHAN, f"{ORPHAN} RETURNING id", f"{BUMP}; {ORPHAN}", f"{ORPHAN}; SELECT 1"],
    "deferred_to_commit": ["BEGIN", ORPHAN, "COMMIT", "BEGIN", ORPHAN, "END; SELECT 1"],
    "vacuum": ["VACUUM t", f"{BUMP}; VACUUM t", "BEGIN", "VACUUM t", "ROLLBACK"],
    "concurrent_index": ["CREATE INDEX CONCURRENTLY i ON t (n)", "DROP INDEX CONCURRENTLY i"],
    "call": ["CALL insert_twice(3, 4)", "CALL insert_twice(5, 1)"],
    "call_in_a_transaction": ["BEGIN", "CALL insert_twice(3, 4)", "COMMIT"],
    "block_with_commit": [f"DO $$ BEGIN {BUMP}; COMMIT; {BUMP}; ROLLBACK; END $$"],
    "truncate": ["TRUNCATE t", "TRUNCATE t CASCADE"],
    "prepare": [f"PREPARE p AS {BUMP}", "EXECUTE p", "DEALLOCATE p", "EXECUTE p"],
    "needs_a_transaction": ["LOCK t", "SAVEPOINT s", "COMMIT", "SET CONSTRAINTS ALL IMMEDIATE"],
    "chain": ["BEGIN", "BEGIN", BUMP, "COMMIT AND CHAIN", BUMP, "ROLLBACK AND CHAIN", "END"],
    "savepoint": ["BEGIN", BUMP, "SAVEPOINT s", BUMP, "SELECT 1 / 0", "ROLLBACK TO s", "COMMIT"],
    "temporary_table": [
        "CREATE TEMP TABLE scratch (id int) ON COMMIT DELETE ROWS",
        "INSERT INTO scratch VALUES (1)",
        "TABLE scratch",
    ],
    "notices": ["DO $$ BEGIN RAISE INFO 'a'; RAISE WARNING 'b'; END $$", "DROP TABLE IF EXISTS u"],
    "clock": ["SELECT now() = current_timestamp, now() <= clock_timestamp()"],
}


@probe(*ALL, cases=QUERIES)
def run(lab, case):
    lab.session().run(*case)


@probe(*ALL)
def commit_precedes_the_answer(lab):
    lab.session().run(BUMP)
    lab.note_rows()


WAITS = {
    "row": [BUMP, f"{BUMP} RETURNING n"],
    "deleted_row": ["DELETE FROM t WHERE id = 1", BUMP],
    "table": ["LOCK t", "SELECT n FROM t WHERE id = 1"],
    "key": ["INSERT INTO t VALUES (3)", "INSERT INTO t VALUES (3)"],
    "deferred_key": ["INSERT INTO child VALUES (1)", "INSERT INTO child VALUES (1) RETURNING id"],
    "advisory": ["SELECT pg_advisory_xact_lock(1)", "SELECT pg_advisory_xact_lock(1)::text"],
    "concurrent_reindex": [BUMP, "REINDEX TABLE CONCURRENTLY t"],
}


@probe(*ALL, waits=True, cases=WAITS)
def wait_for(lab, case):
    session, holder = lab.session(), lab.hold(case[0])
    call = lab.start_waiting(session.attempt, case[1])
    holder.commit()
    lab.note(call.result())


@probe(*ALL, waits=True)
def deferrable(lab):
    reader, writer = lab.session(), lab.session()
    writer.run("BEGIN ISOLATION LEVEL SERIALIZABLE", BUMP)
    reader.run("SET lock_timeout = 150", "BEGIN ISOLATION LEVEL SERIALIZABLE READ ONLY DEFERRABLE")
    call = start_deferred(lab, reader)
    call.join(0.2)
    writer.run("COMMIT")
    lab.note(call.result())


@probe("psycopg", "psycopg2", waits=True)
def deferrable_cancelled(lab):
    reader, writer = lab.session(), lab.session()
    writer.run("BEGIN ISOLATION LEVEL SERIALIZABLE", BUMP)
    reader.run("BEGIN ISOLATION LEVEL SERIALIZABLE READ ONLY DEFERRABLE")
    call = start_deferred(lab, reader)
    reader.connection.cancel()
    lab.note(call.result())


def start_deferred(lab, reader):
    """A wait for a safe snapshot is not in `pg_locks`."""
    call = Background(lambda: reader.attempt("TABLE t ORDER BY id"))
    sql = "SELECT 1 FROM pg_stat_activity WHERE pg_safe_snapshot_blocking_pids(pid) <> '{}'"
    lab.until(lambda: lab.monitor.execute(sql).fetchone())
    lab.has_waited = True
    return call
