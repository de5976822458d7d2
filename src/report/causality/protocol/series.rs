//! The series of timers in a slice, which only count towards something.
//!
//! ```text
//!   Tick: ticks 0 → 1 · Tick: 1 → 2 · … · Tick: 10 → 11 · Tick: 11 → 12, sent Ask
//!   └──── told ───────┘                  └─── told ────┘ └───────── told ────────┘
//! ```
//!
//! The violation needs each of them, but the ends of the series say as much.

use super::ProtocolGraph;
use crate::report::causality::prelude::*;

/// A shorter series is told in full.
const TURNS_MIN: usize = 4;

impl<'a> ProtocolGraph<'a> {
    pub(super) fn middles_of_series(&self) -> Set<EventId> {
        let middles = self.series.iter().flat_map(|series| &series[1..series.len() - 1]);
        middles.map(|input| input.event).collect()
    }

    /// Returns whether a turn belongs to a series, or is the turn of the same timer that follows it.
    pub(crate) fn is_in_series(&self, input: &TraceEntry) -> bool {
        let mut firsts = self.series.iter().map(|series| series[0]);
        firsts.any(|first| is_same_timer(first, input) && first.event <= input.event)
    }

    /// Returns the runs of a node's turns that have one timer and change the same fields, and that are
    /// neither cited nor the source of a needed message.
    pub(super) fn series_of_slice(&self) -> Vec<Vec<&'a TraceEntry>> {
        let sliced = self.sliced.ok().or(self.partial_slice);
        let Some(sliced) = sliced.filter(|_| self.follows_states()) else { return Vec::new() };
        let mut by_node = Table::<_, Vec<&TraceEntry>>::new();
        let mut notable = self.cited_turns();
        for input in sliced.turns.iter().filter_map(|event| self.run.entry(*event)) {
            by_node.entry_or_default(input.who).push(input);
            if input.kind == TraceKind::Deliver {
                notable.extend(self.turns.input(input.cause).map(|sender| sender.event));
            }
        }

        let continues = |earlier: &&TraceEntry, later: &&TraceEntry| {
            is_same_timer(earlier, later)
                && self.changed_fields(earlier) == self.changed_fields(later)
                && [earlier, later].iter().all(|it| !notable.contains(&it.event))
        };
        let all = by_node.values().flat_map(|inputs| inputs.chunk_by(continues));
        let long = all.filter(|series| TURNS_MIN <= series.len());
        long.map(<[_]>::to_vec).collect()
    }
}

fn is_same_timer(one: &TraceEntry, other: &TraceEntry) -> bool {
    [one, other].iter().all(|input| input.kind == TraceKind::Timer)
        && (one.who, &one.text) == (other.who, &other.text)
}
