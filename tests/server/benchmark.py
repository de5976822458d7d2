#!/usr/bin/env python3
"""Measures seeds per CPU second on a real server, and its memory and disk use over a long sweep.

The CPU time includes every process. The start-up is measured with a short sweep, and subtracted.
The time to the first seed is that of `check`, which imports the application and prepares its
database. With `--baseline`, two programs take turns, and each figure is the median of the rounds.

Python takes most of an application's time: each boot is a new fork, which copies the memory that it
touches and serves its first request with cold caches.
"""

from __future__ import annotations

import argparse
import contextlib
import ctypes
import os
import re
import resource
import statistics
import subprocess
import tempfile
import time
from dataclasses import dataclass
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]
#: The first seeds of a sweep are all run twice, which belongs to its start-up.
FIRST_SEEDS = 4


@dataclass
class Build:
    program: Path
    #: Its source tree, for its own SDK.
    source: Path


@dataclass
class Case:
    folder: Path
    #: The scenario, and its program.
    arguments: list[str]
    seeds: int


@dataclass
class Seconds:
    cpu: float
    wall: float


def measure(build: Build, case: Case, command: list[str], cache: str) -> Seconds:
    words = [str(build.program), *command, "--postgres", *case.arguments]
    return time_command(build, case.folder, words, cache)


def time_command(
    build: Build, folder: Path, command: list[str], cache: str, codes: tuple[int, ...] = (0, 1)
) -> Seconds:
    def used() -> float:
        usage = resource.getrusage(resource.RUSAGE_CHILDREN)
        return usage.ru_utime + usage.ru_stime

    variables = {"PYTHONPATH": str(build.source / "sdk/python"), "SPLITBRAIN_CACHE": cache}
    variables["PATH"] = f"{build.program.parent}:{os.environ['PATH']}"
    before = Seconds(used(), time.monotonic())
    done = subprocess.run(
        command,
        cwd=folder,
        env=os.environ | variables,
        capture_output=True,
        text=True,
        check=False,
    )
    wall = time.monotonic() - before.wall
    assert done.returncode in codes, done.stdout + done.stderr
    with contextlib.suppress(ChildProcessError):
        while True:
            os.wait()
    return Seconds(used() - before.cpu, wall)


def adopt_orphans() -> None:
    """Makes the time of a process count even if its parent does not wait for it."""
    set_child_subreaper = 36
    ctypes.CDLL(None).prctl(set_child_subreaper, 1, 0, 0, 0)


def figures(build: Build, case: Case) -> dict[str, float]:
    with tempfile.TemporaryDirectory() as cache:
        cold = measure(build, case, ["check"], cache)
        warm = measure(build, case, ["check"], cache)
        sweep = ["sweep", "-j", "1", "--out", f"{cache}/reports", "-n"]
        short = measure(build, case, [*sweep, str(FIRST_SEEDS)], cache)
        long = measure(build, case, [*sweep, str(FIRST_SEEDS + case.seeds)], cache)
    return {
        "seeds per CPU second": case.seeds / (long.cpu - short.cpu),
        "CPU seconds to the first seed, first command": cold.cpu,
        "CPU seconds to the first seed, second command": warm.cpu,
        "seconds to the first seed, second command": warm.wall,
        f"CPU seconds for a sweep of {FIRST_SEEDS} seeds": short.cpu,
    }


def report_speed(builds: list[Build], case: Case, rounds: int) -> None:
    results = [[figures(build, case) for build in builds] for _ in range(rounds)]
    print(case.arguments[0])
    for name in results[0][0]:
        ours, *others = (
            statistics.median(one[name] for one in of_build)
            for of_build in zip(*results, strict=True)
        )
        ratios = "".join(f", {ours / other:.2f} times {other:.2f}" for other in others)
        print(f"  {name}: {ours:.2f}{ratios}", flush=True)


def megabytes_in_use(pid: int, folder: Path) -> tuple[float, float]:
    """Returns the memory of splitbrain and its servers, and the size of their files."""
    memory = 0
    for process in Path("/proc").glob("[0-9]*"):
        try:
            if process.name == str(pid) or os.readlink(process / "cwd").startswith(str(folder)):
                found = re.search(r"^Pss: +(\d+)", (process / "smaps_rollup").read_text(), re.M)
                memory += int(found[1]) if found else 0
        except OSError:
            continue
    usage = subprocess.run(["du", "-sk", folder], capture_output=True, text=True, check=False)
    return memory / 1024, int(usage.stdout.split()[0]) / 1024


def report_growth(command: list[str], folder: Path, seeds: int) -> None:
    samples = []
    environment = {**os.environ, "TMPDIR": str(folder), "SPLITBRAIN_CACHE": "off"}
    command = [*command, "-n", str(seeds)]
    with subprocess.Popen(command, cwd=folder, env=environment, stdout=subprocess.DEVNULL) as sweep:
        while sweep.poll() is None:
            samples.append(megabytes_in_use(sweep.pid, folder))
            time.sleep(0.5)
    for name, part in {
        "first": samples[: len(samples) // 2],
        "second": samples[len(samples) // 2 :],
    }.items():
        memory, disk = (max(values) for values in zip(*part, strict=True))
        print(
            f"{name} half of {seeds} seeds: up to {memory:.0f} MB in memory, {disk:.0f} MB of files"
        )


def write_banks(folder: Path) -> None:
    bank = (ROOT / "tests/server/bank.ron").read_text()
    (folder / "bank.ron").write_text(bank)
    (folder / "repaired.ron").write_text(bank.replace('$account"),', '$account FOR UPDATE"),', 1))


def main() -> None:
    def absolute(path: str) -> Path:
        return Path(path).absolute()

    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("program", type=absolute)
    parser.add_argument("--baseline", nargs=2, type=absolute, metavar=("PROGRAM", "SOURCE"))
    parser.add_argument("--brief", action="store_true", help="run few seeds")
    parser.add_argument("--rounds", type=int, default=1)
    parser.add_argument(
        "--python", type=absolute, help="an interpreter with requirements.txt, for applications"
    )
    arguments = parser.parse_args()
    builds = [Build(arguments.program, ROOT)]
    if arguments.baseline:
        builds.append(Build(*arguments.baseline))
    scale = 2 if arguments.brief else 16

    adopt_orphans()
    with tempfile.TemporaryDirectory() as name:
        folder = Path(name)
        folder.chmod(0o1777)
        write_banks(folder)
        cases = [Case(folder, [scenario], 16 * scale) for scenario in ("bank.ron", "repaired.ron")]
        if arguments.python:
            starter = ["shop.ron", "--program", f"{arguments.python} sim.py"]
            oscar = ["oscar.ron", "--program", f"{arguments.python} oscar_sim.py"]
            cases.append(Case(ROOT / "sdk/python/templates/app", starter, 8 * scale))
            cases.append(Case(ROOT / "tests/server/applications", oscar, 4 * scale))
        for case in cases:
            report_speed(builds, case, arguments.rounds)

        sweep = [str(arguments.program), "sweep", "--postgres", "-j", "1", "repaired.ron"]
        report_growth(sweep, folder, 125 * scale)


if __name__ == "__main__":
    main()
