//! Settings and topology of change data capture.
//!
//! ```text
//!   Cdc(capture: Log, rows: 8, replicas: 2, broker: (partitions: 2), reader: KnowsBoth, …)
//!
//!   key ──▶ replica: key mod replicas ──▶ partition of its topic: (key / replicas) mod partitions
//! ```
//!
//! Each replica has its own topic and stores only that topic's rows. A consumer group on a shared
//! topic would not work: a replica that took over a partition would lack the rows applied by its
//! previous owner.
//!
//! Limits: rows are never rebalanced between replicas.

use crate::{
    base::settings::Described as _,
    protocols::{
        blocks::{
            broker::{self, GroupId, Partition, ProducerConfig, ProducerId, TopicId},
            database,
        },
        prelude::*,
    },
};
use serde::{Deserialize, Serialize};

crate::settings! {
    /// Settings of the protocol.
    #[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
    #[serde(default, deny_unknown_fields)]
    pub struct Config {
        /// The number of rows in the table before capture starts. Their keys count from 0.
        pub rows: u32 = 0 => Bounds::NONE.to(ROWS_MAX as i128),
        /// The maximum time that a transaction stays open. Each duration is chosen at random.
        pub think_max: Duration = Duration::ZERO,
        /// The retention policy of the database's change log.
        pub retention: database::Retention = database::Retention::UntilTruncated,
        /// The delay between the source's boot and a schema change. By default there is no change.
        pub alter_at: Option<Duration> = None,
        /// How changes are detected.
        pub capture: Capture = Capture::Log,
        /// How changes are assigned to broker partitions.
        pub partition_by: PartitionBy = PartitionBy::OwnKey,
        /// The connector's behaviour if log entries that it needs were deleted.
        pub if_gone: OnTruncatedLog = OnTruncatedLog::Stop,
        /// The maximum number of commits or rows in one response from the source.
        pub batch_max: u16 = 16 => Bounds::from(1),
        /// The number of keys in one snapshot chunk.
        pub chunk_keys: u32 = 4 => Bounds::from(1),
        /// How long the connector waits before it repeats a request.
        pub ask_interval: Duration = Duration::from_millis(20) => Bounds::LONGER_THAN_NOTHING,
        /// The number of replicas across which the rows are sharded.
        pub replicas: u16 = 1 => Bounds::from(1),
        /// How replicas handle events in the new schema.
        pub reader: SchemaHandling = SchemaHandling::KnowsBoth,
        /// Settings of the broker, its producer and its consumers.
        pub broker: broker::Settings = broker::Settings::default(),
    }

    /// How changes are detected.
    #[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize)]
    #[serde(deny_unknown_fields)]
    pub enum Capture {
        /// Tail the database's log.
        Log,
        /// Poll the table for changed rows.
        Polling {
            /// The column that identifies changed rows.
            by: Column,
            /// The polling interval.
            every: Duration => Bounds::LONGER_THAN_NOTHING,
        },
    }

    /// The column by which polling detects changed rows.
    #[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
    #[serde(deny_unknown_fields)]
    pub enum Column {
        /// The source's clock time when the statement wrote the row.
        UpdatedAt,
        /// The number of the commit that wrote the row.
        Version,
    }

    /// How changes are assigned to broker partitions.
    #[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize)]
    #[serde(deny_unknown_fields)]
    pub enum PartitionBy {
        /// Each changed row goes to the partition of its own key.
        OwnKey,
        /// A whole commit goes to the partition of its first non-deleted key, as with connectors
        /// that publish before and after images.
        NewKey,
        /// Whole commits are distributed round-robin.
        Commit,
    }

    /// The connector's behaviour if log entries that it needs were deleted.
    #[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize)]
    #[serde(deny_unknown_fields)]
    #[serde(rename = "IfGone")]
    pub enum OnTruncatedLog {
        /// Stop and wait for an operator.
        Stop,
        /// Resume at the oldest retained entry.
        SkipAhead,
    }

    /// How a replica handles events in the new schema.
    #[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize)]
    #[serde(deny_unknown_fields)]
    #[serde(rename = "Reader")]
    pub enum SchemaHandling {
        /// Decode both the old and the new schema.
        KnowsBoth,
        /// Block at the first event in the new schema.
        Waits,
        /// Skip events in the new schema.
        Skips,
        /// Decode all events with the old schema.
        Guesses,
    }
}

/// Alternative settings that the `why` command tries on a failed run.
pub(super) const ALTERNATIVES: &[Alternative] = &[
    Alternative { settings: &[("capture", "Log")], called: "log-based capture" },
    Alternative { settings: &[("think_max", "\"0s\"")], called: "no slow transactions" },
    Alternative {
        settings: &[("retention", "UntilTruncated")],
        called: "log retention until the connector has read it",
    },
    Alternative {
        settings: &[("reader", "KnowsBoth")],
        called: "replicas that decode both schemas",
    },
    Alternative {
        settings: &[("partition_by", "OwnKey")],
        called: "each change partitioned by its own key",
    },
    Alternative {
        settings: &[("broker.partitions", "1"), ("replicas", "1")],
        called: "one partition for all keys",
    },
    Alternative {
        settings: &[("broker.unread", "Keep")],
        called: "a broker that retains unread events",
    },
];

pub(super) const SOURCE: NodeId = NodeId(0);
pub(super) const CONNECTOR: NodeId = NodeId(1);
pub(super) const BROKER: NodeId = NodeId(2);
/// The node of the first replica.
pub(super) const FIRST_REPLICA: u16 = 3;

const ROWS_MAX: u32 = 10_000;

/// Values derived from the settings.
impl Config {
    /// Returns the connector's retry interval, or its polling interval in polling mode.
    pub(super) fn request_interval(&self) -> Duration {
        match self.capture {
            Capture::Log => self.ask_interval,
            Capture::Polling { every, .. } => every,
        }
    }

    /// Returns the effective log retention. Polling does not need the log.
    pub(super) fn retention(&self) -> database::Retention {
        match self.capture {
            Capture::Log => self.retention,
            Capture::Polling { .. } => database::Retention::Nothing,
        }
    }

    /// Maps a key to its fixed partition.
    pub(super) fn partition(&self, key: u32) -> Partition {
        let replicas = u32::from(self.replicas);
        let topic = TopicId((key % replicas) as u16);
        self.broker.partition(topic, u64::from(key / replicas))
    }

    pub(super) fn producer_config(&self) -> ProducerConfig<'_> {
        let producer = ProducerId(CONNECTOR.0.into());
        ProducerConfig { broker: BROKER, producer, settings: &self.broker }
    }

    /// Returns a replica's single-member consumer group and its topic.
    pub(super) fn subscription(me: NodeId) -> (GroupId, TopicId) {
        let number = me.0 - FIRST_REPLICA;
        (GroupId(number), TopicId(number))
    }

    pub(super) fn topology(&self) -> Vec<NodeSpec> {
        let fixed = [
            NodeSpec::new("source", "source").serving_clients(),
            NodeSpec::new("connector", "connector"),
            NodeSpec::new("broker", "broker"),
        ];
        let name = |nth: u16| if nth == 1 { "replica".into() } else { format!("replica{nth}") };
        let replicas = (1..=self.replicas).map(|nth| NodeSpec::new(name(nth), "replica"));
        fixed.into_iter().chain(replicas).collect()
    }

    /// Returns the settings that have no effect in this configuration.
    pub(super) fn unused_settings(&self) -> Vec<UnusedSetting> {
        let is_polling = matches!(self.capture, Capture::Polling { .. });
        let no_log = "the connector does not read the log with `capture: Polling`";
        let own = UnusedSetting::among(&[
            (self.alter_at.is_none(), "reader", "the schema never changes without `alter_at`"),
            (is_polling, "retention", no_log),
            (is_polling, "if_gone", no_log),
            (
                is_polling,
                "ask_interval",
                "with `capture: Polling`, `every` sets the request interval",
            ),
        ]);
        let broker_unused = self.broker.idle().into_iter().map(|idle| idle.inside("broker"));
        own.into_iter().chain(broker_unused).collect()
    }

    pub(super) fn validate(&self) -> Vec<BadSetting> {
        let rules = [
            (
                self.partition_by == PartitionBy::Commit && self.replicas > 1,
                "partition_by",
                "`partition_by: Commit` requires `replicas: 1`, because otherwise no replica \
                 receives all changes of a key",
            ),
            (
                self.capture == Capture::Log && self.retention == database::Retention::Nothing,
                "retention",
                "`capture: Log` cannot read a log with `retention: Nothing`: write \
                 `UntilTruncated` or `Last(n)`",
            ),
        ];
        let bad = rules.into_iter().filter(|(bad, ..)| *bad);
        let bad = bad.map(|(_, field, reason)| BadSetting { field, reason: reason.to_owned() });
        self.refused().into_iter().chain(self.broker.validate("broker")).chain(bad).collect()
    }
}
