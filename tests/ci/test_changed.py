"""`.ci/run --changed` selects the parts that a change needs."""

import subprocess
import tempfile
import unittest
from pathlib import Path
from unittest import mock

import changed
from tables import CheckError, part_names


def parts(*files):
    return set(changed.select(files))


class Selection(unittest.TestCase):
    def test_a_page_of_the_book_needs_no_part_of_the_simulator(self):
        self.assertEqual(parts("book/src/hunting.md"), {"book"})

    def test_the_longest_prefix_decides(self):
        self.assertIn("sql", parts("src/sql/store/locks.rs"))
        self.assertNotIn("server", parts("src/sql/store/locks.rs"))
        self.assertIn("server", parts("src/sql/server/session.rs"))

    def test_any_source_of_the_library_needs_the_check_of_its_api(self):
        self.assertIn("compatibility", parts("src/report/story.rs"))
        self.assertNotIn("compatibility", parts("src/report/page/main.js"))

    def test_several_files_need_the_parts_of_each(self):
        files = ["book/src/hunting.md", "src/protocols/raft/log.rs"]
        self.assertEqual(parts(*files), parts(files[0]) | parts(files[1]))

    def test_a_test_file_selects_the_parts_of_its_module(self):
        self.assertEqual(parts("tests/engine/faults.rs"), {"engine"})
        self.assertEqual(parts("tests/checkers/damage/relay.ron"), {"checkers"})
        self.assertEqual(parts("tests/search/why/repairs.rs"), {"why", "why-shipped"})
        self.assertEqual(parts("tests/browser.rs"), {"pages", "layout"})

    def test_an_unknown_file_needs_every_part_and_is_named(self):
        files = ["new_folder/file.txt"]
        selected = changed.select(files)
        self.assertEqual(list(selected), part_names())
        self.assertIn("covers new_folder/file.txt", changed.describe("HEAD", files, selected))

    def test_every_part_is_either_selected_or_listed_as_left_out(self):
        files = ["src/sql/store/locks.rs"]
        selected = changed.select(files)
        left_out = changed.describe("HEAD", files, selected).partition("Left out:")[2].split()
        self.assertCountEqual([*selected, *left_out], part_names())


class Diff(unittest.TestCase):
    def setUp(self):
        folder = tempfile.TemporaryDirectory()
        self.addCleanup(folder.cleanup)
        self.root = Path(folder.name)
        patch = mock.patch.object(changed, "ROOT", self.root)
        patch.start()
        self.addCleanup(patch.stop)
        self.git("init", "--initial-branch=main")
        self.commit("first")
        self.commit("second")

    def git(self, *arguments):
        identity = ["-c", "user.name=Test", "-c", "user.email=test@example.com"]
        command = ["git", *identity, "-c", "commit.gpgsign=false", *arguments]
        subprocess.run(command, cwd=self.root, check=True, capture_output=True)

    def commit(self, name):
        (self.root / name).write_text(name)
        self.git("add", name)
        self.git("commit", "-m", name)

    def default_files(self):
        return changed.changed_files(changed.default_base())

    def test_a_clean_tree_stands_for_its_last_commit(self):
        self.assertEqual(self.default_files(), ["second"])

    def test_edited_new_and_moved_files_count(self):
        (self.root / "second").write_text("edited")
        (self.root / "new é").write_text("")
        self.git("mv", "first", "moved")
        self.assertEqual(self.default_files(), ["first", "moved", "new é", "second"])

    def test_a_stray_file_does_not_hide_the_last_commit(self):
        (self.root / "stray").write_text("")
        self.assertEqual(self.default_files(), ["second", "stray"])

    def test_commits_that_the_remote_main_lacks_count(self):
        self.git("update-ref", "refs/remotes/origin/main", "HEAD")
        self.commit("third")
        self.commit("fourth")
        self.assertEqual(self.default_files(), ["fourth", "third"])

    def test_a_branch_is_compared_with_main(self):
        self.git("checkout", "-b", "work")
        self.commit("third")
        self.commit("fourth")
        self.assertEqual(self.default_files(), ["fourth", "third"])

    def test_a_range_ignores_the_working_tree(self):
        (self.root / "new").write_text("")
        self.assertEqual(changed.changed_files("HEAD~1..HEAD"), ["second"])

    def test_an_unknown_base_is_an_error(self):
        for base in ["nothing", "--cached", "first"]:
            with self.assertRaisesRegex(CheckError, "git does not know"):
                changed.changed_files(base)
