//! Settings of locking: the concurrency control scheme, timeouts and backoff.
//!
//! ```text
//!   Locking(workers: 2, scheme: Leases) ──▶ store; w1, w2, which serve clients; locks
//! ```

use super::STORE;
use crate::{
    base::settings::Described as _,
    protocols::{blocks::rpc::Jitter, prelude::*},
};
use serde::Deserialize;

crate::settings! {
    /// Settings of the protocol.
    #[derive(Clone, Debug, Deserialize)]
    #[serde(default, deny_unknown_fields)]
    pub struct Config {
        /// The number of nodes that execute transactions.
        pub workers: u16 => Bounds::from(1).to(60),
        /// The concurrency control scheme.
        pub scheme: Scheme,
        /// How deadlocks are handled with `Pessimistic`.
        pub deadlocks: Deadlocks,
        /// The lease duration with `Leases`.
        pub lease: Duration => Bounds::LONGER_THAN_NOTHING,
        /// The initial balance of each account.
        pub balance: i64 => Bounds::from(0).to(Bounds::SUMMABLE.most),
        /// The maximum time that a worker computes between its reads and writes. The minimum is
        /// half of it.
        pub think: Duration,
        /// How a worker backs off before retrying after a conflict.
        pub backoff: Backoff,
        /// A worker's request timeout, and the interval at which the store probes lock holders.
        pub timeout: Duration => Bounds::LONGER_THAN_NOTHING,
    }

    /// The concurrency control scheme.
    #[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize)]
    #[serde(deny_unknown_fields)]
    pub enum Scheme {
        /// Optimistic concurrency control (OCC): a commit fails if a row has changed since it was
        /// read.
        Optimistic,
        /// Two-phase locking (2PL) of rows: conflicting transactions wait.
        Pessimistic,
        /// A distributed lock: a lock service grants a lease with a fencing token to one
        /// transaction at a time.
        Leases,
    }

    /// How deadlocks are handled.
    #[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize)]
    #[serde(deny_unknown_fields)]
    pub enum Deadlocks {
        /// The store detects cycles and aborts the youngest transaction, which retries.
        Broken,
        /// All transactions lock rows in key order, so no deadlock can form.
        Avoided,
    }

    /// How a worker backs off before retrying after a conflict.
    #[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize)]
    #[serde(deny_unknown_fields)]
    pub enum Backoff {
        /// Retry immediately, or after 1 ms if a session or lease was refused.
        Immediate,
        /// Double the delay after each attempt.
        Exponential {
            /// The first delay.
            base: Duration => Bounds::LONGER_THAN_NOTHING,
            /// The maximum delay.
            cap: Duration,
            /// How delays are randomised.
            jitter: Jitter,
        },
        /// Decorrelated jitter: wait between `base` and three times the previous delay.
        Decorrelated {
            /// The minimum delay.
            base: Duration => Bounds::LONGER_THAN_NOTHING,
            /// The maximum delay.
            cap: Duration,
        },
    }
}

impl Default for Config {
    fn default() -> Self {
        let base = Duration::from_millis(5);
        let cap = Duration::from_millis(200);
        Self {
            workers: 2,
            scheme: Scheme::Optimistic,
            deadlocks: Deadlocks::Broken,
            lease: Duration::from_millis(200),
            balance: 100,
            think: Duration::from_millis(2),
            backoff: Backoff::Exponential { base, cap, jitter: Jitter::Full },
            timeout: Duration::from_millis(100),
        }
    }
}

impl Config {
    pub(super) fn topology(&self) -> Vec<NodeSpec> {
        let worker = |nth| NodeSpec::new(format!("w{nth}"), "worker").serving_clients();
        let locks = (self.scheme == Scheme::Leases).then(|| NodeSpec::new("locks", "lock service"));
        let store = [NodeSpec::new("store", "store")].into_iter();
        store.chain((1..=self.workers).map(worker)).chain(locks).collect()
    }

    /// Returns the node that grants lock sessions or leases.
    pub(super) fn grantor(&self) -> NodeId {
        if self.scheme == Scheme::Leases { NodeId(self.workers + 1) } else { STORE }
    }

    pub(super) fn validate(&self) -> Vec<BadSetting> {
        let (Backoff::Exponential { base, cap, .. } | Backoff::Decorrelated { base, cap }) =
            self.backoff
        else {
            return self.refused();
        };
        let cap_error = (cap < base).then(|| BadSetting {
            field: "backoff",
            reason: "`base` must not exceed `cap`".to_owned(),
        });
        self.refused().into_iter().chain(cap_error).collect()
    }
}
