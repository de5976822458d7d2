"""Finds the project's files that are read or written without Python, as by an XML parser in C.

It uses inotify, which also reports what other processes do. That can only make the cache miss.
"""

from __future__ import annotations

import contextlib
import ctypes
import os
import re
import struct
from collections.abc import Iterable, Iterator

_ACCESS, _CLOSE_WRITE, _CLOSE_NOWRITE, _OVERFLOW, _IS_FOLDER = 0x1, 0x8, 0x10, 0x4000, 0x40000000
#: The watch, the mask, a cookie and the length of the name that follows.
_EVENT = struct.Struct("iIII")
FOLDERS_MAX = 5_000
#: The names of the folders of tools, and the files that mark others.
_TOOL_FOLDER = re.compile(r"\..*|__pycache__|node_modules|site-packages|splitbrain-\w{8}")
_TOOL_FILES = {"pyvenv.cfg", "CACHEDIR.TAG"}

_libc = ctypes.CDLL(None, use_errno=True)


def _folders(root: str) -> Iterator[str]:
    for folder, subfolders, names in os.walk(root):
        if folder != root and _TOOL_FILES.intersection(names):
            subfolders.clear()
            continue
        subfolders[:] = [one for one in subfolders if not _TOOL_FOLDER.fullmatch(one)]
        yield folder


class Watcher:
    def __init__(self, roots: Iterable[str]) -> None:
        self.read: set[str] = set()
        self.written: set[str] = set()
        #: The reason that these sets may be incomplete.
        self.gap: str | None = None
        self._folders: dict[int, str] = {}
        self._descriptor: int = _libc.inotify_init1(os.O_NONBLOCK | os.O_CLOEXEC)
        for root in roots:
            self.gap = self.gap or self._watch(root)

    def _watch(self, root: str) -> str | None:
        mask = _ACCESS | _CLOSE_WRITE | _CLOSE_NOWRITE
        for folder in _folders(root):
            if len(self._folders) == FOLDERS_MAX:
                return f"{root} has more than {FOLDERS_MAX} folders"
            watch = _libc.inotify_add_watch(self._descriptor, os.fsencode(folder), mask)
            if watch < 0:
                return f"inotify cannot watch {folder}"
            self._folders[watch] = folder
        return None

    def finish(self) -> None:
        if self._descriptor < 0:
            return
        with contextlib.suppress(BlockingIOError):
            while True:
                self._take(os.read(self._descriptor, 1 << 16))
        os.close(self._descriptor)

    def _take(self, events: bytes) -> None:
        end = 0
        while end < len(events):
            watch, mask, _, length = _EVENT.unpack_from(events, end)
            end += _EVENT.size + length
            name = os.fsdecode(events[end - length : end].rstrip(b"\0"))
            if mask & _OVERFLOW:
                self.gap = "inotify has lost events"
            elif name and not mask & _IS_FOLDER:
                paths = self.written if mask & _CLOSE_WRITE else self.read
                paths.add(os.path.join(self._folders[watch], name))
