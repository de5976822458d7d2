"""`LISTEN` and `NOTIFY`. A sender is named by its role, because process ids cannot be equal."""

import asyncio

from .harness import ALL, BUMP, probe


def note_received(lab, listener, sender):
    """Notes all notifications up to a last one, without a query of the listener."""
    sender.execute("NOTIFY news, 'last'")

    def has_last():
        listener.poll()
        return any(payload == "last" for _, payload, _ in listener.notifications)

    lab.until(has_last)
    roles = {listener.pid: "listener", sender.pid: "sender"}
    lab.note([(channel, text, roles.get(pid)) for channel, text, pid in listener.notifications])


SUBSCRIPTIONS = {
    "statement": "LISTEN news",
    "routine": "SELECT subscribe()::text",
    "block": "DO $$ BEGIN EXECUTE 'LISTEN ' || 'news'; END $$",
    "several_statements": f"{BUMP}; LISTEN news",
}


@probe(*ALL, cases=SUBSCRIPTIONS)
def listen_in(lab, case):
    listener, sender = lab.session(), lab.session()
    listener.run(case, "NOTIFY news, 'own'", "SELECT pg_notify('news', 'é')::text")
    note_received(lab, listener, sender)


SENT = {
    "committed": ["BEGIN", "NOTIFY news, 'a'", "NOTIFY news, 'a'", "NOTIFY news", "COMMIT"],
    "rolled_back": ["BEGIN", "NOTIFY news, 'a'", "ROLLBACK"],
    "savepoint": ["BEGIN; NOTIFY news, 'a'; SAVEPOINT s; NOTIFY news, 'b'; ROLLBACK TO s; COMMIT"],
    "failed_commit": ["NOTIFY news, 'a'; INSERT INTO child VALUES (1, 9)"],
    "too_long": ["SELECT pg_notify('news', repeat('x', 8000))", "NOTIFY other"],
}


@probe(*ALL, cases=SENT)
def sent(lab, case):
    listener, sender = lab.session(), lab.session()
    listener.run("LISTEN news")
    sender.run(*case)
    note_received(lab, listener, sender)


@probe(*ALL, cases={"commit": "COMMIT", "rollback": "ROLLBACK"})
def after_the_listeners(lab, case):
    listener, sender = lab.session(), lab.session()
    listener.run("LISTEN news", "BEGIN")
    sender.run("NOTIFY news, 'a'")
    listener.run("SELECT 1")
    lab.note(len(listener.notifications))
    listener.run(case)
    note_received(lab, listener, sender)


@probe(*ALL)
def unlisten(lab):
    listener, sender = lab.session(), lab.session()
    listener.run("LISTEN news", "LISTEN old", "UNLISTEN old", "BEGIN; LISTEN never; ROLLBACK")
    sender.run("NOTIFY old", "NOTIFY never")
    note_received(lab, listener, sender)


@probe(*ALL)
def sender_begins_again(lab):
    listener, sender = lab.session(), lab.session()
    listener.run("LISTEN news")
    sender.run("BEGIN; NOTIFY news, 'a'; COMMIT AND CHAIN")
    lab.until(lambda: listener.poll() or listener.notifications)
    lab.note(len(listener.notifications))


@probe("psycopg", waits=True)
def sender_then_waits(lab):
    listener, sender, holder = lab.session(), lab.session(), lab.hold()
    listener.run("LISTEN news")
    call = lab.start_waiting(sender.attempt, f"BEGIN; NOTIFY news; COMMIT; {BUMP}")
    lab.until(lambda: listener.poll() or listener.notifications)
    holder.commit()
    lab.note(call.result())


@probe("psycopg")
def own_process_id_in_sql(lab):
    """The manual of `NOTIFY` suggests this way to skip one's own notifications."""
    session = lab.session()
    session.run("LISTEN news", "NOTIFY news")
    (pid,) = session.connection.execute("SELECT pg_backend_pid()").fetchone()
    lab.note(pid == session.pid, [one.pid == pid for one in session.notifications])


@probe("psycopg_async")
async def generator(lab):
    async with lab.connect_async() as connection:
        await connection.execute("LISTEN news")
        lab.note([one async for one in connection.notifies(timeout=0.05)])
        lab.monitor.execute("NOTIFY news, 'a'")
        lab.note([one.payload async for one in connection.notifies(stop_after=1)])


@probe("asyncpg")
async def callback(lab):
    received = asyncio.Queue()
    async with lab.connect_async() as connection:
        await connection.add_listener("news", lambda *one: received.put_nowait(one))
        lab.monitor.execute("NOTIFY news, 'a'")
        _, pid, channel, payload = await received.get()
        lab.note(pid == lab.monitor.info.backend_pid, channel, payload)
