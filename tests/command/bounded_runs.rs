//! The work of a run is bounded, and an `Always` over a large table still finds its violation.
//!
//! Reaching the limit of `run` takes seconds even in an optimized build.

#![expect(clippy::unwrap_used, reason = "a failed unwrap fails the test")]

use std::{fs, path::Path, process::Command};

const SERIES: &str = "generate_series(1, 90000) AS i";
const HOLDS: &str = "SELECT 1 FROM teams WHERE seats < 0";

/// Runs `command` on a scenario whose service executes `actions` for about 200 sequential requests,
/// with the invariant that `query` returns no rows. Returns the exit code and the output.
fn call(command: &str, name: &str, actions: &str, query: &str) -> (i32, String) {
    let text = format!(
        r#"Scenario(title: "Bounds",
        protocol: System(
            databases: {{"db": (schema: "CREATE TABLE t (id bigserial PRIMARY KEY, n int);
                CREATE TABLE teams (n int PRIMARY KEY, seats int); INSERT INTO teams VALUES (1, 149);")}},
            services: {{"api": (database: "db", handlers: [(on: Request("go"), do: [{actions}])])}},
        ),
        workload: Calls([(to: "api.go", think: "40ms", until: "10s")]),
        checks: [Rules({{"r": Always(no_rows: "{query}")}})],
        run: (for: "12s", quiet_tail: "1s"))"#
    );
    let path = Path::new(env!("CARGO_TARGET_TMPDIR")).join(format!("bounded_runs_{name}.ron"));
    fs::write(&path, text).unwrap();
    let mut program = Command::new(env!("CARGO_BIN_EXE_splitbrain"));
    let output = program.arg(command).arg(path).output().unwrap();
    let text = String::from_utf8([output.stdout, output.stderr].concat()).unwrap();
    (output.status.code().unwrap(), text.split_whitespace().collect::<Vec<_>>().join(" "))
}

/// Returns a `ForEach` action that runs `body` for each row of `SERIES`.
fn for_each(body: &str) -> String {
    format!(r#"ForEach(rows: "SELECT i FROM {SERIES}", do: [{body}])"#)
}

#[test]
#[ignore = "slow"]
fn always_finds_a_violation_that_the_next_commit_to_a_large_table_repairs() {
    let actions = r#"Sql("INSERT INTO t (n) VALUES (1) RETURNING id AS last"),
        Sql("DELETE FROM t WHERE $last = 150 AND id > 100")"#;
    for query in [
        "SELECT id FROM t WHERE id = LAST",
        "SELECT n FROM t GROUP BY n HAVING count(*) >= 150 AND max(id) = LAST",
        "SELECT 1 FROM teams JOIN t ON t.n = teams.n GROUP BY seats HAVING count(*) > seats + LAST - 150",
    ] {
        for (last, expected) in [("150", 1), ("1500", 0)] {
            let (code, output) = call("run", "always", actions, &query.replace("LAST", last));
            assert_eq!(code, expected, "{query} with {last}: {output}");
        }
    }
}

#[test]
#[ignore = "slow"]
fn check_stops_a_long_run_and_points_to_run() {
    let (code, output) = call("check", "check", &for_each(&for_each(r#"Emit("x")"#)), HOLDS);
    assert_eq!(code, 0, "{output}");
    assert!(output.contains("seed 1 is too long to run here"), "{output}");
}

#[test]
#[ignore = "slow"]
fn loops_scans_and_inserts_stop_at_the_limit_on_work() {
    for actions in [
        for_each(&for_each(r#"Emit("x")"#)),
        format!("Transaction([{}])", for_each(&for_each(r#"Let({"j": "$i"})"#))),
        for_each(&format!(r#"Sql("SELECT count(*) FROM {SERIES}")"#)),
        format!(r#"Sql("INSERT INTO t (n) SELECT i FROM {SERIES}")"#),
    ] {
        let (code, output) = call("run", "limit", &actions, HOLDS);
        assert_eq!(code, 3, "{actions}: {output}");
        assert!(output.contains("took more than 100000000 steps"), "{actions}: {output}");
    }
}

#[test]
#[ignore = "slow"]
fn a_rule_that_rereads_large_tables_is_unknown_at_the_limit_on_work() {
    let actions = r#"Sql("INSERT INTO t (n) SELECT 1 FROM generate_series(1, 10) AS j"),
        ForEach(rows: "SELECT i FROM generate_series(1, 100) AS i", do: [Sql("INSERT INTO t (n) VALUES (1)")])"#;
    let query = "SELECT 1 FROM t a, generate_series(1, 20) AS i WHERE a.n + i < 0";
    let (code, output) = call("run", "rule", actions, query);
    assert_eq!(code, 3, "{output}");
    assert!(output.contains("its query had taken more than 100000000 steps"), "{output}");
}
