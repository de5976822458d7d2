//! Change data capture: the swarm, exhaustive exploration, and closed forms.
//!
//! ```text
//!   swarm.ron × seeds ──▶ properties hold and are exercised, each fault class effective
//!   small_table.ron ──explore──▶ exhausted, golden counts
//!   replication lag · changes lost with the source · growth of the retained log
//! ```
//!
//! The golden state counts were recorded from a run, and change with the protocol and the broker.
//! Update a count only if you can explain the change.

use crate::pattern::{Pattern, check_seeds, swarm_seeds};
use splitbrain::{
    base::{ids::Seed, text::source::EditedText, time::Time},
    engine::{
        events::{
            facts::Fact,
            signal::{Signal, SignalKind},
        },
        sim::world::SignalSink,
    },
    scenario::{load::load, registry::Registry},
    search::explore::{
        breadth_first::{SearchOptions, breadth_first},
        world::{Budgets, Network, WorldModel, WorldOptions},
    },
};
use std::{collections::BTreeMap, ops::ControlFlow};

const CDC: Pattern = Pattern { folder: "cdc" };

#[test]
fn cdc_replicas_converge_to_the_source_under_random_faults() {
    let seeds = swarm_seeds();
    let coverage = check_seeds(&CDC.scenario("swarm", &[]), seeds);
    coverage.assert_exercised(5, seeds * 9 / 10).assert_effective(7, seeds / 20);
}

#[test]
fn cdc_tolerates_faults_with_an_idempotent_producer_or_a_single_partition() {
    let settings: [&[(&str, &str)]; 2] = [
        &[("protocol.broker.producers", "Idempotent")],
        &[("protocol.broker.partitions", "1"), ("protocol.replicas", "1")],
    ];
    for overrides in settings {
        println!("{overrides:?}");
        check_seeds(&CDC.scenario("swarm", overrides), swarm_seeds() / 10);
    }
}

/// Explores every interleaving and asserts no violation. Returns the number of distinct states, the
/// number of generated states and the search depth. `bounds` limits crashes, losses, duplicates and
/// timer firings.
fn explore(overrides: &[(&str, &str)], operations: usize, bounds: [u16; 4]) -> (u32, u64, u32) {
    let plan = CDC.scenario("small_table", overrides);
    let [crashes, losses, duplicates, firings] = bounds;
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
fn cdc_of_a_small_table_is_safe_in_every_interleaving_with_a_crash() {
    assert_eq!(explore(&[], 1, [0, 0, 0, 0]), (1_601, 3_575, 32));
    assert_eq!(explore(&[], 2, [0, 0, 0, 0]), (68_581, 194_115, 45));
    assert_eq!(explore(&[], 1, [1, 0, 0, 0]), (96_821, 261_790, 41));
    assert_eq!(explore(&[], 1, [0, 0, 0, 1]), (46_127, 126_207, 39));
}

/// Commits and the times at which they became visible, counted independently of the checkers.
#[derive(Default)]
struct LagTracker {
    applied_position: BTreeMap<u16, Option<u64>>,
    open: BTreeMap<(u32, u64), Time>,
    lags: Vec<u64>,
    kept: u64,
    /// The size of the log when a node restarted.
    kept_at_boot: u64,
}

impl SignalSink for LagTracker {
    fn on_signal(&mut self, signal: &Signal) {
        if let SignalKind::Booted(_) = signal.what {
            self.kept_at_boot = self.kept;
        }
        let SignalKind::Stated(node, fact) = signal.what else { return };
        match fact {
            Fact::Commits { number, key, .. } => {
                self.applied_position.insert(node.0, None);
                self.open.insert((key, number), signal.at);
            }
            Fact::Applied(number) => _ = self.applied_position.insert(node.0, Some(number)),
            Fact::Holds { key, .. } | Fact::Lacks { key } => {
                let Some(Some(upto)) = self.applied_position.get(&node.0).copied() else { return };
                let shown: Vec<_> = self.open.range((key, 0)..=(key, upto)).map(|e| *e.0).collect();
                for name in shown {
                    let since = self.open.remove(&name).expect("the commit was recorded");
                    self.lags.push(signal.at.saturating_since(since).as_nanos());
                }
            }
            Fact::Remembers(_) => self.kept += 1,
            Fact::Forgot(_) => self.kept -= 1,
            _ => {}
        }
    }
}

/// Measures replication lag while a client writes rows of a large table at `rate`. Each message and
/// each fsync takes 1 ms.
fn measure_lags(
    settings: &str,
    (rate, until, extra_sections): (&str, &str, &str),
    seed: u64,
) -> LagTracker {
    let text = format!(
        r#"Scenario(
            title: "rows of a large table",
            protocol: Cdc({settings}
                ask_interval: "1s",
                broker: (poll_interval: "1s", session_timeout: "5s", in_flight_max: 64)),
            network: (latency: Fixed("1ms"), client: (latency: Fixed("0s"))),
            disk: (force: Fixed("1ms")),
            workload: Rows(rate: "{rate}", keys: 100000, deletes: "0%", renames: "0%", until: "{until}"),
            checks: [],
            {extra_sections}
        )"#
    );
    let plan = load(&Registry::built_in(), "table", &EditedText::new(text))
        .expect("the scenario is valid");
    let mut tracker = LagTracker::default();
    plan.runner().judged_before(Seed(seed), &mut tracker);
    tracker
}

fn mean_and_variance(values: &[f64]) -> (f64, f64) {
    let count = values.len() as f64;
    let mean = values.iter().sum::<f64>() / count;
    let variance = values.iter().map(|value| (value - mean).powi(2)).sum::<f64>() / (count - 1.0);
    (mean, variance)
}

/// With log tailing, the lag is three links and two forced writes. With polling every T, the next
/// poll comes uniformly between 0 and T after a write starts. A poll that arrives during the forced
/// write, of duration f, waits for the disk and sees it. So polling adds (T - f)²/2T on average.
#[test]
#[ignore = "slow"]
fn replication_lag_matches_the_analytical_formula_for_tailing_and_polling() {
    let calm = ("2/s", "500s", r#"run: (for: "505s")"#);
    let milliseconds = |story: &LagTracker| -> Vec<f64> {
        story.lags.iter().map(|lag| *lag as f64 / 1e6).collect()
    };
    let tailed = measure_lags("", calm, 1);
    assert!(tailed.open.is_empty());
    let lags = milliseconds(&tailed);
    let least = lags.iter().copied().fold(f64::MAX, f64::min);
    assert!((least - 5.0).abs() < 1e-6, "{least}");
    // A commit waits for any commit that is already in progress.
    let prompt = lags.iter().filter(|lag| **lag < 5.000_001).count();
    assert!(
        prompt * 100 > lags.len() * 97,
        "only {prompt} of {} changes arrive promptly",
        lags.len()
    );
    for interval in [20.0, 100.0] {
        let polling = format!(r#"capture: Polling(by: Version, every: "{interval}ms"),"#);
        let polled = measure_lags(&polling, calm, 1);
        assert!(polled.open.is_empty());
        let lags = milliseconds(&polled);
        let (lag, _) = mean_and_variance(&lags);
        let expected = (interval - 1.0_f64).powi(2) / (2.0 * interval) + 5.0;
        let error = interval / 12.0_f64.sqrt() / (lags.len() as f64).sqrt();
        println!("every {interval} ms: {lag:.3} ms, expected {expected} +- {error:.3}");
        assert!((lag - expected).abs() < 4.0 * error, "{lag} {expected} {error}");
    }
}

/// Losing the source loses the changes in flight. At write rate r and lag L, their number is
/// Poisson with mean and variance rL.
#[test]
#[ignore = "slow"]
fn the_number_of_changes_lost_with_the_source_database_is_poisson_distributed() {
    const TRIALS: u64 = 400;
    let polled = r#"capture: Polling(by: Version, every: "100ms"), batch_max: 1000,"#;
    let lost: Vec<f64> = (1..=TRIALS)
        .map(|seed| {
            // The source is lost when the run ends. Polls come at multiples of 100 ms, so commits
            // of the last 55 ms, plus 5 ms in transit, reach no copy.
            let end = r#"run: (for: "1956ms")"#;
            measure_lags(polled, ("100/s", "10s", end), seed).open.len() as f64
        })
        .collect();
    let (average, variance) = mean_and_variance(&lost);
    println!("lost {average:.3}, variance {variance:.3}");
    let expected = 100.0 * 0.055;
    let error = (expected / TRIALS as f64).sqrt();
    assert!((average - expected).abs() < 4.0 * error, "{average} {expected}");
    let spread = variance / average;
    assert!((spread - 1.0).abs() < 4.0 * (2.0 / TRIALS as f64).sqrt(), "{spread}");
}

/// While its reader is down, the log grows with every write. It is measured at the restart.
#[test]
#[ignore = "slow"]
fn the_retained_log_grows_by_write_rate_times_connector_downtime() {
    const TRIALS: u64 = 50;
    let kept = |down: &str| -> f64 {
        let rest = format!(
            r#"faults: [(id: "down", when: At("500ms"), do: Crash(node: Node("connector"), down: "{down}"))],
            run: (for: "4s", quiet_tail: "500ms")"#
        );
        let kept: Vec<f64> = (1..=TRIALS)
            .map(|seed| measure_lags("", ("100/s", "3s", &rest), seed).kept_at_boot as f64)
            .collect();
        mean_and_variance(&kept).0
    };
    let (short, long) = (kept("500ms"), kept("1500ms"));
    println!("kept {short} and {long}");
    let error = (2.0 * 150.0 / TRIALS as f64).sqrt();
    assert!((long - short - 100.0).abs() < 4.0 * error, "{short} {long}");
}
