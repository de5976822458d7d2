//! Transactions with versioned reads and buffered writes.
//!
//! ```text
//!   begin ──▶ get · scan · put · insert · delete ───────────▶ commit ──▶ one record
//!     ▲         │ set_aside                                     ▲
//!     └─resume──┴─▶ TransactionState, in the host's memory      └ validate_writes · validate_reads
//! ```
//!
//! Handlers run one at a time, so a transaction within one handler is serializable. Rows can change
//! while a transaction is suspended, waiting for a lock or a message. It therefore records the
//! version of each row that it accesses, and a host that takes no locks validates them before
//! committing. Validation is up to the embedding protocol: skipping it for writes allows lost
//! updates, and skipping it for reads allows write skew.
//!
//! Dropping a transaction aborts it, as does a crash; neither is logged. As in SQL databases, an
//! abort does not roll back sequence numbers.
//!
//! Based on Kung & Robinson (1981) for optimistic concurrency control and Adya (1999) for phantoms:
//! a scan records the version of the whole table. Limits: only a transaction's last write to a row
//! is kept, and a commit lists rows by table and key, not in statement order.

use super::{
    Change, Commit, Database, Record, Version,
    schema::{Key, RowId, Schema, Table},
};
use crate::base::table::Table as Small;
use serde::Serialize;
use std::{iter::Peekable, sync::Arc};

/// A constraint violation or validation failure.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum TransactionError<N: std::fmt::Debug> {
    /// The inserted row already exists.
    #[error("{0} is there already")]
    Exists(RowId<N>),
    /// The updated or deleted row does not exist.
    #[error("{0} is not there")]
    Missing(RowId<N>),
    /// A row's version differs from the one that was read or expected.
    #[error("{row} is of version {found} instead of {expected}")]
    Stale {
        /// The conflicting row.
        row: RowId<N>,
        /// The expected version.
        expected: Version,
        /// The actual version.
        found: Version,
    },
    /// A table has changed since the transaction scanned it.
    #[error("table {0:?} has changed since it was scanned")]
    Phantom(N),
}

/// A transaction on a database. Dropping it aborts it.
#[derive(Debug)]
#[must_use = "a transaction that is not committed has no effect"]
pub struct Transaction<'a, S: Schema> {
    database: &'a mut Database<S>,
    state: TransactionState<S>,
}

/// The read and write sets of a transaction, which the embedding protocol can keep between
/// handlers.
#[derive(Clone, Debug, Serialize)]
#[serde(bound = "")]
pub struct TransactionState<S: Schema> {
    /// The version of each row at its first access.
    accessed: Small<RowId<S::Name>, RowAccess>,
    /// The version of each table at its first scan.
    scanned: Small<S::Name, Version>,
    writes: Small<RowId<S::Name>, Option<S>>,
}

#[derive(Clone, Copy, Debug, Serialize)]
struct RowAccess {
    version: Version,
    was_read: bool,
}

type TransactionResult<S> = Result<(), TransactionError<<S as Schema>::Name>>;

impl<'a, S: Schema> Transaction<'a, S> {
    pub(super) fn new(database: &'a mut Database<S>, state: TransactionState<S>) -> Self {
        Self { database, state }
    }

    /// Reads a row, preferring this transaction's own write to the latest committed value.
    pub fn get<T: Table<Schema = S>>(&mut self, table: T, key: impl Into<Key>) -> Option<&T::Row> {
        let row = RowId::of(table, key);
        self.touch(row).was_read = true;
        self.find(row).map(T::typed)
    }

    /// Reads all rows of a table in the order of their keys, with this transaction's own writes.
    #[allow(dead_code, reason = "only tests use this, but stored checkpoints hash its state")]
    pub fn scan<T>(&mut self, table: T) -> impl Iterator<Item = (Key, &T::Row)>
    where
        T: Table<Schema = S>,
    {
        let Self { database, state } = self;
        state.scanned.or_insert_with(T::NAME, || database.table_version(table));
        let bounds = RowId { table: T::NAME, key: Key(0, 0) }..=RowId {
            table: T::NAME,
            key: Key(u64::MAX, u64::MAX),
        };
        let writes = state.writes.range(bounds).map(|(row, any)| (row.key, any.as_ref()));
        let writes = writes.map(|(key, any)| (key, any.map(T::typed)));
        merged(database.scan(table).peekable(), writes.peekable())
    }

    /// Inserts or overwrites a row.
    pub fn put<T: Table<Schema = S>>(&mut self, table: T, key: impl Into<Key>, row: T::Row) {
        self.write(RowId::of(table, key), Some(T::any(row)));
    }

    /// Inserts a row. Fails if it exists.
    pub fn insert<T>(&mut self, table: T, key: impl Into<Key>, row: T::Row) -> TransactionResult<S>
    where
        T: Table<Schema = S>,
    {
        let row_id = RowId::of(table, key);
        if self.exists(row_id) {
            return Err(TransactionError::Exists(row_id));
        }
        self.write(row_id, Some(T::any(row)));
        Ok(())
    }

    /// Deletes a row. Fails if it does not exist.
    pub fn delete<T: Table<Schema = S>>(
        &mut self,
        table: T,
        key: impl Into<Key>,
    ) -> TransactionResult<S> {
        let row_id = RowId::of(table, key);
        if !self.exists(row_id) {
            return Err(TransactionError::Missing(row_id));
        }
        self.write(row_id, None);
        Ok(())
    }

    /// Allocates the table's next sequence number, which exceeds every key ever committed and every
    /// number allocated since boot.
    ///
    /// Allocation is not transactional: numbers can commit out of order, and an abort leaves a gap.
    /// Numbers allocated in the committing handler follow commit order.
    pub fn take_number<T: Table<Schema = S>>(&mut self, _: T) -> u64 {
        self.database.allocate_sequence_number(T::NAME)
    }

    /// Fails if a row in the write set has changed since its first access.
    pub fn validate_writes(&self) -> TransactionResult<S> {
        self.validate_rows(|row, _| self.state.writes.contains_key(row))
    }

    /// Fails if a row or table in the read set has changed.
    pub fn validate_reads(&self) -> TransactionResult<S> {
        let now = |table| self.database.version_of_table(table);
        let changed = self.state.scanned.iter().find(|&(&table, &seen)| now(table) != seen);
        match changed {
            Some((&table, _)) => Err(TransactionError::Phantom(table)),
            None => self.validate_rows(|_, seen| seen.was_read),
        }
    }

    /// Returns whether the transaction has no writes to commit.
    pub fn is_read_only(&self) -> bool {
        self.state.writes.is_empty()
    }

    /// Suspends the transaction. A later handler continues it with [`Database::resume`].
    #[doc(alias = "suspend")]
    pub fn set_aside(self) -> TransactionState<S> {
        self.state
    }

    /// Returns the writes as one record. They take effect when the embedding protocol logs and
    /// applies it, which it must do before the next commit.
    #[must_use = "a record takes effect when it is logged and applied"]
    pub fn commit(self) -> Record<S> {
        let TransactionState { mut accessed, mut writes, .. } = self.state;
        let changes: Arc<[Change<S>]> =
            writes.drain().map(|(id, row)| Change { id, row }).collect();
        accessed.clear();
        self.database.rows.spare = TransactionState { accessed, writes, scanned: Small::new() };
        Record::Committed(Commit { version: self.database.version().next(), changes })
    }

    fn validate_rows(
        &self,
        should_validate: impl Fn(&RowId<S::Name>, &RowAccess) -> bool,
    ) -> TransactionResult<S> {
        for (&row, access) in
            self.state.accessed.iter().filter(|(row, access)| should_validate(row, access))
        {
            let expected = access.version;
            let found = self.database.version_at(row);
            if found != expected {
                return Err(TransactionError::Stale { row, expected, found });
            }
        }
        Ok(())
    }

    fn touch(&mut self, row: RowId<S::Name>) -> &mut RowAccess {
        let database = &self.database;
        let first = || RowAccess { version: database.version_at(row), was_read: false };
        self.state.accessed.or_insert_with(row, first)
    }

    /// Returns whether the row exists, and adds it to the read set.
    fn exists(&mut self, row: RowId<S::Name>) -> bool {
        self.touch(row).was_read = true;
        self.find(row).is_some()
    }

    fn find(&self, row: RowId<S::Name>) -> Option<&S> {
        match self.state.writes.get(&row) {
            Some(written) => written.as_ref(),
            None => self.database.find(row),
        }
    }

    fn write(&mut self, row: RowId<S::Name>, any: Option<S>) {
        self.touch(row);
        self.state.writes.insert(row, any);
    }
}

impl<S: Schema> Default for TransactionState<S> {
    fn default() -> Self {
        Self { accessed: Small::new(), scanned: Small::new(), writes: Small::new() }
    }
}

/// Merges committed rows with buffered writes in key order. Writes take precedence.
fn merged<'a, R: 'a>(
    mut committed: Peekable<impl Iterator<Item = (Key, &'a R)>>,
    mut buffered: Peekable<impl Iterator<Item = (Key, Option<&'a R>)>>,
) -> impl Iterator<Item = (Key, &'a R)> {
    std::iter::from_fn(move || {
        loop {
            let Some(&(buffered_key, _)) = buffered.peek() else { return committed.next() };
            match committed.peek() {
                Some(&(key, _)) if key < buffered_key => return committed.next(),
                Some(&(key, _)) if key == buffered_key => _ = committed.next(),
                _ => {}
            }
            if let Some((key, Some(row))) = buffered.next() {
                return Some((key, row));
            }
        }
    })
}
