//! Sorting with code that is compiled once.
//!
//! ```text
//!   items ──compare by index──▶ sorted indices ──swaps──▶ sorted items
//! ```
//!
//! The standard library compiles its sort again for each item type and each closure, which is 13 KB
//! of unoptimized code every time. Here only the comparison and the swap know the type.
//!
//! Limits: these sorts are about half as fast. Code that sorts per event, or sorts a whole history,
//! uses the standard library.

use super::list::List;
use std::cmp::Ordering;

/// Stable sorts of a slice that add little to the build time.
pub trait Order<T> {
    /// Sorts like [`slice::sort`].
    fn order(&mut self)
    where
        T: Ord;

    /// Sorts like [`slice::sort_by_key`].
    fn order_by_key<K: Ord>(&mut self, key: impl Fn(&T) -> K);

    /// Sorts like [`slice::sort_by`].
    fn order_by(&mut self, compare: impl Fn(&T, &T) -> Ordering);
}

impl<T> Order<T> for [T] {
    fn order(&mut self)
    where
        T: Ord,
    {
        self.order_by(T::cmp);
    }

    fn order_by_key<K: Ord>(&mut self, key: impl Fn(&T) -> K) {
        sort_items(self, &|one, other| key(one).cmp(&key(other)));
    }

    fn order_by(&mut self, compare: impl Fn(&T, &T) -> Ordering) {
        sort_items(self, &compare);
    }
}

/// Sorts stably by an integer key. It sorts packed keys instead of comparing items, so it is as
/// fast as the standard library on long slices.
pub(crate) fn order_by_number<T, N: Into<u64>>(items: &mut [T], number: impl Fn(&T) -> N) {
    let number = |index: usize| number(&items[index]).into();
    if let Some(indices) = indices_by_number(items.len(), &number) {
        permute(indices, &mut |one, other| items.swap(one, other));
    }
}

/// Returns the indices in sorted order, or `None` if they are in that order already.
fn indices_by_number(count: usize, number: &dyn Fn(usize) -> u64) -> Option<List<usize>> {
    if (0..count).map(number).is_sorted() {
        return None;
    }
    let pack = |index| u128::from(number(index)) << 64 | index as u128;
    let mut keys: List<u128> = (0..count).map(pack).collect();
    keys.sort_unstable();
    Some(keys.iter().map(|key| *key as u64 as usize).collect())
}

/// Builds B-trees without the sort that their `FromIterator` compiles for each call.
pub(crate) trait CollectTree: Iterator + Sized {
    /// Collects into a `BTreeMap` or `BTreeSet` by inserting one item at a time.
    fn collect_tree<Tree: Default + Extend<Self::Item>>(self) -> Tree {
        let mut tree = Tree::default();
        tree.extend(self);
        tree
    }
}

impl<I: Iterator> CollectTree for I {}

/// Up to this many items are sorted in place, without an allocation.
const INSERTION_SORT_MAX: usize = 20;

/// What the sort needs from a slice, without its item type.
trait Sortable {
    fn compare(&self, one: usize, other: usize) -> Ordering;
    fn swap(&mut self, one: usize, other: usize);
}

struct Items<'a, T> {
    items: &'a mut [T],
    compare: &'a dyn Fn(&T, &T) -> Ordering,
}

impl<T> Sortable for Items<'_, T> {
    fn compare(&self, one: usize, other: usize) -> Ordering {
        (self.compare)(&self.items[one], &self.items[other])
    }

    fn swap(&mut self, one: usize, other: usize) {
        self.items.swap(one, other);
    }
}

fn sort_items<T>(items: &mut [T], compare: &dyn Fn(&T, &T) -> Ordering) {
    sort(items.len(), &mut Items { items, compare });
}

#[inline(never)]
fn sort(count: usize, items: &mut dyn Sortable) {
    if count > INSERTION_SORT_MAX {
        let mut indices: List<usize> = (0..count).collect();
        indices.sort_by(|&one, &other| items.compare(one, other));
        return permute(indices, &mut |one, other| items.swap(one, other));
    }
    for mut index in 1..count {
        while index > 0 && items.compare(index - 1, index).is_gt() {
            items.swap(index - 1, index);
            index -= 1;
        }
    }
}

/// Moves the item at `sources[index]` to `index`, one cycle of the permutation at a time.
#[inline(never)]
fn permute(mut sources: List<usize>, swap: &mut dyn FnMut(usize, usize)) {
    let sources = sources.as_mut_slice();
    for first in 0..sources.len() {
        let mut index = first;
        while sources[index] != first {
            let source = std::mem::replace(&mut sources[index], index);
            swap(index, source);
            index = source;
        }
        sources[index] = index;
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;
    use std::collections::BTreeMap;

    proptest! {
        #![proptest_config(crate::base::property_tests::seeded(256))]

        #[test]
        fn results_equal_those_of_the_standard_library(
            items in prop::collection::vec((0_u8..9, any::<u8>()), 0..60),
        ) {
            let sorted = |sort: fn(&mut [(u8, u8)])| {
                let mut items = items.clone();
                sort(&mut items);
                items
            };
            prop_assert_eq!(sorted(<[_]>::order), sorted(<[_]>::sort_unstable));
            let stable = sorted(|it| it.sort_by_key(|item| item.0));
            prop_assert_eq!(&sorted(|it| it.order_by_key(|item| item.0)), &stable);
            prop_assert_eq!(&sorted(|it| it.order_by(|one, other| one.0.cmp(&other.0))), &stable);
            prop_assert_eq!(&sorted(|it| order_by_number(it, |item| item.0)), &stable);
            let tree: BTreeMap<u8, u8> = items.iter().copied().collect_tree();
            prop_assert_eq!(tree, items.iter().copied().collect::<BTreeMap<_, _>>());
        }
    }
}
