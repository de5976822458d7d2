//! The steps of clients: they invoke, receive a response, retry, follow a redirect and time out.
//!
//! `world/clients.rs` has the rules that these steps follow, and the state of each operation.

use super::SuccessorGenerator;
use crate::{
    base::{
        ids::{NodeId, OpId},
        list::List,
    },
    engine::{
        api::client_history::ClientStep,
        clients::retry_policy::{RefusedAfterSilence, ReplyHint, other_servers},
        events::{
            custom::{CustomType as _, ValueRole},
            operations::{Answer, HistoryEntry, OpOutcome},
            signal::SignalKind,
        },
    },
    search::explore::{
        monitors::SignalSource,
        prelude::*,
        world::{
            ClientTimeouts, ExploreError, ModelCache, WorldTransition,
            clients::{Attempts, InFlightRequest, OperationStage, Receiver},
            operation_index,
        },
    },
};

impl SuccessorGenerator<'_> {
    pub(super) fn client_steps(&mut self) {
        let operations = &self.state.operations;
        for (index, planned) in self.model.asked.iter().enumerate() {
            match operations[index].stage {
                OperationStage::NotInvoked => {
                    let has_ended = |op: OpId| {
                        let stage = operations[operation_index(&self.model.asked, op)].stage;
                        matches!(stage, OperationStage::Completed(_))
                    };
                    if planned.waits_for.is_none_or(has_ended) {
                        self.invocation_steps(index);
                    }
                    return; // Operations are invoked in order.
                }
                OperationStage::Pending => {
                    self.response_steps(index);
                    self.timeout_steps(index);
                    self.retry_steps(index);
                }
                OperationStage::Completed(_) => self.response_steps(index),
            }
        }
    }

    /// Invokes an operation, once for each receiver that its client can choose now.
    pub(super) fn invocation_steps(&mut self, index: usize) {
        let model = self.model;
        let entry = model.asked[index].entry;
        let rules = model.client_rules.operations[index];
        let preferred = self.preferred_server(index).filter(|_| rules.may_switch_server);
        match (preferred, rules.receiver) {
            (Some(server), _) => self.invoke(index, Some(server)),
            (None, Receiver::Planned) => self.invoke(index, Some(entry.node)),
            (None, Receiver::ChosenOnArrival) => self.invoke(index, None),
            (None, Receiver::ChosenWhenSent) => {
                for &server in &model.catalog.serving {
                    self.invoke(index, Some(server));
                }
            }
        }
    }

    fn invoke(&mut self, index: usize, to: Option<NodeId>) {
        if !self.next_event() {
            return;
        }
        let planned = self.model.asked[index].entry;
        let entry = HistoryEntry { node: to.unwrap_or(planned.node), ..planned };
        self.next.clone_from(self.state);
        self.next.add_request(index, to);
        let operation = &mut self.next.operations[index];
        operation.stage = OperationStage::Pending;
        if self.model.client_rules.has_policy {
            operation.attempts =
                Some(Attempts { count: 1, retries: 0, latest_receiver: entry.node });
        }
        let signals = self.model.invocation_signals(&entry);
        self.notify_monitors(SignalSource::Invoked(entry.op, entry.node), &signals);
        self.notify_invariants(ClientStep::Invoked(entry.op, entry.client, entry.operation));
        self.emit(WorldTransition::Invoke(entry.op, to));
    }

    /// Delivers each response in flight for an operation, in key order.
    pub(super) fn response_steps(&mut self, index: usize) {
        let cache = &self.model.cache;
        let mut rest = self.state.operations[index];
        let key = |number: &u8| cache.borrow().clients.response_key(index, *number);
        while let Some(number) = rest.responses_in_flight().min_by_key(key) {
            rest.responses &= !(1 << number);
            if self.next_event() {
                self.receive(index, number);
            }
        }
    }

    fn receive(&mut self, index: usize, number: u8) {
        let model = self.model;
        let op = model.asked[index].entry.op;
        let response = model.cache.borrow().clients.response(index, number);
        let operation = self.state.operations[index];
        self.next.clone_from(self.state);
        self.next.operations[index].responses &= !(1 << number);
        self.advance_token(index, response.token());

        if let Some(leader) = model.followed_redirect(self.state, index, number) {
            self.resend(index, leader, 0);
        } else if operation.stage == OperationStage::Pending {
            if let Some(server) = response.from {
                self.prefer_server(index, server);
            }
            let (outcome, source) = model.completion(self.state, index, number);
            self.complete(index, outcome, source);
        }
        self.emit(WorldTransition::Respond(op, number));
    }

    /// Lets a client give up. It turns to another server if its own is unreachable.
    pub(super) fn timeout_steps(&mut self, index: usize) {
        let model = self.model;
        if model.patience != ClientTimeouts::Ends {
            return;
        }
        let rules = model.client_rules.operations[index];
        let silent = self.state.operations[index].attempts.map(|it| it.latest_receiver);
        let silent = silent.filter(|server| {
            let is_preferred = self.preferred_server(index).is_none_or(|it| it == *server);
            rules.is_sticky && rules.may_switch_server && is_preferred
        });
        let is_down = silent.is_some_and(|server| {
            let at = self.state.nodes[usize::from(server.0)];
            !model.cache.borrow().untimed.situation(at).is_up
        });

        if !is_down {
            self.time_out(index, None);
        }
        if let Some(silent) = silent.filter(|_| is_down || model.scope.may_isolate) {
            for &server in &self.next_servers(index, silent) {
                self.time_out(index, Some(server));
            }
        }
    }

    /// Returns the nodes to which an operation's client can turn when `silent` does not answer.
    fn next_servers(&self, index: usize, silent: NodeId) -> List<NodeId> {
        let others = other_servers(&self.model.catalog.serving, silent);
        if others.is_empty() || !self.model.client_rules.operations[index].may_switch_server {
            return List::from(&[silent][..]);
        }
        others
    }

    fn time_out(&mut self, index: usize, next_server: Option<NodeId>) {
        if !self.next_event() {
            return;
        }
        let op = self.model.asked[index].entry.op;
        self.next.clone_from(self.state);
        if let Some(server) = next_server {
            self.prefer_server(index, server);
        }
        self.complete(index, OpOutcome::Unknown, SignalSource::TimedOut(op));
        self.emit(WorldTransition::TimeOut(op));
    }

    /// Sends a request again after a timeout: to each other server, if the client has that choice.
    fn retry_steps(&mut self, index: usize) {
        let model = self.model;
        let rules = &model.client_rules;
        let Some(attempts) = self.state.operations[index].attempts else { return };
        if attempts.retries >= rules.retries_max
            || usize::from(attempts.count) > rules.retried_requests_max
        {
            return;
        }
        for &server in &self.next_servers(index, attempts.latest_receiver) {
            self.retry(index, server);
        }
    }

    fn retry(&mut self, index: usize, to: NodeId) {
        if self.next_event() {
            self.next.clone_from(self.state);
            self.resend(index, to, 1);
            self.emit(WorldTransition::Retry(self.model.asked[index].entry.op, to));
        }
    }

    /// Sends a further request, which counts as `retries` retries.
    fn resend(&mut self, index: usize, to: NodeId, retries: u16) {
        let attempts = self.next.operations[index].attempts.as_mut();
        let attempts = attempts.expect("only a client with a policy sends a request again");
        attempts.count += 1;
        attempts.retries += retries;
        attempts.latest_receiver = to;
        self.next.add_request(index, Some(to));
        self.prefer_server(index, to);
    }

    fn complete(&mut self, index: usize, outcome: OpOutcome, source: SignalSource) {
        let operation = &mut self.next.operations[index];
        operation.stage = OperationStage::Completed(outcome);
        operation.attempts = None;
        self.drop_spent_responses();
        let op = self.model.asked[index].entry.op;
        self.notify_monitors(source, &completion_signals(op, outcome, source));
        self.notify_invariants(ClientStep::Completed(op, outcome));
    }

    /// Drops the responses to completed operations, unless they would still advance a session token.
    fn drop_spent_responses(&mut self) {
        let tables = &self.model.cache.borrow().clients;
        for (index, operation) in self.next.operations.iter_mut().enumerate() {
            if operation.stage == OperationStage::Pending {
                continue;
            }
            let token = tables.token(self.next.sessions, self.model.asked[index].entry.client);
            for number in operation.responses_in_flight() {
                if tables.response(index, number).token() <= token {
                    operation.responses &= !(1 << number);
                }
            }
        }
    }

    fn advance_token(&mut self, index: usize, token: u64) {
        if token == 0 {
            return;
        }
        let client = usize::from(self.model.asked[index].entry.client.0);
        self.next.sessions =
            self.model.cache.borrow_mut().clients.change(self.next.sessions, |sessions| {
                sessions.tokens[client] = sessions.tokens[client].max(token);
            });
        self.drop_spent_responses();
    }

    /// Returns the server that an operation's client prefers for it.
    fn preferred_server(&self, index: usize) -> Option<NodeId> {
        if !self.model.client_rules.operations[index].is_sticky {
            return None;
        }
        let client = usize::from(self.model.asked[index].entry.client.0);
        self.model.cache.borrow().clients.sessions(self.state.sessions).preferred_servers[client]
    }

    fn prefer_server(&mut self, index: usize, server: NodeId) {
        if self.model.client_rules.operations[index].is_sticky {
            let client = usize::from(self.model.asked[index].entry.client.0);
            let tables = &mut self.model.cache.borrow_mut().clients;
            self.next.sessions = tables.change(self.next.sessions, |sessions| {
                sessions.preferred_servers[client] = Some(server);
            });
        }
    }

    fn notify_invariants(&mut self, step: ClientStep) {
        let ModelCache { invariants, untimed, .. } = &mut *self.model.cache.borrow_mut();
        if let (Some(invariants), Some(id)) = (invariants, &mut self.next.invariants) {
            *id = invariants.advance_history(untimed, *id, &self.next.nodes, step);
        }
    }

    fn notify_monitors(&mut self, source: SignalSource, signals: &[SignalKind]) {
        let monitors = &mut self.model.cache.borrow_mut().monitors;
        self.next.monitor = monitors.advance(self.next.monitor, source, signals);
    }
}

/// Returns the checker events of an operation's completion.
pub(in crate::search::explore::world) fn completion_signals(
    op: OpId,
    outcome: OpOutcome,
    source: SignalSource,
) -> Vec<SignalKind> {
    let mut signals = Vec::new();
    if let SignalSource::RefusedAfterSilence(_, node) = source {
        let refusal = RefusedAfterSilence {}.say();
        let facts = refusal.facts(ValueRole::Answers(op));
        signals.extend(facts.map(|fact| SignalKind::Stated(node, fact)));
    }
    signals.push(SignalKind::Ended(op, outcome));
    signals
}

impl WorldModel {
    /// Returns the node to which a response makes its client send the request again.
    pub(in crate::search::explore::world) fn followed_redirect(
        &self,
        state: &WorldState,
        index: usize,
        number: u8,
    ) -> Option<NodeId> {
        let attempts = state.operations[index].attempts?;
        let may_follow = usize::from(attempts.count) <= self.client_rules.redirected_requests_max;
        match self.cache.borrow().clients.response(index, number).hint {
            Some(ReplyHint::Redirect(leader)) if may_follow => Some(leader),
            _ => None,
        }
    }

    /// Returns the outcome with which a response completes a pending operation.
    pub(in crate::search::explore::world) fn completion(
        &self,
        state: &WorldState,
        index: usize,
        number: u8,
    ) -> (OpOutcome, SignalSource) {
        let op = self.asked[index].entry.op;
        let response = self.cache.borrow().clients.response(index, number);
        match state.operations[index].attempts {
            _ if response.hint == Some(ReplyHint::Unknown) => {
                (OpOutcome::Unknown, SignalSource::Responded(op, number))
            }
            // The attempt that timed out may still take effect.
            Some(attempts) if attempts.retries > 0 && response.answer == Answer::NotDone => {
                let node = response.from.unwrap_or(attempts.latest_receiver);
                (OpOutcome::Unknown, SignalSource::RefusedAfterSilence(op, node))
            }
            _ => (response.answer.into(), SignalSource::Responded(op, number)),
        }
    }

    /// Iterates over the operations that have a request in flight to a node.
    pub(super) fn requests_to<'a>(
        &'a self,
        state: &'a WorldState,
        node: NodeId,
    ) -> impl Iterator<Item = OpId> + 'a {
        let may_arrive = move |request: &InFlightRequest| match request.to {
            Some(to) => to == node,
            None => self.catalog.serving.contains(&node),
        };
        let by_operation = state.requests.chunk_by(|one, other| one.index == other.index);
        by_operation
            .filter(move |requests| requests.iter().any(may_arrive))
            .map(|requests| self.asked[usize::from(requests[0].index)].entry.op)
    }
}

impl WorldState {
    fn add_request(&mut self, index: usize, to: Option<NodeId>) {
        let request = InFlightRequest { index: index as u16, to };
        self.requests.insert(self.requests.partition_point(|it| *it < request), request);
    }

    pub(super) fn remove_request(&mut self, index: usize, node: NodeId) {
        let position = self.requests.iter().position(|request| {
            usize::from(request.index) == index && request.to.is_none_or(|to| to == node)
        });
        self.requests.remove(position.expect("the request is in flight"));
    }

    /// Puts the replies of a node's transition in flight, as far as their clients would use them.
    pub(super) fn add_responses(
        &mut self,
        model: &WorldModel,
        cache: &mut ModelCache,
        node: NodeId,
        transition: TransitionId,
    ) {
        let ModelCache { untimed, clients, error, has_success, .. } = cache;
        let answers = &untimed.outcome(transition).answers;
        if answers.is_empty() {
            return;
        }
        for (&(op, answer), &hint) in answers.iter().zip(&untimed.outcome(transition).hints) {
            *has_success |= answer != Answer::NotDone;
            let index = operation_index(&model.asked, op);
            let token = clients.token(self.sessions, model.asked[index].entry.client);
            let response = model.client_rules.response(index, node, (answer, hint), token);
            let is_awaited = self.operations[index].stage == OperationStage::Pending
                && model.tracks_responses(op);
            if !is_awaited && response.token() == 0 {
                continue;
            }
            match clients.intern_response(index, response) {
                Some(number) => self.operations[index].responses |= 1 << number,
                None => *error = Some(ExploreError::TooManyAnswers),
            }
        }
    }
}
