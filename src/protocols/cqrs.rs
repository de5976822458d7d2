//! CQRS: commands update a write model, whose events feed separate read models.
//!
//! ```text
//!  client          store                                        view × N
//!    ├─ deposit ────▶│ validate against the account               │
//!    │               ● force Appended                             │
//!    │◀─ done, 7 ────┤   7: the position of its event, a token    │
//!    │               ├── Events: after 6, this one ──────────────▶○ write Projected: rows and position
//!    ├─ read, 7 ─────┼───────────────────────────────────────────▶│ waits for event 7
//!    │◀─ balance, 7 ─┼────────────────────────────────────────────┤
//!    │               │◀── Follow: after 7 ────────────────────────┤   in batches, on demand, at a gap
//!    │               │◀── Recall ─────────────────────────────────┤   if the view lags and command
//!    │               ├── Recalled: result of the deposit ────────▶│   results are cached
//!    │               ├── Where? ─────────────────────────────────▶│   the monitor
//!    │               ○ write Measured ◀── At 7 ───────────────────┤
//! ```
//!
//! The write model is the bank account of `event_sourcing.rs`; this protocol is about the read
//! side. Each view is a different kind of store, designed for one query and derived only from the
//! events. It can therefore be discarded and rebuilt, and it always lags. A client can carry a log
//! position as a consistency token.
//!
//! Dual writes to both models are not used, because a crash between them leaves the models
//! permanently inconsistent. With `place: SameDatabase` both are updated in one transaction, which
//! is enough for most systems.
//!
//! Limits: a single store handles all commands. Misrouted requests are forwarded once.

use crate::{
    base::{
        debug_text::{debug_state, debug_text},
        ids::{ClientId, NodeId, NodeSet, OpId, Topic},
        list::List,
        settings::{Described as _, SettingsSchema},
        table::Table,
        time::Time,
    },
    engine::{
        api::{
            context,
            declarations::Declarations,
            guarantees::Guarantees,
            protocol::{BadSetting, LivenessQuorum, Logged, NodeSpec, Protocol, UnusedSetting},
        },
        events::{
            custom::{CustomType as _, CustomTypeInfo},
            facts::{Fact, Facts},
            operations::Operation,
            request_kinds::RequestKind,
        },
    },
    protocols::blocks::{
        bank_account::{Event, State},
        event_log::{EventLog, StoredEvent},
    },
    vocabulary::{
        events,
        patterns::{Adds, Close, Correct, Deposit, Lags, Open, Projects, Shows, Withdraw},
    },
};
use projections::{RowDelta, ViewKind, ViewRows};
use serde::{Deserialize, Serialize};
use view::{Generation, ProjectedBatch, View};

pub use settings::Config;

pub mod settings;

mod guarantees;

pub mod projections;

mod specification;

mod store;

mod view;

/// The store is the first node.
const STORE: NodeId = NodeId(0);

/// An account event with the time at which the client issued its command.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename = "Booked")]
pub struct TimedEvent {
    at: Time,
    event: Event,
}

debug_text!(TimedEvent {
    Self { at, event } => "{event:?} at {at:?}";
});

/// Consecutive events from the store's log.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Batch {
    /// The log position that immediately precedes the batch.
    after: u64,
    events: List<StoredEvent<TimedEvent>>,
    /// The position of the end of the log.
    end: u64,
    /// The query that triggered the fetch, if any.
    query: Option<OpId>,
}

/// Messages between the store and the views.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Message {
    /// A forwarded client request.
    Asked(OpId, Operation),
    /// Requests the events after this position, optionally for a waiting query.
    Follow(u64, Option<OpId>),
    /// Events pushed by the store, or the response to `Follow`.
    Events(Batch),
    /// Requests an evicted row that a query needs.
    Load(OpId, u32),
    /// The response to `Load`: the row, its value and the log position that the value reflects.
    Loaded(OpId, u32, i64, u64),
    /// Probes a view's position. Carries the probe's id.
    #[doc(alias = "lag probe")]
    Where(u64),
    /// The response to `Where`: the probe's id, the view's position and the last end of the log
    /// known to the view.
    At(u64, u64, u64),
    /// Asks the store for the cached result of the client's last command on this account. A view
    /// sends it when it has not caught up with what the client has seen.
    Recall(OpId, u32),
    /// The response to `Recall` on a hit: the balance and the log position that it reflects.
    Recalled(OpId, i64, u64),
}

debug_text!(Message {
    Self::Asked(op, Operation::Own { key, .. }) => "Asked({op:?}, command for account {key})";
    Self::Asked(op, operation) => "Asked({op:?}, {operation})";
    Self::Follow(position, query) => "Follow(after position {position:?}, query {query:?})";
    Self::Events(batch) => "Events({batch:?})";
    Self::Load(op, row) => "Load({op:?}, row {row:?})";
    Self::Loaded(op, row, value, position) =>
        "Loaded({op:?}, row {row:?}, value {value:?}, position {position:?})";
    Self::Where(probe) => "Where(probe {})", unpacked(*probe, 32);
    Self::At(probe, position, end) =>
        "At(probe {}, position {position:?}, log end {end:?})", unpacked(*probe, 32);
    Self::Recall(op, account) => "Recall({op:?}, account {account:?})";
    Self::Recalled(op, balance, position) =>
        "Recalled({op:?}, balance {balance:?}, position {position:?})";
});

/// Log records. Each record is one transaction.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Record {
    /// At the store: all events of a command.
    Appended(List<StoredEvent<TimedEvent>>),
    /// At the store: the start of the id range that lag probes use until the next restart.
    Asks(u64),
    /// At the store: a view's measured position and the end of the log.
    Measured(NodeId, u64, u64),
    /// At a view: the row changes of a batch of events, with the new position.
    Projected(ProjectedBatch),
    /// At a view: a position update without row changes.
    Moved(Generation, u64),
    /// At a view: a row's value and log position as loaded from the store, or `None` for an
    /// eviction.
    Loaded(u32, Option<(i64, u64)>),
    /// At a view: the changes from reprocessed poison events.
    Repaired(List<RowDelta>),
    /// At a view: a rebuild has started, while the existing rows continue to serve reads.
    Begun,
    /// At a view: the rebuilt rows replace the existing ones at this log position.
    Switched(u64),
}

debug_text!(Record {
    Self::Appended(events) => "Appended({events:?})";
    Self::Asks(first) => "Asks(probes from {})", unpacked(*first, 32);
    Self::Measured(view, position, end) =>
        "Measured(view {view:?}, position {position:?}, log end {end:?})";
    Self::Projected(batch) => "Projected({batch:?})";
    Self::Moved(generation, position) => "Moved(generation {generation:?}, position {position:?})";
    Self::Loaded(row, Some((value, position))) =>
        "Loaded(row {row:?}, value {value:?}, position {position:?})";
    Self::Loaded(row, None) => "Loaded(row {row:?}, evicted)";
    Self::Repaired(deltas) => "Repaired({deltas:?})";
    Self::Begun => "Begun";
    Self::Switched(position) => "Switched(at position {position:?})";
});

/// Timers of the store and the views.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Timer {
    /// Probes the positions of all views.
    Monitor,
    /// Makes a view fetch missing events and the data that its queries wait for.
    Follow,
    /// Makes a search index's recent changes visible.
    Refresh,
    /// Reprocesses a view's poison events after the projector has been fixed.
    Repair,
    /// Starts rebuilding a view.
    Rebuild,
    /// Ends a query's fixed delay.
    Answer(OpId),
}

crate::steps! {
    /// The mechanisms that the guarantees depend on. A scenario can disable each one.
    pub enum Step {
        /// A view (a read model, or projection) updates its log position and its rows in one
        /// transaction.
        PositionWithView => "read_models.projection",
        /// A view detects duplicate events by their position and skips them.
        RecogniseEvent => "read_models.projection",
        /// A view does not apply an event until it has applied all earlier ones.
        WaitForGap => "read_models.projection",
        /// A view delays a read until it has caught up with the client's consistency token. This
        /// gives read-your-writes consistency.
        HonourToken => "read_models.read_your_writes",
        /// A view dead-letters an event that it cannot process, so that later events are not
        /// blocked.
        SetAside => "read_models.complete",
        /// Lag is measured against the store's log, not against the last position known to the
        /// view.
        MeasureAtLog => "read_models.lag",
        /// A rebuilt view goes live only once it has caught up with the old one.
        SwitchWhenComplete => "read_models.projection",
        /// An event is durable before clients or views can see it.
        ForceEvent => "read_models.projection",
        /// A cache reloads an evicted row on demand, instead of restarting it from zero.
        LoadEvicted => "read_models.projection",
        /// A change updates every document that embeds a denormalized copy of the changed data.
        UpdateCopies => "read_models.projection",
        /// A search index reports the position of its last refresh, not of the last indexed event.
        CountFromRefresh => "read_models.projection",
        /// The time-series view assigns a late event to the day it occurred, not the day it
        /// arrived.
        CountWhenItWas => "read_models.projection",
        /// A graph view creates a missing node when an edge to it arrives first.
        MakeMissingNode => "read_models.projection",
        /// A command's cached result is served only if the client has seen nothing newer.
        CheckResultAge => "read_models.monotonic_reads",
    }
}

type Ctx<'a> = context::Ctx<'a, Cqrs>;

/// The state of a node: either the store or a view.
#[derive(Clone, Default, Serialize)]
pub struct Cqrs {
    // The store, replayed from its log.
    log: EventLog<TimedEvent>,
    accounts: Table<u32, State>,
    /// The read models that are stored in the write model's database.
    local_views: Vec<(ViewKind, ViewRows)>,
    /// The id of the latest lag probe. After recovery, the start of the previous boot's id range.
    probe_id: u64,
    // The store, lost in a crash.
    /// The views that have not responded to the latest probe.
    awaiting_probe: NodeSet,
    /// The cached balance and log position after each client's last command on each account.
    cached_results: Table<(ClientId, u32), (i64, u64)>,
    // A view.
    view: View,
}

debug_state!(Cqrs {
    log, accounts, local_views,
    probe_id => unpacked(*probe_id, 32),
    awaiting_probe, cached_results, view,
});

impl Protocol for Cqrs {
    const NAME: &'static str = "Cqrs";
    const SUMMARY: &'static str = "a write model whose events update separate read models";
    const UNDERSTANDS: &'static [RequestKind] = &[
        RequestKind::Read,
        RequestKind::Transfer,
        RequestKind::Word(Open::INFO),
        RequestKind::Word(Deposit::INFO),
        RequestKind::Word(Withdraw::INFO),
        RequestKind::Word(Correct::INFO),
        RequestKind::Word(Close::INFO),
    ];
    const WORDS: &'static [&'static CustomTypeInfo] =
        &[Projects::INFO, Adds::INFO, Shows::INFO, Lags::INFO];
    const EXAMPLE_WORKLOAD: &'static str = r#"BankAccounts(clients: 2, rate: "20/s", accounts: 4, reads: "50%", old_balances: "0%", withdrawals: "10%", until: "2s")"#;
    const EXAMPLE_CHECKS: &'static str = "ReadModels, Progress";
    const PROMISES: Guarantees<Config> = guarantees::GUARANTEES;
    type Config = Config;
    type Message = Message;
    type Record = Record;
    type Timer = Timer;
    type Step = Step;

    fn on_request(&mut self, op: OpId, operation: Operation, ctx: &mut Ctx<'_>) {
        match operation {
            Operation::Read { key } if ctx.me() == STORE => self.read(op, key, ctx),
            Operation::Read { key } => self.on_query(op, key, ctx),
            _ if ctx.me() == STORE => self.on_command(op, operation, ctx),
            _ => ctx.send(STORE, Message::Asked(op, operation)),
        }
    }

    fn on_message(&mut self, from: NodeId, message: Message, ctx: &mut Ctx<'_>) {
        match message {
            Message::Asked(op, operation) => self.on_request(op, operation, ctx),
            Message::Follow(after, query) => self.on_follow(from, after, query, ctx),
            Message::Events(batch) => self.on_events(&batch, ctx),
            Message::Load(query, row) => self.on_load(from, query, row, ctx),
            Message::Loaded(query, row, value, position) => {
                self.on_loaded(query, row, value, position, ctx);
            }
            Message::Where(probe_id) => self.on_probe(probe_id, ctx),
            Message::At(probe_id, position, known_log_end) => {
                self.on_probe_response(from, probe_id, position, known_log_end, ctx);
            }
            Message::Recall(query, row) => self.on_cached_result_request(from, query, row, ctx),
            Message::Recalled(query, to, position) => {
                self.on_cached_result(query, to, position, ctx);
            }
        }
    }

    fn on_timer(&mut self, timer: Timer, ctx: &mut Ctx<'_>) {
        match timer {
            Timer::Monitor => self.probe_views(ctx),
            Timer::Follow => self.poll_store(ctx),
            Timer::Refresh => self.refresh(ctx),
            Timer::Repair => self.repair(ctx),
            Timer::Rebuild => self.rebuild(ctx),
            Timer::Answer(query) => self.on_delay_elapsed(query, ctx),
        }
    }

    /// Applies a log record. Recovery and normal operation share this path.
    fn apply(&mut self, record: Logged<Record>) {
        match record.into_inner() {
            Record::Appended(events) => events.into_iter().for_each(|stored| self.append(stored)),
            Record::Asks(base_id) => self.probe_id = base_id,
            Record::Measured(..) => {}
            record => self.view.apply(record),
        }
    }

    fn on_boot(&mut self, ctx: &mut Ctx<'_>) {
        if ctx.me() == STORE {
            self.start_monitor(ctx);
        } else {
            self.start_view(ctx);
        }
    }

    fn new(config: &Config, me: NodeId) -> Self {
        let kind = config.remote_views().get(usize::from(me.0).wrapping_sub(1));
        let view = View::new(kind.copied().unwrap_or_default());
        let is_colocated = config.remote_views().is_empty();
        let local_views = config.views.iter().filter(|_| is_colocated);
        Self {
            local_views: local_views.map(|kind| (*kind, ViewRows::default())).collect(),
            view,
            ..Self::default()
        }
    }

    fn declarations(_: &Config) -> Declarations {
        crate::vocabulary::declare_in(crate::vocabulary::sentences::BANK, events::CQRS)
    }

    fn topology(config: &Config) -> Vec<NodeSpec> {
        config.topology()
    }

    fn settings() -> Option<SettingsSchema> {
        Some(Config::form())
    }

    fn validate(config: &Config) -> Vec<BadSetting> {
        config.refused().into_iter().chain(config.check_view_count()).collect()
    }

    fn idle_settings(config: &Config) -> Vec<UnusedSetting> {
        config.unused_settings()
    }

    fn facts(record: &Record, facts: &mut Facts) {
        match record {
            Record::Appended(events) => {
                for stored in events {
                    let position = stored.position;
                    let stream = stored.stream;
                    let command = stored.command;
                    facts.emit(Fact::Commits { number: position, key: stream, event: command });
                    facts.emit_custom(&specification::projection_fact(stored));
                }
            }
            Record::Measured(view, upto, end) => {
                facts.emit_custom(&Lags { view: *view, upto: *upto, end: *end });
            }
            Record::Projected(projected) if projected.edition == Generation::Read => {
                facts.emit(Fact::Applied(projected.upto));
                projected
                    .commands
                    .iter()
                    .for_each(|command| facts.emit(Fact::TookEffect(*command)));
            }
            Record::Moved(Generation::Read, upto) | Record::Switched(upto) => {
                facts.emit(Fact::Applied(*upto));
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

    fn sufficient_core(config: &Config) -> LivenessQuorum {
        // All views are needed: a view that stays down is not replaced.
        LivenessQuorum { always: vec![0], others_min: config.remote_views().len() as u16 }
    }

    fn waiting(&self) -> Option<String> {
        self.view.waiting()
    }
}
