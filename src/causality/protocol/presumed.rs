//! The steps that a story requires if its violation has no slice, or only a part of one.
//!
//! ```text
//!   always                    the last changes of leader
//!   a search that gave up     the needed turns that it had found
//!   the run's end, by facts   each timeout that has changed the course of a subject, with its decision
//!   the run's end, by states  each cited handler, and the messages that led to it
//! ```
//!
//! By their distance from the witness, these steps would compete with routine work and often lose.

use super::{ProtocolGraph, sliced::Steps};
use crate::causality::{faults::node_at, prelude::*};

/// A longer chain of messages is an exchange that keeps itself going, such as a token's.
const CHAIN_MAX: usize = 6;
/// A partial slice with more steps mostly fills a log or raises a counter, which only trimming removes.
const PARTIAL_STEPS_MAX: usize = 24;

impl ProtocolGraph<'_> {
    pub(super) fn presumed_steps(&self) -> Steps {
        let mut required = match (self.is_waiting, self.follows_states()) {
            (false, _) => Vec::new(),
            (true, false) => self.deciding_timeouts(),
            (true, true) => self.chains_of_cited_turns(),
        };
        required.extend(self.elections().iter().map(|edge| edge.to));
        if let Some(partial) = self.partial_slice {
            let steps: Set<Vertex> = self.sliced_steps(partial).required.into_iter().collect();
            if steps.len() <= PARTIAL_STEPS_MAX {
                required.extend(steps.iter().copied());
            }
        }
        Steps { required, context: Vec::new() }
    }

    /// Returns the first timer of each type whose handler has logged a decision that no fact reports, and
    /// that record.
    fn deciding_timeouts(&self) -> Vec<Vertex> {
        let mut types = Set::new();
        let mut steps = Vec::new();
        for timer in self.own_entries().filter(|entry| entry.kind == TraceKind::Timer) {
            let own = self.turns.steps(timer.event);
            if let Some(record) = own.iter().rfind(|it| matches!(it, Vertex::Record(_)))
                && !own.iter().any(|it| matches!(it, Vertex::Fact(_)))
                && types.insert((timer.who, timer.label))
            {
                steps.extend([Vertex::Timer(timer.event), *record]);
            }
        }
        steps
    }

    fn chains_of_cited_turns(&self) -> Vec<Vertex> {
        let sender = |input: &&TraceEntry| {
            let is_message =
                input.kind == TraceKind::Deliver && node_at(self.run, input.peer).is_some();
            self.turns.input(input.cause).filter(|_| is_message)
        };
        let mut steps = Vec::new();
        for cited in &self.cited_turns() {
            let chain = std::iter::successors(Some(self.entry(*cited)), sender);
            steps.extend(chain.take(CHAIN_MAX).map(|input| Vertex::Turn(input.event)));
        }
        steps
    }
}
