#!/usr/bin/env python3
"""Compares two builds on the shipped failures: the CPU time of `run`, and the length of its story.

tests/benches/stories.py [--brief] OLD NEW

It also counts how NEW has selected the steps. `--brief` measures every twentieth failure.
"""

import json
import resource
import statistics
import subprocess
import sys
from collections import Counter
from pathlib import Path
from typing import Any

LISTED = 5


def cpu_seconds() -> float:
    usage = resource.getrusage(resource.RUSAGE_CHILDREN)
    return usage.ru_utime + usage.ru_stime


def run(binary: str, path: Path, *flags: str) -> tuple[float, str]:
    before = cpu_seconds()
    command = [binary, "run", str(path), *flags]
    output = subprocess.run(command, capture_output=True, text=True, check=False).stdout
    return cpu_seconds() - before, output


def first_witness(binary: str, path: Path) -> dict[str, Any] | None:
    _, output = run(binary, path, "--format", "json")
    result = json.loads(output or "{}")
    checks = (result[0] if isinstance(result, list) else result).get("checks", [])
    witnesses = [check.get("witness") or {} for check in checks]
    return next((witness for witness in witnesses if "story" in witness), None)


def main() -> None:
    is_brief = sys.argv[1:2] == ["--brief"]
    binaries = sys.argv[2:] if is_brief else sys.argv[1:]
    if len(binaries) != 2:
        sys.exit(__doc__)
    old, new = binaries
    root = Path(__file__).resolve().parents[2] / "scenarios"
    paths = [path for path in sorted(root.glob("*/*.ron")) if "Violates" in path.read_text()]

    added: list[tuple[float, str]] = []
    lengths: list[tuple[int, int]] = []
    methods: Counter[str] = Counter()
    for path in paths[:: 20 if is_brief else 1]:
        before, after = first_witness(old, path), first_witness(new, path)
        if before is None or after is None:
            continue
        lengths.append((len(before["story"]), len(after["story"])))
        selection = after.get("selection", {})
        methods[f"{selection.get('method', 'other')} {selection.get('reason', '')}".strip()] += 1
        added.append((run(new, path)[0] - run(old, path)[0], str(path.relative_to(root))))

    added.sort()
    old_median, new_median = (statistics.median(column) for column in zip(*lengths, strict=True))
    print(f"{len(added)} failures; the median story has {new_median} lines, and had {old_median}")
    print(f"nine in ten take at most {added[len(added) * 9 // 10][0]:.2f} CPU seconds more")
    for seconds, name in reversed(added[-LISTED:]):
        print(f"{seconds:6.2f} s  {name}")
    for method, count in methods.most_common():
        print(f"{count:6}  {method}")


if __name__ == "__main__":
    main()
