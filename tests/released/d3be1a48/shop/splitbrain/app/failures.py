"""Words the `fail` effect for a bug in an application."""

from __future__ import annotations

import traceback
from typing import Any

from .. import runtime, sources
from . import errors, places
from .handlers import Context
from .models import Models

_UNEXPLAINED = "No fault or timeout explains this error, so it counts as a bug."


def describe(error: BaseException, origin: Context | None) -> dict[str, Any]:
    failure = runtime._failure(error)
    # The message identifies a failure, so earlier versions keep theirs.
    if not Models.since_4:
        return failure

    frames = runtime._users_frames(traceback.extract_tb(error.__traceback__))
    own = [one for one in frames if sources.is_project(one.filename)]
    if own and own[-1] is not frames[-1]:
        failure["message"] = f"{failure['message'].removesuffix(')')} from {own[-1].name})"
    if errors.looks_like_outage(error):
        failure["traceback"] += _UNEXPLAINED
    if own:
        failure["place"] = f"{places.short_path(own[-1].filename)}:{own[-1].lineno}"
    if origin is not None:
        failure["task"] = origin._start["task"]
    return failure
