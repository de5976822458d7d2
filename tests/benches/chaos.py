#!/usr/bin/env python3
"""Measures the CPU seconds per failure of `--chaos` on real servers.

    tests/benches/chaos.py --store STORE --old-etcd FOLDER SPLITBRAIN [BASELINE] [--only NAME ...]

STORE is the example `store`, and FOLDER has the program of etcd 3.4.16. The other servers come
from the PATH, as for tests/servers/check.sh. The two programs sweep each bug at the same time, so
that they meet the same load. Times include the traced processes, and the reruns that a sweep makes.
A sweep without a failure counts half of one. With `--repaired`, every seed must pass instead.

The bugs that are marked as set aside were not used to choose the rules of chaos.
"""

import argparse
import json
import os
import shutil
import subprocess
import sys
import tempfile
from collections.abc import Sequence
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass, replace
from pathlib import Path
from statistics import geometric_mean

ROOT = Path(__file__).resolve().parents[2]
SERVERS = ROOT / "tests/servers"
TEMPLATES = ROOT / "sdk/python/templates"
STORE_SCENARIO = """Scenario(
    title: "A replicated store",
    protocol: Servers(
        roles: {"store": 2},
        settings: {"bug": "none"},
        events: {"start": "listening with {count} entries"},
        recovers_within: "10s",
    ),
    workload: Appends(clients: 2, rate: "10/s"),
    run: (for: "10s", quiet_tail: "2s"),
)"""


@dataclass(frozen=True)
class Bug:
    name: str
    # The scenario's file, or None for that of the store.
    scenario: Path | None
    seeds: int
    sets: tuple[str, ...] = ()
    # They follow `sets`.
    repairing_sets: tuple[str, ...] = ()
    # A file beside the scenario, and the replacements in it that repair the bug.
    repairing_edit: tuple[str, dict[str, str]] | None = None
    needs_old_etcd: bool = False
    is_set_aside: bool = False


@dataclass(frozen=True)
class Result:
    seeds: int
    failing: int
    discarded: int
    cpu_seconds: float
    kinds: str

    def seconds_per_failure(self) -> float:
        return self.cpu_seconds / max(self.failing, 0.5)


def setting(assignment: str) -> tuple[str, ...]:
    return (f"protocol.settings.{assignment}",)


def store_bug(name: str, *sets: str) -> Bug:
    return Bug(name, None, 60, setting(f"bug={name}") + sets, setting("bug=none"))


def set_aside(bug: Bug) -> Bug:
    return replace(bug, is_set_aside=True)


PUBLISH = "            self.publish(item)\n"
SYNC = "            os.fsync(self.file)\n"
NO_ZEROES = ("crash_images.without=[ZeroedTails]",)
BUGS = [
    Bug(
        "starter",
        TEMPLATES / "servers/store.ron",
        36,
        repairing_edit=("store.py", {PUBLISH: "", SYNC: SYNC + PUBLISH}),
    ),
    Bug(
        "two_phase_commit",
        SERVERS / "two_phase_commit/transfers.ron",
        24,
        repairing_sets=setting("sync_decision=true"),
    ),
    Bug(
        "order_saga",
        SERVERS / "order_saga/orders.ron",
        18,
        repairing_sets=setting("deduplicate=true"),
    ),
    store_bug("no_sync"),
    store_bug("early_answer"),
    store_bug("blind_retry"),
    store_bug("no_heartbeat"),
    Bug("etcd_early_answer", SERVERS / "etcd/single.ron", 24, needs_old_etcd=True),
    Bug(
        "etcd_stale_read",
        SERVERS / "etcd/cluster.ron",
        18,
        setting("reads=serializable"),
        setting("reads=linearizable"),
    ),
    Bug(
        "redis_everysec", SERVERS / "redis/single.ron", 24, NO_ZEROES, setting("appendfsync=always")
    ),
    set_aside(
        Bug(
            "starter_with_calls",
            TEMPLATES / "servers_calls/saga.ron",
            36,
            repairing_edit=("services.py", {"kind text)": "kind text, unique (id, kind))"}),
        )
    ),
    set_aside(store_bug("early_rename")),
    set_aside(store_bug("false_refusal")),
    set_aside(
        store_bug(
            "local_reads", 'workload=Registers(clients: 2, think: "50ms")', "checks=[Linearizable]"
        )
    ),
    set_aside(
        Bug(
            "redis_zeroes",
            SERVERS / "redis/single.ron",
            30,
            setting("appendfsync=always"),
            NO_ZEROES,
        )
    ),
    set_aside(
        Bug(
            "postgresql_stale_read",
            SERVERS / "postgresql/replica.ron",
            18,
            setting("reads=anywhere"),
            setting("reads=primary"),
        )
    ),
]


def prepare(bug: Bug, is_repaired: bool, scratch: Path) -> Path:
    """Returns the scenario's file, which is in `scratch` if it has to be written or edited."""
    if bug.scenario is None:
        (scratch / "store.ron").write_text(STORE_SCENARIO)
        return scratch / "store.ron"
    if not is_repaired or bug.repairing_edit is None:
        return bug.scenario
    shutil.copytree(bug.scenario.parent, scratch, dirs_exist_ok=True)
    name, replacements = bug.repairing_edit
    text = (scratch / name).read_text()
    for old, new in replacements.items():
        assert old in text, f"{name} has the planted bug"
        text = text.replace(old, new)
    (scratch / name).write_text(text)
    return scratch / bug.scenario.name


def sweep(program: Path, bug: Bug, arguments: argparse.Namespace) -> Result:
    path = os.environ["PATH"]
    if bug.needs_old_etcd and not arguments.repaired:
        path = f"{arguments.old_etcd}:{path}"
    sets = bug.sets + (bug.repairing_sets if arguments.repaired else ())
    with tempfile.TemporaryDirectory() as folder:
        scenario = prepare(bug, arguments.repaired, Path(folder))
        command = [str(program), "sweep", scenario.name, "--chaos", "-j1", "--format=json"]
        command += [f"--start={arguments.start}", f"-n{arguments.seeds or bug.seeds}"]
        command += [f"--out={folder}", *(f"--set={assignment}" for assignment in sets)]
        command += ["--program", "sh node.sh" if bug.scenario else f"'{arguments.store}'"]
        with (Path(folder) / "sweep.json").open("w+") as output:
            environment = os.environ | {"PATH": path}
            process = subprocess.Popen(command, cwd=scenario.parent, env=environment, stdout=output)
            _, _, usage = os.wait4(process.pid, 0)
            output.seek(0)
            (summary,) = json.load(output)
    counts = summary["counts"]
    discarded = counts["properties"].get("(discarded)", {}).get("exercised", 0)
    kinds = summary.get("seed_kinds", {}).items()
    return Result(
        counts["seeds"],
        counts["failing"],
        discarded,
        usage.ru_utime + usage.ru_stime,
        ", ".join(f"{kind} {it['failing']}/{it['seeds']}" for kind, it in kinds),
    )


def print_row(bug: Bug, results: Sequence[Result]) -> None:
    row = f"{bug.name + ('*' if bug.is_set_aside else ''):<23}"
    for result in results:
        row += f"{result.failing:>5}/{result.seeds:<4}{result.discarded:>9}"
        row += f"{result.cpu_seconds:>8.1f}{result.seconds_per_failure():>12.2f}"
    print(f"{row}  {results[0].kinds}", flush=True)


def print_gain(label: str, gains: Sequence[float]) -> None:
    if gains:
        mean, lowest = geometric_mean(gains), min(gains)
        print(f"{label}: {mean:.2f} times the failures per CPU second, and at least {lowest:.2f}")


def parse_arguments() -> argparse.Namespace:
    def absolute(text: str) -> Path:
        return Path(text).resolve()

    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("program", type=absolute)
    parser.add_argument("baseline", type=absolute, nargs="?")
    parser.add_argument("--store", type=absolute, required=True)
    parser.add_argument("--old-etcd", type=absolute, required=True)
    parser.add_argument("--only", nargs="+", choices=[bug.name for bug in BUGS])
    parser.add_argument("--seeds", type=int, help="the same number for each bug")
    parser.add_argument("--start", type=int, default=1)
    parser.add_argument("--repaired", action="store_true")
    return parser.parse_args()


def main() -> None:
    arguments = parse_arguments()
    programs = [arguments.program] + ([arguments.baseline] if arguments.baseline else [])
    bugs = [bug for bug in BUGS if arguments.only is None or bug.name in arguments.only]
    columns = f"{'failing':>10}{'discarded':>9}{'CPU s':>8}{'per failure':>12}"
    print(f"{'bug (* set aside)':<23}{columns * len(programs)}")
    gains: list[tuple[Bug, float]] = []
    alarms = 0
    for bug in bugs:
        with ThreadPoolExecutor() as pool:
            jobs = [pool.submit(sweep, program, bug, arguments) for program in programs]
        results = [job.result() for job in jobs]
        print_row(bug, results)
        alarms += results[0].failing
        for baseline in results[1:]:
            gains.append((bug, baseline.seconds_per_failure() / results[0].seconds_per_failure()))
    if arguments.repaired:
        sys.exit(f"{alarms} seeds of repaired programs have failed" if alarms else None)
    print_gain("all bugs", [gain for _, gain in gains])
    print_gain("those set aside", [gain for bug, gain in gains if bug.is_set_aside])


if __name__ == "__main__":
    main()
