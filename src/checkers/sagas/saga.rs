//! Checks that a saga either completes or compensates its steps, once each and in reverse order.
//!
//! ```text
//!   plan       0 ──▶ 1 ──▶ 3      effects of step k at its resource: do, undo, tombstone
//!               ╲──▶ 2 ──╱        k ◁ d: d depends on k through `after`, transitively
//!                                 k is active: done and not undone since
//!
//!   termination             faults over ⇒ every saga ends. Done: all k active · Compensated: none
//!                           · Partial: of those done, exactly the kept · Parked: only counted
//!   reverse_order           undo(k) ⇒ no d with k ◁ d is active, except a kept d that stays active
//!   at_most_once            #do(k) ≤ 1, #undo(k) ≤ 1
//!   no_orphan_compensation  undo(k) ⇒ do(k) before it; tombstone(k) ⇒ no do(k) after it
//!   no_skipped_compensation end Compensated or Partial ⇒ no step that had to be undone is active
//!   forward_after_pivot     no undo while the pivot is active; after the first undo, only late steps
//!   balance                 Compensated: Σ moves = 0 per account; Done: Σ moves = 0 over all accounts
//! ```
//!
//! Source: Garcia-Molina & Salem 1987, with a partial order instead of a sequence. A step that was
//! in flight when compensation began may still take effect, because its resource cannot know. Such
//! a *late* step is legal if it is compensable, depends on no compensated step, and is not active
//! when the saga ends (unless the plan keeps it). A step that depends on a compensated one is never
//! legal: its own compensation must have come first and left a tombstone. A saga that rolls back to
//! a savepoint and then continues must therefore be reported as two sagas.
//!
//! A step whose compensation was refused may stay in effect while earlier steps are compensated. Of a
//! step and its alternatives, a completed saga has exactly one in effect. The compensation of a step
//! that has an alternative does not turn the saga back.
//!
//! An effect counts only while its resource retains it. If a crash loses it, repeating it is not a
//! duplicate and compensating it is an orphan compensation. This deliberately differs from
//! `Delivery`, which models a receiver rather than a database. Ordering is checked when an effect
//! is emitted; a replay restores the effect to its original position. Skipped compensations are
//! checked when the saga ends, and termination when the run ends: a late undo violates only the
//! former, and a do after its undo the latter.
//!
//! Finished sagas are retained, because late effects, lost effects and second outcomes can follow.
//!
//! For the client's response to be checked, a saga must have the id of the operation that started
//! it.
//!
//! Limits: the check does not know which accounts a step should change, so errors that cancel out
//! go undetected. Forward steps are not checked against their dependencies until something is
//! undone. A node that is down at the end has no obligations, and its steps still count. If it is
//! down for good, its balances are lost, including the changes of completed sagas.

mod recheck;
mod results;
mod safety;
mod state;
#[cfg(test)]
mod tests;

use crate::{
    base::order::Order as _,
    checkers::{
        prelude::*,
        support::{
            deadline::{Deadline, node_fact, with_deadlines},
            evidence,
            grace_period::GracePeriod,
            verdicts::ByNode,
        },
    },
    engine::events::facts::SagaOutcome,
    vocabulary::patterns::{PlannedAlternative, UndoRefused},
};
use safety::SafetyViolation;
use state::SagaState;
use std::sync::Arc;

const TERMINATION: &str = "saga.termination";
const REVERSE_ORDER: &str = "saga.reverse_order";
const AT_MOST_ONCE: &str = "saga.at_most_once";
const NO_ORPHAN: &str = "saga.no_orphan_compensation";
const NO_SKIPPED: &str = "saga.no_skipped_compensation";
const FORWARD: &str = "saga.forward_after_pivot";
const BALANCE: &str = "saga.balance";

/// The safety properties: once violated, they stay violated. Other arrays use the same indices.
const SAFETY: [&str; 5] = [REVERSE_ORDER, AT_MOST_ONCE, NO_ORPHAN, NO_SKIPPED, FORWARD];

const SOURCE: &str = "Garcia-Molina & Salem 1987, Sagas";

/// The check's registry entry.
pub(crate) const ENTRY: CheckEntry = CheckEntry {
    name: "Saga",
    properties: &[
        PropertyInfo {
            name: TERMINATION,
            demands: "every saga ends, at most `within` after it began and after the end of \
                      faults; its outcome matches the steps that remain in effect (all, with \
                      exactly one of any alternatives; none; or those that its plan keeps), and no compensated saga is reported to its \
                      client as successful",
            exercised_by: "sagas that began, in a run whose faults ended",
            source: SOURCE,
        },
        PropertyInfo {
            name: REVERSE_ORDER,
            demands: "no step is compensated while a later step that depends on it is still in \
                      effect, unless the compensation of that one was refused",
            exercised_by: "compensations of steps on which an executed step depends",
            source: SOURCE,
        },
        PropertyInfo {
            name: AT_MOST_ONCE,
            demands: "each step and each compensation takes effect at most once",
            exercised_by: "steps and compensations that took effect",
            source: "Gray & Reuter 1993, Transaction Processing, section 10.2",
        },
        PropertyInfo {
            name: NO_ORPHAN,
            demands: "only executed steps are compensated, and a step is never executed after its \
                      compensation has arrived",
            exercised_by: "compensations, including those that arrive before their step and leave \
                           a tombstone",
            source: SOURCE,
        },
        PropertyInfo {
            name: NO_SKIPPED,
            demands: "if a saga ends compensated or with its partial result, all executed steps \
                      are compensated, except those that its plan keeps",
            exercised_by: "compensated or partial sagas with a step that needs compensation",
            source: SOURCE,
        },
        PropertyInfo {
            name: FORWARD,
            demands: "no step is compensated after the pivot step; once compensation has begun no \
                      step takes effect, except a late one that depends on no compensated step and \
                      is compensated too",
            exercised_by: "compensations, and steps that take effect after one",
            source: "Richardson 2018, Microservices Patterns, section 4.3, after Mehrotra et al. 1992",
        },
        PropertyInfo {
            name: BALANCE,
            demands: "a compensated saga leaves every balance unchanged, and a completed one \
                      preserves their total and changed none on a node that is permanently down",
            exercised_by: "sagas that changed balances and ended, in a run whose faults ended",
            source: "Gray & Reuter 1993, Transaction Processing, section 1.2",
        },
    ],
    build: |text, named, catalog| {
        with_deadlines(DEADLINES, text, named, || {
            let grace = GracePeriod::new(named.decode(text)?);
            Ok(Box::new(Saga::new(catalog, grace)))
        })
    },
};

const DEADLINES: &[Deadline] = &[Deadline {
    property: TERMINATION,
    starts: |signal| Some((0, saga_of(node_fact(signal)?.1)?)),
    ends: |signal| {
        let (_, Fact::SagaEnded(saga, _)) = node_fact(signal)? else { return None };
        Some((0, saga))
    },
}];

#[derive(Clone)]
struct Saga {
    catalog: Arc<Catalog>,
    /// The grace period within which a saga must end.
    grace: GracePeriod,
    faults: FaultStatus,
    decoder: FactDecoder,
    /// The crash of each node that is currently down.
    down: ByNode<Option<Signal>>,
    sagas: Table<u64, SagaState>,
    /// The first violation of each property in [`SAFETY`].
    violations: [Option<SafetyViolation>; SAFETY.len()],
    /// The number of times each safety property was exercised.
    exercised: [u64; SAFETY.len()],
}

impl Saga {
    fn new(catalog: &Arc<Catalog>, grace: GracePeriod) -> Self {
        Self {
            catalog: Arc::clone(catalog),
            grace,
            faults: FaultStatus::default(),
            decoder: FactDecoder::default(),
            down: ByNode::default(),
            sagas: Table::new(),
            violations: [None; SAFETY.len()],
            exercised: [0; SAFETY.len()],
        }
    }

    #[cold]
    fn on_custom_fact(&mut self, signal: &Signal) {
        let Some(value) = self.decoder.feed(signal) else { return };
        if let Some(UndoRefused { saga, step }) = value.said.decode() {
            self.sagas.entry_or_default(saga).record_refusal(step);
        } else if let Some(PlannedAlternative { saga, step }) = value.said.decode() {
            self.sagas.entry_or_default(saga).alternatives.insert(step);
        }
    }
}

/// Returns the id of the saga that a fact concerns, if any.
fn saga_of(fact: Fact) -> Option<u64> {
    match fact {
        Fact::Planned { saga, .. }
        | Fact::DidStep(saga, _)
        | Fact::UndidStep(saga, _)
        | Fact::Tombstoned(saga, _)
        | Fact::Moves { saga, .. }
        | Fact::SagaEnded(saga, _) => Some(saga),
        _ => None,
    }
}

/// Returns the name of a saga outcome in witnesses.
fn outcome_name(end: SagaOutcome) -> &'static str {
    match end {
        SagaOutcome::Done => "as completed",
        SagaOutcome::Compensated => "as compensated",
        SagaOutcome::Partial => "as partially completed",
        SagaOutcome::Parked => "as parked",
    }
}

impl Checker for Saga {
    fn reset(&mut self) {
        self.faults = FaultStatus::default();
        self.down.iter_mut().for_each(|down| *down = None);
        self.decoder = FactDecoder::default();
        self.sagas.clear();
        self.violations = [None; SAFETY.len()];
        self.exercised = [0; SAFETY.len()];
    }

    fn on_signal(&mut self, signal: &Signal) {
        self.faults.on_signal(signal);
        match signal.what {
            SignalKind::Stated(_, Fact::Own { .. }) | SignalKind::Replayed(_, Fact::Own { .. }) => {
                self.on_custom_fact(signal);
            }
            SignalKind::Stated(node, fact) => {
                let Some(saga) = saga_of(fact) else { return };
                let state = self.sagas.entry_or_default(saga);
                let mut report = |slot: usize, violation: Option<SafetyViolation>| {
                    self.exercised[slot] += 1;
                    if let Some(violation) = violation {
                        self.violations[slot].get_or_insert(violation);
                    }
                };
                state.check_fact(saga, fact, signal, &mut report);
                state.apply_fact(node, fact, signal);
            }
            SignalKind::Replayed(node, fact) => {
                let Some(saga) = saga_of(fact) else { return };
                self.sagas.entry_or_default(saga).replay_fact(node, fact, signal);
            }
            SignalKind::Crashed(node) => *self.down.of(node) = Some(*signal),
            SignalKind::Booted(node) => {
                *self.down.of(node) = None;
                self.sagas.values_mut().for_each(|state| state.mark_lost(node));
            }
            SignalKind::Ended(op, OpOutcome::Ok(_)) => {
                if let Some(state) = self.sagas.get_mut(&u64::from(op.0)) {
                    state.acked = Some(*signal);
                }
            }
            SignalKind::Invoked(..)
            | SignalKind::Ended(..)
            | SignalKind::Disturbed
            | SignalKind::Healed => {}
        }
    }

    fn finish(&mut self, finish: &EndOfRun<'_>) -> Vec<CheckResult> {
        self.grace.finish(&self.faults, finish);
        vec![
            self.termination(finish),
            self.safety_result(REVERSE_ORDER),
            self.safety_result(AT_MOST_ONCE),
            self.safety_result(NO_ORPHAN),
            self.safety_result(NO_SKIPPED),
            self.forward(finish),
            self.balance(finish),
        ]
    }

    fn recheck(&self, property: &str, witness: &Witness, signals: &[Signal]) -> Result<(), String> {
        let mut cited = evidence::resolve_citations(witness, signals)?;
        cited.order_by_key(|(position, _)| *position);
        match property {
            TERMINATION => {
                let ends = |signal: &Signal| match signal.what {
                    SignalKind::Stated(_, fact) | SignalKind::Replayed(_, fact) => {
                        matches!(fact, Fact::SagaEnded(..))
                    }
                    _ => false,
                };
                let has_ended = cited.iter().any(|(_, signal)| ends(signal));
                let mut since = cited.iter().filter(|(_, signal)| !has_ended || ends(signal));
                evidence::ensure(since.all(|(_, one)| self.grace.is_due(one.at)), "it has time")?;
                recheck::termination(&cited, signals)
            }
            REVERSE_ORDER => recheck::reverse_order(&cited, signals),
            AT_MOST_ONCE => recheck::at_most_once(&cited, signals),
            NO_ORPHAN => recheck::no_orphan(&cited, signals),
            NO_SKIPPED => recheck::no_skipped(&cited, signals),
            FORWARD => recheck::forward(&cited, signals),
            BALANCE => recheck::balance(&cited, signals),
            _ => evidence::no_such_property(property),
        }
    }

    fn eventual(&self) -> &'static [&'static str] {
        &[TERMINATION, BALANCE]
    }

    fn explorable(&self) -> &'static [&'static str] {
        &SAFETY
    }

    fn fork(&self) -> Option<Box<dyn Checker>> {
        Some(Box::new(self.clone()))
    }

    fn fold(&self, fold: &mut StableHasher) {
        for violation in &self.violations {
            fold.word(u64::from(violation.is_some()));
        }
        for (saga, state) in &self.sagas {
            fold.word(*saga);
            state.fold(fold);
        }
    }

    fn broken(&mut self) -> Vec<&'static str> {
        let found_violation = SAFETY.into_iter().zip(&self.violations);
        found_violation
            .filter(|(_, violation)| violation.is_some())
            .map(|(property, _)| property)
            .collect()
    }
}
