//! Tells which other runs an outcome stands for, so that a search need not make them.
//!
//! ```text
//!   renumbered          the same requests under other numbers
//!   paths               the same actors from another state
//!   equivalent_holds    the same actors, held later in the same transaction
//! ```

use super::{
    Access, Answer, Execution, Outcome, Role, WrittenRow,
    variation::{Source, Variation},
};
use crate::{
    base::order::Order as _,
    checkers::prelude::*,
    vocabulary::{accesses::AccessKind, blueprint::schedule::Point},
};
use std::collections::BTreeSet;

/// Code tells no row, one row and several apart, and a table that grows must not change a path.
const DISTINCT_ROWS_MAX: u64 = 2;

/// What the racing executions of a run did, without its values.
pub(crate) struct Paths {
    executions: Vec<Path>,
    /// Sorted, because the keys of the rows are values too.
    rows: Vec<RowPath>,
    effects: Vec<&'static str>,
    unmaskable: BTreeSet<UnmaskableChange>,
}

impl Paths {
    /// Returns whether the other run does the same, and has no change that a mask could hide only here.
    pub(crate) fn covers(&self, other: &Self) -> bool {
        self.executions == other.executions
            && self.rows == other.rows
            && self.effects == other.effects
            && self.unmaskable.is_superset(&other.unmaskable)
    }
}

#[derive(PartialEq, Eq)]
struct Path {
    handler: &'static str,
    answer: Option<Answer>,
    accesses: Vec<PathStep>,
    /// Where its values depend on the serial order.
    varying: BTreeSet<Source>,
}

#[derive(PartialEq, Eq)]
struct PathStep {
    shape: u64,
    rows: Option<u64>,
    sqlstate: Option<&'static str>,
}

#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct RowPath {
    table: &'static str,
    changes: Vec<Change>,
}

#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct Change {
    /// The position of its request among the racing executions.
    writer: Option<usize>,
    is_insertion: bool,
    is_deletion: bool,
    columns: BTreeSet<String>,
}

/// A change from or to NULL or the value of the run's start. Its loss shows even in a generated
/// column, where any other two values may compare as equal.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct UnmaskableChange {
    /// The number of accesses that the racing executions had begun before its commit.
    position: usize,
    table: &'static str,
    column: String,
}

/// Lists the columns in which the write at an index makes an [`UnmaskableChange`].
fn unmaskable_columns(row: &WrittenRow, index: usize) -> Vec<&String> {
    let (Some(before), Some(after)) = (row.before(index), &row.writes[index].values) else {
        return Vec::new();
    };
    let mut columns = Vec::new();
    for column in before.keys().chain(after.keys()) {
        let (old, new) = (before.get(column), after.get(column));
        let first = row.first.as_ref().and_then(|values| values.get(column));
        if old != new && (old.is_none() || new.is_none() || old == first || new == first) {
            columns.push(column);
        }
    }
    columns
}

fn changes_since(row: &WrittenRow, start: Time, racers: &[&Execution]) -> Vec<Change> {
    let mut changes = Vec::new();
    for (index, write) in row.writes.iter().enumerate().filter(|(_, it)| start <= it.signal.at) {
        let (before, after) = (row.before(index), write.values.as_ref());
        let mut columns = BTreeSet::new();
        for column in before.into_iter().chain(after).flat_map(|values| values.keys()) {
            if before.and_then(|it| it.get(column)) != after.and_then(|it| it.get(column)) {
                columns.insert(column.clone());
            }
        }
        changes.push(Change {
            writer: racers.iter().position(|racer| racer.request == write.request),
            is_insertion: before.is_none(),
            is_deletion: after.is_none(),
            columns,
        });
    }
    changes
}

/// Returns whether a statement that has ended would have given the same result while another
/// transaction had done more, or else have caused a deadlock with it.
fn is_passive(access: &Access, until: Time) -> bool {
    let has_released_lock =
        access.began.locks == 1 && access.transaction_end.is_some_and(|end| end < until);
    access.is(AccessKind::Read)
        && access.began.item.is_none()
        && !access.is_lock_attempt()
        && !has_released_lock
}

impl Outcome {
    /// Returns a copy in which each request of `old` has the number at the same index of `new`.
    pub(crate) fn renumbered(&self, old: &[u32], new: &[u32]) -> Self {
        assert_eq!(old.len(), new.len(), "both list the same requests");
        let renumber =
            |number: u32| old.iter().position(|it| *it == number).map_or(number, |it| new[it]);

        let mut copy = self.clone();
        let writes = copy.rows.values_mut().flat_map(|row| &mut row.writes);
        let entries = copy.entries.values_mut().flatten().map(|entry| &mut entry.write);
        let effects = copy.effects.iter_mut().chain(&mut copy.counted_calls).chain(entries);
        let requests = (copy.executions.iter_mut().map(|execution| &mut execution.request))
            .chain(writes.map(|write| &mut write.request))
            .chain(effects.map(|effect| &mut effect.request));
        for request in requests {
            *request = request.map(renumber);
        }

        copy.requests.clear();
        for (number, index) in &self.requests {
            copy.requests.insert(renumber(*number), *index);
        }
        copy.effect_senders.clear();
        for (number, effect) in &self.effect_senders {
            copy.effect_senders.insert((renumber(*number), effect));
        }
        copy
    }

    /// `variation` is that of all serial orders of the same actors from the same state.
    pub(crate) fn paths(&self, variation: &Variation) -> Paths {
        let mut racers = Vec::new();
        let mut executions = Vec::new();
        for (index, execution) in self.executions.iter().enumerate() {
            if execution.racer.is_some() {
                racers.push(execution);
                executions.push(self.path_of(index, variation));
            }
        }
        let start = racers.first().map_or(Time::ZERO, |first| first.start.at);

        let mut rows = Vec::new();
        for ((table, _), row) in &self.rows {
            let changes = changes_since(row, start, &racers);
            if !changes.is_empty() {
                rows.push(RowPath { table, changes });
            }
        }
        rows.order();
        let effects = self.effects.iter().filter(|effect| start <= effect.signal.at);
        let effects = effects.map(|effect| effect.name).collect();
        Paths { executions, rows, effects, unmaskable: self.unmaskable_changes(start) }
    }

    fn unmaskable_changes(&self, start: Time) -> BTreeSet<UnmaskableChange> {
        let mut access_starts = Vec::new();
        for (index, execution) in self.executions.iter().enumerate() {
            if execution.racer.is_some() {
                access_starts.extend(self.accesses_of(index).map(|access| access.started_at));
            }
        }
        access_starts.order();

        let mut changes = BTreeSet::new();
        for ((table, _), row) in &self.rows {
            let writes = row.writes.iter().enumerate().filter(|(_, it)| start <= it.signal.at);
            for (index, write) in writes {
                let position = access_starts.partition_point(|at| *at < write.signal.at);
                for column in unmaskable_columns(row, index) {
                    changes.insert(UnmaskableChange { position, table, column: column.clone() });
                }
            }
        }
        changes
    }

    fn path_of(&self, index: usize, variation: &Variation) -> Path {
        let accesses = self.accesses_of(index).map(|access| PathStep {
            shape: access.began.shape,
            rows: access.rows().map(|rows| rows.min(DISTINCT_ROWS_MAX)),
            sqlstate: access.sqlstate(),
        });
        let execution = &self.executions[index];
        let answer = execution.answer().cloned();
        let varying = variation.varying(execution);
        Path { handler: execution.handler, answer, accesses: accesses.collect(), varying }
    }

    /// Returns the later holds that give the same outcome as the one hold of this run.
    ///
    /// If every other execution has only read and then waited until the held transaction committed,
    /// it cannot tell how far that transaction had come.
    pub(crate) fn equivalent_holds(&self, hold: Point) -> Vec<Point> {
        let is_held = |it: &Execution| {
            it.handler == hold.handler.as_str()
                && it.racer.is_some_and(|racer| racer.number == hold.execution)
        };
        let Some(held) = self.executions.iter().position(is_held) else { return Vec::new() };
        let before = self.accesses_of(held).rfind(|it| it.began.after < hold.after);
        let rest = self.rest_of_transaction(held, hold.after);
        let (Some(before), Some(first), Some(commit)) = (before, rest.first(), rest.last()) else {
            return Vec::new();
        };

        let hold_time = before.signal.at..first.started_at;
        let has_error = |it: &Access| it.sqlstate().is_some() && it.signal.at < commit.started_at;
        let mut others = (0..self.executions.len()).filter(|other| *other != held);
        if self.accesses.iter().any(has_error)
            || !others.all(|other| self.has_only_waited(other, &hold_time, commit.started_at))
        {
            return Vec::new();
        }
        rest.iter().map(|access| Point { after: access.began.after, ..hold }).collect()
    }

    /// Lists an execution's accesses from a place up to its next commit. It is empty unless all are
    /// statements of one transaction that wait for their locks.
    fn rest_of_transaction(&self, execution: usize, after: u32) -> Vec<&Access> {
        let mut rest: Vec<&Access> = Vec::new();
        for access in self.accesses_of(execution).filter(|it| after <= it.began.after) {
            let Some(commit) = access.commit else { break };
            let channel = rest.first().unwrap_or(&access).began.channel;
            let is_statement = !access.is(AccessKind::Call) && access.began.item.is_none();
            if !is_statement || access.began.channel != channel || access.is_lock_attempt() {
                break;
            }
            rest.push(access);
            if access.signal.at == commit.at {
                return rest;
            }
        }
        Vec::new()
    }

    /// Returns whether an execution had ended before a hold, started after the commit, or waited for
    /// that commit without having changed anything.
    fn has_only_waited(&self, index: usize, hold: &std::ops::Range<Time>, commit: Time) -> bool {
        let execution = &self.executions[index];
        let has_ended = execution.end.as_ref().is_some_and(|end| end.signal.at < hold.start);
        if has_ended || commit <= execution.start.at {
            return true;
        }
        // The accesses of a loop that has run since the boot are not reported.
        if execution.racer.is_none() || execution.role == Role::Boot {
            return false;
        }

        let begun: Vec<&Access> =
            self.accesses_of(index).filter(|it| it.started_at < commit).collect();
        let Some((blocked, earlier)) = begun.split_last() else { return false };
        !blocked.is(AccessKind::Call)
            && blocked.started_at < hold.end
            && (blocked.ended.is_none() || commit <= blocked.signal.at)
            && earlier.iter().all(|access| is_passive(access, commit))
    }
}
