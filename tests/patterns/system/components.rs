//! The behaviour of single components, each shown by a rule that a small system meets or violates.
//!
//! A test compares settings that differ in one point, and counts the seeds that fail.

use crate::pattern::{plan, violates};
use crate::repository::read_file;
use splitbrain::{
    base::ids::Seed,
    checkers::Verdict,
    engine::observe::trace::{Recording, TraceKind},
};

/// Runs 20 seeds and returns how many violate `rule`. Panics if no seed exercises the rule.
fn count_rule_violations(system: &str, calls: &str, faults: &str, rule: &str) -> usize {
    let text = format!(
        r#"Scenario(title: "Component", protocol: System({system}), workload: Calls([{calls}]), faults: [{faults}],
            checks: [Rules({{"it": {rule}}})], run: (for: "20s", quiet_tail: "15s"))"#
    );
    let plan = plan("component", &text, &[]);
    let mut runner = plan.runner();
    let results: Vec<_> = (1..=20).map(|seed| runner.judge(Seed(seed)).1).collect();
    assert!(results.iter().any(|results| results[0].verdict != Verdict::NotExercised), "{text}");
    results.iter().filter(|results| violates("rules.it", results)).count()
}

const CALLS: &str =
    r#"(to: "app.run", rate: "100/s", until: "1s", fields: {"id": Unique, "key": Is(1)})"#;

/// Returns the RON for a service whose only handler runs `actions` against a table of counters.
fn counter_system(database: &str, actions: &str) -> String {
    format!(
        r#"databases: {{"db": (tables: {{"counters": (key: "key", initial: {{"n": 0}})}}, {database})}},
        services: {{"app": (instances: 2, database: "db", handlers: [(on: Request("run"), do: [{actions}])])}}"#
    )
}

const INCREMENT: &str = r#"Add(table: "counters", field: "n", by: 1)"#;
const EACH_VALUE_ONCE: &str = r#"AtMostOnce(event: "counters.updated", per: "n")"#;

#[test]
#[ignore = "slow"]
fn a_read_outside_the_writing_transaction_loses_updates() {
    let actions = r#"Read("counters"), Add(field: "n", by: 1), Update("counters", {"n": "$n"})"#;
    assert!(count_rule_violations(&counter_system("", actions), CALLS, "", EACH_VALUE_ONCE) > 10);
    assert_eq!(
        count_rule_violations(
            &counter_system("", &format!("Transaction([{actions}])")),
            CALLS,
            "",
            EACH_VALUE_ONCE
        ),
        0
    );
}

#[test]
#[ignore = "slow"]
fn a_failover_loses_commits_only_if_replication_is_asynchronous_or_has_degraded() {
    let cut = r#"(id: "cut", when: At("300ms"), do: Cut(groups: [Nodes(["db1"]), Nodes(["db2", "db3"])], for: "2s")),
        (id: "crash", when: At("700ms"), do: Crash(node: Node("db1"), down: "3s"))"#;
    let calls = CALLS.replace("1s", "3s");
    let lost = |settings: &str| {
        let system = counter_system(
            &format!(r#"standbys: 2, failover: After("200ms"), {settings}"#),
            INCREMENT,
        );
        count_rule_violations(&system, &calls, cut, EACH_VALUE_ONCE)
    };
    assert_eq!(lost("replication: SemiSynchronous"), 0);
    assert_eq!(lost("replication: Synchronous"), 0);
    assert_eq!(lost("replication: Asynchronous"), 20);
    assert_eq!(lost(r#"degrade_after: "100ms""#), 20);
    assert_eq!(lost("preset: PostgreSql"), 20);
    assert_eq!(lost("preset: PostgreSql, replication: SemiSynchronous"), 0);
}

#[test]
#[ignore = "slow"]
fn a_standby_read_can_miss_the_handlers_own_write() {
    let stale = |read: &str| {
        let actions = format!(
            r#"{INCREMENT}, Set({{"written": "$n"}}), {read}("counters"), Require(field: "n", is: AtLeast("$written"))"#
        );
        let system = counter_system("standbys: 1, replication: Asynchronous", &actions);
        count_rule_violations(&system, CALLS, "", r#"Never(event: "app.run.refused")"#)
    };
    assert!(stale("ReadStandby") > 10);
    assert_eq!(stale("Read"), 0);
}

#[test]
#[ignore = "slow"]
fn a_commit_with_a_late_response_is_retried_only_with_an_idempotency_key() {
    let late = r#"(id: "late", when: EachMessage(chance: "20%", label: "Response", from: "db1"), do: Delay(by: "1s"))"#;
    let unknown = r#"Never(event: "app.run.failed")"#;
    let keyed = counter_system("", INCREMENT).replace("do:", r#"once_per: "id", do:"#);
    assert_eq!(count_rule_violations(&counter_system("", INCREMENT), CALLS, late, unknown), 20);
    assert_eq!(count_rule_violations(&keyed, CALLS, late, unknown), 0);
    for system in [counter_system("", INCREMENT), keyed] {
        assert_eq!(
            count_rule_violations(
                &system,
                CALLS,
                late,
                r#"AtMostOnce(event: "counters.updated", per: "id")"#
            ),
            0
        );
    }
}

#[test]
#[ignore = "slow"]
fn an_expected_version_turns_a_concurrent_append_into_a_conflict() {
    let duplicates = |expected: bool| {
        let system = format!(
            r#"databases: {{"db": (streams: {{"log": (key: "key", topic: "t", initial: {{"n": 0}})}})}}, brokers: {{"b": (topics: {{"t": ()}})}},
            services: {{"app": (database: "db", outbox: Polling("10ms"), handlers: [(on: Request("run"), do: [
                Read("log"), Add(field: "n", by: 1), Append(stream: "log", event: "E", set: {{"n": "$n"}}, expected_version: {expected})])])}}"#
        );
        count_rule_violations(&system, CALLS, "", r#"AtMostOnce(event: "t.E", per: "n")"#)
    };
    assert_eq!(duplicates(true), 0);
    assert!(duplicates(false) > 10);
}

/// Returns the RON for an external payment API and a service whose only handler runs `actions`.
fn payment_system(api: &str, actions: &str) -> String {
    format!(
        r#"externals: {{"api": (operations: {{"pay": (), "refund": (undoes: "pay")}}, {api})}},
        services: {{"app": (calls: (timeout: "100ms"), handlers: [(on: Request("run"), do: [{actions}])])}}"#
    )
}

#[test]
#[ignore = "slow"]
fn an_idempotency_key_deduplicates_retries_until_it_expires() {
    let late =
        r#"(id: "late", when: EachMessage(chance: "20%", from: "api1"), do: Delay(by: "1s"))"#;
    let twice = |api| {
        let system = payment_system(api, r#"Call(to: "api.pay", idempotency_key: "id")"#);
        count_rule_violations(&system, CALLS, late, r#"AtMostOnce(event: "api.pay", per: "id")"#)
    };
    assert_eq!(
        [twice(r#"idempotency_keys: "1h""#), twice(r#"idempotency_keys: "50ms""#), twice("")],
        [0, 20, 20]
    );
}

#[test]
#[ignore = "slow"]
fn a_compensation_that_arrives_before_its_action_is_a_no_op_and_blocks_it() {
    let actions = r#"Call(to: "api.refund", idempotency_key: "id"), Call(to: "api.pay", idempotency_key: "id")"#;
    let system = payment_system("", actions);
    assert_eq!(
        count_rule_violations(&system, CALLS, "", r#"Never(event: ["api.pay", "api.refund"])"#),
        0
    );
    let blocked = r#"Never(event: (name: "api.pay.refused", where: {"reason": Is("undone")}))"#;
    assert_eq!(count_rule_violations(&system, CALLS, "", blocked), 20);
}

#[test]
#[ignore = "slow"]
fn calls_above_the_rate_limit_are_rejected() {
    let overloaded = r#"Never(event: "app.run.failed")"#;
    let rejected = |limit| {
        count_rule_violations(
            &payment_system(limit, r#"Call(to: "api.pay")"#),
            CALLS,
            "",
            overloaded,
        )
    };
    assert_eq!([rejected(r#"rate_limit: "10/s""#), rejected(r#"rate_limit: "200/s""#)], [20, 0]);
}

#[test]
#[ignore = "slow"]
fn a_failing_event_blocks_its_partition_unless_it_is_dead_lettered() {
    let blocked = |consumer: &str| {
        let system = format!(
            r#"brokers: {{"b": (topics: {{"t": (), "dead": ()}})}}, externals: {{"api": (operations: {{"slow": (latency: Fixed("1s"))}})}},
            services: {{"app": (handlers: [(on: Request("run"), do: [Publish("t", "E")])]),
                "worker": (calls: (timeout: "10ms", attempts_max: 1), consumer: (redelivery: "10ms", {consumer}), handlers: [
                    (on: Event("t", "E"), do: [Require(field: "id", is: Is(3)), Call(to: "api.slow")])])}}"#
        );
        let rule = r#"LeadsTo(after: "t.E", any_of: ["worker.E.refused", "worker.E.dead_lettered"], per: "id", within: "2s")"#;
        count_rule_violations(&system, CALLS, "", rule)
    };
    assert_eq!([blocked(""), blocked(r#"dead_letters: (after: 3, topic: "dead")"#)], [20, 0]);
}

#[test]
#[ignore = "slow"]
fn a_guarded_cache_fill_is_rejected_after_an_invalidation() {
    let stale = |guarded: bool| {
        let system = format!(
            r#"databases: {{"db": (tables: {{"counters": (key: "key", initial: {{"n": 0}})}})}}, caches: {{"c": (key: "key", guarded_fills: {guarded})}},
            services: {{"app": (handlers: [
                (on: Request("run"), do: [CacheGet(cache: "c", on_miss: [Read("counters"), Compute(Fixed("30ms")), CacheFill("c")])]),
                (on: Request("write"), do: [{INCREMENT}, CacheInvalidate("c")])])}}"#
        );
        let calls = format!(
            r#"{CALLS}, (to: "app.write", think: "20ms", until: "1s", fields: {{"key": Is(1)}})"#
        );
        count_rule_violations(
            &system,
            &calls,
            "",
            r#"Increasing(event: ["c.invalidated", "c.filled"], field: "version")"#,
        )
    };
    assert!(stale(false) > 10);
    assert_eq!(stale(true), 0);
}

#[test]
#[ignore = "slow"]
fn renewing_a_lease_prevents_overlapping_holders_after_the_ttl() {
    let overlaps = |renew: bool| {
        let system = format!(
            r#"leases: {{"l": (key: "key", ttl: "100ms", renew: {renew})}}, services: {{"app": (handlers: [
                (on: Request("run"), do: [Acquire("l"), Compute(Fixed("300ms")), Emit("finished"), Release("l")])])}}"#
        );
        count_rule_violations(
            &system,
            CALLS,
            "",
            r#"Increasing(event: ["l.acquired", "finished"], field: "token")"#,
        )
    };
    assert_eq!([overlaps(false), overlaps(true)], [20, 0]);
}

/// Runs 40 seeds and returns how many violate this property of the `EndToEnd` checker.
fn count_end_to_end_violations(system: &str, faults: &str, property: &str) -> usize {
    let text = format!(
        r#"Scenario(title: "Component", protocol: System({system}), workload: Calls([{CALLS}]), faults: [{faults}],
            budget: Unlimited, checks: [EndToEnd], run: (for: "20s", quiet_tail: "15s"))"#
    );
    let plan = plan("component", &text, &[]);
    let mut runner = plan.runner();
    (1..=40).filter(|&seed| violates(property, &runner.judge(Seed(seed)).1)).count()
}

#[test]
#[ignore = "slow"]
fn a_replica_with_a_wiped_disk_does_not_replace_an_intact_replica() {
    let wipe = r#"(id: "wipe", when: At("500ms"), do: Crash(node: Node("db1"), down: "10ms", disk: Wipe))"#;
    let lost = |settings| {
        count_end_to_end_violations(
            &counter_system(settings, INCREMENT),
            wipe,
            "end_to_end.writes_kept",
        )
    };
    assert_eq!(lost("standbys: 1, replication: Synchronous"), 0);
    assert_eq!(lost("standbys: 2, replication: Synchronous"), 0);
    assert_eq!(lost("standbys: 0"), 40);
}

/// Returns the RON for a producer and a consumer, `worker`, which runs `actions` for each event.
fn consumer_system(settings: &str, actions: &str) -> String {
    format!(
        r#"databases: {{"db": (tables: {{"rows": (key: "id")}})}}, brokers: {{"b": (topics: {{"t": (), "out": ()}})}},
        externals: {{"api": (operations: {{"slow": (latency: Fixed("1s"))}})}},
        views: {{"copy": (store: KeyValue, from: "out", key: "id")}},
        services: {{"app": (handlers: [(on: Request("run"), do: [Publish("t", "E")])]),
            "worker": ({settings} handlers: [(on: Event("t", "E"), do: [{actions}])])}}"#
    )
}

#[test]
#[ignore = "slow"]
fn redelivery_repairs_a_dual_write_that_upserts_but_not_one_that_inserts() {
    let crash = r#"(id: "crash", when: Before(event: Step("worker.E.Publish"), nth: 3), do: Crash(node: Actor, down: "100ms"))"#;
    let lost = |write| {
        let system =
            consumer_system("", &format!(r#"{write}("rows", {{}}), Publish("out", "Stored")"#));
        count_end_to_end_violations(&system, crash, "end_to_end.events_delivered")
    };
    assert_eq!([lost("Upsert"), lost("Insert")], [0, 40]);
}

#[test]
#[ignore = "slow"]
fn an_event_that_exhausts_its_attempts_is_lost_without_a_dead_letter_topic() {
    let lost = |topic| {
        let settings = format!(
            r#"calls: (timeout: "5ms", attempts_max: 1), consumer: (redelivery: "1ms", dead_letters: (after: 1, {topic})),"#
        );
        count_end_to_end_violations(
            &consumer_system(&settings, r#"Call(to: "api.slow")"#),
            "",
            "end_to_end.events_delivered",
        )
    };
    assert_eq!([lost(""), lost(r#"topic: "out""#)], [40, 0]);
}

#[test]
fn documented_component_defaults_match_the_actual_defaults() {
    let page = &read_file("book/src/system/components.md");
    let section = page.split_once("## Defaults").expect("the page lists defaults").1;
    let documented = section
        .split("```")
        .nth(1)
        .expect("the defaults are in a code block")
        .trim_start_matches("ron");
    let omitted = r#"System(databases: {"db": ()}, brokers: {"kafka": (topics: {"topic": ()})}, connectors: {"cdc": ()}, services: {"app": ()})"#;
    let [documented, omitted] = [documented, omitted].map(|system| {
        let text = format!(r#"Scenario(title: "Defaults", protocol: {system}, workload: Calls([]), checks: [], run: (for: "1s"))"#);
        plan("defaults", &text, &[]).configured.settings()
    });
    assert_eq!(documented, omitted);
}

#[test]
fn a_consumer_group_with_reset_latest_skips_events_until_its_first_commit() {
    let skipped = |consumer: &str, crash_at: &str| {
        let system = format!(
            r#"brokers: {{"b": (topics: {{"t": ()}})}}, services: {{"app": (handlers: [(on: Request("run"), do: [Publish("t", "E")])]),
                "worker": (consumer: (commit_interval: "1s", {consumer}), handlers: [(on: Event("t", "E"), do: [Emit("handled")])])}}"#
        );
        let calls = r#"(to: "app.run", think: "100ms", from: "2s", operations_max: 2, fields: {"id": Unique})"#;
        let crash = format!(
            r#"(id: "crash", when: At("{crash_at}"), do: Crash(node: Node("worker1"), down: "2s"))"#
        );
        count_rule_violations(
            &system,
            calls,
            &crash,
            r#"LeadsTo(after: "t.E", any_of: "handled", per: "id")"#,
        )
    };
    assert_eq!(skipped("reset: Latest", "900ms"), 20);
    assert_eq!(skipped("reset: Latest", "1500ms"), 0);
    assert_eq!(skipped("reset: Earliest", "900ms"), 0);
}

#[test]
fn a_saga_retries_a_rejected_step_after_its_backoff() {
    let repeats = |retry: &str| {
        let text = format!(
            r#"Scenario(title: "Backoff", protocol: System(databases: {{"db": ()}}, externals: {{"api": (operations: {{"a": (), "b": (refuses: "100%")}})}},
                services: {{"app": (database: "db", handlers: [(on: Request("run"), do: [Saga(steps: [(call: "api.a", pivot: true), (call: "api.b", calls: ({retry}))])])])}}),
                workload: Calls([(to: "app.run", operations_max: 1, think: "1ms")]),
                checks: [Rules({{"it": Sometimes(event: "api.b.refused")}})], run: (for: "10s"))"#
        );
        let run = plan("backoff", &text, &[]).runner().run(Seed(1), Recording::Full);
        run.entries
            .iter()
            .filter(|entry| entry.kind == TraceKind::Timer)
            .filter(|entry| {
                run.catalog.timers.names()[usize::from(entry.label)] == "RepeatSagaCall"
            })
            .count()
    };
    assert_eq!(repeats(r#"retry: Fixed("30s")"#), 0);
    assert_eq!(repeats(r#"retry: Fixed("3s")"#), 3);
    assert_eq!(repeats(r#"retry: Exponential(base: "500ms", cap: "1min", jitter: None)"#), 4);
    assert!(repeats("") > 40);
}

#[test]
fn a_failure_reason_propagates_only_to_handlers_that_read_it() {
    let has_reason = |event: &str, action: &str| {
        let system = format!(
            r#"brokers: {{"b": (topics: {{"t": ()}})}}, services: {{"app": (handlers: [
                (on: Request("run"), do: [Call(to: "app.check"), Emit("called")]),
                (on: Request("check"), do: [Require(field: "key", is: Is(0))], on_failure: [Publish("t", "Failed"), Reply]),
                (on: Event("t", "Failed"), do: [{action} Emit("consumed")])])}}"#
        );
        let text = format!(
            r#"Scenario(title: "Reason", protocol: System({system}), workload: Calls([{CALLS}]), run: (for: "2s"),
                checks: [Rules({{"it": Never(event: (name: "{event}", where: {{"reason": Is("requirement")}}))}})])"#
        );
        violates("rules.it", &plan("reason", &text, &[]).runner().judge(Seed(1)).1)
    };
    assert!(has_reason("t.Failed", ""));
    assert!(!has_reason("called", "") && !has_reason("consumed", ""));
    assert!(has_reason("consumed", r#"Require(field: "reason", is: Is("requirement")),"#));
}
