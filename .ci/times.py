"""Stores the CPU time that each test took in its latest pass, with the highest first.

    312.4 search/corpus::the_laws_hold_for_planted_bugs

The file shows where to cut, and lets the next run start its longest tests first.
"""

from collections.abc import Sequence
from pathlib import Path

from jobs import Job, Outcome


def read(file: Path) -> dict[str, float]:
    lines = file.read_text().splitlines() if file.exists() else []
    return {job: float(seconds) for seconds, job in (line.split(maxsplit=1) for line in lines)}


def store(file: Path, outcomes: Sequence[Outcome]) -> None:
    """Keeps the times of the tests that have not run. A run on other seeds does not count."""
    seconds = read(file)
    for outcome in outcomes:
        if outcome.has_passed and outcome.job.first_seed is None:
            seconds[outcome.job.test] = outcome.cpu_seconds
    rows = sorted(seconds.items(), key=lambda row: -row[1])
    file.write_text("".join(f"{time:8.1f} {test}\n" for test, time in rows))


def longest_first(file: Path, jobs: Sequence[Job]) -> list[Job]:
    """Orders jobs so that no core is idle for long at the end."""
    seconds = read(file)
    return sorted(jobs, key=lambda job: -seconds.get(job.test, 0))
