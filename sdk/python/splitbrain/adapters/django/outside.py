"""What the user's own `manage.py test` knows about the project, before the search starts."""

from __future__ import annotations

import sys
from pathlib import Path
from typing import Any

from ...launcher.search import CACHED_MIGRATIONS_MIN
from . import DJANGO


def is_configured() -> bool:
    settings = getattr(sys.modules.get("django.conf"), "settings", None)
    return bool(getattr(settings, "configured", False))


def can_migrate_first() -> bool:
    """A runner that creates the database in its own way may add rows, and must not do so twice."""
    runners = sys.modules.get("django.test.runner")
    if runners is None:
        return False
    base = runners.DiscoverRunner
    if any(kind.setup_databases is not base.setup_databases for kind in _subclasses(base)):
        return False

    applications = DJANGO.module("django.apps").apps.get_app_configs()
    files = [file for one in applications for file in Path(one.path).glob("migrations/[0-9]*.py")]
    return len(files) >= CACHED_MIGRATIONS_MIN


def _subclasses(kind: type) -> list[Any]:
    direct: list[type] = kind.__subclasses__()
    return [*direct, *(one for subclass in direct for one in _subclasses(subclass))]
