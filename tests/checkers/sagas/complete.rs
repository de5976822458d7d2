//! All complete histories of a small saga, by recursion, and of two that interleave.
//!
//! A saga runs its steps in any order that its plan allows, until all are done or an enabled step
//! fails. It then compensates in any order that undoes dependent steps first. Nothing is lost or
//! duplicated, so histories differ only in order, and can be counted.

use super::naive::{Effect, EffectKind};
use splitbrain::engine::events::facts::SagaOutcome;

/// An effect, or the end of the saga.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Event {
    Effect(Effect),
    End(SagaOutcome),
}

/// Returns every sequence of steps and compensations that one saga can run to completion, once per
/// step that can fail there. `dependencies` has a bit mask of prerequisites per step.
pub(crate) fn histories(dependencies: &[u32]) -> Vec<Vec<Effect>> {
    let mut all = Vec::new();
    extend_forward(dependencies, 0, &mut Vec::new(), &mut all);
    all
}

/// Returns every complete history of a saga with `steps` sequential steps.
pub(crate) fn of_chain(steps: usize) -> Vec<Vec<Effect>> {
    let after: Vec<u32> =
        (0..steps).map(|step| if step == 0 { 0 } else { 1 << (step - 1) }).collect();
    histories(&after)
}

/// Adds to `all` every completion of `prefix`, in which the steps in the mask `done` have run.
fn extend_forward(
    dependencies: &[u32],
    done: u32,
    prefix: &mut Vec<Effect>,
    all: &mut Vec<Vec<Effect>>,
) {
    if done.count_ones() as usize == dependencies.len() {
        all.push(prefix.clone());
        return;
    }
    for (step, needs) in (0_u16..).zip(dependencies) {
        if done >> step & 1 == 1 || needs & !done != 0 {
            continue;
        }
        prefix.push((EffectKind::Do, step));
        extend_forward(dependencies, done | 1 << step, prefix, all);
        prefix.pop();
        // Or the step fails.
        extend_compensating(dependencies, done, prefix, all);
    }
}

/// Adds to `all` every order of compensating the steps in the mask `done` after `prefix`.
fn extend_compensating(
    dependencies: &[u32],
    done: u32,
    prefix: &mut Vec<Effect>,
    all: &mut Vec<Vec<Effect>>,
) {
    if done == 0 {
        all.push(prefix.clone());
        return;
    }
    for step in 0..dependencies.len() as u16 {
        let is_dependent =
            |(other, needs): (u16, &u32)| done >> other & 1 == 1 && needs >> step & 1 == 1;
        if done >> step & 1 == 1 && !(0_u16..).zip(dependencies).any(is_dependent) {
            prefix.push((EffectKind::Undo, step));
            extend_compensating(dependencies, done & !(1 << step), prefix, all);
            prefix.pop();
        }
    }
}

/// Calls `visit` with every interleaving of two sagas that each follow one of `histories` and then
/// emit an end event.
pub(crate) fn two_interleaved(histories: &[Vec<Effect>], mut visit: impl FnMut(&[(u64, Event)])) {
    let with_end = |history: &Vec<Effect>| -> Vec<Event> {
        let is_compensated =
            history.is_empty() || history.iter().any(|(kind, _)| *kind == EffectKind::Undo);
        let end = if is_compensated { SagaOutcome::Compensated } else { SagaOutcome::Done };
        history.iter().map(|&effect| Event::Effect(effect)).chain([Event::End(end)]).collect()
    };
    let ended: Vec<Vec<Event>> = histories.iter().map(with_end).collect();
    for one in &ended {
        for other in &ended {
            interleave(one, other, &mut Vec::new(), &mut visit);
        }
    }
}

fn interleave(
    one: &[Event],
    other: &[Event],
    prefix: &mut Vec<(u64, Event)>,
    visit: &mut impl FnMut(&[(u64, Event)]),
) {
    if one.is_empty() && other.is_empty() {
        visit(prefix);
    }
    if let Some((&event, rest)) = one.split_first() {
        prefix.push((0, event));
        interleave(rest, other, prefix, visit);
        prefix.pop();
    }
    if let Some((&event, rest)) = other.split_first() {
        prefix.push((1, event));
        interleave(one, rest, prefix, visit);
        prefix.pop();
    }
}

/// The binomial coefficient: n choose k.
pub(crate) fn choose(n: u64, k: u64) -> u64 {
    (0..k).fold(1, |ways, place| ways * (n - place) / (place + 1))
}
