//! Crash recovery: loads the checkpoint and the pages, then replays the log.
//!
//! ```text
//!   verify the checkpoint ──▶ verify pages (checksum, number, LSN) ──▶ verify the log
//!       ──▶ check for gaps ──▶ redo missing changes ──▶ serve or replicate
//! ```
//!
//! Recovery only appends a seal (a durable-LSN watermark) and removes nothing, so it is safe to
//! crash and repeat. On any inconsistency the node refuses to serve: an unavailable node can be
//! repaired, but silent data loss cannot.
//!
//! Based on Mohan et al. (1992), section 6. The checkpoint replaces the analysis pass, and there is
//! no undo pass.

use super::{
    CHECKPOINT_FILE, Ctx, JOURNAL_STEPS, PAGE_FILE, PRIMARY, PROMOTION_MARKER, Role, Step, Timer,
    Wal,
    pages::{Change, Checkpoint, Page, RecoveryError},
    requires_seal,
    settings::{Acknowledge, FailoverMode, Interval, SealPolicy},
};
use crate::{
    base::ids::Lsn,
    engine::{observe::work::Work, storage::disk::SECTOR_BYTES},
    protocols::{
        blocks::journal::{self, Journal, RecoveredLog, Verify},
        prelude::*,
    },
};

impl Wal {
    pub(super) fn recover(&mut self, ctx: &mut Ctx<'_>) -> Result<(), RecoveryError> {
        let segments = journal::segments(ctx);
        let checkpoint = ctx.read_file(CHECKPOINT_FILE, 0..u32::MAX);
        let pages = ctx.read_file(PAGE_FILE, 0..u32::MAX);
        self.role = match ctx.me() {
            PRIMARY if ctx.config().takeover == FailoverMode::Never => Role::Primary,
            PRIMARY if ctx.step(Step::HoldLease) => Role::AwaitingLease,
            PRIMARY => Role::Primary,
            _ if ctx.file_length(PROMOTION_MARKER).is_some() => Role::Promoted,
            _ => Role::Standby,
        };
        let checkpoint = Checkpoint::decode(&checkpoint)
            .map_err(|error| RecoveryError::from_decode_error(CHECKPOINT_FILE, error))?;
        self.load_pages(&pages, &checkpoint, ctx)?;
        let mut log = journal::read(&segments, verification_level(ctx)).map_err(|corruption| {
            RecoveryError { lsn: corruption.lsn, reason: corruption.to_string() }
        })?;
        self.check_log_coverage(&log, &checkpoint)?;
        ctx.note(|| Work::Replayed {
            checkpoint: checkpoint.redo_lsn.0.into(),
            last: log.last.0.into(),
            truncated: log.truncated(&segments).map(|lsn| lsn.0.into()),
        });
        for entry in &mut log.entries {
            let change = Change::decode(&List::from(std::mem::take(&mut entry.payload)));
            self.redo(entry.lsn, change, ctx);
            if self.has_standby(ctx) {
                self.unacked_changes.insert(entry.lsn, change);
            }
        }
        let applies_after_seal = requires_seal(ctx);
        if !applies_after_seal {
            self.emit_applied(&log, ctx);
        }
        self.checkpoint_lsn = checkpoint.redo_lsn;
        self.journal = Journal::open(&log, JOURNAL_STEPS, ctx);
        if log.last > Lsn(0) {
            ctx.emit(Fact::Synced(u64::from(log.last.0))); // Recovered data is on disk.
        }
        self.seal_recovered_log(&log, ctx);
        if applies_after_seal {
            self.emit_applied(&log, ctx);
        }
        match self.role {
            Role::Standby => self.standby_lsn = log.last,
            Role::AwaitingLease => {}
            _ => self.emit_recovered(ctx),
        }
        Ok(())
    }

    /// Before serving, appends an empty log record that marks the recovered log as synced, so that
    /// later corruption is not mistaken for a torn write.
    fn seal_recovered_log(&mut self, log: &RecoveredLog, ctx: &mut Ctx<'_>) {
        self.sealed_lsn = log.synced;
        let is_sealing_enabled = ctx.config().seal != SealPolicy::Never;
        if is_sealing_enabled && log.synced < log.last && (requires_seal(ctx) || ctx.has_room()) {
            self.seal_before_serving(ctx);
        }
    }

    /// Seals the synced log, and makes the handler's later effects wait for that. If the seal needs
    /// space on a full disk, the node crashes, and restarts when there is some.
    pub(super) fn seal_before_serving(&mut self, ctx: &mut Ctx<'_>) {
        self.journal.seal(ctx);
        ctx.sync_file(Step::ForceBeforeAcknowledge, self.journal.file());
        self.sealed_lsn = self.journal.synced();
    }

    fn load_pages(
        &mut self,
        bytes: &[u8],
        checkpoint: &Checkpoint,
        ctx: &mut Ctx<'_>,
    ) -> Result<(), RecoveryError> {
        let checks = if ctx.step(Step::CheckPages) { Verify::Chained } else { Verify::Nothing };
        for (page_number, sector) in (0..).zip(bytes.chunks(SECTOR_BYTES)) {
            let page = Page::decode(sector, page_number, ctx.config().keys_per_page, checks);
            let to_recovery_error =
                |error| RecoveryError::from_decode_error(format_args!("page {page_number}"), error);
            if let Some(page) = page.map_err(to_recovery_error)? {
                self.pages.insert(page_number, page);
            }
        }
        for &(page_number, written) in &checkpoint.pages {
            let found = self.pages.get(&page_number).map_or(Lsn(0), |page| page.lsn);
            if found < written && checks != Verify::Nothing {
                let reason = format!(
                    "page {page_number} is at record {}, but was checkpointed at record {}",
                    found.0, written.0
                );
                return Err(RecoveryError { lsn: written, reason });
            }
        }
        Ok(())
    }

    /// Checks that the log covers everything from the checkpoint to the newest page.
    fn check_log_coverage(
        &self,
        log: &RecoveredLog,
        checkpoint: &Checkpoint,
    ) -> Result<(), RecoveryError> {
        let base = log.base;
        let last = log.last;
        let redo = checkpoint.redo_lsn;
        if base > redo {
            let reason = format!(
                "the log starts after record {}, but redo must start after record {}",
                base.0, redo.0
            );
            return Err(RecoveryError { lsn: redo.next(), reason });
        }
        let latest = self.pages.values().map(|page| page.lsn).fold(redo, Lsn::max);
        if last < latest {
            let reason = format!(
                "the log ends at record {}, but a page has the change of record {}",
                last.0, latest.0
            );
            return Err(RecoveryError { lsn: last.next(), reason });
        }
        Ok(())
    }

    /// On a standby, reports the recovered changes to the checkers as applied.
    fn emit_applied(&self, log: &RecoveredLog, ctx: &mut Ctx<'_>) {
        if self.role == Role::Standby {
            for entry in &log.entries {
                ctx.emit(Fact::Applied(u64::from(entry.lsn.0)));
            }
        }
    }

    pub(super) fn emit_recovered(&self, ctx: &mut Ctx<'_>) {
        ctx.emit(Fact::Recovered(u64::from(self.journal.last().0)));
        let keys = u32::from(ctx.config().keys_per_page);
        for (page_number, page) in &self.pages {
            let values = (page_number * keys..).zip(&page.values).filter(|(_, value)| **value != 0);
            for (key, &value) in values {
                ctx.emit(Fact::Holds { key, value, beside: 0 });
            }
        }
    }

    pub(super) fn set_timers(&self, ctx: &mut Ctx<'_>) {
        let config = ctx.config();
        if let Acknowledge::Interval(interval) = config.acknowledge {
            ctx.set_timer(interval, Timer::Force);
        }
        if let Interval::Every(interval) = config.checkpoint {
            ctx.set_timer(interval, Timer::Checkpoint);
        }
        match (&self.role, config.takeover) {
            _ if self.has_standby(ctx) => {
                ctx.set_timer(config.ship_interval, Timer::Ship);
            }
            (Role::Standby, FailoverMode::After { silence: timeout, .. }) => {
                ctx.set_timer(timeout, Timer::TakeOver);
            }
            _ => {}
        }
    }
}

fn verification_level(ctx: &mut Ctx<'_>) -> Verify {
    if !ctx.step(Step::Checksum) {
        Verify::Nothing
    } else if !ctx.step(Step::ChainChecksums) {
        Verify::Alone
    } else {
        Verify::Chained
    }
}
