//! Services: three services own the tables of a shop, and a frontend composes pages from them.
//!
//! ```text
//!  client      frontend        catalog · stock · orders        a database each, or one for all
//!    ├─ request ─▶├─ Call.Request ─────▶├─ Execute ─────────────────▶● one local transaction
//!    │◀─ response ┤◀───── Call.Response ┤◀──────────────── Executed ─┤
//!    │      cache, copy ◀────── Changed ┤◀───────────────── Changed ─┤ one event for each update
//!    │            ├─ Replay ───────────▶├─ Replay ──────────────────▶│ repeats lost events
//!
//!  a sale across two databases:   orders ● Begun ── Reserve ──▶ stock ● Taken or Refused
//!                                 orders ● Confirmed or Refused ◀── Reserved ──┘
//! ```
//!
//! Three groups of settings control data ownership, page composition and reference data. They share
//! one protocol because the interesting bugs span them, such as a sale that trusts a cache.
//!
//! Based on Dean & Barroso (2013), *The Tail at Scale*, and Nishtala et al. (2013), *Scaling
//! Memcache at Facebook*.
//!
//! Limits: each service has one instance, so a hedged request goes to the same node. Events are
//! sent without a broker. Stock is never refilled. Databases keep all events and outcomes.

use crate::{
    base::{debug_text::debug_text, settings::Described as _, text::plural::plural},
    embed,
    engine::{
        api::{
            context,
            protocol::{CircuitState, Protocol},
        },
        events::custom::{CustomType as _, CustomTypeInfo},
    },
    protocols::{blocks::rpc, prelude::*},
    steps,
    vocabulary::{
        events,
        patterns::{Arrived, Browse, Composed, Ordered, Purchase, Took, Updated, WriteOff},
    },
};
use data::{Change, Field, Order, PageQuery, Reply, ReturnAddress, Row, Statement};
use database::Database;
use frontend::Frontend;
use reference::Replica;
use serde::{Deserialize, Serialize};
use service::Service;

pub use settings::Config;

mod captions;
mod guarantees;
pub mod settings;

mod data;

mod database;
mod service;

mod frontend;

mod reference;

/// The messages between frontends, services and databases.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Message {
    /// An RPC between a frontend and a service.
    Call(Call),
    /// Asks a database to run a statement as one transaction.
    Execute(ReturnAddress, Statement),
    /// The result of an `Execute`.
    Executed(ReturnAddress, Reply),
    /// Asks the `stock` service to reserve an order's quantity.
    Reserve(ReturnAddress, Order),
    /// The result of a `Reserve`, sent to `orders`.
    Reserved(ReturnAddress, Reply),
    /// A change event that carries the new value.
    Changed(Change),
    /// Requests a table's change events after this version.
    Replay(Field, u32),
}

debug_text!(Message {
    Self::Call(inner) => "{inner:?}";
    Self::Execute(address, statement) => "Execute({statement:?}, {address:?})";
    Self::Executed(address, reply) => "Executed({reply:?}, {address:?})";
    Self::Reserve(address, order) => "Reserve({order:?}, {address:?})";
    Self::Reserved(address, reply) => "Reserved({reply:?}, {address:?})";
    Self::Changed(change) => "Changed({change:?})";
    Self::Replay(field, version) => "Replay({field:?}, after version {version:?})";
});

type Call = rpc::Message<Statement, Reply>;

/// The log records of all roles. At a database, each record is one transaction.
#[derive(Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum Record {
    /// An item's price was updated.
    Priced(OpId, Change),
    /// An order is pending: its saga has begun.
    Begun(ReturnAddress, Order),
    /// Stock was reserved. The last field is the item's initial stock.
    Taken(Order, Change, u32),
    /// An order is confirmed and counted as sold.
    Confirmed(Order, Change),
    /// A sale in the shared database: one transaction reserved the stock and confirmed the order.
    Sold(Order, [Change; 2], u32),
    /// The stock was too low. For a pending order this is the compensation.
    Refused(OpId),
    /// A replica stored a row.
    Copied(Change),
    /// A frontend booted. The boot count keeps its call ids unique.
    Started,
}

debug_text!(Record {
    Self::Priced(op, change) => "Priced({op:?}, {change:?})";
    Self::Begun(address, order) => "Begun({order:?}, {address:?})";
    Self::Taken(order, change, stock) => "Taken({order:?}, {change:?}, initial stock {stock:?})";
    Self::Confirmed(order, change) => "Confirmed({order:?}, {change:?})";
    Self::Sold(order, changes, stock) => "Sold({order:?}, {changes:?}, initial stock {stock:?})";
    Self::Refused(op) => "Refused({op:?})";
    Self::Copied(change) => "Copied({change:?})";
    Self::Started => "Started";
});

/// The timers of all roles.
#[derive(Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum Timer {
    /// A frontend's RPC timer.
    Call(rpc::Timer),
    /// The response deadline of the web page request with this serial number.
    Deadline(u32),
    /// The TTL of a cached row.
    RowExpires(Row),
    /// The TTL of a client's cached page.
    PageExpires(PageQuery),
    /// A replica's interval for polling the owner of this table.
    Refresh(Field),
    /// A service's timeout for a database statement.
    Retry(ReturnAddress),
    /// Resumes an order that is still pending.
    Resume(OpId),
    /// The long-running report query has finished.
    Reported,
}

debug_text!(Timer {
    Self::Call(inner) => "{inner:?}";
    Self::Deadline(serial) => "Deadline(page request {serial:?})";
    Self::RowExpires(row) => "RowExpires({row:?})";
    Self::PageExpires(query) => "PageExpires({query:?})";
    Self::Refresh(field) => "Refresh({field:?})";
    Self::Retry(address) => "Retry({address:?})";
    Self::Resume(op) => "Resume({op:?})";
    Self::Reported => "Reported";
});

embed!(Call as Message::Call);
embed!(rpc::Timer as Timer::Call);

steps! {
    /// The mechanisms that the guarantees depend on. A scenario can disable each one.
    pub enum Step {
        /// A transaction is durable before its result leaves the database.
        ForceTransaction => "ownership.balanced",
        /// A database returns the stored outcome for an operation that it has already run.
        RunOnce => "ownership.balanced",
        /// The transaction that takes stock checks that enough is left.
        ValidateStock => "ownership.never_negative",
        /// The `orders` service writes off stock through the stock service's API. Writing to the
        /// stock table directly would skip validation.
        CallTheOwner => "ownership.never_negative",
        /// Version 2 of the stock API still reads the field `quantity`, which `orders` sends.
        KeepOldField => "ownership.references",
        /// A pending order is resubmitted to its service until its saga ends.
        ResumePending => "progress",
        /// A frontend responds at its deadline instead of waiting for the slowest service.
        SetDeadline => "answered.reads",
        /// Only frontends retry. Retrying in the services too would multiply the attempts.
        RetryInOneLayer => "goodput.attempts",
        /// A client's cache stores only web pages with no missing rows, because cache hits are
        /// reported as complete.
        CacheOnlyComplete => "composition.complete",
        /// For a snapshot, a frontend reads all rows again until two rounds return the same versions.
        ReadTwice => "page_snapshot",
        /// A cached row is dropped when its time to live ends, since an invalidation can be lost.
        ExpireRows => "composition.fresh",
        /// A response fills the cache only if the row was not invalidated after the request was
        /// sent, as with memcache's leases. This prevents a stale set.
        CheckFillLease => "staleness.time",
        /// TTLs are jittered, so rows that were cached together do not expire together and cause a
        /// cache stampede (thundering herd).
        SpreadExpiry => "goodput.recovers",
        /// A replica that is built from events applies later updates to a row, not only the first.
        RefreshEmbedded => "staleness.time",
        /// A sale is validated against the stock table. Cached stock is only for display.
        SellFromTable => "ownership.never_negative",
    }
}

type Ctx<'a> = context::Ctx<'a, Services>;

/// The state of a node, by role.
#[derive(Clone, Debug, Serialize)]
pub enum Services {
    /// The gateway, or a backend for one kind of client.
    Frontend(Box<Frontend>),
    /// `catalog`, `stock` or `orders`.
    Service(Service),
    /// The database of one service, or of all three.
    Database(Database),
    /// A read model: replicated tables on a dedicated node.
    View(Replica),
}

impl Protocol for Services {
    const NAME: &'static str = "Services";
    const SUMMARY: &'static str =
        "microservices with their own databases, an API gateway and caches";
    const UNDERSTANDS: &'static [RequestKind] = &[
        RequestKind::Read,
        RequestKind::Write,
        RequestKind::Audit,
        RequestKind::Word(Browse::INFO),
        RequestKind::Word(Purchase::INFO),
        RequestKind::Word(WriteOff::INFO),
    ];
    const WORDS: &'static [&'static CustomTypeInfo] =
        &[Arrived::INFO, Composed::INFO, Ordered::INFO, Took::INFO, Updated::INFO];
    const EXAMPLE_WORKLOAD: &'static str = r#"Shoppers(clients: 2, rate: "20/s", until: "2s")"#;
    const EXAMPLE_CHECKS: &'static str = "Ownership, Composition, Progress";
    const PROMISES: Guarantees<Config> = guarantees::GUARANTEES;
    const ALTERNATIVES: &'static [Alternative] = settings::ALTERNATIVES;
    type Config = Config;
    type Message = Message;
    type Record = Record;
    type Timer = Timer;
    type Step = Step;

    fn on_request(&mut self, op: OpId, operation: Operation, ctx: &mut Ctx<'_>) {
        let Self::Frontend(frontend) = self else { unreachable!("only frontends serve clients") };
        frontend.on_request(op, operation, ctx);
    }

    fn on_message(&mut self, from: NodeId, message: Message, ctx: &mut Ctx<'_>) {
        use Message::{Changed, Execute, Executed, Replay, Reserve, Reserved};
        use Services::{Database, Frontend, Service, View};
        match (self, message) {
            (Frontend(frontend), Message::Call(Call::Response { id, answer })) => {
                frontend.on_response(from, id, answer, ctx);
            }
            (Frontend(frontend), Changed(change)) => frontend.on_changed(change, ctx),
            (Service(service), Message::Call(Call::Request { id, body })) => {
                service.on_request(ReturnAddress { caller: from, id }, body, ctx);
            }
            (Service(service), Executed(ticket, reply)) => service.on_executed(ticket, reply, ctx),
            (Service(_), Reserve(ticket, order)) => service::on_reserve(ticket, order, ctx),
            (Service(_), Reserved(ticket, reply)) => service::on_reserved(ticket, reply, ctx),
            (Service(_), Changed(change)) => service::publish(change, ctx),
            (Service(_), replay @ Replay(of, _)) => ctx.send(ctx.config().database(of), replay),
            (Database(database), Execute(ticket, body)) => {
                database.on_execute(from, ticket, body, ctx);
            }
            (Database(database), Replay(field, after)) => database.replay(field, after, ctx),
            (View(replica), Message::Call(call)) => replica.on_call(from, &call, ctx),
            (View(replica), Changed(change)) => replica.on_changed(change, ctx),
            (_, message) => unreachable!("{message:?} is for another role"),
        }
    }

    fn on_timer(&mut self, timer: Timer, ctx: &mut Ctx<'_>) {
        match (self, timer) {
            (Self::Frontend(frontend), timer) => frontend.on_timer(timer, ctx),
            (Self::Service(service), Timer::Retry(ticket)) => service.retry(ticket, ctx),
            (Self::Database(database), Timer::Resume(op)) => database.resume(op, ctx),
            (Self::Database(database), Timer::Reported) => database.on_reported(ctx),
            (Self::View(replica), Timer::Refresh(field)) => replica.refresh(field, ctx),
            (_, timer) => unreachable!("{timer:?} is set by another role"),
        }
    }

    fn apply(&mut self, record: Logged<Record>) {
        match self {
            Self::Frontend(frontend) => frontend.apply(record),
            Self::Database(database) => database.apply(record),
            Self::View(replica) => replica.apply(record),
            Self::Service(_) => unreachable!("a service has no log"),
        }
    }

    fn facts(record: &Record, facts: &mut Facts) {
        for &Change { row, version, from, to } in record.changes() {
            facts.emit_custom(&Updated { row: row.number(), version, from, to });
        }
        if let Record::Taken(order, stock, initial_stock)
        | Record::Sold(order, [stock, _], initial_stock) = *record
        {
            let Order { op, item, quantity, .. } = order;
            facts.emit_custom(&Took { op, item, quantity, left: stock.to, of: initial_stock });
        }
        if let Record::Confirmed(order, _) | Record::Sold(order, ..) = *record {
            facts.emit_custom(&Ordered {
                op: order.op,
                item: order.item,
                quantity: order.quantity,
            });
        }
    }

    fn on_boot(&mut self, ctx: &mut Ctx<'_>) {
        match self {
            Self::Frontend(frontend) => frontend.on_boot(ctx),
            Self::Database(database) => database.on_boot(ctx),
            Self::View(replica) => replica.on_boot(ctx),
            Self::Service(_) => {}
        }
    }

    fn new(config: &Config, me: NodeId) -> Self {
        match me {
            _ if me < config.service(Field::Price) => Self::Frontend(Box::default()),
            _ if me < config.database(Field::Price) => Self::Service(Service::default()),
            _ if me < config.view() => Self::Database(Database::default()),
            _ => Self::View(Replica::default()),
        }
    }

    fn declarations(_: &Config) -> Declarations {
        Declarations {
            caption: Some(captions::caption),
            ..crate::vocabulary::declare_in(crate::vocabulary::sentences::SHOP, events::SERVICES)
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
        config.ineffective_settings()
    }

    fn topic(message: &Message) -> Topic {
        let topic_of = |id: CallId| Topic(u64::from(data::operation_of(id).0) + 1);
        match *message {
            Message::Call(Call::Request { id, .. } | Call::Response { id, .. }) => topic_of(id),
            Message::Execute(ticket, _)
            | Message::Executed(ticket, _)
            | Message::Reserve(ticket, _)
            | Message::Reserved(ticket, _) => topic_of(ticket.id),
            Message::Changed(_) | Message::Replay(..) => Topic::NONE,
        }
    }

    fn waiting(&self) -> Option<String> {
        let (waiting, label) = match self {
            Self::Frontend(frontend) => (frontend.pending_count(), "pending request"),
            Self::Database(database) => (database.pending_count(), "pending operation"),
            Self::Service(_) | Self::View(_) => return None,
        };
        (waiting > 0).then(|| format!("{} to finish", plural(waiting, label)))
    }

    fn breakers(&self) -> Vec<(NodeId, CircuitState)> {
        let Self::Frontend(frontend) = self else { return Vec::new() };
        frontend.caller.circuits()
    }
}

impl Record {
    /// The rows that a transaction updates.
    fn changes(&self) -> &[Change] {
        match self {
            Self::Priced(_, one) | Self::Taken(_, one, _) | Self::Confirmed(_, one) => {
                std::slice::from_ref(one)
            }
            Self::Sold(_, both, _) => both,
            Self::Begun(..) | Self::Refused(_) | Self::Copied(_) | Self::Started => &[],
        }
    }
}
