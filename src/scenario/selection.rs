//! The spellings that select several nodes or occurrences, which `FaultSpec` and `TriggerSpec`
//! do not hold.
//!
//! ```text
//!   node: ["p1", "p2"] ──fields──▶ the `Scenario` gets a stand-in, `Any`
//!                      └─expand──▶ one engine rule for p1 and one for p2, both with the rule's id
//! ```
//!
//! The types here are the syntax of those fields, and also their schema in `explain` and in editors.
//! A field with a single name or number is read by the rule's own type.

mod expand;
mod fields;

pub(super) use expand::EXPANSION_MAX;
pub(crate) use fields::RuleSelection;
pub(super) use fields::{decode_scenario, link_end};

use super::model::{Group, TargetNode};
use crate::base::{
    settings::{Described, Quantity, SettingsSchema},
    text::plural::join_with_and,
};
use serde::Deserialize;

crate::settings! {
    /// The nodes that a fault affects.
    #[derive(Clone, Debug, Deserialize)]
    pub(crate) enum Targets {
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
        Last(#[expect(dead_code, reason = "`scenario::hosts` reads its syntax")] String),
    }

    /// The nodes that a trigger, a link or a setting applies to.
    #[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
    pub(crate) enum NodeGroup {
        /// The node with this name.
        Node(String),
        /// Each of these nodes.
        Nodes(Vec<String>),
        /// Each node with this role.
        Role(String),
        /// Each node.
        All,
        /// Whichever node.
        Any,
        /// The same as `All`.
        Rest,
    }

    /// One side of a partition.
    #[derive(Clone, Debug, Deserialize)]
    pub(crate) enum Side {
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
        Last(#[expect(dead_code, reason = "`scenario::hosts` reads its syntax")] String),
    }

    /// The occurrences of an event at which a rule fires, counted from 1 over the run.
    #[derive(Clone, Debug, Deserialize)]
    pub(crate) enum Occurrences {
        /// This occurrence.
        Exactly(u32),
        /// Each of this many first occurrences.
        First(u32),
        /// Each of these occurrences.
        Each(Vec<u32>),
    }
}

impl Targets {
    fn has_public_form(&self) -> bool {
        matches!(self, Self::Actor | Self::Node(_) | Self::AnyOf(Candidates::Role(_)) | Self::Any)
    }

    /// Returns the public target that is closest to these.
    fn stand_in(&self) -> TargetNode {
        match self {
            Self::Actor => TargetNode::Actor,
            Self::Node(name) => TargetNode::Node(name.clone()),
            Self::Role(role) | Self::AnyOf(Candidates::Role(role)) => {
                TargetNode::AnyOf(role.clone())
            }
            Self::Nodes(_)
            | Self::All
            | Self::AnyOf(Candidates::Nodes(_))
            | Self::Any
            | Self::Last(_) => TargetNode::Any,
        }
    }
}

impl NodeGroup {
    fn to_group(&self) -> Group {
        match self {
            Self::Node(name) => Group::Nodes(vec![name.clone()]),
            Self::Nodes(names) => Group::Nodes(names.clone()),
            Self::Role(role) => Group::Role(role.clone()),
            Self::All | Self::Any | Self::Rest => Group::Rest,
        }
    }

    /// Returns the node's name, if this is one node.
    pub(super) fn single(&self) -> Option<&String> {
        if let Self::Node(name) = self { Some(name) } else { None }
    }

    /// Words the nodes for a sentence: `p1 and p2`, or `each replica`.
    fn describe(&self) -> String {
        match self {
            Self::Node(name) => name.clone(),
            Self::Nodes(names) => join_with_and(names),
            Self::Role(role) => format!("each {role}"),
            Self::All | Self::Any | Self::Rest => "any node".to_owned(),
        }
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
            // The engine adds the node when the rule fires.
            Side::Last(_) => Self::Nodes(Vec::new()),
        }
    }
}

/// The nodes from which `AnyOf` draws one: `"replica"` or `["r1", "r2"]`.
#[derive(Clone, Debug, Deserialize)]
pub(crate) enum Candidates {
    Role(String),
    Nodes(Vec<String>),
}

impl Described for Candidates {
    fn form() -> SettingsSchema {
        SettingsSchema::One(Quantity::Text)
    }
}
