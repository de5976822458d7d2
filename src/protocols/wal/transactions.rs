//! Transfers and audits as transactions: page locks, two logged updates, and a commit or a rollback.
//!
//! ```text
//!   lock the pages ──▶ update the payee ── think ──┬─▶ update the payer ──▶ commit ──▶ ● log ──▶ done
//!                                                  └─▶ overdraft: compensate ──▶ end the rollback
//! ```
//!
//! Accounts open at 0, so every audit must return 0. A transaction locks whole pages, because
//! forcing a page would otherwise write the uncommitted change of another. It locks them in order,
//! so none deadlocks. It unlocks once its last record is appended: whatever depends on it has a
//! later LSN, and so cannot be acknowledged before it.
//!
//! `undo.rs` has the recovery of transactions, and `buffer_pool.rs` the policies steal and force.

use super::{records::TxnRecord, *};
use crate::{
    base::ids::TxnId,
    protocols::blocks::database::{LockOutcome, Locks, Mode},
};

/// The amount by which an account may be overdrawn.
const CREDIT_LIMIT: i64 = 100;

/// The state of the transactions, which a crash erases.
#[derive(Clone, Debug, Default, Serialize)]
pub(super) struct TransactionTable {
    /// The requests that are waiting for a lock, or for their second update.
    pub(super) requests: Table<TxnId, (OpId, Operation)>,
    /// The transactions that have logged a record, and have not ended.
    pub(super) open: Table<TxnId, OpenTxn>,
    pub(super) locks: Locks<Resource>,
    /// Without steal: the LSN at which the last transaction on each page ended.
    pub(super) ended_at: Table<u32, Lsn>,
    /// The pages' LSNs when the current checkpoint synced them. Evictions continue meanwhile.
    pub(super) synced_pages: List<(u32, Lsn)>,
    /// The transactions that were open when the current checkpoint began.
    pub(super) checkpointed: List<(TxnId, Lsn)>,
}

#[derive(Clone, Debug, Default, Serialize)]
pub(super) struct OpenTxn {
    pub(super) first_lsn: Lsn,
    /// The updates that are not compensated, oldest first.
    pub(super) updates: List<Update>,
}

#[derive(Clone, Copy, Debug, Serialize)]
pub(super) struct Update {
    pub(super) lsn: Lsn,
    pub(super) account: u32,
    pub(super) delta: i64,
}

/// What a transaction can lock, in the order in which it does.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
pub(super) enum Resource {
    /// Transfers share this lock, and an audit excludes them.
    AllPages,
    Page(u32),
}

impl TransactionTable {
    /// Tracks which transactions are open, in normal operation and during recovery.
    pub(super) fn track(&mut self, lsn: Lsn, record: TxnRecord) {
        match record {
            TxnRecord::Update { txn, account, delta } => {
                if !self.open.contains_key(&txn) {
                    self.open.insert(txn, OpenTxn { first_lsn: lsn, updates: List::new() });
                }
                self.open.entry_or_default(txn).updates.push(Update { lsn, account, delta });
            }
            TxnRecord::Compensation { txn, undoes, .. } => {
                if let Some(open) = self.open.get_mut(&txn) {
                    open.updates.retain(|update| update.lsn != undoes);
                }
            }
            TxnRecord::Commit(txn) | TxnRecord::Rollback(txn) => _ = self.open.remove(&txn),
        }
    }
}

impl Wal {
    pub(super) fn table(&mut self) -> &mut TransactionTable {
        self.transactions.as_mut().expect("the settings enable transactions")
    }

    pub(super) fn begin_transaction(&mut self, op: OpId, operation: Operation, ctx: &mut Ctx<'_>) {
        let is_valid = match operation {
            Operation::Transfer { from, to, amount } => {
                locate_key(from.max(to), ctx).0 < PAGES_MAX
                    && (0..=i64::from(u32::MAX)).contains(&amount)
            }
            _ => operation == Operation::Audit,
        };
        let txn = TxnId(op.0);
        if self.table().requests.contains_key(&txn) {
            return; // The first attempt will answer this retry.
        }
        if !is_valid {
            let reason = "an account or the amount is out of range";
            ctx.note(|| Work::remark_on(op.0, format!("refused {txn}: {reason}")));
            return reject(op, ctx);
        }
        if !self.may_serve(ctx) || !ctx.has_room() {
            return reject(op, ctx);
        }
        self.table().requests.insert(txn, (op, operation));
        self.resume(vec![txn], ctx);
    }

    /// Continues the transactions that may have got a lock, and then those that they unblock.
    pub(super) fn resume(&mut self, ready: Vec<TxnId>, ctx: &mut Ctx<'_>) {
        let mut ready = std::collections::VecDeque::from(ready);
        while let Some(txn) = ready.pop_front() {
            if txn == buffer_pool::CHECKPOINTER {
                self.write_page(ctx);
                continue;
            }
            let (op, operation) = self.table().requests[&txn];
            if !self.lock_all(txn, operation, ctx) {
                continue;
            }
            if let Operation::Transfer { to, amount, .. } = operation {
                self.log_record(TxnRecord::Update { txn, account: to, delta: amount }, ctx);
                ctx.set_timer(ctx.config().buffer_policy().think, Timer::Debit(txn));
            } else {
                let total = self.pages.values().flat_map(|page| &page.values).sum();
                ready.extend(self.end_request(txn, op, Answer::Value(total), ctx));
            }
        }
    }

    /// Requests the locks that a transaction still lacks. Returns whether it has them all.
    fn lock_all(&mut self, txn: TxnId, operation: Operation, ctx: &Ctx<'_>) -> bool {
        let mut lock = |resource, mode| {
            self.table().locks.acquire(txn, resource, mode) == LockOutcome::Granted
        };
        let Operation::Transfer { from, to, .. } = operation else {
            return lock(Resource::AllPages, Mode::Exclusive);
        };
        let page = |account| Resource::Page(locate_key(account, ctx).0);
        lock(Resource::AllPages, Mode::Shared)
            && lock(page(from.min(to)), Mode::Exclusive)
            && lock(page(from.max(to)), Mode::Exclusive)
    }

    /// Completes a transfer, or rolls it back if the payer cannot afford it.
    pub(super) fn debit(&mut self, txn: TxnId, ctx: &mut Ctx<'_>) {
        let (op, Operation::Transfer { from, to, amount }) = self.table().requests[&txn] else {
            unreachable!("only a transfer sets this timer");
        };
        let answer = if self.lookup(from, ctx).1 - amount < -CREDIT_LIMIT {
            self.undo_last_update(txn, ctx);
            Answer::NotDone
        } else {
            self.log_record(TxnRecord::Update { txn, account: from, delta: -amount }, ctx);
            self.log_record(TxnRecord::Commit(txn), ctx);
            Answer::Done
        };
        self.unpin_pages(&[from, to], ctx);
        if answer == Answer::Done && ctx.config().buffer_policy().force {
            self.force_pages(&[from, to], ctx);
        }
        let unblocked = self.end_request(txn, op, answer, ctx);
        self.resume(unblocked, ctx);
    }

    /// Answers once all that the transaction has seen is durable. Returns the transactions that
    /// were waiting for its locks.
    fn end_request(
        &mut self,
        txn: TxnId,
        op: OpId,
        answer: Answer,
        ctx: &mut Ctx<'_>,
    ) -> Vec<TxnId> {
        self.table().requests.remove(&txn);
        let unblocked = self.table().locks.release(txn);
        self.evict(ctx);
        self.reply_when_committed(self.journal.last(), op, answer, ctx);
        unblocked
    }

    /// Appends a record to the log, and applies it in memory.
    pub(super) fn log_record(&mut self, record: TxnRecord, ctx: &mut Ctx<'_>) {
        self.rotate_full_segment(ctx);
        let lsn = self.journal.last().next();
        record.emit(lsn, ctx);
        let change = self.change_of(record, ctx);
        self.append(&record.encode(), change, ctx);
        self.table().track(lsn, record);
        self.evict(ctx);
    }

    /// Returns the new balance that results from applying a record now.
    pub(super) fn change_of(&self, record: TxnRecord, ctx: &Ctx<'_>) -> Option<Change> {
        let (key, delta) = record.delta()?;
        Some(Change { key, value: self.lookup(key, ctx).1.wrapping_add(delta) })
    }
}
