//! Performs the calls of a disk handle as effects, after their handler has returned.
//!
//! ```text
//!   a change ──▶ the page cache      a sync ──▶ the device ──▶ succeeds or fails, as the call was told
//!   a stop   ──▶ a crash, with the downtime of the fault that caused the error
//! ```
//!
//! The code has already seen each result, so a fault that arrives now affects only later calls.

use super::{
    device::{FileEffect, SyncTarget},
    disk::{FileId, FileName, OpenFile},
    outcome::ShortWrite,
};
use crate::{
    base::draws::below,
    engine::{
        faults::{
            SurvivingData,
            pending::{PendingCrash, PendingSyncFailure},
            script::ChoiceKind,
        },
        prelude::*,
        sim::{
            effects::{HandlerFlow, UNNAMED_STEP},
            node::FORCING,
        },
    },
};
use serde::Serialize;
use std::{fmt, ops::Range};

/// What a handle's sync covers.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub(crate) enum CalledSync {
    /// All directories.
    Names,
    File(FileSync),
    Directory(OpenFile),
    /// All files and directories, as for `syncfs`.
    All,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub(crate) struct FileSync {
    pub(crate) file: OpenFile,
    /// The whole pages to which it is limited, as for `msync` and `O_DSYNC`.
    pub(crate) pages: Option<Range<u32>>,
    pub(crate) scope: SyncScope,
}

/// The metadata that the sync of a file writes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
pub(crate) enum SyncScope {
    /// Only what is needed to read the data, as for `fdatasync`.
    Data,
    /// All of it, as for `fsync`. A link, a rename and a removal change the inode too.
    Inode,
}

impl CalledSync {
    /// Returns the file to which it is limited.
    pub(super) fn file(&self) -> Option<FileId> {
        let Self::File(sync) = self else { return None };
        Some(sync.file.id)
    }

    pub(super) fn directory(&self) -> Option<FileId> {
        let Self::Directory(directory) = self else { return None };
        Some(directory.id)
    }
}

impl fmt::Display for CalledSync {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Names => SyncTarget::Directory.fmt(f),
            Self::File(FileSync { file, pages: None, .. }) => file.name.fmt(f),
            Self::File(FileSync { file, pages: Some(pages), .. }) => {
                write!(f, "{}[{pages:?}]", file.name)
            }
            Self::All => f.write_str("all files"),
            Self::Directory(directory) => write!(f, "the directory {}", directory.name),
        }
    }
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub(crate) enum HandleEffect {
    Change(FileEffect),
    Sync {
        target: CalledSync,
        fails: bool,
    },
    /// A file could not grow, or be created.
    NoSpace(FileName),
    /// The process ends because of an error.
    Stop,
    /// A full disk has taken only a part of the preceding write.
    ShortWrite(ShortWrite),
    /// The process closes its storage engine, and will open it again.
    Close,
    /// A further page that has changed in a map since the last call. The order of such stores is
    /// unknown, so no crash falls between them.
    FurtherStore(FileEffect),
    /// The process gets the request `admin NAME`.
    Admin(&'static str),
}

impl HandleEffect {
    /// Returns whether the process can do this before a preceding write has visibly returned.
    pub(crate) fn may_interrupt_write(&self) -> bool {
        matches!(self, Self::Change(FileEffect::WriteOpen(..)) | Self::Sync { .. })
    }
}

impl fmt::Display for HandleEffect {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Change(effect) | Self::FurtherStore(effect) => effect.fmt(f),
            Self::Sync { target, .. } => write!(f, "syncs {target}"),
            Self::ShortWrite(write) => write!(f, "has written {}: the disk is full", write.noun()),
            Self::NoSpace(name) => write!(f, "cannot extend {name}: the disk is full"),
            Self::Close => f.write_str("closes its engine"),
            Self::Admin(name) => write!(f, "gets the request `admin {name}`"),
            Self::Stop => f.write_str("stops after an error of its disk"),
        }
    }
}

/// The state that a node's calls leave between handlers.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct CallState {
    /// The number of syncs that succeed before the pending failure, once it is drawn.
    pub(crate) syncs_before_failure: Option<u32>,
    /// Whether the sync in flight fails, if a handle has called it.
    pub(crate) is_sync_failing: Option<bool>,
    /// The faults that have failed a call of this process. A full disk has its end and its rule.
    pub(crate) failed_sync: Option<PendingSyncFailure>,
    pub(crate) full: Option<(Time, u16)>,
    /// The fault rule that has misdirected a write, or whose bit rot a read has met. It outlasts a crash.
    pub(crate) damaged_by: Option<u16>,
}

impl CallState {
    /// Returns whether a fault explains an error of the node's storage code.
    pub(crate) fn has_fault(&self) -> bool {
        self.failed_sync.is_some() || self.full.is_some() || self.damaged_by.is_some()
    }

    pub(super) fn end_process(&mut self) {
        self.is_sync_failing = None;
        self.failed_sync = None;
        self.full = None;
    }
}

impl Core {
    pub(crate) fn perform_call(&mut self, node: NodeId, effect: HandleEffect) -> HandlerFlow {
        match effect {
            HandleEffect::Change(change) | HandleEffect::FurtherStore(change) => {
                self.trace_file_effect(node, &change);
                let stamp = self.stamp();
                self.storage(node).disk_mut().apply(&change, stamp);
                HandlerFlow::Continue
            }
            HandleEffect::Sync { target, fails } => self.start_called_sync(node, &target, fails),
            HandleEffect::NoSpace(_) | HandleEffect::ShortWrite(_) => {
                self.record_full_disk(node);
                let ends = (node.into(), node.into());
                self.trace_event(TraceKind::FileWrite, ends, u16::MAX, 0, || effect.to_string());
                if let HandleEffect::ShortWrite(write) = effect {
                    self.record_short_write(write);
                }
                if let Some((_, rule)) = self.storage(node).calls.full {
                    self.count_fault_effect(rule);
                }
                HandlerFlow::Continue
            }
            HandleEffect::Close => {
                let event = self
                    .trace_file_event(node, TraceKind::FileWrite, u16::MAX, || effect.to_string());
                if self.observer.is_recording() {
                    self.observer.trace_mut().details_mut().closes.push(event);
                }
                HandlerFlow::Continue
            }
            HandleEffect::Admin(name) => {
                let event = self
                    .trace_file_event(node, TraceKind::FileWrite, u16::MAX, || effect.to_string());
                if self.observer.is_recording() {
                    self.observer.trace_mut().details_mut().admin_requests.push((event, name));
                }
                HandlerFlow::Continue
            }
            HandleEffect::Stop => {
                let crash = self.crash_after_error(node);
                self.runtime(node).set_pending_crash(Some(crash));
                HandlerFlow::Crash
            }
        }
    }

    fn start_called_sync(&mut self, node: NodeId, target: &CalledSync, fails: bool) -> HandlerFlow {
        self.runtime(node).status |= FORCING;
        self.trace_file_event(node, TraceKind::Sync, UNNAMED_STEP, || target.to_string());
        let storage = self.storage(node);
        storage.calls.is_sync_failing = Some(fails);
        let job = match target.file() {
            Some(file) => AsyncJob::File(file, storage.disk().written(file)),
            None => AsyncJob::Directory(storage.disk().changed()),
        };
        self.start_sync_of(node, job, UNNAMED_STEP, Some(target));
        HandlerFlow::Wait(job, u16::MAX)
    }

    /// Lets the kill of a process cut its latest write. Its syncs must have been cancelled.
    pub(crate) fn cut_killed_write(&mut self, node: NodeId, was_in_handler: bool) {
        let cuts = u64::from(self.storage(node).disk().cut_count());
        if cuts > 0 && was_in_handler {
            // Half of the kills come after the write, so that they still test what follows it.
            let draw = |random| (below(random, 2 * cuts) + 1).saturating_sub(cuts);
            let pages = self.choose_cut(cuts + 1).unwrap_or_else(|| {
                self.draw_choice(node, "pages before the kill", Topic::NONE, ChoiceKind::Free, draw)
            });
            if pages > 0 {
                let disk = self.storage(node).disk_mut();
                let (file, range, end) = disk.cut_last_write(pages.min(cuts) as u32);
                let write = ShortWrite { file: file.name, range, end, is_killed: true };
                let text = || format!("has written {} when it is killed", write.noun());
                self.trace_file_event(node, TraceKind::FileWrite, u16::MAX, text);
                self.record_short_write(write);
            }
        }
        let disk = self.storage(node).disk_mut();
        disk.finish_write();
        if disk.has_handle {
            disk.free_unlinked_files();
        }
    }

    /// Records the write whose event has just been traced.
    fn record_short_write(&mut self, write: ShortWrite) {
        if self.observer.is_recording() {
            let trace = self.observer.trace_mut();
            let event = trace.latest();
            trace.details_mut().short_writes.push((event, write));
        }
    }

    /// Ends a sync whose call has returned an error, and performs what the code did next.
    pub(crate) fn fail_called_sync(&mut self, node: NodeId, job: AsyncJob) {
        self.fail_sync(node, job);
        self.storage(node).ignore_failed_sync(job);
        if let Some(failure) = self.storage(node).calls.failed_sync {
            self.count_fault_effect(failure.rule);
        }
        self.resume_parked(node, AsyncJob::Resume);
    }

    /// Returns the crash of a process that stops because of an error.
    fn crash_after_error(&mut self, node: NodeId) -> PendingCrash {
        let calls = self.storage(node).calls;
        if let Some(failure) = calls.failed_sync {
            let mut crash = self.crash_after_failed_sync(failure);
            if !self.setup.crash_model.states_failed_sync {
                crash.mode = CrashMode::KeepCache;
            }
            return crash;
        }
        // Damaged files need an operator, so only the quiet tail starts the node again.
        let fault = calls.full.or(calls.damaged_by.map(|rule| (Time::MAX, rule)));
        let (until, rule) = fault.expect("a node stops only for an error that a fault explains");
        self.process_crash_until(until, rule)
    }

    /// Returns a crash of the process alone, which lasts as long as a fault of its disk.
    pub(super) fn process_crash_until(&self, until: Time, rule: u16) -> PendingCrash {
        PendingCrash {
            rule,
            effects_left: 0,
            at_end: true,
            surviving: SurvivingData::default(),
            injection_key: 0,
            handler: None,
            downtime: (until < Time::MAX).then(|| until.saturating_since(self.now())),
            mode: CrashMode::KeepCache,
        }
    }
}
