"""Turns the JSON reports of `sweep` and `run` into the text of a failure or a warning."""

from __future__ import annotations

import textwrap
from dataclasses import dataclass

from .command import Report, Result

#: The meanings of the exit codes, for a command that did not pass.
OUTCOMES = {
    0: "nothing was run",
    1: "failed",
    2: "an error in the arguments, the scenario or the program",
    3: "inconclusive",
    4: "nothing was run",
    5: "not deterministic",
    70: "a bug in splitbrain",
    130: "interrupted",
}
#: The maximum number of distinct failures that are listed for one sweep.
FAILURES_MAX = 8


@dataclass(frozen=True)
class Example:
    """A run that shows why a sweep did not pass."""

    scenario: str
    seed: str
    #: The `--set` flags for its values of `--vary`.
    variation: list[str]


def join(*sections: str) -> str:
    return "\n\n".join(section for section in sections if section)


def sweep_summary(result: Result) -> list[str]:
    """Returns a section for each scenario that did not pass."""
    sections = []
    for report in _unmet(result):
        prefix = "inconclusive: " if report["verdict"] == "inconclusive" else ""
        name = " ".join([report["head"]["scenario"], *_variation(report)])
        lines = [f"{name}: {prefix}{report['why']}"]
        failures = _unexpected(report)
        if len(failures) > 1:
            lines += [
                "  seed {smallest_seed}, {fingerprint}: {sentence}".format_map(failure)
                for failure in failures[:FAILURES_MAX]
            ]
        if len(failures) > FAILURES_MAX:
            lines.append(f"  and {len(failures) - FAILURES_MAX} more")
        lines += [f"  {gap}" for gap in _gaps(report, "inconclusive")]
        sections.append("\n".join(lines))
    return sections or [f"splitbrain sweep: {_outcome(result)}"]


def run_summary(result: Result, scenario: str, seed: str) -> str:
    lines = [f"{scenario}, seed {seed}: {_outcome(result)}"]
    for report in result.reports:
        lines.append(f"  expected: {report['expected']}; result: {report['verdict']}")
        lines += [f"  {gap}" for gap in _gaps(report, "inconclusive")]
    return "\n".join(lines)


def example(result: Result) -> Example | None:
    """Returns the smallest seed that failed unexpectedly, or else was inconclusive."""
    unmet = _unmet(result)
    failed = [(it, failure["smallest_seed"]) for it in unmet for failure in _unexpected(it)]
    unknown = [
        (report, gap["seed"])
        for report in unmet
        for gap in report["gaps"]
        if gap["severity"] == "inconclusive" and gap["seed"] is not None
    ]
    if not failed and not unknown:
        return None
    report, seed = min(failed or unknown, key=lambda pair: int(pair[1]))
    return Example(report["head"]["scenario"], seed, _variation(report))


def stories(result: Result) -> list[str]:
    """Returns each violation of a run, with its story or else the events that its witness cites."""
    return [
        _story(report["seed"], check)
        for report in result.reports
        for check in report["checks"]
        if check["witness"] is not None
    ]


def errors(result: Result) -> str:
    """Returns the diagnostics and the error output, unless that repeats the story of a panic."""
    checks = [check for report in result.reports for check in report.get("checks", [])]
    if any(check["name"] == "panic" and check["witness"] for check in checks):
        return ""
    return join(*map(_mistake, result.mistakes), result.stderr)


def warnings(result: Result) -> list[str]:
    gaps = [
        f"{report.get('head', report)['scenario']}: {gap}"
        for report in result.reports
        for gap in _gaps(report, "warning")
    ]
    # The program's own warnings belong to no scenario, so they are not in the JSON.
    lines = [line for line in result.stderr.splitlines() if line.startswith("warning: ")]
    return gaps + [line.removeprefix("warning: ") for line in lines]


def _story(seed: str, check: Report) -> str:
    witness = check["witness"]
    verb = "ends in a" if check["name"] == "panic" else "violates"
    lines = [f"seed {seed} {verb} {check['name']}: {witness['sentence']}"]
    lines += [f"  {step}" for step in witness.get("story", [])]
    for citation in [] if witness.get("story") else witness["citations"]:
        event = " ".join(filter(None, [citation["node"], citation["says"]]))
        lines.append(f"  {citation['at_ns'] / 1e9:.6f}s  {event}")
    return "\n".join(lines)


def _mistake(mistake: Report) -> str:
    head = "{file}:{line}:{column}: {severity}[{code}]: {message}".format_map(mistake)
    return "\n".join([head, *(textwrap.indent(text, "  ") for text in mistake["help"])])


def _outcome(result: Result) -> str:
    return f"{OUTCOMES.get(result.code, 'ended abnormally')} (exit code {result.code})"


def _unmet(result: Result) -> list[Report]:
    return [report for report in result.reports if report["verdict"] != "as_expected"]


def _unexpected(report: Report) -> list[Report]:
    return [it for it in report["failures"] if not it["expected"] and not it["quarantined_until"]]


def _variation(report: Report) -> list[str]:
    return [f"--set={path}={value}" for path, value in report["head"]["variation"]]


def _gaps(report: Report, severity: str) -> list[str]:
    return [_gap(gap) for gap in report["gaps"] if gap["severity"] == severity]


def _gap(gap: Report) -> str:
    subject = f"{gap['property']}: " if gap["kind"] == "property" and gap["property"] else ""
    return subject + "; ".join([gap["message"], *gap["help"]])
