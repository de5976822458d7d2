//! Enumerates the successors of a `WorldState` in a stable order.
//!
//! ```text
//!   node by node: boot │ messages, calls, requests, timers · disk · crash     with every outcome
//!   clients: invoke, receive, time out, retry      multiset network: lose, duplicate
//! ```
//!
//! Every successor is built in the same scratch state, so a step to a visited state does not
//! allocate. An ordinal has the event number in its high bits and the outcome index in its low
//! bits, so one step can be replayed without running the other handlers. Events are sorted by key,
//! so all models of a scenario number them identically.

pub(super) mod clients;
mod reduced;

use super::{
    ExploreError, InFlightMessage, ModelCache, Network, WorldTransition, compound::NodeStep,
    operation_index,
};
use crate::{
    base::ids::NodeId,
    engine::{
        faults::CrashMode,
        untimed::{DiskActivity, LocalStateId, MessageId, NodeInput, NodeStepper, NodeTransition},
    },
    search::explore::{monitors::SignalSource, prelude::*},
};
use std::cell::Ref;

/// The number of low bits of an ordinal that hold the outcome index.
const OUTCOME_BITS: u32 = 19;

/// A callback that receives each step and its successor state.
type OnSuccessor<'a> = dyn FnMut(Ordinal, WorldTransition, &WorldState) + 'a;

/// Enumerates the steps that are enabled in one state.
pub(super) struct SuccessorGenerator<'a> {
    model: &'a WorldModel,
    state: &'a WorldState,
    next: &'a mut WorldState,
    /// The number of the current event, starting at 1.
    event: u32,
    /// If set, all other steps are skipped.
    only: Option<Ordinal>,
    emit: &'a mut OnSuccessor<'a>,
}

impl<'a> SuccessorGenerator<'a> {
    pub(super) fn new(
        model: &'a WorldModel,
        state: &'a WorldState,
        next: &'a mut WorldState,
        found: &'a mut OnSuccessor<'a>,
    ) -> Self {
        Self { model, state, next, event: 0, only: None, emit: found }
    }

    /// Generates the successors for all enabled transitions.
    pub(super) fn all(&mut self) {
        if self.model.refused().is_some() {
            return;
        }
        if self.model.ignores_clients && self.eager_client_step() {
            return;
        }
        if self.model.delivers_local_first.get() && self.eager_local_step() {
            return;
        }
        let postpones = self.may_postpone();
        self.for_each_node(if postpones { Self::postponing_steps } else { Self::node_steps });
        if self.model.ignores_clients {
            self.token_steps();
        } else {
            self.client_steps();
        }
        if self.model.options.network == Network::Multiset {
            self.network_fault_steps();
        }
        // An invariant that reads states after one of these steps must also see the quiet deliveries.
        if postpones && (self.only.is_some() || self.has_read_states()) {
            self.for_each_node(Self::node_steps);
        }
    }

    fn for_each_node(&mut self, steps: fn(&mut Self, NodeId)) {
        for node in 0..self.state.nodes.len() {
            if self.only.is_some_and(|only| only.0 >> OUTCOME_BITS <= self.event) {
                return;
            }
            steps(self, NodeId(node as u16));
        }
    }

    /// Generates the successor for a single transition.
    pub(super) fn only(&mut self, ordinal: Ordinal) {
        self.only = Some(ordinal);
        self.all();
    }

    /// Advances to the next event, and returns whether to execute it.
    fn next_event(&mut self) -> bool {
        self.event += 1;
        assert!(
            self.event >> (u32::BITS - OUTCOME_BITS) == 0,
            "a state has fewer than 8,192 events"
        );
        self.only.is_none_or(|only| only.0 >> OUTCOME_BITS == self.event)
    }

    /// Iterates over the distinct messages in flight.
    fn messages_in_flight(&self) -> impl Iterator<Item = InFlightMessage> + use<'a> {
        self.state
            .messages
            .chunk_by(|one, other| one.message == other.message)
            .map(|copies| copies[0])
    }

    fn node_steps(&mut self, node: NodeId) {
        let at = self.state.nodes[usize::from(node.0)];
        let (is_up, takes_input, disk) = {
            let cache = self.model.cache.borrow();
            let situation = cache.untimed.situation(at);
            (situation.is_up, situation.takes_input, situation.disk)
        };
        if !is_up {
            if self.model.restarts(node) {
                self.stimulate(node, NodeInput::Boot);
            }
            return self.drop_steps(node);
        }
        if takes_input {
            self.input_steps(node, at);
        }
        if disk != DiskActivity::Idle {
            self.stimulate(node, NodeInput::Durable);
        }
        if self.model.may_crash(self.state, node) {
            self.stimulate(node, NodeInput::Crash);
        }
    }

    fn input_steps(&mut self, node: NodeId, at: LocalStateId) {
        for in_flight in self.messages_in_flight().filter(|in_flight| in_flight.to == node) {
            self.stimulate(node, NodeInput::Deliver(in_flight.message));
        }
        let cache = &self.model.cache;
        let situation = || Ref::map(cache.borrow(), |cache| cache.untimed.situation(at));
        let timers = situation().timers.len();
        self.local_steps(node, at);
        for op in self.model.requests_to(self.state, node) {
            self.stimulate(node, NodeInput::Request(op));
        }
        match (self.state.budgets_left.firings, self.model.options.network) {
            (Some(0), _) => {}
            (None, Network::Multiset) if timers > 0 => {
                self.model.cache.borrow_mut().error = Some(ExploreError::UnboundedFirings);
            }
            _ => {
                for index in 0..timers {
                    let timer = situation().timers[index];
                    self.stimulate(node, NodeInput::Timer(timer));
                }
            }
        }
    }

    /// Delivers each distinct message that a node has sent to itself.
    fn local_steps(&mut self, node: NodeId, at: LocalStateId) {
        let cache = &self.model.cache;
        let local = |index: usize| cache.borrow().untimed.situation(at).local.get(index).copied();
        let mut latest = None;
        for message in (0..).map_while(local) {
            if latest.replace(message) != Some(message) {
                self.stimulate(node, NodeInput::Local(message));
            }
        }
    }

    /// Generates all outcomes of delivering an input to a node, including mid-handler crashes if
    /// the budget allows.
    pub(super) fn stimulate(&mut self, node: NodeId, stimulus: NodeInput) {
        if self.model.mode.is_reduced {
            return self.compound_steps(node, stimulus);
        }
        self.outcome_steps(node, stimulus, false);
        if self.model.may_crash(self.state, node) && stimulus != NodeInput::Crash {
            self.outcome_steps(node, stimulus, true);
        }
    }

    fn outcome_steps(&mut self, node: NodeId, stimulus: NodeInput, crash_mid_handler: bool) {
        if !self.next_event() {
            return;
        }
        let at = self.state.nodes[usize::from(node.0)];
        self.model.latest_input.set(Some((node, stimulus)));
        let outcome_ids = {
            let cache = &mut *self.model.cache.borrow_mut();
            cache.begin_at(self.state);
            if crash_mid_handler {
                cache.untimed.cuts(at, stimulus)
            } else {
                cache.untimed.outcomes(at, stimulus)
            }
        };
        assert!(outcome_ids.len() >> OUTCOME_BITS == 0, "the outcome index fits into an ordinal");
        for (ordinal, outcome_id) in
            (self.event << OUTCOME_BITS..).map(Ordinal).zip(outcome_ids.map(TransitionId))
        {
            if self.only.is_some_and(|only| only != ordinal)
                || self.state.forbids(&self.model.cache.borrow().untimed, outcome_id)
            {
                continue;
            }
            self.next.clone_from(self.state);
            let step = NodeStep { input: stimulus, transition: outcome_id };
            self.next.apply(self.model, &mut self.model.cache.borrow_mut(), node, step);
            self.model.note_crash(node, self.state, self.next);
            self.emit_as(ordinal, WorldTransition::Node { node, stimulus, outcome_id });
        }
    }

    /// Drops messages to a node that is down. With `Network::Set` and in a reduced search, they
    /// stay available for later delivery.
    fn drop_steps(&mut self, node: NodeId) {
        if self.model.options.network == Network::Set || self.model.mode.is_reduced {
            return;
        }
        for InFlightMessage { to, message, .. } in self.messages_in_flight() {
            if to == node && self.next_event() {
                self.remove_message(message);
                self.emit(WorldTransition::DropAtDownNode(message));
            }
        }
    }

    fn network_fault_steps(&mut self) {
        // To a safety property, a lost message is one that has not arrived yet.
        let may_lose = self.state.budgets_left.losses > 0 && !self.model.mode.is_reduced;
        for InFlightMessage { message, .. } in self.messages_in_flight() {
            if may_lose && self.next_event() {
                self.remove_message(message);
                self.next.budgets_left.losses -= 1;
                self.emit(WorldTransition::Lose(message));
            }
            if self.state.budgets_left.duplicates > 0 && self.next_event() {
                self.next.clone_from(self.state);
                self.next.add_message(
                    message,
                    &self.model.cache.borrow().untimed,
                    Network::Multiset,
                );
                self.next.budgets_left.duplicates -= 1;
                self.emit(WorldTransition::Duplicate(message));
            }
        }
    }

    fn remove_message(&mut self, message: MessageId) {
        self.next.clone_from(self.state);
        self.next.remove_message(message, &self.model.cache.borrow());
    }

    fn emit(&mut self, step: WorldTransition) {
        self.emit_as(Ordinal(self.event << OUTCOME_BITS), step);
    }

    fn emit_as(&mut self, ordinal: Ordinal, step: WorldTransition) {
        if self.next.is_discarded(&self.model.cache.borrow()) {
            return;
        }
        self.next.update_key(&self.model.cache.borrow());
        (self.emit)(ordinal, step, self.next);
    }
}

impl WorldState {
    /// Returns whether the path to this state has broken an assumption.
    pub(super) fn is_discarded(&self, cache: &ModelCache) -> bool {
        let invariants = cache.invariants.as_ref().zip(self.invariants);
        invariants.is_some_and(|(invariants, id)| invariants.is_discarded(id))
    }

    /// Applies a node's transition to the global state.
    pub(super) fn apply(
        &mut self,
        model: &WorldModel,
        cache: &mut ModelCache,
        node: NodeId,
        step: NodeStep,
    ) {
        let WorldModel { options, asked: requests, .. } = model;
        let NodeStep { input: stimulus, transition: outcome_id } = step;
        match stimulus {
            NodeInput::Deliver(message) if options.network == Network::Multiset => {
                self.remove_message(message, cache);
            }
            NodeInput::Request(op) => self.remove_request(operation_index(requests, op), node),
            NodeInput::Timer(_) => {
                self.budgets_left.firings = self.budgets_left.firings.map(|firings| firings - 1);
            }
            _ => {}
        }
        self.add_responses(model, cache, node, outcome_id);
        let ModelCache { untimed, monitors, invariants, .. } = cache;
        if step.crashes(untimed) {
            self.budgets_left.crashes -= 1;
            self.wipes_left -= u16::from(untimed.outcome(outcome_id).crash.mode == CrashMode::Wipe);
        }
        if let (Some(invariants), Some(id)) = (invariants, &mut self.invariants) {
            *id = invariants.advance(untimed, *id, &self.nodes, node, outcome_id);
        }
        let NodeTransition { next, sent, signals, earliest, .. } = untimed.outcome(outcome_id);
        self.time_lower_bound = earliest.unwrap_or(self.time_lower_bound);
        let node_state = &mut self.nodes[usize::from(node.0)];
        let before = untimed.situation(*node_state).key;
        let after = untimed.situation(*next).key;
        self.nodes_sum = self.nodes_sum.wrapping_sub(before).wrapping_add(after);
        *node_state = *next;
        for &message in sent {
            self.add_message(message, untimed, options.network);
        }
        self.monitor =
            monitors.advance(self.monitor, SignalSource::Transition(outcome_id), signals);
    }

    fn remove_message(&mut self, message: MessageId, cache: &ModelCache) {
        let at = self.messages.iter().position(|in_flight| in_flight.message == message);
        self.messages.remove(at.expect("the message is in flight"));
        self.messages_sum = self.messages_sum.wrapping_sub(cache.untimed.message(message).key);
    }

    fn add_message(&mut self, message: MessageId, untimed: &NodeStepper, network: Network) {
        let info = untimed.message(message);
        let in_flight =
            InFlightMessage { to: info.to, from: info.from, key_low: info.key as u64, message };
        let at = self.messages.binary_search(&in_flight);
        if at.is_err() || network == Network::Multiset {
            self.messages.insert(at.unwrap_or_else(|at| at), in_flight);
            self.messages_sum = self.messages_sum.wrapping_add(info.key);
        }
    }
}
