//! Fuzzy checkpoints: dirty pages are flushed concurrently with writes, then the log is truncated.
//!
//! ```text
//!   redo LSN = end of log ──▶ dirty pages, one by one ──▶ ● pages ──▶ ● checkpoint.tmp
//!                                     ──▶ rename ──▶ ● directory ──▶ remove old segments
//! ```
//!
//! A flushed page may contain changes after `redo_lsn`; recovery skips those. The log must be
//! synced before a page is written, and the checkpoint before the log is truncated. Pausing the
//! server for checkpoints would simplify recovery but slow down normal operation.
//!
//! Based on Mohan et al. (1992), section 5.4. With transactions, a checkpoint also lists the open
//! ones, whose records stay in the log.

use super::{
    CHECKPOINT_FILE, CHECKPOINT_TMP_FILE, CheckpointProgress, Ctx, ForcedLsns, Message, PAGE_FILE,
    Role, Step, Timer, Wal,
    pages::Checkpoint,
    settings::{Interval, RedoStart},
};
use crate::base::ids::Lsn;

impl Wal {
    /// Chooses the redo LSN and starts flushing all dirty pages.
    pub(super) fn begin_checkpoint(&mut self, ctx: &mut Ctx<'_>) {
        if let Interval::Every(interval) = ctx.config().checkpoint {
            ctx.set_timer(interval, Timer::Checkpoint);
        }
        let redo_lsn = match self.role {
            // Changes not yet reported as applied stay in the log, so that recovery reports them.
            Role::Standby => self.standby_lsn,
            _ => self.journal.last(),
        };
        if self.checkpoint_progress.is_some() || redo_lsn == self.checkpoint_lsn || !ctx.has_room()
        {
            return;
        }
        if let Some(table) = &mut self.transactions {
            table.checkpointed =
                table.open.iter().map(|(txn, open)| (*txn, open.first_lsn)).collect();
        }
        if ctx.config().page_sectors > 1 {
            self.image_horizon = Some(redo_lsn);
        }
        if !ctx.step(Step::KeepLogUntilCheckpoint) {
            self.truncate_log(redo_lsn, ctx);
        }
        let dirty = self.pages.iter().rev().filter(|(_, page)| page.is_dirty());
        self.checkpoint_progress = Some(CheckpointProgress {
            redo_lsn,
            remaining_pages: dirty.map(|(page_number, _)| *page_number).collect(),
        });
        self.write_page(ctx);
    }

    pub(super) fn write_page(&mut self, ctx: &mut Ctx<'_>) {
        let Some(progress) = &self.checkpoint_progress else { return };
        let Some(&page_number) = progress.remaining_pages.last() else {
            return self.sync_pages(progress.redo_lsn, ctx);
        };
        if self.awaits_page(page_number, ctx) {
            return;
        }
        self.checkpoint_progress.as_mut().map(|progress| progress.remaining_pages.pop());
        let forced = self.flush_page(page_number, ctx);
        ctx.set_timer(ctx.config().page_pause, Timer::WritePage);
        if let Some(forced) = forced {
            self.complete_force(forced, ctx);
        }
        self.release_checkpointed_page(ctx);
    }

    /// Writes a page, after the log of its changes. Returns the force of the log, if it took one.
    pub(super) fn flush_page(&mut self, page_number: u32, ctx: &mut Ctx<'_>) -> Option<ForcedLsns> {
        let page_lsn = self.pages.get(&page_number).expect("a dirty page is in memory").lsn;
        let ended_at =
            self.transactions.as_ref().and_then(|table| table.ended_at.get(&page_number));
        let forced = self.sync_log_up_to(ended_at.map_or(page_lsn, |lsn| page_lsn.max(*lsn)), ctx);
        self.note_steal(page_number, ctx);
        self.write_page_file(page_number, ctx);
        forced
    }

    fn sync_log_up_to(&mut self, lsn: Lsn, ctx: &mut Ctx<'_>) -> Option<ForcedLsns> {
        if lsn <= self.journal.synced() || !ctx.step(Step::LogBeforePage) {
            return None;
        }
        ctx.sync_file(Step::LogBeforePage, self.journal.file());
        self.report_blocking_sync(ctx);
        Some(ForcedLsns { upto: self.journal.last(), vouches: self.sealed_lsn })
    }

    pub(super) fn write_page_file(&mut self, page_number: u32, ctx: &mut Ctx<'_>) {
        let page = self.pages.get_mut(&page_number).expect("a written page is in memory");
        page.flushed_lsn = page.lsn;
        let bytes = page.encode(page_number, ctx.config().page_sectors.into());
        ctx.write_file(PAGE_FILE, page_number * bytes.len() as u32, bytes);
    }

    fn sync_pages(&mut self, redo_lsn: Lsn, ctx: &mut Ctx<'_>) {
        if self.transactions.is_some() {
            // A commit record changes no page, so no page's write has synced it.
            if let Some(forced) = self.sync_log_up_to(redo_lsn, ctx) {
                self.complete_force(forced, ctx);
            }
            self.table().synced_pages = Checkpoint::from_pages(redo_lsn, &self.pages).pages;
        }
        ctx.sync_file_grouped(Step::SyncPages, PAGE_FILE);
        ctx.send(ctx.me(), Message::PagesSynced);
    }

    pub(super) fn finish_checkpoint(&mut self, ctx: &mut Ctx<'_>) {
        let Some(CheckpointProgress { redo_lsn, .. }) = self.checkpoint_progress.take() else {
            return;
        };
        if !ctx.has_room() {
            return;
        }
        let mut checkpoint = Checkpoint::from_pages(redo_lsn, &self.pages);
        if let Some(table) = &self.transactions {
            checkpoint.pages.clone_from(&table.synced_pages);
            checkpoint.open.clone_from(&table.checkpointed);
        }
        if ctx.config().redo_from == RedoStart::CheckpointEnd {
            checkpoint.redo_lsn = redo_lsn.max(self.journal.synced());
        }
        self.install_checkpoint(&checkpoint, ctx);
        self.truncate_log(redo_lsn, ctx);
    }

    pub(super) fn install_checkpoint(&mut self, checkpoint: &Checkpoint, ctx: &mut Ctx<'_>) {
        ctx.create_file(CHECKPOINT_TMP_FILE);
        ctx.write_file(CHECKPOINT_TMP_FILE, 0, checkpoint.encode());
        ctx.sync_file(Step::SyncCheckpoint, CHECKPOINT_TMP_FILE);
        ctx.rename_file(CHECKPOINT_TMP_FILE, CHECKPOINT_FILE);
        ctx.sync_directory(Step::SyncNames);
        self.checkpoint_lsn = checkpoint.redo_lsn;
    }

    /// Removes the log segments that neither recovery nor the standby needs.
    fn truncate_log(&mut self, redo_lsn: Lsn, ctx: &mut Ctx<'_>) {
        let mut last_lsn =
            if self.has_standby(ctx) { redo_lsn.min(self.standby_lsn) } else { redo_lsn };
        let open = self.transactions.iter().flat_map(|table| &table.checkpointed);
        if let Some(first_lsn) = open.map(|(_, first_lsn)| *first_lsn).min()
            && ctx.step(Step::KeepLogOfOpen)
        {
            last_lsn = last_lsn.min(Lsn(first_lsn.0 - 1));
        }
        self.journal.truncate(last_lsn, ctx);
    }
}
