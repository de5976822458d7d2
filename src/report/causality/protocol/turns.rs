//! Divides a protocol's trace into turns, and gives each entry and fact its subjects.
//!
//! ```text
//!   turn:  message, timer or boot ──▶ records · facts · omitted steps · notes · sends
//! ```
//!
//! A turn is one call of a node's handler, including the effects that waited for its fsync. An entry
//! that names no subject, such as a response with a call id, has those of its cause. Polls and
//! heartbeats are the exception: they also occur without any subject, so they inherit none.

use super::subjects::{self, Subject};
use crate::{
    base::order::Order as _,
    engine::{
        events::{
            custom::{CustomType as _, ValueRole, is_continuation},
            facts::Fact,
            named::EventValue,
        },
        observe::work::Work,
    },
    report::causality::prelude::*,
    scenario::findings::{custom_fields, value_at},
    vocabulary::{patterns::Leads, raft::Elected},
};
use std::collections::BTreeMap;

/// A message is late if it takes this many times the median latency, and at least `LATE_MIN`.
/// Ordinary jitter stays below both.
const LATE_FACTOR: u64 = 5;
pub(crate) const LATE_MIN: Duration = Duration::from_millis(20);

/// A fact that a node has stated or replayed.
pub(crate) struct Statement<'a> {
    pub(crate) signal: usize,
    pub(crate) at: Time,
    pub(crate) node: NodeId,
    pub(crate) fact: Fact,
    /// The record or the handler that reported it.
    pub(crate) entry: Option<&'a TraceEntry>,
    pub(crate) subjects: Vec<Subject>,
    /// Whether it is news about its subjects, and neither a replay nor a detail of another fact.
    pub(crate) is_progress: bool,
}

impl Statement<'_> {
    /// Returns whether its node has just become a leader.
    pub(super) fn is_election(&self, run: &Run) -> bool {
        let SignalKind::Stated(_, Fact::Own { kind, .. }) = run.signals[self.signal].what else {
            return false;
        };
        [Elected::INFO.kind, Leads::INFO.kind].contains(&kind)
    }

    /// Returns whether a record of the engine's log reported it, so that a restart replays it.
    pub(super) fn is_in_record(&self) -> bool {
        self.entry.is_some_and(|entry| matches!(entry.kind, TraceKind::Write | TraceKind::Force))
    }
}

pub(crate) struct Turns<'a> {
    run: &'a Run,
    /// For each entry, the first entry of its turn.
    inputs: Vec<Option<&'a TraceEntry>>,
    subjects: Vec<Vec<Subject>>,
    /// In the order of their signals.
    pub(crate) statements: Vec<Statement<'a>>,
    /// The facts, notes and records of each turn.
    steps: BTreeMap<EventId, Vec<Vertex>>,
    /// The other entries of each turn of a user's protocol.
    effects: BTreeMap<EventId, Vec<&'a TraceEntry>>,
    late_from: Duration,
}

impl<'a> Turns<'a> {
    pub(crate) fn of(run: &'a Run) -> Self {
        let mut turns = Self {
            run,
            inputs: Vec::new(),
            subjects: Vec::new(),
            statements: Vec::new(),
            steps: BTreeMap::new(),
            effects: BTreeMap::new(),
            late_from: LONG,
        };
        turns.link_inputs();
        let periodic = turns.assign_subjects(&Set::new());
        turns.assign_subjects(&periodic);
        turns.statements = (0..run.signals.len()).filter_map(|it| turns.read_fact(it)).collect();
        turns.index_steps();

        let mut latencies: Vec<_> = run.entries.iter().filter_map(|it| turns.latency(it)).collect();
        latencies.order();
        if let Some(median) = latencies.get(latencies.len() / 2) {
            turns.late_from =
                Duration::from_nanos(median.as_nanos().saturating_mul(LATE_FACTOR)).max(LATE_MIN);
        }
        turns
    }

    fn index(&self, event: EventId) -> Option<usize> {
        self.run.entries.binary_search_by_key(&event, |entry| entry.event).ok()
    }

    fn link_inputs(&mut self) {
        for entry in &self.run.entries {
            let input = match entry.kind {
                TraceKind::Deliver | TraceKind::Timer | TraceKind::Boot => Some(entry),
                _ => self.input(entry.cause).filter(|input| input.who == entry.who),
            };
            self.inputs.push(input);
            if let Some(input) =
                input.filter(|it| self.run.catalog.is_users && it.event < entry.event)
            {
                self.effects.entry(input.event).or_default().push(entry);
            }
        }
    }

    /// Returns the types of the messages and timers that occur without a subject. The work that a restart
    /// resumes does not count: it has only lost the link to its request.
    fn assign_subjects(&mut self, periodic: &Set<(bool, u16)>) -> Set<(bool, u16)> {
        let mut without_subject = Set::new();
        let mut booted = Set::new();
        let mut is_resumed = Vec::new();
        self.subjects.clear();
        for entry in &self.run.entries {
            let fields = self.run.details.fields(entry.event);
            let mut own = match fields {
                Some(fields) => subjects::of_payload(fields),
                None => Vec::from_iter(
                    self.run.operation(entry).map(|op| Subject::Request(op.0.into())),
                ),
            };

            let payload_type = (entry.kind == TraceKind::Timer, entry.label);
            let inherits = match entry.kind {
                // A timer without fields serves all requests.
                TraceKind::Timer => {
                    fields.is_some_and(|fields| fields.iter().next().is_some())
                        && !periodic.contains(&payload_type)
                }
                TraceKind::Send | TraceKind::Deliver | TraceKind::Lose(_) => {
                    !periodic.contains(&payload_type)
                }
                TraceKind::Crash | TraceKind::Boot => false,
                _ => self.input(entry.event).is_some(),
            };
            if own.is_empty() && inherits {
                own.extend(self.subjects(entry.cause));
            }
            let resumes = match entry.kind {
                TraceKind::Boot => !booted.insert(entry.who),
                _ => {
                    inherits
                        && self.index(entry.cause).and_then(|it| is_resumed.get(it)) == Some(&true)
                }
            };
            if own.is_empty()
                && !resumes
                && matches!(entry.kind, TraceKind::Timer | TraceKind::Send)
            {
                without_subject.insert(payload_type);
            }
            is_resumed.push(resumes);
            self.subjects.push(own);
        }
        without_subject
    }

    fn read_fact(&self, index: usize) -> Option<Statement<'a>> {
        let signal = &self.run.signals[index];
        let (SignalKind::Stated(node, fact) | SignalKind::Replayed(node, fact)) = signal.what
        else {
            return None;
        };
        let mut subjects = subjects::of_fact(fact);
        let mut is_progress = matches!(signal.what, SignalKind::Stated(..));

        if let Fact::Own { kind, .. } = fact {
            let value = (!is_continuation(kind)).then(|| value_at(&self.run.signals, index))??;
            for (name, field) in custom_fields(&self.run.catalog, &value.said) {
                let EventValue::Int(number) = field else { continue };
                subjects.extend(Subject::of_field(name, number));
            }
            if let ValueRole::Asks(op) | ValueRole::Answers(op) = value.role {
                subjects.push(Subject::Request(op.0.into()));
                is_progress = false;
            }
        }

        let entry = self.run.entry(signal.event).filter(|entry| entry.who == node.into());
        is_progress &= !subjects.is_empty() && !subjects::is_detail(fact);
        if subjects.iter().all(|subject| subject.is_key())
            && let Some(&[only]) = entry.map(|entry| self.subjects(entry.event))
        {
            subjects.push(only);
        }
        Some(Statement { signal: index, at: signal.at, node, fact, entry, subjects, is_progress })
    }

    fn index_steps(&mut self) {
        let facts = self.statements.iter().filter(|statement| statement.is_progress);
        let facts = facts.filter_map(|it| Some((it.entry?.event, Vertex::Fact(it.signal))));
        let notes = self.run.record.work.iter().enumerate();
        let notes = notes.filter(|(_, note)| !matches!(note.work, Work::Replica(_)));
        let notes = notes.map(|(index, note)| (note.event, Vertex::Note(index)));

        let forced = self.run.entries.iter().filter(|entry| entry.kind == TraceKind::Force);
        let records = forced.map(|record| (record.event, Vertex::Record(record.event)));

        let mut steps = BTreeMap::<_, Vec<_>>::new();
        for (event, vertex) in facts.chain(notes).chain(records) {
            if let Some(input) = self.input(event) {
                steps.entry(input.event).or_default().push(vertex);
            }
        }
        self.steps = steps;
    }

    /// Returns the message, timer or boot in whose turn an event occurred.
    pub(crate) fn input(&self, event: EventId) -> Option<&'a TraceEntry> {
        *self.inputs.get(self.index(event)?)?
    }

    /// Iterates over the input of an event's turn, and those of the turns whose messages led to it.
    pub(crate) fn chain_behind(&self, event: EventId) -> impl Iterator<Item = &'a TraceEntry> {
        std::iter::successors(self.input(event), |input| {
            self.input(input.cause).filter(|_| input.kind == TraceKind::Deliver)
        })
    }

    /// Returns the facts, notes and records in the turn of an event.
    pub(crate) fn steps(&self, event: EventId) -> &[Vertex] {
        let steps = self.input(event).and_then(|input| self.steps.get(&input.event));
        steps.map_or(&[], Vec::as_slice)
    }

    /// Returns the records, sends and responses in the turn of an input of a user's protocol.
    pub(crate) fn effects(&self, input: &TraceEntry) -> &[&'a TraceEntry] {
        self.effects.get(&input.event).map_or(&[], Vec::as_slice)
    }

    pub(crate) fn subjects(&self, event: EventId) -> &[Subject] {
        self.index(event).and_then(|index| self.subjects.get(index)).map_or(&[], Vec::as_slice)
    }

    pub(crate) fn statement(&self, signal: usize) -> Option<&Statement<'a>> {
        let index = self.statements.binary_search_by_key(&signal, |it| it.signal).ok()?;
        Some(&self.statements[index])
    }

    /// Returns the send or the client's invocation behind a receipt. A node's message to itself has none.
    pub(crate) fn send(&self, receipt: &TraceEntry) -> Option<&'a TraceEntry> {
        let is_remote = receipt.kind == TraceKind::Deliver && receipt.who != receipt.peer;
        is_remote.then(|| self.run.entry(receipt.cause)).flatten()
    }

    fn latency(&self, receipt: &TraceEntry) -> Option<Duration> {
        Some(receipt.at.saturating_since(self.send(receipt)?.at))
    }

    pub(crate) fn is_late(&self, receipt: &TraceEntry) -> bool {
        self.latency(receipt).is_some_and(|latency| self.late_from < latency)
    }

    /// Returns the entries of a period.
    pub(crate) fn between(&self, since: Time, until: Time) -> &'a [TraceEntry] {
        let later = &self.run.entries[self.run.entries.partition_point(|it| it.at < since)..];
        &later[..later.partition_point(|entry| entry.at <= until)]
    }
}

/// Returns each time that a node skipped a step that the scenario omits.
pub(crate) fn omitted(run: &Run) -> impl DoubleEndedIterator<Item = &TraceEntry> {
    run.entries.iter().filter(|it| it.kind == TraceKind::Step && run.catalog.is_omitted(it.label))
}
