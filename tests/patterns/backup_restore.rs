//! Backup and restore: swarms, what a restore keeps and costs, and exhaustive
//! exploration of a small consistent cut.
//!
//! ```text
//!   swarms × seeds ──▶ restored ledgers agree
//!   markers, recovery point and time ──▶ closed forms  small_cut.ron ──explore──▶ golden counts
//! ```

use crate::amount::amount;
use crate::pattern::{Pattern, check_seeds};
use splitbrain::{
    base::{
        ids::Seed,
        time::{Duration, Time},
    },
    checkers::trackers::restores::{Restore, RestoreTracker},
    engine::{
        events::{custom::FactDecoder, operations::OpOutcome},
        observe::trace::Recording,
    },
    scenario::run::Run,
    search::explore::{
        breadth_first::{SearchOptions, SearchReport, breadth_first},
        world::{Budgets, WorldModel, WorldOptions},
    },
    vocabulary::patterns::Debited,
};
use std::ops::ControlFlow;

const BACKUP: Pattern = Pattern { folder: "backup_restore" };

/// Asserts that no seed of the random-fault scenario `name` violates a property, and that its
/// checks and faults are exercised often enough.
fn assert_swarm_holds(name: &str, fault_rules: usize) {
    let seeds = amount(10, 150);
    let coverage = check_seeds(&BACKUP.scenario(name, &[]), seeds);
    coverage.assert_exercised(4, seeds * 6 / 10).assert_effective(fault_rules, seeds / 20);
    coverage.assert_crashes_inside(seeds / 4, seeds / 20);
}

#[test]
fn services_restored_from_a_consistent_cut_agree() {
    assert_swarm_holds("swarm", 7);
}

#[test]
fn services_restored_to_a_point_in_time_agree() {
    assert_swarm_holds("swarm_archive", 8);
}

fn run(name: &str, overrides: &[(&str, &str)], seed: u64) -> Run {
    BACKUP.scenario(name, overrides).runner().run(Seed(seed), Recording::Full)
}

/// Returns the run's completed restore, and asserts that there is exactly one.
fn only_restore(run: &Run) -> Restore {
    let mut restores = RestoreTracker::default();
    for signal in &run.signals {
        restores.on_signal(signal);
    }
    assert_eq!(restores.ended.len(), 1);
    restores.ended[0]
}

#[test]
fn a_restore_counts_money_in_flight_exactly_once() {
    let balances = |set| -> Vec<i64> {
        let history = run("money_in_flight", &[set], 1).history;
        let read = history.iter().filter_map(|entry| match entry.ending {
            Some((_, OpOutcome::Ok(balance))) => balance,
            _ => None,
        });
        read.collect()
    };
    assert_eq!(balances(("protocol.method", "Cut")), [-50, 50]);
    assert_eq!(balances(("protocol.method", "Archive")), [-50, 50]);
    assert_eq!(balances(("ablate", r#"["RestoreChannels"]"#)), [-50, 0]);
}

const INSTANT_DISK: (&str, &str) = ("disk", r#"(force: Fixed("0s"))"#);

#[test]
#[ignore = "slow"]
fn recovery_to_a_point_in_time_keeps_exactly_the_transfers_before_it() {
    for seed in 1..=5 {
        let run = run("point_in_time", &[INSTANT_DISK, ("workload.until", r#""700ms""#)], seed);
        let debits = |from, to| {
            let span = Time::from_millis(from)..Time::from_millis(to);
            let decoded =
                FactDecoder::all(&run.signals).filter(|decoded| span.contains(&decoded.signal.at));
            let mut debits: Vec<Debited> =
                decoded.filter_map(|decoded| decoded.said.decode()).collect();
            debits.sort();
            debits
        };
        assert!(debits(0, 500).len() > 100 && debits(500, 800).len() > 40);
        assert_eq!(debits(800, 2_000), debits(0, 500));
        assert_eq!(only_restore(&run).lost, debits(500, 800).len() as u64);
    }
}

#[test]
fn recovery_time_is_downtime_plus_three_messages_plus_reading_the_backup() {
    let run = run("money_in_flight", &[INSTANT_DISK, ("protocol.read_per_row", r#""7ms""#)], 1);
    assert_eq!(only_restore(&run).time(), Duration::from_millis(100 + 3 * 10 + 7));
}

#[test]
#[ignore = "slow"]
fn a_restore_loses_the_transfers_of_half_a_backup_interval_on_average() {
    let lost = r#"[(id: "lost", when: Times(count: (1, 1), within: ("200ms", "400ms")),
        do: Crash(node: Node("s1"), down: "1us", disk: Wipe, cut: Boundary))]"#;
    let overrides = [
        INSTANT_DISK,
        ("network.latency", r#"Fixed("1us")"#),
        ("protocol.read_per_row", r#""0s""#),
        ("workload.clients", "1"),
        ("workload.until", r#""400ms""#),
        ("faults", lost),
    ];
    let plan = BACKUP.scenario("happy_path", &overrides);
    let mut runner = plan.runner();
    let lost = (1..=200).map(|seed| only_restore(&runner.run(Seed(seed), Recording::Full)).lost);
    let mean = lost.sum::<u64>() as f64 / 200.0;
    // Poisson, with a mean that is uniform between 0 and 100/s × 200 ms.
    let error = ((10.0 + 20.0 * 20.0 / 12.0) / 200.0_f64).sqrt();
    assert!((mean - 10.0).abs() < 4.0 * error, "{mean} ± {error}");
}

#[test]
fn a_consistent_cut_of_n_services_costs_two_n_squared_messages() {
    for services in 2..=5_u64 {
        let count = services.to_string();
        let costs = |backups| {
            let overrides = [
                ("protocol.services", &*count),
                ("protocol.backups_max", backups),
                ("faults", "[]"),
            ];
            let counters = run("money_in_flight", &overrides, 1).counters;
            [counters.messages_sent(), counters.flushes]
        };
        let (with, without) = (costs("1"), costs("0"));
        // A marker and its acknowledgement on each channel, and Take and Part for each service.
        assert_eq!(with[0] - without[0], 2 * services * services);
        assert_eq!(with[1] - without[1], services * services + 1);
    }
}

/// Explores every interleaving of one transfer, one backup and one restore.
fn explore(overrides: &[(&str, &str)], crashes: u16) -> SearchReport {
    let plan = BACKUP.scenario("small_cut", overrides);
    let budgets = Budgets { firings: Some(2), crashes, ..Budgets::default() };
    let model = WorldModel::new(&plan, WorldOptions { budgets, ..WorldOptions::default() });
    let explored =
        breadth_first(&model, &SearchOptions::default(), &mut |_| ControlFlow::Continue(()));
    assert_eq!(model.refused(), None);
    explored.report
}

/// Model-checks with up to `crashes` crashes and asserts no violation. Returns the number of
/// distinct states and the search depth.
fn states_and_depth(crashes: u16) -> (u32, u32) {
    let report = explore(&[], crashes);
    assert!(report.is_exhausted() && report.violations.is_empty(), "{:?}", report.violations);
    (report.distinct, report.depth())
}

#[test]
#[ignore = "slow"]
fn restored_ledgers_agree_in_every_interleaving() {
    assert_eq!(states_and_depth(0), (145_843, 30));
}

#[test]
#[ignore = "slow"]
fn restored_ledgers_agree_in_every_interleaving_with_a_crash() {
    assert_eq!(states_and_depth(1), (1_807_933, 32));
}

#[test]
#[ignore = "slow"]
fn restored_ledgers_can_diverge_without_fifo_delivery_or_channel_state() {
    for (step, property) in
        [("DeliverInOrder", "ledgers."), ("RestoreChannels", "ledgers.in_flight")]
    {
        let report = explore(&[("ablate", &format!("[\"{step}\"]"))], 0);
        assert!(report.violations[0].violation.property.starts_with(property), "{step}");
    }
}
