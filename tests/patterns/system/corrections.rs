//! The behaviour that presets have from version 3 on, against that of version 2.
//!
//! ```text
//!   one scenario ──version 2──▶ the released verdict      ──version 3──▶ the product's verdict
//! ```
//!
//! `conformance.rs` compares the counts of jobs with real products. These tests add their times, and
//! the products that cannot run locally.

use super::audited::outcome::{Event, Outcome};
use crate::pattern::plan;
use splitbrain::base::{ids::Seed, time::Time};
use std::collections::BTreeSet;

struct Events(Vec<Event>);

impl Events {
    fn named(&self, name: &str) -> Vec<&Event> {
        self.0.iter().filter(|event| event.name == name).collect()
    }

    /// Returns the time of each event with this name, rounded down to seconds.
    fn event_seconds(&self, name: &str) -> Vec<u64> {
        let second = Time::from_secs(1).as_nanos();
        self.named(name).iter().map(|event| event.at.as_nanos() / second).collect()
    }
}

/// Runs a seed under simulation model versions 2 and 3, and returns the events of each run.
fn run_both_versions(text: &str, seed: u64) -> [Events; 2] {
    ["2", "3"].map(|version| {
        let text = text.replacen("Scenario(", &format!("Scenario(version: {version}, "), 1);
        Events(Outcome::of(&plan("corrections", &text, &[]), Seed(seed)).1.events)
    })
}

/// Returns the text of a scenario whose client calls `app.send` `calls` times, starting at 1.5 s.
fn scenario(system: &str, calls: u32, faults: &str, duration: &str) -> String {
    format!(
        r#"Scenario(title: "Corrections", protocol: System({system}),
        workload: Calls([(to: "app.send", from: "1500ms", think: "10ms", operations_max: {calls}, fields: {{"n": Sequence}})]),
        faults: [{faults}], checks: [EndToEnd], run: (for: "{duration}"))"#
    )
}

fn job_queue_system(queue: &str, delay: &str, worker: &str, job_duration: &str) -> String {
    format!(
        r#"queues: {{"jobs": ({queue})}}, services: {{
            "app": (handlers: [(on: Request("send"), do: [Enqueue(queue: "jobs", job: "Run", after: "{delay}")])]),
            "worker": (workers: 1, handlers: [(on: Job("jobs", "Run"), do: [Compute(Fixed("{job_duration}"))])], {worker})}}"#
    )
}

fn fault_rule(at: &str, action: &str) -> String {
    format!(r#"(id: "at_{at}", when: At("{at}"), do: {action}),"#)
}

const STARTED: &str = "worker.Run.started";
const ACKS_LATE: &str = r#"preset: Celery, acknowledge: After, visibility_timeout: "5s""#;
const RESTART: &str = r#"Crash(node: Node("worker1"), down: "1s")"#;

#[test]
fn celery_restores_an_overdue_task_at_a_scan_100_seconds_after_a_worker_starts() {
    let text = scenario(
        &job_queue_system(ACKS_LATE, "0s", "", "3s"),
        1,
        &fault_rule("2500ms", RESTART),
        "110s",
    );
    assert_eq!(
        run_both_versions(&text, 1).map(|events| events.event_seconds(STARTED)),
        [[1, 6], [1, 103]]
    );
}

#[test]
fn a_slow_celery_task_repeats_only_if_a_scan_finds_it_overdue() {
    let starts = |work| {
        let text = scenario(
            &job_queue_system(ACKS_LATE, "0s", "", work),
            1,
            &fault_rule("0s", RESTART),
            "115s",
        );
        run_both_versions(&text, 1).map(|events| events.named(STARTED).len() > 1)
    };
    assert_eq!([starts("8s"), starts("105s")], [[true, false], [true, true]]);
}

#[test]
fn a_celery_worker_records_a_task_that_reached_it_in_a_pause_once_it_resumes() {
    let faults = fault_rule("1490ms", r#"Pause(node: Node("worker1"), for: "2s")"#)
        + &fault_rule("4500ms", r#"Crash(node: Node("worker1"), down: "8s")"#);
    let [_, events] = run_both_versions(
        &scenario(&job_queue_system(ACKS_LATE, "0s", "", "3s"), 1, &faults, "20s"),
        1,
    );
    assert_eq!(events.event_seconds(STARTED), [3, 12]);
}

#[test]
fn a_celery_worker_that_is_killed_in_a_pause_loses_a_task_sent_up_to_a_second_later() {
    let faults = fault_rule("600ms", r#"Pause(node: Node("worker1"), for: "5s")"#)
        + &fault_rule("3s", RESTART);
    let text = scenario(&job_queue_system(ACKS_LATE, "0s", "", "1s"), 1, &faults, "110s");
    assert_eq!(run_both_versions(&text, 1).map(|events| events.named(STARTED).len()), [1, 0]);
}

#[test]
fn sidekiq_requeues_a_job_25_seconds_after_the_signal_unless_the_timeout_is_written() {
    let starts = |deploy| {
        let system = job_queue_system(
            "preset: Sidekiq",
            "0s",
            &format!(r#"deploy: (at: "2s", {deploy})"#),
            "28s",
        );
        run_both_versions(&scenario(&system, 1, "", "35s"), 1)
            .map(|events| events.event_seconds(STARTED))
    };
    assert_eq!(starts(""), [vec![1], vec![1, 27]]);
    assert_eq!(starts(r#"drain_timeout: "30s""#), [[1], [1]]);
}

#[test]
fn sidekiq_starts_a_scheduled_job_some_seconds_late() {
    let text = scenario(&job_queue_system("preset: Sidekiq", "2s", "", "1ms"), 1, "", "12s");
    let mut late = BTreeSet::new();
    for seed in 1..=4 {
        let [released, corrected] = run_both_versions(&text, seed);
        assert_eq!(released.event_seconds(STARTED), [3]);
        late.insert(corrected.event_seconds(STARTED)[0]);
    }
    assert!(late.len() > 1 && late.iter().all(|second| (3..=11).contains(second)), "{late:?}");
}

#[test]
fn rabbitmq_redelivers_after_three_minutes_of_a_pause_and_at_once_after_a_kill() {
    let expiry = |action, length| {
        let system = job_queue_system("preset: RabbitMq", "0s", "", "3s");
        let text = scenario(&system, 1, &fault_rule("2500ms", action), length);
        run_both_versions(&text, 1).map(|events| events.event_seconds("jobs.expired"))
    };
    assert_eq!(expiry(r#"Pause(node: Node("worker1"), for: "185s")"#, "190s"), [vec![], vec![182]]);
    let kill = r#"Crash(node: Node("worker1"), down: "9s", disk: KeepCache)"#;
    assert_eq!(expiry(kill, "15s"), [[11], [2]]);
}

#[test]
fn delays_and_timeouts_that_sqs_rejects_get_a_warning_at_their_position() {
    let warned = |queue, delay| {
        let text = scenario(&job_queue_system(queue, delay, "", "1ms"), 1, "", "5s");
        let warnings = plan("sqs", &text, &[]).warnings;
        let own = warnings.iter().filter(|warning| warning.message.starts_with("SQS rejects"));
        own.map(|warning| warning.span.of(&text).chars().take(7).collect()).collect::<Vec<String>>()
    };
    assert!(
        warned(r#"preset: Sqs, visibility_timeout: "12h", delay: "15min""#, "15min").is_empty()
    );
    assert!(warned(r#"visibility_timeout: "13h""#, "1h").is_empty());
    let beyond = r#"preset: Sqs, visibility_timeout: "13h", delay: "16min""#;
    assert_eq!(warned(beyond, "16min"), [r#""16min""#, r#""13h""#, "Enqueue"]);
    assert_eq!(warned("preset: SqsFifo", "1s"), ["Enqueue"]);
}

fn kafka_scenario(worker_settings: &str, faults: &str, duration: &str) -> String {
    format!(
        r#"Scenario(title: "Kafka", protocol: System(
            brokers: {{"kafka": (preset: Kafka, topics: {{"t": (partitions: 2, key: "n")}})}},
            services: {{"app": (handlers: [(on: Request("send"), do: [Publish("t", "E")])]),
                "worker": (handlers: [(on: Event("t", "E"), do: [Emit("done")])], {worker_settings})}}),
        workload: Calls([(to: "app.send", from: "1s", think: "500ms", until: "12s", fields: {{"n": Sequence}})]),
        faults: [{faults}], checks: [EndToEnd], run: (for: "{duration}"))"#
    )
}

#[test]
fn a_clean_rebalance_of_kafka_consumers_repeats_no_event() {
    let worker = r#"instances: 2, consumer: (preset: Kafka), deploy: (at: "6s", every: "4s", downtime: "2s")"#;
    let [released, corrected] = run_both_versions(&kafka_scenario(worker, "", "20s"), 1)
        .map(|events| events.named("done").len().cmp(&events.named("t.E").len()));
    assert!(released.is_gt() && corrected.is_eq(), "{released:?}, {corrected:?}");
}

#[test]
fn a_restarted_kafka_consumer_waits_for_its_old_session_unless_it_is_a_static_member() {
    let resumes = |settings| {
        let worker = format!("consumer: (preset: Kafka, {settings})");
        run_both_versions(&kafka_scenario(&worker, &fault_rule("8s", RESTART), "60s"), 1)
            .map(|events| events.event_seconds("done").into_iter().find(|second| *second > 8))
    };
    let [released, corrected] = resumes("");
    assert!(released == Some(9) && matches!(corrected, Some(50..=53)), "{corrected:?}");
    assert_eq!(resumes("static_membership: true"), [Some(9); 2]);
}

fn stripe_system(charge_settings: &str, actions: &str, on_webhook: &str) -> String {
    format!(
        r#"databases: {{"db": ()}},
        externals: {{"psp": (preset: Stripe, operations: {{"charge": ({charge_settings}), "refund": (undoes: "charge", per: "n")}})}},
        services: {{"app": (database: "db", handlers: [
            (on: Request("send"), do: [Reply, {actions}], on_failure: [Emit("gave_up")]),
            (on: Request("paid"), do: [{on_webhook}])])}}"#
    )
}

#[test]
fn stripe_rejects_the_retry_of_a_running_charge_and_charges_once_without_a_key() {
    let outcome = |charge, actions, faults: &str| {
        run_both_versions(&scenario(&stripe_system(charge, actions, ""), 1, faults, "10s"), 1)
            .map(|events| (events.named("psp.charge").len(), events.named("gave_up").len()))
    };
    let slow = r#"latency: Fixed("1500ms")"#;
    let keyed = r#"Call(to: "psp.charge", idempotency_key: "n")"#;
    assert_eq!(outcome(slow, keyed, ""), [(1, 0), (1, 1)]);
    let unkeyed = r#"Call(to: "psp.charge")"#;
    assert_eq!(outcome(slow, unkeyed, ""), [(2, 0), (1, 1)]);
    let crash = r#"(id: "crash", when: Before(event: Send("Response"), node: "psp1"), do: Crash(node: Actor, down: "10ms"))"#;
    assert_eq!(outcome("", unkeyed, crash), [(2, 0), (1, 0)]);
    assert_eq!(outcome("", &[unkeyed; 2].join(", "), ""), [(2, 0); 2]);
}

#[test]
fn stripe_refuses_a_second_refund_and_a_saga_accepts_that() {
    let refunds = r#"Call(to: "psp.charge"), Call(to: "psp.refund"), Call(to: "psp.refund")"#;
    let [released, corrected] =
        run_both_versions(&scenario(&stripe_system("", refunds, ""), 1, "", "5s"), 1);
    assert!(released.named("gave_up").is_empty());
    assert_eq!(
        corrected.named("psp.refund.refused")[0].fields["reason"],
        "charge_already_refunded"
    );
    let saga = r#"Saga(steps: [(call: "psp.charge", undo: "psp.refund"), (call: "app.paid")])"#;
    let system = stripe_system("", saga, r#"Call(to: "psp.refund"), Refuse("no")"#);
    let [_, events] = run_both_versions(&scenario(&system, 1, "", "5s"), 1);
    assert_eq!(events.named("psp.refund.refused").len(), 1);
    assert_eq!(events.named("app.send.saga.undone").len(), 1);
}

#[test]
fn stripe_retries_a_webhook_for_three_days() {
    let webhook = r#"webhook: (to: "app.paid", duplicates: "0%")"#;
    let system = stripe_system(webhook, r#"Call(to: "psp.charge")"#, r#"Fail("bug")"#);
    let [released, corrected] = run_both_versions(&scenario(&system, 1, "", "73h"), 1)
        .map(|events| events.event_seconds("psp.charge.webhook_dropped")[0] / 3600);
    assert!(released < 66 && corrected == 71, "{released}, {corrected}");
}

#[test]
fn some_duplicates_of_a_stripe_webhook_have_another_event_id() {
    let system = stripe_system(
        r#"webhook: (to: "app.paid", duplicates: "100%")"#,
        r#"Call(to: "psp.charge")"#,
        "",
    );
    let [released, corrected] =
        run_both_versions(&scenario(&system, 12, "", "8s"), 1).map(|events| {
            let mut ids = BTreeSet::new();
            ids.extend(
                events
                    .named("app.paid.started")
                    .iter()
                    .map(|event| event.fields["event_id"].as_u64()),
            );
            ids.len()
        });
    assert!(released == 12 && (13..24).contains(&corrected), "{released}, {corrected}");
}
