"""Results that the server hands over in parts."""

from .harness import BOTH_PROTOCOLS, BUMP, probe

SERIES = "SELECT i FROM generate_series(1, 7) i"
FAILING = "SELECT 6 / (4 - i) FROM generate_series(1, 7) i"
LOCKING = "SELECT id, n FROM t ORDER BY id DESC FOR UPDATE"


@probe(*BOTH_PROTOCOLS, cases={"hold": True, "no_hold": False})
def named(lab, case):
    connection = lab.session().connection
    connection.autocommit = False
    cursor = connection.cursor("c", scrollable=True, withhold=case)
    cursor.execute(SERIES)
    lab.note(cursor.fetchmany(3), cursor.scroll(-2), cursor.fetchone())
    connection.commit()
    lab.call(cursor.fetchall)
    lab.call(cursor.close)


@probe(*BOTH_PROTOCOLS)
def named_with_an_error(lab):
    session = lab.session()
    session.connection.autocommit = False
    with session.connection.cursor("c") as cursor:
        cursor.execute(FAILING)
        lab.call(cursor.fetchmany, 2)
        lab.call(cursor.fetchmany, 2)
        lab.note(session.status())


@probe(*BOTH_PROTOCOLS, waits=True)
def fetch_waits(lab):
    session, holder = lab.session(), lab.hold()
    session.run("BEGIN", f"DECLARE c CURSOR FOR {LOCKING}", "FETCH c")
    call = lab.start_waiting(session.attempt, "FETCH c")
    holder.commit()
    lab.note(call.result())
    session.run("DELETE FROM t WHERE CURRENT OF c", "COMMIT")


@probe("psycopg", cases={"rows": SERIES, "error": FAILING, "write": f"{BUMP} RETURNING n"})
def stream(lab, case):
    session = lab.session()
    with lab.catching():
        for row in session.connection.cursor().stream(case):
            lab.note(row)
    session.run("SELECT 1")


@probe("asyncpg", cases={"rows": SERIES, "error": FAILING})
async def portal(lab, case):
    async with lab.connect_async() as connection:
        with lab.catching():
            async with connection.transaction():
                async for row in connection.cursor(case, prefetch=2):
                    lab.note(row, await connection.execute(BUMP))


@probe("asyncpg")
async def first_row_of_a_write(lab):
    async with lab.connect_async() as connection:
        await lab.wait(connection.fetchval("INSERT INTO t VALUES (3), (4) RETURNING id"))
        await lab.wait(connection.fetchval("INSERT INTO child VALUES (1, 9), (2, 9) RETURNING id"))


@probe("asyncpg", waits=True)
def portal_times_out(lab):
    session = lab.session()
    session.run("BEGIN", "SET LOCAL lock_timeout = 150")

    async def fetch():
        cursor = await session.connection.cursor(LOCKING)
        lab.note(await cursor.fetchrow())
        return await cursor.fetchrow()

    lab.time_out(lambda: session.loop.run_until_complete(fetch()))
