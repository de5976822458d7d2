//! The visited set: the key and the parent of every discovered state.
//!
//! ```text
//!   key ──hash_key─▶ slots: [ · 7 · 0 3 · ]      open addressing, load factor at most 5/8
//!                             │
//!                             ▼
//!   entries: chunks of { key 16, parent 4, ordinal 4 } in the order of discovery
//! ```
//!
//! A state takes 24 bytes plus 6.4 to 12.8 bytes of slots, at most 37 in total. Paths are rebuilt
//! from parent links. Entries are stored in chunks that never move, so memory does not double
//! during growth, and slots are rebuilt from the entries.
//!
//! The bits of a slot above the state id hold a hash tag, so a lookup reads few entries. Storing
//! entries directly in the slots would renumber all parents on growth. Nothing iterates in slot
//! order.

use super::model::Ordinal;
use crate::base::draws::fold_product;

const CHUNK_LEN: usize = 1 << 14;
const EMPTY: u32 = u32::MAX;

/// The maximum capacity of a visited set.
pub const STATES_MAX: u32 = u32::MAX - 1;

/// The index of a visited state, in order of discovery.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct StateId(pub u32);

#[derive(Clone, Copy, Debug)]
struct Entry {
    high: u64,
    low: u64,
    parent: u32,
    ordinal: Ordinal,
}

/// The result of [`VisitedSet::insert`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum InsertOutcome {
    /// The key was added.
    New(StateId),
    /// The key was already present.
    Known(StateId),
    /// The key is new, but the set is at capacity.
    Full,
}

/// A compact hash set of visited states, with parent links.
#[derive(Clone, Debug)]
pub struct VisitedSet {
    slots: Vec<u32>,
    chunks: Vec<Vec<Entry>>,
    used: u32,
    states_max: u32,
}

impl VisitedSet {
    /// Creates an empty set for up to `states_max` states, capped at [`STATES_MAX`].
    pub fn new(states_max: u32) -> Self {
        let states_max = states_max.min(STATES_MAX);
        Self { slots: vec![EMPTY; 64], chunks: Vec::new(), used: 0, states_max }
    }

    /// Returns the number of states.
    pub(crate) fn len(&self) -> u32 {
        self.used
    }

    /// Adds a key, first reached from `parent` by its successor `ordinal`; no parent for an
    /// initial state.
    #[inline]
    pub fn insert(
        &mut self,
        key: u128,
        parent: Option<StateId>,
        ordinal: Ordinal,
    ) -> InsertOutcome {
        let index = match self.find(key) {
            Ok(known) => return InsertOutcome::Known(known),
            Err(index) => index,
        };
        if self.used == self.states_max {
            return InsertOutcome::Full;
        }
        let id = self.used;
        let parent = parent.map_or(EMPTY, |parent| parent.0);
        self.push(Entry { high: (key >> 64) as u64, low: key as u64, parent, ordinal });
        self.slots[index] = self.home_slot(key).1 | id;
        if self.used as usize * 8 > self.slots.len() * 5 {
            self.grow();
        }
        InsertOutcome::New(StateId(id))
    }

    /// Whether the set has this key.
    pub fn contains(&self, key: u128) -> bool {
        self.find(key).is_ok()
    }

    /// Returns the key of a visited state.
    ///
    /// # Panics
    /// If `id` is not from this set. The same applies to the other methods that take an id.
    pub fn key(&self, id: StateId) -> u128 {
        let entry = self.entry(id.0);
        u128::from(entry.high) << 64 | u128::from(entry.low)
    }

    /// Returns a state's parent and the ordinal of the transition from it. An initial state has no
    /// parent, and its ordinal is its index.
    pub fn origin(&self, id: StateId) -> (Option<StateId>, Ordinal) {
        let entry = self.entry(id.0);
        ((entry.parent != EMPTY).then_some(StateId(entry.parent)), entry.ordinal)
    }

    /// Returns the states on the path to `id`, starting with an initial state.
    pub fn ancestry(&self, id: StateId) -> Vec<StateId> {
        let mut ids: Vec<StateId> =
            std::iter::successors(Some(id), |id| self.origin(*id).0).collect();
        ids.reverse();
        ids
    }

    /// Returns the allocated memory, in bytes.
    pub fn bytes(&self) -> u64 {
        let entries: usize = self.chunks.iter().map(Vec::capacity).sum();
        let slots = self.slots.capacity() * size_of::<u32>();
        (entries * size_of::<Entry>() + slots) as u64
    }

    /// Returns the key's state, or the empty slot in which to insert it.
    #[inline]
    fn find(&self, key: u128) -> Result<StateId, usize> {
        let high = (key >> 64) as u64;
        let low = key as u64;
        let mask = self.slots.len() - 1;
        let (mut index, tag) = self.home_slot(key);
        loop {
            let slot = self.slots[index];
            if slot == EMPTY {
                return Err(index);
            }
            let id = slot ^ tag;
            if id as usize <= mask && (self.entry(id).low, self.entry(id).high) == (low, high) {
                return Ok(StateId(id));
            }
            index = (index + 1) & mask;
        }
    }

    /// Returns the first slot to probe for a key, and the key's hash tag.
    #[inline]
    fn home_slot(&self, key: u128) -> (usize, u32) {
        let hash = hash_key((key >> 64) as u64, key as u64);
        let mask = self.slots.len() - 1;
        (hash as usize & mask, (hash >> 32) as u32 & !(mask as u32))
    }

    /// Reads the slots of keys that are about to be inserted, so that their cache misses overlap.
    #[inline]
    pub(super) fn prefetch(&self, keys: impl Iterator<Item = u128>) {
        std::hint::black_box(keys.fold(0, |all, key| all ^ self.slots[self.home_slot(key).0]));
    }

    #[inline]
    fn entry(&self, id: u32) -> &Entry {
        &self.chunks[id as usize / CHUNK_LEN][id as usize % CHUNK_LEN]
    }

    #[inline]
    fn push(&mut self, entry: Entry) {
        if (self.used as usize).is_multiple_of(CHUNK_LEN) {
            self.chunks.push(self.new_chunk());
        }
        self.chunks.last_mut().expect("a chunk was added").push(entry);
        self.used += 1;
    }

    /// Allocates a chunk. The first one grows on demand, to keep small sets small.
    fn new_chunk(&self) -> Vec<Entry> {
        if self.chunks.is_empty() { Vec::new() } else { Vec::with_capacity(CHUNK_LEN) }
    }

    /// Doubles the slots and rehashes all entries. The old slots are freed first.
    #[cold]
    fn grow(&mut self) {
        let size = self.slots.len() * 2;
        self.slots = Vec::new();
        self.slots = vec![EMPTY; size];
        for id in 0..self.used {
            if id % 64 == 0 {
                self.prefetch((id..self.used).take(64).map(|id| self.key(StateId(id))));
            }
            let (mut index, tag) = self.home_slot(self.key(StateId(id)));
            while self.slots[index] != EMPTY {
                index = (index + 1) & (size - 1);
            }
            self.slots[index] = tag | id;
        }
    }
}

/// Mixes a key, since bit-packed keys are not uniformly distributed.
#[inline]
fn hash_key(high: u64, low: u64) -> u64 {
    fold_product(low ^ 0x9E37_79B9_7F4A_7C15, high ^ 0xE703_7ED1_A0B4_28DB)
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;
    use std::collections::BTreeMap;

    fn keys() -> impl Strategy<Value = Vec<u128>> {
        // A few small keys that repeat, and keys that differ in only one half.
        let small = (0..40_u128).boxed();
        let high = (0..40_u128).prop_map(|key| key << 64).boxed();
        prop::collection::vec(prop_oneof![small, high, any::<u128>()], 0..600)
    }

    proptest! {
        #![proptest_config(crate::base::property_tests::seeded(256))]
        #[test]
        fn the_visited_set_maps_keys_to_discovery_order(keys in keys(), room in 1..400_u32) {
            let mut seen = VisitedSet::new(room);
            let mut model: BTreeMap<u128, u32> = BTreeMap::new();
            for (time, &key) in keys.iter().enumerate() {
                let parent = (!model.is_empty()).then(|| StateId(seen.len() - 1));
                let inserted = seen.insert(key, parent, Ordinal(time as u32));
                let known = model.get(&key).map(|&id| InsertOutcome::Known(StateId(id)));
                let room = model.len() < room as usize;
                let new = if room { InsertOutcome::New(StateId(model.len() as u32)) } else { InsertOutcome::Full };
                prop_assert_eq!(inserted, known.unwrap_or(new));
                if let InsertOutcome::New(id) = inserted {
                    model.insert(key, id.0);
                    prop_assert_eq!(seen.origin(id), (parent, Ordinal(time as u32)));
                }
            }
            prop_assert_eq!(seen.len() as usize, model.len());
            for (&key, &id) in &model {
                prop_assert_eq!(seen.key(StateId(id)), key);
                prop_assert_eq!(seen.find(key).ok(), Some(StateId(id)));
                prop_assert_eq!(seen.ancestry(StateId(id)).len(), id as usize + 1);
            }
            prop_assert!(!seen.contains(u128::MAX - 7) || model.contains_key(&(u128::MAX - 7)));
        }
    }

    #[test]
    fn a_state_costs_at_most_forty_bytes() {
        let mut seen = VisitedSet::new(STATES_MAX);
        for key in 0..1_000_000_u128 {
            seen.insert(key * 3, None, Ordinal(0));
            let count = u64::from(seen.len());
            let slack = (CHUNK_LEN * size_of::<Entry>()) as u64;
            assert!(
                seen.bytes() <= 40 * count + slack,
                "expected about 40 bytes per key at most, got {} bytes for {count} keys",
                seen.bytes()
            );
        }
    }
}
