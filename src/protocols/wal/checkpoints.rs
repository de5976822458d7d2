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
//! Based on Mohan et al. (1992), section 5.4. There is no transaction table, because each change is
//! its own transaction.

use super::{
    CHECKPOINT_FILE, CHECKPOINT_TMP_FILE, CheckpointProgress, Ctx, ForcedLsns, Message, PAGE_FILE,
    Role, Step, Timer, Wal, pages::Checkpoint, settings::Interval,
};
use crate::{base::ids::Lsn, engine::storage::disk::SECTOR_BYTES};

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
        let Some(CheckpointProgress { remaining_pages, .. }) = &mut self.checkpoint_progress else {
            return;
        };
        let Some(page_number) = remaining_pages.pop() else {
            ctx.sync_file_grouped(Step::SyncPages, PAGE_FILE);
            return ctx.send(ctx.me(), Message::PagesSynced);
        };
        let page_lsn = self.pages.get(&page_number).expect("a dirty page is in memory").lsn;
        let last_lsn = self.journal.last();
        let is_ahead = page_lsn > self.journal.synced();
        let must_sync_log = is_ahead && ctx.step(Step::LogBeforePage);
        if must_sync_log {
            ctx.sync_file(Step::LogBeforePage, self.journal.file());
            self.report_blocking_sync(ctx);
        }
        let page = self.pages.get_mut(&page_number).expect("a dirty page is in memory");
        page.flushed_lsn = page.lsn;
        ctx.write_file(PAGE_FILE, page_number * SECTOR_BYTES as u32, page.encode(page_number));
        ctx.set_timer(ctx.config().page_pause, Timer::WritePage);
        if must_sync_log {
            self.complete_force(ForcedLsns { upto: last_lsn, vouches: self.sealed_lsn }, ctx);
        }
    }

    pub(super) fn finish_checkpoint(&mut self, ctx: &mut Ctx<'_>) {
        let Some(CheckpointProgress { redo_lsn, .. }) = self.checkpoint_progress.take() else {
            return;
        };
        if !ctx.has_room() {
            return;
        }
        ctx.create_file(CHECKPOINT_TMP_FILE);
        ctx.write_file(
            CHECKPOINT_TMP_FILE,
            0,
            Checkpoint::from_pages(redo_lsn, &self.pages).encode(),
        );
        ctx.sync_file(Step::SyncCheckpoint, CHECKPOINT_TMP_FILE);
        ctx.rename_file(CHECKPOINT_TMP_FILE, CHECKPOINT_FILE);
        ctx.sync_directory(Step::SyncNames);
        self.checkpoint_lsn = redo_lsn;
        self.truncate_log(redo_lsn, ctx);
    }

    /// Removes the log segments that neither recovery nor the standby needs.
    fn truncate_log(&mut self, redo_lsn: Lsn, ctx: &mut Ctx<'_>) {
        let last_lsn =
            if self.has_standby(ctx) { redo_lsn.min(self.standby_lsn) } else { redo_lsn };
        self.journal.truncate(last_lsn, ctx);
    }
}
