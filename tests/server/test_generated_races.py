"""Generated applications: each race is found with its pattern, and its printed repair passes.
Accepting one race hides no other, and noise does not displace the steps of a story.

`racing/generated/variations.py` draws them, from SPLITBRAIN_FIRST_SEED on.
"""

import json
import re
import runpy

import pytest
from conftest import FIRST_SEED
from test_fixture import RACING, environment, run  # noqa: F401

FOLDER = RACING / "generated"
VARIATIONS = runpy.run_path(str(FOLDER / "variations.py"))
#: Each pattern with each mapper.
COUNT = len(VARIATIONS["PATTERNS"]) * len(VARIATIONS["MAPPERS"])
NOISY_COUNT = 20
STEPS_MAX = 8
#: The words of each pattern's repair that its repaired version uses, for Django and SQLAlchemy.
REPAIRS = {
    "lost update": ("select_for_update()", "with_for_update()"),
    "stale save of a whole row": ("update_fields", "only the attributes that change"),
    "check before an insert": ("get_or_create()", "on_conflict_do_nothing()"),
    "write skew": ("select_for_update()", "with_for_update()"),
    "update of a deleted row": ("select_for_update()", "with_for_update()"),
    "effect before its commit": ("transaction.on_commit()", "after session.commit()"),
    "effect done twice": ("filter(...).update(...)", "update().where(...)"),
    "deadlock": ('order_by("pk")', "order_by(Model.id)"),
}


@pytest.fixture
def race(run, environment):  # noqa: F811
    def race(seed, test, budget, *more):
        environment["APPLICATION_SEED"] = str(seed)
        is_django = VARIATIONS["draw"](seed).mapper == "django"
        options = ["--ds=shop.settings"] if is_django else ["-p", "no:django"]
        options += ["-p", "pytest_splitbrain", f"--splitbrain-budget={budget}"]
        return run(FOLDER, *options, *more, f"cases.py::{test}")

    return race


@pytest.mark.parametrize("offset", range(COUNT))
def test_a_race_is_told_with_its_pattern_and_its_repair(race, offset):
    seed = int(FIRST_SEED) + offset
    variation = VARIATIONS["draw"](seed)
    output = race(seed, "test_racy", budget=30)

    # Where an actor drops the error of a constraint, the rows and the answers are right.
    is_hidden = variation.errors == "drop" and variation.has_constraint
    is_warning = is_hidden and variation.pattern == "check before an insert"
    labels = ["VIOLATED", "warning"] if is_warning else ["VIOLATED"]
    assert any(f"{label} {variation.pattern}: " in output for label in labels), variation

    repair = REPAIRS[variation.pattern][VARIATIONS["MAPPERS"].index(variation.mapper)]
    assert ("INCR" if variation.stored == "key" else repair) in output, variation

    if variation.pattern == "effect before its commit":
        assert re.search(rf"publishes publish to celery with_{variation.mapper}.py:\d+", output)
    if variation.pattern == "deadlock":
        assert re.search(r"#\d writes [^#]* \(id \d\)", output)
    if variation.pattern == "write skew":
        assert re.search(r"VIOLATED write skew: \w+.is_open", output)


@pytest.mark.parametrize("offset", range(COUNT))
def test_the_repair_passes_without_a_warning(race, offset):
    seed = int(FIRST_SEED) + offset
    output = race(seed, "test_repaired", budget=60)
    assert "= 1 passed in" in output, VARIATIONS["draw"](seed)
    assert " warning " not in output


@pytest.mark.parametrize("offset", range(len(VARIATIONS["MAPPERS"])))
@pytest.mark.parametrize("name", VARIATIONS["LOOKALIKES"])
def test_correct_code_that_looks_like_a_race_passes_without_a_warning(race, name, offset):
    output = race(int(FIRST_SEED) + offset, f"test_lookalike[{name}]", budget=60)
    assert "= 1 passed in" in output
    assert " warning " not in output


@pytest.mark.parametrize("offset", range(len(VARIATIONS["FIRST_RACES"])))
def test_an_accepted_race_hides_no_other(run, environment, offset):  # noqa: F811
    environment["APPLICATION_SEED"] = str(int(FIRST_SEED) + offset)

    def search(second_race):
        options = ("-p", "no:django", "-p", "pytest_splitbrain", "--splitbrain-budget=45")
        return run(FOLDER, *options, f"two_races.py::test_races[{second_race}]")

    output = search("none")
    assert "VIOLATED" in output
    printed = dict(re.findall(r'(allow|ignore)=(\[".*?"\])', output))
    environment["ACCEPTED"] = json.dumps({name: json.loads(it) for name, it in printed.items()})
    assert "= 1 passed in" in search("none")

    hidden = []
    for second_race, name in VARIATIONS["SECOND_RACES"].items():
        findings = re.findall(r"VIOLATED (.*?) again ", search(second_race))
        if not any(name in finding for finding in findings):
            hidden.append(second_race)
    assert hidden == [], printed


def has_deciding_steps(output, variation):
    """Outside `noise.py`, these applications have no other accesses than those of their race."""
    story = re.search(r"(?:VIOLATED|warning) .*? \[\w+\] (.*?) accept ", output)
    if story is None:
        return False
    steps = re.split(r"\w+ #\d (?=[a-z]+s\b)", story[1].partition(" repair ")[0])[1:]
    own = [step for step in steps if re.findall(r"(\w+)\.py:", step)[:1] not in ([], ["noise"])]
    has_read = any(step.startswith(("reads", "runs GET")) for step in own)
    has_write = any(step.startswith(("writes", "inserts", "deletes", "runs SET")) for step in own)
    return (has_read or variation.pattern == "deadlock") and has_write and len(steps) <= STEPS_MAX


def test_nine_of_ten_stories_keep_their_deciding_steps_among_noise(race):
    displaced = []
    for seed in range(int(FIRST_SEED), int(FIRST_SEED) + NOISY_COUNT):
        output = race(seed, "test_noisy", 150, "-x")
        if not has_deciding_steps(output, VARIATIONS["draw"](seed)):
            displaced.append(seed)
    assert len(displaced) * 10 <= NOISY_COUNT, displaced
