//! Rows: what a master holds of one key, and what becomes of two of them.
//!
//! ```text
//!   a master changes a row     {a, b} ── what the change replaces goes ──▶ {c}      seen: m1 3, m2 1
//!   another master's row comes
//!     beside   {a} + {b}       = {a, b}     neither had seen the other
//!              {a} + {c} past a = {c}       the other had seen a, and does not hold it any more
//!     latest   {a@5} + {b@7}   = {b@7}      the later stamp
//! ```
//!
//! Each change has a number among those of its master, and a row says with one vector which changes went
//! into it. So what is gone needs no mark of its own: who has seen a change and does not hold what it
//! wrote has replaced it. Merging is associative, commutative and idempotent, which makes order and
//! repetition of messages harmless. After Shapiro, Preguiça, Baquero & Zawirski (2011), and Bieniusa et
//! al. (2012) for sets without tombstones. A mark for each removed item was rejected: marks only grow.
//!
//! A change may have been asked for twice, and the second time another master. So a row also says whose
//! requests went into it, where clients ask again.
//!
//! Limits: an empty row remains, with its vector, and requests are remembered for ever.

use crate::{
    base::{ids::OpId, list::List, table::Set},
    blocks::seen::{Seen, Tag},
};
use serde::{Deserialize, Serialize};

/// When a change was made, as its master's clock says.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Stamp {
    /// What a clock showed, in nanoseconds.
    pub time: u64,
    /// Which of the changes of that time that knew of each other.
    pub count: u32,
}

/// What a change wrote.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Written {
    /// The items that the row holds, in order: a value, a cart, nothing.
    Items(List<i64>),
    /// All that a master ever added to a counter, and all that it took from it.
    Count(i64, i64),
}

/// What is left of a change.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Version {
    /// The number of the change, and its master.
    pub tag: Tag,
    stamp: Stamp,
    /// What it wrote.
    pub written: Written,
}

/// What a master holds of one key.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Row {
    /// The changes that went into it.
    seen: Seen,
    /// What is left of them, in the order of their tags.
    versions: List<Version>,
    /// The requests that asked for them, where clients ask again.
    #[serde(default, skip_serializing_if = "Set::is_empty")]
    requests: Set<Done>,
}

/// A request that was carried out.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Done {
    /// Its number, which it has wherever a client asks.
    pub request: OpId,
    /// By which change.
    pub change: Tag,
    /// What that added to a counter.
    pub added: i64,
}

/// What becomes of versions of which neither master had seen the other.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Rule {
    /// All stay.
    Beside,
    /// The one with the latest stamp stays; of equal ones that of the last master.
    Latest,
    /// A mistake: of equal stamps the one that is here already stays.
    LatestOrMine,
    /// A mistake: what comes last stays.
    LastToCome,
    /// A mistake: what is here already stays.
    Mine,
}

impl Row {
    /// Whether it has no items.
    pub fn is_empty(&self) -> bool {
        self.versions.iter().all(|version| version.written == Written::Items(List::new()))
    }

    /// The changes that went into it.
    pub fn seen(&self) -> &Seen {
        &self.seen
    }

    /// Whether a request was carried out, here or by a master that this row has heard of.
    pub fn has_done(&self, request: OpId) -> bool {
        self.requests.iter().any(|done| done.request == request)
    }

    /// Remembers what a change was made for.
    pub fn remember(&mut self, done: Done) {
        self.requests.insert(done);
    }

    /// Of a request that two masters carried out, neither of whom had heard of the other, both changes are
    /// one: who replaced what one of them wrote has replaced the other, too.
    pub fn drop_repeated(&mut self) {
        let is_gone = |done: &&Done| !self.versions.iter().any(|held| held.tag == done.change);
        let gone: List<OpId> =
            self.requests.iter().filter(is_gone).map(|done| done.request).collect();
        let gone = self.requests.iter().filter(|done| gone.contains(&done.request));
        let gone: List<Tag> = gone.map(|done| done.change).collect();
        self.versions.retain(|held| !gone.contains(&held.tag));
    }

    /// The latest time of what is left of them.
    pub fn latest(&self) -> Stamp {
        self.versions.iter().map(|version| version.stamp).max().unwrap_or_default()
    }

    /// The tags of some versions.
    pub fn tags(&self, of: impl Fn(&Version) -> bool) -> List<Tag> {
        self.versions.iter().filter(|version| of(version)).map(|version| version.tag).collect()
    }

    /// What a master has added to a counter, and taken from it.
    pub fn count_of(&self, master: u32) -> (i64, i64) {
        let own = self.versions.iter().find(|version| version.tag.writer == master);
        match own.map(|version| &version.written) {
            Some(Written::Count(added, taken)) => (*added, *taken),
            Some(Written::Items(_)) | None => (0, 0),
        }
    }

    /// What a reader finds: the union of all carts, by maximum; or the sum of all counts.
    pub fn items(&self) -> List<i64> {
        let (mut items, mut sum) = (List::new(), None);
        for version in &self.versions {
            match &version.written {
                Written::Items(more) => items = union_by_maximum(&items, more),
                Written::Count(added, taken) => *sum.get_or_insert(0) += added - taken,
            }
        }
        // What two masters counted for one request counts once.
        let next = self.requests.iter().skip(1);
        let repeated =
            self.requests.iter().zip(next).filter(|(one, next)| one.request == next.request);
        let too_much: i64 = repeated.map(|(_, next)| next.added).sum();
        items.extend(sum.map(|sum| sum - too_much));
        items
    }

    /// A change of this master: some versions give way to what it writes, if it writes anything.
    pub fn change(
        &mut self,
        (master, stamp): (u32, Stamp),
        gives_way: &[Tag],
        written: Option<Written>,
        rule: Rule,
    ) -> Tag {
        let tag = Tag { time: self.seen.counter(master) + 1, writer: master };
        self.seen.add(tag);
        self.versions.retain(|version| !gives_way.contains(&version.tag));
        self.settle(written.map(|written| Version { tag, stamp, written }).into_iter(), rule);
        tag
    }

    /// Takes in what another master holds.
    pub fn merge(&mut self, other: &Self, rule: Rule) {
        let stays = |version: &Version| {
            !other.seen.covers(version.tag)
                || other.versions.iter().any(|its| its.tag == version.tag)
        };
        self.versions.retain(stays);
        let news = other.versions.iter().filter(|version| !self.seen.covers(version.tag));
        let news: List<Version> = news.cloned().collect();
        self.settle(news.into_iter(), rule);
        self.seen.join(&other.seen);
        self.requests.extend(other.requests.iter().copied());
    }

    fn settle(&mut self, news: impl Iterator<Item = Version>, rule: Rule) {
        for new in news {
            let is_later = |held: &Version| match rule {
                Rule::Beside | Rule::Mine => false,
                Rule::Latest => (held.stamp, held.tag.writer) <= (new.stamp, new.tag.writer),
                Rule::LatestOrMine => held.stamp < new.stamp,
                Rule::LastToCome => true,
            };
            self.versions.retain(|held| !is_later(held));
            if rule == Rule::Beside || self.versions.is_empty() {
                let place = self.versions.partition_point(|held| held.tag < new.tag);
                self.versions.insert(place, new);
            }
        }
    }
}

/// Of each item as many as either has: two sorted lists become one.
fn union_by_maximum(one: &[i64], other: &[i64]) -> List<i64> {
    let (mut all, mut rest) = (List::new(), other);
    for item in one {
        let before = rest.partition_point(|its| its < item);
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
    fn a_union_by_maximum_has_of_each_item_as_many_as_the_fuller_cart() {
        assert_eq!(union_by_maximum(&[1, 1, 3], &[1, 2, 3, 3]), [1, 1, 2, 3, 3]);
        assert_eq!(union_by_maximum(&[], &[4]), [4]);
    }

    /// One change: by which master, when, and whether it replaces all, writes, or waits for another row.
    type Step = (u32, u64, u8);

    /// All rows that three masters ever hold when they do this.
    fn told(steps: &[Step], rule: Rule) -> List<Row> {
        let (mut rows, mut all) = (vec![Row::default(); 3], List::from([Row::default()]));
        for (nth, &(master, time, what)) in steps.iter().enumerate() {
            let at = master as usize;
            if what < 3 {
                let other = rows[usize::from(what)].clone();
                rows[at].merge(&other, rule);
            } else {
                let written = (what != 3).then(|| Written::Items(List::from([nth as i64])));
                let stamp = Stamp { time, count: 0 };
                let replaced = rows[at].tags(|_| what < 6 && rule == Rule::Beside);
                rows[at].change((master, stamp), &replaced, written, rule);
            }
            all.push(rows[at].clone());
        }
        all
    }

    fn merged<'a>(rows: impl IntoIterator<Item = &'a Row>, rule: Rule) -> Row {
        rows.into_iter().fold(Row::default(), |mut all, row| {
            all.merge(row, rule);
            all
        })
    }

    proptest! {
        #[test]
        fn a_request_counts_once_whoever_carried_it_out(
            steps in prop::collection::vec((0..3_usize, 0..3_usize, 1..6_u32), 1..30),
        ) {
            let (mut rows, mut asked) = (vec![Row::default(); 3], Set::new());
            for (at, other, request) in steps {
                let row = &mut rows[at];
                if other != at {
                    let other = rows[other].clone();
                    rows[at].merge(&other, Rule::Beside);
                } else if !row.has_done(OpId(request)) {
                    let (me, added) = (at as u32, i64::from(request));
                    let counted = Written::Count(row.count_of(me).0 + added, 0);
                    let before = row.tags(|version| version.tag.writer == me);
                    let author = (me, Stamp::default());
                    let change = row.change(author, &before, Some(counted), Rule::Beside);
                    row.remember(Done { request: OpId(request), change, added });
                    asked.insert(request);
                }
            }
            let sum: i64 = asked.iter().map(|request| i64::from(*request)).sum();
            let expected = if asked.is_empty() { List::new() } else { List::from([sum]) };
            prop_assert_eq!(merged(&rows, Rule::Beside).items(), expected);
        }

        #[test]
        fn merging_is_associative_commutative_and_idempotent(
            steps in prop::collection::vec((0..3_u32, 0..4_u64, 0..9_u8), 1..14),
            picks in prop::collection::vec(any::<prop::sample::Index>(), 0..8),
        ) {
            for rule in [Rule::Beside, Rule::Latest] {
                let rows = told(&steps, rule);
                let expected = merged(&rows, rule);
                let repeated = picks.iter().map(|pick| pick.get(&rows)).chain(rows.iter().rev());
                prop_assert_eq!(&merged(repeated, rule), &expected);
                let (left, right) = rows.split_at(rows.len() / 2);
                let halves = [merged(right, rule), merged(left, rule)];
                prop_assert_eq!(&merged(&halves, rule), &expected);
            }
        }

        #[test]
        fn rows_that_came_of_the_same_changes_are_the_same(
            steps in prop::collection::vec((0..3_u32, 0..4_u64, 0..9_u8), 1..14),
        ) {
            for rule in [Rule::Beside, Rule::Latest] {
                let rows = told(&steps, rule);
                for (one, other) in rows.iter().flat_map(|one| rows.iter().map(move |other| (one, other))) {
                    prop_assert!(one.seen != other.seen || one == other, "{one:?} {other:?}");
                }
            }
        }
    }
}
