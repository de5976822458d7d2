"""`race` for the tests of `unittest` and Django, under any test runner.

    class Buying(TestCase):
        @with_race
        def test_the_last_items(self, race):
            race(lambda: self.client.post(f"/items/{self.item.pk}/buy/"))

Under pytest, the plugin takes such a test over before its set-up. Under another runner, the
decorator starts the search when the test is called.
"""

from __future__ import annotations

import functools
import inspect
import sys
import unittest
from collections.abc import Callable
from typing import Any

from .adapters.unittest import outside
from .adapters.unittest.outside import SetupError
from .launcher.interface import MARK, Race

__all__ = ["Race", "SetupError", "with_race"]
#: This name makes `unittest` leave the frames of this file out of a traceback.
__unittest = True


def with_race(test: Callable[..., object]) -> Callable[..., Any]:
    """Runs a method of a `TestCase` inside the simulation, and passes it the keyword `race`."""

    @functools.wraps(test)
    def run(case: unittest.TestCase, /, *arguments: object, **options: object) -> object:
        if "splitbrain.race.program" not in sys.modules:
            outside.search(case)
            return None

        from .race import call  # It exists only inside the simulation.

        return test(case, *arguments, **{**options, "race": call.Race(test)})

    @functools.wraps(test)
    async def run_and_await(case: unittest.TestCase, /, *args: object, **options: object) -> None:
        if inspect.isawaitable(result := run(case, *args, **options)):
            await result

    decorated = run_and_await if inspect.iscoroutinefunction(test) else run
    setattr(decorated, MARK, True)
    return decorated
