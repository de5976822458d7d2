//! The requests, responses and log entries of a broker.
//!
//! Producers send queues the same `Produce`.

use crate::{
    base::debug_text::debug_text,
    protocols::system::{
        mechanisms::replicated_log::Position,
        model::values::{Event, Shared},
        prelude::*,
    },
};
use serde::{Deserialize, Serialize};
use std::fmt;

/// A request to append events atomically.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Produce {
    pub(crate) events: List<Shared<Event>>,
    /// Whether a handler publishes them itself, so that no commit has reported them.
    pub(crate) is_direct: bool,
    /// The intent of the write that they announce, if it has not committed. Only `EndToEnd` uses it.
    #[serde(skip_serializing)]
    pub(crate) announces: Option<u64>,
    /// The time before a queue delivers them.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) delay: Option<Duration>,
}

impl fmt::Debug for Produce {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.events.as_slice() {
            [first, _, _, ..] => write!(f, "{} events from {first:?}", self.events.len()),
            few => few.fmt(f),
        }
    }
}

/// An entry of a broker's log.
#[derive(Clone, Serialize)]
pub(crate) enum Entry {
    TermStart,
    Events {
        batch: Produce,
        at: Time,
        request: (NodeId, CallId),
    },
    /// The new state of the consumer group of this subscription.
    Group(u16, GroupState),
}

debug_text!(Entry {
    Self::TermStart => "TermStart";
    Self::Events { batch, at, request } => "Events({batch:?}, at {at:?}, request {request:?})";
    Self::Group(subscription, state) => "Group(subscription {subscription:?}, {state:?})";
});

/// A consumer's heartbeat, offset commit and fetch, in one request.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Poll {
    pub(crate) subscription: u16,
    /// The end of the log in the last response.
    pub(crate) seen: Position,
    pub(crate) claims: List<Claim>,
    /// Whether the member leaves the group, once its offsets are stored.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub(crate) is_leaving: bool,
}

debug_text!(Poll {
    Self { subscription, claims, is_leaving: true, .. } =>
        "(subscription {subscription:?}, {claims:?}, leaves the group)";
    Self { subscription, seen, claims, .. } =>
        "(subscription {subscription:?}, {claims:?}, log end {seen:?})";
});

/// A partition that a consumer claims.
#[derive(Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Claim {
    pub(crate) partition: u16,
    pub(crate) holding: Holding,
    /// The offset to commit.
    pub(crate) commit: Option<u32>,
}

debug_text!(Claim {
    Self { partition, holding, commit } =>
        "(partition {partition:?}, {holding:?}, commit offset {commit:?})";
});

#[derive(Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum Holding {
    /// The consumer wants the events from this offset on.
    Fetching(u32),
    /// Its buffer is full; it will continue at this offset.
    Full(u32),
    /// It has lost the partition, but a handler is still running.
    Revoking,
    Released,
}

debug_text!(Holding {
    Self::Fetching(offset) => "Fetching(offset {offset:?})";
    Self::Full(offset) => "Full(offset {offset:?})";
    Self::Revoking => "Revoking";
    Self::Released => "Released";
});

/// A partition that the consumer owns, and its events from offset `first` on.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Batch {
    pub(crate) partition: u16,
    /// Whether the partition was just granted, so that earlier fetches are void.
    pub(crate) is_new: bool,
    pub(crate) first: u32,
    pub(crate) events: List<Shared<Event>>,
}

impl std::fmt::Debug for Batch {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "partition {}: {} from offset {}", self.partition, self.events.len(), self.first)
    }
}

/// The owner and the committed offset of each partition.
#[derive(Clone, Default, PartialEq, Eq, Serialize)]
pub(crate) struct GroupState(pub(crate) List<(Option<NodeId>, Option<u32>)>);

debug_text!(GroupState {
    Self(partitions) =>
        "{}", listed(partitions, |(owner, offset)| format!("(owner {owner:?}, offset {offset:?})"));
});

impl GroupState {
    /// Returns the sum of the committed offsets.
    pub(crate) fn consumed(&self) -> u32 {
        self.0.iter().filter_map(|(_, offset)| *offset).sum()
    }

    pub(crate) fn is_expired(&self) -> bool {
        self.0.iter().all(|partition| *partition == (None, None))
    }
}
