//! Builds the witness of a counterexample, with citations that refer to steps of the path.
//!
//! ```text
//!   path ──steps──▶ signals, numbered by step ──▶ fresh checkers ──finish──▶ citations
//! ```
//!
//! During the search, checkers only report that a property is violated. The witness is computed
//! once, for the reported path, with the same code as in timed runs.

use super::{
    WorldTransition, clients::OperationStage, operation_index,
    successors::clients::completion_signals,
};
use crate::{
    base::{ids::EventId, time::Time},
    checkers::{EndOfRun, Verdict, Witness},
    engine::events::{
        operations::{HistoryEntry, OpOutcome},
        signal::{Signal, SignalKind},
    },
    scenario::{custom_history::expand_citations, plan::Plan},
    search::explore::{breadth_first::Counterexample, monitors::PATH_END, prelude::*},
};

/// An event cited as evidence of a violation.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CitedStep {
    /// The step number in the path, starting at 1.
    pub step: u32,
    /// The node and the event, such as `p1 decided abort on t1`.
    pub what: String,
}

impl WorldModel {
    /// Returns the events that the checkers cite for a counterexample. Empty if they do not report
    /// the violation.
    pub fn witness(&self, plan: &Plan, counterexample: &Counterexample) -> Vec<CitedStep> {
        let citations =
            self.recompute_witness(plan, counterexample).map_or_else(Vec::new, |one| one.citations);
        let cited = citations.into_iter().map(|citation| {
            let node_name = citation.node.map(|node| format!("{} ", self.catalog.node(node)));
            let description = format!("{}{}", node_name.unwrap_or_default(), citation.says);
            CitedStep { step: citation.event.0, what: description }
        });
        cited.collect()
    }

    /// Computes the normalized form of a counterexample's witness with `shape`, if there is a
    /// witness.
    pub fn witness_shape<T>(
        &self,
        plan: &Plan,
        counterexample: &Counterexample,
        shape: impl FnOnce(&Witness) -> T,
    ) -> Option<T> {
        self.recompute_witness(plan, counterexample).as_ref().map(shape)
    }

    fn recompute_witness(&self, plan: &Plan, counterexample: &Counterexample) -> Option<Witness> {
        let mut checkers = plan.checkers();
        let signals = self.signals(counterexample);
        for signal in &signals {
            for checker in &mut checkers {
                checker.on_signal(signal);
            }
        }
        let finish = EndOfRun { end: &PATH_END, waiting: &[], history: &[] };
        let mut judgements = checkers.iter_mut().flat_map(|checker| checker.finish(&finish));
        let result = judgements.find(|one| one.property == counterexample.violation.property)?;
        match result.verdict {
            Verdict::Violated(mut witness) => {
                expand_citations(&self.catalog, &mut witness, &signals);
                Some(witness)
            }
            _ => None,
        }
    }

    /// Returns the checker events along a counterexample's path, with step numbers as event ids.
    fn signals(&self, counterexample: &Counterexample) -> Vec<Signal> {
        let mut signals = Vec::new();
        for (index, (state, step)) in self.steps(&counterexample.path).into_iter().enumerate() {
            let event = EventId(index as u32 + 1);
            // Give each step its own timestamp, since simultaneous events would count as
            // concurrent.
            let at = Time::from_nanos(u64::from(event.0));
            let emitted = self.step_signals(&state, step);
            signals.extend(emitted.into_iter().map(|what| Signal { at, event, what }));
        }
        signals
    }

    fn step_signals(&self, state: &WorldState, step: WorldTransition) -> Vec<SignalKind> {
        let cache = self.cache.borrow();
        match step {
            WorldTransition::Node { outcome_id, .. } => {
                cache.untimed.outcome(outcome_id).signals.clone()
            }
            WorldTransition::Compound { .. } => unreachable!("a path is split into single steps"),
            WorldTransition::Invoke(op, to) => {
                let entry = self.asked[operation_index(&self.asked, op)].entry;
                self.invocation_signals(&HistoryEntry { node: to.unwrap_or(entry.node), ..entry })
            }
            WorldTransition::Respond(op, number) => {
                let index = operation_index(&self.asked, op);
                if state.operations[index].stage != OperationStage::Pending
                    || self.followed_redirect(state, index, number).is_some()
                {
                    return Vec::new();
                }
                let (outcome, source) = self.completion(state, index, number);
                completion_signals(op, outcome, source)
            }
            WorldTransition::TimeOut(op) => vec![SignalKind::Ended(op, OpOutcome::Unknown)],
            WorldTransition::Retry(..)
            | WorldTransition::DropAtDownNode(_)
            | WorldTransition::Lose(_)
            | WorldTransition::Duplicate(_) => Vec::new(),
        }
    }
}
