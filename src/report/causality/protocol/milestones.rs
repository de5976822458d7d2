//! The turns that stand out from the routine work before a violation of the run's end.
//!
//! ```text
//!   Event · Event · Barrier · Event · Barrier · Event · Event ✖ restart · Event · Event
//!                   └─rare─┘  └lone┘  └─rare─┘
//! ```
//!
//! Such a violation of a user's protocol has no slice, and the turns nearest to it are mostly routine. Its
//! cause is likelier to be a turn of a kind that seldom occurs, or a record that a restart has recovered.

use super::ProtocolGraph;
use crate::report::causality::prelude::*;
use std::collections::BTreeMap;

/// A kind of turn is rare if it occurs no more often than this: about once on each node of a small cluster.
const OCCURRENCES_MAX: usize = 3;
/// The number of the latest rare turns that are told.
const RARE_MAX: usize = 12;

impl ProtocolGraph<'_> {
    pub(super) fn milestones(&self) -> Vec<Vertex> {
        // The cited turn may only have created the obligation that a later one has broken.
        let mut roots = self.cited_turns();
        for node in (0..self.run.catalog.nodes.len() as u16).map(NodeId) {
            roots
                .extend(self.changes_before(node, self.last_event(true)).next().map(|it| it.input));
        }
        let mut past = self.past(&roots);
        past.retain(|input| !self.is_first_boot(input.event));
        let rare = self.rare_turns(&past);

        let mut by_node = Table::<_, Vec<&TraceEntry>>::new();
        for input in past {
            by_node.entry_or_default(input.who).push(input);
        }
        let mut events: Vec<EventId> = rare.iter().copied().collect();
        for turns in by_node.values() {
            // A lone turn between two rare ones may have raced with them.
            let is_enclosed = |three: &&[&TraceEntry]| {
                rare.contains(&three[0].event) && rare.contains(&three[2].event)
            };
            events.extend(turns.windows(3).filter(is_enclosed).map(|three| three[1].event));
            events.extend(self.recovered_turns(turns));
        }
        events.into_iter().map(Vertex::Turn).collect()
    }

    fn rare_turns(&self, past: &[&TraceEntry]) -> Set<EventId> {
        let mut occurrences = BTreeMap::<_, usize>::new();
        for input in past {
            *occurrences.entry(self.kind_of_turn(input)).or_default() += 1;
        }
        let rare = past.iter().filter(|it| occurrences[&self.kind_of_turn(it)] <= OCCURRENCES_MAX);
        rare.rev().take(RARE_MAX).map(|input| input.event).collect()
    }

    /// Of a node's turns before its last restart, returns the last that has synced each type of record.
    fn recovered_turns(&self, turns: &[&TraceEntry]) -> Vec<EventId> {
        let restart = turns.iter().rposition(|input| input.kind == TraceKind::Boot);
        let mut writers = Table::new();
        for input in &turns[..restart.unwrap_or(0)] {
            for record in self.turns.effects(input).iter().filter(|it| it.kind == TraceKind::Force)
            {
                writers.insert(record.label, input.event);
            }
        }
        writers.values().copied().collect()
    }
}
