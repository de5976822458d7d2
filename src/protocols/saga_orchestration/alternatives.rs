//! Alternative steps: forward recovery by another way to the same goal.
//!
//! ```text
//!   payment ── refused ─────────────────────▶ voucher ──▶ the successors of `payment`
//!           └─ unanswered ──▶ Undo, Undid ──▶
//! ```
//!
//! An unanswered step may have run, or may still run, so it is compensated before its alternative
//! starts. The plan numbers an alternative directly after the step that it replaces.
//!
//! Based on the alternate transactions of Garcia-Molina & Salem (1987, section 6).

use super::{
    Ctx, Orchestrator, Step, StepId,
    calls::{CallKind, SendStatus},
    journal::{Saga, StepState},
};

impl Orchestrator {
    /// Goes on with the alternative of a step that has failed.
    pub(super) fn replace_step(&mut self, mut saga: Saga, step: u16, ctx: &mut Ctx<'_>) {
        if saga.step_state(step) == StepState::Called && ctx.step(Step::UndoBeforeAlternative) {
            let step_id = StepId { saga: saga.number, step };
            saga.set_step_state(step, StepState::Replacing);
            // After a crash, a late `Did` must not count for a step that has been undone.
            self.force_progress(Step::ForceTurn, saga, None, ctx);
            return self.call(CallKind::Undo, step_id, SendStatus::MaybeSent, ctx);
        }
        saga.set_step_state(step, StepState::Refused);
        self.run_forward(saga, ctx);
    }
}

impl Saga {
    /// Returns a bitset of the steps that are done, or for which another one is.
    #[inline]
    pub(super) fn achieved(&self) -> u32 {
        let done = (0..).zip(self.steps.iter()).filter(|(_, state)| **state == StepState::Done);
        let done = done.fold(0, |all, (step, _): (u16, _)| all | 1 << step);
        if self.alternatives.is_empty() {
            return done;
        }
        let is_achieved = |step: &u16| self.alternatives.group(*step).any(|it| done >> it & 1 == 1);
        (0..self.steps.len() as u16).filter(is_achieved).fold(0, |all, step| all | 1 << step)
    }

    /// Returns whether the step that this alternative replaces is known to have no effect.
    pub(super) fn has_original_failed(&self, alternative: u16) -> bool {
        matches!(self.step_state(alternative - 1), StepState::Refused | StepState::Undone)
    }
}
