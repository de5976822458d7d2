#!/usr/bin/env python3
"""Compares the processor time of sweeps of traced programs in two builds.

    tests/benches/tracing.py OLD_BINARY NEW_BINARY

The programs are SQLite with a driver in C, which needs Debian's libsqlite3-dev, and the starter in
Python, after its repair. The builds take turns on one thread, so that both meet the same load, and
the ratio is the median over the rounds. Times include those of the traced processes.
"""

import argparse
import os
import statistics
import subprocess
import tempfile
from pathlib import Path

from judge import processor_seconds

ENGINES = Path(__file__).resolve().parent.parent / "engines"


def prepare(binary: Path) -> None:
    subprocess.run(["cc", "-O1", ENGINES / "sqlite.c", "-lsqlite3", "-o", "sqlite"], check=True)
    subprocess.run([binary, "new", "engine", "."], check=True, stdout=subprocess.DEVNULL)
    starter = Path("store.py")
    starter.write_text(starter.read_text().replace("# self.file.truncate", "self.file.truncate"))


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("binaries", nargs=2, type=lambda text: Path(text).resolve())
    parser.add_argument("--seeds", type=int, default=40)
    parser.add_argument("--rounds", type=int, default=5)
    arguments = parser.parse_args()

    with tempfile.TemporaryDirectory() as folder:
        os.chdir(folder)
        prepare(arguments.binaries[1])
        print(f"{'ms per seed':24}{'old':>10}{'new':>10}{'ratio':>8}")
        for scenario, program in [
            (ENGINES / "power.ron", "./sqlite wal full"),
            ("store.ron", "python3 store.py"),
        ]:
            sweep = [
                "sweep",
                str(scenario),
                "-n",
                str(arguments.seeds),
                "-j",
                "1",
                "--program",
                program,
            ]
            rounds = [
                [processor_seconds([str(binary), *sweep], 0) for binary in arguments.binaries]
                for _ in range(arguments.rounds)
            ]
            old, new = (
                1000 * statistics.median(times) / arguments.seeds
                for times in zip(*rounds, strict=True)
            )
            ratio = statistics.median(after / before for before, after in rounds)
            print(f"{program:24}{old:10.1f}{new:10.1f}{ratio:8.2f}", flush=True)


if __name__ == "__main__":
    main()
