#!/usr/bin/env python3
"""Compares the processor time of `judge` in two builds of splitbrain.

    tests/benches/judge.py OLD_BINARY NEW_BINARY [FOLDER_OF_ETCD_LOGS]

The builds take turns, so that both meet the same load. Exits with 1 if a ratio misses its target.
"""

import argparse
import json
import random
import resource
import statistics
import subprocess
import sys
import tempfile
from collections.abc import Iterator
from pathlib import Path

CLIENTS = 10
ACTIVE_KEYS = 10
WRITES_PER_KEY = 32
STEPS_MAX = 4

Step = tuple[str, int, int | None]


def history(transactions: int, seed: int) -> Iterator[str]:
    """Yields the lines that concurrent clients of a serializable database of registers record."""
    rng = random.Random(seed)
    keys = list(range(ACTIVE_KEYS))
    write_counts = [0] * ACTIVE_KEYS
    database: dict[int, int | None] = {}
    pending: dict[int, list[Step]] = {}

    def plan_step() -> Step:
        slot = rng.randrange(ACTIVE_KEYS)
        if rng.random() < 0.5:
            return ("r", keys[slot], None)
        if write_counts[slot] == WRITES_PER_KEY:
            keys[slot], write_counts[slot] = max(keys) + 1, 0
        write_counts[slot] += 1
        return ("w", keys[slot], write_counts[slot])

    def execute(step: Step) -> Step:
        verb, key, value = step
        if verb == "w":
            database[key] = value
        return (verb, key, database.get(key))

    index = 0
    while transactions or pending:
        client = rng.randrange(CLIENTS)
        if client in pending:
            kind, steps = "ok", [execute(step) for step in pending.pop(client)]
        elif transactions:
            transactions -= 1
            kind, steps = "invoke", [plan_step() for _ in range(rng.randint(1, STEPS_MAX))]
            pending[client] = steps
        else:
            continue
        event = {"index": index, "time": 1000 * index, "process": client, "type": kind}
        yield json.dumps({**event, "f": "txn", "value": steps}, separators=(",", ":")) + "\n"
        index += 1


def processor_seconds(command: list[str], expected_code: int) -> float:
    before = resource.getrusage(resource.RUSAGE_CHILDREN)
    result = subprocess.run(command, capture_output=True, text=True, check=False)
    after = resource.getrusage(resource.RUSAGE_CHILDREN)
    if result.returncode != expected_code:
        sys.exit(f"{' '.join(command)} exited with {result.returncode}\n{result.stderr}")
    return after.ru_utime + after.ru_stime - before.ru_utime - before.ru_stime


def compare(binaries: list[str], arguments: list[str], code: int, rounds: int) -> list[float]:
    """Returns the median time of each binary."""
    times = [
        [processor_seconds([binary, "judge", *arguments], code) for binary in binaries]
        for _ in range(rounds)
    ]
    return [statistics.median(column) for column in zip(*times, strict=True)]


def main() -> int:
    parser = argparse.ArgumentParser(description="Compares the speed of two builds of `judge`.")
    parser.add_argument("old", help="the binary to compare with")
    parser.add_argument("new", help="the binary to measure")
    parser.add_argument("etcd", nargs="?", help="a folder with porcupine's logs of etcd")
    parser.add_argument("--transactions", type=int, default=200_000)
    parser.add_argument("--rounds", type=int, default=7)
    parser.add_argument("--seed", type=int, default=1)
    parser.add_argument("--no-targets", action="store_true", help="exit with 0 at any ratio")
    options = parser.parse_args()

    with tempfile.TemporaryDirectory() as folder:
        path = Path(folder, "registers.jsonl")
        path.write_text("".join(history(options.transactions, options.seed)))
        # The name, the arguments, the exit code and the greatest acceptable ratio.
        cases = [("read committed", [str(path), "--level", "read-committed"], 0, 0.6)]
        if options.etcd:
            cases.append(("etcd logs", [options.etcd, "--cas-fail", "mismatch"], 1, 1.0))
        print(f"{'':16}{'old':>9}{'new':>9}{'ratio':>8}{'target':>8}")
        has_missed = False
        for name, arguments, code, target in cases:
            old, new = compare([options.old, options.new], arguments, code, options.rounds)
            print(f"{name:16}{old:8.3f}s{new:8.3f}s{new / old:8.2f}{target:8.2f}")
            has_missed |= new > target * old
    return int(has_missed and not options.no_targets)


if __name__ == "__main__":
    sys.exit(main())
