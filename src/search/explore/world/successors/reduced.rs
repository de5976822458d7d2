//! The successors of the reduced search, and its reductions that depend on the global state.
//!
//! ```text
//!   a node's input ──▶ its compounds ──a crash that nothing remembers──▶ and the restart
//!   no checker sees the clients ──▶ their steps happen at once, and only if a request waits for them
//! ```
//!
//! A node does nothing while it is down, so its crash can be postponed until its restart. That holds
//! unless a checker or an invariant remembers when the crash happened, or sees a second node down, or
//! a client turns away from a node that is down.

use super::{OUTCOME_BITS, SuccessorGenerator};
use crate::{
    base::ids::NodeId,
    engine::{events::signal::SignalKind, untimed::NodeInput},
    search::explore::{
        monitors::SignalSource,
        prelude::*,
        world::{
            ClientTimeouts, ModelCache, Network, WorldTransition,
            clients::OperationStage,
            compound::{NodeStep, Query},
            operation_index,
        },
    },
};
use std::ops::Range;

impl SuccessorGenerator<'_> {
    /// Generates the reduced successors for an input of a node.
    pub(super) fn compound_steps(&mut self, node: NodeId, input: NodeInput) {
        if !self.next_event() {
            return;
        }
        let ids = self.model.cache.borrow_mut().compounds_of(self.model, self.state, node, input);
        self.emit_compounds(node, ids);
    }

    /// Returns whether quiet deliveries can wait in this state, because no invariant would see them.
    pub(super) fn may_postpone(&self) -> bool {
        let ModelCache { invariants, untimed, .. } = &mut *self.model.cache.borrow_mut();
        if !self.model.mode.is_reduced {
            return false;
        }
        match invariants.as_mut().zip(self.state.invariants) {
            Some((invariants, id)) => !invariants.sees_states(untimed, id, &self.state.nodes),
            None => true,
        }
    }

    /// Returns whether an invariant has read a node's state since [`Self::may_postpone`].
    pub(super) fn has_read_states(&self) -> bool {
        self.model.cache.borrow().invariants.as_ref().is_some_and(|it| it.has_read_states)
    }

    /// Generates the successors in which a node takes a visible step, after any quiet deliveries.
    pub(super) fn postponing_steps(&mut self, node: NodeId) {
        match self.postponed_compounds(node) {
            Some(ids) if self.next_event() => self.emit_compounds(node, ids),
            Some(_) => {}
            None => self.node_steps(node),
        }
    }

    fn postponed_compounds(&self, node: NodeId) -> Option<Range<u32>> {
        let Self { model, state, .. } = *self;
        let cache = &mut *model.cache.borrow_mut();
        cache.begin_at(state);
        let ModelCache { untimed, compounds, postponement, clients, .. } = cache;
        let at = state.nodes[usize::from(node.0)];
        let is_unbounded =
            state.budgets_left.firings.is_none() && model.options.network == Network::Multiset;
        let local_state = untimed.situation(at);
        if !local_state.is_up || is_unbounded && !local_state.timers.is_empty() {
            return None;
        }

        let situation = &mut postponement.situation;
        situation.at = at;
        situation.may_crash = model.may_crash(state, node);
        situation.tokens = clients.tokens_id(state.sessions);
        situation.may_fire = state.budgets_left.firings != Some(0);
        situation.is_local_first = model.delivers_local_first.get();
        situation.time_lower_bound = state.time_lower_bound;
        situation.offered.clear();
        let messages = state.messages.iter().filter(|in_flight| in_flight.to == node);
        situation.offered.extend(messages.map(|in_flight| NodeInput::Deliver(in_flight.message)));
        situation.offered.extend(model.requests_to(state, node).map(NodeInput::Request));
        postponement.compounds(untimed, compounds)
    }

    fn emit_compounds(&mut self, node: NodeId, ids: Range<u32>) {
        assert!(ids.len() >> OUTCOME_BITS == 0, "the outcome index fits into an ordinal");
        for (ordinal, compound) in (self.event << OUTCOME_BITS..).map(Ordinal).zip(ids) {
            if self.only.is_some_and(|only| only != ordinal) {
                continue;
            }
            let mut cache = self.model.cache.borrow_mut();
            let mut steps = cache.compounds.steps(compound).iter();
            if steps.any(|step| self.state.forbids(&cache.untimed, step.transition)) {
                continue;
            }
            self.next.clone_from(self.state);
            let mut last = None;
            for index in 0..cache.compounds.steps(compound).len() {
                let step = cache.compounds.steps(compound)[index];
                self.next.apply(self.model, &mut cache, node, step);
                last = Some(step.input);
            }

            let restart = match last {
                Some(NodeInput::Crash) => self.unobserved_restart(&mut cache, node),
                _ => None,
            };
            if let Some(step) = restart {
                self.next.apply(self.model, &mut cache, node, step);
            }
            drop(cache);
            self.model.note_crash(node, self.state, self.next);
            if restart.is_none() || self.has_restart_changed_anything() {
                self.emit_as(ordinal, WorldTransition::Compound { node, compound, restart });
            }
        }
    }

    /// Returns the boot of the node that has just crashed in `next`, if it can follow at once.
    fn unobserved_restart(&self, cache: &mut ModelCache, node: NodeId) -> Option<NodeStep> {
        let mut operations = self.model.client_rules.operations.iter();
        if !self.model.restarts(node) || operations.any(|rules| rules.is_sticky) {
            return None;
        }
        if let Some(invariants) = &cache.invariants {
            let is_violated = !invariants.violations(self.next.invariants?).is_empty();
            if invariants.depends_on_path || self.next.budgets_left.crashes > 0 || is_violated {
                return None;
            }
        }
        // A change of this node's own checker state cannot affect the steps of other nodes.
        let checkers_key = cache.monitors.shared_key(self.state.monitor);
        if cache.monitors.shared_key(self.next.monitor) != checkers_key {
            return None;
        }

        let boots = cache.compounds_of(self.model, self.next, node, NodeInput::Boot);
        let only = (boots.len() == 1).then(|| cache.compounds.steps(boots.start))?;
        let &[step] = only else { return None };
        let boot = cache.untimed.outcome(step.transition);
        let states_fact = boot.signals.iter().any(|it| matches!(it, SignalKind::Stated(..)));
        if states_fact || boot.earliest.is_some() {
            return None;
        }
        let source = SignalSource::Transition(step.transition);
        let booted = cache.monitors.advance(self.next.monitor, source, &boot.signals);
        (cache.monitors.shared_key(booted) == checkers_key).then_some(step)
    }

    /// A crash that leaves everything as it was has only used up its budget.
    fn has_restart_changed_anything(&self) -> bool {
        let (before, after) = (self.state, &*self.next);
        before.nodes != after.nodes
            || before.messages != after.messages
            || before.operations != after.operations
            || before.requests != after.requests
            || before.invariants != after.invariants
    }

    /// Takes the client step that the next request waits for, if there is one. No checker sees it, and
    /// it disables nothing, so no other step need come first.
    pub(super) fn eager_client_step(&mut self) -> bool {
        let operations = &self.state.operations;
        let next = operations.iter().position(|it| it.stage == OperationStage::NotInvoked);
        let Some(index) = next else { return false };
        let awaited = self.model.asked[index].waits_for;
        let awaited = awaited.map(|op| operation_index(&self.model.asked, op));
        match awaited.filter(|awaited| operations[*awaited].stage == OperationStage::Pending) {
            None => self.invocation_steps(index),
            Some(awaited) if self.model.patience == ClientTimeouts::Ends => {
                self.timeout_steps(awaited);
            }
            Some(awaited) if self.has_response_without_token(awaited) => {
                self.response_steps(awaited);
            }
            Some(_) => return false,
        }
        true
    }

    fn has_response_without_token(&self, index: usize) -> bool {
        let tables = &self.model.cache.borrow().clients;
        let mut numbers = self.state.operations[index].responses_in_flight();
        numbers.any(|number| tables.response(index, number).token() == 0)
    }

    /// Delivers the responses that are left if no checker sees the clients. Their session tokens
    /// change what handlers read, so they can come at any time.
    pub(super) fn token_steps(&mut self) {
        for index in 0..self.state.operations.len() {
            self.response_steps(index);
        }
    }

    /// Delivers a node's message to itself before anything else happens, as a timed run does. Returns
    /// whether there was one.
    pub(super) fn eager_local_step(&mut self) -> bool {
        let Some(node) = self.model.node_with_local_message(self.state) else { return false };
        self.local_steps(node, self.state.nodes[usize::from(node.0)]);
        true
    }
}

impl ModelCache {
    fn compounds_of(
        &mut self,
        model: &WorldModel,
        state: &WorldState,
        node: NodeId,
        input: NodeInput,
    ) -> Range<u32> {
        self.begin_at(state);
        let query = Query {
            input,
            may_crash: model.may_crash(state, node),
            time_lower_bound: state.time_lower_bound,
            tokens: self.clients.tokens_id(state.sessions),
        };
        let at = state.nodes[usize::from(node.0)];
        self.compounds.of(&mut self.untimed, at, query)
    }
}
