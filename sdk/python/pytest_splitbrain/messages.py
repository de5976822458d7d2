"""Turns the JSON reports of `sweep` and `run` into the text of a failure or a warning."""

from __future__ import annotations

import textwrap
from dataclasses import dataclass

from .sdk import command, reports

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


def sweep_summary(result: command.Result) -> list[str]:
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
        lines += [f"  {gap}" for gap in _gaps(report["gaps"], "inconclusive")]
        sections.append("\n".join(lines))
    return sections or [f"splitbrain sweep: {_outcome(result)}"]


def run_summary(result: command.Result, scenario: str, seed: str) -> str:
    lines = [f"{scenario}, seed {seed}: {_outcome(result)}"]
    for report in result.runs:
        lines.append(f"  expected: {report['expected']}; result: {report['verdict']}")
        lines += [f"  {gap}" for gap in _gaps(report["gaps"], "inconclusive")]
    return "\n".join(lines)


def example(result: command.Result) -> Example | None:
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


def stories(result: command.Result) -> list[str]:
    """Returns each violation of a run, with its story or else the events that its witness cites."""
    return [
        _story(report["seed"], check["name"], check["witness"])
        for report in result.runs
        for check in report["checks"]
        if check["witness"] is not None
    ]


def errors(result: command.Result) -> str:
    """Returns the diagnostics and the error output, unless that repeats the story of a panic."""
    checks = [check for report in result.runs for check in report["checks"]]
    if any(check["name"] == "panic" and check["witness"] for check in checks):
        return ""
    return command.join(*map(_mistake, result.mistakes), result.stderr)


def warnings(result: command.Result) -> list[str]:
    gaps = [(report["head"]["scenario"], report["gaps"]) for report in result.sweeps]
    gaps += [(report["scenario"], report["gaps"]) for report in result.runs]
    of_scenarios = [f"{name}: {gap}" for name, found in gaps for gap in _gaps(found, "warning")]
    return of_scenarios + result.messages("warning")


def _story(seed: str, name: str, witness: reports.Witness) -> str:
    verb = "ends in a" if name == "panic" else "violates"
    lines = [f"seed {seed} {verb} {name}: {witness['sentence']}"]
    lines += [f"  {step}" for step in witness.get("story", [])]
    for citation in [] if witness.get("story") else witness["citations"]:
        event = " ".join(filter(None, [citation["node"], citation["says"]]))
        lines.append(f"  {citation['at_ns'] / 1e9:.6f}s  {event}")
    return "\n".join(lines)


def _mistake(mistake: reports.Mistake) -> str:
    head = "{file}:{line}:{column}: {severity}[{code}]: {message}".format_map(mistake)
    return "\n".join([head, *(textwrap.indent(text, "  ") for text in mistake["help"])])


def _outcome(result: command.Result) -> str:
    return f"{OUTCOMES.get(result.code, 'ended abnormally')} (exit code {result.code})"


def _unmet(result: command.Result) -> list[reports.Sweep]:
    return [report for report in result.sweeps if report["verdict"] != "as_expected"]


def _unexpected(report: reports.Sweep) -> list[reports.Failure]:
    return [it for it in report["failures"] if not it["expected"] and not it["quarantined_until"]]


def _variation(report: reports.Sweep) -> list[str]:
    return [f"--set={path}={value}" for path, value in report["head"]["variation"]]


def _gaps(gaps: list[reports.Gap], severity: str) -> list[str]:
    return [_gap(gap) for gap in gaps if gap["severity"] == severity]


def _gap(gap: reports.Gap) -> str:
    subject = f"{gap['property']}: " if gap["kind"] == "property" and gap["property"] else ""
    return subject + "; ".join([gap["message"], *gap["help"]])
