"""Each way to set a timeout. The last query of a case waits for a lock."""

import os
import socket
import time

from .harness import ALL, BOTH_PROTOCOLS, BUMP, TIMEOUT, probe

SET = "SET lock_timeout = '150ms'"
LOCAL = "SET LOCAL lock_timeout = '150ms'"
CONFIG = "SELECT set_config('lock_timeout', '150ms', true)"
STATEMENT = "SET statement_timeout = '150ms'"
IDLE = "SET idle_in_transaction_session_timeout = '150ms'"


def block(body):
    return f"DO $$ BEGIN {body}; END $$"


USUAL = {
    "lock": [SET, BUMP],
    "statement": [STATEMENT, BUMP],
    "local": ["BEGIN", "INSERT INTO t VALUES (3)", LOCAL, BUMP],
    "set_config": ["BEGIN", CONFIG, BUMP],
}
RARE = {
    "quoted_name": ['SET "lock_timeout" TO 150', BUMP],
    "fraction": ["SET SESSION LOCK_TIMEOUT TO '0.15 s'", BUMP],
    "statement_first": ["SET lock_timeout = '1min'", STATEMENT, BUMP],
    "lock_first": ["SET statement_timeout = '1min'", SET, BUMP],
    "statement_set_config": ["SELECT set_config('statement_timeout', '150', false)", BUMP],
    "same_query": [f"{SET}; {BUMP}"],
    "same_query_statement": [f"{STATEMENT}; {BUMP}"],
    "same_query_local": [f"BEGIN; {LOCAL}; {BUMP}; COMMIT"],
    "same_query_set_config": [f"{CONFIG}; {BUMP}"],
    "same_query_then_reset": [f"{SET}; {BUMP}; RESET lock_timeout"],
    "update_of_the_settings": [
        f"UPDATE pg_settings SET setting = '150' WHERE name = 'lock_timeout'; {BUMP}"
    ],
    "body_without_a_semicolon": [
        "CREATE FUNCTION pg_temp.f() RETURNS void LANGUAGE sql AS $$ SET lock_timeout = 150 $$",
        "SELECT pg_temp.f()",
        BUMP,
    ],
    "same_query_after_a_write": [f"INSERT INTO t VALUES (3); {SET}; {BUMP}"],
    "same_statement": [f"{BUMP} AND ({CONFIG}) IS NOT NULL"],
    "table_lock": ["BEGIN", LOCAL, "LOCK t"],
    "body": ["SELECT bump_with_body()"],
    "sql_body": ["SELECT bump_with_sql_body()"],
    "clause": ["SELECT bump_with_clause()"],
    "sql_clause": ["SELECT bump_with_sql_clause()"],
    "block": [block(f"{LOCAL}; {BUMP}")],
    "block_execute": [block(f"EXECUTE 'SET lock_timeout = ' || 150; {BUMP}")],
    "after_a_block": [block(SET), BUMP],
    "procedure": [SET, "CALL insert_and_bump()"],
    "caught": [SET, block(f"{BUMP}; EXCEPTION WHEN lock_not_available THEN RAISE NOTICE 'busy'")],
    "caught_as_others": [SET, block(f"{BUMP}; EXCEPTION WHEN OTHERS THEN RAISE NOTICE 'busy'")],
    "statement_caught": [
        STATEMENT,
        block(f"{BUMP}; EXCEPTION WHEN query_canceled THEN RAISE NOTICE '%', SQLERRM"),
    ],
    "restored_by_savepoint": [SET, f"BEGIN; SAVEPOINT s; RESET ALL; ROLLBACK TO s; {BUMP}"],
    "restored_by_rollback": [SET, "BEGIN", "SET lock_timeout = 0", f"ROLLBACK; {BUMP}"],
}
ENDED = {
    "reset": [SET, "RESET lock_timeout", BUMP],
    "reset_all": [STATEMENT, "RESET ALL", BUMP],
    "discard_all": [SET, "DISCARD ALL", BUMP],
    "default": [SET, f"SET lock_timeout TO DEFAULT; {BUMP}"],
    "local": ["BEGIN", LOCAL, "COMMIT", BUMP],
    "local_outside_a_transaction": [LOCAL, BUMP],
    "local_in_the_same_query": [f"BEGIN; {LOCAL}; COMMIT; {BUMP}"],
    "rollback": ["BEGIN", SET, "ROLLBACK", BUMP],
    "rollback_in_the_same_query": [f"BEGIN; {SET}; ROLLBACK; {BUMP}"],
    "failed_transaction": ["BEGIN", SET, "SELECT 1 / 0", "ROLLBACK", BUMP],
    "savepoint": ["BEGIN", "SAVEPOINT s", LOCAL, f"ROLLBACK TO s; {BUMP}"],
    "clause": [SET, "SELECT bump_without_limit()"],
    "statement_clause": ["SELECT bump_with_statement_clause()"],
    "statement_in_a_block": [block(f"{STATEMENT}; {BUMP}; RESET statement_timeout")],
    "end_of_a_clause": ["SELECT limit_within_clause(), bump()"],
}


@probe(*ALL, waits=True, cases=USUAL)
@probe("psycopg2", waits=True, cases=RARE)
def expires(lab, case):
    session = lab.session()
    session.run(*case[:-1])
    lab.time_out(session.attempt, case[-1])
    session.run("SELECT 1", "COMMIT")


@probe("psycopg2", waits=True, cases=ENDED)
def ended_by(lab, case):
    session = lab.session()
    session.run(*case[:-1])
    lab.outlast(session.attempt, case[-1])
    session.run("COMMIT")


@probe(*ALL, waits=True, cases={"lock": "lock_timeout", "statement": "statement_timeout"})
def startup(lab, case):
    session = lab.session(**{case: "150ms"})
    session.run(f"SET {case} = 0", f"RESET {case}")
    lab.time_out(session.attempt, BUMP)


SPELLINGS = {"dashes": "--lock-timeout=150", "capitals": "-cLOCK_TIMEOUT=150"}


@probe("psycopg", waits=True, cases=SPELLINGS)
def startup_with(lab, case):
    lab.time_out(lambda: lab.connect(options=case).execute(BUMP).rowcount)


@probe("psycopg", waits=True)
def setting_of_the_role(lab):
    lab.monitor.execute("ALTER ROLE CURRENT_USER SET lock_timeout = '150ms'")
    try:
        session = lab.session()
    finally:
        lab.monitor.execute("ALTER ROLE CURRENT_USER RESET lock_timeout")
    lab.time_out(session.attempt, BUMP)


@probe("psycopg", waits=True, cases={"set": SET, "config": CONFIG, "statement": STATEMENT})
def same_pipeline(lab, case):
    connection = lab.connect()

    def send():
        with connection.pipeline():
            connection.execute(case)
            connection.execute("INSERT INTO t VALUES (3)")
            connection.execute(BUMP)

    lab.time_out(send)
    lab.note(connection.info.transaction_status.name)


@probe("asyncpg", waits=True)
def bound_parameters(lab):
    session = lab.session()
    setting = session.connection.execute("SELECT set_config($1, $2, false)", "lock_timeout", "150")
    session.loop.run_until_complete(setting)
    lab.time_out(session.attempt, BUMP)


@probe(*BOTH_PROTOCOLS, waits=True)
def at_the_implicit_commit(lab):
    session = lab.session(lock_timeout="150ms")
    holder = lab.hold("INSERT INTO child VALUES (1)")
    start = time.monotonic()
    session.run("INSERT INTO child VALUES (1) RETURNING id")
    lab.has_waited = time.monotonic() - start >= TIMEOUT
    holder.rollback()


@probe("psycopg2", waits=True)
def restarts_with_each_statement(lab):
    """Two waits are each shorter than the timeout, and together longer."""
    session = lab.session(statement_timeout="2s")
    holders = [lab.hold(), lab.hold("DELETE FROM t WHERE id = 2")]
    call = lab.start_waiting(session.attempt, f"{BUMP}; UPDATE t SET n = 5 WHERE id = 2")
    for holder in holders:
        call.join(1.05)
        holder.rollback()
    lab.note(call.result())


IDLE_STATES = {
    "open": [IDLE, "BEGIN; INSERT INTO t VALUES (3)"],
    "local": [f"BEGIN; {BUMP}; SET LOCAL idle_in_transaction_session_timeout = 150"],
    "failed": [IDLE, "BEGIN; SELECT 1 / 0"],
    "failed_at_once": [f"{IDLE}; COMMIT; BEGIN; SELECT 1 / 0"],
}


@probe(*ALL, cases=IDLE_STATES)
def idle_in_transaction(lab, case):
    session = lab.session()
    session.run(*case)
    with socket.socket(fileno=os.dup(session.fileno())) as duplicate:
        # An empty write fails once the server has closed its end.
        lab.until(lambda: lab.outcome(duplicate.send, b"") != 0)
    session.run("SELECT 1")


@probe("psycopg", waits=True)
def waiting_is_not_idle(lab):
    session = lab.session(idle_in_transaction_session_timeout="150ms")
    lab.outlast(session.attempt, f"BEGIN; {BUMP}; COMMIT")
    time.sleep(1.5 * TIMEOUT)
    session.run("SELECT 1")


@probe("psycopg2", cases={"word": "'soon'", "negative": "-1"})
def invalid(lab, case):
    lab.session().run(f"SET lock_timeout = {case}")


@probe("psycopg2", waits=True)
def cancelled_after_a_caught_timeout(lab):
    session = lab.session()
    session.run(STATEMENT)
    lab.time_out(session.attempt, block(f"{BUMP}; EXCEPTION WHEN query_canceled THEN NULL"))
    session.run("RESET ALL")
    lab.hold()
    call = lab.start_waiting(session.attempt, BUMP)
    session.connection.cancel()
    lab.note(call.result())


SHOWN = {
    "by_show": ["SHOW lock_timeout", "SET lock_timeout = '5s'", "SHOW lock_timeout"],
    "with_a_unit": ["SET statement_timeout = 5000", "SELECT current_setting('statement_timeout')"],
    "by_set_config": ["SELECT set_config('lock_timeout', '60s', false)"],
    "by_a_computed_name": [SET, "SELECT current_setting(name) FROM lower('LOCK_TIMEOUT') name"],
    "in_pg_settings": [SET, "SELECT setting FROM pg_settings WHERE name = 'lock_timeout'"],
}


@probe("psycopg2", cases=SHOWN)
def shown(lab, case):
    lab.session().run(*case)
