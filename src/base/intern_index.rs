//! A hash index for interning values that the caller stores.
//!
//! ```text
//!   hash ──▶ slot ──▶ id ──equal?──yes──▶ found
//!              └── next slot ◀──no        empty slot ──▶ new: the caller stores it under the next id
//! ```
//!
//! The index uses open addressing and doubles when half full. The owner stores the values in a flat
//! vector, so they need no individual allocations. `HashMap` has a nondeterministic order, and
//! `Table` would chase a pointer for every comparison.
//!
//! Limits: entries cannot be removed.

/// Maps hashes to dense ids.
#[derive(Clone, Debug, Default)]
pub(crate) struct InternIndex {
    /// Each slot holds an id plus one, or zero if it is empty.
    slots: Vec<u32>,
    len: u32,
}

impl InternIndex {
    /// Returns `Ok` with the id for which `is_same` holds, or assigns the next id and returns it as
    /// `Err`. `hash_of` rehashes existing entries when the index grows.
    pub(crate) fn find_or_add(
        &mut self,
        hash: u64,
        is_same: impl Fn(u32) -> bool,
        hash_of: impl Fn(u32) -> u64,
    ) -> Result<u32, u32> {
        if 2 * self.len as usize >= self.slots.len() {
            self.grow(hash_of);
        }
        let mask = self.slots.len() - 1;
        let mut slot = hash as usize & mask;
        while let Some(id) = self.slots[slot].checked_sub(1) {
            if is_same(id) {
                return Ok(id);
            }
            slot = (slot + 1) & mask;
        }
        self.len += 1;
        self.slots[slot] = self.len;
        Err(self.len - 1)
    }

    /// Returns the memory used, in 8-byte words.
    pub(crate) fn memory_words(&self) -> usize {
        size_of_val(&self.slots[..]) / size_of::<u64>()
    }

    #[cold]
    fn grow(&mut self, hash_of: impl Fn(u32) -> u64) {
        let capacity = (2 * self.slots.len()).max(64);
        self.slots.clear();
        self.slots.resize(capacity, 0);
        for id in 0..self.len {
            let mut slot = hash_of(id) as usize & (capacity - 1);
            while self.slots[slot] != 0 {
                slot = (slot + 1) & (capacity - 1);
            }
            self.slots[slot] = id + 1;
        }
    }
}

/// Hashes a slice of `u64`s, mixing the low bits well.
pub(crate) fn hash(words: &[u64]) -> u64 {
    let mix = |hash: u64, word: &u64| {
        let wide = u128::from(hash ^ word) * 0x9e37_79b9_7f4a_7c15;
        (wide >> 64) as u64 ^ wide as u64
    };
    words.iter().fold(0x243f_6a88_85a3_08d3, mix)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ids_are_stable_as_the_index_grows() {
        let mut index = InternIndex::default();
        let mut stored = Vec::new();
        for round in 0..2 {
            for value in 0..5_000_u64 {
                // Four values share each hash.
                let hash_of = |value: u64| hash(&[value / 4]);
                let found = index.find_or_add(
                    hash_of(value),
                    |id| stored[id as usize] == value,
                    |id| hash_of(stored[id as usize]),
                );
                if round == 0 {
                    assert_eq!(found, Err(value as u32));
                    stored.push(value);
                } else {
                    assert_eq!(found, Ok(value as u32));
                }
            }
        }
        assert!(index.slots.len() <= 4 * stored.len(), "the index stays small");
    }
}
