//! Outbox: a service's committed changes are published through a broker and take effect exactly
//! once.
//!
//! ```text
//!  client     orders                  relay             broker          consumer
//!    ├─ Append ─▶│                      │                  │                │
//!    │           ● force Committed:     │                  │                │
//!    │           │  order and outbox    │                  │                │
//!    │◀── Done ──┤  row, one record     │                  │                │
//!    │           │◀──────── ReadOutbox ─┤ periodically     │                │
//!    │           ● write: rows up to    │                  │                │
//!    │           │  the cursor deleted  │                  │                │
//!    │           ├─ Rows ──────────────▶│                  │                │
//!    │           │                      ├─ Publish ───────▶│  with retries  │
//!    │           │                      │                  ● force Appended │
//!    │           │                      │◀───── Published ─┤                │
//!    │           │                      ● write Cursor     ├─ Batch ───────▶│
//!    │           │                                         │                ● force Took: effect
//!    │           │                                         │                │  and dedupe row
//!    │           │                                         │◀────────── Ack ┤
//! ```
//!
//! Writes to two systems are not atomic: a crash between them loses an event or publishes a phantom
//! one (`DualWrite`, in either order). The outbox stores order and event in one local transaction,
//! and a relay retries publishing until it succeeds. In return, events are delayed by half the
//! polling interval on average, and may arrive more than once, so consumers must deduplicate them.
//!
//! A relay advances its cursor past acknowledged events and reads from there, which also shows the
//! database which rows it may delete. The cursor follows *commit* order. Following ids (`ById`) is
//! a common bug: ids are assigned before commit, so a slow transaction can commit a row below the
//! cursor, and that row is never read. A relay that has only ids must wait for missing ids
//! (`GapAware`) or for the transactions that may still commit them (`ByTransaction`, as
//! `pg_snapshot_xmin` allows). `Tailing` reads the database's log, which is in commit order.
//!
//! The relay has its own node and queries the database with `ReadOutbox`. Co-locating them would
//! save a message, but a relay crash between publishing and advancing the cursor could not be
//! simulated separately from a service crash, and there could be no second relay.
//!
//! Follows Richardson (2018), Microservices Patterns, section 3.3, for transactional outbox,
//! polling publisher and log tailing; Gray & Reuter (1993), section 10.2, for queues; Hohpe & Woolf
//! (2003) for the idempotent receiver.
//!
//! Limits: transactions only insert, so they never conflict; the service's log is never compacted;
//! the consumer deduplicates only within `window`.
//!
//! The settings and the database's relay queries have their own modules.

use crate::{
    base::{debug_text::debug_text, ids::TxnId, settings::Described as _},
    embed,
    engine::api::{
        context::{self, Delay},
        protocol::Protocol,
    },
    protocols::{
        blocks::{
            broker::{
                self, Batch, Broker, Consumer, Delivery, Partition, Position, Producer, PublishAck,
            },
            database::{self, Change, Database, Retention, TransactionState},
            dedup_cache::DedupCache,
        },
        prelude::*,
    },
    vocabulary::events,
};
use serde::{Deserialize, Serialize};
use settings::{AckPolicy, DualOrder, Publish, SlowTransactions};

pub use settings::Config;

pub mod settings;

mod captions;
mod guarantees;

mod relay_queries;

mod takeover;

/// Messages between relays and the database, and to or from the broker.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Message {
    /// Requests the outbox rows after the cursor, and confirms that all earlier ones are published.
    ReadOutbox {
        /// The relay's cursor.
        after: u64,
    },
    /// The response to `ReadOutbox`.
    Rows {
        /// The cursor of the request.
        after: u64,
        /// The events with their outbox positions, in order.
        rows: Vec<(u64, Event)>,
    },
    /// A message to or from the broker.
    Broker(broker::Message<Event>),
}

debug_text!(Message {
    Self::ReadOutbox { after } => "ReadOutbox(after row {after:?})";
    Self::Rows { after, rows } =>
        "Rows(after row {after:?}, {})",
        listed(rows, |(row, event)| format!("row {row}: {event:?}"));
    Self::Broker(inner) => "{inner:?}";
});

/// The event published for an order.
#[derive(Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Event {
    /// The id of the operation that placed the order.
    pub order: u64,
    /// The customer, used as the partition key. Events with the same key stay in order.
    pub key: u32,
    /// The order's payload.
    pub value: i64,
}

debug_text!(Event {
    Self { order, key, value } => "(order {order:?}, key {key:?}, value {value:?})";
});

/// A row of the orders table.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Order {
    /// The customer.
    pub key: u32,
    /// The order's payload.
    pub value: i64,
}

crate::tables! {
    /// The order service's tables.
    pub enum Row by Name {
        /// Orders, by the operation that placed them.
        Orders(Order),
        /// Events to publish, keyed by an id assigned before commit.
        OutboxTable(Event),
        /// Maps a failed relay to the relay that took over its rows.
        Claims(NodeId),
    }
}

/// Log records of all roles.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Record {
    /// A record of the order service's database.
    Database(database::Record<Row>),
    /// At a relay: all its rows up to this position are in the broker. Losing this record only
    /// causes republishing.
    Cursor {
        /// The position of the last published row.
        upto: u64,
    },
    /// A record of the broker.
    Broker(broker::Record<Event>),
    /// At the consumer: an event's effect, committed together with its deduplication entry.
    Took {
        /// The applied event.
        event: Event,
        /// The deduplication entry, unless it is logged as a separate record.
        seen: Option<DedupeRow>,
    },
    /// At the consumer: a deduplication entry, logged separately from the effect.
    Remembered(DedupeRow),
    /// At the consumer: its read position. Losing this record only causes redelivery.
    Moved(Position),
}

debug_text!(Record {
    Self::Database(inner) => "{inner:?}";
    Self::Cursor { upto } => "Cursor(up to row {upto:?})";
    Self::Broker(inner) => "{inner:?}";
    Self::Took { event, seen } => "Took({event:?}, deduplication {seen:?})";
    Self::Remembered(row) => "Remembered({row:?})";
    Self::Moved(position) => "Moved({position:?})";
});

/// The consumer's record of a processed order, used for deduplication.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename = "Seen")]
pub struct DedupeRow {
    order: u64,
    /// The processing time. Set only for a time-based window.
    at: Option<Time>,
}

embed!(broker::Message<Event> as Message::Broker);
embed!(broker::Record<Event> as Record::Broker);
embed!(database::Record<Row> as Record::Database);

/// Timers of all roles.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Timer {
    /// Commits a slow transaction at the order service after its think time.
    Commit(OpId),
    /// Makes a relay poll for new rows.
    ReadAgain,
    /// A timer of a producer, a consumer or the broker.
    Broker(broker::Timer),
}

debug_text!(Timer {
    Self::Commit(op) => "Commit({op:?})";
    Self::ReadAgain => "ReadAgain";
    Self::Broker(inner) => "{inner:?}";
});

embed!(broker::Timer as Timer::Broker);

crate::steps! {
    /// The mechanisms that the guarantees depend on. A scenario can disable each one.
    pub enum Step {
        /// An order is durable before a relay can read its event. Otherwise a crash could undo a
        /// published order.
        ForceCommit => "publication.no_phantom",
        /// An order and its outbox row are committed in one transaction. Otherwise a crash between
        /// them leaves an order that is never published.
        EventWithOrder => "publication.no_loss",
        /// Rows are published in commit order, not in id order.
        InOrderOfCommits => "publication.order",
        /// The cursor advances only after the broker acknowledges the rows. Otherwise a crash loses
        /// rows that were read but not published.
        MoveBehindAck => "publication.no_loss",
        /// A relay polls periodically, because requests and responses can be lost.
        ReadAgain => "publication.no_loss",
        /// Events that the broker has not acknowledged are republished.
        RetryPublish => "publication.no_loss",
        /// Published rows are deleted, so that the outbox does not grow without bound.
        Prune => "forgetting",
        /// An event is durable at the broker before the broker acknowledges it.
        ForceAppend => "publication.no_loss",
        /// The broker retains unread events, however long the consumer is down.
        KeepUnread => "publication.no_loss",
        /// The consumer polls periodically with its position, because responses can be lost.
        PollAgain => "publication.no_loss",
        /// The consumer skips events that it has already applied.
        Deduplicate => "publication.exactly_once",
        /// An effect and its deduplication entry are committed in one transaction. Otherwise a
        /// crash between them lets the effect be applied twice.
        RememberWithEffect => "publication.exactly_once",
        /// An effect is durable before the consumer acknowledges its event.
        ForceEffect => "publication.no_loss",
    }
}

type Ctx<'a> = context::Ctx<'a, Outbox>;

/// The state of a node, by role.
#[derive(Clone, Debug, Serialize)]
pub enum Outbox {
    /// The order service and its database.
    Service(Service),
    /// Stores the published events.
    Broker(Broker<Event>),
    /// The consumer, which applies each event once.
    Receiver(IdempotentConsumer),
    /// Publishes outbox rows to the broker.
    Relay(Relay),
}

/// The state of the order service.
#[derive(Clone, Debug, Serialize)]
pub struct Service {
    // Replayed from the log.
    database: Database<Row>,
    // Volatile: open transactions, unfinished dual writes, relays waiting at the end of the log,
    // and each relay's confirmed cursor.
    open_transactions: Table<OpId, OpenTransaction>,
    producer: Producer<Event>,
    uncommitted: Table<(Partition, u64), OpId>,
    pending_tails: Table<NodeId, u64>,
    confirmed_cursors: Table<NodeId, u64>,
    /// The time at which each missing id was first noticed.
    gaps: Table<u64, Time>,
    /// The id up to which rows have been deleted. Used for gap detection.
    pruned_through: u64,
    last_polled_at: Table<NodeId, Time>,
    /// Keyed by the relay to which the rows were first assigned.
    #[serde(skip_serializing_if = "Table::is_empty")]
    backoffs: Table<NodeId, takeover::Backoff>,
}

/// A transaction that has not committed.
#[derive(Clone, Debug, Serialize)]
struct OpenTransaction {
    event: Event,
    /// The id of the transaction's outbox row.
    outbox_id: u64,
    draft: TransactionState<Row>,
}

/// The state of a relay.
#[derive(Clone, Debug, Default, Serialize)]
pub struct Relay {
    // Replayed from the log.
    cursor: u64,
    // Volatile: unpublished rows are read again after a crash.
    read_position: u64,
    last_batch: BatchFill,
    producer: Producer<Event>,
}

/// Whether the last batch was full, in which case more rows may be waiting.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize)]
enum BatchFill {
    #[default]
    Partial,
    Full,
}

/// The state of the consumer.
#[derive(Clone, Debug, Serialize)]
pub struct IdempotentConsumer {
    // Replayed from the log, except for the consumer's volatile state.
    totals: Table<u32, i64>,
    processed: DedupCache<u64, ()>,
    consumer: Consumer<Event>,
}

impl Protocol for Outbox {
    const NAME: &'static str = "Outbox";
    const SUMMARY: &'static str = "events commit with their data, and a relay publishes them";
    const UNDERSTANDS: &'static [RequestKind] = &[RequestKind::Append];
    const EXAMPLE_WORKLOAD: &'static str =
        r#"Appends(clients: 2, rate: "20/s", keys: 3, until: "1s")"#;
    const EXAMPLE_CHECKS: &'static str = "Publication, Forgetting, Progress";
    const PROMISES: Guarantees<Config> = guarantees::GUARANTEES;
    const ALTERNATIVES: &'static [Alternative] = settings::ALTERNATIVES;
    type Config = Config;
    type Message = Message;
    type Record = Record;
    type Timer = Timer;
    type Step = Step;

    fn on_request(&mut self, op: OpId, operation: Operation, ctx: &mut Ctx<'_>) {
        let (Self::Service(service), Operation::Append { key, value }) = (self, operation) else {
            return ctx.reply(op, Answer::NotDone);
        };
        service.begin(op, Order { key, value }, ctx);
    }

    fn on_message(&mut self, from: NodeId, message: Message, ctx: &mut Ctx<'_>) {
        use crate::protocols::blocks::broker::Message::{Assigned, Batch, Published};
        match (self, message) {
            (Self::Service(service), Message::ReadOutbox { after }) => {
                service.on_read(from, after, ctx);
            }
            (Self::Relay(relay), Message::Rows { after, rows }) => relay.on_rows(after, rows, ctx),
            (Self::Broker(broker), Message::Broker(message)) => {
                broker.on_message(from, message, broker_config(ctx), ctx);
            }
            (Self::Service(service), Message::Broker(Published { partition, sequence })) => {
                service.on_published(PublishAck { partition, sequence }, ctx);
            }
            (Self::Relay(relay), Message::Broker(Published { partition, sequence })) => {
                relay.on_published(PublishAck { partition, sequence }, ctx);
            }
            (Self::Receiver(receiver), Message::Broker(Assigned { partitions, .. })) => {
                receiver.consumer.on_assigned(partitions, ctx);
            }
            (Self::Receiver(receiver), Message::Broker(Batch(batch))) => {
                receiver.on_batch(batch, ctx);
            }
            (
                Self::Service(_) | Self::Relay(_) | Self::Receiver(_),
                Message::ReadOutbox { .. } | Message::Rows { .. } | Message::Broker(_),
            )
            | (Self::Broker(_), Message::ReadOutbox { .. } | Message::Rows { .. }) => {
                unreachable!("{from} sent a message to the wrong role")
            }
        }
    }

    fn on_timer(&mut self, timer: Timer, ctx: &mut Ctx<'_>) {
        match (self, timer) {
            (Self::Service(service), Timer::Commit(op)) => service.complete_order(op, ctx),
            (Self::Relay(relay), Timer::ReadAgain) => relay.on_poll_timer(ctx),
            (Self::Broker(broker), Timer::Broker(timer)) => {
                broker.on_timer(&timer, broker_config(ctx), ctx);
            }
            (Self::Receiver(receiver), Timer::Broker(broker::Timer::Poll(_))) => {
                receiver.on_poll_timer(ctx);
            }
            (
                Self::Service(Service { producer, .. }) | Self::Relay(Relay { producer, .. }),
                Timer::Broker(timer),
            ) => {
                let broker::Timer::Retry(partition) = timer else {
                    unreachable!("a producer sets only retry timers")
                };
                let sending = ctx.config().producer_config(ctx.me());
                producer.on_timer(partition, Some(Step::RetryPublish), sending, ctx);
            }
            (Self::Service(_), Timer::ReadAgain)
            | (Self::Relay(_), Timer::Commit(_))
            | (Self::Broker(_), Timer::Commit(_) | Timer::ReadAgain)
            | (Self::Receiver(_), Timer::Commit(_) | Timer::ReadAgain | Timer::Broker(_)) => {
                unreachable!("a node sets only the timers of its role")
            }
        }
    }

    /// Applies a log record. Recovery and normal operation share this path.
    fn apply(&mut self, record: Logged<Record>) {
        match self {
            Self::Service(service) => {
                if let Some(record) = record.narrow() {
                    service.database.apply(record);
                }
            }
            Self::Broker(broker) => {
                if let Some(record) = record.narrow() {
                    broker.apply(record);
                }
            }
            Self::Receiver(receiver) => receiver.apply(record),
            Self::Relay(relay) => relay.apply(record),
        }
    }

    /// Resumes polling at the relays and the consumer. The other roles only respond to requests.
    fn on_boot(&mut self, ctx: &mut Ctx<'_>) {
        match self {
            Self::Service(_) | Self::Broker(_) => {}
            Self::Receiver(receiver) => receiver.consumer.poll(&ctx.config().broker, ctx),
            Self::Relay(relay) => relay.on_boot(ctx),
        }
    }

    fn new(config: &Config, me: NodeId) -> Self {
        match me {
            Config::SERVICE => Self::Service(Service::new(config)),
            Config::BROKER => Self::Broker(Broker::default()),
            Config::CONSUMER => Self::Receiver(IdempotentConsumer {
                totals: Table::new(),
                processed: DedupCache::new(config.window),
                consumer: Consumer::new(Config::BROKER, Config::GROUP, Config::topics()),
            }),
            _ => Self::Relay(Relay::default()),
        }
    }

    fn declarations(config: &Config) -> Declarations {
        Declarations {
            heartbeat: config.heartbeat(),
            symptoms: guarantees::SYMPTOMS,
            caption: Some(captions::caption),
            steps: Vec::from_iter(config.takeover_after.map(|_| takeover::BACK_OFF)),
            ..crate::vocabulary::declare_in(crate::vocabulary::sentences::OUTBOX, events::OUTBOX)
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
                let number = commit.version.0;
                commit.changes.iter().for_each(|change| emit_row_facts(number, change, facts));
            }
            Record::Broker(broker::Record::Appended { event, .. }) => {
                facts.emit(Fact::Publishes { key: event.key, event: event.order });
            }
            Record::Took { event, .. } => facts.emit(Fact::TookEffect(event.order)),
            Record::Database(_)
            | Record::Cursor { .. }
            | Record::Broker(_)
            | Record::Remembered(_)
            | Record::Moved(_) => {}
        }
    }

    fn topic(message: &Message) -> Topic {
        match message {
            Message::ReadOutbox { after } | Message::Rows { after, .. } => Topic(after + 1),
            Message::Broker(message) => message.topic(),
        }
    }

    fn waiting(&self) -> Option<String> {
        let (Self::Service(Service { producer, .. }) | Self::Relay(Relay { producer, .. })) = self
        else {
            return None;
        };
        let unacked = producer.open();
        (unacked > 0).then(|| format!("the broker to acknowledge {unacked} of its events"))
    }
}

/// Reports a committed row to the checkers. An order is an event that must be published; an outbox
/// row is state that must eventually be deleted.
fn emit_row_facts(number: u64, Change { id, row }: &Change<Row>, facts: &mut Facts) {
    let id_key = id.key.0;
    match (id.table, row) {
        (Name::Orders, Some(Row::Orders(order))) => {
            facts.emit(Fact::Commits { number, key: order.key, event: id_key });
        }
        (Name::OutboxTable, Some(_)) => facts.emit(Fact::Remembers(TxnId(id_key as u32))),
        (Name::OutboxTable, None) => facts.emit(Fact::Forgot(TxnId(id_key as u32))),
        (Name::Orders | Name::Claims, _) => {}
    }
}

fn broker_config<'a>(ctx: &Ctx<'a>) -> broker::BrokerConfig<'a, Step> {
    let steps = broker::Steps {
        keep_unread: Some(Step::KeepUnread),
        ..broker::Steps::forced_by(Step::ForceAppend)
    };
    broker::BrokerConfig { settings: &ctx.config().broker, steps }
}

/// Order placement, in one local transaction.
impl Service {
    fn new(config: &Config) -> Self {
        let retention = match config.publish {
            Publish::Tailing { .. } => Retention::UntilTruncated,
            Publish::DualWrite { .. } | Publish::Polling { .. } => Retention::Nothing,
        };
        Self {
            database: Database::new(retention),
            open_transactions: Table::new(),
            producer: Producer::default(),
            uncommitted: Table::new(),
            pending_tails: Table::new(),
            confirmed_cursors: Table::new(),
            gaps: Table::new(),
            pruned_through: 0,
            last_polled_at: Table::new(),
            backoffs: Table::new(),
        }
    }

    /// Opens an order's transaction. The outbox id is assigned immediately, as by a database
    /// sequence.
    fn begin(&mut self, op: OpId, order: Order, ctx: &mut Ctx<'_>) {
        let event = Event { order: op.0.into(), key: order.key, value: order.value };
        let mut txn = self.database.begin();
        txn.put(Orders, op, order);
        let outbox_id = txn.take_number(OutboxTable);
        if !matches!(ctx.config().publish, Publish::DualWrite { .. }) {
            txn.put(OutboxTable, outbox_id, event);
        }
        let draft = txn.set_aside();
        self.open_transactions.insert(op, OpenTransaction { event, outbox_id, draft });
        if is_slow(op, order, ctx) {
            let (min, max) = ctx.config().think;
            ctx.set_timer(Delay::Between(min, max), Timer::Commit(op));
        } else {
            self.complete_order(op, ctx);
        }
    }

    /// Completes an order with one outbox transaction or with a dual write.
    fn complete_order(&mut self, op: OpId, ctx: &mut Ctx<'_>) {
        match ctx.config().publish {
            Publish::Polling { .. } | Publish::Tailing { .. } => {
                self.commit_with_event(op, ctx);
                self.serve_pending_tails(ctx);
            }
            Publish::DualWrite { order: DualOrder::DatabaseFirst } => {
                if let Some(event) = self.commit(op, ctx) {
                    self.publish(event, ctx);
                }
            }
            Publish::DualWrite { order: DualOrder::BrokerFirst } => {
                let Some(event) = self.open_transactions.get(&op).map(|open| open.event) else {
                    return;
                };
                let sent = self.publish(event, ctx);
                self.uncommitted.insert(sent, op);
            }
        }
    }
}

/// Database commits and direct publishing.
impl Service {
    /// Commits the order and its outbox row, atomically unless `EventWithOrder` is ablated.
    fn commit_with_event(&mut self, op: OpId, ctx: &mut Ctx<'_>) {
        if ctx.step(Step::EventWithOrder) {
            self.commit(op, ctx);
            return;
        }
        let Some(OpenTransaction { event, outbox_id, .. }) = self.open_transactions.remove(&op)
        else {
            return;
        };
        let mut txn = self.database.begin();
        txn.put(Orders, op, Order { key: event.key, value: event.value });
        let record = txn.commit();
        self.force_commit(record, ctx);
        let mut txn = self.database.begin();
        txn.put(OutboxTable, outbox_id, event);
        let record = txn.commit();
        self.force_commit(record, ctx);
        ctx.reply(op, Answer::Done);
    }

    /// Commits the transaction and replies to the client.
    fn commit(&mut self, op: OpId, ctx: &mut Ctx<'_>) -> Option<Event> {
        let OpenTransaction { event, draft, .. } = self.open_transactions.remove(&op)?;
        let record = self.database.resume(draft).commit();
        self.force_commit(record, ctx);
        ctx.reply(op, Answer::Done);
        Some(event)
    }

    fn force_commit(&mut self, record: database::Record<Row>, ctx: &mut Ctx<'_>) {
        self.database.apply(ctx.force(Step::ForceCommit, record));
    }

    /// Publishes directly, without an outbox, and returns the partition and sequence number.
    /// Unacknowledged events exist only in memory.
    fn publish(&mut self, event: Event, ctx: &mut Ctx<'_>) -> (Partition, u64) {
        let partition = ctx.config().partition(event.key);
        let sequence = self.producer.enqueue(partition, event);
        self.producer.flush(ctx.config().producer_config(ctx.me()), ctx);
        (partition, sequence)
    }

    /// Handles the broker's acknowledgement of a dual write's event.
    fn on_published(&mut self, acked: PublishAck, ctx: &mut Ctx<'_>) {
        let sending = ctx.config().producer_config(ctx.me());
        self.producer.on_published(acked, sending, ctx);
        if let Some(op) = self.uncommitted.remove(&(acked.partition, acked.sequence)) {
            self.commit(op, ctx);
        }
    }
}

fn is_slow(op: OpId, order: Order, ctx: &mut Ctx<'_>) -> bool {
    match &ctx.config().slow {
        SlowTransactions::Never => false,
        SlowTransactions::Chance(chance) => ctx.chance("slow", Topic(u64::from(op.0) + 1), *chance),
        SlowTransactions::Keys(keys) => keys.contains(&order.key),
    }
}

/// The relay's loop: read, publish, advance the cursor.
impl Relay {
    fn on_boot(&mut self, ctx: &mut Ctx<'_>) {
        self.read_position = self.cursor;
        self.poll(ctx);
    }

    fn on_poll_timer(&mut self, ctx: &mut Ctx<'_>) {
        if ctx.step(Step::ReadAgain) {
            self.poll(ctx);
        }
    }

    fn poll(&mut self, ctx: &mut Ctx<'_>) {
        let interval = match ctx.config().publish {
            Publish::Polling { interval, .. } | Publish::Tailing { interval } => interval,
            Publish::DualWrite { .. } => unreachable!("dual writes have no relay"),
        };
        ctx.set_timer(interval, Timer::ReadAgain);
        self.request_rows(ctx);
    }

    /// Requests more rows once the current batch is published. With takeover enabled the request is
    /// also a heartbeat, so it is always sent.
    fn request_rows(&mut self, ctx: &mut Ctx<'_>) {
        if self.producer.open() == 0 || ctx.config().takeover_after.is_some() {
            ctx.send(Config::SERVICE, Message::ReadOutbox { after: self.cursor });
        }
    }

    /// Publishes the rows after the cursor, ignoring responses to earlier requests.
    fn on_rows(&mut self, after: u64, rows: Vec<(u64, Event)>, ctx: &mut Ctx<'_>) {
        let config = ctx.config();
        if after != self.read_position || self.producer.open() > 0 {
            return;
        }
        let Some(&(last, _)) = rows.last() else { return };
        self.read_position = last;
        self.last_batch = if rows.len() < usize::from(config.batch_max) {
            BatchFill::Partial
        } else {
            BatchFill::Full
        };
        let mut sent = List::new();
        for (position, event) in rows {
            let partition = config.partition(event.key);
            self.producer.enqueue_as(partition, position, event);
            sent.push(PublishAck { partition, sequence: position });
        }
        if !ctx.step(Step::MoveBehindAck) {
            self.apply(ctx.write(Record::Cursor { upto: last }));
        }
        self.producer.flush(config.producer_config(ctx.me()), ctx);
        if config.wait_for == AckPolicy::Nothing {
            sent.into_iter().for_each(|assumed_ack| self.on_published(assumed_ack, ctx));
        }
    }

    fn on_published(&mut self, acked: PublishAck, ctx: &mut Ctx<'_>) {
        let config = ctx.config();
        self.producer.on_published(acked, config.producer_config(ctx.me()), ctx);
        if self.producer.open() > 0 || self.cursor == self.read_position {
            return;
        }
        self.apply(ctx.write(Record::Cursor { upto: self.read_position }));
        if self.last_batch == BatchFill::Full || matches!(config.publish, Publish::Tailing { .. }) {
            self.request_rows(ctx);
        }
    }

    fn apply(&mut self, record: Logged<Record>) {
        if let Record::Cursor { upto } = record.into_inner() {
            self.cursor = upto;
        }
    }
}

/// The idempotent consumer.
impl IdempotentConsumer {
    fn on_poll_timer(&mut self, ctx: &mut Ctx<'_>) {
        if ctx.step(Step::PollAgain) {
            self.consumer.poll(&ctx.config().broker, ctx);
        }
    }

    fn on_batch(&mut self, batch: Batch<Event>, ctx: &mut Ctx<'_>) {
        let partition = batch.asked.partition;
        let mut last = None;
        for Delivery { at, event, .. } in self.consumer.fresh(batch, None, ctx) {
            self.process(event, ctx);
            last = Some(at);
        }
        if let Some(at) = last {
            self.apply(ctx.write(Record::Moved(at)));
            self.consumer.ack(partition, ctx);
        }
    }

    fn process(&mut self, event: Event, ctx: &mut Ctx<'_>) {
        let now = ctx.config().window.stamp(ctx);
        let is_duplicate = self.processed.get(&event.order, now).is_some();
        if is_duplicate && ctx.step(Step::Deduplicate) {
            return;
        }
        self.processed.note_evictions(&event.order, now, eviction, ctx);
        let seen = DedupeRow { order: event.order, at: now };
        if ctx.step(Step::RememberWithEffect) {
            let record = Record::Took { event, seen: Some(seen) };
            self.apply(ctx.force(Step::ForceEffect, record));
        } else {
            self.apply(ctx.force(Step::ForceEffect, Record::Took { event, seen: None }));
            self.apply(ctx.force(Step::ForceEffect, Record::Remembered(seen)));
        }
    }

    fn apply(&mut self, record: Logged<Record>) {
        match record.into_inner() {
            Record::Took { event, seen } => {
                *self.totals.entry_or_default(event.key) += event.value;
                if let Some(seen) = seen {
                    self.mark_processed(seen);
                }
            }
            Record::Remembered(seen) => self.mark_processed(seen),
            Record::Moved(at) => self.consumer.mark_processed(at),
            Record::Database(_) | Record::Broker(_) | Record::Cursor { .. } => {
                unreachable!("a record of another role")
            }
        }
    }

    fn mark_processed(&mut self, DedupeRow { order, at }: DedupeRow) {
        self.processed.insert(order, (), at);
    }
}

fn eviction(event: u64) -> Work {
    let text = format!("forgot event {event}, which had left its deduplication window");
    Work::expiry(Expired::Event(event), text)
}

#[cfg(test)]
mod tests;
