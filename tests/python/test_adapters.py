"""The adapters, on small imitations of their libraries. `tests/server` has the real ones."""

import dataclasses
import sys
import unittest
from pathlib import Path
from types import ModuleType, SimpleNamespace
from typing import Any
from unittest import mock

sys.path.insert(0, str(Path(__file__).resolve().parents[2] / "sdk/python"))

from splitbrain import isolation
from splitbrain.adapters import base, httpx, installation, sqlalchemy
from splitbrain.adapters.django import models
from splitbrain.app import state as process_state
from splitbrain.app import values
from splitbrain.isolation import Sandbox
from splitbrain.patching import Function
from splitbrain.race import references
from splitbrain.race import state as test_state
from splitbrain.service import OutcomeUnknown, Refused

LIBRARY = base.Adapter("imaginary-library", "2 to 3")


class AdapterTest(unittest.TestCase):
    """Describes the libraries, in a state that ends with the test."""

    def setUp(self) -> None:
        self.hooks: dict[str, list[Function]] = {}
        patches: list[Any] = [
            mock.patch.object(Sandbox, "current", Sandbox(None, 0), create=True),
            mock.patch.object(process_state.PROCESS, "libraries", process_state.Libraries()),
            mock.patch.object(process_state.PROCESS, "policy", process_state.Policy()),
            mock.patch.object(test_state.TEST, "libraries", test_state.Libraries()),
            mock.patch.object(isolation, "on_import", self.record_hook),
            mock.patch.dict("os.environ"),
        ]
        for patch in patches:
            patch.start()
            self.addCleanup(patch.stop)
        installation.describe_libraries()

    def record_hook(self, module: str, hook: Function) -> None:
        self.hooks.setdefault(module, []).append(hook)


class Patches(AdapterTest):
    def test_a_wrapper_gets_the_original(self) -> None:
        library = SimpleNamespace(double=lambda number: 2 * number)
        LIBRARY.wrap(library, "double", lambda double, number: double(number) + 1)
        self.assertEqual(library.double(number=3), 7)

    def test_a_missing_name_is_refused_with_the_supported_versions(self) -> None:
        with self.assertRaisesRegex(RuntimeError, "has no `send`: use imaginary-library 2 to 3"):
            LIBRARY.replace(ModuleType("library"), "send", print)
        self.assertIsNotNone(Sandbox.current.refusal)

    def test_a_missing_module_is_refused_but_a_missing_library_is_not(self) -> None:
        with self.assertRaisesRegex(RuntimeError, r"there is no module json\.moved"):
            LIBRARY.module("json.moved")
        with self.assertRaises(ModuleNotFoundError):
            LIBRARY.module("imaginary_library.client")

    def test_an_error_of_the_application_passes_unchanged(self) -> None:
        library = SimpleNamespace(call=lambda: SimpleNamespace().typo)
        LIBRARY.wrap(library, "call", lambda call: call())
        self.assertRaises(AttributeError, library.call)
        self.assertIsNone(Sandbox.current.refusal)

    def test_no_adapter_fails_on_a_module_that_lacks_everything(self) -> None:
        installation.install_for_application()
        installation.install_for_test()
        refused = set()
        for name, hooks in self.hooks.items():
            for hook in hooks:
                try:
                    hook(ModuleType(name))
                except RuntimeError as error:
                    self.assertRegex(str(error), "^splitbrain does not support .*: use ")
                    refused.add(name.partition(".")[0])
        self.assertLessEqual(
            {"asyncpg", "celery", "django", "psycopg", "psycopg2", "redis"}, refused
        )


class Model:
    """Like one of Django."""

    def __init__(self) -> None:
        self.pk, self.stock, self._state = 7, 2, None


class Mapped:
    """Like an object of SQLAlchemy."""

    def __init__(self) -> None:
        self.id, self.stock = 7, 2
        mapper = SimpleNamespace(column_attrs={"id": None, "stock": None})
        self._sa_instance_state = SimpleNamespace(identity=(7,), key="key", mapper=mapper)


class Mappers(AdapterTest):
    def test_an_object_counts_by_its_key_unless_it_is_a_copy(self) -> None:
        self.assertEqual(values.plain([Model(), Mapped()]), [{"Model": 7}, {"Mapped": [7]}])
        self.assertEqual(values.plain(Model(), has_rows=True), {"Model": {"pk": 7, "stock": 2}})

    def test_an_actor_uses_an_object_unless_it_reads_only_its_key(self) -> None:
        test_state.TEST.libraries.mappers += [models.Mapper(), sqlalchemy.Mapper()]
        read, named = Mapped(), Mapped()

        def actor() -> object:
            return read.stock, named.id

        self.assertEqual(references.stored_objects(actor, skips_identifiers=True), [read])

    def test_a_session_of_an_old_sqlalchemy_is_refused(self) -> None:
        module = SimpleNamespace(_sessions={1: object()})
        with (
            mock.patch.dict(sys.modules, {"sqlalchemy.orm.session": module}),
            self.assertRaisesRegex(RuntimeError, r"'in_transaction': use SQLAlchemy 1\.4"),
        ):
            sqlalchemy.Mapper().before_search()


@dataclasses.dataclass
class Response:
    """Like one of httpx."""

    status_code: int
    extensions: dict[str, bool]

    def json(self) -> object:
        return {"order": {"id": 3}}


class Responses(AdapterTest):
    def test_a_response_of_the_asgi_client_is_the_outcome_of_its_handler(self) -> None:
        marked = {"splitbrain": True}
        self.assertEqual(httpx.read_response(Response(201, marked)), {"order.id": 3})
        self.assertRaises(Refused, httpx.read_response, Response(404, marked))
        self.assertRaises(OutcomeUnknown, httpx.read_response, Response(503, marked))

    def test_another_response_is_left_alone(self) -> None:
        self.assertEqual(httpx.read_response(Response(404, {})), Response(404, {}))
