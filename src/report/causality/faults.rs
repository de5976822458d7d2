//! The faults of a run as vertices, and the edges between them.
//!
//! ```text
//!   lost message ──▶ the partition, or the crash of its receiver ──▶ the faults of that node's disk
//! ```
//!
//! A fault joins a slice through an edge from a step that it hit or, in a protocol, may have affected.

use super::{
    protocol::{is_short_script, turns::LATE_MIN},
    spans::{Downtime, RunSpans},
};
use crate::{
    base::order::Order as _,
    engine::{
        faults::{
            DiskFault, FaultAction, FaultClass, FaultDuration,
            script::{DeliveryOutcome, RandomDecision},
        },
        network::{Endpoint, LossReason},
    },
    report::causality::prelude::*,
};
use std::{collections::BTreeSet, ops::RangeInclusive};

/// The number of a disk's latest faults that may explain what a restart finds.
const DISK_FAULTS_MAX: usize = 2;

pub(crate) type Period = RangeInclusive<Time>;

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum FaultKind {
    Crash(Downtime),
    Pause,
    /// With the sender and the receiver of each message that it blocked.
    Partition(Set<(Endpoint, Endpoint)>),
    Clock,
    /// It damages or withholds data, which shows at a later restart.
    Disk,
    Slowdown,
    Loss(LossReason),
    Duplicate,
    Delay(Duration),
}

pub(crate) struct Fault<'a> {
    /// The entry with which it begins.
    pub(crate) entry: &'a TraceEntry,
    pub(crate) kind: FaultKind,
    pub(crate) nodes: Vec<NodeId>,
    /// `Time::MAX` if its effect never ends.
    pub(crate) until: Time,
}

impl Fault<'_> {
    /// Returns whether it is a loss that a partition, a crash or a full inbox caused.
    pub(crate) const fn is_consequence(&self) -> bool {
        use LossReason::{Cut, Dead, Overflow};
        matches!(self.kind, FaultKind::Loss(Cut | Dead | Overflow))
    }

    pub(crate) const fn is_crash(&self) -> bool {
        matches!(self.kind, FaultKind::Crash(_))
    }

    pub(crate) const fn is_partition(&self) -> bool {
        matches!(self.kind, FaultKind::Partition(_))
    }

    pub(crate) fn overlaps(&self, period: &Period) -> bool {
        period.contains(&self.entry.at) || (self.entry.at..self.until).contains(period.start())
    }
}

pub(crate) struct Faults<'a> {
    /// Those of nodes and links, and then those of single messages. Each part is in the order of time.
    pub(crate) all: Vec<Fault<'a>>,
    lasting_count: usize,
}

impl<'a> Faults<'a> {
    pub(crate) fn of(run: &'a Run) -> Self {
        let mut all = lasting_faults(run);
        let lasting_count = all.len();
        all.extend(message_faults(run, &all));
        Self { all, lasting_count }
    }

    /// Returns the faults of nodes and links.
    pub(crate) fn lasting(&self) -> impl DoubleEndedIterator<Item = (Vertex, &Fault<'a>)> {
        (0..self.lasting_count).map(|index| (Vertex::Fault(index), &self.all[index]))
    }

    /// Returns the faults of a node and its links during a period.
    pub(crate) fn at(
        &self,
        node: NodeId,
        period: Period,
    ) -> impl DoubleEndedIterator<Item = (Vertex, &Fault<'a>)> {
        self.lasting().filter(move |(_, it)| it.nodes.contains(&node) && it.overlaps(&period))
    }

    /// Returns the lost, duplicated and delayed messages of a period.
    pub(crate) fn of_messages(&self, period: Period) -> impl Iterator<Item = (Vertex, &Fault<'a>)> {
        let earlier =
            self.all[self.lasting_count..].partition_point(|it| it.entry.at < *period.start());
        (self.lasting_count + earlier..self.all.len())
            .map(|index| (Vertex::Fault(index), &self.all[index]))
            .take_while(move |(_, fault)| fault.entry.at <= *period.end())
    }

    /// Returns the latest crash of a node up to an event.
    pub(crate) fn crash_before(
        &self,
        node: NodeId,
        event: EventId,
    ) -> Option<(Vertex, &Fault<'a>)> {
        self.lasting()
            .rfind(|(_, it)| it.is_crash() && it.nodes == [node] && it.entry.event <= event)
    }

    /// Returns the faults that explain the effect of this one.
    pub(crate) fn edges(&self, fault: &Fault<'_>) -> Vec<Edge> {
        let &TraceEntry { at, event, who, peer, .. } = fault.entry;
        let causes: Vec<_> = match fault.kind {
            FaultKind::Loss(LossReason::Dead) => {
                self.crash_before(NodeId(peer.0), event).into_iter().collect()
            }
            FaultKind::Loss(LossReason::Cut) => {
                let has_blocked = |cut: &Fault<'_>| match &cut.kind {
                    FaultKind::Partition(links) => links.contains(&(who, peer)),
                    _ => false,
                };
                let active = self.lasting().filter(|(_, it)| it.overlaps(&(at..=at)));
                active.filter(|(_, cut)| has_blocked(cut)).take(1).collect()
            }
            FaultKind::Crash(_) if fault.until < Time::MAX => {
                let earlier = self.at(NodeId(who.0), at..=fault.until).rev();
                earlier.filter(|(_, it)| it.kind == FaultKind::Disk).take(DISK_FAULTS_MAX).collect()
            }
            _ => Vec::new(),
        };
        causes.into_iter().map(|(cause, _)| EdgeKind::InterruptedBy.to(cause)).collect()
    }
}

/// Returns `None` for a client.
pub(crate) fn node_at(run: &Run, endpoint: Endpoint) -> Option<NodeId> {
    (usize::from(endpoint.0) < run.catalog.nodes.len()).then_some(NodeId(endpoint.0))
}

/// Returns the side of each endpoint in the partition that an entry begins.
pub(crate) fn sides<'r>(run: &'r Run, cut: &TraceEntry) -> &'r [u8] {
    let Some(FaultAction::Cut { groups, .. }) = run.injection(cut).map(|it| &it.what) else {
        return &[];
    };
    groups
}

fn lasting_faults(run: &Run) -> Vec<Fault<'_>> {
    const HAS_SPAN: &str = "each crash, pause and partition begins a span";
    let spans = RunSpans::of(run);
    let mut crashes = spans.down.iter();
    let mut pauses = spans.paused.iter();
    let mut partitions = spans.partitions.iter();

    let mut faults = Vec::new();
    for (index, entry) in run.entries.iter().enumerate() {
        let (kind, until) = match entry.kind {
            TraceKind::Crash => {
                let down = crashes.next().expect(HAS_SPAN);
                (FaultKind::Crash(down.subject.clone()), down.until)
            }
            TraceKind::Pause => (FaultKind::Pause, pauses.next().expect(HAS_SPAN).until),
            TraceKind::Disturb => disturbance(run, entry, &spans),
            TraceKind::Cut => {
                let until = partitions.next().expect(HAS_SPAN).until;
                faults.push(partition(run, index, until.unwrap_or(Time::MAX), &spans));
                continue;
            }
            _ => continue,
        };
        let nodes = node_at(run, entry.who).into_iter().collect();
        faults.push(Fault { entry, kind, nodes, until: until.unwrap_or(Time::MAX) });
    }
    faults
}

fn disturbance(run: &Run, entry: &TraceEntry, spans: &RunSpans) -> (FaultKind, Option<Time>) {
    use FaultAction::*;
    match run.injection(entry).map(|injection| &injection.what) {
        Some(JumpClock { .. }) => (FaultKind::Clock, None),
        Some(
            Slow { span, .. }
            | SlowLink { span, .. }
            | StallDisk { span, .. }
            | BadDisk { how: DiskFault::Slow(_), span, .. },
        ) => match span {
            FaultDuration::For(length) => (FaultKind::Slowdown, Some(entry.at + length.max())),
            FaultDuration::Forever => (FaultKind::Slowdown, None),
        },
        // What such a disk has not stored is missing after the next crash, at the latest.
        Some(BadDisk {
            how: DiskFault::Lies | DiskFault::Full,
            span: FaultDuration::For(length),
            ..
        }) => {
            let mut crashes =
                spans.down.iter().filter(|down| entry.who == down.subject.node.into());
            let next = crashes.find(|down| entry.at + length.max() <= down.since);
            (FaultKind::Disk, next.map(|down| down.since + Duration::from_nanos(1)))
        }
        Some(BadDisk { .. } | FailForce { .. }) | None => (FaultKind::Disk, None),
        Some(Crash { .. } | Pause { .. } | Cut { .. } | Lose | Delay(_) | Duplicate(_)) => {
            unreachable!("these faults have trace entries of their own kinds")
        }
    }
}

fn partition<'r>(run: &'r Run, index: usize, until: Time, spans: &RunSpans) -> Fault<'r> {
    let entry = &run.entries[index];
    let sides = sides(run, entry);
    let side = |end: Endpoint| sides.get(usize::from(end.0));
    let is_blocked = |lost: &&TraceEntry| {
        lost.kind == TraceKind::Lose(LossReason::Cut)
            && side(lost.who).is_none_or(|own| Some(own) != side(lost.peer))
    };
    let is_receiver_down = |lost: &TraceEntry| {
        let mut crashes = spans.down.iter().filter(|it| it.subject.node.0 == lost.peer.0);
        crashes.any(|it| it.since <= lost.at && it.until.is_none_or(|until| lost.at < until))
    };

    let mut links = Set::new();
    let mut nodes = Set::new();
    for lost in run.entries[index..].iter().take_while(|it| it.at <= until).filter(is_blocked) {
        links.insert((lost.who, lost.peer));
        if !is_receiver_down(lost) {
            nodes.extend([lost.who, lost.peer].into_iter().filter_map(|end| node_at(run, end)));
        }
    }
    // A partition that holds messages loses none.
    if links.is_empty() {
        let members = (0..).zip(sides).filter(|(_, side)| **side < u8::MAX);
        nodes.extend(members.filter_map(|(end, _)| node_at(run, Endpoint(end))));
    }
    let nodes = nodes.iter().copied().collect();
    Fault { entry, kind: FaultKind::Partition(links), nodes, until }
}

fn message_faults<'r>(run: &'r Run, lasting: &[Fault<'_>]) -> Vec<Fault<'r>> {
    let is_receiver_down = |lost: &TraceEntry| {
        let mut crashes = lasting.iter().filter(|it| it.is_crash() && it.entry.who == lost.peer);
        crashes.any(|crash| crash.entry.event < lost.event && lost.at < crash.until)
    };
    let has_effect =
        |class| run.rules.iter().any(|it| it.fault_class() == Some(class) && 0 < it.counts.effects);
    let mut found = Vec::new();

    let mut arrived = BTreeSet::new();
    for entry in run.entries.iter().filter(|entry| entry.who != entry.peer) {
        match entry.kind {
            // Without the partition, it would have been lost too.
            TraceKind::Lose(LossReason::Cut) if is_receiver_down(entry) => {
                found.push((entry, FaultKind::Loss(LossReason::Dead)));
            }
            TraceKind::Lose(reason) => found.push((entry, FaultKind::Loss(reason))),
            // A client's own retry also has the cause of its first attempt.
            TraceKind::Deliver
                if !arrived.insert(entry.cause)
                    && (node_at(run, entry.peer).is_some()
                        || has_effect(FaultClass::Duplicate)) =>
            {
                found.push((entry, FaultKind::Duplicate));
            }
            _ => {}
        }
    }

    let has_delays = has_effect(FaultClass::Delay) || run.details.has_scripted_messages;
    // In a short script, even a brief injected delay counts.
    let injected_min = if is_short_script(run) { Duration::ZERO } else { LATE_MIN };
    for decision in run.decisions.iter().filter(|_| has_delays) {
        if let RandomDecision::Message(sent, _, DeliveryOutcome::Takes(latencies)) = decision
            && let Some((send, &latency)) = run.entry(*sent).zip(latencies.last())
        {
            let is_injected = run.details.delayed_sends.binary_search(sent).is_ok();
            if LONG <= latency || is_injected && injected_min <= latency {
                found.push((send, FaultKind::Delay(latency)));
            }
        }
    }

    found.order_by_key(|(entry, _)| entry.event);
    let mut faults = Vec::new();
    for (entry, kind) in found {
        let nodes = [entry.who, entry.peer].into_iter().filter_map(|end| node_at(run, end));
        faults.push(Fault { entry, kind, nodes: nodes.collect(), until: entry.at });
    }
    faults
}
