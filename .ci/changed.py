"""Selects the parts that a change needs, from its files and the table `changes`."""

import subprocess
import textwrap
from collections.abc import Sequence
from pathlib import PurePosixPath

from rust_tests import all_programs
from tables import (
    NO_PART,
    ROOT,
    CheckError,
    longest_prefix,
    part_names,
    parts_by_path_prefix,
    parts_by_test_prefix,
    refuse,
)


def git(*arguments: str) -> str | None:
    """Returns the output of a git command, or None if it fails."""
    done = subprocess.run(["git", *arguments], cwd=ROOT, capture_output=True, text=True)
    return done.stdout if done.returncode == 0 else None


def changed_files(base: str) -> list[str]:
    """Returns the files that differ between `base` and the working tree, or within `OLD..NEW`."""
    # Without `--no-renames`, a moved file would select only the parts of its new place.
    names = git("diff", "--name-only", "--no-renames", "-z", "--end-of-options", base, "--")
    if names is None:
        raise CheckError(f"git does not know {base!r}; name a commit, such as HEAD~3, or OLD..NEW")
    if ".." not in base:
        names += git("ls-files", "--others", "--exclude-standard", "-z") or ""
    return sorted(filter(None, names.split("\0")))


def default_base() -> str:
    """Returns where the branch left `main`. On `main` itself, see `.ci/run --help`."""
    head = git("rev-parse", "HEAD")
    for main in ["origin/main", "main"]:
        fork = git("merge-base", "HEAD", main)
        if fork and fork != head:
            return fork[:8]
    has_edits = git("status", "--porcelain", "--untracked-files=no")
    return "HEAD" if has_edits else "HEAD~1"


def parts_of_test_file(path: str) -> set[str] | None:
    """Returns the parts with tests that use a file of a test program, or None for another file."""
    folder, *names = PurePosixPath(path).with_suffix("").parts
    if folder != "tests" or not names or names[0] not in all_programs():
        return None
    program, *modules = names
    if not path.endswith(".rs"):
        # A data file lies in the folder of the module that reads it.
        modules = modules[:-1]
    if modules == ["main"]:
        # It only declares modules. A new module selects its own part.
        return set()

    # The modules below one top-level module share their helpers.
    module = f"{program}/{modules[0]}::" if modules else f"{program}/"
    parts = parts_by_test_prefix()
    prefixes = {prefix for prefix in parts if prefix.startswith(module)}
    prefixes.add(longest_prefix(module, parts) or module)
    return {parts[prefix] for prefix in prefixes if prefix in parts} - {NO_PART}


def parts_of_file(path: str) -> set[str] | None:
    """Returns the parts that a change of the file needs, or None if no rule covers it."""
    table = parts_by_path_prefix()
    prefix = longest_prefix(path, table)
    own = parts_of_test_file(path)
    if prefix is None:
        return own
    needed = set(table[prefix]) | (own or set())
    # A private type can change the public API too, through the traits that it implements.
    if path.startswith("src/") and path.endswith(".rs"):
        needed.add("compatibility")
    return needed


def select(files: Sequence[str]) -> dict[str, list[str]]:
    """Returns each needed part with the files that need it, in the order of `.ci/parts`."""
    causes: dict[str, list[str]] = {part: [] for part in part_names()}
    for path in files:
        parts = parts_of_file(path)
        # An unknown file may affect anything.
        for part in causes if parts is None else parts:
            causes[part].append(path)
    return {part: paths for part, paths in causes.items() if paths}


def describe(base: str, files: Sequence[str], selected: dict[str, list[str]]) -> str:
    lines = [f"Changed files ({base}): {len(files)}"]
    for part, paths in selected.items():
        others = f" and {len(paths) - 1} more" if len(paths) > 1 else ""
        lines.append(f"  {part:15} for {paths[0]}{others}")
    if not selected:
        lines.append("  No part is needed.")
    for path in files:
        if parts_of_file(path) is None:
            lines.append(f"No row of .ci/changes covers {path}, so every part is needed.")
    left_out = " ".join(part for part in part_names() if part not in selected) or "nothing"
    lines += textwrap.wrap(
        f"Left out: {left_out}", width=100, subsequent_indent="  ", break_on_hyphens=False
    )
    return "\n".join(lines)


def check_table() -> None:
    """Checks that every file has a rule, every rule a file, and every part a rule."""
    files = (git("ls-files") or "").splitlines()
    table = parts_by_path_prefix()
    needed = {path: parts_of_file(path) for path in files}
    uncovered = [path for path, parts in needed.items() if parts is None]
    refuse(uncovered, "no row of .ci/changes covers these files; add their folders")
    unused = set(table) - {longest_prefix(path, table) for path in files}
    refuse(unused, "these prefixes in .ci/changes cover no file; correct or remove them")
    selectable = {part for parts in needed.values() for part in parts or ()}
    refuse(set(part_names()) - selectable, "no change selects these parts; add them to .ci/changes")
