//! Leaves one arrow for each delivery, since a second would look like a duplicated message.
//!
//! ```text
//!   ③ c ●╲  Do took 302ms          two steps tell one message: the first keeps the arrow,
//!          ╲────▶ p
//!   ⑨        [received Do, …]      and the second becomes a note
//! ```
//!
//! A real duplicate is another delivery, so it keeps its arrow.

use super::{
    super::step::{ArrowStyle, Mark, Shape},
    Row,
};
use crate::{causality::trace::index_of, report::prelude::*};

pub(super) fn remove(run: &Run, rows: &mut Vec<Row<'_>>) {
    let mut drawn = Set::new();
    for rank in 0..=RANK_MAX {
        for row in rows.iter_mut().filter(|row| rank_of(run, row) == rank) {
            let first = row.marks[0].clone();
            let step = row.step;
            row.marks.retain(|mark| delivery(run, mark, step).is_none_or(|it| drawn.insert(it)));
            if row.marks.is_empty() {
                row.marks.extend(as_note(run, row, first));
            }
        }
    }
    rows.retain(|row| !row.marks.is_empty());
}

const RANK_MAX: u8 = 3;

/// Of several rows with one delivery, that with the lowest rank keeps the arrow.
fn rank_of(run: &Run, row: &Row<'_>) -> u8 {
    let step = row.step;
    let is_call = run.history.iter().any(|call| Some(call.invoked) == step.event);
    match row.badge {
        Some(_) if step.kind == StepKind::Fault => 1,
        // The bar of a client's wait starts at the arrow of its call.
        Some(_) if is_call => 0,
        Some(_) => 2,
        None => RANK_MAX,
    }
}

/// Returns what remains of a row without its arrow. An input or a cause is nothing else.
fn as_note(run: &Run, row: &Row<'_>, arrow: Mark) -> Option<Mark> {
    let Shape::Arrow { from, to, .. } = arrow.shape else { return None };
    if row.is_ending {
        return Some(Mark { shape: Shape::Note(to), ..arrow });
    }
    row.badge?;
    let entry = row.step.event.and_then(|event| run.entry(event));
    let is_arrival = entry.is_some_and(|entry| (entry.kind, entry.who) == (TraceKind::Deliver, to));
    let label = match arrow.label {
        // These labels have a verb.
        label if row.step.kind == StepKind::Fault || run.catalog.is_system() => label,
        label if is_arrival => format!("received {label}"),
        label => format!("sent {label}"),
    };
    Some(Mark { shape: Shape::Note(if is_arrival { to } else { from }), label, ..arrow })
}

/// Returns the event in which the message of an arrow arrived or was lost.
fn delivery(run: &Run, mark: &Mark, step: &Step) -> Option<EventId> {
    use TraceKind::{Deliver, End, Invoke, Lose, Reply, Send};
    let Shape::Arrow { from, to, style } = mark.shape else { return None };
    let is_own = |entry: &TraceEntry| match entry.kind {
        Send | Reply | Lose(_) => (entry.who, entry.peer) == (from, to),
        Deliver => (entry.peer, entry.who) == (from, to),
        // A client may try several nodes.
        Invoke => entry.who == from,
        End => entry.who == to,
        _ => false,
    };
    // The mark of a system's request has the event of its response, and its step that of its send.
    let indexes = [mark.event, step.event].into_iter().filter_map(|event| index_of(run, event?));
    let entries = indexes.map(|index| &run.entries[index..]).find(|it| is_own(&it[0]))?;
    let (entry, later) = entries.split_first()?;
    if !matches!(entry.kind, Send | Reply | Invoke) {
        return Some(entry.event);
    }

    let mut ends = later.iter().filter(|it| it.cause == entry.event && is_own(it));
    let has_style = |end: &&TraceEntry| matches!(end.kind, Lose(_)) == (style == ArrowStyle::Lost);
    Some(ends.clone().find(has_style).or_else(|| ends.next())?.event)
}
