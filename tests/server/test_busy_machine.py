"""A machine with four busy processes for each processor gets the results of an idle one."""

import contextlib
import os
import subprocess
import sys

from test_applications import program, scenario

SEEDS = os.environ.get("SPLITBRAIN_SEEDS", "40")
SLOW_IMPORT = "import time\nwhile time.process_time() < 4: pass\n"


@contextlib.contextmanager
def busy_processors():
    count = 4 * len(os.sched_getaffinity(0))
    loops = [subprocess.Popen([sys.executable, "-c", "while True: pass"]) for _ in range(count)]
    try:
        yield
    finally:
        for loop in loops:
            loop.kill()
            loop.wait()


def test_a_slow_import_passes(splitbrain):
    written = program(splitbrain, "pass")
    splitbrain.write(written, SLOW_IMPORT + (splitbrain.folder / written).read_text())
    splitbrain.write("s.ron", scenario(rules='"runs": Sometimes(event: "web.work.succeeded")'))
    with busy_processors():
        splitbrain("check", "s.ron", program=written)


def test_an_endless_loop_is_stopped_and_named(splitbrain):
    written = program(splitbrain, "while True: pass")
    with busy_processors():
        output = splitbrain("run", splitbrain.write("s.ron", scenario()), program=written, code=1)
    assert "did not reply within 5s" in output
    assert "in work" in output


def test_a_sweep_of_the_starter_has_the_same_result(splitbrain):
    splitbrain("new", "app", "shop", server=False)
    splitbrain.folder /= "shop"
    idle = splitbrain.sweep("shop.ron", "-n", SEEDS, program="sim.py")
    with busy_processors():
        busy = splitbrain.sweep("shop.ron", "-n", SEEDS, program="sim.py")
    assert idle["failures"]
    assert [busy[name] for name in ("verdict", "counts")] == [idle["verdict"], idle["counts"]]
