//! A tournament over slots: each has one key or none, and the least of all stands at the root.
//!
//! ```text
//!              3                set(slot, key) replays the matches on the way to the root
//!          3       5
//!        7   3   ·   5          the leaves are the slots
//! ```
//!
//! The way from a leaf to the root does not depend on the keys, so no branch is mispredicted, and a key can
//! be removed at once. A heap and a sorted vector mispredict about once for each key, and keep the cancelled.
//!
//! Limits: a change costs the logarithm of the most slots that were ever in use.

use std::hint::select_unpredictable;

/// The key of an empty slot.
pub(super) const EMPTY: u128 = u128::MAX;

/// Node `n` has the children `2n` and `2n + 1`; the second half of the nodes are the leaves.
#[derive(Clone, Debug)]
pub(super) struct Tournament(Vec<u128>);

impl Default for Tournament {
    fn default() -> Self {
        Self(vec![EMPTY; 2])
    }
}

impl Tournament {
    /// One empty slot; keeps the memory.
    pub(super) fn clear(&mut self) {
        self.0.truncate(2);
        self.0.fill(EMPTY);
    }

    #[inline]
    pub(super) fn slots(&self) -> usize {
        self.0.len() / 2
    }

    #[inline]
    pub(super) fn least(&self) -> u128 {
        self.0[1]
    }

    #[inline]
    pub(super) fn set(&mut self, slot: u32, mut key: u128) {
        let mut node = self.slots() + slot as usize;
        let (matches, _) = self.0.as_chunks_mut::<2>();
        while node > 1 {
            let (pair, side) = (&mut matches[node / 2], node % 2);
            let other = pair[side ^ 1];
            pair[side] = key;
            key = select_unpredictable(other < key, other, key);
            node /= 2;
        }
        matches[0][1] = key;
    }

    /// Doubles the slots.
    pub(super) fn grow(&mut self) {
        let slots = self.slots();
        self.0.extend_from_within(slots..);
        self.0.resize(4 * slots, EMPTY);
        for node in (1..2 * slots).rev() {
            self.0[node] = self.0[2 * node].min(self.0[2 * node + 1]);
        }
    }
}
