//! Rows as state-based CRDTs: the versions of one key, and how they merge.
//!
//! ```text
//!   local change    {a, b} ── superseded versions are dropped ──▶ {c}      seen: m1 3, m2 1
//!   merge with a peer's row
//!     Beside   {a} + {b}         = {a, b}     concurrent
//!              {a} + {c} after a = {c}        the peer had seen a, and superseded it
//!     Latest   {a@5} + {b@7}     = {b@7}      the later timestamp
//! ```
//!
//! Each master numbers its changes, and a row's version vector records which ones it includes. A
//! change that the vector covers but the row does not contain has been superseded, so there are no
//! per-item tombstones, which would grow without bound. Merging is associative, commutative and
//! idempotent, so reordered and duplicate messages are harmless. After Shapiro, Preguiça, Baquero &
//! Zawirski (2011), and Bieniusa et al. (2012) for sets without tombstones.
//!
//! A client may retry a request at another master. If retries are enabled, a row therefore also
//! records the requests applied to it.
//!
//! Limits: an empty row keeps its version vector, and request ids are kept forever.

use crate::{
    base::{debug_text::debug_text, table::Set},
    protocols::{
        blocks::version_vector::{Tag, VersionVector},
        prelude::*,
    },
};
use serde::{Deserialize, Serialize};

/// A change's timestamp, from its master's physical or hybrid logical clock.
#[derive(Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename = "Stamp")]
pub struct HybridTimestamp {
    /// The physical component, in nanoseconds.
    pub time: u64,
    /// The logical component, which orders causally related changes with the same `time`.
    pub count: u32,
}

debug_text!(HybridTimestamp {
    Self { time, count } => "{:?}+{count:?}", crate::base::time::Time::from_nanos(*time);
});

/// The value stored in a version.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename = "Written")]
pub enum VersionValue {
    /// Sorted items: a single value, a cart, or none after a deletion.
    Items(List<i64>),
    /// One master's total increments and total decrements of a PN-counter.
    Count(i64, i64),
}

debug_text!(VersionValue {
    Self::Items(items) => "{items:?}";
    Self::Count(added, subtracted) => "Count(added {added:?}, subtracted {subtracted:?})";
});

/// A version of a row that has not been superseded.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Version {
    /// The change's unique id (its dot in a dotted version vector): master id and sequence number.
    pub tag: Tag,
    stamp: HybridTimestamp,
    /// The value that the change wrote.
    pub written: VersionValue,
}

debug_text!(Version {
    Self { tag, stamp, written } => "({written:?}, tag {tag:?}, at {stamp:?})";
});

/// The replicated state of one key.
#[derive(Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Row {
    /// The version vector of all changes included in the row.
    seen: VersionVector,
    /// The live versions, sorted by tag.
    versions: List<Version>,
    /// The applied requests. Recorded only if clients may retry.
    #[serde(default, skip_serializing_if = "Set::is_empty")]
    requests: Set<AppliedRequest>,
}

debug_text!(Row {
    Self { seen, versions, requests } =>
        "({versions:?}, version vector {seen:?}, requests {requests:?})";
});

/// A deduplication entry for a request applied to a row.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename = "Done")]
pub struct AppliedRequest {
    /// The request's id, which is the same at every master.
    pub request: OpId,
    /// The change that applied the request.
    pub change: Tag,
    /// The amount that the change added to a counter.
    pub added: i64,
}

debug_text!(AppliedRequest {
    Self { request, change, added } => "({request:?}, tag {change:?}, added {added:?})";
});

/// The conflict resolution policy for concurrent versions.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum MergeRule {
    /// Keep all versions as siblings.
    #[doc(alias = "siblings")]
    Beside,
    /// Keep the latest timestamp, breaking ties by the higher writer id.
    #[doc(alias = "last write wins")]
    Latest,
    /// Deliberately incorrect: break timestamp ties in favour of the local version.
    LatestOrMine,
    /// Deliberately incorrect: keep the version that arrives last.
    LastToCome,
    /// Deliberately incorrect: always keep the local version.
    Mine,
}

impl Row {
    /// Whether the row has no items.
    pub fn is_empty(&self) -> bool {
        self.versions.iter().all(|version| version.written == VersionValue::Items(List::new()))
    }

    /// Returns the row's version vector.
    pub fn seen(&self) -> &VersionVector {
        &self.seen
    }

    /// Whether `request` was applied to the row, locally or through a merge.
    pub fn has_done(&self, request: OpId) -> bool {
        self.requests.iter().any(|applied| applied.request == request)
    }

    /// Records an applied request for deduplication.
    pub fn remember(&mut self, applied: AppliedRequest) {
        self.requests.insert(applied);
    }

    /// Drops duplicates of superseded changes. If two masters applied the same request
    /// concurrently, superseding either change supersedes both.
    pub fn drop_repeated(&mut self) {
        let is_superseded = |applied: &&AppliedRequest| {
            !self.versions.iter().any(|existing| existing.tag == applied.change)
        };
        let superseded: List<OpId> =
            self.requests.iter().filter(is_superseded).map(|applied| applied.request).collect();
        let superseded =
            self.requests.iter().filter(|applied| superseded.contains(&applied.request));
        let superseded: List<Tag> = superseded.map(|applied| applied.change).collect();
        self.versions.retain(|existing| !superseded.contains(&existing.tag));
    }

    /// Returns the highest timestamp among the live versions.
    pub fn latest(&self) -> HybridTimestamp {
        self.versions.iter().map(|version| version.stamp).max().unwrap_or_default()
    }

    /// Returns the tags of the versions that match `predicate`.
    pub fn tags(&self, predicate: impl Fn(&Version) -> bool) -> List<Tag> {
        self.versions
            .iter()
            .filter(|version| predicate(version))
            .map(|version| version.tag)
            .collect()
    }

    /// Returns a master's total increments and decrements of a counter.
    pub fn count_of(&self, master: u32) -> (i64, i64) {
        let own = self.versions.iter().find(|version| version.tag.writer == master);
        match own.map(|version| &version.written) {
            Some(VersionValue::Count(increments, decrements)) => (*increments, *decrements),
            Some(VersionValue::Items(_)) | None => (0, 0),
        }
    }

    /// Returns the row's visible contents: the multiset union of all carts, or the counter's value.
    pub fn items(&self) -> List<i64> {
        let mut items = List::new();
        let mut sum = None;
        for version in &self.versions {
            match &version.written {
                VersionValue::Items(more) => items = union_by_maximum(&items, more),
                VersionValue::Count(increments, decrements) => {
                    *sum.get_or_insert(0) += increments - decrements;
                }
            }
        }
        // A request applied by two masters counts only once.
        let next = self.requests.iter().skip(1);
        let repeated =
            self.requests.iter().zip(next).filter(|(one, next)| one.request == next.request);
        let double_counted: i64 = repeated.map(|(_, next)| next.added).sum();
        items.extend(sum.map(|sum| sum - double_counted));
        items
    }

    /// Applies a local change and returns its tag. Removes the `superseded` versions and adds
    /// `written`, if any.
    pub fn change(
        &mut self,
        (master, stamp): (u32, HybridTimestamp),
        superseded: &[Tag],
        written: Option<VersionValue>,
        rule: MergeRule,
    ) -> Tag {
        let tag = Tag { time: self.seen.counter(master) + 1, writer: master };
        self.seen.add(tag);
        self.versions.retain(|version| !superseded.contains(&version.tag));
        self.resolve_conflicts(
            written.map(|written| Version { tag, stamp, written }).into_iter(),
            rule,
        );
        tag
    }

    /// Merges another master's state of the row into this one.
    pub fn merge(&mut self, other: &Self, rule: MergeRule) {
        let survives = |version: &Version| {
            !other.seen.covers(version.tag)
                || other.versions.iter().any(|theirs| theirs.tag == version.tag)
        };
        self.versions.retain(survives);
        let unseen = other.versions.iter().filter(|version| !self.seen.covers(version.tag));
        let unseen: List<Version> = unseen.cloned().collect();
        self.resolve_conflicts(unseen.into_iter(), rule);
        self.seen.join(&other.seen);
        self.requests.extend(other.requests.iter().copied());
    }

    fn resolve_conflicts(&mut self, unseen: impl Iterator<Item = Version>, rule: MergeRule) {
        for new in unseen {
            let is_overwritten = |existing: &Version| match rule {
                MergeRule::Beside | MergeRule::Mine => false,
                MergeRule::Latest => {
                    (existing.stamp, existing.tag.writer) <= (new.stamp, new.tag.writer)
                }
                MergeRule::LatestOrMine => existing.stamp < new.stamp,
                MergeRule::LastToCome => true,
            };
            self.versions.retain(|existing| !is_overwritten(existing));
            if rule == MergeRule::Beside || self.versions.is_empty() {
                let index = self.versions.partition_point(|existing| existing.tag < new.tag);
                self.versions.insert(index, new);
            }
        }
    }
}

/// Returns the multiset union of two sorted lists: each item with the higher of its two counts.
fn union_by_maximum(one: &[i64], other: &[i64]) -> List<i64> {
    let mut all = List::new();
    let mut rest = other;
    for item in one {
        let before = rest.partition_point(|theirs| theirs < item);
        all.extend_from_slice(&rest[..before]);
        all.push(*item);
        rest = rest[before..].strip_prefix(&[*item]).unwrap_or(&rest[before..]);
    }
    all.extend_from_slice(rest);
    all
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    #[test]
    fn union_by_maximum_takes_higher_count_of_each_item() {
        assert_eq!(union_by_maximum(&[1, 1, 3], &[1, 2, 3, 3]), [1, 1, 2, 3, 3]);
        assert_eq!(union_by_maximum(&[], &[4]), [4]);
    }

    /// A master, a timestamp and an action code that selects merge, delete, overwrite or add.
    type Step = (u32, u64, u8);

    /// Runs `steps` on three masters and returns every intermediate row.
    fn intermediate_rows(steps: &[Step], rule: MergeRule) -> List<Row> {
        let mut rows = vec![Row::default(); 3];
        let mut all = List::from([Row::default()]);
        for (nth, &(master, time, action)) in steps.iter().enumerate() {
            let at = master as usize;
            if action < 3 {
                let other = rows[usize::from(action)].clone();
                rows[at].merge(&other, rule);
            } else {
                let written = (action != 3).then(|| VersionValue::Items(List::from([nth as i64])));
                let stamp = HybridTimestamp { time, count: 0 };
                let replaced = rows[at].tags(|_| action < 6 && rule == MergeRule::Beside);
                rows[at].change((master, stamp), &replaced, written, rule);
            }
            all.push(rows[at].clone());
        }
        all
    }

    fn merged<'a>(rows: impl IntoIterator<Item = &'a Row>, rule: MergeRule) -> Row {
        rows.into_iter().fold(Row::default(), |mut all, row| {
            all.merge(row, rule);
            all
        })
    }

    proptest! {
        #![proptest_config(crate::base::property_tests::seeded(256))]
        #[test]
        fn request_applied_at_several_masters_counts_once(
            steps in prop::collection::vec((0..3_usize, 0..3_usize, 1..6_u32), 1..30),
        ) {
            let mut rows = vec![Row::default(); 3];
            let mut applied = Set::new();
            for (at, other, request) in steps {
                let row = &mut rows[at];
                if other != at {
                    let other = rows[other].clone();
                    rows[at].merge(&other, MergeRule::Beside);
                } else if !row.has_done(OpId(request)) {
                    let me = at as u32;
                    let added = i64::from(request);
                    let counted = VersionValue::Count(row.count_of(me).0 + added, 0);
                    let before = row.tags(|version| version.tag.writer == me);
                    let author = (me, HybridTimestamp::default());
                    let change = row.change(author, &before, Some(counted), MergeRule::Beside);
                    row.remember(AppliedRequest { request: OpId(request), change, added });
                    applied.insert(request);
                }
            }
            let sum: i64 = applied.iter().map(|request| i64::from(*request)).sum();
            let expected = if applied.is_empty() { List::new() } else { List::from([sum]) };
            prop_assert_eq!(merged(&rows, MergeRule::Beside).items(), expected);
        }

        #[test]
        fn merging_is_associative_commutative_and_idempotent(
            steps in prop::collection::vec((0..3_u32, 0..4_u64, 0..9_u8), 1..14),
            picks in prop::collection::vec(any::<prop::sample::Index>(), 0..8),
        ) {
            for rule in [MergeRule::Beside, MergeRule::Latest] {
                let rows = intermediate_rows(&steps, rule);
                let expected = merged(&rows, rule);
                let repeated = picks.iter().map(|pick| pick.get(&rows)).chain(rows.iter().rev());
                prop_assert_eq!(&merged(repeated, rule), &expected);
                let (left, right) = rows.split_at(rows.len() / 2);
                let halves = [merged(right, rule), merged(left, rule)];
                prop_assert_eq!(&merged(&halves, rule), &expected);
            }
        }

        #[test]
        fn equal_version_vectors_imply_equal_rows(
            steps in prop::collection::vec((0..3_u32, 0..4_u64, 0..9_u8), 1..14),
        ) {
            for rule in [MergeRule::Beside, MergeRule::Latest] {
                let rows = intermediate_rows(&steps, rule);
                for (one, other) in rows.iter().flat_map(|one| rows.iter().map(move |other| (one, other))) {
                    prop_assert!(one.seen != other.seen || one == other, "{one:?} {other:?}");
                }
            }
        }
    }
}
