//! The verdicts of `EndToEnd` on sends and successes that control flow separates from their write.
//!
//! Each case is one handler and at most one crash. Witnesses are rechecked.

use crate::pattern::plan;
use splitbrain::{
    base::ids::Seed,
    checkers::{CheckResult, Verdict},
    engine::observe::trace::Recording,
};

/// The abbreviations in the actions of a case.
const ACTIONS: [(&str, &str); 9] = [
    ("STORE", r#"Sql("INSERT INTO orders VALUES ($id)")"#),
    ("UPSERT", r#"Sql("INSERT INTO orders VALUES ($id) ON CONFLICT (id) DO UPDATE SET id = $id")"#),
    ("CLASH", r#"Sql("INSERT INTO items VALUES (1, false)")"#),
    ("MARK", r#"Sql("UPDATE items SET sent = true WHERE n = $n")"#),
    ("LOOK", r#"Sql("SELECT sent FROM items WHERE n = 1")"#),
    ("SEND", r#"Enqueue(queue: "jobs", job: "Mail")"#),
    ("ASK", r#"Call(to: "api.quote")"#),
    ("CLAIMED", r#""UPDATE items SET sent = true WHERE NOT sent RETURNING n""#),
    ("UNSENT", r#""SELECT n FROM items WHERE NOT sent""#),
];

const REQUEST: &str = r#"on: Request("run")"#;
/// The database is down from before the request until its statements have given up.
const OUTAGE: &str =
    r#"(id: "outage", when: At("50ms"), do: Crash(node: Node("db1"), down: "1s"))"#;
/// The instance crashes when the database has committed, before it gets the response.
const AFTER_COMMIT: &str = r#"(id: "crash", when: Before(event: Deliver("Rows"), node: "shop1"), do: Crash(node: Node("shop1"), down: "20ms"))"#;

fn crash_before(step: &str, nth: u32) -> String {
    format!(
        r#"(id: "crash", when: Before(event: Step("shop.run.{step}"), nth: {nth}), do: Crash(node: Actor, down: "20ms"))"#
    )
}

fn check_results(handler: &str, actions: &str, faults: &str, attempts: u32) -> Vec<CheckResult> {
    let actions =
        ACTIONS.iter().fold(actions.to_owned(), |text, (from, to)| text.replace(from, to));
    let (other, called) = match handler.contains("Timer") {
        true => (r#"(on: Request("idle"), do: [Reply]),"#, "idle"),
        false => ("", "run"),
    };
    let text = format!(
        r#"Scenario(title: "Dual writes", protocol: System(
            databases: {{"db": (preset: PostgreSql, keepalive: "200ms", schema: "
                CREATE TABLE orders (id int PRIMARY KEY);
                CREATE TABLE items (n int PRIMARY KEY, sent boolean);
                INSERT INTO items VALUES (1, false), (2, false), (3, false);")}},
            queues: {{"jobs": ()}}, externals: {{"api": (operations: {{"quote": (), "deny": (refuses: "100%")}})}},
            services: {{
                "shop": (database: "db", handlers: [{other} ({handler}, do: [{actions}]), (on: Request("spare"), do: [Enqueue(queue: "jobs", job: "Mail")])]),
                "mailer": (handlers: [(on: Job("jobs", "Mail"), do: [Emit("mailed")])]),
            }}),
            workload: Requests([(at: "100ms", ask: Call(to: "shop.{called}", fields: {{"id": 7}}))]),
            clients: (timeout: "700ms", retry: Fixed("50ms"), attempts_max: {attempts}),
            faults: [{faults}], budget: Unlimited, checks: [EndToEnd], run: (for: "8s", quiet_tail: "5s"))"#
    );
    plan("dual_writes", &text, &[]).runner().run(Seed(1), Recording::Full).judgements
}

/// Lists the properties that are violated or undecided, with `?` after each undecided one.
fn summary(results: &[CheckResult]) -> String {
    let describe = |result: &CheckResult| {
        let name = result.property.trim_start_matches("end_to_end.");
        match result.verdict {
            Verdict::Violated(_) => Some(name.to_owned()),
            Verdict::Unknown(_) => Some(format!("{name}?")),
            _ => None,
        }
    };
    results.iter().filter_map(describe).collect::<Vec<_>>().join(" ")
}

/// Runs each `(actions, faults, expected)` case, and asserts that the `summary` of its check
/// results equals `expected`.
fn assert_cases(handler: &str, attempts: u32, cases: &[(&str, &str, &str)]) {
    let wrong = cases.iter().filter_map(|(actions, faults, expected)| {
        let results = check_results(handler, actions, faults, attempts);
        (summary(&results) != *expected)
            .then(|| format!("{actions}\n{faults}\nexpected `{expected}`: {results:?}"))
    });
    let wrong: Vec<String> = wrong.collect();
    assert!(wrong.is_empty(), "{}", wrong.join("\n\n"));
}

#[test]
fn a_success_after_the_commit_of_an_aborted_transaction_loses_its_writes() {
    let aborted = "Transaction([STORE, Try(do: [CLASH])])";
    assert_cases(
        REQUEST,
        1,
        &[
            (aborted, "", "writes_kept"),
            (&format!("LOOK, {aborted}, Sql(\"DELETE FROM items\")"), "", "writes_kept"),
            (&format!("{aborted}, SEND"), "", "writes_kept no_orphans"),
            (&format!(r#"{aborted}, Refuse("taken")"#), "", ""),
            ("Transaction([Try(do: [CLASH])])", "", ""),
            ("Transaction([STORE, Try(do: [LOOK])])", "", ""),
        ],
    );
    let results = check_results(REQUEST, aborted, "", 1);
    let Verdict::Violated(witness) = &results[0].verdict else { panic!("{results:?}") };
    let text = format!("{witness:?}");
    assert!(text.contains("shop.run reported success") && text.contains("rolled back"), "{text}");
}

#[test]
fn a_success_that_ignores_a_failed_write_is_a_loss_unless_the_handler_deals_with_it() {
    assert_cases(
        REQUEST,
        1,
        &[
            ("Try(do: [STORE])", OUTAGE, "writes_kept"),
            (
                r#"Try(do: [Transaction([STORE])], on_failure: [Emit("logged")])"#,
                OUTAGE,
                "writes_kept",
            ),
            ("Try(do: [STORE]), SEND", OUTAGE, "writes_kept no_orphans"),
            ("ASK, Try(do: [STORE])", OUTAGE, "writes_kept?"),
            ("Try(do: [Transaction([STORE, CLASH])])", "", "writes_kept?"),
            ("Try(attempts: 9, do: [STORE])", OUTAGE, ""),
            (r#"Try(do: [STORE], on_failure: [Fail("later")])"#, OUTAGE, ""),
            (r#"Try(do: [STORE], on_failure: [Set({"stored": false})])"#, OUTAGE, ""),
            ("Try(do: [STORE], on_failure: [SEND])", OUTAGE, ""),
            ("Try(do: [CLASH])", "", ""),
            (r#"Try(do: [Transaction([STORE, Refuse("no")])])"#, "", ""),
        ],
    );
    let forgiving = format!("{REQUEST}, on_failure: [Reply]");
    assert_cases(&forgiving, 1, &[("STORE", OUTAGE, "writes_kept"), ("CLASH", "", "")]);
}

#[test]
#[ignore = "slow"]
fn a_reply_promises_the_writes_that_follow_it() {
    let (first, second) = (&crash_before("Sql", 1), &crash_before("Sql2", 1));
    assert_cases(
        REQUEST,
        1,
        &[
            ("Reply, STORE", "", ""),
            ("Reply, STORE", first, "writes_kept"),
            ("Reply, STORE", AFTER_COMMIT, ""),
            ("Reply, STORE", OUTAGE, "writes_kept"),
            ("Reply, CLASH", "", "writes_kept"),
            ("Reply, Try(do: [CLASH])", "", ""),
            ("Transaction([STORE, Reply])", &crash_before("Commit", 1), "writes_kept"),
            (r#"Reply, STORE, Sql("DELETE FROM items")"#, second, "writes_kept"),
            (r#"Reply, STORE, Sql("DELETE FROM items")"#, "", ""),
            (r#"Reply, Sql("DELETE FROM orders")"#, "", ""),
            (r#"Reply, If(when: "$id = 7", then: [STORE])"#, first, "writes_kept"),
            (r#"Reply, If(when: "$id = 8", then: [STORE])"#, &crash_before("If", 1), ""),
            (r#"Reply, LOOK, If(when: "$sent", then: [STORE])"#, first, "writes_kept?"),
            (r#"Reply, LOOK, If(when: "$sent", then: [STORE])"#, "", ""),
            (r#"Reply, Compute(Fixed("1min")), STORE"#, "", "writes_kept?"),
            ("LOOK, Reply, STORE", second, "writes_kept?"),
            ("STORE, Reply, LOOK", second, ""),
            (
                r#"Reply, Try(do: [Sql("SELECT 1 / 0")], on_failure: [Let({"id": "0"})]), If(when: "$id = 7", then: [STORE])"#,
                "",
                "",
            ),
        ],
    );
}

#[test]
#[ignore = "slow"]
fn a_send_in_a_branch_or_loop_announces_the_write_that_follows() {
    let (first, second) = (&crash_before("Sql", 1), &crash_before("Sql2", 1));
    let branch = r#"If(when: "$id > 0", then: [SEND]), STORE"#;
    assert_cases(
        REQUEST,
        1,
        &[
            (branch, "", ""),
            (branch, first, "no_orphans"),
            ("ForEach(rows: UNSENT, do: [SEND]), STORE", "", ""),
            ("ForEach(rows: UNSENT, do: [SEND]), STORE", first, "no_orphans"),
            ("ForEach(rows: UNSENT, do: [SEND, MARK])", &crash_before("Sql", 2), "no_orphans"),
            (r#"Try(do: [Call(to: "api.deny")], on_failure: [SEND]), STORE"#, first, "no_orphans"),
            (r#"SEND, If(when: "$id = 7", then: [STORE])"#, first, "no_orphans"),
            (r#"SEND, If(when: "$id = 8", then: [STORE])"#, &crash_before("If", 1), ""),
            (r#"SEND, LOOK, If(when: "$sent", then: [STORE])"#, first, "no_orphans?"),
            (r#"SEND, LOOK, If(when: "$sent", then: [STORE])"#, "", ""),
            (r#"SEND, LOOK, If(when: "NOT $sent", then: [STORE])"#, second, "no_orphans"),
            ("SEND, LOOK, STORE", second, "no_orphans"),
            (r#"If(when: "$id > 0", then: [SEND]), Call(to: "api.deny"), STORE"#, "", ""),
        ],
    );
    assert_cases(REQUEST, 3, &[(branch, first, "")]);
}

#[test]
#[ignore = "slow"]
fn a_write_owes_the_sends_in_the_branches_and_loops_that_follow() {
    let (lost, send) = ("events_delivered", &crash_before("Enqueue", 1));
    let second_send = &crash_before("Enqueue", 2);
    let branch = r#"UPSERT, If(when: "$rows = 1", then: [SEND])"#;
    let after_read = r#"STORE, LOOK, If(when: "NOT $sent", then: [SEND])"#;
    assert_cases(
        REQUEST,
        1,
        &[
            (branch, "", ""),
            (branch, AFTER_COMMIT, lost),
            (r#"STORE, If(when: "$rows = 0", then: [SEND])"#, AFTER_COMMIT, ""),
            (r#"If(when: "$id = 7", then: [STORE]), SEND"#, AFTER_COMMIT, lost),
            (r#"Transaction([STORE]), If(when: "$id = 7", then: [SEND])"#, send, lost),
            ("ForEach(rows: CLAIMED, do: [SEND])", "", ""),
            ("ForEach(rows: CLAIMED, do: [SEND])", AFTER_COMMIT, lost),
            ("ForEach(rows: CLAIMED, do: [SEND])", second_send, lost),
            ("ForEach(rows: UNSENT, do: [MARK, SEND])", second_send, lost),
            ("ForEach(rows: UNSENT, do: [MARK]), SEND", "", ""),
            ("ForEach(rows: UNSENT, do: [MARK]), SEND", send, lost),
            ("STORE, ForEach(rows: UNSENT, do: [SEND])", "", ""),
            ("STORE, ForEach(rows: UNSENT, do: [SEND])", second_send, lost),
            (after_read, AFTER_COMMIT, "events_delivered?"),
            (after_read, send, lost),
            (r#"STORE, LOOK, If(when: "$sent", then: [SEND])"#, "", ""),
            (r#"STORE, Try(do: [Call(to: "api.deny")], on_failure: [SEND])"#, send, lost),
            (r#"STORE, If(when: "$id = 7", then: [Call(to: "api.deny"), SEND])"#, "", ""),
            (r#"STORE, If(when: "$id = 7", then: [Refuse("no")]), SEND"#, AFTER_COMMIT, ""),
            (r#"STORE, If(when: "$id = 8", then: [Refuse("no")]), SEND"#, AFTER_COMMIT, lost),
            (r#"STORE, If(when: "$id = 7", then: [Fail("later")]), SEND"#, AFTER_COMMIT, lost),
        ],
    );
    let keyed = format!(r#"{REQUEST}, once_per: "id""#);
    let key_only = r#"Transaction([]), If(when: "$id = 7", then: [SEND])"#;
    assert_cases(&keyed, 3, &[(key_only, "", ""), (key_only, send, lost)]);
    let guarded = r#"Sql("UPDATE items SET sent = true WHERE n = 1 AND NOT sent"),
        If(when: "$rows = 0", then: [Refuse("done")]), SEND"#;
    assert_cases(REQUEST, 3, &[(branch, AFTER_COMMIT, ""), (guarded, AFTER_COMMIT, lost)]);
}

#[test]
fn a_timer_that_sends_before_it_marks_repairs_itself_at_its_next_tick() {
    let timer = r#"on: Timer(name: "run", every: "500ms")"#;
    let batch =
        r#"ForEach(rows: UNSENT, do: [SEND]), Sql("UPDATE items SET sent = true WHERE NOT sent")"#;
    assert_cases(
        timer,
        1,
        &[
            ("ForEach(rows: UNSENT, do: [SEND, MARK])", &crash_before("Sql", 1), ""),
            (batch, &crash_before("Sql", 1), ""),
            (
                "ForEach(rows: UNSENT, do: [MARK, SEND])",
                &crash_before("Enqueue", 2),
                "events_delivered",
            ),
        ],
    );
}

#[test]
fn another_execution_can_make_an_idempotent_write_unless_it_has_done_so_before() {
    for (write, other_at, nth, expected) in [
        ("n = 1", "100ms", 1, ""),
        ("n = 1", "1s", 1, ""),
        ("n = 1", "1s", 2, "no_orphans"),
        ("n = $request", "1s", 1, "no_orphans"),
        ("n = n + 1", "1s", 1, "no_orphans"),
        ("n = $n + 1", "1s", 1, "no_orphans"),
        ("n = 1 WHERE n < $key", "1s", 1, "no_orphans"),
    ] {
        let text = format!(
            r#"Scenario(title: "Marks", protocol: System(
                databases: {{"db": (schema: "CREATE TABLE t (n int); INSERT INTO t VALUES (0);")}}, queues: {{"jobs": ()}},
                services: {{"shop": (instances: 16, database: "db", handlers: [
                    (on: Request("run"), do: [Sql("SELECT n, 2 AS key FROM t"), Enqueue(queue: "jobs", job: "Mail"),
                        Let({{"key": "$request"}}), Sql("UPDATE t SET {write}")])]),
                    "mailer": (handlers: [(on: Job("jobs", "Mail"), do: [])])}}),
                workload: Requests([(at: "100ms", ask: Call(to: "shop.run", fields: {{}})), (at: "{other_at}", ask: Call(to: "shop.run", fields: {{}}))]),
                faults: [{}], checks: [EndToEnd], run: (for: "8s", quiet_tail: "5s"))"#,
            crash_before("Sql2", nth)
        );
        let results = plan("marks", &text, &[]).runner().run(Seed(1), Recording::Full).judgements;
        assert_eq!(summary(&results), expected, "{write} at {other_at}");
    }
}
