//! Pools, the limit on connections, and sessions with standbys.
//!
//! ```text
//!   a handler's actions, settings and faults ──▶ the names of its events
//! ```

use super::{load, violations};
use crate::{
    amount::amount,
    pattern::{check_seeds, plan},
    system::audited::outcome::Outcome,
};
use splitbrain::base::ids::Seed;

const SLOW_INSERT: &str =
    r#"Transaction([Compute(Fixed("100ms")), Sql("INSERT INTO t VALUES ($k)")])"#;

/// Runs `requests` requests at 300 ms, and lists the handler's outcomes and emitted events.
fn events(
    (database, service): (&str, &str),
    actions: &str,
    requests: u32,
    overrides: &[(&str, &str)],
) -> Vec<String> {
    let text = format!(
        r#"Scenario(title: "Connections", protocol: System(
            databases: {{"db": ({database} preset: PostgreSql, schema: "CREATE TABLE t (id bigint PRIMARY KEY)")}},
            services: {{"app": ({service} workers: 200, database: "db", handlers: [(on: Request("go"), do: [{actions}])])}}),
        workload: Calls([(to: "app.go", from: "300ms", clients: {requests}, think: "1ms", operations_max: 1, fields: {{"k": Unique}})]),
        budget: Unlimited, checks: [EndToEnd], run: (for: "5s"))"#
    );
    let (_, outcome) = Outcome::of(&plan("connections", &text, overrides), Seed(1));
    let lines = outcome.events.iter().filter_map(|event| {
        let name = event.name.trim_start_matches("app.go.");
        let values =
            ["n", "reason", "sqlstate"].iter().filter_map(|field| event.fields.get(*field));
        let line = values.fold(name.to_owned(), |line, value| format!("{line} {value}"));
        (name != "started" && !name.contains('.')).then(|| line.replace('"', ""))
    });
    lines.collect()
}

fn count(events: &[String], name: &str) -> usize {
    events.iter().filter(|event| *event == name).count()
}

#[test]
fn a_pool_serves_its_waiters_until_their_timeout() {
    let events = events(("", r#"pool: (size: 2, timeout: "250ms"),"#), SLOW_INSERT, 8, &[]);
    assert_eq!(
        (count(&events, "succeeded"), count(&events, "failed overloaded")),
        (6, 2),
        "{events:?}"
    );
}

#[test]
fn a_lost_session_and_a_crash_free_their_connections() {
    let pool = ("", r#"pool: (size: 1, timeout: "2s"),"#);
    let crash = |node| {
        format!(
            r#"[(id: "crash", when: At("350ms"), do: Crash(node: Node("{node}"), down: "20ms"))]"#
        )
    };
    let after_reset = events(pool, SLOW_INSERT, 3, &[("faults", &crash("db1"))]);
    assert_eq!(after_reset, ["failed unavailable", "succeeded", "succeeded"]);
    let retries = ("clients", r#"(timeout: "1s", attempts_max: 2, retry: Fixed("10ms"))"#);
    assert_eq!(
        events(pool, SLOW_INSERT, 3, &[("faults", &crash("app1")), retries]),
        ["succeeded"; 3]
    );
}

#[test]
fn the_postgresql_preset_refuses_the_connection_after_the_hundredth() {
    let slow = r#"Transaction([Sql("SELECT 1"), Compute(Fixed("100ms"))])"#;
    let refused = |service, overrides: &[_]| {
        count(&events(("", service), slow, 103, overrides), "failed unavailable 53300")
    };
    assert_eq!(refused("", &[]), 3);
    assert_eq!(refused("pool: (size: 50),", &[]), 0);
    assert_eq!(refused("", &[("version", "2")]), 0);
}

#[test]
fn a_transaction_that_got_no_connection_does_not_continue_on_another() {
    let actions = r#"Transaction([Try(do: [Sql("SELECT 1")], on_failure: [Compute(Fixed("200ms"))]),
        Sql("INSERT INTO t VALUES ($k)"), Compute(Fixed("100ms"))])"#;
    let events = events(("max_connections: 1,", ""), actions, 2, &[]);
    assert_eq!(events, ["succeeded", "failed unavailable 53300"]);
}

const COUNT: &str = r#"Sql("SELECT count(*) AS n FROM t"), Emit("saw")"#;
const INSERT: &str = r#"Sql("INSERT INTO t VALUES ($k)")"#;
const LAG: &str = r#"[(id: "lag", when: At("200ms"), do: Cut(groups: [Nodes(["db1"]), Nodes(["db2"])], for: "500ms"))]"#;

#[test]
fn a_standby_lags_and_keeps_the_snapshot_of_a_repeatable_read() {
    let reads =
        format!(r#"{INSERT}, OnStandby([Transaction([{COUNT}, Compute(Fixed("2s")), {COUNT}])])"#);
    for (isolation, second) in [("ReadCommitted", "saw 1"), ("RepeatableRead", "saw 0")] {
        let database = format!("standbys: 1, isolation: {isolation},");
        assert_eq!(events((&database, ""), &reads, 1, &[("faults", LAG)])[..2], ["saw 0", second]);
    }
}

#[test]
fn a_crash_of_a_standby_ends_its_transactions_and_new_ones_read_the_primary() {
    let crash = r#"[(id: "crash", when: At("350ms"), do: Crash(node: Node("db2"), down: "3s"))]"#;
    let reads = format!(
        r#"{INSERT}, OnStandby([Try(attempts: 2, do: [Transaction([Sql("SELECT 1"), Emit("began"), Compute(Fixed("100ms")), {COUNT}])])])"#
    );
    let events =
        events((r#"standbys: 1, keepalive: "500ms","#, ""), &reads, 1, &[("faults", crash)]);
    assert_eq!(events, ["began", "began", "saw 1", "succeeded 1"]);
}

#[test]
fn a_postgresql_standby_shows_a_commit_that_waits_for_another_standby() {
    let away = r#"[(id: "away", when: At("200ms"), do: Crash(node: Node("db3"), down: "2s"))]"#;
    let actions = format!(
        r#"If(when: "$k = 1", then: [{INSERT}], else: [Compute(Fixed("100ms")), OnStandby([{COUNT}]), {COUNT}])"#
    );
    let settings = ("standbys: 2, replication: Synchronous,", "");
    assert_eq!(events(settings, &actions, 2, &[("faults", away)])[..2], ["saw 1", "saw 0"]);
    assert_eq!(
        events(settings, &actions, 2, &[("faults", away), ("version", "2")])[..2],
        ["saw 0", "saw 0"]
    );
}

#[test]
fn a_job_is_claimed_once_across_a_failover_unless_replication_is_asynchronous() {
    let seeds = amount(2, 200);
    check_seeds(&load("claim_across_failover", &[]), seeds).assert_exercised(3, seeds - 1);
    let asynchronous =
        load("claim_across_failover", &[("protocol.databases.db.replication", "Asynchronous")]);
    assert_eq!(violations(&asynchronous, "rules.claimed_once", 2), 2);
}
