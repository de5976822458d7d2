//! Checks the safety properties of a saga as each effect or outcome is emitted.
//!
//! ```text
//!   Stated(fact) ──▶ compare with the saga's state ──▶ report(property slot, violation or none)
//! ```
//!
//! Each call of `report` counts as exercising the property. Checking only at the end would miss
//! effects that were active at the time but later lost in a crash.
//!
//! Limits: replayed facts are not checked again.

use super::state::{EffectKind, SagaState};
use crate::{
    checkers::prelude::*,
    engine::events::facts::{SagaOutcome, StepKind},
};

/// The index of a property in `super::SAFETY`, as are the following constants.
const REVERSE_ORDER: usize = 0;
const AT_MOST_ONCE: usize = 1;
const NO_ORPHAN: usize = 2;
const NO_SKIPPED: usize = 3;
const FORWARD: usize = 4;

/// A violation of a saga safety property by one event.
#[derive(Clone, Copy)]
pub(super) struct SafetyViolation {
    pub(super) kind: ViolationKind,
    pub(super) saga: u64,
    /// The offending step.
    pub(super) step: u16,
    /// The earlier conflicting effect, as (step, checker event).
    pub(super) before: Option<(u16, Signal)>,
    pub(super) signal: Signal,
}

/// The kind of a saga safety violation.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum ViolationKind {
    /// A step or compensation took effect twice.
    Duplicate(EffectKind),
    /// A step was compensated without having been done.
    OrphanCompensation,
    /// A step took effect although its compensation had arrived first and left a tombstone.
    StepAfterTombstone,
    /// A step was compensated while a step that depends on it was still in effect.
    UndoBeforeDependent,
    /// A step marked `Kept` (exempt from partial rollback) was compensated after a step that it
    /// depends on.
    UndoAfterDependency,
    /// A step was compensated after the pivot, the saga's point of no return, had taken effect.
    UndoAfterPivot,
    /// A step took effect although it depends on a compensated step.
    StepOnUndoneDependency,
    /// A non-compensable step took effect after compensation began.
    LateIrreversibleStep,
    /// A step that had to be compensated was still in effect when the saga ended.
    SkippedCompensation(SagaOutcome),
}

impl ViolationKind {
    /// Returns the stable name of this kind of violation, used to group equal failures across
    /// seeds.
    pub(super) fn name(self) -> &'static str {
        match self {
            Self::Duplicate(EffectKind::Undo) => "duplicate compensation",
            Self::Duplicate(_) => "duplicate step",
            Self::OrphanCompensation => "orphan compensation",
            Self::StepAfterTombstone => "step after tombstone",
            Self::UndoBeforeDependent => "compensation before dependent",
            Self::UndoAfterDependency => "compensation after dependency",
            Self::UndoAfterPivot => "compensation after pivot",
            Self::StepOnUndoneDependency => "step on compensated dependency",
            Self::LateIrreversibleStep => "late irreversible step",
            Self::SkippedCompensation(_) => "skipped compensation",
        }
    }
}

type ReportFn<'a> = &'a mut dyn FnMut(usize, Option<SafetyViolation>);

impl SagaState {
    /// Checks a newly emitted fact against the current state. Call this before `apply_fact`.
    pub(super) fn check_fact(
        &mut self,
        saga: u64,
        fact: Fact,
        signal: &Signal,
        report: ReportFn<'_>,
    ) {
        match fact {
            Fact::DidStep(_, step) => self.check_do(saga, step, signal, report),
            Fact::UndidStep(_, step) => self.check_undo(saga, step, signal, report),
            Fact::Tombstoned(..) => report(NO_ORPHAN, None),
            Fact::SagaEnded(_, end) => self.check_end(saga, end, signal, report),
            _ => {}
        }
    }

    fn check_do(&mut self, saga: u64, step: u16, signal: &Signal, report: ReportFn<'_>) {
        let violation =
            |kind, before| SafetyViolation { kind, saga, step, before, signal: *signal };
        let twice =
            |first| violation(ViolationKind::Duplicate(EffectKind::Do), Some((step, first)));
        report(AT_MOST_ONCE, self.done(step).map(twice));
        if let Some(tombstone) = self.effects_of(step, EffectKind::Tombstone).next() {
            report(
                NO_ORPHAN,
                Some(violation(ViolationKind::StepAfterTombstone, Some((step, tombstone)))),
            );
        }
        self.late.retain(|late| *late != step);
        self.kept_dependents.retain(|(kept, ..)| *kept != step);
        let first = self.first_undo();
        if first.is_none() && self.alternatives.is_empty() {
            return;
        }
        let is_undone = |dependency: &u16| {
            self.depends_on(step, *dependency)
                && self.undone(*dependency).is_some()
                && self.active_in_group(*dependency).next().is_none()
        };
        let dependency = self.steps().into_iter().find(is_undone);
        let forward_violation = match (dependency, self.kind(step)) {
            (Some(dependency), _) => {
                let before = self.undone(dependency).map(|undo| (dependency, undo));
                Some(violation(ViolationKind::StepOnUndoneDependency, before))
            }
            (None, _) if first.is_none() => return,
            (None, StepKind::Pivot | StepKind::Retriable) => {
                Some(violation(ViolationKind::LateIrreversibleStep, first))
            }
            (None, StepKind::Compensable | StepKind::Kept) => None,
        };
        self.late.push(step);
        report(FORWARD, forward_violation);
    }

    fn check_undo(&mut self, saga: u64, step: u16, signal: &Signal, report: ReportFn<'_>) {
        let violation =
            |kind, before| SafetyViolation { kind, saga, step, before, signal: *signal };
        let twice =
            |first| violation(ViolationKind::Duplicate(EffectKind::Undo), Some((step, first)));
        report(AT_MOST_ONCE, self.undone(step).map(twice));
        let orphan =
            self.done(step).is_none().then(|| violation(ViolationKind::OrphanCompensation, None));
        report(NO_ORPHAN, orphan);
        let is_pivot = |step: &u16| self.kind(*step) == StepKind::Pivot;
        let mut pivots = self.steps().into_iter().filter(is_pivot);
        let pivot = pivots.find_map(|pivot| Some((pivot, self.active(pivot)?)));
        report(FORWARD, pivot.map(|pivot| violation(ViolationKind::UndoAfterPivot, Some(pivot))));
        self.check_order(saga, step, signal, report);
    }

    fn check_order(&mut self, saga: u64, step: u16, signal: &Signal, report: ReportFn<'_>) {
        let violation =
            |kind, before| SafetyViolation { kind, saga, step, before, signal: *signal };
        let steps = self.steps();
        let dependents: List<u16> =
            steps.into_iter().filter(|&other| self.depends_on(other, step)).collect();
        let dependency = self.kept_dependents.iter().filter(|(kept, ..)| *kept == step);
        let dependency = dependency
            .copied()
            .find_map(|(_, dependency, undo)| self.undone(dependency).map(|_| (dependency, undo)));
        if dependents.iter().all(|&other| self.done(other).is_none()) && dependency.is_none() {
            return;
        }
        let undoable = dependents.iter().filter(|other| !self.was_undo_refused(**other));
        let active = undoable.filter_map(|&other| Some((other, self.active(other)?)));
        let (kept, compensable): (Vec<_>, Vec<_>) =
            active.partition(|(other, _)| self.kind(*other) == StepKind::Kept);
        let before_dependent = compensable
            .first()
            .map(|&before| violation(ViolationKind::UndoBeforeDependent, Some(before)));
        let after_dependency = dependency
            .map(|dependency| violation(ViolationKind::UndoAfterDependency, Some(dependency)));
        report(REVERSE_ORDER, before_dependent.or(after_dependency));
        self.kept_dependents.extend(kept.into_iter().map(|(kept, _)| (kept, step, *signal)));
    }

    fn check_end(&self, saga: u64, end: SagaOutcome, signal: &Signal, report: ReportFn<'_>) {
        let needs_compensation = |step: &u16| match (end, self.kind(*step)) {
            (SagaOutcome::Compensated | SagaOutcome::Partial, StepKind::Compensable)
            | (SagaOutcome::Compensated, StepKind::Kept) => self.done(*step).is_some(),
            _ => false,
        };
        let steps: List<u16> = self.steps().into_iter().filter(needs_compensation).collect();
        if steps.is_empty() {
            return;
        }
        let skipped = steps.into_iter().find_map(|step| Some((step, self.active(step)?)));
        let violation = skipped.map(|(step, done)| {
            let kind = ViolationKind::SkippedCompensation(end);
            SafetyViolation { kind, saga, step, before: Some((step, done)), signal: *signal }
        });
        report(NO_SKIPPED, violation);
    }
}
