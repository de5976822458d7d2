//! Migration: swarms, crashes in every phase, and exhaustive exploration.
//!
//! ```text
//!   swarm.ron × seeds ──▶ guarantees hold and are exercised, each fault class effective
//!                    └──▶ crashes of each node in each of the seven phases, counted
//!   small_move.ron ──explore──▶ exhausted, golden counts
//! ```

use crate::pattern::{Pattern, check_seeds, check_seeds_with_sink, checks_rates, swarm_seeds};
use splitbrain::{
    base::{ids::NodeId, time::Time},
    engine::{
        events::{
            custom::FactDecoder,
            signal::{Signal, SignalKind},
        },
        sim::world::SignalSink,
    },
    search::explore::{
        breadth_first::{SearchEnd, SearchOptions, SearchReport, breadth_first},
        world::{Budgets, WorldModel, WorldOptions},
    },
    vocabulary::patterns::Moves,
};
use std::{collections::BTreeMap, ops::ControlFlow};

const MIGRATION: Pattern = Pattern { folder: "migration" };

/// Crash counts by phase and node.
struct CrashCounts {
    decoder: FactDecoder,
    phase: u32,
    last: Time,
    crashes: BTreeMap<(u32, NodeId), u64>,
}

impl SignalSink for CrashCounts {
    fn on_signal(&mut self, signal: &Signal) {
        if signal.at < self.last {
            self.phase = 1; // A new run has started.
        }
        self.last = signal.at;
        let decoded = self.decoder.feed(signal).filter(|decoded| !decoded.replayed);
        if let Some(moves) = decoded.and_then(|decoded| decoded.said.decode::<Moves>()) {
            self.phase = moves.phase;
        }
        if let SignalKind::Crashed(node) = signal.what {
            *self.crashes.entry((self.phase, node)).or_default() += 1;
        }
    }
}

#[test]
#[ignore = "slow"]
fn a_migration_is_invisible_to_clients_with_any_crash_in_any_phase() {
    let seeds = swarm_seeds();
    let (decoder, crashes) = (FactDecoder::default(), BTreeMap::new());
    let mut struck = CrashCounts { decoder, phase: 1, last: Time::ZERO, crashes };
    let coverage = check_seeds_with_sink(&mut struck, &MIGRATION.scenario("swarm", &[]), seeds);
    coverage.assert_exercised(8, seeds * 8 / 10).assert_effective(6, seeds / 100);
    coverage.assert_crashes_inside(seeds / 4, seeds / 20);
    println!("crashes by phase and node: {:?}", struck.crashes);
    for phase in 1..=7 {
        for node in (0..4).map(NodeId) {
            let crashes = struck.crashes.get(&(phase, node)).copied().unwrap_or(0);
            assert!(
                !checks_rates() || crashes > seeds / 1_000,
                "too few crashes of {node} in phase {phase}: {crashes}"
            );
        }
    }
}

#[test]
fn splitting_a_shared_database_by_events_is_invisible_to_clients() {
    let seeds = swarm_seeds();
    let coverage = check_seeds(&MIGRATION.scenario("swarm_events", &[]), seeds / 5);
    coverage.assert_exercised(8, seeds * 8 / 50).assert_effective(5, seeds / 500);
}

/// Explores every interleaving of this many operations.
fn explore(omitted_steps: &str, operations: usize) -> SearchReport {
    let plan = MIGRATION.scenario("small_move", &[("ablate", omitted_steps)]);
    let budgets = Budgets { firings: Some(0), ..Budgets::default() };
    let options = WorldOptions { budgets, operations, ..WorldOptions::default() };
    let model = WorldModel::new(&plan, options);
    let explored =
        breadth_first(&model, &SearchOptions::default(), &mut |_| ControlFlow::Continue(()));
    assert_eq!(model.refused(), None);
    explored.report
}

/// Returns the number of states and the depth, and asserts that no state has a violation.
fn states_and_depth(operations: usize) -> (u32, u32) {
    let report = explore("[]", operations);
    assert!(report.is_exhausted() && report.violations.is_empty(), "{:?}", report.violations);
    (report.distinct, report.depth())
}

#[test]
fn both_stores_agree_in_every_interleaving_of_a_write_and_a_migration() {
    assert_eq!(states_and_depth(1), (2_733, 61));
}

#[test]
#[ignore = "slow"]
fn a_read_returns_the_last_write_in_every_interleaving_with_a_migration() {
    assert_eq!(states_and_depth(2), (94_050, 68));
}

#[test]
fn the_stores_can_diverge_if_a_phase_does_not_wait_for_writes() {
    let report = explore(r#"["FinishWrites"]"#, 1);
    assert_eq!(report.end, SearchEnd::Violated);
    assert_eq!(report.violations[0].violation.property, "stores_agree");
}
