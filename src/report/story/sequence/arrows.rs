//! Gives each delivery one arrow, above all that its receiver did afterwards.
//!
//! ```text
//!   ③ c ●╲  Do took 302ms          two steps tell one message: the first keeps the arrow,
//!          ╲────▶ p
//!   ⑨        [received Do, …]      and the second becomes a note
//! ```
//!
//! A second arrow would look like a duplicated message. A real duplicate is another delivery.

use super::{
    super::step::{ArrowStyle, Mark, Shape},
    Row,
};
use crate::report::{causality::trace::index_of, prelude::*};

const RANK_MAX: u8 = 3;
/// Enough for a message, its request and the cause of that.
const PASSES: usize = 3;

pub(super) fn remove_duplicates(run: &Run, rows: &mut Vec<Row<'_>>) {
    let mut drawn = Set::new();
    for rank in 0..=RANK_MAX {
        for row in rows.iter_mut().filter(|row| rank_of(run, row) == rank) {
            let first = row.marks[0].clone();
            row.marks.retain(|mark| delivery(run, mark).is_none_or(|it| drawn.insert(it.event)));
            if row.marks.is_empty() {
                row.marks.extend(as_note(run, row, first));
            }
        }
    }
    rows.retain(|row| !row.marks.is_empty());
}

/// Moves each arrow without a number above the first row in which its receiver acted after its
/// arrival. Such an arrow comes with one step, but an earlier step may depend on it too.
pub(super) fn move_above_effects(run: &Run, rows: &mut [Row<'_>]) {
    let arrival_of = |row: &Row<'_>| {
        let end = delivery(run, &row.marks[0]).filter(|_| row.badge.is_none())?;
        (end.kind == TraceKind::Deliver).then_some((end.who, end.at))
    };
    let mut arrivals: Vec<_> = rows.iter().map(arrival_of).collect();
    // An arrow that has moved may be above its own cause, which the next pass moves.
    for _ in 0..PASSES {
        for index in 0..rows.len() {
            let Some((receiver, arrived_at)) = arrivals[index] else { continue };
            let is_effect =
                |mark: &Mark| mark.shape.lanes().first() == Some(&receiver) && arrived_at < mark.at;
            if let Some(effect) = rows[..index].iter().position(|it| it.marks.iter().any(is_effect))
            {
                rows[index].at = rows[index].at.min(rows[effect].at);
                rows[effect..=index].rotate_right(1);
                arrivals[effect..=index].rotate_right(1);
            }
        }
    }
}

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

/// Returns the entry in which the message of an arrow arrived or was lost.
fn delivery<'r>(run: &'r Run, mark: &Mark) -> Option<&'r TraceEntry> {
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
    let named = mark.event.and_then(|event| index_of(run, event));
    // The mark of a system's request has the event of its response, so only its time names its send.
    let only_send = || {
        let first = run.entries.partition_point(|entry| entry.at < mark.at);
        let now = (first..run.entries.len()).take_while(|it| run.entries[*it].at == mark.at);
        let mut sends = now.filter(|it| run.entries[*it].kind == Send && is_own(&run.entries[*it]));
        sends.next().filter(|_| sends.next().is_none())
    };
    let index = named.filter(|it| is_own(&run.entries[*it])).or_else(only_send)?;
    let (entry, later) = run.entries[index..].split_first()?;
    let is_end = |entry: &TraceEntry| matches!(entry.kind, Deliver | End | Lose(_));
    if is_end(entry) {
        return Some(entry);
    }

    let mut ends = later.iter().filter(|it| it.cause == entry.event && is_end(it) && is_own(it));
    let has_style = |end: &&TraceEntry| matches!(end.kind, Lose(_)) == (style == ArrowStyle::Lost);
    ends.clone().find(has_style).or_else(|| ends.next())
}
