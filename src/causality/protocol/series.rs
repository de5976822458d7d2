//! The series of timers in a slice, which only count towards something.
//!
//! ```text
//!   Tick: ticks 0 → 1 · Tick: 1 → 2 · … · Tick: 10 → 11 · Tick: 11 → 12, sent Ask
//!   └──── told ───────┘                  └─── told ────┘ └───────── told ────────┘
//! ```
//!
//! The violation needs each of them, but the ends of the series say as much.

use super::ProtocolGraph;
use crate::{causality::prelude::*, scenario::slicing::Sliced};

/// A shorter series is told in full.
const TURNS_MIN: usize = 4;

impl<'a> ProtocolGraph<'a> {
    pub(super) fn middles_of_series(&self, sliced: &Sliced) -> Set<EventId> {
        let all = self.series(sliced);
        all.iter().flat_map(|series| &series[1..series.len() - 1]).map(|it| it.event).collect()
    }

    /// Returns whether a turn belongs to a series, or is the turn of the same timer that follows it.
    pub(crate) fn is_in_series(&self, input: &TraceEntry) -> bool {
        let all = self.sliced.map(|sliced| self.series(sliced)).unwrap_or_default();
        all.iter().any(|series| is_same_timer(series[0], input) && series[0].event <= input.event)
    }

    /// Returns the runs of a node's turns that have one timer and change the same fields, and that are
    /// neither cited nor the source of a needed message.
    fn series(&self, sliced: &Sliced) -> Vec<Vec<&'a TraceEntry>> {
        let mut by_node = Table::<_, Vec<&TraceEntry>>::new();
        let mut notable = self.cited_turns();
        for input in sliced.turns.iter().filter_map(|event| self.run.entry(*event)) {
            by_node.entry_or_default(input.who).push(input);
            if input.kind == TraceKind::Deliver {
                notable.extend(self.turns.input(input.cause).map(|sender| sender.event));
            }
        }

        let fields = |input: &TraceEntry| -> Vec<&str> {
            let changes = self.run.details().changed_by(input.event);
            changes.iter().map(|change| change.field.as_str()).collect()
        };
        let continues = |earlier: &&TraceEntry, later: &&TraceEntry| {
            is_same_timer(earlier, later)
                && fields(earlier) == fields(later)
                && [earlier, later].iter().all(|it| !notable.contains(&it.event))
        };
        let all = by_node.values().flat_map(|inputs| inputs.chunk_by(continues));
        let long = all.filter(|series| TURNS_MIN <= series.len() && self.follows_states());
        long.map(<[_]>::to_vec).collect()
    }
}

fn is_same_timer(one: &TraceEntry, other: &TraceEntry) -> bool {
    [one, other].iter().all(|input| input.kind == TraceKind::Timer)
        && (one.who, &one.text) == (other.who, &other.text)
}
