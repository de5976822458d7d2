//! The faults that corrupt the stable content of files: bit rot and misdirected writes.
//!
//! ```text
//!   a fault ──▶ stable content ──the next power failure──▶ page cache ──read──▶ the fault has an effect
//! ```

use super::{
    Disk, FileId, FileName, SECTOR_BYTES,
    file::{BitFlip, File},
};
use crate::{
    base::list::List,
    engine::storage::outcome::{FileChange, WriteNamer},
};
use std::ops::Range;

const SECTOR: u32 = SECTOR_BYTES as u32;

impl Disk {
    /// Returns the fault rules whose bit rot a read of this range encounters for the first time.
    pub(in crate::engine::storage) fn expose_bit_flips(
        &mut self,
        file: FileId,
        range: Range<u32>,
    ) -> Vec<u16> {
        let Some(file) = self.files.get_mut(&file) else { return Vec::new() };
        let cached = &file.cached;
        let exposed = file
            .bit_flips
            .iter_mut()
            .filter(|flip| range.contains(&flip.at) && cached.byte_at(flip.at) == Some(flip.byte));
        exposed.filter_map(|flip| flip.rule.take()).collect()
    }

    /// Returns the first sector in flight, and the other sector half the file's length away from it.
    pub(in crate::engine::storage) fn misdirection(&self, file: FileId) -> Option<(u32, u32)> {
        let file = self.files.get(&file)?;
        let sectors = file.stable.len().div_ceil(SECTOR);
        let &(intended, _) = file.in_flight.as_ref()?.first().filter(|_| sectors > 1)?;
        let actual = (intended + sectors.div_ceil(2)) % sectors;
        (actual != intended).then_some((intended, actual))
    }

    /// Redirects the first sector in flight, so that it overwrites another. Returns whether it could.
    pub(crate) fn misdirect(&mut self, file: FileId) -> bool {
        let Some((_, actual)) = self.misdirection(file) else { return false };
        self.file_mut(file).in_flight.as_mut().expect("a sync is in flight")[0].0 = actual;
        true
    }

    /// Describes the data that the current sync of a file is writing.
    pub(in crate::engine::storage) fn writes_in_flight(
        &self,
        file: FileId,
        namer: Option<WriteNamer>,
    ) -> Vec<FileChange> {
        let Some(File { unsynced, .. }) = self.files.get(&file) else { return Vec::new() };
        let mut changes = Vec::new();
        for write in &unsynced.writes[unsynced.faked..][..unsynced.in_flight] {
            let file = write.name;
            let range = write.range();
            if !range.is_empty() && !write.has_failed {
                let name = namer.and_then(|namer| namer(file, range.start, write.data()));
                changes.push(FileChange::Write { file, range, name });
            }
        }
        changes
    }

    /// Returns a range of a file as a read finds it, and as it survives every crash.
    pub(in crate::engine::storage) fn cached_and_stable(
        &self,
        name: FileName,
        range: &Range<u32>,
    ) -> [List<u8>; 2] {
        let cached = self.find(name).map(|file| &self.file(file).cached);
        let entry = self.stable_directory.get(name);
        let stable = entry.and_then(|it| self.files.get(&self.file_of(it))).map(|it| &it.stable);
        [cached, stable].map(|content| content.map(|it| it.read(range.clone())).unwrap_or_default())
    }

    /// Counts the stable sectors of the files with this stem, or of all files for `None`.
    pub(in crate::engine::storage) fn stable_sectors(&self, stem: Option<&str>) -> u32 {
        self.stable_sectors_by_file(stem).map(|(_, sectors)| sectors).sum()
    }

    fn stable_sectors_by_file(&self, stem: Option<&str>) -> impl Iterator<Item = (FileId, u32)> {
        let named = self.stable_directory.0.iter();
        let named = named.filter(move |(name, _)| stem.is_none_or(|stem| name.word() == stem));
        let files = named.map(|&(_, entry)| self.file_of(entry));
        files.map(|file| (file, self.file(file).stable.len().div_ceil(SECTOR)))
    }

    /// Permanently flips a bit in the `nth` stable sector. Reads see it after the next crash.
    /// Bytes that have already rotted are skipped, because a second flip would repair them. Returns
    /// the file and the offset of the byte.
    pub(in crate::engine::storage) fn flip_bit(
        &mut self,
        stem: Option<&str>,
        mut nth: u32,
        rule: u16,
    ) -> Option<(FileName, u32)> {
        let found = self.stable_sectors_by_file(stem).find_map(|(file, sectors)| {
            if nth < sectors {
                return Some(file);
            }
            nth -= sectors;
            None
        })?;
        let file = self.files.get_mut(&found)?;
        let start = nth * SECTOR;
        let sector = file.stable.read(start..start + SECTOR);
        let has_rotted = |index: usize| {
            let is_here =
                |flip: &BitFlip| (flip.at, flip.byte) == (start + index as u32, sector[index]);
            file.bit_flips.iter().any(is_here)
        };
        let length = sector.len();
        let mut indexes = (0..length).map(|skip| (nth as usize * 37 + 11 + skip) % length);
        let index = indexes.find(|index| !has_rotted(*index))?;
        let at = start + index as u32;
        let byte = sector[index] ^ 0x10;
        file.stable.write(at, &[byte]);
        file.bit_flips.push(BitFlip { at, byte, rule: Some(rule) });
        Some((self.name_of(found).or(self.stable_directory.name_of(found))?, at))
    }
}
