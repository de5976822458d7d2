//! Recovery that serves despite a damaged log, and so gives up records that were durable.
//!
//! ```text
//!              log.1  1 2 ✗ 4    log.2  5 6
//!   Truncate          1 2                        a prefix, without acknowledged writes
//!   Skip              1 2               5 6      a state that never existed
//! ```
//!
//! The recovered state no longer matches the files, so the node writes all pages and a checkpoint,
//! and starts an empty log. RocksDB's recovery modes offer the same choice.

use super::{pages::Checkpoint, settings::DamagePolicy, *};
use crate::protocols::blocks::journal::{Entry, Segment, Verify};
use std::ops::RangeInclusive;

/// The part of a damaged log that recovery replays.
pub(super) struct Salvage {
    pub(super) entries: Vec<Entry>,
    pub(super) last: Lsn,
    /// The missing records between the checkpoint and `last`.
    pub(super) holes: Vec<RangeInclusive<u64>>,
    /// The last record that is still readable.
    pub(super) last_intact: Lsn,
}

impl Salvage {
    pub(super) fn of(
        segments: &[Segment],
        redo_lsn: Lsn,
        verify: Verify,
        policy: DamagePolicy,
    ) -> Self {
        let runs = journal::read_runs(segments, verify);
        let last_intact = runs.last().map_or(redo_lsn, |run| run.last);
        let mut salvage =
            Self { entries: Vec::new(), last: redo_lsn, holes: Vec::new(), last_intact };
        for run in runs {
            if salvage.last < run.base {
                if policy == DamagePolicy::Truncate {
                    break;
                }
                salvage.holes.push(u64::from(salvage.last.0) + 1..=u64::from(run.base.0));
            }
            salvage.last = salvage.last.max(run.last);
            salvage.entries.extend(run.entries);
        }
        salvage
    }
}

impl Wal {
    /// Replaces the pages, the checkpoint and the log by the state in memory, without the losers.
    pub(super) fn rewrite_files(&mut self, segments: &[Segment], last: Lsn, ctx: &mut Ctx<'_>) {
        if self.transactions.is_some() {
            let losers = std::mem::take(&mut self.table().open);
            for update in losers.values().flat_map(|loser| &loser.updates) {
                self.undo_in_memory(*update, ctx);
            }
        }
        let page_numbers: List<u32> = self.pages.keys().copied().collect();
        for &page_number in &page_numbers {
            // The discarded LSNs are used again, and redo must not take those records for applied.
            let page = self.page_mut(page_number, ctx);
            page.lsn = page.lsn.min(last);
            self.write_page_file(page_number, ctx);
        }
        ctx.sync_file(Step::SyncPages, PAGE_FILE);
        self.install_checkpoint(&Checkpoint::from_pages(last, &self.pages), ctx);
        self.journal = Journal::replace(segments, last, JOURNAL_STEPS, ctx);
        self.sealed_lsn = last;
        self.image_horizon = self.image_horizon.map(|_| last);
    }
}
