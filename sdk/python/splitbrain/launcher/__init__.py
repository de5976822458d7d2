"""Starts `splitbrain race` for one test, from the user's own test runner. It has no public names.

    the test runner ──▶ `search` ──▶ splitbrain race ──▶ the program `splitbrain.race`
                           └──────────── the files of `exchange` ────────────┘

`command` finds the executable, `reports` describes its JSON, and `findings` words that. The pytest
plugin loads this package by its path, so it imports only the standard library.
"""
