//! The vertices and edges of the causal graph, and the walk that finds a slice.
//!
//! ```text
//!   witness ─Cited─▶ version ─Effect─▶ write ─ProgramOrder─▶ read ─MissedWrite─▶ another version
//!   distance            0                0                    1                        2
//! ```
//!
//! The kind of an edge decides its length. An edge that shows something going wrong is short, so the
//! nearest steps are those that explain the violation.
//!
//! | edge | leads from | to |
//! |---|---|---|
//! | `ProgramOrder` | a write, a call or a message | the earlier steps of its handler that supplied its fields or decided whether it ran |
//! | `Message` | a handler or a decision | the message that it received, the rest of that quorum, and an earlier delivery |
//! | `ReadFrom` | a read | the write that it saw |
//! | `MissedWrite` | a read or a poll | a concurrent write that it did not see, and the message that was still on its way with it |
//! | `RemovedBy` | a step that found a value missing | the delete, rollback, expiry or restart that removed it |
//! | `WaitsFor` | a wait, or an effect that never came | the holder of the lock, the busy workers, or the last messages |
//! | `InterruptedBy` | any step | the fault, failure or omitted step that hit it |

use crate::{
    base::{
        ids::{EventId, NodeId},
        quantity::PartsPerMillion,
        symbol::Symbol,
        time::Time,
    },
    engine::observe::work::Delivery,
};
use std::collections::{BTreeMap, BTreeSet};

/// The greatest distance of a step in the slice of a violation.
pub(crate) const DISTANCE_MAX: u32 = 4;
/// The number of steps whose dependencies are followed.
const EXPANDED_MAX: usize = 2_000;

/// An action of a system, as an index into the executions and one into that execution's actions.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Place {
    pub(crate) execution: usize,
    pub(crate) action: usize,
}

/// A step of a run. The steps of one simulation event happen in the order of the variants.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Vertex {
    /// An index into the run's `Faults`.
    Fault(usize),
    /// A node's clock, which runs too fast or too slowly throughout.
    Drift(NodeId, PartsPerMillion),
    /// A client's request with its response, as an index into the history.
    Call(usize),
    /// The receipt of a message, with its send.
    Message(EventId),
    /// A message that was still on its way when its receiver acted: its receipt, and that act.
    InFlight(EventId, EventId),
    Timer(EventId),
    /// A handler of a user's protocol with all that it did, by the event of its input.
    Turn(EventId),
    /// A protocol step that the scenario omits.
    Omitted(EventId),
    /// The arrival of a job at a worker, and its return to the queue.
    Fetched(Delivery),
    Requeued(Delivery),
    /// The start of the execution with this index.
    Start(usize),
    Action(Place),
    /// A decision, a poll, a hold or an exception, as an index into the work notes.
    Note(usize),
    End(usize),
    /// A named event of a system, such as a commit.
    Event(usize),
    /// The work that occupied a node at this time.
    Busy(NodeId, Time),
    /// A restart without the record of the fact with this signal index.
    Forgotten(usize),
    /// The sync that the logged write with this signal index never got.
    Unsynced(usize),
    /// A protocol's fact, as an index into the signals.
    Fact(usize),
    /// A synced record that reports no fact.
    Record(EventId),
    /// A change to a file or to the directory.
    FileChange(EventId),
    /// A citation of the witness that no other vertex stands for.
    Citation(usize),
    /// An event that a subscriber never finished handling.
    Unhandled {
        consumer: Symbol,
        topic: Symbol,
        event: Symbol,
    },
}

impl Vertex {
    /// Returns the index of the system's execution that took the step.
    pub(crate) const fn execution(self) -> Option<usize> {
        match self {
            Self::Start(index) | Self::End(index) => Some(index),
            Self::Action(place) => Some(place.execution),
            _ => None,
        }
    }
}

/// How a step depends on another.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum EdgeKind {
    /// The witness cites it.
    Cited,
    /// An experiment has shown that the violation needs it, or it is in the violation's causal past.
    Needed,
    /// Both are parts of one act, such as a version and its write.
    Effect,
    /// A fault, a failure or an omission disturbed the step.
    InterruptedBy,
    /// An earlier step of the same handler led to it.
    ProgramOrder,
    /// It received what the other step sent.
    Message,
    /// It did not see a concurrent write.
    MissedWrite,
    /// A delete, a rollback, an expiry or a restart removed what it would have seen.
    RemovedBy,
    /// It waited for a lock, a worker or a response.
    WaitsFor,
    ReadFrom,
    /// The other step concerns a subject of the witness.
    SameSubject,
    /// The other step changed state that all subjects share, as an election does.
    SharedState,
    /// It replaced the other step's value, or took part in the same work, without depending on it.
    Follows,
}

impl EdgeKind {
    const fn length(self) -> u32 {
        match self {
            Self::Cited | Self::Effect | Self::InterruptedBy => 0,
            Self::Needed
            | Self::ProgramOrder
            | Self::Message
            | Self::MissedWrite
            | Self::RemovedBy
            | Self::WaitsFor => 1,
            Self::ReadFrom | Self::SameSubject => 2,
            Self::SharedState => 3,
            Self::Follows => DISTANCE_MAX,
        }
    }

    /// Returns whether it shows something going wrong.
    pub(crate) const fn is_anomaly(self) -> bool {
        matches!(self, Self::InterruptedBy | Self::MissedWrite | Self::RemovedBy)
    }

    pub(crate) const fn to(self, to: Vertex) -> Edge {
        Edge { kind: self, to, until: Time::ZERO }
    }
}

#[derive(Clone, Copy, Debug)]
pub(crate) struct Edge {
    pub(crate) kind: EdgeKind,
    pub(crate) to: Vertex,
    /// The time at which the dependent step took effect. A read missed the writes up to then.
    pub(crate) until: Time,
}

impl Edge {
    pub(crate) const fn until(self, until: Time) -> Self {
        Self { until, ..self }
    }
}

/// The last edge of a path from the witness.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Path {
    /// `None` for the witness.
    pub(crate) from: Option<Vertex>,
    pub(crate) edge: Edge,
    pub(crate) distance: u32,
}

/// The part of the graph that a witness depends on.
#[derive(Debug, Default)]
pub(crate) struct Slice {
    /// The shortest path to each vertex.
    pub(crate) vertices: BTreeMap<Vertex, Path>,
    /// All edges, the nearest first.
    pub(crate) edges: Vec<Path>,
    /// The vertices that a story must have.
    pub(crate) required: BTreeSet<Vertex>,
}

impl Slice {
    /// Follows the edges from the witness up to [`DISTANCE_MAX`].
    pub(crate) fn of(roots: Vec<Edge>, edges_of: &dyn Fn(&Path) -> Vec<Edge>) -> Self {
        Self::search(roots, edges_of, &|path| DISTANCE_MAX < path.distance).0
    }

    /// Follows the edges, the nearest first, and stops before the first path that `is_goal`.
    pub(crate) fn search(
        roots: Vec<Edge>,
        edges_of: &dyn Fn(&Path) -> Vec<Edge>,
        is_goal: &dyn Fn(&Path) -> bool,
    ) -> (Self, Option<Path>) {
        let mut slice = Self::default();
        let mut queue = Queue::default();
        queue.extend(None, roots);

        while let Some((_, path)) = queue.paths.pop_first() {
            let is_in_order = slice.edges.last().is_none_or(|last| last.distance <= path.distance);
            assert!(is_in_order, "the first path to a vertex is its shortest");
            if is_goal(&path) {
                return (slice, Some(path));
            }

            slice.edges.push(path);
            if !slice.contains(path.edge.to) {
                slice.vertices.insert(path.edge.to, path);
                if queue.expanded <= EXPANDED_MAX {
                    queue.extend(Some(&path), edges_of(&path));
                }
            }
        }
        (slice, None)
    }

    /// Adds a vertex that a story must have, without following its edges.
    pub(crate) fn require(&mut self, mut vertex: Vertex) {
        // One step tells that a message was on its way, whichever act it missed.
        if let Vertex::InFlight(receipt, _) = vertex {
            let is_same = |it: &&Vertex| matches!(it, Vertex::InFlight(own, _) if *own == receipt);
            vertex = self.vertices.keys().find(is_same).copied().unwrap_or(vertex);
        }
        let edge = EdgeKind::Needed.to(vertex);
        self.vertices.entry(vertex).or_insert(Path {
            from: None,
            edge,
            distance: edge.kind.length(),
        });
        self.required.insert(vertex);
    }

    pub(crate) fn contains(&self, vertex: Vertex) -> bool {
        self.vertices.contains_key(&vertex)
    }

    /// Returns a vertex, and those through which the witness depends on it.
    pub(crate) fn dependents(&self, vertex: Vertex) -> impl Iterator<Item = Vertex> {
        std::iter::successors(Some(vertex), |vertex| self.vertices[vertex].from)
    }
}

/// The paths that are still to be followed, by their distance and then their age.
#[derive(Default)]
struct Queue {
    paths: BTreeMap<(u32, usize), Path>,
    count: usize,
    reached: BTreeSet<Vertex>,
    /// The number of steps that have led to a new one. A repetition leads to none.
    expanded: usize,
}

impl Queue {
    fn extend(&mut self, source: Option<&Path>, edges: Vec<Edge>) {
        self.expanded += usize::from(edges.iter().any(|edge| !self.reached.contains(&edge.to)));
        for edge in edges {
            self.reached.insert(edge.to);
            let from = source.map(|path| path.edge.to);
            let distance = source.map_or(0, |path| path.distance) + edge.kind.length();
            self.paths.insert((distance, self.count), Path { from, edge, distance });
            self.count += 1;
        }
    }
}
