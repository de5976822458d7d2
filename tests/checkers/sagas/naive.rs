//! The definition of each saga property, over the whole sequence of effects, without crashes.
//!
//! Every clause is a predicate on positions in the sequence, such as whether one holds a
//! compensation. No state is carried from one position to the next.

use splitbrain::engine::events::facts::{
    SagaOutcome::{self, *},
    StepKind::{self, *},
};

pub(crate) const PROPERTIES: [&str; 7] = [
    "saga.termination",
    "saga.reverse_order",
    "saga.at_most_once",
    "saga.no_orphan_compensation",
    "saga.no_skipped_compensation",
    "saga.forward_after_pivot",
    "saga.balance",
];

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum EffectKind {
    Do,
    Undo,
    Tombstone,
}
use EffectKind::*;

pub(crate) type Effect = (EffectKind, u16);

/// Three steps: the dependencies of each as a bit set, and its kind.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Plan {
    pub(crate) after: [u32; 3],
    pub(crate) kinds: [StepKind; 3],
}

impl Plan {
    /// Returns whether `step` depends on `other`, directly or through one intermediate step.
    fn depends_on(&self, step: u16, other: u16) -> bool {
        let directly = |step: u16, other: u16| self.after[usize::from(step)] >> other & 1 == 1;
        directly(step, other) || (0..3).any(|mid| directly(step, mid) && directly(mid, other))
    }

    fn kind(&self, step: u16) -> StepKind {
        self.kinds[usize::from(step)]
    }
}

/// Returns whether the step was executed and not compensated afterwards.
fn is_in_effect(sequence: &[Effect], step: u16) -> bool {
    let mut step_effects = sequence.iter().filter(|(kind, of)| *of == step && *kind != Tombstone);
    step_effects.next_back() == Some(&(Do, step))
}

fn has(sequence: &[Effect], effect: Effect) -> bool {
    sequence.contains(&effect)
}

fn occurrences(sequence: &[Effect], effect: Effect) -> usize {
    sequence.iter().filter(|&&one| one == effect).count()
}

/// Returns the names of the saga properties that this sequence of effects and its outcome violate.
pub(crate) fn violated(
    plan: &Plan,
    sequence: &[Effect],
    end: Option<SagaOutcome>,
    balance_changes: [i64; 3],
) -> Vec<&'static str> {
    let violations = [
        violates_termination(plan, sequence, end),
        violates_reverse_order(plan, sequence),
        sequence
            .iter()
            .any(|&(kind, step)| kind != Tombstone && 1 < occurrences(sequence, (kind, step))),
        has_orphan_effect(sequence),
        skips_compensation(plan, sequence, end),
        violates_forward_recovery(plan, sequence, end),
        is_unbalanced(sequence, end, balance_changes),
    ];
    PROPERTIES
        .into_iter()
        .zip(violations)
        .filter(|(_, is_violated)| *is_violated)
        .map(|(name, _)| name)
        .collect()
}

/// Returns whether the saga never ended, or its outcome contradicts which steps are in effect.
fn violates_termination(plan: &Plan, sequence: &[Effect], end: Option<SagaOutcome>) -> bool {
    let contradicts_outcome = |step: u16| {
        let (in_effect, undone) = (is_in_effect(sequence, step), has(sequence, (Undo, step)));
        match end {
            None => true,
            Some(Parked) => false,
            Some(Done) => !in_effect || undone,
            Some(Partial) if plan.kind(step) == Kept => undone && !in_effect,
            Some(Compensated | Partial) => in_effect,
        }
    };
    (0..3).any(contradicts_outcome)
}

/// Returns whether a step was compensated while a step that depends on it was still in effect.
fn violates_reverse_order(plan: &Plan, sequence: &[Effect]) -> bool {
    let undone_too_early = |index: usize| {
        let (before, (kind, dependency)) = (&sequence[..index], sequence[index]);
        let dependent =
            |step: &u16| plan.depends_on(*step, dependency) && is_in_effect(before, *step);
        kind == Undo
            && (0..3).filter(dependent).any(|dependent| {
                let rest = &sequence[index..];
                let next =
                    rest.iter().find(|(kind, step)| *step == dependent && *kind != Tombstone);
                plan.kind(dependent) != Kept || next == Some(&(Undo, dependent))
            })
    };
    (0..sequence.len()).any(undone_too_early)
}

/// Returns whether a step was compensated before it ran, or ran after it was barred from running.
fn has_orphan_effect(sequence: &[Effect]) -> bool {
    (0..sequence.len()).any(|index| {
        let before = &sequence[..index];
        match sequence[index] {
            (Undo, step) => !has(before, (Do, step)),
            (Do, step) => has(before, (Tombstone, step)),
            (Tombstone, _) => false,
        }
    })
}

/// Returns whether a rolled-back saga left a step in effect that it had to compensate.
fn skips_compensation(plan: &Plan, sequence: &[Effect], end: Option<SagaOutcome>) -> bool {
    let needs_compensation = |step: &u16| match end {
        Some(Compensated) => matches!(plan.kind(*step), Compensable | Kept),
        Some(Partial) => plan.kind(*step) == Compensable,
        None | Some(Done | Parked) => false,
    };
    (0..3).filter(needs_compensation).any(|step| is_in_effect(sequence, step))
}

/// Returns whether the saga compensated a step after its pivot (the point of no return), or kept
/// executing forward after it had begun to compensate.
fn violates_forward_recovery(plan: &Plan, sequence: &[Effect], end: Option<SagaOutcome>) -> bool {
    let breaks = |index: usize| {
        let before = &sequence[..index];
        let is_compensating = before.iter().any(|(kind, _)| *kind == Undo);
        match sequence[index] {
            (Undo, _) => (0..3).any(|step| plan.kind(step) == Pivot && is_in_effect(before, step)),
            (Do, step) if is_compensating => {
                let is_compensated = |dependency| {
                    has(before, (Undo, dependency)) && !is_in_effect(before, dependency)
                };
                let on_undone = (0..3).any(|dependency| {
                    plan.depends_on(step, dependency) && is_compensated(dependency)
                });
                let stays_in_effect = !has(&sequence[index + 1..], (Do, step))
                    && is_in_effect(sequence, step)
                    && match end {
                        None | Some(Parked) => false,
                        Some(Done | Compensated) => true,
                        Some(Partial) => plan.kind(step) != Kept,
                    };
                on_undone || matches!(plan.kind(step), Pivot | Retriable) || stays_in_effect
            }
            _ => false,
        }
    };
    (0..sequence.len()).any(breaks)
}

/// Returns whether the balance changes of a completed saga do not sum to zero, or a fully
/// compensated saga left a balance changed.
fn is_unbalanced(sequence: &[Effect], end: Option<SagaOutcome>, balance_changes: [i64; 3]) -> bool {
    let moved = [0, 1, 2].map(|step: u16| {
        let net =
            occurrences(sequence, (Do, step)) as i64 - occurrences(sequence, (Undo, step)) as i64;
        net * balance_changes[usize::from(step)]
    });
    match end {
        Some(Done) => moved.iter().sum::<i64>() != 0,
        Some(Compensated) => moved != [0; 3],
        None | Some(Partial | Parked) => false,
    }
}
