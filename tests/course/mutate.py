#!/usr/bin/env python3
"""Tests the graders of the exercises and labs by mutation.

    a solution ──weaken──▶ mutants ──harsher faults──▶ broken ones ──grade──▶ must lose points

It fails if a broken mutant has full marks, or if an answer in `solutions.ron` has not. The
exercises and labs are read from the checkout, so a change to them needs no build.

Mutants that give up, forget or drop their log do so within the lab's limits. Others swap two calls
to files, or hide their errors.
"""

import argparse
import functools
import os
import random
import re
import sys
from collections import Counter
from concurrent.futures import ThreadPoolExecutor
from dataclasses import replace
from pathlib import Path

from exercises import exercise_parts
from labs import labs
from subject import InvalidScenarioError, Mutant, Search, Splitbrain, Subject, seeds

ROOT = Path(__file__).resolve().parents[2]
#: A mutant with full marks counts only if the solution holds in this many times the seeds.
CONFIRMATION = 10
INVALID, UNBROKEN, CAUGHT, MISSED, REJECTED = "invalid", "unbroken", "caught", "missed", "rejected"


class Trial:
    """Judges the mutants of one solution."""

    def __init__(self, subject: Subject) -> None:
        self.subject = subject
        self.solution_violations = functools.cache(
            functools.partial(subject.violations, subject.solution)
        )

    def judge(self, mutant: Mutant) -> tuple[str, str]:
        """Returns the outcome, and the evidence if the mutant is broken."""
        is_graded = False
        for search in self.subject.searches(mutant):
            try:
                violated = self.subject.violations(mutant.text, search)
            except InvalidScenarioError:
                self.solution_violations(search)  # Raises too if the search is at fault.
                return INVALID, ""
            violated = violated and violated - self.solution_violations(search)
            if not violated:
                continue
            if not is_graded and not self.subject.has_full_marks(mutant.text):
                return CAUGHT, evidence(violated, search)
            is_graded = True
            wider = replace(search, seeds=seeds(CONFIRMATION * len(search.seeds)))
            if violated := violated - self.solution_violations(wider):
                return MISSED, evidence(violated, search)
        return UNBROKEN, ""


def evidence(violated: set[str], search: Search) -> str:
    return f" ({search.name}: {', '.join(sorted(violated))})"


def check(subject: Subject, arguments: argparse.Namespace) -> Counter[str]:
    mutants = [one for one in subject.mutants() if re.search(arguments.only, one.description)]
    random.Random(f"{arguments.seed} {subject.name}").shuffle(mutants)
    trial, outcomes, lines = Trial(subject), Counter[str](), []
    if subject.is_alternative and not subject.has_full_marks(subject.solution):
        outcomes[REJECTED] += 1
        lines.append(f"  {REJECTED}: this right answer loses points")
    for mutant in mutants[: arguments.mutants]:
        outcome, reason = trial.judge(mutant)
        outcomes[outcome] += 1
        if outcome == MISSED or arguments.verbose:
            lines.append(f"  {outcome}: {mutant.description}{reason}")
    print("\n".join([f"{subject.name}: {summary(outcomes)}", *lines]), flush=True)
    return outcomes


def summary(outcomes: Counter[str]) -> str:
    broken = outcomes[CAUGHT] + outcomes[MISSED]
    valid = broken + outcomes[UNBROKEN]
    return f"{valid} mutants, {broken} broken, {outcomes[MISSED]} of those with full marks"


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__.splitlines()[0])
    parser.add_argument("binary", type=Path, help="an optimized build of splitbrain")
    parser.add_argument("names", nargs="*", help="only the exercises and labs that start so")
    parser.add_argument("--mutants", type=int, help="a sample of this size per solution")
    parser.add_argument("--only", default="", help="a pattern for the descriptions of mutants")
    parser.add_argument("--seed", default="1", help="the seed of the sample")
    parser.add_argument("--jobs", type=int, default=os.cpu_count())
    parser.add_argument("--verbose", action="store_true", help="print every mutant")
    arguments = parser.parse_intermixed_args()
    os.environ["PYTHONPATH"] = str(ROOT / "sdk/python")
    os.environ["PYTHONPYCACHEPREFIX"] = str(ROOT / "target/python/bytecode")
    os.environ.pop("PYTHONDONTWRITEBYTECODE", None)
    program = Splitbrain(arguments.binary.resolve())
    subjects: list[Subject] = [*labs(program, ROOT), *exercise_parts(program, ROOT / "book/course")]
    prefixes = tuple(arguments.names or [""])
    subjects = [subject for subject in subjects if subject.name.startswith(prefixes)]
    if not subjects:
        parser.error(f"no exercise or lab starts with {' or '.join(prefixes)}")
    with ThreadPoolExecutor(arguments.jobs) as pool:
        total = sum(pool.map(lambda subject: check(subject, arguments), subjects), Counter[str]())
    print(f"total: {summary(total)}")
    return 1 if total[MISSED] or total[REJECTED] else 0


if __name__ == "__main__":
    sys.exit(main())
