//! CQRS: one model is written, others are read, and events lead from the first to the others.
//!
//! ```text
//!  client          store                                        view × N
//!    ├─ deposit ────▶│ judge by the account as it is              │
//!    │               ● force Appended                             │
//!    │◀─ done, 7 ────┤   7: the position of its event, a token    │
//!    │               ├── Events: after 6, this one ──────────────▶○ write Projected: rows and position
//!    ├─ read, 7 ─────┼───────────────────────────────────────────▶│ has it event 7 yet?
//!    │◀─ balance, 7 ─┼────────────────────────────────────────────┤
//!    │               │◀── Follow: after 7 ────────────────────────┤   in batches, on demand, at a gap
//!    │               │◀── Recall ─────────────────────────────────┤   behind its reader, if results
//!    │               ├── Recalled: result of the deposit ────────▶│   of commands are cached
//!    │               ├── Where? ─────────────────────────────────▶│   the monitor
//!    │               ○ write Measured ◀── At 7 ───────────────────┤
//! ```
//!
//! The write model is the bank account of `event_sourcing.rs`; here it is about those who read. Each view is a
//! store of some shape, made for one question, and is filled from the events alone: so it can be thrown away
//! and built anew, and it is always somewhat behind. How far is a number that a reader can carry.
//!
//! Two writes, one to each model, were rejected: a crash between them leaves them different for ever.
//! With `place: SameDatabase` both are in one transaction, which is all that most systems need.
//!
//! Limits: one store, which handles all commands. Who is asked for what he cannot answer passes it on once.

use crate::{
    base::{
        ids::{ClientId, NodeId, NodeSet, OpId, Topic},
        list::List,
        settings::{Described as _, Form},
        table::Table,
        time::Time,
    },
    blocks::{
        bank_account::{Event, State},
        event_log::{EventLog, Stored},
    },
    engine::{
        ctx,
        facts::{Fact, Facts},
        operations::Operation,
        promises::Promises,
        protocol::{BadSetting, IdleSetting, Logged, Placement, Protocol, SufficientCore},
        requests::RequestKind,
        words::{
            Word as _, WordInfo,
            patterns::{Adds, Close, Correct, Deposit, Lags, Open, Projects, Shows, Withdraw},
        },
    },
};
use serde::{Deserialize, Serialize};
use shapes::{Change, Rows, Shape};
use view::{Edition, Projected, View};

pub use settings::Config;

// Which views there are, and how they are kept.
pub mod settings;

// What holds under them.
mod promises;

// What each shape of store makes of an event.
pub mod shapes;

// Judges commands, keeps the events, gives them out, asks how far views are.
mod store;

// Follows the events, and answers.
mod view;

/// The store is the first node.
const STORE: NodeId = NodeId(0);

/// An event of an account, and when its client asked for it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Booked {
    at: Time,
    event: Event,
}

/// Some events, in order.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Batch {
    /// There is none between this position and the first of them.
    after: u64,
    events: List<Stored<Booked>>,
    /// Where the log ends.
    end: u64,
    /// The query for which somebody asked.
    query: Option<OpId>,
}

/// One variant per arrow in the diagram.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Message {
    /// A client has asked me for this, and it is yours.
    Asked(OpId, Operation),
    /// What has happened after this position? Some query may wait for the answer.
    Follow(u64, Option<OpId>),
    /// This.
    Events(Batch),
    /// A query needs a row that was evicted.
    Load(OpId, u32),
    /// This is in it, by all events up to a position.
    Loaded(OpId, u32, i64, u64),
    /// How far are you? The number is that of the question.
    Where(u64),
    /// I have all events up to the first position, and have last heard that the log ends at the second.
    At(u64, u64, u64),
    /// A view is behind the author of this query: is the result of a command on this account cached?
    Recall(OpId, u32),
    /// Yes: this balance, by all events up to a position.
    Recalled(OpId, i64, u64),
}

/// What survives a crash. One record is one transaction.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Record {
    /// At the store: all events of a command.
    Appended(List<Stored<Booked>>),
    /// At the store: the monitor asks questions from this number on.
    Asks(u64),
    /// At the store: how far a view is, and where the log ends.
    Measured(NodeId, u64, u64),
    /// At a view: what some events change, and its position behind them.
    Projected(Projected),
    /// At a view: its position alone.
    Moved(Edition, u64),
    /// At a view: a row as it was at the store, by all events up to a position; none where it is evicted.
    Loaded(u32, Option<(i64, u64)>),
    /// At a view: the events that nobody could read are in it now.
    Repaired(List<Change>),
    /// At a view: a new edition is built beside the one that is read.
    Begun,
    /// At a view: the new edition is read from now on, at this position.
    Switched(u64),
}

/// What wakes a node.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Timer {
    /// At the store: ask views how far they are.
    Monitor,
    /// At a view: ask for what it lacks, and for what queries wait for.
    Follow,
    /// At a search index: let searches see what is indexed.
    Refresh,
    /// At a view: somebody has repaired what could not read an event.
    Repair,
    /// At a view: build it anew.
    Rebuild,
    /// At a view: a query has waited for long enough.
    Answer(OpId),
}

crate::steps! {
    /// The steps that carry the guarantees. A scenario may leave one out to show what it buys.
    pub enum Step {
        /// The position of a view changes in the transaction that changes its rows.
        PositionWithView => "read_models.projection",
        /// An event that comes again is known by its position, and not added a second time.
        RecogniseEvent => "read_models.projection",
        /// An event that comes before an earlier one waits until that one is there.
        WaitForGap => "read_models.projection",
        /// A view does not answer a reader who has seen more, until it has seen as much.
        HonourToken => "read_models.read_your_writes",
        /// An event that a view cannot read is set aside, and does not hold up all that follow.
        SetAside => "read_models.complete",
        /// How far a view is behind is measured at the log, and not by what the view has heard of it.
        MeasureAtLog => "read_models.lag",
        /// A view that is built anew is read as soon as it has all events that the old one has.
        SwitchWhenComplete => "read_models.projection",
        /// An event is on disk before anybody hears of it.
        ForceEvent => "read_models.projection",
        /// What a cache has evicted is loaded when somebody asks, and does not begin again at nothing.
        LoadEvicted => "read_models.projection",
        /// A change reaches every document that has a copy of what has changed.
        UpdateCopies => "read_models.projection",
        /// A search index speaks of what can be found, and not of what it has indexed since.
        CountFromRefresh => "read_models.projection",
        /// An event that comes late counts for the day on which it happened.
        CountWhenItWas => "read_models.projection",
        /// An edge that comes before its node makes the node.
        MakeMissingNode => "read_models.projection",
        /// The cached result of a command is served only while its author has seen nothing newer.
        CheckResultAge => "read_models.monotonic_reads",
    }
}

type Ctx<'a> = ctx::Ctx<'a, Cqrs>;

/// One node: the store, or a view.
#[derive(Clone, Debug, Default, Serialize)]
pub struct Cqrs {
    // The store, replayed from its log.
    log: EventLog<Booked>,
    accounts: Table<u32, State>,
    /// The read models that are in the same database.
    beside: Vec<(Shape, Rows)>,
    /// The number of the monitor's last question; of the first one after a start.
    question: u64,
    // The store, lost in a crash.
    /// The views that have not answered it.
    silent: NodeSet,
    /// The balance and the position after the last command of each client on each account.
    results: Table<(ClientId, u32), (i64, u64)>,
    // A view.
    view: View,
}

impl Protocol for Cqrs {
    const NAME: &'static str = "Cqrs";
    const SUMMARY: &'static str =
        "one model is written, and views of many shapes follow its events";
    const UNDERSTANDS: &'static [RequestKind] = &[
        RequestKind::Read,
        RequestKind::Transfer,
        RequestKind::Word(Open::INFO),
        RequestKind::Word(Deposit::INFO),
        RequestKind::Word(Withdraw::INFO),
        RequestKind::Word(Correct::INFO),
        RequestKind::Word(Close::INFO),
    ];
    const WORDS: &'static [&'static WordInfo] =
        &[Projects::INFO, Adds::INFO, Shows::INFO, Lags::INFO];
    const EXAMPLE_WORKLOAD: &'static str = r#"BankAccounts(clients: 2, rate: "20/s", accounts: 4, reads: "50%", old_balances: "0%", withdrawals: "10%", until: "2s")"#;
    const EXAMPLE_CHECKS: &'static str = "ReadModels, Progress";
    const PROMISES: Promises<Config> = promises::PROMISES;
    type Config = Config;
    type Message = Message;
    type Record = Record;
    type Timer = Timer;
    type Step = Step;

    fn on_request(&mut self, op: OpId, operation: Operation, ctx: &mut Ctx<'_>) {
        match operation {
            Operation::Read { key } if ctx.me() == STORE => self.read(op, key, ctx),
            Operation::Read { key } => self.query(op, key, ctx),
            _ if ctx.me() == STORE => self.command(op, operation, ctx),
            _ => ctx.send(STORE, Message::Asked(op, operation)),
        }
    }

    fn on_message(&mut self, from: NodeId, message: Message, ctx: &mut Ctx<'_>) {
        match message {
            Message::Asked(op, operation) => self.on_request(op, operation, ctx),
            Message::Follow(after, query) => self.on_follow(from, (after, query), ctx),
            Message::Events(batch) => self.on_events(&batch, ctx),
            Message::Load(query, row) => self.on_load(from, (query, row), ctx),
            Message::Loaded(query, row, value, upto) => {
                self.on_loaded(query, row, (value, upto), ctx);
            }
            Message::Where(question) => self.on_where(question, ctx),
            Message::At(question, upto, heard) => self.on_at(from, question, (upto, heard), ctx),
            Message::Recall(query, row) => self.on_recall(from, (query, row), ctx),
            Message::Recalled(query, to, upto) => self.on_recalled(query, (to, upto), ctx),
        }
    }

    fn on_timer(&mut self, timer: Timer, ctx: &mut Ctx<'_>) {
        match timer {
            Timer::Monitor => self.monitor(ctx),
            Timer::Follow => self.follow(ctx),
            Timer::Refresh => self.refresh(ctx),
            Timer::Repair => self.repair(ctx),
            Timer::Rebuild => self.rebuild(ctx),
            Timer::Answer(query) => self.wait_no_longer(query, ctx),
        }
    }

    /// Redo: the log is the state, so recovery takes the same path as normal operation.
    fn apply(&mut self, record: Logged<Record>) {
        match record.into_inner() {
            Record::Appended(events) => events.into_iter().for_each(|stored| self.append(stored)),
            Record::Asks(first) => self.question = first,
            Record::Measured(..) => {}
            record => self.view.apply(record),
        }
    }

    fn on_boot(&mut self, ctx: &mut Ctx<'_>) {
        if ctx.me() == STORE {
            self.begin_to_monitor(ctx);
        } else {
            self.open(ctx);
        }
    }

    fn new(config: &Config, me: NodeId) -> Self {
        let shape = config.apart().get(usize::from(me.0).wrapping_sub(1));
        let view = View::of(shape.copied().unwrap_or_default());
        let is_alone = config.apart().is_empty();
        let beside = config.views.iter().filter(|_| is_alone);
        Self {
            beside: beside.map(|shape| (*shape, Rows::default())).collect(),
            view,
            ..Self::default()
        }
    }

    fn topology(config: &Config) -> Vec<Placement> {
        config.topology()
    }

    fn settings() -> Option<Form> {
        Some(Config::form())
    }

    fn validate(config: &Config) -> Vec<BadSetting> {
        config.refused().into_iter().chain(config.too_many()).collect()
    }

    fn idle_settings(config: &Config) -> Vec<IdleSetting> {
        config.idle()
    }

    fn facts(record: &Record, facts: &mut Facts) {
        match record {
            Record::Appended(events) => {
                for stored in events {
                    let (position, stream, command) =
                        (stored.position, stored.stream, stored.command);
                    facts.state(Fact::Commits { number: position, key: stream, event: command });
                    facts.say(&means(stored));
                }
            }
            Record::Measured(view, upto, end) => {
                facts.say(&Lags { view: *view, upto: *upto, end: *end });
            }
            Record::Projected(projected) if projected.edition == Edition::Read => {
                facts.state(Fact::Applied(projected.upto));
                projected
                    .commands
                    .iter()
                    .for_each(|command| facts.state(Fact::TookEffect(*command)));
            }
            Record::Moved(Edition::Read, upto) | Record::Switched(upto) => {
                facts.state(Fact::Applied(*upto));
            }
            _ => {}
        }
    }

    fn topic(message: &Message) -> Topic {
        match message {
            Message::Asked(op, _)
            | Message::Load(op, _)
            | Message::Loaded(op, ..)
            | Message::Recall(op, _)
            | Message::Recalled(op, ..) => Topic(op.0.into()),
            Message::Follow(position, _) | Message::Events(Batch { after: position, .. }) => {
                Topic(*position)
            }
            Message::Where(_) | Message::At(..) => Topic::NONE,
        }
    }

    fn sufficient_core(config: &Config) -> SufficientCore {
        // Every view that comes back: nobody waits for one that does not.
        SufficientCore { always: vec![0], others_min: config.apart().len() as u16 }
    }

    fn waiting(&self) -> Option<String> {
        self.view.waiting()
    }
}

/// What an event adds to the rows of views, for whoever checks them.
fn means(stored: &Stored<Booked>) -> Projects {
    let adds = Shape::ALL.iter().flat_map(|shape| {
        let adds = shape.adds(stored).into_iter();
        adds.map(|(row, by)| Adds { shape: *shape as u16, row, by })
    });
    let op = OpId((stored.command >> 1) as u32);
    Projects { position: stored.position, op, adds: adds.collect() }
}
