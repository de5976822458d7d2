//! Event sourcing: what happened is kept, and what is true now is worked out from it.
//!
//! ```text
//!  client      handler × N                            store                       process manager
//!    ├ withdraw ─▶│── Load ──────────────────────────▶│                                │
//!    │            │◀─ Loaded: snapshot, events ───────┤                                │
//!    │            │ upcast them, add them up, judge   │                                │
//!    │            │── Append: expected version ──────▶│ is that still the version?     │
//!    │            │                                   ● force Appended                 │
//!    │◀── done ───┤◀─ Appended ───────────────────────┤                                │
//!    │            │◀─ Outdated: load and judge again ─┤◀─ Follow: after position 7 ────┤
//!    │            │── Save: every so many events ────▶○ write Saved                    │
//!    │            │                                   ├── Events ─────────────────────▶● force Followed
//!    │            │                                   │◀─ Load, Append: money arrives ─┤
//! ```
//!
//! The bank account of the textbooks: each account is a stream, and a balance is the sum of its events.
//! Nothing is locked. Who appends says which version it has judged by, and the store refuses it when there
//! is a newer one. A transfer takes money out of one account, and the process manager, which follows the
//! log by position, puts it into the other one under the same number; if that account is closed, back again.
//!
//! Publishing events beside the log was rejected: there would be two places to write to, and a crash
//! between them. Locks on accounts were rejected, for a handler that crashes would keep them.
//!
//! Limits: the store may be partitioned, but is not replicated. Every node can read all versions of the
//! schema before the first event is written in a new one, as in a careful deployment.

use crate::{
    base::{
        ids::{NodeId, OpId, Topic},
        list::List,
        settings::{Described as _, Form},
        table::Table,
    },
    blocks::{
        bank_account::{Event, Kind, State},
        event_log::{EventLog, Stored},
    },
    engine::{
        ctx,
        facts::{Fact, Facts},
        operations::{Answer, Operation},
        promises::Promises,
        protocol::{BadSetting, IdleSetting, Logged, Placement, Protocol},
        requests::RequestKind,
        words::{
            Word as _, WordInfo,
            patterns::{
                AddsUp, BalanceAsOf, BalanceAt, Close, Correct, Dated, Deposit, Happened, Open,
                StoodAt, Withdraw,
            },
        },
    },
};
use conversion::Converted;
use handler::Work;
use partitions::{Partitions, Stream, Waiter};
use serde::{Deserialize, Serialize};
use snapshots::{Chain, Increment};
use store::Draft;
use time_travel::{Millis, Timeline};
use transfers::Transfer;

pub use settings::Config;

// How many handlers, when snapshots are saved, when the schema changes.
pub mod settings;

// What holds under them.
mod promises;

// Loads an account, judges a command, appends.
mod handler;

// Keeps the events.
mod store;

// Brings all streams to the next version of the schema.
mod conversion;

// Follows the log, and ends what a transfer has begun.
mod transfers;

// Full and incremental snapshots.
mod snapshots;

// Timestamps, and the balance at a time.
mod time_travel;

// Adds partitions, and moves streams to them.
mod partitions;

/// The store, or its first partition, is the first node.
const STORE: NodeId = NodeId(0);

/// One variant per arrow in the diagrams, here and in the modules. A command is named by its number.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Message {
    /// What has this account come to, or what had it after so many events?
    Load(u64, u32, Option<u64>),
    /// A snapshot, and the events behind it.
    Loaded(u64, Loaded),
    /// Append this, if nothing happened since.
    Append(Draft),
    /// This event stands in its stream: now, or since the command came before.
    Appended(Stored<Event>),
    /// The account has another version than expected, this one.
    Outdated(u64, u64),
    /// An account as it was after some event.
    Save(u32, State),
    /// What has happened after this position?
    Follow(u64),
    /// This.
    Events(List<Stored<Event>>),
    /// What has changed in an account since an earlier snapshot.
    SaveIncrement(u32, Increment),
    /// What had this account come to at a time?
    LoadAsOf(u64, u32, Millis),
    /// That time is not over, or events have no timestamps.
    Undated(u64),
    /// To a new partition: this stream is yours.
    HandOver(Waiter, Box<Stream>),
    /// The new partition has the stream on disk.
    Adopted(Waiter),
    /// The account of this command is in that partition now.
    Moved(u64, NodeId),
}

/// All that is needed to know an account.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Loaded {
    /// The version of the schema that is in use.
    schema: u8,
    snapshot: Option<State>,
    events: List<Event>,
    /// The version that all of it comes to.
    version: u64,
    /// Whether an event of this command is among them already.
    is_done: bool,
}

/// What survives a crash.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Record {
    /// At the store: something happened.
    Appended(Stored<Event>),
    /// At the store: an account as it was.
    Saved(u32, State),
    /// At the store: from now on events are written in this version.
    Upgraded(u8),
    /// At the store: these events of a stream stand in its copy, too, in the next version.
    Copied(u32, Vec<Event>),
    /// At the store: the copies are in use, for all events so far, and new ones are written in this version.
    Switched(u8),
    /// At the process manager: it has heard of these events.
    Followed(List<Stored<Event>>),
    /// At the store: what has changed in an account since its last snapshot.
    SavedIncrement(u32, Increment),
    /// At the store, in place of `Appended`: a command has several events, or a timestamp.
    Batch(List<Stored<Event>>, Option<Millis>),
    /// At the store: no further event gets an earlier timestamp than this.
    ClosedPast(Millis),
    /// At the store: so many partitions were added to the first one.
    Grown(u16),
    /// At the store: this stream takes no more events here, and belongs to that partition.
    Sealed(u32, NodeId),
    /// At the store: a stream has come from another partition.
    Adopted(Box<Stream>),
    /// At the process manager, in place of `Followed`: one of several partitions was read up to a position,
    /// and these events were new.
    Merged(NodeId, u64, List<Stored<Event>>),
}

/// What wakes a node.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Timer {
    /// The store has not answered about this command.
    Retry(u64),
    /// At the store: the transaction with this position commits.
    Commit(u64),
    /// At the store: the next version of the schema.
    Upgrade,
    /// At the store: copy what is missing in the next version.
    Copy,
    /// At the process manager: ask for what is new.
    Follow,
    /// At the store: add a partition.
    Grow,
}

crate::steps! {
    /// The steps that carry the guarantees. A scenario may leave one out to show what it buys.
    pub enum Step {
        /// An event is appended only behind the version by which its command was judged.
        CheckVersion => "event_streams.gapless",
        /// A command that came too late is judged again, by what the account is now.
        JudgeAgain => "event_streams.rules",
        /// A command that comes again is known by its number.
        RecogniseCommand => "publication.exactly_once",
        /// An event is on disk before anybody hears of it.
        ForceEvent => "publication.no_phantom",
        /// Others hear of events from the log itself, and not in a second step after the append.
        PublishFromLog => "publication.no_loss",
        /// Whoever follows the log waits at a position whose transaction is still open.
        WaitForOpen => "publication.no_loss",
        /// What the follower has heard is on disk with its position, before it acts on it.
        ForceFollowed => "publication.exactly_once",
        /// A snapshot has the version of the last event that is in it.
        SnapshotAtVersion => "event_streams.state",
        /// A snapshot is only read under the version of the schema under which it was saved.
        SnapshotOfSchema => "event_streams.state",
        /// A field that an old event does not have gets its default.
        DefaultOfField => "event_streams.state",
        /// A mistake is set right by another event; the old one stays as it is.
        CorrectByEvent => "event_streams.unchanged",
        /// Readers go over to copied streams once these have all events, those of the meantime, too.
        CatchUp => "event_streams.state",
        /// An incremental snapshot is kept only if the store has the snapshot that it builds on.
        ChainIncrements => "event_streams.state",
        /// Timestamps never decrease, even if the clock is set back or a stream moves to another clock.
        RaiseTimestamps => "time_travel",
        /// A request for the balance at a time is refused until that time is over.
        RefuseFuture => "time_travel",
        /// Before the store reports the balance at a time, it is durable that later events get later timestamps.
        ForceClosedPast => "time_travel",
        /// A stream that moves to a new partition takes its events along; changing the hash is not enough.
        MoveEvents => "event_streams.gapless",
        /// The old partition refuses appends to a stream that has moved.
        FenceMoved => "event_streams.gapless",
        /// The old partition has sealed a stream on disk before it hands the stream over.
        ForceSealed => "event_streams.gapless",
        /// The new partition has a stream on disk before handlers are sent there.
        ForceAdopted => "event_streams.gapless",
        /// A follower that reads an event in two partitions recognises it by stream and version.
        RecogniseMoved => "publication.exactly_once",
    }
}

type Ctx<'a> = ctx::Ctx<'a, EventSourcing>;

/// One node: the store, a handler, or the process manager.
#[derive(Clone, Debug, Default, Serialize)]
pub struct EventSourcing {
    // The store, replayed from its log.
    log: EventLog<Event>,
    /// The newest version of the schema that is in use.
    schema: u8,
    /// By account, oldest first.
    snapshots: Table<u32, Vec<Chain>>,
    timeline: Timeline,
    partitions: Partitions,
    /// The copies of all streams that readers use, and those that are not complete yet.
    converted: Converted,
    copies: Converted,
    // The store, lost in a crash.
    /// Transactions that are open, by position.
    drafts: Table<u64, (NodeId, Draft)>,
    // The process manager, replayed from its log.
    /// The last position that it has read in each partition.
    followed: Table<NodeId, u64>,
    /// With several partitions: the last version that it has read of each stream.
    merged: Table<u32, u64>,
    /// Transfers whose money has not arrived anywhere, by number.
    open: Table<u64, Transfer>,
    // Whoever handles commands, lost in a crash.
    works: Table<u64, Work>,
    cached: Table<u32, State>,
    /// The snapshot of each account on which the next increment builds.
    bases: Table<u32, State>,
    /// The partition of each account that is known to have moved.
    routes: Table<u32, NodeId>,
}

impl Protocol for EventSourcing {
    const NAME: &'static str = "EventSourcing";
    const SUMMARY: &'static str = "events are kept, and accounts are what their events add up to";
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
    const WORDS: &'static [&'static WordInfo] =
        &[Happened::INFO, AddsUp::INFO, Dated::INFO, StoodAt::INFO];
    const EXAMPLE_WORKLOAD: &'static str =
        r#"BankAccounts(clients: 2, rate: "20/s", accounts: 4, until: "2s")"#;
    const EXAMPLE_CHECKS: &'static str = "EventStreams, Publication, Progress";
    const PROMISES: Promises<Config> = promises::PROMISES;
    type Config = Config;
    type Message = Message;
    type Record = Record;
    type Timer = Timer;
    type Step = Step;

    fn on_request(&mut self, op: OpId, operation: Operation, ctx: &mut Ctx<'_>) {
        self.ask(op, operation, ctx);
    }

    fn on_message(&mut self, from: NodeId, message: Message, ctx: &mut Ctx<'_>) {
        match message {
            Message::Load(command, account, upto) => {
                self.on_load(Waiter { node: from, command, account }, upto, ctx);
            }
            Message::Loaded(command, loaded) => self.on_loaded(command, &loaded, ctx),
            Message::Append(draft) => self.on_append(from, draft, ctx),
            Message::Appended(stored) => self.on_appended(&stored, ctx),
            Message::Outdated(command, version) => self.on_outdated(command, version, ctx),
            Message::Save(account, state) => {
                self.apply(ctx.write(Record::Saved(account, state)));
            }
            Message::Follow(after) => self.on_follow(from, after, ctx),
            Message::Events(events) => self.on_events(from, events, ctx),
            Message::SaveIncrement(account, increment) => {
                self.on_increment(account, increment, ctx);
            }
            Message::LoadAsOf(command, account, time) => {
                self.on_load_as_of(Waiter { node: from, command, account }, time, ctx);
            }
            Message::Undated(command) => self.end(command, Answer::NotDone, ctx),
            Message::HandOver(waiter, stream) => self.on_hand_over(from, waiter, stream, ctx),
            Message::Adopted(waiter) => self.on_adopted(from, waiter, ctx),
            Message::Moved(command, to) => self.on_moved(command, to, ctx),
        }
    }

    fn on_timer(&mut self, timer: Timer, ctx: &mut Ctx<'_>) {
        match timer {
            Timer::Retry(command) => self.retry(command, ctx),
            Timer::Commit(position) => self.commit(position, ctx),
            Timer::Upgrade => self.upgrade(ctx),
            Timer::Copy => self.copy(ctx),
            Timer::Follow => self.follow(ctx),
            Timer::Grow => self.grow(ctx),
        }
    }

    /// Redo: the log is the state, so recovery takes the same path as normal operation.
    fn apply(&mut self, record: Logged<Record>) {
        match record.into_inner() {
            Record::Appended(stored) => self.insert(stored, None),
            Record::Saved(account, state) => {
                self.snapshots.entry_or_default(account).push(state.into());
            }
            Record::Upgraded(schema) => self.schema = schema,
            Record::Copied(stream, events) => self.copies.add(stream, events),
            Record::Switched(schema) => self.switch(schema),
            Record::Followed(events) => {
                let upto = events.last().map_or(0, |stored| stored.position);
                self.hear(STORE, upto, &events);
            }
            Record::SavedIncrement(account, increment) => self.chain(account, increment),
            Record::Batch(events, time) => {
                events.into_iter().for_each(|stored| self.insert(stored, time));
            }
            Record::ClosedPast(time) => self.timeline.close(time),
            Record::Grown(added) => self.partitions.added = added,
            Record::Sealed(account, to) => _ = self.partitions.sealed.insert(account, to),
            Record::Adopted(stream) => self.adopt(*stream),
            Record::Merged(partition, upto, events) => self.merge(partition, upto, &events),
        }
    }

    fn on_boot(&mut self, ctx: &mut Ctx<'_>) {
        if ctx.me() == STORE || follower(ctx) < ctx.me() {
            self.set_upgrade(ctx);
            self.set_growth(ctx);
        } else if ctx.me() == follower(ctx) {
            self.follow(ctx);
        }
    }

    fn new(_: &Config, _: NodeId) -> Self {
        Self { schema: 1, ..Self::default() }
    }

    fn topology(config: &Config) -> Vec<Placement> {
        config.topology()
    }

    fn settings() -> Option<Form> {
        Some(Config::form())
    }

    fn validate(config: &Config) -> Vec<BadSetting> {
        config.validate()
    }

    fn idle_settings(config: &Config) -> Vec<IdleSetting> {
        config.idle()
    }

    fn facts(record: &Record, facts: &mut Facts) {
        match record {
            Record::Appended(stored) => committed(stored, None, facts),
            Record::Batch(events, time) => events.iter().for_each(|it| committed(it, *time, facts)),
            Record::Adopted(stream) => stream.events.iter().for_each(|it| facts.say(&happened(it))),
            Record::Saved(account, state) => {
                let (stream, version, to) = (*account, state.version, state.cents());
                facts.state(Fact::Holds { key: stream, value: to, beside: 0 });
                facts.say(&AddsUp { stream, version, to, replayed: 0 });
            }
            Record::Upgraded(_)
            | Record::Copied(..)
            | Record::Switched(_)
            | Record::SavedIncrement(..)
            | Record::ClosedPast(_)
            | Record::Grown(_)
            | Record::Sealed(..) => {}
            Record::Followed(events) | Record::Merged(_, _, events) => {
                for &Stored { stream, command, .. } in events {
                    facts.state(Fact::Publishes { key: stream, event: command });
                    facts.state(Fact::TookEffect(command));
                }
            }
        }
    }

    fn topic(message: &Message) -> Topic {
        Topic(match message {
            Message::Load(command, ..)
            | Message::Loaded(command, _)
            | Message::Append(Draft { command, .. })
            | Message::Appended(Stored { command, .. })
            | Message::LoadAsOf(command, ..)
            | Message::Undated(command)
            | Message::HandOver(Waiter { command, .. }, _)
            | Message::Adopted(Waiter { command, .. })
            | Message::Moved(command, _)
            | Message::Outdated(command, _) => *command,
            Message::Save(account, _) | Message::SaveIncrement(account, _) => u64::from(*account),
            Message::Follow(_) | Message::Events(_) => 0,
        })
    }

    fn waiting(&self) -> Option<String> {
        let (works, transfers) = (self.works.len(), self.open.len());
        let is_at_rest = works + transfers + self.drafts.len() == 0;
        (!is_at_rest).then(|| format!("{works} commands and {transfers} transfers are open"))
    }
}

/// What the checks learn of an event in a stream.
fn happened(stored: &Stored<Event>) -> Happened {
    let &Stored { stream, version, command, ref event, .. } = stored;
    let transfer = match event.kind {
        Kind::Sent { .. } | Kind::Received | Kind::TookBack => handler::number(command),
        _ => 0,
    };
    Happened { stream, version, command, adds: event.means(), transfer }
}

/// What they learn when it is committed.
fn committed(stored: &Stored<Event>, time: Option<Millis>, facts: &mut Facts) {
    let happened @ Happened { stream, version, command, adds, .. } = happened(stored);
    facts.state(Fact::Commits { number: stored.position, key: stream, event: command });
    facts.say(&happened);
    if let Some(Millis(millis)) = time {
        facts.say(&Dated { stream, version, millis, adds });
    }
}

/// The process manager comes after the handlers, and before added partitions.
fn follower(ctx: &Ctx<'_>) -> NodeId {
    NodeId(ctx.config().handlers + 1)
}
