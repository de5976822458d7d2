//! Turns a sent message into delivery events.
//!
//! ```text
//!   transmit ──▶ fast path: unobserved and fault-free ──▶ Deliver
//!       └──────▶ triggers ──▶ script or random plan ────▶ Deliver × copies, or lost
//! ```
//!
//! Both paths use the same draws. A recorded run takes only the slow path and must produce the same
//! hash.

use super::{DeliveryPlan, LinkOrder, Network};
use crate::{
    base::{digest::Digest, draws::DrawKey},
    engine::{
        faults::{
            injection::{FaultTriggerPoint, MessageFaults, TriggerPhase},
            script::{DeliveryOutcome, MessageKey, TrafficKind, operation_topic},
        },
        prelude::*,
        sim::{effects::HandlerFlow, event::Envelope, payloads::MessageSlot},
    },
};

impl Core {
    /// Builds the envelope of a stored message.
    #[inline]
    pub(crate) fn envelope(
        &self,
        from: NodeId,
        to: NodeId,
        message: MessageSlot,
        digest: &Digest,
    ) -> Envelope {
        let label = self.catalog.messages.index(digest);
        Envelope { from, to, label, digest: digest.fold.short(), message, retransmissions: 0 }
    }

    /// Sends a message.
    #[cfg_attr(not(target_family = "wasm"), inline(always))]
    pub(crate) fn transmit(&mut self, envelope: Envelope, topic: Topic) -> HandlerFlow {
        let Envelope { from, to, label, digest, message, .. } = envelope;
        // A shared value would be stored on the stack for the slow paths, and reloaded by the fast one.
        let envelope = || Envelope { from, to, label, digest, message, retransmissions: 0 };
        if !self.is_unobserved() || from == to || self.faults.may_trigger(TriggerEvent::Send, label)
        {
            return self.transmit_observed(envelope(), topic);
        }
        let (sent, key, attempt) = self.trace_send(envelope(), topic);
        let endpoints = (from.into(), to.into());
        if let Some(at) = self.network.fast_path_arrival(endpoints, self.now(), key, attempt) {
            self.enqueue(
                at,
                EventClass::Delivery,
                QueuedEvent { cause: sent, event: Event::Deliver(envelope()) },
            );
        } else {
            self.schedule_deliveries(
                envelope(),
                sent,
                topic,
                key,
                attempt,
                &MessageFaults::default(),
            );
        }
        HandlerFlow::Continue
    }

    /// The slow path: for local messages, and for those that a fault rule, replay script, trace
    /// recording or effect capture observes.
    #[inline(never)]
    fn transmit_observed(&mut self, envelope: Envelope, topic: Topic) -> HandlerFlow {
        let Envelope { from, to, label, .. } = envelope;
        if from == to {
            let role = self.role(from);
            self.observer.counters_mut().message(role, label).local += 1;
            if self.capture.is_some() && self.capture_local(&envelope) {
                return HandlerFlow::Continue;
            }
            self.schedule_event(self.now(), EventClass::Delivery, Event::Deliver(envelope));
            return HandlerFlow::Continue;
        }
        if self.faults.may_trigger(TriggerEvent::Send, label) {
            return self.transmit_watched(envelope, topic);
        }
        self.send_on_link(envelope, topic, &MessageFaults::default());
        HandlerFlow::Continue
    }

    /// Sends a message, running the fault triggers before and after the send.
    #[inline(never)]
    fn transmit_watched(&mut self, envelope: Envelope, topic: Topic) -> HandlerFlow {
        let Envelope { from, to, label, .. } = envelope;
        let is_segment = self.segment(&envelope).is_some();
        let mut faults = MessageFaults { is_segment, ..MessageFaults::default() };
        let site = FaultTriggerPoint {
            event: TriggerEvent::Send,
            label,
            node: from,
            peer: Some(to),
            topic,
        };
        if self.interruption.skip_triggers() {
            faults = self.interruption.message_faults();
        } else if self.run_triggers(TriggerPhase::Before, site, &mut faults) == HandlerFlow::Crash {
            return self.crash_before(Payload::Message(envelope.message));
        } else if self.is_paused(from) {
            return self.interrupt_effect(from, Effect::Send(to, envelope.message), 1, faults);
        }
        self.send_on_link(envelope, topic, &faults);
        match self.run_triggers(TriggerPhase::After, site, &mut faults) {
            HandlerFlow::Continue => self.continue_unless_paused(from),
            flow => flow,
        }
    }

    /// Traces and counts a send. Returns its event, and the key and attempt number that seed its
    /// random values.
    #[inline(always)]
    fn trace_send(&mut self, envelope: Envelope, topic: Topic) -> (EventId, DrawKey, u32) {
        let Envelope { from, to, label, digest, message, .. } = envelope;
        let endpoints = (Endpoint::from(from), Endpoint::from(to));
        let label_hash = self.catalog.message_hashes[usize::from(label)];
        let key = self.random.message_key(endpoints.0, endpoints.1, label_hash, topic.0);
        let attempt = self.random.next_attempt(key);
        let sent = self.trace_payload(
            TraceKind::Send,
            endpoints,
            label,
            digest,
            Payload::Message(message),
        );
        let role = self.role(from);
        self.observer.counters_mut().message(role, label).sent += 1;
        (sent, key, attempt)
    }

    pub(super) fn send_on_link(
        &mut self,
        envelope: Envelope,
        topic: Topic,
        faults: &MessageFaults,
    ) {
        self.has_sent = true;
        let (sent, key, attempt) = self.trace_send(envelope, topic);
        if let Some(inputs) = &mut self.inputs {
            inputs.on_send(sent, envelope.message);
        }
        if !(self.capture.is_some() && self.capture_message(&envelope)) {
            self.schedule_deliveries(envelope, sent, topic, key, attempt, faults);
        }
    }

    /// Draws a message's delivery plan and schedules the deliveries.
    #[inline(never)]
    fn schedule_deliveries(
        &mut self,
        envelope: Envelope,
        sent: EventId,
        topic: Topic,
        key: DrawKey,
        attempt: u32,
        faults: &MessageFaults,
    ) {
        let envelope =
            if faults.breaks_connection { envelope.without_retransmission() } else { envelope };
        let endpoints = (Endpoint::from(envelope.from), Endpoint::from(envelope.to));
        let plan = self.network.plan_delivery(endpoints, Some(envelope.label), key, attempt);
        let plan = self.network.apply_stalls(endpoints, self.now(), plan);
        if self.setup.script.has_messages() || self.observer.is_recording() {
            let drawn = delivery_outcome(
                &self.network,
                endpoints,
                envelope.label,
                key,
                attempt,
                plan,
                faults,
            );
            return self
                .schedule_scripted_deliveries(envelope, sent, topic, attempt, drawn, faults);
        }
        if let Some(reason) = faults.lost.or(plan.lost) {
            return self.drop_at_send(envelope, sent, reason);
        }
        for latency in plan.copy.into_iter().chain(plan.replay) {
            self.schedule_duplicate(envelope, sent, latency, false);
        }
        for copy in 0..faults.copies {
            let latency =
                self.network.copy_latency(endpoints, envelope.label, key, attempt, copy.into());
            let is_resent = faults.copies - copy <= faults.resent_copies;
            self.schedule_duplicate(envelope, sent, latency, is_resent);
        }
        let at = self.arrival_time(endpoints.0, endpoints.1, plan.latency + faults.delay);
        self.schedule_with_cause(at, EventClass::Delivery, Event::Deliver(envelope), sent);
    }

    /// Schedules deliveries in a replayed or recorded run. The random outcome `drawn` applies
    /// unless the replay script has an entry for the message.
    #[cold]
    fn schedule_scripted_deliveries(
        &mut self,
        envelope: Envelope,
        sent: EventId,
        topic: Topic,
        attempt: u32,
        drawn: (Option<LossReason>, DeliveryOutcome),
        faults: &MessageFaults,
    ) {
        let endpoints = (Endpoint::from(envelope.from), Endpoint::from(envelope.to));
        let traffic = TrafficKind::Message(envelope.label);
        let message_key = MessageKey {
            from: endpoints.0,
            to: endpoints.1,
            carried: traffic,
            topic,
            nth: attempt + 1,
        };
        let (lost, outcome) = match self.setup.script.message(message_key) {
            Some(scripted) => (Some(LossReason::Dropped), scripted.clone()),
            None => drawn,
        };
        match &outcome {
            DeliveryOutcome::Lost => {
                let reason = lost.expect("a lost message has a reason");
                self.drop_at_send(envelope, sent, reason);
            }
            DeliveryOutcome::Takes(latencies) => {
                let (last, copies) =
                    latencies.split_last().expect("a delivered message has a latency");
                for (copy, &delay) in copies.iter().enumerate() {
                    let is_resent = copies.len() - copy <= faults.resent_copies.into();
                    self.schedule_duplicate(envelope, sent, delay, is_resent);
                }
                let at = self.arrival_time(endpoints.0, endpoints.1, *last);
                self.schedule_with_cause(at, EventClass::Delivery, Event::Deliver(envelope), sent);
            }
        }
        if self.observer.is_recording() {
            self.observer.log_decision(RandomDecision::Message(sent, message_key, outcome));
            if Duration::ZERO < faults.delay {
                self.observer.trace_mut().details_mut().delayed_sends.push(sent);
            }
        }
    }

    fn schedule_duplicate(
        &mut self,
        envelope: Envelope,
        sent: EventId,
        latency: Duration,
        is_resent: bool,
    ) {
        if !is_resent && self.segment(&envelope).is_some() {
            return; // TCP discards the copy.
        }
        let role = self.role(envelope.from);
        self.observer.counters_mut().message(role, envelope.label).copied += 1;
        let at = self.arrival_time(envelope.from.into(), envelope.to.into(), latency);
        let copy = Envelope { message: self.payloads.copy_message(envelope.message), ..envelope };
        self.schedule_with_cause(at, EventClass::Delivery, Event::Deliver(copy), sent);
        self.limit_messages_in_flight();
    }

    /// Counts and traces the loss of a message, and frees it unless TCP sends it again.
    pub(crate) fn drop_message(&mut self, envelope: &Envelope, reason: LossReason) {
        let role = self.role(envelope.from);
        self.observer.count_loss(role, envelope.label, reason);
        let endpoints = (envelope.from.into(), envelope.to.into());
        let message = Payload::Message(envelope.message);
        let loss = self.trace_payload(
            TraceKind::Lose(reason),
            endpoints,
            envelope.label,
            envelope.digest,
            message,
        );
        if !self.schedule_retransmission(*envelope, loss) {
            self.payloads.discard(message);
        }
    }

    /// Drops a message at send time, with the send event as the cause.
    fn drop_at_send(&mut self, envelope: Envelope, sent: EventId, reason: LossReason) {
        let handled = std::mem::replace(&mut self.cause, sent);
        self.drop_message(&envelope, reason);
        self.cause = handled;
    }

    /// Returns the latency of a client request or response, or `None` if it is lost.
    pub(crate) fn client_latency(
        &mut self,
        endpoints: (Endpoint, Endpoint),
        traffic: TrafficKind,
        op: OpId,
        sent: EventId,
    ) -> Option<Duration> {
        let label_hash = match traffic {
            TrafficKind::Reply => self.catalog.reply_hash,
            TrafficKind::Request | TrafficKind::Message(_) => self.catalog.request_hash,
        };
        let key = self.random.message_key(endpoints.0, endpoints.1, label_hash, u64::from(op.0));
        let attempt = self.random.next_attempt(key);
        let plan = self.network.plan_delivery(endpoints, None, key, attempt);
        let drawn = plan.lost.is_none().then_some(plan.latency);
        if !self.setup.script.has_messages() && !self.observer.is_recording() {
            return drawn;
        }
        let message_key = MessageKey {
            from: endpoints.0,
            to: endpoints.1,
            carried: traffic,
            topic: operation_topic(op),
            nth: attempt + 1,
        };
        let latency = match self.setup.script.message(message_key) {
            Some(DeliveryOutcome::Lost) => None,
            Some(DeliveryOutcome::Takes(latencies)) => latencies.last().copied(),
            None => drawn,
        };
        if self.observer.is_recording() {
            let outcome =
                latency.map_or(DeliveryOutcome::Lost, |delay| DeliveryOutcome::Takes(vec![delay]));
            self.observer.log_decision(RandomDecision::Message(sent, message_key, outcome));
        }
        latency
    }

    /// Returns the arrival time, after applying link slowdowns and FIFO order.
    #[inline]
    pub(crate) fn arrival_time(
        &mut self,
        from: Endpoint,
        to: Endpoint,
        mut latency: Duration,
    ) -> Time {
        if let Some((factor, rule)) = self.network.slowdown(from, to) {
            latency = latency * u64::from(factor);
            self.count_fault_effect(rule);
        }
        let at = self.now() + latency;
        match self.network.order(from, to) {
            LinkOrder::Independent => at,
            LinkOrder::Fifo => self.network.enforce_fifo(from, to, at),
        }
    }
}

/// Combines a delivery plan with injected faults. The original message's latency comes last, after
/// those of its duplicates.
fn delivery_outcome(
    network: &Network,
    endpoints: (Endpoint, Endpoint),
    label: u16,
    key: DrawKey,
    attempt: u32,
    plan: DeliveryPlan,
    faults: &MessageFaults,
) -> (Option<LossReason>, DeliveryOutcome) {
    let lost = faults.lost.or(plan.lost);
    if lost.is_some() {
        return (lost, DeliveryOutcome::Lost);
    }
    let copies = 0..u32::from(faults.copies);
    let copies = copies.map(|copy| network.copy_latency(endpoints, label, key, attempt, copy));
    let duplicates = plan.copy.into_iter().chain(plan.replay).chain(copies);
    (None, DeliveryOutcome::Takes(duplicates.chain([plan.latency + faults.delay]).collect()))
}
