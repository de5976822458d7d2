"""Notes the files through which one run can influence another.

Where a run has no overlay, as in most containers, its writes are real. That is harmless for a log,
but a file that is also read can cause a finding. The launcher then names it instead.
"""

from __future__ import annotations

import functools
import os
import sys
from typing import Any

from ..app import files
from .state import TEST


def watch(run: files.Run) -> None:
    sys.addaudithook(functools.partial(_audit, run))


def _audit(run: files.Run, event: str, arguments: tuple[Any, ...]) -> None:
    changed = files.changed_name(event, arguments)
    if changed is not None and (path := run.outliving_path(changed)):
        TEST.folder.note_real_write(path)

    is_read = event == "open" and not arguments[2] & (os.O_WRONLY | os.O_TRUNC)
    has_name = is_read and isinstance(arguments[0], str | bytes | os.PathLike)
    if has_name and (path := run.outliving_path(os.fsdecode(arguments[0]))):
        TEST.folder.note_real_read(path)
