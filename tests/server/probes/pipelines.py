"""Several statements in flight. Up to each `Sync`, they share an implicit transaction."""

from psycopg import generators

from .harness import BUMP, probe

INSERT = "INSERT INTO t (id) VALUES (%s)"
NEW, OTHER, DUPLICATE = (INSERT % key for key in (3, 4, 1))
SYNC = None
PIPELINES = {
    "plain": [NEW, BUMP, "TABLE t ORDER BY id"],
    "error_in_the_middle": [NEW, DUPLICATE, OTHER],
    "syntax_error": [NEW, "SELEC", OTHER],
    "several_syncs": [NEW, SYNC, BUMP, DUPLICATE, BUMP, SYNC, OTHER, SYNC],
    "deferred": [NEW, "INSERT INTO child VALUES (1, 9)", SYNC, OTHER],
    "transaction": ["BEGIN", NEW, SYNC, BUMP, "COMMIT", OTHER, DUPLICATE],
    "failed_transaction": ["BEGIN", NEW, DUPLICATE, "COMMIT", SYNC, OTHER, SYNC, "ROLLBACK"],
    "savepoint": ["BEGIN", NEW, "SAVEPOINT s", BUMP, "ROLLBACK TO s", SYNC, OTHER, "COMMIT"],
    "chain": ["BEGIN", NEW, "COMMIT AND CHAIN", OTHER, SYNC, "ROLLBACK"],
    "vacuum": ["VACUUM t", NEW, SYNC, OTHER, "VACUUM t"],
    "call": ["CALL insert_twice(3, 4)", DUPLICATE],
}


@probe("psycopg", cases=PIPELINES)
def results(lab, case):
    """Uses libpq itself, because the point at which psycopg raises depends on timing."""
    connection = lab.connect()
    server = connection.pgconn
    server.enter_pipeline_mode()
    for sql in [*case, SYNC]:
        if sql is SYNC:
            server.pipeline_sync()
        else:
            server.send_query_params(sql.encode(), [])

    for _ in [*case, SYNC]:
        for one in connection.wait(generators.fetch_many(server)):
            lab.note(one.status, one.command_status, one.ntuples, one.error_field(ord("C")))
    lab.note(server.transaction_status)


@probe("psycopg")
def fetch_before_the_sync(lab):
    connection = lab.connect()
    with connection.pipeline() as pipeline:
        lab.note(connection.execute(f"{BUMP} RETURNING n").fetchall())
        lab.note_rows()
        pipeline.sync()
        lab.note_rows()


@probe("psycopg")
def nested_transactions(lab):
    connection = lab.connect()
    with connection.pipeline(), connection.transaction():
        connection.execute(NEW)
        with lab.catching(), connection.transaction():
            connection.execute(DUPLICATE)
        connection.execute(OTHER)


@probe("psycopg_async", waits=True)
async def wait_in_the_middle(lab):
    async with lab.connect_async() as connection:

        async def send():
            async with connection.pipeline():
                cursors = [await connection.execute(sql) for sql in (NEW, BUMP, OTHER)]
            return [cursor.statusmessage for cursor in cursors]

        holder = lab.hold()
        sender = await lab.start_task(send())
        lab.note_rows()
        holder.commit()
        await lab.wait(sender)


BATCHES = {"plain": [3, 4, 5], "error": [3, 1, 5], "empty": [], "long": range(3, 200)}


@probe("psycopg", "psycopg2", cases=BATCHES)
def executemany(lab, case):
    session = lab.session()
    cursor = session.connection.cursor()
    with lab.catching():
        cursor.executemany(INSERT, [[key] for key in case])
        lab.note(cursor.rowcount)
    lab.note(session.status())


@probe("asyncpg", "psycopg_async", cases=BATCHES)
async def executemany_async(lab, case):
    rows = [[key] for key in case]
    async with lab.connect_async() as connection:
        if lab.driver == "asyncpg":
            await lab.wait(connection.fetchmany(f"{INSERT % '$1'} RETURNING id", rows))
        else:
            await lab.wait(connection.cursor().executemany(INSERT, rows, returning=True))


@probe("asyncpg")
async def error_in_a_later_packet(lab):
    rows = [(key, "x" * 20_000) for key in [*range(3, 30), 1, *range(30, 50)]]
    async with lab.connect_async() as connection:
        await lab.wait(connection.executemany("INSERT INTO t VALUES ($1, length($2))", rows))
        await lab.wait(connection.execute(BUMP))
