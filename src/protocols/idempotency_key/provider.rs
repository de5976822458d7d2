//! The external payment provider.
//!
//! ```text
//!   ProviderRequest { key }
//!     known? ──yes──▶ the original receipt
//!       └──no──▶ ● force: charged or declined, and the key with it ──▶ receipt
//! ```
//!
//! Like real providers, it implements idempotency keys itself: it stores charge and key atomically,
//! retains the key for a while, and rejects its reuse with a different body. It can be configured
//! to ignore keys.
//!
//! Limits: it is a single node with its own disk, and may be down.

use super::{Charge, Ctx, Outcome, Record, Reply, Step, settings::ProviderKeys};
use crate::{
    base::debug_text::debug_text,
    protocols::{
        blocks::{
            dedup_cache::{DedupCache, DedupWindow},
            rpc,
        },
        prelude::*,
    },
};
use serde::{Deserialize, Serialize};

/// A server's request to the provider.
#[derive(Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename = "Order")]
pub struct ProviderRequest {
    /// The idempotency key by which the provider detects retries.
    pub(super) key: Option<u64>,
    /// The charge to make. The client's key in it is only a reference, not used for deduplication.
    pub(super) charge: Charge,
}

debug_text!(ProviderRequest {
    Self { key: Some(key), charge } => "(provider key {key:?}, {charge:?})";
    Self { key: None, charge } => "(no provider key, {charge:?})";
});

/// The provider's record of a charge request and its outcome.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename = "Booked")]
pub struct ProviderRecord {
    pub(super) order: ProviderRequest,
    pub(super) outcome: Outcome,
    /// The time of the charge request. Set only if keys expire by time.
    at: Option<Time>,
}

impl ProviderRecord {
    /// Returns the charge unless it was declined.
    pub(super) fn charge(&self) -> Option<Charge> {
        matches!(self.outcome, Outcome::Charged(_)).then_some(self.order.charge)
    }
}

/// The state of the provider; all of it is replayed from its log.
#[derive(Clone, Debug, Serialize)]
pub struct Provider {
    last_receipt: u64,
    /// The deduplication window, or `None` if keys are ignored.
    window: Option<DedupWindow>,
    outcomes: DedupCache<u64, (i64, Outcome)>,
}

fn eviction(key: u64) -> Work {
    let text = format!("forgot key {key}, which had left its deduplication window");
    Work::expiry(Expired::IdempotencyKey(key), text)
}

impl Provider {
    pub(super) fn new(keys: ProviderKeys) -> Self {
        let window = match keys {
            ProviderKeys::Honoured(window) => Some(window),
            ProviderKeys::Ignored => None,
        };
        let known = DedupCache::new(window.unwrap_or(DedupWindow::Forever));
        Self { last_receipt: 0, window, outcomes: known }
    }

    pub(super) fn on_order(
        &mut self,
        from: NodeId,
        id: CallId,
        order: ProviderRequest,
        ctx: &mut Ctx<'_>,
    ) {
        let now = self.window.and_then(|window| window.stamp(ctx));
        let key = order.key.filter(|_| self.window.is_some());
        let answer = match key.and_then(|key| self.outcomes.get(&key, now)) {
            Some((amount, _)) if *amount != order.charge.amount => Reply::AnotherBody,
            Some((_, outcome)) => Reply::Ended(*outcome),
            None => Reply::Ended(self.process(order, now, ctx)),
        };
        let message: rpc::Message<ProviderRequest, Reply> = rpc::Message::Response { id, answer };
        ctx.send(from, message);
    }

    fn process(&mut self, order: ProviderRequest, at: Option<Time>, ctx: &mut Ctx<'_>) -> Outcome {
        let declined = ctx.chance("decline", Topic(order.charge.key), ctx.config().decline);
        let outcome =
            if declined { Outcome::Declined } else { Outcome::Charged(self.last_receipt + 1) };
        if let Some(key) = order.key {
            self.outcomes.note_evictions(&key, at, eviction, ctx);
        }
        let record = Record::Booked(ProviderRecord { order, outcome, at });
        self.apply(ctx.force(Step::ForceBooking, record));
        outcome
    }

    pub(super) fn apply(&mut self, record: Logged<Record>) {
        let Record::Booked(ProviderRecord { order, outcome, at }) = record.into_inner() else {
            return;
        };
        if let Outcome::Charged(receipt) = outcome {
            self.last_receipt = receipt;
        }
        if let (Some(key), Some(_)) = (order.key, self.window) {
            self.outcomes.insert(key, (order.charge.amount, outcome), at);
        }
    }
}
