"""A driver for Redis with its append-only file. Its argument is `appendfsync`, such as `always`."""

import os
import socket
import subprocess
import sys
import time

options = [
    "--dir",
    os.environ["SPLITBRAIN_DATA"],
    "--appendonly",
    "yes",
    "--appendfsync",
    sys.argv[1],
    "--save",
    "",
]
server = subprocess.Popen(["redis-server", *options], stdout=sys.stderr)


def call(*words):
    stream.write(" ".join(words) + "\n")
    stream.flush()
    reply = stream.readline().strip()
    if reply == "$-1":
        return "-"
    return stream.readline().strip() if reply.startswith("$") else reply


while True:
    if server.poll() is not None:
        sys.exit("the server has exited")
    try:
        stream = socket.create_connection(("localhost", 6379)).makefile("rw")
        if call("ping") == "+PONG":
            break
    except ConnectionError:
        pass
    time.sleep(0.01)

print("ok", flush=True)
for line in sys.stdin:
    verb, *words = line.split()
    print("ok", call("mset" if verb == "set" else "get", *words), flush=True)
