//! Measures the lag of each committed change at the slowest copy that must show it.
//!
//! ```text
//!   source   commit 5: a=7 ──┬─────────────────────────▶
//!   search                   ├──▶ applied 5
//!   feed                     └────────── lag ──────────▶ applied 5, or a later commit of the key
//! ```
//!
//! A superseded change becomes visible with the change that superseded it. If a row is deleted
//! before a copy has exposed its key, that copy need not show its changes: no reader could have
//! observed the delay.
//!
//! Lags are computed when the run ends, because `copy_keys.rs` knows only then which copies must
//! hold a key.

use super::{
    commit_scope::{CommitScope, CommitScopes},
    copy_keys::CopyKeys,
};
use crate::{
    base::{ids::NodeSet, list::List},
    checkers::trackers::prelude::*,
};

/// A change that a source committed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct CommittedChange {
    /// The changed key.
    pub(crate) key: u32,
    /// The commit sequence number.
    pub(crate) number: u64,
    /// The event that reported the commit at the source.
    pub(crate) commit: Signal,
    /// The event at which this change, or a later change of the key, first became visible at a
    /// replica.
    pub(crate) shown: Option<Signal>,
    /// Whether the row was deleted before it became visible at any replica.
    pub(crate) is_withdrawn: bool,
}

impl CommittedChange {
    /// Returns the delay from commit to visibility, or `None` if the change is not yet visible.
    pub(crate) fn lag(&self) -> Option<Duration> {
        self.shown.map(|shown| shown.at.saturating_since(self.commit.at))
    }
}

/// A committed change and the replica at which it becomes visible last.
#[derive(Clone, Copy, Debug)]
pub(crate) struct SlowestCopy {
    pub(crate) change: CommittedChange,
    /// The slowest replica, if several must apply the change.
    pub(crate) copy: Option<NodeId>,
}

/// Records commits and when they become visible at each replica.
#[derive(Clone, Debug, Default)]
pub(crate) struct CopyLags {
    scopes: CommitScopes,
    keys: CopyKeys,
    /// The number of facts processed so far, used to order those with equal timestamps.
    position: u64,
    /// The commits of each key.
    commits: Table<u32, List<RowEvent>>,
    /// For each key, the sequence numbers of the facts that deleted it at the source database.
    deletions: Table<u32, List<u64>>,
    /// The versions of each key that have been visible at each replica.
    exposures: Table<(u32, NodeId), List<RowEvent>>,
    has_rows: bool,
}

/// A row version being committed at the source or becoming visible at a replica.
#[derive(Clone, Copy, Debug)]
struct RowEvent {
    position: u64,
    number: u64,
    signal: Signal,
}

impl CopyLags {
    pub(crate) fn reset(&mut self) {
        (self.scopes, self.position, self.has_rows) = (CommitScopes::default(), 0, false);
        self.keys.reset();
        self.commits.clear();
        self.deletions.clear();
        self.exposures.clear();
    }

    pub(crate) fn on_signal(&mut self, signal: &Signal) {
        self.scopes.on_signal(signal);
        let SignalKind::Stated(node, fact) = signal.what else { return };
        self.position += 1;
        let position = self.position;
        let signal = *signal;
        match (fact, self.scopes.of(node)) {
            (Fact::Commits { number, key, .. }, _) => {
                self.commits.entry_or_default(key).push(RowEvent { position, number, signal });
            }
            (Fact::Holds { key, .. } | Fact::Lacks { key }, Some(CommitScope::Copy(number))) => {
                let exposure = RowEvent { position, number, signal };
                self.exposures.entry_or_default((key, node)).push(exposure);
                if matches!(fact, Fact::Holds { .. }) {
                    self.keys.record(node, key);
                }
            }
            (Fact::Holds { .. }, Some(CommitScope::Commit(_))) => self.has_rows = true,
            (Fact::Lacks { key }, Some(CommitScope::Commit(_))) => {
                self.has_rows = true;
                self.deletions.entry_or_default(key).push(position);
            }
            _ => {}
        }
    }

    /// Returns whether the source emits the row state after its commits.
    pub(crate) fn has_rows(&self) -> bool {
        self.has_rows
    }

    /// Returns all changes, by key and in commit order.
    pub(crate) fn changes(&self, full_copies: NodeSet) -> Vec<SlowestCopy> {
        let mut changes = Vec::new();
        for (&key, commits) in &self.commits {
            let copies = self.copies_of(key, full_copies);
            for (index, commit) in commits.iter().enumerate() {
                let at_each = copies.iter().map(|&copy| (self.at_copy(key, commit, copy), copy));
                let slowest = at_each.max_by_key(|(change, _)| {
                    (!change.is_withdrawn, change.shown.is_none(), change.lag())
                });
                let (change, copy) = slowest.expect("a key has at least one entry in `copies`");
                // A crash of the source lost this commit, and a later one reused its number.
                let reused = commits.get(index + 1).filter(|next| next.number == commit.number);
                let was_shown_before = |next: &RowEvent| {
                    change.shown.is_some_and(|shown| shown.event < next.signal.event)
                };
                if reused.is_none_or(was_shown_before) {
                    changes.push(SlowestCopy { change, copy: copy.filter(|_| copies.len() > 1) });
                }
            }
        }
        changes
    }

    /// Returns, for each replica, the changes that it must show.
    pub(crate) fn changes_by_copy(
        &self,
        full_copies: NodeSet,
    ) -> Table<NodeId, Vec<CommittedChange>> {
        let mut changes = Table::<NodeId, Vec<CommittedChange>>::new();
        for (&key, commits) in &self.commits {
            for copy in self.copies_of(key, full_copies).into_iter().flatten() {
                let at_copy = commits.iter().map(|commit| self.at_copy(key, commit, Some(copy)));
                changes.entry_or_default(copy).extend(at_copy);
            }
        }
        changes
    }

    /// Returns the replicas that must hold `key`; a single `None` if no such replica is known.
    fn copies_of(&self, key: u32, full_copies: NodeSet) -> Vec<Option<NodeId>> {
        let mut copies: Vec<_> = self.keys.responsible(key, full_copies).iter().map(Some).collect();
        if copies.is_empty() {
            let exposed = self.exposures.range((key, NodeId(0))..=(key, NodeId(u16::MAX)));
            copies.extend(exposed.map(|((_, copy), _)| Some(*copy)));
        }
        if copies.is_empty() {
            copies.push(None);
        }
        copies
    }

    fn at_copy(&self, key: u32, commit: &RowEvent, copy: Option<NodeId>) -> CommittedChange {
        let exposures = copy.and_then(|copy| self.exposures.get(&(key, copy)));
        let exposures = exposures.map_or(&[][..], |list| list);
        let later = exposures.partition_point(|exposure| exposure.position < commit.position);
        let shown = exposures[later..].iter().find(|exposure| exposure.number >= commit.number);
        let first_exposed = exposures.first().map_or(u64::MAX, |exposure| exposure.position);
        let deletions = self.deletions.get(&key).map_or(&[][..], |list| list);
        let deleted = deletions.get(deletions.partition_point(|at| *at < commit.position));
        CommittedChange {
            key,
            number: commit.number,
            commit: commit.signal,
            shown: shown.map(|exposure| exposure.signal),
            is_withdrawn: deleted.is_some_and(|deleted| *deleted < first_exposed),
        }
    }
}
