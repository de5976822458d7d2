"""Dumps load on the server, and rules keep their meaning when a run changes the schema."""

import pytest
from conftest import system

TABLE = "CREATE TABLE public.t (id int PRIMARY KEY, n int); INSERT INTO public.t VALUES (1, 0);"
INCREMENT = 'Sql("UPDATE t SET n = n + 1")'
NEGATIVE = "SELECT id FROM t WHERE n < 0"

SKIPPED = {
    "extension": """CREATE EXTENSION IF NOT EXISTS pg_stat_statements WITH SCHEMA public;
        CREATE VIEW public.slow AS SELECT query FROM public.pg_stat_statements;""",
    "missing extension": "CREATE EXTENSION no_such_extension;",
    "event trigger": """CREATE FUNCTION public.f() RETURNS event_trigger LANGUAGE plpgsql AS 'BEGIN END';
        CREATE EVENT TRIGGER e ON ddl_command_end EXECUTE FUNCTION public.f();
        ALTER EVENT TRIGGER e DISABLE;""",
    "publication": "CREATE PUBLICATION everything FOR ALL TABLES;",
    "foreign table": """CREATE EXTENSION postgres_fdw;
        CREATE SERVER other FOREIGN DATA WRAPPER postgres_fdw;
        CREATE FOREIGN TABLE public.remote (id int) SERVER other;""",
    "function in C": "CREATE FUNCTION public.f() RETURNS int LANGUAGE c AS 'library', 'f';",
    "tablespace": "SET default_tablespace = fast;",
    "in a transaction": "BEGIN; CREATE EXTENSION pg_stat_statements; COMMIT;",
}
ADAPTED = {
    "policy": """CREATE ROLE app_user; ALTER TABLE public.t ENABLE ROW LEVEL SECURITY;
        CREATE POLICY own ON public.t TO app_user, "Read ""Only" USING (id > 0);""",
    "schema of a role": "CREATE SCHEMA billing AUTHORIZATION accountant;",
    "made with --clean": """ALTER TABLE ONLY public.u DROP CONSTRAINT u_pkey;
        ALTER TABLE billing.u ALTER COLUMN id DROP DEFAULT; DROP TRIGGER audit ON public.u;
        DROP INDEX public.u_id; DROP TABLE public.u; DROP FUNCTION public.f(a integer, b text);
        DROP TYPE public.mood; BEGIN; DROP SCHEMA billing; COMMIT;""",
    "leakproof": "CREATE FUNCTION public.f() RETURNS int LANGUAGE sql LEAKPROOF AS 'SELECT 1';",
    "disabled triggers": """CREATE TABLE public.u (id int REFERENCES public.t);
        ALTER TABLE public.u DISABLE TRIGGER ALL; ALTER TABLE public.u ENABLE TRIGGER ALL;""",
}


def dumped(splitbrain, dump, **options):
    """Writes a scenario whose rule is violated if the dump's last statement has run."""
    text = f"{TABLE}\n{dump}\nINSERT INTO public.t VALUES (2, -9);"
    (splitbrain.folder / "dump.sql").write_text(text, **options)
    files = 'schema_files: ["dump.sql"],'
    return splitbrain.write("s.ron", system("", INCREMENT, rule=NEGATIVE, database=files))


@pytest.mark.parametrize("name", [*SKIPPED, *ADAPTED])
def test_a_dump_loads_without_a_superuser(splitbrain, name):
    output = splitbrain("run", dumped(splitbrain, {**SKIPPED, **ADAPTED}[name]), code=1)
    assert "VIOLATED rules.rule" in output
    assert ("this statement is skipped" in output) == (name in SKIPPED)


def test_a_list_with_a_missing_table_is_an_error(splitbrain):
    assert "does not exist" in splitbrain("run", dumped(splitbrain, "DROP TABLE t, u;"), code=2)


def test_an_untrusted_extension_exists_only_if_the_user_lists_it(splitbrain):
    schema = f"{TABLE} CREATE EXTENSION IF NOT EXISTS bloom; CREATE INDEX ON t USING bloom (n);"
    scenario = splitbrain.write("s.ron", system(schema, INCREMENT))
    assert "SPLITBRAIN_EXTENSIONS" in splitbrain("run", scenario, code=2)

    splitbrain.environment["SPLITBRAIN_EXTENSIONS"] = "bloom"
    splitbrain("run", scenario)

    splitbrain.environment["SPLITBRAIN_EXTENSIONS"] = "bloom,no_such_extension"
    assert "install `no_such_extension`" in splitbrain("run", scenario, code=None)

    # The cache must not keep it.
    del splitbrain.environment["SPLITBRAIN_EXTENSIONS"]
    splitbrain("run", scenario, code=2)


def test_a_trigger_is_never_skipped(splitbrain):
    dump = """CREATE FUNCTION public.f() RETURNS trigger LANGUAGE c AS 'library', 'f';
        CREATE TRIGGER audit AFTER UPDATE ON public.t EXECUTE FUNCTION public.f();"""
    assert "dump.sql:3" in splitbrain("run", dumped(splitbrain, dump), code=2)


@pytest.mark.parametrize("server", [False, True])
def test_a_dump_in_utf_16(splitbrain, server):
    scenario = dumped(splitbrain, "-- été", encoding="utf-16")
    assert "VIOLATED rules.rule" in splitbrain("run", scenario, server=server, code=1)


def transaction(*statements):
    return "Transaction([" + ", ".join(f'Sql("{sql}")' for sql in statements) + "])"


UNREPORTED_WRITES = {
    "disabled triggers": transaction(
        "ALTER TABLE t DISABLE TRIGGER USER",
        "UPDATE t SET n = -1",
        "ALTER TABLE t ENABLE TRIGGER USER",
    ),
    "rewrite": transaction("ALTER TABLE t ALTER n TYPE int USING -1"),
    "replaced table": transaction("DROP TABLE t", "CREATE TABLE t AS SELECT 1 AS id, -1 AS n"),
}


@pytest.mark.parametrize("name", UNREPORTED_WRITES)
def test_always_sees_a_write_that_no_row_trigger_reports(splitbrain, name):
    actions = f'{UNREPORTED_WRITES[name]}, Sql("UPDATE t SET n = 0")'
    scenario = system(TABLE, actions, rule=NEGATIVE).replace("Finally", "Always")
    output = splitbrain("run", splitbrain.write("s.ron", scenario), code=1)
    assert "VIOLATED rules.rule: after" in output


def test_a_rule_on_row_events_is_inconclusive_after_a_rewrite(splitbrain):
    rule = "SELECT id FROM t, app.work.succeeded WHERE n < 0"
    scenario = system(TABLE, UNREPORTED_WRITES["rewrite"], rule=rule)
    assert "altered or dropped a table" in splitbrain(
        "run", splitbrain.write("s.ron", scenario), code=3
    )


def test_accented_letters_have_a_case(splitbrain):
    rule = "SELECT id FROM t WHERE lower('Été') <> 'été' OR 'É' NOT ILIKE 'é'"
    splitbrain("run", splitbrain.write("s.ron", system(TABLE, INCREMENT, rule=rule)))


def test_a_lack_of_space_is_no_refusal(splitbrain):
    """The limit on temporary files stands in for a full disk."""
    sql = "SELECT repeat('x', 9000 + n % 2) FROM generate_series(1, 40000) n ORDER BY random() OFFSET 40000"
    scenario = splitbrain.write("s.ron", system(TABLE, f'Sql("{sql}")'))
    assert "PostgreSQL lacks resources" in splitbrain("run", scenario, code=3)


def test_a_routine_can_raise_the_error_of_a_full_disk(splitbrain):
    actions = f'{INCREMENT}, Try(do: [Sql("DO $$ BEGIN RAISE disk_full; END $$")])'
    splitbrain("run", splitbrain.write("s.ron", system(TABLE, actions)))


@pytest.mark.parametrize("server", [False, True])
def test_a_statement_that_checks_and_claims_can_race(splitbrain, server):
    actions = (
        'Sql("INSERT INTO t SELECT $request + 1, 1 WHERE NOT EXISTS (SELECT 1 FROM t WHERE n = 1)")'
    )
    rule = "SELECT count(*) FROM t WHERE n = 1 HAVING count(*) > 1"
    scenario = splitbrain.write("s.ron", system(TABLE, actions, rule=rule, clients=3))
    output = splitbrain("sweep", scenario, "-n", 10, server=server, code=1)
    assert "left out" not in output
