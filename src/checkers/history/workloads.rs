//! Models that are checked by invariants: a bank, a counter and a generator of unique ids.
//!
//! ```text
//!   events ──▶ the model's operations ──▶ one result per invariant, with an anomaly as its witness
//! ```
//!
//! The checks need no search, and accept any number of indeterminate calls. They are weaker than
//! linearizability; each module states what it misses.

mod bank;
mod counter;
mod unique_ids;

use super::{
    calls::EventPosition,
    isolation::{Anomaly, IsolationVerdict, TransactionSummary},
};
use crate::checkers::logs::{
    LineError,
    history::{Event, EventKind, EventLog},
    records::{Number, RawValue, parse_json_value},
};

/// A model that is checked by invariants.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Workload {
    Bank,
    Counter,
    UniqueIds,
}

/// The user's settings for a check.
#[derive(Clone, Copy)]
pub(crate) struct WorkloadOptions<'a> {
    /// The initial state, as JSON.
    pub(crate) initial: Option<&'a str>,
    pub(crate) allows_negative_balances: bool,
}

/// The verdict on one invariant.
pub(crate) struct InvariantResult {
    pub(crate) property: &'static str,
    pub(crate) ruling: IsolationVerdict,
    pub(crate) exercised: u64,
    pub(crate) note: String,
}

/// The reason why a history cannot be checked.
pub(crate) enum WorkloadError {
    Lines(Vec<LineError>),
    /// A message about the initial state.
    Initial(String),
}

impl Workload {
    pub(crate) const ALL: [Self; 3] = [Self::Bank, Self::Counter, Self::UniqueIds];

    pub(crate) const fn name(self) -> &'static str {
        match self {
            Self::Bank => "bank",
            Self::Counter => "counter",
            Self::UniqueIds => "unique-ids",
        }
    }

    pub(crate) const fn functions(self) -> &'static [&'static str] {
        match self {
            Self::Bank => &["transfer", "read", "audit"],
            Self::Counter => &["add", "read"],
            Self::UniqueIds => &["generate"],
        }
    }

    /// Returns the model that has the operations of `log`, if there is one.
    pub(crate) fn detect(log: &EventLog) -> Option<Self> {
        let functions = log.functions();
        let reads_one_account =
            || log.calls().any(|(invoke, _)| invoke.function == "read" && !invoke.key.is_null());
        Self::ALL.into_iter().find(|workload| {
            let known = workload.functions();
            functions.contains(&known[0])
                && functions.iter().all(|function| known.contains(function))
                // A set has the same operations, but its reads return lists.
                && (*workload != Self::Counter || counter::has_numeric_read(log))
                && (*workload != Self::Bank || !reads_one_account())
        })
    }

    /// Checks each invariant of the model.
    pub(crate) fn check(
        self,
        log: &EventLog,
        options: WorkloadOptions<'_>,
    ) -> Result<Vec<InvariantResult>, WorkloadError> {
        let initial = options
            .initial
            .map(|text| parse_json_value(text).unwrap_or_else(|_| RawValue::Text(text.into())));
        match self {
            Self::Bank => bank::check(log, initial, options.allows_negative_balances),
            Self::Counter => counter::check(log, initial),
            Self::UniqueIds if initial.is_some() => {
                Err(WorkloadError::Initial("unique-ids has no initial state; omit it".to_owned()))
            }
            Self::UniqueIds => unique_ids::check(log),
        }
    }

    /// Parses each call that may have taken effect. `parse` gets the invocation and, if the call
    /// was acknowledged, its result.
    fn read_calls<'l, T>(
        self,
        log: &'l EventLog,
        mut parse: impl FnMut(&Event<'l>, Option<RawValue<'l>>) -> Result<Option<T>, String>,
    ) -> Result<Vec<Call<T>>, WorkloadError> {
        let mut calls = Vec::new();
        let mut errors = Vec::new();
        for (invoke, end) in log.calls() {
            if !self.functions().contains(&invoke.function) {
                let function = invoke.function;
                let known = self.functions().join(", ");
                let message = format!("`f` is {function:?}; a {} has {known}", self.name());
                errors.push(LineError { line: invoke.line, message });
                continue;
            }
            if let Some(end) = end.filter(|end| ![invoke.function, ""].contains(&end.function)) {
                let message = format!(
                    "this `{}` completes a call that was invoked as `{}`",
                    end.function, invoke.function
                );
                errors.push(LineError { line: end.line, message });
                continue;
            }
            if end.is_some_and(|end| end.kind == EventKind::Fail) {
                continue;
            }
            let ok = end.filter(|end| end.kind == EventKind::Ok);
            let result = ok.map(|ok| ok.returned().parse()).transpose();
            // An update is described by its invocation, and any other call by its result.
            let is_update = matches!(invoke.function, "transfer" | "add");
            let line = ok.filter(|_| !is_update).unwrap_or(invoke).line;
            // An add may return the new sum.
            let is_sum = |ok: &Event<'_>| {
                self == Self::Counter && ok.result.text.parse().is_ok_and(|sum: u64| sum > 0)
            };
            if let Some(ok) = ok.filter(|ok| is_update && !is_sum(ok))
                && let Err(message) = ok.check_success(&invoke, self == Self::Bank)
            {
                errors.push(LineError { line: ok.line, message });
                continue;
            }
            match result.and_then(|result| parse(&invoke, result)) {
                Ok(operation) => calls.extend(operation.map(|operation| Call {
                    process: invoke.process,
                    invoked: invoke.position,
                    ended: ok.map(|ok| ok.position),
                    operation,
                })),
                Err(message) => errors.push(LineError { line, message }),
            }
        }
        log.finish(errors).map_err(WorkloadError::Lines)?;
        Ok(calls)
    }
}

/// Summarizes every call that may have taken effect, for a diagram of the whole history.
pub(crate) fn summarize_all(log: &EventLog) -> Vec<TransactionSummary> {
    let calls = log.calls().filter(|(_, end)| end.is_none_or(|end| end.kind != EventKind::Fail));
    let summaries = calls.map(|(invoke, end)| {
        let ok = end.filter(|end| end.kind == EventKind::Ok);
        let value = ok.map(|ok| ok.returned()).filter(|it| !it.is_null()).unwrap_or(invoke.value);
        TransactionSummary {
            process: invoke.process,
            events: (invoke.position.event, ok.map(|ok| ok.position.event)),
            words: format!("{} {}", invoke.function, value.unquoted()),
        }
    });
    summaries.collect()
}

/// A call that may have taken effect.
struct Call<T> {
    process: u32,
    invoked: EventPosition,
    /// `None` if the outcome is unknown.
    ended: Option<EventPosition>,
    operation: T,
}

impl<T> Call<T> {
    /// Returns the rank of the response. Simultaneous events have equal ranks.
    fn end_rank(&self) -> u32 {
        self.ended.map_or(u32::MAX, |ended| ended.rank)
    }

    fn summary(&self, words: String) -> TransactionSummary {
        let events = (self.invoked.event, self.ended.map(|ended| ended.event));
        TransactionSummary { process: self.process, events, words }
    }
}

impl InvariantResult {
    fn new(
        property: &'static str,
        anomaly: Option<Anomaly>,
        exercised: usize,
        note: String,
    ) -> Self {
        let ruling = match anomaly {
            Some(anomaly) => IsolationVerdict::Violated(Box::new(anomaly)),
            None if exercised == 0 => IsolationVerdict::NotExercised,
            None => IsolationVerdict::Holds,
        };
        Self { property, ruling, exercised: exercised as u64, note }
    }
}

fn anomaly(name: &'static str, sentence: String, members: Vec<TransactionSummary>) -> Anomaly {
    Anomaly { name, sentence, members, dependencies: Vec::new() }
}

/// Converts a 64-bit integer to a type in which sums cannot overflow.
fn integer(value: &RawValue<'_>) -> Result<i128, String> {
    match value {
        RawValue::Number(Number::Small(number)) => Ok((*number).into()),
        other => {
            Err(format!("{other} is not a 64-bit integer; count in whole units, such as cents"))
        }
    }
}

/// Returns the canonical text of a value: equal values have equal texts.
fn canonical_text(mut value: RawValue<'_>) -> String {
    value.sort_fields();
    value.to_string()
}
