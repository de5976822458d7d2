//! The edges to lost messages, from steps that share no subject with the witness.
//!
//! ```text
//!   a client's request ──▶ the partition that blocked one of its messages
//!   a timeout ──▶ the lost message of its request
//!   a message ──▶ the lost one before or after it, between the same two nodes
//! ```
//!
//! Replication and polls form a stream in which each message depends on its neighbours: it repeats a
//! lost one, or it is the last that its receiver knows of.

use super::{ProtocolGraph, subjects::Subject};
use crate::{
    engine::network::LossReason,
    report::causality::{
        faults::{Fault, FaultKind},
        prelude::*,
    },
};

/// The number of entries on each side of a message that are searched for its neighbours.
const NEIGHBOURHOOD: usize = 200;
/// A message, its response and the next message are this many sends.
const EXCHANGE_SENDS: usize = 2;

impl ProtocolGraph<'_> {
    /// Iterates over the losses of a period that no partition or crash explains.
    pub(super) fn drops(
        &self,
        since: Time,
        until: Time,
    ) -> impl Iterator<Item = (Vertex, &Fault<'_>)> {
        let faults = self.faults.of_messages(since..=until);
        faults.filter(|(_, it)| matches!(it.kind, FaultKind::Loss(_)) && !it.is_consequence())
    }

    /// Returns the last dropped message about the witness's subjects, unless these steps have a drop. An
    /// experiment delivers only that message, and so misses what the responses to it would have prevented.
    pub(super) fn own_drop(&self, required: &[Vertex]) -> Option<Vertex> {
        let drops = || self.drops(Time::ZERO, self.horizon);
        if drops().any(|(vertex, _)| required.contains(&vertex)) {
            return None;
        }
        let own = drops().filter(|(_, loss)| self.concerns(self.turns.subjects(loss.entry.event)));
        own.last().map(|(vertex, _)| vertex)
    }

    /// Returns the first partition that has blocked a message about a client's request.
    pub(super) fn partition_of_call(&self, index: usize) -> Vec<Edge> {
        let call = &self.run.history[index];
        let request = Subject::Request(call.op.0.into());
        let mut faults = self.faults.of_messages(call.invoked_at..=self.horizon);
        let blocked = faults.find(|(_, loss)| {
            loss.kind == FaultKind::Loss(LossReason::Cut)
                && self.turns.subjects(loss.entry.event).contains(&request)
        });
        blocked.map_or_else(Vec::new, |(_, loss)| self.faults.edges(loss))
    }

    /// If a step is a remark in the turn of a timer, returns the last loss on that timer's subjects.
    pub(super) fn loss_behind_timeout(&self, step: Vertex) -> Option<Vertex> {
        let Vertex::Note(index) = step else { return None };
        let input = self.turns.input(self.run.record.work[index].event);
        let timer = input.filter(|input| input.kind == TraceKind::Timer)?;
        let setter = self.run.entry(timer.cause)?;
        let subjects = self.turns.subjects(timer.event);
        let own = self.drops(setter.at, timer.at).filter(|(_, loss)| {
            loss.nodes.contains(&NodeId(timer.who.0))
                && self.turns.subjects(loss.entry.event).iter().any(|it| subjects.contains(it))
        });
        own.last().map(|(loss, _)| loss)
    }

    /// Returns the loss of a message of the exchange before or after a received one.
    pub(super) fn lost_neighbour(&self, receipt: &TraceEntry) -> Option<Vertex> {
        let send = self.turns.send(receipt)?;
        let is_on_link = |entry: &&TraceEntry| {
            [(send.who, send.peer), (send.peer, send.who)].contains(&(entry.who, entry.peer))
        };
        let is_send = |entry: &&TraceEntry| entry.kind == TraceKind::Send && is_on_link(entry);
        let entries = &self.run.entries;
        let index = entries.partition_point(|entry| entry.event < send.event);
        let earlier = entries[..index].iter().rev().take(NEIGHBOURHOOD).filter(is_send);
        let later = entries[index + 1..].iter().take(NEIGHBOURHOOD).filter(is_send);
        let since = earlier.take(EXCHANGE_SENDS).last().unwrap_or(send).at;
        let until = later.take(EXCHANGE_SENDS).last().unwrap_or(send).at.min(self.horizon);

        let (loss, _) = self.drops(since, until).filter(|(_, it)| is_on_link(&it.entry)).last()?;
        Some(loss)
    }
}
