//! The entries of one replica, each with the term in which it was appended.
//!
//! ```text
//!   index   1  2  3  4  5
//!   term    1  1  1  3  3        two logs that share a position are equal up to it
//! ```
//!
//! The newer of two logs has the greater last position: a higher term, and then more entries.

use serde::{Deserialize, Serialize};
use std::fmt;

/// The term and index of an entry. Indexes count from 1, and the default precedes every entry.
#[derive(Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(crate) struct Position {
    pub(crate) term: u32,
    pub(crate) index: u32,
}

impl fmt::Debug for Position {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "(term {} index {})", self.term, self.index)
    }
}

/// A sequence of entries whose terms never decrease.
#[derive(Clone, Serialize)]
pub(crate) struct Log<E> {
    entries: Vec<(u32, E)>,
}

impl<E> Default for Log<E> {
    fn default() -> Self {
        Self { entries: Vec::new() }
    }
}

/// Shows only the last position, since a log has thousands of entries.
impl<E> fmt::Debug for Log<E> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "up to {:?}", self.last())
    }
}

impl<E> Log<E> {
    #[inline]
    pub(crate) fn last(&self) -> Position {
        self.position(self.entries.len() as u32)
    }

    /// Returns the position of an index that is at most the last one.
    #[inline]
    pub(crate) fn position(&self, index: u32) -> Position {
        let term = index.checked_sub(1).map_or(0, |slot| self.entries[slot as usize].0);
        Position { term, index }
    }

    #[inline]
    pub(crate) fn contains(&self, position: Position) -> bool {
        position.index as usize <= self.entries.len() && self.position(position.index) == position
    }

    /// Returns the entries that follow an index.
    #[inline]
    pub(crate) fn after(&self, index: u32) -> impl Iterator<Item = (Position, &E)> {
        let rest = self.entries.get(index as usize..).unwrap_or_default();
        rest.iter()
            .zip(index + 1..)
            .map(|((term, entry), index)| (Position { term: *term, index }, entry))
    }

    /// Returns each term with its first and last index.
    pub(crate) fn terms(&self) -> impl Iterator<Item = (u32, u32, u32)> {
        self.entries.chunk_by(|one, next| one.0 == next.0).scan(0, |last, entries| {
            let first = *last + 1;
            *last += entries.len() as u32;
            Some((entries[0].0, first, *last))
        })
    }

    /// Returns the last index at which this log may match one that has another entry at `index`.
    pub(super) fn before_conflict(&self, index: u32) -> u32 {
        if index as usize > self.entries.len() {
            return self.entries.len() as u32;
        }
        let conflicting = self.position(index).term;
        self.entries.partition_point(|(term, _)| *term < conflicting) as u32
    }

    pub(super) fn replace_after(
        &mut self,
        index: u32,
        entries: impl IntoIterator<Item = (u32, E)>,
    ) {
        let index = index as usize;
        assert!(index <= self.entries.len(), "a log has no gaps");
        self.entries.truncate(index);
        self.entries.extend(entries);
        let changed = &self.entries[index.saturating_sub(1)..];
        assert!(changed.is_sorted_by_key(|(term, _)| *term), "terms never decrease along a log");
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_conflict_skips_the_whole_conflicting_term() {
        let mut log = Log::default();
        log.replace_after(0, [1, 1, 3, 3, 3].map(|term| (term, ())));
        assert_eq!(log.terms().collect::<Vec<_>>(), [(1, 1, 2), (3, 3, 5)]);
        assert!(log.contains(Position::default()) && !log.contains(Position { term: 2, index: 4 }));
        assert_eq!([4, 2, 9].map(|index| log.before_conflict(index)), [2, 0, 5]);
    }
}
