"""Fills the caches of libraries before the forks, which would each fill them for one request.

Nothing in `fill_caches` may run the application's own code, or change what a request does.
"""

from __future__ import annotations

import collections.abc
import contextlib
import sys
from importlib import import_module
from typing import Any

from . import DJANGO

#: The modules that Django imports for its first request, error page or template.
_LATE_MODULES = (
    "django.conf.urls",
    "django.template.loaders.app_directories",
    "django.template.loaders.cached",
    "encodings.idna",
    "encodings.unicode_escape",
)
#: The settings that name a class which Django imports at its first use.
_LATE_SETTINGS = ("EMAIL_BACKEND", "MESSAGE_STORAGE")
#: The packages whose regular expressions most requests need.
_REQUEST_PACKAGES = tuple(f"django.{one}" for one in ("db", "http", "template", "test", "utils"))


@DJANGO.guard
def prepare_requests() -> None:
    """Does once what each fork would otherwise do for its first request."""
    settings = import_module("django.conf").settings
    import_module("django.db").connections["default"].ops.compiler("SQLCompiler")
    import_module("django.core.handlers.wsgi").WSGIHandler()
    import_module("django.template").engines.all()
    for model in import_module("django.apps").apps.get_models():
        model._meta.get_fields()
    if getattr(settings, "ROOT_URLCONF", None):
        _ = import_module("django.urls").get_resolver().reverse_dict


def _import_modules(settings: Any) -> None:
    named = [getattr(settings, name).rpartition(".")[0] for name in _LATE_SETTINGS]
    for name in (*_LATE_MODULES, *(one for one in named if one.startswith("django."))):
        import_module(name)


def _compile_patterns(_settings: Any) -> None:
    lazy = import_module("django.utils.functional").SimpleLazyObject
    modules = [one for name, one in sys.modules.items() if name.startswith(_REQUEST_PACKAGES)]
    for value in [value for module in modules for value in vars(module).values()]:
        if type(value) is lazy and value._setupfunc.__module__ == "django.utils.regex_helper":
            _ = value.pattern


def _prepare_models(_settings: Any) -> None:
    for model in import_module("django.apps").apps.get_models():
        for name in ("managers_map", "base_manager", "fields_map", "_forward_fields_map"):
            getattr(model._meta, name)
        for field in model._meta.concrete_fields:
            _ = field.cached_col


def _prepare_urls(_settings: Any) -> None:
    urls = import_module("django.urls.resolvers")
    root = urls.get_resolver()
    _ = root.pattern.regex
    for prefix, resolver in root.namespace_dict.values():
        if prefix:
            converters = tuple(resolver.pattern.converters.items())
            _ = urls.get_ns_resolver(prefix, resolver, converters).reverse_dict


def _load_locale(settings: Any) -> None:
    if "babel.core" in sys.modules:
        name = import_module("django.utils.translation").to_locale(settings.LANGUAGE_CODE)
        _ = sys.modules["babel.core"].Locale.parse(name).currency_formats
        sys.modules["babel.core"].get_global("currency_fractions")


def _check_abstract_classes(_settings: Any) -> None:
    """The first check of a class asks every subclass of the abstract one."""
    for abstract in ("Iterable", "Iterator", "Mapping", "Sequence"):
        for kind in (bool, bytes, dict, float, int, list, str, tuple, type(None)):
            issubclass(kind, getattr(collections.abc, abstract))


def fill_caches() -> None:
    settings = import_module("django.conf").settings
    for step in (
        _import_modules,
        _compile_patterns,
        _prepare_models,
        _prepare_urls,
        _load_locale,
        _check_abstract_classes,
    ):
        # Another version of a library may lack a name. A real error recurs in a request.
        with contextlib.suppress(Exception):
            step(settings)
