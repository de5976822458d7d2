"""What the simulation does not carry. These run only inside it."""

import io

from .harness import BUMP, probe
from .protocol import Client, message


@probe("psycopg")
def replication(lab):
    lab.connect(replication="database")


@probe("socket")
def unknown_message(lab):
    client = Client(lab).start()
    client.socket.sendall(message("z"))
    client.read(1)


@probe("socket")
def old_protocol(lab):
    Client(lab).start(2 << 16)


QUERIES = {
    "terminate": "SELECT pg_terminate_backend(0)",
    "cancel": "SELECT pg_cancel_backend(0)",
    "idle_session_timeout": "SET idle_session_timeout = '1s'",
    "ambiguous_wait": f"{BUMP}; SET lock_timeout = 150; {BUMP}",
}


@probe("psycopg2", cases=QUERIES)
def query(lab, case):
    lab.hold()
    lab.session().run(case)


@probe("psycopg2")
def copy(lab):
    cursor = lab.session().connection.cursor()
    try:
        cursor.copy_expert("COPY t TO STDOUT", io.StringIO())
    except Exception as error:
        lab.note(str(error))
