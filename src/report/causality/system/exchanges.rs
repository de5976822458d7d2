//! The two ends of an action: when its request left, and what its response had to wait for.
//!
//! ```text
//!   begins ──a pause──▶ the request leaves ──▶ the callee's steps, a lock, a fault ──▶ the response
//! ```

use super::activity::{Activity, kind_of, role_of};
use crate::{
    engine::observe::work::{Selection, WorkNote},
    report::causality::{faults::node_at, prelude::*},
    vocabulary::blueprint::architecture::ComponentKind,
};

/// The moment at which a request left its node.
pub(crate) struct Departure {
    pub(crate) at: Time,
    pub(crate) event: EventId,
    /// `None` if no message left then, as when a statement waits for a connection of its pool.
    pub(crate) receiver: Option<NodeId>,
}

impl Activity<'_> {
    /// Finds the request that began with a note, and went to a node with the role of `target`. A
    /// pause between the note and the send holds the request back until the node resumes.
    pub(crate) fn departure(&self, note: &WorkNote, target: NodeId) -> Departure {
        let run = self.run;
        let mut departure = Departure { at: note.at, event: note.event, receiver: None };
        let mut is_paused = false;
        for entry in &run.entries[run.entries.partition_point(|it| it.event <= note.event)..] {
            if !is_paused && departure.at < entry.at {
                break;
            }
            match entry.kind {
                _ if entry.who != note.node.into() => {}
                TraceKind::Pause => is_paused = true,
                TraceKind::Resume => {
                    is_paused = false;
                    (departure.at, departure.event) = (entry.at, entry.event);
                }
                TraceKind::Crash => break,
                TraceKind::Send => {
                    let peer = node_at(run, entry.peer);
                    departure.receiver =
                        peer.filter(|it| role_of(run, *it) == role_of(run, target));
                    if departure.receiver.is_some() {
                        break;
                    }
                }
                _ => {}
            }
        }
        departure
    }

    /// Returns whether a step after an action's request may have decided its result.
    pub(crate) fn is_decided_later(&self, place: Place) -> bool {
        let performed = self.action(place);
        let mut handlers = self.receivers(place).map(|index| &self.executions[index]);
        performed.has_failed()
            || performed.blocked.is_some()
            || performed.start.at + LONG <= performed.end()
            || self.is_call_of_provider(place)
            || handlers.any(|handler| handler.start.at < performed.end())
            || performed.reads().iter().any(|selection| self.saw_later_write(place, selection))
    }

    /// Returns whether an action saw another one's commit that came after its own start.
    fn saw_later_write(&self, place: Place, selection: &Selection) -> bool {
        let [seen, _] = self.split_at_read(place, selection);
        seen.last().is_some_and(|&version| {
            self.action(place).start.at < self.events[version].at
                && self.writer(version) != Some(place)
        })
    }

    pub(crate) fn is_call_of_provider(&self, place: Place) -> bool {
        let action = self.action(place).action;
        let kind = action.target.and_then(|node| kind_of(self.run, node));
        !action.writes.is_empty() && kind == Some(ComponentKind::External)
    }
}
