"""The commands that `.ci/run` calls to select and run tests."""

import math
import os
import subprocess
import sys
from collections.abc import Sequence

import changed
import rust_tests
import soak
from tables import ROOT, CheckError, part_names, parts_by_test_prefix, refuse


def run_tests(profile: str, tests: Sequence[str]) -> bool:
    """Runs all of these tests even if one fails, and returns whether they passed."""
    results = [subprocess.run(one, cwd=ROOT) for one in rust_tests.commands(profile, tests)]
    return not any(result.returncode for result in results)


def build(parts: Sequence[str]) -> bool:
    rust_tests.build(rust_tests.programs_of_parts(parts))
    return True


def run_part(part: str) -> bool:
    os.environ["SPLITBRAIN_AMOUNT"] = "full"
    return run_tests(rust_tests.OPTIMIZED, rust_tests.tests_of_part(part))


def run_prefix(prefix: str) -> bool:
    """Runs the tests whose names start with `prefix`, whichever part they are in."""
    program = rust_tests.program_of(prefix)
    listed = rust_tests.list_tests(rust_tests.OPTIMIZED, program)
    tests = [test for test in listed if test.startswith(prefix)]
    if not tests:
        raise CheckError(f"no test starts with {prefix}; correct it in .ci/run")
    return run_tests(rust_tests.OPTIMIZED, tests)


def run_interpreted() -> bool:
    """Runs the quick tests that `cargo test` skips only because they need an interpreter."""
    tests = rust_tests.ignored_because("dev", "command", "needs")
    if not tests:
        raise CheckError('no test of `command` is ignored with a reason that starts with "needs"')
    return run_tests("dev", tests)


def check_tables() -> bool:
    """Checks the tables against the files and the tests, which every profile has in common."""
    programs = rust_tests.all_programs()
    tests = [test for program in programs for test in rust_tests.list_tests("dev", program)]
    parts = parts_by_test_prefix()
    used = {rust_tests.prefix_of(test, list(parts)) for test in tests}
    refuse(set(parts) - used, "these prefixes in .ci/parts select no test; correct or remove them")
    changed.check_table()
    soaked = sum(map(len, soak.groups(tests).values()))
    soak.check_failures(tests)
    print(f"Each of the {len(tests)} tests has its row in .ci/parts, and the soak has {soaked}.")
    return True


def print_plan(base: str) -> bool:
    files = changed.changed_files(base)
    print(changed.describe(base, files, changed.select(files)))
    return True


def print_selection(base: str) -> bool:
    if ".." in base:
        raise CheckError(
            "--changed tests the working tree, so name one commit; --plan takes a range"
        )
    print(" ".join(changed.select(changed.changed_files(base))))
    return True


def minutes(text: str) -> float:
    try:
        value = float(text)
    except ValueError:
        value = math.nan
    if not 0 < value < math.inf:
        raise CheckError(f"MINUTES is {text!r}; give a positive number, as in `--soak 5`")
    return value


def dispatch(command: str, arguments: Sequence[str]) -> bool:
    match command, arguments:
        case "names", []:
            print("\n".join(part_names()))
            return True
        case "build", parts:
            return build(parts)
        case "part", [part]:
            return run_part(part)
        case "prefix", [prefix]:
            return run_prefix(prefix)
        case "interpreted", []:
            return run_interpreted()
        case "check", []:
            return check_tables()
        case "select", [] | [_]:
            return print_selection(arguments[0] if arguments else changed.default_base())
        case "plan", [] | [_]:
            return print_plan(arguments[0] if arguments else changed.default_base())
        case "minutes", [text]:
            return minutes(text) > 0
        case "soak", [text]:
            return soak.soak(minutes(text))
        case "replay", []:
            return soak.replay()
    raise CheckError("wrong arguments; `.ci/run --help` lists them")


def main() -> int:
    try:
        return 0 if dispatch(sys.argv[1], sys.argv[2:]) else 1
    except CheckError as error:
        print(f"error: {error}", file=sys.stderr)
        return 2
    except subprocess.CalledProcessError as error:
        # The command has printed its own errors.
        return error.returncode
    except KeyboardInterrupt:
        return 130


if __name__ == "__main__":
    sys.exit(main())
