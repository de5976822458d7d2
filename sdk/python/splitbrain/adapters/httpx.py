"""httpx is the client of `app.asgi`, and the requests that an actor sends with it are effects."""

from __future__ import annotations

import asyncio
import contextlib
import re
from types import ModuleType
from typing import Any

from .. import wire
from ..app import values
from ..app.models import Correction
from ..app.state import PROCESS
from ..patching import Function
from ..race import effects, responses
from ..service import OutcomeUnknown, Refused
from .base import Adapter

HTTPX = Adapter("httpx", "0.29")
_PACKAGES = ("httpx", "httpx2")
#: The extension of a response that comes from `asgi_client`.
_MARK = "splitbrain"
#: The transports that lead to the application itself.
_OWN_TRANSPORTS = re.compile("ASGI|WSGI|TestClient")


def describe() -> None:
    PROCESS.libraries.carriers.update(_PACKAGES)
    PROCESS.libraries.result_readers.append(read_response)


def install_for_test() -> None:
    for package in _PACKAGES:
        HTTPX.on_import(package, _watch)


@HTTPX.guard
def asgi_client(application: Function) -> object:
    from http import cookiejar  # It is slow to import, and most applications do not need it.

    httpx = HTTPX.module("httpx")
    return httpx.AsyncClient(
        transport=_with_timeouts(httpx, httpx.ASGITransport(application)),
        timeout=None,
        base_url="http://testserver",
        # Its requests come from different users.
        cookies=cookiejar.CookieJar(cookiejar.DefaultCookiePolicy(allowed_domains=[])),
        event_hooks={"response": [_mark]},
        trust_env=False,
    )


def _with_timeouts(httpx: ModuleType, transport: Any) -> object:
    """The transport ignores them. As on a server, the application goes on after one."""
    handle = transport.handle_async_request

    async def handle_in_time(request: Any) -> object:
        seconds = request.extensions.get("timeout", {}).get("read")
        if seconds is None or not PROCESS.has(Correction.ASGI_TIMEOUTS):
            return await handle(request)

        response = asyncio.ensure_future(handle(request))
        await asyncio.wait([response], timeout=seconds)
        if not response.done():
            raise httpx.ReadTimeout("timed out", request=request)
        return response.result()

    HTTPX.replace(transport, "handle_async_request", handle_in_time)
    return transport


async def _mark(response: Any) -> None:
    response.extensions[_MARK] = True


@HTTPX.guard
def read_response(result: Any) -> object:
    """Turns a response of `asgi_client` into the fields or the failure of its handler."""
    if type(result).__name__ != "Response" or _MARK not in getattr(result, "extensions", ()):
        return result
    if result.status_code >= 500:
        raise OutcomeUnknown(str(result.status_code))
    if result.status_code >= 400:
        raise Refused(str(result.status_code))
    if result.status_code in (307, 308):
        wire.warn(
            "a handler returns a redirect, which counts as a success although its target has not "
            "run: check the path's last slash, or pass `follow_redirects=True`"
        )
    with contextlib.suppress(ValueError):
        if isinstance(body := result.json(), dict):
            return values.leaves({name: one for name, one in body.items() if name != "request"})
    return {}


def _watch(module: ModuleType) -> None:
    for kind in (module.Client, module.AsyncClient):
        HTTPX.wrap(kind, "_send_single_request", _report_and_send)


def _report_and_send(send: Function, client: Any, request: Any) -> object:
    transport = type(client._transport_for_url(request.url)).__name__
    if _OWN_TRANSPORTS.search(transport):
        return responses.note(send(client, request))
    with effects.outermost() as is_reported:
        if is_reported:
            content = getattr(request, "_content", None)
            effects.report_request(request.method, str(request.url), request.headers, content)
    return send(client, request)
