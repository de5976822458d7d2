//! Finds the place at which two executions cross: one acts on a read that has missed the other's write.
//!
//! ```text
//!   A   read ─────────────────── act
//!   B          read ── write ──┘          the crossing is A's read, B's write and A's act
//! ```

use super::{Access, Scene};
use crate::{checkers::prelude::*, vocabulary::accesses::AccessKind};

#[derive(Clone, Copy)]
pub(super) struct Crossing<'a> {
    pub(super) read: &'a Access,
    /// The write of another execution, which that read has not seen.
    pub(super) rival: &'a Access,
    /// What the reader has done afterwards, unless it has only answered.
    pub(super) act: Option<&'a Access>,
}

/// Returns whether a write has become visible only after a read.
pub(super) fn misses(read: &Access, write: &Access) -> bool {
    read.execution != write.execution
        && read.is_lookup()
        && read.may_meet(write)
        && changes_store(write)
        && write.commit.is_some_and(|commit| read.signal.at <= commit.at)
}

/// A model changes its caches through calls.
fn changes_store(access: &Access) -> bool {
    access.has_written() || access.is(AccessKind::Call) && access.rows() != Some(0)
}

fn is_act(access: &Access) -> bool {
    access.is(AccessKind::Write) || access.is(AccessKind::Call) || access.sqlstate().is_some()
}

impl<'a> Scene<'a> {
    /// Returns the crossing that is closest to the finding.
    pub(super) fn crossing(&self) -> Option<Crossing<'a>> {
        let accesses = &self.outcome.accesses;
        let mut crossings = Vec::new();
        for read in accesses {
            let end = self.outcome.execution_of(read).end.as_ref();
            let ended_at = end.map_or(Time::MAX, |end| end.signal.at);
            for rival in accesses.iter().filter(|it| misses(read, it) && it.signal.at < ended_at) {
                crossings.push(Crossing { read, rival, act: self.act_after(read, rival) });
            }
        }
        // Of equally close ones, this takes the latest read.
        crossings.into_iter().max_by_key(|crossing| self.closeness(crossing))
    }

    /// Returns the most telling access with which a reader goes on.
    fn act_after(&self, read: &'a Access, rival: &Access) -> Option<&'a Access> {
        let own = self.outcome.accesses_of(read.execution);
        let later = own.filter(|it| read.signal.at <= it.started_at && !std::ptr::eq(*it, read));
        let mut acts = later.clone().filter(|it| is_act(it));
        let is_failed = |it: &&Access| self.failed.is_some_and(|failed| std::ptr::eq(failed, *it));
        (later.clone().find(is_failed))
            .or_else(|| acts.clone().rfind(|it| self.concerns(it) && self.may_touch_row(it)))
            .or_else(|| acts.clone().find(|it| it.may_meet(rival)))
            .or_else(|| acts.find(|it| !it.began.stores.is_empty()))
            .or_else(|| {
                later.clone().find(|it| rival.signal.at < it.signal.at && it.may_meet(rival))
            })
    }

    pub(super) fn may_touch_row(&self, access: &Access) -> bool {
        let values = self.row.and_then(|row| row.last().or(row.first.as_ref()));
        // A condition on a column that changes, such as a version, does not identify the row.
        let key = self.source.map(|table| self.comparison.key_columns(table)).unwrap_or_default();
        values.is_none_or(|values| access.may_select(values, &key))
    }

    /// Ranks by the failed actor, then by what leads to the differing value, then by the order of steps.
    fn closeness(&self, crossing: &Crossing<'_>) -> impl Ord + use<> {
        let Crossing { read, rival, act } = *crossing;
        let is_of_culprit = self.failed.map_or_else(
            || self.source.is_some() || self.answered.contains(&read.execution),
            |failed| failed.execution == read.execution,
        );
        let acts_on_source = act.is_some_and(|act| self.concerns(act));
        let reads_source =
            self.concerns(read) && self.may_touch_row(read) && self.may_touch_row(rival);
        let acts_last = act.is_some_and(|act| rival.signal.at <= act.signal.at);
        let overwrites = act.is_some_and(|act| act.may_meet(rival));
        let supplies_value = self.stores_result_of(*crossing);
        let selects_rivals_row = self.would_find(read, rival);
        [
            is_of_culprit,
            acts_on_source,
            supplies_value,
            reads_source,
            acts_last,
            overwrites,
            act.is_some(),
            selects_rivals_row,
        ]
    }

    /// Returns whether a read selects the row of a write. That tells an actor's checks apart.
    fn would_find(&self, read: &Access, write: &Access) -> bool {
        self.version_of(write).is_some_and(|version| version.is_selected_by(read))
    }

    /// Returns the rival's own read that has missed this write of the first execution.
    pub(super) fn counter_read(&self, rival: &Access, write: &Access) -> Option<&'a Access> {
        let own = self.outcome.accesses_of(rival.execution);
        let reads = own.filter(|read| misses(read, write) && read.signal.at <= rival.started_at);
        reads.max_by_key(|read| self.would_find(read, write))
    }

    /// Returns the last read with which the writer of a store has looked at it.
    pub(super) fn read_before(&self, write: &Access) -> Option<&'a Access> {
        let mut own = self.outcome.accesses_of(write.execution);
        own.rfind(|it| it.is_lookup() && it.may_meet(write) && it.signal.at <= write.started_at)
    }
}
