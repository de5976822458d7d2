//! The orchestrator's saga log, and the facts derived from it.
//!
//! ```text
//!   Plans   step dependencies     written with the saga's first record
//!   Sagas   progress              forced before calls and on abort; otherwise not forced
//!   Ends    outcome               deleted when an operator resumes a parked saga
//! ```
//!
//! If a crash loses an unforced record, the orchestrator repeats the call, which is idempotent.
//! While a worker of the saga store runs, the handlers read and write its copy of the saga instead.

use super::{Ctx, Orchestrator, Order, Step, StepId, plan::Plan, store::UnitOfWork};
use crate::{
    engine::events::facts::{SagaOutcome, StepKind},
    protocols::{
        blocks::database::{self, Key},
        prelude::*,
    },
    vocabulary::{patterns::PlannedAlternative, saga_outline::Alternatives},
};
use serde::{Deserialize, Serialize};

crate::tables! {
    /// The orchestrator's tables, keyed by saga number.
    pub enum Row by Table {
        /// The plan of each saga: every step's predecessors and kind.
        Plans(Vec<(u32, StepKind)>),
        /// The progress of each saga.
        Sagas(Saga),
        /// The outcome of each finished or suspended saga.
        Ends(EndState),
    }
}

/// The progress of a saga.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Saga {
    pub(super) number: u64,
    pub(super) order: Order,
    /// The direction: forward while executing, backward while compensating.
    pub(super) course: Direction,
    pub(super) steps: List<StepState>,
    /// A bitset of the steps whose locks remain to be released after the saga ends.
    pub(super) held: u32,
    #[serde(default, skip_serializing_if = "Alternatives::is_empty")]
    pub(super) alternatives: Alternatives,
}

/// Whether a saga is executing or compensating.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename = "Course")]
pub(super) enum Direction {
    Forward,
    Backward,
}

/// The state of a step as known to the orchestrator.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename = "State")]
pub(super) enum StepState {
    Waits,
    /// Requested, with an unknown outcome.
    Called,
    Done,
    Refused,
    Undone,
    /// Still in effect, because the service has refused the compensation.
    UndoRefused,
    /// Unanswered, and being compensated so that its alternative can run.
    Replacing,
}

/// The stored outcome of a saga.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename = "End")]
pub struct EndState {
    pub(super) saga: u64,
    pub(super) end: SagaOutcome,
}

/// The orchestrator's access to its saga log.
impl Orchestrator {
    pub(super) fn saga(&self, saga_id: u64) -> Option<Saga> {
        match &self.workers.current {
            Some(unit) => unit.saga.clone(),
            None => self.database.get(Sagas, saga_id).cloned(),
        }
    }

    /// Returns a saga unless it is finished or suspended.
    pub(super) fn active_saga(&self, saga_id: u64) -> Option<Saga> {
        self.saga(saga_id).filter(|_| !self.is_finished(saga_id))
    }

    pub(super) fn saga_outcome(&self, saga_id: u64) -> Option<SagaOutcome> {
        match &self.workers.current {
            Some(unit) => unit.end,
            None => self.database.get(Ends, saga_id).map(|end| end.end),
        }
    }

    pub(super) fn is_finished(&self, saga_id: u64) -> bool {
        self.saga_outcome(saga_id).is_some()
    }

    /// Durably logs a saga's progress and its outcome, if any.
    pub(super) fn force_progress(
        &mut self,
        step: Step,
        saga: Saga,
        end: Option<SagaOutcome>,
        ctx: &mut Ctx<'_>,
    ) {
        if let Some(unit) = &mut self.workers.current {
            unit.put(saga);
            unit.end = end.or(unit.end);
            unit.has_changed_end |= end.is_some();
            unit.force = Some(step);
            return;
        }
        let record = self.build_record(saga, end);
        self.database.apply(ctx.force(step, record));
    }

    /// Durably deletes the outcome of a parked saga.
    pub(super) fn force_reopening(&mut self, saga_id: u64, ctx: &mut Ctx<'_>) {
        if let Some(unit) = &mut self.workers.current {
            unit.end = None;
            unit.has_changed_end = true;
            unit.force = Some(Step::ForceTurn);
            return;
        }
        let mut txn = self.database.begin();
        txn.delete(Ends, saga_id).expect("a parked saga has a row");
        let record = txn.commit();
        self.database.apply(ctx.force(Step::ForceTurn, record));
    }

    /// Logs the changes of a worker's transaction, if it has any.
    pub(super) fn write_back(&mut self, unit: &UnitOfWork, ctx: &mut Ctx<'_>) {
        let saga_id = unit.input.saga();
        if unit.has_changed_end && unit.end.is_none() && self.is_finished(saga_id) {
            self.force_reopening(saga_id, ctx);
        }
        let end = unit.end.filter(|_| unit.has_changed_end);
        match (unit.saga.clone(), unit.force) {
            (Some(saga), Some(step)) => self.force_progress(step, saga, end, ctx),
            (Some(saga), None) if unit.has_changed_saga => self.log_progress(saga, ctx),
            _ => {}
        }
    }

    /// Logs a saga's progress without an fsync, if it has changed.
    pub(super) fn log_progress(&mut self, saga: Saga, ctx: &mut Ctx<'_>) {
        if let Some(unit) = &mut self.workers.current {
            unit.put(saga);
        } else if self.database.get(Sagas, saga.number) != Some(&saga) {
            let record = self.build_record(saga, None);
            self.database.apply(ctx.write(record));
        }
    }

    pub(super) fn build_record(
        &mut self,
        saga: Saga,
        end: Option<SagaOutcome>,
    ) -> database::Record<Row> {
        let saga_id = saga.number;
        let is_new = self.database.get(Plans, saga_id).is_none();
        let mut txn = self.database.begin();
        if is_new {
            let steps = self.plan.steps.iter().map(|step| (step.predecessors, step.kind)).collect();
            txn.put(Plans, saga_id, steps);
        }
        txn.put(Sagas, saga_id, saga);
        if let Some(end) = end {
            txn.put(Ends, saga_id, EndState { saga: saga_id, end });
        }
        txn.commit()
    }
}

impl Saga {
    pub(super) fn step_state(&self, step: u16) -> StepState {
        self.steps[usize::from(step)]
    }

    pub(super) fn set_step_state(&mut self, step: u16, state: StepState) {
        self.steps[usize::from(step)] = state;
    }

    /// Returns whether a step is waiting and all its predecessors are among the `achieved` steps.
    pub(super) fn is_ready(
        &self,
        step: u16,
        achieved: u32,
        plan: &Plan,
        ctx: &mut Ctx<'_>,
    ) -> bool {
        if self.alternatives.contains(step) {
            return self.step_state(step) == StepState::Waits && self.has_original_failed(step);
        }
        let predecessors = plan.step(step).predecessors;
        let missing = predecessors & !achieved;
        self.step_state(step) == StepState::Waits
            && (missing == 0 || (missing != predecessors && !ctx.step(Step::WaitAtBarrier)))
    }
}

/// Reports an orchestrator's commit to the checkers.
pub(super) fn facts(commit: &database::Commit<Row>, facts: &mut Facts) {
    let mut plan: &[(u32, StepKind)] = &[];
    for change in commit.changes.iter() {
        match &change.row {
            Some(Row::Plans(steps)) => plan = steps,
            Some(Row::Sagas(Saga { number: saga, alternatives, .. })) => {
                for (step, &(after, kind)) in (0..).zip(plan) {
                    facts.emit(Fact::Planned { saga: *saga, step, after, kind });
                    if alternatives.contains(step) {
                        facts.emit_custom(&PlannedAlternative { saga: *saga, step });
                    }
                }
            }
            Some(Row::Ends(EndState { saga, end })) => facts.emit(Fact::SagaEnded(*saga, *end)),
            None => {} // An operator resumed the saga, or the store deleted it.
        }
    }
}

impl From<StepId> for Key {
    fn from(step_id: StepId) -> Self {
        Self(step_id.saga, step_id.step.into())
    }
}
