//! Journal recovery: reads the entries, finds the end of the log and detects corruption.
//!
//! ```text
//!   seal ─ 1 ─ 2 ─ 3 ─ seal ─ 4 ─ ✗ ·······  6 (synced: 3)      5 was torn: truncate after 4
//!   seal ─ 1 ─ 2 ─ ✗ ─ seal ─ 4 ─ 5 ··········· (synced: 3)     3 was synced: report corruption
//! ```
//!
//! A break in the frame chain is either a torn unsynced write, which is truncated, or corruption of
//! synced data, which is an error. It is corruption if any intact frame after the break has a
//! durable-LSN watermark that covers the missing LSN. Stale frames from before an earlier
//! truncation cannot cause a false positive, because their synced LSN precedes that truncation.
//!
//! Alagappan et al. (2018) showed that treating every break as a torn tail loses acknowledged data.

use super::{
    Verify,
    frame::{self, ALIGNMENT, Frame, Kind},
    segment_file,
};
use crate::{
    base::{ids::Lsn, list::List},
    engine::storage::disk::FileName,
};
use std::fmt;

/// The bytes of one segment file.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Segment {
    /// The number in the file name.
    pub number: u32,
    /// The file contents.
    pub bytes: Vec<u8>,
}

/// A recovered log entry.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Entry {
    /// The log sequence number.
    pub lsn: Lsn,
    /// The bytes that the embedding protocol appended.
    pub payload: List<u8>,
}

/// A log that passed verification.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RecoveredLog {
    /// The entries, oldest first and without gaps.
    pub entries: Vec<Entry>,
    /// The LSN before the first entry.
    pub base: Lsn,
    /// The LSN of the last entry.
    pub last: Lsn,
    /// The highest LSN that any frame records as synced.
    pub synced: Lsn,
    pub(super) checksum: u32,
    /// Each segment's number and the LSN before its first entry.
    pub(super) segments: Vec<(u32, Lsn)>,
    /// The offset of the next frame in the last segment.
    pub(super) offset: u32,
    /// Intact frames left in the file past the recovered end of the log, as (offset, checksum of
    /// the preceding frame).
    pub(super) stale_frames: Vec<(u32, u32)>,
}

impl RecoveredLog {
    /// Returns the LSN before the first entry of the newest segment.
    pub(crate) fn last_segment_base(&self) -> Lsn {
        self.segments.last().map_or(self.base, |(_, base)| *base)
    }

    /// If the segments have more data than this log, returns the LSN of their last intact entry, or
    /// that of the log's if it is greater.
    pub(crate) fn truncated(&self, segments: &[Segment]) -> Option<Lsn> {
        let mut reader = FrameChainReader::new(segments, Verify::Alone);
        reader.segment_index = self.segments.len().saturating_sub(1);
        reader.log.offset = self.offset;
        let rest = segments[reader.segment_index..].iter().flat_map(|segment| &segment.bytes);
        let has_more = rest.skip(self.offset as usize).any(|byte| *byte != 0);
        let intact = reader.later_frames().filter(|frame| frame.kind == Kind::Change);
        has_more.then(|| intact.map(|frame| frame.lsn).fold(self.last, Lsn::max))
    }
}

/// The error returned when synced log data is corrupt or missing.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct CorruptionError {
    /// The file in which the checksum chain breaks.
    pub file: FileName,
    /// The byte offset at which the checksum chain breaks.
    pub offset: u32,
    /// The LSN expected at that offset.
    pub lsn: Lsn,
    /// The highest LSN known to have been synced, at least `lsn`.
    pub synced: Lsn,
}

impl fmt::Display for CorruptionError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { file, offset, lsn, synced } = self;
        write!(f, "{file} is damaged at byte {offset}: record {} is unreadable, but ", lsn.0)?;
        write!(f, "the log was synced at least up to record {}", synced.0)
    }
}

/// Recovers a log from its segments, which must be sorted by number.
///
/// # Errors
/// If synced data is corrupt or missing.
pub fn read(segments: &[Segment], verify: Verify) -> Result<RecoveredLog, CorruptionError> {
    let mut reader = FrameChainReader::new(segments, verify);
    reader.follow_chain();
    match reader.find_corruption() {
        Some(corruption) => Err(corruption),
        None => Ok(RecoveredLog { stale_frames: reader.stale_frames(), ..reader.log }),
    }
}

/// Reads a log despite corruption, as the runs of records that have no break in their checksum
/// chain. After a break, the next run starts with the next segment that has an intact beginning.
pub(crate) fn read_runs(mut segments: &[Segment], verify: Verify) -> Vec<RecoveredLog> {
    let mut runs: Vec<RecoveredLog> = Vec::new();
    while !segments.is_empty() {
        let mut reader = FrameChainReader::new(segments, verify);
        reader.follow_chain();
        let count = reader.log.segments.len();
        segments = &segments[count.max(1)..];
        if count > 0 && runs.last().is_none_or(|run| run.last <= reader.log.base) {
            runs.push(reader.log);
        }
    }
    runs
}

/// What the files of a log hold, even if recovery would fail.
pub(crate) struct Survey {
    /// The entries up to the first break in the checksum chain.
    pub(crate) entries: Vec<Entry>,
    /// The LSN at which the chain ends.
    pub(crate) last: Lsn,
    /// The LSNs of the intact entries after the break.
    pub(crate) detached: Vec<Lsn>,
    /// Whether the break is in synced data.
    pub(crate) is_corrupt: bool,
}

impl Survey {
    /// Reads the log among a node's files, which are sorted by name.
    pub(crate) fn of(files: Vec<(FileName, Vec<u8>)>) -> Self {
        let mut segments = Vec::new();
        for (name, bytes) in files {
            if let Some(number) = name.number().filter(|number| segment_file(*number) == name) {
                segments.push(Segment { number, bytes });
            }
        }
        let mut reader = FrameChainReader::new(&segments, Verify::Chained);
        reader.follow_chain();
        let last = reader.log.last;
        let detached = reader
            .later_frames()
            .filter(|frame| frame.kind == Kind::Change && frame.lsn > last)
            .map(|frame| frame.lsn)
            .collect();
        let is_corrupt = reader.find_corruption().is_some();
        Self { entries: reader.log.entries, last, detached, is_corrupt }
    }
}

struct FrameChainReader<'a> {
    segments: &'a [Segment],
    verify: Verify,
    log: RecoveredLog,
    /// The segment in which the checksum chain ends.
    segment_index: usize,
}

impl<'a> FrameChainReader<'a> {
    fn new(segments: &'a [Segment], verify: Verify) -> Self {
        let entries = Vec::new();
        let zero = Lsn(0);
        let log = RecoveredLog {
            entries,
            base: zero,
            last: zero,
            synced: zero,
            checksum: 0,
            segments: Vec::new(),
            offset: 0,
            stale_frames: Vec::new(),
        };
        Self { segments, verify, log, segment_index: 0 }
    }

    /// Follows the checksum chain of frames to its end.
    fn follow_chain(&mut self) {
        let Some(first) = self.first_seal() else { return };
        (self.log.base, self.log.last) = (first.lsn, first.lsn);
        self.log.checksum = first.previous;
        let bytes: usize = self.segments.iter().map(|segment| segment.bytes.len()).sum();
        self.log.entries.reserve(bytes / frame::size(0));
        for segment_index in 0..self.segments.len() {
            let offset = std::mem::take(&mut self.log.offset);
            if !self.continues_chain(segment_index) {
                self.log.offset = offset;
                return;
            }
            self.segment_index = segment_index;
            self.log.segments.push((self.segments[segment_index].number, self.log.last));
            while self.read_frame() {}
        }
    }

    /// Returns the empty frame that opens the oldest segment. Recovery trusts it as the start of
    /// the log.
    fn first_seal(&self) -> Option<Frame<'a>> {
        let (frame, _) = frame::decode(&self.segments.first()?.bytes, self.verify)?;
        (frame.kind == Kind::Seal).then_some(frame)
    }

    /// Returns whether a segment starts with a seal frame that continues the checksum chain.
    fn continues_chain(&self, segment_index: usize) -> bool {
        let decoded = frame::decode(&self.segments[segment_index].bytes, self.verify);
        decoded.is_some_and(|(frame, _)| frame.kind == Kind::Seal && self.is_next_frame(&frame))
    }

    fn is_next_frame(&self, frame: &Frame<'_>) -> bool {
        let expected = match frame.kind {
            Kind::Change => self.log.last.next(),
            Kind::Seal => self.log.last,
        };
        let chained = self.verify != Verify::Chained || frame.previous == self.log.checksum;
        frame.lsn == expected && chained
    }

    fn read_frame(&mut self) -> bool {
        let bytes = &self.segments[self.segment_index].bytes;
        let log = &self.log;
        let Some((frame, checksum)) = frame::decode(&bytes[log.offset as usize..], self.verify)
        else {
            return false;
        };
        if !self.is_next_frame(&frame) {
            return false;
        }
        let log = &mut self.log;
        if frame.kind == Kind::Change {
            log.entries.push(Entry { lsn: frame.lsn, payload: List::from(frame.payload) });
        }
        log.last = frame.lsn;
        log.synced = log.synced.max(frame.synced);
        log.checksum = checksum;
        let end = log.offset as usize + frame::size(frame.payload.len());
        log.offset = end.min(bytes.len()) as u32;
        true
    }

    fn stale_frames(&self) -> Vec<(u32, u32)> {
        let bytes = self.segments.get(self.segment_index).map_or(&[][..], |segment| &segment.bytes);
        let intact =
            |at| Some((at as u32, frame::decode(&bytes[at..], Verify::Chained)?.0.previous));
        (self.log.offset as usize..bytes.len()).step_by(ALIGNMENT).filter_map(intact).collect()
    }

    /// Returns the intact frames after the break in the checksum chain.
    fn later_frames(&self) -> impl Iterator<Item = Frame<'a>> {
        let rest = self.segments.iter().enumerate().skip(self.segment_index);
        rest.flat_map(move |(segment_index, segment)| {
            let from =
                if segment_index == self.segment_index { self.log.offset as usize } else { 0 };
            let offsets = (from..segment.bytes.len()).step_by(ALIGNMENT);
            offsets.filter_map(move |at| Some(frame::decode(&segment.bytes[at..], self.verify)?.0))
        })
    }

    /// Reports corruption if a frame after the break in the checksum chain records that the missing
    /// LSN had been synced.
    fn find_corruption(&self) -> Option<CorruptionError> {
        if self.verify == Verify::Nothing {
            return None;
        }
        let synced = self.later_frames().map(|frame| frame.synced).max()?;
        let missing = self.log.last.next();
        (synced >= missing).then(|| self.locate_corruption(missing, synced))
    }

    /// Locates the corruption. A break in the checksum chain at the end of a segment is attributed
    /// to the next one.
    fn locate_corruption(&self, lsn: Lsn, synced: Lsn) -> CorruptionError {
        let segment = &self.segments[self.segment_index];
        let ended = self.log.offset as usize >= segment.bytes.len();
        match self.segments.get(self.segment_index + 1).filter(|_| ended) {
            Some(next) => {
                CorruptionError { file: segment_file(next.number), offset: 0, lsn, synced }
            }
            None => CorruptionError {
                file: segment_file(segment.number),
                offset: self.log.offset,
                lsn,
                synced,
            },
        }
    }
}
