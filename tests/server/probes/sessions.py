"""The settings and the state of a session, and what a new one inherits."""

import psycopg

from .harness import ALL, BUMP, probe


@probe(*ALL)
def identity(lab):
    lab.session().run(
        "SELECT current_user::text, current_database()::text, current_setting('is_superuser')",
        "SELECT upper('é'), 'a' < 'B', current_setting('server_encoding')",
    )


@probe("psycopg", "psycopg2")
def latin1(lab):
    session = lab.session(client_encoding="LATIN1")
    session.run(
        "UPDATE t SET note = 'café' WHERE CURRENT_DATE IS NOT NULL RETURNING note AS é",
        # In LATIN1, these two letters are also valid UTF-8.
        "INSERT INTO t VALUES (3, 0, 'Ã©') RETURNING length(note)",
        "SELECT 'é'::int",
        "SELECT chr(8364)",
        "DO $$ BEGIN RAISE NOTICE 'déjà'; END $$",
    )


@probe("psycopg")
def latin1_later(lab):
    connection = lab.connect()
    connection.execute("SET client_encoding = LATIN1; LISTEN news")
    connection.execute("UPDATE t SET note = %s", ["é"])
    with connection.cursor().copy("COPY t FROM STDIN") as copy:
        copy.write_row((3, 0, "ü"))
    lab.monitor.execute("NOTIFY news, 'à'")
    lab.note(connection.info.encoding, [one.payload for one in connection.notifies(stop_after=1)])


@probe("psycopg")
def reported_parameters(lab):
    connection = lab.connect(application_name="first")
    for sql in ("SELECT 1", f"SET application_name = second; {BUMP}", "RESET ALL"):
        connection.execute(sql)
        lab.note(connection.info.parameter_status("application_name"))


@probe(*ALL, cases={"name": {"missing": "1"}, "value": {"work_mem": "x"}})
def bad_startup(lab, case):
    lab.call(lambda: lab.session(**case).attempt("SELECT 1"))


INHERITED = {
    "setting": ("SET work_mem = '5MB'", "SHOW work_mem"),
    "custom_setting": ("SET app.tenant = 'a'", "SELECT current_setting('app.tenant', true)"),
    "table": ("CREATE TEMP TABLE mine ()", "TABLE mine"),
    "channel": ("LISTEN news", "SELECT pg_listening_channels()"),
    "statement": ("PREPARE p AS SELECT 1", "EXECUTE p"),
}


@probe("psycopg2", cases=INHERITED)
def new_session_lacks(lab, case):
    first = lab.session(application_name="heir")
    first.run(case[0])
    first.close()
    lab.monitor.execute("SELECT 1")
    lab.session(application_name="heir").run(case[1])


@probe("asyncpg", cases={"plain": {}, "with_a_timeout": {"statement_timeout": "1min"}})
async def unnamed_statements(lab, case):
    """This is how asyncpg is set up for PgBouncer."""
    async with lab.connect_async(statement_cache_size=0, server_settings=case) as connection:
        await lab.wait(connection.fetchval("SELECT $1::int", 1))
        await lab.wait(connection.executemany("INSERT INTO t VALUES ($1)", [[3], [4]]))
        async with connection.transaction():
            lab.note([row async for row in connection.cursor("TABLE t ORDER BY id", prefetch=1)])


@probe("psycopg")
def stale_plan(lab):
    connection = lab.connect(prepare_threshold=0)
    connection.execute("CREATE TEMP TABLE mine (a int)")
    connection.execute("TABLE mine")
    psycopg.ClientCursor(connection).execute("DO $$ BEGIN ALTER TABLE mine ADD b int; END $$")
    lab.call(lambda: connection.execute("TABLE mine").fetchall())


@probe("psycopg", cases={"3_0": "3.0", "latest": "latest"})
def protocol_version(lab, case):
    connection = lab.connect(max_protocol_version=case)
    lab.note(connection.execute("SELECT 1").fetchall())


@probe("psycopg2")
def large_object(lab):
    connection = lab.session().connection
    connection.autocommit = False
    lab.call(lambda: connection.lobject(mode="w").write("text"))
