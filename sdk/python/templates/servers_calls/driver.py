"""Turns each line from splitbrain into a request to the shop, or into a check of the invariants."""

import json
import sys
from typing import Any

from services import request


def check(calls: list[dict[str, Any]]) -> dict[str, list[Any]]:
    """Returns the rows that break each invariant. It changes nothing."""
    orders, ledger = request("shop1", "orders"), request("bank1", "ledger")
    charges = [order for order, kind in ledger if kind == "charge"]
    paid = set(charges) - {order for order, kind in ledger if kind == "refund"}
    shipped = {order for order, state in orders.items() if state == "shipped"}
    accepted = [call["fields"]["order"] for call in calls if call["outcome"] == "ok"]
    return {
        "finished": [order for order in orders if orders[order] not in ("shipped", "cancelled")],
        "paid": sorted(paid ^ shipped),
        "kept": [order for order in accepted if order not in orders],
        "charged_once": sorted({order for order in charges if charges.count(order) > 1}),
    }


def serve(server: str, verb: str, rest: str = "") -> Any:
    if verb == "call":
        name, fields = rest.split(" ", 1)
        return request(server, name, **json.loads(fields))
    return check(json.loads(rest)) if verb == "check" else request(server, "ping")


for line in sys.stdin:
    try:
        print("ok", json.dumps(serve(*line.strip().split(" ", 2))), flush=True)
    except ConnectionRefusedError as error:
        print("fail", error, flush=True)  # Nothing was sent.
    except OSError as error:
        print("err", error, flush=True)  # The request may have taken effect.
