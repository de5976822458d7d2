//! Applies a power failure to a node's files, and says what it keeps and loses.
//!
//! ```text
//!   stable data + Survivors::Sectors   the last version of these unsynced sectors
//!               + Survivors::Writes    these unsynced writes, whole or in part, in their order
//!               + a prefix of the directory's changes, or under `Posix` those among the writes
//! ```
//!
//! A mask of sectors is the form that `sectors:` has in a scenario. It cannot express an earlier
//! version of a sector, a change of length, or a tear within a sector.

use super::{
    Disk, File, FileId, SECTOR_BYTES,
    file::write_sector,
    names::DirectoryChange,
    remains::{Remains, WriteRemains},
    unsynced::{Change, UnsyncedWrite},
};
use crate::{
    base::{list::List, order::Order as _, table::Table},
    engine::storage::{
        images::KeptWrite,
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

    pub(crate) fn writes(&self) -> &[KeptWrite] {
        match self {
            Self::Sectors { .. } => &[],
            Self::Writes(image) => image,
        }
    }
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

impl Disk {
    /// Returns whether a power failure could lose anything.
    pub(crate) fn is_at_risk(&self) -> bool {
        !self.changes.is_empty() || self.files.values().any(|it| !it.unsynced.writes.is_empty())
    }

    /// Returns whether every crash image is a subset of the unsynced sectors.
    pub(crate) fn has_only_sector_images(&self) -> bool {
        let has_plain_names = !self.rules.is_real() && !self.rules.reorders_names;
        has_plain_names
            && !self.has_handle
            && self.files.values().all(|it| it.unsynced.is_implied_by_sectors())
    }

    /// Returns the mask of `survivors`, if sectors decide the crash. A real file system has rules for
    /// whole writes, so the loader lets its scenarios have only the mask that keeps nothing.
    fn mask_of(&self, survivors: &Survivors) -> Option<(u64, bool)> {
        match *survivors {
            Survivors::Sectors { mask, repeats } if !self.rules.is_real() => Some((mask, repeats)),
            _ => None,
        }
    }

    /// Applies a power failure. It keeps the stable data, `survivors`, and `names` directory changes.
    pub(crate) fn crash(&mut self, survivors: &Survivors, names: u32) -> FileCrashCounts {
        let (mut counts, kept_names) = match self.mask_of(survivors) {
            Some((mask, repeats)) => (self.keep_sectors(mask, repeats), Vec::new()),
            None => {
                let remains = self.remains(survivors.writes(), names);
                (self.keep_writes(&remains), remains.names)
            }
        };
        self.files.values_mut().for_each(File::restart);

        for (index, name) in std::mem::take(&mut self.changes).iter().enumerate() {
            match kept_names.get(index).copied().unwrap_or(index < names as usize) {
                true => self.stable_directory.persist(name, self.rules),
                false => counts.changes_lost += 1,
            }
        }
        self.stable_directory.drop_unreachable();
        (self.changes_in_flight, self.changed, self.changes_synced) = (None, 0, 0);
        (self.syncing_directory, self.last_write) = (None, None);
        self.synced_with_names.clear();
        self.change_count = 0;
        self.length_changes = 0;
        self.has_kept_cache = false;
        self.handle_counts.clear();
        self.renumber_files();
        counts
    }

    fn keep_sectors(&mut self, mask: u64, repeats: bool) -> FileCrashCounts {
        let mut counts = FileCrashCounts::default();
        let mut bits = mask_bits(mask, repeats);
        for file in self.files.values_mut() {
            let dirty = file.copy_sectors(&file.dirty);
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

    fn keep_writes(&mut self, remains: &Remains) -> FileCrashCounts {
        let mut counts = FileCrashCounts::default();
        let rules = self.rules;
        for (id, of_file) in &remains.files {
            let file = self.file_mut(*id);
            of_file.persist(file, rules);
            for (index, (write, remains)) in
                file.unsynced.writes.iter().zip(&of_file.writes).enumerate()
            {
                // A change of length counts as one sector.
                let sectors = (write.data().len().div_ceil(SECTOR_BYTES) as u32).max(1);
                let kept = match remains.is_whole {
                    true => sectors,
                    false => (remains.units.total() / SECTOR_BYTES as u32).min(sectors - 1),
                };
                counts.kept += kept;
                counts.lost += sectors - kept;
                if index < file.unsynced.faked {
                    counts.lost_acknowledged += sectors - kept;
                }
            }
        }
        counts
    }

    /// Frees the files without a stable name, and renumbers the others in name order, so that disks
    /// with equal content compare equal. After a crash no job refers to the old ids.
    fn renumber_files(&mut self) {
        let mut files = List::new();
        let old_links = std::mem::take(&mut self.links);
        let mut new_ids = Table::new();
        for (nth, (_, named)) in (1..).zip(&mut self.stable_directory.0) {
            let old = old_links.get(named).copied().unwrap_or(*named);
            *named = FileId(nth);
            let Some(file) = self.files.remove(&old) else {
                let file = new_ids.get(&old).expect("an earlier name has taken the file");
                self.links.insert(*named, *file);
                continue;
            };
            files.push((*named, file));
            if !old_links.is_empty() {
                new_ids.insert(old, *named);
            }
        }
        self.names.clone_from(&self.stable_directory);
        self.last_file = FileId(self.names.0.len() as u32);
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
        let remains = match self.mask_of(survivors) {
            Some((mask, repeats)) => self.sector_remains(mask, repeats, names),
            None => self.remains(survivors.writes(), names),
        };

        let mut all = Vec::new();
        for (name, is_kept) in self.changes.iter().zip(&remains.names).filter(|it| !it.0.is_synced)
        {
            let change = match name.change {
                DirectoryChange::Bind(name, _) => FileChange::Create(name),
                DirectoryChange::Rename(from, to) | DirectoryChange::RenameDirectory(from, to) => {
                    FileChange::Rename(from, to)
                }
                DirectoryChange::Remove(name) => FileChange::Remove(name),
                DirectoryChange::Link { from, to, .. } => FileChange::Link(from, to),
            };
            let fate = if *is_kept { Fate::Kept } else { Fate::Lost };
            all.push((name.order, UnsyncedChange { event: name.event, change, fate }));
        }
        for (id, of_file) in &remains.files {
            // A unit that survives includes the earlier writes to it, so the latest write comes first.
            let mut kept_units = ByteRanges::default();
            let writes = self.file(*id).unsynced.writes.iter().zip(&of_file.writes);
            let first = all.len();
            let mut is_truncated = false;
            for (write, remains) in writes.rev() {
                let change = describe_write(write, remains, &mut kept_units, namer);
                if write.is_length() {
                    is_truncated = remains.is_whole;
                }
                // The zeros of a truncation show only if it is lost. A committed change is not at risk.
                let shown = match write.is_zeroing {
                    true => describe_zeroing(change).filter(|_| !is_truncated),
                    false => Some(change).filter(|_| !write.is_committed),
                };
                all.extend(shown.map(|change| (write.order, change)));
            }
            all[first..].reverse();
        }
        all.order_by_key(|(order, _)| *order);
        all.into_iter().map(|(_, change)| change).collect()
    }

    /// Assigns the sectors that a mask keeps to the last write of their batch.
    fn sector_remains(&self, mask: u64, repeats: bool, names: u32) -> Remains {
        let mut bits = mask_bits(mask, repeats);
        let mut remains = self.remains_of_names(names);
        for (id, file) in &self.files {
            let unsynced = &file.unsynced;
            // The drive's cache has a version of a sector for each faked sync.
            let faked = file.drive_cache.iter().flatten().map(|(sector, bytes)| {
                let writes = &unsynced.writes[..unsynced.faked];
                let last = writes.iter().rposition(|write| is_in_version(write, *sector, &bytes.0));
                (*sector, last.map_or(unsynced.faked, |last| last + 1))
            });
            let in_flight = file.in_flight.iter().flat_map(|batch| batch.iter());
            let sectors = faked
                .chain(in_flight.map(|(sector, _)| (*sector, unsynced.faked + unsynced.in_flight)))
                .chain(file.dirty.iter().map(|sector| (*sector, unsynced.writes.len())));
            for ((sector, write_count), is_kept) in sectors.zip(&mut bits) {
                if is_kept
                    && write_count > 0
                    && let Some(of_file) = remains.files.get_mut(id)
                {
                    let start = sector * SECTOR_BYTES as u32;
                    let end = start.saturating_add(SECTOR_BYTES as u32);
                    of_file.writes[write_count - 1].units.insert(start..end);
                }
            }
        }
        remains
    }
}

/// Returns whether a write touches a sector, and these bytes of that sector have its data.
fn is_in_version(write: &UnsyncedWrite, sector: u32, bytes: &[u8]) -> bool {
    let range = write.range();
    let start = sector * SECTOR_BYTES as u32;
    let shared = range.start.max(start)..range.end.min(start.saturating_add(SECTOR_BYTES as u32));
    let within = |origin: u32| (shared.start - origin) as usize..(shared.end - origin) as usize;
    !shared.is_empty() && bytes.get(within(start)) == write.data().get(within(range.start))
}

/// Describes one write. `kept` has the units that later writes keep, and gains those of this one.
fn describe_write(
    write: &UnsyncedWrite,
    remains: &WriteRemains,
    kept: &mut ByteRanges,
    namer: Option<WriteNamer>,
) -> UnsyncedChange {
    let file = write.name;
    remains.units.iter().for_each(|units| kept.insert(units.clone()));
    let (change, fate) = match write.change {
        Change::Length { from, to } => {
            let fate = if remains.is_whole { Fate::Kept } else { Fate::Lost };
            (FileChange::Length { file, from, to }, fate)
        }
        Change::Data { ref range, .. } => {
            if remains.is_whole {
                kept.insert(write.shape().units_of((0, range.end - range.start)));
            }
            let surviving = kept.within(range);
            let fate = match surviving.total() {
                total if total == range.end - range.start && total > 0 => Fate::Kept,
                0 if remains.grown_to.is_none() => Fate::Lost,
                _ => Fate::Torn { kept: surviving, grown_to: remains.grown_to },
            };
            let name = namer.and_then(|namer| namer(file, range.start, write.data()));
            (FileChange::Write { file, range: range.clone(), name }, fate)
        }
    };
    UnsyncedChange { event: write.event, change, fate }
}

/// Describes what survives of the zeros that a truncation has written, if anything does.
fn describe_zeroing(zeros: UnsyncedChange) -> Option<UnsyncedChange> {
    let FileChange::Write { file, range, .. } = zeros.change else { return None };
    let range = match zeros.fate {
        Fate::Kept => range,
        Fate::Lost => return None,
        Fate::Torn { kept, .. } => kept.iter().next()?.start..kept.iter().last()?.end,
    };
    let change = FileChange::Zeros { file, range };
    Some(UnsyncedChange { event: zeros.event, change, fate: Fate::Kept })
}

/// Returns for each unsynced sector whether it survives. The iterator does not end.
fn mask_bits(mask: u64, repeats: bool) -> impl Iterator<Item = bool> {
    (0_u64..).map(move |index| (repeats || index < 64) && mask >> (index % 64) & 1 == 1)
}
