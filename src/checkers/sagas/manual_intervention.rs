//! Checks that no saga, and no message of a saga, is suspended (parked) for manual intervention.
//!
//! ```text
//!   planned ── step ✔ ── step ✘ ── undone ──▶ compensated      saga.unattended   ∀ saga: ¬parked
//!                                └──────────▶ parked ── decided by an operator
//! ```
//!
//! Parking is a legal outcome when no option remains, so the `Saga` check only counts parked sagas.
//! This stricter check is for orchestrators that may retry indefinitely: one that gives up early
//! creates manual work while passing every other check.
//!
//! The time spent parked is not checked, because it measures only the operators' speed.

use crate::{
    checkers::{
        prelude::*,
        support::{
            evidence::{self, resolve_citations},
            verdicts::{and_count, check_result, pluralize},
            wording::witness,
        },
    },
    engine::events::facts::SagaOutcome,
    vocabulary::{
        patterns::{MessageDropped, MessageParked},
        sentences::describe_step,
    },
};
use std::sync::Arc;

const UNATTENDED: &str = "saga.unattended";

/// The check's registry entry.
pub(crate) const ENTRY: CheckEntry = CheckEntry {
    name: "Unattended",
    properties: &[PropertyInfo {
        name: UNATTENDED,
        demands: "no saga, and no message of a saga, is parked for manual intervention",
        exercised_by: "sagas that ended compensated, partial or parked, and messages that found no saga",
        source: "Garcia-Molina & Salem 1987, Sagas, section 3",
    }],
    build: |text, named, catalog| {
        named.decode::<NoSettings>(text)?;
        Ok(Box::new(NoManualIntervention {
            catalog: Arc::clone(catalog),
            run: RunState::default(),
        }))
    },
};

struct NoManualIntervention {
    catalog: Arc<Catalog>,
    run: RunState,
}

#[derive(Default)]
struct RunState {
    decoder: FactDecoder,
    failed: u64,
    unmatched: u64,
    parked: Option<Witness>,
}

impl NoManualIntervention {
    fn record_parking(
        &mut self,
        node: NodeId,
        subject: impl FnOnce(&Catalog) -> String,
        signal: &Signal,
    ) {
        self.run.parked.get_or_insert_with(|| {
            let name = self.catalog.node(node);
            let subject = subject(&self.catalog);
            let at = signal.at;
            witness(format!("{name} parked {subject} at {at} for manual intervention"), &[*signal])
        });
    }

    fn on_custom_fact(&mut self, signal: &Signal) {
        let Some(value) = self.run.decoder.feed(signal) else { return };
        if let Some(MessageParked { saga, step }) = value.said.decode() {
            self.run.unmatched += 1;
            let reply = |names: &Catalog| {
                format!("a reply to {} of saga {saga}", describe_step(names, step))
            };
            self.record_parking(value.node, reply, &value.signal);
        } else if let Some(MessageDropped { .. }) = value.said.decode() {
            self.run.unmatched += 1;
        }
    }
}

impl Checker for NoManualIntervention {
    fn reset(&mut self) {
        self.run = RunState::default();
    }

    fn on_signal(&mut self, signal: &Signal) {
        match signal.what {
            SignalKind::Stated(node, Fact::SagaEnded(saga, end)) => {
                self.run.failed += u64::from(end != SagaOutcome::Done);
                if end == SagaOutcome::Parked {
                    self.record_parking(node, |_| format!("saga {saga}"), signal);
                }
            }
            SignalKind::Stated(_, Fact::Own { .. }) => self.on_custom_fact(signal),
            _ => {}
        }
    }

    fn finish(&mut self, _: &EndOfRun<'_>) -> Vec<CheckResult> {
        let RunState { failed, unmatched, ref parked, .. } = self.run;
        let mut note = pluralize(failed, "failed saga", "failed sagas");
        if unmatched > 0 {
            note = and_count(
                note,
                ", ",
                unmatched,
                ["message without a saga", "messages without a saga"],
            );
        }
        vec![check_result(UNATTENDED, parked.clone(), failed + unmatched, note)]
    }

    fn recheck(&self, property: &str, witness: &Witness, signals: &[Signal]) -> Result<(), String> {
        if property != UNATTENDED {
            return evidence::no_such_property(property);
        }
        match resolve_citations(witness, signals)?.as_slice() {
            [(_, signal)]
                if matches!(
                    signal.what,
                    SignalKind::Stated(_, Fact::SagaEnded(_, SagaOutcome::Parked))
                ) =>
            {
                Ok(())
            }
            _ => evidence::verify_custom_fact(witness, signals, |value, _| {
                evidence::ensure(
                    value.said.decode::<MessageParked>().is_some(),
                    "nothing was parked",
                )
            }),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::checkers::support::litmus::*;

    #[test]
    fn a_parked_saga_needs_manual_intervention() {
        let ended = |end| [fact(P1, Fact::SagaEnded(3, end))];
        legal(UNATTENDED, &ended(SagaOutcome::Compensated));
        legal(UNATTENDED, &ended(SagaOutcome::Partial));
        untested(UNATTENDED, &ended(SagaOutcome::Done));
        let message = illegal(UNATTENDED, &ended(SagaOutcome::Parked));
        assert_eq!(message, "p1 parked saga 3 at 0s for manual intervention");
    }

    #[test]
    fn a_parked_message_needs_manual_intervention_and_a_dropped_one_does_not() {
        legal(UNATTENDED, &custom(C, &MessageDropped { saga: 3, step: 1 }));
        let message = illegal(UNATTENDED, &custom(C, &MessageParked { saga: 3, step: 1 }));
        assert_eq!(message, "c parked a reply to step 1 of saga 3 at 0s for manual intervention");
    }
}
