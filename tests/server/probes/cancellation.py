"""Each driver's ways to cancel a statement."""

import asyncio

from .harness import BOTH_PROTOCOLS, BUMP, probe

STATES = {"autocommit": "SELECT 1", "in_transaction": "BEGIN; INSERT INTO t VALUES (3)"}


def cancel_waiting(lab, state, method, sql=BUMP):
    session = lab.session()
    session.run(state)
    holder = lab.hold()
    call = lab.start_waiting(session.attempt, sql)
    lab.call(getattr(session.connection, method))
    lab.note(call.result())
    holder.commit()
    session.run("SELECT 1", "COMMIT", BUMP)


@probe(*BOTH_PROTOCOLS, waits=True, cases=STATES)
def waiting(lab, case):
    cancel_waiting(lab, case, "cancel")


@probe("psycopg", waits=True, cases=STATES)
def waiting_safe(lab, case):
    cancel_waiting(lab, case, "cancel_safe")


QUERIES = {
    "several_statements": f"INSERT INTO t VALUES (3); {BUMP}",
    "procedure": "CALL insert_and_bump()",
    "handler": f"DO $$ BEGIN {BUMP}; EXCEPTION WHEN query_canceled THEN RAISE NOTICE 'no'; END $$",
}


@probe(*BOTH_PROTOCOLS, waits=True, cases=QUERIES)
def within(lab, case):
    cancel_waiting(lab, "SELECT 1", "cancel", case)


@probe(*BOTH_PROTOCOLS, cases=STATES)
def idle(lab, case):
    session = lab.session()
    session.run(case)
    lab.call(session.connection.cancel)
    session.run(BUMP, "COMMIT")


@probe("psycopg", cases=STATES)
def idle_safe(lab, case):
    session = lab.session()
    session.run(case)
    lab.call(session.connection.cancel_safe)
    session.run(BUMP, "COMMIT")


@probe(*BOTH_PROTOCOLS)
def closed(lab):
    session = lab.session()
    session.close()
    lab.call(session.connection.cancel)


@probe(*BOTH_PROTOCOLS, waits=True)
def first_of_two_waiters(lab):
    first, second, holder = lab.session(), lab.session(), lab.hold()
    cancelled = lab.start_waiting(first.attempt, BUMP)
    other = lab.start_waiting(second.attempt, BUMP, count=2)
    first.connection.cancel()
    lab.note(cancelled.result())
    holder.commit()
    lab.note(other.result())


@probe(*BOTH_PROTOCOLS, waits=True)
def implicit_commit(lab):
    session, holder = lab.session(), lab.hold("INSERT INTO child VALUES (1)")
    call = lab.start_waiting(session.attempt, "INSERT INTO child VALUES (1)")
    session.connection.cancel()
    lab.note(call.result())
    holder.rollback()


@probe("psycopg", waits=True)
def pipeline(lab):
    connection, holder = lab.connect(), lab.hold()

    def send():
        with connection.pipeline():
            for sql in ("INSERT INTO t VALUES (3)", BUMP, "INSERT INTO t VALUES (4)"):
                connection.execute(sql)

    call = lab.start_waiting(send)
    connection.cancel_safe()
    lab.note(call.result(), connection.info.transaction_status.name)
    holder.commit()


@probe("psycopg")
def copy_in(lab):
    connection = lab.connect()
    with lab.catching(), connection.cursor().copy("COPY t (id) FROM STDIN") as copy:
        connection.cancel_safe()
        copy.write_row([3])
    lab.note(connection.info.transaction_status.name)


@probe("psycopg_async", "asyncpg", waits=True, cases=STATES)
async def task(lab, case):
    async with lab.connect_async() as connection:
        await connection.execute(case)
        holder = lab.hold()
        waiter = await lab.start_task(connection.execute(BUMP))
        waiter.cancel()
        await lab.wait(waiter)
        with lab.catching():
            await connection.execute("INSERT INTO t VALUES (4)")
        holder.commit()
        await connection.execute("COMMIT")


@probe("psycopg_async", waits=True, cases=STATES)
async def from_another_task(lab, case):
    async with lab.connect_async() as connection:
        await connection.execute(case)
        lab.hold()
        waiter = await lab.start_task(connection.execute(BUMP))
        await connection.cancel_safe()
        await lab.wait(waiter)
        lab.note(connection.info.transaction_status.name)


@probe("asyncpg", waits=True, cases=STATES)
async def own_timeout(lab, case):
    async with lab.connect_async() as connection:
        await connection.execute(case)
        holder = lab.hold()
        await lab.wait(await lab.start_task(connection.execute(BUMP, timeout=0.5)))
        await lab.wait(connection.fetchval("SELECT 1"))
        lab.note(connection.is_in_transaction())
        holder.commit()


@probe("asyncpg", waits=True)
async def by_closing(lab):
    async with lab.connect_async() as connection:
        holder = lab.hold()
        waiter = await lab.start_task(connection.execute(BUMP))
        await connection.close()
        await lab.wait(waiter)
        holder.commit()
