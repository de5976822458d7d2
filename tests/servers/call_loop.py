"""The loop of the drivers whose services take a call as a line of JSON, and answer with a line."""

import json
import socket
import sys

import psycopg2

PORT = 7000
TIMEOUT_SECONDS = 1.5


def send(server, fields):
    with socket.create_connection((server, PORT), TIMEOUT_SECONDS) as connection:
        connection.sendall(fields.encode() + b"\n")
        return connection.makefile().readline().strip() or "err closed"


def drive(set_up, check):
    for line in sys.stdin:
        server, verb, *rest = line.strip().split(" ", 2)
        try:
            if verb == "setup":
                answer = set_up(server)
            elif verb == "check":
                answer = "ok " + json.dumps(check(json.loads(rest[0])))
            else:
                _name, fields = rest[0].split(" ", 1)
                answer = send(server, fields)
        except ConnectionRefusedError:
            answer = "fail refused"
        except (OSError, psycopg2.Error) as error:
            answer = f"err {error!r}"
        print(answer, flush=True)
