"""The cache of set-ups is used when it is current and intact, and never otherwise."""

import json
import os
import subprocess
import textwrap
from dataclasses import dataclass
from pathlib import Path

import pytest
from conftest import Simulator

SETUP_CACHED = "the set-up's database came from the cache"
CLUSTER_CACHED = "the empty cluster came from the cache"
SCHEMA = "CREATE TABLE t (id uuid PRIMARY KEY DEFAULT gen_random_uuid(), n serial, value text);"
SCENARIO = """Scenario(
    title: "Test",
    protocol: System(
        databases: {"db": (schema_files: ["schema.sql"])},
        services: {"web": (database: "db", handlers: [(on: Request("work"), do: [Program()])])},
    ),
    workload: Calls([(to: "web.work", think: "5ms", operations_max: 1)]),
    checks: [Rules({"old": Finally(no_rows: "SELECT value FROM t WHERE value LIKE '%new%'")})],
    run: (for: "2s"),
)"""
PROGRAM = """from splitbrain import app
import ctypes, glob, importlib.util, os, pathlib, tempfile
import psycopg

libc = ctypes.CDLL(None)
libc.getenv.restype = ctypes.c_char_p
{top}

def insert(value):
    with psycopg.connect(app.database_url()) as connection:
        connection.execute("INSERT INTO t (value) VALUES (%s)", [str(value)])
        connection.execute("SELECT ctid, tableoid, * FROM t")

app.setup(lambda: insert({value}))
app.handler("web.work")(lambda ctx: insert(""))
app.main()
"""


@dataclass
class Sweep:
    code: int
    checksum: str
    errors: str


@pytest.fixture
def project(splitbrain: Simulator, tmp_path: Path) -> Simulator:
    """A project with an empty cache. Files beside it are out of the sight of inotify."""
    splitbrain.folder = tmp_path / "project"
    splitbrain.environment["SPLITBRAIN_CACHE"] = str(tmp_path / "cache")
    splitbrain.environment.pop("PYTHONDONTWRITEBYTECODE", None)
    splitbrain.environment["PYTHONPYCACHEPREFIX"] = str(tmp_path.parent / "bytecode")
    splitbrain.write("s.ron", SCENARIO)
    splitbrain.write("schema.sql", SCHEMA)
    write_program(splitbrain, "'old'")
    return splitbrain


def write_program(project: Simulator, value: str, top: str = "") -> None:
    project.write("sim.py", PROGRAM.format(value=value, top=textwrap.dedent(top)))


def sweep(project: Simulator) -> Sweep:
    arguments = ("sweep", "s.ron", "-n", 2, "-j", 1, "--format", "json")
    done = project.execute(*arguments, program="sim.py")
    assert done.returncode in (0, 1), done.stdout + done.stderr
    (report,) = (one for one in json.loads(done.stdout) if one["type"] == "sweep")
    return Sweep(done.returncode, report["counts"]["hashes"], done.stderr)


def entries(project: Simulator) -> list[Path]:
    return sorted((project.folder.parent / "cache/postgres").iterdir())


def test_runs_and_warnings_are_the_same_with_a_cold_a_warm_and_no_cache(project: Simulator) -> None:
    project.write("schema.sql", f"{SCHEMA} CREATE EXTENSION file_fdw;")
    cold = sweep(project)
    project.write("notes.txt", "Nothing reads this.")
    project.environment.update(SSH_TTY="another", PYTEST_X="1", SPLITBRAIN_RACE_TEST="1")
    warm = sweep(project)
    assert "this statement is skipped" in project("check", "s.ron", program="sim.py")
    project.environment["SPLITBRAIN_CACHE"] = "off"
    without = sweep(project)

    assert cold.checksum == warm.checksum == without.checksum
    assert SETUP_CACHED in warm.errors
    assert "cache" not in cold.errors + without.errors


#: What the set-up stores, code for the import, and the file or variable that then gets a new text.
INPUTS = {
    "fixture": ("open('../data/old').read()", "", "../data/old", "new"),
    "read_by_import": ("TEXT", "TEXT = open('../data/old').read()", "../data/old", "new"),
    "read_in_c": ("os.read(libc.open(b'data/old', 0), 9)", "", "data/old", "new"),
    "listing": ("glob.glob('../data/*')", "", "../data/new", ""),
    "absent_file": ("pathlib.Path('../local').exists() and 'new'", "", "../local", ""),
    "module": ("__import__('old').TEXT", "", "old.py", "TEXT = 'newer'"),
    "absent_module": ("importlib.util.find_spec('local') and 'new'", "", "local.py", ""),
    "schema": ("1", "", "schema.sql", f"{SCHEMA} INSERT INTO t (value) VALUES ('new')"),
    "setup": ("'old'", "", "sim.py", PROGRAM.format(value="'new'", top="")),
    "variable": ("os.environ.get('PLAN')", "", "$PLAN", "new"),
    "variable_in_c": ("libc.getenv(b'PLAN')", "", "$PLAN", "new"),
    "copy_of_all_variables": ("{**os.environ}.get('GITHUB_REF')", "", "$GITHUB_REF", "new"),
    "variable_of_a_job": ("os.getenv('GITHUB_REF')", "", "$GITHUB_REF", "new"),
}


@pytest.mark.parametrize("name", INPUTS)
def test_a_changed_input_changes_the_verdict(project: Simulator, name: str) -> None:
    value, top, changed, text = INPUTS[name]
    project.environment.pop("GITHUB_REF", None)
    project.write("data/old", "old")
    project.write("../data/old", "old")
    project.write("old.py", "TEXT = 'old'")
    write_program(project, value, top)
    assert sweep(project).code == 0
    assert SETUP_CACHED in sweep(project).errors

    if changed.startswith("$"):
        project.environment[changed[1:]] = text
    else:
        project.write(changed, text)
    after = sweep(project)
    assert (after.code, CLUSTER_CACHED in after.errors) == (1, True)


def test_a_new_and_an_edited_migration_of_django_run(project: Simulator) -> None:
    def write_migration(name: str, after: list[tuple[str, str]], sql: str) -> None:
        project.write(
            f"shop/migrations/{name}.py",
            "from django.db import migrations\nclass Migration(migrations.Migration):\n"
            f"    dependencies = {after}\n    operations = [migrations.RunSQL({sql!r})]",
        )

    project.environment["SHLVL"] = "1"
    project.write("settings.py", "INSTALLED_APPS = ['shop']")
    project.write("shop/migrations/__init__.py", "")
    top = "app.django('settings')\nimport django.test\nfrom django.core.management import call_command"
    write_program(project, "call_command('migrate')", top)
    write_migration("first", [], "INSERT INTO t (value) VALUES ('old')")
    assert sweep(project).code == 0
    project.environment["SHLVL"] = "9"
    assert SETUP_CACHED in sweep(project).errors

    write_migration("second", [("shop", "first")], "UPDATE t SET value = 'new'")
    assert sweep(project).code == 1
    write_migration("second", [("shop", "first")], "UPDATE t SET value = 'other'")
    assert sweep(project).code == 0


@pytest.mark.parametrize(
    ("value", "first_line", "reason"),
    [
        ("open('../made', 'w').write('')", "", "it writes ../made"),
        ("libc.close(libc.creat(b'made', 0o600))", "", "it writes "),
        ("tempfile.mkdtemp()", "", "it leaves files in the temporary folder"),
        ("os.utime('s.ron') or open('s.ron').read(1)", "", "has changed since the program started"),
        ("TEXT", "TEXT = open('schema.sql').read()", "sim.py runs code before"),
    ],
)
def test_a_set_up_that_the_cache_cannot_stand_for_always_runs(
    project: Simulator, value: str, first_line: str, reason: str
) -> None:
    project.write("sim.py", f"{first_line}\n{PROGRAM.format(value=value, top='')}")
    for _ in range(2):
        assert reason in sweep(project).errors.partition("the set-up is not cached: ")[2]


@pytest.mark.parametrize("damage", ["flipped", "half", "empty"])
def test_a_damaged_cache_is_rebuilt(project: Simulator, damage: str) -> None:
    before = sweep(project)
    for entry in entries(project):
        content = bytearray(entry.read_bytes())
        middle = len(content) // 2
        content[middle] ^= 1
        entry.write_bytes({"flipped": content, "half": content[:middle], "empty": b""}[damage])

    after = sweep(project)
    assert (after.checksum, "cache" in after.errors) == (before.checksum, False)
    assert SETUP_CACHED in sweep(project).errors


def test_concurrent_commands_share_an_empty_cache(project: Simulator) -> None:
    command = project.command("run", "s.ron", program="sim.py")
    options = {"cwd": project.folder, "env": project.environment, "stdout": subprocess.PIPE}
    commands = [subprocess.Popen(command, **options) for _ in range(3)]
    outputs = {one.communicate()[0] for one in commands}
    assert (len(outputs), [one.returncode for one in commands]) == (1, [0, 0, 0])
    assert [one.suffix for one in entries(project)] == [".cluster"] * 2
    assert SETUP_CACHED in sweep(project).errors


def test_the_cache_is_private_and_a_shared_folder_is_not_used(project: Simulator) -> None:
    del project.environment["SPLITBRAIN_CACHE"]
    project.environment["XDG_CACHE_HOME"] = str(project.folder.parent)
    sweep(project)
    folder = project.folder.parent / "splitbrain/postgres"
    modes = [one.stat().st_mode & 0o777 for one in (folder, *folder.iterdir())]
    assert modes == [0o700, 0o600, 0o600]

    folder.chmod(0o777)
    assert "came from the cache" not in sweep(project).errors


def test_the_oldest_entries_and_abandoned_drafts_are_removed(project: Simulator) -> None:
    folder = project.folder.parent / "cache/postgres"
    folder.mkdir(mode=0o700, parents=True)
    names = ["killed.draft", "older.cluster", "newer.cluster", "foreign.txt"]
    for time, name in enumerate(names):
        with open(folder / name, "wb") as sparse:
            sparse.truncate(600 << 20)
        os.utime(folder / name, (time, time))
    sweep(project)
    assert [name for name in names if (folder / name).exists()] == names[2:]


COUNT_IMPORTS = "with open('../imports', 'a') as log: log.write('x')"


@pytest.mark.parametrize(
    ("command", "imports_max"),
    [(("run",), 2), (("sweep", "-n", 16, "-j", 1), 2), (("sweep", "-n", 16, "-j", 2), 3)],
)
def test_each_worker_and_the_reruns_import_the_application_once(
    project: Simulator, command: tuple[object, ...], imports_max: int
) -> None:
    write_program(project, "'new'", COUNT_IMPORTS)
    project(*command, "s.ron", program="sim.py", code=1)
    assert 2 <= len((project.folder.parent / "imports").read_text()) <= imports_max


@pytest.mark.parametrize("word", ["think", "Rules", "title", "handlers"])
def test_a_mistake_in_the_scenario_is_reported_before_the_import(
    project: Simulator, word: str
) -> None:
    write_program(project, "1", COUNT_IMPORTS)
    project.write("s.ron", SCENARIO.replace(word, f"{word}x"))
    assert f"{word}x" in project("run", "s.ron", program="sim.py", code=2)
    assert not (project.folder.parent / "imports").exists()


#: Speaks the interface itself. Each phase inserts its name, and leaves its connection open.
PHASES = r"""
import json, os, struct, sys

def send(kind, body):
    data = kind + struct.pack("!I", len(body) + 4) + body
    return {"do": "database_send", "connection": 1, "data": data.hex()}

for event in map(json.loads, sys.stdin):
    reply = {} if event["on"] == "inspect" else []
    if event["on"] == "hello":
        application = {"setup": True, "setup_key": "k", "fixtures": True, "jobs": []}
        reply = {"version": 1, "handlers": ["web.work"], "application": application}
    elif event["on"] == "check_cache" and event["inputs"] == "none":
        reply = [{"do": "use_cache"}]
    elif event["on"] == "boot":
        name = event["name"]
    elif event["on"] == "setup":
        with open("phases", "a") as log:
            print(name, event.get("fixtures", False), os.getpid(), file=log)
        insert = f"INSERT INTO t (value) VALUES ('{name}')\0".encode()
        reply = [send(b"", b"\0\3\0\0\0"), send(b"Q", insert), send(b"Q", b"BEGIN; LOCK t\0")]
        reply += [{"do": "cache_setup", "inputs": "none"}, {"do": "end", "task": 1}]
    elif event["on"] == "start":
        os.kill(int(open("phases").read().split()[-1]), 0)
        reply = [{"do": "end", "task": event["task"], "fields": {}}]
    print(json.dumps(reply), flush=True)
"""


def test_fixtures_run_once_per_command_and_their_process_stays(project: Simulator) -> None:
    rule = "SELECT 1 FROM t HAVING string_agg(value, ' ' ORDER BY n) <> 'setup fixtures'"
    scenario = SCENARIO.replace("Program()", 'Program(), Sql("UPDATE t SET n = n")')
    project.write("s.ron", scenario.replace("SELECT value FROM t WHERE value LIKE '%new%'", rule))
    project.write("sim.py", PHASES)
    assert [sweep(project).code, sweep(project).code] == [0, 0]
    lines = (project.folder / "phases").read_text().splitlines()
    phases = [line.rpartition(" ")[0] for line in lines]
    assert phases == ["setup False", "fixtures True", "fixtures True"]
