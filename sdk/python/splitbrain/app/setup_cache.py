"""Decides whether splitbrain may cache the set-up's database, and whether a cached one is current.

    hello ──▶ the key: the interpreter, its arguments, its folder and its environment
    setup ──▶ the questions that `inputs` has recorded, and a digest of their answers
    check_cache ──▶ do those questions still have those answers?

C code reads variables unseen, so the key has all but those of a terminal's session or of a CI job.
"""

from __future__ import annotations

import ast
import base64
import dataclasses
import hashlib
import json
import os
import re
import sys
import time
import zlib
from collections.abc import Callable, Mapping
from typing import TypedDict

from .. import debugger, sources, wire
from . import files, inputs, places
from .inputs import RECORDER
from .messages import CacheSetup, CheckCache, RefuseCache, Setup

#: Variables that differ between commands, and that no set-up may depend on.
_IGNORED = re.compile(r"PYTEST_.*|SPLITBRAIN_(RACE.*|SCRATCH|CACHE|FRESH|BUDGET|SCHEDULE|TIMEOUT)")
#: Variables that count only if Python code reads them.
_VOLATILE = re.compile(
    r"_|OLDPWD|SHLVL|COLUMNS|LINES|HOSTNAME|WINDOWID|STY|GPG_TTY|INVOCATION_ID|JOURNAL_STREAM"
    r"|(ACTIONS|BUILDKITE|CI|CIRCLE|GITHUB|GITLAB|RUNNER|SYSTEMD)_.*"
    r"|(DBUS|GNOME|KITTY|KONSOLE|SSH|TERM|VSCODE|WSL|WT|XDG_SESSION)_.*|TMUX.*"
)
#: The longest record that fits into a reply.
_RECORD_BYTES_MAX = 900_000
#: The folder of the pytest plugin, which reads nothing for the application.
_PLUGIN = f"{os.sep}pytest_splitbrain{os.sep}"


@dataclasses.dataclass
class _Beginning:
    """The state in which the process began, and that in which its set-up did."""

    environment: dict[str, str]
    folder: str
    #: On the real clock, in seconds.
    started_at: float = 0.0
    #: Whether splitbrain has got a key.
    has_key: bool = False
    warnings: set[str] = dataclasses.field(default_factory=set)
    private_files: list[object] = dataclasses.field(default_factory=list)


class _Questions(TypedDict):
    """What the set-up has asked of the machine."""

    contents: list[str]
    statuses: list[str]
    #: What was looked for in each folder.
    searches: dict[str, list[str]]
    variables: list[str]
    lists_variables: bool


_BEGINNING = _Beginning(dict(os.environ), os.getcwd())


def _start_time() -> float:
    with open("/proc/self/stat") as status:
        ticks = int(status.read().rpartition(") ")[2].split()[19])
    return time.time() - time.clock_gettime(time.CLOCK_BOOTTIME) + ticks / os.sysconf("SC_CLK_TCK")


def _only_imports(path: str, last_line: int) -> bool:
    with open(path, "rb") as source:
        statements = [one for one in ast.parse(source.read()).body if one.lineno <= last_line]
    return all(
        isinstance(one, ast.Import | ast.ImportFrom)
        or (isinstance(one, ast.Expr) and isinstance(one.value, ast.Constant))
        for one in statements
    )


def _unrecorded_code() -> str | None:
    """Says which of the project's code has already run, and so may have read anything."""
    lines = {one.f_code.co_filename: one.f_lineno for one in places.callers(sys._getframe())}
    for path in filter(sources.is_project, inputs.module_files()):
        if _PLUGIN not in path and not _only_imports(path, lines.get(path, sys.maxsize)):
            return f"{os.path.relpath(path)} runs code before `splitbrain.app` is imported"
    return None


def install(workspace: str) -> None:
    """Starts to record the import. It must come before the clocks become virtual."""
    if os.environ.get("SPLITBRAIN_CACHE") == "off" or debugger.IS_ENABLED:
        return
    _BEGINNING.started_at = _start_time()
    RECORDER.gap = _unrecorded_code()
    RECORDER.skip(workspace)
    RECORDER.skip(os.environ.get("SPLITBRAIN_SCRATCH", workspace))
    inputs.install()
    RECORDER.start()


def _digest(value: object) -> str:
    return hashlib.sha256(json.dumps(value, sort_keys=True).encode()).hexdigest()


def _stable(environment: Mapping[str, str]) -> dict[str, str]:
    return {
        name: value
        for name, value in environment.items()
        if not _IGNORED.fullmatch(name) and not _VOLATILE.fullmatch(name)
    }


def end_import() -> str | None:
    """Returns the key of the set-up, if it may be cached."""
    _BEGINNING.has_key = RECORDER.is_on
    RECORDER.stop()
    if not _BEGINNING.has_key:
        return None
    command = [sys.executable, sys.version, sys.orig_argv, sys.path, _BEGINNING.folder]
    return _digest([command, _stable(_BEGINNING.environment), _stable(os.environ)])


def _content_of(path: str) -> str | None:
    if not os.path.isfile(path) or not os.access(path, os.R_OK):
        return None
    digest = hashlib.sha256()
    with open(path, "rb") as file:
        while chunk := file.read(1 << 20):
            digest.update(chunk)
    return digest.hexdigest()


def _matching(names: list[str], sought: set[str]) -> list[str]:
    def matches(name: str) -> bool:
        is_metadata = inputs.METADATA in sought and name.endswith((".dist-info", ".egg-info"))
        return inputs.ALL_NAMES in sought or is_metadata or name.partition(".")[0] in sought

    return [name for name in names if matches(name.rstrip("/"))]


def _digest_answers(
    questions: _Questions,
    status_of: Callable[[str], object],
    listing_of: Callable[[str], list[str]],
) -> str:
    searches = questions["searches"].items()
    return _digest(
        [
            [_content_of(path) for path in questions["contents"]],
            [status_of(path) for path in questions["statuses"]],
            [_matching(listing_of(folder), set(sought)) for folder, sought in searches],
            [_BEGINNING.environment.get(name) for name in questions["variables"]],
            sorted(filter(_VOLATILE.fullmatch, _BEGINNING.environment))
            if questions["lists_variables"]
            else None,
        ]
    )


def is_current(event: CheckCache) -> bool:
    """Returns whether the inputs of a cached database are unchanged."""
    code, _, record = event.inputs.partition(" ")
    # Another version of this file may have written another format.
    if RECORDER.gap is not None or code != _content_of(__file__):
        return False
    questions, answers = json.loads(zlib.decompress(base64.b64decode(record)))
    return bool(_digest_answers(questions, inputs.status_of, inputs.listing_of) == answers)


def _private_files() -> list[object]:
    return [*os.walk(files.TEMPORARY), *os.walk(files.MEDIA)]


def begin_setup(event: Setup) -> None:
    if _BEGINNING.has_key and not event.fixtures:
        _BEGINNING.warnings = set(wire._warned)
        _BEGINNING.private_files = _private_files()
        RECORDER.start()


def _obstacle(has_warnings: bool) -> str | None:
    """Says why the database is not all that the set-up leaves, or not a function of the record."""
    if RECORDER.gap is not None:
        return RECORDER.gap
    if _private_files() != _BEGINNING.private_files:
        return "it leaves files in the temporary folder or the media folder"
    if RECORDER.written:
        return f"it writes {min(RECORDER.written)}"
    if has_warnings or wire._warned != _BEGINNING.warnings:
        return "it gives a warning"
    for path in sorted(RECORDER.read):
        if os.path.isfile(path):
            if _BEGINNING.started_at <= os.stat(path).st_ctime:
                return f"{path} has changed since the program started"
        elif os.path.exists(path) and not os.path.isdir(path):
            return f"it reads {path}, which is no regular file"
    return None


def end_setup(has_warnings: bool) -> CacheSetup | RefuseCache | None:
    if not RECORDER.is_on:
        return None
    RECORDER.stop()
    questions: _Questions = {
        "contents": sorted(RECORDER.read),
        "statuses": sorted(RECORDER.statuses),
        "searches": {folder: sorted(sought) for folder, sought in RECORDER.sought.items()},
        "variables": sorted(filter(_VOLATILE.fullmatch, RECORDER.variables)),
        "lists_variables": RECORDER.has_listed_variables,
    }
    answers = _digest_answers(
        questions, RECORDER.statuses.__getitem__, RECORDER.listings.__getitem__
    )
    record = base64.b64encode(zlib.compress(json.dumps([questions, answers]).encode())).decode()

    # This follows the digest, so that it also notices an edit during that.
    reason = _obstacle(has_warnings)
    if reason is None and len(record) <= _RECORD_BYTES_MAX:
        return CacheSetup(f"{_content_of(__file__)} {record}")
    return RefuseCache(reason or "it reads too many files")
