"""The program behind pytest's fixture `race`. It has no public names.

    pytest ──▶ splitbrain race ──▶ this program ──▶ pytest again, up to the call of `race`
                     └── relay ──▶ a fork of that process for each actor, task and check

`runner` runs the test inside the simulation, and `call` receives its arguments. `freezing` then
keeps the process as it is, and `connections`, `resources` and `objects` make its forks usable.
`executions` runs the test's functions, while `effects`, `caches` and `tasks` report what they do
outside the database. `plugin` has the files that the user's own pytest exchanges with this program.
"""
