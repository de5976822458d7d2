//! Exhaustive exploration of a small failover, which an operator may start at any moment.
//!
//! ```text
//!   small_failover.ron ──explore──▶ exhausted, golden counts, nothing acknowledged is lost
//!           └ without a step ──▶ the step's property is violated
//!   small_lease.ron ──explore──▶ bounded search: nothing is lost within the bound
//! ```
//!
//! The golden state counts were recorded from a run, and change with the protocol, the definition
//! of a state and the checkers' state. Update a count only if you can explain the change. Each
//! count is listed with its budgets.

use crate::pattern::scenario;
use splitbrain::{
    engine::untimed::TimerOrder,
    search::explore::{
        breadth_first::{ExploreResult, SearchOptions, breadth_first},
        world::{Budgets, Network, WorldModel, WorldOptions},
    },
};
use std::ops::ControlFlow;

/// The numbers of operations, crashes and timer firings.
type Bounds = (usize, u16, u32);

fn explore(overrides: &[(&str, &str)], (operations, crashes, firings): Bounds) -> ExploreResult {
    let plan = scenario("primary_replica/small_failover", overrides);
    let budgets = Budgets { crashes, firings: Some(firings), ..Budgets::default() };
    let options = WorldOptions { budgets, operations, ..WorldOptions::default() };
    let model = WorldModel::new(&plan, options);
    let explored =
        breadth_first(&model, &SearchOptions::default(), &mut |_| ControlFlow::Continue(()));
    assert_eq!(model.refused(), None);
    explored
}

#[test]
#[ignore = "slow"]
fn manual_failover_loses_no_acknowledged_write_in_any_interleaving() {
    let report = explore(&[], (2, 0, 1)).report;
    assert!(report.is_exhausted() && report.violations.is_empty(), "{:?}", report.violations);
    assert_eq!((report.distinct, report.depth()), (95_621, 34));
}

#[test]
fn exploration_finds_a_lost_write_if_the_primary_does_not_await_replicas() {
    let report = explore(&[("ablate", r#"["AwaitReplicas"]"#)], (2, 0, 1)).report;
    assert!(!report.violations.is_empty());
}

#[test]
#[ignore = "slow"]
fn no_acknowledged_write_is_lost_at_any_crash_point() {
    let report = explore(&[], (1, 1, 1)).report;
    assert!(report.is_exhausted() && report.violations.is_empty(), "{:?}", report.violations);
    assert_eq!((report.distinct, report.depth()), (65_414, 31));
}

/// Model-checks the lease scenario up to `states_max` states, and asserts no violation. Its state
/// space is too large to search exhaustively.
fn explore_leases(states_max: u32) {
    let plan = scenario("primary_replica/small_lease", &[]);
    let budgets = Budgets { crashes: 1, firings: Some(2), ..Budgets::default() };
    let (network, timers) = (Network::Multiset, TimerOrder::Ordered);
    let model = WorldModel::new(
        &plan,
        WorldOptions { budgets, network, timers, ..WorldOptions::default() },
    );
    let options = SearchOptions { states_max, ..SearchOptions::default() };
    let explored = breadth_first(&model, &options, &mut |_| ControlFlow::Continue(()));
    assert_eq!(model.refused(), None);
    let report = explored.report;
    assert!(report.violations.is_empty(), "{:?}", report.violations);
    assert_eq!(report.distinct, states_max, "the state space is now exhausted; assert its size");
}

#[test]
#[ignore = "slow"]
fn leases_are_safe_under_crashes_in_a_shallow_exploration() {
    explore_leases(20_000);
}

#[test]
#[ignore = "slow"]
fn leases_are_safe_under_crashes_in_a_deep_exploration() {
    explore_leases(3_000_000);
}
