"""Reports what an actor would do outside in production: mail, HTTP requests, and calls of mocks.

The project's own test doubles still answer. A request or a call that only reads is no effect.
"""

from __future__ import annotations

import contextlib
import functools
import json
import re
import urllib.parse
from collections.abc import Iterator, Mapping, Sequence
from contextvars import ContextVar

from ..app import values
from . import checking, host
from .state import TEST

_SAFE_METHODS = ("GET", "HEAD", "OPTIONS")
#: The names of mocks that read, wait, log, measure or create a client, and of special methods.
_HARMLESS = re.compile(
    r"(^|\.)_*(get|list|fetch|retrieve|read|find|load|lookup|search|is|has|can|exists|verify"
    r"|validate|random|log)(_\w*)?$"
    r"|(^|\.)(json|raise_for_status|now|utcnow|today|time|sleep|uuid4|close|timing|__\w+)$"
    r"|(^|\.)_*(?i:log|logger|logging|statsd|metrics|tracer)\."
    r"|^(?!Create|Update|Delete)([A-Z]\w*)?(API|Api|Client|Gateway|Service|Session|Stub)$"
)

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
    name: str, args: Sequence[object], kwargs: Mapping[str, object], *, is_spy: bool
) -> None:
    """Reports the call of a mock. A spy lets the real function run."""
    if is_spy or _HARMLESS.search(name):
        _note_uncompared(name)
        return

    fields = values.plain({"args": args, "kwargs": kwargs})
    named = fields["kwargs"]
    shown = [*map(values.brief, fields["args"])]
    shown += [f"{key}={values.brief(one)}" for key, one in named.items()]
    headers = named["headers"] if isinstance(named.get("headers"), dict) else {}
    key = named.get("idempotency_key") or headers.get("Idempotency-Key")
    _report("mock", name, fields, f"called {name}({', '.join(shown[:3])})", key)


@functools.cache
def _note_uncompared(name: str) -> None:
    if "__" not in name:
        TEST.folder.note_uncompared_mock(name)
