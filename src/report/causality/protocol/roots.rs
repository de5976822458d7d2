//! The edges from the witness of a protocol's violation to the work on its subjects.
//!
//! ```text
//!   witness ─SameSubject─▶ calls, facts, decisions     ─WaitsFor─▶ the last messages
//!           ─SharedState─▶ elections, and decisions that name no subject
//! ```
//!
//! It also finds the expiries of those subjects' state, which every story must have.

use super::{
    ProtocolGraph,
    subjects::{self, Subject},
};
use crate::{
    base::fields::Scalar,
    engine::{
        events::facts::Fact,
        observe::work::{Expired, Work, WorkNote},
    },
    report::causality::{faults::node_at, prelude::*},
};
use std::collections::BTreeMap;

/// In a run with no more calls than these, each probably matters.
pub(super) const CALLS_MAX: usize = 6;
/// The numbers of elections, of different remarks and of different last messages in a slice. A few
/// show a change or a repetition, and more would crowd out the steps that follow from them.
const ELECTIONS_MAX: usize = 2;
const REMARKS_MAX: usize = 3;
const LAST_MESSAGES_MAX: usize = 2;
/// A message that arrives this often has had no effect.
const IN_VAIN_MIN: usize = 4;

impl ProtocolGraph<'_> {
    pub(super) fn roots(&self) -> Vec<Edge> {
        let mut edges: Vec<Edge> = self.cited.iter().map(|it| EdgeKind::Cited.to(*it)).collect();
        let facts = self.own_statements().map(|statement| Vertex::Fact(statement.signal));
        edges.extend(facts.map(|fact| EdgeKind::SameSubject.to(fact)));
        edges.extend(self.calls());
        edges.extend(self.records());
        edges.extend(self.elections());
        let remarks = self.remarks();
        // Remarks repeat, so one loss stands for those behind all timeouts.
        let loss = remarks.iter().find_map(|remark| self.loss_behind_timeout(remark.to));
        edges.extend(remarks);
        edges.extend(loss.map(|loss| EdgeKind::SharedState.to(loss)));
        edges.extend(self.repeated_messages());
        if self.is_waiting && (self.horizon == Time::MAX || self.cited.len() == 1) {
            edges.extend(self.last_messages());
            edges.extend(self.next_reader());
            edges.extend(self.late_deletions());
        }
        edges
    }

    fn calls(&self) -> impl Iterator<Item = Edge> {
        let is_small = self.run.history.len() <= CALLS_MAX;
        let calls = self.run.history.iter().enumerate();
        calls.filter(|(_, it)| it.invoked_at <= self.horizon).filter_map(move |(index, call)| {
            let kind = match self.concerns(&subjects::of_call(call)) {
                true => EdgeKind::SameSubject,
                false => is_small.then_some(EdgeKind::SharedState)?,
            };
            Some(kind.to(Vertex::Call(index)))
        })
    }

    /// Returns each node's last record about each subject, such as a hint or a refusal, unless the
    /// node has reported a fact. Without any fact, these are all the progress that is known.
    fn records(&self) -> impl Iterator<Item = Edge> {
        let reporters: Set<NodeId> = self.own_statements().map(|it| it.node).collect();
        let kind =
            if reporters.is_empty() { EdgeKind::ProgramOrder } else { EdgeKind::SharedState };
        let mut known = Set::new();
        (self.own_entries().rev())
            .filter(move |it| it.kind == TraceKind::Force && !reporters.contains(&NodeId(it.who.0)))
            .filter(move |it| known.insert((it.who, self.turns.subjects(it.event).first())))
            .map(move |record| kind.to(Vertex::Record(record.event)))
    }

    /// Returns the last changes of leader.
    pub(super) fn elections(&self) -> Vec<Edge> {
        let run = self.run;
        let elections = self.turns.statements.iter().filter(|it| it.is_election(run));
        // The first one only starts the cluster, unless a fault has come before it.
        let disturbed_at = self.faults.lasting().map(|(_, fault)| fault.entry.at).min();
        let mut changes = Vec::new();
        for (index, election) in elections.take_while(|it| it.at <= self.horizon).enumerate() {
            if 0 < index || disturbed_at.is_some_and(|at| at < election.at) {
                changes.push(election);
            }
        }
        changes.retain(|change| {
            let event = run.signals[change.signal].event;
            self.witness.citations.iter().all(|citation| citation.event != event)
        });
        let uncited = changes.iter().rev().map(|change| Vertex::Fact(change.signal));
        uncited.take(ELECTIONS_MAX).map(|fact| EdgeKind::SharedState.to(fact)).collect()
    }

    /// Returns the indexes of the notes of the expiries that concern the witness. Of equal ones, it
    /// returns each node's last.
    pub(crate) fn expiries(&self) -> Vec<usize> {
        let first_cited_at = self.witness.citations.iter().map(|citation| citation.at).min();
        let mut known = Set::new();
        let mut indexes = Vec::new();
        for (index, note) in self.run.record.work.iter().enumerate().rev() {
            let Work::Remark { text, expired: Some(expired), .. } = &note.work else { continue };
            let subject = subject_of(*expired);
            if self.horizon < note.at || subject.is_some_and(|it| !self.subjects.contains(&it)) {
                continue;
            }
            let is_relevant = match subject {
                None | Some(Subject::Key(_)) => first_cited_at.is_some_and(|at| at <= note.at),
                Some(subject) => self.returns_after(subject, note),
            };
            if is_relevant && known.insert((note.node, text)) {
                indexes.push(index);
            }
        }
        indexes
    }

    /// Returns whether a note is the expiry of another subject's state, in a turn that matters for the
    /// witness's own. One sweep or insert may remove many entries.
    pub(crate) fn is_incidental_expiry(&self, index: usize) -> bool {
        let notes = &self.run.record.work;
        let is_own = |note: &WorkNote| {
            let Work::Remark { expired, .. } = note.work else { return None };
            Some(self.subjects.contains(&subject_of(expired?)?))
        };
        let event = notes[index].event;
        is_own(&notes[index]) == Some(false)
            && (self.is_on_subject(event)
                || notes.iter().any(|it| it.event == event && is_own(it) == Some(true)))
    }

    /// Returns whether the work on a subject went on after its state had expired. Otherwise the expiry
    /// was only a cleanup.
    fn returns_after(&self, subject: Subject, expiry: &WorkNote) -> bool {
        // A retry has the key or the event of the first request, but a number of its own.
        let is_own = |subjects: &[Subject]| !subject.is_request() || subjects.contains(&subject);
        let has_progress = self
            .own_statements()
            .any(|it| expiry.event < self.run.signals[it.signal].event && is_own(&it.subjects));
        has_progress
            || self.own_entries().any(|entry| {
                (entry.kind == TraceKind::Deliver && node_at(self.run, entry.who).is_some())
                    && expiry.event < entry.event
                    && is_own(self.turns.subjects(entry.event))
            })
    }

    /// Returns the decisions about the subjects, and all repetitions of the last ones without a key.
    fn remarks(&self) -> Vec<Edge> {
        let mut general = Set::new();
        let mut edges = Vec::new();
        for (index, note) in self.run.record.work.iter().enumerate().rev() {
            let Work::Remark { text, key, expired, .. } = &note.work else { continue };
            let remark = (note.node, text);
            // Only for a witness without a subject may the expiry of any state matter.
            let is_routine = expired.and_then(subject_of).is_some() && !self.subjects.is_empty();
            if self.horizon < note.at || is_routine {
                continue;
            }
            let has_own_key = key.and_then(Scalar::as_int).is_none_or(|key| {
                [Subject::Key(key), Subject::Request(key)]
                    .iter()
                    .any(|it| self.subjects.contains(it))
            });
            if has_own_key && self.is_on_subject(note.event) {
                edges.push(EdgeKind::SameSubject.to(Vertex::Note(index)));
            } else if key.is_none()
                && (general.contains(&remark)
                    || general.len() < REMARKS_MAX && general.insert(remark))
            {
                edges.push(EdgeKind::SharedState.to(Vertex::Note(index)));
            }
        }
        edges
    }

    /// Returns the requests that arrived again, and the messages that waiting nodes repeated in vain.
    fn repeated_messages(&self) -> Vec<Edge> {
        let mut edges = Vec::new();
        let mut copies = BTreeMap::<_, Vec<EventId>>::new();
        for receipt in self.own_entries().filter(|entry| entry.kind == TraceKind::Deliver) {
            match (node_at(self.run, receipt.peer), self.is_waiting) {
                (Some(sender), true) => {
                    copies
                        .entry((sender, receipt.who, &receipt.text))
                        .or_default()
                        .push(receipt.event);
                }
                (None, false) if self.is_repeated(receipt) => {
                    edges.push(EdgeKind::Message.to(Vertex::Message(receipt.event)));
                }
                _ => {}
            }
        }
        let in_vain = copies.into_values().filter(|copies| IN_VAIN_MIN <= copies.len()).flatten();
        edges.extend(in_vain.map(|receipt| EdgeKind::SameSubject.to(Vertex::Message(receipt))));
        edges
    }

    /// Returns the messages with which the work on the subjects stopped.
    fn last_messages(&self) -> impl Iterator<Item = Edge> {
        let receipts = self.own_entries().rev().filter(|entry| {
            entry.kind == TraceKind::Deliver && node_at(self.run, entry.peer).is_some()
        });
        let mut last = Set::new();
        let mut links = Set::new();
        receipts
            .take_while(move |receipt| {
                last.insert(&receipt.text);
                last.len() <= LAST_MESSAGES_MAX
            })
            .filter(move |receipt| links.insert((receipt.peer, receipt.who, &receipt.text)))
            .map(|receipt| EdgeKind::WaitsFor.to(Vertex::Message(receipt.event)))
    }

    /// If the work stopped at a node that had restarted, returns the next message that it got from
    /// a node without a part in that work. That node may ask for a position from before the restart.
    fn next_reader(&self) -> Option<Edge> {
        let first = self.own_entries().next()?;
        let last = self.own_entries().rfind(|entry| entry.kind == TraceKind::Force)?;
        let (_, crash) = self.faults.crash_before(NodeId(last.who.0), last.event)?;
        if crash.until < first.at {
            return None;
        }

        let involved: Set<_> = self.own_entries().map(|entry| entry.who).collect();
        let receipt = self.turns.between(last.at, self.horizon).iter().find(|it| {
            (it.kind, it.who) == (TraceKind::Deliver, last.who)
                && node_at(self.run, it.peer).is_some()
                && !involved.contains(&it.peer)
        })?;
        Some(EdgeKind::WaitsFor.to(Vertex::Message(receipt.event)))
    }

    /// Returns the deletions of a subject's key at the nodes that took it in a batch. Unlike a write,
    /// a deletion has no value that would link it to the subject.
    fn late_deletions(&self) -> Vec<Edge> {
        let mut own = self.own_statements();
        let Some(change) = own.find(|it| matches!(it.fact, Fact::Lacks { .. })) else {
            return Vec::new();
        };
        let mut nodes: Set<NodeId> = self.own_statements().map(|it| it.node).collect();
        let later = self.turns.statements.iter().filter(|it| change.signal < it.signal);
        let copies = later.filter(|it| it.is_progress && it.fact == change.fact);
        let first = copies.filter(|it| it.at <= self.horizon && nodes.insert(it.node));
        first.map(|copy| EdgeKind::SameSubject.to(Vertex::Fact(copy.signal))).collect()
    }
}

fn subject_of(expired: Expired) -> Option<Subject> {
    match expired {
        Expired::Request(op) => Some(Subject::Request(op.0.into())),
        Expired::Event(event) => Some(Subject::Item(event.cast_signed())),
        Expired::IdempotencyKey(key) => Some(Subject::IdempotencyKey(key.cast_signed())),
        Expired::Key(key) => Some(Subject::Key(key.into())),
        Expired::Shared => None,
    }
}
