//! Savepoints, and the rollback of all or part of a transaction.
//!
//! ```text
//!   writes, locks, deferred checks:  ████████│a████████│b█████  error
//!                                                       ◀────── undone at once
//! ```
//!
//! A savepoint holds the lengths of its transaction's logs. Snapshots, sequence values and the reads
//! of a serializable transaction outlast a rollback to it, as in PostgreSQL.
//!
//! Each savepoint begins a subtransaction, and a wait for a row is a wait for the subtransaction that
//! locked or wrote it. Once that is released, the wait lasts until the whole transaction ends.

use crate::sql::{Error, SavepointVerb, TxnId, prelude::*, references::DeferredLengths};

/// Numbers transactions and subtransactions in the order in which they first lock or write a row.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(in crate::sql) struct Xid(u32);

#[derive(Clone, Copy, Debug, Default)]
pub(in crate::sql) struct Savepoint {
    xid: Option<Xid>,
    changes: usize,
    keys: usize,
    locks: usize,
    deferred: DeferredLengths,
}

impl Store {
    /// The xid of the innermost subtransaction. Those around it get theirs first.
    pub(in crate::sql) fn xid(&mut self, id: TxnId) -> Xid {
        let txn = self.txns.get_mut(&id).expect("the transaction has not ended");
        let mut assign = |xid: &mut Option<Xid>| {
            *xid.get_or_insert_with(|| {
                self.last_xid += 1;
                Xid(self.last_xid)
            })
        };
        let mut innermost = assign(&mut txn.xid);
        let numbered = txn.savepoints.partition_point(|(_, savepoint)| savepoint.xid.is_some());
        for (_, savepoint) in &mut txn.savepoints[numbered.saturating_sub(1)..] {
            innermost = assign(&mut savepoint.xid);
        }
        innermost
    }

    pub(in crate::sql) fn savepoint(
        &mut self,
        id: TxnId,
        verb: SavepointVerb,
        name: Symbol,
    ) -> Result<(), Error> {
        let txn = self.txn_mut(id);
        if verb == SavepointVerb::Define {
            let changes = txn.changes.len();
            let keys = txn.keys.len();
            let locks = txn.locks.len();
            let deferred = txn.deferred.lengths();
            txn.savepoints.push((name, Savepoint { xid: None, changes, keys, locks, deferred }));
            return Ok(());
        }
        let Some(position) = txn.savepoints.iter().rposition(|(own, _)| *own == name) else {
            return Err(Error::new("3B001", format!("savepoint \"{name}\" does not exist")));
        };
        if verb == SavepointVerb::RollBackTo {
            self.roll_back_to(id, position);
        } else {
            txn.savepoints.truncate(position);
        }
        Ok(())
    }

    /// Aborts the subtransactions from `position`, and begins that one again.
    fn roll_back_to(&mut self, id: TxnId, position: usize) {
        let savepoints = &mut self.txn_mut(id).savepoints;
        let aborted: Vec<_> =
            savepoints[position..].iter().filter_map(|(_, own)| own.xid).collect();
        savepoints.truncate(position + 1);
        savepoints[position].1.xid = None;
        let (_, savepoint) = savepoints[position];
        self.undo_since(id, savepoint);
        self.waits.abort_subtransactions(id, &aborted);
    }

    /// Drops the writes and locks since the innermost savepoint, or all of them. The transaction
    /// remains until `forget`.
    pub(in crate::sql) fn fail(&mut self, id: TxnId) {
        let txn = self.txn_mut(id);
        txn.has_failed = true;
        if let Some(innermost) = txn.savepoints.len().checked_sub(1) {
            return self.roll_back_to(id, innermost);
        }
        self.undo_since(id, Savepoint::default());
        self.waits.end(id);
        self.drop_snapshot(id);
        self.drop_conflicts(id);
        self.prune();
    }

    fn undo_since(&mut self, id: TxnId, savepoint: Savepoint) {
        self.undo(id, savepoint.changes);
        let txn = self.txn_mut(id);
        txn.deferred.truncate(savepoint.deferred);
        (txn.suspended, txn.checks, txn.awaited, txn.unindexed) = (None, None, None, None);
        for key in txn.keys.split_off(savepoint.keys) {
            let chain = self.keys.entry(key).or_default();
            chain.pop();
            if chain.is_empty() {
                self.keys.remove(&key);
            }
        }
        self.unlock(id, savepoint.locks);
    }
}
