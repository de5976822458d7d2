//! The nodes and the occurrences that a fault rule or a setting selects.
//!
//! ```text
//!   node: ["p1", "p2"] ──expand──▶ one engine rule for p1 and one for p2, both with the rule's id
//! ```
//!
//! A single name, a number and a list are written in their short forms (`base::text::spellings`).

mod expand;

pub(super) use expand::EXPANSION_MAX;

use crate::base::{
    settings::{Described, Quantity, SettingsSchema},
    text::{encode::encode, plural::join_with_and},
};
use serde::{Deserialize, Deserializer, Serialize, Serializer};
use std::fmt;

crate::settings! {
    /// The nodes that a fault affects.
    #[derive(Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
    pub enum TargetNode {
        /// The node at which the trigger fired.
        Actor,
        /// The node with this name.
        Node(String),
        /// All of these nodes, at the same time.
        Nodes(Vec<String>),
        /// All nodes with this role, at the same time.
        Role(String),
        /// All nodes, at the same time.
        All,
        /// One random node with this role, or from this list of nodes.
        AnyOf(Candidates),
        /// One random node.
        Any,
        /// With `Servers`, the node that has last logged this event.
        Last(String),
    }

    /// The nodes that a trigger, a link or a setting applies to.
    #[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize)]
    pub enum NodeGroup {
        /// The node with this name.
        Node(String),
        /// Each of these nodes.
        Nodes(Vec<String>),
        /// Each node with this role.
        Role(String),
        /// Each node.
        #[default]
        All,
        /// Whichever node.
        Any,
        /// The same as `All`.
        Rest,
    }

    /// One side of a partition.
    #[derive(Clone, Debug, Deserialize)]
    enum Side {
        /// The node with this name.
        Node(String),
        /// The nodes with these names.
        Nodes(Vec<String>),
        /// All nodes with this role.
        Role(String),
        /// All nodes that are on no other side.
        Rest,
        /// The same as `Rest`.
        All,
        /// All clients.
        Clients,
        /// With `Servers`, the node that has last logged this event.
        Last(String),
    }

    /// The occurrences of an event at which a rule fires, counted from 1 over the run.
    #[derive(Clone, PartialEq, Eq, Deserialize)]
    pub enum Occurrences {
        /// This occurrence.
        Exactly(u32),
        /// Each of this many first occurrences.
        First(u32),
        /// Each of these occurrences.
        Each(Vec<u32>),
    }
}

impl TargetNode {
    /// Returns the role from which it selects, if it names one.
    pub(crate) fn role(&self) -> Option<&String> {
        match self {
            Self::Role(role) | Self::AnyOf(Candidates::Role(role)) => Some(role),
            _ => None,
        }
    }
}

/// The nodes from which `AnyOf` draws one: `"replica"` or `["r1", "r2"]`.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
pub enum Candidates {
    /// The nodes with this role.
    Role(String),
    /// The nodes with these names.
    Nodes(Vec<String>),
}

impl Described for Candidates {
    fn form() -> SettingsSchema {
        SettingsSchema::One(Quantity::Text)
    }
}

impl Serialize for Candidates {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        match self {
            Self::Role(role) => role.serialize(serializer),
            Self::Nodes(names) => names.serialize(serializer),
        }
    }
}

impl NodeGroup {
    pub(super) fn to_group(&self) -> Group {
        match self {
            Self::Node(name) => Group::Nodes(vec![name.clone()]),
            Self::Nodes(names) => Group::Nodes(names.clone()),
            Self::Role(role) => Group::Role(role.clone()),
            Self::All | Self::Any | Self::Rest => Group::Rest,
        }
    }

    /// Returns the node's name, if this is one node.
    pub(crate) fn single(&self) -> Option<&String> {
        if let Self::Node(name) = self { Some(name) } else { None }
    }

    /// Words the nodes for a sentence: `p1 and p2`, or `each replica`.
    pub(crate) fn describe(&self) -> String {
        match self {
            Self::Node(name) => name.clone(),
            Self::Nodes(names) => join_with_and(names),
            Self::Role(role) => format!("each {role}"),
            Self::All | Self::Any | Self::Rest => "any node".to_owned(),
        }
    }
}

impl Serialize for NodeGroup {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        match self {
            Self::Node(name) => name.serialize(serializer),
            Self::Nodes(names) => names.serialize(serializer),
            Self::Role(role) => serializer.serialize_newtype_variant("NodeGroup", 2, "Role", role),
            Self::All | Self::Rest => serializer.serialize_unit_variant("NodeGroup", 3, "All"),
            Self::Any => serializer.serialize_unit_variant("NodeGroup", 4, "Any"),
        }
    }
}

/// A set of nodes, or all clients, whose links a fault affects.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
#[serde(from = "Side")]
pub enum Group {
    /// The nodes with these names.
    Nodes(Vec<String>),
    /// All nodes with this role.
    Role(String),
    /// All nodes that are in no other group.
    Rest,
    /// All clients. Valid only in a partition.
    Clients,
    /// The server that has last logged this event, when the rule fires. Valid only in a partition.
    Last(String),
}

impl Group {
    /// Reads a group outside a partition.
    pub(super) fn of_nodes<'de, D: Deserializer<'de>>(from: D) -> Result<Self, D::Error> {
        NodeGroup::deserialize(from).map(|nodes| nodes.to_group())
    }
}

impl From<Side> for Group {
    fn from(side: Side) -> Self {
        match side {
            Side::Node(name) => Self::Nodes(vec![name]),
            Side::Nodes(names) => Self::Nodes(names),
            Side::Role(role) => Self::Role(role),
            Side::Rest | Side::All => Self::Rest,
            Side::Clients => Self::Clients,
            Side::Last(event) => Self::Last(event),
        }
    }
}

impl Described for Group {
    fn form() -> SettingsSchema {
        Side::form()
    }
}

impl Default for Occurrences {
    fn default() -> Self {
        Self::Exactly(1)
    }
}

/// The short form, which editors and `explain` show as the default.
impl fmt::Debug for Occurrences {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str(&encode(self))
    }
}

impl Serialize for Occurrences {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        match self {
            Self::Exactly(nth) => nth.serialize(serializer),
            Self::First(count) => {
                serializer.serialize_newtype_variant("Occurrences", 1, "First", count)
            }
            Self::Each(numbers) => numbers.serialize(serializer),
        }
    }
}
