"""The call of `race` in a test: its arguments, its position, and the state that it starts from."""

from __future__ import annotations

import ast
import functools
import gc
import inspect
import itertools
import linecache
import re
import sys
from collections.abc import Callable, Iterable
from types import FrameType, FunctionType
from typing import Any, NoReturn

from .. import sources
from ..app import places, values
from ..app.redis import links
from ..app.scheduler import SCHEDULER, deadline_after
from ..isolation import Sandbox
from . import databases, executions, freezing, functions, objects, resources, scenario, sqlite
from .checking import Check
from .host import reject
from .state import TEST

ACTORS_MAX = 12
_LOOPS = (ast.For, ast.AsyncFor, ast.While, ast.ListComp)


class Race:
    def __init__(self, test: Callable[..., object]) -> None:
        self._test = inspect.unwrap(test).__code__

    def __call__(
        self,
        *actors: Callable[[], object],
        ignore: Iterable[str] = (),
        allow: Iterable[str] = (),
        check: Callable[..., object] | None = None,
        crashes: str = "warn",
        once: Iterable[Callable[[], object]] = (),
        effects: Iterable[Callable[..., object]] = (),
    ) -> NoReturn:
        self._check_position(sys._getframe(1))
        named = _name(actors)
        if crashes not in ("warn", "fail", "off"):
            reject(f'`crashes` is {crashes!r}, and must be "warn", "fail" or "off"')
        tasks = TEST.libraries.tasks
        jobs = {} if tasks is None else tasks.name_jobs()
        settings = scenario.Settings(
            _texts("ignore", ignore),
            _texts("allow", allow),
            crashes,
            check is not None,
            links.prepare(),
            _names_of_single_actors(once, named),
            elapsed_nanoseconds=0,
        )
        final_check = None if check is None else Check(check)

        # The other threads run until they wait, and closed connections are noticed.
        SCHEDULER.park(deadline_after(0.001))
        for commit in TEST.libraries.before_commit_check:
            commit()
        _check_database(settings.has_redis)
        for prepare in TEST.libraries.before_freezing:
            prepare()
        loaded = objects.Loaded(named, check)
        _watch_effects(effects)
        TEST.host.listener.save_settings()
        settings.elapsed_nanoseconds = Sandbox.current.uptime
        TEST.is_frozen = True
        sqlite.watch_open_connections(gc.get_objects())
        snapshot = resources.Snapshot(gc.get_objects())

        title = TEST.description.names[-1]
        TEST.folder.write_scenario(scenario.write(title, named, jobs, settings))
        TEST.folder.note_lost_threads(snapshot.lost)
        TEST.folder.note_mapper(objects.mapper_in_use())
        freezing.freeze(snapshot)
        executions.Executor(named, final_check, loaded, snapshot).serve()

    def _check_position(self, caller: FrameType) -> None:
        frames = list(places.callers(caller))
        codes = [frame.f_code for frame in frames]
        if self._test not in codes:
            reject("a fixture, a thread or a task calls `race`: call it in the test itself")
        for frame in frames[: codes.index(self._test) + 1]:
            if (line := _skipped_line(frame)) is not None:
                reject(
                    f"`race` does not return, so {places.short_path(frame.f_code.co_filename)}:"
                    f"{line} would be skipped: make the call the last statement. Put assertions "
                    "into `check=`, and mark a known bug with `xfail(raises=Violation)`"
                )
        for frame in itertools.takewhile(_is_below_runner, frames[codes.index(self._test) + 1 :]):
            if sources.is_project(frame.f_code.co_filename) and _is_in_loop(frame):
                reject(
                    f"`race` does not return, so the loop at "
                    f"{places.short_path(frame.f_code.co_filename)}:{frame.f_lineno} would call "
                    "the test only once: give each variant its own test"
                )


def _is_below_runner(frame: FrameType) -> bool:
    """Returns whether a caller of the test may be one of its decorators."""
    return not frame.f_globals.get("__name__", "").startswith(("unittest.case", "_pytest."))


def _is_in_loop(frame: FrameType) -> bool:
    tree = ast.parse("".join(linecache.getlines(frame.f_code.co_filename)))
    loops = (node for node in ast.walk(tree) if isinstance(node, _LOOPS))
    # A loop around the function's definition repeats no call.
    start = frame.f_code.co_firstlineno
    return any(start <= it.lineno <= frame.f_lineno <= (it.end_lineno or 0) for it in loops)


def _skipped_line(frame: FrameType) -> int | None:
    """Returns the line of some code that would run if the frame's current call returned."""
    line = frame.f_lineno

    def encloses(node: Any) -> bool:
        return bool(node.lineno <= line <= node.end_lineno)

    tree = ast.parse("".join(linecache.getlines(frame.f_code.co_filename)))
    definitions = [
        node
        for node in ast.walk(tree)
        if isinstance(node, ast.FunctionDef | ast.AsyncFunctionDef)
        and node.name == frame.f_code.co_name
        and encloses(node)
    ]
    block = definitions[-1].body if definitions else []
    while (statement := next(filter(encloses, block), None)) is not None:
        if statement is not block[-1]:
            return block[block.index(statement) + 1].lineno
        if isinstance(statement, ast.If):
            block = statement.body if any(map(encloses, statement.body)) else statement.orelse
        elif isinstance(statement, ast.With | ast.AsyncWith) and not _asserts(statement.items):
            block = statement.body
        else:
            is_plain = isinstance(statement, ast.Expr | ast.Return) and isinstance(
                statement.value, ast.Call | ast.Await
            )
            return None if is_plain else statement.lineno
    return line


def _asserts(items: list[ast.withitem]) -> bool:
    """Returns whether a context manager, such as `pytest.raises`, checks something at its end."""
    names = (ast.unparse(item.context_expr).partition("(")[0] for item in items)
    return any(re.search("raises|warns|assert", name) for name in names)


def _name(actors: tuple[Callable[[], object], ...]) -> dict[str, Callable[[], object]]:
    if not 1 <= len(actors) <= ACTORS_MAX:
        reject(f"`race` has {len(actors)} actors, and takes 1 to {ACTORS_MAX}")

    named: dict[str, Callable[[], object]] = {}
    for number, actor in enumerate(actors, 1):
        try:
            inspect.signature(actor, follow_wrapped=False).bind()
        except TypeError:
            reject(
                f"actor {number} is no function without parameters: write `race(buy)` or "
                "`race(lambda: buy(item))`"
            )
        # Each actor also races with a copy of itself.
        if actor not in named.values():
            function = actor.func if isinstance(actor, functools.partial) else actor
            name = getattr(function, "__name__", "")
            name = name if name.isidentifier() else f"lambda{number}"
            named[scenario.unique_name(name, named)] = actor
    return named


def _callables(given: object) -> list[object]:
    """Also takes a single one. A mock would pretend to be an empty list."""
    return list(given) if isinstance(given, Iterable) and not callable(given) else [given]


def _names_of_single_actors(once: object, named: dict[str, Callable[[], object]]) -> list[str]:
    single = _callables(once)
    if any(one not in named.values() for one in single):
        reject("`once` takes some of the actors themselves: write `race(buy, tick, once=[tick])`")
    return [name for name, actor in named.items() if actor in single]


def _watch_effects(effects: object) -> None:
    watched: list[object] = []
    for effect in _callables(effects):
        function = effect.__func__ if inspect.ismethod(effect) else effect
        if values.has_base(effect, "NonCallableMock"):
            TEST.effect_mocks.append(effect)
        elif not isinstance(function, FunctionType):
            reject(
                f"`effects` has {effect!r}, and takes only mocks, and functions or methods that "
                "are written in Python: name the function that calls it"
            )
        elif function not in watched:
            watched.append(function)
            functions.watch(function)


def _texts(parameter: str, given: object) -> list[str]:
    items = given if isinstance(given, Iterable) and not isinstance(given, str) else [given]
    texts = []
    for one in items:
        if not isinstance(one, str):
            reject(f"`{parameter}` has {one!r}, and takes only strings, as a finding prints them")
        texts.append(one)
    return texts


def _check_database(has_redis: bool) -> None:
    if not TEST.database.has_connected and not has_redis:
        if TEST.database.has_opened_sqlite:
            reject(sqlite.REFUSAL)
        reject(
            "no fixture has connected to PostgreSQL, and the database of `race` starts empty: "
            "create the tables in a fixture or with pytest-django, and "
            + databases.POSTGRESQL_ADVICE
        )
    write = objects.uncommitted_write()
    if write is not None:
        reject(
            f"a fixture's {write} is not committed, so no actor would see it: commit it before "
            "`race`, which discards its database anyway"
        )
