"""`long` and `release` divide the tests, report each failure, and stop what they start.

The tests of the commands are small shell commands here.
"""

import contextlib
import io
import os
import tempfile
import time
import unittest
from pathlib import Path
from typing import Any
from unittest import mock

import catalog
import jobs
import main
import soak
import times
from catalog import CheckError
from jobs import Job


class Commands(unittest.TestCase):
    def setUp(self) -> None:
        folder = tempfile.TemporaryDirectory()
        self.addCleanup(folder.cleanup)
        self.folder = Path(folder.name)
        self.commands = {"lib/a::one": "true", "lib/b::one": "true", "lib/b::two": "true"}
        self.use_table(catalog, "RELEASE_TABLE", "lib/b::")
        self.use_table(soak, "TABLE", "group 1 lib/a::")
        self.use_table(soak, "FAILURES", "lib/b::two 7")
        self.patch(main, "TARGET", self.folder)
        self.patch(main, "digest_of_checkout", lambda: "files")
        self.patch(main, "NEW_SEEDS_MINUTES_MIN", 0.005)
        self.patch(catalog, "scripts", lambda _: [])
        self.patch(catalog, "tests", lambda _: list(self.commands))
        self.patch(Job, "command", lambda job, _=None: ["sh", "-c", self.commands[job.test]])

    def patch(self, owner: object, name: str, value: object) -> None:
        patch = mock.patch.object(owner, name, value)
        patch.start()
        self.addCleanup(patch.stop)

    def use_table(self, module: object, name: str, text: str) -> None:
        (self.folder / name).write_text(f"{text}\n")
        self.patch(module, name, self.folder / name)

    def call(self, command: Any, *filters: str, passes: bool = True) -> set[str]:
        """Returns the jobs that have run and passed."""
        with contextlib.redirect_stdout(io.StringIO()) as output:
            self.assertEqual(command(filters, {}), passes)
        self.printed = output.getvalue()
        return {line.split(" s  ")[1] for line in self.printed.split("\n") if line[:3] == "ok "}

    def test_long_runs_its_tests_the_regressions_and_new_seeds(self) -> None:
        self.patch(main, "long_minutes", lambda _: 0)
        ran = self.call(main.long)
        new_seeds = ran - {"lib/a::one", "lib/b::two from seed 7"}
        self.assertEqual(len(new_seeds), len(ran) - 2)
        self.assertEqual({job.split()[0] for job in new_seeds}, {"lib/a::one"})

    def test_a_filter_selects_by_name_and_must_match(self) -> None:
        self.assertEqual(self.call(main.long, "one"), {"lib/a::one"})
        self.assertEqual(self.call(main.long, "regressions/"), {"lib/b::two from seed 7"})
        self.assertNotIn("lib/a::one", self.call(main.long, "seeds/"))
        self.assertEqual(self.call(main.release, "lib/*::one"), {"lib/b::one"})
        self.assertRaisesRegex(CheckError, "lib/a::", self.call, main.release, "two", "lib/a::")

    def test_times_outlast_a_run_of_other_tests_and_order_the_next(self) -> None:
        file = main.times_file()
        file.write_text("9.0 lib/b::two\n5.0 lib/a::one\n")

        self.call(main.long, "one")

        self.assertEqual(list(times.read(file)), ["lib/b::two", "lib/a::one"])
        self.assertLess(times.read(file)["lib/a::one"], 5)
        ordered = times.longest_first(file, [Job("lib/b::one"), Job("lib/b::two")])
        self.assertEqual(ordered, [Job("lib/b::two"), Job("lib/b::one")])

    def test_release_repeats_only_what_has_not_passed_on_the_same_files(self) -> None:
        self.commands["lib/b::two"] = "echo $((6 * 7)); false"
        self.assertEqual(self.call(main.release, passes=False), {"lib/b::one"})
        self.assertIn("42\n\nFAILED sh -c 'echo $((6 * 7)); false'", self.printed)

        self.commands["lib/b::two"] = "true"
        self.assertEqual(self.call(main.release), {"lib/b::two"})
        self.assertIn("2 passed, 0 failed", self.printed)

        self.patch(main, "digest_of_checkout", lambda: "edited")
        self.assertEqual(self.call(main.release), {"lib/b::one", "lib/b::two"})

    def test_release_says_that_it_has_skipped_a_test_that_needs_root(self) -> None:
        self.patch(main, "NEEDS_ROOT", "lib/b::two")
        self.patch(os, "geteuid", lambda: 1000)
        self.assertEqual(self.call(main.release), {"lib/b::one"})
        self.assertIn("SKIPPED lib/b::two: it needs root", self.printed)

        self.patch(os, "geteuid", lambda: 0)
        self.assertEqual(self.call(main.release), {"lib/b::two"})

    def test_a_pass_of_a_build_from_other_files_is_not_kept(self) -> None:
        for _ in range(2):
            ran = self.call(lambda filters, programs: main.release(filters, programs, "older"))
            self.assertEqual(ran, {"lib/b::one", "lib/b::two"})

    def test_a_filter_can_name_any_seed_of_a_test(self) -> None:
        self.assertEqual(self.call(main.long, "lib/a::one@5"), {"lib/a::one from seed 5"})

    def test_a_stale_row_of_release_is_an_error(self) -> None:
        self.use_table(catalog, "RELEASE_TABLE", "lib/b:: lib/renamed::")
        self.assertRaisesRegex(CheckError, "lib/renamed::", main.check_tables, {})

    def test_the_most_expensive_test_is_that_whose_children_compute(self) -> None:
        self.commands["lib/b::one"] = "sleep 0.5"
        self.commands["lib/b::two"] = "python3 -c 'sum(range(10**7))'; true"
        self.call(main.release)
        self.assertRegex(self.printed, r"in all:\n.* lib/b::two\n.* lib/b::one\n")

    def test_a_test_that_does_not_end_fails_and_is_stopped_with_its_children(self) -> None:
        self.patch(main, "SECONDS_MAX", {"long": 0.1})
        self.commands["lib/a::one"] = f"(sleep 0.5; touch {self.folder}/survivor) & wait"
        self.call(main.long, "one", passes=False)
        time.sleep(0.7)
        self.assertFalse((self.folder / "survivor").exists())


class Jobs(unittest.TestCase):
    def test_a_job_waits_while_another_uses_its_files_or_all_cores(self) -> None:
        take = jobs.in_order([Job("lib/a", 2), Job("script/a"), Job("browser/b"), Job("lib/b")])
        self.assertIsNone(take([Job("script/b")]))
        self.assertEqual(take([Job("lib/a", 1), Job("browser/a")]), Job("lib/b"))
        self.assertEqual(take([]), Job("lib/a", 2))

    def test_the_printed_command_repeats_the_seeds(self) -> None:
        self.assertEqual(
            " ".join(Job("patterns/raft::a", 7).command()),
            "env SPLITBRAIN_AMOUNT=full SPLITBRAIN_FIRST_SEED=7 cargo test --locked "
            "--profile optimized --test=patterns -- --include-ignored --exact raft::a",
        )
