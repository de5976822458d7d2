//! The clients of hosts, each of which is a driver that serves one request at a time.
//!
//! ```text
//!   Invoke ──▶ the driver is free ──▶ Request ──▶ … ──▶ complete ──▶ release
//!          └─▶ it is busy ──▶ postponed until its release
//! ```
//!
//! So an operation begins only when its driver gets it, and no workload starts before the first release.

use super::{HostEvent, Hosts};
use crate::base::draws::below;
use crate::engine::{
    clients::retry_policy::ReplyHint,
    events::{
        custom::{CustomType, CustomValue},
        operations::{HistoryEntry, OpOutcome, Operation},
    },
    faults::{
        injection::{FaultTriggerPoint, TriggerPhase},
        script::operation_topic,
    },
    prelude::*,
};

#[derive(Clone, Copy, Debug, Default)]
pub(super) struct ClientGate {
    is_free: bool,
    /// The number of invocations that wait for it.
    postponed: u32,
}

impl Core {
    fn gate(&mut self, client: ClientId) -> &mut ClientGate {
        &mut self.host_state().clients[usize::from(client.0)]
    }

    /// Takes a client's driver for an invocation, or postpones that. Returns whether it may begin.
    pub(in crate::engine) fn claim_driver(&mut self, client: ClientId) -> bool {
        let gate = self.gate(client);
        let is_free = std::mem::take(&mut gate.is_free);
        gate.postponed += u32::from(!is_free);
        is_free
    }

    /// Chooses the server of a request: one of the role that a call names, or else a serving one. A retired
    /// server is chosen only if there is no other.
    pub(in crate::engine) fn choose_host(&self, operation: Operation, random: u64) -> NodeId {
        let role = operation.called_name().and_then(|name| Some(name.split_once('.')?.0));
        let of_role = role.and_then(|role| self.catalog.nodes_of(role));
        let mut servers = of_role.unwrap_or_else(|| self.catalog.serving.clone());
        if servers.iter().any(|server| !self.is_retired(*server)) {
            servers.retain(|server| !self.is_retired(*server));
        }
        servers[below(random, servers.len() as u64) as usize]
    }

    /// Runs the triggers of a request that a driver is about to send to a node.
    pub(super) fn announce_request(&mut self, op: OpId, node: NodeId) {
        let topic = operation_topic(op);
        let site =
            FaultTriggerPoint { event: TriggerEvent::Request, label: 0, node, peer: None, topic };
        self.run_host_triggers(site, &[TriggerPhase::Before, TriggerPhase::After]);
    }

    pub(in crate::engine) fn send_request_to_driver(&mut self, op: OpId, node: NodeId) {
        self.notify_hosts(HostEvent::Request(op, node));
    }
}

impl<P: Protocol> Hosts<'_, P> {
    pub(crate) fn operation(&self, op: OpId) -> HistoryEntry {
        *self.core.clients.entry(op)
    }

    pub(crate) fn history(&self) -> &[HistoryEntry] {
        self.core.clients.history().entries()
    }

    /// Returns the whole request of an operation, if it has this custom type.
    pub(crate) fn custom_request<W: CustomType>(&self, op: OpId) -> Option<W> {
        self.core.clients.custom_request(op)?.decode()
    }

    /// Ends an operation that has succeeded with a custom response.
    pub(crate) fn complete_with(&mut self, op: OpId, response: CustomValue) {
        let HistoryEntry { node, invoked, .. } = self.operation(op);
        self.core.cause = invoked;
        if self.core.clients.is_pending(op) {
            self.core.complete_operation(op, OpOutcome::Ok(None), Some(node), Some(response));
        }
    }

    /// Ends an operation with its driver's answer.
    pub(crate) fn complete(&mut self, op: OpId, outcome: OpOutcome) {
        let HistoryEntry { node, invoked, .. } = self.operation(op);
        self.core.cause = invoked;
        match outcome {
            OpOutcome::Ok(None) => self.core.deliver_answer(op, node, Answer::Done),
            OpOutcome::Ok(Some(value)) => self.core.deliver_answer(op, node, Answer::Value(value)),
            OpOutcome::NotDone => self.core.deliver_answer(op, node, Answer::NotDone),
            OpOutcome::Unknown => self.core.deliver_hint(op, node, ReplyHint::Unknown),
        }
    }

    /// Takes a client's driver for work outside the history. Returns whether it was free.
    pub(crate) fn take_client(&mut self, client: ClientId) -> bool {
        std::mem::take(&mut self.core.gate(client).is_free)
    }

    /// Lets a client invoke its next operation.
    pub(crate) fn release_client(&mut self, client: ClientId) {
        let now = self.now();
        let is_in_time =
            now < self.core.setup.until || !self.core.setup.workload.listed().is_empty();
        let gate = self.core.gate(client);
        gate.is_free = true;
        if 0 < gate.postponed && is_in_time {
            gate.postponed -= 1;
            self.core.schedule_event(now, EventClass::Invoke, Event::Invoke(client));
        }
    }
}
