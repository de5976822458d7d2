//! Admission: the checks between an event's arrival and its handler.
//!
//! ```text
//!   arrival ──▶ partitioned? down? ──▶ inbox ──▶ service time ──▶ triggers ──▶ trace ──▶ handler
//! ```
//!
//! Each function returns whether the event proceeds now; otherwise it has been dropped or queued.
//! `World` calls the handler, because only it knows the protocol's types.

use super::{
    deferred::EventDisposition,
    event::Envelope,
    node::{PAUSED, SERVING},
};
use crate::engine::{
    faults::{injection::FaultTriggerPoint, script::operation_topic},
    network::PartitionMode,
    observe::trace::details::EntryDetails,
    prelude::*,
};

/// The event to match against `After` fault triggers when the handler returns, if any fault rule
/// may apply.
#[derive(Clone, Copy)]
pub(crate) struct AfterTriggers(pub(crate) Option<FaultTriggerPoint>);

impl Core {
    /// Returns whether a message can take the fast path: there is no partition, trigger or service
    /// time, and the receiver is idle.
    #[inline]
    pub(super) fn can_deliver_immediately(&self, envelope: Envelope) -> bool {
        self.network.is_unpartitioned()
            && self.setup.service.is_empty()
            && !self.faults.may_trigger(TriggerEvent::Deliver, envelope.label)
            && self.runtimes[usize::from(envelope.to.0)].is_idle()
    }

    /// Drops or holds a client request or response that meets a partition. Returns whether it did.
    pub(super) fn block_client_traffic(
        &mut self,
        endpoints: (Endpoint, Endpoint),
        queued: &QueuedEvent,
    ) -> bool {
        let Some(partition) = self.network.partition_between(endpoints.0, endpoints.1) else {
            return false;
        };
        let rule = partition.rule;
        let until = partition.until;
        let mode = partition.held;
        self.count_fault_effect(rule);
        match queued.event {
            ref event if mode == PartitionMode::Hold && until < Time::MAX => {
                let class = match event {
                    Event::Response { .. } | Event::ResponseWithHint { .. } => EventClass::End,
                    _ => EventClass::Delivery,
                };
                self.schedule_with_cause(until, class, *event, queued.cause);
            }
            Event::Request { op, .. }
            | Event::Response { op, .. }
            | Event::ResponseWithHint { op, .. } => {
                self.trace_client_loss(op, endpoints, LossReason::Cut);
                self.schedule_client_retransmission(queued.event);
            }
            _ => unreachable!("only requests and answers travel between clients and nodes"),
        }
        true
    }

    /// Admits an arriving message, unless its link is partitioned or its receiver is down.
    pub(super) fn admit_message(&mut self, envelope: Envelope, queued: &QueuedEvent) -> bool {
        if let Some(partition) =
            self.network.partition_between(envelope.from.into(), envelope.to.into())
        {
            let rule = partition.rule;
            let until = partition.until;
            let mode = partition.held;
            self.count_fault_effect(rule);
            if mode == PartitionMode::Hold && until < Time::MAX {
                self.stall(&envelope, until);
                self.schedule_with_cause(until, EventClass::Delivery, queued.event, queued.cause);
            } else {
                self.drop_message(&envelope, LossReason::Cut);
            }
            return false;
        }
        self.admit_unless_down(envelope.to, queued)
    }

    pub(super) fn admit_request(&mut self, queued: &QueuedEvent, op: OpId, node: NodeId) -> bool {
        !self.block_client_traffic((self.client_endpoint_of(op), node.into()), queued)
            && self.admit_unless_down(node, queued)
    }

    pub(super) fn admit_timer(
        &mut self,
        queued: &QueuedEvent,
        node: NodeId,
        timer: TimerSlot,
    ) -> bool {
        self.runtimes[usize::from(node.0)].timers.expire(timer, &self.payloads);
        self.admit(node, queued)
    }

    fn admit_unless_down(&mut self, node: NodeId, queued: &QueuedEvent) -> bool {
        if self.runtime(node).is_down() {
            self.drop_event(node, queued, LossReason::Dead);
            return false;
        }
        self.admit(node, queued)
    }

    /// Drops a message or request that has reached its node.
    pub(crate) fn drop_event(&mut self, node: NodeId, queued: &QueuedEvent, reason: LossReason) {
        match queued.event {
            Event::Deliver(envelope) => self.drop_message(&envelope, reason),
            Event::Request { op, .. } => {
                self.trace_client_loss(op, (self.client_endpoint_of(op), node.into()), reason);
                self.schedule_client_retransmission(queued.event);
            }
            _ => {}
        }
    }

    /// Serves an event if the node is free, and otherwise queues it in the inbox.
    fn admit(&mut self, node: NodeId, queued: &QueuedEvent) -> bool {
        let runtime = self.runtime(node);
        if runtime.status == 0 {
            return self.start_service(node, queued);
        }
        if runtime.status & PAUSED != 0
            && let Some(rule) = runtime.paused_by
        {
            self.count_fault_effect(rule);
        }
        let inbox_max = self.service_model(node).map_or(u32::MAX, |service| service.queue_max);
        let is_full = self.runtime(node).inbox.len() as u64 >= u64::from(inbox_max);
        // Timers are exempt from the inbox limit.
        if is_full && !matches!(queued.event, Event::Timer { .. }) {
            self.drop_event(node, queued, LossReason::Overflow);
        } else {
            self.runtime(node).inbox.push_back(*queued);
        }
        false
    }

    /// Starts the simulated processing time of an event on an idle node. Returns true if the event
    /// takes no time and can be handled immediately.
    pub(super) fn start_service(&mut self, node: NodeId, queued: &QueuedEvent) -> bool {
        let mut service_time = None;
        if !self.setup.service.is_empty() && !self.is_concurrent(node) {
            service_time = self.draw_service_time(node, self.event_hash(&queued.event));
        }
        if let Some((duration, rule)) = self.runtime(node).slowdown {
            self.count_fault_effect(rule);
            let configured = service_time.unwrap_or(Duration::ZERO);
            if configured < duration {
                self.mark_handler_slowed(node, configured);
            }
            service_time = Some(configured.max(duration));
        }
        let Some(duration) = service_time else { return true };
        let runtime = self.runtime(node);
        runtime.status |= SERVING;
        runtime.in_service = Some(*queued);
        let incarnation = runtime.incarnation;
        self.schedule_event(
            self.now() + duration,
            EventClass::Timer,
            Event::ServiceDone { node, incarnation },
        );
        false
    }

    /// Draws the service time of a node's next handler.
    pub(super) fn draw_service_time(&mut self, node: NodeId, event: u64) -> Option<Duration> {
        let name_hash = self.random.name_hash(node);
        let key = self.random.key(Purpose::Node, [name_hash, 2, event, 0]);
        let random = self.random.draw(key);
        self.service_model(node).map(|service| service.time.sample(random))
    }

    /// Returns the content hash that seeds an event's random service time.
    fn event_hash(&self, event: &Event) -> u64 {
        match *event {
            Event::Deliver(envelope) => envelope.digest,
            Event::Timer { timer, .. } => self.payloads.digest(Payload::Timer(timer)).fold.short(),
            Event::Request { op, .. } => u64::from(op.0),
            _ => 0,
        }
    }
}

/// Fault triggers and tracing around a handler.
impl Core {
    /// Runs the fault triggers that precede an event. Returns `None` if they drop or defer the
    /// event.
    #[inline]
    fn begin_event(&mut self, site: FaultTriggerPoint, event: Event) -> Option<AfterTriggers> {
        if !self.faults.may_trigger(site.event, site.label) {
            return Some(AfterTriggers(None));
        }
        let cause = self.cause;
        let disposition = self.run_before_triggers(site);
        if disposition != EventDisposition::Run {
            self.drop_or_defer(disposition, site.node, QueuedEvent { cause, event });
            return None;
        }
        Some(AfterTriggers(Some(site)))
    }

    /// Runs the fault triggers that follow an event.
    #[inline]
    pub(super) fn end_event(&mut self, after_triggers: AfterTriggers) {
        if let Some(site) = after_triggers.0
            && !self.runtime(site.node).is_down()
        {
            self.run_after_triggers(site);
        }
    }

    #[inline]
    pub(super) fn begin_delivery(&mut self, envelope: Envelope) -> Option<AfterTriggers> {
        if self.faults.may_trigger(TriggerEvent::Deliver, envelope.label) {
            return self.begin_watched_delivery(envelope);
        }
        Some(AfterTriggers(None))
    }

    #[cold]
    fn begin_watched_delivery(&mut self, envelope: Envelope) -> Option<AfterTriggers> {
        let Envelope { from, to: node, label, message, .. } = envelope;
        let topic = self.payloads.topic(message);
        let site = FaultTriggerPoint {
            event: TriggerEvent::Deliver,
            label,
            node,
            peer: Some(from),
            topic,
        };
        self.begin_event(site, Event::Deliver(envelope))
    }

    pub(super) fn begin_request(&mut self, node: NodeId, op: OpId) -> Option<AfterTriggers> {
        let site = FaultTriggerPoint {
            event: TriggerEvent::Request,
            label: 0,
            node,
            peer: None,
            topic: operation_topic(op),
        };
        let after_triggers = self.begin_event(site, Event::Request { op, node })?;
        if self.capture.is_some() {
            self.record_request_handled(op);
        }
        let endpoints = (Endpoint::from(node), self.client_endpoint_of(op));
        self.cause =
            self.trace_event(TraceKind::Deliver, endpoints, u16::MAX, u64::from(op.0), || {
                op.to_string()
            });
        self.trace_details(|| EntryDetails::Operation(op));
        Some(after_triggers)
    }

    /// Fast path for a timer that was just dequeued. Starts handling it and returns its hash if the
    /// node is idle and it cannot trigger a fault.
    pub(super) fn begin_timer_immediately(
        &mut self,
        node: NodeId,
        timer: TimerSlot,
    ) -> Option<u64> {
        let runtime = &mut self.runtimes[usize::from(node.0)];
        if !(runtime.is_idle() && self.setup.service.is_empty() && self.capture.is_none()) {
            return None;
        }
        let digest = self.payloads.digest(Payload::Timer(timer));
        let label = self.catalog.timers.index(&digest);
        let content = digest.fold.short();
        if self.faults.may_trigger(TriggerEvent::Timer, label) {
            return None;
        }
        let index = runtime.timers.find_by(content, |candidate| candidate == timer);
        runtime.timers.remove(index.expect("a timer that fires was set"));
        let endpoints = (node.into(), node.into());
        self.cause =
            self.trace_payload(TraceKind::Timer, endpoints, label, content, Payload::Timer(timer));
        Some(content)
    }

    /// Begins a timer event. Returns the fault trigger to run after it and the timer's digest.
    pub(super) fn begin_timer(
        &mut self,
        node: NodeId,
        timer: TimerSlot,
    ) -> Option<(AfterTriggers, u64)> {
        let timers = &self.runtimes[usize::from(node.0)].timers;
        let payload = Payload::Timer(timer);
        let equal = timers.find(timer, &self.payloads);
        let Some(due) = equal.filter(|&index| timers[index].1.is_none()) else {
            self.runtime(node).triggers_ran = false;
            self.payloads.discard(payload);
            return None; // Cancelled or reset while in the inbox.
        };
        let digest = self.payloads.digest(payload);
        let label = self.catalog.timers.index(&digest);
        let content = digest.fold.short();
        let site = FaultTriggerPoint {
            event: TriggerEvent::Timer,
            label,
            node,
            peer: None,
            topic: Topic::NONE,
        };
        let after_triggers = self.begin_event(site, Event::Timer { node, timer })?;
        self.runtimes[usize::from(node.0)].timers.remove(due);
        if self.capture.is_some() {
            self.record_timer_fired(node, timer);
        }
        let endpoint = Endpoint::from(node);
        self.cause =
            self.trace_payload(TraceKind::Timer, (endpoint, endpoint), label, content, payload);
        Some((after_triggers, content))
    }

    /// Marks a node as up and reports the contents of its log to the checkers.
    pub(super) fn power_on(&mut self, node: NodeId) {
        if self.capture.is_some() {
            self.advance_time_bound(Time::ZERO);
        }
        let now = self.scheduler.now();
        let runtime = self.runtime(node);
        let is_restart = runtime.booted;
        let wiped = runtime.last_crash_mode == CrashMode::Wipe;
        (runtime.status, runtime.booted, runtime.booted_at) = (0, true, now);
        runtime.permanently_down = false;
        let description = || if wiped { "finds an empty disk".to_owned() } else { String::new() };
        self.cause =
            self.trace_event(TraceKind::Boot, (node.into(), node.into()), 0, 0, description);
        self.observer.counters_mut().nodes.recoveries += u64::from(is_restart);
        self.signal(self.cause, SignalKind::Booted(node));
        let log = self.runtimes[usize::from(node.0)].storage.log_mut();
        self.observer.replay_facts(self.scheduler.now(), self.cause, node, log, &self.payloads);
    }

    pub(super) fn begin_boot(&mut self, node: NodeId) -> Option<AfterTriggers> {
        let site = FaultTriggerPoint {
            event: TriggerEvent::Boot,
            label: 0,
            node,
            peer: None,
            topic: Topic::NONE,
        };
        let incarnation = self.runtime(node).incarnation;
        self.begin_event(site, Event::Boot { node, incarnation })
    }
}
