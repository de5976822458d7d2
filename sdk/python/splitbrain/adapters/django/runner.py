"""Steers the runner of `manage.py test` inside the simulation, and any subclass of it."""

from __future__ import annotations

import functools
from types import ModuleType
from typing import Any, NoReturn

from ...patching import Function
from . import DJANGO

#: The options that only the user's own runner acts on, each with the value that turns it off.
_OPTIONS_OFF = {"buffer": False, "interactive": False, "parallel": 0, "pdb": False}


def load_only(test: str) -> None:
    _wrap_build_suite(functools.partial(_build_suite, test))


def only_create_database() -> None:
    _wrap_build_suite(_create_database)


def _wrap_build_suite(wrapper: Function) -> None:
    def patch(module: ModuleType) -> None:
        DJANGO.wrap(module.DiscoverRunner, "build_suite", wrapper)

    DJANGO.on_import("django.test.runner", patch)


def _build_suite(test: str, build: Function, runner: object, /, *_: object, **__: object) -> object:
    vars(runner).update(_OPTIONS_OFF)
    return build(runner, [test])


def _create_database(_build: Function, runner: Any, /, *_: object, **__: object) -> NoReturn:
    """It ends before the test's file is imported, so that an edit keeps the cache valid."""
    vars(runner).update(_OPTIONS_OFF)
    runner.setup_databases(aliases={"default": False}, serialized_aliases=set())
    raise SystemExit
