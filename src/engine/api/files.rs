//! The file API of [`Ctx`], for protocols with their own on-disk format.
//!
//! ```text
//!   write · create · rename · remove   visible immediately; a crash may lose them
//!   sync_file · sync_directory         later effects wait for the disk
//!   read                               returns the bytes at once; later effects wait for the disk
//!   emit                               emits a fact, in effect order
//! ```
//!
//! The rules match those for log records: a crash may occur between any two effects, and effects
//! after a sync wait for it. During a grouped sync other handlers run, and their effects queue
//! behind it. There are no completion events, which would turn a simple recovery loop into a state
//! machine.
//!
//! After a crash of the process alone, reads return data that is still unsynced. Recovery must sync
//! it before relying on it, because the engine never syncs a file by itself.
//!
//! If a sync fails, [`Protocol::on_failed_sync`] decides how the node reacts.
//!
//! Limits: a handler cannot read data that it wrote after a blocking sync. With [`Ctx::disk`] it can.

use super::context::Ctx;
use crate::{
    base::list::List,
    engine::{
        events::facts::Fact,
        prelude::*,
        sim::deferred_effect::WaitScope,
        storage::{
            device::{FileEffect, SyncTarget},
            disk::{Disk, FileName, SECTOR_BYTES},
        },
    },
};
use std::ops::Range;

/// A node's reaction to a failed sync.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SyncFailureAction {
    /// Crash, because the in-memory view of the files is no longer valid.
    Stop,
    /// Retry the sync. On Linux the retry succeeds without writing anything.
    Retry,
    /// Continue as if the sync had succeeded.
    Ignore,
}

impl<P: Protocol> Ctx<'_, P> {
    /// Returns the names of all files, sorted.
    pub fn file_names(&mut self) -> Vec<FileName> {
        self.with_disk(|disk| disk.names().collect())
    }

    /// Returns a file's length in bytes, or `None` if it does not exist.
    pub fn file_length(&mut self, name: FileName) -> Option<u32> {
        self.with_disk(|disk| disk.length(name))
    }

    /// Returns whether files can grow. A write that needs space on a full disk crashes the node
    /// until space is available.
    pub fn has_room(&mut self) -> bool {
        let me = self.me();
        self.core().has_room(me)
    }

    /// Reads a byte range, stopping at the end of the file. A missing file reads as empty. The
    /// handler's later effects wait for the disk read.
    ///
    /// # Panics
    /// If a write is deferred behind a sync, because the read would return stale data.
    #[track_caller]
    pub fn read_file(&mut self, name: FileName, range: Range<u32>) -> Vec<u8> {
        assert!(!self.has_deferred_writes(), "cannot read a file while a write is deferred");
        let read = |disk: &Disk| Some(disk.read(disk.find(name)?, range.clone()).to_vec());
        let Some(bytes) = self.with_disk(read) else { return Vec::new() };
        let first = range.start / SECTOR_BYTES as u32;
        let end = (range.start as usize + bytes.len()).div_ceil(SECTOR_BYTES) as u32;
        self.wait_for_read(name, first, end.saturating_sub(first));
        bytes
    }

    /// Writes bytes at an offset, creating the file if needed. They are visible immediately, but
    /// until a sync covers them a crash keeps any subset of their sectors.
    pub fn write_file(&mut self, name: FileName, offset: u32, bytes: impl Into<Vec<u8>>) {
        self.apply_file_effect(|| FileEffect::Write(name, offset, List::from(bytes.into())));
    }

    /// Creates an empty file, replacing any file of that name.
    pub fn create_file(&mut self, name: FileName) {
        self.apply_file_effect(|| FileEffect::Create(name));
    }

    /// Atomically renames a file, replacing any file of the new name. Durable only after
    /// [`Ctx::sync_directory`].
    pub fn rename_file(&mut self, from: FileName, to: FileName) {
        self.apply_file_effect(|| FileEffect::Rename(from, to));
    }

    /// Removes a file. Durable only after [`Ctx::sync_directory`].
    pub fn remove_file(&mut self, name: FileName) {
        self.apply_file_effect(|| FileEffect::Remove(name));
    }

    /// Syncs a file, like fsync. Later effects wait for the sync, and the node handles no events
    /// meanwhile. If the step is ablated, nothing is synced.
    pub fn sync_file(&mut self, step: P::Step, name: FileName) {
        self.sync_with_scope(step, SyncTarget::File(name), WaitScope::Node);
    }

    /// Like [`Ctx::sync_file`], but the node keeps handling events, and waiting syncs of a file
    /// share the next flush.
    pub fn sync_file_grouped(&mut self, step: P::Step, name: FileName) {
        self.sync_with_scope(step, SyncTarget::File(name), WaitScope::Handler);
    }

    /// Syncs the directory, making earlier creations, renames and removals durable.
    pub fn sync_directory(&mut self, step: P::Step) {
        self.sync_with_scope(step, SyncTarget::Directory, WaitScope::Node);
    }

    /// Syncs the files and the directory that a crashed process left unsynced in the page cache.
    /// Recovery must call this before it acts on what it has read. After a power failure there is
    /// nothing to sync.
    pub(crate) fn sync_recovered_files(&mut self, content: P::Step, directory: P::Step) {
        let me = self.me();
        if self.core().runtime(me).last_crash_mode != CrashMode::KeepCache {
            return;
        }
        let dirty: Vec<FileName> = self.with_disk(|disk| disk.dirty_files().collect());
        let (_, directory_changes) = self.with_disk(Disk::unsynced);
        dirty.into_iter().for_each(|name| self.sync_file(content, name));
        if directory_changes > 0 {
            self.sync_directory(directory);
        }
    }

    /// Reports an event (a [`Fact`]) to the checkers: the counterpart of [`Protocol::facts`] for
    /// protocols without typed records. After a sync, the fact waits for it to complete. The
    /// exception is [`Fact::Logged`], which like its write does not wait for an earlier handler's
    /// grouped sync.
    pub fn emit(&mut self, fact: Fact) {
        let is_immediate = match fact {
            Fact::Logged { .. } => self.begin_file_effect(),
            _ => self.begin_nonblocking_effect(),
        };
        if is_immediate {
            let me = self.me();
            self.core().emit_fact(me, fact);
        } else {
            self.defer(Effect::EmitFact(fact));
        }
    }
}
