"""Answers the commands that an application runs, or lets them run during its import."""

from __future__ import annotations

import os
import shlex
import subprocess
from typing import Any, NamedTuple

from .. import guards
from .inputs import RECORDER
from .state import PROCESS

#: An answer must fit into a pipe, so that its process ends without a reader.
_OUTPUT_BYTES_MAX = 60_000
_PRINT_AND_EXIT = 'printf %s "$1"; exit "$2"'


class _Answer(NamedTuple):
    #: None for a command that really runs.
    output: str | None
    status: int


#: By the first words of the command.
_declared: dict[tuple[str, ...], _Answer] = {}


def words_of(command: Any) -> tuple[str, ...]:
    """Returns the words of a command, without the folder of its program."""
    is_one = isinstance(command, str | bytes | os.PathLike)
    words = os.fsdecode(command).split() if is_one else [os.fsdecode(one) for one in command]
    return (*map(os.path.basename, words[:1]), *words[1:])


def declare(command: str, output: str | None, status: int) -> None:
    if not words_of(command):
        raise ValueError('name the command, as in app.command("git")')
    if output is not None and len(output.encode()) > _OUTPUT_BYTES_MAX:
        raise ValueError(f"the output of a command is limited to {_OUTPUT_BYTES_MAX} bytes")
    if not _declared:
        _intercept()
    _declared[words_of(command)] = _Answer("" if output is None and status else output, status)


def advice(command: Any) -> str:
    words = words_of(command)
    words = words_of(words[2]) if words[:2] == ("sh", "-c") and len(words) > 2 else words
    program = "".join(words[:1])
    allowing = "" if PROCESS.is_in_run else f", or {PROCESS.policy.command_advice.format(program)}"
    return (
        f"the application runs `{shlex.join(words)}`, and subprocesses are not available in a "
        f'simulation: answer it with app.command("{program}", output="…"){allowing}'
    )


def _intercept() -> None:
    popen: Any = subprocess.Popen
    initialize = popen.__init__

    def initialize_declared(process: Any, args: Any, *more: Any, **options: Any) -> None:
        words = words_of(args)
        starts = [start for start in _declared if words[: len(start)] == start]
        if not starts:
            initialize(process, args, *more, **options)
            return

        answer = _declared[max(starts, key=len)]
        if answer.output is None:
            if PROCESS.is_in_run:
                guards.refuse(advice(args))
            RECORDER.gap = f"the application runs `{words[0]}`, which may read anything"
            start_declared(initialize, process, args, *more, **options)
            return

        printer = ["/bin/sh", "-c", _PRINT_AND_EXIT, words[0], answer.output, str(answer.status)]
        options.update(shell=False, executable=None)
        start_declared(initialize, process, printer, *more, **options)
        os.waitid(os.P_PID, process.pid, os.WEXITED | os.WNOWAIT)
        process.args = args

    popen.__init__ = initialize_declared


def start_declared(initialize: Any, *arguments: Any, **options: Any) -> None:
    """`containment` allows the processes that start below this function's frame."""
    initialize(*arguments, **options)
