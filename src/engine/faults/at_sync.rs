//! The crashes that happen at a force or sync.
//!
//! ```text
//!   FailForce            the sync fails ──▶ the node stops
//!   EachForce + Crash    the sync starts ──▶ the crash comes just before it would complete
//! ```

use super::{
    injection::MessageFaults,
    pending::{PendingCrash, PendingSyncFailure},
};
use crate::engine::{prelude::*, sim::effects::HandlerFlow, storage::device::FailedSync};

impl Core {
    /// Crashes a node after a failed force, because its view of the log is no longer valid.
    pub(crate) fn fail_force(&mut self, node: NodeId, job: AsyncJob, failure: PendingSyncFailure) {
        if matches!(job, AsyncJob::Log(_)) {
            let mode = self.setup.geometry.failed_sync;
            let stamp = self.stamp();
            self.record_failed_sync(node, job);
            self.storage(node).fail_job(job, mode, stamp);
        }
        self.crash(node, self.crash_after_failed_sync(failure));
    }

    pub(crate) fn crash_after_failed_sync(&self, failure: PendingSyncFailure) -> PendingCrash {
        let PendingSyncFailure { rule, injection_key, downtime, surviving } = failure;
        let mode = match self.setup.geometry.failed_sync {
            FailedSync::LostWithTheNode => CrashMode::Keep,
            FailedSync::ReadAsNew | FailedSync::ReadAsOld => CrashMode::KeepCache,
        };
        PendingCrash {
            rule,
            effects_left: 0,
            at_end: true,
            surviving,
            injection_key,
            handler: None,
            downtime,
            mode,
        }
    }

    /// Injects the crash that a rule has drawn for the sync that is about to complete. Returns whether
    /// the syncing node has crashed; the rule may name another, or exceed the budget.
    #[cold]
    pub(crate) fn crash_in_sync(&mut self, node: NodeId, (rule, key): (u16, u64)) -> bool {
        let mut has_crashed = false;
        for part in self.faults.volley(rule) {
            self.faults.set_injection_key(part, key);
            if self.inject(part, Some(node), &mut MessageFaults::default()) == HandlerFlow::Crash {
                self.crash_in_handler(node);
                has_crashed = true;
            }
        }
        has_crashed
    }
}
