#!/usr/bin/env python3
"""Measures the CPU time of searches with `race` that pass, including that of every process.

Run it with an interpreter that has requirements.txt. With `--baseline`, two programs take turns.
Each search follows a short one that fills the cache.

Half of the smallest test's time goes to imports, and less than a tenth to starting and copying
servers. Tests share no running server: each has its own fixtures, and each thread runs a copy of
the stopped cluster that holds them.
"""

from __future__ import annotations

import argparse
import shutil
import sys
import tempfile
from dataclasses import dataclass
from pathlib import Path

from benchmark import ROOT, Build, adopt_orphans, time_command

PYTEST = [sys.executable, "-m", "pytest", "-q", "-p", "no:cacheprovider", "-p", "pytest_splitbrain"]
SMALL_TESTS = """
import pytest
from django.db.models import F
from shop.models import Item

@pytest.mark.parametrize("amount", range(1, 11))
def test_restocking(race, db, amount):
    item = Item.objects.create(stock=2)
    race(lambda: Item.objects.filter(pk=item.pk).update(stock=F("stock") + amount))
"""
OSCAR_TEST = """
from cases import IsolationLevel, checkout, connection, other_checkout, shop

def test_checkouts(race, shop):
    connection.close()
    connection.settings_dict["OPTIONS"] = {"isolation_level": IsolationLevel.SERIALIZABLE}
    # Oscar catches some aborts, and shows its form again.
    answers = ["actor.checkout=200", "actor.other_checkout=200"]
    race(checkout, other_checkout, allow=["40001", *answers])
"""


@dataclass
class Search:
    folder: Path
    command: list[str]
    #: The arguments that make it short.
    warm_up: list[str]


def repaired_starter(folder: Path) -> Path:
    shutil.copytree(ROOT / "sdk/python/templates/app", folder)
    views = folder / "shop/views.py"
    text = views.read_text().replace("objects.get(", "objects.select_for_update().get(")
    views.write_text(text.replace("    Shipment.o", "        Shipment.o"))
    (folder / "small.py").write_text(SMALL_TESTS)
    return folder


def oscar_shop(folder: Path) -> Path:
    for name in ("racing/oscar_shop", "applications"):
        shutil.copytree(ROOT / "tests/server" / name, folder / name)
    (folder / "racing/oscar_shop/checkouts.py").write_text(OSCAR_TEST)
    return folder / "racing/oscar_shop"


def searches(folder: Path) -> dict[str, Search]:
    starter, oscar = repaired_starter(folder / "starter"), oscar_shop(folder / "oscar")
    brief = ["--splitbrain-budget=1", "-x"]
    model = ["splitbrain", "race", "scenarios/system/lost_deposit_repaired.ron"]
    return {
        "starter": Search(starter, PYTEST, brief),
        "lost_deposit": Search(ROOT, model, ["--budget=1"]),
        "ten_tests": Search(starter, [*PYTEST, "small.py"], brief),
        "oscar": Search(oscar, [*PYTEST, "checkouts.py", "-k", "in_stock"], brief),
    }


def cpu_seconds(build: Build, search: Search, cache: str) -> float:
    time_command(build, search.folder, [*search.command, *search.warm_up], cache, codes=(1, 3))
    return time_command(build, search.folder, search.command, cache, codes=(0,)).cpu


def main() -> None:
    def absolute(path: str) -> Path:
        return Path(path).absolute()

    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("program", type=absolute)
    parser.add_argument("names", nargs="*", help="the searches to run, instead of all")
    parser.add_argument("--baseline", nargs=2, type=absolute, metavar=("PROGRAM", "SOURCE"))
    arguments = parser.parse_args()

    adopt_orphans()
    with tempfile.TemporaryDirectory() as folder:
        for name, search in searches(Path(folder)).items():
            if arguments.names and name not in arguments.names:
                continue
            ours = cpu_seconds(Build(arguments.program, ROOT), search, f"{folder}/cache")
            line = f"{name}: {ours:.2f} CPU seconds"
            if arguments.baseline:
                theirs = cpu_seconds(Build(*arguments.baseline), search, f"{folder}/other-cache")
                line += f", {ours / theirs:.2f} times {theirs:.2f}"
            print(line, flush=True)


if __name__ == "__main__":
    main()
