//! A server for the tests of calls, which answers duplicate requests from a response cache.
//!
//! ```text
//!   Request ──▶ cached? ──yes──▶ Response from the cache
//!                 └──no──▶ host: force one record { effect, CachedResponse } ──apply──▶ remember
//! ```
//!
//! The response is logged in the same record as the effect. Otherwise a crash between the two would
//! let a duplicate take effect again.

use serde::{Deserialize, Serialize};
use splitbrain::{
    prelude::{Ctx, NodeId, Time},
    protocols::blocks::{
        dedup_cache::{DedupCache, DedupWindow},
        rpc::{CallId, Message, Peer},
    },
};

/// A response that the embedding protocol logs together with the call's effect.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct CachedResponse<A> {
    /// The call's idempotency key.
    pub(crate) id: CallId,
    /// The response payload.
    pub(crate) answer: A,
    /// The time of the response. Set only with a time-based window.
    pub(crate) at: Option<Time>,
}

/// The state of a server; all of it is replayed from the embedding protocol's log.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub(crate) struct Server<A> {
    window: DedupWindow,
    responses: DedupCache<CallId, A>,
}

impl<A: Clone> Server<A> {
    /// Creates a server with the given deduplication window.
    pub(crate) fn new(window: DedupWindow) -> Self {
        Self { window, responses: DedupCache::new(window) }
    }

    /// Caches a logged response. Call it from the embedding protocol's `apply`.
    pub(crate) fn remember(&mut self, response: CachedResponse<A>) {
        self.responses.insert(response.id, response.answer, response.at);
    }

    /// Returns `true` if the embedding protocol must execute the request; otherwise resends the
    /// cached response. A scenario can turn off this check by disabling the `deduplicate` step.
    pub(crate) fn is_new<Q, P: Peer<Q, A>>(
        &self,
        from: NodeId,
        id: CallId,
        deduplicate: Option<P::Step>,
        ctx: &mut Ctx<'_, P>,
    ) -> bool {
        let now = self.window.stamp(ctx);
        let Some(answer) = self.responses.get(&id, now) else { return true };
        if deduplicate.is_some_and(|step| !ctx.step(step)) {
            return true;
        }
        ctx.send(from, Message::Response { id, answer: answer.clone() });
        false
    }

    /// Builds the cache entry to log with the call's effect.
    pub(crate) fn answered<Q, P: Peer<Q, A>>(
        &self,
        id: CallId,
        answer: A,
        ctx: &mut Ctx<'_, P>,
    ) -> CachedResponse<A> {
        CachedResponse { id, answer, at: self.window.stamp(ctx) }
    }
}
