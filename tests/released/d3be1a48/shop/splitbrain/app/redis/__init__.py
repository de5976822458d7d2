"""Redis for an application. Its own client talks to one simulated node, which runs fakeredis.

    redis-py ──▶ `clients` ──▶ `links` ── simulated messages ──▶ `node` ──▶ `store`
                                  └────── during the import and the set-up ───▲

Only `store` and `node` import fakeredis, so an application without Redis does not need it.
"""
