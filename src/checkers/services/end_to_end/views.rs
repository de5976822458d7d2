//! Compares the final contents of each view with the projection of the surviving events.
//!
//! ```text
//!   surviving events ──project──▶ expected rows ─┬─ missing · extra · wrong ──▶ violation,
//!   ViewRow ────────────────────▶ actual rows   ─┘   unless an event in flight can explain it
//! ```
//!
//! An event is in flight if it is too recent to be due and the view has not consumed it. Only the
//! rows that it can change are exempt, so a steady writer does not switch the check off.

use super::{
    Outcome, Violation,
    observed::{Observed, Reported, Survivors},
    projection::{Definition, Model},
    timing::Timing,
};
use crate::{
    base::{
        fields::{Fields, Scalar},
        symbol::Symbol,
        time::Time,
    },
    checkers::support::wording::witness,
    vocabulary::system::{EventCommitted, ViewDefined, ViewRow},
};
use std::collections::{BTreeMap, BTreeSet};

/// Fields in an order that does not depend on how they were built.
type Sorted = Vec<(Symbol, Scalar)>;

fn sorted(fields: &Fields) -> Sorted {
    let mut entries: Sorted = fields.iter().collect();
    entries.sort_unstable_by_key(|(name, _)| *name);
    entries
}

/// A query that the view answers wrongly.
pub(super) struct Mismatch {
    query: Fields,
    expected: Option<Fields>,
    actual: Option<Fields>,
}

pub(super) struct Comparison {
    /// The number of rows that match or are among the mismatches.
    checked: u64,
    /// The number of rows that differ, but that an event in flight can change.
    exempt: u64,
    pub(super) mismatches: Vec<Mismatch>,
}

/// Returns whether a view had time to catch up after the faults and after its own rebuild.
pub(super) fn has_had_time(definition: &Definition, timing: &Timing) -> bool {
    timing.is_due(definition.rebuild_at.filter(|at| *at <= timing.end).unwrap_or(Time::ZERO))
}

/// Compares a view's rows with the projection of `events`, of which `in_flight` is a subset.
pub(super) fn compare(
    definition: &Definition,
    events: &[&EventCommitted],
    in_flight: &[&EventCommitted],
    rows: &[ViewRow],
) -> Comparison {
    let projected = definition.project(events);
    let keys: Vec<Sorted> = projected.iter().map(|(query, _)| sorted(query)).collect();
    let positions: BTreeMap<&Sorted, usize> = keys.iter().zip(0..).collect();
    let mut is_answered = vec![false; keys.len()];
    let mut mismatches = Vec::new();
    for ViewRow { query, result, .. } in rows {
        let position = positions.get(&sorted(query)).copied();
        if let Some(position) = position {
            is_answered[position] = true;
        }
        let expected = position.map(|position| &projected[position].1);
        if expected.is_none_or(|row| row != result && sorted(row) != sorted(result)) {
            let query = query.clone();
            let actual = Some(result.clone());
            mismatches.push(Mismatch { query, expected: expected.cloned(), actual });
        }
    }
    let mut compared = rows.len();
    let unanswered = projected.iter().zip(&keys).filter(|(_, key)| !is_answered[positions[*key]]);
    for ((query, result), _) in unanswered {
        compared += 1;
        mismatches.push(Mismatch {
            query: query.clone(),
            expected: Some(result.clone()),
            actual: None,
        });
    }
    let differing = mismatches.len();
    exempt_in_flight(definition, in_flight, &mut mismatches);
    let exempt = differing - mismatches.len();
    Comparison { checked: (compared - exempt) as u64, exempt: exempt as u64, mismatches }
}

/// Removes the mismatches that an event in flight can explain.
fn exempt_in_flight(
    definition: &Definition,
    in_flight: &[&EventCommitted],
    all: &mut Vec<Mismatch>,
) {
    let values = |topic, field| -> BTreeSet<Scalar> {
        let events = in_flight.iter().filter(|event| event.topic == topic);
        events.filter_map(|event| event.fields.get(field)).collect()
    };
    let keys = values(definition.from, definition.key);
    let joined = match definition.model {
        Model::Joined { topic, on } => Some((on, values(topic, on))),
        _ => None,
    };
    all.retain(|Mismatch { query, expected, .. }| {
        let is_traversal =
            matches!(definition.model, Model::Graph { .. }) && query.get("target".into()).is_none();
        // A traversal, like a search of all documents, depends on every key.
        let own_key = query.get(definition.key).filter(|_| !is_traversal);
        let is_changing = own_key.map_or(!keys.is_empty(), |key| keys.contains(&key));
        let is_join_changing =
            joined.as_ref().zip(expected.as_ref()).is_some_and(|((on, values), document)| {
                document.get(*on).is_some_and(|it| values.contains(&it))
            });
        !is_changing && !is_join_changing
    });
}

pub(super) fn views_match(
    observed: &Observed,
    survivors: &Survivors<'_>,
    timing: &Timing,
) -> Outcome {
    let mut result = Outcome::default();
    if observed.views.is_empty() {
        return result;
    }
    let mut by_topic: BTreeMap<Symbol, Vec<_>> = BTreeMap::new();
    for reported in &survivors.events {
        by_topic.entry(reported.1.topic).or_default().push(*reported);
    }
    let reported_ids: BTreeSet<u64> = observed.events.iter().map(|(_, event)| event.id).collect();
    for defined in &observed.views {
        let view = defined.1.view;
        let Some(definition) = Definition::decode(&defined.1.definition) else { continue };
        let rows = observed.view_rows.get(&view).map_or(&[][..], Vec::as_slice);
        // The run can end after a view has consumed an event and before its commit is reported.
        let mut consumed = observed.consumed.range((view, 0)..=(view, u64::MAX));
        let is_ahead =
            consumed.any(|((_, id), at)| !timing.is_due(*at) && !reported_ids.contains(id));
        if is_ahead || !has_had_time(&definition, timing) {
            result.in_progress += rows.len() as u64;
            continue;
        }
        let mut events = Vec::new();
        let mut in_flight = Vec::new();
        for (signal, event) in
            definition.topics().iter().filter_map(|it| by_topic.get(it)).flatten()
        {
            events.push(event);
            if !timing.is_due(signal.at) && !observed.consumed.contains_key(&(view, event.id)) {
                in_flight.push(event);
            }
        }
        let comparison = compare(&definition, &events, &in_flight, rows);
        result.checked += comparison.checked;
        result.in_progress += comparison.exempt;
        if let Some(mismatch) = comparison.mismatches.first().filter(|_| result.violation.is_none())
        {
            result.violation = Some(violation(observed, defined, &definition, mismatch));
        }
    }
    result
}

/// Cites the view, and the last event with the query's key.
fn violation(
    observed: &Observed,
    (signal, ViewDefined { view, .. }): &Reported<ViewDefined>,
    definition: &Definition,
    Mismatch { query, expected, actual }: &Mismatch,
) -> Violation {
    let kind = match (expected, actual) {
        (_, None) => "missing row",
        (None, _) => "extra row",
        _ => "wrong row",
    };
    // Rows can be long, so a row has only the fields in which the other one differs.
    let show = |row: Option<&Fields>, other: Option<&Fields>| {
        let Some(row) = row else { return "nothing".to_owned() };
        let differs = |(name, value): &(Symbol, Scalar)| {
            other.is_none_or(|other| other.get(*name) != Some(*value))
        };
        match row.iter().filter(differs).collect::<Fields>() {
            own if own.iter().len() == 0 => format!("({row})"),
            own => format!("({own})"),
        }
    };
    let message = format!(
        "at the end of the run, the view {view} returns {} for the query ({query}), but \
         replaying the committed events gives {}",
        show(actual.as_ref(), expected.as_ref()),
        show(expected.as_ref(), actual.as_ref()),
    );
    let last = observed.events.iter().rfind(|(_, event)| {
        event.topic == definition.from
            && event.fields.get(definition.key) == query.get(definition.key)
    });
    let cited: Vec<_> = last.map(|(signal, _)| *signal).into_iter().chain([*signal]).collect();
    Violation::new(kind, witness(message, &cited), &[query]).unfinished()
}
