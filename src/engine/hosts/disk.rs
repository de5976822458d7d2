//! The disks of hosts: a file call takes effect at once, and a sync blocks only its caller.
//!
//! ```text
//!   a change ──▶ the page cache          a sync ──▶ a queue ──▶ the device, one at a time ──▶ Synced
//!   a stalled disk ──▶ after some further calls, it holds every file call
//! ```
//!
//! A `DiskHandle` would hold a node's later effects back until its sync ends, and so hide every answer
//! that a server gives too early.

use super::{HostEvent, Hosts};
use crate::{
    base::draws::below,
    engine::{
        api::tracer::{CallResult, FileCall},
        faults::{DiskFault, script::ChoiceKind},
        prelude::*,
        sim::node::FORCING,
        storage::{calls::HandleEffect, disk::FileTree},
    },
};
use std::collections::VecDeque;

/// A random stall lets fewer file calls than this pass, so that it also falls within a series of them.
const PASSING_CALLS_BOUND: u64 = 4;
/// The downtime of a server that has exited because of damaged files, or for the first time after the
/// faults have healed.
const RESTART_DELAY: Duration = Duration::from_secs(1);
/// After so many restarts with damaged files, it stays stopped.
const RESTARTS_MAX: u32 = 3;
const DOUBLINGS_MAX: u32 = 10;

#[derive(Clone, Debug)]
enum Queued {
    Sync(HandleEffect),
    /// The end of one call, which may have had several syncs.
    Return,
}

#[derive(Clone, Debug, Default)]
pub(super) struct HostDisk {
    queue: VecDeque<Queued>,
    is_syncing: bool,
    /// The end of the latest stall, and the number of file calls that it still lets pass.
    stall: (Time, u64),
    /// The rules that may have destroyed its synced data.
    damaging_rules: Vec<u16>,
    /// Whether one of them had had an effect at the latest boot. Until a boot, the page cache hides it.
    is_damaged: bool,
    restarts: u32,
    /// The number of exits since the faults have healed, which no fault of the disk explains.
    late_exits: u32,
}

impl Core {
    fn host_disk(&mut self, node: NodeId) -> &mut HostDisk {
        &mut self.host_state().disks[usize::from(node.0)]
    }

    /// Notes that a node's process has ended, if the protocol has hosts.
    pub(in crate::engine) fn stop_host(&mut self, node: NodeId) {
        if self.hosts.is_some() {
            let disk = self.host_disk(node);
            disk.queue.clear();
            disk.is_syncing = false;
            self.notify_hosts(HostEvent::Changed(node));
        }
    }

    /// Notes a fault of a node's disk, if the protocol has hosts.
    pub(in crate::engine) fn note_host_disk_fault(
        &mut self,
        rule: u16,
        node: NodeId,
        fault: &DiskFault,
    ) {
        if self.hosts.is_some() && !matches!(fault, DiskFault::Full | DiskFault::Slow(_)) {
            self.host_disk(node).damaging_rules.push(rule);
        }
    }

    fn start_queued_sync(&mut self, node: NodeId) {
        while !self.host_disk(node).is_syncing
            && let Some(queued) = self.host_disk(node).queue.pop_front()
        {
            let Queued::Sync(effect) = queued else {
                self.notify_hosts(HostEvent::Synced(node));
                continue;
            };
            self.host_disk(node).is_syncing = true;
            self.perform_call(node, effect);
            self.runtime(node).status &= !FORCING;
        }
    }

    /// Ends the sync in flight, also on a node that is paused.
    pub(in crate::engine) fn complete_host_sync(&mut self, node: NodeId, job: AsyncJob) {
        match self.storage(node).calls.is_sync_failing.take() {
            Some(true) => self.fail_called_sync(node, job),
            _ => self.complete_disk_job(node, job),
        }
        self.host_disk(node).is_syncing = false;
        self.start_queued_sync(node);
    }
}

impl<P: Protocol> Hosts<'_, P> {
    /// Reads all files of a node, as its boot does.
    pub(crate) fn read_tree(&mut self, node: NodeId) -> FileTree {
        let mut ctx = self.node(node);
        let tree = ctx.files_for_boot();
        ctx.end_session();
        let counts = self.core.faults.rule_counts();
        let disk = self.core.host_disk(node);
        disk.is_damaged =
            disk.damaging_rules.iter().any(|rule| 0 < counts[usize::from(*rule)].effects);
        tree
    }

    /// Makes the changes of a file call, and queues its syncs.
    fn begin_call(&mut self, node: NodeId, call: &FileCall) -> CallResult {
        let mut ctx = self.node(node);
        let result = call.perform(&ctx.disk());
        for effect in ctx.end_session_with_calls() {
            match effect {
                HandleEffect::Sync { .. } => {
                    self.core.host_disk(node).queue.push_back(Queued::Sync(effect));
                }
                _ => _ = self.core.perform_call(node, effect),
            }
        }
        result
    }

    /// Performs a file call. A sync has its result at once, but its caller must wait for `Synced`.
    pub(crate) fn call_disk(&mut self, node: NodeId, call: &FileCall) -> CallResult {
        let result = self.begin_call(node, call);
        // The thread goes on after the call, so no later kill falls within it.
        self.core.storage(node).disk_mut().finish_write();

        let disk = self.core.host_disk(node);
        disk.stall.1 = disk.stall.1.saturating_sub(1);
        if call.is_sync() {
            disk.queue.push_back(Queued::Return);
            self.core.start_queued_sync(node);
        }
        result
    }

    /// Syncs all files of a node, as Linux does by itself after a while. No thread waits for that, so
    /// it leaves a faulty disk alone, whose errors the program must get.
    pub(crate) fn write_back(&mut self, node: NodeId) {
        let now = self.now();
        if self.core.runtime(node).is_down()
            || self.core.storage(node).has_active_fault(now)
            || self.has_disk_fault(node)
        {
            return;
        }
        _ = self.begin_call(node, &FileCall::SyncAll);
        self.core.start_queued_sync(node);
    }

    /// Returns the end of the stall, if a node's disk holds its next file call.
    pub(crate) fn holds_file_calls_until(&mut self, node: NodeId) -> Option<Time> {
        let now = self.now();
        let (until, rule) = self.core.storage(node).stalled_until(now)?;
        if self.core.host_disk(node).stall.0 != until {
            let is_random = self.core.setup.rules[usize::from(rule)].when.is_random()
                || self.core.faults.is_chaos(rule);
            // Half of the random stalls hold the very next call.
            let draw = |random| match is_random {
                true => below(random, 2 * PASSING_CALLS_BOUND - 2)
                    .saturating_sub(PASSING_CALLS_BOUND - 2),
                false => 0,
            };
            let passing = self.core.draw_choice(
                node,
                super::STALL_CHOICE,
                Topic::NONE,
                ChoiceKind::Free,
                draw,
            );
            self.core.host_disk(node).stall = (until, passing);
        }
        (self.core.host_disk(node).stall.1 == 0).then_some(until)
    }

    /// Counts that the stall of a node's disk keeps a thread waiting.
    pub(crate) fn count_held_call(&mut self, node: NodeId) {
        let now = self.now();
        if let Some((_, rule)) = self.core.storage(node).stalled_until(now) {
            self.core.count_fault_effect(rule);
        }
    }

    /// Returns whether a fault may have destroyed data that a node had synced.
    pub(crate) fn has_damaged_disk(&mut self, node: NodeId) -> bool {
        self.core.host_disk(node).is_damaged || 0 < self.core.storage(node).wipes()
    }

    fn has_failed_call(&mut self, node: NodeId) -> bool {
        let calls = self.core.storage(node).calls;
        calls.failed_sync.is_some() || calls.full.is_some()
    }

    /// Returns whether a fault of a node's disk explains an exit of its process.
    pub(crate) fn has_disk_fault(&mut self, node: NodeId) -> bool {
        self.has_failed_call(node) || self.has_damaged_disk(node)
    }

    /// Starts a node again whose process has exited after a fault of its disk.
    pub(crate) fn restart_after_disk_fault(&mut self, node: NodeId, how: &str) {
        if self.has_failed_call(node) {
            self.core.perform_call(node, HandleEffect::Stop);
            return self.core.crash_in_handler(node);
        }
        let disk = self.core.host_disk(node);
        if disk.restarts < RESTARTS_MAX {
            disk.restarts += 1;
            self.restart(node, RESTART_DELAY, how);
        }
    }

    /// Starts a node again when the faults heal, or after that with doubling delays.
    pub(crate) fn restart_after_exit(&mut self, node: NodeId, how: &str) {
        let now = self.now();
        let downtime = match self.core.setup.heal_at.filter(|heal_at| now < *heal_at) {
            Some(heal_at) => heal_at.saturating_since(now),
            None => {
                let disk = self.core.host_disk(node);
                disk.late_exits += 1;
                RESTART_DELAY * (1 << (disk.late_exits - 1).min(DOUBLINGS_MAX))
            }
        };
        self.restart(node, downtime, how);
    }

    pub(crate) fn restart(&mut self, node: NodeId, downtime: Duration, how: &str) {
        self.core.exit_process(node, downtime, &format!("restarted, after it had {how}"));
        self.core.runtime(node).last_crash_mode = CrashMode::KeepCache;
    }
}
