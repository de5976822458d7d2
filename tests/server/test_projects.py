"""Unmodified projects, and the starter, run under seeds and faults."""

import os
import pty
import re
import subprocess
import sys
from pathlib import Path

import pytest
from conftest import FIRST_SEED, POSTGRES, ROOT, SPLITBRAIN, violated

PROJECTS = ROOT / "tests/server/applications"
REPAIRS = [
    ("objects.get(", "objects.select_for_update().get("),
    ("    Shipment.o", "        Shipment.o"),
]


def test_oscar_oversells_and_loses_a_count(splitbrain):
    scenario, program = PROJECTS / "oscar.ron", PROJECTS / "oscar_sim.py"
    output = " ".join(splitbrain("run", scenario, program=program).split())
    assert re.search(
        r"SELECT … FROM partner_stockrecord [^\[]*\[oscar/\S+\.py:\d+ from ", output
    ), output
    assert re.search(r"UPDATE partner_stockrecord [^\[]*\[oscar/\S+\.py:\d+ from ", output), output
    assert len(program.read_text().splitlines()) <= 25


def test_a_crash_leaves_a_task_of_django_tasks_running(splitbrain):
    scenario, program = PROJECTS / "tasks.ron", PROJECTS / "tasks_sim.py"
    splitbrain("run", scenario, program=program)
    report = splitbrain.sweep(scenario, "-n", 40, "--chaos=aimed", program=program)
    assert violated(report) == {"rules.none_stays_running"}
    run = f"{scenario}@{report['failures'][0]['smallest_seed']}"
    splitbrain("shrink", run, "--chaos=aimed", "--output", "small.ron", program=program)
    output = splitbrain("run", "small.ron", program=program)
    assert (output.count("crashed"), "requests 1 sent" in output) == (1, True), output


def test_aimed_chaos_finds_the_job_that_pgqueuer_never_reclaims(splitbrain):
    scenario, program = PROJECTS / "pgqueuer.ron", PROJECTS / "pgqueuer_sim.py"
    splitbrain("run", scenario, program=program)
    report = splitbrain.sweep(scenario, "-n", 40, "--chaos=aimed", program=program)
    assert violated(report) == {"rules.none_stays_picked"}
    assert sum(one["seeds"] for one in report["failures"]) >= 8

    # Without that option the job is taken back, so the runs are long enough.
    plain = splitbrain.write(
        "sim.py", program.read_text().replace(", serialized_dispatch=True", "")
    )
    splitbrain("sweep", scenario, "-n", 20, "--chaos=aimed", program=plain)


def test_the_worker_of_procrastinate_listens(splitbrain):
    program = PROJECTS / "procrastinate_sim.py"
    splitbrain("sweep", PROJECTS / "procrastinate.ron", "-n", 10, program=program)


@pytest.fixture
def starter(splitbrain):
    splitbrain("new", "app", "shop", server=False)
    splitbrain.folder /= "shop"
    return splitbrain


def edit(path, *replacements):
    text = path.read_text()
    for old, new in replacements:
        assert old in text
        text = text.replace(old, new)
    path.write_text(text)


def test_the_starter_has_two_bugs(starter):
    report = starter.sweep("shop.ron", "-n", 100, program="sim.py")
    assert violated(report) == {"rules.not_oversold", "rules.every_order_ships"}


def test_the_starter_passes_check_without_its_program(starter):
    assert "checked only with `--program`" in starter("check", "shop.ron", server=False)


def test_the_repaired_starter_holds_and_repeats(starter):
    edit(starter.folder / "shop/views.py", *REPAIRS)
    seeds = os.environ.get("SPLITBRAIN_SEEDS", "60")
    one, other = (
        starter.sweep("shop.ron", "-n", seeds, "--start", FIRST_SEED, "-j", jobs, program="sim.py")
        for jobs in (2, 3)
    )
    assert (one["verdict"], one["failures"]) == ("as_expected", [])
    assert one["counts"]["hashes"] == other["counts"]["hashes"]


def test_get_or_create_and_nested_atomic_raise_no_alarm(starter):
    (starter.folder / "shop/views.py").write_text("""
from django.db import IntegrityError, transaction
from django.http import JsonResponse
from .models import Order, Shipment

@transaction.atomic
def buy(request, item_id):
    order, _ = Order.objects.get_or_create(pk=1, defaults={"item_id": item_id, "customer": 1})
    try:
        with transaction.atomic():
            Shipment.objects.create(order=order)
    except IntegrityError:
        pass
    return JsonResponse({"shipments": Shipment.objects.count()})
""")
    starter("sweep", "shop.ron", "-n", 60, program="sim.py")


def pytest_command(starter, *options):
    starter.write("test_shop.py", f'def test(sweep): sweep("shop.ron", "sim.py", {POSTGRES!r})')
    starter.environment["PATH"] = f"{Path(SPLITBRAIN).parent}:{os.environ['PATH']}"
    return [sys.executable, "-m", "pytest", "-p", "pytest_splitbrain", *options]


def test_the_fixture_shows_a_story(starter):
    command = pytest_command(starter, "--splitbrain-seeds=30")
    done = subprocess.run(
        command, cwd=starter.folder, env=starter.environment, capture_output=True, text=True
    )
    assert (done.returncode, "shop/views.py:" in done.stdout) == (1, True), done.stdout


def test_one_seed_stops_at_a_breakpoint(starter):
    edit(
        starter.folder / "shop/views.py",
        ("        item.stock -= 1", "        breakpoint()\n        item.stock -= 1"),
    )
    command = pytest_command(starter, "--splitbrain-seed=1", "--splitbrain-debug")
    pid, terminal = pty.fork()
    if pid == 0:
        os.chdir(starter.folder)
        os.execve(command[0], command, starter.environment)
    screen = b""
    while b"stock=2" not in screen:
        screen += (text := os.read(terminal, 4096))
        if text.endswith(b"(Pdb) "):
            os.write(terminal, b"p f'stock={item.stock}'\n")
    os.close(terminal)
    os.waitpid(pid, 0)
