//! What a protocol tells aimed chaos about the places and lengths at which faults matter.
//!
//! ```text
//!   a blueprint, or a fault-free run ──▶ FaultHints ──▶ scenario::chaos ──▶ the rules of each seed
//! ```
//!
//! Hints change only which faults are drawn, never the effect of a fault.

use crate::{base::text::source::Span, engine::prelude::*};

/// The windows, timeouts and clock readers of a configured protocol.
#[derive(Clone, Debug, Default)]
pub(crate) struct FaultHints {
    pub(crate) windows: Vec<Window>,
    pub(crate) timeouts: Vec<Timeout>,
    /// The times for which work can wait after a fault, until it is retried or taken over.
    pub(crate) recoveries: Vec<Duration>,
    /// The lengths of time that the handlers themselves wait for or compare with, and their places.
    pub(crate) durations: Vec<(Duration, Span)>,
    /// The nodes that run the user's handlers.
    pub(crate) handlers: NodeSet,
    /// The steps at which a worker of an application has just claimed a job, or may have.
    pub(crate) claims: Vec<u16>,
    /// The nodes whose handlers read the wall clock.
    pub(crate) clock_readers: NodeSet,
    /// The nodes that only forward the requests of clients.
    pub(crate) proxies: NodeSet,
    /// The replicas of each component that has several. The first is the initial leader.
    pub(crate) replica_sets: Vec<NodeSet>,
    /// The last message type and the last record type of each group of types, oldest first. Any
    /// later types form one more group. Chaos ignores a group other than the first in a run that
    /// does not use it, so that a new component changes no released hash.
    pub(crate) type_groups: &'static [[&'static str; 2]],
}

/// The attachment of a protocol whose settings replace a failed primary. It has the replicas, of which
/// the first is the initial primary.
pub(crate) struct AutomaticFailover(pub(crate) NodeSet);

/// A step at which a handler has unfinished work.
#[derive(Clone, Debug)]
pub(crate) struct Window {
    pub(crate) step: u16,
    pub(crate) nodes: NodeSet,
    /// The times after which it loses the leases, transaction, job or partition that it holds.
    pub(crate) expiries: Vec<Duration>,
}

/// A time after which others act on the silence of one of these nodes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Timeout {
    pub(crate) nodes: NodeSet,
    pub(crate) length: Duration,
}
