//! When the pages that transactions have changed are written: the policies steal and force.
//!
//! ```text
//!   steal      a page may be written with an uncommitted change     its update must be undone
//!   no steal   eviction passes it over, and a checkpoint waits      the pool can overflow
//!   force      a commit writes and syncs its pages                  a second sync for each commit
//!   no force   a commit syncs only the log                          its updates must be redone
//! ```
//!
//! Based on Haerder & Reuter (1983). Limits: clean pages stay in memory, so an eviction costs a
//! write but no later read.

use super::{transactions::Resource, *};
use crate::{
    base::ids::TxnId,
    protocols::blocks::database::{LockOutcome, Mode},
};

/// The id under which a checkpoint waits for a page. Requests count from 1.
pub(super) const CHECKPOINTER: TxnId = TxnId(0);

impl Wal {
    /// Writes the pages that were changed longest ago, until the others fit in the pool.
    pub(super) fn evict(&mut self, ctx: &mut Ctx<'_>) {
        let policy = ctx.config().buffer_policy();
        let dirty = self.pages.iter().filter(|(_, page)| page.is_dirty());
        let excess = dirty.clone().count().saturating_sub(policy.buffer_pages.into());
        if excess == 0 {
            return;
        }
        let mut dirty: List<(Lsn, u32)> = dirty.map(|(number, page)| (page.lsn, *number)).collect();
        let locks = &self.table().locks;
        dirty.retain(|&(_, page)| {
            policy.steal || locks.is_available(CHECKPOINTER, Resource::Page(page), Mode::Shared)
        });
        dirty.sort_unstable();
        for &(_, page_number) in dirty.iter().take(excess) {
            self.flush_page_now(page_number, ctx);
        }
    }

    /// Without steal, lets the pages of these accounts be written once the end of their transaction
    /// is durable.
    pub(super) fn unpin_pages(&mut self, accounts: &[u32], ctx: &Ctx<'_>) {
        let last_lsn = self.journal.last();
        for account in accounts.iter().filter(|_| ctx.config().forbids_steal()) {
            self.table().ended_at.insert(locate_key(*account, ctx).0, last_lsn);
        }
    }

    /// Makes the pages of these accounts durable.
    pub(super) fn force_pages(&mut self, accounts: &[u32], ctx: &mut Ctx<'_>) {
        let mut pages: List<u32> = accounts.iter().map(|it| locate_key(*it, ctx).0).collect();
        pages.dedup();
        for &page_number in &pages {
            self.flush_page_now(page_number, ctx);
        }
        ctx.sync_file(Step::SyncPages, PAGE_FILE);
    }

    fn flush_page_now(&mut self, page_number: u32, ctx: &mut Ctx<'_>) {
        if let Some(forced) = self.flush_page(page_number, ctx) {
            self.complete_force(forced, ctx);
        }
    }

    /// Returns whether a checkpoint must wait for a page's transaction, which then resumes it.
    pub(super) fn awaits_page(&mut self, page_number: u32, ctx: &Ctx<'_>) -> bool {
        ctx.config().forbids_steal()
            && self.table().locks.acquire(CHECKPOINTER, Resource::Page(page_number), Mode::Shared)
                == LockOutcome::Waits
    }

    /// Resumes the transactions that have queued behind a checkpoint.
    pub(super) fn release_checkpointed_page(&mut self, ctx: &mut Ctx<'_>) {
        if ctx.config().forbids_steal() {
            let unblocked = self.table().locks.release(CHECKPOINTER);
            self.resume(unblocked, ctx);
        }
    }

    /// Notes in a story that a page reaches the disk with an uncommitted change.
    pub(super) fn note_steal(&self, page_number: u32, ctx: &mut Ctx<'_>) {
        let Some(table) = self.transactions.as_ref().filter(|_| ctx.is_noting()) else { return };
        let has_changed = |open: &transactions::OpenTxn| {
            open.updates.iter().any(|it| locate_key(it.account, ctx).0 == page_number)
        };
        if let Some((txn, _)) = table.open.iter().find(|(_, open)| has_changed(open)) {
            ctx.note(|| {
                Work::remark(format!("wrote page {page_number}, although {txn} had not ended"))
            });
        }
    }
}
