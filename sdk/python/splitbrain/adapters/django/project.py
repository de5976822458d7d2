"""Points a Django project at the simulated database."""

from __future__ import annotations

import os
import threading
from contextvars import ContextVar
from pathlib import Path
from types import ModuleType
from typing import Any

from ... import sources, wire
from ...app import database, files
from ...app.handlers import REGISTRY, Execution
from ...app.models import Correction
from ...app.state import PROCESS
from ...patching import Function
from . import DJANGO, caches, models, warm_up

_ENGINE = "django.db.backends.postgresql"
#: The options that say where the server is, or how to log in.
_ADDRESS_OPTIONS = ("host", "port", "service", "passfile", "ssl", "assume_role")

#: The persistent connections of each thread that a threaded server would have idle.
_idle: list[list[Any]] = []
#: The test client whose request is being served.
_CLIENT: ContextVar[object] = ContextVar("client", default=None)


def describe() -> None:
    PROCESS.libraries.carriers.add("django")
    PROCESS.libraries.object_readers.append(models.read_object)
    PROCESS.libraries.client_importers.append(caches.import_redis)


def install() -> None:
    caches.warn_of_local_caches()


def default_aliases(databases: dict[str, dict[str, Any]]) -> list[dict[str, Any]]:
    """Returns the settings of the default database, and of its mirrors."""
    return [
        alias
        for name, alias in databases.items()
        if "default" in (name, alias.get("TEST", {}).get("MIRROR"))
    ]


def replace_engine(alias: dict[str, Any]) -> bool:
    """Returns whether it was another backend of Django's own. A project's backend stays."""
    engine = alias.get("ENGINE", "django.db.backends.")
    is_other = engine.startswith("django.db.backends.") and not engine.startswith(_ENGINE)
    if is_other:
        alias.update(ENGINE=_ENGINE, OPTIONS={})
    return bool(is_other)


def _redirect(alias: dict[str, Any]) -> None:
    replace_engine(alias)
    options = alias.get("OPTIONS", {}).items()
    alias["OPTIONS"] = {name: one for name, one in options if not name.startswith(_ADDRESS_OPTIONS)}
    alias.update(HOST=database.HOST, PORT=database.PORT, NAME=database.NAME, USER=database.NAME)


def separate_clients() -> None:
    """Each test client listens to a global signal, and would raise the exceptions of all others."""
    DJANGO.on_import("django.test.client", _patch_clients)


def _patch_clients(module: ModuleType) -> None:
    DJANGO.wrap(module.ClientMixin, "store_exc_info", _store_own_exception)
    for kind in (module.Client, module.AsyncClient):
        DJANGO.wrap(kind, "request", _track_request)


def _store_own_exception(store: Function, client: object, /, **options: object) -> None:
    if _CLIENT.get() is client:
        store(client, **options)


def _track_request(request: Function, client: object, /, **options: object) -> object:
    _CLIENT.set(client)
    return request(client, **options)


@DJANGO.guard
def configure(module: str, overrides: dict[str, object]) -> None:
    os.environ["DJANGO_SETTINGS_MODULE"] = module
    settings = DJANGO.module("django.conf").settings
    # The test client names this host.
    settings.ALLOWED_HOSTS = [*settings.ALLOWED_HOSTS, "testserver"]
    sources.claim(module)
    if wire.WIRE is not None:
        _replace_media(settings)
    for name, value in overrides.items():
        setattr(settings, name, value)
    settings.DATABASES.setdefault("default", {})
    for alias in default_aliases(settings.DATABASES):
        _redirect(alias)
    separate_clients()
    DJANGO.module("django").setup()
    REGISTRY.before_forks += [warm_up.prepare_requests, warm_up.fill_caches]
    REGISTRY.before_each.append(_take_connections)
    REGISTRY.after_each.append(_return_connections)


def _replace_media(settings: Any) -> None:
    original = settings.MEDIA_ROOT
    PROCESS.original_media = os.path.abspath(original)
    settings.MEDIA_ROOT = files.MEDIA if isinstance(original, str) else Path(files.MEDIA)


@DJANGO.guard
def _take_connections(execution: Execution) -> None:
    """Each execution has a new thread, so it takes over the connections of an idle one."""
    if execution.is_served and _idle:
        database_module = DJANGO.module("django.db")
        for connection in _idle.pop():
            connection._thread_ident = threading.get_ident()
            database_module.connections[connection.alias] = connection
        database_module.close_old_connections()


@DJANGO.guard
def _return_connections(execution: Execution) -> None:
    connections = DJANGO.module("django.db").connections
    if not (PROCESS.has(Correction.PERSISTENT_CONNECTIONS) and execution.is_served):
        connections.close_all()
        return

    kept = []
    for alias in connections:
        if hasattr(connections._connections, alias):
            connection = connections[alias]
            if connection.settings_dict["CONN_MAX_AGE"] == 0:
                connection.close()
            else:
                connection.close_if_unusable_or_obsolete()
                kept.append(connection)
    if kept:
        _idle.append(kept)
