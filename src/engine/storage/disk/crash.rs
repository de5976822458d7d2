//! Applies a power failure to a node's files, and says what it keeps and loses.
//!
//! ```text
//!   stable data + Survivors::Sectors   the last version of these unsynced sectors
//!               + Survivors::Writes    these unsynced writes, whole or in part, in their order
//!               + a prefix of the directory's changes
//! ```
//!
//! A mask of sectors is the form that `sectors:` has in a scenario. It cannot express an earlier
//! version of a sector, a change of length, or a tear within a sector.

use super::{
    Bytes, Disk, File, FileId, SECTOR_BYTES, SectorBatch,
    names::DirectoryChange,
    sector_of,
    unsynced::{Content, UnsyncedWrite},
    write_sector,
};
use crate::{
    base::{list::List, order::Order as _, table::Table},
    engine::storage::{
        images::{KeptWrite, WriteShape},
        outcome::{ByteRanges, Fate, FileChange, UnsyncedChange, WriteNamer},
    },
};

/// The unsynced file content that survives a power failure.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Survivors {
    /// One bit per unsynced sector, ordered by file and sector. If the mask `repeats`, sector `i`
    /// uses bit `i % 64`; otherwise those beyond the mask are lost.
    Sectors {
        mask: u64,
        repeats: bool,
    },
    Writes(Vec<KeptWrite>),
}

impl Survivors {
    pub(crate) const NONE: Self = Self::Sectors { mask: 0, repeats: false };
}

/// Counts of the unsynced file data that a crash kept and lost.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct FileCrashCounts {
    /// Unsynced sectors that survived.
    pub(crate) kept: u32,
    /// Unsynced sectors that were lost.
    pub(crate) lost: u32,
    /// Directory changes that were lost.
    pub(crate) changes_lost: u32,
    /// Lost sectors that the disk had falsely acknowledged as synced.
    pub(crate) lost_acknowledged: u32,
}

/// An unsynced write: its file, and its index among that file's.
#[derive(Clone, Copy)]
struct WritePlace {
    file: FileId,
    index: usize,
}

/// What an image keeps of one write.
#[derive(Clone, Default)]
struct Remains {
    is_whole: bool,
    has_grown: bool,
    /// Whole atomic units, as offsets in the file.
    units: ByteRanges,
}

impl Disk {
    /// Returns whether a power failure could lose anything.
    pub(crate) fn is_at_risk(&self) -> bool {
        !self.changes.is_empty() || self.files.values().any(|it| !it.unsynced.writes.is_empty())
    }

    /// Returns whether every crash image is a subset of the unsynced sectors.
    pub(crate) fn has_only_sector_images(&self) -> bool {
        !self.has_handle && self.files.values().all(|it| it.unsynced.is_implied_by_sectors())
    }

    /// Returns the unsynced writes in their order. [`KeptWrite`] numbers them from 1.
    pub(crate) fn unsynced_writes(&self) -> Vec<WriteShape> {
        self.write_places().into_iter().map(|place| self.write_at(place).shape()).collect()
    }

    /// Omits the files that no crash leaves a name.
    fn write_places(&self) -> Vec<WritePlace> {
        let mut places = Vec::new();
        for (&file, content) in &self.files {
            let count = content.unsynced.writes.len();
            if count > 0 && self.may_survive(file) {
                places.extend((0..count).map(|index| WritePlace { file, index }));
            }
        }
        places.order_by_key(|place| self.write_at(*place).order);
        places
    }

    fn may_survive(&self, file: FileId) -> bool {
        let binds_it = |change| matches!(change, DirectoryChange::Bind(_, bound) if bound == file);
        self.stable_directory.0.iter().any(|(_, named)| *named == file)
            || self.changes.iter().any(|unsynced| binds_it(unsynced.change))
    }

    fn write_at(&self, place: WritePlace) -> &UnsyncedWrite {
        &self.file(place.file).unsynced.writes[place.index]
    }

    /// Applies a power failure. It keeps the stable data, `survivors`, and `names` directory changes.
    pub(crate) fn crash(&mut self, survivors: &Survivors, names: u32) -> FileCrashCounts {
        let mut counts = match survivors {
            Survivors::Sectors { mask, repeats } => self.keep_sectors(*mask, *repeats),
            Survivors::Writes(image) => self.keep_writes(image),
        };
        self.files.values_mut().for_each(File::restart);

        let changes = std::mem::take(&mut self.changes);
        counts.changes_lost = (changes.len() as u32).saturating_sub(names);
        for unsynced in changes.into_iter().take(names as usize) {
            self.stable_directory.apply(unsynced.change);
        }
        self.names.clone_from(&self.stable_directory);
        (self.changes_in_flight, self.changed, self.changes_synced) = (None, 0, 0);
        self.write_count = 0;
        self.has_kept_cache = false;
        self.free_unlinked_files();
        self.renumber_files();
        counts
    }

    fn keep_sectors(&mut self, mask: u64, repeats: bool) -> FileCrashCounts {
        let mut counts = FileCrashCounts::default();
        let mut bits = mask_bits(mask, repeats);
        for file in self.files.values_mut() {
            let copy = |sector| (sector, Bytes(sector_of(&file.cached, sector).into()));
            let dirty: SectorBatch = file.dirty.drain(..).map(copy).collect();
            let faked_batches = file.drive_cache.len();
            let batches = file.drive_cache.drain(..).chain(file.in_flight.take()).chain([dirty]);
            for (nth, batch) in batches.enumerate() {
                for (sector, is_kept) in batch.iter().zip(&mut bits) {
                    if is_kept {
                        write_sector(&mut file.stable, sector);
                        counts.kept += 1;
                    } else {
                        counts.lost += 1;
                        counts.lost_acknowledged += u32::from(nth < faked_batches);
                    }
                }
            }
        }
        counts
    }

    fn keep_writes(&mut self, image: &[KeptWrite]) -> FileCrashCounts {
        let places = self.write_places();
        let mut counts = FileCrashCounts::default();
        for (place, remains) in places.iter().zip(self.remains(&places, image)) {
            let File { stable, unsynced, .. } = self.file_mut(place.file);
            let write = &unsynced.writes[place.index];
            let range = write.shape().range;
            if remains.is_whole {
                write.persist(stable);
            }
            remains.units.iter().for_each(|units| write.persist_units(units, stable));
            if remains.has_grown && stable.len() < range.end as usize {
                stable.resize(range.end as usize, 0);
            }

            // A change of length counts as one sector.
            let sectors = (range.len().div_ceil(SECTOR_BYTES) as u32).max(1);
            let kept = match remains.is_whole {
                true => sectors,
                false => (remains.units.total() / SECTOR_BYTES as u32).min(sectors - 1),
            };
            counts.kept += kept;
            counts.lost += sectors - kept;
            if place.index < unsynced.faked {
                counts.lost_acknowledged += sectors - kept;
            }
        }
        counts
    }

    /// Returns what an image keeps of each write.
    fn remains(&self, places: &[WritePlace], image: &[KeptWrite]) -> Vec<Remains> {
        let mut all = vec![Remains::default(); places.len()];
        for kept in image {
            let index = (kept.write as usize).wrapping_sub(1);
            let Some(place) = places.get(index) else { continue };
            let shape = self.write_at(*place).shape();
            let remains = &mut all[index];
            match kept.bytes.as_deref() {
                None => remains.is_whole = true,
                Some([]) => remains.has_grown = shape.grows,
                Some(parts) => {
                    parts.iter().for_each(|part| remains.units.insert(shape.units_of(*part)));
                }
            }
        }
        all
    }

    /// Renumbers the files in name order, so that disks with equal content compare equal. After a
    /// crash no job refers to the old ids.
    fn renumber_files(&mut self) {
        let mut files = List::new();
        for (nth, (_, named)) in (1..).zip(&mut self.stable_directory.0) {
            let file = self.files.remove(named).expect("a file has one name");
            *named = FileId(nth);
            files.push((*named, file));
        }
        self.names.clone_from(&self.stable_directory);
        self.last_file = FileId(files.len() as u32);
        self.files.clear();
        for (id, file) in files {
            self.files.insert(id, file);
        }
    }

    /// Returns every unsynced change in order, with what [`Self::crash`] would do to it.
    pub(crate) fn describe_crash(
        &self,
        survivors: &Survivors,
        names: u32,
        namer: Option<WriteNamer>,
    ) -> Vec<UnsyncedChange> {
        let places = self.write_places();
        let remains = match survivors {
            Survivors::Sectors { mask, repeats } => self.sector_remains(&places, *mask, *repeats),
            Survivors::Writes(image) => self.remains(&places, image),
        };

        // A unit that survives includes the earlier writes to it, so the latest write comes first.
        let mut kept_units = Table::<FileId, ByteRanges>::new();
        let mut changes = Vec::new();
        for (place, remains) in places.iter().zip(&remains).rev() {
            let kept = kept_units.entry_or_default(place.file);
            changes.push(describe_write(self.write_at(*place), remains, kept, namer));
        }
        changes.reverse();

        // A write that creates its file has the same event as the creation, which precedes it.
        let mut all = Vec::new();
        for (index, unsynced) in (0..).zip(self.changes.iter()) {
            let change = match unsynced.change {
                DirectoryChange::Bind(name, _) => FileChange::Create(name),
                DirectoryChange::Rename(from, to) => FileChange::Rename(from, to),
                DirectoryChange::Remove(name) => FileChange::Remove(name),
            };
            let fate = if index < names { Fate::Kept } else { Fate::Lost };
            all.push(UnsyncedChange { event: unsynced.event, change, fate });
        }
        all.extend(changes);
        all.order_by_key(|change| change.event);
        all
    }

    /// Assigns the sectors that a mask keeps to the last write of their batch.
    fn sector_remains(&self, places: &[WritePlace], mask: u64, repeats: bool) -> Vec<Remains> {
        let mut bits = mask_bits(mask, repeats);
        let mut by_write = Table::<(FileId, usize), ByteRanges>::new();
        for (&id, file) in &self.files {
            let unsynced = &file.unsynced;
            let faked = file.drive_cache.iter().flat_map(|batch| batch.iter());
            let in_flight = file.in_flight.iter().flat_map(|batch| batch.iter());
            let sectors = (faked.map(|(sector, _)| (*sector, unsynced.faked)))
                .chain(in_flight.map(|(sector, _)| (*sector, unsynced.faked + unsynced.in_flight)))
                .chain(file.dirty.iter().map(|sector| (*sector, unsynced.writes.len())));
            for ((sector, write_count), is_kept) in sectors.zip(&mut bits) {
                if is_kept && write_count > 0 {
                    let start = sector * SECTOR_BYTES as u32;
                    let end = start.saturating_add(SECTOR_BYTES as u32);
                    by_write.entry_or_default((id, write_count - 1)).insert(start..end);
                }
            }
        }
        let remains = |place: &WritePlace| Remains {
            units: by_write.get(&(place.file, place.index)).cloned().unwrap_or_default(),
            ..Remains::default()
        };
        places.iter().map(remains).collect()
    }
}

/// Describes one write. `kept` has the units that later writes keep, and gains those of this one.
fn describe_write(
    write: &UnsyncedWrite,
    remains: &Remains,
    kept: &mut ByteRanges,
    namer: Option<WriteNamer>,
) -> UnsyncedChange {
    let file = write.name;
    remains.units.iter().for_each(|units| kept.insert(units.clone()));
    let (change, fate) = match write.content {
        Content::Length { from, to } => {
            let fate = if remains.is_whole { Fate::Kept } else { Fate::Lost };
            (FileChange::Length { file, from, to }, fate)
        }
        Content::Data { ref range, .. } => {
            if remains.is_whole {
                kept.insert(write.shape().units_of((0, range.end - range.start)));
            }
            let surviving = kept.within(range);
            let fate = match surviving.total() {
                total if total == range.end - range.start && total > 0 => Fate::Kept,
                0 if !remains.has_grown => Fate::Lost,
                _ => Fate::Torn { kept: surviving, has_grown: remains.has_grown },
            };
            let name = namer.and_then(|namer| namer(file, range.start, write.data()));
            (FileChange::Write { file, range: range.clone(), name }, fate)
        }
    };
    UnsyncedChange { event: write.event, change, fate }
}

/// Returns for each unsynced sector whether it survives. The iterator does not end.
fn mask_bits(mask: u64, repeats: bool) -> impl Iterator<Item = bool> {
    (0_u64..).map(move |index| (repeats || index < 64) && mask >> (index % 64) & 1 == 1)
}

impl File {
    /// Drops all that is not stable.
    fn restart(&mut self) {
        self.dirty.clear();
        self.in_flight = None;
        self.drive_cache.clear();
        self.unsynced.clear();
        self.cached.clone_from(&self.stable);
        (self.written, self.synced) = (0, 0);
    }
}
