//! Settings of Raft: the cluster, its timeouts, reads, snapshots and membership changes.
//!
//! ```text
//!   Raft(nodes: 5, election_timeout: "150ms", election_jitter: "150ms", reads: Lease("100ms"))
//! ```

use crate::{base::settings::Described as _, protocols::prelude::*};
use serde::Deserialize;

pub(super) const NODES_MAX: usize = 15;

crate::settings! {
    /// Settings of the protocol.
    #[derive(Clone, Debug, Deserialize)]
    #[serde(default, deny_unknown_fields)]
    pub(in crate::protocols) struct Config {
        /// The number of servers, named `n0`, `n1`, …. `n0` starts the first election when it
        /// boots.
        pub(super) nodes: u16 => Bounds::from(1).to(NODES_MAX as i128),
        /// The minimum election timeout. Elections succeed only if it exceeds a round trip and the
        /// syncs of the votes.
        pub(super) election_timeout: Duration => Bounds::LONGER_THAN_NOTHING,
        /// The maximum random time that is added to each election timeout, to break split votes.
        pub(super) election_jitter: Duration,
        /// The longest time between two AppendEntries from the leader.
        pub(super) heartbeat_interval: Duration => Bounds::LONGER_THAN_NOTHING,
        /// PreVote: whether a node checks that a majority would vote for it before it increments
        /// its term.
        pub(super) pre_vote: bool,
        /// Whether a leader steps down when no majority replies for an election timeout, and nodes
        /// ignore candidates for that long after hearing from a leader.
        pub(super) check_quorum: bool,
        /// How the leader serves reads.
        pub(super) reads: Reads,
        /// The maximum number of entries in one AppendEntries.
        pub(super) batch_max: u16 => Bounds::from(1),
        /// The number of applied entries after which a node takes a snapshot and compacts its log.
        /// With `None` it never does.
        pub(super) snapshot_after: Option<u32> => Bounds::from(1),
        /// The changes that an operator makes to the set of voters.
        pub(super) membership: Membership,
    }

    /// How the leader serves reads.
    #[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize)]
    #[serde(deny_unknown_fields)]
    pub(super) enum Reads {
        /// A read is appended to the log, like a write.
        Log,
        /// The leader confirms with a round of heartbeats that it still leads, and writes nothing.
        ReadIndex,
        /// The leader answers at once for this long after it sent heartbeats that a majority
        /// answered, and as with ReadIndex otherwise. The margin to the election timeout must
        /// cover the drift of the clocks.
        Lease(Duration),
    }

    /// The changes that an operator makes to the set of voters, one node at a time. The other nodes
    /// replicate the log without voting.
    #[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize)]
    #[serde(deny_unknown_fields)]
    pub(super) enum Membership {
        /// All nodes vote.
        Fixed,
        /// The cluster moves from the first nodes to the last ones. It adds all new voters before it
        /// removes the old ones.
        Replace {
            /// The number of voters at first: 3 for `n0` to `n2`.
            from_first: u16 => Bounds::from(1),
            /// The number of voters in the end: 3 for `n2` to `n4` of five nodes.
            to_last: u16 => Bounds::from(1),
            /// The time between a leader's attempts at a change.
            interval: Duration => Bounds::LONGER_THAN_NOTHING,
        },
        /// All nodes vote at first. The leader keeps adding or removing a random node.
        Random {
            /// The minimum number of voters.
            voters_min: u16 => Bounds::from(1),
            /// The longest time between a leader's attempts at a change.
            interval_max: Duration => Bounds::LONGER_THAN_NOTHING,
        },
    }
}

/// The timeouts are the paper's recommendation.
impl Default for Config {
    fn default() -> Self {
        Self {
            nodes: 3,
            election_timeout: Duration::from_millis(150),
            election_jitter: Duration::from_millis(150),
            heartbeat_interval: Duration::from_millis(30),
            pre_vote: true,
            check_quorum: true,
            reads: Reads::ReadIndex,
            batch_max: 64,
            snapshot_after: Some(100),
            membership: Membership::Fixed,
        }
    }
}

impl Config {
    pub(super) fn peers(&self, me: NodeId) -> NodeSet {
        (0..self.nodes).map(NodeId).filter(|node| *node != me).collect()
    }

    pub(super) fn initial_voters(&self) -> NodeSet {
        match self.membership {
            Membership::Replace { from_first, .. } => (0..from_first).map(NodeId).collect(),
            Membership::Fixed | Membership::Random { .. } => (0..self.nodes).map(NodeId).collect(),
        }
    }

    pub(super) fn final_voters(&self) -> NodeSet {
        match self.membership {
            Membership::Replace { to_last, .. } => {
                (self.nodes - to_last..self.nodes).map(NodeId).collect()
            }
            Membership::Fixed | Membership::Random { .. } => self.initial_voters(),
        }
    }

    pub(super) fn topology(&self) -> Vec<NodeSpec> {
        let server = |nth| NodeSpec::new(format!("n{nth}"), "server").serving_clients();
        (0..self.nodes).map(server).collect()
    }

    pub(super) fn validate(&self) -> Vec<BadSetting> {
        let mut errors = self.refused();
        let mut reject = |field, reason: String| errors.push(BadSetting { field, reason });
        let nodes = self.nodes;
        let timeout = self.election_timeout;
        if self.heartbeat_interval >= timeout {
            let reason = format!("it must be shorter than the `election_timeout` of {timeout}");
            reject("heartbeat_interval", reason);
        }
        if let Reads::Lease(lease) = self.reads {
            if lease >= timeout {
                let reason =
                    format!("a lease must be shorter than the `election_timeout` of {timeout}");
                reject("reads", reason);
            }
            if !self.check_quorum {
                let reason =
                    "a lease needs followers that ignore candidates: write `check_quorum: true`";
                reject("reads", reason.to_owned());
            }
        }
        let voters = match self.membership {
            Membership::Fixed => nodes,
            Membership::Replace { from_first, to_last, .. } => from_first.max(to_last),
            Membership::Random { voters_min, .. } => voters_min,
        };
        if voters > nodes {
            reject(
                "membership",
                format!("it names {voters} voters: write `nodes: {voters}` or more"),
            );
        }
        errors
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn contradictory_settings_are_rejected() {
        let millis = Duration::from_millis;
        let default = Config::default;
        let membership = Membership::Replace { from_first: 3, to_last: 4, interval: millis(10) };
        let table = [
            (Config { heartbeat_interval: millis(150), ..default() }, "heartbeat_interval"),
            (Config { reads: Reads::Lease(millis(150)), ..default() }, "reads"),
            (Config { reads: Reads::Lease(millis(99)), check_quorum: false, ..default() }, "reads"),
            (Config { membership, ..default() }, "membership"),
        ];
        for (config, field) in table {
            let fields: Vec<_> = config.validate().iter().map(|error| error.field).collect();
            assert_eq!(fields, [field], "{config:?}");
        }
        assert_eq!(Config { nodes: 4, membership, ..default() }.validate(), []);
    }
}
