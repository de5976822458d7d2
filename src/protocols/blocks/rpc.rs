//! The calling side of RPC, with timeouts, retries, hedged requests and circuit breakers.
//!
//! ```text
//!   caller                                 server
//!      ├── Request(id, body) ────────────────▶│
//!      │                                      ● host logs effect and response in one record
//!      │◀───────────── Response(id, answer) ──┤    a duplicate id gets the cached response
//!      │
//!   Timeout ─▶ backoff ─▶ retry, limited by attempts_max and the retry budget
//!   Hedge   ─▶ a second, concurrent request; the first response wins
//!   breaker    closed ──k failures in a window──▶ open ──open_for──▶ half-open ──probes──▶ closed
//! ```
//!
//! A call ends as [`Answered`](CallOutcome::Answered), [`Unknown`](CallOutcome::Unknown) or
//! [`NeverSent`](CallOutcome::NeverSent) (a breaker rejected the first attempt). Only the last
//! guarantees that it had no effect. A `bool` or `Result` would encourage treating a timeout as a
//! failure.
//!
//! Caller state is volatile. After a crash, the host reissues its pending calls under the same ids
//! with [`Caller::resume`], because they may already have been sent. The caller uses only timers,
//! so clock jumps do not affect it.
//!
//! Limits: a breaker's window starts at the first failure and does not slide. Hedges do not count
//! towards attempts, the budget or the breaker. A crash refills the budget and closes all breakers.
//!
//! Based on Nygard (2007), *Release It!* (breakers); Brooker (2015), AWS (jitter); and Dean &
//! Barroso (2013), *The Tail at Scale* (hedging).

pub mod breaker;
pub mod caller;
mod settings;

pub use breaker::Breaker;
pub use caller::{AbandonReason, CallOutcome, Caller, CompletedCall, Steps};
pub use settings::{Backoff, BreakerPolicy, Budget, Hedge, Jitter, Retry, Settings};

use crate::{
    base::{debug_text::debug_text, ids::Topic},
    protocols::blocks::prelude::*,
};
use serde::{Deserialize, Serialize};

/// A call's idempotency key, shared by all its attempts. The embedding protocol derives it from
/// durable state.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct CallId(pub u64);

debug_text!(CallId {
    Self(id) => "call {}", id_text(*id);
});

/// Formats an id as its parts, joined by dots.
///
/// The type does not say how a protocol packed the id, but the two layouts in use are far apart. A
/// system counts in decimal: `disk * 10^14 + boot * 10^9 + serial`. The other patterns use
/// `high << 32 | boot << 20 | serial`.
pub(crate) fn id_text(id: u64) -> String {
    let disk = id / 10_u64.pow(14);
    let boot = id / 10_u64.pow(9) % 100_000;
    let serial = id % 10_u64.pow(9);
    match (disk, boot, serial) {
        (0, 0, _) => serial.to_string(),
        (0, ..100, ..10_000_000) => format!("{boot}.{serial}"),
        (_, ..100, ..10_000_000) => format!("{disk}.{boot}.{serial}"),
        _ => {
            let low = crate::base::debug_text::unpacked(id & u64::from(u32::MAX), 20);
            format!("{}.{low}", id >> 32)
        }
    }
}

/// An RPC request or response.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Message<Q, A> {
    /// A request from the caller to the server.
    Request {
        /// The call's idempotency key.
        id: CallId,
        /// The request payload.
        body: Q,
    },
    /// The server's response.
    Response {
        /// The call being answered.
        id: CallId,
        /// The response payload.
        answer: A,
    },
}

debug_text!(Message<Q, A> {
    Self::Request { id, body } => "Request({body:?}, {id:?})";
    Self::Response { id, answer } => "Response({answer:?}, {id:?})";
});

impl<Q, A> Message<Q, A> {
    /// Returns the message's correlation key, derived from its call id.
    pub fn topic(&self) -> Topic {
        match self {
            Self::Request { id, .. } | Self::Response { id, .. } => Topic(id.0 + 1),
        }
    }
}

/// The timers of a caller.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Timer {
    /// The latest attempt has timed out.
    Timeout(CallId),
    /// The backoff is over.
    Retry(CallId),
    /// The hedging delay has elapsed.
    Hedge(CallId),
    /// The failure-counting window of the circuit breaker for this callee has ended.
    Window(NodeId),
    /// The circuit breaker for this callee becomes half-open.
    HalfOpen(NodeId),
}

impl Timer {
    /// Returns the text of the timer of a call in a story, which needs no id.
    pub(crate) fn caption(self) -> Option<String> {
        let name = match self {
            Self::Timeout(_) => "Timeout",
            Self::Retry(_) => "Retry",
            Self::Hedge(_) => "Hedge",
            Self::Window(_) | Self::HalfOpen(_) => return None,
        };
        Some(name.to_owned())
    }
}

/// The conversions that a protocol needs to embed a caller.
pub trait Peer<Q, A>: Protocol<Message: From<Message<Q, A>>, Timer: From<Timer>> {}

impl<Q, A, P> Peer<Q, A> for P where P: Protocol<Message: From<Message<Q, A>>, Timer: From<Timer>> {}
