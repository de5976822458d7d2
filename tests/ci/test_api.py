"""The list of the API has what users see, and reports a type that they cannot name."""

import unittest
from typing import Any

from api import Api

HIDDEN = [{"other": "#[doc(hidden)]"}]


def item(
    number: int, name: str, inner: Any, attributes: Any = (), visibility: str = "public"
) -> Any:
    fields = {"name": name, "inner": inner, "attrs": attributes, "visibility": visibility}
    return {"id": number, "crate_id": 0, "links": {}, **fields}


def crate(field_attributes: Any = ()) -> Api:
    """Has `Plan`, whose field `setup` has a type of a hidden module."""
    setup = {"resolved_path": {"path": "engine::Setup", "id": 3, "args": None}}
    items = [
        item(0, "crate", {"module": {"items": [1, 2]}}),
        item(1, "engine", {"module": {"items": [3, 4]}}, HIDDEN),
        item(2, "", {"use": {"name": "Plan", "id": 4}}),
        item(3, "Setup", {"struct": {"kind": "unit", "impls": []}}),
        item(4, "Plan", {"struct": {"kind": {"plain": {"fields": [5, 6, 7]}}, "impls": []}}),
        item(5, "seed", {"struct_field": {"primitive": "u64"}}),
        item(6, "setup", {"struct_field": setup}, field_attributes),
        item(7, "cache", {"struct_field": setup}, visibility="crate"),
    ]
    return Api({"root": 0, "index": {str(it["id"]): it for it in items}})


class Lists(unittest.TestCase):
    def test_hidden_and_private_items_are_omitted(self) -> None:
        api = crate(HIDDEN)
        self.assertEqual(list(api.lines()), ["struct Plan", "    field seed: u64"])
        self.assertEqual(list(api.problems()), [])

    def test_a_hidden_type_in_a_signature_is_a_problem(self) -> None:
        [problem] = crate().problems()
        self.assertIn("Plan::setup uses Setup", problem)
