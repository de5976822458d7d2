//! Journal tests: a crash leaves a prefix, and corruption is detected.
//!
//! ```text
//!   append · seal · sync · rotate ──▶ bytes ──corrupt──▶ read ──▶ entries, or an error
//! ```

use super::*;
use crate::engine::storage::disk::SECTOR_BYTES;
use proptest::prelude::*;

/// A journal whose files are plain bytes.
#[derive(Clone, Default)]
struct DiskImage {
    journal: Journal,
    files: Vec<Segment>,
    /// The files as of the last sync.
    synced: Vec<Segment>,
}

impl DiskImage {
    fn new() -> Self {
        let mut image = Self::default();
        image.rotate();
        image
    }

    /// Opens a recovered log for appending.
    fn reopened(log: &RecoveredLog, files: Vec<Segment>) -> Self {
        let journal = Journal {
            segments: log.segments.clone(),
            offset: log.offset,
            last: log.last,
            synced: log.last,
            checksum: log.checksum,
            stale_frames: log.stale_frames.clone(),
        };
        Self { journal, synced: files.clone(), files }
    }

    /// Starts a new segment file, writes a `Seal` frame to it, and syncs.
    fn rotate(&mut self) {
        let number = self.files.len() as u32 + 1;
        self.files.push(Segment { number, bytes: Vec::new() });
        self.journal.note_synced(self.journal.last);
        self.journal.segments.push((number, self.journal.last));
        self.journal.offset = 0;
        self.seal();
        self.sync();
    }

    fn append(&mut self, payload: &[u8]) -> &mut Self {
        self.journal.last = self.journal.last.next();
        self.put(Kind::Change, payload)
    }

    /// Appends a `Seal` frame, which has no payload.
    fn seal(&mut self) -> &mut Self {
        self.put(Kind::Seal, &[])
    }

    fn sync(&mut self) -> &mut Self {
        self.journal.note_synced(self.journal.last);
        self.synced.clone_from(&self.files);
        self
    }

    /// Encodes a frame and writes it to the last segment file at the journal's current offset.
    fn put(&mut self, kind: Kind, payload: &[u8]) -> &mut Self {
        let (offset, frame) = self.journal.encode_frame(kind, payload);
        let bytes = &mut self.files.last_mut().expect("the journal has a segment").bytes;
        let end = offset as usize + frame.len();
        bytes.resize(bytes.len().max(end), 0);
        bytes[offset as usize..end].copy_from_slice(&frame);
        self
    }

    fn read(&self) -> RecoveredLog {
        read(&self.files, Verify::Chained).expect("the log is intact")
    }
}

fn payloads(log: &RecoveredLog) -> Vec<&[u8]> {
    log.entries.iter().map(|entry| &entry.payload[..]).collect()
}

/// Builds a log of 16 records in two segment files, synced after every fourth record. No later
/// frame records that the last sync happened.
fn batches() -> DiskImage {
    let mut image = DiskImage::new();
    for change in 0..16_u8 {
        if change == 8 {
            image.rotate();
        }
        image.append(&[change; 12]);
        if change % 4 == 3 {
            image.sync();
        }
    }
    image
}

#[test]
fn appended_entries_are_read_back_with_their_positions() {
    let log = batches().read();
    assert_eq!(log.entries.len(), 16);
    let is_intact =
        |(nth, entry): (u32, &Entry)| entry.lsn == Lsn(nth + 1) && entry.payload == [nth as u8; 12];
    assert!((0..).zip(&log.entries).all(is_intact));
    assert_eq!((log.base, log.last, log.synced), (Lsn(0), Lsn(16), Lsn(12)));
}

#[test]
fn every_prefix_of_the_bytes_is_a_prefix_of_the_changes() {
    let mut image = DiskImage::new();
    (0..20_u8).for_each(|change| _ = image.append(&vec![change; usize::from(change)]));
    let bytes = image.files[0].bytes.clone();
    let full_log = image.read();
    for length in 0..=bytes.len() {
        image.files[0].bytes.truncate(0);
        image.files[0].bytes.extend(&bytes[..length]);
        let log = image.read();
        assert!(
            payloads(&full_log).starts_with(&payloads(&log)),
            "a file truncated to {length} bytes must recover a prefix of the log"
        );
    }
}

#[test]
fn every_flipped_bit_is_detected_or_lies_in_the_unsealed_tail() {
    let image = batches();
    let full_log = image.read();
    let mut rejected = 0;
    let mut truncated = 0;
    for segment in 0..2 {
        for bit in 0..image.files[segment].bytes.len() * 8 {
            let mut image = image.clone();
            image.files[segment].bytes[bit / 8] ^= 1 << (bit % 8);
            match read(&image.files, Verify::Chained) {
                Err(corruption) => {
                    assert_eq!(corruption.file, segment_file(segment as u32 + 1));
                    assert!(
                        corruption.lsn <= corruption.synced && corruption.synced <= Lsn(12),
                        "{corruption}"
                    );
                    rejected += 1;
                }
                Ok(log) => {
                    assert!(payloads(&full_log).starts_with(&payloads(&log)));
                    assert!(
                        log.last >= Lsn(12),
                        "synced data must survive (bit {bit}, segment {segment}): {log:?}"
                    );
                    assert!(log.last < Lsn(16));
                    truncated += 1;
                }
            }
        }
    }
    // Later frames cover the two seals and twelve changes, but not the last four.
    let seals = 2 * 32 * 8;
    let changes = 16 * 48 * 8;
    assert_eq!((rejected, truncated), (seals + changes * 3 / 4, changes / 4));
}

#[test]
fn a_seal_makes_corruption_of_the_last_batch_detectable() {
    let mut image = batches();
    image.seal().sync();
    let offset = image.files[1].bytes.len() - 32 - 48;
    image.files[1].bytes[offset + 40] ^= 1;
    let corruption =
        read(&image.files, Verify::Chained).expect_err("damage to synced data is corruption");
    let report = "log.2 is damaged at byte 368: record 16 is unreadable, but the log was synced \
                  at least up to record 16";
    assert_eq!(corruption.to_string(), report);
}

#[test]
fn any_subset_of_unsynced_sectors_recovers_a_prefix_with_all_synced_entries() {
    let mut image = DiskImage::new();
    (0..5_u8).for_each(|change| _ = image.append(&[change; 12]));
    image.sync();
    for change in 5..60_u8 {
        image.append(&[change; 12]);
    }
    let full_log = image.read();
    let before = &image.synced[0].bytes;
    let after = &image.files[0].bytes;
    let sectors = after.len().div_ceil(SECTOR_BYTES);
    for survivors in 0..1_u32 << sectors {
        let mut bytes = before.clone();
        for sector in (0..sectors).filter(|sector| survivors >> sector & 1 == 1) {
            let start = sector * SECTOR_BYTES;
            let end = after.len().min((sector + 1) * SECTOR_BYTES);
            bytes.resize(bytes.len().max(end), 0);
            bytes[start..end].copy_from_slice(&after[start..end]);
        }
        let files = [Segment { number: 1, bytes }];
        let log = read(&files, Verify::Chained).expect("a torn tail is not corruption");
        assert!(payloads(&full_log).starts_with(&payloads(&log)));
        assert!(log.last >= Lsn(5), "{survivors:b}");
    }
}

/// Builds a log in which record 5 was lost to a torn write and rewritten after recovery, so that
/// the stale records from 6 onwards still follow it on disk.
fn rewritten() -> Vec<Segment> {
    let mut image = DiskImage::new();
    (1..5_u8).for_each(|change| _ = image.append(&[change; 12]));
    image.sync();
    let hole = image.files[0].bytes.len();
    (5..20_u8).for_each(|change| _ = image.append(&[change; 12]));
    image.files[0].bytes[hole..hole + 48].fill(0);
    let log = image.read();
    assert_eq!(log.last, Lsn(4), "the tail is truncated");
    let mut image = DiskImage::reopened(&log, image.files);
    image.append(&[99; 12]);
    image.files
}

#[test]
fn frames_after_a_truncation_are_not_revived() {
    let log = read(&rewritten(), Verify::Chained).expect("the log is intact");
    assert_eq!(log.last, Lsn(5));
    let log =
        read(&rewritten(), Verify::Alone).expect("the weaker checksum mode must accept the log");
    assert_eq!(log.last, Lsn(19), "without chained checksums, stale frames are replayed");
}

#[test]
fn without_checksums_a_torn_change_is_accepted() {
    let mut image = batches();
    image.files[1].bytes[32 + 40] ^= 1;
    let log =
        read(&image.files, Verify::Nothing).expect("the weaker checksum mode must accept the log");
    assert_eq!(log.entries.len(), 16);
    assert_ne!(payloads(&log), payloads(&batches().read()));
}

#[test]
fn a_missing_segment_is_detected_if_a_later_one_records_it_as_synced() {
    let mut image = batches();
    image.rotate();
    image.files.remove(1);
    let corruption =
        read(&image.files, Verify::Chained).expect_err("a missing segment must be detected");
    assert_eq!((corruption.lsn, corruption.synced), (Lsn(9), Lsn(16)));
}

#[test]
fn a_segment_with_a_torn_header_is_discarded() {
    let mut image = batches();
    image.files.push(Segment { number: 3, bytes: vec![0; 32] });
    let log = image.read();
    assert_eq!((log.last, log.segments.len()), (Lsn(16), 2));
}

#[test]
fn a_log_without_its_old_segments_starts_at_a_later_lsn() {
    let mut image = batches();
    image.files.remove(0);
    let log = image.read();
    assert_eq!((log.base, log.last, log.entries.len()), (Lsn(8), Lsn(16), 8));
}

proptest! {
    #![proptest_config(crate::base::property_tests::seeded(256))]
    #[test]
    fn any_log_round_trips(
        changes in prop::collection::vec((prop::collection::vec(any::<u8>(), 0..90), 0..6_u8), 0..60),
    ) {
        let mut image = DiskImage::new();
        for (payload, then) in &changes {
            image.append(payload);
            match then {
                0 => image.rotate(),
                1 => _ = image.seal(),
                2 => _ = image.sync(),
                _ => {}
            }
        }
        let written: Vec<&[u8]> = changes.iter().map(|(payload, _)| &payload[..]).collect();
        let log = image.read();
        prop_assert_eq!(payloads(&log), written);
        prop_assert_eq!(log.offset, image.journal.offset);
        prop_assert_eq!(log.checksum, image.journal.checksum);
    }
}

#[test]
fn writing_a_torn_frame_again_does_not_revive_the_frames_after_it() {
    let repeats: [fn(&mut DiskImage) -> &mut DiskImage; 2] =
        [DiskImage::seal, |image| image.append(b"again")];
    for (changes, repeat) in (1..).zip(repeats) {
        let mut image = DiskImage::new();
        let torn = image.append(b"kept").sync().journal.offset as usize;
        repeat(&mut image).append(b"cut");
        image.files[0].bytes[torn] ^= 1;
        let log = image.read();
        assert_eq!(log.last, Lsn(1));
        let mut image = DiskImage::reopened(&log, image.files);
        let log = repeat(&mut image).read();
        assert_eq!((log.last, log.synced), (Lsn(changes), Lsn(1)));
    }
}
