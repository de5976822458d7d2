//! Drops clean pages from the cache, as `POSIX_FADV_DONTNEED` does. Only a failed sync makes that visible.
//!
//! A handler's writes and syncs reach the disk's sectors after it ends, so the session notes them itself.

use super::{CallError, FILE_BYTES_MAX, Reply, Session};
use crate::engine::storage::{
    calls::CalledSync,
    device::FileEffect,
    disk::{FileId, OpenFile},
    file_system::PAGE_BYTES,
};
use std::ops::Range;

/// What a handler has done that decides which pages are clean and unwritten.
#[derive(Clone, Debug, Default)]
pub(super) struct CacheChanges {
    /// Only those of files with failed pages.
    written: Vec<(FileId, Range<u32>)>,
    failed_files: Vec<FileId>,
    has_sync_of_all_failed: bool,
}

impl Session {
    pub(super) fn note_cached_change(&mut self, effect: &FileEffect) {
        let (file, range) = match *effect {
            FileEffect::WriteOpen(file, offset, ref bytes) => {
                (file, offset..offset + bytes.0.len() as u32)
            }
            FileEffect::SetLength(file, length) => (file, length..u32::MAX),
            _ => return,
        };
        if self.disk.has_failed_pages(file.id) {
            self.cache.written.push((file.id, range));
        }
    }

    pub(super) fn note_failed_sync(&mut self, target: &CalledSync) {
        self.incidents.has_failed_sync = true;
        match target {
            _ if self.preview.is_reverting() => {}
            CalledSync::File(sync) => self.cache.failed_files.push(sync.file.id),
            CalledSync::All => self.cache.has_sync_of_all_failed = true,
            CalledSync::Names | CalledSync::Directory(_) => {}
        }
    }

    /// Returns the pages whose content has changed.
    pub(super) fn drop_cache(
        &mut self,
        file: OpenFile,
        offset: u64,
        length: u64,
    ) -> Result<Reply, CallError> {
        let (file, _) = self.current(file)?;
        if self.cache.has_sync_of_all_failed || self.cache.failed_files.contains(&file.id) {
            return Err(CallError::DroppedTooEarly);
        }
        let within = |offset: u64| offset.min(FILE_BYTES_MAX) as u32;
        let range = within(offset)..within(offset.saturating_add(length));
        let mut pages = self.disk.unwritten_pages(file.id, &range);
        for (_, written) in self.cache.written.iter().filter(|(id, _)| *id == file.id) {
            pages.retain(|(start, _)| start + PAGE_BYTES <= written.start || written.end <= *start);
        }
        for (start, bytes) in &pages {
            self.change(FileEffect::Reread(file, *start, bytes.clone()));
        }
        Ok(Reply::Pages(pages))
    }
}
