"""The version of the models. Saved runs of earlier versions keep the behaviour that they had."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any


class Models:
    #: Whether the run has version 4 or later. It is false during the import, which serves all.
    since_4 = False


def select(boot: Mapping[str, Any]) -> None:
    Models.since_4 = boot.get("models", 3) >= 4
