//! Finds the named event, the fact or the client's call that each citation of a witness refers to.
//!
//! ```text
//!   Citation { event, node } + its typed fields ──the best fit──▶ Anchor
//! ```

use super::activity::{Activity, Event};
use crate::{
    base::{ids::OpId, symbol::Symbol},
    checkers::{Citation, CitedEvent, Witness},
    engine::events::{custom::DecodedValue, named::EventValue},
    report::causality::prelude::*,
    vocabulary::{
        blueprint::events::EventKind,
        system::{EventCommitted, Exposed, RowCommitted, SagaBegan},
    },
};

/// The number of cited events that a slice follows.
const FOLLOWED_MAX: usize = 3;

pub(crate) struct Cited<'a> {
    pub(crate) citation: &'a Citation,
    pub(crate) anchor: Option<Anchor>,
    /// The index of a cited call in the history.
    pub(super) call: Option<usize>,
    pub(super) request: Option<OpId>,
}

/// A cited event.
pub(crate) struct Anchor {
    pub(crate) event: Event,
    /// Its index among the named events. A fact has none.
    pub(crate) index: Option<usize>,
}

impl Anchor {
    /// Returns whether it is this named event, or a fact that accompanies it.
    pub(crate) fn is(&self, index: usize, event: &Event) -> bool {
        match self.index {
            Some(own) => own == index,
            None => (self.event.id, self.event.request()) == (event.id, event.request()),
        }
    }

    pub(super) fn version(&self) -> Option<usize> {
        self.index.filter(|_| self.event.version.is_some())
    }
}

/// Returns the last citation of each kind of event, or the last two if they are all of one kind.
pub(super) fn followed<'w>(activity: &Activity<'_>, witness: &'w Witness) -> Vec<Cited<'w>> {
    let run = activity.run;
    let name = |citation: &Citation| run.cited_event(citation).map(|event| event.name.as_str());
    let mut followed: Vec<&Citation> = Vec::new();
    for citation in witness.citations.iter().rev() {
        if followed.len() < FOLLOWED_MAX && followed.iter().all(|it| name(it) != name(citation)) {
            followed.push(citation);
        }
    }
    if followed.len() == 1 {
        followed.extend(witness.citations.iter().rev().nth(1));
    }

    let resolve = |citation: &'w Citation| {
        let anchor = anchor(activity, citation);
        let call = cited_call(run, citation);
        let request =
            call.map(|it| run.history[it].op).or_else(|| anchor.as_ref()?.event.request());
        Cited { citation, anchor, call, request }
    };
    followed.into_iter().rev().map(resolve).collect()
}

fn cited_call(run: &Run, citation: &Citation) -> Option<usize> {
    let mut signals = run.signals.iter().filter(|signal| signal.event == citation.event);
    let op = signals.find_map(|signal| match signal.what {
        SignalKind::Invoked(op, ..) | SignalKind::Ended(op, _) if citation.node.is_none() => {
            Some(op)
        }
        _ => None,
    })?;
    run.history.iter().position(|entry| entry.op == op)
}

/// Returns the name and the fields of a fact that `EndToEnd` may cite.
pub(crate) fn fact_event(value: &DecodedValue) -> Option<Event> {
    let said = &value.said;
    let (name, fields) = (said.decode().map(|event: EventCommitted| (event.name, event.fields)))
        .or_else(|| said.decode().map(|write: RowCommitted| (write.table, write.row)))
        .or_else(|| said.decode().map(|saga: SagaBegan| (saga.name, saga.fields)))
        .or_else(|| said.decode().map(|effect: Exposed| (effect.name, effect.fields)))?;
    let fields = fields.iter().map(|(name, value)| (name, value.into())).collect();
    let owner = "";
    let kind = EventKind::Other;
    Some(Event {
        at: value.signal.at,
        id: value.signal.event,
        node: value.node,
        name,
        owner,
        kind,
        fields,
        version: None,
    })
}

/// Returns whether a cited event has this name, with or without its component, or a fact lists it.
pub(super) fn is_named(cited: &CitedEvent, name: Symbol) -> bool {
    let name = name.as_str();
    let value = EventValue::from(name);
    cited.name == name
        || cited.name.split('.').any(|part| part == name)
        || cited.fields.iter().any(|(_, listed)| *listed == value)
}

/// Returns how well an event fits a citation. One simulation event can report several commits.
pub(super) fn fit(event: &Event, cited: &CitedEvent) -> usize {
    let is_listed = |(name, value): &&(Symbol, EventValue)| {
        cited.fields.iter().any(|(field, listed)| *field == name.as_str() && listed == value)
    };
    event.fields.iter().filter(is_listed).count() + usize::from(is_named(cited, event.name))
}

/// Returns the event that a citation refers to.
pub(crate) fn anchor(activity: &Activity<'_>, citation: &Citation) -> Option<Anchor> {
    let facts = activity.values.iter().filter(|value| value.signal.event == citation.event);
    let facts = facts.filter_map(fact_event).map(|event| Anchor { event, index: None });
    let named = activity.events.iter().enumerate().filter(|(_, event)| event.id == citation.event);
    let named = named.map(|(index, event)| Anchor { event: event.clone(), index: Some(index) });
    let cited = activity.run.cited_event(citation)?;
    let all = facts.chain(named).filter(|anchor| Some(anchor.event.node) == citation.node);
    let best = all.map(|anchor| (fit(&anchor.event, cited), anchor)).max_by_key(|(fit, _)| *fit);
    let (_, Anchor { event, index }) = best.filter(|(fit, _)| 0 < *fit)?;
    Some(Anchor { event: Event { at: citation.at, ..event }, index })
}
