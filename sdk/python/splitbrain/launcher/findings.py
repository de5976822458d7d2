"""Puts the result of `splitbrain race` into the terms of a test."""

from __future__ import annotations

import json
import textwrap
from collections.abc import Sequence
from pathlib import Path

from .command import Result, join
from .reports import Finding, Race

_WIDTH = 100
_LABEL_WIDTH = 10
_LISTED_MAX = 8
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
    for setting, names in (acceptance or {}).items():
        argument = f"{setting}={json.dumps(names, ensure_ascii=False)}"
        lines.append(_paragraph("accept", f"if this is intended, add {argument}"))
    page = Path(finding["report"]).as_uri() if finding["report"] else _NO_PAGE
    lines.append(f"{'report':{_LABEL_WIDTH}}{page}")
    lines.append(f"{'again':{_LABEL_WIDTH}}{finding['command']}")
    return "\n".join(lines)


def _count(number: int, noun: str) -> str:
    return f"{number} {noun}{'' if number == 1 else 's'}"


def _tried(report: Race) -> str:
    return f"{_count(sum(report['tried'].values()), 'schedule')} in {_count(report['runs'], 'run')}"


def _limits(report: Race, uncompared_mocks: Sequence[str]) -> list[str]:
    """Returns the lines that say what was not tried or not compared."""
    mocks = _listed(uncompared_mocks)
    counts = {
        "schedule": sum(report["untried"].values()),
        "later state": report["unexamined_states"],
    }
    untried = " and ".join(_count(number, noun) for noun, number in counts.items() if number)
    lines = {
        "untried": untried and f"{untried}; raise --splitbrain-budget above {report['budget']}",
        "masked": _listed(report["masked"]),
        "ignored": _listed(report["ignored"]),
        "allowed": _listed(report["allowed"], "; "),
        "excused": _listed(report["excused"]),
        "raised": _listed([f"{one}, also one at a time" for one in report["raised"]], "; "),
        "unknown": _listed(report["remarks"], "; "),
        "left out": mocks and f"the calls of these mocks, which seem to have no effect: {mocks}",
    }
    return [_paragraph(label, text) for label, text in lines.items() if text]


def summary(result: Result, uncompared_mocks: Sequence[str]) -> str:
    report = result.races[0]
    return "\n".join([f"no race in {_tried(report)}", *_limits(report, uncompared_mocks)])


def warnings(result: Result) -> list[str]:
    """Returns the findings after crashes, and the warnings of the program."""
    head = 'a crash leaves work half done; `crashes="fail"` fails the test, "off" tries none'
    return [
        *(f"{head}\n{_finding(finding)}" for finding in result.races[0]["findings"]),
        *result.messages("warning"),
    ]


def failure(result: Result, uncompared_mocks: Sequence[str], lost_threads: Sequence[str]) -> str:
    if not result.races:
        # Their positions are in a scenario that the user has not written.
        errors = (one for one in result.mistakes if one["severity"] == "error")
        mistakes = ("\n".join([one["message"], *one["help"]]) for one in errors)
        return join(*mistakes, result.stderr.replace("--postgres=DIR", "SPLITBRAIN_POSTGRES=DIR"))

    report = result.races[0]
    doubts = [_paragraph("undecided", doubt) for doubt in report["doubts"][:_LISTED_MAX]]
    if doubts and lost_threads:
        text = f"an actor's process lacks these threads of the fixtures: {_listed(lost_threads)}"
        doubts.append(_paragraph("", f"{text}. If it waits for one, start that in the actor"))
    lines = [*doubts, _paragraph("tried", _tried(report)), *_limits(report, uncompared_mocks)]
    errors_of_command = result.stderr if "error: " in result.stderr else ""
    return join(errors_of_command, *map(_finding, report["findings"]), "\n".join(lines))
