//! Identifiers for nodes, clients, operations, transactions, log positions and seeds.
//!
//! ```text
//!  NodeId n2    ClientId client1    OpId o7    TxnId t7    Lsn @17    EventId #301    Seed 42
//! ```
//!
//! Each id is a newtype without arithmetic, so swapped arguments do not compile. Ids print
//! compactly to fit 100-column timelines. A node set is a `u64` bitmask, which needs no allocation
//! and hashes in one step.
//!
//! Limits: 65,535 nodes in a world, 64 in a [`NodeSet`].

use super::debug_text::{NODE_MARK, is_marking};
use serde::{Deserialize, Serialize, Serializer};
use std::fmt;

macro_rules! id {
    ($(#[$doc:meta])* $name:ident($word:ty) $prefix:literal) => {
        $(#[$doc])*
        #[derive(Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Deserialize)]
        pub struct $name(pub $word);

        /// Like the derived implementation, but inlined into the digest of each message.
        impl Serialize for $name {
            #[inline]
            fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
                serializer.serialize_newtype_struct(stringify!($name), &self.0)
            }
        }

        impl fmt::Display for $name {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                if $prefix == "n" && is_marking() {
                    return write!(f, "{NODE_MARK}{}", self.0);
                }
                write!(f, concat!($prefix, "{}"), self.0)
            }
        }

        /// Matches `Display`, so that a timeline shows a message as `Prepare(t3)`.
        impl fmt::Debug for $name {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                fmt::Display::fmt(self, f)
            }
        }
    };
}

id! {
    /// A node's index in the topology. Random draws are keyed by node name instead, so adding a
    /// node does not change them.
    NodeId(u16) "n"
}
/// A client's zero-based index in the workload. It prints one-based (`client1`), as in scenarios.
#[derive(Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct ClientId(pub u16);

impl fmt::Display for ClientId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "client{}", u32::from(self.0) + 1)
    }
}

impl fmt::Debug for ClientId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}

id! {
    /// Identifies a client operation. Numbered from 1 in invocation order.
    OpId(u32) "o"
}
id! {
    /// Identifies a transaction. It has the same number as the operation that started it.
    TxnId(u32) "t"
}
id! {
    /// A log sequence number. A node's first record has LSN 1; 0 precedes all records.
    Lsn(u32) "@"
}
id! {
    /// Identifies an event in a run. Numbered from 1 in order of occurrence.
    EventId(u32) "#"
}
id! {
    /// The seed from which all random draws of a run are derived.
    Seed(u64) ""
}

impl From<OpId> for TxnId {
    fn from(op: OpId) -> Self {
        Self(op.0)
    }
}

impl From<TxnId> for OpId {
    fn from(txn: TxnId) -> Self {
        Self(txn.0)
    }
}

impl Lsn {
    /// Returns the next LSN.
    pub fn next(self) -> Self {
        Self(self.0 + 1)
    }
}

/// The id of the transaction, operation or key that a message or random choice concerns. It is
/// hashed into every related random draw, so unrelated traffic cannot change that draw.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Topic(pub u64);

impl Topic {
    /// The value for a message or choice that concerns no particular transaction, operation or key.
    pub const NONE: Self = Self(0);
}

impl From<TxnId> for Topic {
    fn from(txn: TxnId) -> Self {
        Self(u64::from(txn.0))
    }
}

impl From<OpId> for Topic {
    fn from(op: OpId) -> Self {
        Self(u64::from(op.0))
    }
}

/// Begins the message of the panic for a node that no set can hold.
pub(crate) const NODE_SET_LIMIT: &str = "a NodeSet holds nodes n0 to n63";

/// A bit set of up to 64 nodes.
#[derive(Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct NodeSet(u64);

impl NodeSet {
    /// The empty set.
    pub const EMPTY: Self = Self(0);

    /// Returns the set containing only `node`.
    pub fn of(node: NodeId) -> Self {
        Self::EMPTY.with(node)
    }

    fn bit(node: NodeId) -> u64 {
        assert!(node.0 < 64, "{NODE_SET_LIMIT}, not {node}");
        1 << node.0
    }

    /// Adds a node.
    pub fn insert(&mut self, node: NodeId) {
        self.0 |= Self::bit(node);
    }

    /// Removes a node, if present.
    pub fn remove(&mut self, node: NodeId) {
        self.0 &= !Self::bit(node);
    }

    /// Returns this set with `node` added.
    #[must_use]
    pub fn with(self, node: NodeId) -> Self {
        Self(self.0 | Self::bit(node))
    }

    /// Returns whether the set contains `node`.
    pub fn contains(self, node: NodeId) -> bool {
        node.0 < 64 && self.0 >> node.0 & 1 == 1
    }

    /// Returns whether this set is a superset of `other`.
    pub fn contains_all(self, other: Self) -> bool {
        other.0 & !self.0 == 0
    }

    /// The nodes of this set that are not in `other`.
    #[must_use]
    pub fn minus(self, other: Self) -> Self {
        Self(self.0 & !other.0)
    }

    /// Returns the union of both sets.
    #[must_use]
    pub fn union(self, other: Self) -> Self {
        Self(self.0 | other.0)
    }

    /// Returns the number of nodes.
    pub fn len(self) -> u32 {
        self.0.count_ones()
    }

    /// Returns whether the set is empty.
    pub fn is_empty(self) -> bool {
        self.0 == 0
    }

    /// Iterates over the nodes in ascending order.
    pub fn iter(self) -> impl Iterator<Item = NodeId> {
        let mut rest = self.0;
        std::iter::from_fn(move || {
            let lowest = rest.trailing_zeros();
            rest &= rest.wrapping_sub(1);
            (lowest < 64).then_some(NodeId(lowest as u16))
        })
    }
}

impl FromIterator<NodeId> for NodeSet {
    fn from_iter<I: IntoIterator<Item = NodeId>>(nodes: I) -> Self {
        nodes.into_iter().fold(Self::EMPTY, Self::with)
    }
}

impl fmt::Debug for NodeSet {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_set().entries(self.iter()).finish()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_node_set_lists_its_nodes_lowest_first() {
        let set: NodeSet = [NodeId(63), NodeId(0), NodeId(5)].into_iter().collect();
        assert_eq!(set.iter().collect::<Vec<_>>(), [NodeId(0), NodeId(5), NodeId(63)]);
        assert_eq!(set.len(), 3);
        assert!(set.contains(NodeId(63)) && !set.contains(NodeId(62)));
        assert!(set.contains_all(NodeSet::of(NodeId(5))));
        assert!(set.minus(set).is_empty());
    }

    #[test]
    #[should_panic(expected = "a NodeSet holds nodes n0 to n63")]
    fn node_set_panics_beyond_64_nodes() {
        _ = NodeSet::EMPTY.with(NodeId(64));
    }

    #[test]
    fn ids_print_as_a_letter_and_a_number() {
        assert_eq!(format!("{} {} {} {}", NodeId(2), TxnId(7), Lsn(17), Seed(42)), "n2 t7 @17 42");
    }
}
