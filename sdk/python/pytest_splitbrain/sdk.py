"""Loads the package `splitbrain.launcher` that was installed with this plugin.

It goes by path, because a project's own copy of the SDK, from another release, can shadow the name.
"""

from __future__ import annotations

import importlib
import importlib.util
import sys
from pathlib import Path
from types import ModuleType
from typing import TYPE_CHECKING

__all__ = ["command", "exchange", "interface", "reports", "search"]

_PACKAGE = f"{__package__}.launcher"


def _load(name: str) -> ModuleType:
    if _PACKAGE not in sys.modules:
        path = Path(__file__).resolve().parents[1] / "splitbrain/launcher/__init__.py"
        spec = importlib.util.spec_from_file_location(_PACKAGE, path)
        assert spec is not None, "the path names a Python file"
        sys.modules[_PACKAGE] = importlib.util.module_from_spec(spec)
    return importlib.import_module(f"{_PACKAGE}.{name}")


if TYPE_CHECKING:
    from splitbrain.launcher import command, exchange, interface, reports, search
else:
    command, exchange, interface, reports, search = map(_load, __all__)
