"""responses, requests-mock and respx raise the project's exceptions, and keep records of calls.

Nothing of theirs is replaced unless it exists, so any version works.
"""

from __future__ import annotations

import sys

from ..app.state import PROCESS
from ..race import checking
from ..race.state import TEST

#: The properties in which they record calls, by their module and class.
_RECORDS = {
    ("responses", "RequestsMock"): "calls",
    ("responses", "BaseResponse"): "calls call_count",
    ("requests_mock.adapter", "_RequestHistoryTracker"): "called call_count last_request",
    ("respx.models", "Route"): "called call_count",
}


def describe() -> None:
    PROCESS.libraries.relays.update(
        (name, "get_response") for name in ("requests_mock", "responses")
    )


def install_for_test() -> None:
    TEST.libraries.before_check.append(_hide_records)


def _hide_records() -> None:
    for (module, class_name), names in _RECORDS.items():
        kind = getattr(sys.modules.get(module), class_name, object)
        for name in names.split():
            checking.hide_property(kind, name, recorders=["_on_request"])
