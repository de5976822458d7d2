//! Data synchronisation: five ways to replicate a table to other services.
//!
//! ```text
//!   Events    owner ──── an event per change ───▶ broker ──▶ search, feed, analytics
//!   Queue     owner ──── one per replica ───────▶ broker ──▶ each reads its own queue
//!   Capture   owner ◀─ connector, reads its log ─▶ broker ──▶ search, feed, analytics
//!   Polling   owner ◀──── "what has changed since?" ──────── each replica, periodically
//!   Batch     owner ◀──── "the whole table, page by page" ── each replica, every night
//!
//!  client     owner                 broker                replica
//!    ├─ Write ─▶│                     │                     │
//!    │          ● force Committed     │                     │
//!    │◀─ Done ──┤                     │                     │
//!    │          ├─ Publish ──────────▶│                     │
//!    │          │                     ● force Appended      │
//!    │          │◀──────── Published ─┤                     │
//!    │          ● write Truncated     ├─ Batch ────────────▶│
//!    │          │                     │                     ● force Took: rows that are newer, and
//!    │          │                     │◀─────────────── Ack ┤   the read position
//! ```
//!
//! Every method delivers rows with the number of the commit that wrote them. A replica applies a
//! row only if it is newer, regardless of how or how often it arrives. Methods can therefore be
//! combined: a nightly batch repairs rows that polling by timestamp missed.
//!
//! The owner's change log serves as an outbox: entries are retained until the broker has them, and
//! are republished after a crash. Deleted rows remain as tombstones, so that queries of the table
//! can report deletions.
//!
//! Follows Hohpe & Woolf (2003), chapter 2, for the methods, and Das et al. (2012, Databus) for one
//! stream with many readers. Snapshots and log retention are covered by the `Cdc` protocol.
//!
//! Limits: there is one owner; a transaction writes one row; tombstones are kept forever.

use crate::{
    base::settings::Described as _,
    embed,
    engine::api::{context, protocol::Protocol},
    protocols::{
        blocks::{
            broker::{self, Broker, Position, Producer, PublishAck},
            database::{self, Version},
        },
        prelude::*,
    },
    vocabulary::events,
};
use owner::Owner;
use replica::Replica;
use serde::{Deserialize, Serialize};
use settings::OWNER;

pub use settings::Config;

pub mod settings;

mod captions;
mod formatting;
mod guarantees;

mod owner;

mod replica;

crate::tables! {
    /// The owner's tables.
    pub enum AnyRow by Name {
        /// The replicated table.
        Rows(Row),
    }
}

/// A row as stored at the owner.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Row {
    /// The row's value, or `None` for a tombstone.
    pub value: Option<i64>,
    /// The time of the statement that wrote the row.
    pub updated_at: Time,
}

/// The new state of a row, common to all synchronisation methods.
#[derive(Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename = "Change")]
pub struct RowChange {
    /// The row's key.
    pub key: u32,
    /// The commit that made the change.
    pub version: Version,
    /// The new value, or `None` for a deletion.
    pub value: Option<i64>,
}

/// A row change published through the broker.
#[derive(Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Event {
    /// The event's schema version.
    pub schema: Schema,
    /// The event's payload.
    pub change: RowChange,
}

/// The schema version of an event.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum Schema {
    /// The original schema.
    First,
    /// A newer schema that only upgraded replicas can read.
    Second,
}

/// The position from which a reader requests the owner's data.
#[derive(Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename = "Place")]
pub enum Cursor {
    /// A log offset. All changes up to this commit are in the broker.
    Log(Version),
    /// A timestamp or commit number up to which the reader has all rows.
    Mark(u64),
    /// The first key of a page of the table.
    Key(u32),
}

/// Messages between the owner, the connector, the broker and replicas.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Message {
    /// Requests the owner's changes or rows from this cursor on.
    Ask(Cursor),
    /// The response to `Ask`.
    Found {
        /// The cursor of the request.
        asked: Cursor,
        /// The changes, in cursor order.
        changes: List<RowChange>,
        /// The cursor for the next request, or `None` at the end of the table.
        next: Option<Cursor>,
    },
    /// A message to or from the broker.
    Broker(broker::Message<Event>),
}

/// Log records of all roles.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Record {
    /// A record of the owner's database.
    Database(database::Record<AnyRow>),
    /// A record of the broker.
    Broker(broker::Record<Event>),
    /// A replica's new read position and the rows that it applied.
    Took(Option<ReadPosition>, List<RowChange>),
}

/// The position up to which a replica has consumed changes.
#[derive(Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename = "Read")]
pub enum ReadPosition {
    /// The broker position of the last consumed event.
    Event(Position),
    /// The cursor value of the newest polled row.
    Mark(u64),
}

embed!(broker::Message<Event> as Message::Broker);
embed!(broker::Record<Event> as Record::Broker);
embed!(database::Record<AnyRow> as Record::Database);

/// Timers of all roles.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Timer {
    /// Commits a transaction at the owner after the client's think time.
    Commit(OpId),
    /// Sends or resends the request of the connector or of a polling replica.
    Ask,
    /// Starts a replica's full table scan, or retries its current page.
    Export,
    /// Upgrades a replica to read the second event schema.
    Upgrade,
    /// A timer of a producer, a consumer or the broker.
    Broker(broker::Timer),
}

embed!(broker::Timer as Timer::Broker);

crate::steps! {
    /// The mechanisms that the guarantees depend on. A scenario can disable each one.
    pub enum Step {
        /// A change is durable at the owner before clients or replicas can see it.
        ForceCommit => "copy.order",
        /// The owner keeps a change until the broker has it, and publishes it again after a crash.
        KeepUntilPublished => "copy.complete",
        /// Events that the broker has not acknowledged are republished.
        RetryPublish => "copy.complete",
        /// An event is durable at the broker before the broker acknowledges it.
        ForceAppend => "copy.complete",
        /// A consumer polls periodically with its position, because responses can be lost.
        PollAgain => "copy.complete",
        /// The connector retries unanswered requests, as does a replica during a full table scan.
        AskAgain => "copy.complete",
        /// Polling returns tombstones of deleted rows as well as changed rows.
        TellOfDeleted => "copy.converges",
        /// A replica skips rows that are older than its own version. A page of the table can arrive
        /// after a newer change.
        KeepNewer => "copy.order",
        /// A replica blocks at an event in an unknown schema until it is upgraded. A skipped event
        /// would be lost for good.
        WaitForUpgrade => "copy.complete",
        /// A replica's rows are durable before it acknowledges them to the broker.
        ForceRows => "copy.complete",
    }
}

type Ctx<'a> = context::Ctx<'a, DataSync>;

/// The state of a node, by role.
#[derive(Clone, Debug, Serialize)]
pub enum DataSync {
    /// The service that owns the table.
    Owner(Owner),
    /// Stores the published events.
    Broker(Broker<Event>),
    /// Tails the owner's log and publishes its changes.
    Connector(Publisher),
    /// Maintains a replica of the table.
    Replica(Replica),
}

/// Publishes changes to the broker, from within the owner or as a separate connector.
#[derive(Clone, Debug, Default, Serialize)]
pub struct Publisher {
    // Volatile: the truncation point of the owner's log records which changes the broker has.
    read_version: Version,
    producer: Producer<Event>,
}

impl Protocol for DataSync {
    const NAME: &'static str = "DataSync";
    const SUMMARY: &'static str = "five methods of replicating a table to other services";
    const UNDERSTANDS: &'static [RequestKind] =
        &[RequestKind::Read, RequestKind::Write, RequestKind::Delete];
    const EXAMPLE_WORKLOAD: &'static str =
        r#"Rows(clients: 2, rate: "20/s", keys: 8, renames: "0%", until: "2s")"#;
    const EXAMPLE_CHECKS: &'static str = "Copy, CopyLag, Progress";
    const PROMISES: Guarantees<Config> = guarantees::GUARANTEES;
    const ALTERNATIVES: &'static [Alternative] = settings::ALTERNATIVES;
    type Config = Config;
    type Message = Message;
    type Record = Record;
    type Timer = Timer;
    type Step = Step;

    fn on_request(&mut self, op: OpId, operation: Operation, ctx: &mut Ctx<'_>) {
        match self {
            Self::Owner(owner) => owner.on_request(op, operation, ctx),
            Self::Broker(_) | Self::Connector(_) | Self::Replica(_) => {
                ctx.reply(op, Answer::NotDone);
            }
        }
    }

    fn on_message(&mut self, from: NodeId, message: Message, ctx: &mut Ctx<'_>) {
        use crate::protocols::blocks::broker::Message::{Assigned, Batch, Published};
        match (self, message) {
            (Self::Owner(owner), Message::Ask(cursor)) => owner.on_fetch(from, cursor, ctx),
            (Self::Owner(owner), Message::Broker(Published { partition, sequence })) => {
                owner.on_published(PublishAck { partition, sequence }, ctx);
            }
            (Self::Broker(broker), Message::Broker(message)) => {
                broker.on_message(from, message, broker_config(ctx), ctx);
            }
            (Self::Connector(publisher), Message::Found { asked, changes, .. }) => {
                publisher.on_found(asked, &changes, ctx);
            }
            (Self::Connector(publisher), Message::Broker(Published { partition, sequence })) => {
                if publisher.on_published(PublishAck { partition, sequence }, ctx) {
                    publisher.request_changes(ctx);
                }
            }
            (Self::Replica(replica), Message::Found { asked, changes, next }) => {
                replica.on_found(asked, changes, next, ctx);
            }
            (Self::Replica(replica), Message::Broker(Assigned { partitions, .. })) => {
                replica.on_assigned(partitions, ctx);
            }
            (Self::Replica(replica), Message::Broker(Batch(batch))) => replica.on_batch(batch, ctx),
            (
                Self::Owner(_) | Self::Broker(_) | Self::Connector(_) | Self::Replica(_),
                Message::Ask(_) | Message::Found { .. } | Message::Broker(_),
            ) => unreachable!("{from} sent a message to the wrong role"),
        }
    }

    fn on_timer(&mut self, timer: Timer, ctx: &mut Ctx<'_>) {
        match (self, timer) {
            (Self::Owner(owner), Timer::Commit(op)) => owner.on_commit(op, ctx),
            (
                Self::Owner(Owner { publisher, .. }) | Self::Connector(publisher),
                Timer::Broker(broker::Timer::Retry(partition)),
            ) => {
                let sending = ctx.config().producer_config(ctx.me());
                publisher.producer.on_timer(partition, Some(Step::RetryPublish), sending, ctx);
            }
            (Self::Broker(broker), Timer::Broker(timer)) => {
                broker.on_timer(&timer, broker_config(ctx), ctx);
            }
            (Self::Connector(publisher), Timer::Ask) => publisher.on_request_timer(ctx),
            (Self::Replica(replica), timer) => replica.on_timer(&timer, ctx),
            (_, timer) => unreachable!("{timer:?} is for another role"),
        }
    }

    /// Applies a log record. Recovery and normal operation share this path.
    fn apply(&mut self, record: Logged<Record>) {
        match self {
            Self::Owner(owner) => owner.apply(record),
            Self::Broker(broker) => {
                if let Some(record) = record.narrow() {
                    broker.apply(record);
                }
            }
            Self::Connector(_) => unreachable!("a connector logs nothing"),
            Self::Replica(replica) => replica.apply(record),
        }
    }

    fn on_boot(&mut self, ctx: &mut Ctx<'_>) {
        match self {
            Self::Owner(owner) => owner.on_boot(ctx),
            Self::Broker(_) => {} // The broker only responds to requests.
            Self::Connector(publisher) => publisher.request_changes(ctx),
            Self::Replica(replica) => replica.on_boot(ctx),
        }
    }

    fn new(config: &Config, me: NodeId) -> Self {
        if me == OWNER {
            Self::Owner(Owner::new(config))
        } else if me == config.broker_node() {
            Self::Broker(Broker::expecting_groups(config.copies))
        } else if me.0 <= config.copies {
            Self::Replica(Replica::new(config, me))
        } else {
            Self::Connector(Publisher::default())
        }
    }

    fn declarations(_: &Config) -> Declarations {
        Declarations {
            caption: Some(captions::caption),
            ..crate::vocabulary::declare_in(
                crate::vocabulary::sentences::CHANGES,
                events::DATA_SYNC,
            )
        }
    }

    fn topology(config: &Config) -> Vec<NodeSpec> {
        config.topology()
    }

    fn settings() -> Option<SettingsSchema> {
        Some(Config::form())
    }

    fn validate(config: &Config) -> Vec<BadSetting> {
        config.refused().into_iter().chain(config.broker.validate("broker")).collect()
    }

    fn idle_settings(config: &Config) -> Vec<UnusedSetting> {
        config.unused_settings()
    }

    fn facts(record: &Record, facts: &mut Facts) {
        match record {
            Record::Database(database::Record::Committed(commit)) => {
                owner::emit_commit_facts(commit, facts);
            }
            Record::Took(_, rows) => {
                for change in rows {
                    facts.emit(Fact::Applied(change.version.0));
                    facts.emit(change.row_fact());
                }
            }
            Record::Database(_) | Record::Broker(_) => {}
        }
    }

    fn topic(message: &Message) -> Topic {
        match message {
            Message::Ask(cursor) | Message::Found { asked: cursor, .. } => match *cursor {
                Cursor::Log(Version(number)) | Cursor::Mark(number) => {
                    Topic(number.wrapping_add(1))
                }
                Cursor::Key(key) => Topic(u64::from(key) + 1),
            },
            Message::Broker(message) => message.topic(),
        }
    }

    fn waiting(&self) -> Option<String> {
        match self {
            Self::Owner(owner) => owner.waiting(),
            Self::Connector(publisher) => publisher.waiting(),
            Self::Broker(_) | Self::Replica(_) => None,
        }
    }
}

fn broker_config<'a>(ctx: &Ctx<'a>) -> broker::BrokerConfig<'a, Step> {
    let steps = broker::Steps::forced_by(Step::ForceAppend);
    broker::BrokerConfig { settings: &ctx.config().broker, steps }
}

/// Publishing, shared by the owner and the connector.
impl Publisher {
    /// Publishes each change to the shared stream, or to every replica's queue. A republished
    /// commit keeps its sequence number, so the broker can deduplicate it.
    fn publish(&mut self, changes: &[RowChange], ctx: &mut Ctx<'_>) {
        let config = ctx.config();
        for &change in changes {
            let event = Event { schema: config.schema(change.version), change };
            for topic in config.topics() {
                let partition = config.broker.partition(topic, change.key.into());
                self.producer.enqueue_as(partition, change.version.0, event);
            }
            self.read_version = change.version;
        }
        self.producer.flush(config.producer_config(ctx.me()), ctx);
    }

    /// Handles an acknowledgement, and returns whether it was the last outstanding one.
    fn on_published(&mut self, acked: PublishAck, ctx: &mut Ctx<'_>) -> bool {
        let had_unacked = self.producer.open() > 0;
        _ = self.producer.on_published(acked, ctx.config().producer_config(ctx.me()), ctx);
        had_unacked && self.producer.open() == 0
    }

    fn waiting(&self) -> Option<String> {
        let unacked = self.producer.open();
        (unacked > 0).then(|| format!("the broker to acknowledge {unacked} of its events"))
    }
}

/// The connector. Each request for log entries also acknowledges those already published.
impl Publisher {
    fn request_changes(&mut self, ctx: &mut Ctx<'_>) {
        ctx.send(OWNER, Message::Ask(Cursor::Log(self.read_version)));
        ctx.set_timer(ctx.config().ask_interval, Timer::Ask);
    }

    fn on_request_timer(&mut self, ctx: &mut Ctx<'_>) {
        if !ctx.step(Step::AskAgain) {
            return;
        }
        if self.producer.open() == 0 {
            self.request_changes(ctx);
        } else {
            ctx.set_timer(ctx.config().ask_interval, Timer::Ask);
        }
    }

    /// Publishes the received changes, ignoring responses to earlier requests.
    fn on_found(&mut self, cursor: Cursor, changes: &[RowChange], ctx: &mut Ctx<'_>) {
        if cursor != Cursor::Log(self.read_version) || self.producer.open() > 0 {
            return;
        }
        self.publish(changes, ctx);
        if !ctx.step(Step::KeepUntilPublished) {
            self.request_changes(ctx);
        }
    }
}

impl RowChange {
    fn row_fact(&self) -> Fact {
        match self.value {
            Some(value) => Fact::Holds { key: self.key, value, beside: 0 },
            None => Fact::Lacks { key: self.key },
        }
    }
}
