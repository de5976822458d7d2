//! A large ordered map, stored as a sequence of sorted pages.
//!
//! ```text
//!   get(k7) ──which page?──▶ [ k1 … k4 ]  [ k6 … k9 ]  [ k12 … k20 ]
//!   insert(k8) ───────────────────────────────▲ only this page shifts; a full page is split
//! ```
//!
//! A [`Table`] shifts all later entries on insert, which is slow for thousands of unordered keys. A
//! B-tree avoids that but generates ten times as much code per key and value type.
//!
//! Limits: underfull pages are never merged, only dropped when empty.

use super::{Iter, Table};
use serde::{Deserialize, Deserializer, Serialize, Serializer, ser::SerializeMap};
use std::{fmt, ops::Bound};

/// Maximum number of entries per page.
const PAGE_LEN_MAX: usize = 64;

/// A map from `K` to `V`, ordered by key, for any number of entries.
#[derive(Clone)]
pub struct PagedMap<K, V> {
    /// Pages in key order. A page can be empty only if it is the only one.
    pages: Vec<Table<K, V>>,
    len: usize,
}

impl<K, V> PagedMap<K, V> {
    /// Creates an empty map without allocating.
    pub const fn new() -> Self {
        Self { pages: Vec::new(), len: 0 }
    }

    /// Returns the number of entries.
    pub const fn len(&self) -> usize {
        self.len
    }

    /// Returns whether the map is empty.
    pub const fn is_empty(&self) -> bool {
        self.len == 0
    }

    /// Removes all entries, keeping the first page's allocation.
    pub fn clear(&mut self) {
        self.pages.truncate(1);
        self.pages.iter_mut().for_each(Table::clear);
        self.len = 0;
    }

    /// Iterates over the entries in key order.
    pub fn iter(&self) -> Entries<'_, K, V> {
        Entries { page: [].iter().map(super::pair), rest: self.pages.iter() }
    }

    /// Consumes the map and yields its values in key order.
    pub(crate) fn into_values(self) -> impl Iterator<Item = V> {
        self.pages.into_iter().flat_map(Table::into_values)
    }

    /// Iterates over the values in key order.
    pub fn values(&self) -> impl Iterator<Item = &V> + Clone {
        self.iter().map(|(_, value)| value)
    }

    /// Iterates over the keys in order.
    pub(crate) fn keys(&self) -> impl Iterator<Item = &K> {
        self.iter().map(|(key, _)| key)
    }

    /// Iterates over the entries in key order, with mutable values.
    pub(crate) fn iter_mut(&mut self) -> impl Iterator<Item = (&K, &mut V)> {
        self.pages.iter_mut().flatten()
    }

    /// Keeps only the entries that satisfy the predicate.
    pub(crate) fn retain(&mut self, mut keep: impl FnMut(&K, &mut V) -> bool) {
        self.pages.iter_mut().for_each(|page| page.retain(&mut keep));
        self.pages.retain(|page| !page.is_empty());
        self.len = self.pages.iter().map(Table::len).sum();
    }
}

impl<K: Ord, V> PagedMap<K, V> {
    /// Returns the value for `key`.
    pub fn get(&self, key: &K) -> Option<&V> {
        self.pages.get(self.page_of(key))?.get(key)
    }

    /// Returns a mutable reference to the value for `key`.
    pub fn get_mut(&mut self, key: &K) -> Option<&mut V> {
        let page_index = self.page_of(key);
        self.pages.get_mut(page_index)?.get_mut(key)
    }

    /// Returns whether the map contains `key`.
    pub fn contains_key(&self, key: &K) -> bool {
        self.get(key).is_some()
    }

    /// Inserts an entry and returns the previous value, if any.
    pub fn insert(&mut self, key: K, value: V) -> Option<V> {
        match self.find(&key) {
            (page_index, Ok(position)) => {
                Some(std::mem::replace(&mut self.pages[page_index].entries[position].1, value))
            }
            (page_index, Err(position)) => {
                self.add(page_index, position, key, value);
                None
            }
        }
    }

    /// Returns the value for `key`, inserting the default if it is absent.
    pub fn entry_or_default(&mut self, key: K) -> &mut V
    where
        V: Default,
    {
        self.or_insert_with(key, V::default)
    }

    /// Returns the value for `key`, inserting the result of `make` if it is absent.
    pub(crate) fn or_insert_with(&mut self, key: K, make: impl FnOnce() -> V) -> &mut V {
        match self.find(&key) {
            (page_index, Ok(position)) => &mut self.pages[page_index].entries[position].1,
            (page_index, Err(position)) => self.add(page_index, position, key, make()),
        }
    }

    /// Iterates over the values of `keys`, skipping absent ones. Ascending keys that are close
    /// together are found without a search among the pages.
    pub(crate) fn get_each<'m>(&'m self, keys: &'m [K]) -> impl Iterator<Item = &'m V> {
        let mut page = None::<&Table<K, V>>;
        keys.iter().filter_map(move |key| {
            page.and_then(|page| page.get(key)).or_else(|| {
                page = self.pages.get(self.page_of(key));
                page?.get(key)
            })
        })
    }

    /// Returns the page for `key` and the binary search result within it.
    fn find(&self, key: &K) -> (usize, Result<usize, usize>) {
        let page_index = self.page_of(key);
        (page_index, self.pages.get(page_index).map_or(Err(0), |page| page.position(key)))
    }

    fn add(&mut self, mut page_index: usize, mut position: usize, key: K, value: V) -> &mut V {
        if self.pages.is_empty() {
            self.pages.push(Table::new());
        } else if self.pages[page_index].len() == PAGE_LEN_MAX {
            self.split_page(page_index);
            if position > self.pages[page_index].len() {
                (page_index, position) = (page_index + 1, position - self.pages[page_index].len());
            }
        }
        self.len += 1;
        if self.pages[page_index].entries.capacity() == 4 && self.len > 4 {
            self.pages[page_index].entries.reserve_exact(PAGE_LEN_MAX - 4);
        }
        self.pages[page_index].entries.insert(position, (key, value));
        &mut self.pages[page_index].entries[position].1
    }

    /// Removes `key` and returns its value.
    pub fn remove(&mut self, key: &K) -> Option<V> {
        let page_index = self.page_of(key);
        let value = self.pages.get_mut(page_index)?.remove(key)?;
        self.len -= 1;
        if self.pages[page_index].is_empty() && self.pages.len() > 1 {
            self.pages.remove(page_index);
        }
        Some(value)
    }

    /// Iterates in key order, starting at `bound`.
    pub fn range_from(&self, bound: Bound<&K>) -> Entries<'_, K, V> {
        let page_index = match bound {
            Bound::Included(key) | Bound::Excluded(key) => self.page_of(key),
            Bound::Unbounded => 0,
        };
        let mut rest = self.pages[page_index.min(self.pages.len())..].iter();
        let page = rest.next().map(|page| page.range((bound, Bound::Unbounded)));
        Entries { page: page.unwrap_or([].iter().map(super::pair)), rest }
    }

    /// Returns the page that `key` belongs to. Checks the last page first, since most keys are
    /// recent.
    fn page_of(&self, key: &K) -> usize {
        let starts_at_or_before =
            |page: &Table<K, V>| page.first().is_some_and(|(first, _)| first.cmp(key).is_le());
        match self.pages.last() {
            Some(last) if !starts_at_or_before(last) => {
                self.pages.partition_point(starts_at_or_before).saturating_sub(1)
            }
            _ => self.pages.len().saturating_sub(1),
        }
    }

    /// Splits a full page in half. The last page gives up only one entry, since keys mostly arrive
    /// in order.
    fn split_page(&mut self, page_index: usize) {
        let is_last = page_index + 1 == self.pages.len();
        let mut next = Table::with_capacity(PAGE_LEN_MAX);
        let split_at = if is_last { PAGE_LEN_MAX - 1 } else { PAGE_LEN_MAX / 2 };
        next.entries.extend(self.pages[page_index].entries.drain(split_at..));
        self.pages.insert(page_index + 1, next);
    }
}

/// The iterator returned by [`PagedMap::iter`].
pub struct Entries<'a, K, V> {
    page: Iter<'a, K, V>,
    rest: std::slice::Iter<'a, Table<K, V>>,
}

impl<K, V> Clone for Entries<'_, K, V> {
    fn clone(&self) -> Self {
        Self { page: self.page.clone(), rest: self.rest.clone() }
    }
}

impl<'a, K, V> Iterator for Entries<'a, K, V> {
    type Item = (&'a K, &'a V);

    fn next(&mut self) -> Option<Self::Item> {
        loop {
            if let Some(entry) = self.page.next() {
                return Some(entry);
            }
            self.page = self.rest.next()?.iter();
        }
    }
}

impl<'a, K, V> IntoIterator for &'a PagedMap<K, V> {
    type Item = (&'a K, &'a V);
    type IntoIter = Entries<'a, K, V>;
    fn into_iter(self) -> Self::IntoIter {
        self.iter()
    }
}

impl<K: Ord, V> FromIterator<(K, V)> for PagedMap<K, V> {
    fn from_iter<I: IntoIterator<Item = (K, V)>>(entries: I) -> Self {
        let mut pages = Self::new();
        for (key, value) in entries {
            pages.insert(key, value);
        }
        pages
    }
}

impl<K, V> Default for PagedMap<K, V> {
    fn default() -> Self {
        Self::new()
    }
}

impl<K: PartialEq, V: PartialEq> PartialEq for PagedMap<K, V> {
    fn eq(&self, other: &Self) -> bool {
        self.len == other.len && self.iter().eq(other)
    }
}

impl<K: Eq, V: Eq> Eq for PagedMap<K, V> {}

impl<'de, K: Ord + Deserialize<'de>, V: Deserialize<'de>> Deserialize<'de> for PagedMap<K, V> {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        Ok(Table::deserialize(deserializer)?.into_iter().collect())
    }
}

impl<K: fmt::Debug, V: fmt::Debug> fmt::Debug for PagedMap<K, V> {
    fn fmt(&self, f: &mut fmt::Formatter) -> fmt::Result {
        f.debug_map().entries(self).finish()
    }
}

impl<K: Serialize, V: Serialize> Serialize for PagedMap<K, V> {
    /// Serializes the entries as a map of known length, in key order.
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let mut map = serializer.serialize_map(Some(self.len))?;
        for (key, value) in self {
            map.serialize_entry(key, value)?;
        }
        map.end()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::base::digest::digest;
    use proptest::prelude::*;
    use std::collections::BTreeMap;

    proptest! {
        #![proptest_config(crate::base::property_tests::seeded(256))]
        #[test]
        fn paged_map_behaves_like_a_btree_map(actions in prop::collection::vec((any::<bool>(), 0_u16..400, any::<u8>()), 0..900)) {
            let mut pages = PagedMap::new();
            let mut model = BTreeMap::new();
            for (inserts, key, value) in actions {
                if inserts {
                    prop_assert_eq!(pages.insert(key, value), model.insert(key, value));
                } else {
                    prop_assert_eq!(pages.remove(&key), model.remove(&key));
                }
                prop_assert_eq!(pages.get(&key), model.get(&key));
                *pages.entry_or_default(key / 2) ^= value;
                *model.entry(key / 2).or_default() ^= value;
                prop_assert_eq!(pages.len(), model.len());
            }
            prop_assert!(pages.iter().eq(&model));
            for key in [0, 77, 200, 399] {
                let later = (Bound::Excluded(key), Bound::Unbounded);
                prop_assert!(pages.range_from(Bound::Excluded(&key)).eq(model.range(later)));
                prop_assert!(pages.range_from(Bound::Included(&key)).eq(model.range(key..)));
            }
            let keys: Vec<u16> = (0..400).step_by(3).chain([7, 399, 0]).collect();
            prop_assert!(pages.get_each(&keys).eq(keys.iter().filter_map(|key| model.get(key))));
            pages.retain(|key, _| !(50..300).contains(key));
            model.retain(|key, _| !(50..300).contains(key));
            prop_assert_eq!(pages.insert(100, 1), model.insert(100, 1));
            prop_assert!(pages.values().eq(model.values()));
            prop_assert_eq!(format!("{pages:?}"), format!("{model:?}"));
            prop_assert_eq!(digest(&pages).fold.end(), digest(&model).fold.end());
            pages.clear();
            prop_assert_eq!((pages.len(), pages.iter().next()), (0, None));
            prop_assert_eq!(pages.insert(3, 4), None);
        }
    }

    #[test]
    fn keys_in_order_fill_their_pages() {
        let pages: PagedMap<usize, ()> = (0..10 * PAGE_LEN_MAX).map(|key| (key, ())).collect();
        assert!(pages.pages.len() <= 11, "{} pages", pages.pages.len());
    }
}
