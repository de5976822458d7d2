//! Tests whether a violation depends on the choices that a seed has made for a database.
//!
//! ```text
//!   a recorded failure with such a choice ──rerun with the usual choices──▶ still violated?
//! ```
//!
//! A story advises against a choice, such as the order of rows, only if the rerun does not fail.

use super::plan::Plan;
use crate::{
    base::ids::Seed,
    checkers::Verdict,
    engine::{
        faults::script::RandomDecision,
        observe::work::{RANDOM_CHOICES, Work},
        sim::{runner::Simulation, setup::RunSetup},
    },
};
use std::sync::Arc;

/// The rerun may have this many times the events of the run, which may itself have been cut off.
const EVENTS_GROWTH_MAX: u64 = 2;

impl Plan {
    /// Returns the properties that a recorded seed also violates without its databases' choices. It
    /// returns none if there was no choice, or if a rerun would start the user's program again.
    pub(super) fn violated_without_choices(
        &self,
        setup: &RunSetup,
        seed: Seed,
        recorded: &dyn Simulation,
    ) -> Vec<&'static str> {
        let has_chosen =
            recorded.record().work.iter().any(|note| matches!(note.work, Work::Chose { .. }));
        if !has_chosen || self.catalog.uses_processes() {
            return Vec::new();
        }

        let mut usual = setup.clone();
        for decision in recorded.decisions() {
            if let RandomDecision::Choice(key, label, _) = decision
                && label == RANDOM_CHOICES
            {
                usual.script.decide_choice(*key, 0);
            }
        }
        let mut runner = self.runner_of(Arc::new(usual));
        runner.set_event_limit(EVENTS_GROWTH_MAX * recorded.counters().events);
        let (_, results) = runner.judge(seed);
        let violated = results.iter().filter(|it| matches!(it.verdict, Verdict::Violated(_)));
        violated.map(|result| result.property).collect()
    }
}
