//! The Kafka and PostgreSQL presets lose data where the real products do, and one setting prevents
//! each loss.
//!
//! ```text
//!   preset + a fault ──▶ violated          + the setting ──▶ holds
//! ```

use crate::pattern::{check_seeds, plan, text, violates};
use splitbrain::base::ids::Seed;

/// Asserts that the scenario violates `property`, and passes with the `repair` override applied.
fn assert_violated_until_repaired(text: &str, property: &str, repair: (&str, &str)) {
    let results = plan("product", text, &[]).runner().judge(Seed(1)).1;
    assert!(violates(property, &results), "{results:?}\n{text}");
    let coverage = check_seeds(&plan("product", text, &[repair]), 1);
    assert_eq!(coverage.exercised.get(property), Some(&1), "{text}");
}

fn assert_kafka_violated_until_repaired(consumer: &str, faults: &str, repair: (&str, &str)) {
    let text = format!(
        r#"Scenario(title: "Kafka", protocol: System(
            brokers: {{"kafka": (preset: Kafka, topics: {{"orders": ()}})}}, externals: {{"mail": (operations: {{"send": ()}})}},
            services: {{
                "shop": (handlers: [(on: Request("place"), do: [Publish("orders", "Placed")])]),
                "billing": (consumer: (preset: {consumer}, reset: Earliest),
                    handlers: [(on: Event("orders", "Placed"), do: [Compute(Fixed("7s")), Call(to: "mail.send")])]),
            }}),
        workload: Requests([(at: "1s", ask: Call(to: "shop.place", fields: {{"order": 1}}))]), faults: [{faults}],
        checks: [EndToEnd], run: (for: "90s", quiet_tail: "75s"))"#
    );
    assert_violated_until_repaired(&text, "end_to_end.events_delivered", repair);
}

fn crash(node: &str, at: &str, downtime: &str) -> String {
    format!(
        r#"(id: "{node}_{at}", when: At("{at}"), do: Crash(node: Node("{node}"), down: {downtime})),"#
    )
}

#[test]
fn librdkafka_auto_commit_loses_the_event_of_a_handler_that_crashes() {
    let repair = ("protocol.services.billing.consumer.preset", "Kafka");
    assert_kafka_violated_until_repaired("Librdkafka", &crash("billing1", "7s", r#""1s""#), repair);
}

#[test]
fn a_kafka_consumer_skips_a_failed_event_unless_redelivery_is_configured() {
    let repair = ("protocol.services.billing.consumer.redelivery", r#""1s""#);
    assert_kafka_violated_until_repaired("Kafka", &crash("mail1", "1s", r#""12s""#), repair);
}

#[test]
fn a_power_failure_of_a_single_kafka_broker_loses_unsynced_events() {
    let faults =
        crash("billing1", "500ms", r#""5s""#) + &crash("kafka1", "3s", r#""1s", keeps: 0"#);
    for setting in ["None", r#""1s""#] {
        assert_kafka_violated_until_repaired(
            "Kafka",
            &faults,
            ("protocol.brokers.kafka.sync_after", setting),
        );
    }
}

#[test]
fn replicated_kafka_loses_unsynced_events_only_if_every_in_sync_replica_loses_power() {
    let is_lost = |brokers: &[&str], version: u32| {
        let power_failure = |broker: &&str| crash(broker, "3s", r#""10ms", keeps: 0"#);
        let faults = crash("billing1", "500ms", r#""5s""#)
            + &brokers.iter().map(power_failure).collect::<String>();
        let text = format!(
            r#"Scenario(version: {version}, title: "Kafka", protocol: System(
                brokers: {{"kafka": (preset: Kafka, replicas: 3, min_in_sync: 2, topics: {{"orders": ()}})}},
                services: {{
                    "shop": (handlers: [(on: Request("place"), do: [Publish("orders", "Placed")])]),
                    "billing": (consumer: (reset: Earliest), handlers: [(on: Event("orders", "Placed"), do: [Emit("billed")])]),
                }}),
            workload: Requests([(at: "1s", ask: Call(to: "shop.place", fields: {{"order": 1}}))]), faults: [{faults}],
            checks: [EndToEnd], run: (for: "30s", quiet_tail: "20s"))"#
        );
        let plan = plan("product", &text, &[]);
        let mut runner = plan.runner();
        (1..=10).any(|seed| violates("end_to_end.events_delivered", &runner.judge(Seed(seed)).1))
    };
    assert!(!is_lost(&["kafka1"], 3) && !is_lost(&["kafka1", "kafka2"], 3));
    assert!(is_lost(&["kafka1", "kafka2", "kafka3"], 3));
    assert!(is_lost(&["kafka1"], 2), "version 2 can elect the replica that lost the event");
}

#[test]
fn a_connector_that_restarts_from_before_a_backup_notices_the_restore_by_its_lost_slot() {
    let faults = format!("[{}]", crash("cdc1", "2500ms", r#""1s""#));
    let text = text("system/restored_database_repaired");
    let is_stale = |text: &str| {
        let overrides =
            [("faults", &*faults), ("protocol.connectors.cdc.offset_flush", r#""1min""#)];
        violates(
            "end_to_end.views_match",
            &plan("restore", text, &overrides).runner().judge(Seed(1)).1,
        )
    };
    assert!(!is_stale(&text));
    assert!(is_stale(&text.replace("slots: Local", "slots: Replicated")));
    assert!(is_stale(&text.replace("Scenario(", "Scenario(version: 2,")));
}

/// Returns a scenario in which a primary is partitioned from its synchronous standby at 1 s,
/// receives an order, and fails permanently at 2.5 s.
fn failover_scenario(components: &str, faults: &str, property: &str) -> String {
    let lost = crash("db1", "2500ms", r#""forever""#);
    format!(
        r#"Scenario(title: "PostgreSQL", protocol: System({components}
            databases: {{"db": (preset: PostgreSql, standbys: 2, replication: SemiSynchronous, failover: After("2s"),
                tables: {{"orders": (key: "order")}})}},
            services: {{"app": (database: "db", handlers: [(on: Request("place"), once_per: "order", do: [Insert("orders", {{}})])])}}),
        workload: Requests([
            (at: "500ms", ask: Call(to: "app.place", fields: {{"order": 1}})),
            (at: "1100ms", ask: Call(to: "app.place", fields: {{"order": 2}})),
        ]),
        clients: (timeout: "200ms", retry: Fixed("100ms")),
        faults: [(id: "cut", when: At("1s"), do: Cut(groups: [Nodes(["db1"]), Nodes(["db2", "db3"])], for: "2s")), {faults} {lost}],
        checks: [EndToEnd(only: ["{property}"])], run: (for: "12s", quiet_tail: "6s"))"#
    )
}

#[test]
fn logical_decoding_publishes_a_commit_that_the_failover_loses() {
    let components = r#"connectors: {"cdc": (preset: Debezium, tables: {"orders": "changes"})},
        brokers: {"kafka": (topics: {"changes": ()})},"#;
    let repair = ("protocol.databases.db.decoding_waits", "true");
    assert_violated_until_repaired(
        &failover_scenario(components, "", "no_orphans"),
        "end_to_end.no_orphans",
        repair,
    );
}

#[test]
fn a_primary_can_lose_an_acknowledged_commit_unless_its_recovery_waits_for_a_standby() {
    let text = failover_scenario("", &crash("db1", "1200ms", r#""100ms""#), "writes_kept");
    assert_violated_until_repaired(
        &text,
        "end_to_end.writes_kept",
        ("protocol.databases.db.recovery_waits", "true"),
    );
}

#[test]
fn a_restarted_standby_serves_reads_without_its_primary() {
    let faults = crash("db1", "2s", r#""20s""#) + &crash("db2", "3s", r#""100ms""#);
    let text = format!(
        r#"Scenario(title: "Standby", protocol: System(
            databases: {{"db": (preset: PostgreSql, standby_waits: true, standbys: 1, tables: {{"orders": (key: "order")}})}},
            services: {{"app": (database: "db", handlers: [
                (on: Request("place"), do: [Insert("orders", {{}})]), (on: Request("show"), do: [ReadStandby("orders")])])}}),
        workload: Requests([
            (at: "500ms", ask: Call(to: "app.place", fields: {{"order": 1}})),
            (at: "5s", ask: Call(to: "app.show", fields: {{"order": 1}})),
        ]),
        faults: [{faults}],
        checks: [Rules({{"shown": LeadsTo(after: "app.show.started", any_of: "app.show.succeeded", per: "order", within: "5s")}})],
        run: (for: "30s"))"#
    );
    assert_violated_until_repaired(
        &text,
        "rules.shown",
        ("protocol.databases.db.standby_waits", "false"),
    );
    check_seeds(&plan("preset", &text.replace("standby_waits: true,", ""), &[]), 1)
        .assert_exercised(1, 0);
}
