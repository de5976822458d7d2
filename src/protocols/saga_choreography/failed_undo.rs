//! What a service does when its compensation fails, or that of a later step has.
//!
//! ```text
//!   order ◀── UndoFailed(inventory) ── inventory ◀── UndoFailed(payment) ── payment: refused
//!
//!   Retry      the delivery fails, so the broker repeats it, and in the end dead-letters it
//!   Park       each earlier step stays in effect, and passes the news on
//!   Continue   each earlier step is compensated, and passes the news on
//! ```
//!
//! The news travels in place of `Undid`, and on its topic. An event straight to the order service
//! could arrive after that had ended the saga as compensated.

use super::*;
use crate::protocols::blocks::saga_policies::FailedUndo;

impl Service {
    /// Compensates the step if it can. Returns `None` if the event must be delivered again.
    pub(super) fn try_to_compensate(
        &self,
        txn: LocalTxn,
        saga: Saga,
        received: ReceivedEvents,
        ctx: &mut Ctx<'_>,
    ) -> Option<LocalTxn> {
        let policy = ctx.config().failed_undo;
        let has_later_failed = received.escalated & self.step_config.planned.successors != 0;
        if has_later_failed && policy == FailedUndo::Park {
            return Some(self.escalate(leave_in_effect(txn)));
        }
        if !self.refuses_undo(txn.saga, saga, ctx) {
            let txn = self.compensate(txn, saga, ctx);
            return Some(if has_later_failed { self.escalate(txn) } else { txn });
        }
        if policy == FailedUndo::Retry {
            return None;
        }
        let txn = leave_in_effect(txn);
        Some(match ctx.step(Step::EscalateFailedUndo) {
            true => self.escalate(txn),
            false => LocalTxn { publishes: self.to_predecessors(StepEvent::Undid), ..txn },
        })
    }

    fn refuses_undo(&self, saga_id: u64, saga: Saga, ctx: &mut Ctx<'_>) -> bool {
        let config = ctx.config();
        let step = self.step_config.step;
        let draw = ("refuse_undo", Topic(saga_id + 1));
        let is_refused = saga.effect.is_some_and(|effect| effect.fate == StepOutcome::Done)
            && config.refuse_undo.refuses(config.step_name(step), draw, ctx);
        if is_refused {
            ctx.emit_facts(None, |facts| facts.emit_custom(&UndoRefused { saga: saga_id, step }));
        }
        is_refused
    }

    /// Tells the predecessors that the saga needs an operator. The order service parks it.
    fn escalate(&self, txn: LocalTxn) -> LocalTxn {
        let end = txn.end.map(|_| SagaOutcome::Parked);
        LocalTxn { publishes: self.to_predecessors(StepEvent::UndoFailed), end, ..txn }
    }
}

fn leave_in_effect(txn: LocalTxn) -> LocalTxn {
    LocalTxn { deed: Some(StepEffect { fate: StepOutcome::LeftInEffect, moved: None }), ..txn }
}
