//! `Always`, `Finally` and `when`, on systems, on a built-in protocol and on logs.
//!
//! ```text
//!   a legal run or log ──▶ holds        an illegal one ──▶ violated, with the row and its events
//! ```

use crate::amount::amount;
use crate::repository::read_file;
use splitbrain::{
    base::ids::Seed,
    checkers::{CheckResult, Verdict, Witness, check_log},
    engine::observe::trace::Recording,
    scenario::{
        load::{LoadError, edit, load},
        plan::Plan,
        registry::Registry,
    },
    search::fingerprint::Fingerprint,
};
use std::fmt::Write as _;

/// Each request stores an item and counts it, in one transaction.
const KEYED: &str = r#"Scenario(
    title: "Counted items",
    protocol: System(
        databases: {
            "db": (tables: {"items": (key: "id"), "totals": (key: "shop", initial: {"n": 0})}, DATABASE),
            "other": (tables: {"notes": (key: "id")}),
        },
        services: {"app": (database: "db", handlers: [
            (on: Request("add"), do: [Transaction([
                Insert("items", {}), Add(table: "totals", field: "n", by: 1),
            ])]),
            (on: Request("touch"), do: [Transaction([Insert("items", {}), Delete("items")])]),
        ])},
    ),
    workload: Calls([
        (to: "app.add", think: "100ms", until: "4s", fields: {"id": Sequence, "shop": Is(1)}),
        (to: "app.touch", think: "500ms", until: "4s", fields: {"id": Between(1000, 2000)}),
    ]),
    faults: [],
    checks: [],
    run: (for: "10s", quiet_tail: "5s"),
)"#;
const RESTORE: &str = r#"restore: (backup: "1s", at: "3s")"#;
const COUNTED: &str = "SELECT n FROM totals WHERE n <> (SELECT count(*) FROM items)";
const KEPT: &str = "SELECT t.id FROM totals.updated t \
                    WHERE NOT EXISTS (SELECT 1 FROM items i WHERE i.id = t.id)";

/// Requests sell from a stock of three without a check, and one deletes a seed row.
const SCHEMA: &str = r#"Scenario(
    title: "Oversold stock",
    protocol: System(
        databases: {"db": (schema: "
            CREATE TABLE stock (item int PRIMARY KEY, free int, price numeric, note text);
            CREATE TABLE untouched (id int);
            INSERT INTO stock VALUES (1, 3, 9.50, NULL), (2, 3, 10.25, 'old'), (3, 3, 1, NULL);
        ")},
        services: {"app": (database: "db", handlers: [
            (on: Request("buy"), do: [Sql("UPDATE stock SET free = free - 1 WHERE item = $item")]),
            (on: Request("clean"), do: [Sql("DELETE FROM stock WHERE note = 'old'")]),
        ])},
    ),
    workload: Calls([
        (to: "app.buy", think: "100ms", operations_max: 5, fields: {"item": Is(1)}),
        (to: "app.clean", think: "100ms", operations_max: 1),
    ]),
    checks: [],
    run: (for: "4s", quiet_tail: "2s"),
)"#;

fn always_rule(query: &str) -> String {
    format!("Always(no_rows: {query:?})")
}

fn finally_rule(query: &str) -> String {
    format!("Finally(no_rows: {query:?})")
}

/// Loads a scenario with its checks replaced by the single user-defined rule `rule`.
fn try_load(scenario: &str, rule: &str) -> Result<Plan, LoadError> {
    let sets = [("checks".into(), format!(r#"[Rules({{"r": {rule}}})]"#))];
    load(&Registry::built_in(), "test", &edit(scenario, &sets).expect("the path exists"))
}

fn plan(scenario: &str, rule: &str) -> Plan {
    try_load(scenario, rule).unwrap_or_else(|error| panic!("{:?}", error.mistakes))
}

/// Runs seed 1 with full tracing, which also validates any counterexample against the trace, and
/// returns the result of checking `rule`.
fn run(scenario: &str, rule: &str) -> CheckResult {
    let results = plan(scenario, rule).runner().run(Seed(1), Recording::Full).judgements;
    results.into_iter().find(|result| result.property == "rules.r").expect("the rule is checked")
}

/// Returns the scenario template `KEYED` with `database` substituted for its placeholder.
fn keyed_scenario(database: &str) -> String {
    KEYED.replace("DATABASE", database)
}

fn witness(result: CheckResult) -> Witness {
    let Verdict::Violated(witness) = result.verdict else { panic!("{result:?}") };
    witness
}

fn unknown_reason(result: CheckResult) -> String {
    let Verdict::Unknown(reason) = result.verdict else { panic!("{result:?}") };
    reason
}

/// Returns the description of each event that a counterexample cites.
fn citations(witness: &Witness) -> Vec<&str> {
    witness.citations.iter().map(|citation| citation.says.as_str()).collect()
}

/// Checks `rule` against a log of these events, one per second. Each event is a name and its JSON
/// fields.
fn judge(rule: &str, events: &[(&str, &str)]) -> CheckResult {
    let mut log = String::new();
    for (second, (name, fields)) in events.iter().enumerate() {
        _ = writeln!(log, r#"{{"ts":"2026-03-01T12:00:{second:02}Z","event":"{name}",{fields}}}"#);
    }
    check_log(&format!(r#"{{"r": {rule}}}"#), log.as_bytes()).expect("the log is valid").remove(0)
}

#[test]
fn an_always_rule_sees_only_complete_commits_including_deletions() {
    let result = run(&keyed_scenario(""), &always_rule(COUNTED));
    assert_eq!(result.verdict, Verdict::Holds);
    assert!(result.exercised > 30, "{result:?}");
}

#[test]
#[ignore = "slow"]
fn a_sentence_replaces_the_sql_in_a_witness_and_changes_no_hash_or_fingerprint() {
    let rules = [
        always_rule("SELECT item, free FROM stock WHERE free < 0"),
        finally_rule("SELECT item, free FROM stock WHERE free < 0"),
        r#"AtMostOnce(event: "stock.updated")"#.to_owned(),
    ];
    for plain in rules {
        let worded = plain.replacen('(', "(sentence: \"Stock is\n  never negative.\", ", 1);
        let identity = |rule: &str| {
            let run = plan(SCHEMA, rule).runner().run(Seed(1), Recording::Full);
            let of = |result| Fingerprint::of(result, &run.catalog);
            (run.hash, run.judgements.iter().filter_map(of).collect::<Vec<_>>())
        };
        assert_eq!(identity(&worded), identity(&plain));
        let (before, after) = (witness(run(SCHEMA, &plain)), witness(run(SCHEMA, &worded)));
        let facts = before.sentence.split("; it must return none").next().unwrap_or_default();
        assert_eq!(after.sentence, format!("\"Stock is never negative\" is false: {facts}"));
        assert_eq!(after.citations, before.citations);
    }
    for words in [" ".to_owned(), "x".repeat(241)] {
        let rule = format!(r#"Never(event: "stock.updated", sentence: "{words}")"#);
        let Err(error) = try_load(SCHEMA, &rule) else {
            panic!("expected a load error for {words:?}")
        };
        assert_eq!(error.mistakes[0].message, "`sentence` must have 1 to 240 characters");
    }
}

#[test]
fn an_always_rule_detects_a_transient_violation_that_a_later_commit_repairs() {
    let query = "SELECT shop, n FROM totals WHERE n = 3";
    let witness = witness(run(&keyed_scenario(""), &always_rule(query)));
    assert!(witness.sentence.contains("returned the row (shop 1, n 3);"), "{witness:?}");
    let [write] = citations(&witness)[..] else { panic!("{witness:?}") };
    assert!(write.starts_with("totals.updated (") && write.contains("n 3"), "{write}");
    assert_eq!(run(&keyed_scenario(""), &finally_rule(query)).verdict, Verdict::Holds);
}

#[test]
#[ignore = "slow"]
fn query_rules_see_the_restored_tables_after_a_restore() {
    for rule in [always_rule(COUNTED), finally_rule(COUNTED)] {
        assert_eq!(run(&keyed_scenario(RESTORE), &rule).verdict, Verdict::Holds, "{rule}");
    }
    assert_eq!(run(&keyed_scenario(""), &finally_rule(KEPT)).verdict, Verdict::Holds);
    let witness = witness(run(&keyed_scenario(RESTORE), &finally_rule(KEPT)));
    assert!(witness.sentence.contains("; db lost its commit at 1."), "{witness:?}");
    let has = |name| citations(&witness).iter().any(|says| says.starts_with(name));
    assert!(has("totals.updated") && has("items.inserted"), "{witness:?}");
}

#[test]
fn query_rules_do_not_see_commits_lost_in_a_failover() {
    let faults = r#"faults: [
        (id: "lag", when: At("1s"), do: Crash(node: Node("db2"), down: "600ms")),
        (id: "failover", when: At("1500ms"), do: Crash(node: Node("db1"), down: "2s..3s")),
    ]"#;
    let scenario =
        keyed_scenario(r#"standbys: 1, replication: Asynchronous, failover: After("500ms")"#);
    let scenario = scenario.replace("faults: []", faults);
    let plans = [always_rule(COUNTED), finally_rule(COUNTED), finally_rule(KEPT)]
        .map(|rule| plan(&scenario, &rule));
    let mut runners = plans.each_ref().map(Plan::runner);
    for seed in (1..=amount(2, 20)).map(Seed) {
        let verdicts = runners.each_mut().map(|runner| runner.judge(seed).1[0].verdict.word());
        assert_eq!(verdicts, ["holds", "holds", "violated"], "{seed}");
    }
}

#[test]
fn query_rules_see_initial_rows_and_committed_changes_of_sql_tables() {
    assert_eq!(
        run(SCHEMA, &always_rule("SELECT 1 FROM stock WHERE free < -2")).verdict,
        Verdict::Holds
    );
    let oversold = witness(run(SCHEMA, &always_rule("SELECT * FROM stock WHERE free < 0")));
    let row = "(item 1, free -1, price 9.50, note NULL)";
    assert!(oversold.sentence.contains(row), "{oversold:?}");
    assert_eq!(citations(&oversold), ["stock.updated (item 1, free -1, price 9.50)"]);

    let total = "SELECT sum(free * price) AS total FROM stock HAVING sum(free * price) <>";
    assert_eq!(run(SCHEMA, &finally_rule(&format!("{total} -16"))).verdict, Verdict::Holds);
    let wrong = witness(run(SCHEMA, &finally_rule(&format!("{total} 0"))));
    assert!(
        wrong
            .sentence
            .starts_with("at the end, the rule's query returned the row (total -16.00); ")
    );
}

#[test]
fn a_table_without_commits_exercises_no_rule() {
    for rule in [always_rule, finally_rule].map(|kind| kind("SELECT id FROM untouched")) {
        assert_eq!(run(SCHEMA, &rule).verdict, Verdict::NotExercised, "{rule}");
    }
}

#[test]
fn a_query_that_fails_is_inconclusive() {
    for rule in
        [always_rule, finally_rule].map(|kind| kind("SELECT 1 FROM items WHERE 1 / (id - 3) > 5"))
    {
        let reason = unknown_reason(run(&keyed_scenario(""), &rule));
        assert!(reason.contains("the query failed at") && reason.contains("22012"), "{reason}");
    }
}

#[test]
fn an_invalid_query_reports_one_error_at_its_position() {
    let selector = |when| format!(r#"Never(event: (name: "node.crashed", when: {when:?}))"#);
    for (rule, token, message) in [
        (always_rule("SELECT id FROM itemz"), "itemz", "did you mean `items`"),
        (always_rule("SELECT 1 FROM items, notes"), "notes", "reads one database"),
        (always_rule("SELECT 1 FROM items.inserted"), "items.inserted", "use `Finally`"),
        (finally_rule("SELECT nod FROM node.crashed"), "nod", "node"),
        (finally_rule("SELECT 1"), "SELECT 1", "reads no table"),
        (selector("1 = 1 AND nod = 'db1'"), "nod", "did you mean `node`"),
    ] {
        let Err(error) = try_load(&keyed_scenario(""), &rule) else {
            panic!("expected a load error for {rule}")
        };
        let [only] = &error.mistakes[..] else { panic!("{:?}", error.mistakes) };
        assert_eq!(only.span.of(&error.text), token, "{only:?}");
        assert!(format!("{} {:?}", only.message, only.help).contains(message), "{only:?}");
    }
}

#[test]
fn a_finally_rule_can_query_the_events_of_a_built_in_protocol() {
    let scenario = read_file("scenarios/rules/a_paid_order_ships_late.ron")
        .replace("shipped_or_refunded", "r");
    let slower_than = |limit| {
        finally_rule(&format!(
            "SELECT a.order FROM step.completed a JOIN step.completed b ON a.order = b.order \
             WHERE a.step = 'payment' AND b.step = 'shipping' AND b.at - a.at > interval '{limit}'"
        ))
    };
    assert_eq!(run(&scenario, &slower_than("3 minutes")).verdict, Verdict::Holds);
    let witness = witness(run(&scenario, &slower_than("1 minute")));
    let [paid, shipped] = citations(&witness)[..] else { panic!("{witness:?}") };
    assert!(paid.contains("step payment") && shipped.contains("step shipping"), "{witness:?}");
}

#[test]
fn a_finally_witness_cites_the_log_lines_that_produce_the_row() {
    let rule = finally_rule(
        "SELECT s.id FROM shipped s JOIN cancelled c ON c.id = s.id \
         WHERE s.at > c.at AND s.at > '2026-03-01'",
    );
    let (one, two) = (r#""id":1"#, r#""id":2"#);
    let legal = [("shipped", one), ("cancelled", one), ("cancelled", two)];
    assert_eq!(judge(&rule, &legal).verdict, Verdict::Holds);
    let witness = witness(judge(&rule, &[&legal[..], &[("shipped", two)]].concat()));
    let start =
        "at the end, the rule's query returned the row (id 2); it must return none: SELECT ";
    assert!(witness.sentence.starts_with(start), "{witness:?}");
    assert_eq!(citations(&witness), ["cancelled (id 2) at log:3", "shipped (id 2) at log:4"]);
}

#[test]
fn a_query_with_a_misspelt_event_or_field_name_does_not_pass_on_a_log() {
    let log = [("refund", r#""amount":5"#)];
    for (rule, note) in [
        (finally_rule("SELECT 1 FROM refund WHERE amont > 9"), "no `refund` event has `amont`"),
        (finally_rule("SELECT 1 FROM refnd WHERE amount > 9"), "did you mean `refund`"),
        (r#"Never(event: (name: "refund", when: "amount > paid"))"#.to_owned(), "has `paid`"),
        (r#"Never(event: (name: "refund", when: "amount > 9 AND x"))"#.to_owned(), "has `x`"),
    ] {
        let result = judge(&rule, &log);
        assert_eq!(result.verdict, Verdict::NotExercised, "{rule}");
        assert!(result.note.contains(note), "{result:?}");
    }
    let trusting = r#"Finally(no_rows: "SELECT 1 FROM panic", trust_names: true)"#;
    assert_eq!(judge(trusting, &log).verdict, Verdict::Holds);
}

#[test]
fn a_query_on_a_truncated_export_or_a_missing_table_is_inconclusive() {
    let check = |query, ending| {
        let summary = format!(r#""declared_events":"orders.inserted","ending":"{ending}""#);
        judge(&finally_rule(query), &[("orders.inserted", r#""id":1"#), ("run.ended", &summary)])
    };
    let query = "SELECT id FROM orders.inserted WHERE id > 1";
    assert_eq!(check(query, "finished").verdict, Verdict::Holds);
    assert!(unknown_reason(check(query, "cut_off")).contains("reached a limit"));
    assert!(unknown_reason(check("SELECT id FROM orders", "finished")).contains("and no tables"));
}

#[test]
fn a_when_condition_compares_event_fields_as_numbers() {
    let rule = r#"Never(event: (name: "refund", when: "amount > paid"))"#;
    let legal = ("refund", r#""amount":"9.50","paid":"10.25""#);
    assert_eq!(judge(rule, &[legal]).verdict, Verdict::Holds);
    let witness = witness(judge(rule, &[legal, ("refund", r#""amount":10.5,"paid":9"#)]));
    assert!(witness.sentence.starts_with("refund (amount 10.5, paid 9) at "), "{witness:?}");
    let reason = unknown_reason(judge(rule, &[legal, ("refund", r#""amount":"all","paid":9"#)]));
    assert!(reason.contains("makes `when` fail"), "{reason}");
}

#[test]
fn a_when_condition_filters_the_events_of_a_run() {
    let rule = |when| format!(r#"AtMostOnce(event: (name: "totals.updated", when: "{when}"))"#);
    assert_eq!(run(&keyed_scenario(""), &rule("n * 2 = 8")).verdict, Verdict::Holds);
    let witness = witness(run(&keyed_scenario(""), &rule("n BETWEEN 4 AND 5")));
    assert!(
        witness.sentence.contains("(n 4)") && witness.sentence.contains("(n 5)"),
        "{witness:?}"
    );
}
