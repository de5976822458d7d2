//! Enumerates the single faults that can be injected into a baseline run, as scenario lines.
//!
//! ```text
//!   each message    lost · slow · late · twice · again, late     script: messages: […]
//!   each handler    a crash after 0, 1, … all of its effects     Inside(event: …, effects: i)
//!   each force      a crash while it is in progress              At("…")
//!   each phase      every bipartition, in each direction         After(event: …)
//! ```
//!
//! A phase is the first occurrence of each kind of event: the first `Prepare` sent, the first one
//! handled, the first `Prepared` on disk. Faults use event triggers. Only a crash during a force
//! uses a time, because there is no event inside a force.
//!
//! Limits: with more than six nodes, only partitions that isolate one node are tried.

use super::{
    MatrixFault as Marked, Row,
    baseline::{Baseline, SentMessage},
};
use crate::{
    base::order::Order as _,
    engine::{
        faults::{CrashMode, CrashPoint, script::MessageKey},
        network::{Endpoint, PartitionMode},
    },
    scenario::{
        model::Event,
        script::{REPLY, REQUEST},
        selection::Group,
    },
    search::prelude::*,
};

/// A downtime longer than any matrix run, so that the node restarts only in the final fault-free
/// period.
const LONG_DOWNTIME: Duration = Duration::from_secs(3600);

/// The maximum number of nodes for which all bipartitions (up to 31) are tried.
const NODES_MAX: usize = 6;

/// Generates the faults for a baseline. The caller discovers the number of crash points in each
/// handler by running them.
pub(super) struct FaultGenerator<'a> {
    baseline: &'a Baseline,
    /// How long faults and delays last.
    durations: FaultDurations,
}

/// How long faults and delays last.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct FaultDurations {
    /// A message delay longer than the shortest timer.
    pub(super) slow: Duration,
    /// A message delay or fault duration longer than every timeout.
    pub(super) late: Duration,
}

/// A handler invocation in the baseline run.
#[derive(Clone, Debug)]
pub(super) struct Handler {
    /// The event that it handles.
    pub(super) event: EventId,
    /// The node that runs the handler.
    pub(super) node: NodeId,
    trigger: Trigger,
    id: String,
}

#[derive(Clone, Debug)]
struct Trigger {
    event: Event,
    nth: u32,
    node: Option<String>,
    peer: Option<String>,
    topic: Option<u32>,
}

/// When a crashed node restarts.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum RestartMode {
    /// The node restarts after a delay.
    Later,
    /// The node stays down until the run's final fault-free period.
    Never,
}

impl<'a> FaultGenerator<'a> {
    pub(super) fn new(baseline: &'a Baseline, durations: FaultDurations) -> Self {
        Self { baseline, durations }
    }

    fn run(&self) -> &'a Run {
        &self.baseline.run
    }

    fn node_name(&self, node: NodeId) -> String {
        self.run().catalog.node(node).to_owned()
    }

    fn endpoint_name(&self, endpoint: Endpoint) -> String {
        self.run().catalog.endpoint(endpoint)
    }

    /// Returns one fault per message, which drops it. These faults are also used to measure the
    /// timeouts.
    pub(super) fn losses(&self) -> Vec<Marked> {
        let lost = |sent: SentMessage| self.message_fault(&sent, "lost", DeliverySpec::Lost);
        self.baseline.messages().map(lost).collect()
    }

    /// Returns the delays and duplications of each message.
    pub(super) fn delays(&self) -> Vec<Marked> {
        let FaultDurations { slow, late } = self.durations;
        let mut faults = Vec::new();
        for sent in self.baseline.messages() {
            let latency = sent.latency;
            if latency < slow && slow < late {
                faults.push(self.message_fault(&sent, "slow", DeliverySpec::Takes(slow)));
            }
            faults.push(self.message_fault(&sent, "late", DeliverySpec::Takes(late)));
            if matches!(sent.name.carried, TrafficKind::Message(_)) {
                let twice = DeliverySpec::Copies(vec![latency, latency]);
                faults.push(self.message_fault(&sent, "twice", twice));
                let again = DeliverySpec::Copies(vec![latency, late]);
                faults.push(self.message_fault(&sent, "again late", again));
            }
        }
        faults
    }

    fn message_fault(
        &self,
        sent: &SentMessage,
        kind: &'static str,
        delivery: DeliverySpec,
    ) -> Marked {
        let MessageKey { from, to, carried, topic, nth } = sent.name;
        let label = match carried {
            TrafficKind::Message(label) => self.run().catalog.messages.name(label).to_owned(),
            TrafficKind::Request => REQUEST.to_owned(),
            TrafficKind::Reply => REPLY.to_owned(),
        };
        let from = self.endpoint_name(from);
        let to = self.endpoint_name(to);
        let id = format!("{}.{label}.{from}.{to}.t{}{}", dashed(kind), topic.0, nth_suffix(nth));
        let line =
            MessageLine { from: from.clone(), to, label, topic: topic.0, nth, fate: delivery };
        let row = Row { kind, of: from };
        Marked { id, row, column: sent.event, messages: vec![line], ..Marked::none() }
    }

    /// Returns every handler invocation of the baseline.
    pub(super) fn handlers(&self) -> Vec<Handler> {
        let sent: Table<EventId, MessageKey> =
            self.baseline.messages().map(|sent| (sent.event, sent.name)).collect();
        let mut seen: Vec<Trigger> = Vec::new();
        let mut handlers = Vec::new();
        for entry in &self.run().entries {
            let Some((event, peer, topic)) = self.handler_trigger(entry, &sent) else { continue };
            let node = Some(self.endpoint_name(entry.who));
            let mut trigger = Trigger { event, nth: 1, node, peer, topic };
            trigger.nth +=
                seen.iter().filter(|other| other.selects_same_events(&trigger)).count() as u32;
            seen.push(trigger.clone());
            let id = trigger.id();
            handlers.push(Handler { event: entry.event, node: NodeId(entry.who.0), trigger, id });
        }
        handlers
    }

    /// Returns the event, sender and topic of an entry that starts a handler.
    fn handler_trigger(
        &self,
        entry: &TraceEntry,
        sent: &Table<EventId, MessageKey>,
    ) -> Option<(Event, Option<String>, Option<u32>)> {
        let catalog = &self.run().catalog;
        let topic_of = |name: &MessageKey| u32::try_from(name.topic.0).ok();
        match entry.kind {
            TraceKind::Boot => Some((Event::Boot, None, None)),
            TraceKind::Timer => {
                Some((Event::Timer(catalog.timers.name(entry.label).to_owned()), None, None))
            }
            TraceKind::Deliver if is_request(entry) => {
                Some((Event::Request, None, sent.get(&entry.cause).and_then(topic_of)))
            }
            TraceKind::Deliver => {
                let label = catalog.messages.name(entry.label).to_owned();
                let topic = sent.get(&entry.cause).and_then(topic_of);
                Some((Event::Deliver(label), Some(self.endpoint_name(entry.peer)), topic))
            }
            _ => None,
        }
    }

    /// Returns a fault that crashes a node after its handler has performed `effects` effects, such
    /// as sends or writes. `keeps` unsynced log records survive the crash.
    pub(super) fn crash(
        &self,
        handler: &Handler,
        effects: u32,
        keeps: u32,
        restart: RestartMode,
    ) -> Marked {
        let Trigger { event, nth, node, peer, topic } = handler.trigger.clone();
        let kind = crash_kind(keeps, restart);
        let id = format!("{}.{}.after{effects}", dashed(kind), handler.id);
        let when = TriggerSpec::Inside {
            event,
            effects,
            nth: Occurrences::Exactly(nth),
            node: node.map(NodeGroup::Node),
            peer: peer.map(NodeGroup::Node),
            topic,
        };
        let fault = Fault {
            id: "crash".to_owned(),
            when,
            r#do: self.crash_action(TargetNode::Actor, keeps, restart),
        };
        let row = Row { kind, of: self.node_name(handler.node) };
        Marked { id, row, column: handler.event, faults: vec![fault], ..Marked::none() }
    }

    pub(super) fn crash_action(
        &self,
        node: TargetNode,
        keeps: u32,
        restart: RestartMode,
    ) -> FaultSpec {
        let down = match restart {
            RestartMode::Later => DurationSpec::Between(self.durations.late, self.durations.late),
            RestartMode::Never => DurationSpec::Between(LONG_DOWNTIME, LONG_DOWNTIME),
        };
        // The trigger of a crash at the node's own event already says where it cuts.
        let is_own = matches!(node, TargetNode::Actor);
        let crash_point = if is_own { CrashPoint::default() } else { CrashPoint::Boundary };
        let keeps = self.run().catalog.has_record_log().then_some(keeps);
        let sectors = None;
        let names = None;
        FaultSpec::Crash {
            node,
            down,
            cut: crash_point,
            disk: CrashMode::Keep,
            keeps,
            sectors,
            names,
        }
    }

    /// Returns the event, node and midpoint in time of each forced log write.
    pub(super) fn forces(&self) -> Vec<(EventId, NodeId, Time)> {
        let entries = &self.run().entries;
        let mut found: Vec<(EventId, NodeId, Time)> = Vec::new();
        for (index, force) in entries.iter().enumerate() {
            let done =
                |entry: &&TraceEntry| entry.kind == TraceKind::Durable && entry.who == force.who;
            let Some(durable) = entries[index..].iter().find(done) else { continue };
            let middle = force.at + durable.at.saturating_since(force.at) / 2;
            let node = NodeId(force.who.0);
            let known = found.iter().any(|&(_, at, known)| (at, known) == (node, middle));
            if force.kind == TraceKind::Force && force.at < middle && !known {
                found.push((force.event, node, middle));
            }
        }
        found
    }

    /// Returns a fault that crashes a node during a forced log write.
    pub(super) fn disk_crash(
        &self,
        (force, node, at): (EventId, NodeId, Time),
        keeps: u32,
        restart: RestartMode,
    ) -> Marked {
        let entries = &self.run().entries;
        let entry =
            entries.iter().find(|entry| entry.event == force).expect("the force is in the trace");
        let label = self.run().catalog.records.name(entry.label);
        let is_same_kind = |other: &&TraceEntry| {
            (other.kind, other.who, other.label) == (entry.kind, entry.who, entry.label)
                && other.event <= force
        };
        let nth = entries.iter().filter(is_same_kind).count() as u32;
        let kind = match (keeps, restart) {
            (0, RestartMode::Later) => "crash forcing",
            (_, RestartMode::Later) => "crash forcing kept",
            (0, RestartMode::Never) => "gone forcing",
            (_, RestartMode::Never) => "gone forcing kept",
        };
        let name = self.node_name(node);
        let id = format!("{}.{name}.{label}{}", dashed(kind), nth_suffix(nth));
        let r#do = self.crash_action(TargetNode::Node(name.clone()), keeps, restart);
        let fault = Fault { id: "crash".to_owned(), when: TriggerSpec::At(at), r#do };
        let row = Row { kind, of: name };
        Marked { id, row, column: force, faults: vec![fault], ..Marked::none() }
    }

    /// Returns a partition fault for every split of the nodes into two groups, every direction
    /// (both, outbound, inbound) and the first event of each kind.
    pub(super) fn partitions(&self) -> Vec<Marked> {
        let sides = partition_sides(self.run().catalog.nodes.len());
        let phases = self.phases();
        let mut faults = Vec::new();
        for side in &sides {
            for (kind, direction) in
                [("cut", Direction::Both), ("mute", Direction::Out), ("deaf", Direction::In)]
            {
                let partition_at =
                    |phase: &(EventId, Event)| self.partition(kind, direction, side, phase);
                faults.extend(phases.iter().map(partition_at));
            }
        }
        faults
    }

    fn partition(
        &self,
        kind: &'static str,
        direction: Direction,
        side: &[NodeId],
        (column, event): &(EventId, Event),
    ) -> Marked {
        let catalog = &self.run().catalog;
        let others = (0..catalog.nodes.len() as u16).map(NodeId);
        let others: Vec<NodeId> = others.filter(|node| !side.contains(node)).collect();
        let group = |nodes: &[NodeId]| {
            Group::Nodes(nodes.iter().map(|&node| self.node_name(node)).collect())
        };
        let side = group(side);
        let others = group(&others);
        let side_name = join_names(&side);
        let r#for = DurationSpec::Between(self.durations.late, self.durations.late);
        let held = PartitionMode::Drop;
        let r#do = match direction {
            Direction::Both => FaultSpec::Cut { groups: vec![side, others], r#for, held },
            Direction::Out => FaultSpec::CutOneWay { from: side, to: others, r#for, held },
            Direction::In => FaultSpec::CutOneWay { from: others, to: side, r#for, held },
        };
        let id = format!("{kind}.{side_name}.{}", event_id(event));
        let node = None;
        let peer = None;
        let topic = None;
        let nth = Occurrences::Exactly(1);
        let when = TriggerSpec::After { event: event.clone(), nth, node, peer, topic };
        let fault = Fault { id: kind.to_owned(), when, r#do };
        let row = Row { kind, of: side_name };
        Marked { id, row, column: *column, faults: vec![fault], ..Marked::none() }
    }

    /// Returns the first occurrence of each kind of event, at which partitions are injected.
    fn phases(&self) -> Vec<(EventId, Event)> {
        let catalog = &self.run().catalog;
        let mut phases: Vec<(EventId, Event)> = Vec::new();
        for entry in &self.run().entries {
            let label = entry.label;
            let event = match entry.kind {
                TraceKind::Boot => Event::Boot,
                TraceKind::Send => Event::Send(catalog.messages.name(label).to_owned()),
                TraceKind::Deliver if is_request(entry) => Event::Request,
                TraceKind::Deliver => Event::Deliver(catalog.messages.name(label).to_owned()),
                TraceKind::Force => Event::Force(catalog.records.name(label).to_owned()),
                TraceKind::Timer => Event::Timer(catalog.timers.name(label).to_owned()),
                _ => continue,
            };
            if phases.iter().all(|(_, known)| *known != event) {
                phases.push((entry.event, event));
            }
        }
        phases
    }
}

#[derive(Clone, Copy)]
enum Direction {
    Both,
    Out,
    In,
}

impl Trigger {
    fn selects_same_events(&self, other: &Self) -> bool {
        (&self.event, &self.node, &self.peer, self.topic)
            == (&other.event, &other.node, &other.peer, other.topic)
    }

    fn id(&self) -> String {
        let part = |part: &Option<String>| part.as_ref().map_or(String::new(), |p| format!(".{p}"));
        let topic = self.topic.map_or_else(String::new, |topic| format!(".t{topic}"));
        let node = part(&self.node);
        let peer = part(&self.peer);
        format!("{}{peer}{node}{topic}{}", event_id(&self.event), nth_suffix(self.nth))
    }
}

fn crash_kind(keeps: u32, restart: RestartMode) -> &'static str {
    match (keeps, restart) {
        (0, RestartMode::Later) => "crash",
        (_, RestartMode::Later) => "crash kept",
        (0, RestartMode::Never) => "gone",
        (_, RestartMode::Never) => "gone kept",
    }
}

fn is_request(entry: &TraceEntry) -> bool {
    entry.kind == TraceKind::Deliver && entry.label == u16::MAX
}

fn event_id(event: &Event) -> String {
    match event {
        Event::Step(name) => format!("Step-{name}"),
        Event::Send(name) => format!("Send-{name}"),
        Event::Deliver(name) => format!("Deliver-{name}"),
        Event::Force(name) => format!("Force-{name}"),
        Event::Timer(name) => format!("Timer-{name}"),
        Event::Boot => "Boot".to_owned(),
        Event::Request => "Request".to_owned(),
    }
}

/// Formats a fault kind for use in an id.
pub(super) fn dashed(kind: &str) -> String {
    kind.replace(' ', "-")
}

/// Returns the id suffix for the nth occurrence. Empty for the first.
pub(super) fn nth_suffix(nth: u32) -> String {
    if nth == 1 { String::new() } else { format!(".nth{nth}") }
}

fn join_names(group: &Group) -> String {
    match group {
        Group::Nodes(names) => names.join("+"),
        Group::Role(_) | Group::Rest | Group::Clients | Group::Last(_) => {
            unreachable!("the matrix lists a partition's nodes by name")
        }
    }
}

/// Returns the smaller side of every bipartition; on a tie, the side with the first node.
fn partition_sides(nodes: usize) -> Vec<Vec<NodeId>> {
    let all = || (0..nodes as u16).map(NodeId);
    if NODES_MAX < nodes {
        return all().map(|node| vec![node]).collect();
    }
    let halves = 1..(1_u32 << nodes.saturating_sub(1));
    let mut sides: Vec<Vec<NodeId>> = halves
        .map(|others| {
            // The first node is never in `others`, so each partition appears once.
            let is_other = |node: &NodeId| others << 1 >> node.0 & 1 == 1;
            let (other, own): (Vec<NodeId>, Vec<NodeId>) = all().partition(is_other);
            if other.len() < own.len() { other } else { own }
        })
        .collect();
    sides.order_by_key(|side| (side.len(), side.clone()));
    sides
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_bipartition_appears_once() {
        for nodes in 2..=NODES_MAX {
            let sides = partition_sides(nodes);
            assert_eq!(sides.len(), (1 << (nodes - 1)) - 1);
            for (index, side) in sides.iter().enumerate() {
                assert!(!side.is_empty() && side.len() * 2 <= nodes, "{side:?}");
                let rest = |node: &NodeId| !side.contains(node);
                let rest: Vec<NodeId> = (0..nodes as u16).map(NodeId).filter(rest).collect();
                let again = |other: &Vec<NodeId>| other == side || *other == rest;
                assert!(!sides[..index].iter().any(again), "{side:?} occurs twice");
            }
        }
        assert_eq!(partition_sides(1).len(), 0);
        assert_eq!(partition_sides(9).len(), 9);
    }
}
