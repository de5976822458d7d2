//! The versions of a key, and the rules for merging them.
//!
//! ```text
//!   newest     {5:a} + {7:b}                    = {7:b}            the greater tag wins
//!   siblings   {c1.1:a} + {c2.1:b past c1.1}    = {c2.1:b}         b had seen a
//!              {c1.1:a} + {c2.1:b}              = {c1.1:a, c2.1:b} neither had seen the other
//! ```
//!
//! A tag pairs a timestamp or counter with a writer id, which makes it unique. If siblings are
//! kept, each version also carries its writer's causal context. These are the *dotted version
//! vectors* of Preguiça, Baquero, Almeida, Fonte & Gonçalves (2010). Plain per-server vectors
//! cannot represent two concurrent writes through one server.
//!
//! Limits: vectors never shrink. Values are numbers.

use crate::{base::debug_text::debug_text, protocols::prelude::*};
use serde::{Deserialize, Serialize};
use smallvec::SmallVec;
use std::fmt;

pub use crate::protocols::blocks::version_vector::{Tag, VersionVector};

/// The policy for concurrent versions.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SiblingPolicy {
    /// Keeps all versions for a reader to reconcile.
    Kept,
    /// Keeps only the version with the highest version tag (timestamp, then writer id).
    Dropped,
}

/// One written value.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Version {
    /// The write's timestamp and writer.
    pub tag: Tag,
    /// The written value.
    pub value: i64,
    /// The writer's causal context. Empty unless siblings are kept.
    pub past: VersionVector,
}

impl fmt::Debug for Version {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "value {} at {:?}", self.value, self.tag)
    }
}

/// The current versions of a key, sorted by tag. Multiple versions are siblings.
#[derive(Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Versions(SmallVec<[Version; 1]>);

debug_text!(Versions {
    Self(versions) => "{versions:?}";
});

impl Clone for Versions {
    #[inline]
    fn clone(&self) -> Self {
        match &self.0[..] {
            [only] => Self::of(only.clone()),
            _ => Self(self.0.clone()),
        }
    }
}

impl Versions {
    /// Creates a set with a single version.
    pub fn of(version: Version) -> Self {
        Self(SmallVec::from_buf([version]))
    }

    /// Returns whether there are no versions.
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Iterates over the versions in tag order.
    pub fn iter(&self) -> impl Iterator<Item = &Version> {
        self.0.iter()
    }

    /// Returns the tags, which anti-entropy compares.
    pub fn tags(&self) -> Vec<Tag> {
        self.0.iter().map(|version| version.tag).collect()
    }

    /// Returns the highest tag, or the minimum tag if there are no versions.
    pub fn newest(&self) -> Tag {
        self.0.last().map_or(Tag::default(), |version| version.tag)
    }

    /// Returns the value of the newest version, or 0 for a key that was never written.
    pub fn value(&self) -> i64 {
        self.0.last().map_or(0, |version| version.value)
    }

    /// Returns whether the newest version is a tombstone older than `life`.
    pub fn is_deleted(&self, life: Duration, now: Time) -> bool {
        let age = now.as_nanos().saturating_sub(self.newest().time);
        !self.is_empty() && self.value() == 0 && age > life.as_nanos()
    }

    /// Returns whether there are versions, and all of them are deletions.
    pub fn is_tombstone(&self) -> bool {
        !self.is_empty() && self.0.iter().all(|version| version.value == 0)
    }

    /// Returns whether one of `other`'s versions is among these, or is superseded by one of them.
    pub fn covers_any(&self, other: &Self, siblings: SiblingPolicy) -> bool {
        other.iter().any(|theirs| match siblings {
            SiblingPolicy::Dropped => theirs.tag <= self.newest(),
            SiblingPolicy::Kept => {
                self.iter().any(|mine| mine.tag == theirs.tag || mine.past.covers(theirs.tag))
            }
        })
    }

    /// Reports to the checkers that a replica stores these versions. The value 0 counts as absent.
    pub fn state(&self, key: u32, facts: &mut Facts) {
        let values = self.0.iter().map(|version| version.value).filter(|value| *value != 0);
        for (beside, value) in (0..).zip(values) {
            facts.emit(Fact::Holds { key, value, beside });
        }
        if self.0.iter().all(|version| version.value == 0) {
            facts.emit(Fact::Lacks { key });
        }
    }

    /// Returns the causal context of a client that reads these versions.
    pub fn seen(&self) -> VersionVector {
        let mut seen = VersionVector::default();
        for version in &self.0 {
            seen.join(&version.past);
            seen.add(version.tag);
        }
        seen
    }

    /// Returns a writer's highest counter in the versions and their causal contexts.
    pub fn counter(&self, writer: u32) -> u64 {
        self.seen().counter(writer)
    }

    /// Merges another replica's versions. Idempotent, commutative and associative.
    pub fn merge(&mut self, other: &Self, siblings: SiblingPolicy) {
        if let (SiblingPolicy::Dropped, [mine], [theirs]) =
            (siblings, &mut self.0[..], &other.0[..])
        {
            if mine.tag < theirs.tag {
                mine.clone_from(theirs);
            }
            return;
        }
        for version in &other.0 {
            match self.0.binary_search_by_key(&version.tag, |existing| existing.tag) {
                Ok(_) => {}
                Err(index) => self.0.insert(index, version.clone()),
            }
        }
        match siblings {
            SiblingPolicy::Dropped => drop(self.0.drain(..self.0.len().saturating_sub(1))),
            SiblingPolicy::Kept => self.drop_superseded(),
        }
    }

    fn drop_superseded(&mut self) {
        for index in (0..self.0.len()).rev() {
            let tag = self.0[index].tag;
            if self.0.iter().any(|version| version.past.covers(tag)) {
                self.0.remove(index);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    fn write(time: u64, writer: u32, value: i64, past: VersionVector) -> Versions {
        Versions::of(Version { tag: Tag { time, writer }, value, past })
    }

    /// Builds a write with an empty version vector, as from a client that has read nothing.
    fn blind(time: u64, writer: u32, value: i64) -> Versions {
        write(time, writer, value, VersionVector::default())
    }

    fn merged(parts: &[&Versions], siblings: SiblingPolicy) -> Versions {
        let mut all = Versions::default();
        for part in parts {
            all.merge(part, siblings);
        }
        all
    }

    fn values(versions: &Versions) -> Vec<i64> {
        versions.iter().map(|version| version.value).collect()
    }

    #[test]
    fn higher_tag_wins_in_any_merge_order() {
        let old = blind(5, 9, 50);
        let new = blind(7, 1, 70);
        assert_eq!(merged(&[&old, &new], SiblingPolicy::Dropped), new);
        assert_eq!(merged(&[&new, &old], SiblingPolicy::Dropped), new);
        assert_eq!(Versions::default().value(), 0);
    }

    #[test]
    fn write_supersedes_its_context_and_keeps_concurrent_siblings() {
        let first = blind(1, 1, 10);
        let successor = write(1, 2, 20, first.seen());
        let concurrent = blind(1, 3, 30);
        assert_eq!(values(&merged(&[&successor, &first], SiblingPolicy::Kept)), [20]);
        let both = merged(&[&first, &concurrent], SiblingPolicy::Kept);
        assert_eq!(values(&both), [10, 30]);
        let last = write(2, 2, 40, both.seen());
        assert_eq!(values(&merged(&[&last, &both, &successor], SiblingPolicy::Kept)), [20, 40]);
    }

    /// One server, three puts: k1 writes a, k2 writes b without having read, k1 writes c over a.
    #[test]
    fn three_puts_through_one_server_leave_two_siblings() {
        let a = blind(1, 1, 1);
        let b = blind(2, 1, 2);
        let c = write(3, 1, 3, a.seen());
        assert_eq!(values(&merged(&[&a, &b, &c], SiblingPolicy::Kept)), [2, 3]);
    }

    /// Generates the version sets that three coordinators send to replicas. Each holds a new write,
    /// which causally follows a random subset of earlier writes, and that coordinator's siblings.
    fn any_writes() -> impl Strategy<Value = Vec<Versions>> {
        let plan = (0..3_u32, prop::collection::vec(any::<bool>(), 8));
        prop::collection::vec(plan, 1..8).prop_map(|plan| {
            let mut existing = vec![Versions::default(); 3];
            let mut all: Vec<Versions> = Vec::new();
            for (nth, (writer, saw)) in plan.into_iter().enumerate() {
                let read = all.iter().zip(saw).filter(|(_, saw)| *saw).map(|(write, _)| write);
                let read: Vec<&Versions> = read.collect();
                let past = merged(&read, SiblingPolicy::Kept).seen();
                let existing = &mut existing[writer as usize];
                let number = existing.counter(writer) + 1;
                existing.merge(&write(number, writer, nth as i64, past), SiblingPolicy::Kept);
                all.push(existing.clone());
            }
            all
        })
    }

    proptest! {
        #![proptest_config(crate::base::property_tests::seeded(256))]
        #[test]
        fn merging_depends_neither_on_order_nor_on_repetition(
            (writes, order) in any_writes().prop_flat_map(|writes| {
                let count = writes.len();
                (Just(writes), prop::collection::vec(0..count, 0..20))
            }),
        ) {
            for siblings in [SiblingPolicy::Kept, SiblingPolicy::Dropped] {
                let all: Vec<&Versions> = writes.iter().collect();
                let expected = merged(&all, siblings);
                let mut shuffled: Vec<&Versions> = order.iter().map(|&at| &writes[at]).collect();
                shuffled.extend(all.iter().rev());
                prop_assert_eq!(&merged(&shuffled, siblings), &expected);
                let (left, right) = all.split_at(all.len() / 2);
                let halves = [merged(left, siblings), merged(right, siblings)];
                prop_assert_eq!(&merged(&[&halves[1], &halves[0]], siblings), &expected);
            }
        }
    }
}
