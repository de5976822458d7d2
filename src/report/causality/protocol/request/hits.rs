//! Finds the faults that hit a request, and ranks them by how much of a recovery they show.
//!
//! ```text
//!   crash       the node had begun the work, later restores its result, or was awaited
//!   any fault   a message of the request was lost, duplicated or delayed
//!   a pause, a slowdown or a partition that holds messages      the next step came during it
//! ```
//!
//! Limits: a jump of a clock hits no request, since a trace does not show who read the clock.

use super::{
    super::{ProtocolGraph, turns::Statement},
    work::{RequestWork, boot_of},
};
use crate::{
    engine::{
        events::{
            facts::Fact,
            operations::{HistoryEntry, OpOutcome, Operation},
        },
        faults::script::RandomDecision,
        observe::work::{Work, WorkNote},
    },
    report::causality::{
        faults::{Fault, FaultKind},
        prelude::*,
    },
};
use std::collections::{BTreeMap, BTreeSet};

/// A request that is open for less before the end of a fault may not have waited for that end.
const WAIT_MIN: Duration = Duration::from_millis(20);

/// A fault that hit a request. The least one makes the best story.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Hit {
    pub(super) origin: Origin,
    pub(super) recovery: Recovery,
    severity: Severity,
    /// A request that timed out says less about what has survived.
    is_unanswered: bool,
    pub(super) effect: Effect,
    /// A client that has not waited for the end of the fault has not noticed it.
    is_unnoticed: bool,
    /// A read shows less of a protocol than a change does, and a change that a checkpoint holds shows
    /// nothing of a replay.
    is_minor: bool,
    /// The index among the run's faults, which are in the order of time.
    pub(super) fault: usize,
    /// The time between the request's previous step and the start of the fault.
    gap: Duration,
    /// The index in the history.
    pub(super) request: usize,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Origin {
    /// A fault rule of the scenario, or of `--chaos`.
    Injected,
    /// The loss rate or the duplication rate of a link.
    Noise,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Recovery {
    /// After the fault's end, a node that it hit took the request further.
    Resumed,
    /// The request went on without that node.
    Bypassed,
    /// The request had no result left to reach, or never reached it.
    None,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Severity {
    Crash,
    Outage,
    LostMessage,
    Other,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Effect {
    /// The request was under way at the node.
    Interrupted,
    /// A message of the request met the fault, or the request waited for the node's restart.
    Blocked,
    /// The request had ended, and the node's recovery had to restore its result.
    Restored,
}

/// The faults of a run, prepared for a search of all its requests.
pub(super) struct HitFinder<'g> {
    graph: &'g ProtocolGraph<'g>,
    /// The index of the fault of each lost, duplicated or delayed message.
    of_messages: BTreeMap<EventId, usize>,
    /// The times at which a fault rule has hit a message.
    injected_at: BTreeSet<Time>,
}

impl<'g> HitFinder<'g> {
    pub(super) fn new(graph: &'g ProtocolGraph<'g>) -> Self {
        let mut of_messages = BTreeMap::new();
        for (vertex, fault) in graph.faults.of_messages(Time::ZERO..=Time::MAX) {
            of_messages.insert(fault.entry.event, index_of(vertex));
        }
        let mut injected_at = BTreeSet::new();
        for decision in &graph.run.decisions {
            if let RandomDecision::Strike(injection) = decision
                && injection.what.is_about_a_message()
            {
                injected_at.insert(injection.at);
            }
        }
        Self { graph, of_messages, injected_at }
    }

    /// Returns the faults of a request's messages, as indexes among the run's faults.
    pub(super) fn message_faults(&self, work: &RequestWork<'_>) -> Vec<usize> {
        work.entries.iter().filter_map(|it| self.of_messages.get(&it.event)).copied().collect()
    }

    /// Returns the fault behind that of a message, such as a partition, or else that fault itself.
    pub(super) fn root_cause(&self, index: usize) -> usize {
        let faults = self.graph.faults;
        faults.edges(&faults.all[index]).first().map_or(index, |edge| index_of(edge.to))
    }

    /// Returns all hits of the request with this index in the history.
    pub(super) fn hits(&self, request: usize, work: &RequestWork<'_>) -> Vec<Hit> {
        let call = &self.graph.run.history[request];
        let mut found = Vec::new();
        for index in self.message_faults(work) {
            found.push((self.root_cause(index), Effect::Blocked, Duration::ZERO));
        }

        let ended_at = call.ending.map_or(Time::MAX, |(at, _)| at);
        let end = work.end().unwrap_or(Time::ZERO).max(ended_at);
        let period = call.invoked_at..=end.checked_add(LONG).unwrap_or(Time::MAX);
        for (vertex, fault) in self.graph.faults.lasting().filter(|it| it.1.overlaps(&period)) {
            let effect = match &fault.kind {
                FaultKind::Crash(_) => self
                    .effect_of_crash(fault, call, work)
                    .or_else(|| effect_of_downtime(fault, call, work)),
                FaultKind::Pause | FaultKind::Slowdown => effect_of_delay(fault, call, work),
                FaultKind::Partition(lost) if lost.is_empty() => effect_of_delay(fault, call, work),
                FaultKind::Disk | FaultKind::Partition(_)
                    if self.is_refused_in(fault, call, work) =>
                {
                    effect_of_delay(fault, call, work)
                }
                _ => None,
            };
            found.extend(effect.map(|(effect, gap)| (index_of(vertex), effect, gap)));
        }

        let mut hits = Vec::new();
        for (index, effect, gap) in found {
            let fault = &self.graph.faults.all[index];
            hits.push(Hit {
                origin: self.origin(fault),
                recovery: self.recovery(fault, call, work),
                severity: Severity::of(fault),
                is_unanswered: answered_at(call).is_none(),
                effect,
                is_unnoticed: answered_at(call).is_some_and(|at| at < fault.until)
                    || fault.until.saturating_since(call.invoked_at) < WAIT_MIN,
                is_minor: matches!(call.operation, Operation::Read { .. })
                    || self.is_in_checkpoint(fault, work),
                fault: index,
                gap,
                request,
            });
        }
        hits
    }

    /// Returns the first crash after which a node has refused to serve, or else truncated its log. It
    /// hits the request that wrote the unreadable record, or else the last one that was logged.
    pub(super) fn damage(&self, all: &[RequestWork<'_>]) -> Option<Hit> {
        let crashes = || self.graph.faults.lasting();
        let refused = crashes().find_map(|(vertex, crash)| match self.refusal_after(crash)?.fact {
            Fact::Refuses(record) => Some((vertex, crash, record)),
            _ => None,
        });
        let truncated = crashes().find_map(|(vertex, crash)| {
            match &self.graph.run.record.work[self.note_after(crash)?].work {
                Work::Replayed(replay) => {
                    replay.truncated.map(|_| (vertex, crash, replay.last + 1))
                }
                _ => None,
            }
        });
        let (vertex, crash, unreadable) = refused.or(truncated)?;

        let mut writes = Vec::new();
        for (request, work) in all.iter().enumerate() {
            for fact in work.progress().filter(|it| crash.nodes == [it.node]) {
                let is_unreadable =
                    matches!(fact.fact, Fact::Logged { lsn, .. } if lsn == unreadable);
                if !self.follows(fact, crash) {
                    writes.push((is_unreadable, fact.signal, request));
                }
            }
        }
        Some(Hit {
            origin: Origin::Injected,
            recovery: Recovery::Resumed,
            severity: Severity::Crash,
            is_unanswered: false,
            effect: Effect::Restored,
            is_unnoticed: false,
            is_minor: false,
            fault: index_of(vertex),
            gap: Duration::ZERO,
            request: writes.into_iter().max()?.2,
        })
    }

    /// Returns whether a node has refused a request at once during a fault, although it had served the
    /// last one before it. Its lease may have expired, or its disk may be full.
    fn is_refused_in(
        &self,
        fault: &Fault<'_>,
        call: &HistoryEntry,
        work: &RequestWork<'_>,
    ) -> bool {
        let is_refused = matches!(call.ending, Some((_, OpOutcome::NotDone)));
        if !is_refused || work.has_spread() || call.invoked_at < fault.entry.at {
            return false;
        }
        let history = &self.graph.run.history;
        let earlier = &history[..history.partition_point(|it| it.invoked_at < fault.entry.at)];
        earlier.iter().rfind(|it| it.node == call.node).is_some_and(has_succeeded)
    }

    /// Returns the index of the note that a crashed node has taken in its recovery.
    pub(super) fn note_after(&self, crash: &Fault<'_>) -> Option<usize> {
        let notes = &self.graph.run.record.work;
        let first = notes.partition_point(|note| note.at < crash.until);
        let mut at_restart = notes[first..].iter().take_while(|note| note.at == crash.until);
        let is_own = |note: &WorkNote| crash.nodes == [note.node] && crash.entry.event < note.event;
        at_restart.position(is_own).filter(|_| crash.is_crash()).map(|offset| first + offset)
    }

    fn is_in_checkpoint(&self, fault: &Fault<'_>, work: &RequestWork<'_>) -> bool {
        let note = self.note_after(fault).map(|index| &self.graph.run.record.work[index].work);
        let Some(Work::Replayed(replay)) = note else { return false };
        work.progress()
            .any(|it| matches!(it.fact, Fact::Logged { lsn, .. } if lsn <= replay.checkpoint))
    }

    pub(super) fn origin(&self, fault: &Fault<'_>) -> Origin {
        let sent_at = match fault.kind {
            FaultKind::Loss(_) | FaultKind::Delay(_) => fault.entry.at,
            FaultKind::Duplicate => self.graph.turns.send(fault.entry).unwrap_or(fault.entry).at,
            _ => return Origin::Injected,
        };
        if self.injected_at.contains(&sent_at) { Origin::Injected } else { Origin::Noise }
    }

    fn effect_of_crash(
        &self,
        crash: &Fault<'_>,
        call: &HistoryEntry,
        work: &RequestWork<'_>,
    ) -> Option<(Effect, Duration)> {
        let &TraceEntry { at, event, .. } = crash.entry;
        let node = crash.nodes[0];
        let last = work.entries_at(node).rfind(|entry| entry.event < event)?;
        let previous_crash = self.graph.faults.crash_before(node, EventId(event.0 - 1));
        if previous_crash.is_some_and(|(_, previous)| last.event < previous.entry.event) {
            return None;
        }

        let gap = at.saturating_since(last.at);
        // A request that is never answered may have been dropped long before the crash.
        let is_open = call.ending.map_or(gap < LONG, |(ended_at, _)| at < ended_at);
        let mut later = self.news(work, Some(crash)).filter(|fact| self.follows(fact, crash));
        let is_unfinished = later.clone().any(|fact| boot_of(&self.graph.turns, fact).is_none());
        if is_open || is_unfinished && gap < LONG {
            return Some((Effect::Interrupted, gap));
        }
        later.next().map(|_| (Effect::Restored, gap))
    }

    /// Returns the progress of a request. Every recovery reports a stored value again, so only the
    /// recovery from `fault` counts.
    pub(super) fn news<'w>(
        &'w self,
        work: &'w RequestWork<'_>,
        fault: Option<&'w Fault<'_>>,
    ) -> impl DoubleEndedIterator<Item = &'w Statement<'w>> + Clone {
        work.progress().filter(move |fact| {
            let boot = boot_of(&self.graph.turns, fact);
            boot.is_none_or(|boot| fault.is_some_and(|it| it.is_crash() && it.until == boot.at))
        })
    }

    pub(super) fn follows(&self, fact: &Statement<'_>, fault: &Fault<'_>) -> bool {
        let event = self.graph.run.signals[fact.signal].event;
        (fault.entry.at, fault.entry.event) < (fact.at, event)
    }

    /// Returns the fact with which a node has refused to serve after a crash.
    pub(super) fn refusal_after(&self, crash: &Fault<'_>) -> Option<&'g Statement<'g>> {
        let statements = &self.graph.turns.statements;
        let later = &statements[statements.partition_point(|it| it.at < crash.until)..];
        let mut own = later.iter().filter(|it| crash.nodes == [it.node]);
        own.next().filter(|first| crash.is_crash() && matches!(first.fact, Fact::Refuses(_)))
    }

    fn recovery(&self, fault: &Fault<'_>, call: &HistoryEntry, work: &RequestWork<'_>) -> Recovery {
        if !work.has_spread() && !has_succeeded(call) {
            return Recovery::None;
        }
        let later = self.news(work, Some(fault)).filter(|fact| self.follows(fact, fault));
        let answer = answered_at(call).filter(|at| fault.entry.at < *at);
        let Some(result_at) = later.clone().map(|fact| fact.at).chain(answer).max() else {
            return Recovery::None;
        };

        // The sender of a lost message goes on in any case, so only a receipt shows a recovery.
        let needs_receipt = matches!(fault.kind, FaultKind::Loss(_) | FaultKind::Partition(_));
        // A slow node takes the request further while its fault lasts.
        let end = if fault.kind == FaultKind::Slowdown { fault.entry.at } else { fault.until };
        let is_resumed_at = |node: &NodeId| {
            let mut entries = work.entries_at(*node).filter(|it| fault.entry.event < it.event);
            later.clone().any(|fact| fact.node == *node && end <= fact.at)
                || entries.any(|entry| {
                    (end..=result_at).contains(&entry.at)
                        && (entry.kind == TraceKind::Deliver || !needs_receipt)
                })
        };
        if fault.nodes.iter().any(is_resumed_at) { Recovery::Resumed } else { Recovery::Bypassed }
    }
}

impl Severity {
    const fn of(fault: &Fault<'_>) -> Self {
        match fault.kind {
            FaultKind::Crash(_) => Self::Crash,
            FaultKind::Pause | FaultKind::Partition(_) => Self::Outage,
            FaultKind::Loss(_) => Self::LostMessage,
            FaultKind::Clock
            | FaultKind::Disk
            | FaultKind::Slowdown
            | FaultKind::Duplicate
            | FaultKind::Delay(_) => Self::Other,
        }
    }
}

/// Returns the time at which a client has learned the outcome of its request.
pub(super) fn answered_at(call: &HistoryEntry) -> Option<Time> {
    call.ending.filter(|(_, outcome)| *outcome != OpOutcome::Unknown).map(|(at, _)| at)
}

fn index_of(fault: Vertex) -> usize {
    let Vertex::Fault(index) = fault else { unreachable!("a fault has the vertex of a fault") };
    index
}

pub(super) fn has_succeeded(call: &HistoryEntry) -> bool {
    matches!(call.ending, Some((_, OpOutcome::Ok(_))))
}

/// Finds a request that stood still until a crashed node was back, although it lost no message. A
/// broker, for example, keeps an event until its subscriber polls again.
fn effect_of_downtime(
    crash: &Fault<'_>,
    call: &HistoryEntry,
    work: &RequestWork<'_>,
) -> Option<(Effect, Duration)> {
    if call.ending.is_some_and(|(ended_at, _)| ended_at < crash.until) {
        return None;
    }
    let (earlier, later) =
        work.entries.split_at(work.entries.partition_point(|entry| entry.at < crash.until));
    let (last, next) = (earlier.last()?, later.first()?);
    let has_waited = WAIT_MIN <= crash.until.saturating_since(last.at);
    let has_resumed_at_node = [next.who, next.peer].contains(&crash.entry.who)
        && next.at.saturating_since(crash.until) <= LONG;
    let gap = Duration::from_nanos(last.at.as_nanos().abs_diff(crash.entry.at.as_nanos()));
    (has_waited && has_resumed_at_node).then_some((Effect::Blocked, gap))
}

/// Finds the first step at a node of the fault that came during it, or right after it.
fn effect_of_delay(
    fault: &Fault<'_>,
    call: &HistoryEntry,
    work: &RequestWork<'_>,
) -> Option<(Effect, Duration)> {
    let latest = fault.until.checked_add(LONG).unwrap_or(Time::MAX);
    let index = work.entries.iter().position(|entry| {
        (fault.entry.event < entry.event && entry.at <= latest)
            && !matches!(entry.kind, TraceKind::Lose(_))
            && fault.nodes.iter().any(|node| entry.who == (*node).into())
    })?;
    let previous = work.entries[..index].last().map_or(call.invoked_at, |entry| entry.at);
    let gap = Duration::from_nanos(previous.as_nanos().abs_diff(fault.entry.at.as_nanos()));
    (previous < fault.until).then_some((Effect::Interrupted, gap))
}
