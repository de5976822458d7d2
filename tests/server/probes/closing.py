"""Clients that leave. The server notices a closed socket only when it next reads or writes."""

import asyncio
import os
import socket

from .harness import ALL, BUMP, probe

#: A session holds this lock until the server ends it.
MARK = "SELECT pg_advisory_lock(7)"


def until_ended(lab):
    lab.monitor.execute(f"{MARK}; SELECT pg_advisory_unlock(7)")


def cut(session):
    with socket.socket(fileno=os.dup(session.fileno())) as duplicate:
        duplicate.shutdown(socket.SHUT_RDWR)


WAITS = {
    "autocommit": [BUMP],
    "in_transaction": ["BEGIN", "INSERT INTO t VALUES (3)", BUMP],
    "before_its_commit": [f"BEGIN; {BUMP}; COMMIT"],
    "procedure": ["CALL insert_and_bump()"],
}


@probe(*ALL, waits=True, cases=WAITS)
def while_waiting(lab, case):
    session, holder = lab.session(), lab.hold()
    session.run(MARK, *case[:-1])
    call = lab.start_waiting(session.execute, case[-1])
    cut(session)
    lab.note(call.result())
    lab.note("waiters", lab.waiters())
    holder.commit()
    until_ended(lab)


@probe("psycopg", waits=True)
def and_timing_out(lab):
    session, holder = lab.session(lock_timeout="500ms"), lab.hold()
    session.run(MARK)
    call = lab.start_waiting(session.execute, BUMP)
    cut(session)
    lab.note(call.result())
    until_ended(lab)
    holder.commit()


@probe(*ALL, waits=True)
def frees_locks(lab):
    leaver, waiter = lab.session(), lab.session()
    leaver.run("BEGIN", "UPDATE t SET n = 10")
    call = lab.start_waiting(waiter.attempt, BUMP)
    leaver.close()
    lab.note(call.result())


SENT = {
    "autocommit": ["SELECT 1", BUMP],
    "in_transaction": ["BEGIN", BUMP],
    "commit": [f"BEGIN; {BUMP}", "COMMIT"],
}


@probe("psycopg", cases=SENT)
def after_sending(lab, case):
    session = lab.session()
    session.run(MARK, case[0])
    session.connection.pgconn.send_query_params(case[1].encode(), [])
    session.close()
    until_ended(lab)


@probe("asyncpg", cases=SENT)
async def after_sending_a_query(lab, case):
    async with lab.connect_async() as connection:
        await connection.execute(f"{MARK}; {case[0]}")
        sender = asyncio.ensure_future(connection.execute(case[1]))
        await asyncio.sleep(0)
        connection.terminate()
        await lab.wait(sender)
    await asyncio.to_thread(until_ended, lab)


@probe("psycopg")
def during_copy(lab):
    session = lab.session()
    session.run(MARK)
    server = session.connection.pgconn
    with lab.catching(), session.connection.cursor().copy("COPY t (id) FROM STDIN"):
        server.put_copy_data(b"3\n")
        server.flush()
        cut(session)
    until_ended(lab)
