"""A shop and a bank, over ordinary sockets and SQLite. They know nothing of splitbrain.

Usage: services.py shop|bank FOLDER

The shop stores each order, and takes it through a saga. It repeats a step until the bank answers:

    new --charge--> charged --in stock--> shipped
                            --sold out, refund--> cancelled
"""

import json
import socket
import sqlite3
import sys
from collections.abc import Callable
from contextlib import suppress
from typing import Any

PORT = 7000
TIMEOUT_SECONDS = 0.4
IDLE_SECONDS = 0.2
SOLD_OUT_ITEM = 5


def request(host: str, name: str, **fields: Any) -> Any:
    """Sends one line of JSON, and returns the answer."""
    with socket.create_connection((host, PORT), TIMEOUT_SECONDS) as connection:
        connection.sendall(json.dumps([name, fields]).encode() + b"\n")
        answer = connection.makefile().readline()
    if not answer.endswith("\n"):
        raise OSError("the connection was closed")
    return json.loads(answer)


class Service:
    def __init__(self, folder: str, table: str) -> None:
        self.database = sqlite3.connect(f"{folder}/data.db", isolation_level=None)
        self.database.execute("pragma synchronous = extra")
        self.database.execute(f"create table if not exists {table}")

    def work(self) -> None:
        """Does what is due between two requests."""

    def serve(self, handlers: dict[str, Callable[..., Any]]) -> None:
        handlers = {"ping": dict, **handlers}
        listener = socket.create_server(("0.0.0.0", PORT))
        listener.settimeout(IDLE_SECONDS)
        while True:
            with suppress(OSError, json.JSONDecodeError), listener.accept()[0] as connection:
                connection.settimeout(TIMEOUT_SECONDS)
                name, fields = json.loads(connection.makefile().readline())
                connection.sendall(json.dumps(handlers[name](**fields) or {}).encode() + b"\n")
            with suppress(OSError):
                self.work()


class Bank(Service):
    def __init__(self, folder: str) -> None:
        # BUG: a repeated request is booked again. Add `unique (id, kind)` to the columns.
        super().__init__(folder, "ledger (id text, kind text)")

    def book(self, order: str, kind: str) -> None:
        self.database.execute("insert or ignore into ledger values (?, ?)", (order, kind))

    def ledger(self) -> list[tuple[str, str]]:
        return self.database.execute("select id, kind from ledger").fetchall()


class Shop(Service):
    def __init__(self, folder: str) -> None:
        super().__init__(folder, "orders (id text primary key, item integer, state text)")

    def order(self, order: str, item: int) -> None:
        self.database.execute("insert into orders values (?, ?, 'new')", (order, item))

    def orders(self) -> dict[str, str]:
        return dict(self.database.execute("select id, state from orders"))

    def work(self) -> None:
        query = "select id, item, state from orders where state in ('new', 'charged')"
        for order, item, state in self.database.execute(query).fetchall():
            if state == "new":
                request("bank1", "book", order=order, kind="charge")
                self.advance(order, "charged")
            if item == SOLD_OUT_ITEM:
                request("bank1", "book", order=order, kind="refund")
            self.advance(order, "cancelled" if item == SOLD_OUT_ITEM else "shipped")

    def advance(self, order: str, state: str) -> None:
        self.database.execute("update orders set state = ? where id = ?", (state, order))


def main(role: str, folder: str) -> None:
    if role == "bank":
        bank = Bank(folder)
        bank.serve({"book": bank.book, "ledger": bank.ledger})
    else:
        shop = Shop(folder)
        shop.serve({"order": shop.order, "orders": shop.orders})


if __name__ == "__main__":
    main(*sys.argv[1:])
