//! Starts and completes disk jobs, and performs file operations.
//!
//! ```text
//!   sync · read ──▶ triggers ──▶ draw the latency ──▶ device queue ──▶ DiskDone ──▶ apply
//! ```
//!
//! These functions connect a node's storage with the scheduler, the fault rules and the trace.

use super::{
    calls::CalledSync,
    device::{FileEffect, SyncTarget},
    disk::{FileId, FileName, SECTOR_BYTES, TransferExtent},
    outcome::FileChange,
};
use crate::{
    base::{digest::digest, draws::below},
    engine::{
        faults::{DiskFault, injection::MessageFaults, script::DelaySource},
        observe::trace::details::EntryDetails,
        prelude::*,
        sim::{deferred_effect::WaitScope, effects::HandlerFlow, node::PAUSED},
    },
};

impl Core {
    pub(crate) fn is_job_done(&mut self, node: NodeId, job: AsyncJob) -> bool {
        let runtime = self.runtime(node);
        match job {
            AsyncJob::Resume => runtime.status & PAUSED == 0,
            AsyncJob::Handler(nth) => !runtime.running_handlers.contains(&nth),
            _ => runtime.storage.is_job_done(job),
        }
    }

    /// Requests a sync of everything written so far, and makes later effects wait for it.
    pub(crate) fn sync(
        &mut self,
        node: NodeId,
        step: u16,
        target: SyncTarget,
        scope: WaitScope,
    ) -> HandlerFlow {
        match self.reach_step(node, step) {
            HandlerFlow::Continue => {}
            HandlerFlow::Crash => return HandlerFlow::Crash,
            HandlerFlow::Wait(..) => {
                let effect = Effect::Sync(step, target, scope);
                return self.interrupt_effect(node, effect, 1, MessageFaults::default());
            }
        }
        self.trace_file_event(node, TraceKind::Sync, step, || target.to_string());
        let disk = self.storage(node).disk();
        let job = match target {
            SyncTarget::File(name) => {
                let Some(file) = disk.find(name) else { return HandlerFlow::Continue };
                AsyncJob::File(file, disk.written(file))
            }
            SyncTarget::Directory => AsyncJob::Directory(disk.changed()),
        };
        self.start_sync(node, job, step);
        HandlerFlow::Wait(job, u16::MAX)
    }

    /// Starts a sync, unless one of the same target is in flight. In that case the next sync covers
    /// all waiters.
    pub(crate) fn start_sync(&mut self, node: NodeId, job: AsyncJob, step: u16) {
        self.start_sync_of(node, job, step, None);
    }

    /// Like `start_sync`. If a handle has called it, `called` can limit it to some pages or names.
    pub(super) fn start_sync_of(
        &mut self,
        node: NodeId,
        job: AsyncJob,
        step: u16,
        called: Option<&CalledSync>,
    ) {
        let model = self.setup.geometry;
        let storage = self.storage(node);
        if storage.is_sync_in_flight(job) {
            return;
        }
        let (target_hash, duration) = match job {
            AsyncJob::File(file, _) => {
                let name = storage.disk().name_of(file);
                let extent = match called {
                    Some(CalledSync::File(sync)) => storage.disk_mut().start_file_sync(sync),
                    _ => storage.disk_mut().start_sync(file, None),
                };
                let duration = self.write_extent(node, file, extent);
                (name.map_or(file.as_u64(), FileName::draw_key), duration)
            }
            AsyncJob::Directory(_) if called == Some(&CalledSync::All) => {
                let mut duration = model.seek;
                for (file, extent) in storage.disk_mut().start_sync_of_all() {
                    duration += self.write_extent(node, file, extent);
                }
                (3, duration)
            }
            AsyncJob::Directory(_) => {
                storage.disk_mut().start_directory_sync(called.and_then(CalledSync::directory));
                (3, model.seek)
            }
            _ => unreachable!("only file and directory syncs start here"),
        };
        let job = match job {
            AsyncJob::File(file, _) => {
                AsyncJob::File(file, self.storage(node).disk().written(file))
            }
            job => job,
        };
        self.observer.counters_mut().flushes += 1;
        self.observer.counters_mut().disk.syncs += 1;
        let latest = self.observer.trace().latest();
        self.run_each_force_rules(node, target_hash, latest);
        if self.capture.is_some() && self.capture_job(job) {
            return;
        }
        let name = self.random.name_hash(node);
        let key = self.random.key(Purpose::Disk, [name, 2, target_hash, u64::from(step)]);
        let mut force = self.setup.force.sample(self.random.draw(key));
        if self.delays_are_observed() {
            force = self.resolve_delay(node, DelaySource::Sync(step), force);
        }
        self.queue_disk_job(node, job, force + duration);
    }

    /// Counts the sectors that a sync writes of a file, and returns their time.
    fn write_extent(&mut self, node: NodeId, file: FileId, extent: TransferExtent) -> Duration {
        let model = self.setup.geometry;
        let (duration, seeks) = self.storage(node).device_mut().transfer(model, file, extent);
        self.observer.counters_mut().disk.sectors_written += u64::from(extent.sectors);
        self.observer.counters_mut().disk.seeks += u64::from(seeks);
        duration
    }

    /// Queues the disk time of a read, during which the node is blocked.
    pub(crate) fn start_read(
        &mut self,
        node: NodeId,
        name: FileName,
        first: u32,
        sectors: u32,
    ) -> HandlerFlow {
        let model = self.setup.geometry;
        let Some(file) = self.storage(node).disk().find(name) else { return HandlerFlow::Continue };
        let extent =
            TransferExtent { sectors, runs: 1, first, last: first + sectors.saturating_sub(1) };
        let (duration, seeks) = self.storage(node).device_mut().transfer(model, file, extent);
        self.observer.counters_mut().disk.sectors_read += u64::from(sectors);
        self.observer.counters_mut().disk.seeks += u64::from(seeks);
        self.trace_file_event(node, TraceKind::Read, u16::MAX, || name.to_string());
        self.record_reads(node, &[(name, 0..0)]);
        let bytes = first * SECTOR_BYTES as u32..(first + sectors) * SECTOR_BYTES as u32;
        for rule in self.storage(node).disk_mut().expose_bit_flips(file, bytes) {
            self.storage(node).calls.damaged_by = Some(rule);
            self.count_fault_effect(rule);
        }
        let job = self.storage(node).device_mut().start_read();
        if !(self.capture.is_some() && self.capture_job(job)) {
            self.queue_disk_job(node, job, duration);
        }
        HandlerFlow::Wait(job, u16::MAX)
    }

    /// Appends a job to the disk's queue and schedules its completion.
    pub(crate) fn queue_disk_job(&mut self, node: NodeId, job: AsyncJob, duration: Duration) {
        let now = self.now();
        let (at, slowed_by) = self.storage(node).device_mut().enqueue(now, duration);
        if let Some(rule) = slowed_by {
            self.count_fault_effect(rule);
        }
        let incarnation = self.runtime(node).incarnation;
        self.schedule_event(at, EventClass::Disk, Event::DiskDone { node, incarnation, job });
    }

    /// Clears a node's disk faults. I/O that a disk stall was delaying completes now.
    pub(crate) fn repair_disk(&mut self, node: NodeId) {
        let now = self.now();
        let was_stalled = self.storage(node).stalled_until(now).is_some();
        self.storage(node).repair();
        if !was_stalled {
            return;
        }
        let current = (node, self.runtime(node).incarnation);
        let jobs = self.scheduler.cancel_matching(|event| match *event {
            Event::DiskDone { node, incarnation, .. } => (node, incarnation) == current,
            _ => false,
        });
        for QueuedEvent { cause, event } in jobs {
            self.schedule_with_cause(now, EventClass::Disk, event, cause);
        }
    }

    /// Applies a completed job to storage.
    pub(crate) fn apply_disk_job(&mut self, node: NodeId, job: AsyncJob) {
        let now = self.now();
        let misdirected_by = match self.records_disks() {
            true => self.complete_recorded_job(node, job),
            false => self.storage(node).complete_job(job, now),
        };
        if let Some(rule) = misdirected_by {
            self.count_fault_effect(rule);
        }
    }

    /// Fails a sync and marks its data clean.
    pub(crate) fn fail_sync(&mut self, node: NodeId, job: AsyncJob) {
        let mode = self.setup.geometry.failed_sync;
        let stamp = self.stamp();
        let is_of_all = self.storage(node).disk().is_syncing_all();
        self.record_failed_sync(node, job);
        self.storage(node).fail_job(job, mode, stamp);
        self.observer.counters_mut().disk.failed_syncs += 1;
        let target = match job {
            AsyncJob::Directory(_) if is_of_all => CalledSync::All.to_string(),
            _ => self.format_sync_target(node, job),
        };
        self.cause = self.trace_file_event(node, TraceKind::SyncFailed, u16::MAX, || target);
    }

    /// Starts the syncs that suspended handlers wait for and that are not yet in flight.
    pub(crate) fn start_waiting_syncs(&mut self, node: NodeId) {
        if self.storage(node).disk().is_unused() {
            return;
        }
        for index in 0..self.runtime(node).parked.len() {
            let parked = self.runtime(node).parked[index];
            if matches!(parked.waits_for, AsyncJob::File(..) | AsyncJob::Directory(_))
                && !self.is_job_done(node, parked.waits_for)
            {
                self.start_sync(node, parked.waits_for, parked.step);
            }
        }
    }

    /// Performs a non-blocking file operation. A write that needs space on a full disk crashes the
    /// node; a protocol can check for space first.
    pub(crate) fn apply_file_effect(&mut self, node: NodeId, effect: FileEffect) -> HandlerFlow {
        self.trace_file_effect(node, &effect);
        if let FileEffect::Write(name, offset, bytes) = &effect {
            let range = *offset..offset + bytes.len() as u32;
            let disk = self.storage(node).disk();
            let needs_space = match disk.find(*name).filter(|_| disk.rules.is_real()) {
                Some(file) => !disk.missing_blocks(file, &range).is_empty(),
                None => disk.length(*name).unwrap_or(0) < range.end,
            };
            if needs_space && !self.has_room(node) {
                return self.fail_write(node);
            }
        }
        let stamp = self.stamp();
        self.storage(node).disk_mut().apply(&effect, stamp);
        HandlerFlow::Continue
    }

    /// The effect must not have been applied yet.
    pub(super) fn trace_file_effect(&mut self, node: NodeId, effect: &FileEffect) {
        let ends = (node.into(), node.into());
        let content = match effect {
            FileEffect::WriteOpen(file, offset, bytes) if self.catalog.has_varying_bytes => {
                digest(&(file, offset, bytes.0.len())).fold.short()
            }
            _ => digest(effect).fold.short(),
        };
        self.trace_event(TraceKind::FileWrite, ends, u16::MAX, content, || effect.to_string());
        if !self.observer.is_recording() {
            return;
        }
        let write = |file, start: u32, bytes: &[u8]| FileChange::Write {
            file,
            range: start..start + bytes.len() as u32,
            name: None,
        };
        let change = match *effect {
            FileEffect::Create(name) | FileEffect::MakeDirectory(name) => FileChange::Create(name),
            FileEffect::Reserve(..) | FileEffect::Reread(..) => return,
            FileEffect::Write(name, offset, ref bytes) => {
                self.expose_write(node, name, offset, bytes);
                write(name, offset, bytes)
            }
            FileEffect::WriteOpen(file, offset, ref bytes) => write(file.name, offset, &bytes.0),
            FileEffect::SetLength(file, to) => {
                let from = self.storage(node).disk().open_length(file.id).unwrap_or(0);
                FileChange::Length { file: file.name, from, to }
            }
            FileEffect::Rename(from, to) => FileChange::Rename(from, to),
            FileEffect::Link(from, to) => FileChange::Link(from, to),
            FileEffect::Remove(name) => FileChange::Remove(name),
        };
        self.trace_details(|| EntryDetails::File(Box::new(change)));
    }

    #[cold]
    fn fail_write(&mut self, node: NodeId) -> HandlerFlow {
        let now = self.now();
        let (until, rule) =
            self.storage(node).device().full_until(now).expect("only a full disk rejects a write");
        let crash = self.process_crash_until(until, rule);
        self.runtime(node).set_pending_crash(Some(crash));
        HandlerFlow::Crash
    }

    /// Returns whether files can grow.
    pub(crate) fn has_room(&mut self, node: NodeId) -> bool {
        let now = self.now();
        let Some((_, rule)) = self.storage(node).device().full_until(now) else { return true };
        self.record_full_disk(node);
        self.count_fault_effect(rule);
        false
    }

    pub(crate) fn inject_disk_fault(
        &mut self,
        rule: u16,
        node: NodeId,
        fault: &DiskFault,
        until: Time,
    ) {
        match self.resolve_disk_fault(rule, node, fault) {
            DiskFault::Rots { file, sector: Some(sector) } => {
                let flipped = self.storage(node).disk_mut().flip_bit(file.as_deref(), sector, rule);
                if let Some((file, offset)) = flipped {
                    self.record_bit_rot(node, file, offset);
                }
            }
            fault => self.storage(node).device_mut().inject(&fault, until, rule),
        }
    }

    /// Returns a disk fault with its random parameters resolved.
    pub(crate) fn resolve_disk_fault(
        &self,
        rule: u16,
        node: NodeId,
        fault: &DiskFault,
    ) -> DiskFault {
        let DiskFault::Rots { file, sector: None } = fault else { return fault.clone() };
        let sectors =
            self.runtimes[usize::from(node.0)].storage.disk().stable_sectors(file.as_deref());
        let drawn = self.draw_param(rule, "sector");
        let sector = Some(below(drawn, u64::from(sectors.max(1))) as u32);
        DiskFault::Rots { file: file.clone(), sector }
    }

    /// Records that a crash lost data which the disk had falsely acknowledged as synced, and
    /// attributes the loss to its fault rule.
    pub(crate) fn count_fake_sync_loss(&mut self, node: NodeId) {
        if let Some(rule) = self.storage(node).device().faked_by() {
            self.count_fault_effect(rule);
        }
    }

    /// Formats the target of a sync. Returns an empty string unless the run is recorded.
    fn format_sync_target(&self, node: NodeId, job: AsyncJob) -> String {
        let disk = self.runtimes[usize::from(node.0)].storage.disk();
        match job {
            _ if !self.observer.is_recording() => String::new(),
            AsyncJob::File(file, _) => {
                disk.name_of(file).map_or_else(String::new, |n| n.to_string())
            }
            _ => SyncTarget::Directory.to_string(),
        }
    }

    pub(crate) fn trace_synced(&mut self, node: NodeId, job: AsyncJob) {
        let target = self.format_sync_target(node, job);
        self.cause = self.trace_file_event(node, TraceKind::Synced, u16::MAX, || target);
    }

    pub(super) fn trace_file_event(
        &mut self,
        node: NodeId,
        kind: TraceKind,
        label: u16,
        text: impl FnOnce() -> String,
    ) -> EventId {
        let endpoint = node.into();
        self.trace_event(kind, (endpoint, endpoint), label, 0, text)
    }
}
