//! The settings of databases, brokers and connectors.
//!
//! ```text
//!   database ──change stream──▶ connector ──▶ broker
//!   standbys · failover         offsets       replicas · acks · topics
//! ```
//!
//! The values of the presets are in `presets.rs`.

use crate::{base::fields::NameMap, protocols::system::prelude::*};
use serde::Deserialize;

/// The shortest failure timeout. Heartbeats are sent four times as often.
const FAILOVER_MIN: Bounds = Bounds::from(20_000_000);

crate::settings! {
    /// A database: one primary that runs transactions, and its standbys.
    #[derive(Clone, Debug, Deserialize)]
    #[serde(default, deny_unknown_fields)]
    pub(crate) struct DatabaseSettings {
        /// A product whose defaults replace ours for the settings that are not written.
        pub(crate) preset: Option<DatabasePreset> = None,
        /// The isolation level. By default `ReadCommitted` with a `schema` or a preset, and
        /// otherwise `Serial`.
        pub(crate) isolation: Option<Isolation> = None,
        /// SQL that creates the tables of `Sql` actions, their indexes and their first rows.
        pub(crate) schema: Option<String> = None,
        /// Files of SQL that run before `schema`, such as the output of `pg_dump`. Their paths start
        /// at the scenario's folder, and stay inside its project.
        pub(crate) schema_files: Vec<Symbol> = Vec::new(),
        /// A session is reset when its other end has been unreachable for this long.
        pub(crate) keepalive: Duration = Duration::from_secs(10) => Bounds::LONGER_THAN_NOTHING,
        /// Resets a session that has sent no statement for this long, inside a transaction.
        pub(crate) idle_in_transaction_session_timeout: Option<Duration> = None => Bounds::LONGER_THAN_NOTHING,
        /// The primary refuses a session with SQLSTATE 53300 while this many are open.
        pub(crate) max_connections: Option<u32> = None => Bounds::from(1),
        /// Whether some seeds make another choice where PostgreSQL is free: in the order of rows, in
        /// a pause within a statement, in a false serialization failure, and in a deadlock's victim.
        pub(crate) random_choices: bool = true,
        /// The tables of the keyed actions. Their names are unique in the system.
        pub(crate) tables: NameMap<TableSettings> = NameMap::default(),
        /// The event streams, for event sourcing.
        pub(crate) streams: NameMap<StreamSettings> = NameMap::default(),
        /// The number of standbys.
        pub(crate) standbys: u16 = 0 => Bounds::NONE.to(4),
        /// The standbys that a commit waits for.
        pub(crate) replication: Replication = Replication::SemiSynchronous,
        /// Stops waiting for a standby that has not responded for this long. By default, commits
        /// block instead.
        pub(crate) degrade_after: Option<Duration> = None => Bounds::LONGER_THAN_NOTHING,
        /// Whether a standby replaces a failed primary.
        pub(crate) failover: Failover = Failover::After(Duration::from_secs(1)),
        /// Whether a connector's position in the change stream survives a failover.
        pub(crate) slots: Slots = Slots::Replicated,
        /// Whether a connector gets a commit only once the standbys that it waits for have it.
        pub(crate) decoding_waits: bool = true,
        /// Whether a new or restarted primary serves only once those standbys have its whole log.
        pub(crate) recovery_waits: bool = true,
        /// Whether a restarted standby serves reads only once it has reached its primary.
        pub(crate) standby_waits: bool = true,
        /// Restores a backup during the run.
        pub(crate) restore: Option<Restore> = None,
    }

    /// The isolation level of a database's transactions.
    #[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize)]
    pub(crate) enum Isolation {
        /// One transaction at a time.
        Serial,
        /// Each statement sees the commits before it. Writers wait for each other's rows.
        ReadCommitted,
        /// A transaction sees one snapshot, and fails if it writes a row that has changed since.
        RepeatableRead,
        /// Also fails on read/write dependencies, as PostgreSQL does.
        Serializable,
    }

    /// A database product.
    #[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize)]
    pub(crate) enum DatabasePreset {
        /// PostgreSQL 17: read committed, 100 connections, asynchronous standbys, no automatic failover,
        /// and local slots.
        PostgreSql,
    }

    /// A table of rows with one key field. Each row has a `version` that counts its writes.
    #[derive(Clone, Debug, Deserialize)]
    #[serde(deny_unknown_fields)]
    pub(crate) struct TableSettings {
        /// The field that identifies a row.
        pub(crate) key: Symbol,
        /// If given, every key has a row with these columns from the start.
        #[serde(default)]
        pub(crate) initial: Option<NameMap<Scalar>>,
    }

    /// Event streams, one per key. Reading one returns its version and its current state.
    #[derive(Clone, Debug, Deserialize)]
    #[serde(deny_unknown_fields)]
    pub(crate) struct StreamSettings {
        /// The field that identifies a stream.
        pub(crate) key: Symbol,
        /// The topic on which the appending service's outbox publishes the events.
        pub(crate) topic: Symbol,
        /// The state of a stream without events.
        #[serde(default)]
        pub(crate) initial: NameMap<Scalar>,
    }

    /// The standbys that must have a transaction before it is acknowledged.
    #[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize)]
    pub(crate) enum Replication {
        /// None: a failover can lose acknowledged transactions.
        Asynchronous,
        /// Any one.
        SemiSynchronous,
        /// All of them.
        Synchronous,
    }

    /// The reaction to a failed primary or leader.
    #[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize)]
    pub(crate) enum Failover {
        /// Waits for it to return.
        Never,
        /// The monitor elects another after this long without a heartbeat.
        After(Duration => FAILOVER_MIN),
    }

    /// The location of a connector's replication slot.
    #[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize)]
    pub(crate) enum Slots {
        /// Only on the primary. After a failover or a restore, the changes that were not yet read
        /// are a gap.
        Local,
        /// On the standbys too.
        Replicated,
    }

    /// A restore from a backup, which discards all later transactions.
    #[derive(Clone, Copy, Debug, Deserialize)]
    #[serde(deny_unknown_fields)]
    pub(crate) struct Restore {
        /// The time at which the backup was taken.
        pub(crate) backup: Duration,
        /// The time at which it is restored.
        pub(crate) at: Duration,
    }

    /// A message broker. One leader serves all partitions and coordinates the consumer groups.
    #[derive(Clone, Debug, Deserialize)]
    #[serde(default, deny_unknown_fields)]
    pub(crate) struct BrokerSettings {
        /// A product whose defaults replace ours for the settings that are not written.
        pub(crate) preset: Option<BrokerPreset> = None,
        /// The topics. Their names are unique in the system.
        pub(crate) topics: NameMap<TopicSettings> = NameMap::default(),
        /// The number of replicas, including the leader.
        pub(crate) replicas: u16 = 1 => Bounds::from(1).to(5),
        /// The replicas that must have an event before the producer is acknowledged.
        pub(crate) acks: Acks = Acks::All,
        /// Replicas acknowledge an event at once, and sync it this much later. By default they sync
        /// first.
        pub(crate) sync_after: Option<Duration> = None => Bounds::LONGER_THAN_NOTHING,
        /// The smallest in-sync set with which events are committed. By default, a majority.
        pub(crate) min_in_sync: Option<u16> = None => Bounds::from(1),
        /// A replica that has not responded for this long leaves the in-sync set.
        pub(crate) lag_max: Duration = Duration::from_millis(500) => Bounds::LONGER_THAN_NOTHING,
        /// Whether a replica outside the in-sync set is elected when none inside it responds.
        pub(crate) unclean_election: bool = false,
        /// Whether another replica replaces a failed leader.
        pub(crate) failover: Failover = Failover::After(Duration::from_secs(1)),
        /// Whether the broker recognizes a producer's retries, until the producer restarts.
        pub(crate) idempotent_producers: bool = true,
        /// Deletes the offsets of a consumer group that has had no member for this long.
        pub(crate) offset_retention: Option<Duration> = None => Bounds::LONGER_THAN_NOTHING,
        /// Deletes events of this age, whether or not they were consumed.
        pub(crate) retention: Option<Duration> = None => Bounds::LONGER_THAN_NOTHING,
    }

    /// A broker product.
    #[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize)]
    pub(crate) enum BrokerPreset {
        /// Apache Kafka 4: one in-sync replica suffices, it acknowledges before it syncs, and events
        /// and offsets last seven days.
        Kafka,
    }

    /// The acknowledgement that a producer waits for.
    #[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize)]
    pub(crate) enum Acks {
        /// The leader has the event.
        Leader,
        /// All in-sync replicas have it.
        All,
    }

    /// A topic. Events are ordered within a partition.
    #[derive(Clone, Debug, Deserialize)]
    #[serde(default, deny_unknown_fields)]
    pub(crate) struct TopicSettings {
        /// The number of partitions.
        pub(crate) partitions: u16 = 1 => Bounds::from(1).to(64),
        /// The field that selects the partition. Without one, events are spread at random.
        pub(crate) key: Option<Symbol> = None,
    }

    /// A connector that tails a database's log. It also publishes the outboxes that name it.
    #[derive(Clone, Debug, Deserialize)]
    #[serde(default, deny_unknown_fields)]
    pub(crate) struct ConnectorSettings {
        /// A product whose defaults replace ours for the settings that are not written.
        pub(crate) preset: Option<ConnectorPreset> = None,
        /// The topic of each captured table. Its events are `Inserted`, `Updated` and `Deleted`.
        pub(crate) tables: NameMap<Symbol> = NameMap::default(),
        /// The delay before the connector stores its position. A restart repeats everything since.
        pub(crate) offset_flush: Duration = Duration::from_secs(1),
        /// The reaction when its slot is lost or the database has gone back in time.
        pub(crate) on_gap: OnGap = OnGap::Snapshot,
    }

    /// A connector product.
    #[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize)]
    pub(crate) enum ConnectorPreset {
        /// Debezium for PostgreSQL on Kafka Connect: flushes once a minute, and creates a missing
        /// slot without a new snapshot.
        Debezium,
    }

    /// A connector's reaction to a gap in the change stream.
    #[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize)]
    pub(crate) enum OnGap {
        /// Does not notice, and skips the changes in the gap.
        Skip,
        /// Stops, for an operator to decide.
        Stop,
        /// Publishes the current rows and the whole outbox again.
        Snapshot,
    }
}

impl DatabaseSettings {
    pub(crate) fn has_schema(&self) -> bool {
        self.schema.is_some() || !self.schema_files.is_empty()
    }

    /// Returns whether each statement is a round trip, so that transactions can hold locks.
    pub(crate) fn has_sessions(&self) -> bool {
        self.has_schema() || self.isolation != Some(Isolation::Serial)
    }

    /// Returns whether a deleted row leaves only its key in the log, and no version.
    pub(crate) fn is_postgresql(&self) -> bool {
        self.preset == Some(DatabasePreset::PostgreSql) && self.has_sessions()
    }
}
