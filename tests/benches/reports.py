#!/usr/bin/env python3
"""Measures the CPU time of `report` for seed 1 of every shipped scenario, and lists the slowest.

tests/benches/reports.py [--brief] BINARY [ARGUMENT ...]

`--brief` measures every twentieth scenario.
"""

import resource
import subprocess
import sys
import tempfile
from pathlib import Path

LISTED = 15


def cpu_seconds() -> float:
    usage = resource.getrusage(resource.RUSAGE_CHILDREN)
    return usage.ru_utime + usage.ru_stime


def main() -> None:
    is_brief = sys.argv[1:2] == ["--brief"]
    arguments = sys.argv[2:] if is_brief else sys.argv[1:]
    if not arguments:
        sys.exit(__doc__)
    root = Path(__file__).resolve().parents[2] / "scenarios"
    times: list[tuple[float, str]] = []
    with tempfile.TemporaryDirectory() as folder:
        for path in sorted(root.glob("*/*.ron"))[:: 20 if is_brief else 1]:
            if path.parent.name == "studies":
                continue
            page = f"{folder}/report.html"
            command = [arguments[0], "report", f"{path}@1", "-o", page, *arguments[1:]]
            before = cpu_seconds()
            result = subprocess.run(command, capture_output=True, text=True, check=False)
            if result.returncode != 0:
                sys.exit(f"{path}: {result.stderr}")
            times.append((cpu_seconds() - before, str(path.relative_to(root))))
    times.sort(reverse=True)
    for seconds, name in times[:LISTED]:
        print(f"{seconds:6.2f} s  {name}")
    print(f"{len(times)} scenarios, median {times[len(times) // 2][0]:.2f} s")


if __name__ == "__main__":
    main()
