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
use crate::report::causality::{faults::node_at, prelude::*};

/// A turn that states more facts about the witness's subjects handles a batch.
const FACTS_MAX: usize = 3;
/// If a slice has more requests beside those of the witness, they mostly fill a log or raise a counter.
const OTHER_REQUESTS_MAX: usize = 4;

pub(super) struct Summary<'a> {
    graph: &'a ProtocolGraph<'a>,
    /// The time of the first needed request, or of the first fault.
    disturbed_at: Time,
    /// The facts of elections, which name no subject, by the input of their turns.
    elections: Table<EventId, Vertex>,
    /// The requests about which each node states facts.
    reported: Set<(NodeId, Subject)>,
    /// Whether the witness has a request, an item or a write among its subjects.
    names_work: bool,
    /// If the slice has many other requests, the first of the last few.
    recent_from: Option<EventId>,
}

impl<'a> Summary<'a> {
    pub(super) fn of(graph: &'a ProtocolGraph<'a>, inputs: &[&TraceEntry]) -> Self {
        let request = inputs.iter().find(|input| is_request(graph.run, input)).map(|it| it.at);
        let faults = graph.faults.all.iter().map(|fault| fault.entry.at);
        let statements = graph.turns.statements.iter().filter(|statement| statement.is_progress);
        let mut reported: Vec<_> =
            statements.flat_map(|it| it.subjects.iter().map(|own| (it.node, *own))).collect();
        reported.retain(|(_, subject)| subject.is_request());
        let mut others = inputs.to_vec();
        others.retain(|input| is_request(graph.run, input) && !graph.is_on_subject(input.event));
        let surplus = others.len().saturating_sub(OTHER_REQUESTS_MAX);
        Self {
            graph,
            names_work: graph.subjects.iter().any(|subject| is_work(*subject)),
            recent_from: (0 < surplus).then(|| others[surplus].event),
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
        let remarks =
            graph.turns.steps(input.event).iter().filter(|it| matches!(it, Vertex::Note(_)));
        let mut decisions: Vec<Vertex> = remarks.copied().take(FACTS_MAX).collect();
        if !graph.is_in_cited_turn(input.event) {
            decisions.extend(self.elections.get(&input.event));
        }

        let is_aside = self.is_aside(input);
        let is_unusual = graph.turns.is_late(input) || graph.is_repeated(input);
        let is_decisive = !decisions.is_empty() || self.elections.contains_key(&input.event);
        let mut work = self.facts(input, is_aside);
        if work.is_empty() && !is_decisive && !is_aside {
            work.extend(self.last_record(input));
        }
        let is_routine =
            (self.names_work || self.recent_from.is_some()) && !graph.is_on_subject(input.event);
        match input.kind {
            TraceKind::Timer if work.is_empty() && !is_decisive && !is_routine => {
                work.push(Vertex::Timer(input.event));
            }
            TraceKind::Deliver if is_unusual || !is_routine && !is_request(graph.run, input) => {
                work.push(Vertex::Message(input.event));
            }
            _ => {}
        }
        if is_request(graph.run, input) {
            let op = graph.run.operation(input);
            let call = graph.run.history.iter().position(|call| Some(call.op) == op);
            work.extend(call.map(Vertex::Call));
        }

        steps.required.extend(decisions);
        if !(is_aside && self.recent_from.is_some()) {
            steps.required.extend(work);
        }
    }

    /// Returns whether a turn works only for other requests than those of the witness. If that has none,
    /// the last few take their place.
    fn is_aside(&self, input: &TraceEntry) -> bool {
        let graph = self.graph;
        let mut subjects = graph.turns.subjects(input.event).to_vec();
        for step in graph.turns.steps(input.event) {
            if let Vertex::Fact(signal) = *step {
                subjects.extend(&graph.statement(signal).subjects);
            }
        }
        let is_early = self.recent_from.is_some_and(|recent| input.event < recent);
        (self.names_work || is_early)
            && subjects.iter().any(|subject| is_work(*subject))
            && !graph.concerns(&subjects)
    }

    /// Returns the facts of a turn about the witness's subjects, or else its first one. For another
    /// request, that must be about a key of the witness.
    fn facts(&self, input: &TraceEntry, is_aside: bool) -> Vec<Vertex> {
        let graph = self.graph;
        let facts = graph.turns.steps(input.event).iter().filter_map(|step| match *step {
            Vertex::Fact(signal) => Some((*step, &graph.statement(signal).subjects)),
            _ => None,
        });
        let own = facts.clone().filter(|(_, subjects)| graph.concerns(subjects));
        let mut chosen: Vec<Vertex> = own.map(|(fact, _)| fact).take(FACTS_MAX).collect();
        if chosen.is_empty() {
            let mut relevant = facts.filter(|(_, subjects)| {
                !is_aside || subjects.iter().any(|subject| graph.subjects.contains(subject))
            });
            chosen.extend(relevant.next().map(|(fact, _)| fact));
        }
        chosen
    }

    /// Returns the last synced record of a turn, unless its node states facts about that request.
    fn last_record(&self, input: &TraceEntry) -> Option<Vertex> {
        let turns = &self.graph.turns;
        let node = NodeId(input.who.0);
        if turns.subjects(input.event).iter().any(|it| self.reported.contains(&(node, *it))) {
            return None;
        }
        turns.steps(input.event).iter().copied().rfind(|step| matches!(step, Vertex::Record(_)))
    }
}

const fn is_work(subject: Subject) -> bool {
    !matches!(subject, Subject::Key(_) | Subject::Position(_))
}

fn is_request(run: &Run, input: &TraceEntry) -> bool {
    input.kind == TraceKind::Deliver && node_at(run, input.peer).is_none()
}

fn elections(graph: &ProtocolGraph<'_>) -> Table<EventId, Vertex> {
    let run = graph.run;
    let mut elections = Table::new();
    for election in graph.turns.statements.iter().filter(|it| it.is_election(run)) {
        if let Some(input) = graph.turns.input(run.signals[election.signal].event) {
            elections.insert(input.event, Vertex::Fact(election.signal));
        }
    }
    elections
}
