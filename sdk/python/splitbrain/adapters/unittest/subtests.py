"""Lets the failure of a subtest end the test, or its check.

A runner reports such failures when the test ends, which a test that calls `race` never does.
"""

from __future__ import annotations

import contextlib
import unittest


def let_failures_through() -> None:
    setattr(unittest.TestCase, "subTest", transparent)  # noqa: B010


def transparent(*_: object, **__: object) -> contextlib.AbstractContextManager[None]:
    return contextlib.nullcontext()
