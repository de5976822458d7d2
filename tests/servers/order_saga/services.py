"""The services of an order saga.

Usage: services.py ROLE DEDUPLICATE

shop      reserves the stock, and stores the order with its event in one transaction
relay     publishes the events of that outbox to a stream in Redis
worker    charges the order and confirms it, or else releases its stock and cancels it

The relay and the worker exit on any error, and rely on a supervisor.
"""

import json
import socket
import sys
import time
from contextlib import closing, suppress

import psycopg2

PORT = 7000
CREDIT_LIMIT = 80
POLL_SECONDS = 0.2
DATABASE = (
    "host=db1 user=postgres sslmode=disable gssencmode=disable connect_timeout=2 keepalives_idle=1"
    " keepalives_interval=1 tcp_user_timeout=2000"
    " options='-c idle_in_transaction_session_timeout=2s'"
)
SCHEMA = """
    create table if not exists stock as select 1000 as units;
    create table if not exists orders (id text primary key, amount integer, state text);
    create table if not exists outbox (number serial primary key, id text);
    create table if not exists charges (id text, amount integer)
"""


def transact(database, statement, values=None):
    with database, database.cursor() as cursor:
        cursor.execute(statement, values)
        return cursor.fetchall() if cursor.description else []


def connect_to_redis():
    import redis  # The import is slow, and only two roles need it.

    return redis.Redis("redis1", socket_timeout=2, decode_responses=True)


def migration():
    while True:
        with suppress(psycopg2.Error), closing(psycopg2.connect(DATABASE)) as database:
            return transact(database, SCHEMA)
        time.sleep(POLL_SECONDS)


def shop():
    order = """update stock set units = units - 1;
        insert into orders values (%(order)s, %(amount)s, 'reserved');
        insert into outbox (id) values (%(order)s)"""
    listener = socket.create_server(("0.0.0.0", PORT))
    database = None
    while True:
        with suppress(OSError, ValueError, psycopg2.Error), listener.accept()[0] as client:
            client.settimeout(1)
            fields = json.loads(client.makefile().readline())
            if database is None or database.closed:
                database = psycopg2.connect(DATABASE)
            transact(database, order if fields else "select from orders limit 1", fields)
            client.sendall(b"ok\n")


def relay():
    database, broker = psycopg2.connect(DATABASE), connect_to_redis()
    while True:
        for number, order in transact(database, "select number, id from outbox order by number"):
            broker.xadd("orders", {"order": order})
            transact(database, "delete from outbox where number = %s", [number])
        time.sleep(POLL_SECONDS)


def settle(database, order, deduplicates):
    guard = " and state = 'reserved'" if deduplicates else ""
    confirm = f"""with paid as (update orders set state = 'confirmed'
        where id = %s and amount <= %s{guard} returning id, amount)
        insert into charges select * from paid"""
    cancel = """with declined as (update orders set state = 'cancelled'
        where id = %s and amount > %s and state = 'reserved' returning id)
        update stock set units = units + 1 from declined returning units"""
    transact(database, confirm, [order, CREDIT_LIMIT])
    if transact(database, cancel, [order, CREDIT_LIMIT]):
        print(json.dumps({"msg": "stock released", "order": order}), flush=True)


def worker():
    database, broker = psycopg2.connect(DATABASE), connect_to_redis()
    if not broker.exists("orders") or not broker.xinfo_groups("orders"):
        broker.xgroup_create("orders", "payments", "0", mkstream=True)
    while True:
        # "0" gives the events that were delivered but not acknowledged, and ">" new ones.
        for start in ("0", ">"):
            for _, events in broker.xreadgroup("payments", "worker", {"orders": start}, block=500):
                for number, event in events:
                    settle(database, event["order"], sys.argv[2] == "true")
                    broker.xack("orders", "payments", number)


if __name__ == "__main__":
    {"migration": migration, "shop": shop, "relay": relay, "worker": worker}[sys.argv[1]]()
