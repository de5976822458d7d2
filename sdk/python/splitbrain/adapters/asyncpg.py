"""asyncpg uses the sockets of asyncio, so it needs a patch only to ignore a test's address."""

from __future__ import annotations

import urllib.parse
from types import ModuleType
from typing import Any

from ..app import database
from ..app.state import PROCESS
from ..patching import Function
from ..race import databases
from .base import Adapter

ASYNCPG = Adapter("asyncpg", "0.32")


def describe() -> None:
    PROCESS.libraries.drivers.append("asyncpg")
    PROCESS.libraries.carriers.add("asyncpg")


def install_for_test() -> None:
    ASYNCPG.on_import("asyncpg.connect_utils", _redirect)


def _redirect(module: ModuleType) -> None:
    ASYNCPG.wrap(module, "_parse_connect_arguments", _parse_redirected)


def _parse_redirected(parse: Function, /, **options: Any) -> object:
    databases.use(options["database"] or urllib.parse.urlsplit(options["dsn"] or "").path[1:])
    return parse(**{**options, **databases.ADDRESS, "database": database.NAME, "ssl": False})
