//! A local database: tables with ACID transactions, on the log of its node.
//!
//! ```text
//!   begin ──▶ Transaction ──commit──▶ Record::Committed ──ctx.force──▶ apply ──▶ rows, versions
//!              reads its writes        all tables at once                   └──▶ changes, in order
//!
//!   let mut txn = self.database.begin();
//!   txn.insert(Orders, id, order)?;
//!   txn.put(Outbox, number, event);
//!   let record = txn.commit();
//!   self.database.apply(ctx.force(Step::ForceCommit, record));
//! ```
//!
//! Transactions are *atomic* because each is one record and a crash preserves a prefix of the log.
//! They are *durable* because the embedding protocol forces the record before replying, with its
//! own step and optionally with group commit (`force_grouped`). They are *isolated* because
//! handlers run one at a time; a transaction that spans handlers validates row versions
//! ([`Transaction`]) or takes row locks ([`Locks`]). The host enforces *consistency* before it
//! commits.
//!
//! Commits are numbered consecutively from 1. The number is both the [`Version`] of the written
//! rows and the position in the change stream ([`Database::changes_after`]). The stream is the log
//! itself, so it contains exactly the committed transactions. Locks, uncommitted sequence numbers
//! and open transactions are lost in a crash.
//!
//! Old row versions are not kept, because no host needs historical reads. All tables share one row
//! enum instead of using trait objects, so that a transaction is one plain record.
//!
//! Limits: a checkpoint replaces the node's whole log, so a host that checkpoints must keep all its
//! durable state in tables. If a crash loses an unforced commit, its number is reused, and earlier
//! readers cannot detect that.

use crate::{
    base::{debug_text::debug_text, ids::TxnId, table::Table as Small},
    engine::api::protocol::Logged,
};
use serde::{Deserialize, Serialize};
use std::{
    collections::{VecDeque, vec_deque},
    fmt,
    ops::Bound,
    sync::Arc,
};

mod locks;
pub(crate) mod polling;
mod rows;
mod schema;
mod transaction;

pub use locks::{LockOutcome, Locks, Mode};
use rows::Rows;
pub use schema::{Key, RowId, Schema, Table};
pub use transaction::{Transaction, TransactionError, TransactionState};

/// A commit sequence number. Zero is the version of the empty database and of a missing row.
#[derive(Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Version(pub u64);

impl Version {
    /// The version before the first commit.
    pub const NONE: Self = Self(0);

    /// The version after this one.
    #[must_use]
    pub fn next(self) -> Self {
        Self(self.0 + 1)
    }
}

impl fmt::Display for Version {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "v{}", self.0)
    }
}

/// Uses the `Display` format to keep timelines short.
impl fmt::Debug for Version {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}

/// The database's log records.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(bound = "")]
pub enum Record<S: Schema> {
    /// An atomically committed transaction.
    Committed(Commit<S>),
    /// Discards the change stream up to this version.
    Truncated(Version),
    /// A snapshot that replaces all earlier records.
    Checkpoint(Box<Snapshot<S>>),
}

/// A committed transaction. Clones share the list of changes.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(bound = "")]
pub struct Commit<S: Schema> {
    /// The commit's sequence number, and the version of the rows that it wrote.
    pub version: Version,
    /// One change per written row, ordered by table and key.
    pub changes: Arc<[Change<S>]>,
}

debug_text!(Commit<S: Schema> {
    Self { version, changes } => "({version:?}, {changes:?})";
});

/// One changed row.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(bound = "")]
pub struct Change<S: Schema> {
    /// The row's table and key.
    pub id: RowId<S::Name>,
    /// The new value, or `None` for a deletion.
    pub row: Option<S>,
}

debug_text!(Change<S: Schema> {
    Self { id, row } => "{id:?} = {row:?}";
});

/// All durable state of a database at an instant.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(bound = "")]
pub struct Snapshot<S: Schema> {
    version: Version,
    rows: Vec<(RowId<S::Name>, VersionedRow<S>)>,
    marks: Vec<(S::Name, TableStats)>,
    commits: Vec<Commit<S>>,
}

#[allow(dead_code, reason = "for the integration tests")]
impl<S: Schema> Snapshot<S> {
    /// Returns the last commit included in the snapshot.
    pub fn version(&self) -> Version {
        self.version
    }
}

crate::settings! {
    /// The retention policy of the change stream.
    #[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
    pub enum Retention {
        /// Keeps no changes.
        #[default]
        Nothing,
        /// Keeps this many of the latest commits.
        Last(u32),
        /// Keeps changes until they are explicitly truncated, so a stalled reader makes them pile
        /// up.
        UntilTruncated,
    }
}

/// The error returned when a position lies outside the retained change stream.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ChangeStreamError {
    /// Changes after the position have been discarded.
    #[error("the changes up to {kept_after} are gone")]
    TooLate {
        /// The earliest readable position.
        kept_after: Version,
    },
    /// The position was never committed, or its commit was lost in a crash.
    #[error("the last commit is {last}")]
    Ahead {
        /// The latest commit.
        last: Version,
    },
}

/// The state of a database.
#[derive(Clone, Debug, Serialize)]
#[serde(bound = "")]
pub struct Database<S: Schema> {
    // Replayed from the log.
    version: Version,
    rows: Box<Rows<S>>,
    table_stats: Small<S::Name, TableStats>,
    commits: VecDeque<Commit<S>>,
    // Configuration.
    retention: Retention,
    // Lost in a crash.
    allocated: Small<S::Name, u64>,
    locks: Locks<RowId<S::Name>>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename = "Stored")]
struct VersionedRow<S> {
    version: Version,
    row: S,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename = "Marks")]
struct TableStats {
    /// The last commit that changed or deleted a row.
    changed: Version,
    /// The highest number that was ever committed as a key; deleting the row does not lower it.
    highest: u64,
}

/// Reads of committed data, outside a transaction.
impl<S: Schema> Database<S> {
    /// Creates an empty database.
    pub fn new(retention: Retention) -> Self {
        Self {
            version: Version::NONE,
            rows: Box::new(Rows::new()),
            table_stats: Small::new(),
            commits: VecDeque::new(),
            retention,
            allocated: Small::new(),
            locks: Locks::default(),
        }
    }

    /// Returns the number of the last commit. Together with a scan in the same handler it is a
    /// consistent snapshot.
    pub fn version(&self) -> Version {
        self.version
    }

    /// Returns a committed row, if it exists.
    pub fn get<T: Table<Schema = S>>(&self, table: T, key: impl Into<Key>) -> Option<&T::Row> {
        self.find(RowId::of(table, key)).map(T::typed)
    }

    /// Returns the commit that last wrote a row, or [`Version::NONE`] if the row does not exist.
    pub fn row_version<T: Table<Schema = S>>(&self, table: T, key: impl Into<Key>) -> Version {
        self.version_at(RowId::of(table, key))
    }

    /// Returns the last commit that wrote or deleted a row of a table.
    pub fn table_version<T: Table<Schema = S>>(&self, _: T) -> Version {
        self.version_of_table(T::NAME)
    }

    /// All rows of a table, in the order of their keys.
    pub fn scan<T: Table<Schema = S>>(&self, table: T) -> impl Iterator<Item = (Key, &T::Row)> {
        self.scan_versions(table).map(|(key, _, row)| (key, row))
    }

    /// Like `scan`, but also yields each row's version.
    pub(crate) fn scan_versions<T: Table<Schema = S>>(
        &self,
        _: T,
    ) -> impl Iterator<Item = (Key, Version, &T::Row)> {
        let rows = self.rows.scan(T::NAME, Bound::Unbounded);
        rows.map(|(id, stored)| (id.key, stored.version, T::typed(&stored.row)))
    }

    /// Returns the commits after `position`, in order and without gaps.
    ///
    /// # Errors
    /// If some of them have been discarded, or `position` is beyond the last commit.
    pub fn changes_after(
        &self,
        position: Version,
    ) -> Result<vec_deque::Iter<'_, Commit<S>>, ChangeStreamError> {
        let kept_after = self.changes_kept_after();
        if position < kept_after {
            return Err(ChangeStreamError::TooLate { kept_after });
        }
        if position > self.version {
            return Err(ChangeStreamError::Ahead { last: self.version });
        }
        Ok(self.commits.range((position.0 - kept_after.0) as usize..))
    }

    /// Returns the earliest position from which the change stream can be read.
    pub fn changes_kept_after(&self) -> Version {
        Version(self.version.0 - self.commits.len() as u64)
    }

    fn find(&self, row: RowId<S::Name>) -> Option<&S> {
        self.rows.get(&row).map(|stored| &stored.row)
    }

    fn version_at(&self, row: RowId<S::Name>) -> Version {
        self.rows.get(&row).map_or(Version::NONE, |stored| stored.version)
    }

    fn version_of_table(&self, table: S::Name) -> Version {
        self.table_stats.get(&table).map_or(Version::NONE, |table_stats| table_stats.changed)
    }
}

/// Beginning and resuming transactions.
impl<S: Schema> Database<S> {
    /// Begins a transaction.
    pub fn begin(&mut self) -> Transaction<'_, S> {
        let state = std::mem::take(&mut self.rows.spare);
        self.resume(state)
    }

    /// Resumes a suspended transaction. Other transactions may have committed in the meantime.
    pub fn resume(&mut self, state: TransactionState<S>) -> Transaction<'_, S> {
        Transaction::new(self, state)
    }

    fn allocate_sequence_number(&mut self, table: S::Name) -> u64 {
        let committed = self.table_stats.get(&table).map_or(0, |table_stats| table_stats.highest);
        let allocated = self.allocated.entry_or_default(table);
        *allocated = committed.max(*allocated) + 1;
        *allocated
    }
}

/// Row locks, see [`Locks`].
impl<S: Schema> Database<S> {
    /// Requests a row lock for a transaction.
    ///
    /// # Panics
    /// If the transaction is already waiting for a lock.
    #[allow(dead_code, reason = "only tests use this, but stored checkpoints hash its state")]
    pub fn lock<T: Table<Schema = S>>(
        &mut self,
        txn: TxnId,
        table: T,
        key: impl Into<Key>,
        mode: Mode,
    ) -> LockOutcome {
        self.locks.acquire(txn, RowId::of(table, key), mode)
    }

    /// Releases a transaction's locks and cancels its pending request. Returns the unblocked
    /// transactions, in order.
    #[must_use = "the host must resume the returned transactions"]
    #[allow(dead_code, reason = "only tests use this, but stored checkpoints hash its state")]
    pub fn release(&mut self, txn: TxnId) -> Vec<TxnId> {
        self.locks.release(txn)
    }

    /// Returns the lock table.
    #[allow(dead_code, reason = "only tests use this, but stored checkpoints hash its state")]
    pub fn locks(&self) -> &Locks<RowId<S::Name>> {
        &self.locks
    }
}

/// Log replay, checkpoints and truncation.
impl<S: Schema> Database<S> {
    /// Applies a log record. Durable state changes only here.
    ///
    /// # Panics
    /// If commit versions are not consecutive, because the embedding protocol built a record before
    /// applying the previous one.
    pub fn apply(&mut self, record: Logged<Record<S>>) {
        match record.into_inner() {
            Record::Committed(commit) => self.redo(commit),
            Record::Truncated(position) => self.discard_changes_through(position),
            Record::Checkpoint(snapshot) => self.restore(*snapshot),
        }
    }

    /// Builds a snapshot record to pass to `ctx.checkpoint`.
    #[must_use = "a record takes effect when it is logged and applied"]
    #[allow(dead_code, reason = "for the integration tests")]
    pub fn checkpoint(&self) -> Record<S> {
        let rows = self.rows.iter().map(|(id, stored)| (id, stored.clone()));
        let table_stats =
            self.table_stats.iter().map(|(&table, &table_stats)| (table, table_stats));
        Record::Checkpoint(Box::new(Snapshot {
            version: self.version,
            rows: rows.collect(),
            marks: table_stats.collect(),
            commits: self.commits.iter().cloned().collect(),
        }))
    }

    /// Builds a record that discards the change stream up to a position, typically the slowest
    /// reader's.
    #[must_use = "a record takes effect when it is logged and applied"]
    pub fn truncate_changes(&self, position: Version) -> Record<S> {
        Record::Truncated(position)
    }

    fn redo(&mut self, commit: Commit<S>) {
        assert!(commit.version == self.version.next(), "{} after {}", commit.version, self.version);
        self.version = commit.version;
        for Change { id, row } in commit.changes.iter() {
            let table_stats = self.table_stats.entry_or_default(id.table);
            *table_stats =
                TableStats { changed: commit.version, highest: table_stats.highest.max(id.key.0) };
            match row {
                Some(row) => {
                    let stored = VersionedRow { version: commit.version, row: row.clone() };
                    self.rows.insert(*id, stored);
                }
                None => self.rows.remove(id),
            }
        }
        if self.retention == Retention::Nothing && self.commits.is_empty() {
            return;
        }
        self.commits.push_back(commit);
        match self.retention {
            Retention::Nothing => self.discard_changes_through(self.version),
            Retention::Last(commits) => {
                self.discard_changes_through(Version(
                    self.version.0.saturating_sub(u64::from(commits)),
                ));
            }
            Retention::UntilTruncated => {}
        }
    }

    fn discard_changes_through(&mut self, position: Version) {
        let discarded = position.0.saturating_sub(self.changes_kept_after().0) as usize;
        self.commits.drain(..discarded.min(self.commits.len()));
    }

    fn restore(&mut self, snapshot: Snapshot<S>) {
        self.version = snapshot.version;
        *self.rows = Rows::new();
        snapshot.rows.into_iter().for_each(|(id, row)| self.rows.insert(id, row));
        self.table_stats = snapshot.marks.into_iter().collect();
        self.commits = snapshot.commits.into();
    }
}

#[cfg(test)]
mod tests;
