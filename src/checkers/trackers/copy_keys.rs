//! Determines which copies of a table must hold a key.
//!
//! ```text
//!   search   a b c      full copies: each must hold every key
//!   feed     a          ✗ lacks b and c
//!
//!   shard1   a   c      shards: each must hold only its own keys
//!   shard2     b        ✓
//! ```
//!
//! A node with the role `copy` is a full copy. Other copies, and those in a log without roles, are
//! classified by their rows: two copies that have held the same key replicate the same data, so
//! each must hold all keys of the other.
//!
//! Limits: a copy without the role is unknown until it holds a row. Shards that overlap only
//! partly, as on a hash ring, are taken for replicas of each other. Only 64 nodes are tracked.

use super::transactions::ByNode;
use crate::{base::ids::NodeSet, checkers::trackers::prelude::*, engine::sim::runner::Catalog};

/// The role of the nodes that must hold the whole table.
const FULL_COPY_ROLE: &str = "copy";

/// Returns the nodes whose role requires them to replicate the whole table.
pub(crate) fn full_copies(catalog: &Catalog) -> NodeSet {
    let roles = (0..64).zip(&catalog.role_of);
    let full = roles.filter(|(_, role)| catalog.roles[usize::from(**role)] == FULL_COPY_ROLE);
    full.map(|(node, _)| NodeId(node)).collect()
}

/// Tracks which replicas have held which keys so far.
#[derive(Clone, Debug, Default)]
pub(crate) struct CopyKeys {
    /// The replicas that have ever held each key.
    holders: Table<u32, NodeSet>,
    /// For each replica, the replicas with which it has shared a key, including itself.
    peers: ByNode<NodeSet>,
}

impl CopyKeys {
    pub(crate) fn reset(&mut self) {
        self.holders.clear();
        self.peers.iter_mut().for_each(|peers| *peers = NodeSet::EMPTY);
    }

    /// Records that replica `copy` holds a value for `key`.
    pub(crate) fn record(&mut self, copy: NodeId, key: u32) {
        let holders = self.holders.entry_or_default(key);
        if copy.0 >= 64 || holders.contains(copy) {
            return;
        }
        holders.insert(copy);
        for holder in holders.iter() {
            let peers = self.peers.of(holder);
            *peers = peers.union(*holders);
        }
    }

    /// Returns the replicas that must hold `key`. `full_copies` replicate the whole table.
    pub(crate) fn responsible(&self, key: u32, full_copies: NodeSet) -> NodeSet {
        let holders = self.holders.get(&key).copied().unwrap_or_default();
        let peers = holders.iter().filter_map(|holder| self.peers.get(holder).copied());
        peers.fold(full_copies, NodeSet::union)
    }
}
