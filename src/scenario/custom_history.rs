//! Decodes a run's custom requests and responses, and the custom facts cited by witnesses.
//!
//! ```text
//!   Run { signals, entries } ──▶ CustomHistory { o7: request Buy seat 3 · response Elsewhere node n2 }
//!   citation of a custom fact's first signal ──expand_citations──▶ "reported Sold seat 3 to o7"
//! ```
//!
//! A custom value is encoded as several signals without field names, so it must be decoded for
//! display. If an operation has several responses, the one that the client received is the cause of
//! its end event. An unrecorded run has no signals, so nothing can be decoded.

use super::{
    findings::{custom_fields, reword_citations},
    run::Run,
};
use crate::{
    base::{
        ids::{EventId, OpId},
        table::Table,
    },
    checkers::Witness,
    engine::{
        events::{
            custom::{CustomValue, DecodedValue, FactDecoder, ValueRole},
            format::DynamicValue,
            signal::Signal,
        },
        observe::trace::{TraceEntry, TraceKind},
    },
    scenario::prelude::*,
    vocabulary::sentences::describe_value,
};

/// The protocol-defined requests and responses of one run, by operation.
pub struct CustomHistory<'a> {
    catalog: &'a Catalog,
    asked: Table<OpId, CustomValue>,
    heard: Table<OpId, CustomValue>,
}

impl<'a> CustomHistory<'a> {
    /// Decodes the checker events of a recorded run.
    pub fn of(run: &'a Run) -> Self {
        let mut history = Self { catalog: &run.catalog, asked: Table::new(), heard: Table::new() };
        if run.catalog.words.is_empty() {
            return history;
        }
        let mut responses: Table<EventId, (OpId, CustomValue)> = Table::new();
        for DecodedValue { signal, role, said: payload, .. } in FactDecoder::all(&run.signals) {
            match role {
                ValueRole::Asks(op) => _ = history.asked.insert(op, payload),
                ValueRole::Answers(op) => _ = responses.insert(signal.event, (op, payload)),
                ValueRole::States => {}
            }
        }
        let ends = run.entries.iter().filter(|entry| entry.kind == TraceKind::End);
        // A driver's answer is no message, so its value belongs to the end itself.
        let is_of_drivers = run.catalog.has_hosts();
        let source = |end: &TraceEntry| if is_of_drivers { end.event } else { end.cause };
        history.heard.extend(ends.filter_map(|end| responses.remove(&source(end))));
        history
    }

    /// Returns an operation's custom request, with field names.
    pub fn asked(&self, entry: &HistoryEntry) -> Option<DynamicValue> {
        self.catalog.value(self.asked.get(&entry.op)?)
    }

    /// Returns the custom response that the operation's client received.
    pub fn heard(&self, entry: &HistoryEntry) -> Option<DynamicValue> {
        self.catalog.value(self.heard.get(&entry.op)?)
    }

    /// Describes an operation's custom request.
    pub(crate) fn request_text(&self, entry: &HistoryEntry) -> Option<String> {
        self.text(self.asked.get(&entry.op)?)
    }

    /// Describes the custom response that the operation's client received.
    pub(crate) fn response_text(&self, entry: &HistoryEntry) -> Option<String> {
        self.text(self.heard.get(&entry.op)?)
    }

    fn text(&self, value: &CustomValue) -> Option<String> {
        self.catalog.value(value).map(|_| describe_value(self.catalog, value))
    }

    /// Returns all custom requests in scenario syntax, keyed by operation number.
    pub fn written(&self) -> Table<u32, String> {
        let written = |(op, payload): (&OpId, &CustomValue)| {
            Some((op.0, self.catalog.value(payload)?.written()))
        };
        self.asked.iter().filter_map(written).collect()
    }
}

/// Clears the text of all citations, which differs between recorded and unrecorded runs.
pub(crate) fn without_citation_text(results: &[CheckResult]) -> Vec<CheckResult> {
    let mut results = results.to_vec();
    for result in &mut results {
        if let Verdict::Violated(witness) = &mut result.verdict {
            witness.citations.iter_mut().for_each(|citation| citation.says.clear());
        }
    }
    results
}

/// Rewrites a witness's citations with the protocol's names and units. A citation of the first
/// signal of a custom value describes the whole value.
pub fn expand_citations(catalog: &Catalog, witness: &mut Witness, signals: &[Signal]) {
    // There is no finding here, so the subjects are the cited fields that the sentence lists.
    let is_cited =
        |it: &DecodedValue| witness.citations.iter().any(|one| one.event == it.signal.event);
    let cited = FactDecoder::all(signals).filter(is_cited);
    let mut subjects: Vec<_> = cited.flat_map(|it| custom_fields(catalog, &it.said)).collect();
    subjects.retain(|(name, value)| {
        [',', ')'].iter().any(|end| witness.sentence.contains(&format!("{name} {value}{end}")))
    });
    reword_citations(catalog, witness, signals, &subjects);
}
