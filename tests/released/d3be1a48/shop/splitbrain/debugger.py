"""Runs pdb on the terminal, because splitbrain uses the program's standard input and output."""

from __future__ import annotations

import functools
import os
import sys
from types import ModuleType
from typing import Any

from . import isolation, patching

IS_ENABLED = os.environ.get("SPLITBRAIN_DEBUG") == "1"


class Breakpoints:
    #: False in the runs that only prepare or judge the one that is debugged.
    are_active = True


@functools.cache
def _terminal() -> dict[str, Any]:
    try:
        reader, writer = (os.open("/dev/tty", mode) for mode in (os.O_RDONLY, os.O_WRONLY))
    except OSError as error:
        raise RuntimeError(f"breakpoint() needs a terminal: {error.strerror}") from None
    return {"stdin": os.fdopen(reader), "stdout": os.fdopen(writer, "w", buffering=1)}


def _set_trace(*_args: Any, **_options: Any) -> None:
    if not IS_ENABLED:
        print("breakpoint() is skipped: run this seed with SPLITBRAIN_DEBUG=1 to stop here")
        return
    if not Breakpoints.are_active:
        return
    import pdb

    frame = sys._getframe(1)
    if frame.f_code.co_filename == patching.__file__ and frame.f_back:
        frame = frame.f_back
    skipped = [f"{__package__}.*", "asyncio.*", "contextlib", "json.*"]
    pdb.Pdb(**_terminal(), skip=skipped, nosigint=True).set_trace(frame)


def _patch_pdb(module: ModuleType) -> None:
    patching.redirect(module.set_trace, _set_trace)


def install() -> None:
    """Takes over `breakpoint()` and `pdb.set_trace()`, unless another debugger is selected."""
    if sys.breakpointhook is sys.__breakpointhook__ and not os.environ.get("PYTHONBREAKPOINT"):
        sys.breakpointhook = _set_trace
    isolation.on_import("pdb", _patch_pdb)
