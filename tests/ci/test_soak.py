"""`.ci/run --soak` draws new seeds, shares its time, and keeps each failure."""

import contextlib
import io
import itertools
import tempfile
import unittest
from pathlib import Path
from unittest import mock

import soak
from tables import CheckError

TESTS = [f"patterns/swarm::test_{number}" for number in range(8)]


def first_jobs(commit):
    return list(itertools.islice(soak.jobs(commit, TESTS), 3 * len(TESTS)))


class Seeds(unittest.TestCase):
    def test_a_commit_repeats_its_jobs(self):
        self.assertEqual(first_jobs("a"), first_jobs("a"))

    def test_no_seed_repeats_between_laps_or_commits(self):
        seeds = [job.seed for job in first_jobs("a") + first_jobs("b")]
        self.assertEqual(len(set(seeds)), len(seeds))
        self.assertTrue(all(soak.SEED_MIN <= seed <= soak.SEED_MAX for seed in seeds))

    def test_a_lap_has_every_test_and_commits_start_elsewhere(self):
        laps = [[job.test for job in first_jobs(commit)[: len(TESTS)]] for commit in "ab"]
        self.assertCountEqual(laps[0], TESTS)
        self.assertNotEqual(laps[0], laps[1])


class Rotation(unittest.TestCase):
    def run_soak(self, seconds_by_test, failing=()):
        """Soaks for 1,000 s of a fake clock, with each test in a group of its own."""
        now = 0

        def run_job(job):
            nonlocal now
            now += seconds_by_test[job.test]
            return "the test's output" if job.test in failing else None

        printed = io.StringIO()
        with (
            tempfile.TemporaryDirectory() as folder,
            mock.patch.object(soak, "FAILURES", Path(folder) / "failures"),
            mock.patch.object(soak, "run_job", run_job),
            mock.patch.object(soak, "time", mock.Mock(monotonic=lambda: now)),
            contextlib.redirect_stdout(printed),
        ):
            soak.FAILURES.write_text("# A comment.\n")
            state = soak.Soak("commit", {test: [test] for test in seconds_by_test}, 1000)
            state.run(workers=1)
            return state, printed.getvalue(), soak.saved_failures()

    def test_groups_get_the_same_time_however_long_their_tests_take(self):
        state, _, saved = self.run_soak({"lib/short": 1, "lib/long": 50})
        self.assertEqual(state.seconds, {"lib/short": 500, "lib/long": 500})
        self.assertEqual(saved, [])

    def test_a_failure_prints_its_command_and_is_saved_once(self):
        state, printed, saved = self.run_soak({"lib/good": 10, "lib/bad": 10}, ["lib/bad"])
        [failure] = saved
        self.assertEqual(failure.test, "lib/bad")
        self.assertIn(f"the test's output\nFAILED {failure.command()}", printed)
        self.assertIn(f"SPLITBRAIN_FIRST_SEED={failure.seed} cargo test", failure.command())
        self.assertTrue(state.summary().endswith("99 passed, 1 failed"))


class Jobs(unittest.TestCase):
    def run_command(self, command):
        return soak.run_job(mock.Mock(command=lambda: command))

    def test_the_exit_code_decides(self):
        self.assertIsNone(self.run_command("echo fine"))
        for line in ["error: test failed, to rerun pass `--lib`", "1 failed in 2.31s"]:
            self.assertEqual(self.run_command(f"echo '{line}' >&2; exit 1"), f"{line}\n")

    def test_a_failed_build_is_an_error_and_no_failure_of_a_seed(self):
        with self.assertRaisesRegex(CheckError, "outside its test(.|\n)*could not compile"):
            self.run_command("echo 'error: could not compile'; exit 101")

    def test_a_job_that_does_not_end_is_stopped_with_its_children(self):
        with mock.patch.object(soak, "SECONDS_MAX", 0.1):
            self.assertIn("did not end", self.run_command("sleep 1000 & sleep 1000"))
