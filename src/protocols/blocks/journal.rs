//! A write-ahead log on raw files that distinguishes torn writes from corruption.
//!
//! ```text
//!   log.1  seal ─ change ─ change ─ … ─ seal ─ change │ synced before rotation
//!   log.2  seal ─ change ─ …                          │ directory synced before use
//!          └ each frame: checksum · previous checksum · LSN · synced LSN · payload
//! ```
//!
//! The embedding protocol appends payloads, syncs [`Journal::file`] under its own step, and then
//! calls [`Journal::note_synced`]. A crash may preserve any subset of the unsynced sectors;
//! [`read`] truncates the log at the first invalid frame. If synced data is missing, it fails with
//! the file, offset and LSN.
//!
//! To distinguish the two cases, each frame carries a durable-LSN watermark: the LSN that was
//! synced when it was written. This costs eight bytes per frame and a *seal*: an empty frame that
//! is written after a batch is synced and made durable by the next sync. Storing the length in a
//! header block would cost a seek per batch.
//!
//! Frames beyond the truncation point stay in the file. Rewriting the torn frame byte for byte, as
//! a seal does, would reconnect them to the log. Such a frame is preceded by an extra seal, which
//! changes its checksum.
//!
//! Limits: until a later durable frame covers the last batch, corruption in it looks like a torn
//! tail and is truncated. A host can protect old data by sealing when idle, or all data by delaying
//! acknowledgements until the seal is synced, which doubles latency. A seal that shares a sector
//! with its batch is lost with it; only a second copy would help.
//!
//! Based on Mohan et al. (1992) for the log and Alagappan et al. (2018) for corruption detection.

use crate::{
    base::ids::Lsn, engine::storage::disk::FileName, engine::storage::outcome::WriteName,
    protocols::blocks::prelude::*,
};
use frame::{Frame, Kind};
use serde::Serialize;

pub use recovery::{Entry, RecoveredLog, Segment, read};
pub(crate) use recovery::{Survey, read_runs};

mod frame;

mod recovery;

crate::settings! {
    /// The integrity checks applied during recovery. The weaker levels show why each check is
    /// needed.
    #[derive(Clone, Copy, Debug, PartialEq, Eq)]
    pub enum Verify {
        /// Verifies each frame's checksum and its link to the previous frame.
        Chained,
        /// Verifies each frame's checksum, but not the links between frames.
        Alone,
        /// Verifies only that log sequence numbers are consecutive.
        Nothing,
    }
}

/// The syncs performed when starting a segment, each mapped to a `Step` of the embedding protocol
/// so that a scenario can disable it.
#[derive(Clone, Copy, Debug)]
pub struct Steps<S> {
    /// Syncs the file contents.
    pub content: S,
    /// Syncs the directory entries.
    pub names: S,
}

/// The writer of a log. Its state is volatile and is recovered from the files.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
pub struct Journal {
    /// Each segment with the LSN before its first change, oldest first.
    segments: Vec<(u32, Lsn)>,
    offset: u32,
    last: Lsn,
    synced: Lsn,
    checksum: u32,
    /// Old frames left in the file past the recovered end of the log, as (offset, checksum of the
    /// preceding frame).
    stale_frames: Vec<(u32, u32)>,
}

fn segment_file(segment: u32) -> FileName {
    FileName::numbered("log", segment)
}

/// Names the frame at the start of these bytes, for a story.
pub(crate) fn name_frame(bytes: &[u8]) -> Option<WriteName> {
    let (frame, _) = frame::decode(bytes, Verify::Alone)?;
    let (noun, plural) = match frame.kind {
        frame::Kind::Change => (WriteName::RECORD, "records"),
        frame::Kind::Seal => ("the seal after record", "the seals after records"),
    };
    Some(WriteName::Numbered { noun, plural, number: frame.lsn.0 })
}

/// Reads all segment files. The handler's later effects wait for the reads.
pub fn segments<P: Protocol>(ctx: &mut Ctx<'_, P>) -> Vec<Segment> {
    let names = ctx.file_names().into_iter().filter(|name| name.word() == "log");
    let numbers = names.filter_map(FileName::number);
    let segment =
        |number| Segment { number, bytes: ctx.read_file(segment_file(number), 0..u32::MAX) };
    numbers.map(segment).collect()
}

impl Journal {
    /// Opens a recovered log for appending. Syncs the files that a process crash left unsynced, and
    /// creates a segment if there is none; the handler's later effects wait for both.
    pub fn open<P: Protocol>(
        log: &RecoveredLog,
        steps: Steps<P::Step>,
        ctx: &mut Ctx<'_, P>,
    ) -> Self {
        ctx.sync_recovered_files(steps.content, steps.names);
        let mut journal = Self {
            segments: log.segments.clone(),
            offset: log.offset,
            last: log.last,
            synced: log.last,
            checksum: log.checksum,
            stale_frames: log.stale_frames.clone(),
        };
        if journal.segments.is_empty() {
            journal.begin_segment(1, steps, ctx);
        }
        journal
    }

    /// Replaces the segments by an empty log that continues after `last`.
    pub(crate) fn replace<P: Protocol>(
        segments: &[Segment],
        last: Lsn,
        steps: Steps<P::Step>,
        ctx: &mut Ctx<'_, P>,
    ) -> Self {
        let mut journal = Self { last, synced: last, ..Self::default() };
        journal.begin_segment(segments.last().map_or(1, |it| it.number + 1), steps, ctx);
        for segment in segments {
            ctx.remove_file(segment_file(segment.number));
        }
        ctx.sync_directory(steps.names);
        journal
    }

    /// Returns the active segment file, which the embedding protocol must sync.
    pub fn file(&self) -> FileName {
        let (number, _) = self.segments.last().expect("a journal that is open has a segment");
        segment_file(*number)
    }

    /// Returns the LSN of the last change.
    pub fn last(&self) -> Lsn {
        self.last
    }

    /// Returns the highest LSN that the embedding protocol has reported as synced.
    pub fn synced(&self) -> Lsn {
        self.synced
    }

    /// Records that the embedding protocol has synced the log up to this LSN.
    pub fn note_synced(&mut self, lsn: Lsn) {
        self.synced = self.synced.max(lsn);
    }

    /// Returns the size of the active segment in bytes.
    pub fn segment_bytes(&self) -> u32 {
        self.offset
    }

    /// Appends a change to the page cache and returns its LSN.
    pub fn append<P: Protocol>(&mut self, payload: &[u8], ctx: &mut Ctx<'_, P>) -> Lsn {
        self.last = self.last.next();
        self.write(Kind::Change, payload, ctx);
        self.last
    }

    /// Appends a seal: an empty frame that records the highest LSN synced so far. The next sync
    /// makes it durable.
    pub fn seal<P: Protocol>(&mut self, ctx: &mut Ctx<'_, P>) {
        self.write(Kind::Seal, &[], ctx);
    }

    /// Syncs the active segment, which is the first half of a rotation.
    pub(crate) fn end_segment<P: Protocol>(&mut self, steps: Steps<P::Step>, ctx: &mut Ctx<'_, P>) {
        ctx.sync_file(steps.content, self.file());
        self.note_synced(self.last);
    }

    /// Completes a rotation.
    pub(crate) fn begin_next_segment<P: Protocol>(
        &mut self,
        steps: Steps<P::Step>,
        ctx: &mut Ctx<'_, P>,
    ) {
        assert_eq!(self.synced, self.last, "the active segment must be synced");
        let (number, _) = self.segments.last().expect("a journal that is open has a segment");
        self.begin_segment(number + 1, steps, ctx);
    }

    fn begin_segment<P: Protocol>(
        &mut self,
        number: u32,
        steps: Steps<P::Step>,
        ctx: &mut Ctx<'_, P>,
    ) {
        self.segments.push((number, self.last));
        self.offset = 0;
        self.stale_frames.clear();
        ctx.create_file(self.file());
        self.seal(ctx);
        ctx.sync_file(steps.content, self.file());
        ctx.sync_directory(steps.names);
    }

    /// Removes the old segments that contain no change after this LSN. The directory is not synced,
    /// because reading them again after a crash is harmless.
    pub fn truncate<P: Protocol>(&mut self, lsn: Lsn, ctx: &mut Ctx<'_, P>) {
        while let [(oldest, _), (_, before_next), ..] = self.segments[..]
            && before_next <= lsn
        {
            ctx.remove_file(segment_file(oldest));
            self.segments.remove(0);
        }
    }

    fn write<P: Protocol>(&mut self, kind: Kind, payload: &[u8], ctx: &mut Ctx<'_, P>) {
        let (offset, bytes) = self.encode_frame(kind, payload);
        ctx.write_file(self.file(), offset, bytes);
    }

    /// Encodes the next frame and returns its file offset and bytes.
    fn encode_frame(&mut self, kind: Kind, payload: &[u8]) -> (u32, List<u8>) {
        let mut bytes = List::new();
        let previous = self.checksum;
        let lsn = self.last;
        let synced = self.synced;
        self.checksum = Frame { previous, lsn, synced, kind, payload }.encode(&mut bytes);
        let offset = self.offset;
        if self.stale_frames.contains(&(offset + bytes.len() as u32, self.checksum)) {
            bytes.clear();
            let before = Lsn(lsn.0 - u32::from(kind == Kind::Change));
            let lower_synced = Lsn(synced.0.saturating_sub(1));
            let seal = Frame {
                previous,
                lsn: before,
                synced: lower_synced,
                kind: Kind::Seal,
                payload: &[],
            };
            let previous = seal.encode(&mut bytes);
            self.checksum = Frame { previous, lsn, synced, kind, payload }.encode(&mut bytes);
        }
        self.offset += bytes.len() as u32;
        self.stale_frames.retain(|(at, _)| *at > self.offset);
        (offset, bytes)
    }
}

#[cfg(test)]
mod tests;
