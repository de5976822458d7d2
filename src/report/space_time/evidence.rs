//! Finds the events that explain a violation, which the excerpt shows before any others.
//!
//! ```text
//!   messages hit by a fault ─┐
//!   last change of the key ──┼─▶ [cited] ─▶ the subject's later events, if it never finished
//!   causes, with quorums ────┘
//! ```
//!
//! The subject is a field of the finding, such as `key 7` or `order 1`. It is matched in the fields
//! of messages and records, because the trace does not record which data a handler read.

use super::{causes::index_of, notes::Notes};
use crate::{
    base::order::Order as _,
    engine::{
        events::{
            custom::{FactDecoder, ValueRole},
            named::EventValue,
        },
        observe::trace::details::RunDetails,
    },
    report::{event_format::symbol, prelude::*},
    scenario::findings::custom_fields,
};

/// The limits on the causes that are followed from a cited event, and from any other.
const CAUSES_MAX: usize = 24;
const SIDE_CAUSES_MAX: usize = 4;
/// The number of earlier events that are searched for the other replies of a quorum.
const QUORUM_SEARCH_MAX: usize = 400;
const STRUCK_MAX: usize = 2;
const TRAIL_MAX: usize = 10;
/// The protocols whose work has the number of its operation: an event that identifies each, and the
/// field in which its messages carry that number.
const WORK_FIELDS: [(&str, &str); 3] =
    [("item.accepted", "item"), ("order.committed", "order"), ("saga.ended", "saga")];

/// The thing that a violation is about.
pub(super) struct Subject<'a> {
    details: &'a RunDetails,
    /// The name under which messages and records carry its number.
    name: &'static str,
    number: i64,
    /// For each custom request that has this field, whether it has this number.
    requests: Table<EventId, bool>,
}

impl<'a> Subject<'a> {
    /// Returns the first subject of the finding that messages can name.
    pub(super) fn of(notes: &Notes<'a>) -> Option<Self> {
        let run = notes.run;
        let numbers = || {
            notes.finding.subjects.iter().filter_map(|(name, value)| match value {
                EventValue::Int(number) => Some((*name, *number)),
                _ => None,
            })
        };
        let of_work = WORK_FIELDS.iter().find_map(|(event, field)| {
            run.catalog.derived.iter().find(|it| it.name == *event)?;
            Some((*field, numbers().find(|(name, _)| *name == "op")?.1))
        });
        // `Story` follows operations and transactions, and any message may have an `id`.
        let (name, number) =
            of_work.or_else(|| numbers().find(|(name, _)| !["op", "txn", "id"].contains(name)))?;
        let mut requests = Table::new();
        for value in
            FactDecoder::all(&run.signals).filter(|it| matches!(it.role, ValueRole::Asks(_)))
        {
            let fields = custom_fields(&run.catalog, &value.said);
            let named = fields.iter().filter(|(own, _)| *own == name);
            if let Some(is_about) = named.map(|(_, it)| *it == EventValue::Int(number)).max() {
                requests.insert(value.signal.event, is_about);
            }
        }
        Some(Self { details: run.details(), name, number, requests })
    }

    /// Returns whether an entry has this number in such a field, or `None` if it has no such field.
    pub(super) fn is_in(&self, entry: &TraceEntry) -> Option<bool> {
        let Some(fields) = self.details.fields(entry.event) else {
            return self.requests.get(&entry.event).copied();
        };
        fields.numbers(self.name).map(|it| it == self.number).max()
    }
}

/// Returns the evidence for the cited events as trace indices, the most important first.
pub(super) fn find(
    notes: &Notes<'_>,
    cited: &[usize],
    subject: Option<&Subject<'_>>,
) -> Vec<usize> {
    let run = notes.run;
    let Some(&last) = cited.iter().max() else { return Vec::new() };
    let entries = &run.entries;
    let is_about = |index: usize| subject.and_then(|subject| subject.is_in(&entries[index]));
    // Each event comes after its rank.
    let mut found = Vec::new();
    let mut add_side = |rank, index| {
        found.extend(causes(run, index).take(SIDE_CAUSES_MAX).map(|cause| (rank, cause)));
    };
    let mut struck: Vec<usize> =
        (0..last).filter(|it| notes.struck_by(&entries[*it]).is_some()).collect();
    let is_rare = struck.len() <= STRUCK_MAX;
    struck.retain(|index| is_rare || is_about(*index) == Some(true));
    struck.iter().rev().take(STRUCK_MAX).for_each(|index| add_side(0, *index));
    if entries[last].kind == TraceKind::End {
        for served in causes(run, last).take(CAUSES_MAX) {
            let is_last_change = |index: &usize| {
                let entry = &entries[*index];
                is_change(entry)
                    && entry.who == entries[served].who
                    && is_about(*index) == Some(true)
            };
            (0..served).rfind(is_last_change).into_iter().for_each(|index| add_side(1, index));
        }
    }
    for &start in cited {
        let chain = causes(run, start).take_while(|index| is_about(*index) != Some(false));
        for (depth, index) in chain.take(CAUSES_MAX).enumerate() {
            // The last cited event completes the violation, so its causes are followed further.
            let rank = if start == last { depth / 2 } else { depth };
            found.push((rank, index));
            found.extend(other_replies(notes, index).into_iter().map(|other| (rank, other)));
        }
    }
    if notes.is_open() {
        found
            .extend(trail(notes, last, is_about).into_iter().map(|index| (SIDE_CAUSES_MAX, index)));
    }
    found.order_by_key(|(rank, _)| *rank);
    found.into_iter().map(|(_, index)| index).collect()
}

/// Returns the subject's first change on each node after `start`, and its first message on each link.
fn trail(notes: &Notes<'_>, start: usize, is_about: impl Fn(usize) -> Option<bool>) -> Vec<usize> {
    let entries = &notes.run.entries;
    let mut seen = Set::new();
    let is_client = |entry: &TraceEntry| notes.formatter.is_client(entry.peer);
    let is_step = |index: &usize| {
        let entry = &entries[*index];
        (is_change(entry) || matches!(entry.kind, TraceKind::Deliver | TraceKind::Lose(_)))
            && !is_client(entry)
            && is_about(*index) == Some(true)
            && seen.insert((symbol(entry.kind), entry.who, entry.peer))
    };
    let mut trail: Vec<usize> = (start..entries.len()).filter(is_step).take(TRAIL_MAX).collect();
    // If it ends on a node that restarted, the next node to ask may expect the state before that.
    let end = trail.last().copied().unwrap_or(start);
    let at_end =
        |index: usize, kind| (entries[index].kind, entries[index].who) == (kind, entries[end].who);
    if (start..end).any(|index| at_end(index, TraceKind::Boot)) {
        let is_new = |entry: &TraceEntry| {
            !is_client(entry) && trail.iter().all(|it| entries[*it].who != entry.peer)
        };
        let next = (end..entries.len())
            .find(|it| at_end(*it, TraceKind::Deliver) && is_new(&entries[*it]));
        trail.extend(next);
    }
    trail
}

pub(super) const fn is_change(entry: &TraceEntry) -> bool {
    matches!(entry.kind, TraceKind::Force | TraceKind::Write)
}

/// Returns an event and its direct causes, back to a request, a timer or a restart.
pub(super) fn causes(run: &Run, index: usize) -> impl Iterator<Item = usize> {
    std::iter::successors(Some(index), |index| {
        let entry = &run.entries[*index];
        let is_root = matches!(entry.kind, TraceKind::Invoke | TraceKind::Timer | TraceKind::Boot);
        index_of(run, entry.cause).filter(|_| !is_root)
    })
}

/// Returns each other sender's latest message with the receiver, type and topic of this one. A
/// handler that completes a quorum depends on them all, but only the last one is its cause.
fn other_replies(notes: &Notes<'_>, index: usize) -> Vec<usize> {
    let entries = &notes.run.entries;
    let key = |index: usize| {
        let entry = &entries[index];
        let is_message = entry.kind == TraceKind::Deliver && !notes.formatter.is_client(entry.peer);
        Some((entry.who, entry.label, *notes.topics.get(&entry.cause).filter(|_| is_message)?))
    };
    let own = key(index);
    let mut senders = Set::new();
    senders.insert(entries[index].peer);
    let earlier = (index.saturating_sub(QUORUM_SEARCH_MAX)..index).rev();
    earlier
        .filter(|other| own.is_some() && key(*other) == own && senders.insert(entries[*other].peer))
        .collect()
}
