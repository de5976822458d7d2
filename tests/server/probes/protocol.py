"""Sequences of messages that the protocol allows, sent without a driver."""

import select
import socket
import struct

from psycopg.conninfo import conninfo_to_dict

from .harness import BUMP, PATIENCE, probe


def frame(body):
    return struct.pack("!i", len(body) + 4) + body


def message(kind, *fields):
    body = b"".join(f"{one}\0".encode() if isinstance(one, str) else one for one in fields)
    return kind.encode() + frame(body)


def query(sql):
    return message("Q", sql)


def parse(sql):
    return message("P", "", sql, bytes(2))


def execute(rows=0):
    return message("E", "", struct.pack("!i", rows))


BIND, SYNC, FLUSH = message("B", "", "", bytes(6)), message("S"), message("H")


def statement(sql):
    return parse(sql) + BIND + execute()


class Client:
    def __init__(self, lab):
        address = conninfo_to_dict(lab.url)
        self.socket = lab.cleanup.enter_context(socket.socket(socket.AF_UNIX))
        self.socket.connect(f"{address['host']}/.s.PGSQL.{address['port']}")
        self._received = b""

    def start(self, version=3 << 16):
        self.socket.sendall(frame(struct.pack("!i", version) + b"user\0simulation\0\0"))
        self.key = dict(self.read(1)).get("K")
        return self

    def _take(self, length):
        while len(self._received) < length:
            assert select.select([self.socket], [], [], PATIENCE)[0], "the server is silent"
            data = self.socket.recv(65536)
            if not data:
                raise EOFError
            self._received += data
        taken, self._received = self._received[:length], self._received[length:]
        return taken

    def read(self, count, last="Z"):
        """Returns the messages up to the `count`th of the type `last`, or up to the end."""
        messages = []
        try:
            while sum(kind == last for kind, _ in messages) < count:
                kind, length = struct.unpack("!ci", self._take(5))
                messages.append((kind.decode(), self._take(length - 4)))
        except (EOFError, ConnectionResetError):
            messages.append(("closed", b""))
        return messages


COPY = "COPY t (id) FROM STDIN"
ROW, DONE = message("d", b"3\n"), message("c")
#: Each step has the bytes, the number of the answers to wait for, and their type.
EXCHANGES = {
    "two_queries": [(query(BUMP) + query("SELECT 1 / 0") + query(BUMP), 3, "Z")],
    "syncs_alone": [(SYNC + FLUSH + SYNC, 2, "Z")],
    "query_instead_of_sync": [(statement(BUMP) + query("SELECT 1"), 1, "Z")],
    "query_after_an_error": [(statement("SELECT 1 / 0") + query(BUMP) + SYNC, 1, "Z")],
    "query_after_a_failed_parse": [(parse("SELEC") + query(BUMP) + SYNC, 1, "Z")],
    "error_before_sync": [(statement("SELEC") + FLUSH, 1, "E"), (statement(BUMP) + SYNC, 1, "Z")],
    "suspended": [(parse("VALUES (1), (2)") + BIND + execute(1) * 3 + SYNC, 1, "Z")],
    "unnamed_statement": [(parse(BUMP) + SYNC, 1, "Z"), (BIND + execute() + SYNC, 1, "Z")],
    "unnamed_statement_with_a_timeout": [
        (query("SET lock_timeout = '1min'") + parse(BUMP) + SYNC, 2, "Z"),
        (BIND + execute() + SYNC, 1, "Z"),
    ],
    "unnamed_portal": [
        (query("BEGIN; SET LOCAL lock_timeout = '1min'"), 1, "Z"),
        (parse("VALUES (1), (2)") + BIND + execute(1) + SYNC, 1, "Z"),
        (execute(1) + SYNC, 1, "Z"),
    ],
    "copy_at_once": [(query(COPY) + ROW + DONE, 1, "Z")],
    "copy_extended": [(statement(COPY) + SYNC, 1, "G"), (ROW + SYNC + DONE + SYNC, 1, "Z")],
    "copy_extended_in_transaction": [
        (query("BEGIN") + statement(COPY) + SYNC, 1, "G"),
        (ROW + message("f", "no") + SYNC, 1, "Z"),
    ],
    "copy_twice": [
        (query(f"{COPY}; {COPY}; {BUMP}"), 1, "G"),
        (ROW + DONE, 1, "G"),
        (DONE, 1, "Z"),
    ],
    "copy_data_without_copy": [(ROW + DONE + query(BUMP), 1, "Z")],
    "function_call": [(message("F", struct.pack("!ihhh", 89, 0, 0, 0)), 1, "Z")],
    "terminate_before_sync": [(statement(BUMP) + FLUSH, 1, "C"), (message("X"), 1, "Z")],
    "terminate_after_a_query": [(query(BUMP) + message("X"), 2, "Z")],
}


@probe("socket", cases=EXCHANGES)
def send(lab, case):
    client = Client(lab).start()
    for data, count, last in [*case, (query("SELECT 2"), 1, "Z")]:
        lab.outcome(client.socket.sendall, data)
        lab.note(client.read(count, last))


@probe("socket", waits=True)
def send_while_waiting(lab):
    client, holder = Client(lab).start(), lab.hold()
    client.socket.sendall(query(BUMP))
    lab.until_waiting()
    client.socket.sendall(query("SELECT bump()"))
    holder.commit()
    lab.note(client.read(2))


@probe("socket", waits=True)
def answer_before_a_wait(lab):
    """The server sends all answers up to a `Sync` before it runs the next statement."""
    client, holder = Client(lab).start(), lab.hold()
    client.socket.sendall(statement("SELECT 1") + SYNC + statement(BUMP) + SYNC)
    lab.until_waiting()
    lab.call(client.read, 1)
    holder.commit()
    lab.note(client.read(1))


@probe("socket", waits=True)
def cancel_with_a_wrong_key(lab):
    client, holder = Client(lab).start(), lab.hold()
    client.socket.sendall(query(BUMP))
    lab.until_waiting()
    canceller = Client(lab)
    key = client.key[:-1] + bytes([client.key[-1] ^ 1])
    canceller.socket.sendall(frame(struct.pack("!i", 80877102) + key))
    lab.note(canceller.read(1))
    holder.commit()
    lab.note(client.read(1))
