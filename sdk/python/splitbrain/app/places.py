"""Finds the line of the application that has sent a statement."""

from __future__ import annotations

import functools
import os
import sys
from collections.abc import Iterable, Iterator
from types import FrameType
from typing import Any

from .. import sources
from .state import PROCESS

#: These only carry statements, as do the packages that adapters add.
_CARRIERS = {*sys.stdlib_module_names, "splitbrain"}
#: The file of code that the SDK puts into a function of the project.
GENERATED_FILE = "<splitbrain>"


def callers(frame: FrameType | None) -> Iterator[FrameType]:
    """Yields a thread's frames, innermost first."""
    while frame is not None:
        yield frame
        frame = frame.f_back


def awaiters(task: Any) -> Iterable[FrameType]:
    """Returns the frames of a suspended task of asyncio, innermost first."""
    frames: list[FrameType] = []
    awaited = task.get_coro()
    while (frame := getattr(awaited, "cr_frame", None)) is not None:
        frames.append(frame)
        awaited = awaited.cr_await
    return reversed(frames)


def innermost(frames: Iterable[FrameType]) -> str | None:
    """Returns a place such as `shop/views.py:12`. That of an installed package also names the
    project's innermost line: `oscar/apps/basket/models.py:12 from shop/views.py:9`."""
    return innermost_line((frame, frame.f_lineno) for frame in frames)


def innermost_line(lines: Iterable[tuple[FrameType, int]]) -> str | None:
    library = None
    own: dict[str, str] = {}
    for frame, line in lines:
        package = frame.f_globals.get("__name__", "").partition(".")[0]
        path = frame.f_code.co_filename
        if package in _CARRIERS or package in PROCESS.libraries.carriers or path == GENERATED_FILE:
            continue
        place = f"{short_path(path)}:{line}"
        if (library or own) and path in PROCESS.policy.entry_points:
            break
        if not sources.is_project(path):
            library = library or (None if own else place)
        elif not own or "middleware" not in place:  # It surrounds every view.
            own.setdefault(path, place)
            if len(own) == PROCESS.policy.project_files:
                break
    return " from ".join(filter(None, [library, *own.values()])) or None


@functools.cache
def short_path(path: str) -> str:
    """Returns a path from the current folder, or for an installed package from its own."""
    for marker in ("site-packages", "dist-packages"):
        if f"/{marker}/" in path:
            return path.rpartition(f"/{marker}/")[2]
    return os.path.relpath(path) if os.path.isabs(path) else path
