//! Puts the slice of a system into words.
//!
//! ```text
//!   vertex ──▶ its steps (`system_steps`), unless the line of another vertex says the same
//! ```
//!
//! An ordinary step that another line implies, such as the insert of a cited row, counts as further
//! from the witness.

use super::{
    events::{Wording, note_step},
    groups,
    selection::Candidate,
    step::Shape,
};
use crate::{
    base::symbol::Symbol,
    checkers::Witness,
    engine::{
        events::custom::DecodedValue,
        observe::work::{Input, Work, WorkNote},
    },
    report::{
        causality::{
            graph::{Path, Place, Slice, Vertex},
            system::{
                SystemGraph,
                activity::{Activity, Event, kind_of},
                citations::{Anchor, Cited, fact_event},
            },
        },
        prelude::*,
        text::plural,
    },
    vocabulary::{
        blueprint::{architecture::ComponentKind, events::EventKind},
        system::{Exposed, RowCommitted, SagaBegan},
    },
};

pub(super) struct SystemSlice<'a> {
    pub(super) graph: &'a SystemGraph<'a>,
    pub(super) slice: &'a Slice,
    pub(super) wording: &'a Wording<'a>,
    pub(super) witness: &'a Witness,
}

impl SystemSlice<'_> {
    pub(super) fn candidates(&self) -> Vec<Candidate> {
        // Within one simulation event, a handler starts before its actions.
        let is_start = |path: &&Path| match path.edge.to {
            Vertex::Citation(index) => (self.graph.citations[index].anchor.as_ref())
                .is_some_and(|anchor| anchor.event.kind == EventKind::Started),
            _ => false,
        };
        let (starts, others): (Vec<&Path>, Vec<&Path>) =
            self.slice.vertices.values().partition(is_start);

        let mut candidates = Vec::new();
        for path in starts.into_iter().chain(others) {
            let is_implied = self.is_implied(path.edge.to);
            let steps = self.steps(path.edge.to).into_iter();
            candidates.extend(steps.map(|step| Candidate::on(path, step).implied_if(is_implied)));
        }
        candidates
    }

    fn steps(&self, vertex: Vertex) -> Vec<Step> {
        let graph = self.graph;
        let activity = graph.activity;
        let run = activity.run;
        let step = match vertex {
            Vertex::Action(place) => return self.action_steps(place),
            Vertex::Start(index) => {
                let input = activity.executions[index].input;
                let has_message = matches!(input, Input::Event | Input::Job | Input::Webhook);
                let is_told = (has_message || graph.has_gone_wrong(vertex))
                    && !self.is_cited(index, &[EventKind::Started]);
                is_told.then(|| activity.start_step(index))
            }
            Vertex::End(index) => activity.end_step(index).filter(|_| {
                (graph.is_schedule || graph.has_gone_wrong(vertex))
                    && !self.is_cited(index, &[EventKind::Refused, EventKind::Failed])
            }),
            Vertex::Event(index) => self.event_step(index),
            Vertex::Citation(index) => {
                self.evidence(index).map(|it| it.of_kind(StepKind::Evidence))
            }
            Vertex::Call(index) => {
                Some(self.wording.call_step(&run.history[index]).of_kind(StepKind::Evidence))
            }
            Vertex::Fault(index) => Some(self.wording.fault_step(&graph.faults.all[index])),
            Vertex::Omitted(event) => {
                run.entry(event).map(|it| self.wording.omitted_step(it, None))
            }
            Vertex::Note(index) => self.note_step(&run.record.work[index]),
            Vertex::Fetched(delivery) => activity.arrival_step(delivery),
            Vertex::Requeued(delivery) => activity.requeue_step(delivery),
            Vertex::Busy(node, at) => busy_step(activity, node, at),
            Vertex::Unhandled { consumer, topic, event } => {
                Some(unhandled_step(run, consumer, topic, event))
            }
            other => unreachable!("no system has the vertex {other:?}"),
        };
        Vec::from_iter(step)
    }

    fn is_implied(&self, vertex: Vertex) -> bool {
        let graph = self.graph;
        let activity = graph.activity;
        let is_cause = graph.cause.steps.contains(&vertex);
        match vertex {
            _ if graph.is_schedule || graph.has_gone_wrong(vertex) => false,
            Vertex::Start(index) => {
                !is_cause && activity.requeued_delivery(&activity.executions[index]).is_none()
            }
            // A cited row shows what an insert wrote, and more than a keyed action's text does.
            Vertex::Action(place) => {
                let write = activity.action(place);
                let is_keyed = write.rows().is_none() && !write.action.writes.is_empty();
                let cited = graph.cited.iter().find(|it| activity.writer(**it) == Some(place));
                let row = cited.map(|it| activity.events[*it].kind).filter(|it| it.is_row_change());
                row.is_some_and(|kind| is_keyed || kind != EventKind::Updated && !is_cause)
            }
            _ => false,
        }
    }

    /// Returns whether the witness cites an execution's event of one of these kinds.
    fn is_cited(&self, index: usize, kinds: &[EventKind]) -> bool {
        let execution = &self.graph.activity.executions[index];
        self.graph.anchors().any(|Anchor { event, .. }| {
            kinds.contains(&event.kind)
                && (event.owner, event.node) == (execution.name.as_str(), execution.node)
                && self.graph.activity.is_running_for(index, event)
        })
    }

    fn action_steps(&self, place: Place) -> Vec<Step> {
        let activity = self.graph.activity;
        // The provider's event tells a call, unless a repetition lacks its key.
        let is_told_by_event = activity.is_call_of_provider(place)
            && !self.graph.is_schedule
            && self.graph.raiser.is_none()
            && !self.graph.has_gone_wrong(Vertex::Action(place))
            && activity.previous_delivery(place.execution).is_none();
        let mut steps = activity.action_steps(place);
        steps.retain(|step| !is_told_by_event && !activity.is_short_wait(place, step));
        steps
    }

    fn event_step(&self, index: usize) -> Option<Step> {
        let activity = self.graph.activity;
        let event = &activity.events[index];
        // A requeue has the cause that the queue's event lacks.
        let is_requeue = matches!(event.kind, EventKind::Expired | EventKind::Duplicated)
            && kind_of(activity.run, event.node) == Some(ComponentKind::Queue)
            && self.slice.vertices.keys().any(|vertex| matches!(vertex, Vertex::Requeued(_)));
        let is_cited = self.graph.anchors().any(|anchor| anchor.is(index, event));
        if is_requeue || is_cited || activity.is_told_by_writer(index) {
            return None;
        }

        let mut step = activity.event_step(event)?;
        let is_of_view = self.graph.cited_views().any(|view| view == event.node);
        if is_of_view && activity.first_copy(index).is_some() {
            step.append(" again");
        }
        Some(step)
    }

    fn note_step(&self, note: &WorkNote) -> Option<Step> {
        let activity = self.graph.activity;
        match &note.work {
            Work::Passed(point) => {
                let held = activity.executions.iter().rfind(|it| {
                    (it.node, it.task()) == (note.node, point.task) && it.start.at <= note.at
                })?;
                Some(activity.step(held, note, "is held"))
            }
            Work::Raised { message, place, .. } => {
                let place = place.as_ref().map(|place| format!(" [{place}]")).unwrap_or_default();
                let predicate = format!("raised {message}{place}");
                let step = match self.graph.raiser {
                    Some(index) => activity.step(&activity.executions[index], note, &predicate),
                    None => Step::of_node(activity.run, note.node, note.at, &predicate),
                };
                Some(step.in_event(note.event).of_kind(StepKind::Evidence))
            }
            _ => note_step(activity.run, note),
        }
    }

    fn evidence(&self, nth: usize) -> Option<Step> {
        let activity = self.graph.activity;
        let Cited { citation, anchor, .. } = &self.graph.citations[nth];
        let Some(Anchor { event, index }) = anchor else {
            // A view's final contents are in the violation.
            let is_view = self.graph.cited_views().any(|view| Some(view) == citation.node);
            return (!is_view).then(|| self.wording.cited_step(citation));
        };

        let name = event.name;
        let handler = event.owner;
        let predicate = match (activity.predicate(event), event.kind) {
            _ if index.is_none() => format!("{} {name}", fact_verb(activity, event)),
            (Some(predicate), _) => predicate,
            (None, EventKind::Started) => format!("started {handler}"),
            (None, EventKind::Succeeded) => format!("finished {handler}"),
            (None, EventKind::Refused) => format!("refused {handler}"),
            (None, EventKind::Failed) => format!("failed in {handler}"),
            (None, _) => format!("emitted {name}"),
        };
        let mut step =
            activity.step_of_event(event, &event.with_fields(&predicate, &self.graph.names));
        step.append(&groups::size(self.graph, self.witness, nth).unwrap_or_default());
        Some(step)
    }
}

/// Returns what a node did with the row, event or saga of a cited fact.
fn fact_verb(activity: &Activity<'_>, event: &Event) -> &'static str {
    let facts = activity.values.iter().filter(|value| value.signal.event == event.id);
    let mut own =
        facts.filter(|value| fact_event(value).is_some_and(|fact| fact.name == event.name));
    let Some(DecodedValue { said, .. }) = own.next() else { return "committed" };
    match kind_of(activity.run, event.node) {
        _ if said.decode::<RowCommitted>().is_some() => "committed a row of",
        _ if said.decode::<SagaBegan>().is_some() => "committed the start of",
        _ if said.decode::<Exposed>().is_some() => "made visible",
        Some(ComponentKind::Database) => "committed a write for",
        Some(ComponentKind::Service) => "still had to send",
        Some(ComponentKind::Queue) => "accepted the job",
        _ => "accepted the event",
    }
}

/// Names the action for which most of a node's workers were waiting.
fn busy_step(activity: &Activity<'_>, node: NodeId, at: Time) -> Option<Step> {
    let mut waiting = Table::<(&str, &str), usize>::new();
    for place in activity.open_actions(node, at) {
        let handler = activity.executions[place.execution].name.as_str();
        *waiting.entry_or_default((handler, &activity.action(place).action.text)) += 1;
    }
    let ((handler, action), count) = waiting.iter().max_by_key(|(_, count)| **count)?;
    let workers = plural(*count as u64, "worker");
    let predicate =
        format!("could not start the request, with {workers} busy in {handler}, which {action}");
    Some(Step::of_node(activity.run, node, at, &predicate))
}

fn unhandled_step(run: &Run, consumer: Symbol, topic: Symbol, event: Symbol) -> Step {
    let node = run.catalog.nodes_of(consumer.as_str()).and_then(|nodes| nodes.first().copied());
    let predicate = format!("never finished handling {event}");
    let workers = if consumer == topic { "the workers of " } else { "" };
    let text = format!("{workers}{consumer} {predicate}");
    let mark = match node.filter(|_| consumer != topic) {
        Some(node) => Shape::Note(node.into()).mark(run.end.end, &predicate),
        None => Shape::Band.mark(run.end.end, &text),
    };
    Step::new(node, &text, mark).of_kind(StepKind::Missing)
}
