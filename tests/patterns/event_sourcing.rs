//! Event sourcing: the swarm and exhaustive exploration of small configurations.
//!
//! ```text
//!   swarm.ron × seeds ──▶ guarantees hold and are exercised, each fault class effective
//!   scripted requests ──▶ the expected balances
//!   small_account.ron, small_partitions.ron ──explore──▶ exhausted, golden counts
//! ```

use crate::pattern::{Pattern, assert_reach, check_seeds, scenario, swarm_seeds};
use splitbrain::{
    base::ids::Seed,
    engine::events::operations::OpOutcome,
    search::explore::{
        breadth_first::{SearchEnd, SearchOptions, SearchReport, breadth_first},
        world::{Budgets, Network, WorldModel, WorldOptions},
    },
};
use std::ops::ControlFlow;

const EVENT_SOURCING: Pattern = Pattern { folder: "event_sourcing" };

#[test]
#[ignore = "slow"]
fn balances_equal_the_sum_of_their_events_under_random_faults() {
    let seeds = swarm_seeds();
    let coverage = check_seeds(&EVENT_SOURCING.scenario("swarm", &[]), seeds);
    coverage.assert_exercised(10, seeds * 9 / 10).assert_effective(6, seeds / 20);
    coverage.assert_crashes_inside(seeds / 2, seeds / 20);
}

#[test]
#[ignore = "slow"]
fn every_property_holds_while_partitions_are_added_and_clocks_are_set_back() {
    let seeds = swarm_seeds();
    let coverage = check_seeds(&EVENT_SOURCING.scenario("swarm_partitions", &[]), seeds);
    coverage.assert_exercised(11, seeds * 8 / 10).assert_effective(7, seeds / 20);
}

#[test]
fn historical_balances_do_not_depend_on_snapshots_granularity_or_partitions() {
    for settings in
        ["", "snapshots: 1, increments: 5", "granularity: 3, snapshots: 2", "partitions: 2"]
    {
        let protocol = format!("EventSourcing(timestamps: Recorded, {settings})");
        let plan = EVENT_SOURCING.scenario("the_balance_at_a_time", &[("protocol", &protocol)]);
        let mut runner = plan.runner();
        _ = runner.judge(Seed(1));
        let ends: Vec<_> = runner.simulation().history()[3..]
            .iter()
            .map(|invocation| invocation.ending.map(|(_, end)| end))
            .collect();
        let cents = |cents| Some(OpOutcome::Ok(Some(cents)));
        assert_eq!(
            ends,
            [cents(0), cents(1000), cents(600), Some(OpOutcome::NotDone)],
            "{settings}"
        );
    }
}

#[test]
#[ignore = "slow"]
fn each_repaired_event_sourcing_incident_passes_its_checks() {
    let seeds = swarm_seeds();
    for (incident, property) in [
        ("a_subscription_skips_an_event", "publication.no_loss"),
        ("a_snapshot_outlives_its_schema", "event_streams.state"),
        ("a_projection_counts_an_event_twice", "read_models.projection"),
    ] {
        let coverage =
            check_seeds(&scenario(&format!("incidents/{incident}_repaired"), &[]), seeds / 5);
        assert_reach(coverage.exercised[property] == seeds / 5, format_args!("{incident}"));
    }
}

/// Explores every interleaving of this many operations and crashes.
fn explore(omitted_steps: &str, operations: usize, crashes: u16) -> SearchReport {
    let budgets = Budgets { crashes, firings: Some(0), ..Budgets::default() };
    explore_with_budgets(budgets, "small_account", omitted_steps, operations)
}

fn explore_with_budgets(
    budgets: Budgets,
    name: &str,
    omitted_steps: &str,
    operations: usize,
) -> SearchReport {
    let plan = EVENT_SOURCING.scenario(name, &[("ablate", omitted_steps)]);
    let network = Network::Multiset;
    let options = WorldOptions { network, budgets, operations, ..WorldOptions::default() };
    let model = WorldModel::new(&plan, options);
    let explored =
        breadth_first(&model, &SearchOptions::default(), &mut |_| ControlFlow::Continue(()));
    assert_eq!(model.refused(), None);
    explored.report
}

#[test]
#[ignore = "slow"]
fn no_interleaving_leaves_a_stream_gap_or_overdraws_an_account() {
    let counted = [(2, 0), (3, 0), (4, 0), (2, 1)].map(|(operations, crashes)| {
        let report = explore("[]", operations, crashes);
        assert!(report.is_exhausted() && report.violations.is_empty(), "{:?}", report.violations);
        (report.distinct, report.depth())
    });
    assert_eq!(counted, [(269, 20), (2_184, 28), (20_642, 35), (2_938, 24)]);
}

#[test]
#[ignore = "slow"]
fn exploration_finds_a_stream_gap_or_overdraft_when_a_step_is_omitted() {
    for (step, property) in
        [("CheckVersion", "event_streams.gapless"), ("JudgeAgain", "event_streams.rules")]
    {
        let report = explore(&format!("[\"{step}\"]"), 4, 0);
        assert_eq!(report.end, SearchEnd::Violated, "{step}");
        assert_eq!(report.violations[0].violation.property, property);
    }
}

#[test]
#[ignore = "slow"]
fn stream_migration_is_safe_in_every_interleaving_and_needs_each_step() {
    let explore = |omitted: &str| {
        let budgets = Budgets { crashes: 1, firings: Some(1), ..Budgets::default() };
        explore_with_budgets(budgets, "small_partitions", omitted, 2)
    };
    let report = explore("[]");
    assert!(report.is_exhausted() && report.violations.is_empty(), "{:?}", report.violations);
    assert_eq!((report.distinct, report.depth()), (195_287, 33));
    for step in ["MoveEvents", "FenceMoved", "ForceSealed", "ForceAdopted"] {
        let report = explore(&format!("[\"{step}\"]"));
        assert_eq!(report.violations[0].violation.property, "event_streams.gapless", "{step}");
    }
}
