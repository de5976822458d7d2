"""Reads the tables `parts`, `changes` and `soak` in this folder."""

from collections.abc import Iterable
from functools import cache
from pathlib import Path

ROOT = Path(__file__).resolve().parents[1]

# In `parts`, this name takes the tests that no part runs.
NO_PART = "-"


class CheckError(Exception):
    """A mistake in a table or in the arguments. The message includes the fix."""


@cache
def rows(path: str) -> list[list[str]]:
    """Returns the words of each row. An indented line continues the row above it."""
    found: list[list[str]] = []
    for line in (ROOT / path).read_text().splitlines():
        words = line.partition("#")[0].split()
        if words and line[0].isspace() and found:
            found[-1] += words
        elif words:
            found.append(words)
    return found


def part_names() -> list[str]:
    return [row[0] for row in rows(".ci/parts") if row[0] != NO_PART]


def parts_by_test_prefix() -> dict[str, str]:
    parts: dict[str, str] = {}
    for part, *prefixes in rows(".ci/parts"):
        for prefix in prefixes:
            if prefix in parts:
                raise CheckError(f".ci/parts lists {prefix} twice; remove one")
            parts[prefix] = part
    return parts


@cache
def parts_by_path_prefix() -> dict[str, list[str]]:
    known = part_names()
    table: dict[str, list[str]] = {}
    for row in rows(".ci/changes"):
        if row.count("->") != 1:
            raise CheckError(f".ci/changes: write the row of {row[0]} as PREFIX... -> PART...")
        arrow = row.index("->")
        parts = row[arrow + 1 :]
        for part in parts:
            if part not in known:
                raise CheckError(f".ci/changes names {part}, which is not a part of .ci/parts")
        for prefix in row[:arrow]:
            if prefix in table:
                raise CheckError(f".ci/changes lists {prefix} twice; remove one")
            table[prefix] = parts
    return table


def refuse(names: Iterable[str], problem: str) -> None:
    """Raises an error that lists these names, unless there are none."""
    if listed := sorted(names):
        raise CheckError("\n  ".join([f"{problem}:", *listed]))


def longest_prefix(name: str, prefixes: Iterable[str]) -> str | None:
    return max((prefix for prefix in prefixes if name.startswith(prefix)), key=len, default=None)
