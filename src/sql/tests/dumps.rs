//! Tests that dumps and migrations load, and that what is not modelled prevents statements.
//!
//! ```text
//!   shop.sql, in the format of pg_dump ──▶ results, or the obstacle in an error
//! ```

use super::{refusals::check_refusals, *};

const DUMP: &str = include_str!("shop.sql");

#[test]
fn a_dump_keeps_its_rows_sequences_and_constraints() {
    check_on(
        DUMP,
        r#"SELECT id, state, due, tags, note = 'a	b\' FROM public."Orders" ORDER BY state => 7 new 2026-02-01 {a} t; 3 paid NULL {} NULL
        INSERT INTO "Orders" (code, at) VALUES ('x', '2026-01-01 00:00:00.5') RETURNING id, state, at, tags, weight => 8 new 2026-01-01 00:00:01+00 {} 0
        INSERT INTO "Orders" (code) VALUES ('z') => 23514
        INSERT INTO "Orders" (code) VALUES ('x') ON CONFLICT (code) WHERE code <> 'y' DO NOTHING => 0 rows
        INSERT INTO "Orders" (code) VALUES (NULL) => 23505
        UPDATE "Orders" SET state = $word => 22P02
        SELECT id FROM "Orders" WHERE state > 'new' AND state BETWEEN 'paid' AND 'done' => 3
        UPDATE "Orders" SET due = now() + interval '30 hours' WHERE due > now() RETURNING due, due > current_date => 2026-01-02 t
        INSERT INTO audit.log (token) VALUES ('t') RETURNING log.id => 100
        INSERT INTO audit.log OVERRIDING SYSTEM VALUE VALUES (5, 't') RETURNING id => 5
        SELECT min(state), max(state), greatest(min(state), 'done'), least('paid', max(state)) FROM "Orders" => new paid done paid
        UPDATE items SET stock = 2 RETURNING name => Pen"#,
    );
}

#[test]
fn what_is_only_remembered_refuses_the_statements_that_it_affects() {
    let (schema, warnings) = Schema::parse(DUMP).unwrap();
    check_refusals(
        r#"UPDATE «items» SET "order" = 1 => the trigger `reprice` of `items`
        DELETE FROM «items» => the rule `keep`
        UPDATE «items» SET name = 'a' => the expression in the unique key `items_name`
        INSERT INTO «items» (name) VALUES ('a') => the generated column `twice`
        SELECT «*» FROM items => the generated column `twice`
        SELECT «twice» FROM items => `--postgres`
        INSERT INTO audit.«log» DEFAULT VALUES => the default of `token`
        UPDATE audit.«log» SET token = DEFAULT => the default of `token`
        UPDATE audit.log SET «id» = 1 => GENERATED ALWAYS
        SELECT 1 FROM «log» => no table `log`
        SELECT 1 FROM «cheap» => the view `cheap`
        SELECT 1 FROM «events» => the partitioned table `events`
        SELECT 1 FROM «events_1» => the parent `events`
        SELECT 1 FROM «secrets» => the policy `own`
        SELECT 1 FROM «leases» => the unloaded part of `leases`
        SELECT «weight» + 1 FROM "Orders" => type real
        SELECT 1 FROM "Orders" WHERE «tags» = '{}' => type text[]
        SELECT 1 FROM "Orders" WHERE state = «'old'» => invalid input"#,
        |sql| Statement::parse(sql, &schema).err().map(Problem::naming_the_server),
    );
    let warned: Vec<_> = warnings.iter().map(|warning| &DUMP[warning.range.clone()]).collect();
    assert_eq!(warned, ["infinity"]);
}

#[test]
fn migrations_load() {
    check_on(
        "BEGIN; SET LOCAL lock_timeout = 1; DROP TABLE IF EXISTS t CASCADE; CREATE EXTENSION IF NOT EXISTS citext;
         CREATE TABLE IF NOT EXISTS t (id serial, a int); CREATE TABLE IF NOT EXISTS t (b int);
         ALTER TABLE t ADD COLUMN mail citext, ADD UNIQUE NULLS NOT DISTINCT (a), ALTER a SET DEFAULT 4;
         INSERT INTO t (a) VALUES (NULL); SELECT setval('t_id_seq', 10, false);
         INSERT INTO t (mail) VALUES ('A'); COMMIT",
        "SELECT * FROM t => 1 NULL NULL; 10 4 A
        INSERT INTO t (a) VALUES (NULL) => 23505",
    );
}

#[test]
fn forms_that_only_the_releases_accepted_still_load() {
    check_on(
        "CREATE TABLE t (a int NULL PRIMARY KEY ASC, end int DEFAULT 1 + NULL, b boolean DEFAULT 1 IS NOT NULL NOT NULL,
            c boolean DEFAULT 1 NOT IN (2), CONSTRAINT 'own' FOREIGN KEY own (a) REFERENCES t);
         CREATE INDEX i USING BTREE ON t (end, a)",
        "INSERT INTO t (a) VALUES (1) RETURNING * => 1 NULL t t",
    );
}

#[test]
fn a_fixed_length_is_enforced_and_a_float_is_a_number() {
    check_on(
        "CREATE TABLE t (a char(3) DEFAULT 'é', b character, c real)",
        "INSERT INTO t (b, c) VALUES ('x  ', '1.50') RETURNING a, b, c => é   x 1.5
        INSERT INTO t (a) VALUES ($word) => 22001
        INSERT INTO t (c) VALUES ($word) => 22P02",
    );
}

#[test]
fn a_rule_orders_enums_and_is_refused_what_is_not_modelled() {
    let schema = Schema::parse(DUMP).unwrap().0;
    let rule = |sql: &str| {
        Query::parse(sql, ModelVersion::CURRENT, &mut |name, _| {
            let id = schema.find_table(name).unwrap().map_err(|own| (own.message, own.help))?;
            let table = schema.tables()[id].clone();
            Ok(Relation {
                id,
                columns: table.column_names().to_vec(),
                is_open: false,
                table: Some(table),
            })
        })
    };
    let query = rule(r#"SELECT max(state) FROM public."Orders" WHERE state < 'done'"#).unwrap();
    let rows: Vec<Row> =
        schema.seed_rows(query.inputs()[0].0).into_iter().map(|own| own.1).collect();
    assert_eq!(show(&query.run(&[&rows], &Value::Null).unwrap()), "paid");
    let table = &schema.tables()[query.inputs()[0].0];
    let condition =
        Expression::parse_for_row("state < 'done'", Some(table), ModelVersion::CURRENT).unwrap();
    assert_eq!(condition.evaluate(&[Value::text("paid")], 0, 0), Ok(Value::Bool(true)));
    check_refusals(
        r#"SELECT 1 FROM items WHERE «twice» > 1 => the generated column
        SELECT 1 FROM «leases» => the unloaded part
        SELECT 1 FROM «secrets» => the policy
        SELECT 1 FROM «cheap» => the view
        SELECT 1 FROM "Orders" WHERE «tags» = '{}' => type text[]"#,
        |sql| rule(sql).err(),
    );
}

#[test]
fn a_dump_loads_without_the_tables_that_have_a_problem() {
    let wide: Vec<String> = (0..=200).map(|column| format!("c{column} integer")).collect();
    let dump = format!(
        "-- PostgreSQL database dump
        CREATE TABLE public.wide ({}); CREATE TABLE public.fine (a integer);
        CREATE TABLE public.odd (a integer); ALTER TABLE public.odd SET ACCESS METHOD columnar;
        CREATE TABLE public.texts (a text, CONSTRAINT c CHECK (a < 'B')); INSERT INTO public.texts VALUES ('a');
        CREATE TABLE public.large (a integer); COPY public.large (a) FROM stdin;\n{}\\.
        COPY public.spatial_ref_sys (a) FROM stdin;\n1\n\\.\nINSERT INTO public.fine VALUES (1);",
        wide.join(", "),
        "1\n".repeat(100_001),
    );
    let (schema, warnings) = Schema::parse(&dump).unwrap();
    let names: Vec<_> = warnings.iter().filter_map(|own| own.message.split('`').nth(1)).collect();
    assert_eq!(names, ["wide", "odd", "texts", "large", "spatial_ref_sys"]);
    for name in names {
        let problem = Statement::parse(&format!("SELECT 1 FROM {name}"), &schema).unwrap_err();
        assert!(problem.is_unsupported(), "{name}");
    }
    check_on(&dump, "SELECT a FROM fine => 1");
}

#[test]
fn a_type_or_a_sequence_value_that_is_left_out_makes_only_its_tables_unusable() {
    let dump = "-- PostgreSQL database dump
        CREATE TYPE public.mood AS ENUM (E'a'); CREATE TYPE public.spare AS ENUM (E'a');
        CREATE TABLE public.people (m public.mood); CREATE TABLE public.crowds (m public.mood[]);
        CREATE SEQUENCE public.ids; CREATE TABLE public.fine (a integer);
        CREATE TABLE public.counted (id integer DEFAULT nextval('public.ids'::regclass));
        SELECT pg_catalog.setval('public.ids', 5, 'yes');";
    let (schema, warnings) = Schema::parse(dump).unwrap();
    let names: Vec<_> = warnings.iter().filter_map(|own| own.message.split('`').nth(1)).collect();
    assert_eq!(names, ["people", "crowds", "counted"]);
    for name in names {
        let problem = Statement::parse(&format!("SELECT 1 FROM {name}"), &schema).unwrap_err();
        assert!(problem.is_unsupported(), "{name}");
    }
    check_on(dump, "INSERT INTO fine VALUES (1) => 1 rows");
    let unnamed = Schema::parse(&format!("{dump} SELECT pg_catalog.setval(E'ids', 5);")).unwrap().1;
    assert!(unnamed[3].message.starts_with("this statement is skipped"), "{unnamed:?}");
}

#[test]
fn a_mistake_outside_a_dump_is_an_error() {
    let mistakes = "CREATE TABLE public.t (a real, b «intt») => `intt`
        CREATE TABLE t (a real, b «intt»[]) => `intt`
        CREATE TABLE t (a real NOT NULL «UNIQE») => syntax error
        CREATE TABLE t (a text DEFAULT «noww»()) => `noww`
        CREATE TABLE t (a text CHECK (length(«b») > 0)) => no column
        CREATE TABLE t (a int DEFAULT nextval(«'s'»)) => no sequence
        CREATE TABLE «pubic».t (a int) => no schema
        CREATE «TABEL» t (a int) => syntax error
        CREATE EXTENSION x «CREATE» TABLE t (a int) => semicolon
        CREATE TABLE t (a int); CREATE TABLE u («LIKE» t) => LIKE is not supported; list the columns
        CREATE TABLE t «AS» SELECT 1 => list the columns
        «DO» $$ BEGIN END $$ => DO is not supported
        «CREATE» TEMPORARY TABLE t (a int) => CREATE TEMPORARY is not supported
        CREATE TABLE t (a int); «DROP» TABLE IF EXISTS t => DROP TABLE is not supported
        SET «search_path» = other => this setting
        CREATE TABLE t (a int); ALTER TABLE t ADD UNIQUE («b») => no column
        CREATE TABLE t (a int); ALTER TABLE t «DROP» a => form of ALTER TABLE
        CREATE TABLE t (a int); INSERT INTO t VALUES (1); ALTER TABLE t «ADD» b int => before
        CREATE TRIGGER g AFTER INSERT ON «t» EXECUTE FUNCTION f() => no table
        CREATE TABLE t (a text CHECK (length(a) > 1)); INSERT INTO «t» VALUES ('') => `t_a_check`";
    check_refusals(mistakes, |sql| Schema::parse(sql).err());
    check_refusals(mistakes, |sql| {
        let problem = Schema::parse(&format!("{DUMP}{sql}")).err()?;
        let range = problem.range.start - DUMP.len()..problem.range.end - DUMP.len();
        Some(Problem { range, ..problem })
    });
}

#[test]
fn statements_after_a_dump_without_its_last_comment_are_not_skipped() {
    let dump = DUMP.replace("-- PostgreSQL database dump complete", "");
    for sql in ["DELETE FROM items", "DROP TABLE public.items", "CREATE TABLE t (a intt)"] {
        assert!(Schema::parse(&format!("{dump}{sql}")).is_err(), "{sql}");
    }
    assert!(Schema::parse(&dump).is_ok());
    let pasted = Schema::parse(&DUMP.replace("CREATE SCHEMA", "CREATE\u{a0}SCHEMA")).unwrap_err();
    assert!(pasted.message.contains("no-break space"), "{pasted:?}");
}
