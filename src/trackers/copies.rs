//! Tracks the lag between a commit at a source and its visibility at a replica.
//!
//! ```text
//!   source   commit 5: a=7 ────┬───────────────▶
//!   replica                    └── lag ──▶ applied 5, or a later commit of the same key
//! ```
//!
//! Lag runs from the commit at the source until any replica first reaches that commit of the key,
//! or a later one. A superseded change therefore becomes visible with the change that superseded
//! it. If a row is deleted before its key is visible at any replica, its changes are not counted:
//! no reader could have observed the delay.
//!
//! Checks, metrics and charts measure the slowest copy instead (`copy_lags.rs`).

use super::commit_scope::{CommitScope, CommitScopes};
use crate::trackers::prelude::*;

/// A change that a source committed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct CommittedChange {
    /// The changed key.
    pub key: u32,
    /// The commit sequence number.
    pub number: u64,
    /// The event that reported the commit at the source.
    pub commit: Signal,
    /// The event at which this change, or a later change of the key, first became visible at a
    /// replica.
    #[doc(alias = "visible")]
    pub shown: Option<Signal>,
    /// Whether the row was deleted before it became visible at any replica.
    pub is_withdrawn: bool,
}

impl CommittedChange {
    /// Returns the delay from commit to visibility, or `None` if the change is not yet visible.
    pub fn lag(&self) -> Option<Duration> {
        self.shown.map(|shown| shown.at.saturating_since(self.commit.at))
    }
}

/// Tracks when committed changes become visible at a replica.
#[derive(Clone, Debug, Default)]
pub struct CopyLagTracker {
    scopes: CommitScopes,
    /// Commits not yet visible at any replica, by key and commit number, each with whether its row
    /// was deleted before it became visible.
    open: Table<(u32, u64), (Signal, bool)>,
    /// Keys that have ever been visible at any replica.
    exposed_keys: Table<u32, ()>,
    has_rows: bool,
}

impl CopyLagTracker {
    /// Clears all state for a new run.
    pub fn reset(&mut self) {
        self.scopes = CommitScopes::default();
        self.open.clear();
        self.exposed_keys.clear();
        self.has_rows = false;
    }

    /// Processes a checker event and calls `on_visible` for each change that it makes visible.
    pub fn on_signal(&mut self, signal: &Signal, mut on_visible: impl FnMut(CommittedChange)) {
        self.scopes.on_signal(signal);
        let SignalKind::Stated(node, fact) = signal.what else { return };
        let scope = self.scopes.of(node);
        self.has_rows |= matches!(
            (fact, scope),
            (Fact::Holds { .. } | Fact::Lacks { .. }, Some(CommitScope::Commit(_)))
        );
        match (fact, scope) {
            (Fact::Commits { number, key, .. }, _) => {
                self.open.insert((key, number), (*signal, false));
            }
            (Fact::Holds { key, .. } | Fact::Lacks { key }, Some(CommitScope::Copy(applied))) => {
                self.exposed_keys.insert(key, ());
                while let Some(open) = self.open.range((key, 0)..=(key, applied)).next() {
                    let change = CommittedChange { shown: Some(*signal), ..pending_change(open) };
                    self.open.remove(&(key, change.number));
                    on_visible(change);
                }
            }
            (Fact::Lacks { key }, Some(CommitScope::Commit(_)))
                if !self.exposed_keys.contains_key(&key) =>
            {
                let of_key = self.open.iter_mut().filter(|((of, _), _)| *of == key);
                of_key.for_each(|(_, (_, is_withdrawn))| *is_withdrawn = true);
            }
            _ => {}
        }
    }

    /// Returns whether the source reports the row state after its commits, for comparison with
    /// replicas.
    pub fn has_rows(&self) -> bool {
        self.has_rows
    }

    /// Returns the changes that are not yet visible at any replica.
    pub fn open(&self) -> impl Iterator<Item = CommittedChange> {
        self.open.iter().map(pending_change)
    }
}

fn pending_change(
    (&(key, number), &(commit, is_withdrawn)): (&(u32, u64), &(Signal, bool)),
) -> CommittedChange {
    CommittedChange { key, number, commit, shown: None, is_withdrawn }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::base::{
        ids::{EventId, NodeId},
        time::Time,
    };

    #[test]
    fn change_lags_until_it_or_a_later_change_of_its_key_is_visible() {
        let commits = |number, key| (0, Fact::Commits { number, key, event: number });
        let timed_facts = [
            (3, commits(1, 5)),
            (4, commits(2, 5)),
            (5, commits(3, 6)),
            (6, commits(4, 8)),
            (7, (0, Fact::Lacks { key: 8 })),
            (9, (1, Fact::Applied(2))),
            (9, (1, Fact::Lacks { key: 5 })),
        ];
        let mut copies = CopyLagTracker::default();
        let mut lags = Vec::new();
        for (at, (node, fact)) in timed_facts {
            let what = SignalKind::Stated(NodeId(node), fact);
            let signal = Signal { at: Time::from_nanos(at), event: EventId(1), what };
            copies.on_signal(&signal, |change| lags.extend(change.lag()));
        }
        assert_eq!(lags, [Duration::from_nanos(6), Duration::from_nanos(5)]);
        let open = copies.open().map(|change| (change.number, change.is_withdrawn));
        assert_eq!(open.collect::<Vec<_>>(), [(3, false), (4, true)]);
    }
}
