//! Derived numbers that the write-ahead log must reproduce, and what its recovery costs.
//!
//! ```text
//!   scenario text ──▶ a long run ──▶ latencies and forces ──▶ the renewal-reward result
//! ```
//!
//! Group commit. Writes arrive as a Poisson process of rate λ. A force takes φ, and one is in
//! flight at a time; all waiting writes join the next, and an idle disk starts at once. During a
//! force A writes arrive, Poisson with mean a = λφ. If A > 0 the next force starts at once with A
//! writes. Otherwise it starts with the next write, after a mean idle time of 1/λ. Forces are
//! renewals:
//!
//! ```text
//!   batch    B = max(A, 1)           mean  a + e^−a
//!   cycle    φ + idle if A = 0       mean  φ + e^−a / λ                 (and B = λ · cycle)
//!   latency  of a write that comes during a force: what is left of it, φ/2 on average, and φ
//!            of a write that comes to an idle disk: φ
//!            mean  φ · (3a/2 + e^−a) / (a + e^−a)
//! ```
//!
//! With this many writes, the standard errors are far below the tolerance of half a percent.

use splitbrain::{
    base::{ids::Seed, text::source::EditedText, time::Duration},
    engine::{
        events::{facts::Fact, operations::OpOutcome, signal::SignalKind},
        observe::trace::{Recording, TraceEntry, TraceKind},
    },
    scenario::{load::load, plan::Plan, registry::Registry, run::Run},
};

fn plan(text: String) -> Plan {
    load(&Registry::built_in(), "truth", &EditedText::new(text)).unwrap_or_else(|error| {
        panic!("{:?}", error.mistakes.iter().map(|m| &m.message).collect::<Vec<_>>())
    })
}

/// Builds a scenario with one server, an unbounded log and no network latency.
fn single_server_plan(
    protocol: &str,
    disk: &str,
    workload: &str,
    faults: &str,
    duration: &str,
) -> Plan {
    plan(format!(
        r#"Scenario(
            title: "truth",
            protocol: Wal({protocol}, seal: Never, segment_bytes: 4000000000),
            network: (latency: Fixed("0s"), client: (latency: Fixed("0s"))),
            disk: ({disk}),
            workload: {workload},
            patience: "1000000s",
            faults: [{faults}],
            checks: [],
            run: (for: "{duration}"),
        )"#
    ))
}

fn latencies(run: &Run) -> Vec<f64> {
    let ended = run.history.iter().filter_map(|entry| match entry.ending? {
        (at, OpOutcome::Ok(_)) => Some((at - entry.invoked_at).as_nanos() as f64),
        _ => None,
    });
    ended.collect()
}

fn mean(values: &[f64]) -> f64 {
    values.iter().sum::<f64>() / values.len() as f64
}

#[test]
#[ignore = "slow"]
fn group_commit_matches_the_renewal_reward_model() {
    const WRITES: u32 = 400_000;
    let force_ms = 2.0;
    for (rate, load) in [(50, 0.1), (250, 0.5), (500, 1.0), (1000, 2.0), (5000, 10.0)] {
        let workload =
            format!(r#"Registers(rate: "{rate}/s", reads: "0%", operations_max: {WRITES})"#);
        let protocol = r#"acknowledge: Group(window: "0s"), checkpoint: Never"#;
        let plan = single_server_plan(protocol, r#"force: Fixed("2ms")"#, &workload, "", "100000s");
        let run = plan.runner().run(Seed(1), Recording::HashOnly);
        let waited = latencies(&run);
        assert_eq!(waited.len(), WRITES as usize);
        // The first boot syncs the empty log and its directory entry.
        let batch = f64::from(WRITES) / (run.counters.flushes - 2) as f64;
        let latency = mean(&waited) / 1e6;
        #[expect(clippy::disallowed_methods, reason = "the expected value affects no simulation")]
        let idle = f64::exp(-load);
        let batch_due = load + idle;
        let latency_due = force_ms * (1.5 * load + idle) / batch_due;
        println!(
            "λφ = {load}: batch {batch:.4} (due {batch_due:.4}), \
             latency {latency:.4} ms (due {latency_due:.4} ms)"
        );
        assert!((batch / batch_due - 1.0).abs() < 0.005);
        assert!((latency / latency_due - 1.0).abs() < 0.005);
    }
}

#[test]
fn per_commit_mode_fsyncs_once_per_write_and_group_commit_once_per_batch() {
    let workload = r#"Registers(clients: 8, think: "0s", reads: "0%", operations_max: 50)"#;
    let forces = |acknowledge: &str| {
        let protocol = format!("acknowledge: {acknowledge}, checkpoint: Never");
        let plan = single_server_plan(&protocol, r#"force: Fixed("2ms")"#, workload, "", "10s");
        let run = plan.runner().run(Seed(1), Recording::HashOnly);
        assert_eq!(run.counters.operations.ok, 400);
        run.counters.flushes - 2
    };
    assert_eq!(forces("EachCommit"), 400);
    // Eight clients in two groups: one is being forced while the other waits.
    assert!((51..=101).contains(&forces(r#"Group(window: "0s")"#)));
}

/// Returns the time, in nanoseconds, of each trace entry of this kind that contains `text`.
fn event_times(entries: &[TraceEntry], kind: TraceKind, text: &str) -> Vec<u64> {
    let matching = entries.iter().filter(|e| e.kind == kind && e.text.contains(text));
    matching.map(|entry| entry.at.as_nanos()).collect()
}

#[test]
fn a_page_write_costs_a_seek_and_a_log_append_does_not() {
    let workload = r#"Registers(keys: 4000, think: "10ms", reads: "0%", operations_max: 600)"#;
    let disk = r#"force: Fixed("0s"), seek: "8ms", sector: "50us""#;
    let protocol =
        r#"acknowledge: EachCommit, checkpoint: Every("3s"), keys_per_page: 1, page_pause: "1us""#;
    let run = single_server_plan(protocol, disk, workload, "", "12s")
        .runner()
        .run(Seed(1), Recording::Full);
    let begun = event_times(&run.entries, TraceKind::Sync, "pages");
    let done = event_times(&run.entries, TraceKind::Synced, "pages");
    let writes = latencies(&run);
    assert_eq!(writes.len(), 600);
    // The first write arrives while the log is created: one seek for the file, one for its
    // directory entry.
    assert!((16.1e6..16.2e6).contains(&writes[0]), "{}", writes[0]);
    // Until the first checkpoint the head stays at the log.
    let in_time = run
        .history
        .iter()
        .filter(|entry| entry.ending.is_some_and(|(at, _)| at.as_nanos() < begun[0]));
    let change = mean(&writes[1..in_time.count()]);
    // The first checkpoint extends the file to its full size; the second overwrites in place.
    let pages = event_times(&run.entries, TraceKind::FileWrite, "to pages");
    let pages = pages.iter().filter(|at| (done[0]..=begun[1]).contains(at)).count() as f64;
    let page = (done[1] - begun[1]) as f64 / pages;
    let ratio = page / change;
    println!(
        "a change in the log {:.1} µs, a page somewhere {:.1} µs: {ratio:.0} times as much, \
         for {pages} pages",
        change / 1e3,
        page / 1e3,
    );
    // A change ends in the sector of the last one or in the next: one or two sectors, no seek.
    assert!((50e3..100e3).contains(&change));
    // Few of the pages are adjacent.
    assert!((7.0e6..8.1e6).contains(&page));
}

#[test]
#[expect(clippy::disallowed_types, reason = "it measures wall-clock time")]
#[ignore = "slow"]
fn a_log_of_100_000_changes_is_recovered_well_within_a_second() {
    const CHANGES: u64 = 100_000;
    let workload = format!(
        r#"Registers(clients: 10, keys: 1000, think: "0s", reads: "0%", operations_max: {})"#,
        CHANGES / 10
    );
    let disk = r#"force: Fixed("1ms"), seek: "8ms", sector: "5us""#;
    let crash =
        r#"(id: "crash", when: At("99s"), do: Crash(node: Node("p"), down: "1s", cut: Boundary))"#;
    let protocol = r#"acknowledge: Group(window: "0s"), checkpoint: Never"#;
    let plan = single_server_plan(protocol, disk, &workload, crash, "110s");
    let mut runner = plan.runner();
    let run = runner.run(Seed(1), Recording::Full);
    let recovered = run.signals.iter().rev().find_map(|signal| match signal.what {
        SignalKind::Stated(_, Fact::Recovered(upto)) => Some((signal.at, upto)),
        _ => None,
    });
    let (at, upto) = recovered.expect("the node recovers");
    assert_eq!(upto, CHANGES);
    let took = Duration::from_nanos(at.as_nanos() - 100_000_000_000);
    // The node does nothing from 99 s to 100 s: the slowest step of the run is its recovery.
    let mut simulation = runner.simulation().fork();
    simulation.reset(Seed(1), Recording::HashOnly);
    let mut slowest = std::time::Duration::ZERO;
    loop {
        let begin = std::time::Instant::now();
        if !simulation.step() {
            break;
        }
        slowest = slowest.max(begin.elapsed());
    }
    println!("{CHANGES} changes: {slowest:?} of real time, {took} of virtual time");
    if !cfg!(unoptimized) {
        assert!(slowest < std::time::Duration::from_millis(500), "{slowest:?}");
    }
}
