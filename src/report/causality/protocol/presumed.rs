//! The steps that a story requires if its violation has no slice, or only a part of one.
//!
//! ```text
//!   always                    the last changes of leader
//!   a cited read              its remarks at the nodes that have the data
//!   a search that gave up     the needed turns that it had found
//!   the run's end, by facts   each timeout that has changed the course of a subject, with its decision;
//!                             the poll that an unsent message should have answered; a record after a skip
//!   the run's end, by states  each cited handler, the messages that led to it, and the `milestones`
//! ```
//!
//! By their distance from the witness, these steps would compete with routine work and often lose.

use super::{ProtocolGraph, Unsent, sliced::Steps, subjects::Subject};
use crate::{
    engine::{
        events::{custom::CustomType as _, facts::Fact},
        observe::work::Work,
    },
    report::causality::prelude::*,
    vocabulary::patterns::Saw,
};

/// A longer chain of messages is an exchange that keeps itself going, such as a token's.
const CHAIN_MAX: usize = 6;
/// A partial slice with more steps mostly fills a log or raises a counter, which only trimming removes.
const PARTIAL_STEPS_MAX: usize = 24;

impl ProtocolGraph<'_> {
    pub(super) fn presumed_steps(&self) -> Steps {
        let mut required = match (self.is_waiting, self.follows_states()) {
            (false, _) => self.reads_behind_citations(),
            (true, false) => self.deciding_timeouts().into_iter().chain(self.vain_poll()).collect(),
            (true, true) => [self.chains_of_cited_turns(), self.milestones()].concat(),
        };
        required.extend(self.elections().iter().map(|edge| edge.to));
        if let Some(partial) = self.partial_slice {
            let steps: Set<Vertex> = self.sliced_steps(partial).required.into_iter().collect();
            if steps.len() <= PARTIAL_STEPS_MAX {
                required.extend(steps.iter().copied());
            }
        }
        Steps { required, context: Vec::new() }
    }

    /// Returns the remarks on each transaction whose reads a cited fact reports. That fact comes only
    /// with the decision, and from another node.
    fn reads_behind_citations(&self) -> Vec<Vertex> {
        let mut readers = Vec::new();
        for vertex in &self.cited {
            if let Vertex::Fact(signal) = *vertex
                && let SignalKind::Stated(_, Fact::Own { kind, .. }) = self.run.signals[signal].what
                && kind == Saw::INFO.kind
            {
                readers.extend(&self.statement(signal).subjects);
            }
        }
        let is_reader = |key: i64| readers.contains(&Subject::Request(key));
        let notes = self.run.record.work.iter().enumerate().filter(|(_, note)| {
            let Work::Remark { key: Some(key), .. } = note.work else { return false };
            note.at <= self.horizon && key.as_int().is_some_and(is_reader)
        });
        notes.map(|(index, _)| Vertex::Note(index)).collect()
    }

    /// Returns the first timer of each type whose handler has logged a decision that no fact reports, and
    /// that record.
    fn deciding_timeouts(&self) -> Vec<Vertex> {
        let mut types = Set::new();
        let mut steps = Vec::new();
        for timer in self.own_entries().filter(|entry| entry.kind == TraceKind::Timer) {
            let own = self.turns.steps(timer.event);
            if let Some(record) = own.iter().rfind(|it| matches!(it, Vertex::Record(_)))
                && !own.iter().any(|it| matches!(it, Vertex::Fact(_)))
                && types.insert((timer.who, timer.label))
            {
                steps.extend([Vertex::Timer(timer.event), *record]);
            }
        }
        steps
    }

    /// Returns the first poll from the receiver of the unsent message, after its sender's last progress on
    /// the subjects. That shows what was asked for instead, such as the rows after a cursor.
    fn vain_poll(&self) -> Option<Vertex> {
        let Unsent { hop: (sender, receiver, _), is_repetition: false, .. } = self.unsent? else {
            return None;
        };
        let progress = self.own_statements().rfind(|it| sender == it.node.into())?;
        let receipt = self.turns.between(progress.at, self.horizon).iter().find(|entry| {
            (entry.kind, entry.who, entry.peer) == (TraceKind::Deliver, sender, receiver)
                && self.turns.subjects(entry.event).is_empty()
        })?;
        // A caption would hide its fields.
        self.run.details.caption(receipt.event).is_none().then_some(Vertex::Message(receipt.event))
    }

    /// Returns the record that the turn of a skip has synced next, unless a fact tells it. It is often
    /// what the omitted step would have made safe, such as an offset.
    pub(super) fn record_after_skip(&self, skip: Vertex) -> Option<Vertex> {
        let Vertex::Omitted(skip) = skip else { return None };
        if !self.is_waiting || self.follows_states() {
            return None;
        }
        let record = self.turns.steps(skip).iter().find_map(|step| match *step {
            Vertex::Record(record) if skip < record => Some(record),
            _ => None,
        })?;
        let mut reporters = self.turns.statements.iter().filter_map(|statement| statement.entry);
        reporters.all(|entry| entry.event != record).then_some(Vertex::Record(record))
    }

    fn chains_of_cited_turns(&self) -> Vec<Vertex> {
        let mut steps = Vec::new();
        for cited in &self.cited_turns() {
            let chain = self.turns.chain_behind(*cited);
            steps.extend(chain.take(CHAIN_MAX).map(|input| Vertex::Turn(input.event)));
        }
        steps
    }
}
