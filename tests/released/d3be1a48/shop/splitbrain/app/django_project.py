"""Points a Django project at the simulated database."""

from __future__ import annotations

import os
import threading
from contextvars import ContextVar
from importlib import import_module
from pathlib import Path
from types import ModuleType
from typing import Any

from .. import isolation, sources, wire
from . import database, files, warm_up
from .handlers import REGISTRY, Context
from .models import Models

_ENGINE = "django.db.backends.postgresql"
#: The options that say where the server is, or how to log in.
_ADDRESS_OPTIONS = ("host", "port", "service", "passfile", "ssl", "assume_role")

#: The persistent connections of each thread that a threaded server would have idle.
_idle: list[list[Any]] = []


def _redirect(alias: dict[str, Any]) -> None:
    if alias.get("ENGINE", "django.db.backends.").startswith("django.db.backends.") and (
        alias.get("ENGINE") not in (_ENGINE, f"{_ENGINE}_psycopg2")
    ):
        alias.update(ENGINE=_ENGINE, OPTIONS={})
    options = alias.get("OPTIONS", {}).items()
    alias["OPTIONS"] = {name: one for name, one in options if not name.startswith(_ADDRESS_OPTIONS)}
    alias.update(HOST=database.HOST, PORT=database.PORT, NAME=database.NAME, USER=database.NAME)


def _separate_clients(module: ModuleType) -> None:
    """Each test client listens to a global signal, and would raise the exceptions of all others."""
    current: ContextVar[object] = ContextVar("client", default=None)
    store = module.ClientMixin.store_exc_info

    def store_own(client: object, **options: Any) -> None:
        if current.get() is client:
            store(client, **options)

    def tracked(request: Any) -> Any:
        def call(client: object, **options: Any) -> Any:
            current.set(client)
            return request(client, **options)

        return call

    module.ClientMixin.store_exc_info = store_own
    for kind in (module.Client, module.AsyncClient):
        kind.request = tracked(kind.request)


def configure(module: str, overrides: dict[str, Any]) -> None:
    os.environ["DJANGO_SETTINGS_MODULE"] = module
    settings = import_module("django.conf").settings
    # The test client names this host.
    settings.ALLOWED_HOSTS = [*settings.ALLOWED_HOSTS, "testserver"]
    sources.claim(module)
    if wire.WIRE is not None:
        _replace_media(settings)
    for name, value in overrides.items():
        setattr(settings, name, value)
    settings.DATABASES.setdefault("default", {})
    for name, alias in settings.DATABASES.items():
        if "default" in (name, alias.get("TEST", {}).get("MIRROR")):
            _redirect(alias)
    isolation.on_import("django.test.client", _separate_clients)
    import_module("django").setup()
    REGISTRY.before_forks += [_warm_up, warm_up.fill_caches]
    REGISTRY.before_each.append(_take_connections)
    REGISTRY.after_each.append(_return_connections)


def _replace_media(settings: Any) -> None:
    original = settings.MEDIA_ROOT
    files.Original.media = os.path.abspath(original)
    settings.MEDIA_ROOT = files.MEDIA if isinstance(original, str) else Path(files.MEDIA)


def _take_connections(context: Context) -> None:
    """Each execution has a new thread, so it takes over the connections of an idle one."""
    if context._is_served and _idle:
        database_module = import_module("django.db")
        for connection in _idle.pop():
            connection._thread_ident = threading.get_ident()
            database_module.connections[connection.alias] = connection
        database_module.close_old_connections()


def _return_connections(context: Context) -> None:
    connections = import_module("django.db").connections
    if not (Models.since_4 and context._is_served):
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


def _warm_up() -> None:
    """Does once what each fork would otherwise do for its first request."""
    settings = import_module("django.conf").settings
    import_module("django.db").connections["default"].ops.compiler("SQLCompiler")
    import_module("django.core.handlers.wsgi").WSGIHandler()
    import_module("django.template").engines.all()
    for model in import_module("django.apps").apps.get_models():
        model._meta.get_fields()
    if getattr(settings, "ROOT_URLCONF", None):
        _ = import_module("django.urls").get_resolver().reverse_dict
