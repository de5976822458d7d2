//! Read-only snapshots of nodes and in-flight messages, for stepping through a run.
//!
//! ```text
//!   node c   up, waits for a force
//!     state   in_doubt {t3: …} · locks {4: t3}         log     @7 Decided(t3, Commit)  not durable
//!     timers  VoteDeadline(t4) at 0.153s               behind  send p1 Decide(t3, Commit)
//! ```
//!
//! Inspection is off the hot path and does not affect the run. A crashed node has no state to show.
//! State is formatted with `Debug`, like messages and records in a timeline; RON would lose the
//! short forms of ids.

use crate::{
    base::{debug_text::marked, ids::Lsn, order::Order as _, quantity::Offset},
    engine::{
        api::protocol::CircuitState,
        observe::{debug_syntax::split_items, readable::readable},
        prelude::*,
        sim::node::{DOWN, FORCING, PAUSED, SERVING},
    },
};
use std::fmt::Debug;

/// A formatted snapshot of a node.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NodeView {
    /// The node's status flags.
    pub conditions: Vec<NodeStatus>,
    /// The name and value of each state field; empty while the node is down.
    pub state: Vec<(String, String)>,
    /// The log records, oldest first.
    pub log: Vec<LogRecordView>,
    /// Active timers and their deadlines in true time; `None` for an expired timer in the inbox.
    pub timers: Vec<(String, Option<Time>)>,
    /// Effects that wait for a sync to complete, in order.
    pub behind_force: Vec<String>,
    /// The events waiting for the node, in order.
    pub inbox: Vec<String>,
}

/// A sample of a node's metrics, for plotting over time.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NodeGauges {
    /// The simulator's global time, unaffected by clock skew.
    pub at: Time,
    /// The wall clock's offset from true time.
    pub clock: Offset,
    /// The number of events in the inbox.
    pub inbox: usize,
    /// The state of each circuit breaker, by callee; empty while the node is down.
    pub breakers: Vec<(NodeId, CircuitState)>,
}

/// A status flag of a node.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum NodeStatus {
    /// The node has crashed.
    Down,
    /// The node is running.
    Up,
    /// The node is blocked on its disk.
    Forcing,
    /// The node is paused.
    Paused,
    /// The node is busy for the simulated processing time of an event.
    Serving,
}

/// One record of a log.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LogRecordView {
    /// The log sequence number.
    pub position: Lsn,
    /// The formatted record.
    pub record: String,
    /// Whether the record is durable.
    pub on_disk: RecordDurability,
}

/// Whether a record would survive a crash.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RecordDurability {
    /// The record has been synced.
    Durable,
    /// A crash could lose the record.
    NotYet,
}

/// A message in flight.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct InFlightMessage {
    /// The send event; for a message from a node to itself, the event of the sending handler.
    pub sent: EventId,
    /// The sender.
    pub from: Endpoint,
    /// The receiver.
    pub to: Endpoint,
    /// The scheduled arrival time.
    pub arrives: Time,
    /// The formatted message.
    pub message: String,
}

impl<P: Protocol> World<P> {
    /// Returns a snapshot of a node.
    pub fn look(&self, node: NodeId) -> NodeView {
        self.core.inspect(node, self.state(node))
    }

    /// Returns a snapshot without the log, for callers that inspect after every event. The trace
    /// already contains the appended records.
    pub fn glance(&self, node: NodeId) -> NodeView {
        self.core.inspect_without_log(node, self.state(node))
    }

    /// Samples a node's metrics without formatting anything.
    pub fn gauges(&self, node: NodeId) -> NodeGauges {
        let index = usize::from(node.0);
        let runtime = &self.core.runtimes[index];
        let now = self.core.now();
        let ahead = runtime.clock.since_origin(now) - i128::from(now.as_nanos());
        let ahead = i64::try_from(ahead).unwrap_or(if ahead < 0 { i64::MIN } else { i64::MAX });
        let breakers = if runtime.is_down() { Vec::new() } else { self.states[index].breakers() };
        NodeGauges {
            at: now,
            clock: Offset::from_nanos(ahead),
            inbox: runtime.inbox.len(),
            breakers,
        }
    }

    /// Returns all messages, requests and responses in flight, in arrival order.
    pub fn under_way(&self) -> Vec<InFlightMessage> {
        self.core.messages_in_flight()
    }
}

fn sort_by_deadline(timers: &mut [(String, Option<Time>)]) {
    timers.order_by(|one, other| (one.1, &one.0).cmp(&(other.1, &other.0)));
}

fn sort_by_arrival(messages: &mut [InFlightMessage]) {
    messages.order_by_key(|message| (message.arrives, message.sent));
}

fn status_flags(status: u8) -> Vec<NodeStatus> {
    if status & DOWN != 0 {
        return vec![NodeStatus::Down];
    }
    let others = [
        (FORCING, NodeStatus::Forcing),
        (PAUSED, NodeStatus::Paused),
        (SERVING, NodeStatus::Serving),
    ];
    let others = others.into_iter().filter(|(bit, _)| status & bit != 0);
    std::iter::once(NodeStatus::Up).chain(others.map(|(_, condition)| condition)).collect()
}

impl Core {
    pub(crate) fn in_flight(&self, role: usize, label: usize) -> u64 {
        let mut count = 0;
        let mut count_event = |event: &Event| {
            if let Event::Deliver(envelope) = event {
                let of = usize::from(envelope.label);
                let from = self.role(envelope.from);
                count += u64::from((of, usize::from(from)) == (label, role));
            }
        };
        for event in self.scheduler.pending() {
            count_event(event);
        }
        for runtime in &self.runtimes {
            for queued in &runtime.inbox {
                count_event(&queued.event);
            }
            if let Some(served) = &runtime.in_service {
                count_event(&served.event);
            }
        }
        count
    }

    fn inspect(&self, node: NodeId, state: &dyn Debug) -> NodeView {
        let log = self.runtimes[usize::from(node.0)].storage.log();
        let durable = log.durable();
        let mut view = self.inspect_without_log(node, state);
        for (position, entry) in log.entries() {
            let on_disk = if position <= durable {
                RecordDurability::Durable
            } else {
                RecordDurability::NotYet
            };
            view.log.push(LogRecordView {
                position,
                record: self.format_payload(Payload::Record(entry.record)),
                on_disk,
            });
        }
        view
    }

    fn inspect_without_log(&self, node: NodeId, state: &dyn Debug) -> NodeView {
        let index = usize::from(node.0);
        let runtime = &self.runtimes[index];
        let state = if runtime.is_down() { Vec::new() } else { self.format_state(state) };
        let mut timers = Vec::new();
        let mut behind_force = Vec::new();
        let mut inbox = Vec::new();
        for (timer, slot) in runtime.timers.iter() {
            let due = match slot {
                Some(slot) => self.scheduler.due(*slot),
                None => None,
            };
            timers.push((self.format_payload(Payload::Timer(*timer)), due));
        }
        for effect in &runtime.deferred {
            behind_force.push(self.describe_effect(effect));
        }
        if let Some(served) = &runtime.in_service {
            inbox.extend(self.describe_event(&served.event));
        }
        for queued in &runtime.inbox {
            inbox.extend(self.describe_event(&queued.event));
        }
        sort_by_deadline(&mut timers);
        let conditions = status_flags(runtime.status);
        let log = Vec::new();
        NodeView { conditions, state, log, timers, behind_force, inbox }
    }

    pub(crate) fn format_value(&self, value: &dyn Debug) -> String {
        if self.catalog.is_all_users_text {
            return format!("{value:?}");
        }
        readable(&marked(value), &self.catalog.nodes)
    }

    fn format_state(&self, state: &dyn Debug) -> Vec<(String, String)> {
        if self.catalog.is_all_users_text {
            return debug_fields(&format!("{state:?}"));
        }
        let mut fields = debug_fields(&marked(state));
        for (_, value) in &mut fields {
            *value = readable(value, &self.catalog.nodes);
        }
        fields
    }

    fn node_name(&self, node: NodeId) -> &str {
        self.catalog.node(node)
    }

    fn describe_effect(&self, effect: &Effect) -> String {
        let payload =
            effect.payload().map(|payload| self.format_payload(payload)).unwrap_or_default();
        match effect {
            Effect::Send(to, _) => format!("send {payload} to {}", self.node_name(*to)),
            Effect::SetTimer(..) => format!("set timer {payload}"),
            Effect::CancelTimer(_) => format!("cancel timer {payload}"),
            Effect::Force(..) => format!("sync {payload}"),
            Effect::Write(_) => format!("write {payload}"),
            Effect::Checkpoint(_) => format!("checkpoint {payload}"),
            Effect::File(effect) => effect.to_string(),
            Effect::Call(call) => call.to_string(),
            Effect::Remember(_) => format!("expect {payload}"),
            Effect::Sync(_, target, _) => format!("sync {target}"),
            Effect::ReadFile(name, ..) => format!("wait for the bytes of {name}"),
            Effect::EmitFacts(_) => "emit events".to_owned(),
            Effect::EmitFact(fact) => format!("emit {}", self.format_value(fact)),
            Effect::Mark(step) => format!("step {}", self.catalog.step(*step)),
            Effect::Reply(op, answer) => format!("answer {op} {answer:?}"),
            Effect::ReplyCustom(custom) => {
                let (op, answer, _, custom) = &**custom;
                format!("answer {op} {answer:?}: {}", self.catalog.format_custom(custom))
            }
            Effect::Interrupted(interrupted) => self.describe_effect(interrupted.effect()),
            Effect::ReplyWithHint(op, hint) => {
                format!("tell {op} {}", self.format_value(hint))
            }
        }
    }

    fn describe_event(&self, event: &Event) -> Option<String> {
        match event {
            Event::Deliver(envelope) => {
                let message = self.format_payload(Payload::Message(envelope.message));
                Some(format!("{message} from {}", self.node_name(envelope.from)))
            }
            Event::Request { op, .. } => Some(format!("request {op}")),
            Event::Timer { timer, .. } => {
                Some(format!("timer {}", self.format_payload(Payload::Timer(*timer))))
            }
            _ => None,
        }
    }

    fn messages_in_flight(&self) -> Vec<InFlightMessage> {
        let mut found = Vec::new();
        for (arrives, sent, event) in self.scheduler.pending_by_time() {
            let (from, to, message) = match event {
                Event::Deliver(envelope) => {
                    let from = envelope.from.into();
                    let to = envelope.to.into();
                    (from, to, self.format_payload(Payload::Message(envelope.message)))
                }
                Event::Request { op, node } => {
                    (self.client_endpoint_of(*op), Endpoint::from(*node), format!("request {op}"))
                }
                Event::Response { op, node, answer } => (
                    Endpoint::from(*node),
                    self.client_endpoint_of(*op),
                    format!("{op} {answer:?}"),
                ),
                _ => continue,
            };
            found.push(InFlightMessage { sent, from, to, arrives, message });
        }
        sort_by_arrival(&mut found);
        found
    }
}

/// Splits a state's `Debug` output into field names and values. A state without named fields yields
/// one unnamed value.
fn debug_fields(text: &str) -> Vec<(String, String)> {
    let body = text.split_once(" { ").and_then(|(_, rest)| rest.strip_suffix(" }"));
    let Some(body) = body else { return vec![(String::new(), text.to_owned())] };
    let named = |part: &str| match part.split_once(": ") {
        Some((name, value)) => (name.to_owned(), value.to_owned()),
        None => (String::new(), part.to_owned()),
    };
    split_items(body).into_iter().filter(|part| *part != "..").map(named).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[derive(Debug)]
    #[expect(dead_code, reason = "read only through Debug")]
    struct Named {
        one: Vec<u8>,
        two: &'static str,
        three: Option<(u8, char)>,
    }

    #[derive(Debug)]
    #[expect(dead_code, reason = "read only through Debug")]
    struct Tuple(u8, u8);

    #[test]
    fn a_state_is_split_only_at_top_level_fields() {
        let state = Named { one: vec![1, 2], two: "a, \"b\", {", three: Some((1, 'x')) };
        let parts = debug_fields(&marked(&state));
        let parts: Vec<(&str, &str)> =
            parts.iter().map(|(name, value)| (name.as_str(), value.as_str())).collect();
        assert_eq!(
            parts,
            [("one", "[1, 2]"), ("two", r#""a, \"b\", {""#), ("three", "Some((1, 'x'))")]
        );
        assert_eq!(
            debug_fields(&marked(&Tuple(1, 2))),
            [(String::new(), "Tuple(1, 2)".to_owned())]
        );
    }
}
