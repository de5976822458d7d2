//! Measures leader downtime: the time from a leader's crash until the next election.
//!
//! ```text
//!   n0  elected ▬▬▬▬▬▬ crash
//!   n1                   ├─ downtime ─┤ elected ▬▬▬▬▬▬
//! ```
//!
//! Elections are read from `raft.elected` and `raft.stepped_down`, as compact facts or named events.
//!
//! Limits: only the crash of the most recently elected leader starts a downtime. A leader that is
//! partitioned or steps down does not.

use crate::{
    checkers::trackers::prelude::*,
    engine::events::{
        custom::{CustomType as _, CustomValue, DecodedValue},
        named::NamedEvent,
    },
    vocabulary::raft::{ELECTED, Elected, STEPPED_DOWN, SteppedDown},
};

#[derive(Debug, Default)]
pub(crate) struct LeaderDowntimes {
    leader: Option<NodeId>,
    /// The start of the open downtime.
    crashed_at: Option<Time>,
    closed: Vec<Duration>,
}

impl LeaderDowntimes {
    pub(crate) fn on_crash(&mut self, node: NodeId, at: Time) {
        if self.leader.take_if(|leader| *leader == node).is_some() {
            self.crashed_at = Some(at);
        }
    }

    pub(crate) fn on_value(&mut self, value: &DecodedValue) {
        match event_name(&value.said) {
            Some(ELECTED) => self.on_elected(value.node, value.signal.at),
            Some(STEPPED_DOWN) => _ = self.leader.take_if(|leader| *leader == value.node),
            _ => {}
        }
    }

    fn on_elected(&mut self, node: NodeId, at: Time) {
        self.leader = Some(node);
        self.closed.extend(self.crashed_at.take().map(|since| at.saturating_since(since)));
    }

    /// Returns all downtimes. One that is still open counts until `end`.
    pub(crate) fn until(&self, end: Time) -> Vec<Duration> {
        let open = self.crashed_at.map(|since| end.saturating_since(since));
        self.closed.iter().copied().chain(open).collect()
    }
}

fn event_name(value: &CustomValue) -> Option<&'static str> {
    match value.kind {
        kind if kind == Elected::INFO.kind => Some(ELECTED),
        kind if kind == SteppedDown::INFO.kind => Some(STEPPED_DOWN),
        _ => NamedEvent::decode(value).map(|event| event.name.as_str()),
    }
}
