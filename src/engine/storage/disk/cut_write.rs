//! Cuts the write during which a process is killed.
//!
//! ```text
//!   write of 3 pages ──▶ [ page │ page │ page ] ──kill──▶ [ page │ page ]
//! ```
//!
//! Linux copies a write into the page cache a page at a time, and stops at a fatal signal. A simulated
//! write takes no time, so it is applied whole, and is taken back in part if the kill comes before
//! anything has shown that it returned.

use super::{Disk, OpenFile, content::Replaced, unsynced::Position};
use crate::engine::storage::file_system::PAGE_BYTES;
use serde::Serialize;
use std::ops::Range;

/// The latest write of a process, while a kill can still cut it. It is its file's last unsynced one.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub(super) struct LastWrite {
    file: OpenFile,
    range: Range<u32>,
    #[serde(skip)]
    replaced: Replaced,
    #[serde(skip)]
    position: Position,
}

impl Disk {
    /// Prepares to cut a write that is about to be applied, if it spans several pages.
    pub(super) fn keep_last_write(
        &mut self,
        file: OpenFile,
        range: Range<u32>,
        position: Position,
    ) {
        if self.rules.is_real() && page_boundaries(&range) > 0 {
            let replaced = self.file(file.id).cached.save(range.clone());
            self.last_write = Some(Box::new(LastWrite { file, range, replaced, position }));
        }
    }

    /// Notes that the latest write has returned.
    #[inline]
    pub(crate) fn finish_write(&mut self) {
        self.last_write = None;
    }

    /// Returns the number of places at which a kill can cut the latest write.
    pub(crate) fn cut_count(&self) -> u32 {
        self.last_write.as_ref().map_or(0, |write| page_boundaries(&write.range))
    }

    /// Keeps only the first pages of the latest write. No sync may be in flight. Returns the write's
    /// file, its whole range, and the end of the part that remains.
    pub(crate) fn cut_last_write(&mut self, pages: u32) -> (OpenFile, Range<u32>, u32) {
        assert!((1..=self.cut_count()).contains(&pages), "the cut is at a page boundary");
        let last = self.last_write.take().expect("a write that can be cut is kept");
        let LastWrite { file: open, range, replaced, position } = *last;
        let end = (range.start / PAGE_BYTES + pages) * PAGE_BYTES;

        let file = self.file_mut(open.id);
        let write = file.unsynced.writes.pop().expect("nothing has followed the write");
        file.cached.restore(&replaced);
        file.forget_sectors_beyond_end();
        file.write(open.name, range.start, &write.data()[..(end - range.start) as usize], position);
        (open, range, end)
    }
}

fn page_boundaries(range: &Range<u32>) -> u32 {
    (range.end - 1) / PAGE_BYTES - range.start / PAGE_BYTES
}
