//! `race` finds the races that no rule names, and stays quiet where only generated values differ.
//!
//! ```text
//!   a schema and a few handlers ──race──▶ exit code · findings ──--output──▶ run · report · why
//! ```

#![expect(clippy::unwrap_used, reason = "a failed unwrap fails the test")]

mod comparison;
mod cost;
mod findings;
mod generated;
mod trust;

use crate::why::commands::{json, scratch, shell, stdout};
use serde_json::Value;
use std::fs;

const ACCOUNTS: &str = "CREATE TABLE accounts (id int PRIMARY KEY, balance int); INSERT INTO accounts VALUES (1, 100);";
const WITHDRAW: &str = r#"(on: Request("act"), do: [Transaction([
    Sql("SELECT balance FROM accounts WHERE id = 1"),
    If(when: "$balance < 60", then: [Refuse("insufficient_funds")]),
    Sql("UPDATE accounts SET balance = balance - 60 WHERE id = 1"),
])])"#;

/// The shipped systems with a race. Each has a twin, whose name ends with `_repaired`.
const SHIPPED: &str = "batch_upserts check_then_insert early_webhook foreign_key_deadlock \
    job_before_commit job_table lost_deposit opposite_transfers outbox_cursor reconciliation_race \
    retry_job serializable_no_retry webhook_order write_skew";

/// A system without checks. Its clients call `app.act` with `k` 1 and 2, and then `app.other`, if any.
#[derive(Clone, Copy, Default)]
struct Model<'a> {
    schema: &'a str,
    handlers: &'a str,
    /// Further settings of `System`.
    more: &'a str,
}

impl Model<'_> {
    /// Saves the scenario, and returns its quoted path.
    fn save(self, name: &str) -> String {
        let Self { schema, handlers, more } = self;
        let other = match handlers.contains(r#"Request("other")"#) {
            true => r#"(at: "2s", ask: Call(to: "app.other", fields: {"k": 1})),"#,
            false => "",
        };
        let text = format!(
            r#"Scenario(
    title: "A model",
    protocol: System(
        databases: {{"db": (preset: PostgreSql, schema: "{schema}")}},
        services: {{"app": (instances: 2, database: "db", handlers: [{handlers}])}},
        {more}
    ),
    workload: Requests([
        (at: "0s", ask: Call(to: "app.act", fields: {{"k": 1}})),
        (at: "1s", ask: Call(to: "app.act", fields: {{"k": 2}})),
        {other}
    ]),
    run: (for: "3s"),
)"#
        );
        let file = scratch(&format!("race_{name}.ron"));
        fs::write(&file, text).unwrap();
        format!("'{}'", file.display())
    }

    /// Searches pairs and a part of the later states.
    fn race(self, name: &str) -> Value {
        json(&format!("splitbrain race {} --budget 150 -j 1", self.save(name)))
    }
}

const BANK: Model<'_> = Model { schema: ACCOUNTS, handlers: WITHDRAW, more: "" };

/// Returns the property and the subjects of each finding that fails the command.
fn failures(report: &Value) -> Vec<String> {
    let findings = report["findings"].as_array().unwrap().iter();
    let describe = |finding: &Value| {
        let subjects: Vec<&str> =
            finding["subjects"].as_array().unwrap().iter().filter_map(Value::as_str).collect();
        format!("{}: {}", finding["property"].as_str().unwrap(), subjects.join(", "))
    };
    findings.filter(|finding| finding["severity"] == "error").map(describe).collect()
}

/// Returns a command's output and errors, with each run of white space as one space.
fn output(line: &str, code: i32) -> String {
    let output = shell(line);
    let text = String::from_utf8([output.stdout, output.stderr].concat()).unwrap();
    assert_eq!(output.status.code(), Some(code), "{line}\n{text}");
    text.split_whitespace().collect::<Vec<_>>().join(" ")
}

#[track_caller]
fn assert_says(text: &str, phrases: &[&str]) {
    for phrase in phrases {
        assert!(text.contains(phrase), "`{phrase}` is missing:\n{text}");
    }
}

#[test]
fn an_overdraft_is_found_without_a_rule_and_a_lock_repairs_it() {
    let found = output(&format!("splitbrain race {}", BANK.save("overdraft")), 1);
    assert_says(
        &found,
        &[
            "stale check: accounts.balance (id 1) is -20, but one at a time it is 40 [serial]",
            "act #1 reads balance 100",
            "usually: read with FOR UPDATE",
        ],
    );
    assert_eq!(found.matches("VIOLATED").count(), 1, "{found}");

    let locked = WITHDRAW.replacen("id = 1", "id = 1 FOR UPDATE", 1);
    let repaired = Model { handlers: &locked, ..BANK }.save("locked");
    assert_says(
        &output(&format!("splitbrain race {repaired}"), 0),
        &["found no race", "wrong even one request"],
    );
}

#[test]
#[ignore = "slow"]
fn the_command_of_a_finding_repeats_it_and_its_file_gets_a_repair() {
    let report = BANK.race("saved");
    let finding = &report["findings"][0];
    let file = scratch("race_saved_finding.ron").display().to_string();
    let repeated = json(&format!("{} -o '{file}'", finding["command"].as_str().unwrap()));
    assert_eq!(repeated["findings"][0], *finding);

    let message = finding["message"].as_str().unwrap();
    assert_says(&output(&format!("splitbrain run '{file}'"), 0), &[message]);
    let page = scratch("race_saved_finding.html");
    output(&format!("splitbrain report '{file}' -o '{}'", page.display()), 0);
    assert_says(&fs::read_to_string(page).unwrap(), &[message, "act #1 reads balance 100"]);
    assert_says(&fs::read_to_string(&file).unwrap(), &["version: "]);

    let why = json(&format!("splitbrain why '{file}' -j 1"));
    assert_says(why["repair"]["change"].as_str().unwrap_or_default(), &["FOR UPDATE"]);
    let repaired = scratch("race_repaired_finding.ron").display().to_string();
    _ = fs::remove_file(&repaired);
    output(&format!("splitbrain why '{file}' -j 1 -o '{repaired}'"), 0);
    output(&format!("splitbrain sweep '{repaired}' -n 2 --set expect=Holds"), 0);
}

#[test]
#[ignore = "slow"]
fn the_result_does_not_depend_on_the_number_of_threads() {
    let file = BANK.save("threads");
    let [one, many] =
        [1, 5].map(|jobs| stdout(&format!("splitbrain race {file} --budget 60 -j {jobs}")));
    assert_says(&one, &["VIOLATED", "untried"]);
    assert_eq!(one, many);
}

#[test]
#[ignore = "slow"]
fn a_deadlock_is_a_new_error_until_it_is_allowed() {
    let schema = "CREATE TABLE t (id int PRIMARY KEY, n int); INSERT INTO t VALUES (1, 0), (2, 0);";
    let handlers = r#"(on: Request("act"), do: [Transaction([
        Sql("UPDATE t SET n = n + 1 WHERE id = $k"), Sql("UPDATE t SET n = n + 1 WHERE id = 3 - $k")])])"#;
    let report = Model { schema, handlers, more: "" }.race("deadlock");
    assert_eq!(failures(&report), ["no_new_errors: app.act: 40P01"]);

    let more = format!("race: ({})", report["findings"][0]["acceptance"].as_str().unwrap());
    assert_eq!(
        Model { schema, handlers, more: &more }.race("allowed_deadlock")["verdict"],
        "holds"
    );
}

#[test]
#[ignore = "slow"]
fn a_half_done_request_warns_unless_the_scenario_makes_it_fail() {
    let schema = "CREATE TABLE teams (k int); CREATE TABLE owners (k int);";
    let steps = r#"Sql("INSERT INTO teams VALUES ($k)"), Sql("INSERT INTO owners VALUES ($k)")"#;
    let handlers = &format!(r#"(on: Request("act"), do: [{steps}])"#);
    let warned = Model { schema, handlers, more: "" }.race("half_done");
    assert_eq!(
        (&warned["verdict"], &warned["findings"][0]["property"]),
        (&"holds".into(), &"all_or_nothing".into())
    );

    let strict = Model { schema, handlers, more: "race: (crashes: Fail)" };
    assert_eq!(failures(&strict.race("half_done_fails")), ["all_or_nothing: owners"]);
    let atomic = &format!(r#"(on: Request("act"), do: [Transaction([{steps}])])"#);
    assert_eq!(Model { handlers: atomic, ..strict }.race("atomic")["verdict"], "holds");
}

#[test]
fn a_statement_that_commits_by_itself_races_with_its_copy() {
    let handlers = r#"(on: Request("act"), do: [
        Sql("INSERT INTO t SELECT $k WHERE NOT EXISTS (SELECT 1 FROM t WHERE k = $k)")])"#;
    let model = Model { schema: "CREATE TABLE t (k int);", handlers, more: "" };
    assert_eq!(failures(&model.race("autocommit")), ["serial: t"]);
}

#[test]
#[ignore = "slow"]
fn a_job_overtakes_the_commit_of_its_own_request_but_never_in_a_serial_run() {
    let handlers = r#"
        (on: Request("act"), do: [Transaction([
            Sql("INSERT INTO t VALUES ($k)"), Enqueue(queue: "jobs", job: "Greet"), Compute(Fixed("300ms"))])]),
        (on: Job("jobs", "Greet"), do: [Sql("SELECT k FROM t WHERE k = $k"), If(when: "$rows = 0", then: [Refuse("unknown")])])"#;
    let model =
        Model { schema: "CREATE TABLE t (k int);", handlers, more: r#"queues: {"jobs": ()}"# };
    assert_eq!(failures(&model.race("early_job")), ["no_new_errors: app.Greet: unknown"]);
}

#[test]
#[ignore = "slow"]
fn a_branch_that_only_a_later_state_reaches_is_raced() {
    let handlers = r#"(on: Request("act"), do: [
        Sql("INSERT INTO t VALUES (1, 0) ON CONFLICT DO NOTHING"),
        If(when: "$rows = 0", then: [Sql("SELECT n FROM t"), Sql("UPDATE t SET n = $n + 1")])])"#;
    let report =
        Model { schema: "CREATE TABLE t (id int PRIMARY KEY, n int);", handlers, more: "" }
            .race("later");
    assert_eq!(failures(&report), ["serial: t.n"]);
    assert_says(report["findings"][0]["actors"][0].as_str().unwrap(), &["beforehand"]);
}

#[test]
#[ignore = "slow"]
fn a_rule_of_the_scenario_applies_to_each_schedule() {
    let rule =
        r#"Rules({"solvent": Always(no_rows: "SELECT id FROM accounts WHERE balance < 0")})"#;
    let report =
        json(&format!("splitbrain race {} --budget 50 --set 'checks=[{rule}]'", BANK.save("rule")));
    assert!(failures(&report).contains(&"rules.solvent: rules.solvent".to_owned()), "{report}");
}

#[test]
#[ignore = "slow"]
fn a_search_that_has_tested_too_little_is_inconclusive() {
    let reads = r#"(on: Request("act"), do: [Sql("SELECT balance FROM accounts")])"#;
    let refuses = &WITHDRAW.replace("< 60", "< 600");
    let never_ends = r#"(on: Request("act"), do: [Enqueue(queue: "jobs", job: "Late", after: "24h")]),
        (on: Job("jobs", "Late"), do: [Sql("DELETE FROM accounts"), Enqueue(queue: "jobs", job: "Late", after: "24h")])"#;
    for (name, handlers, more, reason) in [
        ("reads", reads, "", "no two accesses conflict"),
        ("refuses", refuses, "", "app.act never succeeds and writes nothing"),
        ("never_ends", never_ends, r#"queues: {"jobs": ()}"#, "work remains"),
    ] {
        let file = Model { handlers, more, ..BANK }.save(name);
        assert_says(&output(&format!("splitbrain race {file}"), 3), &[reason]);
    }
}

#[test]
#[ignore = "slow"]
fn fifty_handlers_stay_within_the_budget_and_the_rest_is_named() {
    let handler = |number| {
        format!(
            r#"(on: Request("h{number}"), do: [Transaction([
        Sql("SELECT balance FROM accounts FOR UPDATE"), Sql("UPDATE accounts SET balance = $balance + {number}")])]),"#
        )
    };
    let handlers: String = (0..50).map(handler).collect();
    let calls: Vec<String> =
        (0..50).map(|it| format!(r#"(to: "app.h{it}", think: "1s", operations_max: 1)"#)).collect();
    let file = Model { handlers: &handlers, ..BANK }.save("fifty");
    let report = json(&format!(
        "splitbrain race {file} --budget 200 --set 'workload=Calls([{}])'",
        calls.join(",")
    ));
    assert_eq!(report["verdict"], "undecided");
    assert!((150..=200).contains(&report["runs"].as_u64().unwrap()), "{report}");
    assert!(1_000 < report["untried"]["holds"].as_u64().unwrap(), "{report}");
}

#[test]
fn pipelines_get_a_failed_case_and_an_annotation() {
    let junit = scratch("race.xml");
    let line = format!(
        "splitbrain race {} --budget 50 -f github --junit '{}'",
        BANK.save("ci"),
        junit.display()
    );
    assert_says(&output(&format!("GITHUB_STEP_SUMMARY= {line}"), 1), &["::error", "line=5"]);
    assert_says(&fs::read_to_string(junit).unwrap(), &["<failure", "--schedule", "no_new_errors"]);
}

#[test]
#[ignore = "slow"]
fn a_mistake_names_its_place_and_its_fix() {
    let bank = BANK.save("mistakes");
    for (arguments, phrases) in [
        ("small_failover".to_owned(), &["needs the protocol `System`", "matrix", "explore"][..]),
        (format!("{bank} --schedule 9"), &["request 9", "sends 2"]),
        (format!("{bank} --schedule 1@app.gone:1:1"), &["no handler is called `app.gone`"]),
        (format!("{bank} --schedule 1@@"), &["no part of a schedule"]),
        (
            format!(r#"{bank} --set 'protocol.race=(ignore: ["accounts.balanse"])'"#),
            &["accounts.balance"],
        ),
        (
            format!(r#"{bank} --set 'protocol.race=(allow: ["app.act.ok + app.act.failed"])'"#),
            &["`app.act.ok`"],
        ),
        (
            format!(r#"{bank} --set 'protocol.schedule=(together: [Tick("app.act")])'"#),
            &["no timer handler"],
        ),
        (
            format!("{bank} --set 'protocol.schedule=(together: [Request(1), Request(1)])'"),
            &["request 1 twice"],
        ),
    ] {
        assert_says(&output(&format!("splitbrain race {arguments}"), 2), phrases);
    }
}

#[test]
#[ignore = "slow"]
fn shipped_failures_are_found_without_their_rules_and_their_repairs_pass() {
    let race =
        |name: &str| failures(&json(&format!("splitbrain race system/{name} --set 'checks=[]'")));
    // The repair of `check_then_insert` lets the unique violation reach the client, and that of
    // `webhook_order` assumes that a customer's requests do not overlap.
    let failing_twins = ["check_then_insert", "webhook_order"];
    for name in SHIPPED.split_whitespace() {
        assert!(!race(name).is_empty(), "{name}");
        let of_twin = race(&format!("{name}_repaired"));
        assert_eq!(of_twin.is_empty(), !failing_twins.contains(&name), "{name}: {of_twin:?}");
    }
}
