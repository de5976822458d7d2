//! Choreographed sagas: the swarm, exhaustive exploration, and costs.
//!
//! ```text
//!   swarm.ron × seeds ──▶ properties hold and are exercised, each fault class effective
//!   small_saga.ron ──explore──▶ exhausted, golden counts
//!   chains of n steps ──▶ messages and successes equal their closed forms
//! ```
//!
//! The golden state counts were recorded from a run, and change with the protocol and the broker.
//! Update a count only if you can explain the change.

use crate::{
    amount::amount,
    pattern::{Pattern, check_seeds, is_violated, plan, swarm_seeds, violates},
};
use splitbrain::{
    base::{ids::Seed, text::source::EditedText},
    engine::observe::trace::Recording,
    scenario::{load::load, registry::Registry, run::Run},
    search::explore::{
        breadth_first::{SearchOptions, breadth_first},
        world::{Budgets, Network, WorldModel, WorldOptions},
    },
};
use std::ops::ControlFlow;

const SAGAS: Pattern = Pattern { folder: "saga_choreography" };

#[test]
#[ignore = "slow"]
fn every_saga_property_holds_and_is_exercised_under_random_faults() {
    let seeds = swarm_seeds();
    let coverage = check_seeds(&SAGAS.scenario("swarm", &[]), seeds);
    coverage.assert_exercised(8, seeds * 9 / 10).assert_effective(7, seeds / 20);
    coverage.assert_crashes_inside(seeds / 2, seeds / 10);
}

/// The events in flight at the crash are suspected of causing it, and expire before the restart.
const EXPIRED_SUSPECTS: &str = r#"Scenario(
    title: "Events expire while their consumer is down",
    protocol: SagaChoreography(
        steps: [
            (name: "order"),
            (name: "inventory", action: Reserve, after: ["order"]),
            (name: "shipping", after: ["inventory"], kind: Pivot),
        ],
        saga_timeout: "2s",
        broker: (retention: Age("300ms"), unread: Drop, checkpoints: Every(20)),
    ),
    workload: Orders(clients: 4, rate: "200/s", until: "300ms"),
    faults: [(id: "down", when: At("280ms"), do: Crash(node: Node("inventory"), down: "1s"))],
    checks: [Saga],
    run: (for: "9s", quiet_tail: "2s"),
)"#;

#[test]
fn expired_suspects_do_not_block_the_other_topics_of_their_consumer() {
    let plan = plan("expired_suspects", EXPIRED_SUSPECTS, &[]);
    let mut runner = plan.runner();
    for seed in 1..=amount(2, 400) {
        assert!(!violates("saga.termination", &runner.judge(Seed(seed)).1), "seed {seed}");
    }
}

/// Explores every interleaving and asserts no violation. Returns the number of distinct states, the
/// number of generated states and the search depth.
fn explore(overrides: &[(&str, &str)], operations: usize, budgets: Budgets) -> (u32, u64, u32) {
    let plan = SAGAS.scenario("small_saga", overrides);
    let options =
        WorldOptions { network: Network::Multiset, budgets, operations, ..WorldOptions::default() };
    let model = WorldModel::new(&plan, options);
    let search = SearchOptions { states_max: 50_000_000, ..SearchOptions::default() };
    let report = breadth_first(&model, &search, &mut |_| ControlFlow::Continue(())).report;
    assert_eq!(model.refused(), None);
    assert!(report.is_exhausted() && report.violations.is_empty(), "{:?}", report.violations);
    (report.distinct, report.generated, report.depth())
}

fn budgets([crashes, losses, duplicates]: [u16; 3]) -> Budgets {
    Budgets { crashes, losses, duplicates, firings: Some(0) }
}

/// An order that is cancelled immediately.
const CANCELLED: (&str, &str) = (
    "workload",
    "Requests([(at: \"1ms\", ask: Own(kind: 1, key: 0, value: 1)), \
     (at: \"2ms\", ask: Own(kind: 2, key: 1, value: 0))])",
);

#[test]
fn a_small_saga_is_safe_in_every_interleaving() {
    assert_eq!(explore(&[], 1, budgets([0, 0, 0])), (7_137, 18_012, 25));
}

#[test]
#[ignore = "slow"]
fn a_small_saga_is_safe_in_every_interleaving_with_a_duplicate_crash_or_cancel() {
    assert_eq!(explore(&[], 1, budgets([0, 0, 1])), (169_115, 514_950, 28));
    assert_eq!(explore(&[], 1, budgets([1, 0, 0])), (674_247, 2_247_206, 32));
    assert_eq!(explore(&[CANCELLED], 2, budgets([0, 0, 0])), (3_741_397, 12_653_419, 35));
}

#[test]
#[ignore = "slow"]
fn a_three_step_saga_compensates_safely_in_every_interleaving() {
    let steps = r#"[(name: "order"), (name: "payment", action: Charge, after: ["order"]),
        (name: "shipping", after: ["payment"], kind: Pivot)]"#;
    let steps = ("protocol.steps", steps);
    let forward = [steps, ("protocol.refuse", "Never")];
    assert_eq!(explore(&forward, 1, budgets([0, 0, 0])), (274_163, 856_572, 35));
    let back = [steps, ("protocol.refuse", "Always([\"shipping\"])")];
    assert_eq!(explore(&back, 1, budgets([0, 0, 0])), (40_839_819, 141_495_484, 44));
}

/// Runs one order without faults.
fn run_single_order(steps: &str, refuse: &str) -> Run {
    let text = format!(
        r#"Scenario(
            title: "one order",
            protocol: SagaChoreography(steps: {steps}, refuse: {refuse}),
            network: (latency: Uniform("1ms", "3ms")),
            workload: Orders(operations_max: 1),
            checks: [Saga, Progress],
            run: (for: "1s", quiet_tail: "500ms"),
        )"#
    );
    let plan =
        load(&Registry::built_in(), "one", &EditedText::new(text)).expect("the scenario is valid");
    let run = plan.runner().run(Seed(1), Recording::Full);
    assert!(!run.judgements.iter().any(is_violated), "{:?}", run.judgements);
    run
}

/// Counts the messages that publish, deliver or acknowledge events.
fn count_event_messages(run: &Run) -> u64 {
    let catalog = &run.catalog;
    let about_events = |name: &str| {
        ["Publish", "Published", "Batch", "Ack"]
            .iter()
            .any(|kind| name.ends_with(&format!(".{kind}")))
    };
    let labels = catalog.messages.names().iter().enumerate();
    let labels = labels.filter(|(_, name)| about_events(name)).map(|(label, _)| label);
    let roles = 0..catalog.roles.len();
    labels
        .flat_map(|label| roles.clone().map(move |role| (role, label)))
        .map(|(role, label)| run.counters.messages_of(role, label).sent)
        .sum()
}

/// Returns `n` saga steps that run in sequence. The last one is the pivot.
fn sequential_steps(n: u64) -> String {
    let step = |k: u64| match k {
        0 => r#"(name: "s0")"#.to_owned(),
        k if k == n - 1 => format!(r#"(name: "s{k}", after: ["s{}"], kind: Pivot)"#, k - 1),
        k => format!(r#"(name: "s{k}", after: ["s{}"])"#, k - 1),
    };
    format!("[{}]", (0..n).map(step).collect::<Vec<_>>().join(", "))
}

/// Each event costs two messages at its producer and two at each consumer. A successful chain of n
/// steps has n events with one consumer each: 4n messages. If step k refuses, k steps have run, n −
/// 1 − k are barred and k − 1 are compensated. Each step that drops out notifies both of its
/// neighbours, which gives n + k − 1 events and 2n + k − 3 deliveries.
#[test]
#[ignore = "slow"]
fn saga_message_counts_match_the_analytical_formula() {
    for n in [2, 3, 4, 6, 9] {
        let run = run_single_order(&sequential_steps(n), "Never");
        assert_eq!(
            (run.counters.operations.ok, count_event_messages(&run)),
            (1, 4 * n),
            "a saga of {n} steps must succeed with four messages per step"
        );
        for k in 1..n {
            let run = run_single_order(&sequential_steps(n), &format!(r#"Always(["s{k}"])"#));
            let expected = 2 * (3 * n + 2 * k - 4);
            assert_eq!(
                count_event_messages(&run),
                expected,
                "wrong message count when step {k} of {n} fails"
            );
            assert_eq!(run.counters.operations.not_done, 1);
        }
    }
    let run = run_single_order(
        r#"[(name: "order"), (name: "inventory", action: Reserve, after: ["order"]),
            (name: "payment", action: Charge, after: ["order"]),
            (name: "shipping", after: ["inventory", "payment"], kind: Pivot),
            (name: "notification", after: ["shipping"], kind: Retriable)]"#,
        "Never",
    );
    assert_eq!(
        count_event_messages(&run),
        22,
        "expected two messages for each of five publications and six deliveries"
    );
}

/// If each of n − 1 steps refuses with probability p, a fraction (1 − p)^(n − 1) succeeds.
#[test]
#[ignore = "slow"]
fn the_saga_success_rate_matches_the_analytical_formula() {
    for (n, percent) in [(2, 10), (3, 30), (5, 10), (6, 20)] {
        let text = format!(
            r#"Scenario(
                title: "a row of steps",
                protocol: SagaChoreography(steps: {}, refuse: Chance("{percent}%"),
                    // A reordered event waits for a retry. A checkpoint under load waits for all
                    // writes in flight, after which every event needs its own fsync.
                    broker: (partitions: 8, in_flight_max: 1, checkpoints: ByHost)),
                network: (latency: Uniform("1ms", "3ms")),
                workload: Orders(clients: 4, rate: "100/s", until: "10s"),
                checks: [Saga],
                run: (for: "12s", quiet_tail: "1s"),
            )"#,
            sequential_steps(n)
        );
        let plan = load(&Registry::built_in(), "row", &EditedText::new(text))
            .expect("the scenario is valid");
        let run = plan.runner().run(Seed(3), Recording::HashOnly);
        assert!(!run.judgements.iter().any(is_violated), "{:?}", run.judgements);
        let counts = &run.counters.operations;
        let (ok, all) = (counts.ok as f64, (counts.ok + counts.not_done) as f64);
        assert!(all > 3_900.0, "{counts:?}");
        let expected = (1.0 - f64::from(percent) / 100.0).powi(n as i32 - 1);
        let error = (expected * (1.0 - expected) / all).sqrt();
        assert!(
            (ok / all - expected).abs() <= 4.0 * error,
            "{n} {percent}: {} {expected}",
            ok / all
        );
    }
}
