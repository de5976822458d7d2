//! The terms in one node's log, and the folding of long logs into a few columns.
//!
//! ```text
//!   index   1 2 3 4 5 6 7 8 9              ..6  7  8  9
//!   n0      1 1 1 2 2 2 2 4 4    ──fold──▶ ..2  2  4  4
//!   n1      1 1 1 2 2 2 3                  ..2  3
//! ```

use crate::{base::order::Order as _, report::prelude::*};
use std::ops::RangeInclusive;

pub(super) type Index = u64;
pub(super) type Term = u64;

/// The term of entries that no event has reported.
pub(super) const UNKNOWN: Term = 0;

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct EntryId {
    pub(super) term: Term,
    pub(super) index: Index,
}

/// The term of each reported entry's predecessor.
pub(super) type Predecessors = Table<EntryId, Term>;

/// A log, stored as the last entry of each run of entries with the same term.
#[derive(Clone, Debug, Default)]
pub(super) struct Log(Vec<EntryId>);

impl Log {
    pub(super) fn last_index(&self) -> Index {
        self.0.last().map_or(0, |last| last.index)
    }

    pub(super) fn term_at(&self, index: Index) -> Option<Term> {
        let run = self.0.get(self.0.partition_point(|last| last.index < index));
        run.filter(|_| index > 0).map(|last| last.term)
    }

    pub(super) fn contains(&self, entry: EntryId) -> bool {
        entry.index == 0 || self.term_at(entry.index) == Some(entry.term)
    }

    /// Returns each run of entries with the same term.
    pub(super) fn runs(&self) -> impl Iterator<Item = (RangeInclusive<Index>, Term)> {
        let starts = [0].into_iter().chain(self.0.iter().map(|last| last.index));
        starts.zip(&self.0).map(|(before, last)| (before + 1..=last.index, last.term))
    }

    /// Extends the log up to `last` with entries of its term.
    pub(super) fn extend_to(&mut self, last: EntryId) {
        self.0.pop_if(|run| run.term == last.term);
        self.0.push(last);
    }

    /// Makes `last` the last entry. Missing entries, such as those of a snapshot, are filled in from
    /// the reports of other nodes.
    pub(super) fn end_at(&mut self, mut last: EntryId, predecessors: &Predecessors) {
        let mut missing = Vec::new();
        while !self.contains(last) {
            missing.push(last);
            last = match predecessors.get(&last) {
                Some(&term) => EntryId { term, index: last.index - 1 },
                None if last.term == UNKNOWN => EntryId { term: UNKNOWN, index: 0 },
                None => EntryId { term: UNKNOWN, index: last.index - 1 },
            };
        }
        self.0.truncate(self.0.partition_point(|run| run.index < last.index));
        missing.extend((last.index > 0).then_some(last));
        missing.into_iter().rev().for_each(|entry| self.extend_to(entry));
    }
}

/// Divides the indexes of `logs` into at most `columns_max` ranges. If they do not fit, the ranges
/// end where the logs differ most visibly, and `marked` keeps a column of its own.
pub(super) fn fold(
    logs: &[(&Log, Index)],
    marked: Option<Index>,
    columns_max: usize,
) -> Vec<RangeInclusive<Index>> {
    let longest = logs.iter().map(|(log, _)| log.last_index()).max().unwrap_or(0);
    let mut term_ends: Vec<Index> =
        logs.iter().flat_map(|(log, _)| log.0.iter().map(|last| last.index)).collect();
    term_ends.order_by(|a, b| b.cmp(a));
    let differ_after = |index: &Index| {
        let mut terms = logs.iter().filter_map(|(log, _)| log.term_at(index + 1));
        terms.next().is_some_and(|first| terms.any(|term| term != first))
    };
    let first_conflict = term_ends.iter().copied().rfind(differ_after);
    let commit_min = logs.iter().map(|(_, commit_index)| *commit_index).min().unwrap_or(0);
    let folded_prefix = first_conflict.map_or(commit_min, |index| index.min(commit_min));

    let by_priority = [longest]
        .into_iter()
        .chain(marked.into_iter().flat_map(|index| [index, index - 1]))
        .chain(first_conflict)
        .chain(logs.iter().map(|(log, _)| log.last_index()))
        .chain(logs.iter().map(|(_, commit_index)| *commit_index))
        .chain(term_ends.iter().copied().filter(|index| *index > folded_prefix))
        .chain((1..longest).rev());
    let mut ends = Set::new();
    for end in by_priority.filter(|end| (1..=longest).contains(end)) {
        ends.insert(end);
        if ends.len() == columns_max {
            break;
        }
    }
    let starts = [0].into_iter().chain(ends.iter().copied());
    starts.zip(ends.iter()).map(|(before, end)| before + 1..=*end).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn log(runs: &[(Term, Index)]) -> Log {
        Log(runs.iter().map(|&(term, index)| EntryId { term, index }).collect())
    }

    #[test]
    fn missing_entries_come_from_other_nodes_or_are_unknown() {
        let entry = |term, index| EntryId { term, index };
        let predecessors = [(entry(3, 3), 1), (entry(3, 4), 3)].into_iter().collect();
        let mut follower = log(&[(1, 2), (2, 5)]);
        follower.end_at(entry(3, 4), &predecessors);
        assert_eq!(follower.runs().collect::<Vec<_>>(), [(1..=2, 1), (3..=4, 3)]);
        follower.end_at(entry(7, 1 << 60), &predecessors);
        assert_eq!(follower.0, [entry(UNKNOWN, (1 << 60) - 1), entry(7, 1 << 60)]);
    }

    #[test]
    fn folding_keeps_the_marked_entry_and_the_first_conflict() {
        let a = log(&[(1, 50), (2, 90), (4, 200)]);
        let b = log(&[(1, 50), (2, 80), (3, 85)]);
        let columns = fold(&[(&a, 200), (&b, 80)], Some(20), 6);
        assert_eq!(columns, [1..=19, 20..=20, 21..=80, 81..=85, 86..=90, 91..=200]);
        assert_eq!(fold(&[(&log(&[(1, 3)]), 3)], None, 6), [1..=1, 2..=2, 3..=3]);
    }
}
