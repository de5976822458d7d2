//! The steps that stand for a needed turn of a protocol that reports facts.
//!
//! ```text
//!   turn ──▶ its request · remarks · facts │ else its last record │ else its message or timer
//! ```
//!
//! A slice has every turn of the work, but such a protocol says itself which of them are news. So one step
//! stands for a turn, and a request that the witness does not cite stands for its ordinary work. The
//! turns before the first request and the first fault are the same in every run, and get no step.

use super::{ProtocolGraph, sliced::Steps, subjects::Subject};
use crate::{
    causality::{faults::node_at, prelude::*},
    checkers::rules::Events as _,
};

/// A turn that states more facts about the witness's subjects handles a batch.
const FACTS_MAX: usize = 3;

pub(super) struct Summary<'a> {
    graph: &'a ProtocolGraph<'a>,
    /// The time of the first needed request, or of the first fault.
    disturbed_at: Time,
    /// The facts of elections, which name no subject, by the input of their turns.
    elections: Table<EventId, Vertex>,
    /// The requests about which each node states facts.
    reported: Set<(NodeId, Subject)>,
}

impl<'a> Summary<'a> {
    pub(super) fn of(graph: &'a ProtocolGraph<'a>, inputs: &[&TraceEntry]) -> Self {
        let request = inputs.iter().find(|input| is_request(graph.run, input)).map(|it| it.at);
        let faults = graph.faults.all.iter().map(|fault| fault.entry.at);
        let statements = graph.turns.statements.iter().filter(|statement| statement.is_progress);
        let mut reported: Vec<_> =
            statements.flat_map(|it| it.subjects.iter().map(|own| (it.node, *own))).collect();
        reported.retain(|(_, subject)| subject.is_request());
        Self {
            graph,
            disturbed_at: faults.chain(request).min().unwrap_or(Time::ZERO),
            elections: elections(graph),
            reported: reported.into_iter().collect(),
        }
    }

    pub(super) fn add_turn(&self, input: &TraceEntry, steps: &mut Steps) {
        let graph = self.graph;
        let is_first_boot = graph.is_first_boot(input.event);
        if input.at < self.disturbed_at || is_first_boot {
            return;
        }
        if is_request(graph.run, input) {
            let op = graph.run.operation(input);
            let call = graph.run.history.iter().position(|call| Some(call.op) == op);
            steps.required.extend(call.map(Vertex::Call));
        }

        let is_aside = self.is_aside(input);
        let news = self.news(input, is_aside);
        let is_unusual = graph.turns.is_late(input) || graph.is_repeated(input);
        match input.kind {
            TraceKind::Deliver if is_unusual || !is_aside && !is_request(graph.run, input) => {
                steps.required.push(Vertex::Message(input.event));
            }
            TraceKind::Timer if news.is_empty() && !is_aside => {
                steps.required.push(Vertex::Timer(input.event));
            }
            _ => {}
        }
        steps.required.extend(news);
    }

    /// Returns whether a turn works only for other requests than those of the witness.
    fn is_aside(&self, input: &TraceEntry) -> bool {
        let graph = self.graph;
        graph.subjects.iter().any(|subject| subject.is_request())
            && graph.turns.subjects(input.event).iter().any(|subject| subject.is_request())
            && !graph.is_on_subject(input.event)
    }

    /// Returns the remarks of a turn, and the facts or the record that tell what it has done.
    fn news(&self, input: &TraceEntry, is_aside: bool) -> Vec<Vertex> {
        let graph = self.graph;
        let all = graph.turns.steps(input.event).iter().copied();
        let remarks = all.clone().filter(|step| matches!(step, Vertex::Note(_)));
        let facts = all.clone().filter_map(|step| match step {
            Vertex::Fact(signal) => Some((step, &graph.statement(signal).subjects)),
            _ => None,
        });

        let own = facts.clone().filter(|(_, subjects)| graph.concerns(subjects));
        let mut news: Vec<Vertex> = own.map(|(fact, _)| fact).take(FACTS_MAX).collect();
        if news.is_empty() {
            let mut relevant = facts.clone().filter(|(_, subjects)| {
                !is_aside || subjects.iter().any(|subject| graph.subjects.contains(subject))
            });
            news.extend(relevant.next().map(|(fact, _)| fact));
        }
        news.extend(self.elections.get(&input.event));
        news.extend(remarks.take(FACTS_MAX));

        let node = NodeId(input.who.0);
        let mut subjects = graph.turns.subjects(input.event).iter();
        let is_reported = subjects.any(|subject| self.reported.contains(&(node, *subject)));
        if news.is_empty() && !is_aside && !is_reported {
            news.extend(all.rev().find(|step| matches!(step, Vertex::Record(_))));
        }
        news
    }
}

fn is_request(run: &Run, input: &TraceEntry) -> bool {
    input.kind == TraceKind::Deliver && node_at(run, input.peer).is_none()
}

fn elections(graph: &ProtocolGraph<'_>) -> Table<EventId, Vertex> {
    let run = graph.run;
    let is_election = |name: &str| name.ends_with(".elected");
    let mut elections = Table::new();
    if !run.catalog.derived.iter().any(|event| is_election(event.name)) {
        return elections;
    }
    let events = run.named_events();
    for index in events.indices().filter(|index| is_election(events.name(*index))) {
        let event = events.event_id(index);
        let mut statements = graph.turns.statements.iter();
        if let Some(fact) = statements.find(|it| run.signals[it.signal].event == event)
            && let Some(input) = graph.turns.input(event)
        {
            elections.insert(input.event, Vertex::Fact(fact.signal));
        }
    }
    elections
}
