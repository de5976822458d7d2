//! The edges from one step of a protocol to those that it depends on.
//!
//! ```text
//!   response or fact ─Message─▶ the messages of its quorum ─▶ the turns that sent them ─▶ a timer
//!   cited change ─ReadFrom─▶ the earlier value of its key     ─MissedWrite─▶ a poll without it
//! ```

use super::{
    ProtocolGraph,
    subjects::{self, Subject},
    turns::Statement,
};
use crate::{
    base::{fields::Scalar, order::Order as _},
    engine::{
        events::{
            facts::Fact,
            operations::{HistoryEntry, OpOutcome, Operation},
        },
        observe::work::Work,
    },
    report::causality::{faults::node_at, graph::Path, prelude::*, trace::reply_to},
};

/// The number of turns before a cited step that are searched for a timeout or a late message.
const TURNS_MAX: usize = 32;
/// The number of entries before a message that are searched for the rest of its quorum.
const QUORUM_ENTRIES_MAX: usize = 2_000;

impl<'a> ProtocolGraph<'a> {
    pub(super) fn edges(&self, path: &Path) -> Vec<Edge> {
        let is_cited = path.edge.kind == EdgeKind::Cited;
        match path.edge.to {
            Vertex::Call(index) if is_cited => self.call_edges(index),
            Vertex::Call(index) => self.partition_of_call(index),
            Vertex::Fact(signal) => self.fact_edges(self.statement(signal), path.edge.kind),
            Vertex::Citation(index) => self.cited_turn_edges(self.witness.citations[index].event),
            Vertex::Turn(input) if is_cited => self.cited_turn_edges(input),
            Vertex::InFlight(receipt, _) => self.delays(self.entry(receipt)),
            // Only one of the repetitions of a message is followed.
            Vertex::Message(event) if path.edge.kind != EdgeKind::SameSubject => {
                self.message_edges(self.entry(event))
            }
            Vertex::Record(event) => self.turn_edges(event),
            Vertex::Omitted(event) => {
                self.turn_edges(event).into_iter().chain(self.crash_that_undid(event)).collect()
            }
            Vertex::Forgotten(signal) | Vertex::Unsynced(signal) => {
                let crash = self.crash_after(self.statement(signal));
                Vec::from_iter(crash.map(|(crash, _)| EdgeKind::InterruptedBy.to(crash)))
            }
            Vertex::Fault(index) => self.fault_edges(&self.faults.all[index]),
            _ => Vec::new(),
        }
    }

    /// Returns the dependencies of an event on the input of its turn.
    pub(super) fn turn_edges(&self, event: EventId) -> Vec<Edge> {
        let Some(input) = self.turns.input(event) else { return Vec::new() };
        match input.kind {
            TraceKind::Boot => {
                let crash = self.faults.crash_before(NodeId(input.who.0), input.event);
                Vec::from_iter(crash.map(|(crash, _)| EdgeKind::InterruptedBy.to(crash)))
            }
            TraceKind::Timer => vec![EdgeKind::ProgramOrder.to(Vertex::Timer(input.event))],
            _ if node_at(self.run, input.peer).is_none() => {
                let op = self.run.operation(input);
                let call = self.run.history.iter().position(|call| Some(call.op) == op);
                let again = self.is_repeated(input).then_some(Vertex::Message(input.event));
                let again = again.map(|receipt| EdgeKind::InterruptedBy.to(receipt));
                call.map(|it| EdgeKind::Message.to(Vertex::Call(it)))
                    .into_iter()
                    .chain(again)
                    .collect()
            }
            _ => {
                let quorum = self.quorum(input).into_iter();
                quorum.map(|receipt| EdgeKind::Message.to(Vertex::Message(receipt.event))).collect()
            }
        }
    }

    /// Returns the messages and the timer on the witness's subjects that led to an event, the last first.
    fn inputs_behind(&self, event: EventId) -> impl Iterator<Item = &'a TraceEntry> {
        self.turns
            .chain_behind(event)
            .take(TURNS_MAX)
            .filter(|input| self.is_on_subject(input.event))
    }

    /// Adds what is unusual further back: a late or repeated message, or a timeout.
    fn cited_turn_edges(&self, event: EventId) -> Vec<Edge> {
        let mut edges = self.turn_edges(event);
        for input in self.inputs_behind(event) {
            if input.kind == TraceKind::Timer {
                edges.push(EdgeKind::ProgramOrder.to(Vertex::Timer(input.event)));
            } else if self.turns.is_late(input) || self.is_repeated(input) {
                edges.push(EdgeKind::Message.to(Vertex::Message(input.event)));
            }
        }
        edges
    }

    /// Returns whether a copy of a message or a request has arrived before, at any node.
    pub(crate) fn is_repeated(&self, receipt: &TraceEntry) -> bool {
        !self.earlier_copies(receipt).is_empty()
    }

    pub(crate) fn earlier_copies(&self, receipt: &TraceEntry) -> Vec<&'a TraceEntry> {
        let Some(send) = self.turns.send(receipt) else { return Vec::new() };
        let earlier = self.turns.between(send.at, receipt.at).iter();
        earlier
            .filter(|it| {
                (it.kind, it.cause) == (receipt.kind, send.event) && it.event < receipt.event
            })
            .collect()
    }

    /// Returns the turn in which the receiver of a message had asked its sender, if it is an answer.
    fn round_of(&self, receipt: &TraceEntry) -> Option<EventId> {
        let question = self.turns.input(self.turns.send(receipt)?.event)?;
        let round = self.turns.input(self.turns.send(question)?.event)?;
        (round.who == receipt.who).then_some(round.event)
    }

    /// Returns a message, and the earlier ones of its type and request from other senders. Without a
    /// request, as in an election, these are the equal answers of its round.
    pub(crate) fn quorum(&self, last: &'a TraceEntry) -> Vec<&'a TraceEntry> {
        let request = |entry: &TraceEntry| {
            self.turns.subjects(entry.event).iter().copied().find(|it| it.is_request())
        };
        let own = request(last);
        let round = self.round_of(last);
        if own.is_none() && round.is_none() {
            return vec![last];
        }
        let is_part = |other: &TraceEntry| match own {
            Some(_) => request(other) == own,
            None => other.text == last.text && self.round_of(other) == round,
        };

        let earlier =
            &self.run.entries[..self.run.entries.partition_point(|it| it.event <= last.event)];
        let local = earlier.iter().rev().take(QUORUM_ENTRIES_MAX).filter(|it| it.who == last.who);
        let mut senders = Set::new();
        local
            .take_while(|entry| entry.kind != TraceKind::Boot)
            .filter(|it| (it.kind, it.label) == (last.kind, last.label) && is_part(it))
            .filter(|receipt| senders.insert(receipt.peer))
            .collect()
    }

    fn message_edges(&self, receipt: &TraceEntry) -> Vec<Edge> {
        let mut edges = self.delays(receipt);
        let subjects = self.turns.subjects(receipt.event);
        if subjects.is_empty() {
            edges.extend(self.lost_neighbour(receipt).map(|loss| EdgeKind::MissedWrite.to(loss)));
        }
        if subjects.is_empty() || self.is_on_subject(receipt.event) {
            edges.extend(self.turn_edges(receipt.cause));
        }
        edges
    }

    fn call_edges(&self, index: usize) -> Vec<Edge> {
        let call = &self.run.history[index];
        let reply = reply_to(self.run, call).filter(|reply| reply.at <= self.horizon);
        let mut edges = reply.map(|it| self.cited_turn_edges(it.event)).unwrap_or_default();

        match (call.operation, call.ending) {
            (Operation::Read { key }, Some((_, OpOutcome::Ok(value)))) => {
                let seen = value.map(|value| Subject::Write { key: key.into(), value });
                let is_source = |write: &HistoryEntry| {
                    seen.is_some_and(|seen| subjects::of_call(write).contains(&seen))
                };
                let source = self.run.history.iter().position(is_source);
                edges.extend(source.map(|write| EdgeKind::ReadFrom.to(Vertex::Call(write))));
                if self.cited[0] == Vertex::Call(index) {
                    edges.extend(reply.into_iter().flat_map(|it| self.missed_by(it, seen)));
                    edges.extend(reply.into_iter().flat_map(|it| self.earlier_rounds(it)));
                }
            }
            _ if self.cited.len() == 1 => {
                edges.extend(self.rival_write(call).map(|it| EdgeKind::MissedWrite.to(it)));
            }
            _ => {}
        }
        edges
    }

    /// Returns the answers of all rounds of a read. With a write-back, the last has no values.
    fn earlier_rounds(&self, reply: &TraceEntry) -> Vec<Edge> {
        let own = self.inputs_behind(reply.event).filter(|input| input.who == reply.who);
        own.flat_map(|input| self.turn_edges(input.event)).collect()
    }

    /// Returns the writes that reached the sources of a read only after these had answered, and the
    /// messages that carried them.
    fn missed_by(&self, reply: &'a TraceEntry, seen: Option<Subject>) -> Vec<Edge> {
        let input = self.turns.input(reply.event).filter(|it| node_at(self.run, it.peer).is_some());
        let receipts = input.map(|last| self.quorum(last)).unwrap_or_default();
        let answers = receipts.into_iter().map(|it| self.turns.send(it).unwrap_or(it));

        let mut edges = Vec::new();
        for answer in answers.chain([reply]) {
            let stored = self.turns.statements.iter().find(|write| {
                (write.is_progress && answer.who == write.node.into() && answer.at <= write.at)
                    && self.concerns(&write.subjects)
                    && seen.is_none_or(|seen| !write.subjects.contains(&seen))
            });
            edges.extend(stored.map(|write| EdgeKind::MissedWrite.to(Vertex::Fact(write.signal))));
            // A coordinator's reply rests on the answers of its quorum, and not on its own copy.
            if input.is_none() || answer.event != reply.event {
                edges.extend(self.write_in_flight(answer, seen));
            }
        }
        edges
    }

    /// Returns the first message with a missed write that was on its way to a node when it answered.
    fn write_in_flight(&self, answer: &TraceEntry, seen: Option<Subject>) -> Option<Edge> {
        let is_missed = |subject: &Subject| {
            matches!(subject, Subject::Write { .. })
                && self.subjects.contains(subject)
                && Some(*subject) != seen
        };
        let receipt = self.turns.between(answer.at, Time::MAX).iter().find(|receipt| {
            (receipt.who == answer.who && answer.event < receipt.event)
                && self.turns.send(receipt).is_some_and(|send| send.event < answer.event)
                && self.turns.subjects(receipt.event).iter().any(is_missed)
        })?;
        Some(EdgeKind::MissedWrite.to(Vertex::InFlight(receipt.event, answer.event)))
    }

    /// Returns the first concurrent change of a call's key through another node.
    fn rival_write(&self, own: &HistoryEntry) -> Option<Vertex> {
        let changed = |call: &HistoryEntry| {
            let key = subjects::of_call(call).into_iter().find(|subject| subject.is_key());
            key.filter(|_| !matches!(call.operation, Operation::Read { .. }))
        };
        let key = changed(own)?;
        let (end, _) = own.ending.filter(|(_, outcome)| matches!(outcome, OpOutcome::Ok(_)))?;
        let is_rival = |call: &HistoryEntry| {
            (call.node != own.node && changed(call) == Some(key) && call.invoked_at <= end)
                && call.ending.is_none_or(|(at, _)| own.invoked_at <= at)
        };
        self.run.history.iter().position(is_rival).map(Vertex::Call)
    }

    fn fact_edges(&self, statement: &Statement<'_>, reached_by: EdgeKind) -> Vec<Edge> {
        let event = statement.entry.map(|entry| entry.event);
        let mut edges = Vec::from_iter(self.sync_of(statement));
        match reached_by {
            EdgeKind::Cited => {
                edges.extend(event.into_iter().flat_map(|event| self.cited_turn_edges(event)));
                edges.extend(self.earlier_value(statement));
                edges.extend(self.overtaking_event(statement));
                if self.cited[0] == Vertex::Fact(statement.signal) {
                    edges.extend(self.notes_on_key(statement));
                }
            }
            EdgeKind::SameSubject => {
                edges.extend(event.into_iter().flat_map(|event| self.turn_edges(event)));
            }
            EdgeKind::ReadFrom => edges.extend(self.earlier_value(statement)),
            _ => {}
        }
        edges
    }

    /// If the node of a logged write crashed, returns the sync that covered the write or never came.
    fn sync_of(&self, write: &Statement<'_>) -> Option<Edge> {
        let Fact::Logged { lsn, .. } = write.fact else { return None };
        // An outline may lack the entry, which tells whether the engine's log holds the write.
        self.run.entry(self.run.signals[write.signal].event)?;
        let (_, crash) = self.crash_after(write).filter(|_| !write.is_in_record())?;
        let later = self.turns.statements.iter().filter(|it| write.signal < it.signal);
        let mut own = later
            .filter(|it| it.node == write.node)
            .take_while(|it| self.run.signals[it.signal].event < crash.entry.event);
        Some(match own.find(|it| matches!(it.fact, Fact::Synced(synced) if lsn <= synced)) {
            Some(sync) => EdgeKind::ProgramOrder.to(Vertex::Fact(sync.signal)),
            None => EdgeKind::InterruptedBy.to(Vertex::Unsynced(write.signal)),
        })
    }

    /// Returns the previous change of a key at the same node, if the new value builds on it.
    fn earlier_value(&self, change: &Statement<'_>) -> Option<Edge> {
        let key = change.subjects.iter().find(|subject| subject.is_key())?;
        let mut earlier = self.turns.statements.iter().rev().filter(|it| it.signal < change.signal);
        let previous = earlier.find(|it| {
            let is_change = match change.fact {
                Fact::Own { .. } => it.is_progress,
                Fact::Moves { .. } => {
                    matches!(self.run.signals[it.signal].what, SignalKind::Stated(..))
                }
                _ => false,
            };
            is_change && it.node == change.node && it.subjects.contains(key)
        })?;
        // Of several cited changes, only what lies between them matters.
        let first = self.witness.citations.iter().map(|citation| citation.at).min()?;
        (self.cited.len() == 1 || first <= previous.at)
            .then(|| EdgeKind::ReadFrom.to(Vertex::Fact(previous.signal)))
    }

    /// If a committed event was never published, returns the first later event that was.
    fn overtaking_event(&self, commit: &Statement<'_>) -> Option<Edge> {
        let Fact::Commits { event: own, .. } = commit.fact else { return None };
        let mut published = self.turns.statements.iter().filter_map(|it| match it.fact {
            Fact::Publishes { event, .. } => Some((event, it.signal)),
            _ => None,
        });
        let is_skipped = published.clone().all(|(event, _)| event != own);
        let (_, signal) = published.find(|(event, _)| is_skipped && own < *event)?;
        Some(EdgeKind::MissedWrite.to(Vertex::Fact(signal)))
    }

    /// Returns the nearest decision about a changed key, the same decision of each other node, and
    /// the next poll if no poll found the change.
    fn notes_on_key(&self, change: &Statement<'_>) -> Vec<Edge> {
        let Some(key) = subjects::changed_key(change.fact) else { return Vec::new() };
        let notes = &self.run.record.work;
        let mut remarks = Vec::new();
        let mut polls = Vec::new();
        for (index, note) in notes.iter().enumerate() {
            match &note.work {
                Work::Remark { key: own, text, .. } if *own == Some(Scalar::Int(key.into())) => {
                    remarks.push((text, index));
                }
                Work::Polled { keys, .. } if change.at <= note.at => polls.push((keys, index)),
                _ => {}
            }
        }

        remarks
            .order_by_key(|(_, it)| (notes[*it].at.as_nanos().abs_diff(change.at.as_nanos()), *it));
        let mut edges = Vec::new();
        let mut nodes = Set::new();
        for &(text, index) in &remarks {
            if text == remarks[0].0 && nodes.insert(notes[index].node) {
                edges.push(EdgeKind::SameSubject.to(Vertex::Note(index)));
            }
        }

        let poll = polls.first().filter(|_| polls.iter().all(|(keys, _)| !keys.contains(&key)));
        edges.extend(poll.map(|(_, index)| EdgeKind::MissedWrite.to(Vertex::Note(*index))));
        edges
    }
}
