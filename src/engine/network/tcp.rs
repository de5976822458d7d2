//! TCP for the calls of a protocol that asks for it: retransmission, no duplicates, and resets.
//!
//! ```text
//!   lost ──200 ms, 400 ms, 800 ms, 800 ms …──▶ the sender has crashed ────▶ dropped
//!                                              the server has restarted ──▶ a reset to the caller
//!                                              the caller has given up ───▶ a request: one last time
//!                                              otherwise ─────────────────▶ sent again
//! ```
//!
//! Each attempt of a call is one connection. The engine sees every loss, so it needs no
//! acknowledgements and no timers, and a run without a loss has the same events with and without TCP.
//!
//! TCP repairs what the network, chaos and scripts do to packets. A scenario's own `Lose` stands for a
//! connection that breaks, and its `Duplicate` for a proxy that retries, so both take effect.
//!
//! Limits: there is no handshake. A server that crashes after it has received a request stays silent,
//! as a machine that has lost its power does.

use crate::{
    base::{digest::digest, model_version::Correction},
    engine::{
        api::context::Ctx,
        faults::injection::{FaultTriggerPoint, MessageFaults, TriggerPhase},
        prelude::*,
        sim::{
            effects::HandlerFlow,
            event::Envelope,
            payloads::{MessageSlot, Payloads as _},
        },
    },
};

/// The first retransmission timeout of Linux.
const RETRANSMIT_AFTER: Duration = Duration::from_millis(200);

/// The value of `Envelope::retransmissions` for a message that is not sent again.
const LAST_TRANSMISSION: u8 = u8::MAX;

/// Returns the wait before the next retransmission, after this number of earlier ones.
pub(crate) fn retransmission_delay(retransmissions: u32) -> Duration {
    RETRANSMIT_AFTER * (1 << retransmissions.min(2))
}

/// One attempt of a call, among those of its caller.
#[doc(hidden)]
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Connection {
    pub(crate) call: u64,
    pub(crate) attempt: u16,
}

/// The place of a message in its connection.
#[doc(hidden)]
#[derive(Clone, Copy, Debug)]
pub struct Segment {
    pub(crate) connection: Connection,
    pub(crate) is_request: bool,
    /// Whether a server that has restarted answers it with a reset.
    pub(crate) expects_reset: bool,
}

/// The period in which a connection has waited for the network.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Stall {
    pub(crate) since: Time,
    /// The time of the latest retransmission, which may still be to come.
    pub(crate) until: Time,
}

/// The processes at the ends of a lost message.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Incarnations {
    sender: u16,
    /// `None` if it was down.
    receiver: Option<u16>,
}

impl Envelope {
    /// Returns the same message, which is not sent again if it is lost.
    pub(crate) fn without_retransmission(self) -> Self {
        Self { retransmissions: LAST_TRANSMISSION, ..self }
    }
}

impl Core {
    /// Returns whether a rule loses or duplicates a message where TCP cannot repair that.
    pub(crate) fn is_above_tcp(&self, rule: u16, faults: &MessageFaults) -> bool {
        let action = &self.setup.rules[usize::from(rule)].what;
        faults.is_segment
            && matches!(action, FaultAction::Lose | FaultAction::Duplicate(_))
            && !self.faults.is_chaos(rule)
            && self.setup.version.has(Correction::FaultRulesAboveTcp)
    }

    /// Returns `None` for a message that does not travel over TCP.
    #[inline]
    pub(crate) fn segment(&self, envelope: &Envelope) -> Option<Segment> {
        if !self.catalog.uses_tcp {
            return None;
        }
        self.payloads.segment(envelope.from, envelope.message)
    }

    fn running_incarnation(&mut self, node: NodeId) -> Option<u16> {
        let runtime = self.runtime(node);
        (!runtime.is_down()).then_some(runtime.incarnation)
    }

    /// Records that the network keeps a message of a connection until this time.
    pub(crate) fn stall(&mut self, envelope: &Envelope, until: Time) {
        let Some(Segment { connection, is_request, .. }) = self.segment(envelope) else { return };
        let caller = if is_request { envelope.from } else { envelope.to };
        let since = self.now();
        let stall = self.network.stalls.entry((caller, connection));
        stall.or_insert(Stall { since, until }).until = until;
    }

    /// Schedules the retransmission of a message that the event `loss` has lost. Returns whether it did.
    pub(super) fn schedule_retransmission(&mut self, envelope: Envelope, loss: EventId) -> bool {
        let Some(segment) = self.segment(&envelope) else { return false };
        let Some(sender) = self.running_incarnation(envelope.from) else { return false };
        let receiver = self.running_incarnation(envelope.to);
        let is_hopeless = receiver.is_none() && !segment.expects_reset;
        if is_hopeless || envelope.retransmissions == LAST_TRANSMISSION {
            return false;
        }
        let at = self.now() + retransmission_delay(envelope.retransmissions.into());
        if receiver.is_some() {
            self.stall(&envelope, at);
        }
        let event = Event::Retransmit(envelope, Incarnations { sender, receiver });
        self.schedule_with_cause(at, EventClass::Delivery, event, loss);
        true
    }

    /// Sends a message outside any handler, so also from a node that is paused.
    fn send_from_kernel(&mut self, envelope: Envelope) {
        let Envelope { from, to, label, message, .. } = envelope;
        let topic = self.payloads.topic(message);
        let mut faults = MessageFaults { is_segment: true, ..MessageFaults::default() };
        if !self.faults.may_trigger(TriggerEvent::Send, label) {
            return self.send_on_link(envelope, topic, &faults);
        }
        let event = TriggerEvent::Send;
        let peer = Some(to);
        let site = FaultTriggerPoint { event, label, node: from, peer, topic };
        if self.run_triggers(TriggerPhase::Before, site, &mut faults) == HandlerFlow::Crash {
            self.payloads.discard(Payload::Message(message));
            return self.crash_in_handler(from);
        }
        self.send_on_link(envelope, topic, &faults);
        if self.run_triggers(TriggerPhase::After, site, &mut faults) == HandlerFlow::Crash {
            self.crash_in_handler(from);
        }
    }

    /// Schedules the retransmission of a client's request or response, which has just been lost.
    pub(crate) fn schedule_client_retransmission(&mut self, lost: Event) {
        let (op, node, answer) = match lost {
            Event::Request { op, node } => (op, node, None),
            Event::Response { op, node, answer } => (op, node, Some(answer)),
            _ => return,
        };
        if !self.catalog.uses_tcp {
            return;
        }
        let Some((attempt, incarnation)) =
            self.awaited_attempt(op).zip(self.running_incarnation(node))
        else {
            return;
        };
        // Waiting for as long as the operation has lasted doubles the wait each time.
        let age = self.now().saturating_since(self.clients.entry(op).invoked_at);
        let at = self.now() + age.clamp(retransmission_delay(0), retransmission_delay(u32::MAX));
        let event = Event::RetransmitForClient { op, node, answer, attempt, incarnation };
        self.schedule_with_cause(at, EventClass::Delivery, event, self.observer.trace().latest());
    }

    /// Sends a client's request again, or with an `answer` its response, if the connection is still open.
    pub(crate) fn retransmit_for_client(
        &mut self,
        (op, attempt): (OpId, u16),
        (node, incarnation): (NodeId, u16),
        answer: Option<Answer>,
    ) {
        if self.awaited_attempt(op) != Some(attempt)
            || self.running_incarnation(node) != Some(incarnation)
        {
            return;
        }
        match answer {
            Some(answer) => _ = self.send_answer(node, op, answer, None, || None),
            None => self.send_request(op, node, (self.client_endpoint_of(op), node.into())),
        }
    }
}

impl<P: Protocol> World<P> {
    /// Returns whether a node that is up still waits for the response on one of its connections.
    fn is_connected(&mut self, node: NodeId, connection: Connection) -> bool {
        let mut ctx = Ctx::new(node, self.config.as_ref(), &mut self.core);
        self.states[usize::from(node.0)].is_connected(connection, &mut ctx)
    }

    /// Handles the retransmission timeout of a lost message.
    #[cold]
    pub(crate) fn retransmit(&mut self, envelope: Envelope, ends: Incarnations) {
        let Envelope { from, to, message, retransmissions, .. } = envelope;
        let segment = self.core.segment(&envelope).expect("only a segment is retransmitted");
        let has_sender = self.core.running_incarnation(from) == Some(ends.sender);
        let receiver = self.core.running_incarnation(to);
        let has_receiver = receiver.is_some() && receiver == ends.receiver;
        let may_proceed = has_sender && (has_receiver || segment.expects_reset);
        let caller = if segment.is_request { from } else { to };
        let is_open = may_proceed && self.is_connected(caller, segment.connection);
        let next = Envelope { retransmissions: (retransmissions + 1).min(2), ..envelope };
        if is_open && has_receiver {
            self.core.send_from_kernel(next);
        } else if has_sender && has_receiver && segment.is_request {
            // A closed socket still delivers what was written to it.
            self.core.send_from_kernel(envelope.without_retransmission());
        } else if !is_open {
            self.core.payloads.discard(Payload::Message(message));
        } else if receiver.is_some()
            && self.core.network.partition_between(from.into(), to.into()).is_none()
        {
            let request = self.core.payloads.messages.take(message.0);
            let reset =
                P::connection_reset(request).expect("a request that expects a reset has one");
            let digest = digest(&reset);
            let slot = MessageSlot(self.core.payloads.messages.put(reset));
            let envelope = self.core.envelope(to, from, slot, &digest);
            self.core.send_from_kernel(envelope);
        } else {
            let at = self.core.now() + retransmission_delay(next.retransmissions.into());
            self.core.schedule_event(at, EventClass::Delivery, Event::Retransmit(next, ends));
        }
    }
}

impl<P: Protocol> Ctx<'_, P> {
    /// Returns the wait of one of this node's connections, if the network has lost or held a message of it.
    pub(crate) fn stall(&mut self, connection: Connection) -> Option<Stall> {
        let me = self.me();
        self.core().network.stalls.get(&(me, connection)).copied()
    }

    /// Returns the attempt, counted from 0, whose response the client of an operation waits for.
    pub(crate) fn awaited_attempt(&mut self, op: OpId) -> Option<u16> {
        self.core().awaited_attempt(op)
    }

    /// Returns whether an operation has neither a response nor a final timeout.
    pub(crate) fn is_pending(&mut self, op: OpId) -> bool {
        self.core().clients.is_pending(op)
    }
}
