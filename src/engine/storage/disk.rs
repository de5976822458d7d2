//! A node's raw files. Writes are visible immediately and durable only after a sync.
//!
//! ```text
//!   write ──▶ page cache ──sync──▶ in flight ──done──▶ stable      a crash keeps stable data and
//!             dirty sectors           │faked sync                  any subset of the rest
//!                                     └──▶ drive cache ──next real sync──▶ stable
//!   create · rename · remove ──▶ cached directory ──directory sync──▶ stable directory
//! ```
//!
//! | file | job |
//! |---|---|
//! | `content`, `file`, `unsynced` | one file: its bytes, its sectors in transit, and its unsynced writes |
//! | `names`, `links`, `directory` | the names, and when their changes become durable |
//! | `journal` | what `Ext4` commits with a sync, and what it keeps in order |
//! | `remains`, `hazards`, `crash` | what a power failure leaves, under the rules of the file system |
//! | `cut_write`, `damage` | a write that a kill cuts, bit rot and misdirected writes |
//! | `unwritten` | the pages that a failed sync leaves only in the cache |
//! | `preview` | shows a handler its own changes |
//! | `tree` | a snapshot of all files, and a disk that starts from one |
//!
//! Protocols with their own byte format use these files; the others use the record log, which has
//! no holes because replay could not interpret a missing record. Both are subject to the same
//! crashes and faults.
//!
//! Every operation keeps the cache, the sectors in transit and the stable data consistent.
//!
//! Limits: there are no symbolic links, and the syncs of directories are never faked.

mod content;
mod crash;
mod cut_write;
mod damage;
mod directory;
mod file;
mod hazards;
mod journal;
mod links;
mod names;
mod preview;
mod remains;
mod tree;
mod unsynced;
mod unwritten;

pub(crate) use content::Content;
pub(crate) use crash::Survivors;
pub(crate) use names::FileId;
pub use names::FileName;
pub(crate) use preview::Preview;
#[cfg_attr(
    not(all(target_os = "linux", target_arch = "x86_64")),
    expect(unused_imports, reason = "only Linux on x86-64 has a tracer")
)]
pub(crate) use tree::FileNumber;
pub use tree::FileTree;
pub(crate) use unsynced::Stamp;

use super::{
    calls::{FileSync, SyncScope},
    device::{FailedSync, FileEffect},
    file_system::{DiskRules, PAGE_BYTES},
};
use crate::base::{list::List, table::Table};
use cut_write::LastWrite;
use file::File;
use names::{Directory, DirectoryChange, UnsyncedName};
use serde::{Serialize, Serializer};
use std::ops::Range;
use unsynced::Position;

/// The size of a sector, which is by default the unit of atomic writes.
pub const SECTOR_BYTES: usize = 512;

/// The sequence number of a file write or directory change.
pub(crate) type WriteSeq = u32;

/// The sectors that one sync writes, with their indices.
type SectorBatch = List<(u32, Bytes)>;

/// Bytes that are hashed a word at a time.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Bytes(pub(crate) List<u8>);

impl Serialize for Bytes {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_bytes(&self.0)
    }
}

/// All files of a node.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
pub(crate) struct Disk {
    files: Table<FileId, File>,
    names: Directory,
    stable_directory: Directory,
    /// Unsynced directory changes, oldest first.
    changes: List<UnsyncedName>,
    /// The number of those changes that the current sync is writing.
    changes_in_flight: Option<WriteSeq>,
    changed: WriteSeq,
    changes_synced: WriteSeq,
    last_file: FileId,
    /// Whether the node has taken a disk handle. Its open files may then have no name.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub(crate) has_handle: bool,
    /// The number of changes since the last power failure, which orders those of files and names.
    #[serde(skip)]
    change_count: u64,
    /// Whether the last crash was one of the process alone.
    #[serde(skip)]
    pub(crate) has_kept_cache: bool,
    /// Those of the latest change. They are the same throughout a run.
    #[serde(skip)]
    pub(crate) rules: DiskRules,
    /// The directory to which the current sync of names is limited, if it is.
    #[serde(skip_serializing_if = "Option::is_none")]
    syncing_directory: Option<FileId>,
    /// The number of handles of each open file.
    #[serde(skip)]
    handle_counts: Table<FileId, u32>,
    #[serde(skip_serializing_if = "Option::is_none")]
    last_write: Option<Box<LastWrite>>,
    /// The value of `change_count` at the start of the latest sync of a directory.
    #[serde(skip)]
    directory_sync_order: u64,
    /// The number of `set_len` calls in the journal since the last power failure.
    #[serde(skip_serializing_if = "is_zero")]
    length_changes: WriteSeq,
    /// The file of each hard link.
    #[serde(skip_serializing_if = "Table::is_empty")]
    links: Table<FileId, FileId>,
    /// The files that the current sync of everything writes, each with its latest write.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    synced_with_names: Vec<(FileId, WriteSeq)>,
}

#[expect(clippy::trivially_copy_pass_by_ref, reason = "serde passes a reference")]
fn is_zero(count: &WriteSeq) -> bool {
    *count == 0
}

/// A file as a handle refers to it. The name is only for display.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
pub(crate) struct OpenFile {
    pub(crate) id: FileId,
    pub(crate) name: FileName,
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

impl Disk {
    /// Returns whether the disk holds no raw files.
    pub(crate) fn is_unused(&self) -> bool {
        self.last_file == FileId(0) && !self.has_handle
    }

    pub(crate) fn clear(&mut self) {
        if !self.is_unused() {
            *self = Self::default();
        }
    }

    /// Returns the names of the files, without those of directories.
    pub(crate) fn names(&self) -> impl Iterator<Item = FileName> {
        self.entries().filter(|(_, file)| !self.is_directory(*file)).map(|(name, _)| name)
    }

    /// Returns the files as a read would find them.
    pub(crate) fn cached_files(&self) -> Vec<(FileName, Vec<u8>)> {
        self.entries().map(|(name, file)| (name, self.file(file).cached.to_vec())).collect()
    }

    /// Returns the files as far as they survive any crash.
    pub(crate) fn stable_files(&self) -> Vec<(FileName, Vec<u8>)> {
        let content = |entry| Some(self.files.get(&self.file_of(entry))?.stable.to_vec());
        let names = self.stable_directory.0.iter();
        names.filter_map(|&(name, entry)| Some((name, content(entry)?))).collect()
    }

    pub(crate) fn find(&self, name: FileName) -> Option<FileId> {
        self.names.get(name).map(|entry| self.file_of(entry))
    }

    /// Returns one of a file's current names, if it has any.
    pub(super) fn name_of(&self, file: FileId) -> Option<FileName> {
        self.ids_of(file).find_map(|id| self.names.name_of(id))
    }

    fn file(&self, file: FileId) -> &File {
        self.files.get(&file).expect("a directory entry refers to an existing file")
    }

    fn file_mut(&mut self, file: FileId) -> &mut File {
        self.files.get_mut(&file).expect("a directory entry refers to an existing file")
    }

    /// Returns the length of an open file, or `None` if it is not on this disk.
    pub(super) fn open_length(&self, file: FileId) -> Option<u32> {
        self.files.get(&file).map(|file| file.cached.len())
    }

    /// Returns the bytes of all files without their holes, including files that only a crash restores.
    pub(crate) fn total_bytes(&self) -> u64 {
        self.files.values().map(|file| file.cached.stored_bytes()).sum()
    }

    /// Like `total_bytes`, but only of the files that have a name or are open.
    pub(super) fn used_bytes(&self) -> u64 {
        let is_used =
            |id: &FileId| self.handle_counts.contains_key(id) || self.name_of(*id).is_some();
        let used = self.files.iter().filter(|(id, _)| is_used(id));
        used.map(|(_, file)| file.cached.stored_bytes()).sum()
    }

    /// Returns the number of bytes in this range of a file that are holes, or lie beyond its end.
    pub(super) fn unstored_bytes(&self, file: FileId, range: Range<u32>) -> u64 {
        let stored: usize =
            self.file(file).cached.data_in(range.clone()).map(|it| it.1.len()).sum();
        (range.len() - stored) as u64
    }

    /// Returns the numbers of the blocks that a write to this range of a file must allocate.
    pub(super) fn missing_blocks(&self, file: FileId, range: &Range<u32>) -> Vec<u32> {
        let blocks = range.start / PAGE_BYTES..range.end.div_ceil(PAGE_BYTES);
        blocks.filter(|block| self.file(file).lacks_block(*block)).collect()
    }

    /// Returns a file's length, including unsynced writes.
    pub(crate) fn length(&self, name: FileName) -> Option<u32> {
        self.find(name).map(|file| self.file(file).cached.len())
    }

    /// Reads a range from the page cache, stopping at the end of the file.
    pub(crate) fn read(&self, file: FileId, range: Range<u32>) -> List<u8> {
        self.file(file).cached.read(range)
    }

    /// Applies a change to the page cache.
    pub(crate) fn apply(&mut self, effect: &FileEffect, stamp: Stamp) {
        self.rules = stamp.rules;
        self.finish_write();
        match *effect {
            FileEffect::Create(name) => _ = self.create(name, File::default(), stamp),
            FileEffect::MakeDirectory(name) => _ = self.create(name, File::directory(), stamp),
            FileEffect::Write(name, offset, ref bytes) => {
                let id =
                    self.find(name).unwrap_or_else(|| self.create(name, File::default(), stamp));
                let position = self.next_position(stamp);
                self.file_mut(id).write(name, offset, bytes, position);
            }
            FileEffect::Rename(from, to) => self.change_directory(self.renaming(from, to), stamp),
            FileEffect::Remove(name) => self.change_directory(DirectoryChange::Remove(name), stamp),
            FileEffect::Link(from, to) => self.link(from, to, stamp),
            FileEffect::WriteOpen(file, offset, Bytes(ref bytes)) => {
                let position = self.next_position(stamp);
                self.keep_last_write(file, offset..offset + bytes.len() as u32, position);
                self.file_mut(file.id).write(file.name, offset, bytes, position);
            }
            FileEffect::SetLength(file, length) if self.rules.is_measured_ext4() => {
                self.set_length_in_journal(file, length, stamp);
            }
            FileEffect::SetLength(file, length) => {
                let position = self.next_position(stamp);
                self.file_mut(file.id).set_length(file.name, length, position);
            }
            FileEffect::Reread(file, offset, Bytes(ref bytes)) => {
                self.file_mut(file.id).reread(offset, bytes);
            }
            FileEffect::Reserve(file, ref range) => {
                self.file_mut(file.id).reserved.insert(range.clone());
            }
        }
    }

    fn next_position(&mut self, stamp: Stamp) -> Position {
        self.change_count += 1;
        Position { order: self.change_count, names: self.changed + self.length_changes, stamp }
    }

    /// Returns the sequence number of a file's latest write, which a new sync must cover.
    pub(crate) fn written(&self, file: FileId) -> WriteSeq {
        self.files.get(&file).map_or(0, |file| file.written)
    }

    /// Returns the sequence number of a file's latest write before a completed sync.
    pub(crate) fn synced(&self, file: FileId) -> WriteSeq {
        self.files.get(&file).map_or(WriteSeq::MAX, |file| file.synced)
    }

    pub(super) fn is_syncing(&self, file: FileId) -> bool {
        self.files.get(&file).is_some_and(|file| file.in_flight.is_some())
    }

    /// Starts a sync of a file, or of a range of its pages.
    pub(crate) fn start_sync(&mut self, id: FileId, pages: Option<Range<u32>>) -> TransferExtent {
        let Some(file) = self.files.get_mut(&id) else { return TransferExtent::default() };
        let extent = file.start_sync(pages);
        if self.rules.is_measured_ext4() {
            self.plan_commit(id, SyncScope::Data);
        } else if self.rules.has_journal() {
            self.file_mut(id).sync_commits = self.names_committed_by_sync(id);
        }
        extent
    }

    /// Starts the sync of a file that a handle has called.
    pub(super) fn start_file_sync(&mut self, sync: &FileSync) -> TransferExtent {
        let extent = self.start_sync(sync.file.id, sync.pages.clone());
        if sync.scope == SyncScope::Inode && self.rules.is_measured_ext4() {
            self.plan_commit(sync.file.id, SyncScope::Inode);
        }
        extent
    }

    /// Starts a sync of all files and names. Returns what it writes of each file.
    pub(super) fn start_sync_of_all(&mut self) -> Vec<(FileId, TransferExtent)> {
        let mut extents = Vec::new();
        for (id, file) in &mut self.files {
            if !file.unsynced.writes.is_empty() && file.in_flight.is_none() {
                extents.push((*id, file.start_sync(None)));
                self.synced_with_names.push((*id, file.written));
            }
        }
        self.start_directory_sync(None);
        extents
    }

    pub(super) fn is_syncing_all(&self) -> bool {
        !self.synced_with_names.is_empty()
    }

    /// Takes the files whose syncs end with the current one of the names.
    pub(super) fn take_synced_with_names(&mut self) -> Vec<(FileId, WriteSeq)> {
        std::mem::take(&mut self.synced_with_names)
    }

    /// Completes a sync, making its sectors stable.
    pub(super) fn complete_sync(&mut self, file: FileId, seq: WriteSeq) {
        self.finish_write();
        let Some(file) = self.files.get_mut(&file) else { return };
        file.complete_sync(self.rules);
        file.synced = file.synced.max(seq);
        if let Some(last_name) = file.sync_commits.take() {
            let order = file.sync_commits_lengths;
            self.commit_names_until(last_name);
            self.commit_lengths(order);
        }
    }

    /// Persists the sectors left by falsely acknowledged syncs.
    pub(super) fn flush_drive_cache(&mut self) {
        for file in self.files.values_mut().filter(|file| !file.drive_cache.is_empty()) {
            file.flush_drive_cache(self.rules);
        }
    }

    /// Acknowledges a sync but leaves its sectors in the drive's volatile cache.
    pub(super) fn fake_sync(&mut self, file: FileId, seq: WriteSeq) {
        self.finish_write();
        let Some(file) = self.files.get_mut(&file) else { return };
        file.fake_sync();
        file.synced = file.synced.max(seq);
    }

    /// Fails a sync. `mode` determines the result of later reads.
    pub(crate) fn fail_sync(&mut self, file: FileId, mode: FailedSync, stamp: Stamp) {
        self.finish_write();
        if let Some(file) = self.files.get_mut(&file) {
            file.fail_sync(mode, stamp);
        }
    }

    /// Treats a failed sync as successful.
    pub(crate) fn ignore_failed_sync(&mut self, file: FileId, seq: WriteSeq) {
        if let Some(file) = self.files.get_mut(&file) {
            file.synced = file.synced.max(seq);
        }
    }

    /// Applies a process crash: the page cache survives, and in-flight sectors become dirty again.
    pub(crate) fn crash_process(&mut self) {
        self.has_kept_cache = self.has_handle;
        (self.changes_in_flight, self.syncing_directory) = (None, None);
        self.synced_with_names.clear();
        self.files.values_mut().for_each(File::cancel_sync);
        self.handle_counts.clear();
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
        self.entries().filter(|(_, file)| !self.file(*file).dirty.is_empty()).map(|(name, _)| name)
    }
}

#[cfg(test)]
mod tests;
