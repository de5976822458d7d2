//! The causal graph of a user's protocol that reports no subjects, from its handlers and their changes.
//!
//! ```text
//!   turn ─Message─▶ the turn that sent its message      timer ─MissedWrite─▶ a lost message
//!        ─ReadFrom─▶ the node's turns that last changed each field
//!        ─InterruptedBy─▶ a restart that forgot something ─RemovedBy─▶ the turns that it undid
//! ```
//!
//! Which fields a handler reads is unknown. A field that it changes is likelier than another, and a
//! cited handler's reads matter more than those of one further back, so these edges are shorter.

use super::ProtocolGraph;
use crate::{
    engine::{network::Endpoint, observe::changes::StateChange},
    report::causality::{
        faults::{FaultKind, node_at},
        graph::Path,
        prelude::*,
        trace::reply_to,
    },
};

/// The greatest distance of a step. Chains of messages are longer here than chains of facts.
pub(crate) const STATE_DISTANCE_MAX: u32 = 7;
/// The number of a node's changes after which an earlier step is seldom a cause.
const RECENT_CHANGES: usize = 8;
/// The number of lost messages that may explain one timeout or one stalled node.
const LOSSES_MAX: usize = 2;
/// The number of different inputs without a change that are listed for one node.
const UNCHANGING_MAX: usize = 2;

impl<'a> ProtocolGraph<'a> {
    /// Returns whether the states explain the violation, because no fact about its subjects does.
    pub(crate) fn follows_states(&self) -> bool {
        let has_facts = self.own_statements().any(|it| self.concerns(&it.subjects));
        self.run.details.changes.is_some() && (self.is_invariant || !has_facts)
    }

    pub(super) fn state_slice(&self) -> Slice {
        let is_too_far = |path: &Path| STATE_DISTANCE_MAX < path.distance;
        Slice::search(self.state_roots(), &|path| self.state_edges(path), &is_too_far).0
    }

    /// Returns the cited steps and the faults near them, for a story whose turns are selected otherwise.
    pub(super) fn faults_around_turns(&self, context: Vec<Edge>) -> Slice {
        let cited = self.cited.iter().map(|it| EdgeKind::Cited.to(self.as_turn(*it)));
        let roots = cited.chain(self.interruptions()).chain(context).collect();
        let mut slice = Slice::of(roots, &|path| match path.edge.to {
            Vertex::Fault(index) => self.faults.edges(&self.faults.all[index]),
            _ => Vec::new(),
        });
        self.cited.iter().for_each(|cited| slice.require(self.as_turn(*cited)));
        slice
    }

    /// Returns the turns that the witness cites, or that have answered the requests that it cites.
    pub(super) fn cited_turns(&self) -> Set<EventId> {
        let events = self.cited.iter().filter_map(|cited| match self.as_turn(*cited) {
            Vertex::Turn(input) => Some(input),
            Vertex::Fact(signal) => Some(self.run.signals[signal].event),
            Vertex::Citation(index) => Some(self.witness.citations[index].event),
            Vertex::Call(index) => Some(reply_to(self.run, &self.run.history[index])?.event),
            Vertex::Fault(index) => {
                let crash = self.faults.all[index].entry;
                Some(self.changes_before(NodeId(crash.who.0), crash.event).next()?.input)
            }
            _ => None,
        });
        events.filter_map(|event| self.turns.input(event)).map(|input| input.event).collect()
    }

    fn state_roots(&self) -> Vec<Edge> {
        let cited: Vec<Vertex> = self.cited.iter().map(|it| self.as_turn(*it)).collect();
        let mut edges: Vec<Edge> = cited.iter().map(|it| EdgeKind::Cited.to(*it)).collect();
        edges.extend(self.interruptions());

        // A violation may be what a node did not do after its cited step.
        let is_open = self.is_waiting || cited.is_empty();
        let end = self.last_event(is_open);
        for node in (0..self.run.catalog.nodes.len() as u16).map(NodeId) {
            if is_open || self.witness.citations.iter().any(|it| it.node == Some(node)) {
                let kind = if is_open { EdgeKind::WaitsFor } else { EdgeKind::ReadFrom };
                let latest = self.changes_before(node, end).next();
                edges.extend(latest.map(|change| kind.to(Vertex::Turn(change.input))));
                edges.extend(self.unchanging_turns(node, end).map(|it| EdgeKind::ReadFrom.to(it)));
            }
            if is_open {
                edges.extend(self.changes_while_waiting(node, end));
                edges.extend(self.losses(node, Time::ZERO, self.horizon));
                edges.extend(self.restart_before(node, end));
            }
        }
        edges
    }

    /// Returns the last change of each field since the last citation. Any of them might have ended
    /// the wait.
    fn changes_while_waiting(&self, node: NodeId, end: EventId) -> Vec<Edge> {
        let start = self.witness.citations.iter().map(|citation| citation.event).max();
        let changes = self.last_changes(node, end).into_iter().map(|(_, change)| change.input);
        let later = changes.filter(|input| start < Some(*input));
        later.map(|input| EdgeKind::WaitsFor.to(Vertex::Turn(input))).collect()
    }

    /// Returns the event before which all causes lie.
    pub(super) fn last_event(&self, is_open: bool) -> EventId {
        let latest = match is_open || !self.is_invariant {
            true => self.turns.between(Time::ZERO, self.horizon).last().map(|entry| entry.event),
            false => self.witness.citations.iter().map(|citation| citation.event).max(),
        };
        EventId(latest.map_or(0, |event| event.0 + 1))
    }

    /// Replaces the citation of an invariant by its turn, its crash or its client's operation.
    fn as_turn(&self, cited: Vertex) -> Vertex {
        let Vertex::Citation(index) = cited else { return cited };
        let entry = self.run.entry(self.witness.citations[index].event);
        let vertex = entry.filter(|_| self.is_invariant).and_then(|entry| match entry.kind {
            TraceKind::Crash => Some(self.faults.crash_before(NodeId(entry.who.0), entry.event)?.0),
            TraceKind::Invoke | TraceKind::End => {
                let op = self.run.details.operation(entry.event)?;
                self.run.history.iter().position(|call| call.op == op).map(Vertex::Call)
            }
            _ => self.turn_of(entry.event),
        });
        vertex.unwrap_or(cited)
    }

    fn turn_of(&self, event: EventId) -> Option<Vertex> {
        self.turns.input(event).map(|input| Vertex::Turn(input.event))
    }

    fn state_edges(&self, path: &Path) -> Vec<Edge> {
        let within = |event| Vec::from_iter(self.turn_of(event).map(|it| EdgeKind::Effect.to(it)));
        match path.edge.to {
            Vertex::Turn(input) => self.edges_of_turn(self.entry(input), path.distance == 0),
            Vertex::Fact(signal) => within(self.run.signals[signal].event),
            Vertex::Citation(index) => within(self.witness.citations[index].event),
            Vertex::Omitted(event) => within(event),
            Vertex::Call(index) => {
                let reply = reply_to(self.run, &self.run.history[index]);
                reply.map_or_else(Vec::new, |reply| within(reply.event))
            }
            Vertex::Fault(index) => {
                let fault = &self.faults.all[index];
                let mut edges = self.faults.edges(fault);
                if matches!(fault.kind, FaultKind::Loss(_)) {
                    edges.extend(self.sender_of(fault.entry));
                }
                edges
            }
            _ => Vec::new(),
        }
    }

    fn edges_of_turn(&self, input: &'a TraceEntry, is_cited: bool) -> Vec<Edge> {
        let node = NodeId(input.who.0);
        let mut edges = Vec::new();
        match input.kind {
            TraceKind::Boot => return self.edges_of_boot(input),
            TraceKind::Timer => {
                edges.extend(self.faults_behind_timer(input));
                edges.extend(self.turn_of(input.cause).map(|it| EdgeKind::ReadFrom.to(it)));
            }
            _ => {
                edges.extend(self.sender_of(input));
                edges.extend(self.delays(input));
                // Any message may be followed here, so such a loss is less likely to matter.
                edges.extend(self.lost_neighbour(input).map(|loss| EdgeKind::SameSubject.to(loss)));
            }
        }
        edges.extend(self.restart_before(node, input.event));

        // What a handler that has panicked was about to change is unknown.
        let has_panicked = self.last_input == Some(input.event);
        let own = self.run.details.changed_by(input.event);
        for (field, change) in self.last_changes(node, input.event) {
            let is_recent = self.is_recent(node, change.input, input.event);
            let kind = match (has_panicked || own.iter().any(|it| it.affects(field)), is_cited) {
                (_, false) if !is_recent => continue,
                (_, true) if !is_recent => EdgeKind::SharedState,
                (true, true) => EdgeKind::ProgramOrder,
                (true, false) | (false, true) => EdgeKind::ReadFrom,
                (false, false) => EdgeKind::SharedState,
            };
            edges.push(kind.to(Vertex::Turn(change.input)));
        }
        edges
    }

    /// Returns the turn that sent a received or lost message. A client's request has none.
    fn sender_of(&self, message: &TraceEntry) -> Option<Edge> {
        node_at(self.run, message.peer)?;
        self.turn_of(message.cause).map(|turn| EdgeKind::Message.to(turn))
    }

    /// A timeout is often the effect of a message that did not come, or of a pause.
    pub(super) fn faults_behind_timer(&self, timer: &TraceEntry) -> Vec<Edge> {
        let node = NodeId(timer.who.0);
        let setter = self.turns.input(timer.cause);
        let set_at = setter.map_or(Time::ZERO, |setter| setter.at);
        let mut edges = self.losses(node, set_at, timer.at);
        for (vertex, fault) in self.faults.at(node, set_at..=timer.at) {
            if matches!(fault.kind, FaultKind::Pause | FaultKind::Slowdown) {
                edges.push(EdgeKind::InterruptedBy.to(vertex));
            }
        }
        edges
    }

    fn edges_of_boot(&self, boot: &TraceEntry) -> Vec<Edge> {
        let node = NodeId(boot.who.0);
        let Some((vertex, crash)) = self.faults.crash_before(node, boot.event) else {
            return Vec::new();
        };
        let mut edges = vec![EdgeKind::InterruptedBy.to(vertex)];
        let details = &self.run.details;
        let mut interrupted = details.changes.iter().flat_map(|changes| &changes.interrupted);
        if interrupted.any(|cause| *cause == crash.entry.cause) {
            edges.extend(self.turn_of(crash.entry.cause).map(|turn| EdgeKind::RemovedBy.to(turn)));
        }
        let writers = details.lost_in(crash.entry.event).iter().map(|record| record.written);
        let writers = writers.filter_map(|written| self.turn_of(written));
        edges.extend(writers.map(|turn| EdgeKind::RemovedBy.to(turn)));

        let forgotten = details.changed_by(boot.event);
        for (field, change) in self.last_changes(node, boot.event) {
            if forgotten.iter().any(|it| it.affects(field)) {
                edges.push(EdgeKind::RemovedBy.to(Vertex::Turn(change.input)));
            }
        }
        edges
    }

    /// Returns the node's latest restart, unless it has lost no record and every field that it has reset
    /// has changed since. One that has lost nothing is seldom a cause.
    fn restart_before(&self, node: NodeId, event: EventId) -> Option<Edge> {
        let (_, crash) = self.faults.crash_before(node, event)?;
        let boot = self.restart_after(crash.entry).filter(|boot| boot.event < event)?;
        let details = &self.run.details;
        let last_changes = self.last_changes(node, event);
        let is_still_felt = last_changes.iter().any(|(_, change)| change.input == boot.event);
        let kind = if is_still_felt || !details.lost_in(crash.entry.event).is_empty() {
            EdgeKind::InterruptedBy
        } else if details.changed_by(boot.event).is_empty()
            && self.is_recent(node, boot.event, event)
        {
            EdgeKind::SharedState
        } else {
            return None;
        };
        Some(kind.to(Vertex::Turn(boot.event)))
    }

    pub(super) fn restart_after(&self, crash: &TraceEntry) -> Option<&'a TraceEntry> {
        let later = self.turns.between(crash.at, self.horizon).iter();
        later
            .filter(|entry| crash.event < entry.event)
            .find(|entry| (entry.kind, entry.who) == (TraceKind::Boot, crash.who))
    }

    /// Iterates over the changes of a node before an event, the latest first. Those of its first boot
    /// are the same in every run, and explain nothing.
    pub(super) fn changes_before(
        &self,
        node: NodeId,
        event: EventId,
    ) -> impl Iterator<Item = &'a StateChange> {
        let changes = self.run.details.state_changes();
        let earlier = &changes[..changes.partition_point(|change| change.input < event)];
        let is_turn =
            |change: &StateChange| self.turn_of(change.input) == Some(Vertex::Turn(change.input));
        earlier.iter().rev().filter(move |change| {
            change.node == node && is_turn(change) && !self.is_first_boot(change.input)
        })
    }

    pub(crate) fn is_first_boot(&self, input: EventId) -> bool {
        let entry = self.entry(input);
        entry.kind == TraceKind::Boot
            && self.faults.crash_before(NodeId(entry.who.0), input).is_none()
    }

    /// Returns whether a node has changed only a few times between two events.
    fn is_recent(&self, node: NodeId, earlier: EventId, later: EventId) -> bool {
        self.changes_before(node, later).nth(RECENT_CHANGES).is_none_or(|it| it.input <= earlier)
    }

    /// Returns each field of a node with its last change before an event.
    fn last_changes(&self, node: NodeId, event: EventId) -> Vec<(&'a str, &'a StateChange)> {
        let mut last: Vec<(&str, &StateChange)> = Vec::new();
        for change in self.changes_before(node, event) {
            for field in &change.fields {
                if last.iter().all(|(known, _)| !field.affects(known)) {
                    last.push((&field.field, change));
                }
            }
        }
        last
    }

    /// Returns the node's last inputs of different types since its last change before an event.
    fn unchanging_turns(&self, node: NodeId, event: EventId) -> impl Iterator<Item = Vertex> {
        let since = self.changes_before(node, event).next().map_or(EventId(0), |it| it.input);
        let earlier = &self.run.entries[..self.run.entries.partition_point(|it| it.event < event)];
        let mut types = Set::new();
        (earlier.iter().rev())
            .take_while(move |entry| since < entry.event)
            .filter(move |entry| entry.who == Endpoint::from(node))
            .filter(|entry| matches!(entry.kind, TraceKind::Deliver | TraceKind::Timer))
            .filter(move |entry| types.insert((entry.kind == TraceKind::Timer, entry.label)))
            .take(UNCHANGING_MAX)
            .map(|entry| Vertex::Turn(entry.event))
    }

    /// Returns the last messages from or to a node that were lost in a period.
    fn losses(&self, node: NodeId, since: Time, until: Time) -> Vec<Edge> {
        let mut losses = Vec::new();
        for (vertex, fault) in self.faults.of_messages(since..=until) {
            if matches!(fault.kind, FaultKind::Loss(_)) && fault.nodes.contains(&node) {
                losses.push(EdgeKind::MissedWrite.to(vertex));
            }
        }
        losses.split_off(losses.len().saturating_sub(LOSSES_MAX))
    }
}
