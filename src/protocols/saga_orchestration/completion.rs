//! Completing sagas, suspending them for an operator (*parking*), and resuming them.
//!
//! ```text
//!   Done, Compensated or Partial ──▶ ● force ──▶ reply ──▶ Release × k
//!   Parked ──operator decides──┬─▶ undo ──▶ compensate
//!                              └─▶ retry ──▶ resume in the same direction
//! ```
//!
//! A parked saga keeps its locks. Its client gets no response, because the outcome is unknown.

use super::{
    Ctx, Orchestrator, Step, StepId, Timer,
    calls::{CallKind, SendStatus},
    journal::{Direction, Saga, StepState},
    store::Effect,
};
use crate::{
    engine::events::facts::{SagaOutcome, StepKind},
    protocols::prelude::*,
};

impl Orchestrator {
    pub(super) fn finish(&mut self, mut saga: Saga, end: SagaOutcome, ctx: &mut Ctx<'_>) {
        let saga_id = saga.number;
        if ctx.config().takes_locks(saga.order.quantity) && ctx.step(Step::ReleaseLock) {
            saga.held = self.locked_steps(&saga);
        }
        self.force_progress(Step::ForceEnd, saga.clone(), Some(end), ctx);
        self.perform(Effect::CancelTimer(Timer::SagaTimeout(saga_id)), ctx);
        let kept = saga.steps.iter().filter(|&&state| state == StepState::Done).count();
        let answer = match end {
            SagaOutcome::Done => Answer::Done,
            SagaOutcome::Partial => Answer::Value(kept as i64),
            SagaOutcome::Compensated | SagaOutcome::Parked => Answer::NotDone,
        };
        self.perform(Effect::Answer(OpId(saga_id as u32), answer), ctx);
        self.release_locks(&saga, ctx);
    }

    /// Returns a bitset of the steps that still hold locks. Compensated steps have released theirs.
    pub(super) fn locked_steps(&self, saga: &Saga) -> u32 {
        let locks = |step: &u16| {
            let kind = self.plan.step(*step).kind;
            let is_compensable = matches!(kind, StepKind::Compensable | StepKind::Kept);
            is_compensable && saga.step_state(*step) == StepState::Done
        };
        self.plan.step_ids().filter(locks).fold(0, |all, step| all | 1 << step)
    }

    pub(super) fn release_locks(&mut self, saga: &Saga, ctx: &mut Ctx<'_>) {
        for step in self.plan.step_ids().filter(|step| saga.held >> step & 1 == 1) {
            self.call(
                CallKind::Release,
                StepId { saga: saga.number, step },
                SendStatus::MaybeSent,
                ctx,
            );
        }
    }

    pub(super) fn on_released(&mut self, step_id: StepId, ctx: &mut Ctx<'_>) {
        if let Some(mut saga) = self.saga(step_id.saga) {
            saga.held &= !(1 << step_id.step);
            self.log_progress(saga, ctx);
        }
    }

    /// Suspends a saga until an operator decides. The client gets no response.
    pub(super) fn park(&mut self, saga: Saga, ctx: &mut Ctx<'_>) {
        self.perform(Effect::CancelTimer(Timer::SagaTimeout(saga.number)), ctx);
        if ctx.is_noting()
            && let Some(blocked) = self.blocked_compensation(&saga)
        {
            let text = format!("could not finish saga {}: {blocked}", saga.number);
            ctx.note(|| Work::remark_on(saga.number as u32, text));
        }
        self.force_progress(Step::ForceEnd, saga, Some(SagaOutcome::Parked), ctx);
    }

    /// Describes the last completed step that stays in effect because a later one is not yet undone.
    pub(super) fn blocked_compensation(&self, saga: &Saga) -> Option<String> {
        if saga.course == Direction::Forward {
            return None;
        }
        let is_due = |step: &u16| {
            self.plan.step(*step).kind == StepKind::Compensable
                && matches!(saga.step_state(*step), StepState::Done | StepState::Called)
        };
        let mut blocked = self.plan.step_ids().filter(is_due).filter_map(|step| {
            let blocking = self.plan.successors(step).find(is_due)?;
            Some([step, blocking].map(|it| &self.plan.step(it).name))
        });
        let [step, blocking] = blocked.next_back()?;
        Some(format!("the compensation of `{step}` is blocked behind that of `{blocking}`"))
    }

    /// Applies an operator's decision to a suspended saga.
    pub(super) fn on_operator_decision(
        &mut self,
        op: OpId,
        order: OpId,
        is_undo: bool,
        ctx: &mut Ctx<'_>,
    ) {
        let saga_id = u64::from(order.0);
        let (Some(mut saga), Some(SagaOutcome::Parked)) =
            (self.saga(saga_id), self.saga_outcome(saga_id))
        else {
            return self.perform(Effect::Answer(op, Answer::NotDone), ctx);
        };
        self.force_reopening(saga_id, ctx);
        self.perform(Effect::Answer(op, Answer::Done), ctx);
        saga.forget_refused_compensations();
        self.log_progress(saga.clone(), ctx);
        let is_turning = is_undo && saga.course == Direction::Forward;
        if !(is_turning && self.try_abort(saga.clone(), ctx)) {
            self.resume(saga, ctx);
        }
    }
}
