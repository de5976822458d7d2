//! The single steps of an explored path, and what they say about timed runs.
//!
//! ```text
//!   path of compounds ──▶ one step per handler, sync, crash and boot ──▶ story · witness · actions
//! ```
//!
//! The model lets any message wait. A timed run delivers a node's message to itself at once, and keeps
//! the order of a FIFO link. This module prefers counterexamples that respect the first, and finds the
//! step that breaks the second.

use super::{WorldTransition, compound::NodeStep, operation_index};
use crate::{
    base::{ids::NodeId, table::Table},
    engine::untimed::{MessageId, NodeInput},
    search::explore::{
        breadth_first::{Counterexample, SearchOptions, breadth_first},
        model::{Path, nth_initial, replay},
        prelude::*,
    },
};
use std::ops::ControlFlow;

/// The bound on the second search for a counterexample, which keeps its states in memory.
const SECOND_SEARCH_STATES_MAX: u32 = 1_000_000;

/// The messages of one link in the order of their sends, and the position of the latest delivered.
#[derive(Default)]
struct Link {
    sent: Vec<MessageId>,
    delivered: usize,
}

impl WorldModel {
    /// Returns each single step of a path, with the state before it.
    ///
    /// # Panics
    /// If the path is invalid for this model.
    pub(super) fn steps(&self, path: &Path) -> Vec<(WorldState, WorldTransition)> {
        let states = replay(self, path).expect("the path is valid for this model");
        let mut steps = Vec::new();
        for (state, &ordinal) in states.into_iter().zip(&path.steps) {
            let transition = self.transition_at(&state, ordinal);
            steps.extend(self.single_steps(state, transition));
        }
        self.name_receivers(&mut steps);
        steps
    }

    /// Returns every property that the last state of a path violates. A counterexample names only one.
    pub(crate) fn violated_at_end(&self, path: &Path) -> Vec<&'static str> {
        let states = replay(self, path).expect("the path is valid for this model");
        let last = states.last().expect("a path has an initial state");
        let cache = self.cache.borrow();
        let mut violated = cache.monitors.violated(last.monitor).to_vec();
        if let Some((invariants, id)) = cache.invariants.as_ref().zip(last.invariants) {
            violated.extend(invariants.violations(id).iter().map(|(name, _)| *name));
        }
        violated
    }

    /// Gives each invocation whose receiver was left open the node at which its request arrives.
    fn name_receivers(&self, steps: &mut [(WorldState, WorldTransition)]) {
        for index in 0..steps.len() {
            let WorldTransition::Invoke(op, None) = steps[index].1 else { continue };
            let arrival = steps[index..].iter().find_map(|(_, step)| match *step {
                WorldTransition::Node { node, stimulus, .. }
                    if stimulus == NodeInput::Request(op) =>
                {
                    Some(node)
                }
                _ => None,
            });
            let planned = self.asked[operation_index(&self.asked, op)].entry.node;
            steps[index].1 = WorldTransition::Invoke(op, Some(arrival.unwrap_or(planned)));
        }
    }

    /// Splits a compound into its steps.
    pub(super) fn single_steps(
        &self,
        mut state: WorldState,
        transition: WorldTransition,
    ) -> Vec<(WorldState, WorldTransition)> {
        let WorldTransition::Compound { node, compound, restart } = transition else {
            return vec![(state, transition)];
        };
        let cache = &mut *self.cache.borrow_mut();
        let parts = cache.compounds.steps(compound).to_vec();
        let mut steps = Vec::new();
        for step @ NodeStep { input, transition } in parts.into_iter().chain(restart) {
            let single = WorldTransition::Node { node, stimulus: input, outcome_id: transition };
            steps.push((state.clone(), single));
            state.apply(self, cache, node, step);
        }
        steps
    }

    /// Completes a counterexample that a search of this model has found: its story gets one line for
    /// each of [`Self::acts`].
    ///
    /// If a reduced path lets a node's message to itself wait, a path without that is searched for, and
    /// replaces it. The model then keeps to such paths.
    pub fn complete(&self, found: &mut Counterexample) {
        if self.mode.is_reduced && self.delayed_local_message(&found.path).is_some() {
            self.delivers_local_first.set(true);
            let options =
                SearchOptions { states_max: SECOND_SEARCH_STATES_MAX, ..SearchOptions::default() };
            let mut report =
                breadth_first(self, &options, &mut |_| ControlFlow::Continue(())).report;
            match report.violations.pop() {
                Some(other) if other.violation.property == found.violation.property => {
                    *found = other;
                }
                _ => self.delivers_local_first.set(false),
            }
        }
        let steps = self.steps(&found.path);
        found.story =
            steps.iter().map(|(state, it)| self.describe_transition(state, *it)).collect();
    }

    /// Returns the number of the first step that precedes the delivery of a node's message to itself.
    pub(crate) fn delayed_local_message(&self, path: &Path) -> Option<usize> {
        // The node whose handler of such a message has been the latest step.
        let mut busy = None;
        for (number, (state, step)) in (1..).zip(self.steps(path)) {
            busy = match step {
                WorldTransition::Node { node, stimulus: NodeInput::Local(_), .. } => Some(node),
                WorldTransition::Node { node, stimulus: NodeInput::Durable, .. } => {
                    let at = state.nodes[usize::from(node.0)];
                    let is_blocked = !self.cache.borrow().untimed.situation(at).takes_input;
                    busy.filter(|busy| *busy == node && is_blocked)
                }
                _ => None,
            };
            if busy.is_none() && self.node_with_local_message(&state).is_some() {
                return Some(number);
            }
        }
        None
    }

    /// Returns whether a path delivers a message more often than it sends it.
    pub(crate) fn needs_duplicate(&self, path: &Path) -> bool {
        let steps = self.steps(path);
        let Some((start, _)) = steps.first() else { return false };
        let cache = self.cache.borrow();
        let mut in_flight: Vec<MessageId> = start.messages.iter().map(|it| it.message).collect();
        for (_, step) in &steps {
            let WorldTransition::Node { stimulus, outcome_id, .. } = *step else { continue };
            if let NodeInput::Deliver(message) = stimulus {
                let Some(position) = in_flight.iter().position(|it| *it == message) else {
                    return true;
                };
                in_flight.swap_remove(position);
            }
            in_flight.extend(&cache.untimed.outcome(outcome_id).sent);
        }
        false
    }

    /// Returns the first node that could handle a message from itself.
    pub(super) fn node_with_local_message(&self, state: &WorldState) -> Option<NodeId> {
        let cache = self.cache.borrow();
        let nodes = state.nodes.iter().map(|at| cache.untimed.situation(*at));
        nodes.filter(|it| it.takes_input && !it.local.is_empty()).map(|it| it.node).next()
    }

    /// Returns the number of the first step that delivers a message after a later one of its link,
    /// among the links for which `is_fifo` holds.
    pub(crate) fn first_reordering(
        &self,
        path: &Path,
        is_fifo: &dyn Fn(NodeId, NodeId) -> bool,
    ) -> Option<usize> {
        let steps = self.steps(path);
        let start = nth_initial(self, path.start)?;
        let cache = self.cache.borrow();
        let ends = |message| {
            let info = cache.untimed.message(message);
            (info.from, info.to)
        };
        let mut links = Table::<(NodeId, NodeId), Link>::new();
        // The order of the messages of the first boots is not recorded, so any is accepted.
        let unordered: Vec<MessageId> = start.messages.iter().map(|it| it.message).collect();

        for (number, (_, step)) in (1..).zip(steps) {
            let WorldTransition::Node { stimulus, outcome_id, .. } = step else { continue };
            if let NodeInput::Deliver(message) = stimulus
                && !unordered.contains(&message)
            {
                let (from, to) = ends(message);
                let link = links.entry_or_default((from, to));
                match link.sent[link.delivered..].iter().position(|sent| *sent == message) {
                    Some(skipped) => link.delivered += skipped,
                    None if is_fifo(from, to) => return Some(number),
                    None => {}
                }
            }
            for &message in &cache.untimed.outcome(outcome_id).sent {
                links.entry_or_default(ends(message)).sent.push(message);
            }
        }
        None
    }
}
