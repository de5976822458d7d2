"""Runs an unmodified application as the services of a `System`, on a real PostgreSQL.

    from splitbrain import app  # Before the application and its drivers.

    app.django("shop.settings")

    @app.setup
    def setup() -> None:
        call_command("migrate")

    @app.handler("web.checkout")
    def checkout(ctx: app.Context) -> None:
        Client().post("/checkout/", {"item": ctx.fields["item"]})

    app.main()

Under splitbrain, importing this package makes time, randomness and threads virtual, and cuts the
process off from the network. `server` forks an `instance` for each boot, `scheduler` runs its
threads one at a time, and `database` and `redis` carry the bytes of its clients. `processes`,
`files` and `addresses` hide the machine, and `errors` and `background` tell bugs from outages.
`unmocked` keeps the application's mocks from these modules, and `bytecode` compiles its late
imports once. `messages` has the events and effects, and `state` what these modules share. All
knowledge of other libraries is in `splitbrain.adapters`.
"""

from __future__ import annotations

import sys
from collections.abc import Callable
from typing import Any, TypeVar, overload

from .. import wire
from ..service import Conflict, OutcomeUnknown, Refused

if sys.platform != "linux":
    raise ImportError("splitbrain.app needs Linux; elsewhere, use a container or WSL")

from ..adapters import httpx as _httpx
from ..adapters import installation as _adapters
from ..adapters.celery import jobs as _celery
from ..adapters.django import project as _django
from . import asgi_server, commands, database, server
from .handlers import REGISTRY, Context, context

__all__ = [
    "Conflict",
    "Context",
    "OutcomeUnknown",
    "Refused",
    "asgi",
    "celery",
    "command",
    "context",
    "database_url",
    "django",
    "handler",
    "main",
    "setup",
    "startup",
]

_Handler = TypeVar("_Handler", bound=Callable[[Context], Any])
_Setup = TypeVar("_Setup", bound=Callable[[], Any])


def django(settings: str, /, **overrides: Any) -> None:
    """Sets Django up with this settings module, and points its default database at the simulation.
    The keywords replace settings, such as `EMAIL_BACKEND`."""
    _django.configure(settings, overrides)


def celery(application: str, /, *, queue: str) -> None:
    """Sends the tasks of the Celery application `"module:name"` to simulated queues. `queue` stands
    for Celery's default queue. A job has the last part of its task's name."""
    _celery.configure(application, queue)


def database_url(scheme: str = "postgresql") -> str:
    """Returns the URL of the simulated database: in each service, that leads to its own. SQLAlchemy
    takes a scheme that names its driver, such as `"postgresql+psycopg"`."""
    return f"{scheme}://{database.NAME}@/{database.NAME}?host={database.HOST}&port={database.PORT}"


@overload
def setup(target: str, /) -> Callable[[_Setup], _Setup]: ...
@overload
def setup(target: _Setup, /) -> _Setup: ...
def setup(target: Any, /) -> Any:
    """Registers the function that creates the tables and the first rows. It runs once, in a
    process of its own, and each seed starts from a copy of the database that it leaves. With
    several databases, each has its own: `@app.setup("orders_db")`."""
    is_named = isinstance(target, str)
    if REGISTRY.setup is not None or (target in REGISTRY.setups if is_named else REGISTRY.setups):
        raise ValueError("there is a second `@app.setup`: merge the two, or name their databases")
    if is_named:
        return lambda function: REGISTRY.setups.setdefault(target, function)
    REGISTRY.setup = target
    return target


def startup(name: str, /) -> Callable[[_Handler], _Handler]:
    """Registers a function that runs at each boot of the service `name`. Its other handlers wait
    until that has returned. `name` may also be that of one of the scenario's `Boot` handlers."""
    if not isinstance(name, str):
        raise TypeError('name the service: @app.startup("web")')
    name = name if "." in name else f"{name}.startup"
    REGISTRY.startups.append(name)
    return handler(name, restart=False)


def asgi(application: Any, /, service: str) -> Any:
    """Runs the lifespan of an ASGI application as a start-up of the service. Returns an
    `httpx.AsyncClient` for that service's handlers, which may return its responses."""
    asgi = asgi_server.Server(application)
    startup(f"{service}.lifespan")(asgi.start)
    return _httpx.asgi_client(asgi.serve)


def command(start: str, /, *, output: str | None = None, status: int = 0) -> None:
    """Answers the commands that begin with the words `start`, such as `"git describe"`. Without an
    answer they really run, but only during the import and the set-up."""
    if wire.WIRE is not None:
        commands.declare(start, output, status)


def handler(name: str, /, *, restart: bool | None = None) -> Callable[[_Handler], _Handler]:
    """Registers the code of the handler `"service.name"`, with or without `async`. If it returns a
    dict, its caller gets those fields. `restart` says whether a `Boot` handler that returns or
    exits starts again, as under a supervisor."""
    if not isinstance(name, str):
        raise TypeError('name the service and the handler: @app.handler("web.checkout")')

    def register(function: _Handler) -> _Handler:
        if name in REGISTRY.handlers:
            raise ValueError(f"the handler {name!r} is registered twice")
        REGISTRY.handlers[name] = function
        if restart is not None:
            REGISTRY.restarts[name] = restart
        return function

    return register


def main() -> None:
    """Serves splitbrain until it ends."""
    if wire.WIRE is None:
        command = f"splitbrain sweep SCENARIO.ron --postgres --program 'python3 {sys.argv[0]}'"
        sys.exit(f"This program runs inside the simulator:\n  {command}")
    server.serve(wire.WIRE)


if wire.WIRE is not None:
    _adapters.describe_libraries()
    server.prepare()
    _adapters.install_for_application()
