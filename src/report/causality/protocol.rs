//! The causal graph of a protocol that reports facts.
//!
//! ```text
//!   witness ──▶ the cited facts and calls ──▶ their subjects, such as a transaction or a write
//!      ├─▶ `roots`           the progress of those subjects, and where it stopped
//!      ├─▶ `dependencies`    the messages, timers and earlier values behind each step
//!      ├─▶ `losses`          the dropped messages behind a timeout or a gap in a stream
//!      └─▶ `interruptions`   the faults and omitted steps that hit them
//! ```
//!
//! These edges cannot see which part of its memory a handler has read, so `sliced` adds the steps that
//! experiments have shown to be needed. A user's protocol may report no facts. Its steps are then whole
//! handlers: those of the slice, else those of the causal `past`, and for the run's end those that `states`
//! finds. `presumed` has the steps that a story requires without a slice.

mod absences;
mod dependencies;
mod interruptions;
mod losses;
mod milestones;
mod past;
mod presumed;
mod request;
pub(crate) mod responses;
mod roots;
mod series;
mod sliced;
pub(crate) mod states;
pub(crate) mod subjects;
mod summary;
mod symptoms;
pub(crate) mod turns;

pub(crate) use absences::Unsent;
pub(crate) use request::{Occasion, is_eventful, is_short_script};

use super::{
    deadlocks::{self, Cycle},
    faults::{Faults, node_at},
};
use crate::{
    checkers::{Citation, FindingKind, Witness},
    engine::events::{facts::Fact, operations::OpOutcome},
    report::causality::prelude::*,
    scenario::{
        run::PANIC,
        slicing::{Absence, Sliced, Unsliced},
    },
};
use sliced::Steps;
use subjects::Subject;
use turns::{Statement, Turns};

/// The number of cited steps that a slice starts from. The last ones are kept.
const CITED_MAX: usize = 6;
/// The number of unanswered calls that stand in for a witness without a subject.
const UNANSWERED_MAX: usize = 2;

/// How the steps of a story are selected, and why not by experiment.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Method {
    Experiment,
    CausalPast(Unsliced),
    /// By their distance from the witness in the causal graph.
    Nearest(Unsliced),
}

pub(crate) struct ProtocolGraph<'a> {
    pub(crate) run: &'a Run,
    pub(crate) faults: &'a Faults<'a>,
    pub(crate) turns: Turns<'a>,
    /// The last one first.
    pub(crate) cited: Vec<Vertex>,
    pub(crate) subjects: Set<Subject>,
    pub(crate) witness: &'a Witness,
    /// Whether the violation is that something came late or never.
    pub(crate) is_waiting: bool,
    /// The deadlock that explains why the run has stalled.
    pub(crate) deadlock: Option<Cycle<'a>>,
    /// Whether the property is one of the protocol's own invariants, or its handlers must not panic.
    is_invariant: bool,
    /// Nothing after this time is a cause.
    horizon: Time,
    /// The input of the last handler of a run that has panicked.
    pub(crate) last_input: Option<EventId>,
    /// What experiments have shown about the violation, or why there were none.
    sliced: Result<&'a Sliced, Unsliced>,
    /// What they had shown when they were given up.
    partial_slice: Option<&'a Sliced>,
    /// The series of timers in the slice.
    series: Vec<Vec<&'a TraceEntry>>,
    /// For a property of the run's end, the message that a subject of the witness lacks.
    pub(crate) unsent: Option<Unsent>,
}

impl<'a> ProtocolGraph<'a> {
    pub(crate) fn of(
        run: &'a Run,
        faults: &'a Faults<'a>,
        property: &str,
        witness: &'a Witness,
    ) -> Self {
        let kind = run.finding(property).kind;
        let horizon = match (kind, &witness.citations[..]) {
            (FindingKind::Unfinished, _) | (FindingKind::Late, [_]) => None,
            (_, citations) => citations.iter().map(|citation| citation.at).max(),
        };
        let mut graph = Self {
            run,
            faults,
            turns: Turns::of(run),
            cited: Vec::new(),
            subjects: Set::new(),
            witness,
            is_waiting: kind != FindingKind::Occurred,
            deadlock: (property == "progress").then(|| deadlocks::lasting(run)).flatten(),
            is_invariant: property == PANIC
                || run.catalog.invariants.iter().any(|it| it.name == property),
            horizon: horizon.unwrap_or(Time::MAX),
            last_input: witness.citations.first().filter(|_| property == PANIC).map(|it| it.event),
            sliced: run.sliced(property),
            partial_slice: run.partial_slice(property),
            series: Vec::new(),
            unsent: None,
        };

        // A stalled run cites only the last work of its nodes, which has no part in a deadlock.
        if let Some(Cycle { waits, .. }) = graph.deadlock {
            graph.subjects = waits.iter().map(|wait| Subject::Request(wait.op.0.into())).collect();
            return graph;
        }
        for (index, citation) in witness.citations.iter().enumerate().rev() {
            if graph.cited.len() < CITED_MAX {
                let vertex = graph.cited_vertex(index, citation);
                graph.cited.extend(vertex.filter(|vertex| !graph.cited.contains(vertex)));
            }
        }
        if let [Vertex::Call(index)] = graph.cited[..] {
            let ending = run.history[index].ending;
            graph.is_waiting |= !matches!(ending, Some((_, OpOutcome::Ok(_))));
            graph.horizon = graph.horizon.max(ending.map_or(Time::MAX, |(at, _)| at));
        }
        graph.horizon = graph.horizon.max(graph.end_of_cited_transactions());
        graph.subjects = graph.cited_subjects();
        graph.series = graph.series_of_slice();
        if kind == FindingKind::Unfinished {
            graph.unsent = graph.unrepeated_message().or_else(|| graph.unsent_message());
        }
        graph
    }

    /// Returns the time after which no fault can be a cause. Only an invariant, and a violation that
    /// a replay up to its evidence has shown, are sure to cite their moment.
    pub(crate) const fn last_cause_at(&self) -> Time {
        let cites_moment = self.is_invariant || self.is_sliced();
        if cites_moment && !self.is_waiting { self.horizon } else { Time::MAX }
    }

    /// Returns the steps of a violation, and how they were selected.
    pub(crate) fn slice(&self) -> (Slice, Method) {
        let (Steps { mut required, context: mut roots }, method) = match self.sliced {
            Ok(sliced) => (self.sliced_steps(sliced), Method::Experiment),
            Err(reason) if self.needs_causal_past(reason) => {
                (self.past_steps(), Method::CausalPast(reason))
            }
            Err(reason) => (self.presumed_steps(), Method::Nearest(reason)),
        };

        let mut slice = match method {
            Method::Nearest(_) if self.follows_states() => self.state_slice(),
            _ if self.follows_states() => self.faults_around_turns(roots),
            _ => {
                roots.splice(..0, self.roots().into_iter().chain(self.interruptions()));
                Slice::of(roots, &|path| self.edges(path))
            }
        };
        for skip in self.omitted_steps() {
            required.push(skip.to);
            required.extend(self.record_after_skip(skip.to));
        }
        required.extend(self.own_drop(&required));
        required.into_iter().for_each(|vertex| slice.require(vertex));
        (slice, method)
    }

    /// Returns whether a fact is the only one of an event that a citation already tells.
    pub(crate) fn is_cited_as_event(&self, statement: &Statement<'_>) -> bool {
        let event_of = |it: &Statement<'_>| self.run.signals[it.signal].event;
        let event = event_of(statement);
        let is_cited = self.cited.iter().any(|cited| {
            matches!(*cited, Vertex::Citation(index) if self.witness.citations[index].event == event)
        });
        is_cited && self.turns.statements.iter().filter(|it| event_of(it) == event).count() == 1
    }

    pub(crate) const fn is_sliced(&self) -> bool {
        self.sliced.is_ok()
    }

    /// Returns whether a turn has put off a timeout that would have prevented the violation.
    pub(crate) fn postpones_timeout(&self, setter: EventId) -> bool {
        self.sliced.is_ok_and(|sliced| sliced.absences.contains(&Absence::Postponed { setter }))
    }

    /// Returns whether an earlier time on the clock of a turn would have prevented the violation.
    pub(crate) fn depends_on_clock(&self, input: EventId) -> bool {
        self.sliced.is_ok_and(|sliced| sliced.timed.contains(&input))
    }

    /// Returns whether only the whole causal past is sure to have the causes. Facts name their subjects,
    /// and the story of a single node's files has the changes that its recovery has read.
    fn needs_causal_past(&self, reason: Unsliced) -> bool {
        let is_storage_engine = self.run.catalog.nodes.len() == 1
            && matches!(reason, Unsliced::Files | Unsliced::Program);
        self.follows_states() && reason != Unsliced::End && !is_storage_engine
    }

    fn cited_vertex(&self, index: usize, citation: &Citation) -> Option<Vertex> {
        let run = self.run;
        if let Some(input) = self.last_input {
            return Some(Vertex::Turn(input));
        }
        if self.is_invariant {
            return Some(Vertex::Citation(index));
        }
        // A rule cites an event that is derived from a signal.
        let derived_from = || {
            let mut own =
                (0..run.signals.len()).filter(|it| run.signals[*it].event == citation.event);
            own.next().filter(|_| citation.node.is_none() || own.next().is_none())
        };
        let signal = run.cited_event(citation).and_then(|it| it.signal).or_else(derived_from);
        let Some(signal) = signal else { return Some(Vertex::Citation(index)) };

        match run.signals[signal].what {
            SignalKind::Healed | SignalKind::Disturbed => None,
            SignalKind::Crashed(node) | SignalKind::Booted(node) => {
                Some(self.faults.crash_before(node, citation.event)?.0)
            }
            SignalKind::Invoked(op, ..) | SignalKind::Ended(op, _) => {
                run.history.iter().position(|call| call.op == op).map(Vertex::Call)
            }
            _ if self.turns.statement(signal).is_some() => Some(Vertex::Fact(signal)),
            _ => Some(Vertex::Citation(index)),
        }
    }

    /// Returns when the last node first decided a transaction whose staged write is cited. Only the
    /// decisions make such a write count.
    fn end_of_cited_transactions(&self) -> Time {
        let staged = self.cited.iter().filter_map(|vertex| match *vertex {
            Vertex::Fact(signal) => match self.statement(signal).fact {
                Fact::Stages { txn, .. } => Some(txn),
                _ => None,
            },
            _ => None,
        });
        let staged: Vec<_> = staged.collect();
        let mut known = Set::new();
        let decisions = self.turns.statements.iter().filter(|it| {
            matches!(it.fact, Fact::Decided(txn, _) if staged.contains(&txn) && known.insert((it.node, txn)))
        });
        decisions.map(|decision| decision.at).max().unwrap_or(Time::ZERO)
    }

    fn cited_subjects(&self) -> Set<Subject> {
        let mut found = Vec::new();
        for vertex in &self.cited {
            match *vertex {
                Vertex::Call(index) => found.extend(subjects::of_call(&self.run.history[index])),
                Vertex::Fact(signal) => {
                    let statement = self.statement(signal);
                    let input = statement.entry.and_then(|entry| self.turns.input(entry.event));
                    let request = input.filter(|input| node_at(self.run, input.peer).is_none());
                    found.extend(request.into_iter().flat_map(|it| self.turns.subjects(it.event)));
                    found.extend(&statement.subjects);
                }
                Vertex::Citation(index) => {
                    found.extend(self.turns.subjects(self.witness.citations[index].event));
                }
                Vertex::Turn(input) => found.extend(self.turns.subjects(input)),
                _ => {}
            }
        }
        if self.cited.is_empty() {
            let unanswered = self.run.history.iter().filter(|call| call.ending.is_none());
            found.extend(unanswered.take(UNANSWERED_MAX).flat_map(subjects::of_call));
        }

        // A write or a charge is also known by the request that asked for it.
        let calls = self.run.history.iter().filter(|call| call.invoked_at <= self.horizon);
        let calls = calls
            .map(subjects::of_call)
            .filter(|it| it.iter().any(|it| !it.is_key() && found.contains(it)));
        let of_calls = calls.rev().take(CITED_MAX).flatten();
        of_calls.chain(found.iter().copied()).collect()
    }

    pub(crate) fn statement(&self, signal: usize) -> &Statement<'a> {
        self.turns.statement(signal).expect("the vertex of a fact has a statement")
    }

    pub(crate) fn entry(&self, event: EventId) -> &'a TraceEntry {
        self.run.entry(event).expect("the vertex of an event has an entry")
    }

    /// Returns whether one of these, other than a key, is a subject of the witness.
    pub(crate) fn concerns(&self, subjects: &[Subject]) -> bool {
        subjects.iter().any(|subject| !subject.is_key() && self.subjects.contains(subject))
    }

    /// Returns whether an event, or a fact of its turn, concerns the witness.
    pub(crate) fn is_on_subject(&self, event: EventId) -> bool {
        let is_own = |step: &Vertex| match *step {
            Vertex::Fact(signal) => self.concerns(&self.statement(signal).subjects),
            _ => false,
        };
        self.concerns(self.turns.subjects(event)) || self.turns.steps(event).iter().any(is_own)
    }

    /// Returns the entries up to the horizon that concern the witness.
    fn own_entries(&self) -> impl DoubleEndedIterator<Item = &'a TraceEntry> {
        let entries = self.turns.between(Time::ZERO, self.horizon).iter();
        entries.filter(|entry| self.concerns(self.turns.subjects(entry.event)))
    }

    /// Returns the cited facts, and the progress of the witness's subjects up to the horizon.
    fn own_statements(&self) -> impl DoubleEndedIterator<Item = &Statement<'a>> {
        self.turns.statements.iter().filter(|it| {
            it.is_progress && it.at <= self.horizon && self.concerns(&it.subjects)
                || self.cited.contains(&Vertex::Fact(it.signal))
        })
    }
}
