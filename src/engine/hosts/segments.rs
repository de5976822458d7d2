//! Carries the segments of hosts, with the latencies and the faults of messages.
//!
//! ```text
//!   send ──▶ dropped ─────────────────────────────────────────────▶ Lost, at its sender
//!        └─▶ its latency ──▶ a partition, or a host without power ──┘
//!                        └─▶ Arrived, also at a host that is paused or whose process is dead
//! ```
//!
//! As for messages, fault rules see only the segments between two nodes.

use super::{HostEvent, Hosts};
use crate::engine::{
    faults::injection::{FaultTriggerPoint, MessageFaults, TriggerPhase},
    network::PartitionMode,
    observe::trace::host_notes::HostEffectKind,
    prelude::*,
    sim::effects::HandlerFlow,
};

/// A segment on its way. The protocol keeps its content.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Parcel {
    pub(crate) from: Endpoint,
    pub(crate) to: Endpoint,
    /// The index of its type among the protocol's messages.
    pub(crate) label: u16,
    /// The protocol's number for it.
    pub(crate) number: u32,
}

impl<P: Protocol> Hosts<'_, P> {
    /// Sends a segment with so many bytes. It then either arrives or is lost, exactly once: TCP discards
    /// the copies that a link makes. `topic` is the request that it carries, for triggers.
    pub(crate) fn send(&mut self, parcel: Parcel, length: usize, topic: Topic) {
        self.core.send_parcel(parcel, length, topic);
    }

    /// Returns whether a partition blocks the answer to a segment, and counts that as its effect.
    pub(crate) fn cuts_way_back(&mut self, parcel: Parcel) -> bool {
        let partition = self.core.network.partition_between(parcel.to, parcel.from);
        let rule = partition.map(|partition| partition.rule);
        rule.inspect(|rule| self.core.count_fault_effect(*rule)).is_some()
    }
}

impl Core {
    fn as_node(&self, host: Endpoint) -> Option<NodeId> {
        (usize::from(host.0) < self.runtimes.len()).then_some(NodeId(host.0))
    }

    /// Returns the sender and the receiver, if both are nodes.
    fn nodes_of(&self, parcel: Parcel) -> Option<(NodeId, NodeId)> {
        self.as_node(parcel.from).zip(self.as_node(parcel.to))
    }

    fn send_parcel(&mut self, parcel: Parcel, length: usize, topic: Topic) {
        let Parcel { from, to, label, .. } = parcel;
        let now = self.now();
        let link = u64::from(from.0) << 32 | u64::from(to.0) << 16 | u64::from(label);
        self.observer.trace_mut().hash_unrecorded([now.as_nanos() ^ link, length as u64]);

        let mut faults = MessageFaults::default();
        let site = self.nodes_of(parcel).map(|(node, peer)| FaultTriggerPoint {
            event: TriggerEvent::Send,
            label,
            node,
            peer: Some(peer),
            topic,
        });
        if let Some((node, to)) = self.nodes_of(parcel).filter(|_| 0 < length) {
            self.record_host_effect(node, HostEffectKind::Send { label, to }, topic);
        }
        if let Some(site) = site {
            let role = self.role(site.node);
            self.observer.counters_mut().message(role, label).sent += 1;
            if self.faults.may_trigger(TriggerEvent::Send, label)
                && self.run_triggers(TriggerPhase::Before, site, &mut faults) == HandlerFlow::Crash
            {
                self.crash_in_handler(site.node);
                faults.lost = Some(LossReason::Dead);
            }
        }

        let label_hash = self.catalog.message_hashes[usize::from(label)];
        let key = self.random.message_key(from, to, label_hash, 0);
        let attempt = self.random.next_attempt(key);
        let plan = self.network.plan_delivery((from, to), site.map(|_| label), key, attempt);
        let (at, event) = match faults.lost.or(plan.lost) {
            Some(reason) => (now, self.lose_parcel(parcel, reason)),
            None => (
                self.arrival_time(from, to, plan.latency + faults.delay),
                HostEvent::Arrived(parcel),
            ),
        };
        self.schedule_event(at, EventClass::Delivery, Event::Host(event));
        if let Some(site) = site {
            self.run_host_triggers(site, &[TriggerPhase::After]);
        }
    }

    fn lose_parcel(&mut self, parcel: Parcel, reason: LossReason) -> HostEvent {
        if let Some((from, _)) = self.nodes_of(parcel) {
            let role = self.role(from);
            self.observer.count_loss(role, parcel.label, reason);
        }
        HostEvent::Lost(parcel)
    }

    /// Decides about a segment at the end of its latency. Returns `None` if a partition holds it.
    pub(super) fn admit_parcel(&mut self, parcel: Parcel) -> Option<HostEvent> {
        if let Some(partition) = self.network.partition_between(parcel.from, parcel.to) {
            let rule = partition.rule;
            let held_until = Some(partition.until)
                .filter(|until| partition.held == PartitionMode::Hold && *until < Time::MAX);
            self.count_fault_effect(rule);
            let Some(until) = held_until else {
                return Some(self.lose_parcel(parcel, LossReason::Cut));
            };
            self.schedule_event(
                until,
                EventClass::Delivery,
                Event::Host(HostEvent::Arrived(parcel)),
            );
            return None;
        }
        if let Some(runtime) = self.runtimes.get(usize::from(parcel.to.0))
            && runtime.is_down()
            && runtime.last_crash_mode != CrashMode::KeepCache
        {
            return Some(self.lose_parcel(parcel, LossReason::Dead));
        }
        if let Some((from, _)) = self.nodes_of(parcel) {
            let role = self.role(from);
            self.observer.counters_mut().message(role, parcel.label).delivered += 1;
        }
        Some(HostEvent::Arrived(parcel))
    }
}
