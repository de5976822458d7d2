"""Werkzeug's test client, which is also that of Flask, gives an actor its last response."""

from __future__ import annotations

from types import ModuleType

from ..race import responses
from .base import Adapter

WERKZEUG = Adapter("Werkzeug", "2 to 3")


def install_for_test() -> None:
    WERKZEUG.on_import("werkzeug.test", _watch)


def _watch(module: ModuleType) -> None:
    WERKZEUG.wrap(module.Client, "open", responses.send_and_note)
