//! The messages that were on their way while other rows of a sequence diagram happened.
//!
//! ```text
//!      n2 ●╲            │       the arrow starts where its message was sent,
//!   [✖ crashed] ╲       │       and ends where it arrived
//!         │       ╲────▶│
//! ```
//!
//! A row has one time, so it is either the send or the arrival of its arrows. The other end lies in a
//! gap between two rows. An ordinary message stays level, unless it outlives a crash of its sender.

use super::{
    super::step::{Mark, Shape},
    Row,
};
use crate::report::{
    causality::trace::{arrival_of, index_of, send_of},
    prelude::*,
};

/// A quicker message stays level, even if its row is that of its arrival, as for a duplicate.
const LATE_MIN: Duration = Duration::from_millis(20);

/// The end of an arrow that is not in its own row, as the index of the row below it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum FarEnd {
    Send(usize),
    Arrival(usize),
}

impl FarEnd {
    pub(super) const fn row_below(self) -> usize {
        match self {
            Self::Send(row) | Self::Arrival(row) => row,
        }
    }

    /// Returns `None` if the mark of the row with this index is level, or no arrow.
    pub(super) fn of(run: &Run, rows: &[Row<'_>], own: usize, mark: &Mark) -> Option<Self> {
        let Shape::Arrow { from, to, .. } = mark.shape else { return None };
        let (send, arrival) = ends(run, mark).filter(|_| from != to)?;
        let is_senders_crash = |row: &Row<'_>| {
            row.marks[0].shape == Shape::Outage(from)
                && row.step.event.is_some_and(|it| (send.event..arrival.event).contains(&it))
        };
        let crash = rows.iter().position(is_senders_crash);

        if let Some(crash) = crash.filter(|crash| own < *crash) {
            let mut later = crash + 1..rows.len();
            let below = later.find(|it| arrival.at <= rows[*it].at).unwrap_or(rows.len());
            return Some(Self::Arrival(below));
        }
        let is_late = send.at + LATE_MIN <= mark.at && arrival.kind == TraceKind::Deliver;
        if is_late || crash.is_some() {
            let first_later = rows[..own].iter().position(|row| send.at < row.at);
            return first_later.into_iter().chain(crash).min().map(Self::Send);
        }

        // A step of its own tells that the message was held up.
        let is_delayed = rows[own].step.kind == StepKind::Fault && rows[own].badge.is_some();
        let below = (own + 1..rows.len()).find(|it| arrival.at <= rows[*it].at);
        let below = below.unwrap_or(rows.len());
        (is_delayed && arrival.kind == TraceKind::Deliver && own + 1 < below)
            .then_some(Self::Arrival(below))
    }
}

/// Returns the entries in which a node has sent the message of a mark, and in which it arrived or was
/// lost. A client's retry has no entry, so its requests have none.
fn ends<'r>(run: &'r Run, mark: &Mark) -> Option<(&'r TraceEntry, &'r TraceEntry)> {
    let index = index_of(run, mark.event?)?;
    let (send, arrival) = match run.entries[index].kind {
        TraceKind::Send => (index, arrival_of(run, index)?),
        _ => (send_of(run, index)?, index),
    };
    let send = Some(&run.entries[send]).filter(|send| send.kind != TraceKind::Invoke)?;
    Some((send, &run.entries[arrival]))
}
