//! The writes to one file that a power failure could still lose, oldest first.
//!
//! ```text
//!   [ in the drive's cache │ in flight │ dirty ]      a real sync removes those that it covers
//! ```
//!
//! The kernel writes dirty pages back whenever it likes, so a crash can leave any version of a sector
//! since its last sync. Each write therefore keeps a copy of the atomic units that it touches, as they
//! were just after it. A unit that survives includes the earlier writes to that unit.

use super::{Bytes, FileName, SECTOR_BYTES, write_bytes};
use crate::{
    base::{ids::EventId, list::List},
    engine::storage::images::WriteShape,
};
use serde::Serialize;
use std::ops::Range;

/// The circumstances of a change to the disk.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Stamp {
    pub(crate) event: EventId,
    pub(crate) atomic_bytes: u32,
    /// Whether a version of a sector that was overwritten in the cache can survive.
    pub(crate) keeps_versions: bool,
}

/// A write that has just been applied to the cache.
pub(super) struct Write {
    pub(super) range: Range<u32>,
    pub(super) old_length: usize,
    /// Whether one of its sectors was already dirty.
    pub(super) overwrites: bool,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub(super) enum Content {
    /// `units` begins at `units_start`, and covers `range`.
    Data {
        range: Range<u32>,
        grows: bool,
        units_start: u32,
        units: Bytes,
    },
    Length {
        from: u32,
        to: u32,
    },
}

/// A write, or a change of the file's length.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub(super) struct UnsyncedWrite {
    /// Its position among the writes to all files.
    #[serde(skip)]
    pub(super) order: u64,
    #[serde(skip)]
    pub(super) event: EventId,
    pub(super) name: FileName,
    pub(super) content: Content,
    atomic_bytes: u32,
    keeps_versions: bool,
    overwrites: bool,
}

impl UnsyncedWrite {
    pub(super) fn shape(&self) -> WriteShape {
        let (range, grows) = match &self.content {
            Content::Data { range, grows, .. } => (range.clone(), *grows),
            Content::Length { .. } => (0..0, false),
        };
        WriteShape { range, grows, atomic_bytes: self.atomic_bytes }
    }

    /// Returns the bytes that were written.
    pub(super) fn data(&self) -> &[u8] {
        let Content::Data { range, units_start, units, .. } = &self.content else { return &[] };
        &units.0[(range.start - units_start) as usize..(range.end - units_start) as usize]
    }

    /// Writes all of it to `stable`.
    pub(super) fn persist(&self, stable: &mut Vec<u8>) {
        match &self.content {
            Content::Data { units_start, units, .. } => {
                write_bytes(stable, *units_start as usize, &units.0);
            }
            Content::Length { to, .. } => stable.resize(*to as usize, 0),
        }
    }

    /// Writes the units in this range of the file to `stable`.
    pub(super) fn persist_units(&self, range: &Range<u32>, stable: &mut Vec<u8>) {
        let Content::Data { units_start, units, .. } = &self.content else { return };
        let start = (range.start - units_start) as usize;
        let end = units.0.len().min((range.end - units_start) as usize);
        write_bytes(stable, range.start as usize, &units.0[start..end]);
    }

    fn is_length(&self) -> bool {
        matches!(self.content, Content::Length { .. })
    }
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
pub(super) struct UnsyncedWrites {
    pub(super) writes: List<UnsyncedWrite>,
    /// The number of those that falsely acknowledged syncs have left in the drive's cache.
    pub(super) faked: usize,
    /// The number of further ones that the current sync is writing.
    pub(super) in_flight: usize,
}

impl UnsyncedWrites {
    /// Returns whether the file's unsynced sectors alone determine its crash images.
    pub(super) fn is_implied_by_sectors(&self) -> bool {
        let adds_images = |write: &UnsyncedWrite| {
            write.is_length()
                || write.atomic_bytes != SECTOR_BYTES as u32
                || write.overwrites && write.keeps_versions
        };
        !self.writes.iter().any(adds_images)
    }

    pub(super) fn changes_length(&self) -> bool {
        self.writes.iter().any(UnsyncedWrite::is_length)
    }

    pub(super) fn add_write(
        &mut self,
        name: FileName,
        Write { range, old_length, overwrites }: Write,
        cached: &[u8],
        position: (u64, Stamp),
    ) {
        let unit = position.1.atomic_bytes as usize;
        let start = range.start as usize / unit * unit;
        let end = (range.end as usize).next_multiple_of(unit).min(cached.len());
        let grows = old_length < range.end as usize;
        let units = Bytes(cached[start..end].into());
        let content = Content::Data { range, grows, units_start: start as u32, units };
        self.add(name, content, overwrites, position);
    }

    pub(super) fn add_length(
        &mut self,
        name: FileName,
        from: u32,
        to: u32,
        position: (u64, Stamp),
    ) {
        self.add(name, Content::Length { from, to }, false, position);
    }

    fn add(&mut self, name: FileName, content: Content, overwrites: bool, position: (u64, Stamp)) {
        let (order, Stamp { event, atomic_bytes, keeps_versions }) = position;
        let write =
            UnsyncedWrite { order, event, name, content, atomic_bytes, keeps_versions, overwrites };
        self.writes.push(write);
    }

    pub(super) fn start_sync(&mut self) {
        self.in_flight = self.writes.len() - self.faked;
    }

    /// Persists the changes of length that were in flight. The caller then writes the sectors.
    pub(super) fn complete_sync(&mut self, stable: &mut Vec<u8>) {
        let synced = self.take_in_flight();
        for write in self.writes.drain(synced).filter(UnsyncedWrite::is_length) {
            write.persist(stable);
        }
    }

    pub(super) fn fake_sync(&mut self) {
        self.faked += std::mem::take(&mut self.in_flight);
    }

    /// Removes the writes in the drive's cache. If one of them changes the length, their order
    /// matters: they are then written here, and the result is `true`.
    pub(super) fn flush_drive_cache(&mut self, stable: &mut Vec<u8>) -> bool {
        let faked = std::mem::take(&mut self.faked);
        let changes_length = self.writes[..faked].iter().any(UnsyncedWrite::is_length);
        for write in self.writes.drain(..faked).filter(|_| changes_length) {
            write.persist(stable);
        }
        changes_length
    }

    /// Forgets the data in flight. A change of length is metadata, which the next sync still writes.
    pub(super) fn fail_sync(&mut self) {
        let failed = self.take_in_flight();
        let mut index = 0;
        self.writes.retain(|write| {
            index += 1;
            write.is_length() || !failed.contains(&(index - 1))
        });
    }

    /// Makes the writes in flight dirty again. `overlaps` says whether later ones share a sector.
    pub(super) fn cancel_sync(&mut self, overlaps: bool) {
        self.in_flight = 0;
        if let Some(last) = self.writes.last_mut() {
            last.overwrites |= overlaps;
        }
    }

    pub(super) fn clear(&mut self) {
        self.writes.clear();
        self.faked = 0;
        self.in_flight = 0;
    }

    fn take_in_flight(&mut self) -> Range<usize> {
        self.faked..self.faked + std::mem::take(&mut self.in_flight)
    }
}
