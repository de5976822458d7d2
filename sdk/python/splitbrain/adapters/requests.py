"""The requests that an actor sends with `requests` are effects. The test's mocks still answer."""

from __future__ import annotations

import urllib.parse
from types import ModuleType
from typing import Any

from ..app.state import PROCESS
from ..patching import Function
from ..race import effects, responses
from .base import Adapter

REQUESTS = Adapter("requests", "2")


def describe() -> None:
    PROCESS.libraries.carriers.add("requests")


def install_for_test() -> None:
    REQUESTS.on_import("requests.sessions", _watch)


def _watch(module: ModuleType) -> None:
    REQUESTS.wrap(module.Session, "send", _report_and_send)


def _report_and_send(send: Function, session: object, /, request: Any, **options: object) -> object:
    # A test client with this host leads to the application itself.
    if urllib.parse.urlsplit(request.url).hostname == "testserver":
        return responses.note(send(session, request, **options))
    with effects.outermost() as is_reported:
        if is_reported:
            effects.report_request(request.method, str(request.url), request.headers, request.body)
        return send(session, request, **options)
