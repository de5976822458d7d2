"""Reports what an actor would do outside in production: mail, HTTP requests, and calls of mocks.

The project's own test doubles still answer. A request or a call that only reads is no effect.
"""

from __future__ import annotations

import contextlib
import functools
import json
import re
import urllib.parse
from collections.abc import Iterator
from contextvars import ContextVar
from types import ModuleType
from typing import Any

from .. import isolation
from ..app import values
from . import checking, host, plugin
from .host import Host

_SAFE_METHODS = ("GET", "HEAD", "OPTIONS")
#: The transports of httpx that lead to the application itself.
_OWN_TRANSPORTS = re.compile("ASGI|WSGI|TestClient")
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
def _outermost() -> Iterator[bool]:
    """Yields whether to report an effect. A double may be built from another, as from a mock."""
    is_reported = Host.observed is not None and not _IS_REPORTING.get()
    token = _IS_REPORTING.set(True)
    try:
        yield is_reported
    finally:
        _IS_REPORTING.reset(token)


def _report(store: str, item: str | None, fields: dict[str, Any], text: str, key: Any) -> None:
    """A provider performs the calls with one idempotency key only once."""
    name = store if item is None else f"{store}.{item}"
    earlier = checking.recorded()
    identity = f"effect {len(earlier)}" if key is None else f"{name} {key}"
    if identity not in earlier:
        checking.record(identity, checking.Effect(name, fields))
        host.emit(store, item, values.leaves(fields))
    host.access(name, "call", text)


def _watch_mail(module: ModuleType) -> None:
    send = module.EmailBackend.send_messages

    def send_messages(backend: object, messages: Any) -> Any:
        count = send(backend, messages)
        for message in messages if Host.observed is not None else ():
            fields = {"to": message.recipients(), "subject": message.subject, "body": message.body}
            text = f"sent the mail {values.brief(str(message.subject))}"
            _report("mail", None, values.plain(fields), text, None)
        return count

    module.EmailBackend.send_messages = send_messages


def _report_request(request: Any, content: Any) -> None:
    if request.method in _SAFE_METHODS:
        return
    url = urllib.parse.urlsplit(str(request.url))
    body = values.plain(content)
    if isinstance(body, str) and "urlencoded" in request.headers.get("Content-Type", ""):
        body = dict(urllib.parse.parse_qsl(body))
    elif isinstance(body, str):
        with contextlib.suppress(ValueError):
            body = json.loads(body)

    path = values.segments(f"{url.path}?{url.query}")
    fields = {"method": request.method, "path": path, "body": body}
    text = f"sent {request.method} {url.hostname}{url.path}"
    key = request.headers.get("Idempotency-Key")
    _report("http", values.item_name(url.hostname or ""), fields, text, key)


def _watch_requests(module: ModuleType) -> None:
    original = module.Session.send

    @functools.wraps(original)
    def send(session: Any, request: Any, **options: Any) -> Any:
        if urllib.parse.urlsplit(request.url).hostname == "testserver":
            return original(session, request, **options)
        with _outermost() as is_reported:
            if is_reported:
                _report_request(request, request.body)
            return original(session, request, **options)

    module.Session.send = send


def _watch_httpx(module: ModuleType) -> None:
    def watched(original: Any) -> Any:
        def send(client: Any, request: Any) -> Any:
            transport = type(client._transport_for_url(request.url)).__name__
            with _outermost() as is_reported:
                if is_reported and not _OWN_TRANSPORTS.search(transport):
                    _report_request(request, getattr(request, "_content", None))
            return original(client, request)

        return send

    for kind in (module.Client, module.AsyncClient):
        kind._send_single_request = watched(kind._send_single_request)


@functools.cache
def _note_uncompared(name: str) -> None:
    if "__" not in name:
        plugin.write(f"{name}.mock", "")


def _watch_mocks(module: ModuleType) -> None:
    count = module.CallableMixin._increment_mock_call

    def count_and_report(mock: Any, /, *args: Any, **kwargs: Any) -> None:
        count(mock, *args, **kwargs)
        with _outermost() as is_reported:
            name = values.item_name(mock._extract_mock_name()).removeprefix("mock.")
            # A spy lets the real function run.
            is_harmless = _HARMLESS.search(name) or mock._mock_wraps is not None
            if is_reported and is_harmless:
                _note_uncompared(name)
            elif is_reported:
                fields = values.plain({"args": args, "kwargs": kwargs})
                named = fields["kwargs"]
                shown = [*map(values.brief, fields["args"])]
                shown += [f"{key}={values.brief(one)}" for key, one in named.items()]
                headers = named["headers"] if isinstance(named.get("headers"), dict) else {}
                key = named.get("idempotency_key") or headers.get("Idempotency-Key")
                _report("mock", name, fields, f"called {name}({', '.join(shown[:3])})", key)

    module.CallableMixin._increment_mock_call = count_and_report


def install() -> None:
    isolation.on_import("django.core.mail.backends.locmem", _watch_mail)
    isolation.on_import("requests.sessions", _watch_requests)
    for name in ("httpx", "httpx2"):
        isolation.on_import(name, _watch_httpx)
    for name in ("unittest.mock", "mock.mock"):
        isolation.on_import(name, _watch_mocks)
