//! The handler that a slowdown has prolonged, which can outlast the slowdown.
//!
//! ```text
//!   slowdown ├───────┤
//!   handler       ├──────────────┤ the quiet tail ends it, as it ends a pause
//! ```
//!
//! The node counts as faulty until this handler ends. Otherwise liveness checks would take its
//! silence for a failure of the protocol.

use crate::{base::model_version::Correction, engine::prelude::*};

impl Core {
    /// Notes that a slowdown prolongs a service time that starts now and would be `configured`.
    pub(crate) fn mark_handler_slowed(&mut self, node: NodeId, configured: Duration) {
        if self.setup.version.has(Correction::QuietTailEndsSlowHandler) {
            let end = self.now() + configured;
            self.runtime(node).unslowed_end = Some(end);
        }
    }

    /// Called at the end of each service time, with which a node's slowness may end.
    #[inline]
    pub(crate) fn end_slowed_handler(&mut self, node: NodeId) {
        let runtime = self.runtime(node);
        if runtime.unslowed_end.take().is_some() && runtime.slowdown.is_none() {
            self.signal_outage();
            self.check_faults_ended();
        }
    }

    /// Ends a node's slowdown, and gives its current handler the configured service time.
    pub(super) fn repair_slowdown(&mut self, node: NodeId) {
        let runtime = self.runtime(node);
        runtime.slowdown = None;
        let Some(end) = runtime.unslowed_end.take() else { return };
        let current = (node, runtime.incarnation);
        let completions = self.scheduler.cancel_matching(|event| match *event {
            Event::ServiceDone { node, incarnation } => (node, incarnation) == current,
            _ => false,
        });
        let at = end.max(self.now());
        for QueuedEvent { cause, event } in completions {
            self.schedule_with_cause(at, EventClass::Timer, event, cause);
        }
    }
}
