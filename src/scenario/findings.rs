//! Completes a checker's finding from the signals that its witness cites.
//!
//! ```text
//!   citation ──equals cite(signal)──▶ signal ──▶ CitedEvent { txn.voted, txn 15, vote yes }
//!                                            └─▶ the citation's text, in the protocol's terms
//! ```
//!
//! A citation is matched by describing the signal again, so its text is compared and never parsed.

use crate::{
    checkers::{
        Witness,
        rules::{EventTypes, Recorder},
        support::evidence::cite,
    },
    engine::{
        events::{
            custom::{CustomValue, DecodedValue, FactDecoder, ValueRole, is_continuation},
            facts::Fact,
            format::DynamicValue,
            named::EventValue,
            signal::{Signal, SignalKind},
        },
        observe::trace::finding::{CitedEvent, Finding, NamedField},
        sim::runner::Catalog,
    },
    vocabulary::sentences::{describe_decoded, describe_signal, describe_value},
};
use std::{cmp::Reverse, sync::Arc};

/// The fields that can identify a subject, the best first.
const IDENTIFYING: [&str; 7] = ["order", "key", "account", "row", "item", "txn", "op"];

/// Adds the cited events and the subjects that the checker left out, and rewrites the citations with
/// the protocol's names and units.
pub(crate) fn complete(
    mut finding: Finding,
    catalog: &Arc<Catalog>,
    witness: &mut Witness,
    signals: &[Signal],
) -> Finding {
    let indices = reword_citations(catalog, witness, signals, &finding.subjects);
    let types = Arc::new(EventTypes::of(catalog));
    finding.cited.resize_with(indices.len(), CitedEvent::default);
    for (cited, index) in finding.cited.iter_mut().zip(indices) {
        if let Some(index) = index {
            *cited =
                CitedEvent { signal: Some(index), ..event_at(&types, catalog, signals, index) };
        }
    }
    if finding.subjects.is_empty() {
        finding.subjects = shared_fields(&finding.cited);
    }
    finding
}

/// Rewrites a witness's citations, and returns the index of the signal that each one cites.
pub(crate) fn reword_citations(
    catalog: &Catalog,
    witness: &mut Witness,
    signals: &[Signal],
    subjects: &[NamedField],
) -> Vec<Option<usize>> {
    // Custom values of one event can have equal first signals. The subjects tell them apart.
    let subjects_in = |index: &usize| {
        let fields = value_at(signals, *index).map(|it| custom_fields(catalog, &it.said));
        fields.iter().flatten().filter(|field| subjects.contains(field)).count()
    };
    let mut indices = Vec::new();
    for citation in &mut witness.citations {
        let is_cited = |index: &usize| {
            signals[*index].event == citation.event && cite(&signals[*index]) == *citation
        };
        let index = (0..signals.len()).filter(is_cited).min_by_key(|it| Reverse(subjects_in(it)));
        if let Some(index) = index {
            citation.says = describe(catalog, signals, index);
        }
        indices.push(index);
    }
    indices
}

/// Describes the signal at `index` in the terms of its protocol.
pub(crate) fn describe(catalog: &Catalog, signals: &[Signal], index: usize) -> String {
    let of_value = value_at(signals, index).map(|value| describe_decoded(catalog, &value));
    let of_request = || {
        let SignalKind::Invoked(op, client, _) = signals[index].what else { return None };
        let request = value_at(signals, index + 1).filter(|it| it.role == ValueRole::Asks(op))?;
        Some(format!("{client} sent {op}: {}", describe_value(catalog, &request.said)))
    };
    of_value.or_else(of_request).unwrap_or_else(|| describe_signal(catalog, &signals[index]))
}

/// Returns the signal at `index`, with the later parts of a custom value that it begins.
fn parts(signals: &[Signal], index: usize) -> &[Signal] {
    let continues = |signal: &&Signal| match signal.what {
        SignalKind::Stated(_, Fact::Own { kind, .. })
        | SignalKind::Replayed(_, Fact::Own { kind, .. }) => is_continuation(kind),
        _ => false,
    };
    let Some(later) = signals.get(index + 1..) else { return &[] };
    &signals[index..=index + later.iter().take_while(continues).count()]
}

pub(crate) fn value_at(signals: &[Signal], index: usize) -> Option<DecodedValue> {
    FactDecoder::all(parts(signals, index)).next()
}

/// Returns the named event of a signal, or else its custom value.
pub(crate) fn event_at(
    types: &Arc<EventTypes>,
    catalog: &Catalog,
    signals: &[Signal],
    index: usize,
) -> CitedEvent {
    // A response has the fields of its request.
    let invocation = match signals[index].what {
        SignalKind::Invoked(op, ..) | SignalKind::Ended(op, _) => signals[..=index]
            .iter()
            .rfind(|it| matches!(it.what, SignalKind::Invoked(invoked, ..) if invoked == op)),
        _ => None,
    };
    let mut own = Vec::<Signal>::new();
    if let Some(invoked) = invocation {
        own.extend(signals.iter().filter(|it| it.event == invoked.event));
    }
    if invocation != Some(&signals[index]) {
        own.extend(parts(signals, index));
    }
    for signal in &mut own {
        if let SignalKind::Replayed(node, fact) = signal.what {
            signal.what = SignalKind::Stated(node, fact);
        }
    }
    let recorder = Recorder::of(Arc::clone(types), &own);
    let named = recorder.indices().next_back().map(|event| recorder.cited_event(event));
    named.unwrap_or_else(|| {
        let fields = value_at(signals, index).map(|value| custom_fields(catalog, &value.said));
        CitedEvent { fields: fields.unwrap_or_default(), ..CitedEvent::default() }
    })
}

/// Returns the fields of a custom value at any depth, each with its innermost name.
pub(crate) fn custom_fields(catalog: &Catalog, value: &CustomValue) -> Vec<NamedField> {
    let mut fields = Vec::new();
    let mut pending = Vec::new();
    pending.extend(catalog.value(value).map(|value| ("", value)));
    while let Some((name, value)) = pending.pop() {
        let mut add = |value: EventValue| fields.push((name, value));
        match value {
            DynamicValue::Number(number) => add(number.into()),
            DynamicValue::Natural(number) => add(number.cast_signed().into()),
            DynamicValue::Id(_, number) => add(number.into()),
            DynamicValue::Bool(truth) => add(truth.into()),
            DynamicValue::Text(text) => add(text.into()),
            DynamicValue::List(items) => {
                pending.extend(items.into_iter().rev().map(|it| (name, it)));
            }
            DynamicValue::Word(_, inner) | DynamicValue::Map(inner) => {
                pending.extend(inner.into_iter().rev());
            }
            DynamicValue::Node(_) | DynamicValue::Nothing => {}
        }
    }
    fields
}

/// Returns the identifying fields on which the cited events agree, or else the first such number.
fn shared_fields(cited: &[CitedEvent]) -> Vec<NamedField> {
    let all = || cited.iter().flat_map(|event| &event.fields);
    let is_shared = |(name, value): &&NamedField| {
        cited.iter().all(|event| event.get(name).is_none_or(|own| own == value))
    };
    let named = |name: &&str| all().filter(is_shared).find(|field| field.0 == *name).cloned();
    let mut shared: Vec<NamedField> = IDENTIFYING.iter().filter_map(named).collect();
    if shared.is_empty() {
        let is_number = |field: &&NamedField| matches!(field.1, EventValue::Int(_));
        shared.extend(all().filter(is_shared).find(is_number).cloned());
    }
    shared
}
