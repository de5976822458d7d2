//! A node's log: the entries after its last snapshot, and the configurations among them.
//!
//! ```text
//!   index    1 … 4       5    6    7    8
//!           [snapshot]  t2   t2   t3   t3      last = (term 3, index 8)
//!                                 └ Configure  voters() has this set, committed or not
//! ```

use crate::{base::ids::ClientId, protocols::prelude::*};
use serde::{Deserialize, Serialize};

/// An election term. The first election is for term 1.
pub(super) type Term = u32;

/// A position in the log. The first entry has index 1.
pub(super) type Index = u32;

/// Identifies an entry. Of two logs, the one whose last id is greater is more up-to-date (§5.4.1).
#[derive(Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(super) struct EntryId {
    pub(super) term: Term,
    pub(super) index: Index,
}

#[derive(Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(in crate::protocols) struct Entry {
    /// The term of the leader that created the entry.
    pub(super) term: Term,
    pub(super) command: Command,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) enum Command {
    /// A new leader's first entry. Committing it commits all entries before it.
    NoOp,
    /// Replaces the set of voters.
    Configure(NodeSet),
    Client(ClientId, OpId, Operation),
}

impl Command {
    /// Identifies the command in events: its operation's id, or -1 if no client sent it.
    pub(super) fn id(self) -> i64 {
        match self {
            Self::Client(_, op, _) => op.0.into(),
            Self::NoOp | Self::Configure(_) => -1,
        }
    }
}

#[derive(Clone, Debug, Serialize)]
pub(super) struct Log {
    /// The last entry that the snapshot covers.
    last_included: EntryId,
    entries: List<Entry>,
    /// The configuration as of `last_included`, then those in `entries`, each with its index.
    configurations: List<(Index, NodeSet)>,
}

impl Log {
    pub(super) fn new(voters: NodeSet) -> Self {
        Self::after_snapshot(EntryId::default(), voters)
    }

    pub(super) fn after_snapshot(last_included: EntryId, voters: NodeSet) -> Self {
        let configurations = List::from([(last_included.index, voters)]);
        Self { last_included, entries: List::new(), configurations }
    }

    pub(super) fn last_included(&self) -> EntryId {
        self.last_included
    }

    pub(super) fn last(&self) -> EntryId {
        EntryId {
            term: self.entries.last().map_or(self.last_included.term, |entry| entry.term),
            index: self.last_included.index + self.entries.len() as Index,
        }
    }

    /// Returns `None` if the entry is compacted or beyond the end.
    pub(super) fn get(&self, index: Index) -> Option<Entry> {
        self.entries.get(index.checked_sub(self.last_included.index + 1)? as usize).copied()
    }

    /// Like [`Self::get`], but also knows the term of the last compacted entry.
    pub(super) fn term_at(&self, index: Index) -> Option<Term> {
        if index == self.last_included.index {
            return Some(self.last_included.term);
        }
        self.get(index).map(|entry| entry.term)
    }

    /// Returns the entries after `index`, which must not precede the snapshot's last entry.
    pub(super) fn entries_after(&self, index: Index) -> &[Entry] {
        self.entries.get((index - self.last_included.index) as usize..).unwrap_or_default()
    }

    /// Returns the index of the first uncompacted entry whose term is at least `term`.
    pub(super) fn first_index_of(&self, term: Term) -> Index {
        let older = self.entries.partition_point(|entry| entry.term < term);
        self.last_included.index + older as Index + 1
    }

    /// Removes the entries from `first_index` on, and appends `entries`.
    pub(super) fn replace_from(&mut self, first_index: Index, entries: List<Entry>) {
        assert!(first_index > self.last_included.index, "a snapshot's entries are never replaced");
        assert!(first_index <= self.last().index + 1, "a log has no gaps");
        self.entries.truncate((first_index - self.last_included.index - 1) as usize);
        let kept = self.configurations.partition_point(|&(index, _)| index < first_index);
        self.configurations.truncate(kept);
        for (index, entry) in (first_index..).zip(entries) {
            assert!(entry.term >= self.last().term, "the terms in a log never decrease");
            if let Command::Configure(voters) = entry.command {
                assert!(!voters.is_empty(), "a configuration has a voter");
                self.configurations.push((index, voters));
            }
            self.entries.push(entry);
        }
    }

    /// Returns the latest configuration. It takes effect when it is appended (thesis §4.1).
    pub(super) fn voters(&self) -> NodeSet {
        self.voters_at(Index::MAX)
    }

    /// Returns the configuration as of an index, or that of the snapshot for a compacted index.
    pub(super) fn voters_at(&self, index: Index) -> NodeSet {
        let known = self.configurations.partition_point(|&(first, _)| first <= index);
        self.configurations[known.saturating_sub(1)].1
    }

    /// Returns whether the latest configuration is at or before `commit_index`.
    pub(super) fn is_configuration_committed(&self, commit_index: Index) -> bool {
        self.configurations.last().is_some_and(|&(index, _)| index <= commit_index)
    }

    /// Returns whether these nodes include a majority of the voters.
    pub(super) fn is_quorum(&self, nodes: NodeSet) -> bool {
        let voters = self.voters();
        voters.minus(nodes).len() * 2 < voters.len()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::engine::api::protocol::node_set;

    fn entry(term: Term, command: Command) -> Entry {
        Entry { term, command }
    }

    #[test]
    fn a_later_last_term_is_more_up_to_date_than_a_longer_log() {
        let id = |term, index| EntryId { term, index };
        assert!(id(3, 1) > id(2, 9) && id(2, 9) > id(2, 8));
    }

    #[test]
    fn a_configuration_takes_effect_when_appended_and_is_undone_by_truncation() {
        let three = node_set(&[0, 1, 2]);
        let four = node_set(&[0, 1, 2, 3]);
        let mut log = Log::new(three);
        log.replace_from(1, [entry(1, Command::NoOp), entry(1, Command::Configure(four))].into());
        assert_eq!((log.voters(), log.voters_at(1)), (four, three));
        assert!(!log.is_configuration_committed(1) && log.is_configuration_committed(2));
        assert!(!log.is_quorum(node_set(&[0, 1, 4])) && log.is_quorum(node_set(&[0, 1, 3])));

        log.replace_from(2, [entry(2, Command::NoOp)].into());
        assert_eq!((log.voters(), log.last()), (three, EntryId { term: 2, index: 2 }));
        assert!(log.is_quorum(node_set(&[0, 1])));
    }

    #[test]
    fn indexes_continue_after_a_snapshot() {
        let mut log = Log::after_snapshot(EntryId { term: 2, index: 4 }, node_set(&[0]));
        log.replace_from(5, [2, 3, 3].map(|term| entry(term, Command::NoOp)).into());
        let terms = [3, 4, 5, 7, 8].map(|index| log.term_at(index));
        assert_eq!(terms, [None, Some(2), Some(2), Some(3), None]);
        assert_eq!((log.first_index_of(2), log.first_index_of(3)), (5, 6));
        assert_eq!((log.entries_after(5).len(), log.entries_after(9).len()), (2, 0));
    }
}
