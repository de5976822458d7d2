//! Vectors with pooled allocations, for lists that are created and dropped on every event.
//!
//! ```text
//!   dropped list ──clear──▶ thread-local pool, per item type ──▶ next list that needs memory
//! ```
//!
//! A [`List`] prints, serializes and compares like a `Vec`, so using one in a message changes no
//! hash. Only empty buffers are reused, so pooling cannot affect a run. Inline storage would grow
//! every message of a protocol to the size of its longest list.
//!
//! Limits: a thread keeps at most 1 MiB for each item type, and no vector above 16 KiB.

use serde::{Deserialize, Serialize};
use std::{
    any::{Any, TypeId},
    cell::RefCell,
    fmt,
    hash::{Hash, Hasher},
    ops::{Deref, DerefMut, Index, IndexMut},
    slice::SliceIndex,
};

const POOL_BYTES_MAX: usize = 1 << 20;
const VECTOR_BYTES_MAX: usize = 16 << 10;
/// Maximum number of item types that get a pool.
const TYPES_MAX: usize = 256;

/// A `Vec` that reuses the allocations of dropped lists.
#[derive(PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(transparent)]
pub struct List<T: 'static>(Vec<T>);

/// The spare vectors of one item type.
struct Pool<T> {
    vectors: Vec<Vec<T>>,
    bytes: usize,
}

/// Estimates the size of a pooled vector, including its pool entry and allocator overhead.
#[inline]
fn bytes<T>(vector: &Vec<T>) -> usize {
    vector.capacity() * size_of::<T>() + 2 * size_of::<Vec<T>>()
}

type PoolSlot = Option<(TypeId, Box<dyn Any>)>;

std::thread_local! {
    static POOLS: RefCell<[PoolSlot; TYPES_MAX]> = const { RefCell::new([const { None }; TYPES_MAX]) };
}

/// Extracts a slot index from a `TypeId`, which is already a hash.
struct SlotHasher(u64);

impl Hasher for SlotHasher {
    #[inline]
    fn write(&mut self, bytes: &[u8]) {
        self.0 ^= bytes.first().map_or(0, |byte| u64::from(*byte));
    }

    fn finish(&self) -> u64 {
        self.0
    }
}

impl<T: 'static> Pool<T> {
    /// Calls `visit` with this type's pool, unless the thread is exiting or all slots are taken.
    #[inline(always)]
    fn visit(visit: impl FnOnce(&mut Self)) {
        _ = POOLS.try_with(|slots| {
            let type_id = TypeId::of::<T>();
            let mut first = SlotHasher(0);
            type_id.hash(&mut first);
            let first = first.0 as usize % TYPES_MAX;
            let mut slots = slots.borrow_mut();
            let pool = match slots[first].as_mut().and_then(|(_, pool)| pool.downcast_mut::<Self>())
            {
                Some(pool) => Some(pool),
                None => find_or_add_pool(&mut slots, type_id, first, || {
                    Box::new(Self { vectors: Vec::new(), bytes: 0 })
                })
                .map(|pool| pool.downcast_mut::<Self>().expect("a pool slot holds one type")),
            };
            if let Some(pool) = pool {
                visit(pool);
            }
        });
    }
}

/// Finds or creates a type's pool by linear probing.
#[cold]
fn find_or_add_pool(
    slots: &mut [PoolSlot; TYPES_MAX],
    type_id: TypeId,
    first: usize,
    new: fn() -> Box<dyn Any>,
) -> Option<&mut dyn Any> {
    let (before, after) = slots.split_at_mut(first);
    let fits = |slot: &&mut PoolSlot| slot.as_ref().is_none_or(|(known, _)| *known == type_id);
    let slot = after.iter_mut().chain(before).find(fits)?;
    Some(slot.get_or_insert_with(|| (type_id, new())).1.as_mut())
}

impl<T> List<T> {
    /// Creates an empty list without allocating.
    pub const fn new() -> Self {
        Self(Vec::new())
    }

    /// Creates a list of `count` copies of `item`.
    pub fn filled(item: T, count: usize) -> Self
    where
        T: Clone,
    {
        let mut list = Self::new();
        list.resize(count, item);
        list
    }

    /// Returns the items as a mutable slice. Unlike `DerefMut`, this and the next four methods do
    /// not take a pooled buffer for an empty list.
    #[inline]
    pub fn as_mut_slice(&mut self) -> &mut [T] {
        &mut self.0
    }

    /// Iterates mutably over the items.
    #[inline]
    pub fn iter_mut(&mut self) -> std::slice::IterMut<'_, T> {
        self.0.iter_mut()
    }

    /// Removes all items.
    #[inline]
    pub fn clear(&mut self) {
        self.0.clear();
    }

    /// Keeps the first `count` items.
    #[inline]
    pub fn truncate(&mut self, count: usize) {
        self.0.truncate(count);
    }

    /// Keeps the items for which `keep` is true.
    pub fn retain(&mut self, keep: impl FnMut(&T) -> bool) {
        self.0.retain(keep);
    }

    #[inline(never)]
    fn take_from_pool(&mut self) {
        debug_assert_eq!(self.0.capacity(), 0, "only a list without a buffer takes one");
        Pool::visit(|pool| {
            if let Some(vector) = pool.vectors.pop() {
                pool.bytes -= bytes(&vector);
                // The replaced vector owns no memory, so skip its destructor.
                std::mem::forget(std::mem::replace(&mut self.0, vector));
            }
        });
    }

    #[inline(never)]
    fn return_to_pool(&mut self) {
        self.0.clear(); // Clear before borrowing the pool: items may contain lists.
        Pool::visit(|pool| {
            let bytes = bytes(&self.0);
            if bytes <= VECTOR_BYTES_MAX && pool.bytes + bytes <= POOL_BYTES_MAX {
                pool.bytes += bytes;
                pool.vectors.push(std::mem::take(&mut self.0));
            }
        });
    }
}

impl<T, I: SliceIndex<[T]>> Index<I> for List<T> {
    type Output = I::Output;

    #[inline]
    fn index(&self, index: I) -> &I::Output {
        &self.0[index]
    }
}

impl<T, I: SliceIndex<[T]>> IndexMut<I> for List<T> {
    #[inline]
    fn index_mut(&mut self, index: I) -> &mut I::Output {
        &mut self.0[index]
    }
}

impl<T> Drop for List<T> {
    #[inline]
    fn drop(&mut self) {
        if self.0.capacity() > 0 && size_of::<T>() > 0 {
            self.return_to_pool();
        }
    }
}

impl<T> Deref for List<T> {
    type Target = Vec<T>;

    #[inline]
    fn deref(&self) -> &Vec<T> {
        &self.0
    }
}

impl<T> DerefMut for List<T> {
    #[inline]
    fn deref_mut(&mut self) -> &mut Vec<T> {
        if self.0.capacity() == 0 {
            self.take_from_pool();
        }
        &mut self.0
    }
}

impl<T> Default for List<T> {
    fn default() -> Self {
        Self::new()
    }
}

impl<T: Clone> Clone for List<T> {
    #[inline]
    fn clone(&self) -> Self {
        self.as_slice().into()
    }
}

impl<T: fmt::Debug> fmt::Debug for List<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}

impl<T: PartialEq, const COUNT: usize> PartialEq<[T; COUNT]> for List<T> {
    fn eq(&self, other: &[T; COUNT]) -> bool {
        self.0 == other
    }
}

impl<T: Clone> From<&[T]> for List<T> {
    #[inline]
    fn from(items: &[T]) -> Self {
        let mut list = Self::new();
        if !items.is_empty() {
            list.extend_from_slice(items);
        }
        list
    }
}

impl<T, const COUNT: usize> From<[T; COUNT]> for List<T> {
    fn from(items: [T; COUNT]) -> Self {
        items.into_iter().collect()
    }
}

impl<T> From<Vec<T>> for List<T> {
    fn from(items: Vec<T>) -> Self {
        Self(items)
    }
}

impl<T> From<List<T>> for Vec<T> {
    fn from(mut list: List<T>) -> Self {
        std::mem::take(&mut list.0)
    }
}

impl<T> FromIterator<T> for List<T> {
    fn from_iter<I: IntoIterator<Item = T>>(items: I) -> Self {
        let mut list = Self::new();
        for item in items {
            list.push(item);
        }
        list
    }
}

impl<'a, T> IntoIterator for &'a List<T> {
    type Item = &'a T;
    type IntoIter = std::slice::Iter<'a, T>;

    fn into_iter(self) -> Self::IntoIter {
        self.0.iter()
    }
}

impl<'a, T> IntoIterator for &'a mut List<T> {
    type Item = &'a mut T;
    type IntoIter = std::slice::IterMut<'a, T>;

    fn into_iter(self) -> Self::IntoIter {
        self.iter_mut()
    }
}

impl<T> IntoIterator for List<T> {
    type Item = T;
    type IntoIter = IntoIter<T>;

    fn into_iter(mut self) -> IntoIter<T> {
        self.0.reverse();
        IntoIter(self)
    }
}

/// An owning iterator over a [`List`]. It holds the reversed list, so the buffer returns to the
/// pool.
#[derive(Debug)]
pub struct IntoIter<T: 'static>(List<T>);

impl<T> Iterator for IntoIter<T> {
    type Item = T;

    fn next(&mut self) -> Option<T> {
        self.0.0.pop()
    }

    fn size_hint(&self) -> (usize, Option<usize>) {
        (self.0.len(), Some(self.0.len()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::base::digest::digest;

    #[test]
    fn list_prints_and_hashes_like_a_vec() {
        let list = List::from([List::from([1, 2]), List::new()]);
        let vector = vec![vec![1, 2], Vec::new()];
        assert_eq!(format!("{list:#?}"), format!("{vector:#?}"));
        assert_eq!(digest(&list).fold, digest(&vector).fold);
        assert_eq!(ron::to_string(&list), ron::to_string(&vector));
        assert!(list.into_iter().flatten().eq([1, 2]));
    }

    #[test]
    fn pooled_buffers_are_reused_empty() {
        let mut half_read = (0..100_i16).collect::<List<_>>().into_iter();
        assert_eq!(half_read.next(), Some(0));
        drop(half_read);
        let next = List::from([7_i16]);
        assert_eq!(next, [7]);
        assert!(next.capacity() >= 100);
    }

    #[test]
    fn pool_size_is_bounded() {
        drop(List::from(vec![0_i8; VECTOR_BYTES_MAX + 1]));
        let largest = VECTOR_BYTES_MAX - bytes(&Vec::<i8>::new());
        (0..100).for_each(|_| drop(List::from(vec![0_i8; largest])));
        let next: Vec<_> = (0..101).map(|_| List::from([0_i8])).collect();
        let pooled = next.iter().map(|list| bytes(list)).filter(|size| *size > 100);
        assert_eq!(pooled.sum::<usize>(), POOL_BYTES_MAX);
    }
}
