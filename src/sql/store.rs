//! Multiversion storage: snapshots, locks, waits, commits and the pruning of dead versions.
//!
//! ```text
//!   row 7: [v1 committed at 3] [v2 committed at 9] [v3 of the open t12, which holds the lock]
//!           ▲ snapshots 3 to 8  ▲ snapshots from 9  ▲ later statements of t12
//! ```
//!
//! A logical clock orders snapshots, prepares and commits. Only the end of a chain is uncommitted,
//! and all of that belongs to one transaction.

mod rows;
mod serializable;

pub(super) use self::rows::Rows;
use self::serializable::{Conflicts, Mark};
use super::{
    CommitNumber, Error, Interrupt, Isolation, Key, Row, RowChange, Table, TxnId, Value,
    plan::{Locking, WhenLocked},
};
use std::{
    collections::{BTreeMap, BTreeSet, VecDeque},
    sync::Arc,
};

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
    /// Which of the writer's statements wrote it.
    pub(super) statement: u32,
    /// The time of its commit.
    pub(super) committed: Option<u64>,
    pub(super) number: CommitNumber,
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
        chain.iter().rposition(|version| self.sees(version))
    }
}

#[derive(Clone, Debug)]
pub(super) struct Txn {
    pub(super) isolation: Isolation,
    pub(super) snapshot: Option<u64>,
    pub(super) prepared: Option<u64>,
    committed: Option<u64>,
    pub(super) has_failed: bool,
    /// The value of `now()`.
    pub(super) now: Option<Value>,
    statement: u32,
    /// Set while a statement has waited: the length of `changes` at its start.
    pub(super) suspended: Option<usize>,
    /// The row whose lock an upsert waits for.
    pub(super) awaited: Option<Target>,
    /// While it waits for a unique key: the new row, and the first unique index that lacks it.
    pub(super) unindexed: Option<(u64, usize)>,
    /// The sequence values that the statement has drawn, and those to draw again after a wait.
    drawn: Vec<(usize, i64)>,
    redraw: BTreeMap<usize, Vec<i64>>,
    pub(super) changes: Vec<RowChange>,
    pub(super) keys: Vec<Key>,
    pub(super) locks: Vec<Target>,
    conflicts: Conflicts,
}

#[derive(Clone, Copy, Debug)]
struct Wait {
    waiter: TxnId,
    /// `None` once the holder has ended.
    holder: Option<TxnId>,
}

#[derive(Clone, Debug, Default)]
pub(super) struct Store {
    pub(super) tables: Vec<Arc<Rows>>,
    keys: BTreeMap<Key, Vec<Version>>,
    /// The last value of each.
    pub(super) sequences: Vec<i64>,
    /// Open transactions, and committed serializable ones that overlap an open one.
    txns: BTreeMap<TxnId, Txn>,
    last_txn: u32,
    clock: u64,
    snapshots: BTreeSet<(u64, TxnId)>,
    /// The holders, and whether each holds it exclusively.
    locks: BTreeMap<Target, Vec<(TxnId, bool)>>,
    /// In the order in which they began.
    waits: Vec<Wait>,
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
        let (tables, sequences) = (tables.iter().map(rows).collect(), vec![0; sequence_count]);
        Self { tables, sequences, ..Self::default() }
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
        let txn = Txn {
            isolation,
            snapshot: None,
            prepared: None,
            committed: None,
            has_failed: false,
            now: None,
            statement: 0,
            suspended: None,
            awaited: None,
            unindexed: None,
            drawn: Vec::new(),
            redraw: BTreeMap::new(),
            changes: Vec::new(),
            keys: Vec::new(),
            locks: Vec::new(),
            conflicts: Conflicts::default(),
        };
        self.txns.insert(TxnId(self.last_txn), txn);
        TxnId(self.last_txn)
    }

    pub(super) fn begin_statement(&mut self, id: TxnId) {
        let clock = self.clock;
        let txn = self.txn_mut(id);
        txn.statement += 1;
        txn.drawn.clear();
        txn.redraw.clear();
        if txn.snapshot.is_none() || txn.isolation == Isolation::ReadCommitted {
            if let Some(old) = txn.snapshot.replace(clock) {
                self.snapshots.remove(&(old, id));
            }
            self.snapshots.insert((clock, id));
        }
    }

    /// Undoes the changes from `start`, so that a statement that has waited can run again. It keeps
    /// its snapshot and locks, and draws the same sequence values.
    pub(super) fn restart_statement(&mut self, id: TxnId, start: usize) {
        self.undo(id, start);
        let txn = self.txn_mut(id);
        txn.unindexed = None;
        while let Some((sequence, value)) = txn.drawn.pop() {
            txn.redraw.entry(sequence).or_default().push(value);
        }
    }

    fn undo(&mut self, id: TxnId, start: usize) {
        for change in self.txn_mut(id).changes.split_off(start).iter().rev() {
            Arc::make_mut(&mut self.tables[change.table]).pop(change.id);
        }
    }

    pub(super) fn view(&self, id: TxnId) -> View {
        let txn = self.txn(id);
        let snapshot = txn.snapshot.expect("a statement has begun");
        View { txn: id, statement: txn.statement, snapshot }
    }

    pub(super) fn next_value(&mut self, id: TxnId, sequence: usize) -> i64 {
        let drawn_before = self.txn_mut(id).redraw.get_mut(&sequence).and_then(Vec::pop);
        let value = drawn_before.unwrap_or_else(|| {
            self.sequences[sequence] += 1;
            self.sequences[sequence]
        });
        self.txn_mut(id).drawn.push((sequence, value));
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

    fn new_version(&self, id: TxnId, row: Option<Row>) -> Version {
        Version { row, writer: id, statement: self.txn(id).statement, committed: None, number: 0 }
    }

    pub(super) fn write_row(&mut self, id: TxnId, change: RowChange) {
        let version = self.new_version(id, change.after.clone());
        Arc::make_mut(&mut self.tables[change.table]).push(change.id, version);
        self.txn_mut(id).changes.push(change);
    }

    pub(super) fn write_key(&mut self, id: TxnId, key: Key) {
        let version = self.new_version(id, None);
        let chain = self.keys.entry(key).or_default();
        if let Some(open) = chain.last().filter(|last| last.committed.is_none()) {
            return assert_eq!(open.writer, id, "the writer holds the lock");
        }
        chain.push(version);
        self.txn_mut(id).keys.push(key);
    }

    /// Returns `false` if the lock is taken and is to be skipped.
    pub(super) fn lock(
        &mut self,
        id: TxnId,
        target: Target,
        how: Locking,
    ) -> Result<bool, Interrupt> {
        let holders = self.locks.entry(target).or_default();
        let conflicts = |(holder, is_exclusive): &&(TxnId, bool)| {
            *holder != id && (*is_exclusive || how.is_exclusive)
        };
        if let Some((holder, _)) = holders.iter().find(conflicts) {
            return match how.when_locked {
                WhenLocked::Wait => Err(Interrupt::Waiting(*holder)),
                WhenLocked::Skip => Ok(false),
                WhenLocked::Fail => Err(Error::new("55P03", "could not obtain lock on row").into()),
            };
        }
        if let Some((_, is_exclusive)) = holders.iter_mut().find(|(holder, _)| *holder == id) {
            *is_exclusive |= how.is_exclusive;
        } else {
            holders.push((id, how.is_exclusive));
            self.txn_mut(id).locks.push(target);
        }
        Ok(true)
    }

    /// The newest committed version, if the transaction's snapshot is older.
    pub(super) fn newer_version(&self, id: TxnId, target: Target) -> Option<&Version> {
        let view = self.view(id);
        let newest = self.chain(target).iter().rfind(|version| version.committed.is_some());
        newest.filter(|version| !view.sees(version))
    }

    pub(super) fn wait(&mut self, waiter: TxnId, holder: TxnId) {
        match self.waits.iter_mut().find(|wait| wait.waiter == waiter) {
            Some(wait) => wait.holder = Some(holder),
            None => self.waits.push(Wait { waiter, holder: Some(holder) }),
        }
    }

    pub(super) fn stop_waiting(&mut self, waiter: TxnId) {
        self.waits.retain(|wait| wait.waiter != waiter);
    }

    pub(super) fn next_ready(&mut self) -> Option<TxnId> {
        let position = self.waits.iter().position(|wait| wait.holder.is_none())?;
        Some(self.waits.remove(position).waiter)
    }

    pub(super) fn is_deadlocked(&self, id: TxnId) -> bool {
        let holder = |id: &TxnId| self.waits.iter().find(|wait| wait.waiter == *id)?.holder;
        std::iter::successors(holder(&id), holder).take(self.waits.len()).any(|other| other == id)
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
        let (changes, keys) = (std::mem::take(&mut txn.changes), std::mem::take(&mut txn.keys));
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
        self.release(id);
        if self.is_serializable(id) {
            self.note_commit(id);
            self.retired.push_back((time, id));
        } else {
            self.txns.remove(&id);
        }
        self.prune();
    }

    /// Drops the writes and locks. The transaction remains until `forget`.
    pub(super) fn fail(&mut self, id: TxnId) {
        self.undo(id, 0);
        self.txn_mut(id).has_failed = true;
        for key in std::mem::take(&mut self.txn_mut(id).keys) {
            let chain = self.keys.entry(key).or_default();
            chain.pop();
            if chain.is_empty() {
                self.keys.remove(&key);
            }
        }
        self.release(id);
        self.drop_conflicts(id);
        self.prune();
    }

    pub(super) fn forget(&mut self, id: TxnId) {
        self.txns.remove(&id);
    }

    fn release(&mut self, id: TxnId) {
        for target in std::mem::take(&mut self.txn_mut(id).locks) {
            let holders = self.locks.entry(target).or_default();
            holders.retain(|(holder, _)| *holder != id);
            if holders.is_empty() {
                self.locks.remove(&target);
            }
        }
        self.stop_waiting(id);
        for wait in &mut self.waits {
            wait.holder.take_if(|holder| *holder == id);
        }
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
