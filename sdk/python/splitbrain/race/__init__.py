"""The program behind the fixture `race`. It has no public names.

    the test runner ──▶ splitbrain race ──▶ this program ──▶ the runner again, up to the call
                              └── relay ──▶ a fork of that process for each actor, task and check

`program` runs the test inside the simulation, and `call` receives its arguments. `freezing` then
keeps the process as it is, and `connections`, `resources` and `objects` make its forks usable.
`executions` runs the test's functions, while `effects`, `functions`, `caches` and `responses`
report what they do outside the database. `state` has what these modules share, and what the
adapters add to them.
"""
