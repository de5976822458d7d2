//! Tells a violation that the omitted steps explain from one that an exception does.
//!
//! ```text
//!   the same seed with all steps ──▶ passes: the steps │ the same violation: the exception
//! ```

use crate::{
    checkers::Witness,
    scenario::{plan::Plan, prelude::*},
};
use std::sync::Arc;

/// A rerun may have this many times the events of its run, which the violation may have ended early.
const EVENTS_GROWTH_MAX: u64 = 10;

impl Plan {
    /// Returns whether the omitted steps explain a violation, so that no exception does. A rerun with all
    /// steps decides. If it has another violation of the property, an omitted safeguard still explains this one.
    pub(in crate::scenario) fn is_explained_by_steps(
        &self,
        (setup, seed): (&RunSetup, Seed),
        (property, witness): (&str, &Witness),
        events: u64,
    ) -> bool {
        if setup.ablated == 0 {
            return false;
        }
        let mut runner = self.runner_of(Arc::new(RunSetup { ablated: 0, ..setup.clone() }));
        runner.set_event_limit(EVENTS_GROWTH_MAX * events);
        let (_, results) = runner.judge(seed);
        let result = results.iter().find(|result| result.property == property);
        let Some(Verdict::Violated(remaining)) = result.map(|result| &result.verdict) else {
            return true;
        };
        let mut steps = (0..).zip(self.catalog.steps);
        remaining.sentence != witness.sentence
            && steps.any(|(label, step)| setup.is_ablated(label) && step.guards == property)
    }
}
