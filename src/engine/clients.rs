//! Workloads: the operations that clients invoke, and their timing.
//!
//! ```text
//!   Workload::next ──▶ invoke ──request──▶ node … reply ──▶ ok │ not done
//!                        └── timeout ────────────────────────▶ unknown
//! ```
//!
//! A client is a network endpoint owned by the engine. It never crashes or loses state, and its
//! clock is exact unless the scenario gives it a fixed offset. An operation completes once, by a
//! response or a timeout; a timeout means *unknown*, never failure. If clients were protocol nodes,
//! every protocol would reimplement them and the history would depend on the code under test.
//!
//! `ClientPolicy` controls retries and server selection.

pub(crate) mod gaps;
mod requests;
pub mod retry_policy;
pub(super) mod state;

use super::{
    api::declarations::CallSignature,
    events::{custom::CustomTypeInfo, operations::Operation, request_kinds::RequestKind},
};
use crate::{
    base::{
        draws::{DrawKey, below, name_hash},
        text::diagnostic::Diagnostic,
    },
    engine::prelude::*,
};
use std::{fmt::Debug, ops::Range};

/// A generator of client operations. Implementations are immutable data shared between runs.
pub trait Workload: Debug + Send + Sync {
    /// Returns the number of clients.
    fn clients(&self) -> u16;

    /// Returns the id of a client's `nth` operation (from 0). The id seeds the operation's random
    /// values and identifies its transaction, so it must not depend on the progress of other
    /// clients.
    fn number(&self, client: ClientId, nth: u64) -> OpId {
        operation_id(self.clients(), client, nth)
    }

    /// Returns the names of the nodes addressed directly. The scenario loader checks that they
    /// exist.
    fn named(&self) -> Vec<String> {
        Vec::new()
    }

    /// Returns the time at which clients stop invoking operations; `None` for the end of the run.
    fn until(&self) -> Option<Duration> {
        None
    }

    /// Returns the time at which one client stops, if it is earlier than [`Workload::until`].
    fn client_until(&self, _client: ClientId) -> Option<Duration> {
        None
    }

    /// Returns whether a client invokes operations in the final fault-free period, which begins at
    /// `tail_start`. By default only the requests of an explicit list are sent there.
    fn sends_in_quiet_tail(&self, _client: ClientId, _tail_start: Duration) -> bool {
        !self.listed().is_empty()
    }

    /// Returns the groups of clients that share a schedule, in the order of the scenario.
    #[doc(hidden)]
    fn streams(&self) -> Vec<RequestStream> {
        Vec::new()
    }

    /// Returns the operations that the workload calls by name.
    #[doc(hidden)]
    fn calls(&self) -> Vec<CallSignature> {
        Vec::new()
    }

    /// Returns the operation that `op` follows. A client either follows another in all its
    /// operations, and then has no schedule of its own, or in none.
    #[doc(hidden)]
    fn followed(&self, _op: OpId) -> Option<OpId> {
        None
    }

    /// Returns the clients that follow an operation, each with its delay after the invocation. A
    /// follow-up has the index `draw.nth()` within its own client.
    #[doc(hidden)]
    fn follow_ups(&self, _draw: &OperationRng<'_>) -> Vec<(ClientId, Duration)> {
        Vec::new()
    }

    /// Returns the time and client of every request, if the workload is an explicit list.
    /// Simultaneous requests are invoked in list order.
    fn listed(&self) -> &[(Duration, ClientId)] {
        &[]
    }

    /// Returns every kind of request that the workload may send, so that the loader can reject a
    /// protocol that does not support one. Empty if unknown.
    #[doc(alias = "request_kinds")]
    fn asks(&self) -> Vec<RequestKind> {
        Vec::new()
    }

    /// Returns the accounts that its transfers may name, which an audit reads. Empty if unknown.
    #[doc(hidden)]
    fn accounts(&self) -> Vec<std::ops::RangeInclusive<u32>> {
        Vec::new()
    }

    /// Receives the protocol's custom request types, for a workload that parses its requests from a
    /// file. Called once, before every other method except [`Workload::named`].
    fn learn(&mut self, _types: &[&'static CustomTypeInfo]) -> Vec<Diagnostic> {
        Vec::new()
    }

    /// Returns the full custom request for operation `draw.nth()`, if its encoding exceeds the two
    /// integers that fit in the [`Operation`] from [`Workload::next`].
    #[doc(alias = "custom_request")]
    fn word(&self, _draw: &mut OperationRng<'_>) -> Option<CustomValue> {
        None
    }

    /// Returns the delay before a client's first operation.
    fn first(&self, draw: &mut OperationRng<'_>) -> Duration;

    /// Returns a client's operation number `draw.nth()` and the timing of the next one.
    fn next(&self, draw: &mut OperationRng<'_>) -> ClientRequest;
}

impl dyn Workload {
    /// Returns whether a client sends only follow-ups of another client's operations.
    pub(crate) fn is_follower(&self, client: ClientId) -> bool {
        self.followed(self.number(client, 0)).is_some()
    }
}

/// The schedule that a scenario gives to a group of clients.
#[doc(hidden)]
#[derive(Clone, Debug)]
pub struct RequestStream {
    pub(crate) clients: Range<u16>,
    pub(crate) from: Duration,
    pub(crate) until: Option<Duration>,
    /// The number of operations per client, if the scenario sets one.
    pub(crate) operations: Option<u64>,
    pub(crate) open_loop: Option<OpenLoop>,
    pub(crate) spacing: Spacing,
    /// The longest time from a charge until its repeat, if the clients repeat charges.
    pub(crate) repeats_within: Option<Duration>,
}

/// The range of the time before a client's next request.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Spacing {
    /// Any time, as in a Poisson process.
    Any,
    /// From the completion of the client's previous request.
    Think { min: Duration, max: Duration },
    /// From the invocation of the followed request.
    FollowUp { min: Duration, max: Duration },
}

/// The pace of a client that does not wait for responses.
#[derive(Clone, Copy, Debug)]
pub(crate) struct OpenLoop {
    pub(crate) mean_interval: Duration,
    /// The client stops after this many operations, whether or not the scenario sets a number.
    pub(crate) operations_max: u64,
}

/// A client whose next operation was not sent, because the final fault-free period had begun. A
/// follower has an entry for each such follow-up, and for each that is due after the run.
#[doc(hidden)]
#[derive(Clone, Copy, Debug)]
pub struct StoppedClient {
    pub(crate) client: ClientId,
    /// The time at which that operation was due.
    pub(crate) at: Time,
    /// The number of operations that the client had invoked.
    pub(crate) invocations: u64,
}

/// Computes an operation id, assigning ids to clients round-robin.
pub(crate) fn operation_id(clients: u16, client: ClientId, nth: u64) -> OpId {
    let number = nth * u64::from(clients) + u64::from(client.0) + 1;
    OpId(u32::try_from(number).expect("operation ids fit in 32 bits"))
}

/// The empty workload.
impl Workload for () {
    fn clients(&self) -> u16 {
        0
    }

    fn first(&self, _: &mut OperationRng<'_>) -> Duration {
        Duration::ZERO
    }

    fn next(&self, _: &mut OperationRng<'_>) -> ClientRequest {
        unreachable!("there are no clients")
    }
}

/// A client's next request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ClientRequest {
    /// The operation to invoke.
    pub operation: Operation,
    /// The node to send it to.
    pub target: RequestTarget,
    /// The timing of the client's next operation.
    pub again: NextTiming,
}

/// The destination of a client request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RequestTarget {
    /// A random node that serves clients.
    Any,
    /// A specific node.
    Node(NodeId),
    /// The node at this index in [`Workload::named`].
    Named(usize),
}

/// The timing of a client's next operation.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum NextTiming {
    /// Open loop: this long after the invocation, regardless of the response.
    After(Duration),
    /// Closed loop: this long after the operation completes.
    #[doc(alias = "think_time")]
    Thinking(Duration),
    /// The client stops.
    Never,
}

/// The source of random values for one operation of one client.
#[derive(Debug)]
pub struct OperationRng<'a> {
    draws: &'a Draws,
    client: ClientId,
    client_key: u64,
    nth: u64,
    earlier_requests: u64,
}

impl<'a> OperationRng<'a> {
    /// Creates the random source for a client's `nth` operation (from 0).
    #[doc(hidden)]
    pub fn new(draws: &'a Draws, client: ClientId, nth: u64) -> Self {
        Self { draws, client, client_key: u64::from(client.0), nth, earlier_requests: 0 }
    }

    /// Returns the number of operations that all clients have invoked before this one.
    pub(crate) fn earlier_requests(&self) -> u64 {
        self.earlier_requests
    }

    /// Returns the random source for another operation of the same client.
    #[must_use]
    pub fn of(&self, nth: u64) -> Self {
        Self { nth, ..*self }
    }

    /// Returns the random source for the operation of another client that has the same index.
    pub(crate) fn of_client(&self, client: ClientId) -> Self {
        Self::new(self.draws, client, self.nth)
    }

    /// Returns the client's id.
    pub fn client(&self) -> ClientId {
        self.client
    }

    /// Returns the index of the operation within its client, from 0.
    pub fn nth(&self) -> u64 {
        self.nth
    }

    #[inline]
    pub(crate) fn key(&self, label: &str) -> DrawKey {
        self.draws.key(Purpose::Workload, [self.client_key, name_hash(label), self.nth, 0])
    }

    /// Returns a random `u64` derived from `label`.
    #[inline]
    pub fn draw_u64(&mut self, label: &str) -> u64 {
        self.key(label).word(0, 0)
    }

    /// Returns a random number in `0..bound`, derived from `label`.
    #[inline]
    pub fn below(&mut self, label: &str, bound: u64) -> u64 {
        below(self.draw_u64(label), bound)
    }
}
