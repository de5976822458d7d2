//! The pages that a failed sync has marked clean, although it has not written them.
//!
//! ```text
//!   fail_sync ──▶ reads return the new bytes ──the cache drops the page──▶ reads return the disk's
//! ```

use super::{
    Bytes, Disk, File, FileId, PAGE_BYTES, SECTOR_BYTES,
    unsynced::{Change, UnsyncedWrite},
};
use std::ops::Range;

impl Disk {
    pub(crate) fn has_failed_pages(&self, file: FileId) -> bool {
        self.files.get(&file).is_some_and(|file| 0 < file.failed.total())
    }

    /// Lists the clean pages within a range whose cached bytes the disk lacks, with the bytes that it has.
    pub(crate) fn unwritten_pages(&self, file: FileId, range: &Range<u32>) -> Vec<(u32, Bytes)> {
        let Some(file) = self.files.get(&file) else { return Vec::new() };
        let pages_of =
            |bytes: &Range<u32>| bytes.start / PAGE_BYTES..bytes.end.div_ceil(PAGE_BYTES);
        let mut pages: Vec<u32> = file.failed.iter().flat_map(pages_of).collect();
        pages.dedup();
        let length = file.cached.len();
        pages
            .into_iter()
            .filter(|page| file.is_clean(*page))
            .map(|page| page * PAGE_BYTES..length.min((page + 1) * PAGE_BYTES))
            .filter(|page| !page.is_empty() && range.start <= page.start && page.end <= range.end)
            .filter_map(|page| {
                let stored = file.read_from_disk(page.clone());
                (stored != Bytes(file.cached.read(page.clone()))).then_some((page.start, stored))
            })
            .collect()
    }
}

impl File {
    fn is_clean(&self, page: u32) -> bool {
        let in_transit = self.in_flight.iter().chain(&self.drive_cache).flatten();
        let mut sectors = self.dirty.iter().chain(in_transit.map(|(sector, _)| sector));
        sectors.all(|sector| sector * SECTOR_BYTES as u32 / PAGE_BYTES != page)
    }

    /// What a truncation has cut off reads as zeros, even before that is durable.
    fn read_from_disk(&self, range: Range<u32>) -> Bytes {
        let truncations = self.unsynced.writes.iter().filter_map(UnsyncedWrite::truncation);
        let mut bytes = self.stable.read(range.start..truncations.fold(range.end, u32::min));
        bytes.resize(range.len(), 0);
        Bytes(bytes)
    }

    /// Replaces a cached page. The failed writes to it are then known to be lost, also after a crash.
    pub(super) fn reread(&mut self, offset: u32, bytes: &[u8]) {
        self.cached.write(offset, bytes);
        for write in self.unsynced.writes.iter_mut().filter(|write| write.has_failed) {
            let Change::Data { units_start, units, .. } = &mut write.change else { continue };
            for (at, byte) in (*units_start..).zip(units.0.iter_mut()) {
                let reread = at.checked_sub(offset).and_then(|index| bytes.get(index as usize));
                *byte = *reread.unwrap_or(byte);
            }
        }
    }
}
