//! A node's raw files. Writes are visible immediately and durable only after a sync.
//!
//! ```text
//!   write ──▶ page cache ──sync──▶ in flight ──done──▶ stable      a crash keeps stable data and
//!             dirty sectors           │faked sync                  any subset of the rest
//!                                     └──▶ drive cache ──next real sync──▶ stable
//!   create · rename · remove ──▶ cached directory ──directory sync──▶ stable directory
//! ```
//!
//! Sector writes are atomic; a write of several sectors may tear. With k unsynced sectors, a crash
//! leaves exactly one of 2^k images. Directory changes survive as a *prefix*, because the file
//! system's journal orders them. A file whose directory entry is lost is gone, even if its content
//! was synced.
//!
//! Protocols with their own byte format use these files; the others use the record log, which has
//! no holes because replay could not interpret a missing record. Both are subject to the same
//! crashes and faults.
//!
//! This file is long because it defines the crash semantics of files in one place.
//!
//! Limits: there is no background writeback, so only the latest and the in-flight version of an
//! unsynced sector can survive. Files cannot be truncated. Directory syncs are never faked.

use super::device::FailedSync;
use crate::base::draws::{below, name_hash};
use crate::base::list::List;
use crate::base::table::Table;
use serde::{Serialize, Serializer};
use std::{fmt, ops::Range};

/// The size of a sector, the unit of atomic writes.
pub const SECTOR_BYTES: usize = 512;

/// A file name: a stem and an optional number.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize)]
pub struct FileName(&'static str, Option<u32>);

impl FileName {
    /// Creates a name without a number.
    pub const fn only(stem: &'static str) -> Self {
        Self(stem, None)
    }

    /// Creates a numbered name, such as `log.3`.
    pub const fn numbered(stem: &'static str, number: u32) -> Self {
        Self(stem, Some(number))
    }

    /// Returns the stem.
    pub fn word(self) -> &'static str {
        self.0
    }

    /// Returns the hash that seeds random values for this file.
    pub(super) fn draw_key(self) -> u64 {
        name_hash(self.0).wrapping_add(self.1.map_or(0, |number| u64::from(number) + 1))
    }

    /// Returns the number, if the name has one.
    pub fn number(self) -> Option<u32> {
        self.1
    }
}

impl fmt::Display for FileName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.1 {
            Some(number) => write!(f, "{}.{number}", self.0),
            None => f.write_str(self.0),
        }
    }
}

impl fmt::Debug for FileName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{self}")
    }
}

/// A file's identity across renames, like an inode number.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize)]
pub(crate) struct FileId(u32);

impl FileId {
    pub(crate) const fn as_u64(self) -> u64 {
        self.0 as u64
    }
}

/// The sequence number of a file write or directory change.
pub(crate) type WriteSeq = u32;

/// The sectors that one sync writes, with their indices.
type SectorBatch = List<(u32, Sector)>;

/// The bytes of one sector.
#[derive(Clone, Debug, PartialEq, Eq)]
struct Sector(List<u8>);

impl Serialize for Sector {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_bytes(&self.0)
    }
}

fn as_bytes<S: Serializer>(bytes: &[u8], serializer: S) -> Result<S::Ok, S::Error> {
    serializer.serialize_bytes(bytes)
}

/// One file: its cached content, its stable content, and the sectors in transit.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
struct File {
    #[serde(serialize_with = "as_bytes")]
    cached: List<u8>,
    #[serde(serialize_with = "as_bytes")]
    stable: List<u8>,
    /// The modified sectors that no sync has started writing, in ascending order.
    dirty: List<u32>,
    /// The sectors that the current sync is writing.
    in_flight: Option<SectorBatch>,
    /// The sectors that falsely acknowledged syncs left in the drive's volatile cache.
    drive_cache: Vec<SectorBatch>,
    written: WriteSeq,
    synced: WriteSeq,
    /// The bit rot that this file has suffered. A later write may have repaired it.
    #[serde(skip)]
    bit_flips: Vec<BitFlip>,
}

/// A flipped bit: its byte offset, the corrupted byte, and the fault rule that caused it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct BitFlip {
    at: u32,
    byte: u8,
    /// `None` once a read has encountered the corrupted byte.
    rule: Option<u16>,
}

/// A modification of the directory.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
enum DirectoryChange {
    Bind(FileName, FileId),
    Rename(FileName, FileName),
    Remove(FileName),
}

/// A map from names to files, sorted by name.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
struct Directory(List<(FileName, FileId)>);

impl Directory {
    fn get(&self, name: FileName) -> Option<FileId> {
        // Callers usually pass the constant that created the file, so compare pointers first.
        let is_same = |(existing, _): &(FileName, _)| {
            std::ptr::eq(existing.0, name.0) && existing.1 == name.1
        };
        let index = self.0.iter().take(8).position(is_same);
        let index = index.or_else(|| self.0.binary_search_by_key(&name, |&(name, _)| name).ok())?;
        Some(self.0[index].1)
    }

    fn apply(&mut self, change: DirectoryChange) {
        match change {
            DirectoryChange::Bind(name, file) => self.bind(name, file),
            DirectoryChange::Remove(name) => self.0.retain(|&(existing, _)| existing != name),
            DirectoryChange::Rename(from, to) => {
                if let Some(file) = self.get(from) {
                    self.0.retain(|&(existing, _)| existing != from);
                    self.bind(to, file);
                }
            }
        }
    }

    fn bind(&mut self, name: FileName, file: FileId) {
        match self.0.binary_search_by_key(&name, |&(name, _)| name) {
            Ok(index) => self.0[index].1 = file,
            Err(index) => self.0.insert(index, (name, file)),
        }
    }
}

/// All files of a node.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
pub(crate) struct Disk {
    files: Table<FileId, File>,
    names: Directory,
    stable_directory: Directory,
    /// Unsynced directory changes, oldest first.
    changes: List<DirectoryChange>,
    /// The number of those changes that the current sync is writing.
    changes_in_flight: Option<WriteSeq>,
    changed: WriteSeq,
    changes_synced: WriteSeq,
    last_file: FileId,
}

/// The size and layout of a disk transfer.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct TransferExtent {
    /// The total number of sectors.
    pub(crate) sectors: u32,
    /// The number of contiguous runs.
    pub(crate) runs: u32,
    /// The first sector, which determines whether the transfer starts with a seek.
    pub(crate) first: u32,
    /// The last sector, where the head ends up.
    pub(crate) last: u32,
}

/// Counts of the unsynced file data that a crash kept and lost.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct FileCrashCounts {
    /// Unsynced sectors that survived.
    pub(crate) kept: u32,
    /// Unsynced sectors that were lost.
    pub(crate) lost: u32,
    /// Directory changes that survived.
    pub(crate) changes_kept: u32,
    /// Directory changes that were lost.
    pub(crate) changes_lost: u32,
    /// Lost sectors that the disk had falsely acknowledged as synced.
    pub(crate) lost_acknowledged: u32,
}

/// The unsynced file data that survives a crash. Sector `i` uses bit `i % 64`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct SurvivingFileData {
    /// One bit per unsynced sector, in the order of [`Disk::unsynced`].
    pub(crate) sectors: u64,
    /// The length of the surviving prefix of directory changes.
    pub(crate) directory_changes: u32,
}

impl SurvivingFileData {
    /// Draws the surviving sectors: none, all, a prefix or an arbitrary subset, with equal
    /// probability.
    pub(crate) fn draw(random: [u64; 3], sectors: u32, names: u32) -> Self {
        let prefix = below(random[1], u64::from(sectors.min(63)) + 1);
        let sectors = match random[0] >> 62 {
            0 => 0,
            1 => u64::MAX,
            2 => (1 << prefix) - 1,
            _ => random[1],
        };
        Self { sectors, directory_changes: below(random[2], u64::from(names) + 1) as u32 }
    }

    fn keeps_sector(self, index: u32) -> bool {
        self.sectors >> (index % 64) & 1 == 1
    }
}

impl Disk {
    /// Returns whether the disk holds no raw files.
    pub(crate) fn is_unused(&self) -> bool {
        self.last_file == FileId(0)
    }

    pub(crate) fn clear(&mut self) {
        if !self.is_unused() {
            *self = Self::default();
        }
    }

    pub(crate) fn names(&self) -> impl Iterator<Item = FileName> {
        self.names.0.iter().map(|&(name, _)| name)
    }

    /// Returns the files as a read would find them.
    pub(crate) fn cached_files(&self) -> Vec<(FileName, &[u8])> {
        self.names.0.iter().map(|&(name, file)| (name, &self.file(file).cached[..])).collect()
    }

    /// Returns the files as far as they survive any crash.
    pub(crate) fn stable_files(&self) -> Vec<(FileName, &[u8])> {
        let names = self.stable_directory.0.iter();
        names.filter_map(|(name, file)| Some((*name, &self.files.get(file)?.stable[..]))).collect()
    }

    pub(crate) fn find(&self, name: FileName) -> Option<FileId> {
        self.names.get(name)
    }

    /// Returns a file's current name, if it has one.
    pub(super) fn name_of(&self, file: FileId) -> Option<FileName> {
        self.names.0.iter().find(|&&(_, named)| named == file).map(|&(name, _)| name)
    }

    fn file(&self, file: FileId) -> &File {
        self.files.get(&file).expect("a directory entry refers to an existing file")
    }

    /// Returns a file's length, including unsynced writes.
    pub(crate) fn length(&self, name: FileName) -> Option<u32> {
        self.find(name).map(|file| self.file(file).cached.len() as u32)
    }

    /// Reads a range from the page cache, stopping at the end of the file.
    pub(crate) fn read(&self, file: FileId, range: Range<u32>) -> &[u8] {
        let cached = &self.file(file).cached;
        let end = cached.len().min(range.end as usize);
        &cached[end.min(range.start as usize)..end]
    }

    /// Returns the fault rules whose bit rot a read of this range encounters for the first time.
    pub(super) fn expose_bit_flips(&mut self, file: FileId, range: Range<u32>) -> Vec<u16> {
        let Some(file) = self.files.get_mut(&file) else { return Vec::new() };
        let cached = &file.cached;
        let exposed = file.bit_flips.iter_mut().filter(|flip| {
            range.contains(&flip.at) && cached.get(flip.at as usize) == Some(&flip.byte)
        });
        exposed.filter_map(|flip| flip.rule.take()).collect()
    }

    /// Creates an empty file, replacing any file of that name.
    pub(crate) fn create(&mut self, name: FileName) -> FileId {
        self.last_file.0 += 1;
        self.files.insert(self.last_file, File::default());
        self.change_directory(DirectoryChange::Bind(name, self.last_file));
        self.last_file
    }

    /// Renames a file, replacing any file of the new name.
    pub(crate) fn rename(&mut self, from: FileName, to: FileName) {
        self.change_directory(DirectoryChange::Rename(from, to));
    }

    pub(crate) fn remove(&mut self, name: FileName) {
        self.change_directory(DirectoryChange::Remove(name));
    }

    fn change_directory(&mut self, change: DirectoryChange) {
        self.names.apply(change);
        self.changes.push(change);
        self.changed += 1;
    }

    /// Writes bytes, creating the file if needed. A gap before them is filled with zeros.
    pub(crate) fn write(&mut self, name: FileName, offset: u32, bytes: &[u8]) {
        let file = self.find(name).unwrap_or_else(|| self.create(name));
        let file = self.files.get_mut(&file).expect("a directory entry refers to an existing file");
        let start = offset as usize;
        let end = offset as usize + bytes.len();
        let first = start.min(file.cached.len()) / SECTOR_BYTES;
        if file.cached.len() < end {
            file.cached.resize(end, 0);
        }
        file.cached[start..end].copy_from_slice(bytes);
        for sector in first as u32..end.div_ceil(SECTOR_BYTES) as u32 {
            if let Err(index) = file.dirty.binary_search(&sector) {
                file.dirty.insert(index, sector);
            }
        }
        file.written += 1;
    }

    /// Returns the sequence number of a file's latest write, which a new sync must cover.
    pub(crate) fn written(&self, file: FileId) -> WriteSeq {
        self.files.get(&file).map_or(0, |file| file.written)
    }

    /// Returns the sequence number of the latest directory change.
    pub(crate) fn changed(&self) -> WriteSeq {
        self.changed
    }

    /// Returns the sequence number of a file's latest synced write.
    pub(crate) fn synced(&self, file: FileId) -> WriteSeq {
        self.files.get(&file).map_or(WriteSeq::MAX, |file| file.synced)
    }

    /// Returns the sequence number of the latest synced directory change.
    pub(super) fn changes_synced(&self) -> WriteSeq {
        self.changes_synced
    }

    pub(super) fn is_syncing(&self, file: FileId) -> bool {
        self.files.get(&file).is_some_and(|file| file.in_flight.is_some())
    }

    pub(super) fn is_directory_syncing(&self) -> bool {
        self.changes_in_flight.is_some()
    }

    /// Starts a sync by taking a snapshot of the file's dirty sectors.
    pub(crate) fn start_sync(&mut self, file: FileId) -> TransferExtent {
        let Some(file) = self.files.get_mut(&file) else { return TransferExtent::default() };
        assert!(file.in_flight.is_none(), "one sync of a file at a time");
        let dirty = std::mem::take(&mut file.dirty);
        let extent = TransferExtent {
            sectors: dirty.len() as u32,
            runs: count_runs(&dirty),
            first: dirty.first().copied().unwrap_or(0),
            last: dirty.last().copied().unwrap_or(0),
        };
        let copy = |sector| (sector, Sector(sector_of(&file.cached, sector).into()));
        file.in_flight = Some(dirty.into_iter().map(copy).collect());
        extent
    }

    /// Starts a directory sync. Returns the number of changes that it writes.
    pub(super) fn start_directory_sync(&mut self) -> u32 {
        assert!(self.changes_in_flight.is_none(), "one directory sync at a time");
        self.changes_in_flight = Some(self.changes.len() as WriteSeq);
        self.changes.len() as u32
    }

    /// Completes a sync, making its sectors stable.
    pub(super) fn complete_sync(&mut self, file: FileId, seq: WriteSeq) {
        let Some(file) = self.files.get_mut(&file) else { return };
        if let Some(batch) = file.in_flight.take() {
            for sector in &batch {
                write_sector(&mut file.stable, sector);
            }
        }
        file.synced = file.synced.max(seq);
    }

    /// Persists the sectors left by falsely acknowledged syncs.
    pub(super) fn flush_drive_cache(&mut self) {
        for file in self.files.values_mut() {
            file.drive_cache
                .drain(..)
                .flatten()
                .for_each(|sector| write_sector(&mut file.stable, &sector));
        }
    }

    /// Acknowledges a sync but leaves its sectors in the drive's volatile cache.
    pub(super) fn fake_sync(&mut self, file: FileId, seq: WriteSeq) {
        let Some(file) = self.files.get_mut(&file) else { return };
        file.drive_cache.extend(file.in_flight.take());
        file.synced = file.synced.max(seq);
    }

    /// Fails a sync. As on Linux, its sectors are marked clean, so the next sync succeeds without
    /// writing them. `mode` determines the result of later reads.
    pub(crate) fn fail_sync(&mut self, file: FileId, mode: FailedSync) {
        let Some(file) = self.files.get_mut(&file) else { return };
        let batch = file.in_flight.take().unwrap_or_default();
        for (sector, _) in batch {
            if mode == FailedSync::ReadAsOld && !file.dirty.contains(&sector) {
                file.revert(sector);
            }
        }
    }

    /// Treats a failed sync as successful.
    pub(crate) fn ignore_failed_sync(&mut self, file: FileId, seq: WriteSeq) {
        if let Some(file) = self.files.get_mut(&file) {
            file.synced = file.synced.max(seq);
        }
    }

    /// Redirects the first in-flight sector by half the file's length, overwriting another sector.
    /// Returns whether its destination changed.
    pub(crate) fn misdirect(&mut self, file: FileId) -> bool {
        let Some(file) = self.files.get_mut(&file) else { return false };
        let sectors = file.stable.len().div_ceil(SECTOR_BYTES) as u32;
        let Some(batch) = file.in_flight.as_mut() else { return false };
        let Some(first) = batch.first_mut().filter(|_| sectors > 1) else { return false };
        let intended = first.0;
        first.0 = (intended + sectors.div_ceil(2)) % sectors;
        first.0 != intended
    }

    pub(super) fn complete_directory_sync(&mut self, seq: WriteSeq) {
        let in_flight = self.changes_in_flight.take().unwrap_or(0);
        for change in self.changes.drain(..in_flight as usize) {
            self.stable_directory.apply(change);
        }
        self.changes_synced = self.changes_synced.max(seq);
        self.free_unlinked_files();
    }

    /// Fails a directory sync. Its changes are lost at the next crash, or at once with `ReadAsOld`.
    pub(super) fn fail_directory_sync(&mut self, mode: FailedSync) {
        if let Some(in_flight) = self.changes_in_flight.take() {
            self.changes.drain(..in_flight as usize);
            if mode == FailedSync::ReadAsOld {
                self.names.clone_from(&self.stable_directory);
                self.changes.iter().for_each(|change| self.names.apply(*change));
            }
        }
    }

    /// Applies a process crash: the page cache survives, and in-flight sectors become dirty again.
    pub(crate) fn crash_process(&mut self) {
        self.changes_in_flight = None;
        for file in self.files.values_mut() {
            let in_flight = file.in_flight.take().unwrap_or_default();
            file.dirty.extend(in_flight.into_iter().map(|(sector, _)| sector));
            file.dirty.sort_unstable();
            file.dirty.dedup();
        }
    }

    pub(super) fn ignore_failed_directory_sync(&mut self, seq: WriteSeq) {
        self.changes_synced = self.changes_synced.max(seq);
    }

    /// Frees the files that have no cached, stable or pending directory entry.
    fn free_unlinked_files(&mut self) {
        let Self { files, names, stable_directory: stable_names, changes, .. } = self;
        files.retain(|&file, _| {
            let is_listed = |names: &Directory| names.0.iter().any(|&(_, named)| named == file);
            let is_pending =
                |change: &DirectoryChange| matches!(change, DirectoryChange::Bind(_, f) if *f == file);
            is_listed(names) || is_listed(stable_names) || changes.iter().any(is_pending)
        });
    }

    /// Returns the numbers of sectors and directory changes that a crash could lose.
    pub(crate) fn unsynced(&self) -> (u32, u32) {
        let count = |file: &File| {
            let in_transit =
                file.drive_cache.iter().chain(&file.in_flight).map(|batch| batch.len());
            (file.dirty.len() + in_transit.sum::<usize>()) as u32
        };
        (self.files.values().map(count).sum(), self.changes.len() as u32)
    }

    /// Returns the names of the files with changes that no sync has started writing.
    pub(crate) fn dirty_files(&self) -> impl Iterator<Item = FileName> {
        let dirty = self.names.0.iter().filter(|&&(_, file)| !self.file(file).dirty.is_empty());
        dirty.map(|&(name, _)| name)
    }

    /// Applies a power failure, keeping the stable data and `survivors`.
    pub(crate) fn crash(&mut self, survivors: SurvivingFileData) -> FileCrashCounts {
        let mut counts = FileCrashCounts::default();
        let mut index = 0;
        for file in self.files.values_mut() {
            file.crash(&mut counts, || {
                index += 1;
                survivors.keeps_sector(index - 1)
            });
        }
        let changes = std::mem::take(&mut self.changes);
        counts.changes_kept = survivors.directory_changes.min(changes.len() as u32);
        counts.changes_lost = changes.len() as u32 - counts.changes_kept;
        for change in changes.into_iter().take(counts.changes_kept as usize) {
            self.stable_directory.apply(change);
        }
        self.names.clone_from(&self.stable_directory);
        (self.changes_in_flight, self.changed, self.changes_synced) = (None, 0, 0);
        self.free_unlinked_files();
        self.renumber_files();
        counts
    }

    /// Renumbers the files in name order, so that disks with equal content compare equal. After a
    /// crash no job refers to the old ids.
    fn renumber_files(&mut self) {
        let mut files = Table::new();
        for (nth, (_, named)) in (1..).zip(&mut self.stable_directory.0) {
            let file = self.files.remove(named).expect("a file has one name");
            *named = FileId(nth);
            files.insert(*named, file);
        }
        self.names.clone_from(&self.stable_directory);
        (self.last_file, self.files) = (FileId(files.len() as u32), files);
    }

    /// Drops the page cache, exposing the stable data and any corruption. This is needed even if
    /// nothing was unsynced: a failed sync leaves cache-only names, and an empty sync may be in
    /// flight.
    pub(crate) fn drop_page_cache(&mut self) {
        self.changes_in_flight = None;
        self.files.values_mut().for_each(|file| file.in_flight = None);
        if self.names != self.stable_directory {
            self.names.clone_from(&self.stable_directory);
            self.free_unlinked_files();
        }
        for file in self.files.values_mut().filter(|file| file.cached != file.stable) {
            file.cached.clone_from(&file.stable);
        }
    }

    /// Counts the stable sectors of the files with this stem, or of all files for `None`.
    pub(super) fn stable_sectors(&self, stem: Option<&str>) -> u32 {
        self.stable_sectors_by_file(stem).map(|(_, sectors)| sectors).sum()
    }

    fn stable_sectors_by_file(&self, stem: Option<&str>) -> impl Iterator<Item = (FileId, u32)> {
        let named = self.stable_directory.0.iter();
        let named = named.filter(move |(name, _)| stem.is_none_or(|stem| name.word() == stem));
        named.map(|&(_, file)| (file, self.file(file).stable.len().div_ceil(SECTOR_BYTES) as u32))
    }

    /// Permanently flips a bit in the `nth` stable sector. Reads see it after the next crash.
    /// Bytes that have already rotted are skipped, because a second flip would repair them.
    pub(super) fn flip_bit(&mut self, stem: Option<&str>, mut nth: u32, rule: u16) {
        let found = self.stable_sectors_by_file(stem).find_map(|(file, sectors)| {
            if nth < sectors {
                return Some(file);
            }
            nth -= sectors;
            None
        });
        let Some(file) = found.and_then(|found| self.files.get_mut(&found)) else { return };
        let start = nth as usize * SECTOR_BYTES;
        let length = (file.stable.len() - start).min(SECTOR_BYTES);
        let has_rotted = |at: usize| {
            file.bit_flips.iter().any(|flip| flip.at as usize == at && flip.byte == file.stable[at])
        };
        let mut offsets = (0..length).map(|skip| start + (nth as usize * 37 + 11 + skip) % length);
        let Some(at) = offsets.find(|at| !has_rotted(*at)) else { return };
        file.stable[at] ^= 0x10;
        file.bit_flips.push(BitFlip { at: at as u32, byte: file.stable[at], rule: Some(rule) });
    }
}

/// Writes a sector to stable storage, extending the file if needed.
fn write_sector(stable: &mut Vec<u8>, (sector, bytes): &(u32, Sector)) {
    let start = *sector as usize * SECTOR_BYTES;
    let end = start + bytes.0.len();
    if stable.len() < end {
        stable.resize(end, 0);
    }
    stable[start..end].copy_from_slice(&bytes.0);
}

#[cfg(test)]
mod tests;

fn sector_of(bytes: &[u8], sector: u32) -> &[u8] {
    let start = sector as usize * SECTOR_BYTES;
    &bytes[start..bytes.len().min(start + SECTOR_BYTES)]
}

/// Counts the contiguous runs in a sorted list of sectors.
fn count_runs(sectors: &[u32]) -> u32 {
    let breaks = sectors.windows(2).filter(|pair| pair[1] != pair[0] + 1).count();
    if sectors.is_empty() { 0 } else { breaks as u32 + 1 }
}

impl File {
    /// Reverts a cached sector to its stable content, which may shorten the file.
    fn revert(&mut self, sector: u32) {
        let start = sector as usize * SECTOR_BYTES;
        let end = self.cached.len().min(start + SECTOR_BYTES);
        let old = self.stable.get(start..).unwrap_or_default();
        let old = &old[..old.len().min(end - start)];
        if end == self.cached.len() && !self.dirty.iter().any(|&dirty| sector < dirty) {
            self.cached.truncate(start + old.len());
        } else {
            self.cached[start + old.len()..end].fill(0);
        }
        self.cached[start..start + old.len()].copy_from_slice(old);
    }

    fn crash(&mut self, counts: &mut FileCrashCounts, mut keeps: impl FnMut() -> bool) {
        let copy = |sector| (sector, Sector(sector_of(&self.cached, sector).into()));
        let cached: SectorBatch = self.dirty.drain(..).map(copy).collect();
        let faked_batches = self.drive_cache.len();
        let batches = self.drive_cache.drain(..).chain(self.in_flight.take()).chain([cached]);
        for (nth, batch) in batches.enumerate() {
            for sector in &batch {
                if keeps() {
                    write_sector(&mut self.stable, sector);
                    counts.kept += 1;
                } else {
                    counts.lost += 1;
                    counts.lost_acknowledged += u32::from(nth < faked_batches);
                }
            }
        }
        self.cached.clone_from(&self.stable);
        (self.written, self.synced) = (0, 0);
    }
}
