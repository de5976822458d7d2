//! Ranges of an index, and the conflicts that PostgreSQL finds because it tracks reads by page.
//!
//! ```text
//!   index:  │ … a reads · b writes … │ … │ … b reads · a writes … │     the later commit may fail
//! ```
//!
//! Limits: there are no pages. Two keys count as sharing one if few rows lie between them, which a
//! sample of the table estimates. So all keys of a small table do.

use super::Txn;
use crate::sql::{Row, RowChange, TxnId, Value, prelude::*};
use std::cmp::Ordering;

/// About the integer keys in one leaf of a B-tree. The planner may scan a table with fewer rows.
const PAGE_ROWS: usize = 400;
const SAMPLE_ROWS: u64 = 64;
/// After this many reads, a transaction's further reads cover their tables.
const READS_MAX: usize = 32;
/// The most writes of a transaction that are compared with another's reads.
const WRITES_MAX: usize = 32;

/// The rows whose column lies between two values, inclusive. NULL is no bound.
#[derive(Clone, Debug, PartialEq)]
pub(in crate::sql) struct KeyRange {
    pub(in crate::sql) table: usize,
    pub(in crate::sql) column: usize,
    pub(in crate::sql) low: Value,
    pub(in crate::sql) high: Value,
}

fn is_below(a: &Value, b: &Value) -> bool {
    a.compare(b) == Ok(Some(Ordering::Less))
}

impl KeyRange {
    pub(in crate::sql) fn whole(table: usize) -> Self {
        Self { table, column: 0, low: Value::Null, high: Value::Null }
    }

    pub(super) fn contains(&self, row: &[Value]) -> bool {
        let Some(value) = row.get(self.column) else { return true };
        !is_below(value, &self.low) && !is_below(&self.high, value)
    }
}

impl Txn {
    fn writes(&self) -> &[RowChange] {
        if self.committed.is_some() { &self.conflicts.written } else { &self.changes }
    }
}

impl Store {
    pub(in crate::sql) fn is_large(&self, table: usize) -> bool {
        self.tables[table].len() > PAGE_ROWS
    }

    pub(in crate::sql) fn note_page_read(&mut self, id: TxnId, mut range: KeyRange) {
        let is_large = self.is_large(range.table);
        let reads = &mut self.txn_mut(id).conflicts.page_reads;
        if !is_large || reads.len() >= READS_MAX {
            range = KeyRange::whole(range.table);
        }
        if !reads.contains(&range) {
            reads.push(range);
        }
    }

    /// Returns a table through whose pages this transaction and an earlier commit each miss a write
    /// of the other, unless their rows already conflict.
    pub(in crate::sql) fn page_conflict(&self, id: TxnId) -> Option<usize> {
        let own = self.txn(id);
        if own.conflicts.page_reads.is_empty()
            || own.changes.is_empty()
            || self.check_doom(id).is_err()
        {
            return None;
        }
        let is_rival = |other: &&Txn| {
            other.prepared.is_some() && other.committed.is_none_or(|time| Some(time) > own.snapshot)
        };
        let mut rivals = self.txns.values().map(Box::as_ref).filter(is_rival);
        rivals.find_map(|other| self.missed_page(other, own).and(self.missed_page(own, other)))
    }

    /// The table of a page that `reader` has read and `writer` has written.
    fn missed_page(&self, reader: &Txn, writer: &Txn) -> Option<usize> {
        let is_missed = |range: &&KeyRange| {
            let changes = writer.writes().iter().filter(|change| change.table == range.table);
            let changes = changes.take(WRITES_MAX);
            let mut rows = changes.flat_map(|change| change.before.iter().chain(&change.after));
            rows.any(|row| self.shares_page(range, row))
        };
        reader.conflicts.page_reads.iter().find(is_missed).map(|range| range.table)
    }

    fn shares_page(&self, range: &KeyRange, row: &Row) -> bool {
        if range.contains(row) {
            return true;
        }
        let rows = &self.tables[range.table];
        let value = &row[range.column];
        let (low, high) =
            if is_below(value, &range.low) { (value, &range.low) } else { (&range.high, value) };
        let is_between = |other: &&Row| {
            is_below(low, &other[range.column]) && is_below(&other[range.column], high)
        };
        let between = rows.sample(SAMPLE_ROWS).filter(is_between).count();
        between * rows.len() < PAGE_ROWS * SAMPLE_ROWS as usize
    }
}
