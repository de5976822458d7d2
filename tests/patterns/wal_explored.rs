//! Exhaustive exploration of a small write-ahead log, with every crash and every crash image.
//!
//! ```text
//!   small_log.ron ──explore──▶ exhausted, golden counts, recovery and reads hold
//!           └ without a step ──▶ its property is violated ──export──▶ a timed script of it
//! ```
//!
//! The golden state counts were recorded from a run, and change with the protocol, the definition
//! of a state and the checkers' state. Update a count only if you can explain the change. Each
//! count is listed with its budgets.

use crate::pattern::{scenario, violates};
use splitbrain::{
    base::{ids::Seed, text::source::EditedText},
    scenario::{
        load::load,
        plan::{ExpectationResult, Plan},
        registry::Registry,
    },
    search::{
        explore::{
            breadth_first::{ExploreResult, SearchEnd, SearchOptions, breadth_first},
            world::{Budgets, WorldModel, WorldOptions},
        },
        export::export,
    },
};
use std::ops::ControlFlow;

fn small_log(overrides: &[(&str, &str)]) -> Plan {
    scenario("wal/small_log", overrides)
}

/// The numbers of operations and crashes, and an optional limit on timer firings.
type Bounds = (usize, u16, Option<u32>);

fn explore(plan: &Plan, (operations, crashes, firings): Bounds) -> (WorldModel, ExploreResult) {
    let budgets = Budgets { crashes, firings, ..Budgets::default() };
    let options = WorldOptions { budgets, operations, ..WorldOptions::default() };
    let model = WorldModel::new(plan, options);
    let search = SearchOptions { states_max: 100_000_000, ..SearchOptions::default() };
    let explored = breadth_first(&model, &search, &mut |_| ControlFlow::Continue(()));
    assert_eq!(model.refused(), None);
    (model, explored)
}

/// Explores every interleaving and asserts no violation. Returns the state count and search depth.
fn explore_and_count(plan: &Plan, bounds: Bounds) -> (u32, u32) {
    let (model, explored) = explore(plan, bounds);
    let report = explored.report;
    assert!(report.is_exhausted() && report.violations.is_empty(), "{:?}", report.violations);
    let properties: Vec<_> = model.judged().iter().map(|property| property.name).collect();
    assert_eq!(properties.len(), 6, "{properties:?}");
    if bounds.1 > 0 {
        for property in ["recovery.prefix", "recovery.acknowledged"] {
            assert!(model.is_tested(property), "{property}");
        }
    }
    (report.distinct, report.depth())
}

#[test]
#[ignore = "slow"]
fn no_crash_loses_an_acknowledged_or_observed_write() {
    let budgets = [(1, 0), (1, 1), (2, 0), (2, 1), (1, 2), (2, 2), (3, 2), (3, 3)];
    let counted = budgets.map(|(operations, crashes)| {
        explore_and_count(&small_log(&[]), (operations, crashes, None))
    });
    let golden =
        [(11, 8), (80, 11), (38, 11), (337, 14), (178, 14), (903, 17), (11_091, 22), (19_629, 22)];
    assert_eq!(counted, golden);
}

#[test]
#[ignore = "slow"]
fn no_crash_in_a_checkpoint_loses_an_acknowledged_or_observed_write() {
    let plan = small_log(&[("protocol.checkpoint", "Every(\"50ms\")")]);
    assert_eq!(explore_and_count(&plan, (3, 2, Some(4))), (652_791, 35));
}

#[test]
fn exploration_finds_a_replayable_violation_when_a_wal_step_is_omitted() {
    // If a timer is set after the response, the shortest path has a crash inside a handler.
    let inside = r#"WhenIdle("50ms")"#;
    for (step, property, seal) in [
        ("ForceBeforeAcknowledge", "recovery.acknowledged", "Never"),
        ("ForceBeforeAcknowledge", "recovery.acknowledged", inside),
        ("SyncNames", "recovery.acknowledged", "Never"),
        ("ReadOnlyDurable", "recovery.read", "Never"),
    ] {
        let plan = small_log(&[
            ("protocol.seal", seal),
            ("ablate", &format!("[\"{step}\"]")),
            ("expect", &format!("Violates(\"{property}\")")),
        ]);
        let (model, explored) = explore(&plan, (2, 1, Some(0)));
        assert_eq!(explored.report.end, SearchEnd::Violated, "{step}");
        let found = &explored.report.violations[0];
        assert_eq!(found.violation.property, property, "{step}");
        let draft = export(&Registry::built_in(), &plan, &model, found)
            .unwrap_or_else(|error| panic!("{step}: {error}\n{:#?}", found.story));
        assert_eq!(
            draft.text().contains(r#"Deliver("Forced")"#),
            seal == inside,
            "{}",
            draft.text()
        );
        let written = load(&Registry::built_in(), "written", &EditedText::new(draft.text()));
        let written = written.unwrap_or_else(|error| panic!("{:?}", error.mistakes));
        for seed in [1, 7] {
            let (_, results) = written.runner().judge(Seed(seed));
            assert_eq!(
                written.expectation(&results),
                ExpectationResult::Yes,
                "{step}\n{}",
                draft.text()
            );
            assert!(violates(property, &results), "{step}: {results:?}");
        }
    }
}

#[test]
fn no_crash_splits_a_transfer_unless_a_step_of_undo_is_omitted() {
    for (ablate, crashes, is_violated) in
        [("[]", 2, false), (r#"["UndoLosers"]"#, 1, true), (r#"["LogCompensation"]"#, 2, true)]
    {
        let plan = scenario("wal/small_transfers", &[("ablate", ablate)]);
        let report = explore(&plan, (1, crashes, Some(4))).1.report;
        assert_eq!(report.end == SearchEnd::Violated, is_violated, "{ablate}");
        assert!(is_violated || report.is_exhausted(), "{ablate}");
    }
}
