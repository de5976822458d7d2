//! A directly indexed map for sequential keys, such as operation and transaction ids.
//!
//! ```text
//!   t7 ──positions[7]──▶ unordered entries            keys from 4,096 up: PagedMap
//! ```
//!
//! Lookup and removal of small keys take constant time. The map iterates, prints and serializes in
//! key order, like a [`Table`](super::Table).

use super::PagedMap;
use crate::base::{
    ids::{OpId, TxnId},
    list::List,
};
use serde::{Serialize, Serializer, ser::SerializeMap};
use std::fmt;

const DENSE_KEYS_END: u64 = 4096;
const NONE: u16 = u16::MAX;

/// A key with an order-preserving integer representation.
pub(crate) trait DenseKey: Copy + Ord {
    fn number(self) -> u64;
}

impl DenseKey for u64 {
    fn number(self) -> u64 {
        self
    }
}

impl DenseKey for OpId {
    fn number(self) -> u64 {
        self.0.into()
    }
}

impl DenseKey for TxnId {
    fn number(self) -> u64 {
        self.0.into()
    }
}

/// A map for mostly small integer keys, with a `Table`-like API.
#[derive(Clone)]
pub(crate) struct DenseMap<K: 'static, V: 'static> {
    positions: List<u16>,
    entries: List<(K, V)>,
    sparse: PagedMap<K, V>,
}

impl<K: DenseKey, V> DenseMap<K, V> {
    pub(crate) const fn new() -> Self {
        Self { positions: List::new(), entries: List::new(), sparse: PagedMap::new() }
    }

    pub(crate) fn len(&self) -> usize {
        self.entries.len() + self.sparse.len()
    }

    pub(crate) fn clear(&mut self) {
        self.positions.clear();
        self.entries.clear();
        self.sparse.clear();
    }

    /// Returns a small key's index in `entries`, or an out-of-range index if it is absent.
    #[inline]
    fn position(&self, key: K) -> usize {
        self.positions.get(key.number() as usize).copied().unwrap_or(NONE).into()
    }

    #[inline]
    pub(crate) fn get(&self, key: &K) -> Option<&V> {
        if key.number() >= DENSE_KEYS_END {
            return cold_path(|| self.sparse.get(key));
        }
        self.entries.get(self.position(*key)).map(|(_, value)| value)
    }

    #[inline]
    pub(crate) fn get_mut(&mut self, key: &K) -> Option<&mut V> {
        if key.number() >= DENSE_KEYS_END {
            return cold_path(|| self.sparse.get_mut(key));
        }
        let position = self.position(*key);
        self.entries.as_mut_slice().get_mut(position).map(|(_, value)| value)
    }

    #[inline]
    pub(crate) fn contains_key(&self, key: &K) -> bool {
        self.get(key).is_some()
    }

    #[inline]
    pub(crate) fn insert(&mut self, key: K, value: V) {
        match self.get_mut(&key) {
            Some(known) => *known = value,
            None => self.add(key, || value),
        }
    }

    #[inline]
    pub(crate) fn or_insert_with(&mut self, key: K, make: impl FnOnce() -> V) -> &mut V {
        if !self.contains_key(&key) {
            self.add(key, make);
        }
        self.get_mut(&key).expect("the key is present")
    }

    #[inline]
    pub(crate) fn entry_or_default(&mut self, key: K) -> &mut V
    where
        V: Default,
    {
        self.or_insert_with(key, V::default)
    }

    fn add(&mut self, key: K, make: impl FnOnce() -> V) {
        if key.number() >= DENSE_KEYS_END {
            return cold_path(|| _ = self.sparse.insert(key, make()));
        }
        let number = key.number() as usize;
        if self.positions.len() <= number {
            grow_positions(&mut self.positions, number);
        }
        self.positions[number] = self.entries.len() as u16;
        super::grow_if_small(&mut self.entries);
        self.entries.extend(std::iter::once_with(|| (key, make()))); // Constructs in place.
    }

    pub(crate) fn remove(&mut self, key: &K) -> Option<V> {
        if key.number() >= DENSE_KEYS_END {
            return cold_path(|| self.sparse.remove(key));
        }
        let position = self.position(*key);
        let (last, _) = self.entries.get(position..)?.last()?;
        self.positions[last.number() as usize] = position as u16;
        self.positions[key.number() as usize] = NONE;
        Some(self.entries.swap_remove(position).1)
    }

    /// All entries, in key order.
    pub(crate) fn iter(&self) -> impl Iterator<Item = (&K, &V)> + Clone {
        let dense =
            self.positions.iter().filter_map(|position| self.entries.get(usize::from(*position)));
        dense.map(super::pair).chain(&self.sparse)
    }

    pub(crate) fn keys(&self) -> impl Iterator<Item = &K> {
        self.iter().map(|(key, _)| key)
    }

    pub(crate) fn values(&self) -> impl Iterator<Item = &V> {
        self.iter().map(|(_, value)| value)
    }
}

/// Keeps the code for large keys off the hot path.
#[cold]
#[inline(never)]
fn cold_path<T>(work: impl FnOnce() -> T) -> T {
    work()
}

#[cold]
fn grow_positions(positions: &mut Vec<u16>, number: usize) {
    positions.resize((number + 1).next_multiple_of(if number < 8 { 8 } else { 128 }), NONE);
}

impl<K: DenseKey, V> Default for DenseMap<K, V> {
    fn default() -> Self {
        Self::new()
    }
}

impl<K: DenseKey + fmt::Debug, V: fmt::Debug> fmt::Debug for DenseMap<K, V> {
    fn fmt(&self, f: &mut fmt::Formatter) -> fmt::Result {
        f.debug_map().entries(self.iter()).finish()
    }
}

impl<K: DenseKey + Serialize, V: Serialize> Serialize for DenseMap<K, V> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let mut map = serializer.serialize_map(Some(self.len()))?;
        for (key, value) in self.iter() {
            map.serialize_entry(key, value)?;
        }
        map.end()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::base::{digest::digest, table::Table};

    #[test]
    fn dense_map_matches_a_table_for_small_and_large_keys() {
        let mut map = DenseMap::new();
        let mut table = Table::new();
        for step in 0..3_000_u64 {
            let key = [0, DENSE_KEYS_END - 20, 1 << 40][step as usize % 3] + step * step % 43;
            match step % 7 {
                0 | 1 => assert_eq!(map.remove(&key), table.remove(&key)),
                2 => assert_eq!(map.entry_or_default(key), table.entry_or_default(key)),
                3 => assert_eq!(map.get(&key), table.get(&key)),
                _ => _ = (map.insert(key, step), table.insert(key, step)),
            }
            assert_eq!(digest(&map).fold, digest(&table).fold);
        }
        assert_eq!(format!("{map:?}"), format!("{table:?}"));
    }
}
