"""Reports what an actor would do outside in production: mail, HTTP requests, and calls of mocks.

The project's own test doubles still answer. A request or a call that only reads is no effect. The
name of a mock only suggests that, so a doubtful call is counted, and a surplus one gets a warning.
"""

from __future__ import annotations

import contextlib
import dis
import json
import re
import sys
import urllib.parse
from collections.abc import Iterator, Mapping, Sequence
from contextvars import ContextVar
from typing import Literal

from ..app import places, values
from ..app.state import PROCESS
from . import checking, host
from .state import TEST

_SAFE_METHODS = ("GET", "HEAD", "OPTIONS")
#: The names of mocks that wait, log, measure or create a client, and of special methods.
_HARMLESS = re.compile(
    r"(^|\.)_*log(_\w*)?$"
    r"|(^|\.)(json|raise_for_status|now|utcnow|today|time|sleep|uuid4|close|timing|__\w+)$"
    r"|(^|\.)_*(?i:log|logger|logging|statsd|metrics|tracer)\."
    r"|^(?!Create|Update|Delete)([A-Z]\w*)?(API|Api|Client|Gateway|Service|Session|Stub)$"
)
#: The names of mocks that probably read.
_READ = re.compile(
    r"(^|\.)_*(get|list|fetch|retrieve|read|find|load|lookup|search|is|has|can|exists|verify"
    r"|validate|random)(_\w*)?$"
)
#: Those of them that may do more, as `load_funds` and `get_or_create` do.
_DOUBTFUL_READ = re.compile(r"(^|\.)_*load_\w+$|_(or|and)_\w+$")

#: A spy lets the real function run, and `effects` names an effect.
MockKind = Literal["spy", "effect", "other"]

_IS_REPORTING = ContextVar("is_reporting", default=False)


@contextlib.contextmanager
def outermost() -> Iterator[bool]:
    """Yields whether to report an effect. A double may be built from another, as from a mock."""
    is_reported = TEST.observed is not None and not _IS_REPORTING.get()
    token = _IS_REPORTING.set(True)
    try:
        yield is_reported
    finally:
        _IS_REPORTING.reset(token)


def _report(
    store: str, item: str | None, fields: dict[str, object], text: str, key: object
) -> None:
    """A provider performs the calls with one idempotency key only once."""
    name = store if item is None else f"{store}.{item}"
    earlier = checking.recorded()
    identity = f"effect {len(earlier)}" if key is None else f"{name} {key}"
    if identity not in earlier:
        checking.record(identity, checking.Effect(name, fields))
        host.emit(store, item, values.leaves(fields))
    host.access(name, "call", text)


def report_mail(recipients: object, subject: object, body: object) -> None:
    fields = values.plain({"to": recipients, "subject": subject, "body": body})
    _report("mail", None, fields, f"sent the mail {values.brief(str(subject))}", None)


def report_request(method: str, url: str, headers: Mapping[str, str], content: object) -> None:
    if method in _SAFE_METHODS:
        return
    body = values.plain(content)
    if isinstance(body, str) and "urlencoded" in headers.get("Content-Type", ""):
        body = dict(urllib.parse.parse_qsl(body))
    elif isinstance(body, str):
        with contextlib.suppress(ValueError):
            body = json.loads(body)

    parts = urllib.parse.urlsplit(url)
    path = values.segments(f"{parts.path}?{parts.query}")
    fields = {"method": method, "path": path, "body": body}
    text = f"sent {method} {parts.hostname}{parts.path}"
    key = headers.get("Idempotency-Key")
    _report("http", values.item_name(parts.hostname or ""), fields, text, key)


def report_call(
    name: str, args: Sequence[object], kwargs: Mapping[str, object], kind: MockKind
) -> None:
    """Reports the call of a mock."""
    if kind != "effect" and _HARMLESS.search(name):
        return
    is_read = _READ.search(name) is not None
    if kind == "effect" or (kind == "other" and not is_read):
        _report_arguments("mock", name, args, kwargs)
    elif not is_read or _DOUBTFUL_READ.search(name) or _is_result_discarded():
        host.emit("mock", name, {"race.counted": host.caller_place() or "an unknown line"})


def report_function(name: str, args: Sequence[object], kwargs: Mapping[str, object]) -> None:
    """Reports the call of a function that `effects` names."""
    with outermost() as is_reported:
        if is_reported:
            _report_arguments("call", values.item_name(name), args, kwargs)


def _report_arguments(
    store: str, name: str, args: Sequence[object], kwargs: Mapping[str, object]
) -> None:
    fields = values.plain({"args": args, "kwargs": kwargs})
    named = fields["kwargs"]
    shown = [*map(values.brief, fields["args"])]
    shown += [f"{key}={values.brief(one)}" for key, one in named.items()]
    headers = named["headers"] if isinstance(named.get("headers"), dict) else {}
    key = named.get("idempotency_key") or headers.get("Idempotency-Key")
    _report(store, name, fields, f"called {name}({', '.join(shown[:3])})", key)


def _is_result_discarded() -> bool:
    """Returns whether the call of a mock is a statement of its own, which no plain read is."""
    for frame in places.callers(sys._getframe()):
        module = frame.f_globals.get("__name__", "")
        if module not in PROCESS.libraries.mock_modules and not module.startswith("splitbrain."):
            later = (
                one for one in dis.get_instructions(frame.f_code) if one.offset > frame.f_lasti
            )
            return next((one.opname for one in later), None) == "POP_TOP"
    return False
