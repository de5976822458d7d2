//! Grants and frees locks on rows, host keys and advisory keys.
//!
//! ```text
//!                   KeyShare  Share  NoKeyUpdate  Update
//!   KeyShare                                        x       a foreign key's check
//!   Share                                 x         x
//!   NoKeyUpdate                 x         x         x       UPDATE
//!   Update             x        x         x         x       DELETE, and UPDATE of a unique key
//! ```
//!
//! A request for a row waits for one conflicting holder at a time: by row version, and then by ascending
//! xid. A deadlock with a later holder is therefore found only after the earlier ones have ended, as in
//! PostgreSQL.

use super::{
    savepoints::Xid,
    waits::{Blocker, Wanted},
};
use crate::sql::{
    Error, Interrupt, Isolation, Row, TxnId,
    plan::{LockMode, WhenLocked},
    prelude::*,
};

#[derive(Clone, Copy, Debug)]
pub(super) struct Grant {
    holder: Blocker,
    mode: LockMode,
    is_write: bool,
    /// The lock is on the version that this snapshot shows, and on all later ones.
    snapshot: Option<u64>,
    /// The versions of the row that the holder had already written. Waiters meet older versions first.
    earlier_writes: usize,
    header: Header,
}

/// What a row version records of its locks. PostgreSQL rewrites it for a new grant, but not when a
/// grant ends.
#[derive(Clone, Copy, Debug)]
struct Header {
    strongest: LockMode,
    /// The commit of the row version.
    version: Option<u64>,
}

impl Store {
    /// The mode in which the transaction holds the lock.
    pub(in crate::sql) fn held(&self, id: TxnId, target: Target) -> Option<LockMode> {
        self.grants_of(id, target).map(|grant| grant.mode).max()
    }

    /// Whether another of the transaction's subtransactions has locked the row without writing it.
    /// PostgreSQL then records locks and writes apart, and otherwise as one of the strongest mode.
    pub(super) fn has_separate_lock(&self, id: TxnId, target: Target, writer: Xid) -> bool {
        self.grants_of(id, target).any(|own| !own.is_write && own.holder.xid != Some(writer))
    }

    /// Whether another transaction holds a row in the mode `Update`, and `accepts` a version of it.
    pub(in crate::sql) fn is_any_row_taken(
        &self,
        id: TxnId,
        table: usize,
        accepts: &dyn Fn(&Row) -> bool,
    ) -> bool {
        let is_taken = |holder, target| {
            matches!(target, Target::Row(own, _) if own == table)
                && self.held(holder, target) == Some(LockMode::Update)
                && self.chain(target).iter().filter_map(|version| version.row.as_ref()).any(accepts)
        };
        let mut others = self.txns.iter().filter(|(other, _)| **other != id);
        others.any(|(other, txn)| txn.locks.iter().any(|(target, _)| is_taken(*other, *target)))
    }

    fn grants_of(&self, id: TxnId, target: Target) -> impl Iterator<Item = &Grant> {
        self.locks.get(&target).into_iter().flatten().filter(move |grant| grant.holder.txn == id)
    }

    /// The holder for which a request must wait first.
    fn rival(&self, id: TxnId, target: Target, mode: LockMode) -> Option<Blocker> {
        let grants = self.locks.get(&target)?.iter();
        let mut rivals = grants.filter(|own| own.holder.txn != id && own.mode.conflicts_with(mode));
        let first = if self.version.has(Correction::WaitsFollowRowVersions) {
            rivals.min_by_key(|rival| (rival.earlier_writes, rival.holder.xid))
        } else if self.version.has(Correction::WaiterOrder) {
            rivals.min_by_key(|rival| rival.holder.xid)
        } else {
            rivals.next()
        };
        first.map(|grant| grant.holder)
    }

    /// Waits for the `KeyShare` locks that a replaced version keeps from those that saw it. This
    /// precedes the 40001, or the lock on the new version. Returns `false` if the row is to be skipped.
    pub(in crate::sql) fn await_replaced(
        &mut self,
        id: TxnId,
        target: Target,
        Locking { mode, when_locked, .. }: Locking,
    ) -> Result<bool, Interrupt> {
        let correction = match self.txn(id).isolation {
            Isolation::ReadCommitted => Correction::KeyShareWaitAtReadCommitted,
            _ => Correction::KeyShareWaitAboveReadCommitted,
        };
        if !self.version.has(correction) || mode != LockMode::Update {
            return Ok(true);
        }
        if self.has_skipped(id, target, when_locked) {
            return Ok(false);
        }
        let chain = self.chain(target);
        let later = self.view(id).position(chain).map_or(&[][..], |own| &chain[own + 1..]);
        let replaced = later.first().filter(|v| !v.may_change_key).and_then(|v| v.committed);
        // A read that has waited for an update follows it, and meets the holders and the writer of
        // the next version by ascending xid.
        let has_waited = self.txn(id).replay.awaited_update == Some(target);
        let next_writer = later.get(1).filter(|v| has_waited && v.committed.is_some());
        let grants = self.locks.get(&target).into_iter().flatten();
        let rivals = grants.filter(|own| {
            own.holder.txn != id && own.mode == LockMode::KeyShare && own.snapshot < replaced
        });
        match (rivals.map(|own| own.holder).min_by_key(|holder| holder.xid), when_locked) {
            (None, _) => Ok(true),
            (Some(holder), _) if next_writer.is_some_and(|v| Some(v.xid) < holder.xid) => Ok(true),
            // It does not queue with the waiters for the current version.
            (Some(holder), WhenLocked::Wait) => {
                Err(Interrupt::Waiting(self.waits.wait(id, holder, None)))
            }
            (Some(_), _) => self.give_up(id, target, when_locked),
        }
    }

    fn has_skipped(&self, id: TxnId, target: Target, when_locked: WhenLocked) -> bool {
        when_locked == WhenLocked::Skip && self.txn(id).replay.skipped.contains(&target)
    }

    /// Ends a request with `NOWAIT` or `SKIP LOCKED` for a lock that is taken.
    fn give_up(&mut self, id: TxnId, target: Target, how: WhenLocked) -> Result<bool, Interrupt> {
        if how == WhenLocked::Fail {
            return Err(Error::new("55P03", "could not obtain lock on row").into());
        }
        if self.version.has(Correction::SkippedRowsStaySkipped) {
            self.txn_mut(id).replay.skipped.insert(target);
        }
        Ok(false)
    }

    /// Returns `false` if the lock is taken and is to be skipped.
    pub(in crate::sql) fn lock(
        &mut self,
        id: TxnId,
        target: Target,
        Locking { mode, when_locked, is_write }: Locking,
    ) -> Result<bool, Interrupt> {
        if self.has_skipped(id, target, when_locked) {
            return Ok(false);
        }
        let wanted = Wanted { target, mode: Some(mode) };
        match (self.rival(id, target, mode), when_locked) {
            (None, WhenLocked::WaitUnqueued) => {}
            (None, _) => match self.waiter_in_the_way(id, target, mode) {
                None => {}
                Some(txn) if when_locked == WhenLocked::Wait => {
                    return Err(self.must_wait(id, Blocker { txn, xid: None }, wanted));
                }
                Some(_) => return self.give_up(id, target, when_locked),
            },
            (Some(holder), WhenLocked::Wait) => {
                if !is_write && self.is_held_only_by_writer(target) {
                    self.txn_mut(id).replay.awaited_update = Some(target);
                }
                return Err(self.must_wait(id, holder, wanted));
            }
            (Some(holder), WhenLocked::WaitUnqueued) => {
                return Err(Interrupt::Waiting(self.waits.wait(id, holder, None)));
            }
            (Some(_), _) => return self.give_up(id, target, when_locked),
        }
        if let Some(earlier) = self.waits.ahead_of(id, wanted, || self.last_commit(target)) {
            return Err(self.must_wait(id, Blocker { txn: earlier, xid: None }, wanted));
        }
        // A first write adds its own xid to a lock of a released savepoint, and waiters meet that first.
        let writer = is_write.then(|| self.xid(id));
        let covers = |own: &Grant| own.mode >= mode && (!is_write || own.holder.xid <= writer);
        if self.grants_of(id, target).any(covers) {
            return Ok(true);
        }
        let is_advisory = matches!(target, Target::Advisory(..));
        let xid = (!is_advisory).then(|| self.xid(id));
        let snapshot = self.txn(id).statement_snapshot();
        let version = self.last_commit(target);
        let earlier_writes = self.open_versions(id, target);
        let grants = self.locks.entry(target).or_default();
        let strongest = grants.iter().map(|grant| grant.mode).fold(mode, LockMode::max);
        let header = Header { strongest, version };
        grants.iter_mut().for_each(|grant| grant.header = header);
        let earlier = grants.iter().rposition(|grant| grant.holder.txn == id);
        let position = earlier.map_or(grants.len(), |position| position + 1);
        let holder = Blocker { txn: id, xid };
        grants.insert(position, Grant { holder, mode, is_write, snapshot, earlier_writes, header });
        self.txn_mut(id).locks.push((target, earlier.is_some()));
        Ok(true)
    }

    /// A shared request that no holder conflicts with normally overtakes the row's queue. It does not
    /// if the row's header still shows a conflicting lock that has ended.
    fn waiter_in_the_way(&self, id: TxnId, target: Target, mode: LockMode) -> Option<TxnId> {
        let header = self.locks.get(&target)?.first()?.header;
        let joins_queue = mode <= LockMode::Share
            && header.strongest.conflicts_with(mode)
            && self.version.has(Correction::EndedLockStillQueues)
            && self.held(id, target).is_none()
            && header.version == self.last_commit(target);
        let wanted = Wanted { target, mode: Some(mode) };
        joins_queue.then(|| self.waits.first_in_queue(id, wanted, header.version))?
    }

    fn is_held_only_by_writer(&self, target: Target) -> bool {
        let open = self.chain(target).last().filter(|version| version.committed.is_none());
        open.is_some_and(|open| self.locks[&target].iter().all(|own| own.holder.txn == open.writer))
    }

    /// The number of uncommitted versions that the transaction has written.
    fn open_versions(&self, id: TxnId, target: Target) -> usize {
        let newest_first = self.chain(target).iter().rev();
        newest_first
            .take_while(|version| version.committed.is_none() && version.writer == id)
            .count()
    }

    /// The time of the newest committed version.
    fn last_commit(&self, target: Target) -> Option<u64> {
        self.chain(target).iter().rev().find_map(|version| version.committed)
    }

    /// Notes the queue for the wait that follows. A holder of a weaker lock does not queue.
    pub(in crate::sql) fn must_wait(
        &mut self,
        id: TxnId,
        blocker: Blocker,
        wanted: Wanted,
    ) -> Interrupt {
        let queues =
            self.version.has(Correction::WaiterOrder) && self.held(id, wanted.target).is_none();
        let place = queues.then(|| (wanted, self.last_commit(wanted.target)));
        Interrupt::Waiting(self.waits.wait(id, blocker, place))
    }

    /// Undoes the transaction's grants after the first `kept`, and ends its own wait.
    pub(super) fn unlock(&mut self, id: TxnId, kept: usize) {
        for (target, _) in self.txn_mut(id).locks.split_off(kept) {
            let grants = self.locks.entry(target).or_default();
            let latest = grants.iter().rposition(|grant| grant.holder.txn == id);
            grants.remove(latest.expect("the transaction holds what it has locked"));
            if grants.is_empty() {
                self.locks.remove(&target);
            }
        }
        self.waits.stop(id);
    }
}
