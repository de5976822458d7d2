//! The properties that a user's programs define: the invariants of `check`, and the assertions of an SDK.
//!
//! ```text
//!   the deciding answer has a row ──▶ a witness with the calls that have its values
//!   an assertion has failed ────────▶ a witness with its message, which is also the kind of the failure
//! ```

use super::NO_SUCCESSFUL_CALL;
use crate::{
    checkers::{
        Verdict,
        prelude::*,
        support::{
            verdicts::{check_result, pluralize},
            wording::witness,
        },
    },
    engine::events::named::{EventValue, NamedEvent},
    vocabulary::servers::{text_of, value_of},
};

pub(super) const ASSERTIONS: PropertyInfo = PropertyInfo {
    name: crate::vocabulary::servers::ASSERTIONS,
    demands: "no `always` assertion of an Antithesis SDK is false, and no `unreachable` one is reached",
    exercised_by: "assertions that a program has evaluated",
    source: "the user's programs",
};

pub(super) const fn invariant(name: &'static str) -> PropertyInfo {
    PropertyInfo {
        name,
        demands: "the driver's answers to `check` list no offending row for `settles_for`",
        exercised_by: "final checks",
        source: "the user's driver",
    }
}

#[derive(Default)]
pub(super) struct OwnProperties {
    invocations: Table<OpId, Signal>,
    /// Those of the row that the next event about an invariant has.
    pub(super) calls_of_row: List<OpId>,
    /// The invariants that the final check has decided, each with its violation.
    invariants: Table<String, Option<Witness>>,
    assertion_count: u64,
    /// With its message.
    failed_assertion: Option<(Witness, String)>,
}

impl OwnProperties {
    pub(super) fn on_signal(&mut self, signal: &Signal) {
        if let SignalKind::Invoked(op, ..) = signal.what {
            self.invocations.insert(op, *signal);
        }
    }

    pub(super) fn read_invariant(&mut self, signal: Signal, event: &NamedEvent) {
        let calls = std::mem::take(&mut self.calls_of_row);
        let violation = match value_of(event, "rows") {
            Some(&EventValue::Int(count @ 1..)) => {
                let first = text_of(event, "first");
                let rows = match count {
                    1 => format!("the row {first}"),
                    _ => format!("{count} rows, of which the first is {first}"),
                };
                let calls = calls.iter().filter_map(|op| self.invocations.get(op).copied());
                let cited: Vec<Signal> = calls.chain([signal]).collect();
                Some(witness(format!("at {}, the final check found {rows}", signal.at), &cited))
            }
            _ => None,
        };
        self.invariants.insert(text_of(event, "name"), violation);
    }

    pub(super) fn read_assertion(&mut self, signal: Signal, event: &NamedEvent) {
        self.assertion_count += 1;
        let has_failed = value_of(event, "failed") == Some(&EventValue::Bool(true));
        if !has_failed || self.failed_assertion.is_some() {
            return;
        }
        let [message, host, details] = ["message", "node", "details"].map(|it| text_of(event, it));
        let mut sentence = format!("the assertion `{message}` failed on {host} at {}", signal.at);
        if !details.is_empty() {
            sentence += &format!(", with {details}");
        }
        self.failed_assertion = Some((witness(sentence, &[signal]), message));
    }

    pub(super) fn invariant_result(&self, name: &'static str, has_no_success: bool) -> CheckResult {
        let decided = self.invariants.get(name);
        let violation = decided.cloned().flatten();
        let count = u64::from(decided.is_some());
        let note = pluralize(count, "final check", "final checks") + " decided";
        if has_no_success && violation.is_none() {
            return CheckResult::new(
                name,
                Verdict::Unknown(NO_SUCCESSFUL_CALL.to_owned()),
                0,
                note,
            );
        }
        // Rows have ids and amounts, so their text cannot tell failures apart.
        check_result(name, violation, count, note).with_failure_kind("offending rows")
    }

    pub(super) fn assertion_result(&self) -> CheckResult {
        let (witness, message) = self.failed_assertion.clone().unzip();
        let note = pluralize(self.assertion_count, "assertion", "assertions") + " reported";
        check_result(ASSERTIONS.name, witness, self.assertion_count, note)
            .with_failure_kind(&message.unwrap_or_default())
    }
}
