"""The corrections of the SDK's models, by name.

A saved run keeps the behaviour that it had, so a correction applies only from a version of the
models on. `boot` states the run's version. The simulator's own corrections are listed in
`src/base/model_version.rs`.
"""

from __future__ import annotations

from enum import Enum, unique

#: The version of a `boot` that states none, and of the import, which serves runs of all versions.
UNSTATED_VERSION = 3


@unique
class Correction(Enum):
    """Each row has the first version with the correction, and the corrected behaviour."""

    BACKGROUND_ERRORS = 4, "A bug in a task or a future fails the seed."
    CELERY_CONTROL = 4, "`revoke` takes effect, and other control commands are refused."
    CELERY_MESSAGES = 4, "Celery sends its own messages, with their headers and signals."
    DETAILED_FAILURES = 4, "A failure names its task, and its place in the project."
    EMPTY_MEDIA_ROOT = 4, "Django's `MEDIA_ROOT` starts empty."
    EXPLAINED_OUTAGES = 4, "An error is an outage only if its cause explains it, not by its name."
    PERSISTENT_CONNECTIONS = 4, "Django's connections follow `CONN_MAX_AGE`."
    PROCESS_ID_PER_INSTANCE = 4, "Each instance has its own process id."
    PSYCOPG2_REFUSALS = 4, "`COPY` and large objects are refused, as psycopg2 would block."
    THREAD_CONTEXT = 4, "A thread runs in the `contextvars` context that Python gives it."
    THREAD_EXCEPTHOOK = 4, "`threading.excepthook` is called."

    ASGI_TIMEOUTS = 5, "The client of `app.asgi` gives up after a timeout that it is given."
    CELERY_WORKER = 5, "A worker checks `accept_content`, signals a revocation, and denies `get`."
    REDIS_DETAILS = (
        5,
        "`WATCH` sees each write, clients have addresses, and Lua has two calls more.",
    )

    def __init__(self, first_version: int, behaviour: str) -> None:
        self.first_version = first_version
        self.behaviour = behaviour
