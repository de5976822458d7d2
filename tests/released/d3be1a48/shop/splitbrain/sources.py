"""Tells the project's own source files from the standard library and installed packages."""

from __future__ import annotations

import functools
import glob
import os
import sys

_SDK = os.path.join(os.path.dirname(__file__), "")
_STANDARD_LIBRARY = os.path.join(os.path.dirname(os.__file__), "")

#: The folders of packages that are the project's, even if they are installed.
_own_folders: list[str] = []


def claim(module: str) -> None:
    """Marks the top-level package of an imported module as the project's."""
    package = sys.modules.get(module.partition(".")[0])
    _own_folders.extend(os.path.join(one, "") for one in getattr(package, "__path__", ()))
    is_project.cache_clear()


@functools.cache
def is_project(path: str) -> bool:
    # Generated code has a name in angle brackets, and Cython names sources that are absent.
    if path.startswith(("<", _SDK)) or not path.endswith(".py") or not os.path.exists(path):
        return False
    if path.startswith(tuple(_own_folders)):
        return True
    if path.startswith(_STANDARD_LIBRARY) or "/site-packages/" in path or "/dist-packages/" in path:
        return False
    roots = [os.path.join(os.path.abspath(one), "") for one in sys.path]
    return not any(
        path.removeprefix(root) in _installed_in(root) for root in roots if path.startswith(root)
    )


@functools.cache
def _installed_in(folder: str) -> frozenset[str]:
    """Returns the files that `pip install --target` has put into a folder."""
    files: list[str] = []
    for record in glob.glob(f"{glob.escape(folder)}*.dist-info/RECORD"):
        with open(record, encoding="utf-8") as lines:
            files += (line.partition(",")[0] for line in lines)
    return frozenset(files)
