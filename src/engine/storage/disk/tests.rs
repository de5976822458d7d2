//! Tests raw files against a naive oracle, and enumerates crash images.
//!
//! ```text
//!   writes, syncs (real, faked, failed), crash ──▶ disk     the result of reads
//!                                              └─▶ oracle   every version of a sector, and its location
//! ```
//!
//! The oracle tracks whether each version is cached, in flight, in the drive cache, stable or
//! discarded. After a crash it allows only the last stable version or a newer one that was not
//! discarded.

mod by_write;
mod real;

use super::*;
use crate::{base::ids::EventId, engine::storage::file_system::FileSystem};
use proptest::prelude::*;
use std::collections::{BTreeMap, BTreeSet};

const FILE: FileName = FileName::only("log");
const SECTORS: u32 = 4;
const STAMP: Stamp = Stamp {
    event: EventId(0),
    atomic_bytes: SECTOR_BYTES as u32,
    keeps_versions: true,
    rules: DiskRules::of(FileSystem::Simple),
};

/// The location of one version of a sector.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Location {
    Cache,
    InFlight,
    DriveCache,
    Stable,
    Discarded,
}

#[derive(Clone, Copy, Debug)]
enum Step {
    /// The first sector and the number of sectors.
    Write(u32, u32),
    StartSync,
    CompleteSync,
    FakeSync,
    FailSync,
    Crash(u64),
}

fn any_step() -> impl Strategy<Value = Step> {
    prop_oneof![
        5 => (0..SECTORS, 1..3_u32).prop_map(|(from, count)| Step::Write(from, count)),
        3 => Just(Step::StartSync),
        2 => Just(Step::CompleteSync),
        1 => Just(Step::FakeSync),
        1 => Just(Step::FailSync),
        1 => any::<u64>().prop_map(Step::Crash),
    ]
}

/// Every version of each sector, oldest first. Version 0 is the initial content.
#[derive(Default)]
struct Oracle {
    sectors: BTreeMap<u32, Vec<(u8, Location)>>,
}

impl Oracle {
    fn write(&mut self, sector: u32, version: u8) {
        let versions = self.sectors.entry(sector).or_default();
        if let Some((_, location)) =
            versions.iter_mut().find(|(_, location)| *location == Location::Cache)
        {
            *location = Location::Discarded; // Overwritten in the cache.
        }
        versions.push((version, Location::Cache));
    }

    fn move_all(&mut self, from: Location, to: Location) {
        let all = self.sectors.values_mut().flatten();
        all.filter(|(_, location)| *location == from).for_each(|(_, location)| *location = to);
    }

    /// Returns the version that a read of `sector` should see, or 0 if it was never written.
    fn visible(&self, sector: u32) -> u8 {
        let versions = self.sectors.get(&sector).map_or(&[][..], Vec::as_slice);
        versions.last().map_or(0, |(version, _)| *version)
    }

    /// Returns the versions that a sector may hold after a crash.
    fn allowed(&self, sector: u32) -> Vec<u8> {
        let versions = self.sectors.get(&sector).map_or(&[][..], Vec::as_slice);
        let stable = versions.iter().rposition(|(_, location)| *location == Location::Stable);
        let newer = versions[stable.map_or(0, |stable| stable + 1)..].iter();
        let at_risk = [Location::Cache, Location::InFlight, Location::DriveCache];
        let surviving =
            newer.filter(|(_, location)| at_risk.contains(location)).map(|(version, _)| *version);
        std::iter::once(stable.map_or(0, |stable| versions[stable].0)).chain(surviving).collect()
    }

    /// Resets the model to the sector versions `found` on the disk after a crash.
    fn crash(&mut self, found: &[u8]) {
        for (sector, versions) in &mut self.sectors {
            let version = found.get(*sector as usize).copied().unwrap_or(0);
            *versions = vec![(version, Location::Stable)];
        }
    }
}

/// Reads the version of each sector, asserting that no sector is torn.
fn read_versions(disk: &Disk) -> Vec<u8> {
    let Some(file) = disk.find(FILE) else { return Vec::new() };
    let bytes = disk.read(file, 0..u32::MAX);
    assert_eq!(bytes.len() % SECTOR_BYTES, 0, "whole sectors were written");
    let sectors = bytes.chunks(SECTOR_BYTES);
    sectors
        .map(|sector| {
            assert!(sector.iter().all(|byte| *byte == sector[0]), "sector writes are atomic");
            sector[0]
        })
        .collect()
}

/// Creates a disk with one empty file whose directory entry is durable.
fn disk_with_file() -> (Disk, FileId) {
    let mut disk = Disk::default();
    let file = disk.create(FILE, File::default(), STAMP);
    disk.start_directory_sync(None);
    disk.complete_directory_sync(1);
    (disk, file)
}

fn write(disk: &mut Disk, sector: u32, version: u8) {
    let bytes = vec![version; SECTOR_BYTES].into();
    disk.apply(&FileEffect::Write(FILE, sector * SECTOR_BYTES as u32, bytes), STAMP);
}

fn mask(mask: u64) -> Survivors {
    Survivors::Sectors { mask, repeats: false }
}

fn sync(disk: &mut Disk, file: FileId) {
    disk.start_sync(file, None);
    disk.complete_sync(file, disk.written(file));
}

proptest! {
    #![proptest_config(crate::base::property_tests::seeded(2_000))]

    #[test]
    fn a_crash_leaves_what_the_oracle_allows(steps in prop::collection::vec(any_step(), 1..40)) {
        let (mut disk, _) = disk_with_file();
        let mut oracle = Oracle::default();
        let mut version = 0;
        for step in steps {
            let file = disk.find(FILE).expect("the file must survive the crash");
            match step {
                Step::Write(from, count) => for sector in from..(from + count).min(SECTORS) {
                    version += 1;
                    write(&mut disk, sector, version);
                    oracle.write(sector, version);
                    // A gap before it reads as zeros, and is written with it.
                    for gap in 0..sector {
                        if oracle.sectors.get(&gap).is_none_or(Vec::is_empty) {
                            oracle.write(gap, 0);
                        }
                    }
                },
                Step::StartSync if !disk.is_syncing(file) => {
                    disk.start_sync(file, None);
                    oracle.move_all(Location::Cache, Location::InFlight);
                }
                Step::CompleteSync if disk.is_syncing(file) => {
                    disk.flush_drive_cache();
                    disk.complete_sync(file, disk.written(file));
                    oracle.move_all(Location::DriveCache, Location::Stable);
                    oracle.move_all(Location::InFlight, Location::Stable);
                }
                Step::FakeSync if disk.is_syncing(file) => {
                    disk.fake_sync(file, disk.written(file));
                    oracle.move_all(Location::InFlight, Location::DriveCache);
                }
                Step::FailSync if disk.is_syncing(file) => {
                    disk.fail_sync(file, FailedSync::default(), STAMP);
                    oracle.move_all(Location::InFlight, Location::Discarded);
                }
                Step::Crash(sectors) => {
                    disk.crash(&mask(sectors), 0);
                    let found = read_versions(&disk);
                    for sector in 0..SECTORS {
                        let version = found.get(sector as usize).copied().unwrap_or(0);
                        let allowed = oracle.allowed(sector);
                        prop_assert!(allowed.contains(&version), "{version} is not in {allowed:?}");
                    }
                    oracle.crash(&found);
                }
                _ => {}
            }
            let seen: Vec<u8> = (0..SECTORS).map(|sector| oracle.visible(sector)).collect();
            let mut shown = read_versions(&disk);
            shown.resize(SECTORS as usize, 0);
            if !matches!(step, Step::Crash(_)) {
                prop_assert_eq!(shown, seen, "writes are visible immediately");
            }
        }
    }
}

/// Returns the disk image after each possible crash.
fn images(disk: &Disk) -> Vec<BTreeMap<FileName, Vec<u8>>> {
    let (sectors, names) = disk.unsynced();
    let choices = (0..1_u64 << sectors).flat_map(|sectors| (0..=names).map(move |n| (sectors, n)));
    choices
        .map(|(sectors, names)| {
            let mut disk = disk.clone();
            disk.crash(&mask(sectors), names);
            let contents = disk.names().map(|name| {
                let file = disk.find(name).expect("a directory entry refers to a file");
                (name, disk.read(file, 0..u32::MAX).to_vec())
            });
            contents.collect()
        })
        .collect()
}

#[test]
fn k_unsynced_sectors_leave_two_to_the_k_images() {
    for k in 0..=6_u32 {
        let (mut disk, file) = disk_with_file();
        (0..6).for_each(|sector| write(&mut disk, sector, 1));
        sync(&mut disk, file);
        (0..k).for_each(|sector| write(&mut disk, sector, 2));
        assert_eq!(disk.unsynced(), (k, 0));
        let images: BTreeSet<_> = images(&disk).into_iter().collect();
        assert_eq!(images.len(), 1 << k);
    }
}

#[test]
fn directory_changes_survive_as_a_prefix() {
    let (mut disk, file) = disk_with_file();
    write(&mut disk, 0, 1);
    sync(&mut disk, file);
    let new = FileName::numbered("new", 2);
    disk.apply(&FileEffect::Create(new), STAMP);
    disk.apply(&FileEffect::Rename(new, FILE), STAMP);
    let found: Vec<Vec<String>> = images(&disk)
        .iter()
        .map(|image| {
            image.iter().map(|(name, contents)| format!("{name} {}", contents.len())).collect()
        })
        .collect();
    assert_eq!(found, [vec!["log 512"], vec!["log 512", "new.2 0"], vec!["log 0"]]);
}

#[test]
fn synced_content_is_lost_with_its_unsynced_directory_entry() {
    let mut disk = Disk::default();
    let file = disk.create(FILE, File::default(), STAMP);
    write(&mut disk, 0, 1);
    sync(&mut disk, file);
    let mut surviving = disk.clone();
    disk.crash(&mask(u64::MAX), 0);
    assert_eq!(disk.find(FILE), None);
    surviving.crash(&mask(0), 1);
    assert_eq!(read_versions(&surviving), [1]);
}

#[test]
fn a_retry_after_a_failed_sync_succeeds_and_has_written_nothing() {
    let (mut disk, file) = disk_with_file();
    write(&mut disk, 0, 1);
    let target = disk.written(file);
    disk.start_sync(file, None);
    disk.fail_sync(file, FailedSync::default(), STAMP);
    assert!(disk.synced(file) < target);
    assert_eq!(disk.start_sync(file, None).sectors, 0);
    disk.complete_sync(file, target);
    assert_eq!(disk.synced(file), target);
    assert_eq!((read_versions(&disk), disk.unsynced()), (vec![1], (0, 0)));
    disk.crash(&mask(u64::MAX), 0);
    assert_eq!(read_versions(&disk), [0; 0]);
}

#[test]
fn a_misdirected_write_overwrites_another_sector() {
    let (mut disk, file) = disk_with_file();
    (0..4).for_each(|sector| write(&mut disk, sector, sector as u8 + 1));
    sync(&mut disk, file);
    write(&mut disk, 1, 9);
    disk.start_sync(file, None);
    assert!(disk.misdirect(file));
    disk.complete_sync(file, disk.written(file));
    assert_eq!(read_versions(&disk), [1, 9, 3, 4], "the cache hides the bit flip");
    disk.crash(&Survivors::NONE, 0);
    assert_eq!(read_versions(&disk), [1, 2, 3, 9]);
}

#[test]
fn bit_rot_is_visible_after_the_next_crash_and_persists() {
    let (mut disk, file) = disk_with_file();
    (0..2).for_each(|sector| write(&mut disk, sector, 7));
    sync(&mut disk, file);
    disk.flip_bit(Some("log"), 1, 3);
    let good = vec![7; 2 * SECTOR_BYTES];
    assert_eq!(*disk.read(file, 0..u32::MAX), good);
    assert_eq!(disk.expose_bit_flips(file, 0..u32::MAX), [0; 0], "the cache hides the bit flip");
    for _ in 0..2 {
        disk.crash(&Survivors::NONE, 0);
        let file = disk.find(FILE).expect("the file must survive the crash");
        let bytes = disk.read(file, 0..u32::MAX);
        let differ = bytes.iter().zip(&good).filter(|(is, was)| is != was);
        assert_eq!(differ.count(), 1);
    }
    let file = disk.find(FILE).expect("the file must survive the crash");
    assert_eq!(
        disk.expose_bit_flips(file, 0..SECTOR_BYTES as u32),
        [0; 0],
        "the other sector is intact"
    );
    assert_eq!(disk.expose_bit_flips(file, 0..u32::MAX), [3]);
    assert_eq!(
        disk.expose_bit_flips(file, 0..u32::MAX),
        [0; 0],
        "a bit flip must be reported only once"
    );
}

#[test]
fn a_crash_during_a_sync_that_writes_nothing_leaves_no_sync_behind() {
    let (mut disk, file) = disk_with_file();
    disk.start_sync(file, None);
    disk.start_directory_sync(None);
    disk.crash(&Survivors::NONE, 0);
    let file = disk.find(FILE).expect("the file must survive the crash");
    assert!(!disk.is_syncing(file) && !disk.is_directory_syncing());
}
