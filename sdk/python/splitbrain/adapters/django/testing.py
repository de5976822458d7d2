"""Adapts Django to a test with `race`: its test database, its test client and its mail."""

from __future__ import annotations

import contextlib
import sys
from collections.abc import Iterable
from types import ModuleType
from typing import Any, NoReturn

from ...app.state import PROCESS
from ...patching import Function
from ...race import checking, effects
from ...race.state import TEST
from . import DJANGO, caches, models, project, warm_up


def install_for_test() -> None:
    TEST.libraries.mappers.append(models.Mapper())
    TEST.libraries.marker_attributes.add("_state")
    TEST.libraries.before_freezing.append(_warm_up)
    TEST.libraries.before_check.append(_hide_outbox)
    PROCESS.policy.shared_stores.add("LocMemCache")
    caches.share_local_memory()
    project.separate_clients()
    DJANGO.on_import("django.core.mail.backends.locmem", _watch_mail)


def create_test_database() -> None:
    utilities = DJANGO.module("django.test.utils")
    utilities.setup_test_environment(debug=False)
    utilities.setup_databases(0, False, aliases={"default"}, serialized_aliases=set())


def _warm_up() -> None:
    if TEST.description.has_django:
        # A test that needs a broken URL or middleware meets the error itself.
        with contextlib.suppress(Exception):
            warm_up.prepare_requests()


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
