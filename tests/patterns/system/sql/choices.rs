//! Where PostgreSQL is free, some seeds choose otherwise, and a design that relies on luck fails.
//!
//! ```text
//!   a design ──▶ fails in some seeds ──random_choices: false │ version: 2 │ its repair──▶ holds
//! ```

use super::violations;
use crate::{amount::amount, pattern::plan};
use splitbrain::base::ids::Seed;

/// The number of seeds within which a design must fail.
const SEEDS_MAX: u64 = 60;
fn holding_seeds() -> u64 {
    amount(3, 200)
}

/// Returns a scenario with one client per handler, and a check that the first handler never fails.
fn scenario_text(isolation: &str, handlers: &[&str], calls: u32) -> String {
    let named = || ["a", "b", "c"].into_iter().zip(handlers);
    let handlers: Vec<String> = named()
        .map(|(name, actions)| format!(r#"(on: Request("{name}"), do: [{actions}])"#))
        .collect();
    let call = |(name, _)| {
        format!(
            r#"(to: "app.{name}", think: "1ms", operations_max: {calls}, fields: {{"k": Unique}})"#
        )
    };
    let (handlers, calls) = (handlers.join(", "), named().map(call).collect::<Vec<_>>().join(", "));
    format!(
        r#"Scenario(title: "Choices", protocol: System(
            databases: {{"db": (preset: PostgreSql, isolation: {isolation}, schema: "
                CREATE TABLE t (id bigint PRIMARY KEY, n int NOT NULL DEFAULT 0);
                INSERT INTO t VALUES (-1), (-2), (-3);")}},
            services: {{"app": (instances: 2, database: "db", handlers: [{handlers}])}}),
        workload: Calls([{calls}]), checks: [Rules({{"works": Never(event: "app.a.failed")}})], run: (for: "30s"))"#
    )
}

fn assert_holds(text: &str, overrides: &[(&str, &str)]) {
    assert_eq!(
        violations(&plan("choices", text, overrides), "rules.works", holding_seeds()),
        0,
        "{text}"
    );
}

/// Asserts that a scenario fails in some seed, and that the same seed passes when the database's
/// nondeterministic choices are disabled.
fn assert_fails_only_with_nondeterminism(text: &str) {
    let fails = |overrides: &[(&str, &str)], seeds: std::ops::RangeInclusive<u64>| {
        let plan = plan("choices", text, overrides);
        let mut runner = plan.runner();
        seeds
            .into_iter()
            .find(|seed| crate::pattern::violates("rules.works", &runner.judge(Seed(*seed)).1))
    };
    let seed = fails(&[], 1..=SEEDS_MAX).unwrap_or_else(|| panic!("no seed fails: {text}"));
    for plain in [("protocol.databases.db.random_choices", "false"), ("version", "2")] {
        assert_eq!(fails(&[plain], 1..=seed), None, "{plain:?}: {text}");
    }
}

#[test]
#[ignore = "slow"]
fn a_loop_over_unordered_rows_can_deadlock_with_itself() {
    let all = r#"Transaction([ForEach(rows: "SELECT id FROM t", do: [Sql("UPDATE t SET n = n + 1 WHERE id = $id")])])"#;
    let text = scenario_text("ReadCommitted", &[all, all], 3);
    assert_fails_only_with_nondeterminism(&text);
    assert_holds(&text.replace("SELECT id FROM t", "SELECT id FROM t ORDER BY id"), &[]);
}

#[test]
#[ignore = "slow"]
fn two_upserts_can_deadlock_between_their_rows() {
    let upsert = |rows| {
        format!(r#"Sql("INSERT INTO t VALUES {rows} ON CONFLICT (id) DO UPDATE SET n = t.n + 1")"#)
    };
    let (up, down) = (upsert("(1), (2)"), upsert("(2), (1)"));
    assert_fails_only_with_nondeterminism(&scenario_text("ReadCommitted", &[&up, &down], 8));
    assert_holds(&scenario_text("ReadCommitted", &[&up, &up], 8), &[]);
}

#[test]
fn serializable_transactions_on_different_keys_need_a_retry() {
    let insert =
        r#"Transaction([Sql("SELECT n FROM t WHERE id = $k"), Sql("INSERT INTO t VALUES ($k)")])"#;
    assert_fails_only_with_nondeterminism(&scenario_text("Serializable", &[insert, insert], 4));
    let retried =
        format!(r#"Try(attempts: 20, retry_on: ["40001"], rethrow: true, do: [{insert}])"#);
    assert_holds(&scenario_text("Serializable", &[&retried, &retried], 4), &[]);
}

#[test]
fn a_waiter_that_holds_no_lock_can_be_the_victim_of_a_deadlock() {
    let update = |id| format!(r#"Sql("UPDATE t SET n = n + 1 WHERE id = {id}")"#);
    let transfer = |from, to| {
        format!(r#"Transaction([{}, Compute(Fixed("10ms")), {}])"#, update(from), update(to))
    };
    let bystander = format!(r#"Compute(Fixed("5ms")), {}"#, update(-1));
    assert_fails_only_with_nondeterminism(&scenario_text(
        "ReadCommitted",
        &[&bystander, &transfer(-1, -2), &transfer(-2, -1)],
        2,
    ));
}

#[test]
fn a_run_that_meets_no_freedom_keeps_its_hash() {
    let text =
        scenario_text("ReadCommitted", &[r#"Sql("UPDATE t SET n = n + 1 WHERE id = -1")"#; 2], 3);
    let [current, released] =
        [&[][..], &[("version", "2")]].map(|overrides| plan("choices", &text, overrides));
    for seed in (1..=holding_seeds()).map(Seed) {
        assert_eq!(current.runner().judge(seed).0, released.runner().judge(seed).0);
    }
}
