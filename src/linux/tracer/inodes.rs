//! The numbers and times of files, as a program sees them.
//!
//! ```text
//!   a real inode ──▶ the next number, when it is first seen or created
//!                └─▶ its simulated times, if the run has changed it
//! ```
//!
//! A file system reuses the number of a removed file at times that depend on other processes.

use crate::{
    base::table::Table, engine::api::prepared_folder::FileTimes, linux::kernel::clock::EPOCH,
};
use std::{ffi::OsString, fs::Metadata, os::unix::fs::MetadataExt as _, time::Duration};

/// The bits of a mode that `chmod` sets.
const PERMISSION_BITS: u32 = 0o7777;

/// The real device and inode of a file.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct FileKey {
    pub(super) device: u64,
    pub(super) inode: u64,
}

impl FileKey {
    pub(super) fn of(metadata: &Metadata) -> Self {
        Self { device: metadata.dev(), inode: metadata.ino() }
    }
}

/// An entry of a directory.
pub(super) struct Entry {
    pub(super) name: OsString,
    pub(super) key: FileKey,
    /// As `d_type` has it.
    pub(super) kind: u8,
}

#[derive(Clone, Copy, Default)]
struct Inode {
    /// 0 until the program has seen it.
    number: u64,
    /// Each is `None` while the file has the machine's.
    accessed: Option<Duration>,
    modified: Option<Duration>,
    changed: Option<Duration>,
    /// The machine's file, if this one is its private copy.
    original: Option<FileKey>,
    /// Whether it is a file of the machine whose private copy has another content.
    is_outdated: bool,
    /// What `chmod` has set, if the file is the machine's and keeps its real mode.
    permissions: Option<u32>,
}

#[derive(Default)]
pub(super) struct Inodes {
    table: Table<FileKey, Inode>,
    last_number: u64,
}

impl Inodes {
    pub(super) fn number(&mut self, key: FileKey) -> u64 {
        let inode = self.table.entry_or_default(key);
        if inode.number == 0 {
            self.last_number += 1;
            inode.number = self.last_number;
        }
        inode.number
    }

    /// Only a file's time of modification is the machine's, since the others change during a run.
    pub(super) fn times(&self, metadata: &Metadata) -> FileTimes {
        let inode = self.table.get(&FileKey::of(metadata)).copied().unwrap_or_default();
        let real = Duration::new(metadata.mtime().max(0) as u64, metadata.mtime_nsec() as u32);
        let initial = if metadata.is_file() && metadata.nlink() > 0 { real } else { EPOCH };
        let modified = inode.modified.unwrap_or(initial);
        FileTimes {
            // Linux's own time of a file that the tracer has not seen created differs between runs.
            accessed: inode.accessed.unwrap_or(modified),
            modified,
            changed: inode.changed.unwrap_or(modified),
        }
    }

    pub(super) fn set_times(&mut self, key: FileKey, times: FileTimes) {
        let inode = self.table.entry_or_default(key);
        inode.accessed = Some(times.accessed);
        inode.modified = Some(times.modified);
        inode.changed = Some(times.changed);
    }

    /// Notes a change of a file's content.
    pub(super) fn note_change(&mut self, key: FileKey, time: Duration) {
        let inode = self.table.entry_or_default(key);
        inode.modified = Some(time);
        inode.changed = Some(time);
        if let Some(original) = inode.original.take() {
            self.table.entry_or_default(original).is_outdated = true;
        }
    }

    /// Notes a change of a file's names or attributes.
    pub(super) fn note_status_change(&mut self, metadata: &Metadata, time: Duration) {
        self.table.entry_or_default(FileKey::of(metadata)).changed = Some(time);
    }

    /// Gives the new private copy of a machine's file the number and the times of that.
    pub(super) fn note_copy(&mut self, copy: FileKey, original: &Metadata) {
        let number = self.number(FileKey::of(original));
        self.restore_number(copy, number);
        self.set_times(copy, self.times(original));
        self.table.entry_or_default(copy).original = Some(FileKey::of(original));
    }

    pub(super) fn is_outdated(&self, key: FileKey) -> bool {
        self.table.get(&key).is_some_and(|inode| inode.is_outdated)
    }

    pub(super) fn mode(&self, metadata: &Metadata) -> u32 {
        match self.table.get(&FileKey::of(metadata)).and_then(|inode| inode.permissions) {
            Some(permissions) => metadata.mode() & !PERMISSION_BITS | permissions,
            None => metadata.mode(),
        }
    }

    pub(super) fn set_mode(&mut self, key: FileKey, mode: u32) {
        self.table.entry_or_default(key).permissions = Some(mode & PERMISSION_BITS);
    }

    /// Gives a restored file the number that it has had.
    pub(super) fn restore_number(&mut self, key: FileKey, number: u64) {
        self.table.entry_or_default(key).number = number;
        self.last_number = self.last_number.max(number);
    }

    pub(super) fn note_creation(&mut self, key: FileKey, time: Duration) {
        self.table
            .insert(key, Inode { accessed: Some(time), modified: Some(time), ..Inode::default() });
    }
}
