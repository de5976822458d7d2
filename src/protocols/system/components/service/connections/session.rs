//! The state of one session with a database.
//!
//! ```text
//!   not connected ──a primary is known──▶ a statement in flight ──its reply──▶ idle
//! ```

use crate::protocols::system::{
    model::{
        messages::session::{Ending, Statement},
        values::Reason,
    },
    prelude::*,
};
use serde::Serialize;

/// The other end of a session. That of a read-only one may be a standby.
#[derive(Clone, Copy, PartialEq, Eq, Serialize)]
pub(super) struct Primary {
    pub(super) node: NodeId,
    pub(super) term: u32,
}

/// A statement without a reply.
#[derive(Clone, Serialize)]
pub(super) struct InFlight {
    pub(super) since: Time,
    pub(super) retransmissions: u32,
    /// Whether the primary has reported a wait since the last transmission.
    pub(super) is_acknowledged: bool,
    /// Whether a new session may run it after a reset.
    pub(super) is_repeatable: bool,
    /// Whether any primary may have received it.
    pub(super) was_sent: bool,
    pub(super) unreachable_since: Option<Time>,
}

#[derive(Clone, Serialize)]
pub(super) struct Session {
    pub(super) database: usize,
    /// `None` until it is connected. Its first statement has then not been sent.
    pub(super) primary: Option<Primary>,
    /// The latest statement.
    pub(super) statement: Statement,
    pub(super) in_flight: Option<InFlight>,
    /// Whether its handler has left it, and only its rollback remains.
    pub(super) is_abandoned: bool,
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub(super) on_standby: bool,
}

impl Session {
    /// Returns the failure of the statement that a handler waits for, if the session ends now.
    pub(super) fn failure(&self) -> Option<Reason> {
        let in_flight = self.in_flight.as_ref().filter(|_| !self.is_abandoned)?;
        let is_unknown =
            in_flight.was_sent && self.statement.ending == Ending::Commit && !self.on_standby;
        Some(if is_unknown { Reason::Timeout } else { Reason::Unavailable })
    }

    /// Returns whether another standby may run its statement.
    pub(super) fn can_switch_standby(&self) -> bool {
        self.on_standby && self.in_flight.as_ref().is_some_and(|in_flight| in_flight.is_repeatable)
    }
}
