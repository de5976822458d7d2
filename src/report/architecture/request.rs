//! Selects one client request of a run, and lists the events that it caused.
//!
//! ```text
//!   cited fact with the field `request`, or cited client event ──▶ that request
//!   otherwise ──▶ the one with the longest time from its first to its last event
//! ```
//!
//! Limits: work that a timer starts belongs to no request.

use crate::{
    base::{
        ids::{EventId, NodeId},
        order::Order as _,
        table::Table,
        time::{Duration, Time},
    },
    checkers::{Citation, Verdict},
    engine::{
        api::architecture::{Architecture, ComponentKind},
        events::{
            custom::{DecodedValue, FactDecoder},
            format::DynamicValue,
            named::{EventValue, NamedEvent},
            signal::SignalKind,
        },
    },
    report::event_format::OperationFormatter,
    scenario::run::Run,
    vocabulary::sentences::describe_decoded,
};

/// The field that holds the number of the client request that caused an event.
const REQUEST: &str = "request";

/// The reason for which a request is followed.
#[derive(Clone, Copy)]
pub(super) enum Selection {
    /// The witness of this property names it.
    Witness(&'static str),
    Slowest,
}

/// A request with its events, in order.
pub(super) struct FollowedRequest {
    pub(super) number: i64,
    pub(super) selection: Selection,
    pub(super) steps: Vec<RequestStep>,
}

/// A named event, or the client's call or its outcome.
pub(super) struct RequestStep {
    pub(super) event: EventId,
    pub(super) at: Time,
    /// `None` for the client.
    pub(super) node: Option<NodeId>,
    /// An index into the architecture's components.
    pub(super) component: usize,
    pub(super) name: String,
    /// The call, the outcome, or the fields whose values are new.
    pub(super) detail: String,
}

impl FollowedRequest {
    /// Returns `None` if no request caused an event.
    pub(super) fn of(run: &Run, architecture: &Architecture) -> Option<Self> {
        let values: Vec<DecodedValue> = FactDecoder::all(&run.signals).collect();
        let mut events: Table<i64, Vec<(&DecodedValue, NamedEvent)>> = Table::new();
        for value in values.iter().filter(|value| !value.replayed) {
            let Some(event) = NamedEvent::decode(&value.said) else { continue };
            let field = event.fields.iter().find(|(name, _)| name.as_str() == REQUEST);
            if let Some(&(_, EventValue::Int(number))) = field {
                events.entry_or_default(number).push((value, event));
            }
        }
        let slowest = || {
            let length = |all: &[(&DecodedValue, NamedEvent)]| {
                all[all.len() - 1].0.signal.at.saturating_since(all[0].0.signal.at)
            };
            let (number, _) = events.iter().max_by_key(|(_, all)| length(all))?;
            Some((*number, Selection::Slowest))
        };
        let (number, selection) = named_by_witness(run, &values).or_else(slowest)?;
        let mut steps = client_steps(run, number);
        let mut known = Table::new();
        for (value, event) in events.get(&number).into_iter().flatten() {
            let mut changed = Vec::new();
            for (name, value) in event.fields.iter().filter(|(name, _)| name.as_str() != REQUEST) {
                if known.insert(*name, value) != Some(value) {
                    changed.push(format!("{name} {value}"));
                }
            }
            steps.push(RequestStep {
                event: value.signal.event,
                at: value.signal.at,
                node: Some(value.node),
                component: component_of(run, architecture, value.node, event.name.as_str()),
                name: event.name.to_string(),
                detail: changed.join(" "),
            });
        }
        steps.order_by_key(|step| (step.at, step.event));
        (!steps.is_empty()).then_some(Self { number, selection, steps })
    }

    pub(super) fn duration(&self) -> Duration {
        self.steps[self.steps.len() - 1].at.saturating_since(self.steps[0].at)
    }
}

fn named_by_witness(run: &Run, values: &[DecodedValue]) -> Option<(i64, Selection)> {
    let of_citation = |citation: &Citation| match citation.node {
        Some(_) => {
            let mut at_event = values.iter().filter(|value| value.signal.event == citation.event);
            match at_event.find(|value| describe_decoded(&run.catalog, value) == citation.says) {
                Some(cited) => request_field(&run.catalog.value(&cited.said)?),
                None => request_in_text(&citation.says),
            }
        }
        None => run.signals.iter().find_map(|signal| match signal.what {
            SignalKind::Invoked(op, ..) | SignalKind::Ended(op, _)
                if signal.event == citation.event =>
            {
                Some(op.0.into())
            }
            _ => None,
        }),
    };
    run.judgements.iter().find_map(|result| {
        let Verdict::Violated(witness) = &result.verdict else { return None };
        Some((witness.citations.iter().find_map(of_citation)?, Selection::Witness(result.property)))
    })
}

/// Finds the field `request` in a rule's citation, which lists an event's names and values.
fn request_in_text(text: &str) -> Option<i64> {
    let words = || text.split([' ', '(', ')', ',']);
    let mut words = words().zip(words().skip(1));
    words.find_map(|(name, value)| value.parse().ok().filter(|_| name == REQUEST))
}

/// Finds the field `request` at any depth.
fn request_field(value: &DynamicValue) -> Option<i64> {
    let (DynamicValue::Word(_, fields) | DynamicValue::Map(fields)) = value else { return None };
    fields.iter().find_map(|(name, value)| match value {
        DynamicValue::Number(number) if *name == REQUEST => Some(*number),
        nested => request_field(nested),
    })
}

/// Returns the client's call and its outcome, which the diagram shows at the gateway.
fn client_steps(run: &Run, number: i64) -> Vec<RequestStep> {
    let Some(entry) = run.history.iter().find(|entry| i64::from(entry.op.0) == number) else {
        return Vec::new();
    };
    let formatter = OperationFormatter::of(run);
    let steps = run.signals.iter().filter_map(|signal| {
        let (name, detail) = match signal.what {
            SignalKind::Invoked(op, ..) if op == entry.op => {
                ("request", formatter.format_request(entry))
            }
            SignalKind::Ended(op, outcome) if op == entry.op => {
                ("outcome", formatter.format_outcome(entry, outcome))
            }
            _ => return None,
        };
        let (event, at, name) = (signal.event, signal.at, name.to_owned());
        Some(RequestStep { event, at, node: None, component: 0, name, detail })
    });
    steps.collect()
}

/// Returns the component that a node runs. A broker's events begin with the name of their topic.
fn component_of(run: &Run, architecture: &Architecture, node: NodeId, event: &str) -> usize {
    let role = run.catalog.roles[usize::from(run.catalog.role_of[usize::from(node.0)])];
    let prefix = event.split('.').next();
    let mut components = architecture.components.iter();
    components
        .position(|it| {
            it.role == role && (it.kind != ComponentKind::Topic || Some(it.name) == prefix)
        })
        .unwrap_or(0)
}
