//! Collapses repeated sequences of trace events into one round and a count.
//!
//! ```text
//!   a b c d  x y z  x z y  y x z  e   ──▶   a b c d  x y z  ⋯ 3 lines, 2 times more ⋯  e
//! ```
//!
//! Retry loops would otherwise dominate a timeline. A round repeats if the next block has the same
//! events in any order, since latencies reorder them. Events cited by a witness are never
//! collapsed. Detection is automatic, so protocols need not mark their retries.
//!
//! Limits: rounds longer than 48 events are not detected.

use super::event_format::symbol;
use crate::{base::order::Order as _, report::prelude::*};

/// One row of a collapsed trace.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum CollapsedRow {
    /// The entry at this index.
    Single(usize),
    /// The previous `length` rows repeat `times` more times, ending at entry `last`.
    Repeat { length: usize, times: usize, last: usize },
}

const ROUND_LENGTH_MAX: usize = 48;

/// Collapses repeated event sequences, such as retries. Events for which `must_show` returns true
/// stay visible.
pub(super) fn collapse_repeats(
    entries: &[&TraceEntry],
    must_show: impl Fn(EventId) -> bool,
) -> Vec<CollapsedRow> {
    let ids = display_ids(entries, must_show);
    let mut prefix_sums = vec![0_u64];
    for id in &ids {
        prefix_sums.push(prefix_sums[prefix_sums.len() - 1] + id);
    }
    let mut rows = Vec::new();
    let mut index = 0;
    while index < ids.len() {
        let Some((length, times)) = find_repeat(&ids, &prefix_sums, index) else {
            rows.push(CollapsedRow::Single(index));
            index += 1;
            continue;
        };
        rows.extend((index..index + length).map(CollapsedRow::Single));
        index += length * (times + 1);
        rows.push(CollapsedRow::Repeat { length, times, last: index - 1 });
    }
    rows
}

/// Assigns an id to each entry, equal for entries that display identically.
fn display_ids(entries: &[&TraceEntry], must_show: impl Fn(EventId) -> bool) -> Vec<u64> {
    let mut known = Table::new();
    let mut ids = Vec::new();
    for (index, &entry) in entries.iter().enumerate() {
        let loss_reason = if let TraceKind::Lose(lost) = entry.kind { lost as u8 } else { 0 };
        let unique = if must_show(entry.event) { index + 1 } else { 0 };
        let who = entry.who;
        let peer = entry.peer;
        let label = entry.label;
        let text = entry.text.as_str();
        let next = known.len() as u64;
        let key = (symbol(entry.kind), loss_reason, unique, who, peer, label, text);
        ids.push(*known.or_insert_with(key, || next));
    }
    ids
}

/// Returns the length and repeat count of the shortest repeating event sequence that starts at
/// `index`.
fn find_repeat(ids: &[u64], prefix_sums: &[u64], index: usize) -> Option<(usize, usize)> {
    let longest = ROUND_LENGTH_MAX.min((ids.len() - index) / 2);
    (1..=longest).find_map(|length| {
        let is_repeat = |other: usize| {
            let sum = |from: usize| prefix_sums[from + length] - prefix_sums[from];
            sum(index) == sum(other)
                && sorted(&ids[index..index + length]) == sorted(&ids[other..other + length])
        };
        let others = (index + length..).step_by(length);
        let times = others
            .take_while(|other| other + length <= ids.len())
            .take_while(|&other| is_repeat(other))
            .count();
        let repeats_min = if length == 1 { 1 } else { 2 };
        (repeats_min <= times).then_some((length, times))
    })
}

fn sorted(ids: &[u64]) -> Vec<u64> {
    let mut sorted = ids.to_vec();
    sorted.order();
    sorted
}

#[cfg(test)]
mod tests {
    use super::{super::fixture::TestScenario, *};

    #[test]
    fn retries_in_any_order_are_one_round() {
        let run = TestScenario::coordinator_crash().run(42);
        let entries: Vec<&TraceEntry> = run.entries.iter().collect();
        let rows = collapse_repeats(&entries, |_| false);
        let more = rows.iter().find(|row| matches!(row, CollapsedRow::Repeat { .. }));
        assert!(
            matches!(more, Some(CollapsedRow::Repeat { length: 9, times: 7.., .. })),
            "{more:?}"
        );
        let covered = |row: &CollapsedRow| match row {
            CollapsedRow::Single(_) => 1,
            CollapsedRow::Repeat { length, times, .. } => length * times,
        };
        assert_eq!(rows.iter().map(covered).sum::<usize>(), entries.len());
    }

    #[test]
    fn required_events_are_never_collapsed() {
        let run = TestScenario::coordinator_crash().run(42);
        let entries: Vec<&TraceEntry> = run.entries.iter().collect();
        let rows = collapse_repeats(&entries, |_| true);
        assert_eq!(rows.len(), entries.len());
    }
}
