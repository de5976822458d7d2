//! Orchestrated sagas: exhaustive exploration, message costs, success rates, and timelines.
//!
//! ```text
//!   small_saga.ron ──explore──▶ exhausted, golden counts
//!   chains of n steps ──▶ messages and successes equal their closed forms
//!   backward_recovery.ron ──timeline──▶ forward steps, the failure, compensations in reverse
//!   one switch per countermeasure × seeds ──▶ anomalies before and after, and the cost
//! ```
//!
//! The golden state counts were recorded from a run, and change with the protocol. Update a count
//! only if you can explain the change.

use crate::amount::amount;
use crate::pattern::{is_violated, scenario, violates};
use splitbrain::{
    base::{ids::Seed, text::source::EditedText},
    engine::observe::trace::Recording,
    scenario::{load::load, registry::Registry, run::Run},
    search::explore::{
        breadth_first::{SearchOptions, breadth_first},
        world::{Budgets, Network, WorldModel, WorldOptions},
    },
};
use std::{ops::ControlFlow, process::Command};

/// Explores every interleaving of the `small_saga` scenario within these fault limits. Returns the
/// number of distinct states, the number of generated states and the search depth.
fn explore(
    overrides: &[(&str, &str)],
    operations: usize,
    [crashes, losses, duplicates, firings]: [u16; 4],
) -> (u32, u64, u32) {
    let plan = scenario("saga_orchestration/small_saga", overrides);
    let budgets = Budgets { crashes, losses, duplicates, firings: Some(firings.into()) };
    let options =
        WorldOptions { network: Network::Multiset, budgets, operations, ..WorldOptions::default() };
    let model = WorldModel::new(&plan, options);
    let search = SearchOptions { states_max: 50_000_000, ..SearchOptions::default() };
    let report = breadth_first(&model, &search, &mut |_| ControlFlow::Continue(())).report;
    assert_eq!(model.refused(), None);
    assert!(report.is_exhausted() && report.violations.is_empty(), "{:?}", report.violations);
    (report.distinct, report.generated, report.depth())
}

#[test]
#[ignore = "slow"]
fn a_small_saga_is_safe_in_every_interleaving() {
    assert_eq!(explore(&[], 1, [0, 0, 0, 0]), (28, 28, 17));
    assert_eq!(explore(&[], 2, [0, 0, 0, 0]), (11_963, 18_077, 33));
    assert_eq!(explore(&[], 1, [1, 0, 1, 1]), (3_779, 11_023, 21));
}

#[test]
#[ignore = "slow"]
fn small_sagas_are_safe_in_every_interleaving_with_crashes_duplicates_and_timeouts() {
    assert_eq!(explore(&[], 2, [1, 0, 0, 0]), (437_201, 1_144_332, 37));
    assert_eq!(explore(&[], 1, [2, 0, 1, 2]), (57_092, 258_927, 25));
}

/// Returns the RON list of `n` saga steps, each of which waits for the previous one.
fn sequential_steps(n: u64) -> String {
    let step = |k: u64| match k {
        0 => r#"(name: "s0", service: Order)"#.to_owned(),
        k => format!(r#"(name: "s{k}", service: Order, after: ["s{}"])"#, k - 1),
    };
    format!("[{}]", (0..n).map(step).collect::<Vec<_>>().join(", "))
}

/// Runs a saga with these steps for a single order, without faults.
fn run_single_order(steps: &str, refuse: &str) -> Run {
    let text = format!(
        r#"Scenario(
            title: "one order",
            protocol: SagaOrchestration(steps: {steps}, refuse: {refuse}),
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

fn messages_sent(run: &Run) -> u64 {
    let (roles, labels) = (run.catalog.roles.len(), run.catalog.messages.names().len());
    let all = (0..roles).flat_map(|role| (0..labels).map(move |label| (role, label)));
    all.map(|(role, label)| run.counters.messages_of(role, label).sent).sum()
}

/// A successful chain of n steps costs a request and a response per step: 2n. If the k-th step
/// refuses, k steps were requested and k − 1 are compensated: 2k + 2(k − 1).
#[test]
fn saga_message_counts_match_the_analytical_formula() {
    for n in [1, 2, 3, 5, 8, 13] {
        let run = run_single_order(&sequential_steps(n), "Never");
        assert_eq!((run.counters.operations.ok, messages_sent(&run)), (1, 2 * n), "{n} steps");
        for k in 1..=n {
            let run = run_single_order(&sequential_steps(n), &format!(r#"Always(["s{}"])"#, k - 1));
            assert_eq!(messages_sent(&run), 2 * k + 2 * (k - 1), "{n} steps, the {k}th refuses");
            assert_eq!(run.counters.operations.not_done, 1);
        }
    }
    let run = run_single_order(
        r#"[(name: "order", service: Order), (name: "goods", service: Inventory, after: ["order"]),
            (name: "money", service: Payment, after: ["order"]),
            (name: "parcel", service: Shipping, after: ["goods", "money"], kind: Pivot),
            (name: "letter", service: Notification, after: ["parcel"], kind: Retriable)]"#,
        "Never",
    );
    assert_eq!(messages_sent(&run), 10, "five steps, two of them in parallel");
}

/// If each of n steps refuses with probability p, a fraction (1 − p)^n succeeds.
#[test]
#[ignore = "slow"]
fn the_saga_success_rate_matches_the_analytical_formula() {
    for (n, percent) in [(1, 30), (2, 10), (3, 30), (5, 10), (8, 5)] {
        let text = format!(
            r#"Scenario(
                title: "a row of steps",
                protocol: SagaOrchestration(steps: {}, refuse: Chance("{percent}%")),
                network: (latency: Uniform("1ms", "3ms")),
                disk: (force: Fixed("10us")),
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
        let expected = (1.0 - f64::from(percent) / 100.0).powi(n as i32);
        let error = (expected * (1.0 - expected) / all).sqrt();
        let share = ok / all;
        assert!((share - expected).abs() <= 4.0 * error, "{n} {percent}: {share} {expected}");
    }
}

/// Runs the `no_goods` scenario with `--trace`, and returns each log record written, prefixed with
/// its node.
fn timeline_log_records() -> Vec<String> {
    let mut command = Command::new(env!("CARGO_BIN_EXE_splitbrain"));
    command.current_dir(env!("CARGO_MANIFEST_DIR"));
    let scenario = "scenarios/saga_orchestration/no_goods.ron";
    let output = command.args(["run", scenario, "--trace"]).output().expect("the program starts");
    let text = String::from_utf8(output.stdout).expect("the output is UTF-8");
    let logs = |line: &str| {
        let (prefix, record) = line.split_once("  syncs ").or(line.split_once("  writes "))?;
        Some(format!("{} {record}", prefix.split_whitespace().last()?))
    };
    text.lines().filter_map(logs).collect()
}

#[test]
fn the_timeline_of_a_compensated_saga_matches_the_textbook_table() {
    let table = [
        "orchestrator saga 1 runs, steps: called, pending, pending, pending, pending",
        "order did step 0 of saga 1",
        "orchestrator saga 1 runs, steps: done, called, called, pending, pending",
        "inventory refused step 1 of saga 1",
        "payment did step 2 of saga 1; the credit of customer 2 by -5; the revenue from customer 2 by +5",
        "orchestrator saga 1 compensates, steps: done, refused, called, pending, pending",
        "payment undid step 2 of saga 1; the credit of customer 2 by +5; the revenue from customer 2 by -5",
        "orchestrator saga 1 compensates, steps: done, refused, undone, pending, pending",
        "order undid step 0 of saga 1",
        "orchestrator saga 1 compensates, steps: undone, refused, undone, pending, pending; compensated",
    ];
    assert_eq!(timeline_log_records(), table);
}

/// The effects of a variant on sagas that compete for the same stock, over many seeds.
#[derive(Debug)]
struct Anomalies {
    dirty_reads: Share,
    lost_updates: Share,
    done: f64,
    latency_ms: f64,
    messages: f64,
}

/// A number of hits out of a total.
#[derive(Clone, Copy, Debug, Default)]
struct Share {
    hits: u64,
    of: u64,
}

impl Share {
    fn rate(self) -> f64 {
        self.hits as f64 / self.of as f64
    }

    /// Parses an anomaly count and a total from a checker's summary text, and adds both to `self`.
    /// The anomaly count is the number that precedes `anomaly_label`.
    fn add(&mut self, note: &str, anomaly_label: &str) {
        let numbers: Vec<u64> = note.split(' ').filter_map(|word| word.parse().ok()).collect();
        let [first, second] = numbers[..] else { panic!("{note}") };
        let has_hits_first = note.starts_with(&format!("{first} {anomaly_label}"));
        let (hits, of) = if has_hits_first { (first, second) } else { (second, first) };
        (self.hits, self.of) = (self.hits + hits, self.of + of);
    }
}

fn anomaly_seeds() -> u64 {
    amount(20, 1_000)
}

/// Runs the `lost_update` scenario over many seeds, and returns its rates of dirty reads and lost
/// updates, its success rate, mean latency and messages per request.
fn measure_anomalies(overrides: &[(&str, &str)]) -> Anomalies {
    let plan =
        scenario("saga_orchestration/lost_update", &[&[("expect", "Holds")], overrides].concat());
    let mut runner = plan.runner();
    let [mut dirty_reads, mut lost_updates] = [Share::default(); 2];
    let (mut done, mut invoked, mut sent, mut total_latency_ms, mut completed) = (0, 0, 0, 0.0, 0);
    for seed in 1..=anomaly_seeds() {
        let run = runner.run(Seed(seed), Recording::HashOnly);
        for result in &run.judgements {
            match result.property {
                "saga.dirty_read" => dirty_reads.add(&result.note, "dirty read"),
                "saga.lost_update" => lost_updates.add(&result.note, "lost update"),
                "saga.balance" => {}
                _ => assert!(!is_violated(result), "{overrides:?} seed {seed}: {result:?}"),
            }
        }
        (done, invoked) =
            (done + run.counters.operations.ok, invoked + run.counters.operations.invoked);
        sent += messages_sent(&run);
        for entry in &run.history {
            if let Some((at, _)) = entry.ending {
                completed += 1;
                total_latency_ms += at.saturating_since(entry.invoked_at).as_nanos() as f64 / 1e6;
            }
        }
    }
    Anomalies {
        dirty_reads,
        lost_updates,
        done: done as f64 / invoked as f64,
        latency_ms: total_latency_ms / f64::from(completed),
        messages: sent as f64 / invoked as f64,
    }
}

/// Stock is reserved last, when no other step can fail before the pivot.
const PESSIMISTIC: &str = r#"[
    (name: "order", service: Order),
    (name: "parcel", service: Shipping, after: ["order"]),
    (name: "letter", service: Notification, after: ["parcel"]),
    (name: "money", service: Payment, after: ["letter"]),
    (name: "goods", service: Inventory, after: ["money"], kind: Pivot),
]"#;

#[test]
#[ignore = "slow"]
fn each_saga_countermeasure_reduces_its_isolation_anomaly_at_a_cost() {
    let parked = r#"(timeout: "20ms", attempts_max: 3)"#;
    let table = [
        ("none", measure_anomalies(&[])),
        ("commutative update", measure_anomalies(&[("protocol.update", "Commutative")])),
        (
            "reread value",
            measure_anomalies(&[("protocol.update", "Reread"), ("protocol.compensation", parked)]),
        ),
        ("semantic lock", measure_anomalies(&[("protocol.lock", "Semantic")])),
        (
            "by value",
            measure_anomalies(&[("protocol.lock", "ByValue(10)"), ("workload.quantity_max", "3")]),
        ),
        ("none, by value", measure_anomalies(&[("workload.quantity_max", "3")])),
        ("pessimistic view", measure_anomalies(&[("protocol.steps", PESSIMISTIC)])),
    ];
    for (name, row) in &table {
        println!(
            "{name:20} dirty reads {:6.2} % · lost updates {:6.2} % · done {:5.1} % · {:5.1} ms · {:5.1} messages",
            100.0 * row.dirty_reads.rate(),
            100.0 * row.lost_updates.rate(),
            100.0 * row.done,
            row.latency_ms,
            row.messages
        );
    }
    let [none, commutative, reread, lock, by_value, all_values, pessimistic] =
        table.map(|(_, row)| row);
    assert!(none.dirty_reads.rate() > 0.1 && none.lost_updates.rate() > 0.1, "{none:?}");
    assert_eq!(commutative.lost_updates.hits, 0);
    assert_eq!(reread.lost_updates.hits, 0);
    assert_eq!((lock.dirty_reads.hits, lock.lost_updates.hits), (0, 0));
    assert!(lock.done < none.done, "semantic locks must lower the success rate");
    assert!(by_value.dirty_reads.rate() < all_values.dirty_reads.rate() / 2.0);
    assert!(pessimistic.dirty_reads.rate() < none.dirty_reads.rate() / 2.0);
    assert!(pessimistic.latency_ms > none.latency_ms, "sequential steps must add latency");
}

/// Counts the outcomes of sagas in which a compensation overtakes its step.
#[test]
#[ignore = "slow"]
fn the_version_file_countermeasure_rejects_a_step_arriving_after_its_compensation() {
    let seeds = anomaly_seeds();
    let late = |overrides: &[(&str, &str)]| {
        let plan = scenario("saga_orchestration/compensation_overtakes_its_step", overrides);
        let mut runner = plan.runner();
        let broken = (1..=seeds).filter(|seed| {
            let (_, results) = runner.judge(Seed(*seed));
            violates("saga.termination", &results)
        });
        broken.count()
    };
    let without = late(&[("ablate", "[\"LeaveTombstone\"]")]);
    println!("late steps stand in {without} of {seeds} seeds without it");
    assert_eq!(late(&[]), 0);
    assert!(without as u64 > seeds / 2, "{without}");
}
