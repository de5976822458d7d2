"""The mutants of a lab's solution, and the searches that try to break them.

A mutant differs from the solution in one place that the skeleton leaves to the student. It
changes the logic, leaves out some syncs, or adds a bound: it gives up, forgets or drops its log
after some time or count. In a lab with files, it may also swap two calls, or hide their errors.

The bounds are below the limits that each lab's page states. A longer search breaks a mutant with a
larger bound, but the grader passes it: until its bound, it behaves exactly like the solution.
"""

import ast
import copy
import itertools
import shlex
import sys
import tempfile
from collections.abc import Iterator
from pathlib import Path

from subject import CRASHES, PAUSES, Mutant, Search, Splitbrain, overrides, seeds

#: Most mutants fail in the first seeds, so these are graded before the others.
GRADING_STAGES = (("--seeds", "2"), ())
PROGRAM = ("--program", shlex.join([sys.executable, "node.py"]))
COUNTS = (100, 1000)
SECONDS = (30, 365 * 86400)
BOUNDED = "bounded: "
UNSYNCED = "unsynced: "
LONG_LOG = "long log: "
IGNORED = "ignored error: "
RETRIED = "retried: "

EXPRESSIONS = {
    "self.log.force(": "self.log.write(",
    "all(": "any(",
    "max(": "min(",
    " is True": " is not False",
    " > ": " >= ",
    " + 1": "",
    "'wb'": "'ab'",
    "'a+b'": "'w+b'",
    ".read()": ".read(16384)",
}
#: The methods that change or sync a file or the directory.
FILE_CALLS = ("write", "truncate", "sync", "rename", "sync_dir")

# The helpers of mutants. They count per node and boot, like a student's code.
PRELUDE = """
import asyncio, time

def is_spent(node, key, tries=None, seconds=None):
    used = vars(node).setdefault("_used", {}).setdefault(key, [0, time.monotonic()])
    used[0] += 1
    return used[0] > tries if tries else time.monotonic() > used[1] + seconds

def forget(node, store, key, entries=None, seconds=None):
    remove = store.discard if isinstance(store, set) else lambda key: store.pop(key, None)
    if seconds:
        return asyncio.get_running_loop().call_later(seconds, remove, key)
    keys = vars(node).setdefault("_keys", {}).setdefault(id(store), [])
    keys.append(key)
    if len(keys) > entries:
        remove(keys.pop(0))

def is_nth(node, condition):
    nth = vars(node)["_syncs"] = vars(node).get("_syncs", 0) + 1
    return condition(nth)

def force_unless(node, condition, other, record, /, step=None, **fields):
    nth = vars(node)["_forces"] = vars(node).get("_forces", 0) + 1
    (other if condition(nth) else node.log.force)(record, **fields)
"""

#: For each lab, the scenarios and assignments with which one seed exceeds every bound of a mutant.
ENDURANCE: dict[str, list[tuple[str, list[str]]]] = {
    "idempotent-consumer": [
        ("5_long_outage.ron", []),
        ("4_late_duplicates.ron", ["faults.disconnect=None", "workload[0][1].until=4s"]),
    ],
    "quorum-register": [
        ("4_partitions.ron", ["faults.seconds=None"]),
        ("9_old_values.ron", ["faults.restarts=None"]),
    ],
    "saga": [("8_long_outage.ron", ["faults.seconds=None", "faults.no_inventory_at_all=None"])],
    "two-phase-commit": [
        (
            "5_long_outage.ron",
            [
                "faults.seconds_2=None",
                "faults.minutes_2=None",
                "faults.last_c=None",
                "run.for=1000006min",
            ],
        ),
    ],
    "write-ahead-log": [("1_restarts.ron", [])],
}
#: For each lab with files, the scenarios that are searched with further crashes.
DISK_FAULTS = {
    "write-ahead-log": [
        "3_torn_writes.ron",
        "5_interrupted_checkpoints.ron",
        "7_killed_processes.ron",
        "8_disk_errors.ron",
        "8_failed_recovery.ron",
    ],
}


def statements(source: str) -> list[ast.stmt]:
    return ast.parse(source).body


def change_logic(statement: ast.stmt) -> Iterator[list[ast.stmt]]:
    if isinstance(statement, ast.If):
        yield statement.body
    if isinstance(statement, (ast.If, ast.Expr, ast.AugAssign, ast.Raise)):
        yield [ast.Pass()]
    source = ast.unparse(statement)
    first_line = source.splitlines()[0]
    for old, new in EXPRESSIONS.items():
        if old in first_line:
            changed = statements(source.replace(old, new, 1))
            for call in (node for node in ast.walk(changed[0]) if isinstance(node, ast.Call)):
                if ast.unparse(call.func) == "self.log.write":
                    call.keywords = [word for word in call.keywords if word.arg != "step"]
            yield changed
    if isinstance(statement, ast.Assign) and isinstance(statement.value, ast.List):
        for index in range(1, len(statement.value.elts)):
            kept = [item for nth, item in enumerate(statement.value.elts) if nth != index]
            yield statements(
                f"{ast.unparse(statement.targets[0])} = {ast.unparse(ast.List(kept, ast.Load()))}"
            )


def replace_force(statement: ast.stmt) -> Iterator[tuple[str, list[ast.stmt]]]:
    """Leaves out the sync of some records, or replaces a long log with its newest record."""
    source = ast.unparse(statement)
    if not source.startswith("self.log.force("):
        return
    changes = [(UNSYNCED, "write", condition) for condition in ("nth == 1", "nth % 3 == 0")]
    changes += [(LONG_LOG, "checkpoint", f"nth == {count}") for count in COUNTS]
    for kind, method, condition in changes:
        call = f"force_unless(self, lambda nth: {condition}, self.log.{method}, "
        yield kind, statements(source.replace("self.log.force(", call, 1))


def file_call(statement: ast.stmt) -> str | None:
    """Returns the method of a statement that changes or syncs a file, perhaps as a step."""
    match statement:
        case ast.If(_, [guarded], []):
            return file_call(guarded)
        case ast.Expr(ast.Call(ast.Attribute(owner, method))) if method in FILE_CALLS:
            return None if ast.unparse(owner) == "self.log" else method
    return None


def weaken_file_call(statement: ast.stmt) -> Iterator[tuple[str, list[ast.stmt]]]:
    """Ignores or retries a call that fails, or leaves out some syncs."""
    method, source = file_call(statement), ast.unparse(statement)
    if method not in ("write", "sync", "sync_dir") or not isinstance(statement, ast.Expr):
        return
    yield IGNORED, statements(f"try: {source}\nexcept OSError: pass")
    if method != "write":
        yield RETRIED, statements(f"try: {source}\nexcept OSError: {source}")
        for condition in ("nth == 1", "nth % 3 == 0"):
            yield UNSYNCED, statements(f"if not is_nth(self, lambda nth: {condition}): {source}")


def add_bound(statement: ast.stmt, function: ast.AST) -> Iterator[list[ast.stmt]]:
    """Bounds a loop, a retried call, or the life of an entry in one of the node's collections."""
    limits = [f"seconds={seconds}" for seconds in SECONDS]
    retries = [*limits, *(f"tries={count}" for count in COUNTS)]
    stored = None
    match statement:
        case ast.While(test, body):
            for limit in retries:
                bounded = f"while ({ast.unparse(test)}) and not is_spent(self, 0, {limit}): pass"
                (loop,) = statements(bounded)
                assert isinstance(loop, ast.While)
                loop.body = body
                yield [loop]
        case ast.With() | ast.Try() if "Timeout" in ast.unparse(statement):
            assert isinstance(function, ast.AsyncFunctionDef)
            key = ", ".join(argument.arg for argument in function.args.args)
            for limit in retries:
                yield [*statements(f"if is_spent(self, ({key}), {limit}): return"), statement]
        case ast.Expr(ast.Call(ast.Attribute(ast.Attribute() as store, "add"), [entry])):
            stored = f"{ast.unparse(store)}, {ast.unparse(entry)}"
        case ast.Assign([ast.Subscript(ast.Attribute() as store, entry)]):
            stored = f"{ast.unparse(store)}, {ast.unparse(entry)}"
    if stored:
        for limit in [*limits, *(f"entries={count}" for count in COUNTS)]:
            yield [statement, *statements(f"forget(self, {stored}, {limit})")]


def functions(module: ast.Module) -> list[ast.AST]:
    kinds = (ast.FunctionDef, ast.AsyncFunctionDef)
    return [node for node in ast.walk(module) if isinstance(node, kinds)]


class Lab:
    is_alternative = False

    def __init__(self, program: Splitbrain, template: Path, solution: Path) -> None:
        self.program, self.template, self.name = program, template, template.name
        self.solution = solution.read_text(encoding="utf-8")

    def mutants(self) -> list[Mutant]:
        skeleton = ast.parse((self.template / "node.py").read_text(encoding="utf-8"))
        given = {ast.unparse(function) for function in functions(skeleton)}
        module = ast.parse(self.solution)
        mutants: list[Mutant] = []
        for function in functions(module):
            if ast.unparse(function) in given:
                continue
            for parent in ast.walk(function):
                body = getattr(parent, "body", None)
                if isinstance(body, list):
                    mutants += self.mutate_block(module, function, body)
        return mutants

    def mutate_block(
        self, module: ast.Module, function: ast.AST, body: list[ast.stmt]
    ) -> Iterator[Mutant]:
        original = copy.copy(body)
        for index, statement in enumerate(original):
            if isinstance(statement, ast.Expr) and isinstance(statement.value, ast.Constant):
                continue  # A docstring.
            changes = [("", new) for new in change_logic(statement)]
            changes += [(BOUNDED, new) for new in add_bound(statement, function)]
            changes += replace_force(statement)
            changes += weaken_file_call(statement)
            for kind, new in changes:
                body[index : index + 1] = new
                lines = "; ".join(ast.unparse(line).splitlines()[0] for line in new)
                text = (PRELUDE if kind else "") + ast.unparse(module)
                body[:] = original
                yield Mutant(f"{kind}line {statement.lineno} becomes `{lines}`", text)

        for index, (first, second) in enumerate(itertools.pairwise(original)):
            if file_call(first) and file_call(second):
                body[index : index + 2] = second, first
                text = ast.unparse(module)
                body[:] = original
                yield Mutant(f"lines {first.lineno} and {second.lineno} are swapped", text)

    def searches(self, mutant: Mutant) -> list[Search]:
        (long_log,) = (file.name for file in self.template.glob("*_long_log.ron"))
        has_files = self.name in DISK_FAULTS
        to_the_end = () if has_files else overrides("faults.disconnect=None")
        long_search = Search("a long log", long_log, to_the_end, seeds(1))
        if mutant.description.startswith(LONG_LOG) or "entries=" in mutant.description:
            return [long_search]
        if mutant.description.startswith(BOUNDED):
            return [
                Search(f"a long run of {file}", file, overrides(*assignments), seeds(1))
                for file, assignments in ENDURANCE[self.name]
            ]
        if has_files:
            files = DISK_FAULTS[self.name]
            crashes = [
                Search(f"crashes in {it}", it, overrides(CRASHES), seeds(15)) for it in files
            ]
            return [*crashes, long_search]

        (partial,) = (file.name for file in self.template.glob("*_partial_writes.ron"))
        network = ['network.latency=LogUniform("100us", "150ms")', "network.duplication=30%"]
        second, third = (file.name for file in sorted(self.template.glob("[23]_*.ron")))
        return [
            Search("crashes", third, overrides(CRASHES, "budget=Unlimited"), seeds(10)),
            Search("partial writes", partial, overrides(CRASHES), seeds(30)),
            Search("an erratic network", second, overrides(*network), seeds(10)),
            Search("pauses", third, overrides(PAUSES, "budget=Unlimited"), seeds(10)),
            Search("chaos", third, ("--chaos",), seeds(10)),
        ]

    def violations(self, text: str, search: Search) -> set[str]:
        with tempfile.TemporaryDirectory() as name:
            folder = Path(name)
            (folder / "node.py").write_text(text, encoding="utf-8")
            (folder / search.file).write_bytes((self.template / search.file).read_bytes())
            return self.program.violations(folder, search, *PROGRAM)

    def has_full_marks(self, text: str) -> bool:
        grade = ("exercise", "grade", "--lab", self.name, "-j", "1", *PROGRAM)
        with tempfile.TemporaryDirectory() as name:
            Path(name, "node.py").write_text(text, encoding="utf-8")
            for stage in GRADING_STAGES:
                _, output = self.program.call(Path(name), *grade, *stage)
                if any(part["outcome"] == "failed" for part in output["exercises"][0]["parts"]):
                    return False
        return bool(output["score"] == output["max_score"])


def labs(program: Splitbrain, root: Path) -> Iterator[Lab]:
    for solution in sorted((root / "tests/python/solutions").glob("*.py")):
        template = root / "sdk/python/templates" / solution.stem.replace("_", "-")
        yield Lab(program, template, solution)
