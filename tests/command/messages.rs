//! An error names its true cause, and the command or text that repairs it.
//!
//! ```text
//!   a slip on the command line · SQL that is pasted or wrong · an undecided sweep ──▶ cause and fix
//! ```

#![expect(clippy::unwrap_used, reason = "a failed unwrap fails the test")]

use crate::system::{assert_contains, call, folder};
use std::{fs, path::Path, process::Command};

const TABLE: &str = "CREATE TABLE t (id int PRIMARY KEY, note text);";
const INSERT: &str = r#"Sql("INSERT INTO t (id) VALUES ($id)")"#;
const RULE: &str = r#"Sometimes(event: "response")"#;

/// Writes the scenario `s.ron` with one database, one request handler and one rule to check. The
/// SQL schema starts on line 2.
fn write_system(home: &Path, schema: &str, actions: &str, rule: &str) {
    let text = format!(
        r#"Scenario(title: "A table", protocol: System(
    databases: {{"db": (preset: PostgreSql, standbys: 1, schema: "{schema}")}},
    services: {{"app": (database: "db", handlers: [(on: Request("go"), do: [{actions}])])}}),
    workload: Calls([(to: "app.go", rate: "20/s", operations_max: 3, fields: {{"id": Unique}})]),
    run: (for: "3s"),
    checks: [Rules({{"r": {rule}}})])"#
    );
    fs::write(home.join("s.ron"), text).unwrap();
}

/// Returns the line numbers of the errors that `check` reports for `s.ron`.
fn error_lines(home: &Path) -> Vec<u64> {
    let errors: Vec<serde_json::Value> =
        serde_json::from_str(&call(home, 2, "check s.ron -f json")).unwrap();
    errors.iter().map(|error| error["line"].as_u64().unwrap()).collect()
}

#[test]
#[ignore = "slow"]
fn a_word_that_is_meant_for_an_option_gets_that_option() {
    let home = folder("stray_words");
    fs::write(home.join("old.html"), "<p>an earlier report</p>").unwrap();
    for (line, fix) in [
        ("run failover 7", "`--seed 7`"),
        ("sweep failover 7", "`-n 7`"),
        ("why failover 7", "SCENARIO@7"),
        ("diff failover 7", "SCENARIO@7"),
        ("run failover --report out.html", "`--report=out.html`"),
        ("run --report old.html failover", "`--report=old.html`"),
        ("sweep failover --chaos aimed", "`--chaos=aimed`"),
        ("shrink failover --chaos aimed", "`--chaos=aimed`"),
        ("check failover network.loss=5%", "`--set network.loss=5%`"),
        ("run failover node.py", "`--program 'python3 node.py'`"),
    ] {
        assert_contains(&call(&home, 2, line), &["is not a scenario", fix]);
    }
    fs::copy(home.join("failover.ron"), home.join("7.ron")).unwrap();
    assert_contains(&call(&home, 0, "run failover --report 7"), &["7@1"]);
}

#[test]
fn a_sweep_of_one_listed_seed_says_so_and_points_to_the_count() {
    let home = folder("one_seed");
    let output = call(&home, 0, "sweep failover --seeds 1000");
    assert_contains(&output, &["Failover   only seed 1000", "`-n 1000` runs 1000 seeds"]);
    assert!(!call(&home, 0, "sweep failover --seeds 2,3").contains("note: `--seeds"));
}

#[test]
#[ignore = "slow"]
fn a_run_without_a_seed_is_seed_one() {
    let home = folder("default_seed");
    for command in ["replay", "why", "shrink", "diff failover@1", "report -o page.html"] {
        let output = |run: &str| {
            let mut process = Command::new(env!("CARGO_BIN_EXE_splitbrain"));
            process.current_dir(&home).args(command.split(' ')).arg(run).output().unwrap()
        };
        let (bare, seeded) = (output("failover"), output("failover@1"));
        assert_ne!(bare.status.code(), Some(2), "{command}: {bare:?}");
        assert_eq!(bare.status.code(), seeded.status.code(), "{command}");
    }
    assert_eq!(call(&home, 0, "replay failover"), call(&home, 0, "replay failover@1"));
}

#[test]
#[ignore = "slow"]
fn an_override_without_its_section_gets_the_full_path() {
    let home = folder("full_paths");
    for (scenario, set, path) in [
        ("two_phase_commit/happy_path", "participants=5", "protocol.participants"),
        ("failover", "loss=5%", "network.loss"),
        ("failover", "protocol.quiet_tail=1s", "run.quiet_tail"),
        ("failover", "db.replication=Asynchronous", "protocol.databases.db.replication"),
        ("failover", "protocol.databases.standbys=3", "protocol.databases.db.standbys"),
        ("failover", "instances=2", "protocol.services.shop.instances"),
        ("failover", "rate=5/s", "workload[0][0].rate"),
    ] {
        let output = call(&home, 2, &format!("check {scenario} --set {set}"));
        assert_contains(&output, &[&format!("did you mean the path `{path}`")]);
        let value = set.split_once('=').unwrap().1;
        call(&home, 0, &format!("check {scenario} --set {path}={value}"));
    }
}

#[test]
#[ignore = "slow"]
fn the_name_of_a_pattern_finds_its_scenarios() {
    let home = folder("pattern_names");
    let group = call(&home, 0, "list two_phase_commit");
    for name in ["2pc", "XA", "TwoPhaseCommit", "two-phase-commit"] {
        assert_eq!(call(&home, 0, &format!("list {name}")), group);
    }
    assert_contains(&call(&home, 0, "list write-skew"), &["system/write_skew.ron"]);
    assert_contains(&call(&home, 2, "run 2pc"), &["did you mean `two_phase_commit`?"]);
}

#[test]
fn write_skew_is_explained_as_allowed_by_postgresqls_repeatable_read() {
    let page = call(&folder("write_skew"), 0, "explain write skew");
    let page = page.split_whitespace().collect::<Vec<_>>().join(" ");
    assert_contains(&page, &["allows it, and so does PostgreSQL's REPEATABLE READ"]);
}

#[cfg(unix)]
#[test]
fn a_script_that_is_given_as_the_program_gets_its_interpreter() {
    let home = folder("scripts");
    write_system(&home, TABLE, "Program()", RULE);
    for file in ["node.py", "node.mjs"] {
        fs::write(home.join(file), "").unwrap();
    }
    for (program, cause, fix) in [
        ("node.py", "not found in PATH", "`--program 'python3 node.py'`"),
        ("./node.py", "it is not executable", "`--program 'python3 ./node.py'`"),
        ("./node.mjs", "it is not executable", "`--program 'node ./node.mjs'`"),
        ("./", "is a folder", "an interpreter and a file"),
    ] {
        assert_contains(&call(&home, 2, &format!("run s.ron --program {program}")), &[cause, fix]);
    }
}

#[test]
fn nested_actions_load_up_to_the_limit_on_brackets() {
    let home = folder("nesting");
    let nest = |depth: usize| {
        let open = r#"If(when: "$id > 0", then: ["#.repeat(depth);
        write_system(&home, TABLE, &format!("{open}{INSERT}{}", "])".repeat(depth)), RULE);
    };
    for depth in [30, 60] {
        nest(depth);
        call(&home, 0, "run s.ron");
    }
    nest(61);
    assert_contains(&call(&home, 2, "check s.ron"), &["more than 128 brackets", "nest less"]);
}

#[test]
#[ignore = "slow"]
fn a_pasted_character_in_sql_is_named_unless_it_is_quoted() {
    let home = folder("pasted");
    for (sql, name) in [
        ("SELECT note\u{a0}FROM t WHERE id = $id", "a no-break space (U+00A0)"),
        ("SELECT id FROM t WHERE id = $id\u{a0}AND true", "a no-break space (U+00A0)"),
        ("SELECT id FROM t WHERE id = 1\u{202f}AND true", "a no-break space (U+202F)"),
        ("SELECT id FROM t\u{200b}", "an invisible character (U+200B)"),
        ("UPDATE t SET note = ‘new’", "a curly quote (U+2018)"),
        ("UPDATE t SET note = 'new’", "a curly quote (U+2019)"),
        ("SELECT “note” FROM t", "a curly quote (U+201C)"),
        ("UPDATE t SET id = id – 1", "a typographic dash (U+2013)"),
    ] {
        write_system(&home, TABLE, &format!("Sql(\"{sql}\")"), RULE);
        assert_contains(&call(&home, 2, "check s.ron"), &[name]);
    }
    write_system(
        &home,
        TABLE,
        INSERT,
        r#"Never(event: (name: "response", when: "outcome = ‘ok’"))"#,
    );
    assert_contains(&call(&home, 0, "check s.ron"), &["warning", "a curly quote"]);
    write_system(&home, TABLE, "Sql(\"UPDATE t SET note = '‘a’\u{a0}b' -- it’s fine\")", RULE);
    call(&home, 0, "check s.ron");
    write_system(&home, TABLE, "Sql(\"SELECT id AS from–to FROM t\")", RULE);
    assert_contains(&call(&home, 0, "check s.ron"), &["warning", "a typographic dash"]);
    write_system(&home, TABLE, "Sql(\"SELECT id AS l’id, note AS 在庫（個） FROM t\")", RULE);
    call(&home, 0, "check s.ron");
}

#[test]
fn a_rule_reads_a_table_by_its_quoted_name() {
    let home = folder("quoted_table");
    let insert = r#"Sql("INSERT INTO \"Order\" VALUES ($id)")"#;
    for kind in ["Always", "Finally"] {
        let rule = format!(r#"{kind}(no_rows: "SELECT \"Id\" FROM \"Order\"")"#);
        write_system(&home, r#"CREATE TABLE \"Order\" (\"Id\" int);"#, insert, &rule);
        assert_contains(&call(&home, 1, "run s.ron"), &["rules.r"]);
    }
}

#[test]
fn the_help_for_a_standby_read_of_a_schema_does_not_offer_the_primary() {
    let home = folder("standby_help");
    write_system(&home, TABLE, r#"ReadStandby("t")"#, RULE);
    let output = call(&home, 2, "check s.ron");
    assert_contains(&output, &["OnStandby("]);
    assert!(!output.contains("write the statement with"), "{output}");
}

#[test]
fn check_reports_every_sql_error_in_file_order_and_no_consequence() {
    let home = folder("sql_errors");
    let schema = "CREATE TABLE t (id int PRIMARY KEY,
        a txet,
        b txet,
        tags txet[],
        c int, UNIQUE (a));
        CREATE TABEL u (id int);
        CREATE INDEX ON u (id);
        INSERT INTO t VALUES (1, 'a', 'b', NULL, 2);
        CREATE INDEX ON t (d);";
    let actions = r#"Sql("SELECT a FROM t"), Sql("SELECT id FROM u"),
        Sql("SELECT e FROM t"),
        ForEach(rows: "SELEC id FROM u", do: [
        Sql("DELETE FROM v")])"#;
    write_system(&home, schema, actions, r#"Always(no_rows: "SELECT f FROM t")"#);
    assert_eq!(error_lines(&home), [3, 4, 5, 7, 10, 12, 13, 14, 17]);
    write_system(&home, "CREATE TABLE t (id int DEFAULT 'a);", INSERT, RULE);
    assert_eq!(error_lines(&home), [2]);
}

#[test]
fn a_warning_quotes_the_line_as_the_file_has_it() {
    let home = folder("aimed_warning");
    let rule = r#"LeadsTo(after: "request", any_of: "response", per: "op", within: "1s")"#;
    write_system(&home, TABLE, INSERT, rule);
    let output = call(&home, 0, "check s.ron --chaos=aimed");
    assert_contains(&output, &["counts from the end of faults", "within: \"1s\")})])\n"]);
}

#[test]
fn an_undecided_sweep_gives_the_reason_that_a_run_gives() {
    let home = folder("sweep_reasons");
    let product = r#"Sql("SELECT 100.00 / 3 * (1.0 / 7) AS price")"#;
    write_system(&home, TABLE, product, RULE);
    let output = call(&home, 3, "sweep s.ron -n 2 -f json");
    assert_contains(&output, &["more than 33 digits"]);
    assert!(!output.contains("event limit"), "{output}");

    let lost = r#"Scenario(title: "A lost job", protocol: System(
        queues: {"jobs": (preset: Celery)},
        services: {"app": (handlers: [
            (on: Request("go"), do: [Enqueue(queue: "jobs", job: "Work")]),
            (on: Job("jobs", "Work"), do: [Compute(Fixed("3s"))]),
        ])}),
        workload: Requests([(at: "1s", ask: Call(to: "app.go", fields: {}))]),
        faults: [(id: "kill", when: At("2s"), do: Crash(node: Node("app1"), down: "1s"))],
        checks: [EndToEnd(only: ["events_delivered"])], run: (for: "20s"))"#;
    fs::write(home.join("s.ron"), lost).unwrap();
    assert_contains(&call(&home, 3, "sweep s.ron -n 2 -f json"), &["needs a fault-free period"]);
    assert_contains(&call(&home, 3, "sweep s.ron -n 2"), &["seed 1: end_to_end.events_delivered"]);
}

#[test]
#[ignore = "slow"]
fn an_answer_that_removes_an_event_of_a_rule_is_graded_by_the_other_rules() {
    let home = folder("removed_event");
    call(&home, 0, "exercise init c");
    let path = home.join("c/20_sql_races/scenario.ron");
    let sets = [("protocol.services.shop.handlers[0].do".into(), r#"[Refuse("limit")]"#.into())];
    let answer = splitbrain::teaching::course::verify::apply_edits(
        &fs::read_to_string(&path).unwrap(),
        &sets,
    );
    fs::write(path, answer.unwrap()).unwrap();
    let output = call(&home, 1, "exercise --in c verify sql_races");
    assert_contains(&output, &["rules.refused_for_a_reason is violated"]);
    let details = call(&home, 1, "exercise --in c verify sql_races -f json");
    assert_contains(&details, &["rules.checked_first cannot be checked after your change"]);
    assert!(!output.contains("SB0309"), "{output}");
}

#[cfg(unix)]
#[test]
#[ignore = "needs Python"]
fn an_emitted_field_that_differs_between_processes_is_nondeterminism_but_printed_text_is_not() {
    let home = folder("emitted_pid");
    let program = r#"Program(fields: ["n"], emits: ["seen"])"#;
    write_system(&home, TABLE, program, r#"Never(event: (name: "seen", when: "n < 0"))"#);
    for (body, code) in
        [("ctx.emit('seen', n=os.getpid())", 5), ("ctx.emit('seen', n=1); print(os.getpid())", 0)]
    {
        let sdk = concat!(env!("CARGO_MANIFEST_DIR"), "/sdk/python");
        let source = format!(
            "import os, sys\nsys.path.insert(0, {sdk:?})\n\
             from splitbrain.service import handler, main\n\
             @handler('app.go')\nasync def go(ctx):\n    {body}\nmain()\n"
        );
        fs::write(home.join("app.py"), source).unwrap();
        for command in ["run s.ron", "sweep s.ron -n 2"] {
            let mut process = Command::new(env!("CARGO_BIN_EXE_splitbrain"));
            process.current_dir(&home).args(command.split(' '));
            let output = process.args(["--program", "python3 -B app.py"]).output().unwrap();
            assert_eq!(output.status.code(), Some(code), "{command}: {output:?}");
            let text = String::from_utf8([output.stdout, output.stderr].concat()).unwrap();
            assert_eq!(text.contains("`seen"), code == 5, "{text}");
        }
    }
}
