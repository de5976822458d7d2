//! Recognizes a column that is computed from other rows, such as a stored sum.
//!
//! ```text
//!   SELECT sum(score) FROM votes → 5 ──▶ UPDATE items SET total = 5        one at a time: 6 and 6
//! ```
//!
//! Its stale read is that of the other rows, and neither an increment nor a narrower `UPDATE`
//! repairs it. Equal values in one run may be chance, so the serial run must link them too.

use super::{Access, Scene, crossings::Crossing, steps::Version};
use crate::base::symbol::Symbol;

/// One value that a read has returned.
#[derive(PartialEq)]
struct ReadValue {
    /// `None` for the number of rows, which code may count itself.
    column: Option<Symbol>,
    value: String,
}

fn values_of(read: &Access) -> Vec<ReadValue> {
    let mut values = Vec::new();
    for (column, value) in read.ended.iter().flat_map(|ended| ended.first.iter()) {
        values.push(ReadValue { column: Some(column), value: value.to_string() });
    }
    values.extend(read.rows().map(|count| ReadValue { column: None, value: count.to_string() }));
    values
}

impl Scene<'_> {
    /// Returns whether the reader has stored a value from another table in a differing column.
    pub(super) fn stores_result_of(&self, crossing: Crossing<'_>) -> bool {
        let Crossing { read, act, .. } = crossing;
        let version = act.filter(|act| self.concerns(act)).and_then(|act| self.version_of(act));
        // A new row cannot be locked, so what it copies is protected at its source.
        let update = version.filter(|version| !version.is_insertion());
        let Some(written) = update.and_then(Version::after) else { return false };
        if self.concerns(read) {
            return false;
        }
        values_of(read).iter().any(|found| {
            let mut columns = self.columns.iter();
            columns.any(|column| {
                written.get(column) == Some(&found.value)
                    && self.stores_other_result_serially(read, found, column)
            })
        })
    }

    /// Returns whether the same read gives another value in the serial run, which ends in `column`.
    fn stores_other_result_serially(&self, read: &Access, found: &ReadValue, column: &str) -> bool {
        let Some(reference) = self.reference else { return false };
        let rows = reference.rows.iter().filter(|((table, _), _)| Some(*table) == self.source);
        let stored: Vec<&String> = rows.filter_map(|(_, row)| row.last()?.get(column)).collect();

        let reads = reference.accesses.iter().filter(|it| it.began.shape == read.began.shape);
        reads.flat_map(values_of).any(|serial| {
            serial.column == found.column && serial != *found && stored.contains(&&serial.value)
        })
    }
}
