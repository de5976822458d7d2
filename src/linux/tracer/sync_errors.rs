//! The failed write-backs of one boot. As on Linux, each open file description reports one once.
//!
//! ```text
//!   a failed sync ──▶ the file's mark advances ──▶ the next sync of each description with an older mark fails
//! ```
//!
//! A description that is opened later starts with the file's mark, unless no sync has reported the error.
//! `msync` reports to the description that was mapped, and `syncfs` the failures of all files.

use super::inodes::FileKey;
use crate::base::table::{Set, Table};
use nix::libc::c_int;

/// A description keeps its mark as its signal, which `dup` and `fork` share, and which is 0 at first. Only
/// the tracer may use these commands of `fcntl`.
pub(super) const F_SETSIG: c_int = 10;
pub(super) const F_GETSIG: c_int = 11;
/// The highest number of a signal.
const MARK_MAX: u64 = 64;

#[derive(Clone, Copy, Default)]
struct LatestError {
    mark: u64,
    is_reported: bool,
    /// The mark of the mapped descriptions, for when their descriptors are closed.
    mark_of_maps: u64,
}

#[derive(Default)]
pub(super) struct SyncErrors {
    errors: Table<FileKey, LatestError>,
    /// The files that were written since their last sync.
    dirty: Set<FileKey>,
    /// The failures of all files, and how many of them a `syncfs` has reported.
    failures: u64,
    reported_failures: u64,
}

impl SyncErrors {
    pub(super) fn note_write(&mut self, file: FileKey) {
        self.dirty.insert(file);
    }

    /// Notes the end of a sync of a whole file.
    pub(super) fn note_sync(&mut self, file: FileKey) {
        self.dirty.remove(&file);
    }

    pub(super) fn note_failure(&mut self, file: FileKey) {
        let error = self.errors.entry_or_default(file);
        *error = LatestError { mark: error.mark % MARK_MAX + 1, is_reported: false, ..*error };
        self.failures += 1;
    }

    pub(super) fn note_sync_of_all(&mut self, has_failed: bool) {
        let dirty = std::mem::take(&mut self.dirty);
        if has_failed {
            self.failures += 1;
            dirty.iter().for_each(|file| self.note_failure(*file));
        }
    }

    /// Returns the mark of a file's latest error, for a sync that is about to report it.
    pub(super) fn report(&mut self, file: FileKey) -> Option<u64> {
        let error = self.errors.get_mut(&file)?;
        error.is_reported = true;
        Some(error.mark)
    }

    /// Returns whether a file has an error that its maps have not reported, and notes that they now have.
    pub(super) fn report_to_maps(&mut self, file: FileKey) -> bool {
        let Some(error) = self.errors.get_mut(&file) else { return false };
        error.is_reported = true;
        std::mem::replace(&mut error.mark_of_maps, error.mark) != error.mark
    }

    /// Counts the failures of all files, for a `syncfs` that is about to report them.
    pub(super) fn report_all(&mut self) -> u64 {
        self.reported_failures = self.failures;
        self.failures
    }

    /// Counts the failures that the `syncfs` of a new description does not report, unless that is 0.
    pub(super) fn first_known_failures(&self) -> Option<u64> {
        Some(self.failures).filter(|count| 0 < *count && *count == self.reported_failures)
    }

    /// Returns the mark that a new description of a file starts with, unless that is 0.
    pub(super) fn first_mark(&self, file: FileKey) -> Option<u64> {
        self.errors.get(&file).filter(|error| error.is_reported).map(|error| error.mark)
    }

    /// Forgets a file whose inode now belongs to a new one.
    pub(super) fn forget(&mut self, file: FileKey) {
        self.errors.remove(&file);
        self.dirty.remove(&file);
    }
}
