//! Settings and topology of idempotency keys.
//!
//! ```text
//!   front1 front2 …  server1 server2 …  database  provider       provider: only with `External`
//!
//!   retry window    ├── call ── call ── call ─┤ retry_for
//!   key             ├──────────────────────────────────┤ key_life, longer
//!   reservation     ├── lease ──┤ longer than a call of the provider
//! ```
//!
//! A key lifetime shorter than the retry window is deliberately valid, so that scenarios can show
//! the consequences.

use crate::{
    base::{quantity::Probability, settings::Described as _},
    protocols::{
        blocks::{dedup_cache::DedupWindow, rpc},
        prelude::*,
    },
};
use serde::{Deserialize, Serialize};

crate::settings! {
    /// Settings of the protocol.
    #[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
    #[serde(default, deny_unknown_fields)]
    pub struct Config {
        /// The number of frontends, which send and retry requests for clients.
        pub fronts: u16 = 2 => Bounds::from(1),
        /// The number of servers that handle charge requests.
        pub servers: u16 = 2 => Bounds::from(1),
        /// Where charges are made.
        pub charge: ChargeLocation = ChargeLocation::Local,
        /// Where idempotency keys are stored.
        pub keys: KeyStorage = KeyStorage::Database,
        /// The RPC policy for a frontend's call to one server, before it tries the next.
        pub call: rpc::Settings = default_rpc_settings(),
        /// How long a frontend retries a request; a crash restarts the window. Unlimited by
        /// default.
        pub retry_for: Option<Duration> = None => Bounds::LONGER_THAN_NOTHING,
        /// How long a frontend waits before retrying after an *in progress* response.
        pub pause: Duration = Duration::from_millis(20) => Bounds::LONGER_THAN_NOTHING,
        /// The RPC policy for a server's calls to the provider.
        pub provider_call: rpc::Settings = default_rpc_settings(),
        /// How long a server's lease on an idempotency key lasts. A database crash restarts the
        /// lease.
        pub lease: Duration = Duration::from_millis(150) => Bounds::LONGER_THAN_NOTHING,
        /// How long a key is stored, by the database's clock. Forever by default.
        pub key_life: Option<Duration> = None,
        /// How often the database deletes expired keys.
        pub sweep_interval: Duration = Duration::from_millis(200) => Bounds::LONGER_THAN_NOTHING,
        /// Whether the provider honours idempotency keys.
        pub provider_keys: ProviderKeys = ProviderKeys::Honoured(DedupWindow::Forever),
        /// The probability that a charge is declined.
        pub decline: Probability = Probability::NEVER,
    }

    /// Where charges are made.
    #[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
    #[serde(deny_unknown_fields)]
    #[serde(rename = "Variant")]
    pub enum ChargeLocation {
        /// In the database, in the same transaction that stores the idempotency key.
        Local,
        /// At an external payment provider, so the charge and the key cannot share a transaction.
        External,
    }

    /// Where idempotency keys are stored.
    #[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
    #[serde(deny_unknown_fields)]
    #[serde(rename = "KeysIn")]
    pub enum KeyStorage {
        /// In the shared database.
        Database,
        /// In each server's own memory.
        Memory,
        /// Keys are not stored.
        Nothing,
    }

    /// Whether the provider honours idempotency keys.
    #[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
    #[serde(deny_unknown_fields)]
    pub enum ProviderKeys {
        /// A key repeated within this window gets the original response.
        Honoured(DedupWindow),
        /// Keys are ignored, and every request is a new charge.
        Ignored,
    }
}

/// Alternative settings that the `why` command tries on a failed run.
pub(super) const ALTERNATIVES: &[Alternative] = &[
    Alternative { settings: &[("keys", "Database")], called: "keys in the shared database" },
    Alternative { settings: &[("key_life", "None")], called: "keys that never expire" },
    Alternative {
        settings: &[("provider_keys", "Honoured(Forever)")],
        called: "a provider that honours idempotency keys forever",
    },
];

/// Returns this protocol's default RPC policy.
fn default_rpc_settings() -> rpc::Settings {
    let timeout = Duration::from_millis(40);
    rpc::Settings { timeout, attempts_max: 2, ..rpc::Settings::default() }
}

/// Node ids and roles, derived from the settings.
impl Config {
    pub(super) fn topology(&self) -> Vec<NodeSpec> {
        let fronts = (1..=self.fronts)
            .map(|nth| NodeSpec::new(format!("front{nth}"), "front").serving_clients());
        let servers = (1..=self.servers).map(|nth| NodeSpec::new(format!("server{nth}"), "server"));
        let provider = match self.charge {
            ChargeLocation::Local => None,
            ChargeLocation::External => Some(NodeSpec::new("provider", "provider")),
        };
        let database = NodeSpec::new("database", "database");
        fronts.chain(servers).chain([database]).chain(provider).collect()
    }

    /// Returns the `nth` server in round-robin order, counting from 0.
    pub(super) fn server(&self, nth: u32) -> NodeId {
        NodeId(self.fronts + (nth % u32::from(self.servers)) as u16)
    }

    pub(super) fn database(&self) -> NodeId {
        NodeId(self.fronts + self.servers)
    }

    pub(super) fn provider(&self) -> NodeId {
        NodeId(self.fronts + self.servers + 1)
    }
}

/// Validation of the settings.
impl Config {
    /// Returns the settings that have no effect in this configuration.
    pub(super) fn unused_settings(&self) -> Vec<UnusedSetting> {
        let is_local = self.charge == ChargeLocation::Local;
        let no_provider = "there is no provider with `charge: Local`, the default";
        let own = UnusedSetting::among(&[
            (is_local, "provider_keys", no_provider),
            (is_local, "provider_call", no_provider),
            (self.key_life.is_none(), "sweep_interval", "keys never expire without `key_life`"),
            (self.keys != KeyStorage::Database, "key_life", "only keys in the database expire"),
        ]);
        let calls = self.call.idle().into_iter().map(|idle| idle.inside("call"));
        own.into_iter().chain(calls).collect()
    }

    pub(super) fn validate(&self) -> Vec<BadSetting> {
        let mut errors = self.refused();
        errors.extend(self.call.validate("call"));
        errors.extend(self.provider_call.validate("provider_call"));
        errors
    }
}
