//! The named events of a run, and those among them that a witness cites.
//!
//! ```text
//!   citation #70 { key 0, … } ──same event id, most fields in common──▶ txn.wrote key 0 after 80
//! ```
//!
//! One simulation event can emit many named events, such as one per row of a commit. The finding's
//! cited events tell them apart.

use super::super::caption::Violation;
use crate::{
    checkers::rules::{EventIndex, EventTypes, Events as _, Recorder, Value},
    engine::events::{facts::Fact, signal::Signal},
    report::prelude::*,
    vocabulary::sentences::{describe_event, describe_signal},
};
use std::sync::Arc;

/// The named events of a run.
pub(super) struct Recording {
    recorder: Recorder,
    /// By the index of an event, the built-in fact from which it derives.
    facts: Table<EventIndex, Signal>,
}

/// Records the named events of a run. Replayed facts are normally not events, but the values that a
/// node recovers are, and so is a commit that first appears in a replay.
pub(super) fn record(run: &Run) -> Recording {
    let mut signals = run.signals.clone();
    let mut commits = Set::new();
    for signal in &mut signals {
        let (SignalKind::Stated(node, fact) | SignalKind::Replayed(node, fact)) = signal.what
        else {
            continue;
        };
        let is_event = match fact {
            Fact::Holds { .. } | Fact::Lacks { .. } => true,
            Fact::Commits { number, key, event } => commits.insert((number, key, event)),
            _ => false,
        };
        if is_event {
            signal.what = SignalKind::Stated(node, fact);
        }
    }

    let mut recorder = Recorder::of(Arc::new(EventTypes::of(&run.catalog)), &[]);
    let mut facts = Table::new();
    for signal in signals {
        if let Some((index, _)) = recorder.feed(&signal)
            && matches!(signal.what, SignalKind::Stated(_, it) if !matches!(it, Fact::Own { .. }))
        {
            facts.insert(index, signal);
        }
    }
    Recording { recorder, facts }
}

/// A decoded named event.
pub(super) struct Event<'a> {
    pub(super) id: EventId,
    pub(super) at: Time,
    pub(super) name: &'a str,
    /// `None` for a client's request or response.
    pub(super) node: Option<NodeId>,
    pub(super) fields: Vec<(&'static str, Value<'a>)>,
    fact: Option<Signal>,
}

impl<'a> Event<'a> {
    pub(super) fn get(&self, field: &str) -> Option<&Value<'a>> {
        self.fields.iter().find(|(name, _)| *name == field).map(|(_, value)| value)
    }

    pub(super) fn int(&self, field: &str) -> Option<i64> {
        match self.get(field)? {
            Value::Int(number) => Some(*number),
            _ => None,
        }
    }

    /// Formats a field; empty if the event lacks it.
    pub(super) fn text(&self, field: &str) -> String {
        self.get(field).map(ToString::to_string).unwrap_or_default()
    }

    /// Returns the name with its first fields, except for bookkeeping.
    fn label(&self, name: &str) -> String {
        const HIDDEN: [&str; 6] = ["node", "op", "request", "leg", "sibling", "timeline"];
        let fields = self.fields.iter().filter(|(name, _)| !HIDDEN.contains(name)).take(4);
        describe_event(name, fields.map(|(name, value)| (name, value)))
    }
}

/// A violation with the named events of its run.
pub(super) struct Evidence<'a> {
    pub(super) run: &'a Run,
    pub(super) property: &'static str,
    /// All named events, in order.
    pub(super) events: Vec<Event<'a>>,
    /// The indices of the cited events, in the order of the witness.
    pub(super) cited: Vec<usize>,
}

impl<'a> Evidence<'a> {
    pub(super) fn of(run: &'a Run, violation: Violation<'_>, recording: &'a Recording) -> Self {
        let Recording { recorder, facts } = recording;
        let decode = |index| Event {
            id: recorder.event_id(index),
            at: recorder.time(index),
            name: recorder.name(index),
            node: recorder.node(index),
            fields: recorder.fields(index),
            fact: facts.get(&index).copied(),
        };
        let events: Vec<Event<'_>> = recorder.indices().map(decode).collect();
        let citations = violation.witness.citations.iter().zip(&violation.finding.cited);
        let cited = citations.filter_map(|(citation, cited)| {
            let is_mentioned = |(name, value): &&(&str, Value<'_>)| {
                *name != "node" && cited.get(name) == Some(&value.into())
            };
            let is_cited = |event: &Event<'_>| event.id == citation.event;
            // A fact that is cited in a replay stands for the node's earlier event.
            let is_replay = events.iter().any(|it| is_cited(it) && it.name == "node.booted");
            let candidates = events.iter().enumerate().rev().filter(|(_, it)| {
                is_cited(it) || is_replay && it.node == citation.node && it.id < citation.event
            });
            let score = |it: &Event<'_>| {
                (it.name == cited.name, it.fields.iter().filter(is_mentioned).count(), is_cited(it))
            };
            candidates.max_by_key(|(_, event)| score(event)).map(|(index, _)| index)
        });
        Self { run, property: violation.property, cited: cited.collect(), events }
    }

    pub(super) fn cited(&self) -> impl Iterator<Item = &Event<'a>> {
        self.cited.iter().map(|index| &self.events[*index])
    }

    /// Describes an event, a built-in fact as its story does. Users' events keep their names.
    pub(super) fn label(&self, event: &Event<'_>) -> String {
        if let Some(fact) = event.fact.as_ref().filter(|_| self.declares(event.name)) {
            return describe_signal(&self.run.catalog, fact);
        }
        match event.name {
            name if !self.declares(name) => event.label(name),
            "query.answered" => format!("answers as of event {}", event.text("position")),
            name => event.label(&name.replace(['.', '_'], " ")),
        }
    }

    /// Returns whether the name of the violated property begins with one of `prefixes`.
    pub(super) fn is_about(&self, prefixes: &[&str]) -> bool {
        prefixes.iter().any(|prefix| self.property.starts_with(prefix))
    }

    /// Returns whether the protocol is built in and can emit events of this name.
    pub(super) fn declares(&self, name: &str) -> bool {
        self.run.catalog.derived.iter().any(|event| event.name == name)
    }
}
