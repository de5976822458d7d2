//! Data synchronisation: another service keeps a copy of a table, in one of five ways.
//!
//! ```text
//!   Events    owner ──── an event per change ───▶ broker ──▶ search, feed, analytics
//!   Queue     owner ──── one for each copy ─────▶ broker ──▶ each reads its own queue
//!   Capture   owner ◀─ connector, reads its log ─▶ broker ──▶ search, feed, analytics
//!   Polling   owner ◀──── "what has changed since?" ──────── each copy, now and then
//!   Batch     owner ◀──── "the whole table, page by page" ── each copy, every night
//!
//!  client     owner                 broker                copy
//!    ├─ Write ─▶│                     │                     │
//!    │          ● force Committed     │                     │
//!    │◀─ Done ──┤                     │                     │
//!    │          ├─ Publish ──────────▶│                     │
//!    │          │                     ● force Appended      │
//!    │          │◀──────── Published ─┤                     │
//!    │          ● write Truncated     ├─ Batch ────────────▶│
//!    │          │                     │                     ● force Took: rows that are newer, and
//!    │          │                     │◀─────────────── Ack ┤   how far it has read
//! ```
//!
//! All ways bring the same: a row, and the number of the commit that made it so. A copy takes what is
//! newer than what it has, whatever way it came and however often. So the ways can be mixed: a batch at
//! night repairs what polling by a timestamp has missed by day.
//!
//! The owner keeps its log of changes until the broker has them: it is the outbox, and its end says what
//! must be published after a crash. Deleted rows stay in the table as marks, or nobody who asks the table
//! would hear of them.
//!
//! Follows Hohpe & Woolf (2003), chapter 2, for the ways; Das and others (2012, Databus) for one stream
//! with many readers. Capture, with its snapshots and its lost logs, is a pattern of its own. Limits:
//! one owner, one row in a transaction; marks of deleted rows are kept for ever.

use crate::{
    base::{
        ids::{NodeId, OpId, Topic},
        list::List,
        settings::{Described as _, Form},
        time::Time,
    },
    blocks::{
        broker::{self, Acked, Broker, Position, Producer},
        database::{self, Version},
    },
    embed,
    engine::{
        ctx,
        facts::{Fact, Facts},
        operations::{Answer, Operation},
        promises::Promises,
        protocol::{Alternative, BadSetting, IdleSetting, Logged, Placement, Protocol},
        requests::RequestKind,
    },
};
use copy::Replica;
use owner::Owner;
use serde::{Deserialize, Serialize};
use settings::OWNER;

pub use settings::Config;

// Which way, how many copies, who knows which version.
pub mod settings;

// What holds under them.
mod promises;

// The table, and what it answers to those who ask.
mod owner;

// A copy: what is newer than what it has.
mod copy;

crate::tables! {
    /// What the owner stores.
    pub enum AnyRow by Name {
        /// The table.
        Rows(Row),
    }
}

/// A row of the owner.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Row {
    /// What stands there; `None` marks a deleted row.
    pub value: Option<i64>,
    /// When its statement ran.
    pub updated_at: Time,
}

/// What a row has become, whatever way that is told.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Change {
    /// Which row.
    pub key: u32,
    /// The commit that made it so.
    pub version: Version,
    /// What stands there; `None` once it is deleted.
    pub value: Option<i64>,
}

/// A change as events carry it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Event {
    /// How it is written.
    pub schema: Schema,
    /// What it says.
    pub change: Change,
}

/// How events are written.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum Schema {
    /// As at first.
    First,
    /// In a way that a reader must have learned.
    Second,
}

/// Where somebody stands who asks the owner.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Place {
    /// In its log: all up to this commit is in the broker.
    Log(Version),
    /// In time, or in the order of commits: all rows up to this mark are known.
    Mark(u64),
    /// In the table: at this key.
    Key(u32),
}

/// One variant per arrow in the diagram.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Message {
    /// To the owner: what follows?
    Ask(Place),
    /// From the owner: this.
    Found {
        /// What was asked.
        asked: Place,
        /// In order.
        changes: List<Change>,
        /// Where to go on; `None` at the end of the table.
        next: Option<Place>,
    },
    /// To and from the broker.
    Broker(broker::Message<Event>),
}

/// What survives a crash.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Record {
    /// At the owner.
    Database(database::Record<AnyRow>),
    /// At the broker.
    Broker(broker::Record<Event>),
    /// At a copy: rows that are newer than what it had, and how far it has read.
    Took(Option<Read>, List<Change>),
}

/// How far a copy has read.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Read {
    /// The last event.
    Event(Position),
    /// The mark of the newest row.
    Mark(u64),
}

embed!(broker::Message<Event> as Message::Broker);
embed!(broker::Record<Event> as Record::Broker);
embed!(database::Record<AnyRow> as Record::Database);

/// What wakes a node.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Timer {
    /// At the owner: the client has thought enough.
    Commit(OpId),
    /// At the connector, or at a copy that polls: ask, or ask again.
    Ask,
    /// At a copy: read the whole table, or go on with it.
    Export,
    /// At a copy: it learns the second way to write events.
    Upgrade,
    /// Of a producer, a consumer or the broker.
    Broker(broker::Timer),
}

embed!(broker::Timer as Timer::Broker);

crate::steps! {
    /// The steps that carry the guarantees. A scenario may leave one out to show what it buys.
    pub enum Step {
        /// A change is on the owner's disk before anybody hears of it.
        ForceCommit => "copy.order",
        /// The owner keeps a change until the broker has it, and publishes it again after a crash.
        KeepUntilPublished => "copy.complete",
        /// What the broker did not confirm is published again.
        RetryPublish => "copy.complete",
        /// An event is on the broker's disk before its producer stops to care.
        ForceAppend => "copy.complete",
        /// A consumer says again and again how far it is: answers get lost.
        PollAgain => "copy.complete",
        /// A connector, and a copy in the middle of the table, ask again when nothing is answered.
        AskAgain => "copy.complete",
        /// Who asks for changed rows hears of deleted ones, too.
        TellOfDeleted => "copy.converges",
        /// A copy leaves out what is older than what it has: a page of the table may have been read
        /// before a change that is already here.
        KeepNewer => "copy.order",
        /// A copy that cannot read an event waits until it can. Dropped, it is missed for ever.
        WaitForUpgrade => "copy.complete",
        /// Rows are on the copy's disk before the broker hears that they are.
        ForceRows => "copy.complete",
    }
}

type Ctx<'a> = ctx::Ctx<'a, DataSync>;

/// One node, by its role.
#[derive(Clone, Debug, Serialize)]
pub enum DataSync {
    /// Has the table.
    Owner(Owner),
    /// Keeps the events.
    Broker(Broker<Event>),
    /// Reads the owner's log and publishes what it finds.
    Connector(Publisher),
    /// Has a copy.
    Replica(Replica),
}

/// Who brings changes to the broker: the owner itself, or a connector.
#[derive(Clone, Debug, Default, Serialize)]
pub struct Publisher {
    // Lost in a crash: the end of the owner's log says what the broker has.
    read: Version,
    producer: Producer<Event>,
}

impl Protocol for DataSync {
    const NAME: &'static str = "DataSync";
    const SUMMARY: &'static str = "another service keeps a copy of a table, in one of five ways";
    const UNDERSTANDS: &'static [RequestKind] =
        &[RequestKind::Read, RequestKind::Write, RequestKind::Delete];
    const EXAMPLE_WORKLOAD: &'static str =
        r#"Rows(clients: 2, rate: "20/s", keys: 8, renames: "0%", until: "2s")"#;
    const EXAMPLE_CHECKS: &'static str = "Copy, CopyLag, Progress";
    const PROMISES: Promises<Config> = promises::PROMISES;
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
        use broker::Message::{Assigned, Batch, Published};
        match (self, message) {
            (Self::Owner(owner), Message::Ask(place)) => owner.on_ask(from, place, ctx),
            (Self::Owner(owner), Message::Broker(Published { partition, sequence })) => {
                owner.on_published(Acked { partition, sequence }, ctx);
            }
            (Self::Broker(broker), Message::Broker(message)) => {
                broker.on_message(from, message, terms(ctx), ctx);
            }
            (Self::Connector(publisher), Message::Found { asked, changes, .. }) => {
                publisher.on_found(asked, &changes, ctx);
            }
            (Self::Connector(publisher), Message::Broker(Published { partition, sequence })) => {
                if publisher.on_published(Acked { partition, sequence }, ctx) {
                    publisher.ask(ctx);
                }
            }
            (Self::Replica(copy), Message::Found { asked, changes, next }) => {
                copy.on_found(asked, changes, next, ctx);
            }
            (Self::Replica(copy), Message::Broker(Assigned { partitions, .. })) => {
                copy.on_assigned(partitions, ctx);
            }
            (Self::Replica(copy), Message::Broker(Batch(batch))) => copy.on_batch(batch, ctx),
            (
                Self::Owner(_) | Self::Broker(_) | Self::Connector(_) | Self::Replica(_),
                Message::Ask(_) | Message::Found { .. } | Message::Broker(_),
            ) => unreachable!("{from} sent it to the wrong role"),
        }
    }

    fn on_timer(&mut self, timer: Timer, ctx: &mut Ctx<'_>) {
        match (self, timer) {
            (Self::Owner(owner), Timer::Commit(op)) => owner.on_commit(op, ctx),
            (
                Self::Owner(Owner { publisher, .. }) | Self::Connector(publisher),
                Timer::Broker(broker::Timer::Retry(partition)),
            ) => {
                let sending = ctx.config().sending(ctx.me());
                publisher.producer.on_timer(partition, Some(Step::RetryPublish), sending, ctx);
            }
            (Self::Broker(broker), Timer::Broker(timer)) => {
                broker.on_timer(&timer, terms(ctx), ctx);
            }
            (Self::Connector(publisher), Timer::Ask) => publisher.on_ask_due(ctx),
            (Self::Replica(copy), timer) => copy.on_timer(&timer, ctx),
            (_, timer) => unreachable!("{timer:?} is of another role"),
        }
    }

    /// Redo: the log is the state, so recovery takes the same path as normal operation.
    fn apply(&mut self, record: Logged<Record>) {
        match self {
            Self::Owner(owner) => owner.apply(record),
            Self::Broker(broker) => {
                if let Some(record) = record.narrow() {
                    broker.apply(record);
                }
            }
            Self::Connector(_) => unreachable!("a connector logs nothing"),
            Self::Replica(copy) => copy.apply(record),
        }
    }

    fn on_boot(&mut self, ctx: &mut Ctx<'_>) {
        match self {
            Self::Owner(owner) => owner.on_boot(ctx),
            Self::Broker(_) => {} // It waits to be asked.
            Self::Connector(publisher) => publisher.ask(ctx),
            Self::Replica(copy) => copy.on_boot(ctx),
        }
    }

    fn new(config: &Config, me: NodeId) -> Self {
        if me == OWNER {
            Self::Owner(Owner::new(config))
        } else if me == config.broker_node() {
            Self::Broker(Broker::default())
        } else if me.0 <= config.copies {
            Self::Replica(Replica::new(config, me))
        } else {
            Self::Connector(Publisher::default())
        }
    }

    fn topology(config: &Config) -> Vec<Placement> {
        config.topology()
    }

    fn settings() -> Option<Form> {
        Some(Config::form())
    }

    fn validate(config: &Config) -> Vec<BadSetting> {
        config.refused().into_iter().chain(config.broker.validate("broker")).collect()
    }

    fn idle_settings(config: &Config) -> Vec<IdleSetting> {
        config.idle()
    }

    fn facts(record: &Record, facts: &mut Facts) {
        match record {
            Record::Database(database::Record::Committed(commit)) => owner::state(commit, facts),
            Record::Took(_, rows) => {
                for change in rows {
                    facts.state(Fact::Applied(change.version.0));
                    facts.state(change.is_now());
                }
            }
            Record::Database(_) | Record::Broker(_) => {}
        }
    }

    fn topic(message: &Message) -> Topic {
        match message {
            Message::Ask(place) | Message::Found { asked: place, .. } => match *place {
                Place::Log(Version(number)) | Place::Mark(number) => Topic(number.wrapping_add(1)),
                Place::Key(key) => Topic(u64::from(key) + 1),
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

fn terms<'a>(ctx: &Ctx<'a>) -> broker::Terms<'a, Step> {
    let steps = broker::Steps::forced_by(Step::ForceAppend);
    broker::Terms { settings: &ctx.config().broker, steps }
}

/// Publishing, wherever the changes were read.
impl Publisher {
    /// One event for each change, or one for each copy where everyone has a queue. A commit that is
    /// published again has the same sequence, and the broker knows it.
    fn publish(&mut self, changes: &[Change], ctx: &mut Ctx<'_>) {
        let config = ctx.config();
        for &change in changes {
            let event = Event { schema: config.schema(change.version), change };
            for topic in config.topics() {
                let partition = config.broker.partition(topic, change.key.into());
                self.producer.enqueue_as(partition, change.version.0, event);
            }
            self.read = change.version;
        }
        self.producer.flush(config.sending(ctx.me()), ctx);
    }

    /// Whether the broker has all now that was read.
    fn on_published(&mut self, acked: Acked, ctx: &mut Ctx<'_>) -> bool {
        let was_open = self.producer.open() > 0;
        _ = self.producer.on_published(acked, ctx.config().sending(ctx.me()), ctx);
        was_open && self.producer.open() == 0
    }

    fn waiting(&self) -> Option<String> {
        let open = self.producer.open();
        (open > 0).then(|| format!("{open} events to be published"))
    }
}

/// The connector: it reads the owner's log, and says how far the broker has it.
impl Publisher {
    fn ask(&mut self, ctx: &mut Ctx<'_>) {
        ctx.send(OWNER, Message::Ask(Place::Log(self.read)));
        ctx.set_timer(ctx.config().ask_interval, Timer::Ask);
    }

    fn on_ask_due(&mut self, ctx: &mut Ctx<'_>) {
        if !ctx.step(Step::AskAgain) {
            return;
        }
        if self.producer.open() == 0 {
            self.ask(ctx);
        } else {
            ctx.set_timer(ctx.config().ask_interval, Timer::Ask);
        }
    }

    /// An answer to an older question says nothing new.
    fn on_found(&mut self, asked: Place, changes: &[Change], ctx: &mut Ctx<'_>) {
        if asked != Place::Log(self.read) || self.producer.open() > 0 {
            return;
        }
        self.publish(changes, ctx);
        if !ctx.step(Step::KeepUntilPublished) {
            self.ask(ctx);
        }
    }
}

impl Change {
    fn is_now(&self) -> Fact {
        match self.value {
            Some(value) => Fact::Holds { key: self.key, value, beside: 0 },
            None => Fact::Lacks { key: self.key },
        }
    }
}
