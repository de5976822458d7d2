//! The edges to the changes of a list in a node's state, such as a replicated log.
//!
//! ```text
//!   a cited turn ─┬─▶ the last truncation
//!                 ├─▶ the append of the first item that it removed
//!                 └─▶ that of the last item that it kept, and the lost message before that
//! ```
//!
//! A list's last change is mostly an append, which hides the truncation before it. A wrong truncation
//! removes too much or too little, so one of the two items beside the cut is the wrong one.

use super::ProtocolGraph;
use crate::{causality::prelude::*, engine::observe::changes::StateChange};

impl<'a> ProtocolGraph<'a> {
    /// Returns the last truncation of each list of a node before an event, and the appends behind it.
    pub(super) fn truncations(&self, node: NodeId, event: EventId) -> Vec<Edge> {
        let mut lists = Set::new();
        let mut edges = Vec::new();
        for change in self.changes_before(node, event) {
            for field in change.fields.iter().filter(|field| field.truncated_to().is_some()) {
                if lists.insert(&field.field) {
                    edges.push(EdgeKind::RemovedBy.to(Vertex::Turn(change.input)));
                    edges.extend(self.appends_behind(self.entry(change.input)));
                }
            }
        }
        edges
    }

    /// If a turn truncates a list, returns the appends on both sides of the cut. The kept item may have
    /// taken the place of one that never arrived, so it also returns the last such loss before it.
    pub(super) fn appends_behind(&self, input: &TraceEntry) -> Vec<Edge> {
        let node = NodeId(input.who.0);
        let mut edges = Vec::new();
        for field in self.run.details().changed_by(input.event) {
            let Some(length) = field.truncated_to() else { continue };
            let append = |index| self.append_of(node, &field.field, index, input.event);
            edges.extend(append(length).map(|it| EdgeKind::RemovedBy.to(Vertex::Turn(it.input))));

            let Some(kept) = length.checked_sub(1).and_then(append) else { continue };
            edges.push(EdgeKind::RemovedBy.to(Vertex::Turn(kept.input)));
            let previous = self.append_of(node, &field.field, usize::MAX, kept.input);
            let since = previous.map_or(Time::ZERO, |change| self.entry(change.input).at);
            let losses = self.drops(since, self.entry(kept.input).at);
            let last = losses.filter(|(_, loss)| loss.entry.peer == input.who).last();
            edges.extend(last.map(|(loss, _)| EdgeKind::MissedWrite.to(loss)));
        }
        edges
    }

    /// Returns the last change before an event that appended to a list at this index or an earlier one.
    fn append_of(
        &self,
        node: NodeId,
        list: &str,
        index: usize,
        event: EventId,
    ) -> Option<&'a StateChange> {
        self.changes_before(node, event).find(|change| {
            let mut own = change.fields.iter().filter(|field| field.field == list);
            own.any(|field| field.appended_at().is_some_and(|first| first <= index))
        })
    }
}
