//! Soft deletes: the swarm and the cost of deleted rows.
//!
//! ```text
//!   swarm.ron × seeds ──▶ guarantees hold and are exercised, each fault class effective
//!   small_table.ron ──explore──▶ exhausted, golden counts, no read returns a deleted row
//! ```

use crate::pattern::{Pattern, check_seeds, swarm_seeds};
use splitbrain::search::explore::{
    breadth_first::{SearchEnd, SearchOptions, SearchReport, breadth_first},
    world::{Budgets, WorldModel, WorldOptions},
};
use std::ops::ControlFlow;

const SOFT_DELETE: Pattern = Pattern { folder: "soft_delete" };

#[test]
#[ignore = "slow"]
fn constraints_hold_with_soft_deleted_rows_under_random_faults() {
    let seeds = swarm_seeds();
    let held = check_seeds(&SOFT_DELETE.scenario("swarm", &[]), seeds);
    held.assert_exercised(6, seeds * 9 / 10).assert_effective(6, seeds / 20);
    held.assert_crashes_inside(seeds / 2, seeds / 20);
}

#[test]
fn a_retried_request_takes_effect_once() {
    // Without restored and purged rows a table is a register for each account.
    let overrides = [
        ("clients", r#"(timeout: "20ms", attempts_max: 5, retry: Fixed("5ms"))"#),
        ("workload.appends", "\"0%\""),
        ("workload.restores", "\"0%\""),
        ("checks", "[Linearizable]"),
    ];
    check_seeds(&SOFT_DELETE.scenario("swarm", &overrides), swarm_seeds() / 5);
}

/// Explores every interleaving of `small_table` with this many client operations and crashes.
fn explore(overrides: &[(&str, &str)], operations: usize, crashes: u16) -> SearchReport {
    let plan = SOFT_DELETE.scenario("small_table", overrides);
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
fn no_read_returns_a_deleted_account_in_any_interleaving() {
    let counted = [(5, 0), (3, 1)].map(|(operations, crashes)| {
        let report = explore(&[], operations, crashes);
        assert!(report.is_exhausted() && report.violations.is_empty(), "{:?}", report.violations);
        (report.distinct, report.depth())
    });
    assert_eq!(counted, [(32_218, 22), (8_667, 16)]);
}

#[test]
fn exploration_finds_a_read_of_a_deleted_account_without_the_deleted_filter() {
    let report = explore(&[("ablate", r#"["FilterDeleted"]"#)], 3, 0);
    assert_eq!(report.end, SearchEnd::Violated);
    assert_eq!(report.violations[0].violation.property, "soft_delete.unseen");
}
