//! CQRS: the swarm and exhaustive exploration of a small configuration.
//!
//! ```text
//!   swarm.ron × seeds ──▶ guarantees hold and are exercised, each fault class effective
//!   small_views.ron ──explore──▶ exhausted, golden counts
//!   a view in real time, and in batches every T ──▶ a lag of d, and of (T − f)²/2T + d
//! ```

use crate::pattern::{Pattern, check_seeds, swarm_seeds};
use splitbrain::{
    base::{ids::Seed, time::Time},
    engine::{
        events::{
            facts::Fact,
            signal::{Signal, SignalKind},
        },
        observe::trace::Recording,
        sim::world::SignalSink,
    },
    report::charts,
    search::explore::{
        breadth_first::{SearchEnd, SearchOptions, SearchReport, breadth_first},
        world::{Budgets, WorldModel, WorldOptions},
    },
};
use std::{collections::BTreeMap, ops::ControlFlow};

const CQRS: Pattern = Pattern { folder: "cqrs" };

#[test]
fn cqrs_views_match_their_events_under_random_faults() {
    let seeds = swarm_seeds();
    let coverage = check_seeds(&CQRS.scenario("swarm", &[]), seeds);
    coverage.assert_exercised(6, seeds * 9 / 10).assert_effective(6, seeds / 20);
    coverage.assert_crashes_inside(seeds / 2, seeds / 20);
}

#[test]
#[ignore = "slow"]
fn cqrs_guarantees_hold_with_cached_command_results() {
    let seeds = swarm_seeds();
    check_seeds(&CQRS.scenario("swarm_results", &[]), seeds).assert_exercised(6, seeds * 8 / 10);
}

/// The last read comes 390 ms before the next batch, and its client waits for 50 ms.
#[test]
fn a_writer_reads_its_cached_result_without_waiting_for_the_view() {
    let answered = ["Dropped", "Cached"].map(|results| {
        let overrides =
            [("protocol.reads", "Token"), ("protocol.results", results), ("patience", "\"50ms\"")];
        let plan = CQRS.scenario("a_view_is_behind_its_reader", &overrides);
        let mut runner = plan.runner();
        _ = runner.judge(Seed(1));
        runner.simulation().counters().operations.ok
    });
    assert_eq!(answered, [2, 4]);
}

/// Explores every interleaving of this many operations and crashes.
fn explore(omitted_steps: &str, operations: usize, crashes: u16) -> SearchReport {
    let plan = CQRS.scenario("small_views", &[("ablate", omitted_steps)]);
    let budgets = Budgets { crashes, firings: Some(0), ..Budgets::default() };
    let options = WorldOptions { budgets, operations, ..WorldOptions::default() };
    let model = WorldModel::new(&plan, options);
    let explored =
        breadth_first(&model, &SearchOptions::default(), &mut |_| ControlFlow::Continue(()));
    assert_eq!(model.refused(), None);
    explored.report
}

#[test]
#[ignore = "slow"]
fn a_document_view_reflects_a_prefix_of_the_events_in_every_interleaving() {
    let counted = [(3, 0), (4, 0), (3, 1)].map(|(operations, crashes)| {
        let report = explore("[]", operations, crashes);
        assert!(report.is_exhausted() && report.violations.is_empty(), "{:?}", report.violations);
        (report.distinct, report.depth())
    });
    assert_eq!(counted, [(1_719, 20), (8_705, 23), (16_213, 23)]);
}

#[test]
#[ignore = "slow"]
fn exploration_finds_a_wrong_projection_when_a_step_is_omitted() {
    for step in ["WaitForGap", "RecogniseEvent", "UpdateCopies", "PositionWithView"] {
        let report = explore(&format!("[\"{step}\"]"), 4, 1);
        assert_eq!(report.end, SearchEnd::Violated, "{step}");
        assert_eq!(report.violations[0].violation.property, "read_models.projection");
    }
}

#[test]
#[ignore = "slow"]
fn the_backlog_chart_counts_an_event_only_until_a_view_applies_it() {
    let title = |views| {
        let plan = CQRS.scenario("happy_path", &[("protocol.views", views)]);
        let charts = charts::all(&plan.runner().run(Seed(1), Recording::Full), &plan);
        charts.into_iter().find(|(name, _)| *name == "unpublished").map(|(_, chart)| chart.title)
    };
    assert!(title("[Document]").is_some_and(|title| !title.contains("still waiting")));
    assert_eq!(title("[]"), None);
}

/// The times of commits and of first effects.
#[derive(Default)]
struct LagTracker {
    committed: BTreeMap<u64, Time>,
    /// How long each event took to reach a view, in milliseconds.
    lags: BTreeMap<u64, f64>,
}

impl SignalSink for LagTracker {
    fn on_signal(&mut self, signal: &Signal) {
        match signal.what {
            SignalKind::Stated(_, Fact::Commits { event, .. }) => {
                self.committed.insert(event, signal.at);
            }
            SignalKind::Stated(_, Fact::TookEffect(event)) => {
                let lag = signal.at.saturating_since(self.committed[&event]);
                self.lags.entry(event).or_insert(lag.as_nanos() as f64 / 1e6);
            }
            _ => {}
        }
    }
}

/// A link takes 1 ms, and a forced write 0.5 ms. An event between two polls waits T/2 on average
/// for the next one. An event that is being forced when a poll arrives does not wait.
#[test]
#[ignore = "slow"]
fn view_lag_is_one_link_plus_half_the_batch_interval() {
    for (update, interval) in [("RealTime", 0.0), (r#"Batch("20ms")"#, 20.0)] {
        let overrides = [("protocol.views", "[Document]"), ("protocol.update", update)];
        let calm = [
            ("network.latency", r#"Fixed("1ms")"#),
            (
                "workload",
                r#"BankAccounts(clients: 4, rate: "50/s", reads: "0%", old_balances: "0%", transfers: "0%", until: "5s")"#,
            ),
            ("run.for", "\"6s\""),
        ];
        let plan = CQRS.scenario("happy_path", &[&overrides[..], &calm].concat());
        let mut watch = LagTracker::default();
        plan.runner().judged_before(Seed(1), &mut watch);
        let (count, sum) = (watch.lags.len() as f64, watch.lags.values().sum::<f64>());
        let tolerance = 1e-6 + 4.0 * interval / (12.0 * count).sqrt();
        let waits =
            if interval > 0.0 { (interval - 0.5_f64).powi(2) / (2.0 * interval) } else { 0.0 };
        let (measured, expected) = (sum / count, waits + 1.0);
        assert!(
            count > 200.0 && (measured - expected).abs() < tolerance,
            "expected a mean near {expected} from over 200 samples, got {measured} from {count}"
        );
    }
}
