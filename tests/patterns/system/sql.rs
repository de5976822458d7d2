//! Handlers that run SQL, and the isolation levels of a database.
//!
//! ```text
//!   sql/verdicts/*.ron ──▶ the verdict of a real PostgreSQL
//!   sql/keyed_*.ron    ──▶ the anomalies of read committed, without SQL
//!   sql/ledger.ron     ──faults──▶ holds
//!   actions, savepoints ─▶ the events of each action, and its errors at load time
//!   choices, connections ▶ what only some seeds, a pool or a standby show
//! ```

mod actions;
mod choices;
mod connections;
mod savepoints;

use crate::{
    amount::amount,
    pattern::{assert_reach, check_seeds, plan, scenario, text, violates},
};
use splitbrain::{base::ids::Seed, scenario::plan::Plan};
use std::fs;

fn many_seeds() -> u64 {
    amount(2, 100)
}

const FOLDER: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/patterns/system/sql");

fn source(name: &str) -> String {
    fs::read_to_string(format!("{FOLDER}/{name}.ron")).expect("the scenario exists")
}

fn load(name: &str, overrides: &[(&str, &str)]) -> Plan {
    plan(name.rsplit('/').next().unwrap_or(name), &source(name), overrides)
}

/// Returns the number of seeds that violate a property.
fn violations(plan: &Plan, property: &str, seeds: u64) -> u64 {
    let mut runner = plan.runner();
    (1..=seeds).map(|seed| u64::from(violates(property, &runner.judge(Seed(seed)).1))).sum()
}

/// Asserts that a scenario named `*_holds` passes in every seed, and that any other violates its
/// invariant in at least 90 % of the seeds. Every run must commit at least 30 writes.
fn assert_verdict(name: &str) {
    let seeds = many_seeds();
    let table = match name.split('_').next() {
        Some("check") => "bookings",
        Some("claim") => "runs",
        Some("voucher") => "redemptions",
        _ => "edits",
    };
    // A transaction inserts at most one row there, so the rows count the commits that wrote.
    let commits = format!("SELECT count(*) FROM {table} HAVING count(*) < 30");
    let rules = format!(r#"Rules({{"commits": Finally(no_rows: "{commits}"), "#);
    let plan = plan(name, &source(&format!("verdicts/{name}")).replace("Rules({", &rules), &[]);
    if name.ends_with("_holds") {
        check_seeds(&plan, seeds).assert_exercised(2, seeds - 1);
        return;
    }
    let (mut runner, mut failures) = (plan.runner(), 0);
    for seed in 1..=seeds {
        let results = runner.judge(Seed(seed)).1;
        assert!(!violates("rules.commits", &results), "{name}@{seed}: {results:?}");
        failures += u64::from(violates("rules.invariant", &results));
    }
    assert!(10 * failures >= 9 * seeds, "{name} fails in {failures} of {seeds} seeds");
}

#[test]
#[ignore = "slow"]
fn check_then_insert_is_safe_only_at_serializable() {
    assert_verdict("check_then_insert_read_committed_fails");
    assert_verdict("check_then_insert_repeatable_read_fails");
    assert_verdict("check_then_insert_serializable_holds");
}

#[test]
#[ignore = "slow"]
fn a_job_is_claimed_exactly_once_only_with_a_row_lock() {
    assert_verdict("claim_job_read_committed_fails");
    assert_verdict("claim_job_skip_locked_read_committed_holds");
}

#[test]
#[ignore = "slow"]
fn a_version_check_prevents_a_lost_update() {
    assert_verdict("read_modify_write_read_committed_fails");
    assert_verdict("optimistic_lock_read_committed_holds");
}

#[test]
#[ignore = "slow"]
fn a_row_lock_or_repeatable_read_prevents_redeeming_a_voucher_twice() {
    assert_verdict("voucher_read_committed_fails");
    assert_verdict("voucher_for_update_read_committed_holds");
    assert_verdict("voucher_repeatable_read_holds");
}

const ISOLATION: &str = "protocol.databases.db.isolation";
const SHORT: (&str, &str) = ("workload[0][0].until", r#""60ms""#);
fn few_seeds() -> u64 {
    amount(1, 20)
}

#[test]
#[ignore = "slow"]
fn key_value_actions_lose_updates_only_at_read_committed() {
    let seeds = few_seeds();
    let lost = |overrides: &[(&str, &str)]| {
        violations(&load("keyed_lost_update", overrides), "rules.no_lost_update", seeds)
    };
    assert_eq!(lost(&[]), seeds);
    for level in ["Serial", "RepeatableRead", "Serializable"] {
        assert_eq!(lost(&[(ISOLATION, level), SHORT]), 0, "{level}");
    }
}

#[test]
fn the_lock_action_prevents_a_lost_update() {
    let locked = source("keyed_lost_update").replace("Read(", "Lock(");
    check_seeds(&plan("locked", &locked, &[SHORT]), few_seeds()).assert_exercised(1, 0);
}

#[test]
fn key_value_actions_can_deadlock_under_the_postgresql_preset() {
    let seeds = few_seeds();
    assert_eq!(violations(&load("keyed_deadlock", &[]), "rules.all_succeed", seeds), seeds);
    check_seeds(&load("keyed_deadlock", &[(ISOLATION, "Serial")]), seeds);
}

#[test]
fn a_postgresql_delete_event_carries_only_the_key_and_resets_the_row_version() {
    for property in ["rules.amount_refunded", "rules.versions_grow"] {
        assert_eq!(violations(&load("keyed_deleted_row", &[]), property, 1), 1, "{property}");
    }
    check_seeds(&load("keyed_deleted_row", &[(ISOLATION, "Serial")]), 1).assert_exercised(2, 0);
}

#[test]
fn the_postgresql_preset_with_serial_isolation_equals_its_explicit_settings() {
    const EXPLICIT_SETTINGS: &str = "replication: Asynchronous, failover: Never, slots: Local";
    let hash = |text: &str| plan("hash", text, &[]).runner().judge(Seed(1)).0;
    for text in [source("keyed_deleted_row"), text("system/stale_cache")] {
        let serial = hash(&text.replace("PostgreSql,", "PostgreSql, isolation: Serial,"));
        assert_eq!(serial, hash(&text.replace("preset: PostgreSql", EXPLICIT_SETTINGS)));
        assert_ne!(serial, hash(&text));
    }
}

/// Runs the `ledger` scenario with these faults. Asserts that every property is exercised and
/// holds, and that each fault takes effect in some seed.
fn assert_ledger_holds(faults: &str) {
    let coverage = check_seeds(&load("ledger", &[("faults", faults)]), many_seeds());
    coverage.assert_exercised(10, many_seeds() / 2);
    assert_reach(
        coverage.effective.values().all(|seeds| *seeds > 0),
        format_args!("{:?}", coverage.effective),
    );
}

#[test]
fn sql_handlers_work_with_deduplication_an_outbox_a_saga_and_a_cdc_connector() {
    assert_ledger_holds("[]");
}

#[test]
fn a_repeated_request_is_booked_twice_without_deduplication() {
    let overrides = [("protocol.services.bank.handlers[0].once_per", "None")];
    assert!(violations(&load("ledger", &overrides), "rules.booked_once", 3) > 0);
}

#[test]
fn a_client_crash_rolls_back_its_transaction_and_frees_its_locks() {
    assert_ledger_holds(
        r#"[(id: "reboot", when: Before(event: Step("bank.transfer.Sql2"), nth: 2), do: Crash(node: Actor, down: "100ms")),
            (id: "long", when: Before(event: Step("bank.transfer.Commit"), nth: 4), do: Crash(node: Actor, down: "2s"))]"#,
    );
}

#[test]
fn a_dead_client_keeps_its_locks_until_the_keepalive_expires() {
    let seeds = few_seeds();
    let dies = ("faults.gc.do", r#"Crash(node: Actor, down: "forever")"#);
    for (keepalive, expected) in [(r#""500ms""#, 0), (r#""2s""#, seeds)] {
        let overrides = [dies, ("protocol.databases.db.keepalive", keepalive)];
        let plan = scenario("system/idle_transaction", &overrides);
        assert_eq!(violations(&plan, "rules.purchases_are_prompt", seeds), expected);
    }
}

#[test]
fn a_crash_of_the_primary_discards_its_open_transactions() {
    assert_ledger_holds(
        r#"[(id: "reboot", when: Before(event: Step("bank.transfer.Sql2"), nth: 3), do: Crash(node: Node("db1"), down: "50ms"))]"#,
    );
}

#[test]
fn a_failover_during_a_commit_keeps_every_acknowledged_transaction() {
    assert_ledger_holds(
        r#"[(id: "failover", when: Before(event: Send("Statement"), nth: 30), do: Crash(node: Node("db1"), down: "2s")),
            (id: "next", when: Before(event: Step("bank.transfer.Commit"), nth: 6), do: Crash(node: AnyOf("db"), down: "1s"))]"#,
    );
}

#[test]
fn an_asynchronous_failover_loses_whole_transactions() {
    let faults = r#"[(id: "lag", when: At("100ms"), do: Cut(groups: [Nodes(["db1"]), Nodes(["db2", "db3"])], for: "1s")),
        (id: "failover", when: At("400ms"), do: Crash(node: Node("db1"), down: "2s"))]"#;
    let overrides = [("faults", faults), ("protocol.databases.db.replication", "Asynchronous")];
    assert_loses_whole_transactions(&load("ledger", &overrides));
}

#[test]
fn a_restore_loses_whole_transactions() {
    let restore = [("protocol.databases.db.restore", r#"(backup: "100ms", at: "500ms")"#)];
    assert_loses_whole_transactions(&load("ledger", &restore));
}

fn assert_loses_whole_transactions(plan: &Plan) {
    let mut runner = plan.runner();
    for seed in 1..=few_seeds() {
        let results = runner.judge(Seed(seed)).1;
        assert!(violates("end_to_end.writes_kept", &results), "{seed}: {results:?}");
        assert!(violates("rules.acknowledged_is_booked", &results), "{seed}: {results:?}");
        assert!(!violates("rules.money_is_conserved", &results), "{seed}: {results:?}");
    }
}

#[test]
fn a_statement_runs_once_if_it_or_its_result_is_lost_or_duplicated() {
    assert_ledger_holds(
        r#"[(id: "lose", when: EachMessage(chance: "10%", label: "Statement"), do: Lose),
            (id: "lose_result", when: EachMessage(chance: "10%", label: "Rows"), do: Lose),
            (id: "repeat", when: EachMessage(chance: "30%", label: "Statement"), do: Duplicate(copies: 2)),
            (id: "late", when: EachMessage(chance: "5%", label: "Statement"), do: Delay(by: "100ms..1s"))]"#,
    );
}

#[test]
fn the_sql_ledger_passes_its_checks_under_message_loss_and_duplication() {
    let seeds = many_seeds();
    let network = [("network", r#"(loss: "3%", duplication: "10%")"#)];
    check_seeds(&load("ledger", &network), seeds).assert_exercised(10, seeds / 2);
}

#[test]
#[ignore = "slow"]
fn the_sql_checkout_system_passes_with_every_rule_exercised() {
    let seeds = amount(1, 10);
    check_seeds(&scenario("system/checkout_sql", &[]), seeds).assert_exercised(13, seeds / 2);
}

#[test]
#[ignore = "slow"]
fn row_locks_repair_the_booking_system_under_its_own_workload_and_faults() {
    let (repaired, booking) = (text("system/double_booking_repaired"), text("system/booking"));
    let (system, _) = repaired.split_once("    workload:").expect("the scenario has a workload");
    let (_, rest) = booking.split_once("    workload:").expect("the scenario has a workload");
    // Without the wait, PostgreSQL may serve a commit after a restart and then lose it in a failover.
    let waits = [("protocol.databases.db.recovery_waits", "true")];
    let plan = plan("booking", &format!("{system}    workload:{rest}"), &waits);
    check_seeds(&plan, amount(2, 20)).assert_exercised(13, 0);
}

#[test]
fn autocommit_statements_race_during_the_log_fsync_unless_they_lock_rows() {
    let seeds = many_seeds();
    assert_eq!(violations(&load("job_claim", &[]), "rules.claimed_once", seeds), seeds);
    let locking = source("job_claim").replace("LIMIT 1", "LIMIT 1 FOR UPDATE SKIP LOCKED");
    check_seeds(&plan("job_claim", &locking, &[]), seeds);
}

/// Returns whether a property is violated when `publisher.ron` runs these actions.
fn publisher_violates(actions: &str, property: &str) -> bool {
    let actions = actions.replace("UPDATE", r#"Sql("UPDATE t SET n = n + 1 WHERE id = $k")"#);
    let text = source("publisher").replace("[Reply]", &format!("[{actions}]"));
    violations(&plan("publisher", &text, &[]), property, 1) == 1
}

#[test]
fn an_event_published_in_a_transaction_that_rolls_back_is_an_orphan() {
    let property = "end_to_end.no_orphans";
    assert!(publisher_violates(
        r#"Transaction([UPDATE, Publish("orders", "E"), Refuse("no")])"#,
        property
    ));
    assert!(!publisher_violates(r#"Transaction([UPDATE, Publish("orders", "E")])"#, property));
}

#[test]
fn an_event_does_not_count_as_lost_if_a_caught_rejection_skips_its_publish() {
    let actions =
        r#"Try(do: [UPDATE, If(when: "$k = 1", then: [Refuse("no")]), Publish("orders", "E")])"#;
    assert!(!publisher_violates(actions, "end_to_end.events_delivered"));
}

#[test]
fn an_outbox_event_is_marked_as_a_deletion_only_if_all_its_writes_are_deletes() {
    let deletion = r#"Sql("DELETE FROM t WHERE id = 2"), Outbox("orders", "E")"#;
    assert!(publisher_violates(&format!("Transaction([{deletion}])"), "rules.not_deleted"));
    assert!(!publisher_violates(
        &format!("Transaction([UPDATE, {deletion}])"),
        "rules.not_deleted"
    ));
}

#[test]
fn set_transaction_isolation_must_come_first_and_works_with_deduplication_enabled() {
    let level = r#"Sql("SET TRANSACTION ISOLATION LEVEL SERIALIZABLE")"#;
    let run = |first: &str, second: &str| {
        let actions = format!(r#"Transaction([{first}, {second}, Outbox("orders", "E")])"#);
        publisher_violates(&actions, "rules.not_refused")
    };
    assert!(!run(level, "UPDATE"));
    assert!(run("UPDATE", level));
}
