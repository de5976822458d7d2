"""Sends orders to the shop, and queries the database for each invariant at the end."""

from contextlib import closing

import psycopg2
from call_loop import drive, send
from services import DATABASE, transact

INVARIANTS = {
    "finished": "select id as order, state from orders where state = 'reserved'",
    "kept": "select unnest(%(accepted)s::text[]) as order except select id from orders",
    "charged_once": """select id as order, count(*) as charges from charges
        group by id having count(*) > 1""",
    "stock_adds_up": """select units from stock
        where units != 1000 - (select count(*) from orders where state != 'cancelled')""",
}


def check(calls):
    values = {"accepted": [call["fields"]["order"] for call in calls if call["outcome"] == "ok"]}
    answer = {}
    with closing(psycopg2.connect(DATABASE)) as database:
        for name, query in INVARIANTS.items():
            rows = transact(database, f"select to_json(it) from ({query}) as it", values)
            answer[name] = [row for (row,) in rows]
    return answer


drive(lambda server: send(server, "{}"), check)
