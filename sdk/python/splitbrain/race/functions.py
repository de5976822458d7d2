"""Makes each call of a function an effect, for the argument `effects` of `race`.

Other modules may have imported the function by name, so a patch of its module would miss their
calls. The function itself gets new code instead, which reports the call and then runs a copy.
"""

from __future__ import annotations

import inspect
import types
from typing import Any

from ..app import places
from . import effects

#: Its free variables must be as many as those of the code that it replaces.
_FORWARDER = """
def enclosing({variables}):
    {keyword} forward(*args, splitbrain_target, **kwargs):
        ({variables})
        return {wait}splitbrain_target(*args, **kwargs)
    return forward
"""


def watch(function: types.FunctionType) -> None:
    original = _copy_of(function)
    name = function.__name__

    def report_and_call(*args: object, **kwargs: object) -> object:
        effects.report_function(name, args, kwargs)
        return original(*args, **kwargs)

    function.__code__ = _forwarder(function)
    function.__defaults__ = None
    function.__kwdefaults__ = {"splitbrain_target": report_and_call}
    # `inspect.signature` follows this.
    vars(function)["__wrapped__"] = original


def _copy_of(function: types.FunctionType) -> types.FunctionType:
    copy = types.FunctionType(
        function.__code__,
        function.__globals__,
        function.__name__,
        function.__defaults__,
        function.__closure__,
    )
    copy.__kwdefaults__ = function.__kwdefaults__
    copy.__annotations__ = function.__annotations__
    vars(copy).update(vars(function))
    return copy


def _forwarder(function: types.FunctionType) -> types.CodeType:
    count = len(function.__code__.co_freevars)
    is_async = inspect.iscoroutinefunction(function)
    source = _FORWARDER.format(
        variables="".join(f"variable{number}, " for number in range(count)),
        keyword="async def" if is_async else "def",
        wait="await " if is_async else "",
    )
    names: dict[str, Any] = {}
    exec(compile(source, places.GENERATED_FILE, "exec"), names)
    code: types.CodeType = names["enclosing"](*[None] * count).__code__
    return code
