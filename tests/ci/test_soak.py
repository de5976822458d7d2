"""The soak draws new seeds, shares its time by weight, and keeps each failure."""

import tempfile
import unittest
from pathlib import Path
from unittest import mock

import soak
from catalog import CheckError
from jobs import Job, Outcome

TESTS = [f"patterns/swarm::test_{number}" for number in range(8)]


class Soak(unittest.TestCase):
    def setUp(self) -> None:
        folder = tempfile.TemporaryDirectory()
        self.addCleanup(folder.cleanup)
        self.table = Path(folder.name) / "table"
        self.failures = Path(folder.name) / "failures"
        self.failures.write_text("# A comment.\n")
        self.now = 0.0
        clock = mock.Mock(monotonic=lambda: self.now)
        patch = mock.patch.multiple(soak, TABLE=self.table, FAILURES=self.failures, time=clock)
        patch.start()
        self.addCleanup(patch.stop)

    def run_soak(self, groups: dict[str, soak.Group], key: str = "key") -> list[Job]:
        """Soaks for 1,000 s. A test takes 50 s if it is named `slow`, and fails if it is `bad`."""
        state = soak.Soak(groups, key, self.now + 1000)
        jobs = []
        while job := state.take([]):
            seconds = 50 if job.test == "slow" else 10
            self.now += seconds
            state.record(Outcome(job, job.test != "bad", seconds, seconds))
            jobs.append(job)
        return jobs

    def test_a_commit_and_date_repeat_their_seeds_and_share_none_with_others(self) -> None:
        first, again, other = (self.run_soak({"all": soak.Group(1, TESTS)}, key) for key in "aab")
        self.assertEqual(first, again)
        self.assertEqual(len({job.first_seed for job in first + other}), 200)
        self.assertCountEqual([job.test for job in first[: len(TESTS)]], TESTS)
        self.assertNotEqual([job.test for job in first], [job.test for job in other])

    def test_groups_get_time_by_their_weights_however_long_their_tests_take(self) -> None:
        jobs = self.run_soak({"a": soak.Group(3, ["quick"]), "b": soak.Group(1, ["slow"])})
        tests = [job.test for job in jobs]
        self.assertEqual((tests.count("quick"), tests.count("slow")), (75, 5))

    def test_a_failed_test_is_saved_once_and_not_tried_again(self) -> None:
        for _ in range(2):
            jobs = self.run_soak({"all": soak.Group(1, ["good", "bad"])})
            [failure] = [job for job in jobs if job.test == "bad"]
            self.assertEqual(soak.regressions(["good", "bad"]), [failure])

    def test_a_stale_name_is_an_error(self) -> None:
        for name in ["patterns/swarm::renamed", "server/test_reuse.py::test_renamed[dump]"]:
            self.failures.write_text(f"{name} 1\n")
            self.assertRaisesRegex(CheckError, "renamed", soak.regressions, TESTS)
            self.table.write_text(f"group 1 {TESTS[0]}\n    {name}\n")
            self.assertRaisesRegex(CheckError, "renamed", soak.groups, TESTS)
