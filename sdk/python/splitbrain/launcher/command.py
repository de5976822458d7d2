"""Finds the `splitbrain` executable, and reads the result of one of its commands."""

from __future__ import annotations

import contextlib
import json
import os
import shutil
from dataclasses import dataclass
from importlib import metadata
from typing import Any, Literal

from . import reports

DEBUG_VARIABLE = "SPLITBRAIN_DEBUG"
MISSING = "splitbrain is not on the PATH: install its wheel"

FailureKind = Literal["violation", "inconclusive", "nondeterminism", "error"]


def find_executable() -> str | None:
    """Prefers the wheel's executable, because its environment may not be activated."""
    with contextlib.suppress(metadata.PackageNotFoundError):
        for file in metadata.files("splitbrain") or []:
            if file.name in ("splitbrain", "splitbrain.exe") and os.path.isfile(str(file.locate())):
                return os.path.realpath(str(file.locate()))
    found = shutil.which("splitbrain")
    return found and os.path.abspath(found)


@dataclass(frozen=True)
class Result:
    code: int
    sweeps: list[reports.Sweep]
    runs: list[reports.Run]
    races: list[reports.Race]
    mistakes: list[reports.Mistake]
    stderr: str

    @staticmethod
    def of(code: int, stdout: str, stderr: str) -> Result:
        objects = _objects(stdout)
        return Result(
            code,
            sweeps=[one for one in objects if one.get("type") == "sweep"],
            runs=[one for one in objects if one.get("type") == "run"],
            races=[one for one in objects if one.get("type") == "race"],
            mistakes=[one for one in objects if one.get("type") == "mistake"],
            stderr=stderr.strip(),
        )

    @property
    def has_report(self) -> bool:
        return bool(self.sweeps or self.runs or self.races)

    @property
    def has_passed(self) -> bool:
        # `--dry-run` and `--help` exit with 0, but report no run.
        return self.code == 0 and self.has_report

    def failure_kind(self) -> FailureKind:
        if self.code == 5:
            return "nondeterminism"
        # A program that does not reply in time also gives the code 1.
        if self.code == 1 and self.races and not any(map(reports.has_failed, self.races)):
            return "error"
        if self.has_report and self.code in (1, 3):
            return "violation" if self.code == 1 else "inconclusive"
        return "error"

    def messages(self, label: Literal["note", "warning"]) -> list[str]:
        """These belong to no scenario, so they are in the error output instead of the JSON."""
        parts = (line.partition(": ") for line in self.stderr.splitlines())
        return [text for start, _, text in parts if start == label]


def join(*sections: str) -> str:
    return "\n\n".join(section for section in sections if section)


def _objects(stdout: str) -> list[Any]:
    try:
        document = json.loads(stdout)
    except ValueError:
        return []
    if isinstance(document, dict):
        return [document]
    return document if isinstance(document, list) else []
