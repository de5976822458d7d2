"""Drives etcd through its HTTP gateway. Each item is a key below `item/`."""

import json
import os
import sys
from base64 import b64decode, b64encode
from urllib.request import urlopen

TIMEOUT = float(os.environ["SPLITBRAIN_PATIENCE"]) * 0.8
SERIALIZABLE = os.environ.get("SPLITBRAIN_SETTING_READS") == "serializable"


def call(server, path, **body):
    data = json.dumps(body, default=lambda text: b64encode(text).decode()).encode()
    return json.load(urlopen(f"http://{server.decode()}:2379/v3/{path}", data, TIMEOUT))


def change_members(server, action, name):
    """Adds or removes a member, unless an earlier attempt has."""
    urls = [f"http://{name.decode()}:2380"]
    call(server, "kv/range", key=b"setup")  # After a linearizable read, the list is current.
    members = [
        it for it in call(server, "cluster/member/list")["members"] if it["peerURLs"] == urls
    ]
    if action == b"add" and not members:
        call(server, "cluster/member/add", peerURLs=urls)
    elif action == b"remove" and members:
        call(server, "cluster/member/remove", ID=members[0]["ID"])
    return "ok"


def serve(server, verb, key=b"setup", value=b"", new_value=b""):
    if verb == b"admin":
        return change_members(server, key, value)
    if verb in (b"get", b"list"):
        keys = {"key": key} if verb == b"get" else {"key": b"item/", "range_end": b"item0"}
        pairs = call(server, "kv/range", serializable=SERIALIZABLE, **keys).get("kvs", [])
        return "ok " + (" ".join(b64decode(pair["value"]).decode() for pair in pairs) or "-")
    if verb == b"cas":
        test = {"target": "VERSION"} if value == b"-" else {"target": "VALUE", "value": value}
        put = {"request_put": {"key": key, "value": new_value}}
        answer = call(server, "kv/txn", compare=[{"key": key, **test}], success=[put])
        return "ok" if answer.get("succeeded") else "fail differs"
    if verb == b"add":
        key, value = b"item/" + key, key
    call(server, "kv/put", key=key, value=value)
    return "ok"


for line in sys.stdin.buffer:
    try:
        print(serve(*line.split()), flush=True)
    except Exception as error:
        is_refused = isinstance(getattr(error, "reason", None), ConnectionRefusedError)
        print("fail" if is_refused else "err", repr(error), flush=True)
