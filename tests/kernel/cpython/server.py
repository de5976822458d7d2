"""Runs some of CPython's tests as the server of `host.ron`, each in a process of its own.

    server.py RESULTS NAME [OMITTED...]

NAME is a module or a test, and each OMITTED a pattern of tests. Each line of RESULTS has a test and
its `Outcome`, and the last is `END`. RESULTS.log has the output of the tests.
"""

import os
import signal
import sys
import unittest
from collections.abc import Iterator
from enum import IntEnum
from fnmatch import fnmatchcase
from pathlib import Path

# In simulated time. CPython's own timeouts end before it.
HANG_SECONDS = 400


class Outcome(IntEnum):
    """The exit code of a test's process. It differs from those that Python itself uses."""

    PASSES = 70
    SKIPPED = 71
    FAILS = 72
    HANGS = 73


def flatten(suite: unittest.TestSuite) -> Iterator[unittest.TestCase]:
    for entry in suite:
        if isinstance(entry, unittest.TestSuite):
            yield from flatten(entry)
        else:
            yield entry


def run_here(test: unittest.TestCase) -> Outcome:
    result = unittest.TestResult()
    unittest.TestSuite([test]).run(result)
    for _, traceback in result.errors + result.failures:
        print(test.id(), traceback, file=sys.stderr, flush=True)
    if not result.wasSuccessful():
        return Outcome.FAILS
    return Outcome.SKIPPED if result.skipped else Outcome.PASSES


def run_in_child(test: unittest.TestCase) -> Outcome:
    child = os.fork()
    if child == 0:
        os.setpgid(0, 0)
        signal.pthread_sigmask(signal.SIG_UNBLOCK, [signal.SIGCHLD])
        os._exit(run_here(test))
    has_ended = signal.sigtimedwait([signal.SIGCHLD], HANG_SECONDS) is not None
    os.killpg(child, signal.SIGKILL)
    code = os.waitstatus_to_exitcode(os.waitpid(child, 0)[1])
    if not has_ended:
        signal.sigwait([signal.SIGCHLD])
        return Outcome.HANGS
    return Outcome(code) if code in list(Outcome) else Outcome.FAILS


def run_all(path: str, name: str, omitted: list[str]) -> None:
    os.dup2(os.open(os.devnull, os.O_RDONLY), 0)
    log = os.open(f"{path}.log", os.O_WRONLY | os.O_CREAT | os.O_TRUNC | os.O_APPEND)
    os.dup2(log, 1)
    os.dup2(log, 2)
    signal.pthread_sigmask(signal.SIG_BLOCK, [signal.SIGCHLD])
    os.chdir(os.environ["SPLITBRAIN_DATA"])

    with Path(path).open("w", buffering=1) as results:
        for test in flatten(unittest.defaultTestLoader.loadTestsFromName(f"test.{name}")):
            test_name = test.id().removeprefix("test.")
            if not any(fnmatchcase(test_name, pattern) for pattern in omitted):
                print(test_name, run_in_child(test).name, file=results)
        print("END", file=results)


def drive() -> None:
    """Answers the requests of the final check by itself."""
    latest = "-"
    for line in sys.stdin:
        _, verb, *words = line.split()
        latest = words[-1] if verb == "set" else latest
        print("ok", latest if verb == "get" else "", flush=True)


def main() -> None:
    # The tests resolve names and listen on all addresses, which only the simulation may see.
    if os.uname().nodename != os.environ.get("SPLITBRAIN_NAME"):
        sys.exit("error: this program runs only under splitbrain")
    if os.environ["SPLITBRAIN_ROLE"] == "driver":
        drive()
    else:
        run_all(sys.argv[1], sys.argv[2], sys.argv[3:])
        signal.pause()


if __name__ == "__main__":
    main()
