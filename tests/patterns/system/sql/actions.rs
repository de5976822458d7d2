//! The behaviour of `Sql` and the control-flow actions, and their errors at load time.
//!
//! ```text
//!   actions ──▶ one_request.ron ──run───▶ "t.updated 11, succeeded"
//!                               ──load──▶ an error and its position
//! ```

use super::source;
use crate::{pattern::plan, system::audited::outcome::Outcome};
use splitbrain::{
    base::{ids::Seed, text::source::EditedText},
    scenario::{load::load, registry::Registry},
};

fn scenario_with_actions(actions: &str) -> String {
    source("one_request").replace("[Reply]", &format!("[{actions}]"))
}

/// Runs the actions, and lists the events with their fields `n`, `reason` and `sqlstate`.
pub(super) fn events(actions: &str, faults: &str) -> String {
    let plan = plan("actions", &scenario_with_actions(actions), &[("faults", faults)]);
    let (_, outcome) = Outcome::of(&plan, Seed(1));
    let lines = outcome.events.iter().filter_map(|event| {
        let name = event.name.trim_start_matches("app.run.");
        let shown: &[&str] = match name {
            "started" | "db.elected" => return None,
            "succeeded" => &[],
            "refused" | "failed" => &["reason", "sqlstate"],
            _ => &["n", "reason", "sqlstate"],
        };
        let values = shown.iter().filter_map(|field| event.fields.get(*field));
        Some(values.fold(name.to_owned(), |line, value| format!("{line} {value}")))
    });
    lines.collect::<Vec<_>>().join(", ").replace('"', "")
}

pub(super) fn assert_events(cases: &[(&str, &str)]) {
    for (actions, expected) in cases {
        assert_eq!(events(actions, "[]"), *expected, "{actions}");
    }
}

#[test]
fn a_sql_statement_binds_its_first_row_and_row_count_to_fields() {
    assert_events(&[
        (r#"Sql("SELECT n FROM t ORDER BY id DESC"), Emit("saw")"#, "saw 30, succeeded"),
        (r#"Sql("SELECT id FROM t"), Let({"n": "$rows"}), Emit("saw")"#, "saw 3, succeeded"),
        (r#"Set({"n": 5}), Sql("SELECT n FROM t WHERE id = 9"), Emit("saw")"#, "saw, succeeded"),
        (
            r#"Sql("UPDATE t SET n = n + :k WHERE id = $k RETURNING n"), Emit("saw")"#,
            "t.updated 11, saw 11, succeeded",
        ),
        (r#"Sql("DELETE FROM t WHERE id = 2")"#, "t.deleted 20, succeeded"),
    ]);
}

#[test]
fn a_sql_parameter_is_bound_as_a_value_and_cannot_inject_sql() {
    assert_events(&[(
        r#"Set({"name": "x' OR 'a' = 'a"}), Sql("SELECT count(*) AS n FROM t WHERE 'x' = $name"), Emit("saw")"#,
        "saw 0, succeeded",
    )]);
}

#[test]
fn the_if_action_takes_one_branch_and_treats_null_as_false() {
    assert_events(&[
        (r#"If(when: "$k = 1", then: [Emit("yes")], else: [Emit("no")])"#, "yes, succeeded"),
        (r#"If(when: "$k > 1", then: [Emit("yes")], else: [Emit("no")])"#, "no, succeeded"),
        (r#"If(when: "$k > 1", then: [Emit("yes")]), Emit("after")"#, "after, succeeded"),
        (
            r#"Sql("SELECT n FROM t WHERE id = 9"), If(when: "NOT ($n > 0)", then: [Emit("yes")], else: [Emit("no")])"#,
            "no, succeeded",
        ),
        (r#"Let({"n": "CASE WHEN $k = 1 THEN 7 / 2 END"}), Emit("saw")"#, "saw 3, succeeded"),
    ]);
}

#[test]
fn the_for_each_action_runs_once_per_row_until_a_rejection() {
    assert_events(&[
        (
            r#"ForEach(rows: "SELECT n FROM t ORDER BY n DESC", do: [Emit("saw")])"#,
            "saw 30, saw 20, saw 10, succeeded",
        ),
        (r#"ForEach(rows: "SELECT n FROM t WHERE n > 99", do: [Emit("saw")])"#, "succeeded"),
        (
            r#"ForEach(rows: "SELECT id FROM t ORDER BY id", do: [Sql("INSERT INTO t VALUES ($id + 3, $id)")])"#,
            "t.inserted 1, t.inserted 2, t.inserted 3, succeeded",
        ),
        (
            r#"ForEach(rows: "SELECT n FROM t ORDER BY n", do: [If(when: "$n = 20", then: [Refuse("stop")]), Emit("saw")])"#,
            "saw 10, refused stop",
        ),
    ]);
}

#[test]
fn the_try_action_retries_a_failure_but_not_a_rejection() {
    assert_events(&[
        (
            r#"Try(attempts: 3, do: [Emit("tried"), Fail("boom")], on_failure: [Emit("caught")])"#,
            "tried, tried, tried, caught boom, succeeded",
        ),
        (
            r#"Try(do: [Emit("tried"), Fail("boom")], on_failure: [Emit("caught")])"#,
            "tried, caught boom, succeeded",
        ),
        (
            r#"Try(attempts: 3, do: [Emit("tried"), Refuse("no")], on_failure: [Emit("caught")])"#,
            "tried, caught no, succeeded",
        ),
        (
            r#"Try(attempts: 3, do: [Emit("tried")], on_failure: [Emit("caught")])"#,
            "tried, succeeded",
        ),
        (
            r#"Try(do: [Try(do: [Fail("inner")], on_failure: [Fail("outer")])], on_failure: [Emit("caught")])"#,
            "caught outer, succeeded",
        ),
    ]);
}

#[test]
fn the_try_action_retries_only_what_retry_on_names() {
    let attempts = |named: &str, action: &str| {
        let actions =
            format!(r#"Try(attempts: 3, retry_on: ["{named}"], do: [Emit("tried"), {action}])"#);
        events(&actions, "[]").matches("tried").count()
    };
    let duplicate = r#"Sql("INSERT INTO t VALUES (1, 1)")"#;
    assert_eq!(attempts("23505", duplicate), 3);
    assert_eq!(attempts("already_exists", duplicate), 3);
    assert_eq!(attempts("40001", duplicate), 1);
    assert_eq!(attempts("40001", r#"Fail("boom")"#), 1);
    assert_eq!(attempts("23505", &format!(r#"Try(do: [{duplicate}]), Read("notes")"#)), 1);
}

#[test]
fn a_try_that_rethrows_passes_on_its_own_error_after_on_failure() {
    assert_events(&[
        (
            r#"Try(rethrow: true, do: [Sql("INSERT INTO t VALUES (1, 1)")],
                on_failure: [Emit("caught"), Try(do: [Sql("SELECT 1 / ($k - 1)")])]), Emit("after")"#,
            "caught already_exists 23505, refused already_exists 23505",
        ),
        (
            r#"Try(rethrow: true, attempts: 2, do: [Emit("tried"), Fail("boom")])"#,
            "tried, tried, failed boom",
        ),
        (r#"Try(rethrow: true, do: [Emit("tried")]), Emit("after")"#, "tried, after, succeeded"),
    ]);
}

#[test]
fn now_is_the_time_of_the_first_statement_even_if_that_is_keyed() {
    assert_events(&[(
        r#"Transaction([Insert("notes", {}), Compute(Fixed("1s")),
            Sql("SELECT count(*) AS n FROM t WHERE now() > '2026-01-01 00:00:00.5+00'::timestamptz"), Emit("late")])"#,
        "late 0, notes.inserted, succeeded",
    )]);
}

#[test]
fn an_error_in_a_transaction_aborts_its_later_statements() {
    assert_events(&[(
        r#"Transaction([
            Sql("UPDATE t SET n = 0 WHERE id = 2"),
            Try(do: [Sql("INSERT INTO t VALUES (1, 1)")], on_failure: [Emit("caught")]),
            Sql("SELECT n FROM t"),
        ])"#,
        "caught already_exists 23505, refused refused 25P02",
    )]);
}

#[test]
fn the_refuse_and_fail_actions_roll_back_sql_and_key_value_writes() {
    assert_events(&[
        (
            r#"Transaction([Sql("UPDATE t SET n = 0"), Insert("notes", {}), Refuse("no")])"#,
            "refused no",
        ),
        (
            r#"Transaction([Sql("UPDATE t SET n = 0"), Insert("notes", {}), Fail("boom")])"#,
            "failed boom",
        ),
        (
            r#"Try(do: [Transaction([Sql("UPDATE t SET n = 0"), Fail("boom")])], on_failure: [Emit("caught")]),
            Sql("SELECT n FROM t WHERE id = 1 FOR UPDATE"), If(when: "$n <> 10", then: [Refuse("changed")])"#,
            "caught boom, succeeded",
        ),
        (r#"Sql("UPDATE t SET n = 0 WHERE id = 1"), Fail("boom")"#, "t.updated 0, failed boom"),
    ]);
}

#[test]
fn a_constraint_violation_or_a_data_error_rejects_the_request() {
    assert_events(&[
        (r#"Sql("INSERT INTO t VALUES (1, 1)")"#, "refused already_exists 23505"),
        (r#"Sql("UPDATE t SET n = n - 15")"#, "refused out_of_range 23514"),
        (r#"Sql("INSERT INTO t (id) VALUES (4)")"#, "refused refused 23502"),
        (r#"Sql("SELECT n / ($k - 1) AS n FROM t")"#, "refused refused 22012"),
    ]);
}

#[test]
fn a_connection_reset_has_an_unknown_outcome_only_during_commit() {
    const UPDATE: &str =
        r#"Transaction([Sql("UPDATE t SET n = 0 WHERE id = 1"), Sql("SELECT 1")])"#;
    for (step, expected) in [("Sql2", "failed unavailable"), ("Commit", "failed timeout")] {
        let crash = format!(
            r#"[(id: "crash", when: Before(event: Step("app.run.{step}")), do: Crash(node: Node("db1"), down: "50ms"))]"#
        );
        assert_eq!(events(UPDATE, &crash), expected, "{step}");
    }
}

/// The replaced text, its replacement, the text that the error points at, and words of the error.
const ERROR_CASES: &[(&str, &str, &str, &str)] = &[
    ("Reply", r#"Sql("SELECT n FROM tt")"#, "tt", "tt"),
    ("Reply", r#"Sql("SELECT nn FROM t")"#, "nn", "nn"),
    ("Reply", r#"Sql("SELECT n FROM t WHERE id = $key")"#, "$key", "key"),
    ("Reply", r#"Sql("SELECT md5('A') FROM t")"#, "md5", "md5"),
    ("Reply", r#"Sql("SELECT n FROM t WHERE id = = 1")"#, "=", "syntax error"),
    ("Reply", r#"Sql("SELECT n FROM t EXCEPT SELECT 1")"#, "EXCEPT", "EXCEPT"),
    ("Reply", r#"Sql("SELECT \"n\", nn FROM t")"#, "nn", "nn"),
    ("Reply", r#"If(when: "$count > 1", then: [Reply])"#, "$count", "count"),
    (
        "Reply",
        r#"If(when: "$k > 1", then: [Let({"a": "1"})], else: [Let({"b": "$a + 1"})])"#,
        "$a",
        "`a`",
    ),
    ("Reply", r#"OnStandby([Sql("DELETE FROM t")])"#, r#""DELETE FROM t""#, "cannot write"),
    ("Reply", r#"OnStandby([Read("notes")])"#, "Read", "ReadStandby"),
    ("Reply", "Transaction([OnStandby([])])", "OnStandby", "around the `Transaction`"),
    ("Reply", r#"Sql("SAVEPOINT a")"#, "Sql", "needs a transaction"),
    ("Reply", r#"Try(attempts: 2, retry_on: ["40p01"], do: [])"#, r#""40p01""#, "40P01"),
    ("n int NOT", "n mony NOT", "mony", "mony"),
    ("(3, 30)", "(3, -30)", "INSERT", "23514"),
];

#[test]
fn each_invalid_sql_action_reports_one_error_at_its_position() {
    for (old, new, position, words) in ERROR_CASES {
        let text = source("one_request").replace(old, new);
        let Err(error) = load(&Registry::built_in(), "mistake", &EditedText::new(&text)) else {
            panic!("the scenario must fail to load with {new}")
        };
        let [error] = error.mistakes.as_slice() else { panic!("{new}: {:#?}", error.mistakes) };
        let message = format!("{} {}", error.message, error.help.join(" "));
        assert!(message.contains(words), "{new}: {message}");
        assert_eq!(error.span.of(&text), *position, "{new}: {message}");
    }
}

#[test]
fn a_number_returns_from_a_text_column_as_a_text_from_version_3() {
    let actions = r#"Set({"m": 10}), Sql("UPDATE codes SET code = $m RETURNING code"),
        If(when: "code < '9'", then: [Emit("as_text")], else: [Emit("as_number")])"#;
    let table = "(3, 30); CREATE TABLE codes (code text); INSERT INTO codes VALUES (NULL);";
    let text = scenario_with_actions(actions).replace("(3, 30);", table);
    for (version, expected) in [("3", "as_text"), ("2", "as_number")] {
        let (_, outcome) = Outcome::of(&plan("codes", &text, &[("version", version)]), Seed(1));
        assert!(outcome.events.iter().any(|event| event.name == expected), "{expected}");
    }
}
