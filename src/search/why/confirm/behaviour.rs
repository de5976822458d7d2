//! What a run of a system did, as far as its users can tell.
//!
//! ```text
//!   named events ──▶ each request's outcomes · external effects and `Emit`s · the final rows
//! ```
//!
//! Timestamps, generated ids and the fields that describe the handling of data are left out.

use crate::{
    base::{fields::Scalar, order::Order as _, symbol::Symbol, table::Table},
    blueprint::{
        Blueprint,
        architecture::ComponentKind,
        events::{EventKind, is_data},
    },
    engine::events::{
        custom::FactDecoder,
        named::{EventValue, NamedEvent},
    },
    search::prelude::*,
    vocabulary::{
        sentences::describe_event,
        system::{RowChanged, RowCommitted},
    },
};
use std::{collections::BTreeMap, fmt};

type Values = Vec<(Symbol, EventValue)>;

/// How an execution of a handler ended.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Outcome {
    pub(super) handler: &'static str,
    pub(super) kind: EventKind,
    /// The reason and the SQLSTATE.
    cause: Vec<String>,
}

impl fmt::Display for Outcome {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.kind {
            EventKind::Succeeded => f.write_str("succeeds"),
            EventKind::Refused => write!(f, "is refused ({})", self.cause.join(", ")),
            EventKind::Rejected => f.write_str("is rejected"),
            _ => write!(f, "fails ({})", self.cause.join(", ")),
        }
    }
}

#[derive(Default)]
pub(super) struct Behaviour {
    /// The last outcome of each handler for each request.
    pub(super) outcomes: BTreeMap<(i64, &'static str), Outcome>,
    /// The first input of each handler for each request. A timer has no request.
    inputs: BTreeMap<(Option<i64>, &'static str), Values>,
    /// By name and request.
    effects: BTreeMap<(&'static str, Option<i64>), Vec<Values>>,
    /// By table, and by hidden id or key.
    rows: BTreeMap<&'static str, BTreeMap<EventValue, Values>>,
}

fn value<'v>(values: &'v [(Symbol, EventValue)], name: &str) -> Option<&'v EventValue> {
    values.iter().find(|(own, _)| own.as_str() == name).map(|(_, value)| value)
}

fn comparable(values: impl IntoIterator<Item = (Symbol, EventValue)>) -> Values {
    let is_generated = |value: &EventValue| matches!(value, EventValue::Text(text) if matches!(Scalar::from_spelling(text), Some(Scalar::Timestamp(_) | Scalar::Uuid(_) | Scalar::Interval { .. })));
    values.into_iter().filter(|(name, value)| is_data(*name) && !is_generated(value)).collect()
}

fn describe(name: &str, values: &Values) -> String {
    describe_event(name, values.iter().map(|(name, value)| (name, value)))
}

/// Returns an item of `one` that has no partner in `other`. Partners agree in their common fields.
fn unmatched<'v>(one: &[&'v Values], other: &[&Values]) -> Option<&'v Values> {
    let mut partners = other.to_vec();
    one.iter().copied().find(|own| {
        let agrees = |partner: &&Values| {
            own.iter()
                .all(|(name, own)| value(partner, name.as_str()).is_none_or(|theirs| theirs == own))
        };
        partners.iter().position(agrees).map(|index| partners.remove(index)).is_none()
    })
}

impl Behaviour {
    /// The run must have its signals.
    pub(super) fn of(run: &Run, system: &Blueprint) -> Self {
        let mut behaviour = Self::default();
        let mut shapes = Table::new();
        let mut row_event = None;
        for decoded in FactDecoder::all(&run.signals).filter(|decoded| !decoded.replayed) {
            if let Some(event) = NamedEvent::decode(&decoded.said) {
                let role = run.catalog.roles
                    [usize::from(run.catalog.role_of[usize::from(decoded.node.0)])];
                let component =
                    system.architecture.components.iter().find(|component| component.role == role);
                let kind =
                    behaviour.add_event(run, &event, component.map(|component| component.kind));
                row_event = kind.is_row_change().then_some((kind, event.fields));
                continue;
            }
            let Some((kind, fields)) = &row_event else { continue };
            let (table, id) = match (
                decoded.said.decode::<RowCommitted>(),
                decoded.said.decode::<RowChanged>(),
            ) {
                (Some(keyed), _) => (keyed.table, None),
                (_, Some(changed)) => (changed.table, Some(EventValue::Int(changed.id as i64))),
                _ => continue,
            };
            let shape =
                shapes.or_insert_with(table, || system.table_shape(table).unwrap_or_default());
            let key = shape
                .key
                .first()
                .filter(|_| shape.is_keyed)
                .and_then(|key| value(fields, key.as_str()));
            let Some(id) = id.or(key.cloned()) else { continue };
            let rows = behaviour.rows.entry(table.as_str()).or_default();
            match kind {
                EventKind::Deleted => _ = rows.remove(&id),
                _ => _ = rows.insert(id, comparable(fields.iter().cloned())),
            }
        }
        behaviour
    }

    fn add_event(
        &mut self,
        run: &Run,
        event: &NamedEvent,
        component: Option<ComponentKind>,
    ) -> EventKind {
        use {ComponentKind::*, EventKind::*};
        let (handler, kind) = run.catalog.event_kind(event.name);
        let request = if let Some(EventValue::Int(number)) = value(&event.fields, "request") {
            Some(*number)
        } else {
            None
        };
        match (component, kind) {
            (Some(Service), Started) => {
                self.inputs.entry((request, handler)).or_insert_with(|| event.fields.clone());
            }
            (Some(Service), Succeeded | Refused | Failed | Rejected) => {
                let names = ["reason", "sqlstate"].into_iter().filter(|_| kind != Succeeded);
                let cause = names
                    .filter_map(|name| Some(value(&event.fields, name)?.to_string()))
                    .collect();
                self.outcomes.extend(
                    request.map(|request| ((request, handler), Outcome { handler, kind, cause })),
                );
            }
            (Some(Service | External), Other) => {
                let effects = self.effects.entry((event.name.as_str(), request)).or_default();
                effects.push(comparable(event.fields.iter().cloned()));
            }
            _ => {}
        }
        kind
    }

    pub(super) fn has_reached(&self, handler: &str) -> bool {
        self.inputs.keys().any(|(_, own)| *own == handler)
    }

    /// Describes a request that is refused after one with the same key has succeeded. Deduplication
    /// by that key answers it with the success if the two overlap.
    pub(super) fn conflated(&self, handler: &'static str, key: Symbol) -> Option<String> {
        let mut succeeded = BTreeMap::new();
        let mut outcomes = self.outcomes.iter().filter(|(_, outcome)| outcome.handler == handler);
        outcomes.find_map(|(&(request, _), outcome)| {
            let own = value(self.inputs.get(&(Some(request), handler))?, key.as_str())?;
            if outcome.kind == EventKind::Succeeded {
                succeeded.entry(own).or_insert(request);
            }
            let first = succeeded.get(own).filter(|_| outcome.kind == EventKind::Refused)?;
            Some(format!(
                "{handler} {outcome} for request {request}, but it would get the success of \
                 request {first} if they overlap"
            ))
        })
    }

    /// Describes the first way in which `changed` differs, as a clause.
    pub(super) fn difference(&self, changed: &Self) -> Option<String> {
        let outcome = self.outcomes.keys().chain(changed.outcomes.keys()).find_map(
            |key @ (request, handler)| {
                let [before, after] = [self, changed].map(|run| run.outcomes.get(key));
                let [old, new] = [before, after]
                    .map(|outcome| outcome.map_or("does not run".to_owned(), Outcome::to_string));
                (before != after).then(|| {
                    format!(
                        "{handler} {new} for request {request}, and without the change it {old}"
                    )
                })
            },
        );
        let effect = || {
            self.effects.keys().chain(changed.effects.keys()).find_map(|key @ (name, _)| {
                let [before, after] = [self, changed]
                    .map(|run| run.effects.get(key).into_iter().flatten().collect::<Vec<_>>());
                let lost = unmatched(&before, &after)
                    .map(|values| format!("{} no longer occurs", describe(name, values)));
                lost.or_else(|| {
                    Some(format!("{} occurs too", describe(name, unmatched(&after, &before)?)))
                })
            })
        };
        let row = || {
            let mut tables: Vec<&str> =
                self.rows.keys().chain(changed.rows.keys()).copied().collect();
            tables.order();
            tables.dedup();
            tables.into_iter().find_map(|table| {
                let [before, after] = [self, changed].map(|run| {
                    run.rows.get(table).into_iter().flat_map(BTreeMap::values).collect::<Vec<_>>()
                });
                let lost = unmatched(&before, &after)
                    .map(|row| format!("{table} ends without {}", describe("the row", row)));
                lost.or_else(|| {
                    Some(format!(
                        "{table} also ends with {}",
                        describe("the row", unmatched(&after, &before)?)
                    ))
                })
            })
        };
        outcome.or_else(effect).or_else(row)
    }
}
