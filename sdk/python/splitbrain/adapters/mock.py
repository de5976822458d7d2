"""An actor's call of a mock is an effect, with `unittest.mock` and with its backport `mock`."""

from __future__ import annotations

import sys
from types import ModuleType
from typing import Any

from ..app import values
from ..app.state import PROCESS
from ..patching import Function
from ..race import checking, effects
from ..race.state import TEST
from .base import Adapter

MOCK = Adapter("mock", "5, or `unittest.mock`")
_MODULES = ("unittest.mock", "mock.mock")
#: The properties in which a mock records its calls, by their class.
_RECORDS = {
    "NonCallableMock": "called call_count call_args call_args_list mock_calls",
    "AsyncMockMixin": "await_count await_args await_args_list",
}
_RECORDERS = ("_increment_mock_call", "_execute_mock_call")


def describe() -> None:
    PROCESS.libraries.mock_modules.update(_MODULES)


def install_for_test() -> None:
    for name in _MODULES:
        MOCK.on_import(name, _watch)
    TEST.libraries.before_check.append(_hide_records)
    TEST.libraries.marker_attributes.add("_mock_name")


def _watch(module: ModuleType) -> None:
    MOCK.wrap(module.CallableMixin, "_increment_mock_call", _count_and_report)


def _count_and_report(count: Function, mock: Any, /, *args: object, **kwargs: object) -> None:
    count(mock, *args, **kwargs)
    with effects.outermost() as is_reported:
        if is_reported:
            name = values.item_name(mock._extract_mock_name()).removeprefix("mock.")
            effects.report_call(name, args, kwargs, _kind_of(mock))


def _kind_of(mock: Any) -> effects.MockKind:
    # `effects` also covers the attributes of its mocks.
    owner = mock
    while owner is not None:
        if any(owner is named for named in TEST.effect_mocks):
            return "effect"
        owner = owner._mock_parent
    return "other" if mock._mock_wraps is None else "spy"


def _hide_records() -> None:
    for module in _MODULES:
        for class_name, names in _RECORDS.items():
            kind = getattr(sys.modules.get(module), class_name, object)
            for name in names.split():
                checking.hide_property(kind, name, _RECORDERS)
