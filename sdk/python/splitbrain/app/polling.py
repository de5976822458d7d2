"""Lets virtual time pass for a thread that waits by polling.

A poll is a read of the clock, or a test of a lock, queue or descriptor that fails without waiting.
Code takes no virtual time, so a loop around a poll would never end. But ordinary code also reads
the clock often, and time must stand still for it. So a loop yields early only if its local
variables have stopped changing. Only counts decide, so every run yields at the same points.
"""

from __future__ import annotations

import datetime
import dis
import functools
import sys
from collections import deque
from types import CodeType, FrameType
from typing import Any

from . import places
from .scheduler import SCHEDULER, deadline_after
from .state import REAL

#: The polls without a wait after which a loop yields if it makes no progress, and if it does.
IDLE_POLLS_MAX, POLLS_MAX = 8192, 1 << 20
#: The polls between two looks at the stack.
POLLS_PER_SAMPLE = 128
#: The polls that a system call counts for, because it takes that much longer.
SYSTEM_CALL = 32
#: The first and the longest pause, in seconds. Each is an eighth of the time waited so far.
PAUSE_MIN, PAUSE_MAX = 0.0001, 0.1

_VALUES = (bytes, float, int, str, datetime.datetime, datetime.timedelta)
_CONTAINERS = (bytearray, deque, dict, list, set, tuple)
_Variables = dict[str, tuple[Any, int | None]]

#: The functions that have been found to wait by polling. They yield without the first delay.
_known: set[CodeType] = set()


class Streak:
    """The polls of the running thread since it last waited of its own accord."""

    def __init__(self) -> None:
        self.polls, self.next_sample = 0, POLLS_PER_SAMPLE
        self.waited = 0.0
        #: The stack at the last sample, the frame of the loop, and that frame's variables.
        self.frames: set[FrameType] = set()
        self.loop: FrameType | None = None
        self.variables: _Variables = {}

    def is_waiting(self) -> bool:
        """Takes a sample. The loop is in the innermost frame that has outlived the last one."""
        frames = list(places.callers(sys._getframe(1)))
        loop = next((one for one in frames if one in self.frames and not _is_ours(one)), None)
        is_same_loop = loop is self.loop
        self.frames, self.loop = set(frames), loop
        if not is_same_loop and self.waited:
            self.polls, self.next_sample, self.waited = 0, POLLS_PER_SAMPLE, 0.0
        if loop is None or self.polls >= POLLS_MAX:
            return self.polls >= POLLS_MAX

        # The progress of an event loop is in its tasks, and that of a loop in C is invisible.
        is_visible = not _module(loop).startswith("asyncio.") and _is_in_loop(loop)
        if not is_visible or (self.polls < IDLE_POLLS_MAX and loop.f_code not in _known):
            self.variables = {}
            return False

        before, self.variables = self.variables, _variables(loop)
        if not is_same_loop or not _are_same(before, self.variables):
            return False
        _known.add(loop.f_code)
        return True


def count(polls: int = 1) -> None:
    """Notes a poll, and may park the calling thread."""
    worker = SCHEDULER.current
    if worker is None:
        return
    streak = worker.streak
    if streak is None:
        streak = worker.streak = Streak()
    streak.polls += polls
    if streak.polls < streak.next_sample or worker.real_ident != REAL.get_ident():
        return

    streak.next_sample = streak.polls + POLLS_PER_SAMPLE
    if (streak.polls >= IDLE_POLLS_MAX or _known) and streak.is_waiting():
        pause = min(max(streak.waited / 8, PAUSE_MIN), PAUSE_MAX)
        streak.waited += pause
        SCHEDULER.park(deadline_after(pause))
        worker.streak = streak


def _module(frame: FrameType) -> str:
    return str(frame.f_globals.get("__name__"))


def _is_ours(frame: FrameType) -> bool:
    return _module(frame).startswith("splitbrain.")


def _is_in_loop(frame: FrameType) -> bool:
    return any(start <= frame.f_lasti <= end for start, end in _loops(frame.f_code))


@functools.cache
def _loops(code: CodeType) -> list[tuple[int, int]]:
    jumps = [one for one in dis.get_instructions(code) if one.opcode in dis.hasjrel + dis.hasjabs]
    return [(one.argval, one.offset) for one in jumps if one.argval <= one.offset]


def _variables(frame: FrameType) -> _Variables:
    variables: _Variables = {"": (None, None)}  # A sample is never empty.
    for name, value in frame.f_locals.items():
        variables[name] = value, len(value) if type(value) in _CONTAINERS else None
    return variables


def _are_same(before: _Variables, after: _Variables) -> bool:
    def is_same(name: str) -> bool:
        (old, old_length), (new, new_length) = before[name], after[name]
        if type(old) in _VALUES and type(old) is type(new):
            return bool(old == new)
        return old_length == new_length and (old is new or old_length == 0)

    return before.keys() == after.keys() and all(map(is_same, after))
