"""Redis for an application. Its own client talks to one simulated node, which runs fakeredis.

    the client's adapter ──▶ `links` ── simulated messages ──▶ `node` ──▶ `adapters.fakeredis.store`
                                └────── during the import and the set-up ──────▲

Only `node` and that store need fakeredis. They are imported late, so an application without Redis
runs without it.
"""
