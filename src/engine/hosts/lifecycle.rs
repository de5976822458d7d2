//! The ends and starts of a server that are no faults: those of an operator, a supervisor or a job.
//!
//! ```text
//!   retire ──▶ no requests, and no further boot ──halt──▶ down ──reinstate──▶ a boot
//! ```
//!
//! A halted server is down as after a kill, so faults pass it by, and its host refuses connections.

use super::Hosts;
use crate::engine::prelude::*;

impl Core {
    #[inline]
    pub(in crate::engine) fn is_retired(&self, node: NodeId) -> bool {
        self.hosts.as_ref().is_some_and(|hosts| hosts.retired.contains(node))
    }
}

impl<P: Protocol> Hosts<'_, P> {
    pub(crate) fn is_retired(&self, node: NodeId) -> bool {
        self.core.is_retired(node)
    }

    pub(crate) fn retire(&mut self, node: NodeId) {
        let retired = &mut self.core.host_state().retired;
        *retired = retired.with(node);
    }

    /// Ends the processes of a retired server, unless a crash has done so.
    pub(crate) fn halt(&mut self, node: NodeId) {
        assert!(self.is_retired(node), "any other server would boot again");
        if self.core.runtime(node).is_down() {
            return;
        }
        let now = self.now();
        self.core.drop_volatile_state(node);
        self.core.storage(node).crash_process(now);
        self.core.runtime(node).last_crash_mode = CrashMode::KeepCache;
    }

    /// Boots a halted server, unless a fault has taken it down for good.
    pub(crate) fn reinstate(&mut self, node: NodeId, wipes_disk: bool) {
        assert!(self.core.runtime(node).is_down(), "a server is halted before it starts again");
        let retired = &mut self.core.host_state().retired;
        *retired = retired.minus(NodeSet::of(node));
        if wipes_disk {
            self.core.storage(node).wipe();
        }
        let now = self.now();
        let runtime = self.core.runtime(node);
        if !runtime.permanently_down {
            let boot = Event::Boot { node, incarnation: runtime.incarnation };
            // Its boot counts as a recovery.
            self.core.observer.counters_mut().nodes.crashes += 1;
            self.core.schedule_event(now, EventClass::Fault, boot);
        }
    }
}
