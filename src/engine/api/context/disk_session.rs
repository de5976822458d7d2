//! The handlers of a node that has a disk handle.
//!
//! ```text
//!   begin ──▶ every effect is deferred, after the calls made so far ──▶ end ──▶ all are performed
//! ```
//!
//! A handle cannot reach its `Ctx`, so its calls collect in a session. Deferring all other effects puts
//! both in order, and costs the handlers of other nodes nothing.

use super::{AwaitedJob, Ctx, EffectMode};
use crate::{
    base::{draws::below, symbol::intern},
    engine::{
        api::disk_handle::DiskHandle,
        faults::{FaultAction, script::ChoiceKind},
        prelude::*,
        sim::{
            deferred_effect::WaitScope, limits::MemoryLimit, payloads::RecordSlot, progress::Place,
        },
        storage::{
            calls::HandleEffect,
            device::FailedSync,
            disk::{Disk, FileName, FileTree, Preview},
            session::{self, Faults, Owner, Session},
        },
    },
};
use std::fmt::Display;

/// The message of the panic with which the model checker refuses a shared engine.
pub(crate) const HANDLE_IS_SHARED: &str = "`explore` copies nodes, but the copies of this node share an open file, as they do behind an \
     `Arc`: wrap the storage engine in `Replayable`, or use `matrix` and `sweep`";

/// A random failure skips fewer syncs than this, so that it also reaches the later ones of a handler.
const SKIPPED_SYNCS_BOUND: u64 = 4;
/// A write that a full disk cuts short gets fewer new blocks than this.
const FREE_BLOCKS_BOUND: u64 = 16;

impl<P: Protocol> Ctx<'_, P> {
    /// Returns a handle to the node's disk, which the node can keep and pass to a storage engine. From
    /// now on, the node handles no event while one of its handlers waits for the disk.
    pub fn disk(&mut self) -> DiskHandle {
        if !self.has_session {
            self.core.has_sessions = true;
            self.core.has_prologue = true;
            self.core.storage(self.me).disk_mut().has_handle = true;
            self.begin_session();
        }
        DiskHandle { owner: self.owner() }
    }

    /// Ends the process after the effects so far, as a server does when its storage engine returns an
    /// error. It restarts after the `down` of a failed sync, or when a full disk has space again.
    /// A node that has read damaged data stays down.
    ///
    /// # Panics
    /// If no fault of the disk explains the error. It is then a bug of the storage code.
    #[track_caller]
    pub fn stop_on_error(&mut self, error: impl Display) {
        assert!(self.stop_if_disk_has_failed(), "{error}");
    }

    /// Like [`Ctx::stop_on_error`], but returns `false` instead of panicking.
    pub(crate) fn stop_if_disk_has_failed(&mut self) -> bool {
        let has_failed = self.has_disk_failed();
        if has_failed {
            self.defer(Effect::Call(Box::new(HandleEffect::Stop)));
        }
        // At the limit, the run ends without a verdict.
        has_failed || current(|session| session.incidents.exceeds_limit)
    }

    /// Returns whether a fault of the disk has reached this process.
    pub(crate) fn has_disk_failed(&mut self) -> bool {
        self.disk();
        let incidents = current(|session| session.incidents);
        incidents.has_failed_sync
            || incidents.has_lacked_space
            || current(|session| !session.exposed_rules.is_empty())
            || self.core.storage(self.me).calls.has_fault()
    }

    /// Returns whether the scenario can cut the power of a node, and not only end its process.
    pub(crate) fn may_lose_power(&self) -> bool {
        let setup = &self.core.setup;
        let cuts_power = |action: &FaultAction| matches!(action, FaultAction::Crash { disk, .. } if *disk != CrashMode::KeepCache);
        setup.chaos.is_some() || setup.rules.iter().any(|rule| cuts_power(&rule.what))
    }

    /// Adds the event that the node closes its storage engine.
    pub(crate) fn announce_close(&mut self) {
        self.defer(Effect::Call(Box::new(HandleEffect::Close)));
    }

    /// Gives the node's disk a durable copy of these files, if it is new or has been wiped. That is no
    /// effect, so no trace shows it and no fault reaches it. Call it in a boot, before any use of the disk.
    pub(crate) fn install_files(&mut self, files: &FileTree) {
        if !self.has_session && self.core.storage(self.me).disk().is_unused() {
            self.core.storage(self.me).disk_mut().install(files);
        }
    }

    /// Adds the event that the node's program gets the request `admin NAME`.
    pub(crate) fn announce_admin(&mut self, name: &str) {
        self.defer(Effect::Call(Box::new(HandleEffect::Admin(intern(name)))));
    }

    /// Returns all files and directories of the node, for the folder of a traced program.
    pub(crate) fn files_for_boot(&mut self) -> FileTree {
        self.disk();
        current(Session::copy_tree)
    }

    /// Tells stories that this handler's traced program has read these files. That is no effect.
    pub(crate) fn note_opened_files(&mut self, paths: &[String]) {
        if self.core.observer.is_recording() {
            let reads: Vec<_> = paths.iter().map(|path| (FileName::of_path(path), 0..0)).collect();
            self.core.record_reads(self.me, &reads);
        }
    }

    /// Tells stories what this handler's traced program has written to its standard error.
    pub(crate) fn note_error_output(&mut self, text: &str) {
        if self.core.observer.is_recording() && !text.is_empty() {
            let output = (self.core.cause, self.me, text.to_owned());
            self.core.observer.trace_mut().details_mut().error_output.push(output);
        }
    }

    /// Appends a record that is durable at once, and that no trace shows. It is for what a test
    /// expects of the node, which is no part of the simulated system.
    pub(crate) fn remember(&mut self, record: P::Record) {
        let slot = RecordSlot(self.core.payloads.records.put(record));
        if self.begin_effect() {
            self.core.remember(self.me, slot);
        } else {
            self.defer(Effect::Remember(slot));
        }
    }

    /// Calls `read` with the node's disk, wherever that is.
    pub(crate) fn with_disk<T>(&mut self, read: impl FnOnce(&Disk) -> T) -> T {
        match self.has_session {
            true => current(|session| read(&session.disk)),
            false => read(self.core.storage(self.me).disk()),
        }
    }

    /// Prepares the handler of a node that has a disk handle, or runs handlers concurrently.
    #[cold]
    #[inline(never)]
    pub(crate) fn run_prologue(&mut self, handler: &'static str, event_key: u64) {
        self.core.announce(Place::Handler(handler), Some(self.me));
        if let Some(job) = self.core.begin_concurrent_handler(self.me, event_key) {
            self.defer_until(job);
        }
        if self.core.storage(self.me).disk().has_handle {
            self.begin_session();
        }
    }

    pub(crate) fn has_disk_session(&self) -> bool {
        self.has_session
    }

    fn owner(&mut self) -> Owner {
        Owner { node: self.me, incarnation: self.core.runtime(self.me).incarnation }
    }

    fn begin_session(&mut self) {
        if self.mode != EffectMode::Crashed && self.force.is_none() {
            self.mode = EffectMode::Parked;
            self.force = Some(AwaitedJob { job: AsyncJob::Resume, step: 0, label: u16::MAX });
        }
        self.wait_scope = WaitScope::Node;
        self.has_session = true;

        let faults = self.disk_faults();
        let reverts = self.core.setup.geometry.failed_sync == FailedSync::ReadAsOld;
        let stamp = self.core.stamp();
        let owner = self.owner();
        let is_recorded = self.core.observer.is_recording();
        let runtime = self.core.runtime(self.me);
        let mut disk = std::mem::take(runtime.storage.disk_mut());
        disk.rules = stamp.rules;
        disk.finish_write();
        if runtime.deferred.is_empty() {
            disk.free_unlinked_files();
        }
        let mut preview = match reverts && faults.syncs_before_failure.is_some() {
            true => Preview::reverting(&disk, stamp),
            false => Preview::new(),
        };
        for change in runtime.deferred.iter().filter_map(Effect::file_change) {
            preview.apply(&mut disk, change);
        }
        session::begin(owner, disk, preview, faults, is_recorded);
    }

    fn disk_faults(&mut self) -> Faults {
        let now = self.core.now();
        let is_full = self.core.storage(self.me).device().full_until(now).is_some();
        let mut free_blocks = 0;
        if is_full && self.core.setup.crash_model.rules.is_real() {
            let draw = |random| below(random, FREE_BLOCKS_BOUND);
            free_blocks =
                self.draw_choice("free blocks", Topic::NONE, ChoiceKind::Free, draw) as u32;
        }

        let storage = self.core.storage(self.me);
        let Some(failure) = storage.pending_sync_failure() else {
            return Faults { syncs_before_failure: None, is_full, free_blocks };
        };

        let syncs = storage.calls.syncs_before_failure.unwrap_or_else(|| {
            let is_random = self.core.setup.rules[usize::from(failure.rule)].when.is_random()
                || self.core.faults.is_chaos(failure.rule);
            let draw = |random| if is_random { below(random, SKIPPED_SYNCS_BOUND) } else { 0 };
            self.draw_choice("syncs before the failure", Topic::NONE, ChoiceKind::Free, draw) as u32
        });
        Faults { syncs_before_failure: Some(syncs), is_full, free_blocks }
    }

    /// Defers the calls that the handles have made since the last effect.
    #[cold]
    #[inline(never)]
    pub(super) fn defer_calls(&mut self) {
        for effect in current(|session| std::mem::take(&mut session.effects)) {
            self.push_deferred(Effect::Call(Box::new(effect)));
        }
    }

    /// Takes the disk back from the session, if the handler has one.
    #[inline]
    pub(crate) fn end_session(&mut self) {
        if self.has_session {
            self.close_session();
        }
    }

    /// Ends the session, and returns its calls for the caller to perform.
    pub(crate) fn end_session_with_calls(&mut self) -> Vec<HandleEffect> {
        let effects = current(|session| std::mem::take(&mut session.effects));
        self.close_session();
        effects
    }

    #[cold]
    #[inline(never)]
    fn close_session(&mut self) {
        self.defer_calls();
        let Session { disk, faults, incidents, exposed_rules, reads, .. } =
            session::end().expect("the handler has a session");
        self.core.record_reads(self.me, reads.as_deref().unwrap_or_default());
        let now = self.core.now();
        let storage = self.core.storage(self.me);
        *storage.disk_mut() = disk;
        storage.calls.syncs_before_failure = faults.syncs_before_failure;
        if incidents.has_failed_sync {
            storage.calls.failed_sync = storage.take_sync_failure(AsyncJob::Resume);
        }
        if incidents.has_lacked_space {
            storage.calls.full = storage.device().full_until(now);
        }

        storage.calls.damaged_by = exposed_rules.last().copied().or(storage.calls.damaged_by);
        exposed_rules.into_iter().for_each(|rule| self.core.count_fault_effect(rule));
        if incidents.exceeds_limit {
            self.stop_at(MemoryLimit::Disk);
        }
        let is_copy = self.core.untimed_capture().is_some();
        assert!(!(is_copy && incidents.has_reused_handle), "{HANDLE_IS_SHARED}");
    }
}

/// Calls `visit` with the session of the running handler, which must have one.
pub(super) fn current<T>(visit: impl FnOnce(&mut Session) -> T) -> T {
    session::with_current(visit).expect("the handler has a session")
}
