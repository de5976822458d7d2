"""Puts the result of `splitbrain race` into the terms of a test."""

from __future__ import annotations

import dataclasses
import json
import os
import re
import textwrap
from collections.abc import Sequence
from pathlib import Path

from .command import Result, join
from .exchange import Runner, setting
from .reports import Finding, Race

_WIDTH = 100
_LABEL_WIDTH = 10
_LISTED_MAX = 8
_FRAMES_MAX = 20
_FRAME = re.compile(r'File "(.*)", line (\d+) in (.*)')
_SCHEDULER = str(Path(__file__).parents[1] / "app/scheduler.py")
#: The files that only start the test.
_RUNNER_FILE = re.compile(r"/(splitbrain/(app|race|adapters)|_pytest|pluggy|unittest)/|^<")
_NO_PAGE = "none, because values differ between runs, as when native code draws random numbers"


def _paragraph(label: str, text: str) -> str:
    return textwrap.fill(
        text,
        _WIDTH,
        initial_indent=label.ljust(_LABEL_WIDTH),
        subsequent_indent=" " * _LABEL_WIDTH,
        break_long_words=False,
        break_on_hyphens=False,
    )


def _listed(items: Sequence[str], separator: str = ", ") -> str:
    more = [f"and {len(items) - _LISTED_MAX} more"] if len(items) > _LISTED_MAX else []
    return separator.join([*items[:_LISTED_MAX], *more])


def _finding(finding: Finding) -> str:
    label = "warning" if finding["severity"] == "warning" else "VIOLATED"
    lines = [_paragraph(label, f"{finding['property']}: {finding['message']}")]
    if "/" in finding["schedule"]:
        lines.append(_paragraph("actors", "; ".join(finding["actors"])))
    lines += [f"  {step}" for step in finding["story"]]
    # What a crash leaves must not be ignored, because that would hide races too.
    acceptance = finding["accepted_by"] if finding["property"] != "all_or_nothing" else None
    for parameter, names in (acceptance or {}).items():
        argument = f"{parameter}={json.dumps(names, ensure_ascii=False)}"
        lines.append(_paragraph("accept", f"if this is intended, add {argument}"))
    page = Path(finding["report"]).as_uri() if finding["report"] else _NO_PAGE
    lines.append(f"{'report':{_LABEL_WIDTH}}{page}")
    lines.append(f"{'again':{_LABEL_WIDTH}}{finding['command']}")
    return "\n".join(lines)


def _count(number: int, noun: str) -> str:
    return f"{number} {noun}{'' if number == 1 else 's'}"


def _tried(report: Race) -> str:
    return f"{_count(sum(report['tried'].values()), 'schedule')} in {_count(report['runs'], 'run')}"


@dataclasses.dataclass(frozen=True)
class Wording:
    result: Result
    runner: Runner
    uncompared_mocks: Sequence[str] = ()
    lost_threads: Sequence[str] = ()

    def summary(self) -> str:
        report = self.result.races[0]
        return "\n".join([f"no race in {_tried(report)}", *self._limits(report)])

    def warnings(self) -> list[str]:
        """Returns the findings after crashes, and the warnings of the program."""
        head = 'a crash leaves work half done; `crashes="fail"` fails the test, "off" tries none'
        return [
            *(f"{head}\n{_finding(finding)}" for finding in self.result.races[0]["findings"]),
            *self.result.messages("warning"),
        ]

    def failure(self) -> str:
        stderr = self.result.stderr
        if not self.result.races:
            # Their positions are in a scenario that the user has not written.
            errors = (one for one in self.result.mistakes if one["severity"] == "error")
            mistakes = ("\n".join([one["message"], *one["help"]]) for one in errors)
            return join(*mistakes, stderr.replace("--postgres=DIR", "SPLITBRAIN_POSTGRES=DIR"))

        report = self.result.races[0]
        lines = [*self._doubts(report), _paragraph("tried", _tried(report)), *self._limits(report)]
        if "error: " not in stderr:
            stderr = ""
            lines += [_paragraph("warning", text) for text in self.result.messages("warning")]
        return join(stderr, *map(_finding, report["findings"]), "\n".join(lines))

    def _doubts(self, report: Race) -> list[str]:
        doubts = [_paragraph("undecided", doubt) for doubt in report["doubts"][:_LISTED_MAX]]
        if doubts and self.lost_threads:
            text = (
                f"an actor's process lacks these threads of the fixtures: "
                f"{_listed(self.lost_threads)}. If it waits for one, start that in the actor"
            )
            doubts.append(_paragraph("", text))
        return doubts

    def _limits(self, report: Race) -> list[str]:
        """Returns the lines that say what was not tried or not compared."""
        mocks = _listed(self.uncompared_mocks)
        counts = {
            "schedule": sum(report["untried"].values()),
            "later state": report["unexamined_states"],
        }
        untried = " and ".join(_count(number, noun) for noun, number in counts.items() if number)
        budget = setting(self.runner, "budget")
        lines = {
            "untried": untried and f"{untried}; raise {budget} above {report['budget']}",
            "masked": _listed(report["masked"]),
            "ignored": _listed(report["ignored"]),
            "allowed": _listed(report["allowed"], "; "),
            "excused": _listed(report["excused"]),
            "raised": _listed([f"{one}, also one at a time" for one in report["raised"]], "; "),
            "unknown": _listed(report["remarks"], "; "),
            "left out": mocks
            and f"the calls of these mocks, which seem to have no effect: {mocks}",
        }
        return [_paragraph(label, text) for label, text in lines.items() if text]


def real_files(paths: Sequence[str]) -> str:
    return (
        f"the test writes and reads {_listed(paths)}, which outlives each run on this machine, so "
        "the result below may come from earlier runs: move it below `tmp_path` or "
        "`tempfile.gettempdir()`"
    )


def slow_code(stacks: str, runner: Runner) -> str:
    """`stacks` is the output of `faulthandler`, for each process that owed a reply."""
    threads = [_FRAME.findall(block) for block in stacks.split("(most recent call first)")]
    # A parked thread, and the one that waits for the others, are in the scheduler.
    running = next((one for one in threads if one and not one[0][0].startswith(_SCHEDULER)), [])
    own = [frame for frame in running if not _RUNNER_FILE.search(frame[0])]
    lines = [f"  {_short(path)}:{line} in {name}" for path, line, name in own[:_FRAMES_MAX]]
    head = (
        "the test computes for too long without waiting: look for an endless loop, or raise the "
        f"limit with {setting(runner, 'timeout')}, in seconds. It was here:"
    )
    return "\n".join([head, *reversed(lines)])


def _short(path: str) -> str:
    return path.rpartition("-packages/")[2].removeprefix(os.path.join(os.getcwd(), ""))
