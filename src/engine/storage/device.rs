//! The disk device: its job queue, latency model and faults.
//!
//! ```text
//!   force (log)      ┐
//!   sync (file)      ├──▶ AsyncJob ──▶ FIFO queue ──▶ completion ──▶ deferred effects resume
//!   sync (directory) │                 seek + transfer + force latency
//!   read             ┘
//! ```
//!
//! The head stays where the last transfer ended, so sequential appends need no seek and each random
//! page needs one. Seeks and transfers have fixed costs; only the force latency is random. Rotation
//! is not modelled, because no result depends on it.

use super::disk::{Bytes, FileId, FileName, OpenFile, TransferExtent, WriteSeq};
use crate::{
    base::{ids::Lsn, list::List},
    engine::{faults::DiskFault, prelude::*},
};
use serde::Serialize;
use std::{fmt, ops::Range};

/// An operation that deferred effects can wait for, with the position reached on completion.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
pub(crate) enum AsyncJob {
    /// A flush of the record log up to this position.
    Log(Lsn),
    /// A sync of a file up to this write.
    File(FileId, WriteSeq),
    /// A sync of the directory up to this change.
    Directory(WriteSeq),
    /// The read with this sequence number.
    Read(u32),
    /// The end of a pause. Does not use the disk.
    Resume,
    /// The service time of the concurrent handler with this id. Does not use the disk.
    Handler(u32),
}

impl AsyncJob {
    pub(crate) fn uses_disk(self) -> bool {
        !matches!(self, Self::Resume | Self::Handler(_))
    }
}

/// The object of a sync.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
pub(crate) enum SyncTarget {
    /// The content of a file.
    File(FileName),
    /// The directory, which maps names to files.
    Directory,
}

/// A non-blocking file operation.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub(crate) enum FileEffect {
    Create(FileName),
    Write(FileName, u32, List<u8>),
    Rename(FileName, FileName),
    Remove(FileName),
    /// A write through a handle, which follows its file through a rename.
    WriteOpen(OpenFile, u32, Bytes),
    SetLength(OpenFile, u32),
    MakeDirectory(FileName),
    /// Allocates the blocks of a range, as `fallocate` does. The length stays.
    Reserve(OpenFile, Range<u32>),
    /// Gives a file a further name.
    Link(FileName, FileName),
    /// Replaces a cached page with the disk's bytes, since the cache has dropped it.
    Reread(OpenFile, u32, Bytes),
}

impl fmt::Display for SyncTarget {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::File(name) => write!(f, "{name}"),
            Self::Directory => f.write_str("the names"),
        }
    }
}

impl fmt::Display for FileEffect {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Create(name) => write!(f, "creates {name}"),
            Self::Write(name, offset, bytes) => {
                write!(f, "writes {} bytes to {name} at {offset}", bytes.len())
            }
            Self::WriteOpen(file, offset, bytes) => {
                write!(f, "writes {} bytes to {} at {offset}", bytes.0.len(), file.name)
            }
            Self::SetLength(file, length) => {
                write!(f, "sets the length of {} to {length} bytes", file.name)
            }
            Self::MakeDirectory(name) => write!(f, "creates the directory {name}"),
            Self::Reserve(file, range) => write!(f, "reserves space for {}[{range:?}]", file.name),
            Self::Reread(file, offset, _) => {
                write!(f, "drops the unwritten page of {} at {offset} from the cache", file.name)
            }
            Self::Rename(from, to) => write!(f, "renames {from} to {to}"),
            Self::Link(from, to) => write!(f, "links {from} as {to}"),
            Self::Remove(name) => write!(f, "removes {name}"),
        }
    }
}

/// The state of a disk device: head position, busy time and active faults.
#[derive(Clone, Debug, Default)]
pub(crate) struct DiskDevice {
    free_at: Time,
    head: Option<(FileId, u32)>,
    reads: u32,
    reads_done: u32,
    /// The active faults, each with its end time and the fault rule that injected it.
    fake_syncs: Option<(Time, u16)>,
    full: Option<(Time, u16)>,
    slow: Option<(Time, u16, u32)>,
    misdirected_by: Option<u16>,
    /// The fault rule whose falsely acknowledged syncs have left data in the drive's volatile
    /// cache.
    faked_by: Option<u16>,
}

/// A disk's seek and transfer costs, and its behaviour after a failed sync.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct DiskModel {
    /// The time of one seek.
    pub seek: Duration,
    /// The time to transfer one sector.
    pub sector: Duration,
    /// The data that reads return after a failed sync.
    pub failed_sync: FailedSync,
}

crate::settings! {
    /// The data that reads return after a failed sync. In every mode the affected pages are marked
    /// clean, so no later sync writes them.
    #[derive(Clone, Copy, Debug, Default, PartialEq, Eq, serde::Deserialize)]
    #[serde(deny_unknown_fields)]
    pub enum FailedSync {
        /// disk: (failed_sync: LostWithTheNode): reads return the new data while the node runs.
        /// When the node stops, its machine restarts too and the data is lost.
        #[default]
        LostWithTheNode,
        /// disk: (failed_sync: ReadAsNew): reads return the new data, even after a process restart,
        /// as on ext4 and XFS. The data is lost on power failure.
        ReadAsNew,
        /// disk: (failed_sync: ReadAsOld): reads return the old data, as on Btrfs.
        ReadAsOld,
    }
}

impl DiskDevice {
    /// Simulates reading or writing `extent` and updates the disk head position. Returns the
    /// service time and the number of seeks.
    pub(crate) fn transfer(
        &mut self,
        model: DiskModel,
        file: FileId,
        extent: TransferExtent,
    ) -> (Duration, u32) {
        if extent.sectors == 0 {
            return (Duration::ZERO, 0);
        }
        let is_sequential = matches!(self.head, Some((at, sector))
            if at == file && (extent.first == sector || extent.first == sector + 1));
        let seeks = extent.runs - u32::from(is_sequential);
        self.head = Some((file, extent.last));
        let seek_time = model.seek * u64::from(seeks);
        (seek_time + model.sector * u64::from(extent.sectors), seeks)
    }

    /// Drops the queued work after a crash.
    pub(crate) fn drop_queued_work(&mut self, now: Time) {
        (self.free_at, self.head) = (now, None);
        (self.reads, self.reads_done) = (0, 0);
    }

    /// Clears all active faults.
    pub(crate) fn repair(&mut self) {
        (self.fake_syncs, self.full, self.slow, self.misdirected_by) = (None, None, None, None);
    }

    pub(crate) fn has_active_fault(&self, now: Time) -> bool {
        let ends = [self.fake_syncs, self.full, self.slow.map(|(until, rule, _)| (until, rule))];
        self.misdirected_by.is_some() || ends.into_iter().flatten().any(|(until, _)| now < until)
    }

    /// Starts a fault that affects later jobs. Bit rot affects stored data, not the device.
    pub(crate) fn inject(&mut self, fault: &DiskFault, until: Time, rule: u16) {
        match fault {
            DiskFault::Lies => self.fake_syncs = Some((until, rule)),
            DiskFault::Full => self.full = Some((until, rule)),
            DiskFault::Slow(factor) => self.slow = Some((until, rule, *factor)),
            DiskFault::Misdirects => self.misdirected_by = Some(rule),
            DiskFault::Rots { .. } => unreachable!("not a fault of the device"),
        }
    }

    /// Queues a job. Returns its completion time, and the fault rule that slowed it down.
    #[inline]
    pub(crate) fn enqueue(&mut self, now: Time, duration: Duration) -> (Time, Option<u16>) {
        let slow = self.slow.filter(|&(until, ..)| now < until);
        let duration = slow.map_or(duration, |(.., factor)| duration * u64::from(factor));
        self.free_at = self.free_at.max(now) + duration;
        (self.free_at, slow.map(|(_, rule, _)| rule))
    }

    pub(crate) fn start_read(&mut self) -> AsyncJob {
        self.reads += 1;
        AsyncJob::Read(self.reads)
    }

    pub(super) fn complete_read(&mut self, nth: u32) {
        debug_assert!(nth <= self.reads, "a read completes after it has started");
        self.reads_done = nth;
    }

    pub(super) fn is_read_done(&self, nth: u32) -> bool {
        nth <= self.reads_done
    }

    /// Returns the end time of the active disk-full fault and the fault rule that injected it.
    pub(crate) fn full_until(&self, now: Time) -> Option<(Time, u16)> {
        self.full.filter(|&(until, _)| now < until)
    }

    /// Returns the fault rule that currently makes the disk acknowledge syncs without persisting.
    #[inline]
    pub(super) fn fake_sync_rule(&self, now: Time) -> Option<u16> {
        self.fake_syncs.filter(|&(until, _)| now < until).map(|(_, rule)| rule)
    }

    /// Returns the fault rule whose falsely acknowledged syncs have left data in the drive's
    /// volatile cache.
    pub(super) fn faked_by(&self) -> Option<u16> {
        self.faked_by
    }

    #[inline]
    pub(super) fn set_faked_by(&mut self, rule: Option<u16>) {
        self.faked_by = rule;
    }

    /// Applies a pending misdirected write if `misdirect` succeeds. Returns its fault rule.
    pub(super) fn take_misdirection(&mut self, misdirect: impl FnOnce() -> bool) -> Option<u16> {
        self.misdirected_by.take_if(|_| misdirect())
    }
}
