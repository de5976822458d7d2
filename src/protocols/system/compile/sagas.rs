//! Compiles a `Saga` action into a plan and its calls.
//!
//! ```text
//!   steps: [reserve, charge + fallback, ship: pivot] ──▶ calls 0, 1 and 2, 3; stages 0, 1, 2
//! ```
//!
//! The pivot has a stage of its own, because a parallel step could fail after it.

use super::{Compiler, STORAGE_ATTEMPTS, handlers::Scope, transactions::Draft};
use crate::{
    base::symbol::Symbol,
    protocols::system::{
        mechanisms::saga_plan::{FallbackAfter, PlannedStep, SagaPlan, StepRole},
        model::{
            Callee, SagaCallModel, SagaModel,
            values::{Shared, qualified},
        },
        settings::{Action, SagaStep, place::Place},
    },
};

const STEPS_MAX: usize = 32;

impl<'a> Compiler<'a> {
    /// Adds a saga to the model, and returns its index.
    pub(super) fn saga(
        &mut self,
        steps: &[SagaStep],
        [done, undone]: [&[Action]; 2],
        scope: &mut Scope<'a>,
        place: Place<'_>,
    ) -> Option<usize> {
        if !(1..=STEPS_MAX).contains(&steps.len()) {
            let message =
                format!("a saga has 1 to {STEPS_MAX} steps, and this one has {}", steps.len());
            self.error(place.field("steps").span(), message, "list the calls in `steps`");
            return None;
        }
        let mut plan = SagaPlan::default();
        let mut calls = Vec::new();
        let errors = self.errors.len();
        for (index, step) in steps.iter().enumerate() {
            let place = place.field("steps").item(index);
            let planned = self.plan_step(step, plan.steps.last(), calls.len(), place);
            plan.steps.push(planned);
            calls.extend(self.saga_call(step.call, step.undo, step, scope, place));
            if let Some(fallback) = &step.fallback {
                calls.extend(self.saga_call(
                    fallback.call,
                    fallback.undo,
                    step,
                    scope,
                    place.field("fallback"),
                ));
            }
        }
        plan.has_undo = calls.iter().map(|call| call.undo.is_some()).collect();
        let last_row = scope.last_row;
        let [done, undone] = [("done", done), ("undone", undone)].map(|(field, actions)| {
            let mut draft = Draft::default();
            self.use_own_database("the saga", &mut draft, scope, place.span());
            scope.last_row = None;
            let open = scope.transaction.take();
            self.add_ops(actions, &mut draft, scope, place.field(field));
            scope.transaction = open;
            Shared::new(draft.ops)
        });
        scope.last_row = last_row;
        let database = self.model.databases[scope.database?].group.members;
        let route = self.storage_route(database, scope.settings.storage_timeout, STORAGE_ATTEMPTS);
        self.model.services[scope.service].saga_route = Some(route);
        let name = qualified(scope.handler, "saga");
        let no_ops = Shared::new(Vec::new());
        let service = scope.service;
        let span = place.extent();
        self.model.sagas.push(SagaModel { name, service, span, plan, calls, done, undone, no_ops });
        (self.errors.len() == errors).then(|| self.model.sagas.len() - 1)
    }

    fn plan_step(
        &mut self,
        step: &SagaStep,
        previous: Option<&PlannedStep>,
        call: usize,
        place: Place<'_>,
    ) -> PlannedStep {
        let follows_pivot = previous.is_some_and(|previous| previous.kind != StepRole::Compensable);
        let is_beside_pivot =
            step.pivot || previous.is_none_or(|previous| previous.kind == StepRole::Pivot);
        let undoes_first =
            step.fallback.as_ref().is_some_and(|fallback| fallback.after == FallbackAfter::Undo);
        let problems = [
            (
                step.pivot && follows_pivot,
                "pivot",
                "a saga has one pivot",
                "remove one; later steps are repeated until they succeed",
            ),
            (
                step.parallel && is_beside_pivot,
                "parallel",
                "this step cannot run in parallel with a previous one",
                "the first step has no predecessor, and the pivot always runs alone",
            ),
            (
                undoes_first && step.undo.is_none(),
                "fallback",
                "`after: Undo` needs the step's `undo`",
                "add `undo`, or use `after: Refusal`",
            ),
            (
                (step.pivot || follows_pivot) && step.undo.is_some() && !undoes_first,
                "undo",
                "the pivot and later steps are never undone",
                "remove `undo`, or move the pivot",
            ),
        ];
        for (_, field, message, help) in problems.into_iter().filter(|(applies, ..)| *applies) {
            self.error(place.field(field).span(), message, help);
        }
        PlannedStep {
            call,
            fallback: step.fallback.as_ref().map(|fallback| (call + 1, fallback.after)),
            stage: previous.map_or(0, |previous| previous.stage + u16::from(!step.parallel)),
            kind: match (follows_pivot, step.pivot) {
                (true, _) => StepRole::Retriable,
                (false, true) => StepRole::Pivot,
                (false, false) => StepRole::Compensable,
            },
        }
    }

    fn saga_call(
        &mut self,
        operation: Symbol,
        undo: Option<Symbol>,
        step: &SagaStep,
        scope: &Scope<'_>,
        place: Place<'_>,
    ) -> Option<SagaCallModel> {
        let mut resolve = |operation, key| -> Option<(Callee, u16)> {
            let callee = self.callee(operation, key, step.calls, scope, place)?;
            Some((
                callee,
                self.step(
                    &format!("{}.{operation}", scope.handler),
                    "A saga makes a call.",
                    place.span(),
                ),
            ))
        };
        let forward = resolve(operation, step.idempotency_key);
        let undo =
            undo.and_then(|undo| resolve(undo, step.undo_idempotency_key.or(step.idempotency_key)));
        if step.fallback.is_none() {
            self.check_call(forward?.0, place);
        }
        Some(SagaCallModel { forward: forward?, undo })
    }
}
