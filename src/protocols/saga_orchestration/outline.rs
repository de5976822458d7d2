//! What the settings and the scenario let an orchestrated saga do: fail, be aborted, be undone.
//!
//! The saga check's properties that this rules out do not apply to the scenario.

use super::{
    plan::PlannedStep,
    settings::{Action, AfterCrash, Config, Lock, Recovery},
};
use crate::{
    engine::events::facts::StepKind,
    protocols::prelude::*,
    vocabulary::{
        orders::PLACE_ORDER_REQUEST,
        saga_outline::{SagaOutline, StepOutline},
    },
};

impl Config {
    /// Returns what a scenario with these settings lets its sagas do.
    pub(super) fn outline(&self, inputs: &ScenarioInputs<'_>) -> SagaOutline {
        let can_be_aborted = self.saga_timeout.is_some()
            || inputs.requests != [PLACE_ORDER_REQUEST]
            || self.after_crash == AfterCrash::Compensate && inputs.has_faults;
        let keeps_steps = self.recovery == Recovery::Partial && !can_be_aborted;
        let plan = self.plan();
        let outline = |(index, step): (u16, &PlannedStep)| StepOutline {
            kind: step.kind,
            predecessors: step.predecessors,
            can_be_undone: step.kind == StepKind::Compensable
                || step.kind == StepKind::Kept && !keeps_steps,
            is_set_to_fail: plan
                .alternatives
                .group(index)
                .all(|it| self.is_set_to_fail(plan.step(it))),
            changes_balance: step.action != Action::Note,
        };
        SagaOutline {
            steps: (0..).zip(plan.steps.iter()).map(outline).collect(),
            retries_failures: self.recovery == Recovery::Forward && plan.alternatives.is_empty(),
            has_faults: inputs.has_faults,
            can_be_aborted,
        }
    }

    fn is_set_to_fail(&self, step: &PlannedStep) -> bool {
        let ample = Self::default();
        let is_scarce = match step.action {
            Action::Note => false,
            Action::Reserve => self.stock < ample.stock,
            Action::Charge => self.credit < ample.credit || ample.price < self.price,
        };
        let is_locked = step.action != Action::Note && self.lock != Lock::None;
        is_scarce || is_locked || self.refuse.may_refuse(&step.name)
    }
}
