//! Network links and partitions.
//!
//! ```text
//!   send ──▶ DeliveryPlan { lost │ copies with latencies }     keyed by (link, label, topic, attempt)
//!   arrival ──▶ is the link partitioned now? ──▶ deliver, hold or drop
//! ```
//!
//! Loss, duplication and latency are drawn at send time. Partitions are checked on arrival, so they
//! also block messages in flight, without per-link queues or a search of pending messages.
//! Reordering results from independent latencies, unless the link is FIFO.
//!
//! Links have one default configuration and a short sorted list of overrides; a dense table would
//! need a hundred million entries for ten thousand nodes. A message label may have its own latency,
//! since a write to a slow disk takes longer than a read and published models give a distribution
//! per leg.
//!
//! Limits: bandwidth is not modelled. Only a protocol that asks for `tcp` has connections.

pub mod latency;
mod sending;
pub(crate) mod tcp;

use super::{network::latency::LatencyState, sim::random_source::RandomSource};
use crate::{
    base::{draws::DrawKey, order::Order as _, sampler::Sampler},
    engine::prelude::*,
};
use std::collections::BTreeMap;

/// The network address of a node or client. Nodes are numbered first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Default)]
pub struct Endpoint(pub u16);

impl From<NodeId> for Endpoint {
    #[inline]
    fn from(node: NodeId) -> Self {
        Self(node.0)
    }
}

/// The latency and failure model of one directed link.
#[derive(Clone, Debug)]
pub struct Link {
    /// The latency distribution for message types that have none of their own.
    pub latency: Sampler,
    /// A fixed delay added to every message, such as the distance to another site.
    pub distance: Duration,
    /// The probability that a message is lost.
    pub loss: Probability,
    /// The probability that a message is duplicated.
    pub duplication: Probability,
    /// The probability that a message is corrupted, and dropped by the receiver's checksum.
    pub corruption: Probability,
    /// The probability that a message is delivered again much later.
    pub replay: Probability,
    /// The delay of such a replay.
    pub replay_after: Sampler,
    /// Whether the link preserves message order.
    pub order: LinkOrder,
}

impl Link {
    /// Returns whether the arrival time depends only on the latency.
    fn is_simple(&self) -> bool {
        self.distance.is_zero() && self.order == LinkOrder::Independent
    }
}

/// Whether messages on a link may overtake each other.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Default)]
pub enum LinkOrder {
    /// Latencies are independent, so messages may be reordered.
    #[default]
    Independent,
    /// Messages arrive in send order.
    Fifo,
}

/// The reason that a message was not delivered.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum LossReason {
    /// The link dropped the message.
    Dropped,
    /// The checksum detected corruption.
    Corrupt,
    /// The link was partitioned on arrival.
    #[doc(alias = "partition")]
    Cut,
    /// The receiver was down, or crashed before handling the message.
    Dead,
    /// The receiver's inbox was full.
    Overflow,
}

/// The random delivery outcome of one message. Each property has its own random value, so enabling
/// loss does not change any latency.
#[derive(Clone, Copy, Debug)]
pub struct DeliveryPlan {
    /// The reason for the loss; `None` if the message is delivered.
    pub lost: Option<LossReason>,
    /// The latency of the original message.
    pub latency: Duration,
    /// The latency of the duplicate, if any.
    pub copy: Option<Duration>,
    /// The delay of the replay, if any.
    pub replay: Option<Duration>,
}

/// An active partition between groups of endpoints.
#[derive(Clone, Debug)]
pub struct ActivePartition {
    /// The id by which the end event refers to this partition.
    pub id: u32,
    /// The index of the fault rule that injected it.
    pub rule: u16,
    /// The group of each endpoint; `u8::MAX` for an unaffected endpoint.
    pub groups: Vec<u8>,
    /// The blocked directions.
    pub direction: PartitionDirection,
    /// Whether blocked messages are dropped or held.
    pub held: PartitionMode,
    /// The time at which the partition ends.
    pub until: Time,
}

/// The directions that a partition blocks.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum PartitionDirection {
    /// Between any two groups.
    Both,
    /// From the first group to the others, but not back.
    OneWay,
}

crate::settings! {
    /// The treatment of messages that a partition blocks.
    #[derive(Clone, Copy, Debug, PartialEq, Eq, Default, serde::Deserialize, serde::Serialize)]
    #[serde(deny_unknown_fields)]
    #[serde(rename = "Held")]
    pub enum PartitionMode {
        /// Blocked messages are lost.
        #[default]
        Drop,
        /// Blocked messages are delivered when the partition is due to end. This tests a protocol
        /// harder than dropping them.
        Hold,
    }
}

/// A temporary latency increase on some links.
#[derive(Clone, Debug)]
pub struct LinkSlowdown {
    /// The id by which the end event refers to this slowdown.
    pub id: u32,
    /// The index of the fault rule that injected it.
    pub rule: u16,
    /// The senders; empty for all.
    pub from: Vec<Endpoint>,
    /// The receivers; empty for all.
    pub to: Vec<Endpoint>,
    /// The latency multiplier.
    pub factor: u32,
}

/// All links and their active faults.
#[derive(Clone, Debug)]
pub struct Network {
    /// The default link between nodes.
    default: Link,
    /// The link between clients and nodes.
    client: Link,
    /// Per-link overrides, sorted by endpoints.
    overrides: Vec<((Endpoint, Endpoint), Link)>,
    /// Latency overrides between nodes, by message type; empty if there are none.
    by_label: Vec<Option<Sampler>>,
    /// Whether all links between nodes are identical, unordered and without a fixed delay.
    uniform: bool,
    nodes: u16,
    partitions: Vec<ActivePartition>,
    slowdowns: Vec<LinkSlowdown>,
    /// The nodes repaired for the final fault-free period. No partition separates them.
    healed: NodeSet,
    /// The latest arrival time on each FIFO link, sorted by link.
    fifo_arrivals: Vec<((Endpoint, Endpoint), Time)>,
    /// The connections of which a message was lost or held, by their callers.
    stalls: BTreeMap<(NodeId, tcp::Connection), tcp::Stall>,
    /// The id of the latest partition or slowdown.
    last_fault_id: u32,
    latency_state: LatencyState,
    /// Whether swarm testing enables loss and duplication for this seed.
    lossy: bool,
    duplicating: bool,
}

impl Network {
    pub(super) fn new(nodes: u16, setup: &RunSetup) -> Self {
        let mut overrides = setup.links.clone();
        overrides.order_by_key(|entry| entry.0);
        Self {
            uniform: overrides.is_empty() && setup.by_label.is_empty() && setup.link.is_simple(),
            default: setup.link.clone(),
            client: setup.client_link.clone(),
            overrides,
            by_label: setup.by_label.clone(),
            nodes,
            partitions: Vec::new(),
            slowdowns: Vec::new(),
            healed: NodeSet::EMPTY,
            fifo_arrivals: Vec::new(),
            stalls: BTreeMap::new(),
            last_fault_id: 0,
            latency_state: LatencyState::new(setup),
            lossy: true,
            duplicating: true,
        }
    }

    /// Clears all faults and draws the latency model for a new seed.
    pub(super) fn reset(&mut self, setup: &RunSetup, random: &RandomSource) {
        self.partitions.clear();
        self.slowdowns.clear();
        self.fifo_arrivals.clear();
        self.stalls.clear();
        (self.healed, self.last_fault_id) = (NodeSet::EMPTY, 0);
        (self.lossy, self.duplicating) = (true, true);
        let nodes = &random.name_hashes()[..usize::from(self.nodes)];
        self.latency_state.reset(setup, random.draws(), nodes);
    }

    /// Enables or disables the links' configured loss and duplication for this run.
    pub(super) fn select_link_faults(&mut self, lossy: bool, duplicating: bool) {
        (self.lossy, self.duplicating) = (lossy, duplicating);
    }

    /// Starts the partition that `make` builds from a new id. Returns the id.
    pub(super) fn start_partition(&mut self, make: impl FnOnce(u32) -> ActivePartition) -> u32 {
        self.last_fault_id += 1;
        self.partitions.push(make(self.last_fault_id));
        self.last_fault_id
    }

    /// Multiplies the latency of some links. Returns the slowdown's id.
    pub(super) fn start_slowdown(
        &mut self,
        rule: u16,
        from: &[NodeId],
        to: &[NodeId],
        factor: u32,
    ) -> u32 {
        self.last_fault_id += 1;
        let id = self.last_fault_id;
        let endpoints = |nodes: &[NodeId]| nodes.iter().copied().map(Endpoint::from).collect();
        let from = endpoints(from);
        let to = endpoints(to);
        self.slowdowns.push(LinkSlowdown { id, rule, from, to, factor });
        id
    }

    /// Ends a partition or a slowdown. Returns whether it was a partition.
    pub(super) fn end_fault(&mut self, id: u32) -> bool {
        let before = self.partitions.len();
        self.partitions.retain(|partition| partition.id != id);
        self.slowdowns.retain(|slowdown| slowdown.id != id);
        self.partitions.len() < before
    }

    /// Reconnects the `healed` nodes to each other. Between all others, partitions become
    /// permanent.
    pub(super) fn heal(&mut self, healed: NodeSet) {
        self.healed = healed;
        self.partitions.iter_mut().for_each(|partition| partition.until = Time::MAX);
    }

    pub(super) fn is_healed(&self, node: NodeId) -> bool {
        self.healed.contains(node)
    }

    pub(super) fn partitions(&self) -> &[ActivePartition] {
        &self.partitions
    }

    /// Returns whether a partition or a slowdown affects a link of the node.
    pub(super) fn has_link_fault_at(&self, node: NodeId) -> bool {
        let endpoint = Endpoint::from(node);
        let includes = |side: &[Endpoint]| side.is_empty() || side.contains(&endpoint);
        let is_on_a_side = |partition: &ActivePartition| {
            partition.groups.get(usize::from(node.0)).is_some_and(|group| *group != u8::MAX)
        };
        self.partitions.iter().any(is_on_a_side)
            || self.slowdowns.iter().any(|it| includes(&it.from) || includes(&it.to))
    }

    /// Returns whether any partition or slowdown is active.
    pub(super) fn has_link_faults(&self) -> bool {
        !(self.partitions.is_empty() && self.slowdowns.is_empty())
    }

    pub(super) fn assert_invariants(&self) {
        assert!(self.partitions.is_sorted_by(|a, b| a.id < b.id), "partition ids are unique");
        assert!(self.slowdowns.is_sorted_by(|a, b| a.id < b.id), "slowdown ids are unique");
        assert!(self.fifo_arrivals.is_sorted_by(|a, b| a.0 < b.0), "FIFO links are sorted");
    }

    /// Returns a link and its index in the latency model's samplers.
    #[inline]
    fn link(&self, from: Endpoint, to: Endpoint) -> (&Link, usize) {
        if from.0 >= self.nodes || to.0 >= self.nodes {
            return (&self.client, 1);
        }
        if self.overrides.is_empty() {
            return (&self.default, 0);
        }
        match self.overrides.binary_search_by_key(&(from, to), |entry| entry.0) {
            Ok(found) => (&self.overrides[found].1, 2 + found),
            Err(_) => (&self.default, 0),
        }
    }

    /// Fast path: returns the arrival time of a message between nodes, or `None` if it needs
    /// [`Network::plan_delivery`].
    #[inline(always)]
    pub(super) fn fast_path_arrival(
        &self,
        endpoints: (Endpoint, Endpoint),
        now: Time,
        key: DrawKey,
        attempt: u32,
    ) -> Option<Time> {
        let link = &self.default;
        let may_happen = |chance: Probability, index| {
            chance != Probability::NEVER && key.word(attempt, index) <= chance.as_word()
        };
        let needs_plan = !(self.uniform && self.slowdowns.is_empty())
            || self.lossy && may_happen(link.loss, 1)
            || self.duplicating && (may_happen(link.duplication, 2) || may_happen(link.replay, 5))
            || may_happen(link.corruption, 4)
            || may_happen(self.latency_state.late_probability, 7);
        if needs_plan {
            return None;
        }
        let at = now + self.latency(&link.latency, 0, key.word(attempt, 0));
        Some(self.latency_state.after_stalls(endpoints.0, endpoints.1, at))
    }

    /// Draws a message's random loss, latency and duplicates. `label` is the message type, or
    /// `None` for client traffic.
    #[inline]
    pub(super) fn plan_delivery(
        &self,
        endpoints: (Endpoint, Endpoint),
        label: Option<u16>,
        key: DrawKey,
        attempt: u32,
    ) -> DeliveryPlan {
        let (link, link_index) = self.link(endpoints.0, endpoints.1);
        let distribution = self.latency_distribution(link, label);
        let draw_latency = |index| {
            self.latency(distribution, link_index, key.word(attempt, index)) + link.distance
        };
        let happens = |on, chance, index| on && happens(chance, key, attempt, index);
        let lost = if happens(self.lossy, link.loss, 1) {
            Some(LossReason::Dropped)
        } else if happens(true, link.corruption, 4) {
            Some(LossReason::Corrupt)
        } else {
            None
        };
        let copy = happens(self.duplicating, link.duplication, 2).then(|| draw_latency(3));
        let replay = happens(self.duplicating, link.replay, 5)
            .then(|| link.replay_after.sample(key.word(attempt, 6)));
        let mut plan = DeliveryPlan { lost, latency: draw_latency(0), copy, replay };
        self.maybe_make_late(&mut plan, link_index, key, attempt);
        plan
    }

    /// Returns the latency distribution configured for this message type, falling back to the
    /// link's.
    #[inline]
    fn latency_distribution<'l>(&'l self, link: &'l Link, label: Option<u16>) -> &'l Sampler {
        let of_label = label.and_then(|label| self.by_label.get(usize::from(label))?.as_ref());
        of_label.unwrap_or(&link.latency)
    }

    /// Draws the latency of an injected duplicate (numbered from 0), independently of later
    /// attempts.
    pub(super) fn copy_latency(
        &self,
        endpoints: (Endpoint, Endpoint),
        label: u16,
        key: DrawKey,
        attempt: u32,
        copy: u32,
    ) -> Duration {
        const ATTEMPTS_MAX: u32 = 1 << 20;
        let random = key.word(attempt + (copy + 1) * ATTEMPTS_MAX, 0);
        let (link, link_index) = self.link(endpoints.0, endpoints.1);
        self.latency(self.latency_distribution(link, Some(label)), link_index, random)
            + link.distance
    }

    /// Returns whether a link preserves message order.
    pub(super) fn order(&self, from: Endpoint, to: Endpoint) -> LinkOrder {
        self.link(from, to).0.order
    }

    /// Delays an arrival on a FIFO link so that it does not precede earlier messages.
    pub(super) fn enforce_fifo(&mut self, from: Endpoint, to: Endpoint, at: Time) -> Time {
        match self.fifo_arrivals.binary_search_by_key(&(from, to), |entry| entry.0) {
            Ok(found) => {
                let latest = &mut self.fifo_arrivals[found].1;
                *latest = at.max(*latest);
                *latest
            }
            Err(index) => {
                self.fifo_arrivals.insert(index, ((from, to), at));
                at
            }
        }
    }

    /// Returns a link's active latency multiplier and the fault rule that injected it.
    pub(super) fn slowdown(&self, from: Endpoint, to: Endpoint) -> Option<(u32, u16)> {
        let includes = |endpoints: &[Endpoint], endpoint| {
            endpoints.is_empty() || endpoints.contains(&endpoint)
        };
        let slow =
            self.slowdowns.iter().find(|s| includes(&s.from, from) && includes(&s.to, to))?;
        (!self.both_healed(from, to)).then_some((slow.factor, slow.rule))
    }

    fn both_healed(&self, from: Endpoint, to: Endpoint) -> bool {
        let healed = |endpoint: Endpoint| {
            endpoint.0 >= self.nodes || self.healed.contains(NodeId(endpoint.0))
        };
        !self.healed.is_empty() && healed(from) && healed(to)
    }

    /// Returns whether no partition is active.
    #[inline]
    pub(super) fn is_unpartitioned(&self) -> bool {
        self.partitions.is_empty()
    }

    /// Returns the partition that blocks a link, if any.
    #[inline]
    pub(super) fn partition_between(
        &self,
        from: Endpoint,
        to: Endpoint,
    ) -> Option<&ActivePartition> {
        if self.partitions.is_empty() {
            return None;
        }
        self.partitions
            .iter()
            .find(|partition| partition.blocks(from, to))
            .filter(|_| !self.both_healed(from, to))
    }
}

/// Draws whether an event occurs for a message. Skips the draw if the probability is zero.
#[inline]
fn happens(chance: Probability, key: DrawKey, attempt: u32, index: u32) -> bool {
    chance != Probability::NEVER && chance.happens(key.word(attempt, index))
}

impl ActivePartition {
    fn blocks(&self, from: Endpoint, to: Endpoint) -> bool {
        let group = |endpoint: Endpoint| {
            self.groups.get(usize::from(endpoint.0)).copied().unwrap_or(u8::MAX)
        };
        let from = group(from);
        let to = group(to);
        match self.direction {
            _ if from == u8::MAX || to == u8::MAX || from == to => false,
            PartitionDirection::Both => true,
            PartitionDirection::OneWay => from == 0,
        }
    }
}
