//! Hash-consed sequences of values, stored as a trie.
//!
//! ```text
//!   0 = [] ──1──▶ [1] ──2──▶ [1,2]        pushed: a child      popped: the parent
//!     └────2──▶ [2] ◀╌╌╌╌╌╌╌╌╌┘ rest       rest: without the first element, memoized
//! ```
//!
//! The search compares states constantly. Interned sequences compare by id and share their
//! prefixes, whereas vectors would copy all elements for each state.
//!
//! Limits: sequences are never freed.

use crate::{
    base::intern_index::{InternIndex, hash},
    checkers::history::calls::Value,
};

/// The id of an interned sequence.
pub(crate) type SequenceId = u32;

/// The empty sequence.
pub(crate) const EMPTY: SequenceId = 0;

const UNKNOWN: u32 = u32::MAX;

/// The store of all interned sequences.
#[derive(Clone, Debug)]
pub(crate) struct SequenceTrie {
    nodes: Vec<Node>,
    index: InternIndex,
}

#[derive(Clone, Copy, Debug)]
struct Node {
    parent: SequenceId,
    last: Value,
    first: Value,
    length: u32,
    rest: SequenceId,
}

impl SequenceTrie {
    /// Creates a trie that contains only the empty sequence.
    pub(crate) fn new() -> Self {
        let null = Value::NOTHING;
        let empty = Node { parent: EMPTY, last: null, first: null, length: 0, rest: UNKNOWN };
        let mut sequences = Self { nodes: vec![empty], index: InternIndex::default() };
        // Reserve id 0 for the empty sequence.
        let added = sequences.index.find_or_add(hash_of(&empty), |_| false, |_| 0);
        assert_eq!(added, Err(EMPTY), "a new index begins at zero");
        sequences
    }

    /// Returns the id that the next new sequence will get.
    pub(crate) fn next_id(&self) -> SequenceId {
        self.nodes.len() as SequenceId
    }

    /// Returns `parent` with `last` appended.
    pub(crate) fn pushed(&mut self, parent: SequenceId, last: Value) -> SequenceId {
        let before = self.nodes[parent as usize];
        let first = if before.length == 0 { last } else { before.first };
        let node = Node { parent, last, first, length: before.length + 1, rest: UNKNOWN };
        let nodes = &mut self.nodes;
        let found = self.index.find_or_add(
            hash_of(&node),
            |id| {
                let known = &nodes[id as usize];
                known.parent == parent && known.last == last && known.length == node.length
            },
            |id| hash_of(&nodes[id as usize]),
        );
        found.unwrap_or_else(|id| {
            nodes.push(node);
            id
        })
    }

    /// Returns `sequence` with `elements` appended.
    pub(crate) fn extended(&mut self, sequence: SequenceId, elements: &[Value]) -> SequenceId {
        elements.iter().fold(sequence, |sequence, &element| self.pushed(sequence, element))
    }

    /// Splits off the last element, or returns `None` if the sequence is empty.
    pub(crate) fn popped(&self, sequence: SequenceId) -> Option<(Value, SequenceId)> {
        let node = self.nodes[sequence as usize];
        (node.length > 0).then_some((node.last, node.parent))
    }

    /// Splits off the first element, or returns `None` if the sequence is empty.
    pub(crate) fn shifted(&mut self, sequence: SequenceId) -> Option<(Value, SequenceId)> {
        let first = self.nodes[sequence as usize].first;
        if self.nodes[sequence as usize].length == 0 {
            return None;
        }
        // Walk up to an ancestor with a memoized `rest`, then fill it in on the way down.
        let mut ancestors = Vec::new();
        let mut at = sequence;
        let mut rest = loop {
            let node = self.nodes[at as usize];
            if node.rest != UNKNOWN {
                break node.rest;
            }
            ancestors.push(at);
            if node.length == 1 {
                break EMPTY;
            }
            at = node.parent;
        };
        while let Some(at) = ancestors.pop() {
            let node = self.nodes[at as usize];
            if node.length > 1 {
                rest = self.pushed(rest, node.last);
            }
            self.nodes[at as usize].rest = rest;
        }
        Some((first, rest))
    }

    pub(crate) fn elements(&self, mut sequence: SequenceId) -> Vec<Value> {
        let mut elements = Vec::new();
        while let Some((last, before)) = self.popped(sequence) {
            elements.push(last);
            sequence = before;
        }
        elements.reverse();
        elements
    }

    pub(crate) fn length(&self, sequence: SequenceId) -> u32 {
        self.nodes[sequence as usize].length
    }

    /// Returns the memory used, in 8-byte words.
    pub(crate) fn memory_words(&self) -> usize {
        size_of_val(&self.nodes[..]) / size_of::<u64>() + self.index.memory_words()
    }
}

fn hash_of(node: &Node) -> u64 {
    hash(&[u64::from(node.parent), node.last.to_bits(), u64::from(node.length)])
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    fn value(id: i64) -> Value {
        Value::number(id).expect("the number fits in a `Value`")
    }

    proptest! {
        #![proptest_config(crate::base::property_tests::seeded(256))]
        #[test]
        fn sequences_behave_like_vectors(steps in prop::collection::vec(0..6_i64, 0..60)) {
            let mut sequences = SequenceTrie::new();
            let mut sequence = EMPTY;
            let mut model = Vec::new();
            for step in steps {
                match step {
                    0 => {
                        let popped = sequences.popped(sequence);
                        prop_assert_eq!(popped.map(|(last, _)| last), model.pop());
                        sequence = popped.map_or(EMPTY, |(_, before)| before);
                    }
                    1 => {
                        let shifted = sequences.shifted(sequence);
                        let first = (!model.is_empty()).then(|| model.remove(0));
                        prop_assert_eq!(shifted.map(|(first, _)| first), first);
                        sequence = shifted.map_or(EMPTY, |(_, rest)| rest);
                    }
                    pushed => {
                        sequence = sequences.pushed(sequence, value(pushed));
                        model.push(value(pushed));
                    }
                }
                prop_assert_eq!(&sequences.elements(sequence), &model);
                prop_assert_eq!(sequences.length(sequence) as usize, model.len());
                prop_assert_eq!(sequences.extended(EMPTY, &model), sequence, "equal sequences share an id");
            }
        }
    }
}
