//! Signals: the ordered stream of observations that a run sends to its checkers.
//!
//! ```text
//!   World ──Signal { at, event, what }──▶ checkers fold · witnesses cite `event`
//! ```
//!
//! The engine collects the signals of one event in a reusable buffer, and the driver flushes it
//! before the next event. Unlike callbacks from handlers, this keeps checkers out of the world, so
//! it stays cloneable and a sweep without checkers pays nothing for them.

use super::{
    facts::Fact,
    operations::{OpOutcome, Operation},
};
use crate::base::{
    ids::{ClientId, EventId, NodeId, OpId},
    time::Time,
};

/// An observation reported to the checkers.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Signal {
    /// The simulator's global time, unaffected by clock skew.
    pub at: Time,
    /// The simulation event that produced this checker event.
    pub event: EventId,
    /// The kind of checker event and its data.
    pub what: SignalKind,
}

/// The kind of a checker event, with its data.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum SignalKind {
    /// A node reported a protocol-level event, such as a vote or a commit.
    #[doc(alias = "emitted")]
    Stated(NodeId, Fact),
    /// A node reported an earlier event again while replaying its log.
    Replayed(NodeId, Fact),
    /// A node crashed.
    Crashed(NodeId),
    /// A node started recovery. The events replayed from its log follow.
    Booted(NodeId),
    /// A client invoked an operation.
    Invoked(OpId, ClientId, Operation),
    /// An operation completed at its client.
    Ended(OpId, OpOutcome),
    /// An injected fault first affected the run, or a pause, partition or slowdown was active until
    /// now. Checkers measure recovery time from this event.
    #[doc(alias = "fault")]
    Disturbed,
    /// The final fault-free period has begun: fault injection has ended, and a set of nodes
    /// sufficient for progress is repaired. The signal is repeated at once if a node stays down
    /// although its crash is temporary, so that checkers do not count its data as lost.
    Healed,
}

impl Signal {
    /// Returns whether this repeats the `Healed` at `healed_at`, which says that a node that is still
    /// down may return with its data. Exported logs have no kind of signal for that.
    pub(crate) fn leaves_node_down(&self, healed_at: Option<Time>) -> bool {
        self.what == SignalKind::Healed && healed_at == Some(self.at)
    }
}
