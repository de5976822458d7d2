"""The files that this program exchanges with the plugin in the user's pytest.

It reads the test from `test.json`. It writes the scenario to `race.ron`, the lost threads to
`call.json`, its progress to `runs.json`, and an empty `NAME.mock` for each mock that is no effect.
"""

from __future__ import annotations

import json
import os
from typing import Any

from ..app.inputs import RECORDER

_PATH = os.environ["SPLITBRAIN_RACE_FOLDER"]
# Each command has another folder, which must not make cached migrations stale.
RECORDER.skip(_PATH)
#: A descriptor still leads to the real folder after a run has covered it with an overlay.
_FOLDER = os.open(_PATH, os.O_RDONLY | os.O_DIRECTORY)

with open(os.open("test.json", os.O_RDONLY, dir_fd=_FOLDER), encoding="utf-8") as _file:
    TEST: dict[str, Any] = json.load(_file)


def write(name: str, text: str) -> None:
    """Replaces a file at once, because the plugin may be reading it."""
    draft = f"{name}.{os.readlink('/proc/self')}"
    descriptor = os.open(draft, os.O_WRONLY | os.O_CREAT | os.O_TRUNC, 0o600, dir_fd=_FOLDER)
    with os.fdopen(descriptor, "w", encoding="utf-8") as file:
        file.write(text)
    os.rename(draft, name, src_dir_fd=_FOLDER, dst_dir_fd=_FOLDER)


def stop(outcome: str, message: str) -> None:
    """Makes the plugin end the search. `outcome` is `error`, `skip` or `xfail`."""
    write("stop.json", json.dumps({"outcome": outcome, "message": message}))
