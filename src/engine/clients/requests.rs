//! The life cycle of client operations: invocation, response and timeout.
//!
//! ```text
//!   Invoke ──▶ history entry ──request──▶ node        ClientTimeout ──▶ unknown
//!                               Response ◀── reply     a response after completion is dropped
//! ```
//!
//! A [`Workload`] chooses the operations. Requests and responses use the client links.
//!
//! [`Workload`]: super::Workload

use super::{ClientRequest, NextTiming, OperationRng, RequestTarget};
use crate::{
    base::draws::below,
    engine::{
        api::client_history::ClientStep,
        events::{
            custom::ValueRole,
            operations::{HistoryEntry, OpOutcome},
        },
        faults::script::TrafficKind,
        observe::{trace::details::EntryDetails, watch::Progress},
        prelude::*,
        sim::{
            clock::{Clock, ClockSkew},
            setup::ClosedLoop,
        },
    },
};

impl Core {
    /// Schedules every client's first operation.
    pub(crate) fn schedule_clients(&mut self) {
        let workload = self.setup.workload.clone();
        let listed = workload.listed();
        if !listed.is_empty() {
            for (index, &(at, client)) in listed.iter().enumerate() {
                let at = self.setup.request_times.get(index).map_or(at, |moved| *moved);
                self.schedule_client(client, Time::ZERO + at);
            }
            return;
        }
        for client in (0..workload.clients()).map(ClientId).filter(|it| !workload.is_follower(*it))
        {
            let first = workload.first(&mut OperationRng::new(self.random.draws(), client, 0));
            self.schedule_client(client, Time::ZERO + first);
        }
    }

    fn schedule_client(&mut self, client: ClientId, mut at: Time) {
        let mut stop = self.setup.workload.client_until(client);
        if self.setup.ignoring_until.contains(&client) {
            stop = None;
            if let Some(throttle) = self.setup.throttle
                && throttle.burst <= self.clients.invocations(client)
            {
                at = at.max(self.now() + throttle.interval);
            }
        }
        if at < self.setup.until && stop.is_none_or(|stop| at < Time::ZERO + stop) {
            self.schedule_event(at, EventClass::Invoke, Event::Invoke(client));
        }
    }

    fn sends_in_quiet_tail(&self, client: ClientId) -> bool {
        let tail_start = self.setup.heal_at.unwrap_or(self.now()).saturating_since(Time::ZERO);
        self.setup.continues_clients || self.setup.workload.sends_in_quiet_tail(client, tail_start)
    }

    /// Invokes a client's next operation.
    pub(crate) fn invoke(&mut self, client: ClientId) {
        if self.faults.is_healed() && !self.sends_in_quiet_tail(client) {
            return self.clients.stop(client, self.now());
        }
        if let Some(closed_loop) = self.setup.closed_loop
            && self.hold_back(client, closed_loop)
        {
            return;
        }
        if self.hosts.is_some() && !self.claim_driver(client) {
            return;
        }
        let nth = self.clients.count_invocation(client);
        self.start_operation(client, nth);
    }

    /// Postpones a listed request if all clients of the closed loop are busy. Returns whether it has.
    #[cold]
    fn hold_back(&mut self, client: ClientId, ClosedLoop { clients, think }: ClosedLoop) -> bool {
        let mut busy_until = Vec::new();
        for entry in self.clients.history().entries() {
            let free_at = entry.ending.map_or(Time::MAX, |(ended_at, _)| ended_at + think);
            if self.now() < free_at {
                busy_until.push(free_at);
            }
        }
        if busy_until.len() < usize::from(clients) || self.faults.is_healed() {
            return false;
        }
        match busy_until.into_iter().min().filter(|free_at| *free_at < Time::MAX) {
            Some(free_at) => self.resume(client, free_at),
            None => self.clients.held_back.push_back(client),
        }
        true
    }

    /// Schedules a request that was held back. The quiet tail would have stopped its client.
    fn resume(&mut self, client: ClientId, at: Time) {
        if self.setup.heal_at.is_none_or(|heal_at| at < heal_at) {
            self.schedule_client(client, at);
        }
    }

    /// Invokes the operation that follows another client's operation with index `nth`.
    pub(crate) fn follow_up(&mut self, client: ClientId, nth: u32) {
        if self.faults.is_healed()
            && !self.sends_in_quiet_tail(client)
            && !self.setup.ignoring_until.contains(&client)
        {
            return self.clients.stop(client, self.now());
        }
        self.clients.count_invocation(client);
        self.start_operation(client, nth.into());
    }

    fn schedule_follow_ups(&mut self, client: ClientId, nth: u64) {
        let draw = OperationRng::new(self.random.draws(), client, nth);
        for (follower, delay) in self.setup.workload.follow_ups(&draw) {
            let at = self.now().checked_add(delay).unwrap_or(Time::MAX);
            if at < self.setup.end {
                let nth = u32::try_from(nth).expect("operation ids fit in 32 bits");
                self.schedule_event(at, EventClass::Invoke, Event::FollowUp(follower, nth));
            } else {
                self.clients.stop(follower, at);
            }
        }
    }

    fn start_operation(&mut self, client: ClientId, nth: u64) {
        let workload = &self.setup.workload;
        let mut draw = OperationRng::new(self.random.draws(), client, nth);
        draw.earlier_requests = self.clients.history().entries().len() as u64;
        let ClientRequest { operation, target, again: timing } = workload.next(&mut draw);
        self.clients.set_next_timing(client, timing);
        let op = workload.number(client, nth);
        let mut node = match target {
            RequestTarget::Node(node) => node,
            RequestTarget::Named(index) => self.setup.targets[index],
            RequestTarget::Any if self.hosts.is_some() => {
                self.choose_host(operation, draw.draw_u64("node"))
            }
            RequestTarget::Any => {
                let serving = &self.catalog.serving;
                serving[below(draw.draw_u64("node"), serving.len() as u64) as usize]
            }
        };
        let custom = CustomValue::from_operation(operation)
            .map(|custom| workload.word(&mut draw).unwrap_or(custom));
        if self.setup.manners.is_active() {
            node = self.begin_attempts(op, client, operation, target, node);
        }
        let endpoints = (self.catalog.client_end(client), Endpoint::from(node));
        let text = custom.as_ref().filter(|_| self.observer.is_recording());
        let text = text.map(|custom| self.catalog.format_custom(custom));
        let event =
            self.trace_event(TraceKind::Invoke, endpoints, 0, u64::from(op.0), || match text {
                Some(text) => format!("{op} {text}"),
                None => format!("{op} {operation:?}"),
            });
        self.trace_details(|| EntryDetails::Operation(op));
        self.observer.counters_mut().operations.invoked += 1;
        let invoked_at = self.now();

        let entry =
            HistoryEntry { op, client, node, operation, invoked_at, invoked: event, ending: None };
        self.clients.add_operation(entry);
        self.signal(event, SignalKind::Invoked(op, client, operation));
        if let Some(custom) = custom {
            self.emit_custom(event, node, ValueRole::Asks(op), &custom);
            self.clients.add_custom_request(op, custom);
        }
        self.watch(Progress::Client(ClientStep::Invoked(op, client, operation), event, node));
        self.cause = event;
        self.send_request(op, node, endpoints);
        self.schedule_event(
            self.now() + self.setup.patience,
            EventClass::End,
            Event::ClientTimeout(op),
        );
        if let NextTiming::After(pause) = timing
            && self.setup.workload.listed().is_empty()
        {
            self.schedule_client(client, self.now() + pause);
        }
        self.schedule_follow_ups(client, nth);
    }

    /// Emits a custom value to the checkers as a sequence of `Fact::Own` events.
    pub(crate) fn emit_custom(
        &mut self,
        event: EventId,
        node: NodeId,
        role: ValueRole,
        custom: &CustomValue,
    ) {
        custom.facts(role).for_each(|fact| self.signal(event, SignalKind::Stated(node, fact)));
    }

    pub(crate) fn send_request(&mut self, op: OpId, node: NodeId, endpoints: (Endpoint, Endpoint)) {
        if self.hosts.is_some() {
            return self.send_request_to_driver(op, node);
        }
        match self.client_latency(endpoints, TrafficKind::Request, op, self.cause) {
            Some(latency) => {
                let at = self.now() + latency;
                self.schedule_event(at, EventClass::Delivery, Event::Request { op, node });
            }
            None => {
                self.trace_client_loss(op, endpoints, LossReason::Dropped);
                self.schedule_client_retransmission(Event::Request { op, node });
            }
        }
    }

    /// Delivers a response to its client.
    pub(crate) fn deliver_answer(&mut self, op: OpId, from: NodeId, answer: Answer) {
        if self.setup.manners.is_active() {
            return self.deliver_with_retries(op, from, answer);
        }
        if self.clients.is_pending(op) {
            self.complete_operation(op, answer.into(), Some(from), None);
        }
    }

    /// Traces the loss of a request or response.
    pub(crate) fn trace_client_loss(
        &mut self,
        op: OpId,
        endpoints: (Endpoint, Endpoint),
        reason: LossReason,
    ) {
        self.trace_event(TraceKind::Lose(reason), endpoints, 0, u64::from(op.0), || op.to_string());
        self.trace_details(|| EntryDetails::Operation(op));
    }

    /// Completes an operation as unknown if it is still pending.
    pub(crate) fn time_out_operation(&mut self, op: OpId) {
        if self.clients.is_pending(op) {
            let last_server = self.abandon_attempts(op);
            self.complete_operation(op, OpOutcome::Unknown, last_server, None);
        }
    }

    /// Completes an operation. `node` is the server that responded or timed out, by default the
    /// first one contacted. Checkers receive `custom` before the completion event.
    pub(in crate::engine) fn complete_operation(
        &mut self,
        op: OpId,
        outcome: OpOutcome,
        node: Option<NodeId>,
        custom: Option<CustomValue>,
    ) {
        let now = self.now();
        let entry = self.clients.complete(op, now, outcome);
        self.observer.count_outcome(now, outcome);
        let content = match outcome {
            OpOutcome::Ok(None) => 1,
            OpOutcome::Ok(Some(value)) => (value as u64) << 2 | 3,
            OpOutcome::NotDone => 2,
            OpOutcome::Unknown => 0,
        };
        let endpoints = (self.catalog.client_end(entry.client), Endpoint::from(entry.node));
        let event =
            self.trace_event(TraceKind::End, endpoints, 0, content, || format!("{op} {outcome:?}"));
        self.trace_details(|| EntryDetails::Operation(op));
        let node = node.unwrap_or(entry.node);
        if self.observer.is_recording() {
            self.observer.trace_mut().override_peer(node.into());
        }
        if let Some(custom) = custom {
            self.emit_custom(event, node, ValueRole::Answers(op), &custom);
        }
        self.signal(event, SignalKind::Ended(op, outcome));
        self.watch(Progress::Client(ClientStep::Completed(op, outcome), event, entry.node));
        self.schedule_after_think_time(entry.client);
        if let Some(client) = self.clients.held_back.pop_front() {
            self.resume(client, now);
        }
    }

    /// Schedules a closed-loop client's next operation after its think time.
    fn schedule_after_think_time(&mut self, client: ClientId) {
        if let NextTiming::Thinking(pause) = self.clients.next_timing(client) {
            self.schedule_client(client, self.now() + pause);
        }
    }

    /// Returns the endpoint of the client that invoked an operation.
    pub(crate) fn client_endpoint_of(&self, op: OpId) -> Endpoint {
        self.catalog.client_end(self.clients.entry(op).client)
    }

    /// Returns the invocation time on the client's clock; the current time on a test bench.
    pub(crate) fn invocation_time(&self, op: OpId) -> Time {
        if self.capture.is_some() {
            return self.invocation_order_time(op);
        }
        let Some(entry) = self.clients.history().get(op) else { return self.now() };
        self.client_clock(self.catalog.client_end(entry.client))
            .read(entry.invoked_at, self.clock_origin)
    }

    /// Returns a client's clock, scripted or random.
    pub(crate) fn client_clock(&self, client: Endpoint) -> Clock {
        let skew = ClockSkew { offset_max: self.setup.client_offset_max, ..ClockSkew::default() };
        self.initial_clock(client, skew)
    }
}
