"""The state of this process that several modules share.

A fork inherits it, and `Instance.boot` then sets what differs between boots.
"""

from __future__ import annotations

import _thread
import dataclasses
import os
from collections.abc import Callable
from typing import TYPE_CHECKING

from ..patching import Function
from .models import UNSTATED_VERSION, Correction

if TYPE_CHECKING:
    from .server import Workspace

INIT_PID, IMPORT_PID, FIRST_BOOT_PID = 1, 99, 100


@dataclasses.dataclass
class Policy:
    """What differs between a scenario's program and a test with `race`."""

    #: How to keep a client inside the simulation.
    network_advice: str = (
        "replace that client in the settings, or route it through `app.context().call`"
    )
    #: How to let a program run. `{}` stands for its name.
    command_advice: str = 'allow it with app.command("{}")'
    #: The Unix sockets that the SDK itself listens on.
    own_sockets: set[str] = dataclasses.field(default_factory=set)
    #: The paths through which the SDK itself writes outside the run.
    own_folders: set[str] = dataclasses.field(default_factory=set)
    #: The stores in memory that all instances share, and that therefore need no warning.
    shared_stores: set[str] = dataclasses.field(default_factory=set)
    #: The files that only start the application, such as a test. A library's place omits them.
    entry_points: set[str] = dataclasses.field(default_factory=set)
    #: The number of the project's files that a place names. The innermost may be a base class.
    project_files: int = 1


@dataclasses.dataclass
class StoredObject:
    """An object of an object-relational mapper."""

    key: object


@dataclasses.dataclass
class Libraries:
    """What the adapters have told the runtime about their libraries."""

    #: The packages that only carry statements, so that no story shows their lines.
    carriers: set[str] = dataclasses.field(default_factory=set)
    #: The packages and functions that raise an exception which the project has given to them.
    relays: set[tuple[str, str]] = dataclasses.field(default_factory=set)
    #: The modules of mocks, all of whose functions do that.
    mock_modules: set[str] = dataclasses.field(default_factory=set)
    #: The packages and classes of exceptions that report a timeout under another name.
    timeouts: set[tuple[str, str]] = dataclasses.field(default_factory=set)
    #: The modules whose threads take their work from a queue, and keep nothing between two items.
    pools: set[str] = dataclasses.field(default_factory=set)
    #: The drivers that must be imported after `splitbrain.app`.
    drivers: list[str] = dataclasses.field(default_factory=list)
    #: Each recognizes the objects of one mapper.
    object_readers: list[Callable[[object], StoredObject | None]] = dataclasses.field(
        default_factory=list
    )
    #: Each turns what a handler has returned, such as a response, into its fields or its failure.
    result_readers: list[Callable[[object], object]] = dataclasses.field(default_factory=list)
    #: Each imports the clients that a library would otherwise import only in a run.
    client_importers: list[Callable[[], None]] = dataclasses.field(default_factory=list)
    has_redis_client: bool = False


@dataclasses.dataclass
class Process:
    #: What the process believes itself to be.
    host: str = "splitbrain"
    pid: int = IMPORT_PID
    parent: int = INIT_PID
    #: False during the import and the set-up.
    is_in_run: bool = False
    models_version: int = UNSTATED_VERSION
    #: The number of connections that a server or a fault has ended or refused since the boot.
    losses: int = 0
    #: The execution that all threads work for, if the process runs only one at a time.
    only_task: int | None = None
    #: The project's own media folder, which runs of earlier versions of the models still use.
    original_media: str | None = None
    policy: Policy = dataclasses.field(default_factory=Policy)
    libraries: Libraries = dataclasses.field(default_factory=Libraries)
    #: It exists only under splitbrain.
    workspace: Workspace = dataclasses.field(init=False, repr=False)

    def has(self, correction: Correction) -> bool:
        """Returns whether the models of this process's run have a correction."""
        return correction.first_version <= self.models_version


class Originals:
    """The functions that the runtime redirects, as they were before."""

    def __init__(self) -> None:
        self.allocate_lock: Function = _thread.allocate_lock
        self.get_ident: Function = _thread.get_ident
        self.get_native_id: Function = _thread.get_native_id
        self.start_thread: Function = _thread.start_new_thread
        self.getpid: Function = os.getpid
        self.kill: Function = os.kill


PROCESS = Process()
REAL = Originals()
