//! One node's storage: its log, its raw files and the device that they share.
//!
//! ```text
//!   log ───force───┐
//!   files ──sync───┴──▶ device ──complete_job──▶ stable, or the drive cache if the sync is faked
//! ```
//!
//! This is the part of a node that outlives a crash. It knows nothing about events: the caller
//! schedules each job's completion, and counts the effects of the fault rules returned here.

use super::{
    calls::CallState,
    device::{DiskDevice, FailedSync},
    disk::{Disk, Stamp},
    log::{Log, WriteMode},
};
use crate::{
    base::ids::Lsn,
    engine::{faults::pending::PendingSyncFailure, prelude::*, sim::payloads::RecordSlot},
};
use std::fmt::Debug;

/// The hash, type and event of a log record awaiting fsync, used to seed the flush's random draws
/// and to match fault rules.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct ForcedRecord {
    pub(crate) digest: u64,
    pub(crate) label: u16,
    pub(crate) event: EventId,
}

/// One node's log, files and device, with their active faults.
#[derive(Clone, Debug)]
pub(crate) struct NodeStorage {
    log: Log<RecordSlot>,
    disk: Disk,
    device: DiskDevice,
    /// Whether a log flush is in flight. There is at most one.
    is_flushing: bool,
    last_forced: ForcedRecord,
    /// The active disk stall's end time and the fault rule that injected it.
    stall: Option<(Time, u16)>,
    sync_failure: Option<PendingSyncFailure>,
    /// The fault rule and the injection key of a crash that interrupts the sync in flight.
    crash_in_sync: Option<(u16, u64)>,
    pub(crate) calls: CallState,
    /// The number of times the disk was wiped.
    wipes: u16,
}

impl NodeStorage {
    pub(crate) fn new() -> Self {
        Self {
            log: Log::new(),
            disk: Disk::default(),
            device: DiskDevice::default(),
            is_flushing: false,
            last_forced: ForcedRecord::default(),
            stall: None,
            sync_failure: None,
            crash_in_sync: None,
            calls: CallState::default(),
            wipes: 0,
        }
    }

    pub(crate) fn reset(&mut self) {
        self.log.clear();
        self.disk.clear();
        self.device = DiskDevice::default();
        self.crash_in_sync = None;
        self.calls = CallState::default();
        (self.is_flushing, self.stall, self.sync_failure, self.wipes) = (false, None, None, 0);
    }

    #[inline]
    pub(crate) fn log(&self) -> &Log<RecordSlot> {
        &self.log
    }

    #[inline]
    pub(crate) fn log_mut(&mut self) -> &mut Log<RecordSlot> {
        &mut self.log
    }

    #[inline]
    pub(crate) fn disk(&self) -> &Disk {
        &self.disk
    }

    #[inline]
    pub(crate) fn disk_mut(&mut self) -> &mut Disk {
        &mut self.disk
    }

    #[inline]
    pub(crate) fn device(&self) -> &DiskDevice {
        &self.device
    }

    #[inline]
    pub(super) fn device_mut(&mut self) -> &mut DiskDevice {
        &mut self.device
    }

    /// Appends a forced record and returns its position.
    #[inline]
    pub(crate) fn append_forced(&mut self, record: RecordSlot, forced: ForcedRecord) -> Lsn {
        self.last_forced = forced;
        self.log.append(record, WriteMode::Forced, forced.event)
    }

    /// Appends a record to a log that has only such records, and makes it durable.
    pub(crate) fn append_durable(&mut self, record: RecordSlot, event: EventId) {
        let position = self.log.append(record, WriteMode::Unforced, event);
        self.log.mark_durable(position);
    }

    /// Starts a flush of the whole log. Returns its job and the latest forced record, or `None` if
    /// a flush is already in flight.
    #[inline]
    pub(crate) fn start_flush(&mut self) -> Option<(AsyncJob, ForcedRecord)> {
        let was_flushing = std::mem::replace(&mut self.is_flushing, true);
        (!was_flushing).then(|| (AsyncJob::Log(self.log.end()), self.last_forced))
    }

    /// Returns whether a disk job has completed.
    #[inline]
    pub(crate) fn is_job_done(&self, job: AsyncJob) -> bool {
        match job {
            AsyncJob::Log(position) => position <= self.log.durable(),
            AsyncJob::File(file, position) => position <= self.disk.synced(file),
            AsyncJob::Directory(position) => position <= self.disk.changes_synced(),
            AsyncJob::Read(nth) => self.device.is_read_done(nth),
            AsyncJob::Resume | AsyncJob::Handler(_) => unreachable!("not a disk job"),
        }
    }

    /// Returns whether a sync is still in flight, which includes one that is about to fail.
    pub(crate) fn is_sync_in_flight(&self, job: AsyncJob) -> bool {
        match job {
            AsyncJob::File(file, _) => self.disk.is_syncing(file),
            AsyncJob::Directory(_) => self.disk.is_directory_syncing(),
            _ => false,
        }
    }

    /// Applies a completed disk job. A falsely acknowledged sync reaches only the drive cache.
    /// Returns the fault rule that misdirected a write, if any.
    pub(super) fn complete_job(&mut self, job: AsyncJob, now: Time) -> Option<u16> {
        let faked_by = self.device.fake_sync_rule(now);
        match (faked_by, job) {
            (_, AsyncJob::Read(_)) | (Some(_), AsyncJob::Directory(_)) => {}
            (Some(_), _) => self.device.set_faked_by(faked_by),
            (None, _) => self.flush_drive_cache(), // Older data is written first.
        }
        match job {
            AsyncJob::Log(position) => {
                self.is_flushing = false;
                match faked_by {
                    Some(_) => self.log.fake_durable(position),
                    None => self.log.mark_durable(position),
                }
            }
            AsyncJob::File(file, position) if faked_by.is_some() => {
                self.disk.fake_sync(file, position);
            }
            AsyncJob::File(file, position) => {
                let misdirected_by = self.device.take_misdirection(|| self.disk.misdirect(file));
                self.disk.complete_sync(file, position);
                self.calls.damaged_by = misdirected_by.or(self.calls.damaged_by);
                return misdirected_by;
            }
            AsyncJob::Directory(position) => {
                let mut misdirected_by = None;
                for (file, written) in self.disk.take_synced_with_names() {
                    let rule = self.complete_job(AsyncJob::File(file, written), now);
                    misdirected_by = misdirected_by.or(rule);
                }
                self.disk.complete_directory_sync(position);
                return misdirected_by;
            }
            AsyncJob::Read(nth) => self.device.complete_read(nth),
            AsyncJob::Resume | AsyncJob::Handler(_) => unreachable!("not a disk job"),
        }
        None
    }

    /// Persists the drive's volatile cache, as every real flush does.
    fn flush_drive_cache(&mut self) {
        self.disk.flush_drive_cache();
        self.log.mark_durable(self.log.durable());
        self.device.set_faked_by(None);
    }

    /// Fails a force or sync, and marks its data clean.
    pub(crate) fn fail_job(&mut self, job: AsyncJob, mode: FailedSync, stamp: Stamp) {
        match (job, mode) {
            (AsyncJob::Log(_), FailedSync::LostWithTheNode) => {}
            (AsyncJob::Log(_), FailedSync::ReadAsNew) => self.log.leave_gap(),
            (AsyncJob::Log(_), FailedSync::ReadAsOld) => _ = self.log.crash_keeping(0),
            (AsyncJob::File(file, _), _) => self.disk.fail_sync(file, mode, stamp),
            (AsyncJob::Directory(_), _) => {
                for (file, written) in self.disk.take_synced_with_names() {
                    self.disk.fail_sync(file, mode, stamp);
                    self.disk.ignore_failed_sync(file, written);
                }
                self.disk.fail_directory_sync(mode);
            }
            _ => unreachable!("only forces and syncs fail"),
        }
    }

    /// Treats a failed sync as successful.
    pub(crate) fn ignore_failed_sync(&mut self, job: AsyncJob) {
        match job {
            AsyncJob::File(file, position) => self.disk.ignore_failed_sync(file, position),
            AsyncJob::Directory(position) => self.disk.ignore_failed_directory_sync(position),
            _ => unreachable!("only a file or directory sync can be ignored"),
        }
    }

    /// Makes the next force or sync fail.
    pub(crate) fn inject_sync_failure(&mut self, failure: PendingSyncFailure) {
        self.sync_failure = Some(failure);
        self.calls.syncs_before_failure = None;
    }

    pub(crate) fn pending_sync_failure(&self) -> Option<PendingSyncFailure> {
        self.sync_failure
    }

    /// Returns whether the sync in flight would fail if it ended now.
    pub(crate) fn may_fail_sync(&self) -> bool {
        self.calls.is_sync_failing.unwrap_or(self.has_sync_failure())
    }

    /// Makes a crash interrupt the force or sync that is starting.
    pub(crate) fn inject_crash_in_sync(&mut self, rule: u16, injection_key: u64) {
        self.crash_in_sync = Some((rule, injection_key));
    }

    /// Takes that crash, unless the job is a read.
    #[inline]
    pub(crate) fn take_crash_in_sync(&mut self, job: AsyncJob) -> Option<(u16, u64)> {
        self.crash_in_sync.take_if(|_| !matches!(job, AsyncJob::Read(_)))
    }

    pub(crate) fn has_sync_failure(&self) -> bool {
        self.sync_failure.is_some()
    }

    /// Takes the injected failure, if it applies to this job. Reads never fail.
    #[inline]
    pub(crate) fn take_sync_failure(&mut self, job: AsyncJob) -> Option<PendingSyncFailure> {
        self.sync_failure.take_if(|_| !matches!(job, AsyncJob::Read(_)))
    }

    pub(crate) fn inject_stall(&mut self, until: Time, rule: u16) {
        self.stall = Some((until, rule));
    }

    /// Returns the active stall's end time and the fault rule that injected it.
    #[inline]
    pub(crate) fn stalled_until(&self, now: Time) -> Option<(Time, u16)> {
        self.stall.filter(|&(until, _)| now < until)
    }

    /// Returns whether [`Self::repair`] would end a fault.
    pub(crate) fn has_active_fault(&self, now: Time) -> bool {
        self.stalled_until(now).is_some()
            || self.sync_failure.is_some()
            || self.device.has_active_fault(now)
    }

    /// Clears all active faults. Damage to stored data remains.
    pub(crate) fn repair(&mut self) {
        (self.stall, self.sync_failure) = (None, None);
        self.device.repair();
    }

    /// Abandons the jobs of a crashed process.
    pub(crate) fn drop_queued_work(&mut self, now: Time) {
        self.is_flushing = false;
        self.crash_in_sync = None;
        self.calls.end_process();
        self.device.drop_queued_work(now);
    }

    /// Applies a crash of the process alone. Raw files keep their unsynced data in the page cache.
    /// The log is synced, as its recovery would do before the replay: a protocol cannot tell which
    /// replayed records are unsynced, and acts on all of them.
    pub(crate) fn crash_process(&mut self, now: Time) {
        self.disk.crash_process();
        let job = AsyncJob::Log(self.log.end());
        if !self.is_job_done(job) {
            self.complete_job(job, now);
        }
    }

    /// Replaces the disk with an empty one.
    pub(crate) fn wipe(&mut self) {
        self.log.wipe();
        self.disk.clear();
        self.calls.damaged_by = None;
        self.wipes += 1;
    }

    pub(crate) fn wipes(&self) -> u16 {
        self.wipes
    }

    /// Restores the number of wipes, for a replay.
    pub(crate) fn set_wipes(&mut self, wipes: u16) {
        self.wipes = wipes;
    }

    pub(crate) fn assert_invariants(&self) {
        self.log.assert_invariants();
    }
}
