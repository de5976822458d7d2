//! Settings and topology of data synchronisation.
//!
//! ```text
//!   DataSync(way: Events, copies: 3, …)
//!
//!   owner · search · feed · analytics · broker · connector       the last two only if needed
//! ```
//!
//! The method is a single enum because its parameters depend on it: events have no interval.
//! `repair_every` is separate because a repair batch can accompany any method.
//!
//! Limits: three replicas at most.

use crate::protocols::{
    blocks::{
        broker::{self, GroupId, ProducerConfig, ProducerId, TopicId},
        database::Version,
    },
    prelude::*,
};
use serde::Deserialize;

use super::Schema;

crate::settings! {
    /// Settings of the protocol.
    #[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
    #[serde(default, deny_unknown_fields)]
    pub struct Config {
        /// How changes get from the owner to the replicas.
        pub way: SyncMethod = SyncMethod::Events,
        /// The number of services that keep a replica of the table: search, feed and analytics.
        pub copies: u16 = 1 => Bounds::from(1).to(COPY_NAMES.len() as i128),
        /// The interval of an additional full table scan, with which a replica repairs missed
        /// changes.
        pub repair_every: Option<Duration> = None,
        /// The maximum time that a transaction stays open. Each duration is chosen at random.
        pub think_max: Duration = Duration::ZERO,
        /// The first commit whose events use schema version 2.
        pub version_2_from: Option<u64> = None,
        /// The delay after boot until a replica can read schema version 2. By default it can from
        /// the start.
        pub copies_upgrade_after: Option<Duration> = None,
        /// The number of rows per page of a full table scan.
        pub page_rows: u16 = 100 => Bounds::from(1),
        /// The retry interval of the connector, and of a replica during a full table scan.
        pub ask_interval: Duration = Duration::from_millis(20) => Bounds::LONGER_THAN_NOTHING,
        /// Settings of the broker, its producers and its consumers.
        pub broker: broker::Settings = broker::Settings::default(),
    }

    /// How changes get from the owner to the replicas.
    #[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize)]
    #[serde(deny_unknown_fields)]
    #[doc(alias = "sync method")]
    #[serde(rename = "Way")]
    pub enum SyncMethod {
        /// The owner publishes an event for each change, and all replicas read the same stream.
        Events,
        /// A connector tails the log of the owner's database and publishes the changes.
        Capture,
        /// Each replica polls the owner's API for changed rows.
        Polling {
            /// The column that identifies changed rows.
            by: Column,
            /// The polling interval.
            every: Duration => Bounds::LONGER_THAN_NOTHING,
        },
        /// The owner sends each change to every replica, which has a queue of its own.
        Queue,
        /// Each replica periodically reads the whole table.
        Batch {
            /// The interval between batches.
            every: Duration => Bounds::LONGER_THAN_NOTHING,
        },
    }

    /// The column by which polling detects changed rows.
    #[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize)]
    #[serde(deny_unknown_fields)]
    pub enum Column {
        /// The owner's clock time when the statement wrote the row. Deleted rows have none.
        UpdatedAt,
        /// The number of the commit that wrote the row. Deleted rows leave numbered tombstones.
        Version,
    }
}

/// Alternative settings that the `why` command tries on a failed run.
pub(super) const ALTERNATIVES: &[Alternative] = &[
    Alternative { settings: &[("way", "Events")], called: "an event for each change" },
    Alternative { settings: &[("way", "Capture")], called: "log-based capture" },
    Alternative {
        settings: &[("way", "Polling(by: Version, every: \"20ms\")")],
        called: "polling by commit number",
    },
    Alternative {
        settings: &[("repair_every", "\"100ms\"")],
        called: "a periodic full scan that repairs the replicas",
    },
    Alternative { settings: &[("think_max", "\"0s\"")], called: "no slow transactions" },
];

pub(super) const OWNER: NodeId = NodeId(0);
/// The names of the services that keep a replica, starting at node 1.
const COPY_NAMES: [&str; 3] = ["search", "feed", "analytics"];

impl SyncMethod {
    pub(super) fn has_broker(self) -> bool {
        matches!(self, Self::Events | Self::Capture | Self::Queue)
    }
}

/// Values derived from the settings.
impl Config {
    /// Returns how often a replica reads the whole table.
    pub(super) fn full_scan_interval(&self) -> Option<Duration> {
        match self.way {
            SyncMethod::Batch { every } => Some(every),
            _ => self.repair_every,
        }
    }

    pub(super) fn schema(&self, version: Version) -> Schema {
        match self.version_2_from {
            Some(first) if first <= version.0 => Schema::Second,
            _ => Schema::First,
        }
    }

    pub(super) fn broker_node(&self) -> NodeId {
        NodeId(self.copies + 1)
    }

    pub(super) fn topology(&self) -> Vec<NodeSpec> {
        let mut nodes = vec![NodeSpec::new("owner", "owner").serving_clients()];
        let copies = COPY_NAMES.iter().take(self.copies.into());
        nodes.extend(copies.map(|name| NodeSpec::new(*name, "copy")));
        if self.way.has_broker() {
            nodes.push(NodeSpec::new("broker", "broker"));
        }
        if self.way == SyncMethod::Capture {
            nodes.push(NodeSpec::new("connector", "connector"));
        }
        nodes
    }
}

/// Parameters for producers and consumers.
impl Config {
    pub(super) fn producer_config(&self, me: NodeId) -> ProducerConfig<'_> {
        let producer = ProducerId(me.0.into());
        ProducerConfig { broker: self.broker_node(), producer, settings: &self.broker }
    }

    /// Returns the topics to publish to: one shared stream, or one queue per replica.
    pub(super) fn topics(&self) -> impl Iterator<Item = TopicId> + use<> {
        let queues = if self.way == SyncMethod::Queue { self.copies } else { 1 };
        (0..queues).map(TopicId)
    }

    /// Returns a replica's single-member consumer group and its topic.
    pub(super) fn subscription(&self, me: NodeId) -> (GroupId, TopicId) {
        let number = me.0 - 1;
        (GroupId(number), TopicId(if self.way == SyncMethod::Queue { number } else { 0 }))
    }

    /// Returns the settings that have no effect in this configuration.
    pub(super) fn unused_settings(&self) -> Vec<UnusedSetting> {
        let has_broker = self.way.has_broker();
        let no_events = "there are no events with `way: Polling` or `way: Batch`";
        let has_full_scans = self.full_scan_interval().is_some();
        let is_batch = matches!(self.way, SyncMethod::Batch { .. });
        let own = UnusedSetting::among(&[
            (
                is_batch,
                "repair_every",
                "with `way: Batch`, `every` sets the interval of full scans",
            ),
            (!has_broker, "version_2_from", no_events),
            (
                self.version_2_from.is_none(),
                "copies_upgrade_after",
                "the schema never changes without `version_2_from`",
            ),
            (
                !has_full_scans,
                "page_rows",
                "there are no full scans without `repair_every` or `way: Batch`",
            ),
            (
                !has_full_scans && self.way != SyncMethod::Capture,
                "ask_interval",
                "it applies only to `way: Capture`, `way: Batch` and `repair_every`",
            ),
        ]);
        let broker_unused = if has_broker { self.broker.idle() } else { Vec::new() };
        own.into_iter().chain(broker_unused.into_iter().map(|idle| idle.inside("broker"))).collect()
    }
}
