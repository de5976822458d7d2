//! Reads, and serializable snapshot isolation (Cahill, Röhm and Fekete, 2008).
//!
//! ```text
//!   far ──rw──▶ pivot ──rw──▶ out      abort if `out` is the first of them to commit
//! ```
//!
//! An edge `a ──rw──▶ b` says that `a` missed a write of `b`. A reader finds it from the versions
//! that it cannot see, and a writer from the marks that readers leave.
//!
//! Limits: an index lookup marks its key, whereas PostgreSQL marks an index page and so aborts more.
//! `pages` finds those aborts. As in PostgreSQL, a unique index is checked outside the snapshot and adds
//! no edge, so a transaction can read a row and also reuse the key that its concurrent deletion frees.

use super::{KeyRange, Txn, Version};
use crate::sql::{CommitNumber, Error, Isolation, Key, Row, RowChange, TxnId, Value, prelude::*};
use std::collections::BTreeSet;

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Mark {
    Table(usize),
    /// A table, a lookup and a hash.
    Lookup(usize, usize, u64),
    /// The version that this transaction wrote, or the absence of any.
    Version(Target, Option<TxnId>),
    /// Those of the reader's `ranges` that are in this table.
    Ranges(usize),
}

/// The part of a table that a read covers.
#[derive(Clone, Copy)]
pub(in crate::sql) enum Probe<'a> {
    All,
    /// A lookup and a hash.
    Lookup(usize, u64),
    Range(&'a KeyRange),
}

#[derive(Clone, Debug, Default)]
pub(super) struct Conflicts {
    marks: Vec<Mark>,
    ranges: Vec<KeyRange>,
    /// Noted only while the host makes choices.
    pub(super) page_reads: Vec<KeyRange>,
    /// Its changes, once it has committed with `page_reads`.
    pub(super) written: Vec<RowChange>,
    /// The transactions that missed its writes, and those whose writes it missed.
    ins: BTreeSet<TxnId>,
    outs: BTreeSet<TxnId>,
    /// It fails at its next read, write or commit.
    is_doomed: bool,
    has_written: bool,
    /// At its commit it had an edge to a transaction that was already prepared.
    is_pivot: bool,
}

pub(in crate::sql) fn dependency_failure() -> Error {
    let message = "could not serialize access due to read/write dependencies among transactions";
    Error::new("40001", message)
}

/// Whether a transaction that prepared at `time` counts as committing before `other`.
fn precedes(time: u64, other: &Txn) -> bool {
    other.committed.is_none_or(|committed| {
        time <= committed && (other.conflicts.has_written || Some(time) <= other.snapshot)
    })
}

impl Store {
    pub(in crate::sql) fn is_serializable(&self, id: TxnId) -> bool {
        let is_tracked = |txn: &Txn| {
            txn.isolation == Isolation::Serializable
                && !(txn.has_failed && txn.savepoints.is_empty())
        };
        self.txns.get(&id).map(Box::as_ref).is_some_and(is_tracked)
    }

    /// Returns the visible rows that the probe covers. For a lookup, they are only candidates.
    pub(in crate::sql) fn read_rows(
        &mut self,
        id: TxnId,
        table: usize,
        probe: Probe<'_>,
    ) -> Result<Vec<(u64, Row, CommitNumber)>, Error> {
        let view = self.view(id);
        let is_tracked = self.is_serializable(id);
        let rows = &self.tables[table];
        let mut found = vec![];
        let mut marks = vec![];
        let mut missed = vec![];
        let mut is_touched = false;
        let matches = |version: &Version| {
            version.row.as_ref().is_some_and(|row| match probe {
                Probe::All => true,
                Probe::Lookup(lookup, hash) => rows.hash(lookup, row) == Some(hash),
                Probe::Range(range) => range.contains(row),
            })
        };
        let mut visit = |(row_id, chain): (u64, &[Version])| {
            let position = view.position(chain);
            let visible = position.map(|position| &chain[position]).filter(|v| matches(v));
            if let Some(Version { row: Some(row), writer, number, .. }) = visible {
                found.push((row_id, row.clone(), *number));
                if is_tracked && matches!(probe, Probe::Lookup(..)) {
                    marks.push(Mark::Version(Target::Row(table, row_id), Some(*writer)));
                }
            }
            if !is_tracked {
                return;
            }
            is_touched = true;
            let first = position.map_or(0, |position| position + 1);
            for (index, version) in chain.iter().enumerate().skip(first) {
                let is_entry = matches(version) && (index == 0 || !matches(&chain[index - 1]));
                if matches!(probe, Probe::All) || is_entry || index == first && visible.is_some() {
                    missed.push(version.writer);
                }
            }
        };
        match probe {
            Probe::Lookup(lookup, hash) => rows.candidates(lookup, hash).for_each(&mut visit),
            Probe::All | Probe::Range(_) => rows.chains().for_each(&mut visit),
        }
        if is_touched {
            self.check_doom(id)?;
        }
        if is_tracked {
            marks.push(match probe {
                Probe::All => Mark::Table(table),
                Probe::Lookup(lookup, hash) => Mark::Lookup(table, lookup, hash),
                Probe::Range(range) => {
                    self.txn_mut(id).conflicts.ranges.push(range.clone());
                    Mark::Ranges(table)
                }
            });
            marks.into_iter().for_each(|mark| self.mark(id, mark));
            missed.into_iter().try_for_each(|writer| self.add_edge(id, id, writer))?;
        }
        Ok(found)
    }

    /// Returns the commit of the key's version in the snapshot.
    pub(in crate::sql) fn read_key(
        &mut self,
        id: TxnId,
        key: Key,
    ) -> Result<Option<CommitNumber>, Error> {
        let view = self.view(id);
        let chain = self.chain(Target::Key(key));
        let position = chain.iter().rposition(|v| v.committed.is_some() && view.sees(v));
        let visible = position.map(|position| (chain[position].writer, chain[position].number));
        let missed = chain.get(position.map_or(0, |position| position + 1)).map(|v| v.writer);
        if self.is_serializable(id) {
            self.check_doom(id)?;
            self.mark(id, Mark::Version(Target::Key(key), visible.map(|(writer, _)| writer)));
            missed.map_or(Ok(()), |writer| self.add_edge(id, id, writer))?;
        }
        Ok(visible.map(|(_, number)| number))
    }

    fn mark(&mut self, id: TxnId, mark: Mark) {
        if self.marks.insert((mark, id)) {
            self.txn_mut(id).conflicts.marks.push(mark);
        }
    }

    /// Finds the readers that miss a new version of a row or key.
    pub(in crate::sql) fn check_write(&mut self, id: TxnId, target: Target) -> Result<(), Error> {
        if let Target::Row(table, _) = target {
            self.check_readers(id, Mark::Table(table))?;
        }
        let replaced = self.chain(target).last().map(|version| version.writer);
        self.check_readers(id, Mark::Version(target, replaced))
    }

    /// Finds the readers of a range that holds the row before or after its change.
    pub(in crate::sql) fn check_ranges(
        &mut self,
        id: TxnId,
        change: &RowChange,
    ) -> Result<(), Error> {
        let is_hit = |range: &KeyRange| {
            let mut rows = change.before.iter().chain(&change.after);
            range.table == change.table && rows.any(|row| range.contains(row))
        };
        let accepts = |reader: &Txn| reader.conflicts.ranges.iter().any(is_hit);
        self.check_some_readers(id, Mark::Ranges(change.table), &accepts)
    }

    /// Finds the readers that miss a row's new index entries.
    pub(in crate::sql) fn check_entries(
        &mut self,
        id: TxnId,
        table: usize,
        before: Option<&[Value]>,
        after: &[Value],
    ) -> Result<(), Error> {
        if !self.is_serializable(id) {
            return Ok(());
        }
        for lookup in 0..self.tables[table].lookup_count() {
            let hash = |row| self.tables[table].hash(lookup, row);
            if let Some(new) = hash(after).filter(|new| before.and_then(hash) != Some(*new)) {
                self.check_readers(id, Mark::Lookup(table, lookup, new))?;
            }
        }
        Ok(())
    }

    fn check_readers(&mut self, id: TxnId, mark: Mark) -> Result<(), Error> {
        self.check_some_readers(id, mark, &|_| true)
    }

    fn check_some_readers(
        &mut self,
        id: TxnId,
        mark: Mark,
        accepts: &dyn Fn(&Txn) -> bool,
    ) -> Result<(), Error> {
        if !self.is_serializable(id) {
            return Ok(());
        }
        self.check_doom(id)?;
        self.txn_mut(id).conflicts.has_written = true;
        let snapshot = self.txn(id).snapshot;
        let overlaps = |reader: &TxnId| {
            let reader = self.txn(*reader);
            reader.committed.is_none_or(|committed| Some(committed) > snapshot) && accepts(reader)
        };
        let marks = self.marks.range((mark, TxnId(0))..=(mark, TxnId(u32::MAX)));
        let readers: Vec<TxnId> = marks.map(|(_, reader)| *reader).filter(overlaps).collect();
        readers.into_iter().try_for_each(|reader| self.add_edge(id, reader, id))
    }

    pub(super) fn check_doom(&self, id: TxnId) -> Result<(), Error> {
        if self.txn(id).conflicts.is_doomed { Err(dependency_failure()) } else { Ok(()) }
    }

    /// `current` is the one of the two that is running.
    fn add_edge(&mut self, current: TxnId, reader: TxnId, writer: TxnId) -> Result<(), Error> {
        if reader == writer || !self.is_serializable(writer) {
            return Ok(());
        }
        let from = self.txn(reader);
        let to = self.txn(writer);
        if from.conflicts.is_doomed || to.conflicts.is_doomed || to.conflicts.ins.contains(&reader)
        {
            return Ok(());
        }
        let mut outs = to.conflicts.outs.iter().filter_map(|out| self.txn(*out).prepared);
        let writer_is_pivot =
            to.conflicts.is_pivot || outs.any(|time| precedes(time, from) && precedes(time, to));
        let reader_is_pivot = to.prepared.is_some_and(|time| {
            let mut ins = from.conflicts.ins.iter().map(|far| self.txn(*far));
            ins.any(|far| !far.conflicts.is_doomed && precedes(time, far))
        });
        let is_dangerous = writer_is_pivot || reader_is_pivot;
        if is_dangerous && (current == writer || to.prepared.is_some()) {
            return Err(dependency_failure());
        }
        self.txn_mut(writer).conflicts.is_doomed |= is_dangerous;
        self.txn_mut(writer).conflicts.ins.insert(reader);
        self.txn_mut(reader).conflicts.outs.insert(writer);
        Ok(())
    }

    /// Dooms each pivot for which this commit is the first. A prepared pivot fails this one instead.
    pub(super) fn check_commit(&mut self, id: TxnId) -> Result<(), Error> {
        self.check_doom(id)?;
        let is_live = |txn: &Txn| txn.committed.is_none() && !txn.conflicts.is_doomed;
        for near in self.txn(id).conflicts.ins.clone() {
            let pivot = self.txn(near);
            if is_live(pivot) && pivot.conflicts.ins.iter().any(|far| is_live(self.txn(*far))) {
                if pivot.prepared.is_some() {
                    return Err(dependency_failure());
                }
                self.txn_mut(near).conflicts.is_doomed = true;
            }
        }
        Ok(())
    }

    pub(super) fn note_commit(&mut self, id: TxnId) {
        let is_prepared = |out: &TxnId| self.txn(*out).prepared.is_some();
        let is_pivot = self.txn(id).conflicts.outs.iter().any(is_prepared);
        self.txn_mut(id).conflicts.is_pivot = is_pivot;
    }

    pub(super) fn drop_conflicts(&mut self, id: TxnId) {
        let Conflicts { marks, ins, outs, .. } = std::mem::take(&mut self.txn_mut(id).conflicts);
        for mark in marks {
            self.marks.remove(&(mark, id));
        }
        for other in ins.into_iter().chain(outs) {
            let conflicts = &mut self.txn_mut(other).conflicts;
            conflicts.ins.remove(&id);
            conflicts.outs.remove(&id);
        }
    }
}
