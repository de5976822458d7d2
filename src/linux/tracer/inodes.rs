//! The numbers and times of files, as a program sees them.
//!
//! ```text
//!   a real inode ──▶ the next number, when it is first seen or created
//!                └─▶ the simulated time of its last change, if the run has changed it
//! ```
//!
//! A file system reuses the number of a removed file at times that depend on other processes.

use crate::{base::table::Table, linux::kernel::clock::EPOCH};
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
    /// Since 1970.
    modified: Option<Duration>,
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

    /// Returns the time of a file's last change. The machine's directories change during a run.
    pub(super) fn modified(&self, metadata: &Metadata) -> Duration {
        let simulated = self.table.get(&FileKey::of(metadata)).and_then(|inode| inode.modified);
        let real = Duration::new(metadata.mtime().max(0) as u64, metadata.mtime_nsec() as u32);
        simulated.unwrap_or(if metadata.is_file() && metadata.nlink() > 0 { real } else { EPOCH })
    }

    pub(super) fn note_change(&mut self, key: FileKey, time: Duration) {
        self.table.entry_or_default(key).modified = Some(time);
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
        self.table.insert(key, Inode { modified: Some(time), ..Inode::default() });
    }
}
