//! The passes that recovery adds for transactions: analysis before redo, and undo after it.
//!
//! ```text
//!                 checkpoint: t2 is open
//!   log        t2 +5 ┊ t3 +7 · t3 −7 · t3 commit · t4 +1 ╳
//!   analysis         ┊────────────────────────────────────▶   winner t3, losers t2 and t4
//!   redo             ┊────────────────────────────────────▶   repeats all of them
//!   undo       ◀───────────────────────────────────────────   compensates t4 +1, then t2 +5
//! ```
//!
//! Each undo is a handler of its own, so a crash can interrupt the pass. Its compensation record
//! tells the next recovery that the update is undone. That record needs no sync: if it is lost, so
//! is its change of the page, and the undo is rightly repeated.
//!
//! Based on Mohan et al. (1992), section 6. The server accepts no request until the pass has ended.

use super::{
    pages::{Checkpoint, RecoveryError},
    records::TxnRecord,
    transactions::{OpenTxn, Update},
    *,
};
use crate::{
    base::ids::TxnId,
    protocols::blocks::journal::Entry,
    vocabulary::patterns::{Balance, Serves},
};

impl Wal {
    /// Finds the losers, which are the transactions without an end, and their updates. Those that
    /// the checkpoint lists have records before it.
    pub(super) fn analyse(&mut self, checkpoint: &Checkpoint, entries: &[Entry]) {
        let Some(table) = &mut self.transactions else { return };
        for &(txn, first_lsn) in &checkpoint.open {
            table.open.insert(txn, OpenTxn { first_lsn, updates: List::new() });
        }
        for Entry { lsn, payload } in entries {
            let record = TxnRecord::decode(payload);
            let is_listed = table.open.get(&record.txn()).is_some_and(|it| it.first_lsn <= *lsn);
            if checkpoint.redo_lsn < *lsn || is_listed {
                table.track(*lsn, record);
            }
        }
    }

    /// Checks that the log, which starts after `base`, has the first record of each loser.
    pub(super) fn check_losers(&self, base: Lsn) -> Result<(), RecoveryError> {
        let mut losers = self.transactions.iter().flat_map(|table| &table.open);
        let Some((txn, open)) = losers.find(|(_, open)| open.first_lsn <= base) else {
            return Ok(());
        };
        let reason = format!(
            "the log starts after record {}, but the undo of {txn} needs record {}",
            base.0, open.first_lsn.0
        );
        Err(RecoveryError { lsn: open.first_lsn, reason })
    }

    pub(super) fn begin_undo(&mut self, ctx: &mut Ctx<'_>) {
        if !self.table().open.is_empty() && !ctx.step(Step::UndoLosers) {
            self.table().open.clear();
        }
        self.role = Role::Undoing;
        self.continue_undo(ctx);
    }

    /// Undoes the latest update of any loser.
    pub(super) fn on_undo_timer(&mut self, ctx: &mut Ctx<'_>) {
        let latest = |(_, open): &(&TxnId, &OpenTxn)| open.updates.last().map(|it| it.lsn);
        let (&txn, _) = self.table().open.iter().max_by_key(latest).expect("a loser is left");
        self.undo_last_update(txn, ctx);
        self.continue_undo(ctx);
    }

    fn continue_undo(&mut self, ctx: &mut Ctx<'_>) {
        if !self.table().open.is_empty() {
            return ctx.set_timer(ctx.config().buffer_policy().think, Timer::Undo);
        }
        self.role = Role::Primary;
        let balances =
            self.values(ctx).map(|(account, value)| Balance { account, value }).collect();
        ctx.emit_facts(None, |facts| facts.emit_custom(&Serves { balances }));
    }

    /// Undoes a transaction's latest update, and ends its rollback if no other is left.
    pub(super) fn undo_last_update(&mut self, txn: TxnId, ctx: &mut Ctx<'_>) {
        if let Some(&update) = self.table().open[&txn].updates.last() {
            let Update { lsn, account, delta } = update;
            if ctx.step(Step::LogCompensation) {
                let delta = delta.wrapping_neg();
                self.log_record(TxnRecord::Compensation { txn, account, delta, undoes: lsn }, ctx);
            } else {
                // No record can redo this change, so its page must be durable.
                ctx.note(|| {
                    Work::remark(format!(
                        "undid record {} of {txn} in its page, without a log record",
                        lsn.0
                    ))
                });
                self.undo_in_memory(update, ctx);
                self.table().open.entry_or_default(txn).updates.pop();
                self.force_pages(&[account], ctx);
            }
        }
        if self.table().open[&txn].updates.is_empty() {
            self.log_record(TxnRecord::Rollback(txn), ctx);
        }
    }

    pub(super) fn undo_in_memory(&mut self, update: Update, ctx: &Ctx<'_>) {
        let (page_number, slot) = locate_key(update.account, ctx);
        let value = &mut self.page_mut(page_number, ctx).values[slot];
        *value = value.wrapping_sub(update.delta);
    }
}
