//! Multiversion storage: snapshots, writes, commits and the pruning of dead versions.
//!
//! ```text
//!   row 7: [v1 committed at 3] [v2 committed at 9] [v3 of the open t12, which holds the lock]
//!           ▲ snapshots 3 to 8  ▲ snapshots from 9  ▲ later statements of t12
//! ```
//!
//! A logical clock orders snapshots, prepares and commits. Only the end of a chain is uncommitted,
//! and all of that belongs to one transaction.

mod locks;
mod overlay;
mod pages;
mod rows;
mod savepoints;
mod serializable;
mod waits;

use self::{
    locks::Grant,
    overlay::Overlay,
    savepoints::{Savepoint, Xid},
    serializable::{Conflicts, Mark},
    waits::Waits,
};
pub(super) use self::{
    pages::KeyRange,
    rows::Rows,
    serializable::{Probe, dependency_failure},
    waits::{Blocker, Wanted},
};
use super::{
    CommitNumber, Error, Interrupt, Isolation, Key, Row, RowChange, Table, TxnId, Value,
    plan::LockMode,
    references::{Checks, Deferred},
};
use crate::base::{
    model_version::{Correction, ModelVersion},
    symbol::Symbol,
};
use std::{
    collections::{BTreeMap, BTreeSet, VecDeque},
    sync::Arc,
};

/// What a write counts towards the work of a run, so that the same limit bounds its memory.
const STEPS_PER_WRITE: u64 = 100;
const STEPS_PER_VALUE: u64 = 10;

/// The sequence that numbers the rows of all tables.
pub(super) const ROW_IDS: usize = 0;

/// Something that can be locked.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Target {
    Row(usize, u64),
    Key(Key),
    /// One 64-bit key and two 32-bit keys never conflict.
    Advisory(i64, Option<i64>),
}

#[derive(Clone, Debug)]
pub(super) struct Version {
    /// `None` for a deletion, and for a host key.
    pub(super) row: Option<Row>,
    pub(super) writer: TxnId,
    pub(super) xid: Xid,
    /// Which of the writer's statements wrote it.
    pub(super) statement: u32,
    /// The time of its commit.
    pub(super) committed: Option<u64>,
    pub(super) number: CommitNumber,
    /// Whether its writer held the row in the mode `Update`, which `KeyShare` cannot ignore.
    pub(super) may_change_key: bool,
    /// With `may_change_key`: another subtransaction of the writer had also locked the row.
    pub(super) has_separate_lock: bool,
}

/// What a statement sees.
#[derive(Clone, Copy, Debug)]
pub(super) struct View {
    txn: TxnId,
    statement: u32,
    snapshot: u64,
}

impl View {
    pub(super) fn sees(self, version: &Version) -> bool {
        match version.committed {
            Some(time) => time <= self.snapshot,
            None => version.writer == self.txn && version.statement < self.statement,
        }
    }

    /// The position of the visible version.
    pub(super) fn position(self, chain: &[Version]) -> Option<usize> {
        if self.sees(chain.last()?) {
            return Some(chain.len() - 1);
        }
        // A row with many waiters has as many versions.
        let (old, open) = chain.split_at(chain.partition_point(|v| v.committed.is_some()));
        let own = open.iter().rposition(|version| self.sees(version));
        own.map(|position| old.len() + position)
            .or_else(|| old.partition_point(|version| self.sees(version)).checked_sub(1))
    }
}

/// What a statement has found outside its snapshot. It finds the same when it runs again.
#[derive(Clone, Debug, Default)]
pub(super) struct Replay {
    /// The sequence values that it has drawn, and those to draw again.
    drawn: Vec<(usize, i64)>,
    redraw: BTreeMap<usize, Vec<i64>>,
    /// The locks that it has found taken.
    skipped: BTreeSet<Target>,
    /// The row for whose open update a locking read has waited, with no other holder in its way.
    awaited_update: Option<Target>,
    /// By position, the new rows that `DO NOTHING` has dropped, each with the commit of its rival.
    pub(super) ignored: BTreeMap<usize, CommitNumber>,
    /// The host's choice.
    pub(super) row_order: Option<u64>,
    pub(super) has_yielded: bool,
    /// A newer snapshot than the transaction's, with which a foreign key finds referencing rows.
    latest: Option<u64>,
}

#[derive(Clone, Debug, Default)]
pub(super) struct Txn {
    pub(super) isolation: Isolation,
    /// The level before any `SET TRANSACTION`.
    pub(super) default_isolation: Isolation,
    pub(super) snapshot: Option<u64>,
    pub(super) prepared: Option<u64>,
    committed: Option<u64>,
    pub(super) has_failed: bool,
    pub(super) is_on_standby: bool,
    /// The value of `now()`.
    pub(super) now: Option<Value>,
    statement: u32,
    /// Set while a statement has waited: the length of `changes` at its start.
    pub(super) suspended: Option<usize>,
    /// The last row whose lock the current upsert has waited for.
    pub(super) awaited: Option<Target>,
    /// While it waits for a unique key: the new row, and the first unique index that lacks it.
    pub(super) unindexed: Option<(u64, usize)>,
    pub(super) replay: Replay,
    /// Set while the checks at the end of a statement or a transaction are in progress.
    pub(super) checks: Option<Box<Checks>>,
    pub(super) deferred: Deferred,
    pub(super) changes: Vec<RowChange>,
    pub(super) keys: Vec<Key>,
    /// Each grant, and whether it follows another for the same target.
    pub(super) locks: Vec<(Target, bool)>,
    xid: Option<Xid>,
    /// The innermost is last.
    pub(super) savepoints: Vec<(Symbol, Savepoint)>,
    conflicts: Conflicts,
}

impl Txn {
    fn statement_snapshot(&self) -> Option<u64> {
        self.replay.latest.or(self.snapshot)
    }
}

#[derive(Clone, Debug, Default)]
pub(super) struct Store {
    pub(super) version: ModelVersion,
    pub(super) tables: Overlay<Arc<Rows>>,
    keys: BTreeMap<Key, Vec<Version>>,
    /// The last value of each.
    pub(super) sequences: Overlay<i64>,
    /// Open transactions, and committed serializable ones that overlap an open one.
    /// They are boxed, because the map would move them at each insertion and removal.
    txns: BTreeMap<TxnId, Box<Txn>>,
    last_txn: u32,
    last_xid: u32,
    /// The steps since the host last asked.
    pub(super) work: u64,
    clock: u64,
    snapshots: BTreeSet<(u64, TxnId)>,
    /// The grants of a holder are adjacent. Holders are in the order of their first grant.
    locks: BTreeMap<Target, Vec<Grant>>,
    pub(super) waits: Waits,
    marks: BTreeSet<(Mark, TxnId)>,
    /// What can be dropped once every snapshot has reached the time.
    superseded: VecDeque<(u64, Target)>,
    retired: VecDeque<(u64, TxnId)>,
}

impl From<Error> for Interrupt {
    fn from(error: Error) -> Self {
        Self::Failed(error)
    }
}

pub(super) fn concurrent_update() -> Error {
    Error::new("40001", "could not serialize access due to concurrent update")
}

impl Store {
    pub(super) fn new(tables: &[Table], sequence_count: usize) -> Self {
        let rows = |table: &Table| Arc::new(Rows::new(table.lookups.clone()));
        let tables: Vec<_> = tables.iter().map(rows).collect();
        Self { tables: tables.into(), sequences: vec![0; sequence_count].into(), ..Self::default() }
    }

    /// Without the correction, an upsert forgets its row if a second writer makes it wait again.
    pub(super) fn awaited_row(&mut self, id: TxnId) -> Option<Target> {
        match self.version.has(Correction::UpsertKeepsAwaitedRow) {
            true => self.txn(id).awaited,
            false => self.txn_mut(id).awaited.take(),
        }
    }

    pub(super) fn txn_count(&self) -> usize {
        self.txns.len()
    }

    pub(super) fn txn(&self, id: TxnId) -> &Txn {
        self.txns.get(&id).expect("the transaction has not ended")
    }

    pub(super) fn txn_mut(&mut self, id: TxnId) -> &mut Txn {
        self.txns.get_mut(&id).expect("the transaction has not ended")
    }

    pub(super) fn begin(&mut self, isolation: Isolation) -> TxnId {
        self.last_txn += 1;
        let mut txn = Box::<Txn>::default();
        (txn.isolation, txn.default_isolation) = (isolation, isolation);
        self.txns.insert(TxnId(self.last_txn), txn);
        TxnId(self.last_txn)
    }

    pub(super) fn begin_statement(&mut self, id: TxnId) {
        let clock = self.clock;
        let txn = self.txn_mut(id);
        txn.statement += 1;
        txn.replay = Replay::default();
        txn.awaited = None;
        if txn.snapshot.is_none() || txn.isolation == Isolation::ReadCommitted {
            if let Some(old) = txn.snapshot.replace(clock) {
                self.snapshots.remove(&(old, id));
            }
            self.snapshots.insert((clock, id));
        }
    }

    /// Begins a statement, or restarts the one that has waited. Returns where its changes start.
    pub(super) fn enter_statement(&mut self, id: TxnId) -> usize {
        let txn = self.txn_mut(id);
        let start = txn.suspended.unwrap_or(txn.changes.len());
        match txn.suspended.replace(start) {
            Some(_) => self.restart_statement(id, start),
            None => self.begin_statement(id),
        }
        start
    }

    /// Lets the statement see everything that is committed when it first runs.
    pub(super) fn use_latest_snapshot(&mut self, id: TxnId) {
        let clock = self.clock;
        self.txn_mut(id).replay.latest.get_or_insert(clock);
    }

    /// Whether the statement sees a version of the row that its transaction's snapshot lacks.
    pub(super) fn is_beyond_snapshot(&self, id: TxnId, target: Target) -> bool {
        let txn = self.txn(id);
        let is_later = |version: &Version| version.committed > txn.snapshot;
        txn.replay.latest.is_some() && self.chain(target).last().is_some_and(is_later)
    }

    /// Undoes the changes from `start`. The statement keeps its snapshot and its locks.
    fn restart_statement(&mut self, id: TxnId, start: usize) {
        self.undo(id, start);
        let txn = self.txn_mut(id);
        txn.unindexed = None;
        while let Some((sequence, value)) = txn.replay.drawn.pop() {
            txn.replay.redraw.entry(sequence).or_default().push(value);
        }
    }

    fn undo(&mut self, id: TxnId, start: usize) {
        for change in self.txn_mut(id).changes.split_off(start).iter().rev() {
            Arc::make_mut(&mut self.tables[change.table]).pop(change.id);
        }
    }

    pub(super) fn view(&self, id: TxnId) -> View {
        let txn = self.txn(id);
        let snapshot = txn.statement_snapshot().expect("a statement has begun");
        View { txn: id, statement: txn.statement, snapshot }
    }

    pub(super) fn next_value(&mut self, id: TxnId, sequence: usize) -> i64 {
        let drawn_before = self.txn_mut(id).replay.redraw.get_mut(&sequence).and_then(Vec::pop);
        let value = drawn_before.unwrap_or_else(|| {
            self.sequences[sequence] += 1;
            self.sequences[sequence]
        });
        self.txn_mut(id).replay.drawn.push((sequence, value));
        value
    }

    /// A row's or key's versions, oldest first.
    pub(super) fn chain(&self, target: Target) -> &[Version] {
        match target {
            Target::Row(table, id) => self.tables[table].chain(id),
            Target::Key(key) => self.keys.get(&key).map_or(&[], Vec::as_slice),
            Target::Advisory(..) => &[],
        }
    }

    /// Whether this statement wrote the version.
    pub(super) fn is_current(&self, id: TxnId, version: &Version) -> bool {
        version.writer == id && version.statement == self.txn(id).statement
    }

    fn new_version(&mut self, writer: TxnId, row: Option<Row>) -> Version {
        let xid = self.xid(writer);
        let statement = self.txn(writer).statement;
        Version {
            row,
            writer,
            xid,
            statement,
            committed: None,
            number: 0,
            may_change_key: false,
            has_separate_lock: false,
        }
    }

    pub(super) fn write_row(&mut self, id: TxnId, change: RowChange) {
        let values = change.after.as_ref().map_or(0, |row| row.len() as u64);
        self.work += STEPS_PER_WRITE + STEPS_PER_VALUE * values;
        let mut version = self.new_version(id, change.after.clone());
        let target = Target::Row(change.table, change.id);
        if change.before.is_some() && self.held(id, target) == Some(LockMode::Update) {
            version.may_change_key = true;
            version.has_separate_lock = self.has_separate_lock(id, target, version.xid);
        }
        Arc::make_mut(&mut self.tables[change.table]).push(change.id, version);
        self.txn_mut(id).changes.push(change);
    }

    pub(super) fn write_key(&mut self, id: TxnId, key: Key) {
        self.work += STEPS_PER_WRITE;
        let version = self.new_version(id, None);
        let chain = self.keys.entry(key).or_default();
        if let Some(open) = chain.last().filter(|last| last.committed.is_none()) {
            return assert_eq!(open.writer, id, "the writer holds the lock");
        }
        chain.push(version);
        self.txn_mut(id).keys.push(key);
    }

    /// The newest committed version, if the transaction's snapshot is older.
    pub(super) fn newer_version(&self, id: TxnId, target: Target) -> Option<&Version> {
        let view = self.view(id);
        let newest = self.chain(target).iter().rfind(|version| version.committed.is_some());
        newest.filter(|version| !view.sees(version))
    }

    pub(super) fn prepare(&mut self, id: TxnId) -> Result<(), Error> {
        self.check_commit(id)?;
        self.clock += 1;
        self.txn_mut(id).prepared = Some(self.clock);
        Ok(())
    }

    pub(super) fn commit(&mut self, id: TxnId, number: CommitNumber) {
        self.clock += 1;
        let time = self.clock;
        let txn = self.txn_mut(id);
        txn.committed = Some(time);
        let changes = std::mem::take(&mut txn.changes);
        let keys = std::mem::take(&mut txn.keys);
        let rows = changes.iter().map(|change| Target::Row(change.table, change.id));
        for target in rows.chain(keys.into_iter().map(Target::Key)) {
            let chain = match target {
                Target::Row(table, row) => Arc::make_mut(&mut self.tables[table]).chain_mut(row),
                Target::Key(key) => self.keys.entry(key).or_default(),
                Target::Advisory(..) => continue,
            };
            for version in chain.iter_mut().rev().take_while(|v| v.committed.is_none()) {
                (version.committed, version.number) = (Some(time), number);
            }
            if chain.len() > 1 {
                self.superseded.push_back((time, target));
            }
        }
        self.unlock(id, 0);
        self.waits.end(id);
        self.drop_snapshot(id);
        if self.is_serializable(id) {
            let conflicts = &mut self.txn_mut(id).conflicts;
            if !conflicts.page_reads.is_empty() {
                conflicts.written = changes;
            }
            self.note_commit(id);
            self.retired.push_back((time, id));
        } else {
            self.txns.remove(&id);
        }
        self.prune();
    }

    pub(super) fn forget(&mut self, id: TxnId) {
        self.txns.remove(&id);
    }

    fn drop_snapshot(&mut self, id: TxnId) {
        if let Some(snapshot) = self.txn(id).snapshot {
            self.snapshots.remove(&(snapshot, id));
        }
    }

    fn prune(&mut self) {
        let horizon = self.snapshots.first().map_or(self.clock, |(snapshot, _)| *snapshot);
        while let Some(&(_, target)) = self.superseded.front().filter(|(at, _)| *at <= horizon) {
            self.superseded.pop_front();
            let is_old = |version: &Version| version.committed.is_some_and(|time| time <= horizon);
            let dead = self.chain(target).partition_point(is_old).saturating_sub(1);
            match target {
                Target::Row(table, id) => Arc::make_mut(&mut self.tables[table]).prune(id, dead),
                Target::Key(key) => drop(self.keys.entry(key).or_default().drain(..dead)),
                Target::Advisory(..) => {}
            }
        }
        while let Some(&(_, id)) = self.retired.front().filter(|(at, _)| *at <= horizon) {
            self.retired.pop_front();
            self.drop_conflicts(id);
            self.forget(id);
        }
    }
}
