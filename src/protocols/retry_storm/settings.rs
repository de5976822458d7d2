//! Settings of a retry storm: each tier's retry policy and the server's queue.
//!
//! ```text
//!   front1 … frontN ──front──▶ gateway ──gateway──▶ server: order, queue_max, work
//!          └──────────────── deadline ───────────────▶ drops expired requests
//! ```
//!
//! `work` determines capacity: at 10 ms per request, the server handles 100 requests per second.

use crate::{
    base::{sampler::Distribution, settings::Described as _},
    protocols::{
        blocks::rpc::{self, Hedge, Retry},
        prelude::*,
    },
};
use serde::{Deserialize, Serialize};

crate::settings! {
    /// Settings of the protocol.
    #[derive(Clone, Debug, Deserialize)]
    #[serde(default, deny_unknown_fields)]
    pub struct Config {
        /// The number of front ends, which accept client requests. Each has its own retry budget
        /// and circuit breaker.
        pub fronts: u16 => Bounds::from(1).to(60),
        /// The RPC settings for calls from a front end to the gateway.
        pub front: rpc::Settings,
        /// The RPC settings for calls from the gateway to the server. If omitted, each request is
        /// forwarded once.
        pub gateway: Option<rpc::Settings>,
        /// The deadline that a front end attaches to each request. The server drops expired
        /// requests.
        pub deadline: Duration => Bounds::LONGER_THAN_NOTHING,
        /// The distribution of the server's service time.
        pub work: Distribution,
        /// The order in which the server takes requests from its queue.
        pub order: QueueDiscipline,
        /// The capacity of the server's queue. Excess requests are dropped. Unbounded if omitted.
        pub queue_max: Option<u32>,
    }

    /// The order in which the server takes requests from its queue.
    #[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
    #[serde(deny_unknown_fields)]
    #[serde(rename = "Order")]
    pub enum QueueDiscipline {
        /// First in, first out (FIFO).
        OldestFirst,
        /// Last in, first out (LIFO). The newest request is the least likely to have timed out.
        NewestFirst,
    }
}

/// The alternative settings that the `why` command tries on a failed run.
pub(super) const ALTERNATIVES: &[Alternative] = &[
    Alternative { settings: &[("front.retry", "Never")], called: "front ends that never retry" },
    Alternative { settings: &[("gateway", "None")], called: "a gateway that never retries" },
    Alternative {
        settings: &[("front.budget", "Limited(per_hundred_calls: 10, reserve: 10)")],
        called: "a retry budget",
    },
    Alternative { settings: &[("order", "NewestFirst")], called: "a LIFO queue" },
];

impl Default for Config {
    fn default() -> Self {
        Self {
            fronts: 1,
            front: rpc::Settings::default(),
            gateway: None,
            deadline: Duration::from_millis(500),
            work: Distribution::Fixed(Duration::from_millis(2)),
            order: QueueDiscipline::OldestFirst,
            queue_max: None,
        }
    }
}

/// Node ids and roles, derived from the settings.
impl Config {
    pub(super) fn topology(&self) -> Vec<NodeSpec> {
        let fronts = (1..=self.fronts)
            .map(|nth| NodeSpec::new(format!("front{nth}"), "front").serving_clients());
        let others = [("gateway", "gateway"), ("server", "server")];
        fronts.chain(others.map(|(name, role)| NodeSpec::new(name, role))).collect()
    }

    pub(super) fn server(&self) -> NodeId {
        NodeId(self.fronts + 1)
    }

    /// Returns a proxy's downstream node and RPC settings.
    pub(super) fn downstream(&self, me: NodeId) -> (NodeId, rpc::Settings) {
        let gateway = NodeId(self.fronts);
        if me == gateway {
            (self.server(), self.gateway_settings())
        } else {
            (gateway, self.front.clone())
        }
    }

    /// Returns the gateway's RPC settings. The default is one attempt that lasts until the
    /// deadline.
    fn gateway_settings(&self) -> rpc::Settings {
        let forward = || rpc::Settings {
            timeout: self.deadline,
            retry: Retry::Never,
            ..rpc::Settings::default()
        };
        self.gateway.clone().unwrap_or_else(forward)
    }
}

/// Derived limits and validation.
impl Config {
    /// Returns the maximum number of server requests per front-end request.
    pub(super) fn attempts_max(&self) -> u32 {
        let attempts_of = |calls: &rpc::Settings| {
            let attempts = if calls.retry == Retry::Never { 1 } else { calls.attempts_max };
            u32::from(attempts) + u32::from(calls.hedge != Hedge::Off)
        };
        attempts_of(&self.front) * attempts_of(&self.gateway_settings())
    }

    pub(super) fn ineffective_settings(&self) -> Vec<UnusedSetting> {
        let gateway = self.gateway.iter().flat_map(rpc::Settings::idle);
        let gateway = gateway.map(|idle| idle.inside("gateway"));
        self.front.idle().into_iter().map(|idle| idle.inside("front")).chain(gateway).collect()
    }

    pub(super) fn validate(&self) -> Vec<BadSetting> {
        let mut errors = self.refused();
        errors.extend(self.front.validate("front"));
        errors.extend(self.gateway.iter().flat_map(|calls| calls.validate("gateway")));
        errors
            .extend(self.work.validate().err().map(|reason| BadSetting { field: "work", reason }));
        errors
    }
}
