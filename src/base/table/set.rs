//! A small ordered set, implemented as a table without values.
//!
//! ```text
//!   insert(t6) ──▶ [ t2 | t5 | t6 | t9 ]        a sorted vector, as in `Table`
//! ```

use super::Table;
use serde::{Deserialize, Deserializer, Serialize, Serializer};
use std::{borrow::Borrow, fmt, ops::RangeBounds};

/// An ordered set with a `BTreeSet`-like API and the performance of a [`Table`].
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Set<T> {
    items: Table<T, ()>,
}

/// The iterator returned by [`Set::iter`].
type Items<'a, T> = std::iter::Map<std::slice::Iter<'a, (T, ())>, fn(&'a (T, ())) -> &'a T>;

impl<T> Set<T> {
    /// Creates an empty set without allocating.
    pub const fn new() -> Self {
        Self { items: Table::new() }
    }

    /// Returns the number of items.
    pub const fn len(&self) -> usize {
        self.items.len()
    }

    /// Returns whether the set is empty.
    pub const fn is_empty(&self) -> bool {
        self.items.is_empty()
    }

    /// Removes all items, keeping the capacity.
    pub fn clear(&mut self) {
        self.items.clear();
    }

    /// Returns the smallest item.
    pub fn first(&self) -> Option<&T> {
        self.items.first().map(|(item, ())| item)
    }

    /// Returns the largest item.
    pub fn last(&self) -> Option<&T> {
        self.items.last().map(|(item, ())| item)
    }

    /// Iterates over the items in ascending order.
    pub fn iter(&self) -> Items<'_, T> {
        self.items.entries.iter().map(|(item, ())| item)
    }

    /// Keeps the items for which `keep` returns true.
    pub fn retain(&mut self, mut keep: impl FnMut(&T) -> bool) {
        self.items.retain(|item, ()| keep(item));
    }
}

impl<T: Ord> Set<T> {
    /// True if the item is in the set.
    pub fn contains<Q: Ord + ?Sized>(&self, item: &Q) -> bool
    where
        T: Borrow<Q>,
    {
        self.items.contains_key(item)
    }

    /// Adds an item and returns whether it was new.
    pub fn insert(&mut self, item: T) -> bool {
        self.items.insert(item, ()).is_none()
    }

    /// Removes an item and returns whether it was present.
    pub fn remove<Q: Ord + ?Sized>(&mut self, item: &Q) -> bool
    where
        T: Borrow<Q>,
    {
        self.items.remove(item).is_some()
    }

    /// Iterates over the items within `bounds` in order. Reversed bounds give an empty range.
    pub fn range<Q: Ord + ?Sized>(
        &self,
        bounds: impl RangeBounds<Q>,
    ) -> impl DoubleEndedIterator<Item = &T>
    where
        T: Borrow<Q>,
    {
        self.items.range(bounds).map(|(item, ())| item)
    }
}

impl<T> Default for Set<T> {
    fn default() -> Self {
        Self::new()
    }
}

impl<T: fmt::Debug> fmt::Debug for Set<T> {
    fn fmt(&self, f: &mut fmt::Formatter) -> fmt::Result {
        f.debug_set().entries(self).finish()
    }
}

impl<'a, T> IntoIterator for &'a Set<T> {
    type Item = &'a T;
    type IntoIter = Items<'a, T>;
    fn into_iter(self) -> Self::IntoIter {
        self.iter()
    }
}

impl<T> IntoIterator for Set<T> {
    type Item = T;
    type IntoIter = std::iter::Map<std::vec::IntoIter<(T, ())>, fn((T, ())) -> T>;
    fn into_iter(self) -> Self::IntoIter {
        self.items.into_iter().map(|(item, ())| item)
    }
}

impl<T: Ord> Extend<T> for Set<T> {
    fn extend<I: IntoIterator<Item = T>>(&mut self, items: I) {
        for item in items {
            self.insert(item);
        }
    }
}

impl<T: Ord> FromIterator<T> for Set<T> {
    fn from_iter<I: IntoIterator<Item = T>>(items: I) -> Self {
        let mut set = Self::new();
        set.extend(items);
        set
    }
}

impl<'de, T: Ord + Deserialize<'de>> Deserialize<'de> for Set<T> {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        Vec::deserialize(deserializer).map(Self::from_iter)
    }
}

impl<T: Serialize> Serialize for Set<T> {
    /// Serializes the items as a sequence of known length, in ascending order.
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_seq(self)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;
    use std::collections::BTreeSet;

    proptest! {
        #![proptest_config(crate::base::property_tests::seeded(256))]
        #[test]
        fn set_behaves_like_a_btree_set(steps in proptest::collection::vec((0..3_u8, 0..40_u16), 0..200)) {
            let mut set = Set::new();
            let mut tree = BTreeSet::new();
            for (step, item) in steps {
                match step {
                    0 | 1 => prop_assert_eq!(set.insert(item), tree.insert(item)),
                    _ => prop_assert_eq!(set.remove(&item), tree.remove(&item)),
                }
                prop_assert_eq!(set.contains(&item), tree.contains(&item));
                prop_assert_eq!((set.first(), set.last()), (tree.first(), tree.last()));
            }
            prop_assert!(set.iter().eq(&tree));
            prop_assert!(set.range(10..20).eq(tree.range(10..20)));
            prop_assert_eq!(
                serde_json::to_string(&set).unwrap_or_default(),
                serde_json::to_string(&tree).unwrap_or_default()
            );
            prop_assert!(set.into_iter().eq(tree));
        }
    }
}
