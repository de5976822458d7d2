"""Routes `httpx` clients, with or without `async`, to simulated APIs and services."""

import asyncio
import json
from collections.abc import Mapping
from typing import Any
from unittest import mock

import httpx

from splitbrain import app


def route(operations: Mapping[str, str], services: Mapping[str, str] | None = None) -> None:
    """`operations` has the operation for each URL of an external API, such as `"psp.charge"`.
    `services` has the handler for each host of your own, which passes its requests to `serve`."""

    def respond(_transport: object, request: httpx.Request) -> httpx.Response:
        context = app.context().within(request.extensions["timeout"]["read"])
        try:
            if services and request.url.host in services:
                return _call_service(context, services[request.url.host], request)
            return _call_api(context, operations[str(request.url)], request)
        except app.OutcomeUnknown as error:
            raise httpx.ReadTimeout("timed out", request=request) from error
        except app.Conflict:
            return httpx.Response(503)
        except app.Refused:
            return httpx.Response(402)

    async def respond_async(transport: object, request: httpx.Request) -> httpx.Response:
        # `call` blocks its thread, and the event loop must go on meanwhile.
        return await asyncio.to_thread(respond, transport, request)

    mock.patch.object(httpx.HTTPTransport, "handle_request", respond).start()
    mock.patch.object(httpx.AsyncHTTPTransport, "handle_async_request", respond_async).start()


def _call_api(context: app.Context, operation: str, request: httpx.Request) -> httpx.Response:
    key, fields = request.headers.get("Idempotency-Key"), json.loads(request.content or "{}")
    answer = context.call(operation, idempotency_key=key, **fields)
    return httpx.Response(200, text=json.dumps(answer, default=str))


def _call_service(context: app.Context, handler: str, request: httpx.Request) -> httpx.Response:
    parts = [request.method, str(request.url), dict(request.headers), request.content.decode()]
    answer = context.call(handler, http=json.dumps(parts))
    return httpx.Response(int(answer["status"]), text=str(answer["body"]))


async def serve(client: httpx.AsyncClient, context: app.Context) -> dict[str, Any]:
    """Passes another service's request to the client that `app.asgi` has returned."""
    method, url, headers, body = json.loads(context.fields["http"])
    response = await client.request(method, url, headers=headers, content=body)
    return {"http": None, "status": response.status_code, "body": response.text}
