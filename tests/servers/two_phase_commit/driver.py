"""Sends transfers to the coordinator, and compares the two banks at the end."""

from contextlib import closing

import psycopg2
from call_loop import drive, send

BANKS = ("bank1", "bank2")
SCHEMA = """create table if not exists transfers (id text primary key);
    create table if not exists accounts as select generate_series(0, 9) as id, 1000 as balance"""


def query(bank, statement):
    options = f"host={bank} user=postgres sslmode=disable gssencmode=disable"
    with closing(psycopg2.connect(options)) as link, link, link.cursor() as cursor:
        cursor.execute(statement)
        return {row[0] for row in cursor} if cursor.description else set()


def set_up(server):
    if server not in BANKS:
        return send(server, "{}")
    query(server, SCHEMA)
    return "ok"


def check(calls):
    prepared = [query(bank, "select gid from pg_prepared_xacts") for bank in BANKS]
    debited, credited = (query(bank, "select id from transfers") for bank in BANKS)
    accepted = {call["fields"]["id"] for call in calls if call["outcome"] == "ok"}
    return {
        "atomic": [{"id": it, "debited": it in debited} for it in sorted(debited ^ credited)],
        "resolved": sorted(prepared[0] | prepared[1]),
        "kept": sorted(accepted - debited - credited),
    }


drive(set_up, check)
