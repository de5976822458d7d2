//! One step of a story: its sentence, and the marks that draw it.
//!
//! ```text
//!   "c sent Prepare(t1) to p1 and p2"      c ──Prepare(t1)──▶ p1      c ──────────▶ p2
//! ```
//!
//! A sentence and its labels are written from the same parts, so no picture has to cut a sentence.

use crate::{
    base::ids::OpId,
    engine::network::Endpoint,
    report::{causality::graph::Place, prelude::*, text::sanitize},
};

#[derive(Clone, Debug)]
pub(crate) struct Step {
    pub(crate) at: Time,
    /// The end of a fault, of a wait, or of the last repetition.
    pub(crate) until: Option<Time>,
    pub(crate) event: Option<EventId>,
    pub(crate) node: Option<NodeId>,
    /// The client request that the step belongs to.
    pub(crate) operation: Option<OpId>,
    pub(crate) kind: StepKind,
    /// A sentence that names its actor.
    pub(crate) text: String,
    /// Never empty. Those of a merged step have equal labels.
    pub(super) marks: Vec<Mark>,
    /// The messages that its nodes acted on.
    pub(super) inputs: Vec<Mark>,
    /// The earlier messages that led to it or to its ending, which only the sequence diagram has.
    pub(super) causes: Vec<Mark>,
    /// A response or a restart, which may come after further steps.
    pub(super) ending: Option<Mark>,
    pub(super) part: Option<ActionPart>,
    /// The same as two steps, if a step between its request and its response may explain the result.
    pub(super) halves: Option<Box<Halves>>,
}

#[derive(Clone, Debug)]
pub(super) struct Halves {
    pub(super) request: Step,
    pub(super) response: Step,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum StepKind {
    Action,
    Fault,
    /// An event that the witness cites.
    Evidence,
    /// A step that never happened.
    Missing,
}

/// What a step tells about an action of a system. One event can end an action and begin the next.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum ActionPart {
    Wait(Place),
    Outcome(Place),
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Mark {
    pub(super) at: Time,
    pub(super) shape: Shape,
    /// It omits the nodes, which the lanes name.
    pub(super) label: String,
    /// The last event that it stands for, such as the arrival of its message.
    pub(super) event: Option<EventId>,
    /// The worker within the node of a note.
    pub(super) worker: Option<u16>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Shape {
    Note(Endpoint),
    /// A change that has reached the disk.
    Sync(Endpoint),
    /// The start of a crash or a pause.
    Outage(Endpoint),
    Arrow {
        from: Endpoint,
        to: Endpoint,
        style: ArrowStyle,
    },
    /// It concerns no single lane, like a partition.
    Band,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum ArrowStyle {
    Message,
    Response,
    Lost,
}

impl ArrowStyle {
    pub(super) fn between(self, from: impl Into<Endpoint>, to: impl Into<Endpoint>) -> Shape {
        Shape::Arrow { from: from.into(), to: to.into(), style: self }
    }
}

impl Shape {
    pub(super) fn mark(self, at: Time, label: &str) -> Mark {
        Mark { at, shape: self, label: sanitize(label), event: None, worker: None }
    }

    /// Returns the lane of the actor, and then that of a receiver.
    pub(super) fn lanes(self) -> Vec<Endpoint> {
        match self {
            Self::Note(lane) | Self::Sync(lane) | Self::Outage(lane) => vec![lane],
            Self::Arrow { from, to, .. } => vec![from, to],
            Self::Band => Vec::new(),
        }
    }
}

impl Step {
    pub(super) fn new(node: Option<NodeId>, text: &str, mark: Mark) -> Self {
        Self {
            at: mark.at,
            until: None,
            event: None,
            node,
            operation: None,
            kind: StepKind::Action,
            text: sanitize(text),
            marks: vec![mark],
            inputs: Vec::new(),
            causes: Vec::new(),
            ending: None,
            part: None,
            halves: None,
        }
    }

    /// Returns the step of a node that did `predicate`.
    pub(super) fn of_node(run: &Run, node: NodeId, at: Time, predicate: &str) -> Self {
        let text = format!("{} {predicate}", run.catalog.node(node));
        Self::new(Some(node), &text, Shape::Note(node.into()).mark(at, predicate))
    }

    pub(super) fn in_event(mut self, event: EventId) -> Self {
        self.marks[0].event.get_or_insert(event);
        Self { event: Some(event), ..self }
    }

    /// Returns the events of the trace that it tells or draws.
    pub(in crate::report) fn events(&self) -> impl Iterator<Item = EventId> {
        let marks = self.marks.iter().chain(&self.inputs).chain(&self.ending);
        self.event.into_iter().chain(marks.filter_map(|mark| mark.event))
    }

    /// Returns whether an arrow is one of its repetitions.
    pub(super) fn repeats(&self, arrow: &Mark) -> bool {
        let is_alike = |it: &Mark| it.shape == arrow.shape && it.label.starts_with(&arrow.label);
        self.until.is_some_and(|until| (self.at..=until).contains(&arrow.at))
            && self.marks.iter().any(is_alike)
    }

    /// Returns its place in a story. A step without an event follows the others of its time.
    pub(super) const fn position(&self) -> (Time, bool, Option<EventId>) {
        (self.at, self.event.is_none(), self.event)
    }

    pub(super) fn of_kind(self, kind: StepKind) -> Self {
        Self { kind, ..self }
    }

    /// Extends the sentence and its labels.
    pub(super) fn append(&mut self, suffix: &str) {
        self.text += suffix;
        self.marks.iter_mut().for_each(|mark| mark.label += suffix);
        if let Some(halves) = &mut self.halves {
            halves.request.append(suffix);
        }
    }

    /// Returns whether it is a fault of a node or a link, and not of one message.
    pub(in crate::report) fn is_lasting_fault(&self) -> bool {
        self.kind == StepKind::Fault && !matches!(self.marks[0].shape, Shape::Arrow { .. })
    }
}
