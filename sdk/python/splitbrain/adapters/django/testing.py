"""Adapts Django to a test with `race`: its test database, test cases, test client and mail."""

from __future__ import annotations

import contextlib
import sys
from collections.abc import Iterable
from types import ModuleType
from typing import Any, NoReturn

from ... import guards
from ...app.state import PROCESS
from ...patching import Function
from ...race import checking, effects, responses
from ...race.state import TEST
from . import DJANGO, caches, models, project, warm_up

#: The setting that replaces another database of Django's own, in the tests with `race`.
_USE_POSTGRESQL = "SPLITBRAIN_USE_POSTGRESQL"


def install_for_test() -> None:
    TEST.libraries.mappers.append(models.Mapper())
    TEST.libraries.marker_attributes.add("_state")
    TEST.libraries.before_freezing.append(_warm_up)
    TEST.libraries.before_check.append(_hide_outbox)
    PROCESS.policy.shared_stores.add("LocMemCache")
    caches.share_local_memory()
    project.separate_clients()
    DJANGO.on_import("django.test.client", _watch_clients)
    DJANGO.on_import("django.core.mail.backends.locmem", _watch_mail)
    DJANGO.on_import("django.test.testcases", _commit_test_data)
    DJANGO.on_import("django.db.utils", _watch_settings)
    DJANGO.on_import("django.db.backends.base.base", _watch_connections)


def create_test_database() -> None:
    utilities = DJANGO.module("django.test.utils")
    utilities.setup_test_environment(debug=False)
    utilities.setup_databases(0, False, aliases={"default"}, serialized_aliases=set())


def _commit_test_data(module: ModuleType) -> None:
    """`TestCase` keeps its data in a transaction, which no other process could see."""
    DJANGO.replace(module.TestCase, "_enter_atomics", classmethod(lambda _cls: {}))
    DJANGO.replace(module.TestCase, "_rollback_atomics", classmethod(lambda _cls, _atomics: None))
    # It would copy an object of `setUpTestData` at its first use, which may be in an actor. That
    # copy would keep its old values. Only one test runs, so it needs none.
    DJANGO.replace(module, "TestData", lambda _name, value: value)


def _watch_settings(module: ModuleType) -> None:
    DJANGO.wrap(module.ConnectionHandler, "configure_settings", _configure_databases)


def _configure_databases(configure: Function, handler: object, /, databases: object) -> object:
    configured = configure(handler, databases)
    if getattr(DJANGO.module("django.conf").settings, _USE_POSTGRESQL, False):
        for alias in project.default_aliases(configured):
            if project.replace_engine(alias):
                alias["NAME"], alias["TEST"]["NAME"] = "django", None
    return configured


def _watch_connections(module: ModuleType) -> None:
    DJANGO.wrap(module.BaseDatabaseWrapper, "connect", _check_vendor)


def _check_vendor(connect: Function, wrapper: Any, /) -> None:
    if wrapper.alias == "default" and wrapper.vendor in ("sqlite", "mysql", "oracle"):
        guards.refuse(
            f"the test uses {wrapper.display_name}, whose races `race` cannot see: add "
            f"`{_USE_POSTGRESQL} = True` to Django's settings, and install psycopg. Only the tests "
            "with `race` then use PostgreSQL, and no server has to run"
        )
    connect(wrapper)


def _warm_up() -> None:
    if TEST.description.has_django:
        # A test that needs a broken URL or middleware meets the error itself.
        with contextlib.suppress(Exception):
            warm_up.prepare_requests()
            warm_up.fill_caches()


def _watch_clients(module: ModuleType) -> None:
    for kind in (module.Client, module.AsyncClient):
        DJANGO.wrap(kind, "request", responses.send_and_note)


def _watch_mail(module: ModuleType) -> None:
    DJANGO.wrap(module.EmailBackend, "send_messages", _send_and_report)


def _send_and_report(send: Function, backend: object, /, messages: Iterable[Any]) -> object:
    count = send(backend, messages)
    if TEST.observed is not None:
        for message in messages:
            effects.report_mail(message.recipients(), message.subject, message.body)
    return count


class _Outbox:
    def _read(self, *_arguments: object) -> NoReturn:
        checking.refuse_read("`mail.outbox`")

    __len__ = __iter__ = __getitem__ = __eq__ = __getattr__ = _read


def _hide_outbox() -> None:
    if (mail := sys.modules.get("django.core.mail")) is not None:
        vars(mail)["outbox"] = _Outbox()
