//! Crash recovery: loads the checkpoint and the pages, then replays the log.
//!
//! ```text
//!   verify the checkpoint ──▶ verify pages (checksum, number, LSN) ──▶ verify the log
//!       ──▶ check for gaps ──▶ redo missing changes ──▶ serve or replicate
//! ```
//!
//! These steps only append a seal (a durable-LSN watermark) and remove nothing, so it is safe to
//! crash and repeat them. By default, the node refuses to serve on any inconsistency: an unavailable
//! node can be repaired, but silent data loss cannot.
//!
//! A torn page is rebuilt from its image in the log. `damage.rs` has the alternatives to refusing,
//! and `undo.rs` the passes that transactions add. Based on Mohan et al. (1992), section 6.

use super::{
    CHECKPOINT_FILE, Ctx, JOURNAL_STEPS, PAGE_FILE, PRIMARY, PROMOTION_MARKER, Role, Step, Timer,
    Wal,
    damage::Salvage,
    locate_key,
    pages::{CHANGE_BYTES, Change, Checkpoint, DecodeError, Page, RecoveryError},
    records::{RECORD_BYTES, TxnRecord},
    requires_seal,
    settings::{Acknowledge, DamagePolicy, FailoverMode, Interval, RedoStart, SealPolicy},
};
use crate::{
    base::ids::{Lsn, TxnId},
    engine::{
        observe::work::{Replay, Work},
        storage::disk::SECTOR_BYTES,
    },
    protocols::{
        blocks::journal::{self, Entry, Journal, RecoveredLog, Segment, Verify},
        prelude::*,
    },
};

/// The pages that redo must rebuild before it can change them.
type TornPages = Table<u32, ()>;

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
        let torn = self.load_pages(&pages, &checkpoint, ctx)?;
        self.image_horizon = (ctx.config().page_sectors > 1).then_some(checkpoint.redo_lsn);
        let verify = verification_level(ctx);
        match self.read_log(&segments, &checkpoint, verify) {
            Ok(log) => self.recover_from(&log, &segments, &checkpoint, torn, ctx),
            Err(error) if ctx.config().damage == DamagePolicy::Refuse => Err(error),
            Err(error) => {
                let salvage =
                    Salvage::of(&segments, checkpoint.redo_lsn, verify, ctx.config().damage);
                self.analyse(&checkpoint, &salvage.entries);
                self.redo_entries(&salvage.entries, torn, ctx)?;
                let is_cut = salvage.last < salvage.last_intact || salvage.holes.is_empty();
                let replay = Replay {
                    truncated: is_cut.then_some(salvage.last_intact.max(salvage.last).0.into()),
                    skipped: salvage.holes,
                    damage: Some(error.reason),
                    ..self.replay(&checkpoint, salvage.last)
                };
                ctx.note(|| Work::Replayed(Box::new(replay)));
                self.rewrite_files(&segments, salvage.last, ctx);
                ctx.emit(Fact::Synced(salvage.last.0.into()));
                self.finish_recovery(ctx);
                Ok(())
            }
        }
    }

    /// Reads the log, and checks that it is intact and complete.
    fn read_log(
        &self,
        segments: &[Segment],
        checkpoint: &Checkpoint,
        verify: Verify,
    ) -> Result<RecoveredLog, RecoveryError> {
        let log = journal::read(segments, verify).map_err(|corruption| RecoveryError {
            lsn: corruption.lsn,
            reason: corruption.to_string(),
        })?;
        self.check_log_coverage(&log, checkpoint)?;
        Ok(log)
    }

    fn recover_from(
        &mut self,
        log: &RecoveredLog,
        segments: &[Segment],
        checkpoint: &Checkpoint,
        torn: TornPages,
        ctx: &mut Ctx<'_>,
    ) -> Result<(), RecoveryError> {
        self.analyse(checkpoint, &log.entries);
        self.check_losers(log.base)?;
        let redo_after = match ctx.config().redo_from {
            // The pages' LSNs show that they have the records before the checkpoint.
            RedoStart::CheckpointBegin => Lsn(0),
            RedoStart::CheckpointEnd => checkpoint.redo_lsn,
            RedoStart::LastSegment => log.last_segment_base(),
        };
        let (skipped, redone) =
            log.entries.split_at(log.entries.partition_point(|it| it.lsn <= redo_after));
        let first_skipped = skipped.iter().find(|entry| self.is_missing_from_page(entry, ctx));
        self.redo_entries(redone, torn, ctx)?;
        ctx.note(|| {
            Work::Replayed(Box::new(Replay {
                truncated: log.truncated(segments).map(|lsn| lsn.0.into()),
                skipped: first_skipped
                    .map(|it| it.lsn.0.into()..=redo_after.0.into())
                    .into_iter()
                    .collect(),
                ..self.replay(checkpoint, log.last)
            }))
        });
        let applies_after_seal = requires_seal(ctx);
        if !applies_after_seal {
            self.emit_applied(log, ctx);
        }
        self.checkpoint_lsn = checkpoint.redo_lsn;
        self.journal = Journal::open(log, JOURNAL_STEPS, ctx);
        if log.last > Lsn(0) {
            ctx.emit(Fact::Synced(u64::from(log.last.0))); // Recovered data is on disk.
        }
        self.seal_recovered_log(log, ctx);
        if applies_after_seal {
            self.emit_applied(log, ctx);
        }
        self.finish_recovery(ctx);
        Ok(())
    }

    fn finish_recovery(&mut self, ctx: &mut Ctx<'_>) {
        match self.role {
            Role::Standby => self.standby_lsn = self.journal.last(),
            Role::AwaitingLease => {}
            _ if self.transactions.is_some() => {
                ctx.emit(Fact::Recovered(self.journal.last().0.into()));
                self.begin_undo(ctx);
            }
            _ => self.emit_recovered(ctx),
        }
    }

    /// Describes a complete replay, for stories and pictures.
    fn replay(&self, checkpoint: &Checkpoint, last: Lsn) -> Replay {
        let losers: Option<Vec<TxnId>> =
            self.transactions.as_ref().map(|table| table.open.keys().copied().collect());
        Replay {
            checkpoint: checkpoint.redo_lsn.0.into(),
            last: last.0.into(),
            losers,
            ..Replay::default()
        }
    }

    /// Returns the change that a record makes to the present state, and the image that follows it.
    fn decode<'a>(&self, entry: &'a Entry, ctx: &Ctx<'_>) -> Option<(Change, &'a [u8])> {
        let (change, length) = match self.transactions {
            Some(_) => (self.change_of(TxnRecord::decode(&entry.payload), ctx)?, RECORD_BYTES),
            None => (Change::decode(&entry.payload), CHANGE_BYTES),
        };
        let has_images = self.image_horizon.is_some();
        Some((change, entry.payload.get(length..).filter(|_| has_images).unwrap_or_default()))
    }

    fn is_missing_from_page(&self, entry: &Entry, ctx: &Ctx<'_>) -> bool {
        self.decode(entry, ctx)
            .is_some_and(|(change, _)| self.lookup(change.key, ctx).0 < entry.lsn)
    }

    /// Applies the records that the pages lack.
    fn redo_entries(
        &mut self,
        entries: &[Entry],
        mut torn: TornPages,
        ctx: &Ctx<'_>,
    ) -> Result<(), RecoveryError> {
        for entry in entries {
            let Some((change, image)) = self.decode(entry, ctx) else { continue };
            let page_number = locate_key(change.key, ctx).0;
            if !torn.contains_key(&page_number) {
                self.redo(entry.lsn, change, ctx);
            } else if !image.is_empty() {
                torn.remove(&page_number);
                let page = Page::from_image(image, entry.lsn, ctx.config().keys_per_page);
                self.pages.insert(page_number, page);
            }
            if self.has_standby(ctx) {
                self.unacked_changes.insert(entry.lsn, change);
            }
        }
        let Some((page_number, ())) = torn.first() else { return Ok(()) };
        let reason = format!("page {page_number} is torn, and the log has no image of it");
        Err(RecoveryError { lsn: Lsn(0), reason })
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
    ) -> Result<TornPages, RecoveryError> {
        let checks = if ctx.step(Step::CheckPages) { Verify::Chained } else { Verify::Nothing };
        let keys = ctx.config().keys_per_page;
        let sectors = usize::from(ctx.config().page_sectors);
        let mut torn = TornPages::new();
        for (page_number, bytes) in (0..).zip(bytes.chunks(sectors * SECTOR_BYTES)) {
            match Page::decode(bytes, page_number, keys, sectors, checks) {
                Ok(page) => self.pages.extend(page.map(|page| (page_number, page))),
                Err(DecodeError::Torn) => _ = torn.insert(page_number, ()),
                Err(error) => {
                    return Err(RecoveryError::from_decode_error(
                        format_args!("page {page_number}"),
                        error,
                    ));
                }
            }
        }
        for &(page_number, written) in &checkpoint.pages {
            let found = self.pages.get(&page_number).map_or(Lsn(0), |page| page.lsn);
            if found < written && checks != Verify::Nothing && !torn.contains_key(&page_number) {
                let reason = format!(
                    "page {page_number} is at record {}, but was checkpointed at record {}",
                    found.0, written.0
                );
                return Err(RecoveryError { lsn: written, reason });
            }
        }
        Ok(torn)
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
        for (key, value) in self.values(ctx) {
            ctx.emit(Fact::Holds { key, value, beside: 0 });
        }
    }

    /// Returns the keys whose value is not 0, with their values.
    pub(super) fn values(&self, ctx: &Ctx<'_>) -> impl Iterator<Item = (u32, i64)> + use<'_> {
        let keys = u32::from(ctx.config().keys_per_page);
        let all = self
            .pages
            .iter()
            .flat_map(move |(number, page)| (number * keys..).zip(page.values.iter().copied()));
        all.filter(|(_, value)| *value != 0)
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
