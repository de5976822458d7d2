//! Event sourcing: events are the source of truth, and the current state is derived from them.
//!
//! ```text
//!  client      handler × N                            store                       process manager
//!    ├ withdraw ─▶│── Load ──────────────────────────▶│                                │
//!    │            │◀─ Loaded: snapshot, events ───────┤                                │
//!    │            │ upcast, replay, validate          │                                │
//!    │            │── Append: expected version ──────▶│ is that still the version?     │
//!    │            │                                   ● force Appended                 │
//!    │◀── done ───┤◀─ Appended ───────────────────────┤                                │
//!    │            │◀─ Outdated: reload, revalidate ───┤◀─ Follow: after position 7 ────┤
//!    │            │── Save: every n events ──────────▶○ write Saved                    │
//!    │            │                                   ├── Events ─────────────────────▶● force Followed
//!    │            │                                   │◀─ Load, Append: money arrives ─┤
//! ```
//!
//! The example is the textbook bank account: each account is a stream, and its balance is the sum
//! of its events. Concurrency control is optimistic: an append carries the version that the command
//! was validated against, and the store rejects it if a newer one exists. A transfer debits one
//! account. The process manager, which tails the log, then credits the other under the same
//! transfer id, or refunds the sender if that account is closed.
//!
//! Events are published from the log itself, because a crash can interrupt a dual write. Accounts
//! are not locked, because a crashed handler would never release its locks.
//!
//! Limits: the store may be partitioned, but is not replicated. Every node can read all versions of
//! the schema before the first event is written in a new one, as in a careful deployment.

use crate::{
    base::{settings::Described as _, text::plural::plural},
    engine::{
        api::{context, protocol::Protocol},
        events::custom::{CustomType as _, CustomTypeInfo},
    },
    protocols::{
        blocks::{
            bank_account::{Event, Kind, State},
            event_log::{EventLog, StoredEvent},
        },
        prelude::*,
    },
    vocabulary::{
        events,
        patterns::{
            AddsUp, BalanceAsOf, BalanceAt, Close, Correct, Dated, Deposit, Happened, Open,
            StoodAt, Withdraw,
        },
    },
};
use handler::PendingRequest;
use partitions::{RebalancingState, Requester, StreamHandoff};
use process_manager::Transfer;
use schema_upgrade::ConvertedStreams;
use serde::{Deserialize, Serialize};
use snapshots::{SnapshotChain, SnapshotDelta};
use store::AppendRequest;
use time_travel::{EventTimestamps, Millis};

pub use settings::Config;

pub mod settings;

mod formatting;
mod guarantees;

mod handler;

mod store;

mod schema_upgrade;

mod process_manager;

mod snapshots;

mod time_travel;

mod partitions;

/// The store, or its first partition, is the first node.
const STORE: NodeId = NodeId(0);

/// Messages between handlers, the store and the process manager. Commands are identified by a `u64`
/// id.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Message {
    /// Requests an account's current state, or its state at the given version.
    Load(u64, u32, Option<u64>),
    /// The response to a load: a snapshot and the events after it.
    Loaded(u64, LoadedAccount),
    /// Appends a command's events if the stream still has the expected version.
    Append(AppendRequest),
    /// Confirms that the command's event is stored, by this attempt or an earlier one.
    Appended(StoredEvent<Event>),
    /// Reports a version conflict, with the account's actual version.
    #[doc(alias = "version conflict")]
    Outdated(u64, u64),
    /// Saves a full snapshot of an account.
    Save(u32, State),
    /// Requests the events after this log position.
    Follow(u64),
    /// The response to `Follow`.
    Events(List<StoredEvent<Event>>),
    /// Saves an incremental snapshot of an account.
    SaveIncrement(u32, SnapshotDelta),
    /// Requests an account's state at a point in time.
    LoadAsOf(u64, u32, Millis),
    /// Rejects `LoadAsOf`: the time has not passed yet, or events have no timestamps.
    Undated(u64),
    /// Transfers a stream to its new partition.
    HandOver(Requester, Box<StreamHandoff>),
    /// Acknowledges `HandOver`: the stream is durable at the new partition.
    Adopted(Requester),
    /// Redirects a command to the partition that now owns its account.
    Moved(u64, NodeId),
}

/// The snapshot and events from which a handler rebuilds an account.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename = "Loaded")]
pub struct LoadedAccount {
    /// The current schema version.
    schema: u8,
    snapshot: Option<State>,
    events: List<Event>,
    /// The stream version after all of `events`.
    version: u64,
    /// Whether the command's event has already been appended.
    is_done: bool,
}

/// Log records of the store and the process manager.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Record {
    /// At the store: a committed event.
    Appended(StoredEvent<Event>),
    /// At the store: a full snapshot of an account.
    Saved(u32, State),
    /// At the store: new events use this schema version.
    Upgraded(u8),
    /// At the store: these events were converted to the next schema version and added to the
    /// stream's copy.
    Copied(u32, Vec<Event>),
    /// At the store: the converted copies replace all earlier events, and new events use this
    /// schema version.
    Switched(u8),
    /// At the process manager: events consumed from the log.
    Followed(List<StoredEvent<Event>>),
    /// At the store: an incremental snapshot of an account.
    SavedIncrement(u32, SnapshotDelta),
    /// At the store: replaces `Appended` for a command that has several events or a timestamp.
    Batch(List<StoredEvent<Event>>, Option<Millis>),
    /// At the store: raises the lower bound on the timestamps of future events.
    ClosedPast(Millis),
    /// At the store: the number of partitions added so far.
    Grown(u16),
    /// At the store: this stream is closed to appends here and has moved to the given partition.
    Sealed(u32, NodeId),
    /// At the store: a stream received from another partition.
    Adopted(Box<StreamHandoff>),
    /// At the process manager: events consumed from one of several partitions. Holds the partition,
    /// its new read position and the events not seen before. Replaces `Followed`.
    Merged(NodeId, u64, List<StoredEvent<Event>>),
}

/// Timers of all roles.
#[derive(Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum Timer {
    /// Resends this command's unanswered request to the store.
    Retry(u64),
    /// At the store: the transaction with this position commits.
    Commit(u64),
    /// At the store: starts the upgrade to the next schema version.
    Upgrade,
    /// At the store: converts the next batch of events to the new schema version.
    Copy,
    /// At the process manager: polls for new events.
    Follow,
    /// At the store: adds a partition.
    Grow,
}

crate::steps! {
    /// The mechanisms that the guarantees depend on. A scenario can disable each one.
    pub enum Step {
        /// Optimistic concurrency control: an append succeeds only if the stream still has the
        /// expected version, against which the command was validated.
        CheckVersion => "event_streams.gapless",
        /// After a version conflict, the handler reloads the account and validates the command
        /// again.
        JudgeAgain => "event_streams.rules",
        /// The store detects a duplicate command by its id.
        RecogniseCommand => "publication.exactly_once",
        /// An event is durable before other nodes can see it.
        ForceEvent => "publication.no_phantom",
        /// Events are published from the log itself. A separate publish after the append (a dual
        /// write) could be lost in a crash.
        PublishFromLog => "publication.no_loss",
        /// A log reader does not advance past a position whose transaction is still open.
        WaitForOpen => "publication.no_loss",
        /// The process manager persists consumed events and its position before it acts on them.
        ForceFollowed => "publication.exactly_once",
        /// A snapshot carries the version of the last event that it includes.
        SnapshotAtVersion => "event_streams.state",
        /// A snapshot is used only with the schema version under which it was saved.
        SnapshotOfSchema => "event_streams.state",
        /// Upcasting gives a default value to a field that an old event lacks.
        DefaultOfField => "event_streams.state",
        /// Events are immutable: an error is corrected by a compensating event.
        CorrectByEvent => "event_streams.unchanged",
        /// Readers switch to the converted streams only once these include all events, even those
        /// appended during the copy.
        CatchUp => "event_streams.state",
        /// An incremental snapshot is kept only if the store has the snapshot that it builds on.
        ChainIncrements => "event_streams.state",
        /// Timestamps never decrease, even if the clock is set back or a stream moves to a node
        /// with another clock.
        RaiseTimestamps => "time_travel",
        /// A query for the balance at a point in time is rejected until that time has passed.
        RefuseFuture => "time_travel",
        /// Before it answers a point-in-time query, the store durably raises the lower bound on the
        /// timestamps of future events.
        ForceClosedPast => "time_travel",
        /// Resharding transfers a stream's events to its new partition; changing the hash is not
        /// enough.
        MoveEvents => "event_streams.gapless",
        /// The old partition refuses appends to a stream that has moved.
        FenceMoved => "event_streams.gapless",
        /// The old partition durably closes a stream to appends before it hands the stream over.
        ForceSealed => "event_streams.gapless",
        /// A stream is durable at the new partition before handlers are redirected there.
        ForceAdopted => "event_streams.gapless",
        /// A log consumer that reads an event from two partitions deduplicates it by stream and
        /// version.
        RecogniseMoved => "publication.exactly_once",
    }
}

type Ctx<'a> = context::Ctx<'a, EventSourcing>;

/// The state of a node: a store partition, a handler or the process manager.
#[derive(Clone, Debug, Default, Serialize)]
pub struct EventSourcing {
    // The store, replayed from its log.
    log: EventLog<Event>,
    /// The newest version of the schema that is in use.
    schema: u8,
    /// Snapshot chains by account, oldest first.
    snapshots: Table<u32, Vec<SnapshotChain>>,
    timestamps: EventTimestamps,
    partitions: RebalancingState,
    /// The schema-migrated streams that readers use. Unfinished ones are in `copies`.
    converted: ConvertedStreams,
    copies: ConvertedStreams,
    // The store, lost in a crash.
    /// Transactions that are open, by position.
    open_transactions: Table<u64, (NodeId, AppendRequest)>,
    // The process manager, replayed from its log.
    /// The last position read from each partition.
    read_positions: Table<NodeId, u64>,
    /// The last version read of each stream. Used only with several partitions.
    read_versions: Table<u32, u64>,
    /// Transfers that are debited but not yet credited or refunded, by id.
    open_transfers: Table<u64, Transfer>,
    // Command handling, lost in a crash.
    pending: Table<u64, PendingRequest>,
    cached: Table<u32, State>,
    /// Each account's base snapshot, from which the next incremental snapshot is computed.
    snapshot_bases: Table<u32, State>,
    /// The partition of each account that is known to have moved.
    routes: Table<u32, NodeId>,
}

impl Protocol for EventSourcing {
    const NAME: &'static str = "EventSourcing";
    const SUMMARY: &'static str = "an event store of bank accounts, with snapshots and upcasting";
    const UNDERSTANDS: &'static [RequestKind] = &[
        RequestKind::Read,
        RequestKind::Transfer,
        RequestKind::Word(Open::INFO),
        RequestKind::Word(Deposit::INFO),
        RequestKind::Word(Withdraw::INFO),
        RequestKind::Word(Correct::INFO),
        RequestKind::Word(Close::INFO),
        RequestKind::Word(BalanceAt::INFO),
        RequestKind::Word(BalanceAsOf::INFO),
    ];
    const WORDS: &'static [&'static CustomTypeInfo] =
        &[Happened::INFO, AddsUp::INFO, Dated::INFO, StoodAt::INFO];
    const EXAMPLE_WORKLOAD: &'static str =
        r#"BankAccounts(clients: 2, rate: "20/s", accounts: 4, until: "2s")"#;
    const EXAMPLE_CHECKS: &'static str = "EventStreams, Publication, Progress";
    const PROMISES: Guarantees<Config> = guarantees::GUARANTEES;
    type Config = Config;
    type Message = Message;
    type Record = Record;
    type Timer = Timer;
    type Step = Step;

    fn on_request(&mut self, op: OpId, operation: Operation, ctx: &mut Ctx<'_>) {
        self.on_client_request(op, operation, ctx);
    }

    fn on_message(&mut self, from: NodeId, message: Message, ctx: &mut Ctx<'_>) {
        match message {
            Message::Load(command, account, upto) => {
                self.on_load(Requester { node: from, command, account }, upto, ctx);
            }
            Message::Loaded(command, loaded) => self.on_loaded(command, &loaded, ctx),
            Message::Append(request) => self.on_append(from, request, ctx),
            Message::Appended(stored) => self.on_appended(&stored, ctx),
            Message::Outdated(command, version) => self.on_version_conflict(command, version, ctx),
            Message::Save(account, state) => {
                self.apply(ctx.write(Record::Saved(account, state)));
            }
            Message::Follow(after) => self.on_follow(from, after, ctx),
            Message::Events(events) => self.on_events(from, events, ctx),
            Message::SaveIncrement(account, increment) => {
                self.on_increment(account, increment, ctx);
            }
            Message::LoadAsOf(command, account, time) => {
                self.on_load_as_of(Requester { node: from, command, account }, time, ctx);
            }
            Message::Undated(command) => self.complete(command, Answer::NotDone, ctx),
            Message::HandOver(requester, stream) => self.on_hand_over(from, requester, stream, ctx),
            Message::Adopted(requester) => self.on_adopted(from, requester, ctx),
            Message::Moved(command, to) => self.on_moved(command, to, ctx),
        }
    }

    fn on_timer(&mut self, timer: Timer, ctx: &mut Ctx<'_>) {
        match timer {
            Timer::Retry(command) => self.retry(command, ctx),
            Timer::Commit(position) => self.commit(position, ctx),
            Timer::Upgrade => self.upgrade(ctx),
            Timer::Copy => self.copy_batch(ctx),
            Timer::Follow => self.poll_log(ctx),
            Timer::Grow => self.add_partition(ctx),
        }
    }

    /// Applies a log record. Recovery and normal operation share this path.
    fn apply(&mut self, record: Logged<Record>) {
        match record.into_inner() {
            Record::Appended(stored) => self.insert(stored, None),
            Record::Saved(account, state) => {
                self.snapshots.entry_or_default(account).push(state.into());
            }
            Record::Upgraded(schema) => self.schema = schema,
            Record::Copied(stream, events) => self.copies.add(stream, events),
            Record::Switched(schema) => self.switch_to_copies(schema),
            Record::Followed(events) => {
                let upto = events.last().map_or(0, |stored| stored.position);
                self.consume(STORE, upto, &events);
            }
            Record::SavedIncrement(account, increment) => self.append_increment(account, increment),
            Record::Batch(events, time) => {
                events.into_iter().for_each(|stored| self.insert(stored, time));
            }
            Record::ClosedPast(time) => self.timestamps.raise_floor(time),
            Record::Grown(added) => self.partitions.added = added,
            Record::Sealed(account, to) => _ = self.partitions.sealed.insert(account, to),
            Record::Adopted(stream) => self.adopt(*stream),
            Record::Merged(partition, upto, events) => self.apply_merged(partition, upto, &events),
        }
    }

    fn on_boot(&mut self, ctx: &mut Ctx<'_>) {
        if ctx.me() == STORE || process_manager(ctx) < ctx.me() {
            self.schedule_upgrade(ctx);
            self.schedule_growth(ctx);
        } else if ctx.me() == process_manager(ctx) {
            self.poll_log(ctx);
        }
    }

    fn new(_: &Config, _: NodeId) -> Self {
        Self { schema: 1, ..Self::default() }
    }

    fn declarations(_: &Config) -> Declarations {
        crate::vocabulary::declare_in(crate::vocabulary::sentences::BANK, events::EVENT_SOURCING)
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
            Record::Appended(stored) => emit_commit_facts(stored, None, facts),
            Record::Batch(events, time) => {
                events.iter().for_each(|it| emit_commit_facts(it, *time, facts));
            }
            Record::Adopted(stream) => {
                stream.events.iter().for_each(|it| facts.emit_custom(&event_fact(it)));
            }
            Record::Saved(account, state) => {
                let stream = *account;
                let version = state.version;
                let to = state.cents();
                facts.emit(Fact::Holds { key: stream, value: to, beside: 0 });
                facts.emit_custom(&AddsUp { stream, version, to, replayed: 0 });
            }
            Record::Upgraded(_)
            | Record::Copied(..)
            | Record::Switched(_)
            | Record::SavedIncrement(..)
            | Record::ClosedPast(_)
            | Record::Grown(_)
            | Record::Sealed(..) => {}
            Record::Followed(events) | Record::Merged(_, _, events) => {
                for &StoredEvent { stream, command, .. } in events {
                    facts.emit(Fact::Publishes { key: stream, event: command });
                    facts.emit(Fact::TookEffect(command));
                }
            }
        }
    }

    fn topic(message: &Message) -> Topic {
        Topic(match message {
            Message::Load(command, ..)
            | Message::Loaded(command, _)
            | Message::Append(AppendRequest { command, .. })
            | Message::Appended(StoredEvent { command, .. })
            | Message::LoadAsOf(command, ..)
            | Message::Undated(command)
            | Message::HandOver(Requester { command, .. }, _)
            | Message::Adopted(Requester { command, .. })
            | Message::Moved(command, _)
            | Message::Outdated(command, _) => *command,
            Message::Save(account, _) | Message::SaveIncrement(account, _) => u64::from(*account),
            Message::Follow(_) | Message::Events(_) => 0,
        })
    }

    fn waiting(&self) -> Option<String> {
        let commands = self.pending.len();
        let transfers = self.open_transfers.len();
        let is_idle = commands + transfers + self.open_transactions.len() == 0;
        let commands = plural(commands, "command");
        let transfers = plural(transfers, "transfer");
        (!is_idle).then(|| format!("{commands} and {transfers} to finish"))
    }
}

/// Builds the checker event that describes a stored event.
fn event_fact(stored: &StoredEvent<Event>) -> Happened {
    let &StoredEvent { stream, version, command, ref event, .. } = stored;
    let transfer = match event.kind {
        Kind::Sent { .. } | Kind::Received | Kind::TookBack => handler::transfer_id(command),
        _ => 0,
    };
    let adds = crate::protocols::blocks::bank_account::specification::expected_change(event);
    Happened { stream, version, command, adds, transfer }
}

/// Reports a committed event to the checkers.
fn emit_commit_facts(stored: &StoredEvent<Event>, time: Option<Millis>, facts: &mut Facts) {
    let fact @ Happened { stream, version, command, adds, .. } = event_fact(stored);
    facts.emit(Fact::Commits { number: stored.position, key: stream, event: command });
    facts.emit_custom(&fact);
    if let Some(Millis(millis)) = time {
        facts.emit_custom(&Dated { stream, version, millis, adds });
    }
}

/// Returns the process manager's node id, which lies between the handlers and the added partitions.
fn process_manager(ctx: &Ctx<'_>) -> NodeId {
    NodeId(ctx.config().handlers + 1)
}
