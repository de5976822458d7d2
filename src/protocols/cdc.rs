//! Change data capture: replicates a table by tailing its database's log.
//!
//! ```text
//!  client    source              connector            broker             replica
//!    ├─ Write ─▶│                    │                   │                   │
//!    │          ● force Committed    │                   │                   │
//!    │◀─ Done ──┤◀──────────── Tail ─┤ after the offset  │                   │
//!    │          ├─ Changes ─────────▶│                   │                   │
//!    │          │                    ├─ Publish ────────▶│ by key            │
//!    │          │                    │                   ● force Appended    │
//!    │          │                    │◀────── Published ─┤                   │
//!    │          │                    ● force the offset  ├─ Batch ──────────▶│
//!    │          │◀──── Tail, stored ─┤                   │                   ● force Took: rows that
//!    │          ● truncates its log  │                   │◀───────────── Ack ┤ are newer, position
//!
//!   at start   Locate ──▶ position S ──▶ Scan a range of keys, publish, … ──▶ Tail after S
//! ```
//!
//! Writers need not cooperate: the log already has every change, including deletions, in commit
//! order. In return, the log must be retained until it is read, and events carry row contents but
//! no business intent.
//!
//! The connector publishes before it stores its offset, so a crash in between causes duplicates.
//! Each change carries its row's version, and a replica skips changes that are not newer. It keeps
//! tombstones for deleted rows.
//!
//! The initial snapshot is read in chunks while clients keep writing. Rows are read at different
//! times, none before S. Later changes arrive through the log at least once, and versions resolve
//! the overlap. This avoids both blocking all writers and holding one long transaction. Watermarks
//! in the log around each chunk (Andreakis & Papapanagiotou 2020, DBLog) achieve the same without
//! versions at the reader, but require writes to the source.
//!
//! The source does not deduplicate completed requests, so a client's retry can overwrite a newer
//! value. Replicas copy that write, and `Linearizable` reports the anomaly.
//!
//! All events of a key go to one partition; events of different keys are unordered. A key change is
//! a deletion and an insertion, each in its own key's partition. If the two are split, a reader
//! temporarily sees both rows or neither (`whole_commits`).
//!
//! Follows Kreps, Narkhede & Rao (2011) for the broker and Das et al. (2012, Databus) for log-based
//! capture.
//!
//! Limits: there is one connector; the offset advances one whole batch at a time; replicas keep
//! tombstones forever.
//!
//! The source, the connector and the replica have their own modules.

use crate::{
    base::{debug_text::debug_text, ids::TxnId, settings::Described as _},
    embed,
    engine::api::{context, protocol::Protocol},
    protocols::{
        blocks::{
            broker::{self, Broker, Partition, Position, Producer, PublishAck},
            database::{self, Version},
        },
        prelude::*,
    },
    vocabulary::events,
};
use connector::NOTATION;
use replica::Replica;
use serde::{Deserialize, Serialize};
use settings::{BROKER, CONNECTOR, Capture, OnTruncatedLog, PartitionBy, SOURCE};
use source::Source;

pub use settings::Config;

pub mod settings;

mod captions;
mod connector;
mod guarantees;

mod replica;

mod source;

crate::tables! {
    /// The source's tables.
    pub enum AnyRow by Name {
        /// The captured table.
        Rows(Row),
        /// The current schema, stored in row 0 once the table has been altered.
        Layouts(Schema),
    }
}

/// A row as stored at the source.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Row {
    /// The column value, encoded in the unit that `schema` specifies.
    pub cell: i64,
    /// The schema version in which `cell` is encoded. The change log does not include it.
    pub schema: Schema,
    /// The time of the statement that wrote the row.
    pub updated_at: Time,
}

/// The table's schema version, which determines the unit of stored values.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Schema {
    /// Values are stored in whole units.
    First,
    /// Values are stored in hundredths.
    Second,
}

/// A row change within an event.
#[derive(Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct RowChange {
    /// The row's key.
    pub key: u32,
    /// The commit that made the change.
    pub version: Version,
    /// The new raw value, or `None` for a deletion.
    pub cell: Option<i64>,
}

debug_text!(RowChange {
    Self { key, version, cell } => "(key {key:?}, value {cell:?}, {version:?})";
});

/// A published event: the changes of one commit or snapshot chunk that go to one partition.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Event {
    /// The schema version with which to decode the row values.
    pub schema: Schema,
    /// The changed rows.
    pub changes: Vec<RowChange>,
}

debug_text!(Event {
    Self { schema, changes } => "({changes:?}, schema {schema:?})";
});

/// A commit in the source's change log.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct LogEntry {
    /// The commit's sequence number.
    pub version: Version,
    /// The changed keys and their new raw values.
    pub changes: Vec<(u32, Option<i64>)>,
    /// The new schema, if this commit altered the table.
    pub altered: Option<Schema>,
}

/// Messages between the source, the connector, the broker and replicas.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Message {
    /// Requests the position of the end of the source's log.
    Locate,
    /// The response to `Locate`.
    Located {
        /// The last commit.
        position: Version,
        /// The schema at `position`.
        schema: Schema,
    },
    /// Requests the snapshot chunk that starts at this key.
    Scan(u32),
    /// The response to `Scan`.
    Scanned {
        /// The first key of the chunk's range.
        from: u32,
        /// The rows in the chunk.
        rows: Vec<RowChange>,
        /// The schema with which to decode the rows.
        schema: Schema,
        /// The first key of the next chunk, if any.
        next: Option<u32>,
        /// The last commit at the time of the scan.
        at: Version,
    },
    /// Requests the next entries of the source's log.
    Tail {
        /// The commit after which to read.
        after: Version,
        /// The connector's stored offset. The source may truncate its log up to here.
        stored: Version,
    },
    /// The response to `Tail`.
    Changes {
        /// The requested offset.
        after: Version,
        /// The commits that follow `after`, in order.
        commits: Vec<LogEntry>,
        /// The current schema, which may differ from the schema of these commits.
        schema: Schema,
    },
    /// The response to `Tail` if the requested part of the log has been truncated.
    Gone {
        /// The requested offset.
        after: Version,
        /// The commit after which the retained log starts.
        kept_after: Version,
        /// The schema at `kept_after`.
        schema: Schema,
    },
    /// Polls the source for rows whose cursor column exceeds this value.
    Query(u64),
    /// The response to `Query`.
    Found {
        /// The cursor value of the query.
        since: u64,
        /// The matching rows.
        rows: Vec<RowChange>,
        /// The schema with which to decode the rows.
        schema: Schema,
        /// The highest cursor value among the rows.
        upto: u64,
    },
    /// A message to or from the broker.
    Broker(broker::Message<Event>),
}

debug_text!(Message {
    Self::Locate => "Locate";
    Self::Located { position, schema } => "Located(position {position:?}, schema {schema:?})";
    Self::Scan(key) => "Scan(from key {key:?})";
    Self::Scanned { from, rows, schema, next, at } =>
        "Scanned(from key {from:?}, {rows:?}, schema {schema:?}, next key {next:?}, at {at:?})";
    Self::Tail { after, stored } => "Tail(after {after:?}, stored offset {stored:?})";
    Self::Changes { after, commits, schema } =>
        "Changes(after {after:?}, {commits:?}, schema {schema:?})";
    Self::Gone { after, kept_after, schema } =>
        "Gone(after {after:?}, log starts after {kept_after:?}, schema {schema:?})";
    Self::Query(cursor) => "Query(cursor after {})", time_or_count(*cursor);
    Self::Found { since, rows, schema, upto } =>
        "Found({rows:?}, cursor from {} to {}, schema {schema:?})",
        time_or_count(*since),
        time_or_count(*upto);
    Self::Broker(inner) => "{}", NOTATION.format(inner);
});

/// Log records of all roles.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Record {
    /// A transaction at the source.
    Database(database::Record<AnyRow>),
    /// The source truncated a range of its change log.
    #[doc(alias = "truncate")]
    LetGo {
        /// The previous truncation point.
        after: Version,
        /// The last truncated commit.
        upto: Version,
    },
    /// The connector's checkpoint. All earlier changes are in the broker.
    #[doc(alias = "checkpoint")]
    Stored(ConnectorProgress),
    /// A record of the broker.
    Broker(broker::Record<Event>),
    /// The position of the last event that a replica consumed, and the rows that it applied.
    Took(Option<Position>, Vec<ReplicaRow>),
    /// A replica's consumer position, when it is stored separately from the rows.
    Moved(Position),
}

debug_text!(Record {
    Self::Database(inner) => "{inner:?}";
    Self::LetGo { after, upto } => "LetGo(log after {after:?} up to {upto:?})";
    Self::Stored(progress) => "Stored({progress:?})";
    Self::Broker(inner) => "{}", NOTATION.format(inner);
    Self::Took(position, rows) => "Took({rows:?}, at {position:?})";
    Self::Moved(position) => "Moved({position:?})";
});

/// The connector's phase and position.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename = "Progress")]
pub enum ConnectorProgress {
    /// Capture has not started.
    Begins,
    /// The initial snapshot is in progress.
    Scans {
        /// The end of the log when the snapshot began. Tailing starts after it.
        position: Version,
        /// The schema at `position`.
        schema: Schema,
        /// The first key of the next chunk.
        from: u32,
    },
    /// The connector is tailing the log.
    Tails {
        /// The last processed commit.
        offset: Version,
        /// The schema in effect after `offset`.
        schema: Schema,
    },
    /// The connector is polling, and has processed all rows up to this cursor value.
    Polls(u64),
}

/// A row as stored at a replica.
#[derive(Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename = "Copied")]
pub struct ReplicaRow {
    /// The row's key.
    pub key: u32,
    /// The commit that last changed the row.
    pub version: Version,
    /// The decoded value, or `None` for a tombstone.
    pub value: Option<i64>,
}

debug_text!(ReplicaRow {
    Self { key, version, value } => "(key {key:?}, value {value:?}, {version:?})";
});

embed!(broker::Message<Event> as Message::Broker);
embed!(broker::Record<Event> as Record::Broker);

impl From<database::Record<AnyRow>> for Record {
    fn from(record: database::Record<AnyRow>) -> Self {
        Self::Database(record)
    }
}

impl TryFrom<Record> for database::Record<AnyRow> {
    type Error = ();

    fn try_from(record: Record) -> Result<Self, ()> {
        match record {
            Record::Database(record) => Ok(record),
            Record::LetGo { upto, .. } => Ok(Self::Truncated(upto)),
            Record::Stored(_) | Record::Broker(_) | Record::Took(..) | Record::Moved(_) => Err(()),
        }
    }
}

/// Timers of all roles.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Timer {
    /// Commits a transaction at the source after the client's think time.
    Commit(OpId),
    /// Alters the source's table.
    Alter,
    /// Sends or resends the connector's request to the source.
    Ask,
    /// A timer of the producer, a consumer or the broker.
    Broker(broker::Timer),
}

debug_text!(Timer {
    Self::Commit(op) => "Commit({op:?})";
    Self::Alter => "Alter";
    Self::Ask => "Ask";
    Self::Broker(inner) => "{inner:?}";
});

embed!(broker::Timer as Timer::Broker);

crate::steps! {
    /// The mechanisms that the guarantees depend on. A scenario can disable each one.
    pub enum Step {
        /// A transaction is durable before the client or the connector can see it.
        ForceCommit => "copy.order",
        /// An initial snapshot copies the rows that existed before capture started.
        SnapshotFirst => "copy.complete",
        /// The log position is taken before the snapshot, not after it. Changes made during the
        /// snapshot may appear only in the log.
        LocateBeforeSnapshot => "copy.complete",
        /// The connector stores its offset only after the broker has acknowledged all earlier
        /// changes.
        StoreBehindPublish => "copy.complete",
        /// The connector's offset is durable before it is sent to the source, which then truncates
        /// its log.
        ForceOffset => "copy.complete",
        /// The source retains log entries until the connector has stored an offset that covers
        /// them.
        KeepUntilStored => "copy.complete",
        /// The source truncates log entries that the connector no longer needs.
        LetGo => "forgetting",
        /// The connector retries unanswered requests.
        AskAgain => "copy.complete",
        /// A change is decoded with the schema at its log position, not with the current schema.
        ReadUnderSchemaOfPosition => "copy.order",
        /// A deletion goes to the partition of the deleted key. A key change can therefore span two
        /// partitions.
        PartitionByOwnKey => "copy.complete",
        /// The connector republishes events that the broker has not acknowledged.
        RetryPublish => "copy.complete",
        /// An event is durable at the broker before the broker acknowledges it.
        ForceAppend => "copy.complete",
        /// A consumer polls periodically with its position, because responses can be lost.
        PollAgain => "copy.complete",
        /// A replica skips changes that are older than its version of the row.
        KeepNewer => "copy.order",
        /// A replica keeps tombstones, so that an old change cannot resurrect a deleted row.
        KeepTombstone => "copy.order",
        /// A replica's rows are durable before it acknowledges them to the broker.
        ForceRows => "copy.complete",
        /// A replica stores its consumer position atomically with the rows that it applies.
        MoveWithRows => "copy.complete",
    }
}

type Ctx<'a> = context::Ctx<'a, Cdc>;

/// The state of a node, by role.
#[derive(Clone, Serialize)]
pub enum Cdc {
    /// The database that owns the table.
    Source(Source),
    /// Reads the source's changes and publishes them.
    Connector(Connector),
    /// Stores the published events.
    Broker(Broker<Event>),
    /// Maintains a replica of the table.
    Replica(Replica),
}

debug_text!(Cdc {
    Self::Source(source) => "Source({source:?})";
    Self::Connector(connector) => "Connector({})", NOTATION.format(connector);
    Self::Broker(broker) => "Broker({})", NOTATION.format(broker);
    Self::Replica(replica) => "Replica({replica:?})";
});

/// The state of the connector.
#[derive(Clone, Debug, Serialize)]
pub struct Connector {
    // Replayed from the log.
    checkpoint: ConnectorProgress,
    // Volatile: the batch being published, and the position that it reaches.
    read_progress: ConnectorProgress,
    producer: Producer<Event>,
    log_truncated_at: Option<Version>,
}

impl Protocol for Cdc {
    const NAME: &'static str = "Cdc";
    const SUMMARY: &'static str = "change data capture: replicates a table from the database log";
    const UNDERSTANDS: &'static [RequestKind] =
        &[RequestKind::Read, RequestKind::Write, RequestKind::Delete, RequestKind::Rename];
    const EXAMPLE_WORKLOAD: &'static str =
        r#"Rows(clients: 2, rate: "20/s", keys: 8, until: "2s")"#;
    const EXAMPLE_CHECKS: &'static str = "Copy, Forgetting";
    const PROMISES: Guarantees<Config> = guarantees::GUARANTEES;
    const ALTERNATIVES: &'static [Alternative] = settings::ALTERNATIVES;
    type Config = Config;
    type Message = Message;
    type Record = Record;
    type Timer = Timer;
    type Step = Step;

    fn on_request(&mut self, op: OpId, operation: Operation, ctx: &mut Ctx<'_>) {
        match self {
            Self::Source(source) => source.on_request(op, operation, ctx),
            Self::Connector(_) | Self::Broker(_) | Self::Replica(_) => {
                ctx.reply(op, Answer::NotDone);
            }
        }
    }

    fn on_message(&mut self, from: NodeId, message: Message, ctx: &mut Ctx<'_>) {
        match self {
            Self::Source(source) => source.on_message(message, ctx),
            Self::Connector(connector) => connector.on_message(message, ctx),
            Self::Broker(broker) => {
                let Message::Broker(message) = message else {
                    unreachable!("{from} sent a message to the wrong role")
                };
                broker.on_message(from, message, broker_config(ctx), ctx);
            }
            Self::Replica(replica) => replica.on_message(message, ctx),
        }
    }

    fn on_timer(&mut self, timer: Timer, ctx: &mut Ctx<'_>) {
        match (self, timer) {
            (Self::Source(source), Timer::Commit(op)) => source.on_commit(op, ctx),
            (Self::Source(source), Timer::Alter) => source.alter(ctx),
            (Self::Connector(connector), Timer::Ask) => connector.on_request_timer(ctx),
            (Self::Connector(connector), Timer::Broker(broker::Timer::Retry(partition))) => {
                connector.on_retry(partition, ctx);
            }
            (Self::Broker(broker), Timer::Broker(timer)) => {
                broker.on_timer(&timer, broker_config(ctx), ctx);
            }
            (Self::Replica(replica), Timer::Broker(broker::Timer::Poll(_))) => replica.poll(ctx),
            (_, timer) => unreachable!("{timer:?} is for another role"),
        }
    }

    /// Applies a log record. Recovery and normal operation share this path.
    fn apply(&mut self, record: Logged<Record>) {
        match self {
            Self::Source(source) => source.apply(record),
            Self::Connector(connector) => connector.apply(record),
            Self::Broker(broker) => {
                if let Some(record) = record.narrow() {
                    broker.apply(record);
                }
            }
            Self::Replica(replica) => replica.apply(record),
        }
    }

    fn on_boot(&mut self, ctx: &mut Ctx<'_>) {
        match self {
            Self::Source(source) => source.on_boot(ctx),
            Self::Connector(connector) => connector.on_boot(ctx),
            Self::Broker(_) => {} // The broker only responds to requests.
            Self::Replica(replica) => replica.on_boot(ctx),
        }
    }

    fn new(config: &Config, me: NodeId) -> Self {
        match me {
            SOURCE => Self::Source(Source::new(config)),
            CONNECTOR => Self::Connector(Connector::new(config)),
            BROKER => Self::Broker(Broker::default()),
            replica => Self::Replica(Replica::new(replica)),
        }
    }

    fn declarations(_: &Config) -> Declarations {
        Declarations {
            caption: Some(captions::caption),
            ..crate::vocabulary::declare_in(crate::vocabulary::sentences::CHANGES, events::CDC)
        }
    }

    fn topology(config: &Config) -> Vec<NodeSpec> {
        config.topology()
    }

    fn settings() -> Option<SettingsSchema> {
        Some(Config::form())
    }

    fn validate(config: &Config) -> Vec<BadSetting> {
        config.validate()
    }

    fn idle_settings(config: &Config) -> Vec<UnusedSetting> {
        config.unused_settings()
    }

    fn facts(record: &Record, facts: &mut Facts) {
        match record {
            Record::Database(database::Record::Committed(commit)) => {
                source::emit_commit_facts(commit, facts);
            }
            Record::LetGo { after, upto } => {
                let versions = after.0 + 1..=upto.0;
                versions.for_each(|version| facts.emit(Fact::Forgot(TxnId(version as u32))));
            }
            Record::Took(_, rows) => rows.iter().for_each(|row| row.emit_facts(facts)),
            Record::Database(_) | Record::Stored(_) | Record::Broker(_) | Record::Moved(_) => {}
        }
    }

    fn topic(message: &Message) -> Topic {
        match message {
            Message::Locate | Message::Located { .. } => Topic(1),
            Message::Scan(from) | Message::Scanned { from, .. } => Topic(u64::from(*from) + 1),
            Message::Tail { after, .. }
            | Message::Changes { after, .. }
            | Message::Gone { after, .. } => Topic(after.0 + 1),
            Message::Query(since) | Message::Found { since, .. } => Topic(since.wrapping_add(1)),
            Message::Broker(message) => message.topic(),
        }
    }

    fn waiting(&self) -> Option<String> {
        match self {
            Self::Source(source) => source.waiting(),
            Self::Connector(connector) => connector.waiting(),
            Self::Broker(_) | Self::Replica(_) => None,
        }
    }
}

fn broker_config<'a>(ctx: &Ctx<'a>) -> broker::BrokerConfig<'a, Step> {
    let steps = broker::Steps::forced_by(Step::ForceAppend);
    broker::BrokerConfig { settings: &ctx.config().broker, steps }
}

/// The source's dispatch of connector requests.
impl Source {
    fn on_message(&mut self, message: Message, ctx: &mut Ctx<'_>) {
        match message {
            Message::Locate => self.on_locate(ctx),
            Message::Scan(from) => self.on_scan(from, ctx),
            Message::Tail { after, stored } => self.on_tail(after, stored, ctx),
            Message::Query(since) => self.on_query(since, ctx),
            Message::Located { .. }
            | Message::Scanned { .. }
            | Message::Changes { .. }
            | Message::Gone { .. }
            | Message::Found { .. }
            | Message::Broker(_) => unreachable!("the message was sent to the wrong role"),
        }
    }
}

impl Row {
    fn value(&self) -> i64 {
        self.schema.decode(self.cell)
    }
}

impl Schema {
    fn decode(self, cell: i64) -> i64 {
        match self {
            Self::First => cell,
            Self::Second => cell / 100,
        }
    }

    fn encode(self, value: i64) -> i64 {
        match self {
            Self::First => value,
            Self::Second => value * 100,
        }
    }
}
