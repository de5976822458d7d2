"""Describes the cookies that an actor's responses set: a session, a token or a flash message.

    session=eyJ1c2VyIjoiYW5uIn0.aBc1.9fQ ──▶ session={"user":"ann"}

Frameworks sign their cookies, but seldom encrypt them. So the JSON in a value is decoded, and then
masked like the text of a page.
"""

from __future__ import annotations

import base64
import contextlib
import json
import re
import zlib
from collections.abc import Iterable
from typing import Any

from ..app import values
from . import texts

#: The size of a field, in bytes.
_LENGTH_MAX = 1_000
_COOKIES_MAX = 16


def fields_of(responses: Iterable[object]) -> dict[str, str]:
    """Returns a field for each cookie, with its last value."""
    latest = dict(pair for response in responses for pair in _set_by(response))
    # An empty value deletes a cookie.
    cookies = sorted(f"{name}={_content(value)}" for name, value in latest.items() if value)
    return {
        f"race.cookie.{index}": values.shortened(cookie, _LENGTH_MAX)
        for index, cookie in enumerate(cookies[:_COOKIES_MAX])
    }


def _set_by(response: Any) -> list[tuple[str, str]]:
    headers = getattr(response, "headers", None)
    read_all = getattr(headers, "get_list", None) or getattr(headers, "getlist", None)
    if read_all is not None:
        pairs = (line.partition(";")[0].partition("=") for line in read_all("set-cookie"))
        return [(name, value.strip('"')) for name, _, value in pairs]
    # Django keeps its cookies apart from the headers.
    jar = getattr(response, "cookies", None)
    if not isinstance(jar, dict):
        return []
    return [(name, str(getattr(morsel, "value", morsel))) for name, morsel in jar.items()]


def _content(value: str) -> str:
    documents = [found for part in re.split(r"[.:]", value) if (found := _json_in(part))]
    return texts.masked(" ".join(documents) or value)


def _json_in(part: str) -> str | None:
    """Returns the list or the object that a text encodes in base64, perhaps after compression."""
    with contextlib.suppress(ValueError):
        data = base64.urlsafe_b64decode(part + "==")
        with contextlib.suppress(zlib.error):
            data = zlib.decompress(data)
        if isinstance(json.loads(data), dict | list):
            return data.decode()
    return None
