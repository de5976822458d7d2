"""The mutants of an exercise's solutions, and the searches that try to break them.

A mutant differs from a solution in one place within the editable paths. The searches check the
properties that the exercise requires to hold. They ignore its bounds on metrics, which are stated
for the exercise's own faults.
"""

import functools
import re
import tempfile
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

import ron
from ron import Value
from subject import CRASHES, DELAYS, PAUSES, Mutant, Search, Splitbrain, overrides, seeds

#: The number of simulated events per search, which decides its number of seeds.
EVENTS_PER_SEARCH = 50_000
QUANTITY = re.compile(r"(\d+(?:\.\d+)?)(us|ms|s|min|h|%|/s|)")
SQL_CLAUSE = re.compile(r" FOR UPDATE| ON CONFLICT DO NOTHING| AND \S+ \S+ \S+|, \w+ = \$\w+")
COMPARISON = re.compile(r" ([<>])(=?) ")
DEDUPLICATION = re.compile(r'Sql\("INSERT INTO (\w+) VALUES \(\$(\w+)\) ON CONFLICT DO NOTHING"\)')
#: The numbers of entries after which a mutant forgets the oldest.
WINDOWS = (50, 1000)
FORGETS = "forgets: "
#: A name that no setting accepts, so that the error lists those that it does.
UNKNOWN = "Zzzzzzzz"


def scale(value: Value, factor: float) -> Value:
    """Multiplies an integer, or the numbers in a quantity or range. Other values stay."""
    if value.head.isdigit():
        return Value(str(max(1, round(int(value.head) * factor))))
    if value.bracket or not all(map(QUANTITY.fullmatch, value.text.split(".."))):
        return value
    return ron.string(
        QUANTITY.sub(lambda part: f"{float(part[1]) * factor:g}{part[2]}", value.text)
    )


def weaken_literal(value: Value) -> Iterator[Value]:
    for factor in (0.01, 0.1, 0.5, 2, 10):
        yield scale(value, factor)
    if value.head in ("true", "false"):
        yield Value("false" if value.head == "true" else "true")
    text = value.text
    for clause in SQL_CLAUSE.finditer(text):
        yield ron.string(text[: clause.start()] + text[clause.end() :])
    for comparison in COMPARISON.finditer(text):
        operator = f" {comparison[1]}{'' if comparison[2] else '='} "
        yield ron.string(text[: comparison.start()] + operator + text[comparison.end() :])


def weaken_items(value: Value) -> Iterator[Value]:
    """Drops each item. In a list of actions, also reorders them and opens their blocks."""
    for index, item in enumerate(value.items):
        yield value.splice(index)
        if not (item.head and item.bracket and value.bracket == "["):
            continue
        if index > 0:
            yield value.splice(index).splice(index - 1, item, value.items[index - 1])
        for position, block in enumerate(item.items):
            if block.bracket != "[":
                continue
            yield value.splice(index, *block.items)
            for cut in range(1, len(block.items)):
                before, after = block.items[:cut], block.items[cut:]
                first = item.splice(position, block.with_items(*before))
                second = item.splice(position, block.with_items(*after))
                yield value.splice(index, first, *after)
                yield value.splice(index, *before, second)
                yield value.splice(index, first, second)


def forget(value: Value) -> Iterator[Value]:
    """Bounds a deduplication window, or deletes old rows before an insert that deduplicates."""
    if value.head == "Forever":
        yield from (ron.parse(f"Last({count})") for count in WINDOWS)
        yield ron.parse('For("10s")')
    for index, item in enumerate(value.items):
        if insert := DEDUPLICATION.fullmatch(str(item)):
            table, key = insert.groups()
            for count in WINDOWS:
                delete = f'Sql("DELETE FROM {table} WHERE {key} = ${key} - {count}")'
                yield value.splice(index, ron.parse(delete), item)


class ExercisePart:
    def __init__(self, program: Splitbrain, folder: Path, part: Value, answer: Value) -> None:
        self.program, self.folder, self.part = program, folder, part
        self.file = part["file"].text
        self.name = f"{folder.name}/{self.file} ({answer['name'].text})"
        self.starter = ron.parse((folder / self.file).read_text(encoding="utf-8"))
        self.solved = self.starter
        for edit in answer["set"].items:
            self.solved = self.solved.set(edit["0"].text, ron.parse(edit["1"].text))
        self.solution = str(self.solved)
        self.is_alternative = answer["set"].items != part["solution"].items
        demands = part["demands"].items
        self.required = {demand["property"].text for demand in demands if demand.head == "Holds"}

    @contextmanager
    def submission(self, text: str) -> Iterator[Path]:
        """Yields a folder with the answer. The other parts are empty, so grading skips them."""
        with tempfile.TemporaryDirectory() as name:
            folder = Path(name, self.folder.name)
            folder.mkdir()
            for file in self.folder.glob("*.ron"):
                (folder / file.name).write_text(text if file.name == self.file else "", "utf-8")
            yield folder

    def choices(self, path: str, unknown: Value) -> list[str]:
        """Returns the names that a setting accepts, from the error for an unknown one."""
        with self.submission(str(self.solved.set(path, unknown))) as folder:
            _, errors = self.program.call(folder, "check", self.file)
        for line in (line for error in errors for line in error["help"]):
            if line.startswith(("choices: ", "steps: ")):
                return str(line).split(": ")[1].split(", ")
        return []

    def replacements(self, path: str, value: Value) -> Iterator[Value]:
        yield from weaken_items(value) if value.bracket else weaken_literal(value)
        if path == "ablate":
            steps = self.choices(path, ron.parse(f'["{UNKNOWN}"]'))
            yield from (value.with_items(ron.string(step)) for step in steps)
        elif value.head[:1].isupper() and "[" not in path:
            yield from map(Value, self.choices(path, Value(UNKNOWN)))

    def mutants(self) -> list[Mutant]:
        mutants = {self.solution: ""}
        for editable in (item.text for item in self.part["fence"].items):
            root = self.solved.get(editable)
            if root is None:
                continue
            edits = [
                (path, new)
                for path, old in root.walk(editable)
                for new in self.replacements(path, old)
            ]
            if (original := self.starter.get(editable)) is not None:
                edits.append((editable, original))
            for path, new in edits:
                mutants.setdefault(str(self.solved.set(path, new)), f"{path}={new}")
            for path, old in root.walk(editable):
                for new in forget(old):
                    mutants[str(self.solved.set(path, new))] = f"{FORGETS}{path}={new}"
        del mutants[self.solution]
        return [Mutant(description, text) for text, description in mutants.items()]

    def scaled(self, section: str, names: tuple[str, ...], factor: float) -> list[str]:
        """Returns the assignments that multiply the named settings of a section."""
        values = (self.solved.get(section) or Value()).walk(section)
        return [f"{path}={scale(value, factor)}" for path, value in values if value.key in names]

    def conditions(self) -> dict[str, tuple[str, ...]]:
        longer = self.scaled("run", ("for", "quiet_tail"), 4)
        empty = [] if self.solved.get("faults") else ["faults=[]"]
        network = ['network.latency=LogUniform("100us", "200ms")', "network.duplication=10%"]
        load = self.scaled("workload", ("clients", "operations_max"), 4)
        slower = self.scaled("workload", ("think",), 10)
        outages = self.scaled("faults", ("down", "for"), 10) + self.scaled(
            "run", ("for", "quiet_tail"), 10
        )
        return {
            "pauses": overrides(*empty, PAUSES, *longer),
            "crashes": overrides(*empty, CRASHES, *longer),
            "delays": overrides(*empty, DELAYS, *longer),
            "an erratic network": overrides(*network, *longer),
            "more load": overrides(*load, *longer),
            "longer outages": overrides(*outages),
            "chaos": ("--chaos", *overrides(*longer)),
            # Other faults cause retries, which can repair the result of a race.
            "delays alone": overrides("faults=[]", DELAYS, *slower, *longer),
        }

    @functools.cached_property
    def all_searches(self) -> list[Search]:
        searches = []
        with self.submission(self.solution) as folder:
            for name, options in self.conditions().items():
                _, output = self.program.call(folder, "run", self.file, *options)
                assert "counters" in output[0], f"{self.name}, {name}: {output}"
                count = max(4, EVENTS_PER_SEARCH // output[0]["counters"]["events"])
                searches.append(Search(name, self.file, options, seeds(count)))
        return searches

    def searches(self, mutant: Mutant) -> list[Search]:
        if not mutant.description.startswith(FORGETS):
            return self.all_searches
        history = overrides(
            *self.scaled("workload", ("operations_max", "until"), 200),
            *self.scaled("run", ("for", "quiet_tail"), 200),
            *self.late_duplicates(),
        )
        return [Search("a long history", self.file, history, seeds(1))]

    def late_duplicates(self) -> list[str]:
        """Returns the assignments that delay webhooks, or else replay messages, for minutes."""
        late = 'Uniform("1s", "3min")'
        values = self.solved["protocol"].walk("protocol")
        webhooks = [f"{path}.delay={late}" for path, value in values if value.key == "webhook"]
        return webhooks or ["network.replay=5%", f"network.replay_after={late}"]

    def violations(self, text: str, search: Search) -> set[str]:
        with self.submission(text) as folder:
            return self.program.violations(folder, search) & self.required

    def has_full_marks(self, text: str) -> bool:
        # Most wrong answers fail in the first visible seeds, which saves running the others.
        if self.violations(text, Search("the first seeds", self.file, (), range(1, 11))):
            return False
        course, number = str(self.folder.parent), str(int(self.folder.name[:2]))
        with self.submission(text) as folder:
            grade = ["exercise", "--course", course, "--in", ".", "grade", number, "-j", "1"]
            _, output = self.program.call(folder.parent, *grade)
        (part,) = (part for part in output["exercises"][0]["parts"] if part["file"] == self.file)
        return bool(part["score"] == part["max_score"])


def exercise_parts(program: Splitbrain, course: Path) -> Iterator[ExercisePart]:
    """Yields each part once with its own solution, and once with each in `solutions.ron`."""
    others = ron.parse(Path(__file__).with_name("solutions.ron").read_text(encoding="utf-8"))
    for file in sorted(course.glob("*/exercise.ron")):
        for part in ron.parse(file.read_text(encoding="utf-8"))["scenarios"].items:
            own = ron.parse('(name: "reference")').set("set", part["solution"])
            path = f"{file.parent.name}/{part['file'].text}"
            for answer in (own, *(other for other in others.items if other["file"].text == path)):
                yield ExercisePart(program, file.parent, part, answer)
