"""Words the `fail` effect for a bug in an application."""

from __future__ import annotations

import traceback

from .. import isolation, runtime, sources
from . import errors, places
from .handlers import Execution
from .messages import Fail
from .models import Correction
from .state import PROCESS

_UNEXPLAINED = "No fault or timeout explains this error, so it counts as a bug."


def of_refusal(refusal: isolation.Refusal) -> Fail:
    plain = runtime._refusal_failure(refusal)
    return Fail(plain["message"], plain["traceback"])


def of_exception(error: BaseException, origin: Execution | None) -> Fail:
    plain = runtime._failure(error)
    failure = Fail(plain["message"], plain["traceback"])
    # The message identifies a failure, so earlier versions keep theirs.
    if not PROCESS.has(Correction.DETAILED_FAILURES):
        return failure

    frames = runtime._users_frames(traceback.extract_tb(error.__traceback__))
    own = [one for one in frames if sources.is_project(one.filename)]
    if own and own[-1] is not frames[-1]:
        failure.message = f"{failure.message.removesuffix(')')} from {own[-1].name})"
    if errors.looks_like_outage(error):
        failure.traceback = f"{failure.traceback}{_UNEXPLAINED}"
    if own:
        failure.place = f"{places.short_path(own[-1].filename)}:{own[-1].lineno}"
    if origin is not None:
        failure.task = origin.task
    return failure
