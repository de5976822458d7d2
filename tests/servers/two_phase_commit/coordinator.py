"""Moves money from bank1 to bank2 with two-phase commit, and presumes abort.

Usage: coordinator.py FOLDER SYNC_DECISION

It serves one transfer at a time. In between, it resolves the prepared transactions that a failure
has left: it commits those whose ids are in its log, and rolls back the others.
"""

import json
import os
import socket
import sys
import time
from contextlib import suppress

import psycopg2

PORT = 7000
BANKS = {"bank1": -1, "bank2": 1}
RESOLVE_SECONDS = 0.5
OPTIONS = {
    "user": "postgres",
    "sslmode": "disable",
    "gssencmode": "disable",
    "connect_timeout": 2,
    "keepalives_idle": 1,
    "keepalives_interval": 1,
    "tcp_user_timeout": 2000,
    "options": "-c lock_timeout=200ms -c idle_in_transaction_session_timeout=2s",
}
connections = {}


def execute(bank, statement, *values):
    if bank not in connections:
        connections[bank] = psycopg2.connect(host=bank, **OPTIONS)
        connections[bank].autocommit = True
    try:
        with connections[bank].cursor() as cursor:
            cursor.execute(statement, values)
            return cursor.fetchall() if cursor.description else []
    except psycopg2.Error:
        connections.pop(bank).close()
        raise


class Coordinator:
    def __init__(self, folder, syncs_decisions):
        self.syncs_decisions = syncs_decisions
        self.log = os.open(f"{folder}/decisions", os.O_RDWR | os.O_CREAT | os.O_APPEND)
        self.committed = set(os.read(self.log, os.fstat(self.log).st_size).split())
        # After a kill, the last decisions may be only in the page cache.
        os.fsync(self.log)
        os.fsync(os.open(folder, os.O_RDONLY))

    def transfer(self, transfer, account, amount):
        """Returns whether it commits."""
        work = (
            "begin; update accounts set balance = balance + %s where id = %s;"
            " insert into transfers values (%s); prepare transaction %s"
        )
        try:
            for bank, sign in BANKS.items():
                execute(bank, work, sign * amount, account, transfer, transfer)
        except psycopg2.Error:
            return False
        # The first line end separates it from a record that a crash has torn.
        os.write(self.log, f"\n{transfer}\n".encode())
        if self.syncs_decisions:
            os.fsync(self.log)
        self.committed.add(transfer.encode())
        for bank in BANKS:
            with suppress(psycopg2.Error):
                execute(bank, "commit prepared %s", transfer)
        return True

    def answer(self, fields):
        """A request without fields only asks whether the coordinator is up."""
        if fields and not self.transfer(fields["id"], fields["account"], fields["amount"]):
            return b"fail aborted\n"
        return b"ok\n"

    def resolve(self, bank):
        for (transfer,) in execute(bank, "select gid from pg_prepared_xacts"):
            if transfer.encode() in self.committed:
                execute(bank, "commit prepared %s", transfer)
            else:
                print("rolling back", transfer, flush=True)
                execute(bank, "rollback prepared %s", transfer)

    def serve(self):
        listener = socket.create_server(("0.0.0.0", PORT))
        listener.settimeout(RESOLVE_SECONDS)
        while True:
            for bank in BANKS:
                with suppress(psycopg2.Error):
                    self.resolve(bank)
            until = time.monotonic() + RESOLVE_SECONDS
            while time.monotonic() < until:
                with suppress(OSError, json.JSONDecodeError), listener.accept()[0] as client:
                    client.settimeout(1)
                    fields = json.loads(client.makefile().readline())
                    client.sendall(self.answer(fields))


Coordinator(sys.argv[1], sys.argv[2] == "true").serve()
