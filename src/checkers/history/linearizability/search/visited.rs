//! The visited set of the linearizability search, stored compactly in one vector.
//!
//! ```text
//!   configuration = prefix length, state │ completed-call bits │ indeterminate-call bits
//!                   └────────── shared within a group ─────────┘ └ a subset subsumes its supersets
//! ```
//!
//! Subsumption is checked only approximately. A group can have almost as many minimal sets as sets,
//! and scanning them all would cost more than it saves.

use super::StateId;
use crate::base::{
    intern_index::{InternIndex, hash},
    list::List,
};

/// The visited configurations, each `stride` words long: the state and completed calls, then the
/// indeterminate calls.
///
/// Indeterminate calls are optional. If two configurations differ only in those, the one with a
/// subset of them allows every continuation of the other and subsumes it. Only the most recent
/// configurations of a group are checked for this.
pub(super) struct VisitedSet {
    completed_words: usize,
    stride: usize,
    words: List<u64>,
    index: InternIndex,
    /// Indexes groups of search states that differ only in calls with unknown outcomes. `last`
    /// holds each group's newest state, and `before` links to older ones.
    groups: InternIndex,
    last: List<u32>,
    before: List<u32>,
}

/// The number of recent similar search states that are checked for making a new one redundant.
const SUBSUMPTION_CHECKS_MAX: usize = 16;
/// The sentinel index for no configuration (search state).
const NONE: u32 = u32::MAX;

impl VisitedSet {
    pub(super) fn new(completed_words: usize, stride: usize) -> Self {
        let index = InternIndex::default();
        let groups = InternIndex::default();
        let words = List::new();
        let last = List::new();
        let before = List::new();
        Self { completed_words, stride, words, index, groups, last, before }
    }

    /// Returns the memory used, in 8-byte words.
    pub(super) fn memory_words(&self) -> usize {
        let links = size_of_val(&self.last[..]) + size_of_val(&self.before[..]);
        self.words.len()
            + self.index.memory_words()
            + self.groups.memory_words()
            + links / size_of::<u64>()
    }

    /// Inserts a search state. Returns false if it was already visited or a visited state subsumes
    /// it.
    pub(super) fn insert(
        &mut self,
        prefix_len: u32,
        state: StateId,
        linearized_bits: &[u64],
    ) -> bool {
        let len = self.words.len();
        self.words.push(u64::from(prefix_len) << 32 | u64::from(state));
        self.words.extend_from_slice(linearized_bits);
        let id = (len / self.stride) as u32;
        let is_new = if self.completed_words == self.stride {
            self.insert_exact(id)
        } else {
            self.insert_unless_subsumed(id)
        };
        if !is_new {
            self.words.truncate(len);
        }
        is_new
    }

    fn insert_exact(&mut self, id: u32) -> bool {
        let words = &self.words;
        let stride = self.stride;
        let at = |id| entry(words, stride, id);
        let is_same = |known| at(known) == at(id);
        self.index.find_or_add(hash(at(id)), is_same, |known| hash(at(known))).is_err()
    }

    /// Adds a configuration to its group unless it is a duplicate or a recent member subsumes it.
    fn insert_unless_subsumed(&mut self, id: u32) -> bool {
        let words = &self.words;
        let stride = self.stride;
        let last = &self.last;
        let at = |id| entry(words, stride, id).split_at(self.completed_words);
        let (completed, indeterminate) = at(id);
        let group_key = |group: u32| at(last[group as usize]).0;
        let is_same = |group| group_key(group) == completed;
        let group =
            self.groups.find_or_add(hash(completed), is_same, |group| hash(group_key(group)));
        let before = group.map_or(NONE, |group| last[group as usize]);
        let mut candidate = before;
        for _ in 0..SUBSUMPTION_CHECKS_MAX {
            if candidate == NONE {
                break;
            }
            if at(candidate)
                .1
                .iter()
                .zip(indeterminate)
                .all(|(fewer, indeterminate)| fewer & !indeterminate == 0)
            {
                return false;
            }
            candidate = self.before[candidate as usize];
        }
        if !self.insert_exact(id) {
            return false;
        }
        self.before.push(before);
        match group {
            Ok(group) => self.last[group as usize] = id,
            Err(_) => self.last.push(id),
        }
        true
    }
}

fn entry(words: &[u64], stride: usize, id: u32) -> &[u64] {
    &words[id as usize * stride..(id as usize + 1) * stride]
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn visited_configurations_count_towards_memory() {
        let mut visited = VisitedSet::new(2, 2);
        for state in 0..100 {
            assert!(visited.insert(0, state, &[0]));
        }
        assert_eq!(visited.memory_words(), 200 + 256 / 2);
        let mut visited = VisitedSet::new(1, 2);
        for state in 0..100 {
            assert!(visited.insert(0, state, &[0]));
        }
        assert_eq!(visited.memory_words(), 200 + 2 * 256 / 2 + 2 * 100 / 2);
    }

    #[test]
    fn subset_of_indeterminate_calls_subsumes_a_configuration() {
        let mut visited = VisitedSet::new(2, 3);
        let mut is_new = |completed, unknown| visited.insert(7, 1, &[completed, unknown]);
        assert!(is_new(0b1, 0b0110));
        assert!(!is_new(0b1, 0b0110), "the same set must count as visited");
        assert!(!is_new(0b1, 0b1110), "a superset of a visited set must count as visited");
        assert!(is_new(0b1, 0b1100), "a set that is neither subset nor superset must be unvisited");
        assert!(is_new(0b1, 0b0100), "a strict subset of a visited set must be unvisited");
        assert!(!is_new(0b1, 0b0101), "a superset of 0b0100 must now count as visited");
        assert!(is_new(0b0, 0b0110), "a different set of completed calls must be unvisited");
        assert!(visited.insert(8, 1, &[0b1, 0b0110]) && visited.insert(7, 2, &[0b1, 0b0110]));
    }

    #[test]
    fn duplicates_are_detected_in_large_groups() {
        let mut visited = VisitedSet::new(1, 2);
        for round in 0..2 {
            for unknown in (0..1_u64 << 10).filter(|calls| calls.count_ones() == 5) {
                assert_eq!(visited.insert(0, 0, &[unknown]), round == 0);
            }
        }
    }
}
