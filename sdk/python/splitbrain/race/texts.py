"""Turns the body of a response that is not JSON into fields, for the comparison of texts.

    <p>Order 17 of 3 May</p> ──▶ "Order # of # May", and a digest of "<p></p>"

Numbers, times and tokens are masked here. Splitbrain finds other generated words by experiment.
"""

from __future__ import annotations

import contextlib
import hashlib
import html
import re
from typing import Any

from ..app import values

#: A word with a digit, or one that is too long for a language.
_GENERATED = re.compile(r"(?<![\w-])(?:[a-zA-Z_-]*\d[\w-]*|[\w-]{20,})", re.ASCII)
#: Several masks in a row, as in a time, a fraction or base64.
_MASKS = re.compile(r"#(?:[:.,/+= ]*#)+")
_MARKUP = re.compile(
    r"<(?:script|style)\b.*?</(?:script|style)>|<!--.*?-->|</?[a-z!?][^<>]*>",
    re.DOTALL | re.IGNORECASE,
)
#: A field holds 1,024 bytes, and a character may take four.
_PART_CHARACTERS = 250
#: The rest of a longer text is compared by its digest.
_PARTS_MAX = 64


def fields_of(response: Any) -> dict[str, str]:
    """Returns no field if the response has no body to read."""
    if (body := _body(response)) is None:
        return {}

    kind = getattr(response, "headers", {}).get("Content-Type", "text/plain").partition(";")[0]
    if not kind.startswith("text/") and "xml" not in kind:
        return _parts(f"({kind})")
    text = body.decode(errors="replace")
    if "html" not in kind:
        return _parts(masked(text))

    markup = masked(" ".join(_MARKUP.findall(text)))
    words = masked(html.unescape(_MARKUP.sub(" ", text)))
    return {**_parts(words), "race.markup": hashlib.sha256(markup.encode()).hexdigest()[:12]}


def _body(response: Any) -> bytes | None:
    """Returns None for a stream, which may have no end, and for a template that is not rendered."""
    # Werkzeug's `data` would consume a stream.
    has_length = "Content-Length" in getattr(response, "headers", {})
    for name in ("content", "body", "data") if has_length else ("content", "body"):
        # Each library has its own error for a body that has not been read.
        with contextlib.suppress(Exception):
            if isinstance(body := getattr(response, name), bytes):
                return body
    return None


def masked(text: str) -> str:
    return _MASKS.sub("#", _GENERATED.sub("#", " ".join(text.replace("\0", " ").split())))


def _parts(text: str) -> dict[str, str]:
    parts = [
        text[start : start + _PART_CHARACTERS]
        for start in range(0, max(1, len(text)), _PART_CHARACTERS)
    ]
    if len(parts) > _PARTS_MAX:
        parts[_PARTS_MAX:] = [values.shortened("".join(parts[_PARTS_MAX:]), _PART_CHARACTERS)]
    return {f"race.text.{index}": part for index, part in enumerate(parts)}
