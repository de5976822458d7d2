//! Committed rows, with a hash index for lookups and a sorted index per table for scans.
//!
//! ```text
//!   get ──▶ hash map            scan ──▶ the table's sorted keys ──▶ index of the row
//! ```
//!
//! A single sorted map would be slower, because each statement looks up a row two or three times.

use super::{Key, RowId, Schema, TransactionState, VersionedRow};
use crate::base::table::{PagedMap, StableHashMap, Table};
use serde::{Serialize, Serializer, ser::SerializeMap};
use std::{fmt, ops::Bound};

#[derive(Clone)]
pub(super) struct Rows<S: Schema> {
    stored: StableHashMap<RowId<S::Name>, VersionedRow<S>>,
    keys: Table<S::Name, PagedMap<u128, usize>>,
    /// The empty buffers of the last transaction, for reuse.
    pub(super) spare: TransactionState<S>,
}

/// Packs a key into an integer with the same order.
fn pack_key(key: Key) -> u128 {
    u128::from(key.0) << 64 | u128::from(key.1)
}

impl<S: Schema> Rows<S> {
    pub(super) fn new() -> Self {
        Self {
            stored: StableHashMap::default(),
            keys: Table::new(),
            spare: TransactionState::default(),
        }
    }

    pub(super) fn get(&self, id: &RowId<S::Name>) -> Option<&VersionedRow<S>> {
        self.stored.get(id)
    }

    pub(super) fn insert(&mut self, id: RowId<S::Name>, row: VersionedRow<S>) {
        if self.stored.insert(id, row).is_none() {
            self.index_slot(self.stored.entries().len() - 1);
        }
    }

    pub(super) fn remove(&mut self, id: &RowId<S::Name>) {
        if let Some(slot) = self.stored.remove(id) {
            self.keys.entry_or_default(id.table).remove(&pack_key(id.key));
            self.index_slot(slot);
        }
    }

    /// Updates the sorted index for the row in this slot, if any.
    fn index_slot(&mut self, slot: usize) {
        if let Some((id, _)) = self.stored.entries().get(slot) {
            self.keys.entry_or_default(id.table).insert(pack_key(id.key), slot);
        }
    }

    /// Returns the rows of a table in key order, starting at `from`.
    pub(super) fn scan(
        &self,
        table: S::Name,
        from: Bound<Key>,
    ) -> impl Iterator<Item = (RowId<S::Name>, &VersionedRow<S>)> {
        static EMPTY: PagedMap<u128, usize> = PagedMap::new();
        let keys = self.keys.get(&table).unwrap_or(&EMPTY).range_from(from.map(pack_key).as_ref());
        keys.map(|(_, &slot)| {
            let (id, row) = &self.stored.entries()[slot];
            (*id, row)
        })
    }

    /// All rows, by table and key.
    pub(super) fn iter(&self) -> impl Iterator<Item = (RowId<S::Name>, &VersionedRow<S>)> {
        self.keys.keys().flat_map(|table| self.scan(*table, Bound::Unbounded))
    }
}

impl<S: Schema> fmt::Debug for Rows<S> {
    fn fmt(&self, f: &mut fmt::Formatter) -> fmt::Result {
        f.debug_map().entries(self.iter()).finish()
    }
}

impl<S: Schema> Serialize for Rows<S> {
    fn serialize<W: Serializer>(&self, serializer: W) -> Result<W::Ok, W::Error> {
        let mut map = serializer.serialize_map(Some(self.stored.entries().len()))?;
        for (id, row) in self.iter() {
            map.serialize_entry(&id, row)?;
        }
        map.end()
    }
}
