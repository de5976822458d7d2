//! `schema_files` on the built-in database, and the errors of `--postgres` that need no server.
//!
//! `tests/server` has the tests that start one.

#![expect(clippy::unwrap_used, reason = "a failed unwrap fails the test")]

use std::{
    fs,
    path::{Path, PathBuf},
    process::Command,
};

const TABLES: &str = "-- A \"quoted\" \\ comment, é\r\nCREATE TABLE t (id int PRIMARY KEY, n int)";

/// A project with the scenario `s.ron`, which lists these files.
struct Project(PathBuf);

impl Project {
    /// Creates a project whose scenario has `listed` as its `schema_files`.
    fn new(name: &str, listed: &str) -> Self {
        let root = Path::new(env!("CARGO_TARGET_TMPDIR")).join("schema_files").join(name);
        _ = fs::remove_dir_all(&root);
        let project = Self(root.join("project"));
        fs::create_dir_all(project.0.join(".git")).unwrap();
        project.write("tables.sql", TABLES);
        project.write("../outside.sql", TABLES);
        project.write("rows.sql", "INSERT INTO t VALUES (1, 0);");
        project.write(
            "s.ron",
            &format!(
                r#"Scenario(
    title: "Files",
    protocol: System(
        databases: {{"db": (schema_files: [{listed}], schema: "INSERT INTO t VALUES (2, 0)")}},
        services: {{"app": (database: "db", handlers: [
            (on: Request("add"), do: [Sql("UPDATE t SET n = n + 1")]),
        ])}}, // The copies go before this comment.
    ),
    workload: Calls([(to: "app.add", think: "5ms", operations_max: 3)]),
    checks: [Rules({{"small": Always(no_rows: "SELECT sum(n) AS total FROM t HAVING sum(n) = 4")}})],
    run: (for: "1s"),
)"#
            ),
        );
        project
    }

    fn write(&self, name: &str, text: &str) {
        fs::write(self.0.join(name), text).unwrap();
    }

    /// Checks a command's exit code, and that its output has a text.
    #[track_caller]
    fn expect(&self, command: &str, code: i32, text: &str) {
        let mut program = Command::new(env!("CARGO_BIN_EXE_splitbrain"));
        let output = program.current_dir(&self.0).args(command.split(' ')).output().unwrap();
        let shown = String::from_utf8([output.stdout, output.stderr].concat()).unwrap();
        assert!(output.status.code() == Some(code) && shown.contains(text), "{command}: {shown}");
    }
}

#[test]
#[ignore = "slow"]
fn files_run_before_the_schema_and_saved_runs_carry_them() {
    let project = Project::new("saved", r#""tables.sql", "rows.sql""#);
    project.expect("run s.ron --record run.json", 1, "run.json contains the rows of rows.sql");
    project.expect("shrink s.ron@1 -o small.ron", 0, "small.ron contains the rows of rows.sql");
    ["tables.sql", "rows.sql"]
        .iter()
        .for_each(|name| fs::remove_file(project.0.join(name)).unwrap());
    project.expect("run small.ron", 0, "(total 4)");
    project.expect("why run.json --budget 1", 0, "(total 4)");
    project.expect("run s.ron", 2, "failed to read `tables.sql`");
}

#[test]
fn an_error_points_into_its_file_and_unsupported_sql_names_the_server() {
    let project = Project::new("error", r#""rows.sql""#);
    project.write("rows.sql", &format!("{TABLES};\n  TRUNCATE TABLE orders;"));
    project.expect("check s.ron", 2, "rows.sql:3:3");
    project.expect("check s.ron", 2, "`--postgres`");
}

#[test]
fn only_regular_text_files_inside_the_project_are_read() {
    Project::new("outside", r#""../outside.sql""#).expect(
        "check s.ron",
        2,
        "is outside the project",
    );
    Project::new("folder", r#"".git""#).expect("check s.ron", 2, "is not a regular file");
    let project = Project::new("large", r#""rows.sql""#);
    project.write("rows.sql", "PGDMP\0");
    project.expect("check s.ron", 2, "is not text");
    fs::File::create(project.0.join("rows.sql")).unwrap().set_len(17 << 20).unwrap();
    project.expect("check s.ron", 2, "is larger than 16 MB");
    #[cfg(unix)]
    {
        let project = Project::new("link", r#""link.sql""#);
        std::os::unix::fs::symlink("../outside.sql", project.0.join("link.sql")).unwrap();
        project.expect("check s.ron", 2, "is outside the project");
    }
}

#[test]
#[cfg(unix)]
fn missing_binaries_and_commands_without_a_server_are_usage_errors() {
    let project = Project::new("flag", r#""tables.sql""#);
    project.expect("run s.ron --postgres=.", 2, "has no working `postgres` and `initdb`");
    project.expect("explore s.ron --postgres", 2, "a server cannot be copied: remove --postgres");
}

const DUMP: &str = "-- PostgreSQL database dump
CREATE TYPE public.state AS ENUM ('new', 'paid', 'done');
CREATE TABLE public.orders (state public.state, n integer, twice integer GENERATED ALWAYS AS (n * 2) STORED);
CREATE VIEW public.open AS SELECT 1;
INSERT INTO public.orders VALUES ('new', 1, DEFAULT);
-- PostgreSQL database dump complete";

#[test]
#[ignore = "slow"]
fn rules_on_a_dump_order_its_enums_and_name_what_is_not_modelled() {
    let project = Project::new("rules", "");
    project.write("dump.sql", DUMP);
    for (rule, code, text) in [
        (r#"Always(no_rows: "SELECT n FROM public.orders WHERE state > 'paid'")"#, 1, "rules.r"),
        (r#"Always(no_rows: "SELECT n FROM orders WHERE state < 'new'")"#, 0, "`other.orders`"),
        (r#"Finally(no_rows: "SELECT n FROM orders.updated WHERE state > 'paid'")"#, 1, "rules.r"),
        (r#"Never(event: (name: "orders.updated", when: "state > 'paid'"))"#, 1, "rules.r"),
        (r#"Never(event: (name: "orders.updated", when: "twice > 0"))"#, 2, "no field `twice`"),
        (r#"Always(no_rows: "SELECT n FROM orders WHERE twice > 0")"#, 2, "`--postgres`"),
        (r#"Finally(no_rows: "SELECT 1 FROM open")"#, 2, "the view `open`"),
    ] {
        let scenario = format!(
            r#"Scenario(title: "Dump", protocol: System(
                databases: {{"db": (schema_files: ["dump.sql"]), "other": (schema_files: ["dump.sql"])}},
                services: {{"app": (database: "db", handlers: [
                    (on: Request("end"), do: [Sql("UPDATE orders SET state = 'done'")])])}}),
            workload: Calls([(to: "app.end", think: "5ms", operations_max: 1)]),
            checks: [Rules({{"r": {rule}}})], run: (for: "1s"))"#
        );
        project.write("s.ron", &scenario);
        project.expect("run s.ron", code, text);
    }
}
