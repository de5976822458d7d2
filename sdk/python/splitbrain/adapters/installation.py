"""The list of all adapters, at each of the three times at which they act."""

from __future__ import annotations

from ..app.state import PROCESS
from . import asyncpg, http_mocks, httpx, mock, psycopg, psycopg2, redis, requests, sqlalchemy
from .celery import jobs as celery_jobs
from .celery import racing as celery_racing
from .django import project as django_project
from .django import testing as django_testing
from .fakeredis import clients as fakeredis

#: The libraries that need no patch, and only carry statements.
_OTHER_CARRIERS = ("_pytest", "asgiref", "django_redis", "greenlet", "peewee", "sqlmodel")


def describe_libraries() -> None:
    """Runs before the runtime takes over the process."""
    PROCESS.libraries.carriers.update(_OTHER_CARRIERS)
    PROCESS.libraries.pools.add("anyio._backends._asyncio")
    for adapter in (
        *(psycopg, psycopg2, asyncpg, sqlalchemy, django_project, redis, fakeredis, celery_jobs),
        *(requests, httpx, http_mocks, mock),
    ):
        adapter.describe()


def install_for_application() -> None:
    for adapter in (psycopg, psycopg2, redis, fakeredis, django_project):
        adapter.install()


def install_for_test() -> None:
    for adapter in (
        *(psycopg, psycopg2, asyncpg, django_testing, sqlalchemy, fakeredis, celery_racing),
        *(requests, httpx, http_mocks, mock),
    ):
        adapter.install_for_test()
