//! Assigns the entries and the facts of a run to the client requests that they belong to.
//!
//! ```text
//!   o3 writes 7 to key 1 ──▶ Store(key 1, value 7) ──▶ Logged(record 5, key 1, value 7) ──▶ Applied(record 5)
//! ```
//!
//! A request claims its subjects when it is invoked. Its work may go on under another name, such as a
//! position in a log, so a fact passes its other subjects on to its request. The latest claim counts,
//! because a crash can free a position for another write.

use super::super::{
    subjects::{self, Subject},
    turns::{Statement, Turns},
};
use crate::{
    engine::events::{facts::Fact, operations::Operation},
    report::causality::{faults::node_at, prelude::*},
};
use std::collections::BTreeMap;

/// Two round trips and a notification. Later messages are seldom about the request that began them.
const HOPS_MAX: u32 = 5;

/// What the nodes did for one request, in the order of time.
#[derive(Default)]
pub(super) struct RequestWork<'g> {
    pub(super) subjects: Set<Subject>,
    /// The entries at nodes, and the lost messages.
    pub(super) entries: Vec<&'g TraceEntry>,
    /// A node's repetitions of a fact are left out, unless it states them in a recovery.
    pub(super) facts: Vec<&'g Statement<'g>>,
}

/// For each subject, the times from which it belongs to a request, with its index in the history.
#[derive(Default)]
struct Claims(BTreeMap<Subject, Vec<(Time, usize)>>);

impl Claims {
    fn add(&mut self, subject: Subject, since: Time, request: usize) {
        let claims = self.0.entry(subject).or_default();
        claims.insert(claims.partition_point(|(at, _)| *at <= since), (since, request));
    }

    fn owner(&self, subject: Subject, at: Time) -> Option<usize> {
        let claims = self.0.get(&subject)?;
        let earlier = &claims[..claims.partition_point(|(since, _)| *since <= at)];
        earlier.last().map(|(_, request)| *request)
    }

    fn first_owner(&self, subjects: &[Subject], at: Time) -> Option<usize> {
        subjects.iter().find_map(|subject| self.owner(*subject, at))
    }
}

impl<'g> RequestWork<'g> {
    /// Returns the work on each request of the history.
    pub(super) fn all(run: &'g Run, turns: &'g Turns<'g>) -> Vec<Self> {
        let mut claims = Claims::default();
        let mut all = Vec::new();
        for (index, call) in run.history.iter().enumerate() {
            let subjects = subjects::of_call(call);
            for subject in subjects.iter().filter(|subject| !subject.is_key()) {
                claims.add(*subject, call.invoked_at, index);
            }
            all.push(Self { subjects: subjects.into_iter().collect(), ..Self::default() });
        }

        for statement in turns.statements.iter().filter(|it| !is_final_report(run, it)) {
            let of_turn = statement.entry.map_or(&[][..], |entry| turns.subjects(entry.event));
            let owner = claims.first_owner(&statement.subjects, statement.at);
            let owner = owner.or_else(|| claims.first_owner(of_turn, statement.at));
            let Some(owner) = last_delete(run, statement).or(owner) else {
                continue;
            };
            for subject in statement.subjects.iter().filter(|subject| !subject.is_key()) {
                if !subject.is_request() && all[owner].subjects.insert(*subject) {
                    claims.add(*subject, statement.at, owner);
                }
            }
            if !all[owner].repeats(statement) || boot_of(turns, statement).is_some() {
                all[owner].facts.push(statement);
            }
        }

        let mut followed = if run.catalog.is_users { causal_work(run) } else { BTreeMap::new() };
        for entry in &run.entries {
            if node_at(run, entry.who).is_none() && !matches!(entry.kind, TraceKind::Lose(_)) {
                continue;
            }
            let subjects = turns.subjects(entry.event).iter();
            let named = subjects.filter_map(|subject| claims.owner(*subject, entry.at));
            for owner in named.chain(followed.remove(&entry.event)) {
                let entries = &mut all[owner].entries;
                if entries.last().is_none_or(|last| last.event != entry.event) {
                    entries.push(entry);
                }
            }
        }
        all
    }

    fn repeats(&self, statement: &Statement<'_>) -> bool {
        let is_same = |earlier: Fact| match (earlier, statement.fact) {
            // The value of a write stays the same when its siblings change.
            (Fact::Holds { .. }, Fact::Holds { .. }) => true,
            (earlier, later) => earlier == later,
        };
        statement.is_progress
            && self.progress().any(|it| it.node == statement.node && is_same(it.fact))
    }

    /// Returns the facts that are news, and not a replay or a detail.
    pub(super) fn progress(&self) -> impl DoubleEndedIterator<Item = &'g Statement<'g>> + Clone {
        self.facts.iter().copied().filter(|fact| fact.is_progress)
    }

    /// Returns the entries of a node's own work, without the messages that it has lost.
    pub(super) fn entries_at(
        &self,
        node: NodeId,
    ) -> impl DoubleEndedIterator<Item = &'g TraceEntry> {
        let entries = self.entries.iter().copied();
        entries.filter(move |it| it.who == node.into() && !matches!(it.kind, TraceKind::Lose(_)))
    }

    /// Returns whether the request has led to a fact, a write or a message between nodes.
    pub(super) fn has_spread(&self) -> bool {
        use TraceKind::{FileWrite, Force, Send, Write};
        !self.facts.is_empty()
            || self.entries.iter().any(|it| matches!(it.kind, Send | Force | Write | FileWrite))
    }

    /// Returns the time of its last entry or fact.
    pub(super) fn end(&self) -> Option<Time> {
        let last_entry = self.entries.last().map(|entry| entry.at);
        last_entry.max(self.facts.last().map(|fact| fact.at))
    }
}

/// Returns the request behind the removal of a key, which has no value that would name it.
fn last_delete(run: &Run, statement: &Statement<'_>) -> Option<usize> {
    let Fact::Lacks { key } = statement.fact else { return None };
    let earlier = &run.history[..run.history.partition_point(|it| it.invoked_at <= statement.at)];
    earlier.iter().rposition(|call| call.operation == Operation::Delete { key })
}

/// Returns the request that has caused each entry within a few messages, without a timer in between.
/// A user's protocol need not name its requests, and may send one type of message with and without any.
fn causal_work(run: &Run) -> BTreeMap<EventId, usize> {
    // For each entry, the request and the number of messages since its arrival.
    let mut origins = BTreeMap::<EventId, (usize, u32)>::new();
    origins.extend(run.history.iter().enumerate().map(|(index, call)| (call.invoked, (index, 0))));
    for entry in run.entries.iter().filter(|it| it.kind != TraceKind::Invoke) {
        let Some(&(request, hops)) = origins.get(&entry.cause) else { continue };
        let hops = hops + u32::from(entry.kind == TraceKind::Send);
        let is_new_start = matches!(
            entry.kind,
            TraceKind::Timer | TraceKind::Crash | TraceKind::Boot | TraceKind::End
        );
        if hops <= HOPS_MAX && !is_new_start {
            origins.insert(entry.event, (request, hops));
        }
    }
    let mut requests = BTreeMap::new();
    requests.extend(origins.into_iter().map(|(event, (request, _))| (event, request)));
    requests
}

/// Returns the boot in whose recovery a node has stated a fact.
pub(super) fn boot_of<'a>(turns: &Turns<'a>, fact: &Statement<'_>) -> Option<&'a TraceEntry> {
    turns.input(fact.entry?.event).filter(|input| input.kind == TraceKind::Boot)
}

/// Returns whether a fact may only report a node's state at the end of the run. Such a fact borrows
/// the run's last event.
pub(super) fn is_final_report(run: &Run, statement: &Statement<'_>) -> bool {
    let is_recovery = matches!(run.signals[statement.signal].what, SignalKind::Replayed(..));
    let is_logged_here = statement.entry.is_some_and(|entry| entry.kind != TraceKind::Timer);
    run.end.quiet_at <= statement.at && !is_recovery && !is_logged_here
}
