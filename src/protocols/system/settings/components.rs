//! The settings of external APIs, caches, lease services and Redis.
//!
//! ```text
//!   externals: {"psp": (operations: {"charge": (refuses: "5%")}, idempotency_keys: "24h")}
//!   caches:    {"redis": (key: "item", ttl: "1min")}
//!   leases:    {"locks": (key: "job", ttl: "5s")}
//! ```
//!
//! Each of these components is one node.

use super::CallPolicy;
use crate::{
    base::{
        fields::NameMap,
        quantity::{Probability, Rate},
        sampler::Distribution,
    },
    protocols::system::prelude::*,
};
use serde::Deserialize;

crate::settings! {
    /// Another party's API. Each successful call is an irreversible effect.
    #[derive(Clone, Debug, Deserialize)]
    #[serde(default, deny_unknown_fields)]
    pub(crate) struct ExternalSettings {
        /// A product whose defaults replace ours for the settings that are not written.
        pub(crate) preset: Option<ExternalPreset> = None,
        /// The operations, called as `"api.operation"`.
        pub(crate) operations: NameMap<ExternalOperation> = NameMap::default(),
        /// How long the result of a call is stored under its idempotency key. By default, keys are
        /// not supported.
        pub(crate) idempotency_keys: Option<Duration> = None => Bounds::LONGER_THAN_NOTHING,
        /// The calls among which an idempotency key must be unique.
        pub(crate) key_scope: KeyScope = KeyScope::Operation,
        /// Whether an undo that arrives first makes the API refuse the late call.
        pub(crate) undo_blocks_late_call: bool = true,
        /// Rejects calls above this rate, after a burst of one second's worth.
        pub(crate) rate_limit: Option<Rate> = None,
    }

    /// An operation of an external API.
    #[derive(Clone, Debug, Deserialize)]
    #[serde(default, deny_unknown_fields)]
    pub(crate) struct ExternalOperation {
        /// The probability that a call is refused.
        pub(crate) refuses: Probability = Probability::NEVER,
        /// The time until a call takes effect and is answered.
        pub(crate) latency: Option<Distribution> = None,
        /// The operation that this one reverses. An undo that arrives first has no effect.
        pub(crate) undoes: Option<Symbol> = None,
        /// The operation whose latest effect this one returns, with the field `undone`. It has no
        /// effect itself, and refuses with `not_found` if there is none.
        pub(crate) reads: Option<Symbol> = None,
        /// The field that identifies the effect to read or undo. An undo without it uses the
        /// idempotency key.
        pub(crate) per: Option<Symbol> = None,
        /// The fields that must not change when an idempotency key is used again.
        pub(crate) parameters: Vec<Symbol> = Vec::new(),
        /// Notifies a service of each effect.
        pub(crate) webhook: Option<WebhookSettings> = None,
    }

    /// A provider's product.
    #[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize)]
    pub(crate) enum ExternalPreset {
        /// Stripe's API v1: keys belong to the account and last 24 h, an undo without an effect to
        /// reverse is refused, and webhooks are retried for three days.
        Stripe,
    }

    /// The calls that share one set of idempotency keys.
    #[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize)]
    pub(crate) enum KeyScope {
        /// Those of one operation.
        Operation,
        /// All of them. Another operation's key is refused with `idempotency_error`.
        Account,
    }

    /// A call from a provider to a service, with the fields of the effect and a unique `event_id`.
    #[derive(Clone, Debug, Deserialize)]
    #[serde(deny_unknown_fields)]
    pub(crate) struct WebhookSettings {
        /// The request handler, such as `"shop.paid"`.
        pub(crate) to: Symbol,
        /// The time from the effect to each delivery. By default `LogUniform("1ms", "1s")`.
        #[serde(default)]
        pub(crate) delay: Option<Distribution>,
        /// The probability of a second delivery. By default 10 %.
        #[serde(default)]
        pub(crate) duplicates: Option<Probability>,
        /// The timeout and retries of a delivery. By default, ten attempts of 10 s each, with a
        /// backoff from 1 s.
        #[serde(default)]
        pub(crate) calls: Option<CallPolicy>,
    }

    /// A look-aside cache, which is empty after a restart.
    #[derive(Clone, Debug, Deserialize)]
    #[serde(deny_unknown_fields)]
    pub(crate) struct CacheSettings {
        /// The field that identifies an entry.
        pub(crate) key: Symbol,
        /// The lifetime of an entry. Unlimited by default.
        #[serde(default)]
        pub(crate) ttl: Option<Duration> => Bounds::LONGER_THAN_NOTHING,
        /// The probability that an invalidation is acknowledged but has no effect.
        #[serde(default)]
        pub(crate) loses_invalidations: Option<Probability>,
        /// Whether a fill is rejected if the entry was invalidated since the miss.
        #[serde(default)]
        pub(crate) guarded_fills: bool,
    }

    /// A service that grants one lease per key. Each grant has a higher fencing token.
    #[derive(Clone, Debug, Deserialize)]
    #[serde(deny_unknown_fields)]
    pub(crate) struct LeaseSettings {
        /// The field that identifies a lease.
        pub(crate) key: Symbol,
        /// The lifetime of a lease.
        pub(crate) ttl: Duration => Bounds::from(1_000_000),
        /// Whether a handler renews its lease, three times per lifetime, while it runs.
        #[serde(default)]
        pub(crate) renew: bool,
    }

    /// The node `redis1`, which every Redis client of an application reaches.
    #[derive(Clone, Copy, Debug, Deserialize)]
    #[serde(default, deny_unknown_fields)]
    pub(crate) struct RedisSettings {
        /// The writes that survive a crash.
        pub(crate) persistence: Persistence = Persistence::Always,
    }

    /// What Redis keeps on its disk.
    #[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize)]
    pub(crate) enum Persistence {
        /// Every write, as with `appendfsync always`.
        Always,
        /// A crash loses up to a second of writes, as with `appendfsync everysec`.
        EverySecond,
        /// A crash loses all keys.
        Off,
    }
}

impl ExternalSettings {
    /// Returns whether the API has the behaviour of Stripe and its clients that no setting describes.
    pub(crate) fn is_stripe(&self, version: ModelVersion) -> bool {
        self.preset == Some(ExternalPreset::Stripe) && version.has(Correction::StripeBehaviour)
    }
}
