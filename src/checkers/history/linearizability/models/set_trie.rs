//! Hash-consed sets of small integers.
//!
//! ```text
//!   {2} of 4      node ──┬── left {0,1}: 0 = none
//!                        └── right {2,3} ──┬── 2: 1 = all       with or without one element:
//!                                          └── 3: 0 = none      one new node per level
//! ```
//!
//! A set is a binary trie in which equal subtrees are shared. Sets therefore compare by id, and
//! adding an element copies only one path. Bitsets would take 12 MB for 10,000 states of 10,000
//! elements.
//!
//! Limits: sets are never freed.

use crate::base::intern_index::{InternIndex, hash};

/// The id of an interned set, valid only within its trie.
pub(crate) type SetId = u32;

/// The empty set.
pub(crate) const EMPTY_SET: SetId = 0;
/// The leaf for a present element.
const PRESENT: SetId = 1;

/// The store of all interned subsets of `0..2^levels`.
#[derive(Clone, Debug)]
pub(crate) struct SetTrie {
    levels: u32,
    /// The children of each node. The first two entries are unused placeholders.
    nodes: Vec<[SetId; 2]>,
    index: InternIndex,
}

impl SetTrie {
    /// Creates a trie for subsets of `0..elements` that contains only the empty set.
    pub(crate) fn new(elements: usize) -> Self {
        let levels = elements.next_power_of_two().trailing_zeros();
        let mut subsets = Self {
            levels,
            nodes: vec![[EMPTY_SET; 2], [PRESENT; 2]],
            index: InternIndex::default(),
        };
        for nodes in [EMPTY_SET, PRESENT] {
            let added = subsets.index.find_or_add(0, |_| false, |_| 0);
            assert_eq!(added, Err(nodes), "a new index begins at zero");
        }
        subsets
    }

    /// Returns whether `set` contains `element`.
    pub(crate) fn contains(&self, mut set: SetId, element: u32) -> bool {
        for level in (0..self.levels).rev() {
            if set == EMPTY_SET {
                return false;
            }
            set = self.nodes[set as usize][(element >> level & 1) as usize];
        }
        set == PRESENT
    }

    /// Returns `set` with `element` added.
    pub(crate) fn with(&mut self, set: SetId, element: u32) -> SetId {
        self.with_leaf(set, element, self.levels, PRESENT)
    }

    /// Returns `set` with `element` removed.
    pub(crate) fn without(&mut self, set: SetId, element: u32) -> SetId {
        self.with_leaf(set, element, self.levels, EMPTY_SET)
    }

    fn with_leaf(&mut self, set: SetId, element: u32, level: u32, leaf: SetId) -> SetId {
        let Some(below) = level.checked_sub(1) else { return leaf };
        let mut halves = if set == EMPTY_SET { [EMPTY_SET; 2] } else { self.nodes[set as usize] };
        let half = (element >> below & 1) as usize;
        halves[half] = self.with_leaf(halves[half], element, below, leaf);
        self.intern_node(halves)
    }

    fn intern_node(&mut self, halves: [SetId; 2]) -> SetId {
        if halves == [EMPTY_SET; 2] {
            return EMPTY_SET;
        }
        let nodes = &mut self.nodes;
        let found = self.index.find_or_add(
            hash_of(halves),
            |id| id > PRESENT && nodes[id as usize] == halves,
            |id| hash_of(nodes[id as usize]),
        );
        found.unwrap_or_else(|id| {
            nodes.push(halves);
            id
        })
    }

    /// Returns the memory used, in 8-byte words.
    pub(crate) fn memory_words(&self) -> usize {
        size_of_val(&self.nodes[..]) / size_of::<u64>() + self.index.memory_words()
    }
}

fn hash_of([left, right]: [SetId; 2]) -> u64 {
    hash(&[u64::from(left) << 32 | u64::from(right)])
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;
    use std::collections::BTreeSet;

    proptest! {
        #![proptest_config(crate::base::property_tests::seeded(256))]
        #[test]
        fn interned_sets_behave_like_btree_sets(
            elements in 1..40_u32,
            steps in prop::collection::vec((any::<bool>(), any::<u32>()), 0..60),
        ) {
            let mut subsets = SetTrie::new(elements as usize);
            let mut subset = EMPTY_SET;
            let mut model = BTreeSet::new();
            for (put, element) in steps {
                let element = element % elements;
                if put {
                    subset = subsets.with(subset, element);
                    model.insert(element);
                } else {
                    subset = subsets.without(subset, element);
                    model.remove(&element);
                }
                for element in 0..elements {
                    prop_assert_eq!(subsets.contains(subset, element), model.contains(&element));
                }
                let rebuilt = model.iter().fold(EMPTY_SET, |set, &element| subsets.with(set, element));
                prop_assert_eq!(rebuilt, subset, "equal sets share an id");
            }
        }
    }
}
