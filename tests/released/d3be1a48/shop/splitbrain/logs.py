"""Gives each boot of a node its own handlers and filters of `logging`.

Loggers are shared, because libraries hold them. But each boot runs the program's configuration
again, so shared handlers would print every line once for each boot so far.
"""

from __future__ import annotations

import logging
from collections.abc import Iterator
from types import ModuleType
from typing import Any

from . import isolation
from .isolation import Sandbox


def _per_node(name: str) -> property:
    """Returns a list attribute of loggers that is empty after each boot."""

    def store(logger: logging.Logger, value: list[Any]) -> None:
        if Sandbox.current is Sandbox.outside:
            vars(logger)[name] = value
        else:
            Sandbox.current.state[logger, name] = value

    def load(logger: logging.Logger) -> Any:
        if Sandbox.current is Sandbox.outside:
            return vars(logger).setdefault(name, [])
        return Sandbox.current.state.setdefault((logger, name), [])

    return property(load, store)


def _in_effect(logger: logging.Logger, name: str) -> Any:
    """Returns the node's own list, or else the one from before the first boot. That one has what
    libraries configure, and what the program does under `if __name__ == ...`."""
    return getattr(logger, name) or vars(logger).get(name, [])


def _handlers(logger: logging.Logger | None) -> Iterator[logging.Handler]:
    while logger is not None:
        yield from _in_effect(logger, "handlers")
        logger = logger.parent if logger.propagate else None


def _call_handlers(logger: logging.Logger, record: logging.LogRecord) -> None:
    for handler in list(_handlers(logger)) or filter(None, [logging.lastResort]):
        if record.levelno >= handler.level:
            handler.handle(record)


def _filter(logger: logging.Logger, record: logging.LogRecord) -> Any:
    filterer = logging.Filterer()
    filterer.filters = _in_effect(logger, "filters")
    return filterer.filter(record)


def _keep_existing_loggers(config: ModuleType) -> None:
    """Stops `dictConfig` from disabling the loggers that an earlier boot has created."""
    handle = config._handle_existing_loggers
    vars(config)["_handle_existing_loggers"] = lambda old, kept, _disable: handle(old, kept, False)


def install() -> None:
    replacements = {
        "handlers": _per_node("handlers"),
        "filters": _per_node("filters"),
        "callHandlers": _call_handlers,
        "filter": _filter,
    }
    for name, value in replacements.items():
        setattr(logging.Logger, name, value)
    isolation.on_import("logging.config", _keep_existing_loggers)
