//! What the orchestrator does when a service refuses a compensation.
//!
//! ```text
//!   order ─▶ inventory ─▶ payment ✘      the inventory refuses to release the goods
//!
//!   Retry      asks again; `order` stays in effect meanwhile
//!   Park       leaves both steps to an operator
//!   Continue   compensates `order`, and leaves `inventory` to an operator
//! ```
//!
//! Garcia-Molina & Salem (1987, section 6) leave such a saga to an alternative or an operator.

use super::{
    Ctx, Orchestrator, Step, StepId, Timer,
    calls::{CallKind, call_id},
    journal::{Direction, Saga, StepState},
    store::Effect,
};
use crate::protocols::blocks::saga_policies::FailedUndo;

impl Orchestrator {
    pub(super) fn on_undo_refused(&mut self, step_id: StepId, ctx: &mut Ctx<'_>) {
        let Some(mut saga) = self.active_saga(step_id.saga) else { return };
        if !saga.is_undoing(step_id.step) {
            return; // A duplicate or stale response.
        }
        let policy = ctx.config().failed_undo;
        if policy == FailedUndo::Retry {
            if ctx.step(Step::Retry) {
                let again = Timer::Again(call_id(CallKind::Undo, step_id));
                self.perform(Effect::SetTimer(ctx.config().pause, again), ctx);
            }
        } else if !ctx.step(Step::EscalateFailedUndo) {
            self.on_undid(step_id, ctx);
        } else if policy == FailedUndo::Continue {
            saga.set_step_state(step_id.step, StepState::UndoRefused);
            match saga.course {
                Direction::Backward => self.advance(saga, ctx),
                // The step was to be replaced, and its alternative cannot run beside it.
                Direction::Forward => _ = self.try_abort(saga, ctx),
            }
        } else {
            self.park(saga, ctx);
        }
    }
}

impl Saga {
    /// Returns whether the saga may be waiting for this step's compensation.
    pub(super) fn is_undoing(&self, step: u16) -> bool {
        match self.step_state(step) {
            StepState::Replacing => true,
            StepState::Called | StepState::Done => self.course == Direction::Backward,
            StepState::Waits | StepState::Refused | StepState::Undone | StepState::UndoRefused => {
                false
            }
        }
    }

    /// Lets the refused compensations be tried again, after an operator has removed their cause.
    pub(super) fn forget_refused_compensations(&mut self) {
        for state in self.steps.iter_mut().filter(|state| **state == StepState::UndoRefused) {
            *state = StepState::Done;
        }
    }
}
