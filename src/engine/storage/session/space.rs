//! The calls of a session that need space: writes, changes of length and reservations.
//!
//! ```text
//!   on a full disk   Simple         any growth fails, and changes nothing
//!                    Ext4 · Posix   a write stops at a block that it must allocate; a hole is free
//! ```

use super::{CallError, DISK_BYTES_MAX, FILE_BYTES_MAX, Reply, Session};
use crate::engine::storage::{
    calls::HandleEffect,
    device::FileEffect,
    disk::{Bytes, FileName, OpenFile},
    file_system::PAGE_BYTES,
    outcome::ShortWrite,
};
use std::ops::Range;

impl Session {
    /// Writes the bytes that fit. Returns their number if that is not all of them.
    pub(super) fn write(
        &mut self,
        file: OpenFile,
        offset: u64,
        bytes: &[u8],
    ) -> Result<Reply, CallError> {
        let (file, length) = self.current(file)?;
        let range = self.stored_range(file, offset, bytes.len())?;
        let end = self.writable_end(file, length, &range);
        if end == range.start {
            return Err(self.lack_space(file.name));
        }
        let written = &bytes[..(end - range.start) as usize];
        self.change(FileEffect::WriteOpen(file, range.start, Bytes(written.into())));
        if end == range.end {
            return Ok(Reply::Done);
        }
        self.incidents.has_lacked_space = true;
        let short = ShortWrite { file: file.name, range, end, is_killed: false };
        self.effects.push(HandleEffect::ShortWrite(short));
        Ok(Reply::Number(written.len() as u64))
    }

    /// Writes what a program has stored in a mapped page. That has happened, so it cannot lack space.
    pub(super) fn store(
        &mut self,
        file: OpenFile,
        offset: u64,
        bytes: &[u8],
        is_further: bool,
    ) -> Result<Reply, CallError> {
        let (file, _) = self.current(file)?;
        let range = self.stored_range(file, offset, bytes.len())?;
        let change = FileEffect::WriteOpen(file, range.start, Bytes(bytes.into()));
        if !is_further {
            return Ok(self.change(change));
        }
        self.show(&change);
        self.effects.push(HandleEffect::FurtherStore(change));
        Ok(Reply::Done)
    }

    pub(super) fn set_length(&mut self, file: OpenFile, length: u64) -> Result<Reply, CallError> {
        let (file, old_length) = self.current(file)?;
        let length = self.offset_within_limit(length)?;
        if old_length < length && self.faults.is_full && !self.disk.rules.is_real() {
            return Err(self.lack_space(file.name));
        }
        if length == old_length {
            return Ok(Reply::Done);
        }
        Ok(self.change(FileEffect::SetLength(file, length)))
    }

    /// Allocates the blocks of a range, so that a full disk cannot refuse a write to them.
    pub(super) fn reserve(
        &mut self,
        file: OpenFile,
        offset: u64,
        length: u64,
    ) -> Result<Reply, CallError> {
        let (file, _) = self.current(file)?;
        let end = self.offset_within_limit(offset.saturating_add(length))?;
        let range = offset as u32..end;
        if self.faults.is_full && !self.disk.missing_blocks(file.id, &range).is_empty() {
            return Err(self.lack_space(file.name));
        }
        Ok(self.change(FileEffect::Reserve(file, range)))
    }

    pub(super) fn lack_space(&mut self, name: FileName) -> CallError {
        self.incidents.has_lacked_space = true;
        self.effects.push(HandleEffect::NoSpace(name));
        CallError::Full
    }

    /// Returns the offset at which a write to this range stops.
    fn writable_end(&mut self, file: OpenFile, length: u32, range: &Range<u32>) -> u32 {
        if !self.faults.is_full {
            return range.end;
        }
        if !self.disk.rules.is_real() {
            return if length < range.end { range.start } else { range.end };
        }
        let missing = self.disk.missing_blocks(file.id, range);
        if missing.is_empty() {
            return range.end;
        }
        // The first write that does not fit takes the last free blocks.
        let free_blocks = std::mem::take(&mut self.faults.free_blocks) as usize % missing.len();
        range.start.max(missing[free_blocks] * PAGE_BYTES)
    }

    /// Returns the range of a write, unless it would exceed a limit of the simulated disk.
    fn stored_range(
        &mut self,
        file: OpenFile,
        offset: u64,
        length: usize,
    ) -> Result<Range<u32>, CallError> {
        let end = self.offset_within_limit(offset.saturating_add(length as u64))?;
        let range = offset as u32..end;
        let growth = self.disk.unstored_bytes(file.id, range.clone());
        // The total is cheaper to compute, and is seldom near the limit.
        let exceeds = |bytes: u64| DISK_BYTES_MAX < bytes + growth;
        if growth > 0 && exceeds(self.disk.total_bytes()) && exceeds(self.disk.used_bytes()) {
            self.incidents.exceeds_limit = true;
            return Err(CallError::TooLarge);
        }
        Ok(range)
    }

    fn offset_within_limit(&mut self, offset: u64) -> Result<u32, CallError> {
        if FILE_BYTES_MAX < offset {
            self.incidents.exceeds_limit = true;
            return Err(CallError::TooLarge);
        }
        Ok(offset as u32)
    }
}
