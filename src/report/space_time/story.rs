//! Finds the events from which the excerpt of a space-time diagram grows.
//!
//! ```text
//!   distance 0    cited events; without a violation, the first fault and operations
//!            4…   the operations of a small run, then its state changes, the nearest first
//!            5    the nearest omitted step
//!           12    events that mention a cited transaction or value
//! ```
//!
//! Causal links alone are not enough: a consumer that polls has no link to the write that it reads.

use super::{
    causes::index_of,
    evidence::{self, Subject},
    notes::Notes,
};
use crate::{
    base::{
        ids::{OpId, TxnId},
        order::Order as _,
        payload_fields::{FieldValue, PayloadFields},
    },
    blueprint::events::EventKind,
    engine::events::named::{EventValue, NamedEvent},
    report::{event_format::symbol, prelude::*},
};
use std::ops::Range;

const CITED_MAX: usize = 10;
/// A run with at most this many operations is shown with all of them, a longer one with three.
const OPERATIONS_MAX: usize = 6;
/// A number from here on is rare enough to identify a value.
const DISTINCTIVE_MIN: i64 = 10_000;
const OMITTED_STEP_DISTANCE: u32 = 5;
const MENTION_DISTANCE: u32 = 12;
const OPERATION_DISTANCE: u32 = 4;
const CHANGE_DISTANCE: u32 = 8;

/// The starting points of an excerpt, as trace indices.
pub(super) struct Story<'a> {
    /// The events that are always drawn.
    pub(super) anchors: Vec<usize>,
    /// The events that are drawn next, while there is room.
    pub(super) evidence: Vec<usize>,
    pub(super) subject: Option<Subject<'a>>,
    /// The events from which the search starts, each after its initial distance.
    pub(super) starts: Vec<(u32, usize)>,
    /// The last event of interest.
    pub(super) horizon: usize,
    pub(super) faults: Vec<Range<usize>>,
    /// The events at which a node reported a fact to the checkers, sorted.
    with_facts: Vec<EventId>,
    /// The ids and large numbers in the cited events.
    mentions: Set<FieldValue>,
}

impl<'a> Story<'a> {
    pub(super) fn of(notes: &Notes<'a>, focus: Option<EventId>) -> Self {
        let run = notes.run;
        let facts = run.signals.iter().filter(|it| matches!(it.what, SignalKind::Stated(..)));
        let mut with_facts: Vec<EventId> = facts.map(|signal| signal.event).collect();
        with_facts.order();
        let mut anchors = cited(notes);
        let subject = Subject::of(notes);
        let evidence = evidence::find(notes, &anchors, subject.as_ref());
        anchors.extend(focus.and_then(|event| index_of(run, event)));
        let horizon = match anchors[..] {
            // A lone citation on a node is usually the start of something that never finished.
            [only] if run.entries[only].kind != TraceKind::End => usize::MAX,
            _ => anchors.iter().max().copied().unwrap_or(usize::MAX),
        };
        let mentions = mentions(notes);
        let mut story = Self {
            anchors,
            evidence,
            subject,
            starts: Vec::new(),
            horizon,
            faults: faults(notes),
            with_facts,
            mentions,
        };
        story.add_operations(run);
        story.add_mentions(run);
        if story.anchors.is_empty() {
            story.anchors.extend(story.faults.first().map(|fault| fault.start));
        }
        story.starts.extend(story.anchors.iter().map(|index| (0, *index)));
        let last = story.anchors.iter().max().copied().unwrap_or(0);
        let omitted = (0..run.entries.len()).filter(|it| notes.is_omitted_step(&run.entries[*it]));
        let nearest = omitted.min_by_key(|index| (story.horizon < *index, index.abs_diff(last)));
        story.starts.extend(nearest.map(|index| (OMITTED_STEP_DISTANCE, index)));
        story.evidence.splice(..0, nearest.filter(|_| notes.violation.is_some()));
        story
    }

    pub(super) fn has_fact(&self, entry: &TraceEntry) -> bool {
        self.with_facts.binary_search(&entry.event).is_ok()
    }

    /// Returns whether the violation is about particular transactions, and `entry` about others.
    pub(super) fn is_about_other_transactions(&self, run: &Run, entry: &TraceEntry) -> bool {
        let is_transaction = |value: &FieldValue| matches!(value, FieldValue::Txn(_));
        let mut own = values(run, entry).filter(is_transaction).peekable();
        self.mentions.iter().any(is_transaction)
            && own.peek().is_some()
            && !own.any(|value| self.mentions.contains(&value))
    }

    /// Returns whether an event is about another subject, or is a side effect, such as a poll, of
    /// the messages that carry this subject to a cited write.
    pub(super) fn is_digression(&self, run: &Run, distance: u32, index: usize) -> bool {
        let is_about = |entry: &TraceEntry| self.subject.as_ref().and_then(|it| it.is_in(entry));
        let entry = &run.entries[index];
        let is_other_nodes_write = |cited: &usize| {
            let cited = &run.entries[*cited];
            evidence::is_change(cited) && cited.who != entry.peer && is_about(cited) == Some(true)
        };
        is_about(entry).map_or_else(
            || {
                entry.kind == TraceKind::Deliver
                    && self.subject.is_some()
                    && distance < CHANGE_DISTANCE
                    && !self.evidence.contains(&index)
                    && self.anchors.iter().all(is_other_nodes_write)
            },
            |is_about| !is_about,
        )
    }

    /// Adds client operations and the state changes that follow them.
    fn add_operations(&mut self, run: &Run) {
        let mut invoked: Vec<usize> =
            run.history.iter().filter_map(|operation| index_of(run, operation.invoked)).collect();
        invoked.retain(|index| *index <= self.horizon);
        if OPERATIONS_MAX < invoked.len() {
            if !self.anchors.is_empty() {
                return;
            }
            // Without a violation, start with the last operation before the first fault.
            let fault = self.faults.first().map_or(0, |fault| fault.start);
            invoked.drain(..invoked.partition_point(|index| *index < fault).saturating_sub(1));
            self.horizon = invoked.get(3).copied().unwrap_or(self.horizon);
            invoked.truncate(3);
        }
        let last = self.anchors.iter().max().copied();
        let is_change = |index: &usize| {
            let entry = &run.entries[*index];
            matches!(entry.kind, TraceKind::Force | TraceKind::Write)
                || last.is_none() && self.has_fact(entry)
        };
        let range = invoked.first().map_or(0, |first| *first)..self.horizon.min(run.entries.len());
        let mut changes: Vec<usize> = range.filter(is_change).collect();
        for list in [&mut invoked, &mut changes] {
            list.order_by_key(|index| index.abs_diff(last.unwrap_or(0)));
        }
        let (first, step) = if last.is_some() { (OPERATION_DISTANCE, 2) } else { (0, 4) };
        self.starts.extend(invoked.into_iter().zip(0..).map(|(it, nth)| (first + nth * step, it)));
        let changes = changes.into_iter().zip(0..100);
        self.starts.extend(changes.map(|(it, nth)| (first + CHANGE_DISTANCE + nth / 2, it)));
    }

    /// Adds the first event of each type that mentions an id or a large number from the citations.
    fn add_mentions(&mut self, run: &Run) {
        let mut seen = Set::new();
        for (index, entry) in run.entries.iter().enumerate().take(self.horizon) {
            if values(run, entry).any(|value| self.mentions.contains(&value))
                && seen.insert((symbol(entry.kind), entry.who, entry.peer, entry.label))
            {
                self.starts.push((MENTION_DISTANCE, index));
            }
        }
    }
}

/// Returns the transactions, client operations and large numbers in the cited events.
fn mentions(notes: &Notes<'_>) -> Set<FieldValue> {
    let mut mentions = Set::new();
    for (citation, cited) in notes.citations().iter().zip(&notes.finding.cited) {
        mentions.extend(cited.fields.iter().filter_map(|(name, value)| match (*name, value) {
            ("txn", &EventValue::Int(id)) => Some(FieldValue::Txn(TxnId(id as u32))),
            ("op", &EventValue::Int(id)) if citation.node.is_none() => {
                Some(FieldValue::Op(OpId(id as u32)))
            }
            (_, &EventValue::Int(number @ DISTINCTIVE_MIN..)) => Some(FieldValue::Int(number)),
            _ => None,
        }));
    }
    mentions
}

/// Returns the values in an entry's payload, or the operation of a client's event.
pub(super) fn values(run: &Run, entry: &TraceEntry) -> impl Iterator<Item = FieldValue> {
    let fields = run.details().fields(entry.event);
    let op = run.operation(entry).filter(|_| fields.is_none()).map(FieldValue::Op);
    fields.into_iter().flat_map(PayloadFields::values).chain(op)
}

/// Returns the events that the violation cites; of a long list, the first and the last ones.
pub(super) fn cited(notes: &Notes<'_>) -> Vec<usize> {
    let citations = notes.citations().iter();
    let mut cited: Vec<_> = citations.filter_map(|it| index_of(notes.run, it.event)).collect();
    if CITED_MAX < cited.len() {
        cited.drain(CITED_MAX / 2..cited.len() - CITED_MAX / 2);
    }
    cited
}

/// Returns each fault's first event and the event that ends it, or `usize::MAX` if none does.
/// A failover counts as a fault, since it has no causal link to the crash that it follows.
fn faults(notes: &Notes<'_>) -> Vec<Range<usize>> {
    let run = notes.run;
    let is_election =
        |event: &NamedEvent| run.catalog.event_kind(event.name).1 == EventKind::Elected;
    let mut faults = Vec::<Range<usize>>::new();
    let mut open = Vec::<usize>::new();
    for (index, entry) in run.entries.iter().enumerate() {
        open.retain(|&fault| {
            let start = &run.entries[faults[fault].start];
            let is_over = match (start.kind, entry.kind) {
                (TraceKind::Cut, TraceKind::Mend) => start.cause == entry.cause,
                (TraceKind::Cut, TraceKind::Heal) => true,
                (TraceKind::Crash, TraceKind::Boot)
                | (TraceKind::Pause, TraceKind::Resume | TraceKind::Crash) => {
                    start.who == entry.who
                }
                _ => false,
            };
            if is_over {
                faults[fault].end = index;
            }
            !is_over
        });
        match entry.kind {
            TraceKind::Crash | TraceKind::Pause | TraceKind::Cut => {
                open.push(faults.len());
                faults.push(index..usize::MAX);
            }
            TraceKind::Disturb | TraceKind::SyncFailed => faults.push(index..index),
            _ if !faults.is_empty()
                && notes.formatter.named_events(entry.event).iter().any(is_election) =>
            {
                faults.push(index..index);
            }
            _ => {}
        }
    }
    faults
}
