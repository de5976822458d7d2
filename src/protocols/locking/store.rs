//! The store with its row locks, and the lock service.
//!
//! ```text
//!   Read ──▶ Optimistic: immediately · Pessimistic: once locked · Leases: unless the token is stale
//!   Commit ──▶ deduplicate, validate ──▶ force ──▶ Committed          invalid ──▶ Refused
//! ```
//!
//! Sessions and locks are both volatile, so a restarted store rejects commits from earlier
//! sessions. A restarted lock service grants the next lease immediately, even if the previous one
//! has not expired; fencing tokens make that safe.

use super::{
    Config, Ctx, Locking, Message, Record, Row, Step, Timer, Transaction,
    settings::{Deadlocks, Scheme},
};
use crate::{
    base::{debug_text::debug_state, ids::TxnId},
    engine::api::protocol::Protocol as _,
    engine::observe::work::LockWait,
    protocols::{
        blocks::database::{LockOutcome, Mode},
        prelude::*,
    },
};
use serde::Serialize;

/// The store's state for a transaction that may hold row locks.
#[derive(Clone, Serialize)]
pub(super) struct Session {
    op: OpId,
    worker: NodeId,
    id: u64,
    /// The key of the most recent lock request.
    requested_key: u32,
}

debug_state!(Session {
    op, worker,
    id => unpacked(*id, 32),
    requested_key,
});

/// The store's handlers for reads and commits.
impl Locking {
    pub(super) fn on_read(
        &mut self,
        from: NodeId,
        op: OpId,
        attempt_id: u64,
        keys: List<u32>,
        lock: Option<Mode>,
        ctx: &mut Ctx<'_>,
    ) {
        if self.committed.contains_key(&op) {
            return ctx.send(from, Message::Committed(op));
        }
        if let Some(mode) = lock {
            return self.lock(from, op, attempt_id, keys, mode, ctx);
        }
        if ctx.config().scheme == Scheme::Leases {
            if self.is_stale_token(attempt_id, ctx) {
                return ctx.send(from, Message::Refused(op, attempt_id));
            }
            if attempt_id > self.token && ctx.step(Step::FenceReads) {
                self.apply(ctx.force(Step::ForceCommit, Record::Token(attempt_id)));
            }
        }
        let rows = keys.into_iter().map(|key| (key, self.row(key, ctx.config()))).collect();
        ctx.send(from, Message::Rows(op, attempt_id, rows));
    }

    fn row(&self, key: u32, config: &Config) -> Row {
        self.rows.get(&key).copied().unwrap_or(Row { balance: config.balance, by: None })
    }

    /// Whether the store has seen a newer fencing token.
    fn is_stale_token(&self, token: u64, ctx: &mut Ctx<'_>) -> bool {
        token < self.token && ctx.step(Step::CheckToken)
    }

    pub(super) fn on_commit(&mut self, from: NodeId, transaction: Transaction, ctx: &mut Ctx<'_>) {
        let op = transaction.op;
        let attempt_id = transaction.number;
        if self.committed.contains_key(&op) {
            return ctx.send(from, Message::Committed(op));
        }
        let can_commit = match ctx.config().scheme {
            Scheme::Optimistic => self.validate_read_set(&transaction, ctx),
            Scheme::Pessimistic => self.has_session(op, attempt_id),
            Scheme::Leases => !self.is_stale_token(attempt_id, ctx),
        };
        if !can_commit {
            return ctx.send(from, Message::Refused(op, attempt_id));
        }
        self.apply(ctx.force(Step::ForceCommit, Record::Committed(transaction)));
        ctx.send(from, Message::Committed(op));
        self.end_session(op, attempt_id, ctx);
    }

    /// Returns whether all rows in the transaction's read set are unchanged.
    fn validate_read_set(&self, transaction: &Transaction, ctx: &mut Ctx<'_>) -> bool {
        let is_written = |key| transaction.changes.iter().any(|change| change.key == key);
        let has_changed = |written: bool| {
            let mut rows = transaction.saw.iter().filter(|(key, _)| is_written(*key) == written);
            rows.any(|(key, by)| self.row(*key, ctx.config()).by != *by)
        };
        let writes = has_changed(true);
        let reads = has_changed(false);
        !(writes && ctx.step(Step::ValidateWrites) || reads && ctx.step(Step::ValidateReads))
    }
}

/// The store's handlers for sessions and their row locks.
impl Locking {
    pub(super) fn open_session(&mut self, worker: NodeId, op: OpId, ctx: &mut Ctx<'_>) {
        if let Some(session) = self.sessions.get(&op.into()) {
            let response = if session.worker == worker {
                Message::Begun(op, session.id)
            } else {
                Message::Refused(op, 0) // The client sent this request to two workers.
            };
            return ctx.send(worker, response);
        }
        if self.sessions.is_empty() {
            ctx.set_timer(ctx.config().timeout, Timer::AskHolders);
        }
        self.sessions_opened += 1;
        let id = self.incarnation << 32 | self.sessions_opened;
        self.sessions.insert(op.into(), Session { op, worker, id, requested_key: 0 });
        ctx.send(worker, Message::Begun(op, id));
    }

    fn has_session(&self, op: OpId, session_id: u64) -> bool {
        self.sessions.get(&op.into()).is_some_and(|session| session.id == session_id)
    }

    fn lock(
        &mut self,
        from: NodeId,
        op: OpId,
        session_id: u64,
        keys: List<u32>,
        mode: Mode,
        ctx: &mut Ctx<'_>,
    ) {
        let txn = TxnId::from(op);
        let session = self.sessions.get_mut(&txn).filter(|session| session.id == session_id);
        let (Some(session), Some(key)) = (session, keys.first()) else {
            return ctx.send(from, Message::Refused(op, session_id));
        };
        if self.locks.waits(txn) {
            return; // A retry of a lock request that is already queued.
        }
        session.requested_key = *key;
        match self.locks.acquire(txn, *key, mode) {
            LockOutcome::Granted => self.send_locked_rows(vec![txn], ctx),
            LockOutcome::Waits if ctx.config().deadlocks == Deadlocks::Broken => {
                self.break_deadlocks(txn, ctx);
            }
            LockOutcome::Waits => {}
        }
        if ctx.is_noting()
            && let Some(waits) = self.waits_in_cycle(txn)
        {
            ctx.note(|| Work::Deadlocked(waits));
        }
    }

    /// Returns the waits of the deadlock that a transaction is in, the oldest transaction's first.
    fn waits_in_cycle(&self, txn: TxnId) -> Option<Vec<LockWait>> {
        let mut cycle = self.locks.cycle(txn)?;
        let oldest = (0..cycle.len()).min_by_key(|index| cycle[*index])?;
        cycle.rotate_left(oldest);
        let wait = |(waiter, next): (&TxnId, &TxnId)| {
            let Session { op, requested_key: key, .. } = *self.sessions.get(waiter)?;
            Some(LockWait { op, key, is_held: self.locks.held(*next, key).is_some() })
        };
        cycle.iter().zip(cycle.iter().cycle().skip(1)).map(wait).collect()
    }

    /// Sends the locked row to each transaction that was granted a lock.
    fn send_locked_rows(&mut self, mut granted: Vec<TxnId>, ctx: &mut Ctx<'_>) {
        let mut next = 0;
        while let Some(&txn) = granted.get(next) {
            next += 1;
            let Some(session) = self.sessions.get(&txn) else { continue };
            let row = (session.requested_key, self.row(session.requested_key, ctx.config()));
            ctx.send(session.worker, Message::Rows(session.op, session.id, List::from([row])));
            if !ctx.step(Step::HoldLocks) {
                granted.extend(self.locks.release(txn));
            }
        }
    }

    fn break_deadlocks(&mut self, txn: TxnId, ctx: &mut Ctx<'_>) {
        while let Some(youngest) = self.locks.deadlock(txn) {
            if !ctx.step(Step::BreakDeadlocks) {
                return;
            }
            let Some(Session { op, worker, id, .. }) = self.sessions.get(&youngest).cloned() else {
                return;
            };
            ctx.send(worker, Message::Refused(op, id));
            self.end_session(op, id, ctx);
        }
    }

    /// Ends a session and grants its locks to the next waiters.
    pub(super) fn end_session(&mut self, op: OpId, session_id: u64, ctx: &mut Ctx<'_>) {
        if self.has_session(op, session_id) {
            self.sessions.remove(&TxnId::from(op));
            let granted = self.locks.release(op.into());
            self.send_locked_rows(granted, ctx);
        }
    }

    pub(super) fn probe_lock_holders(&mut self, ctx: &mut Ctx<'_>) {
        if self.sessions.is_empty() || !ctx.step(Step::AskHolders) {
            return;
        }
        for Session { op, worker, id, .. } in self.sessions.values() {
            ctx.send(*worker, Message::Begun(*op, *id));
        }
        ctx.set_timer(ctx.config().timeout, Timer::AskHolders);
    }
}

/// The lock service's handlers, which grant leases.
impl Locking {
    pub(super) fn grant_lease(&mut self, worker: NodeId, op: OpId, ctx: &mut Ctx<'_>) {
        match self.lease_holder {
            Some(holder) if holder == (op, worker) => {}
            Some(_) => return ctx.send(worker, Message::Refused(op, 0)),
            None => {
                let token = self.token + 1;
                self.apply(ctx.force(Step::ForceToken, Record::Token(token)));
                self.lease_holder = Some((op, worker));
                ctx.set_timer(ctx.config().lease, Timer::LeaseOver);
            }
        }
        ctx.send(worker, Message::Begun(op, self.token));
    }

    pub(super) fn expire_lease(&mut self, ctx: &mut Ctx<'_>) {
        let Some((op, _)) = self.lease_holder.take() else { return };
        ctx.note(|| {
            let text = format!("ended the expired lease of {}", TxnId::from(op));
            Work::expiry(Expired::Request(op), text)
        });
    }

    pub(super) fn end_lease(&mut self, token: u64, ctx: &mut Ctx<'_>) {
        if token == self.token {
            self.lease_holder = None;
            ctx.cancel_timer(Timer::LeaseOver);
        }
    }
}
