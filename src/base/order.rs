//! Sorting with code that is compiled once.
//!
//! ```text
//!   items ──compare places──▶ order of places ──▶ swaps ──▶ sorted items
//! ```
//!
//! The sort of the standard library is compiled anew for each type and each key, which is two
//! thousand lines each time. Here only comparing and swapping know the type. It is stable and
//! about half as fast, so it is meant for short lists and for what happens once per run; long lists of
//! events, states and calls are sorted by the standard library.

use super::list::List;
use std::cmp::Ordering;

/// Sorts a slice, equal items in the order in which they stand.
pub trait Order<T> {
    /// By what they are.
    fn order(&mut self)
    where
        T: Ord;

    /// By a key of each item.
    fn order_by_key<K: Ord>(&mut self, key: impl Fn(&T) -> K);

    /// By comparing two items.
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
        sort(self.len(), &mut |ask, one, other| match ask {
            Ask::Compare => key(&self[one]).cmp(&key(&self[other])),
            Ask::Swap => swap(self, one, other),
        });
    }

    fn order_by(&mut self, compare: impl Fn(&T, &T) -> Ordering) {
        sort(self.len(), &mut |ask, one, other| match ask {
            Ask::Compare => compare(&self[one], &self[other]),
            Ask::Swap => swap(self, one, other),
        });
    }
}

/// Sorts by a number of each item, equal ones in the order in which they stand. It compares no items, so it
/// suits the hundreds that a checker sorts after every run.
pub(crate) fn order_by_number<T>(items: &mut [T], number: impl Fn(&T) -> u64) {
    let keys = items.iter().zip(0..).map(|(item, place)| u128::from(number(item)) << 64 | place);
    let order = places_in_order(keys.collect());
    permute(order, &mut |one, other| items.swap(one, other));
}

fn places_in_order(mut keys: List<u128>) -> List<usize> {
    keys.sort_unstable();
    keys.iter().map(|key| *key as u64 as usize).collect()
}

/// So few items are sorted in place, without an allocation.
const FEW: usize = 20;

/// What is asked of the items in two places.
#[derive(Clone, Copy)]
enum Ask {
    Compare,
    Swap,
}

type Items<'a> = dyn FnMut(Ask, usize, usize) -> Ordering + 'a;

fn swap<T>(items: &mut [T], one: usize, other: usize) -> Ordering {
    items.swap(one, other);
    Ordering::Equal
}

#[inline(never)]
fn sort(count: usize, items: &mut Items<'_>) {
    if count > FEW {
        return sort_many(count, items);
    }
    for mut place in 1..count {
        while place > 0 && items(Ask::Compare, place - 1, place).is_gt() {
            items(Ask::Swap, place - 1, place);
            place -= 1;
        }
    }
}

/// Sorts the places, then swaps each item to its own.
fn sort_many(count: usize, items: &mut Items<'_>) {
    let mut order: List<usize> = (0..count).collect();
    order.sort_by(|&one, &other| items(Ask::Compare, one, other));
    permute(order, &mut |one, other| _ = items(Ask::Swap, one, other));
}

/// Brings the item at `order[place]` to `place`, cycle by cycle.
fn permute(mut order: List<usize>, swap: &mut dyn FnMut(usize, usize)) {
    let order = order.as_mut_slice();
    for first in 0..order.len() {
        let mut place = first;
        while order[place] != first {
            let from = std::mem::replace(&mut order[place], place);
            swap(place, from);
            place = from;
        }
        order[place] = place;
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    proptest! {
        #[test]
        fn the_order_is_that_of_a_stable_sort(items in prop::collection::vec((0_u8..9, any::<u8>()), 0..60)) {
            let (mut ours, mut by_key, mut theirs) = (items.clone(), items.clone(), items);
            let (mut whole, mut sorted) = (ours.clone(), ours.clone());
            whole.order();
            sorted.sort_unstable();
            prop_assert_eq!(whole, sorted);
            theirs.sort_by_key(|item| item.0);
            ours.order_by(|one, other| one.0.cmp(&other.0));
            by_key.order_by_key(|item| item.0);
            prop_assert_eq!(&ours, &theirs);
            prop_assert_eq!(by_key, theirs);
        }
    }
}
