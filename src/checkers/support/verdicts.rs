//! Helpers that turn a checker's observations into verdicts.
//!
//! ```text
//!   violated? exercised? ──check_result──▶ Violated, Holds, NotExercised
//!     for liveness, after faults have ended ──liveness_result──▶ the same, or Unknown
//! ```
//!
//! Node state is tracked in [`crate::checkers::trackers`], which reports use as well.

use super::wording::{FAULTS_NEVER_ENDED, STOPPED_EARLY, witness};
use crate::{
    base::ids::EventId,
    checkers::{Verdict, prelude::*},
    engine::{events::custom::ValueRole, sim::runner::StopReason},
    vocabulary::patterns::RefusedAfterSilence,
};
use std::fmt::Write as _;

pub use crate::checkers::trackers::transactions::{ByNode, FaultStatus, TxnTracker, TxnView};

/// Returns the sort key of a `Signal`: its time, then its event id.
pub fn signal_order(signal: &Signal) -> impl Ord + use<> {
    (signal.at, signal.event)
}

/// Returns the sort key of an operation's completion. One that has not completed sorts last.
pub(crate) fn completion_order(completion: Option<&Signal>) -> (Time, EventId) {
    completion.map_or((Time::MAX, EventId(u32::MAX)), |signal| (signal.at, signal.event))
}

/// Builds a property's result from an optional witness and the number of times it was exercised.
pub fn check_result(
    property: &'static str,
    violation: Option<Witness>,
    exercised: u64,
    note: String,
) -> CheckResult {
    // A violation implies that the property was exercised.
    let exercised = exercised.max(u64::from(violation.is_some()));
    let verdict = match violation {
        Some(witness) => Verdict::Violated(witness),
        None if exercised == 0 => Verdict::NotExercised,
        None => Verdict::Holds,
    };
    CheckResult::new(property, verdict, exercised, note)
}

/// A failure kind and its witness, for a property that can be violated in several ways.
pub(crate) type Violation = (&'static str, Witness);

/// Builds a result from a violation's witness, and records its failure kind.
pub(crate) fn classified(
    violation: Option<Violation>,
    result: impl FnOnce(Option<Witness>) -> CheckResult,
) -> CheckResult {
    match violation {
        Some((kind, witness)) => result(Some(witness)).with_failure_kind(kind),
        None => result(None),
    }
}

/// For each property that a single event can violate, the number of events checked and the first
/// witness.
#[derive(Clone, Default)]
pub(crate) struct PropertyTally(Table<&'static str, (u64, Option<Witness>)>);

impl PropertyTally {
    /// Counts an event that could violate `property`, and records the first for which `holds` is
    /// false.
    pub(crate) fn check(
        &mut self,
        property: &'static str,
        holds: bool,
        event: &Signal,
        message: &dyn Fn() -> String,
    ) {
        let (exercised, violation) = self.0.entry_or_default(property);
        *exercised += 1;
        if !holds && violation.is_none() {
            *violation = Some(witness(message(), &[*event]));
        }
    }

    pub(crate) fn is_violated(&self, property: &str) -> bool {
        self.0.get(property).is_some_and(|(_, violation)| violation.is_some())
    }

    /// Returns one result per property. `one` and `many` name the counted events in the notes.
    pub(crate) fn results(
        &self,
        properties: &[PropertyInfo],
        one: &str,
        many: &str,
    ) -> Vec<CheckResult> {
        let results = properties.iter().map(|property| {
            let (exercised, violation) = self.0.get(property.name).cloned().unwrap_or_default();
            check_result(property.name, violation, exercised, pluralize(exercised, one, many))
        });
        results.collect()
    }
}

/// Returns the operation if `signal` refuses a retry after a timeout. Such an operation ends as
/// unknown although it got a response.
pub fn refused_retry(signal: &Signal) -> Option<OpId> {
    let decoded = FactDecoder::default().feed(signal)?;
    let RefusedAfterSilence {} = decoded.said.decode()?;
    match decoded.role {
        ValueRole::Answers(op) => Some(op),
        ValueRole::Asks(_) | ValueRole::States => None,
    }
}

/// Panics if a witness fails its recheck. The panic's location marks it as a bug in a checker and
/// not in the protocol.
pub(crate) fn assert_valid_witness(
    checker: &dyn Checker,
    property: &str,
    witness: &Witness,
    signals: &[Signal],
) {
    if let Err(reason) = checker.recheck(property, witness, signals) {
        panic!("the {property} witness fails its recheck: {reason}");
    }
}

/// Returns the names of the violated properties.
pub fn violated_properties(results: &[CheckResult]) -> Vec<&'static str> {
    let violation = results.iter().filter(|one| matches!(one.verdict, Verdict::Violated(_)));
    violation.map(|result| result.property).collect()
}

/// Like [`check_result`], for a liveness property: the verdict is not exercised if faults never
/// ended, and unknown if the run stopped at a limit.
pub fn liveness_result(
    property: &'static str,
    (faults, finish): (&FaultStatus, &EndOfRun<'_>),
    violation: Option<Witness>,
    (exercised, note): (u64, String),
) -> CheckResult {
    if !faults.is_settled() {
        return check_result(property, None, 0, FAULTS_NEVER_ENDED.to_owned());
    }
    if finish.end.outcome == StopReason::LimitReached && exercised > 0 {
        let reason = STOPPED_EARLY.to_owned();
        return CheckResult::new(property, Verdict::Unknown(reason), exercised, note);
    }
    check_result(property, violation, exercised, note)
}

/// Formats a count with a singular or plural noun: `1 vote`, `2 votes`.
pub fn pluralize(number: u64, one: &str, many: &str) -> String {
    let mut text = String::with_capacity(96); // Leaves room for a typical note's suffix.
    _ = write!(text, "{number} {}", if number == 1 { one } else { many });
    text
}

/// Appends `separator` and a count with its noun to a note. Every seed of a sweep builds its notes,
/// so this reuses their allocation.
pub(crate) fn and_count(mut note: String, separator: &str, number: u64, noun: [&str; 2]) -> String {
    _ = write!(note, "{separator}{number} {}", noun[usize::from(number != 1)]);
    note
}
