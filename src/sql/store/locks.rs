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
//! A request for a row waits for one conflicting holder at a time, by ascending xid. A deadlock with a
//! later holder is therefore found only after the earlier ones have ended, as in PostgreSQL.

use super::waits::{Blocker, Wanted};
use crate::sql::{
    Error, Interrupt, TxnId,
    plan::{LockMode, WhenLocked},
    prelude::*,
};

#[derive(Clone, Copy, Debug)]
pub(super) struct Grant {
    holder: Blocker,
    mode: LockMode,
}

impl Store {
    /// The mode in which the transaction holds the lock.
    pub(in crate::sql) fn held(&self, id: TxnId, target: Target) -> Option<LockMode> {
        let mut grants = self.locks.get(&target)?.iter();
        grants.rfind(|grant| grant.holder.txn == id).map(|grant| grant.mode)
    }

    /// The holder for which a request must wait first.
    fn rival(&self, id: TxnId, target: Target, mode: LockMode) -> Option<Blocker> {
        let grants = self.locks.get(&target)?.iter();
        let conflicts = grants.filter(|own| own.holder.txn != id && own.mode.conflicts_with(mode));
        let mut rivals = conflicts.map(|grant| grant.holder);
        if self.is_corrected() { rivals.min_by_key(|rival| rival.xid) } else { rivals.next() }
    }

    /// Returns `false` if the lock is taken and is to be skipped.
    pub(in crate::sql) fn lock(
        &mut self,
        id: TxnId,
        target: Target,
        Locking { mode, when_locked, .. }: Locking,
    ) -> Result<bool, Interrupt> {
        if when_locked == WhenLocked::Skip && self.txn(id).replay.skipped.contains(&target) {
            return Ok(false);
        }
        let wanted = Wanted { target, mode: Some(mode) };
        match (self.rival(id, target, mode), when_locked) {
            (None, _) => {}
            (Some(holder), WhenLocked::Wait) => return Err(self.must_wait(id, holder, wanted)),
            (Some(_), WhenLocked::Fail) => {
                return Err(Error::new("55P03", "could not obtain lock on row").into());
            }
            (Some(_), WhenLocked::Skip) => {
                if self.is_corrected() {
                    self.txn_mut(id).replay.skipped.insert(target);
                }
                return Ok(false);
            }
        }
        if let Some(earlier) = self.waits.ahead_of(id, wanted, || self.last_commit(target)) {
            return Err(self.must_wait(id, Blocker { txn: earlier, xid: None }, wanted));
        }
        if self.held(id, target) >= Some(mode) {
            return Ok(true);
        }
        let is_advisory = matches!(target, Target::Advisory(..));
        let xid = (!is_advisory).then(|| self.xid(id));
        let grants = self.locks.entry(target).or_default();
        let weaker = grants.iter().rposition(|grant| grant.holder.txn == id);
        let position = weaker.map_or(grants.len(), |position| position + 1);
        grants.insert(position, Grant { holder: Blocker { txn: id, xid }, mode });
        self.txn_mut(id).locks.push((target, weaker.is_some()));
        Ok(true)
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
        let queues = self.is_corrected() && self.held(id, wanted.target).is_none();
        let place = queues.then(|| (wanted, self.last_commit(wanted.target)));
        Interrupt::Waiting(self.waits.wait(id, blocker, place))
    }

    /// Undoes the transaction's grants after the first `kept`, and ends its own wait.
    pub(super) fn unlock(&mut self, id: TxnId, kept: usize) {
        for (target, _) in self.txn_mut(id).locks.split_off(kept) {
            let grants = self.locks.entry(target).or_default();
            let strongest = grants.iter().rposition(|grant| grant.holder.txn == id);
            grants.remove(strongest.expect("the transaction holds what it has locked"));
            if grants.is_empty() {
                self.locks.remove(&target);
            }
        }
        self.waits.stop(id);
    }
}
