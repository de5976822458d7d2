//! One file: its cached content, its stable content, and the sectors on their way between them.
//!
//! ```text
//!   write ──▶ dirty sectors ──start_sync──▶ in flight ──complete_sync──▶ stable
//!                                               ├─ fake_sync ──▶ the drive's cache
//!                                               └─ fail_sync ──▶ clean, and not stable
//! ```
//!
//! A sync writes sectors, which decide its duration. A crash chooses among writes, which `unsynced`
//! keeps beside them.

use super::{
    Bytes, Content, FileName, SECTOR_BYTES, SectorBatch, Stamp, TransferExtent, WriteSeq,
    unsynced::{self, Position, UnsyncedWrite, UnsyncedWrites},
};
use crate::{
    base::list::List,
    engine::storage::{
        device::FailedSync,
        file_system::{DiskRules, PAGE_BYTES},
        outcome::ByteRanges,
    },
};
use serde::Serialize;
use std::ops::Range;

const SECTOR: u32 = SECTOR_BYTES as u32;

/// The longest gap before a write that the file system `Simple` writes as zeros. It is as many sectors
/// as a mask can choose among.
const WRITTEN_GAP_BYTES_MAX: u32 = u64::BITS * SECTOR;

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
pub(super) struct File {
    pub(super) cached: Content,
    pub(super) stable: Content,
    /// The modified sectors that no sync has started writing, in ascending order.
    pub(super) dirty: List<u32>,
    /// The sectors that the current sync is writing.
    pub(super) in_flight: Option<SectorBatch>,
    /// The sectors that falsely acknowledged syncs left in the drive's volatile cache.
    pub(super) drive_cache: Vec<SectorBatch>,
    pub(super) written: WriteSeq,
    pub(super) synced: WriteSeq,
    #[serde(skip_serializing_if = "UnsyncedWrites::is_implied_by_sectors")]
    pub(super) unsynced: UnsyncedWrites,
    /// The bit rot that this file has suffered. A later write may have repaired it.
    #[serde(skip)]
    pub(super) bit_flips: Vec<BitFlip>,
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub(super) is_directory: bool,
    /// The space that `fallocate` has reserved. Only a full disk, which is not explored, depends on it.
    #[serde(skip)]
    pub(super) reserved: ByteRanges,
    /// The pages to which the current sync is limited, if it is.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) sync_range: Option<Range<u32>>,
    /// The number of the last directory change that the current sync commits, if it commits any.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) sync_commits: Option<WriteSeq>,
    /// With `sync_commits`, the order up to which that sync commits the `set_len` calls of all files.
    #[serde(skip)]
    pub(super) sync_commits_lengths: u64,
    /// After a failed sync, the bytes that a later one writes if any of them is dirty.
    #[serde(skip)]
    rewritten_bytes: Option<u32>,
    /// The sectors that a failed sync has left in the cache. A later sync may have written them.
    #[serde(skip)]
    pub(super) failed: ByteRanges,
}

/// A flipped bit: its byte offset, the corrupted byte, and the fault rule that caused it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct BitFlip {
    pub(super) at: u32,
    pub(super) byte: u8,
    /// `None` once a read has encountered the corrupted byte.
    pub(super) rule: Option<u16>,
}

impl File {
    pub(super) fn directory() -> Self {
        Self { is_directory: true, ..Self::default() }
    }

    pub(super) fn durable(content: &Content) -> Self {
        Self { cached: content.clone(), stable: content.clone(), ..Self::default() }
    }

    /// Writes bytes. A gap before them reads as zeros.
    pub(super) fn write(&mut self, name: FileName, offset: u32, bytes: &[u8], at: Position) {
        let old_length = self.cached.len();
        let end = offset + bytes.len() as u32;
        self.cached.write(offset, bytes);

        let rules = at.stamp.rules;
        let gap = offset.saturating_sub(old_length);
        let is_long_gap = rules.has_possible_images_only && WRITTEN_GAP_BYTES_MAX < gap;
        let first_written = if rules.is_real() || is_long_gap { offset } else { offset - gap };
        let overwrites = self.mark_dirty(first_written / SECTOR..end.div_ceil(SECTOR));
        let write = unsynced::Write { range: offset..end, old_length, overwrites, is_long_gap };
        self.unsynced.add_write(name, write, &self.cached, at);
        self.written += 1;
    }

    /// Truncates the file, or extends it with a hole.
    pub(super) fn set_length(&mut self, name: FileName, length: u32, at: Position) {
        let old_length = self.cached.len();
        match at.stamp.rules.is_measured_ext4() {
            true => self.cached.set_len_keeping_block(length),
            false => self.cached.set_len(length),
        }
        self.forget_sectors_beyond_end();
        if length < old_length {
            self.reserved = self.reserved.within(&(0..length));
        }
        self.unsynced.add_length(name, old_length, length, at);
        self.written += 1;
    }

    pub(super) fn forget_sectors_beyond_end(&mut self) {
        let sector_count = self.cached.len().div_ceil(SECTOR);
        self.dirty.truncate(self.dirty.partition_point(|sector| *sector < sector_count));
    }

    /// Marks sectors as dirty. Returns whether one of them already was.
    fn mark_dirty(&mut self, sectors: Range<u32>) -> bool {
        let start = self.dirty.partition_point(|dirty| *dirty < sectors.start);
        let end = self.dirty.partition_point(|dirty| *dirty < sectors.end);
        if end - start < sectors.len() {
            self.dirty.splice(start..end, sectors);
        }
        start < end
    }

    /// Returns whether a write to this block needs free space.
    pub(super) fn lacks_block(&self, block: u32) -> bool {
        let bytes = block * PAGE_BYTES..(block + 1) * PAGE_BYTES;
        !self.cached.has_block(block) && self.reserved.within(&bytes).total() == 0
    }

    /// Takes a snapshot of the dirty sectors, or of those in `range`, which consists of whole pages.
    pub(super) fn start_sync(&mut self, range: Option<Range<u32>>) -> TransferExtent {
        assert!(self.in_flight.is_none(), "one sync of a file at a time");
        if let Some(bytes) = self.rewritten_bytes {
            self.widen_dirty(bytes / SECTOR);
        }
        let dirty: List<u32> = match &range {
            None => std::mem::take(&mut self.dirty),
            Some(range) => {
                let start = self.dirty.partition_point(|sector| sector * SECTOR < range.start);
                let end = self.dirty.partition_point(|sector| sector * SECTOR < range.end);
                self.dirty.drain(start..end).collect()
            }
        };
        let extent = TransferExtent {
            sectors: dirty.len() as u32,
            runs: count_runs(&dirty),
            first: dirty.first().copied().unwrap_or(0),
            last: dirty.last().copied().unwrap_or(0),
        };
        self.unsynced.start_sync();
        self.in_flight = Some(self.copy_sectors(&dirty));
        self.sync_range = range;
        extent
    }

    pub(super) fn copy_sectors(&self, sectors: &[u32]) -> SectorBatch {
        sectors.iter().map(|&sector| (sector, Bytes(self.cached.read(bytes_of(sector))))).collect()
    }

    /// Makes each aligned group of `group_size` sectors dirty that has a dirty sector.
    fn widen_dirty(&mut self, group_size: u32) {
        let sector_count = self.cached.len().div_ceil(SECTOR);
        let mut groups: Vec<u32> = self.dirty.iter().map(|sector| sector / group_size).collect();
        groups.dedup();
        let sectors = |group: &u32| group * group_size..sector_count.min((group + 1) * group_size);
        self.dirty = groups.iter().flat_map(sectors).collect();
    }

    /// Returns whether the current sync also writes the unsynced changes of the length.
    pub(super) fn syncs_length(&self) -> bool {
        self.sync_range.as_ref().is_none_or(|range| {
            let end = range.end.min(self.cached.len());
            self.stable.len() < end || self.unsynced.truncates_before(end)
        })
    }

    /// Returns whether the current sync writes a new length or a new block, which are metadata.
    pub(super) fn syncs_metadata(&self) -> bool {
        let mut sectors = self.in_flight.iter().flatten();
        self.syncs_length() && self.unsynced.writes.iter().any(|it| it.new_length().is_some())
            || sectors.any(|(sector, _)| !self.stable.has_block(sector * SECTOR / PAGE_BYTES))
    }

    /// Makes the sectors in flight stable.
    pub(super) fn complete_sync(&mut self, rules: DiskRules) {
        let Some(batch) = self.in_flight.take() else { return };
        if rules.is_real() {
            let mut written = ByteRanges::default();
            batch.iter().for_each(|(sector, _)| written.insert(bytes_of(*sector)));
            let syncs_length = self.syncs_length();
            let pages = self.sync_range.take().unwrap_or(0..u32::MAX);
            let sync = unsynced::CompletedSync { pages, written, syncs_length };
            self.unsynced.complete_sync_of_pages(&sync, &mut self.stable, rules);
        } else {
            self.unsynced.complete_sync(&mut self.stable);
        }
        batch.iter().for_each(|sector| write_sector(&mut self.stable, sector));
    }

    /// Acknowledges the current sync, but leaves its sectors in the drive's volatile cache.
    pub(super) fn fake_sync(&mut self) {
        self.drive_cache.extend(self.in_flight.take());
        self.unsynced.fake_sync();
        (self.sync_range, self.sync_commits) = (None, None);
    }

    /// Persists the sectors left by falsely acknowledged syncs.
    pub(super) fn flush_drive_cache(&mut self, rules: DiskRules) {
        // If a write changes the length, the order of the writes matters.
        let count = self.unsynced.faked;
        if rules.is_real() || self.unsynced.writes[..count].iter().any(UnsyncedWrite::is_length) {
            self.unsynced.persist_oldest(count, &mut self.stable, rules);
            return self.drive_cache.clear();
        }
        self.unsynced.writes.drain(..count);
        self.unsynced.faked = 0;
        for sector in self.drive_cache.drain(..).flatten() {
            write_sector(&mut self.stable, &sector);
        }
    }

    /// Fails the current sync. As on Linux, its sectors are marked clean, so the next sync succeeds
    /// without writing them. `mode` determines the result of later reads.
    pub(super) fn fail_sync(&mut self, mode: FailedSync, stamp: Stamp) {
        let batch = self.in_flight.take().unwrap_or_default();
        let pages = self.sync_range.take().unwrap_or(0..u32::MAX);
        self.sync_commits = None;
        let Stamp { rules, atomic_bytes, .. } = stamp;
        if rules.has_possible_images_only {
            let cache_unit = if rules.is_real() { PAGE_BYTES } else { SECTOR };
            self.rewritten_bytes = Some(cache_unit.max(atomic_bytes));
        }

        // A file system that reverts to the old data has not overwritten it.
        let reverts = mode == FailedSync::ReadAsOld;
        self.unsynced.fail_sync(&pages, rules.is_real() && !reverts);
        for (sector, _) in batch {
            if !reverts {
                self.failed.insert(bytes_of(sector));
            } else if !self.dirty.contains(&sector) {
                self.revert(sector);
            }
        }
    }

    /// Reverts a cached sector to its stable content, which may shorten the file.
    fn revert(&mut self, sector: u32) {
        let start = sector * SECTOR;
        let end = self.cached.len().min(start + SECTOR);
        if end <= start {
            return; // The file was truncated during the sync.
        }
        let mut old = self.stable.read(start..end);
        let is_last = end == self.cached.len() && !self.dirty.iter().any(|&dirty| sector < dirty);
        if is_last && !self.unsynced.changes_length() {
            self.cached.set_len(start + old.len() as u32);
        } else {
            old.resize((end - start) as usize, 0);
        }
        self.cached.write(start, &old);
    }

    /// Abandons the current sync, whose process has crashed. Its sectors become dirty again.
    pub(super) fn cancel_sync(&mut self) {
        let in_flight = self.in_flight.take().unwrap_or_default();
        let sector_count = self.cached.len().div_ceil(SECTOR);
        let sectors = in_flight.into_iter().map(|(sector, _)| sector);
        self.dirty.extend(sectors.filter(|sector| *sector < sector_count));
        self.dirty.sort_unstable();
        let version_count = self.dirty.len();
        self.dirty.dedup();
        self.unsynced.cancel_sync(self.dirty.len() < version_count);
        (self.sync_range, self.sync_commits) = (None, None);
    }

    /// Drops all that is not stable.
    pub(super) fn restart(&mut self) {
        self.dirty.clear();
        self.in_flight = None;
        self.drive_cache.clear();
        self.unsynced.clear();
        self.failed = ByteRanges::default();
        if self.cached != self.stable || self.cached.stored_bytes() != self.stable.stored_bytes() {
            self.cached.clone_from(&self.stable);
        }
        (self.written, self.synced) = (0, 0);
        (self.sync_range, self.sync_commits, self.rewritten_bytes) = (None, None, None);
    }
}

/// Writes a sector to stable storage, extending the file if needed.
pub(super) fn write_sector(stable: &mut Content, (sector, bytes): &(u32, Bytes)) {
    stable.write(sector * SECTOR, &bytes.0);
}

fn bytes_of(sector: u32) -> Range<u32> {
    sector * SECTOR..(sector + 1) * SECTOR
}

/// Counts the contiguous runs in a sorted list of sectors.
fn count_runs(sectors: &[u32]) -> u32 {
    let breaks = sectors.windows(2).filter(|pair| pair[1] != pair[0] + 1).count();
    if sectors.is_empty() { 0 } else { breaks as u32 + 1 }
}
