"""Routes the application's `requests` to a simulated API, with the library `responses`."""

import json

import requests
import responses

from splitbrain import app


def route(method: str, url: str, operation: str) -> None:
    """Makes a request with a JSON body call an operation, such as `"psp.charge"`."""

    def respond(request: requests.PreparedRequest) -> tuple[int, dict[str, str], str]:
        key, fields = request.headers.get("Idempotency-Key"), json.loads(request.body or "{}")
        timeout = request.req_kwargs["timeout"]
        context = app.context().within(timeout[1] if isinstance(timeout, tuple) else timeout)
        try:
            answer = context.call(operation, idempotency_key=key, **fields)
        except app.OutcomeUnknown as error:
            raise requests.ReadTimeout(request=request) from error
        except app.Conflict:
            return 503, {}, "{}"
        except app.Refused:
            return 402, {}, "{}"
        return 200, {}, json.dumps(answer, default=str)

    responses.add_callback(method, url, respond, content_type="application/json")
    responses.start()
