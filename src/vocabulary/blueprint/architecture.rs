//! The components of a user's system and the links between them, for reports to draw.
//!
//! ```text
//!   Component ──Link { kind, names }──▶ Component
//! ```

use super::events::EventKind;
use crate::base::{symbol::Symbol, text::source::Span, time::Duration};

/// The name of an application's Redis server, and the field of its events that names their key.
pub(crate) const REDIS: &str = "redis";
pub(crate) const REDIS_KEY: &str = "key";

/// A directed graph of components.
#[derive(Clone, Debug, Default)]
pub(crate) struct Architecture {
    pub(crate) components: Vec<Component>,
    pub(crate) links: Vec<Link>,
    /// For each deploy, the time at which its last restart is due, and its position in the scenario.
    pub(crate) deploys: Vec<(Duration, Span)>,
    pub(crate) caveats: Vec<Caveat>,
}

/// A setting that can explain a failure, if the story has its occasion at its component.
#[derive(Clone, Debug)]
pub(crate) struct Caveat {
    pub(crate) role: &'static str,
    pub(crate) occasion: Occasion,
    /// `None` if it can explain any failure.
    pub(crate) harm: Option<Harm>,
    /// A sentence with the setting and its consequence.
    pub(crate) text: String,
}

/// What happens at a component, from the most to the least telling.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Occasion {
    Event(EventKind),
    /// The clock of one of its nodes jumped.
    ClockJump,
    /// A crash or a pause.
    Outage,
    /// A handler failed.
    Failure,
    /// A handler received its event again.
    Redelivery,
    /// Two conflicting rows were inserted into this table.
    Inserts(Symbol),
    /// A plain read overlapped the write of another handler.
    Race,
    /// The story's handlers used it, or the witness cites it.
    Use,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Harm {
    Loss,
    Duplicate,
}

/// A box of the diagram.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Component {
    pub(crate) name: &'static str,
    pub(crate) kind: ComponentKind,
    /// The role of the nodes that run it: its own name, or for a topic that of its broker.
    pub(crate) role: &'static str,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ComponentKind {
    Gateway,
    Monitor,
    Service,
    Database,
    Cache,
    Lease,
    External,
    Relay,
    Connector,
    /// A broker without topics. Any other is drawn as its topics.
    Broker,
    Topic,
    Queue,
    View,
}

/// An arrow between two components, given by index.
#[derive(Clone, Debug)]
pub(crate) struct Link {
    pub(crate) from: usize,
    pub(crate) to: usize,
    pub(crate) kind: LinkKind,
    /// The operations or events that use it.
    pub(crate) names: Vec<&'static str>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum LinkKind {
    Call,
    Transaction,
    /// A service, relay or connector writes to a topic, or a relay or connector reads a database.
    Feed,
    Subscription,
    /// An external API calls a service back.
    Webhook,
}
