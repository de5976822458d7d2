//! Settings of primary-replica replication: the replication mode, read routing and failover.
//!
//! ```text
//!   PrimaryReplica(replication: SemiSynchronous, reads: Token, failover: Monitors(count: 3, …))
//! ```
//!
//! Validation rejects contradictory settings and gives the reason.

use crate::{
    base::settings::Described as _,
    engine::api::protocol::{FaultTolerance, LivenessQuorum},
    protocols::prelude::*,
};
use serde::Deserialize;

crate::settings! {
    /// Settings of the protocol.
    #[derive(Clone, Debug, Deserialize)]
    #[serde(default, deny_unknown_fields)]
    pub struct Config {
        /// The number of data nodes, including the primary. They are named `n1`, `n2`, …, and `n1`
        /// is the first primary.
        pub replicas: u16 => Bounds::from(1).to(16),
        /// Which nodes must store a write before it is acknowledged.
        pub replication: Replication,
        /// Which nodes serve reads.
        pub reads: Reads,
        /// How a failed primary is replaced.
        pub failover: Failover,
        /// The primary's heartbeat and retransmission interval.
        pub ship_interval: Duration => Bounds::LONGER_THAN_NOTHING,
    }

    /// Which nodes must store a write before it is acknowledged.
    #[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize)]
    #[serde(deny_unknown_fields)]
    pub enum Replication {
        /// Only the primary. Replicas receive the write later, so a failover loses the replication
        /// lag.
        Asynchronous,
        /// The primary and one other node.
        SemiSynchronous,
        /// All nodes.
        Synchronous,
    }

    /// Which nodes serve reads.
    #[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize)]
    #[serde(deny_unknown_fields)]
    pub enum Reads {
        /// Only the primary. Replicas redirect clients to it.
        Primary,
        /// Any replica, even a lagging one. Reads from such a read replica can be stale.
        AnyReplica,
        /// Any replica that has caught up with the client's session token; otherwise the primary.
        Token,
    }

    /// How a failed primary is replaced.
    #[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize)]
    #[serde(deny_unknown_fields)]
    pub enum Failover {
        /// The primary is never replaced.
        Never,
        /// Manual failover: an operator promotes a replica, once.
        ByHand {
            /// The number of the node that becomes the primary: 2 for `n2`.
            to: u16 => Bounds::from(2),
            /// The delay between that node's boot and its promotion.
            after: Duration,
        },
        /// A majority of the monitors `m1`, `m2`, … (voting nodes without data) elects a new
        /// primary.
        Monitors {
            /// The number of monitors.
            count: u16 => Bounds::from(1).to(9),
            /// The failure-detection timeout, after which a monitor accepts a new primary.
            silence: Duration => Bounds::LONGER_THAN_NOTHING,
            /// The duration of the primary's lease, measured on its own clock from the time of the
            /// request.
            lease: Duration => Bounds::LONGER_THAN_NOTHING,
        },
    }
}

impl Default for Config {
    fn default() -> Self {
        Self {
            replicas: 3,
            replication: Replication::SemiSynchronous,
            reads: Reads::Primary,
            failover: Failover::Never,
            ship_interval: Duration::from_millis(10),
        }
    }
}

impl Config {
    /// Returns the number of replicas, excluding the primary, that must store a write before it is
    /// acknowledged.
    pub(super) fn replica_acks_min(&self) -> usize {
        match self.replication {
            Replication::Asynchronous => 0,
            Replication::SemiSynchronous => 1,
            Replication::Synchronous => usize::from(self.replicas) - 1,
        }
    }

    /// Returns the number of other logs that a candidate must collect to be sure of finding every
    /// acknowledged write. With asynchronous replication it collects all but one.
    pub(super) fn fence_acks_min(&self) -> usize {
        (usize::from(self.replicas) - 1).saturating_sub(self.replica_acks_min().max(1))
    }

    /// Returns all data nodes except `me`.
    pub(super) fn peers(&self, me: NodeId) -> NodeSet {
        (0..self.replicas).map(NodeId).filter(|node| *node != me).collect()
    }

    pub(super) fn monitors(&self) -> NodeSet {
        let count = match self.failover {
            Failover::Monitors { count, .. } => count,
            Failover::Never | Failover::ByHand { .. } => 0,
        };
        (self.replicas..self.replicas + count).map(NodeId).collect()
    }

    pub(super) fn topology(&self) -> Vec<NodeSpec> {
        let replicas = (1..=self.replicas)
            .map(|nth| NodeSpec::new(format!("n{nth}"), "replica").serving_clients());
        let monitors =
            (1..=self.monitors().len()).map(|nth| NodeSpec::new(format!("m{nth}"), "monitor"));
        replicas.chain(monitors).collect()
    }

    /// Returns the nodes that must be reachable for liveness: a majority of monitors and all data
    /// nodes, since a partitioned replica cannot converge.
    pub(super) fn sufficient_core(&self) -> LivenessQuorum {
        let monitors = self.monitors().len() as u16;
        LivenessQuorum {
            always: (0..usize::from(self.replicas)).collect(),
            others_min: monitors.min(monitors / 2 + 1),
        }
    }

    pub(super) fn tolerance() -> FaultTolerance {
        FaultTolerance { unavailable_max: u16::MAX, amnesia_max: 0 }
    }

    /// Returns errors for out-of-range and contradictory settings.
    pub(super) fn validate(&self) -> Vec<BadSetting> {
        let mut errors = self.refused();
        let mut reject = |field, reason: &str| {
            errors.push(BadSetting { field, reason: reason.to_owned() });
        };
        if self.replicas == 1 && self.replication != Replication::Asynchronous {
            reject(
                "replication",
                "this mode needs a replica to acknowledge writes: write `replicas: 2`",
            );
        }
        match self.failover {
            Failover::ByHand { to, .. } if to > self.replicas => {
                reject("failover", "there is no such node: `to` must not exceed `replicas`");
            }
            Failover::Monitors { .. } if self.replicas == 1 => {
                reject(
                    "failover",
                    "a failover needs a replica to promote: write `replicas: 2` or more",
                );
            }
            Failover::Monitors { silence, lease, .. } => {
                if silence <= lease {
                    reject("failover", "`silence` must be longer than `lease`");
                }
                if lease <= self.ship_interval {
                    reject(
                        "failover",
                        "a lease must last longer than the `ship_interval` that renews it",
                    );
                }
            }
            Failover::Never | Failover::ByHand { .. } => {}
        }
        errors
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn write_and_election_quorums_intersect() {
        for replicas in 2..=7 {
            for replication in [Replication::SemiSynchronous, Replication::Synchronous] {
                let config = Config { replicas, replication, ..Config::default() };
                let write_quorum = 1 + config.replica_acks_min();
                let election_quorum = 1 + config.fence_acks_min();
                assert_eq!(write_quorum + election_quorum, usize::from(replicas) + 1, "{config:?}");
            }
        }
    }

    #[test]
    fn contradictory_settings_are_rejected() {
        let millis = Duration::from_millis;
        let monitors = |silence, lease| Failover::Monitors {
            count: 3,
            silence: millis(silence),
            lease: millis(lease),
        };
        let single_node =
            Config { replicas: 1, replication: Replication::Asynchronous, ..Config::default() };
        let table = [
            (
                Config {
                    replicas: 0,
                    replication: Replication::Asynchronous,
                    ..single_node.clone()
                },
                "replicas",
            ),
            (
                Config { replication: Replication::Synchronous, ..single_node.clone() },
                "replication",
            ),
            (Config { failover: monitors(90, 50), ..single_node.clone() }, "failover"),
            (Config { failover: monitors(50, 50), ..Config::default() }, "failover"),
            (Config { failover: monitors(50, 10), ..Config::default() }, "failover"),
            (
                Config {
                    failover: Failover::ByHand { to: 4, after: millis(1) },
                    ..Config::default()
                },
                "failover",
            ),
        ];
        for (config, field) in table {
            let errors = config.validate();
            assert_eq!(
                errors.iter().map(|errors| errors.field).collect::<Vec<_>>(),
                [field],
                "{config:?}"
            );
        }
        assert_eq!(Config { failover: monitors(90, 50), ..Config::default() }.validate(), []);
    }
}
