"""Decides whether an exception fails only its request, or is a bug that fails the seed.

Class names do not say: drivers raise `InterfaceError` for a wrong call too, and a mapper may derive
its `IntegrityError` from `OperationalError`. So an outage needs an explanation: a SQLSTATE, a
timeout, a connection that the simulation has ended, or a `raise` in the project's own code.
"""

from __future__ import annotations

import dis
import re
from collections.abc import Iterator

from .. import sources
from ..service import Conflict, OutcomeUnknown, Refused
from .models import Correction
from .state import PROCESS

_CONFLICT_STATES = ("40001", "40P01")
#: Lost and refused connections, and the server's timeouts.
_OUTAGE_STATES = ("08", "25P03", "25P04", "53300", "55P03", "57014", "57P0")
#: This state is in class 08, but reports a wrong message, such as one with too few parameters.
_PROTOCOL_VIOLATION = "08P01"

#: The names of exception classes, in drivers and mappers.
_CONFLICTS = {"SerializationFailure", "DeadlockDetected", "TransactionRollbackError"}
_OUTAGES = {
    *("OperationalError", "InterfaceError", "ConnectionError", "TimeoutError"),
    *("PostgresConnectionError", "QueryCanceledError", "LockNotAvailableError"),
}
_TIMEOUTS = {
    *("TimeoutError", "ConnectionTimeout", "CancellationTimeout", "PoolTimeout"),
    "SoftTimeLimitExceeded",
}
_MISTAKES = {
    *("DataError", "DoesNotExist", "IntegrityError", "MultipleObjectsReturned"),
    *("NotSupportedError", "ProgrammingError"),
}

#: What drivers say when they are given a connection that has ended earlier.
_DEAD_CONNECTION = re.compile(r"connect|closed|socket|pipe|EOF|(from|to) server", re.IGNORECASE)


def reason_of(error: BaseException, losses_before: int = 0) -> str | None:
    """Returns the reason with which a handler fails, or None if the exception is a bug.
    `losses_before` is the value of `PROCESS.losses` when the failed work began."""
    if not PROCESS.has(Correction.EXPLAINED_OUTAGES):
        return _reason_by_name(error)

    reason, is_deliberate, is_overruled = None, False, False
    for link in _chain(error):
        if (decided := _explicit_reason(link)) is not None:
            return decided
        if members := members_of(link):
            return _reason_of_group(members, losses_before) or reason

        # A cause that was never raised comes from the code that raised its effect.
        is_deliberate = _is_deliberate(link) if link.__traceback__ else is_deliberate
        names, state = _names(link), _sqlstate(link)
        if state in _CONFLICT_STATES or (is_deliberate and names & _CONFLICTS):
            return "conflict"
        if is_deliberate and names & _OUTAGES and not names & _MISTAKES:
            reason = "unavailable"
            is_overruled |= isinstance(link, ConnectionError | TimeoutError)
        elif state is not None:
            is_outage = state.startswith(_OUTAGE_STATES) and state != _PROTOCOL_VIOLATION
            if not is_outage and not is_overruled:
                return None
            reason = "unavailable"
        elif _is_timeout(link) or _follows_loss(link, losses_before):
            reason = "unavailable"
    return reason


def looks_like_outage(error: BaseException) -> bool:
    """Returns whether the name of a bug's class could mislead the reader of its traceback."""
    names = _names(error)
    return bool(names & _OUTAGES) and not names & _MISTAKES


def first_sqlstate(error: BaseException) -> str | None:
    """Returns the SQLSTATE of an exception, or of one that it wraps."""
    return next(filter(None, map(_sqlstate, _chain(error))), None)


def _names(error: BaseException) -> set[str]:
    return {base.__name__ for base in type(error).__mro__}


def _chain(error: BaseException) -> Iterator[BaseException]:
    """Yields an exception and those that it wraps. One that merely occurs in an `except` block
    wraps none."""
    seen, pending = set(), [error]
    while pending:
        link = pending.pop(0)
        if id(link) not in seen:
            seen.add(id(link))
            yield link
            wrapped = (link.__cause__, vars(link).get("orig"), *link.args)
            pending += [one for one in wrapped if isinstance(one, BaseException)]


def _explicit_reason(error: BaseException) -> str | None:
    if isinstance(error, Refused):
        return error.reason
    if isinstance(error, OutcomeUnknown):
        return "timeout"
    return "conflict" if isinstance(error, Conflict) else None


def members_of(error: BaseException) -> tuple[BaseException, ...]:
    # Before Python 3.11, the class comes from a package.
    return getattr(error, "exceptions", ()) if "BaseExceptionGroup" in _names(error) else ()


def _reason_of_group(members: tuple[BaseException, ...], losses_before: int) -> str | None:
    """A bug in any member wins, and then the reason that promises the least."""
    reasons = [reason_of(one, losses_before) for one in members]
    weakest_first = (None, "timeout", "unavailable", "conflict")
    return next((one for one in weakest_first if one in reasons), reasons[0])


def _sqlstate(error: BaseException) -> str | None:
    states = (getattr(error, name, None) for name in ("sqlstate", "pgcode"))
    return next((one for one in states if one and isinstance(one, str)), None)


def _is_timeout(error: BaseException) -> bool:
    origin = type(error).__module__.partition(".")[0], type(error).__name__
    return bool(_names(error) & _TIMEOUTS) or origin in PROCESS.libraries.timeouts


def _follows_loss(error: BaseException, losses_before: int) -> bool:
    """Returns whether the end of a connection explains an error that has no SQLSTATE."""
    names = _names(error)
    is_generic = type(error).__name__ in ("DatabaseError", "InternalClientError")
    is_of_driver = is_generic or names & {"ConnectionError", "OperationalError", "InterfaceError"}
    if not is_of_driver or names & _MISTAKES or PROCESS.losses == 0:
        return False
    if PROCESS.losses > losses_before:
        return True
    # A pool may have kept a connection that was lost before this work began.
    return _DEAD_CONNECTION.search(str(error).partition("\n")[0]) is not None


def _is_deliberate(error: BaseException) -> bool:
    """Returns whether the project has raised an exception, itself or through a mock."""
    entry = error.__traceback__
    assert entry is not None
    while entry.tb_next is not None:
        entry = entry.tb_next

    code, module = entry.tb_frame.f_code, entry.tb_frame.f_globals.get("__name__", "")
    is_relay = (module.partition(".")[0], code.co_name) in PROCESS.libraries.relays
    if is_relay or module in PROCESS.libraries.mock_modules:
        return True
    # A driver in C has no frame, so its exceptions also start in the project's code.
    return (
        sources.is_project(code.co_filename)
        and dis.opname[code.co_code[entry.tb_lasti]] == "RAISE_VARARGS"
    )


def _reason_by_name(error: BaseException | None) -> str | None:
    """The classification up to version 3 of the models."""
    reason, seen = None, set()
    while error is not None and id(error) not in seen:
        seen.add(id(error))
        if (decided := _explicit_reason(error)) is not None:
            return decided
        if _names(error) & _CONFLICTS:
            return "conflict"
        if _names(error) & _OUTAGES:
            reason = "unavailable"
        error = error.__cause__
    return reason
