"""Decides whether Django's migrations run before a test with `race`, so that they are cached."""

from __future__ import annotations

import hashlib
import inspect
import itertools
import sys
from pathlib import Path

import pytest

from . import internals
from .sdk import search

#: The beginnings of the options that only select or order tests, or shape the output.
_IRRELEVANT_OPTIONS = (
    *("basetemp", "capture", "color", "file_or_dir", "keyword", "lf", "markexpr", "maxfail"),
    *("randomly_", "reportchars", "splitbrain_", "tbstyle", "verbose", "xmlpath"),
)


def has_django(item: pytest.Item) -> bool:
    settings = getattr(sys.modules.get("django.conf"), "settings", None)
    has_plugin = "django_test_environment" in internals.fixtures_of(item)
    return has_plugin and bool(getattr(settings, "configured", False))


def _is_of_project(function: object) -> bool:
    return "-packages/" not in getattr(inspect.getmodule(function), "__file__", "")


def can_run_first(item: pytest.Item, tests: int) -> bool:
    """The project's fixtures must leave the creation of the database to pytest-django. `tests` is
    the number of tests with `race` in this session, which would share the migrated database."""
    if not has_django(item) or item.config.getoption("nomigrations"):
        return False

    modules = [*item.config.pluginmanager.get_plugins(), getattr(item, "module", None)]
    overriding = [
        fixture
        for module in filter(inspect.ismodule, modules)
        for name, fixture in vars(module).items()
        if name.startswith("django_db_") and not module.__name__.startswith("pytest_django")
    ]
    used = itertools.chain(*internals.fixtures_of(item).values())
    of_session = [one.func for one in used if one.scope == "session" and _is_of_project(one.func)]
    for fixture in filter(callable, [*overriding, *of_session]):
        if "django_db_setup" not in inspect.signature(fixture).parameters:
            return False

    applications = sys.modules["django.apps"].apps.get_app_configs()
    files = [file for one in applications for file in Path(one.path).glob("migrations/[0-9]*.py")]
    return len(files) * tests >= search.CACHED_MIGRATIONS_MIN


def digest_of_options(config: pytest.Config) -> str:
    """Covers what the migrations can learn from pytest, including which `conftest.py` it loads."""
    options = internals.given_options(config).items()
    relevant = {
        name: repr(one) for name, one in options if not name.startswith(_IRRELEVANT_OPTIONS)
    }
    paths = sorted({one.partition("::")[0] for one in config.args})
    return hashlib.sha256(repr([sorted(relevant.items()), paths, sys.path]).encode()).hexdigest()
