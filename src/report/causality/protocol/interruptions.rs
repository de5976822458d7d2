//! The edges from a protocol's steps to the faults and the omitted steps that hit them.
//!
//! ```text
//!   a message of the subject ──▶ its loss or delay ──▶ the partition, crash or pause behind it
//!   a node's work on it ──▶ the node's next crash ──▶ its last sync · the record that it lost
//! ```
//!
//! Heartbeats, polls and replication name no subject, but can affect any. A fault of a node that
//! exchanges such messages therefore has a longer edge from the witness.

use super::{
    ProtocolGraph,
    roots::CALLS_MAX,
    subjects::Subject,
    turns::{Statement, omitted},
};
use crate::{
    base::{order::Order as _, quantity::PartsPerMillion},
    engine::{
        events::facts::Fact,
        faults::{CrashMode, FaultAction, script::RandomDecision},
        observe::trace::details::LostRecord,
    },
    report::causality::{
        faults::{Fault, FaultKind, node_at},
        prelude::*,
    },
};
use std::{cmp::Reverse, mem::discriminant};

/// The number of faults that join a slice only because they hit shared state.
const SHARED_FAULTS_MAX: usize = 4;
/// The number of further such faults, of other kinds.
const FURTHER_FAULTS_MAX: usize = 2;
/// The number of facts that are checked for a loss in a crash.
const FACTS_MAX: usize = 100;
/// The margins of timeouts and leases usually cover a smaller drift, in parts per million.
const DRIFT_MIN: i32 = 50_000;

/// The times at which each node worked on the witness's subjects, in order.
type Involvement = Table<NodeId, Vec<Time>>;

pub(super) const fn is_notable(drift: PartsPerMillion) -> bool {
    DRIFT_MIN <= drift.as_parts().abs()
}

impl<'a> ProtocolGraph<'a> {
    pub(super) fn interruptions(&self) -> Vec<Edge> {
        let involvement = self.involvement();
        let mut edges = self.omitted_steps();

        let mut crashes = Set::new();
        let facts = self.own_statements().rev().take(FACTS_MAX);
        let lost =
            facts.filter(|it| self.crash_that_removed(it).is_some_and(|it| crashes.insert(it.0)));
        edges.extend(lost.map(|it| EdgeKind::RemovedBy.to(Vertex::Forgotten(it.signal))));

        for send in self.own_entries().filter(|entry| entry.kind == TraceKind::Send) {
            let faults = self.faults.at(NodeId(send.peer.0), send.at..=send.at);
            let pauses = faults.filter(|(_, fault)| fault.kind == FaultKind::Pause);
            edges.extend(pauses.map(|(pause, _)| EdgeKind::SameSubject.to(pause)));
        }
        for (node, times) in &involvement {
            edges.extend(self.node_faults(*node, times));
        }
        for (vertex, fault) in self.faults.of_messages(Time::ZERO..=self.horizon) {
            let is_own = self.concerns(self.turns.subjects(fault.entry.event));
            match fault.kind {
                FaultKind::Loss(_) if is_own => edges.push(EdgeKind::SameSubject.to(vertex)),
                FaultKind::Delay(_) if is_own => edges.push(EdgeKind::SharedState.to(vertex)),
                FaultKind::Duplicate if is_own && self.has_effect(fault.entry) => {
                    edges.push(EdgeKind::ProgramOrder.to(vertex));
                }
                _ => {}
            }
        }
        edges.extend(self.drifting_clocks(&involvement));
        let is_unexplained = edges.iter().all(|edge| !matches!(edge.to, Vertex::Fault(_)));
        edges.extend(self.shared_faults(&involvement, is_unexplained));
        edges
    }

    /// Returns whether a fault precedes the violation. A check of the final state cites the work, and not
    /// the later fault that has undone it, so for such a property any fault of that work may be a cause.
    pub(crate) fn may_be_cause(&self, fault: &Fault<'_>) -> bool {
        if fault.entry.at <= self.horizon {
            return true;
        }
        if self.last_cause_at() < Time::MAX {
            return false;
        }
        match fault.kind {
            FaultKind::Loss(_) | FaultKind::Duplicate | FaultKind::Delay(_) => {
                let subjects = self.turns.subjects(fault.entry.event);
                self.concerns(subjects) || subjects.iter().all(|subject| subject.is_key())
            }
            _ => true,
        }
    }

    /// Returns whether the handler of a message has stored something, or reported a fact or a decision.
    pub(crate) fn has_effect(&self, receipt: &TraceEntry) -> bool {
        !self.turns.steps(receipt.event).is_empty()
            || !self.run.details.changed_by(receipt.event).is_empty()
    }

    fn involvement(&self) -> Involvement {
        let entries = self.own_entries().filter(|it| !matches!(it.kind, TraceKind::Lose(_)));
        let entries = entries.filter_map(|entry| Some((node_at(self.run, entry.who)?, entry.at)));
        let facts = self.own_statements().map(|statement| (statement.node, statement.at));
        let cited = self.witness.citations.iter().filter_map(|it| Some((it.node?, it.at)));
        let panicked = self.last_input.map(|input| self.entry(input));
        let cited = cited.chain(panicked.map(|input| (NodeId(input.who.0), input.at)));

        let mut involvement = Involvement::new();
        for (node, at) in entries.chain(facts).chain(cited) {
            involvement.entry_or_default(node).push(at);
        }
        involvement.values_mut().for_each(|times| times.order());
        involvement
    }

    /// Returns the faults that hit a node's work on the subjects, which it did at these times.
    fn node_faults(&self, node: NodeId, times: &[Time]) -> Vec<Edge> {
        let work = times[0]..=times[times.len() - 1];
        // A lone citation is wrong because of what did not follow it, unless it is an invariant's.
        let is_open = self.is_waiting || self.cited.len() == 1 && !self.is_invariant;
        let until = if is_open { self.horizon.max(*work.end() + LONG) } else { self.horizon };

        let mut edges = Vec::new();
        let mut booted_at = Time::ZERO;
        for (vertex, fault) in self.faults.at(node, Time::ZERO..=until) {
            let at = fault.entry.at;
            let kind = match fault.kind {
                FaultKind::Crash(_) => {
                    let last_work = times.iter().rfind(|time| (booted_at..=at).contains(time));
                    booted_at = fault.until;
                    match last_work {
                        Some(_) if at <= *work.end() => Some(EdgeKind::RemovedBy),
                        Some(time) if is_open && at <= *time + LONG => Some(EdgeKind::RemovedBy),
                        _ if self.may_lose_synced_data(fault) => Some(EdgeKind::SharedState),
                        Some(_) if is_open => Some(EdgeKind::SharedState),
                        _ => None,
                    }
                }
                FaultKind::Pause if fault.overlaps(&work) => Some(EdgeKind::SameSubject),
                FaultKind::Slowdown | FaultKind::Disk
                    if self.is_waiting && fault.overlaps(&work) =>
                {
                    Some(EdgeKind::SharedState)
                }
                FaultKind::Clock if fault.overlaps(&work) => Some(EdgeKind::SharedState),
                _ => None,
            };
            edges.extend(kind.map(|kind| kind.to(vertex)));
        }
        edges
    }

    fn drifting_clocks(&self, involvement: &Involvement) -> Vec<Edge> {
        let drifting = self.run.decisions.iter().filter_map(|decision| {
            let RandomDecision::Clock(endpoint, _, drift) = *decision else { return None };
            let node = node_at(self.run, endpoint).filter(|node| involvement.contains_key(node))?;
            is_notable(drift).then_some(Vertex::Drift(node, drift))
        });
        drifting.map(|clock| EdgeKind::SharedState.to(clock)).collect()
    }

    fn wipes_disk(&self, crash: &Fault<'_>) -> bool {
        let action = self.run.injection(crash.entry).map(|injection| &injection.what);
        matches!(action, Some(FaultAction::Crash { disk: CrashMode::Wipe, .. }))
    }

    fn may_lose_synced_data(&self, crash: &Fault<'_>) -> bool {
        self.wipes_disk(crash) || crash.until == Time::MAX || !self.faults.edges(crash).is_empty()
    }

    /// Returns the faults that are nearest to the work, among those that can affect any subject.
    /// More of them count if no fault has hit the work itself.
    fn shared_faults(&self, involvement: &Involvement, is_unexplained: bool) -> Vec<Edge> {
        let mut nodes = Set::new();
        for entry in &self.run.entries {
            if entry.kind == TraceKind::Send && self.turns.subjects(entry.event).is_empty() {
                nodes.extend([NodeId(entry.who.0), NodeId(entry.peer.0)]);
            }
        }
        let since = involvement.values().map(|times| times[0]).min().unwrap_or(Time::ZERO);
        let cited_at = self.witness.citations.iter().map(|it| it.at).max().unwrap_or(since);

        let mut faults: Vec<_> = self.faults.lasting().collect();
        faults.retain(|(_, fault)| {
            let is_earlier = fault.entry.at <= self.horizon;
            match fault.kind {
                FaultKind::Disk => false,
                // A check of the final state cites the writes, and not the later crash that lost them.
                FaultKind::Crash(_)
                    if is_unexplained && !self.is_invariant && self.may_lose_synced_data(fault) =>
                {
                    true
                }
                _ if is_unexplained && (self.is_waiting || self.run.history.len() <= CALLS_MAX) => {
                    is_earlier
                }
                _ => is_earlier && fault.nodes.iter().any(|node| nodes.contains(node)),
            }
        });
        faults.order_by_key(|(_, fault)| {
            since.saturating_since(fault.until).max(fault.entry.at.saturating_since(cited_at))
        });
        let mut further = faults.split_off(faults.len().min(SHARED_FAULTS_MAX));

        // Without experiments, frequent crashes must not hide the partitions, or the other way round.
        let mut rules = Set::new();
        further.retain(|(_, fault)| {
            !self.is_sliced()
                && faults
                    .iter()
                    .all(|(_, near)| discriminant(&near.kind) != discriminant(&fault.kind))
                && rules.insert(self.run.details.fault_rule(fault.entry.event))
        });
        further.truncate(FURTHER_FAULTS_MAX);
        let nearest = faults.into_iter().map(|(vertex, _)| EdgeKind::SharedState.to(vertex));
        nearest.chain(further.iter().map(|(vertex, _)| EdgeKind::SameSubject.to(*vertex))).collect()
    }

    /// Returns the faults that held a late message up.
    pub(super) fn delays(&self, receipt: &TraceEntry) -> Vec<Edge> {
        let Some(send) = self.turns.send(receipt).filter(|_| self.turns.is_late(receipt)) else {
            return Vec::new();
        };
        let faults = self.faults.at(NodeId(receipt.who.0), send.at..=receipt.at);
        let delays = faults.filter(|(_, fault)| match &fault.kind {
            FaultKind::Partition(blocked) => blocked.is_empty(),
            kind => matches!(kind, FaultKind::Pause | FaultKind::Slowdown),
        });
        delays.map(|(vertex, _)| EdgeKind::InterruptedBy.to(vertex)).collect()
    }

    pub(super) fn fault_edges(&self, fault: &Fault<'_>) -> Vec<Edge> {
        let mut edges = self.faults.edges(fault);
        let crash = fault.entry;
        if fault.is_crash() {
            if self.is_on_subject(crash.cause) {
                edges.extend(self.turn_edges(crash.event));
            }
            let sync = self.turns.statements.iter().rfind(|it| {
                matches!(it.fact, Fact::Synced(_))
                    && it.entry.is_some_and(|own| own.who == crash.who && own.event < crash.event)
            });
            edges.extend(sync.map(|sync| EdgeKind::ReadFrom.to(Vertex::Fact(sync.signal))));
            edges.extend(self.restart_with_loss(crash));
        }
        edges
    }

    /// Returns the restart after a crash that has lost records, unless a fact about the witness's
    /// subjects tells that loss.
    pub(super) fn restart_with_loss(&self, crash: &TraceEntry) -> Option<Edge> {
        let lost = self.lost_records(crash.event);
        let mut reported = self.own_statements().filter_map(|statement| statement.entry);
        let is_told = reported.any(|entry| lost.iter().any(|record| record.written == entry.event));
        let boot = self.restart_after(crash).filter(|_| !lost.is_empty() && !is_told)?;
        Some(EdgeKind::InterruptedBy.to(Vertex::Turn(boot.event)))
    }

    /// Returns the records that a crash has lost. A built-in protocol expects to lose many, so only
    /// those of the witness's subjects and of its slice count. If no crash has lost one, those of the turns
    /// that have omitted a step do.
    pub(crate) fn lost_records(&self, crash: EventId) -> Vec<LostRecord> {
        let is_users = self.run.catalog.is_users || self.run.catalog.runs_program;
        let inputs = self.sliced.into_iter().flat_map(|sliced| &sliced.turns);
        let needed: Set<Subject> =
            inputs.flat_map(|input| self.turns.subjects(*input)).copied().collect();
        let all = self.run.details.lost_in(crash);
        let mut lost = all.to_vec();
        lost.retain(|record| {
            let subjects = self.turns.subjects(record.written);
            let turn = self.turns.input(record.written);
            is_users
                || self.concerns(subjects)
                || subjects.iter().any(|subject| subject.is_request() && needed.contains(subject))
                || turn.is_some_and(|it| self.sliced.is_ok_and(|sliced| sliced.needs(it.event)))
        });
        if !self.is_sliced() && lost.is_empty() && !self.has_lost_own_record() {
            let skipping: Set<EventId> = omitted(self.run)
                .filter_map(|it| Some(self.turns.input(it.event)?.event))
                .collect();
            let turn = |record: &LostRecord| self.turns.input(record.written);
            lost = all.to_vec();
            lost.retain(|record| turn(record).is_some_and(|it| skipping.contains(&it.event)));
        }
        lost
    }

    fn has_lost_own_record(&self) -> bool {
        let crashes = self.faults.lasting().map(|(_, fault)| fault.entry.event);
        let mut lost = crashes.flat_map(|crash| self.run.details.lost_in(crash));
        lost.any(|record| self.concerns(self.turns.subjects(record.written)))
    }

    /// Returns the next crash of the node that stated a fact.
    pub(crate) fn crash_after(&self, statement: &Statement<'_>) -> Option<(Vertex, &Fault<'a>)> {
        let event = self.run.signals[statement.signal].event;
        let mut later = self.faults.at(statement.node, statement.at..=self.horizon);
        later.find(|(_, fault)| fault.is_crash() && event < fault.entry.event)
    }

    /// Returns the crash after which a node did not replay the record of a fact.
    pub(crate) fn crash_that_removed(
        &self,
        statement: &Statement<'_>,
    ) -> Option<(Vertex, &Fault<'a>)> {
        let node = statement.node;
        let record = statement.entry.filter(|_| statement.is_in_record())?;
        let (vertex, crash) = (self.crash_after(statement))
            .filter(|(_, crash)| crash.until <= self.horizon.min(self.run.end.end))?;

        // A checkpoint has the effect of the earlier records, but need not repeat their facts.
        let is_checkpointed =
            self.entries_until(record, crash).any(|it| self.run.details.is_checkpoint(it.event));
        let is_at_risk = match is_checkpointed {
            true => self.wipes_disk(crash),
            false => !self.is_synced_before(record, crash) || self.may_lose_synced_data(crash),
        };

        let later = self.run.signals[statement.signal..].iter();
        let is_replayed = later
            .take_while(|signal| signal.at <= crash.until)
            .any(|signal| signal.what == SignalKind::Replayed(node, statement.fact));
        (is_at_risk && !is_replayed).then_some((vertex, crash))
    }

    pub(crate) fn is_synced_before(&self, record: &TraceEntry, crash: &Fault<'_>) -> bool {
        self.entries_until(record, crash)
            .any(|it| it.kind == TraceKind::Durable || self.run.details.is_checkpoint(it.event))
    }

    /// Returns the entries of a node from one of its records to its crash.
    fn entries_until(
        &self,
        record: &TraceEntry,
        crash: &Fault<'_>,
    ) -> impl Iterator<Item = &TraceEntry> {
        let events = record.event..crash.entry.event;
        let entries = self.turns.between(record.at, crash.entry.at).iter();
        entries.filter(move |it| it.who == record.who && events.contains(&it.event))
    }

    /// Returns the crash that has lost a record of the turn of an event.
    pub(super) fn crash_that_undid(&self, event: EventId) -> Option<Edge> {
        let input = self.turns.input(event)?;
        let mut later = self.faults.at(NodeId(input.who.0), input.at..=self.horizon);
        let (vertex, crash) = later.find(|(_, it)| it.is_crash() && event < it.entry.event)?;
        let mut lost = self.run.details.lost_in(crash.entry.event).iter();
        lost.any(|record| self.turns.input(record.written) == Some(input))
            .then(|| EdgeKind::InterruptedBy.to(vertex))
    }

    /// Returns an edge to one skip of each omitted step.
    pub(super) fn omitted_steps(&self) -> Vec<Edge> {
        let mut edges = Vec::new();
        for (label, _) in (0..).zip(self.run.catalog.steps) {
            let skips = omitted(self.run).filter(|it| it.label == label && it.at <= self.horizon);
            let Some(skip) = skips.min_by_key(|skip| self.rank_of(skip)) else { continue };
            edges.push(EdgeKind::ProgramOrder.to(Vertex::Omitted(skip.event)));
        }
        edges
    }

    pub(super) fn is_in_cited_turn(&self, event: EventId) -> bool {
        let turn = |event| self.turns.input(event).map(|input| input.event);
        let own = turn(event);
        own.is_some() && self.witness.citations.iter().any(|citation| turn(citation.event) == own)
    }

    fn rank_of(&self, skip: &TraceEntry) -> SkipRank {
        let node = NodeId(skip.who.0);
        let is_at_boot = self.turns.input(skip.event).is_some_and(|it| it.kind == TraceKind::Boot);
        // A step of a recovery repairs the crash before it, so the next crash says nothing about it.
        let mut later = self.faults.at(node, skip.at..=self.horizon).filter(|_| !is_at_boot);
        let crash = later.find(|(_, it)| it.is_crash() && skip.event < it.entry.event);
        let turn = self.turns.input(skip.event);
        let is_interrupted = turn.is_some()
            && crash.is_some_and(|(_, crash)| self.turns.input(crash.entry.event) == turn);
        let is_harmful = |input: &TraceEntry| {
            self.sliced.is_ok_and(|sliced| sliced.harmful_skips.contains(&input.event))
        };
        SkipRank {
            is_unconfirmed: !turn.is_some_and(is_harmful),
            is_off_subject: !self.is_on_subject(skip.event),
            is_at_first_boot: is_at_boot && self.faults.crash_before(node, skip.event).is_none(),
            has_lost_nothing: self.crash_that_undid(skip.event).is_none(),
            is_in_finished_turn: !is_interrupted,
            is_in_uncited_turn: !self.is_in_cited_turn(skip.event),
            has_no_crash_after: crash.is_none(),
            time_to_crash: crash.map(|(_, it)| it.entry.at.saturating_since(skip.at)),
            // Without a horizon, later skips are repetitions.
            age: (self.horizon < Time::MAX).then_some(Reverse(skip.event)),
        }
    }
}

/// Orders the skips of one step. The least is the likeliest to have done harm.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
#[expect(clippy::struct_excessive_bools, reason = "independent criteria, in their order")]
struct SkipRank {
    /// Whether no experiment has prevented the violation by taking the step in this turn.
    is_unconfirmed: bool,
    is_off_subject: bool,
    /// A node that starts for the first time has nothing to recover.
    is_at_first_boot: bool,
    has_lost_nothing: bool,
    /// A crash within the turn loses the rest of its work, which need not have reached a record.
    is_in_finished_turn: bool,
    is_in_uncited_turn: bool,
    has_no_crash_after: bool,
    /// A crash soon after a skipped write or sync loses what that would have kept.
    time_to_crash: Option<Duration>,
    age: Option<Reverse<EventId>>,
}
