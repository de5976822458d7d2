//! Replays a run's `raft.*` events to find the leaders, and all logs at the decisive moments.
//!
//! ```text
//!   signals ──▶ events ──choose──▶ elections · the violation's evidence · the end ──replay──▶ Moment
//! ```

use super::log::{EntryId, Index, Log, Predecessors, Term};
use crate::{
    base::order::Order as _,
    checkers::{
        Witness,
        rules::{EventIndex, EventTypes, Events as _, Field, Recorder, Value},
    },
    report::{causality::spans::TimeSpan, prelude::*},
    vocabulary::raft::{APPENDED, APPLIED, COMMITTED, ELECTED, SNAPSHOT_INSTALLED, STEPPED_DOWN},
};
use std::sync::Arc;

const MOMENTS_MAX: usize = 6;

/// The data of the chart.
pub(super) struct Replay<'a> {
    /// The nodes that share a role with one that emitted an event.
    pub(super) nodes: Vec<NodeId>,
    pub(super) leaders: Vec<TimeSpan<(NodeId, Term)>>,
    pub(super) moments: Vec<Moment>,
    pub(super) commit_index_max: Index,
    /// The witness of the first violated safety property of Raft.
    pub(super) violation: Option<&'a Witness>,
    /// The index of the entry that this violation concerns.
    pub(super) violated_index: Option<Index>,
}

/// The state of all nodes just after an event.
pub(super) struct Moment {
    pub(super) at: Time,
    pub(super) caption: String,
    /// Whether a violation cites the event.
    pub(super) is_evidence: bool,
    /// The node that emitted the event.
    pub(super) node: Option<NodeId>,
    /// In the order of [`Replay::nodes`].
    pub(super) states: Vec<NodeState>,
}

#[derive(Clone, Default)]
pub(super) struct NodeState {
    pub(super) log: Log,
    /// The commit index that the node has reported since it last started.
    pub(super) commit_index: Index,
    pub(super) leader_term: Option<Term>,
    pub(super) is_down: bool,
}

#[derive(Clone, Copy)]
enum EventKind {
    Elected { term: Term, last: EntryId },
    SteppedDown,
    Appended { entry: EntryId, prev_term: Term },
    Committed(EntryId),
    Applied(EntryId),
    SnapshotInstalled(EntryId),
    Crashed,
    Booted,
}

struct Event {
    at: Time,
    node: NodeId,
    kind: EventKind,
    /// Whether the violation of Raft's safety cites this event.
    is_cited: bool,
}

impl<'a> Replay<'a> {
    /// Returns `None` if the run has no event of Raft.
    pub(super) fn of(run: &'a Run) -> Option<Self> {
        let violation = first_violation(run, |property| property.starts_with("raft."));
        let events = read_events(run, violation);
        let violation = violation.map(|(_, witness)| witness);
        let nodes = servers(run, &events);
        if nodes.is_empty() {
            return None;
        }
        let mut cited = events.iter().filter(|event| event.is_cited);
        let violated = cited.rfind(|event| event.kind.entry().is_some());
        let mut replay = Self {
            nodes,
            leaders: Vec::new(),
            moments: Vec::new(),
            commit_index_max: 0,
            violation,
            violated_index: violated.and_then(|event| event.kind.entry()).map(|entry| entry.index),
        };
        let mut states = vec![NodeState::default(); run.catalog.nodes.len()];
        let mut predecessors = Predecessors::new();
        let mut replayed = 0;
        for (position, mut moment) in choose_moments(run, &events) {
            for event in &events[replayed..position] {
                replay.apply(event, &mut states[usize::from(event.node.0)], &mut predecessors);
            }
            replayed = position;
            let state = |node: &NodeId| states[usize::from(node.0)].clone();
            moment.states = replay.nodes.iter().map(state).collect();
            replay.moments.push(moment);
        }
        Some(replay)
    }

    fn apply(&mut self, event: &Event, state: &mut NodeState, predecessors: &mut Predecessors) {
        match event.kind {
            EventKind::Elected { term, last } => {
                self.end_leadership(event, state);
                let subject = (event.node, term);
                self.leaders.push(TimeSpan { subject, since: event.at, until: None });
                state.leader_term = Some(term);
                state.log.end_at(last, predecessors);
            }
            EventKind::SteppedDown => self.end_leadership(event, state),
            EventKind::Appended { entry, prev_term } => {
                predecessors.or_insert_with(entry, || prev_term);
                state.log.end_at(EntryId { term: prev_term, index: entry.index - 1 }, predecessors);
                state.log.extend_to(entry);
            }
            EventKind::Committed(entry) | EventKind::SnapshotInstalled(entry) => {
                if !state.log.contains(entry) {
                    state.log.end_at(entry, predecessors);
                }
                state.commit_index = entry.index;
                self.commit_index_max = self.commit_index_max.max(entry.index);
            }
            EventKind::Applied(_) => {}
            EventKind::Crashed => {
                self.end_leadership(event, state);
                state.is_down = true;
            }
            EventKind::Booted => (state.is_down, state.commit_index) = (false, 0),
        }
    }

    fn end_leadership(&mut self, event: &Event, state: &mut NodeState) {
        if state.leader_term.take().is_some()
            && let Some(span) = self.leaders.iter_mut().rfind(|span| span.subject.0 == event.node)
        {
            span.until = Some(event.at);
        }
    }
}

impl EventKind {
    /// Returns the entry that the node writes, commits or applies.
    fn entry(self) -> Option<EntryId> {
        match self {
            Self::Appended { entry, .. } | Self::Committed(entry) | Self::Applied(entry) => {
                Some(entry)
            }
            _ => None,
        }
    }
}

impl Event {
    fn moment(&self, run: &Run) -> Moment {
        let with_entry = |verb, EntryId { term, index }| format!("{verb} {index} (term {term})");
        let action = match self.kind {
            EventKind::Elected { term, .. } => format!("is elected in term {term}"),
            EventKind::Appended { entry, .. } => with_entry("writes entry", entry),
            EventKind::Committed(entry) => with_entry("commits entry", entry),
            EventKind::Applied(entry) => with_entry("applies entry", entry),
            _ => unreachable!("only elections and cited entries get a caption"),
        };
        let caption = format!("{} {action}", run.catalog.node(self.node));
        Moment { node: Some(self.node), ..Moment::new(self.at, caption, self.is_cited) }
    }

    fn is_election(&self) -> bool {
        matches!(self.kind, EventKind::Elected { .. })
    }
}

impl Moment {
    fn new(at: Time, caption: String, is_evidence: bool) -> Self {
        Self { at, caption, is_evidence, node: None, states: Vec::new() }
    }
}

/// Returns the selected property whose evidence is complete first, with its witness.
fn first_violation(run: &Run, select: fn(&str) -> bool) -> Option<(&'static str, &Witness)> {
    let violations = run.judgements.iter().filter_map(|result| match &result.verdict {
        Verdict::Violated(witness) if select(result.property) => {
            Some((witness.citations.last()?.at, result.property, witness))
        }
        _ => None,
    });
    violations.min_by_key(|(at, ..)| *at).map(|(_, property, witness)| (property, witness))
}

/// Returns the moments in order, each with the number of events up to it: the evidence of a
/// violation, the latest elections before it, and the end.
fn choose_moments(run: &Run, events: &[Event]) -> Vec<(usize, Moment)> {
    let numbered = || events.iter().enumerate().map(|(nth, event)| (nth + 1, event));
    let cited = numbered().filter(|(_, event)| event.is_cited);
    let mut moments: Vec<_> = cited.map(|(count, event)| (count, event.moment(run))).collect();
    if moments.is_empty()
        && let Some((property, witness)) = first_violation(run, |_| true)
        && let Some(citation) = witness.citations.last()
    {
        let count = events.partition_point(|event| event.at <= citation.at);
        moments.push((count, Moment::new(citation.at, format!("{property} is violated"), true)));
    }
    let horizon = moments.last().map_or(events.len(), |(count, _)| *count);
    moments.push((events.len(), Moment::new(run.end.quiet_at, "end of the run".to_owned(), false)));

    // An election before the first append would show only empty logs.
    let first_entry = events.iter().position(|event| event.kind.entry().is_some()).unwrap_or(0);
    let elections =
        || numbered().skip(first_entry).filter(|(_, event)| event.is_election() && !event.is_cited);
    let earlier = elections().rev().filter(|(count, _)| *count <= horizon);
    let later = elections().filter(|(count, _)| *count > horizon);
    let chosen = earlier.chain(later).take(MOMENTS_MAX.saturating_sub(moments.len()));
    // Elections go first, so that the stable sort keeps the end last.
    moments.splice(..0, chosen.map(|(count, event)| (count, event.moment(run))));
    moments.order_by_key(|(count, _)| *count);
    moments
}

fn servers(run: &Run, events: &[Event]) -> Vec<NodeId> {
    let role_of = &run.catalog.role_of;
    let emitted =
        events.iter().filter(|it| !matches!(it.kind, EventKind::Crashed | EventKind::Booted));
    let roles: Set<u8> = emitted.map(|event| role_of[usize::from(event.node.0)]).collect();
    let nodes = (0..).zip(role_of).filter(|(_, role)| roles.contains(*role));
    nodes.map(|(node, _)| NodeId(node)).collect()
}

const NAMES: [&str; 6] = [ELECTED, STEPPED_DOWN, APPENDED, COMMITTED, APPLIED, SNAPSHOT_INSTALLED];

/// Returns Raft's events, crashes and boots. It skips malformed events, which `RaftSafety` reports.
fn read_events(run: &Run, violation: Option<(&str, &Witness)>) -> Vec<Event> {
    let mut recorder = Recorder::selecting(Arc::new(EventTypes::of(&run.catalog)), &NAMES);
    let mut citations: Vec<_> = violation
        .iter()
        .flat_map(|(property, it)| it.citations.iter().zip(&run.finding(property).cited))
        .collect();
    let events = run.signals.iter().filter_map(|signal| {
        let uncited = |node, kind| Event { at: signal.at, node, kind, is_cited: false };
        match signal.what {
            SignalKind::Crashed(node) => return Some(uncited(node, EventKind::Crashed)),
            SignalKind::Booted(node) => return Some(uncited(node, EventKind::Booted)),
            _ => {}
        }
        let (index, name) = recorder.feed(signal)?;
        let mut event = uncited(recorder.node(index)?, decode(&recorder, index, NAMES[name])?);
        let uncited_count = citations.len();
        // The events of one handler share the id that a citation refers to.
        citations.retain(|(it, cited)| {
            it.event != signal.event || **cited != recorder.cited_event(index)
        });
        event.is_cited = citations.len() < uncited_count;
        Some(event)
    });
    events.collect()
}

fn decode(recorder: &Recorder, event: EventIndex, name: &str) -> Option<EventKind> {
    let number = |field| match recorder.field(event, &Field::named(field))? {
        Value::Int(number) => u64::try_from(number).ok(),
        _ => None,
    };
    let entry = || {
        let index = number("index").filter(|index| *index > 0)?;
        Some(EntryId { term: number("term")?, index })
    };
    Some(match name {
        ELECTED => {
            let last = EntryId { term: number("last_term")?, index: number("last_index")? };
            EventKind::Elected { term: number("term")?, last }
        }
        APPENDED => EventKind::Appended { entry: entry()?, prev_term: number("prev_term")? },
        COMMITTED => EventKind::Committed(entry()?),
        APPLIED => EventKind::Applied(entry()?),
        SNAPSHOT_INSTALLED => EventKind::SnapshotInstalled(entry()?),
        _ => EventKind::SteppedDown,
    })
}
