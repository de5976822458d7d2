//! Computes the final verdicts on sagas and builds their witnesses.
//!
//! ```text
//!   recorded violations ──▶ reverse order · at most once · orphan · skipped · forward
//!   final state         ──▶ termination · forward (late steps) · balance
//! ```
//!
//! Violations are formatted here rather than when they occur: most runs have none, and a sweep
//! should not pay for messages. If several sagas violate a property, the first is reported.

use super::{
    AT_MOST_ONCE, BALANCE, FORWARD, NO_ORPHAN, NO_SKIPPED, REVERSE_ORDER, SAFETY, Saga,
    TERMINATION, outcome_name,
    safety::{SafetyViolation, ViolationKind},
    state::{EffectKind, SagaState},
};
use crate::{
    checkers::{
        Verdict,
        prelude::*,
        support::{
            evidence::node_name,
            verdicts::{
                Violation, check_result, classified, liveness_result, pluralize, signal_order,
            },
            wording::{round_times, witness},
        },
    },
    engine::{
        events::facts::{SagaOutcome, StepKind},
        sim::runner::StopReason,
    },
    vocabulary::sentences::{describe_balance, describe_step},
};

impl Saga {
    fn is_up(&self, node: NodeId) -> bool {
        self.down.get(node).is_none_or(Option::is_none)
    }

    /// Returns the result for a safety property, from the violations recorded during the run.
    pub(super) fn safety_result(&self, property: &'static str) -> CheckResult {
        let slot = SAFETY.into_iter().position(|one| one == property);
        let slot = slot.expect("the property is a safety property");
        let violation =
            self.violations[slot].map(|one| (one.kind.name(), self.violation_witness(&one)));
        let exercised = self.exercised[slot];
        let (one, many) = match property {
            REVERSE_ORDER => (
                "compensation of a step that a later step depends on",
                "compensations of steps that later steps depend on",
            ),
            AT_MOST_ONCE => (
                "step or compensation that took effect",
                "steps and compensations that took effect",
            ),
            NO_ORPHAN => (
                "compensation, whether it arrived before or after its step",
                "compensations, whether they arrived before or after their steps",
            ),
            NO_SKIPPED => ("saga with steps to compensate", "sagas with steps to compensate"),
            _ => (
                "compensation, or step executed after a compensation",
                "compensations, or steps executed after a compensation",
            ),
        };
        let note = pluralize(exercised, one, many);
        classified(violation, |witness| check_result(property, witness, exercised, note))
    }

    /// Like `safety_result`, and also requires that every step that took effect after compensation
    /// began has been undone by the end of the run.
    pub(super) fn forward(&self, finish: &EndOfRun<'_>) -> CheckResult {
        let result = self.safety_result(FORWARD);
        let is_over = finish.end.outcome == StopReason::Finished && self.faults.is_settled();
        if !is_over || matches!(result.verdict, Verdict::Violated(_)) {
            return result;
        }
        let late = self.sagas.iter().filter_map(|(saga, state)| Some((saga, state.late()?)));
        let first = late.min_by_key(|(_, (_, [_, done, _]))| signal_order(done));
        let violation = first.map(|(saga, (step, [undo, done, ended]))| {
            let message = format!(
                "{} executed {} of saga {saga} at {}, after compensation began at {}; the saga \
                 ended at {} and the step was never compensated",
                node_name(&self.catalog, &done),
                describe_step(&self.catalog, step),
                done.at,
                undo.at,
                ended.at
            );
            witness(message, &[undo, done, ended])
        });
        check_result(FORWARD, violation, result.exercised, result.note)
            .with_failure_kind("step after compensation")
    }

    fn violation_witness(&self, violation: &SafetyViolation) -> Witness {
        let SafetyViolation { kind, saga, step, before, signal } = *violation;
        let here = node_name(&self.catalog, &signal);
        let at = signal.at;
        let (other, since) = before.map_or((step, at), |(other, first)| (other, first.at));
        let there = before.map_or(here, |(_, first)| node_name(&self.catalog, &first)).to_owned();
        let [step, other] = [step, other].map(|step| describe_step(&self.catalog, step));
        let undid = format!("{here} compensated {step} of saga {saga} at {at}");
        let did = format!("{here} executed {step} of saga {saga} at {at}");
        let message = match kind {
            ViolationKind::Duplicate(EffectKind::Undo) => {
                format!("{undid}, but {there} had already compensated it at {since}")
            }
            ViolationKind::Duplicate(_) => {
                format!("{did}, but {there} had already executed it at {since}")
            }
            ViolationKind::OrphanCompensation => {
                format!("{undid}, but the step had not been executed")
            }
            ViolationKind::StepAfterTombstone => {
                format!("{did}, although {there} had cancelled it with a tombstone at {since}")
            }
            ViolationKind::UndoBeforeDependent => format!(
                "{undid}, while the dependent {other}, executed by {there} at {since}, was still \
                 in effect"
            ),
            ViolationKind::UndoAfterDependency => format!(
                "{undid}, after {there} had compensated its prerequisite, {other}, at {since}"
            ),
            ViolationKind::UndoAfterPivot => {
                format!("{undid}, although {there} had executed the pivot, {other}, at {since}")
            }
            ViolationKind::StepOnUndoneDependency => format!(
                "{did}, although {there} had compensated its prerequisite, {other}, at {since}"
            ),
            ViolationKind::LateIrreversibleStep => format!(
                "{did}, although the step is irreversible and {there} had compensated {other} at \
                 {since}"
            ),
            ViolationKind::SkippedCompensation(end) => format!(
                "saga {saga} ended {} at {at}, but {other}, executed by {there} at {since}, was \
                 not compensated",
                outcome_name(end)
            ),
        };
        let cited: Vec<Signal> =
            before.into_iter().map(|(_, first)| first).chain([signal]).collect();
        witness(message, &cited)
    }

    /// Returns whether the saga must finish: a live node has its plan, or the plan is lost and a
    /// live node has a step that is done and not compensated.
    fn must_end(&self, state: &SagaState) -> bool {
        let up = |node| self.is_up(node);
        state.is_planned(up) || !state.is_planned(|_| true) && state.has_effect(up)
    }

    /// Iterates over the sagas that ended or must end.
    fn tracked_sagas(&self) -> impl Iterator<Item = (&u64, &SagaState)> {
        let is_tracked = move |state: &SagaState| self.must_end(state) || state.end().is_some();
        self.sagas.iter().filter(move |(_, state)| is_tracked(state))
    }

    pub(super) fn termination(&self, finish: &EndOfRun<'_>) -> CheckResult {
        let violation = self
            .tracked_sagas()
            .filter_map(|(saga, state)| self.termination_violation(*saga, state));
        let (overdue, recent): (Vec<_>, Vec<_>) =
            violation.partition(|(since, _)| self.grace.is_due(since.at));
        let first = overdue.into_iter().min_by_key(|(since, _)| signal_order(since));
        let violation = first.map(|(_, violation)| violation);
        let exercised = (self.tracked_sagas().count() - recent.len()) as u64;
        let parked = self.tracked_sagas().filter_map(|(_, state)| state.end());
        let parked = parked.filter(|(end, _)| *end == SagaOutcome::Parked);
        let ages = parked.map(|(_, since)| finish.end.end.saturating_since(since.at));
        let ages: Vec<Duration> = ages.collect();
        let mut note = pluralize(exercised, "saga", "sagas");
        if let Some(oldest) = ages.iter().max() {
            note += &round_times(format!(", {} parked, the oldest for {oldest}", ages.len()));
        }
        classified(violation, |witness| {
            liveness_result(TERMINATION, (&self.faults, finish), witness, (exercised, note))
        })
    }

    /// Returns a witness if the saga violates termination, with the checker event that starts its
    /// grace period.
    fn termination_violation(&self, saga: u64, state: &SagaState) -> Option<(Signal, Violation)> {
        if let Some([(one, first), (other, second)]) = state.conflicting_outcomes() {
            let message = format!(
                "saga {saga} ended {} at {}, and {} at {}",
                outcome_name(one),
                first.at,
                outcome_name(other),
                second.at
            );
            return Some((second, ("two outcomes", witness(message, &[first, second]))));
        }
        let Some((end, ended)) = state.end() else {
            let since = state.start_signal()?;
            let node = node_name(&self.catalog, &since);
            let message = format!("saga {saga} started on {node} at {} and never ended", since.at);
            return Some((since, ("never ended", witness(message, &[since]))));
        };
        if let (SagaOutcome::Compensated, Some(ack)) = (end, state.acked) {
            let message = format!(
                "saga {saga} ended as compensated at {}, but its client received a success \
                 response at {}",
                ended.at, ack.at
            );
            return Some((ended, ("wrong response", witness(message, &[ended, ack]))));
        }
        let (step, status, effect) = state.steps().into_iter().find_map(|step| {
            let (status, effect) = outcome_mismatch(state, end, step)?;
            Some((step, status, effect))
        })?;
        let message = format!(
            "saga {saga} ended {} at {}, but its {} {status}",
            outcome_name(end),
            ended.at,
            describe_step(&self.catalog, step)
        );
        let cited: Vec<Signal> = effect.into_iter().chain([ended]).collect();
        Some((ended, ("outcome contradicts steps", witness(message, &cited))))
    }

    pub(super) fn balance(&self, finish: &EndOfRun<'_>) -> CheckResult {
        let mut exercised = 0;
        let mut total = 0;
        let mut violation = None;
        for (saga, state) in
            self.sagas.iter().filter(|(_, state)| !state.balance_changes.is_empty())
        {
            total += state.balance_changes.iter().map(|one| i128::from(one.delta)).sum::<i128>();
            let is_checked = match state.end() {
                Some((SagaOutcome::Partial | SagaOutcome::Parked, _)) => false,
                Some(_) => true,
                None => !state.is_planned(|_| true),
            };
            exercised += u64::from(is_checked);
            if is_checked && violation.is_none() {
                violation = balance_violation(&self.catalog, *saga, state)
                    .or_else(|| self.lost_balance(*saga, state));
            }
        }
        let note = pluralize(exercised, "saga", "sagas") + &format!(", net balance change {total}");
        classified(violation, |witness| {
            liveness_result(BALANCE, (&self.faults, finish), witness, (exercised, note))
        })
    }

    /// Returns a witness if a completed saga changed a balance on a node that is down for good.
    fn lost_balance(&self, saga: u64, state: &SagaState) -> Option<Violation> {
        let (_, ended) = state.end().filter(|(end, _)| *end == SagaOutcome::Done)?;
        let mut changes = state.balance_changes.iter().filter(|_| self.faults.are_crashes_final());
        let (change, crash) = changes.find_map(|one| Some((one, (*self.down.get(one.node)?)?)))?;
        let message = format!(
            "saga {saga} ended as completed at {}, but its change of {} by {:+} is lost: {} is \
             permanently down",
            ended.at,
            describe_balance(&self.catalog, change.account),
            change.delta,
            self.catalog.node(change.node)
        );
        Some(("lost node", witness(message, &[change.signal, ended, crash])))
    }
}

/// Describes how a step contradicts the saga's outcome, with the effect that shows it.
fn outcome_mismatch(
    state: &SagaState,
    end: SagaOutcome,
    step: u16,
) -> Option<(&'static str, Option<Signal>)> {
    let active = state.active(step);
    let undone = state.undone(step);
    let is_kept = state.kind(step) == StepKind::Kept;
    match (end, active) {
        (SagaOutcome::Done, _) if state.alternatives.group(step).len() > 1 => {
            match (state.active_in_group(step).next(), active) {
                (None, _) => Some(("is not in effect, and neither is an alternative", undone)),
                (Some((first, _)), Some(done)) if first != step => {
                    Some(("is in effect as well as the step that it replaces", Some(done)))
                }
                _ => None,
            }
        }
        (SagaOutcome::Done, _) if undone.is_some() => Some(("was compensated", undone)),
        (SagaOutcome::Done, None) => Some(("was not executed", None)),
        (SagaOutcome::Partial, None) if is_kept && undone.is_some() => {
            Some(("was compensated, although the plan keeps it", undone))
        }
        (SagaOutcome::Compensated, Some(done)) => Some(("is still in effect", Some(done))),
        (SagaOutcome::Partial, Some(done)) if !is_kept => Some(("is still in effect", Some(done))),
        (SagaOutcome::Parked, _)
        | (SagaOutcome::Done | SagaOutcome::Partial, Some(_))
        | (SagaOutcome::Compensated | SagaOutcome::Partial, None) => None,
    }
}

/// Returns a witness if the saga's balance changes contradict its outcome.
fn balance_violation(catalog: &Catalog, saga: u64, state: &SagaState) -> Option<Violation> {
    let sum = |account: Option<u32>| -> i128 {
        let of =
            state.balance_changes.iter().filter(|one| account.is_none_or(|of| of == one.account));
        of.map(|one| i128::from(one.delta)).sum()
    };
    let end = state.end();
    let ended = end.map(|(_, signal)| signal);
    let outcome_text = || {
        end.map_or("is in no node's log".to_owned(), |(end, ended)| {
            format!("ended {} at {}", outcome_name(end), ended.at)
        })
    };
    let moves = |account: Option<u32>| -> Vec<Signal> {
        let of =
            state.balance_changes.iter().filter(|one| account.is_none_or(|of| of == one.account));
        of.map(|one| one.signal).chain(ended).collect()
    };
    if matches!(end, Some((SagaOutcome::Done, _))) {
        let net_change = sum(None);
        let message = || {
            format!(
                "saga {saga} {}, but its debits and credits sum to {net_change:+} instead of 0",
                outcome_text()
            )
        };
        return (net_change != 0).then(|| ("unbalanced", witness(message(), &moves(None))));
    }
    let accounts = state.balance_changes.iter().map(|one| one.account);
    let account = accounts.filter(|account| sum(Some(*account)) != 0).min()?;
    let net_change = sum(Some(account));
    let message = format!(
        "saga {saga} {}, but left {} changed by {net_change:+}",
        outcome_text(),
        describe_balance(catalog, account)
    );
    Some(("not restored", witness(message, &moves(Some(account)))))
}
