//! Migration: a table moves to another store while clients read and write it, in seven phases.
//!
//! ```text
//!  client      app                        old store          new store                 mover
//!    ├─ write ─▶├── Write ───────────────────▶● force Rows       │                        │
//!    │          │◀── Kept ────────────────────┤                  │                        │
//!    │          ├── Write ─────────────────────────────────────▶● force Rows              │   while both
//!    │◀─ done ──┤◀── Kept ───────────────────────────────────────┤                        │   are written
//!    ├─ read ──▶├── Read ──▶ the old store until phase 5, then the new one                │
//!    │          │                             │◀── List ─────────────────────────────────┤   backfill,
//!    │          │                             ├── Rows ─────────────────────────────────▶│   verify
//!    │          │                             │     keep the newer one ◀── Copy ──────────┤
//!    │          │◀── Next ──────────────────────────────────────────────────────────────┤   the work is done
//!    │          ● all writes done? force Phase
//!    │          ├── Phase ─────────────────────────────────────────────────────────────▶│
//! ```
//!
//! `phases.rs` has the seven phases and the ways back. The application gives each write a version, and both
//! stores keep the newest one, whatever comes late or twice. A deleted row stays as a mark with its version.
//! With `approach: Events` the application writes to one store, which tells the other one of each change.
//!
//! That one node decides on the phase was chosen over flags that each server reads for itself: two servers in
//! two phases lose writes. To stop all writes for the whole copy was rejected: that is a move without load.
//!
//! Limits: one node is the application. Marks of deleted rows are never removed from the new store. Requests
//! are known by memory alone.

use crate::{
    base::{
        ids::{NodeId, NodeSet, OpId, Topic},
        list::List,
        settings::{Described as _, Form, IdleSetting},
        table::Table,
    },
    engine::{
        ctx,
        facts::{Fact, Facts},
        operations::Operation,
        promises::Promises,
        protocol::{BadSetting, Logged, Placement, Protocol},
        requests::RequestKind,
        words::{Word as _, WordInfo, patterns::Moves},
    },
};
use mover::{Job, Ticket};
use phases::Stage;
use serde::{Deserialize, Serialize};

pub use settings::Config;

// Which tables move, how, and when people turn back.
pub mod settings;

// The phases, and what each means for reads and writes.
pub mod phases;

// What holds under them.
mod promises;

// Sends reads and writes to the store whose turn it is, and changes phases.
mod application;

// Copies, compares and takes down.
mod mover;

// Keeps the newest version of each row.
mod store;

const APPLICATION: NodeId = NodeId(0);
const MOVER: NodeId = NodeId(1);

/// One variant per arrow in the diagram.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Message {
    /// What is in this row?
    Read(OpId, u32),
    /// This.
    Found(OpId, i64),
    /// Keep this row.
    Write(OpId, Change),
    /// This version of it is on disk.
    Kept(OpId, u64),
    /// The work of this phase is done; without one: which phase is it?
    Next(Ticket),
    /// It is this phase, says the application of this boot.
    Phase(u32, Stage),
    /// Which rows has this table after this one? Writes of boots before this one come too late.
    List(u64, Stage, Option<u32>, u32),
    /// These.
    Rows(u64, List<(u32, Row)>),
    /// Keep those of these rows that are newer than yours.
    Copy(u64, List<(u32, Row)>),
    /// Remove this table.
    TakeDown(u64, Stage),
    /// Say so when the other store has all that you have.
    Drain(u64),
    /// It is done.
    Done(u64),
}

/// A row as it is now; a deleted one has no value.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Row {
    /// The boot of the application, and how many writes it had taken since.
    version: u64,
    value: Option<i64>,
}

/// A row, and the store that is to be told of it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Change {
    key: u32,
    row: Row,
    tell: Option<NodeId>,
}

/// What survives a crash.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Record {
    /// At the application and the mover: it begins anew.
    Booted,
    /// At the application: this phase has begun.
    Phase(Stage),
    /// At a store: these rows are so now, and this store is to be told.
    Rows(List<(u32, Row)>, Option<NodeId>),
    /// At a store: the other one has this version of a row.
    Told(u32, u64),
    /// At a store: writes of boots before this one come too late.
    Fence(u32),
    /// At a store: in the phase of this number these rows were removed.
    Removed(u32, List<u32>),
}

/// What wakes a node.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Timer {
    /// Somebody has not answered.
    Again,
    /// At the mover: the phase has gone on for long enough.
    Stayed,
}

crate::steps! {
    /// The steps that carry the guarantees. A scenario may leave one out to show what it buys.
    pub enum Step {
        /// A boot is on disk before the application gives versions: two boots with one number give a version
        /// twice.
        ForceBoot => "linearizable",
        /// A phase is on disk before anybody is in it.
        ForcePhase => "linearizable",
        /// A row is on disk before anybody hears of it.
        ForceRows => "linearizable",
        /// Of two writes of a row a store keeps the newer one, in whatever order they come.
        CompareWrites => "linearizable",
        /// A copied row never replaces a newer one.
        CompareCopies => "stores_agree",
        /// A deleted row leaves a mark, so that no copy brings it back.
        MarkDeleted => "linearizable",
        /// The store that reads can go back to is written first.
        OldFirst => "sessions.monotonic_reads",
        /// A client hears that a write is done when both stores have it.
        AwaitBoth => "sessions.read_your_writes",
        /// Reads are switched when both stores have been compared: a crash between two writes leaves them apart.
        Verify => "stores_agree",
        /// What an application sent before it crashed is refused once the comparison has begun.
        RefuseLate => "stores_agree",
        /// A phase begins when the writes of the one before are done.
        FinishWrites => "stores_agree",
        /// While the new store is slow, the old one serves.
        GoBack => "answered.reads",
    }
}

type Ctx<'a> = ctx::Ctx<'a, Migration>;

/// One node: the application, the mover, or a store.
#[derive(Clone, Debug, Serialize)]
pub struct Migration {
    // The application, replayed from its log.
    stage: Stage,
    /// How often it has booted; the mover, too.
    boots: u32,
    // The application, lost in a crash.
    /// How many writes it has taken since.
    written: u32,
    open: Table<OpId, Request>,
    /// What begins once all writes are done, and the writes that wait for it.
    next: Option<Stage>,
    held: Vec<(OpId, Operation)>,
    // The mover, lost in a crash.
    job: Job,
    // A store, replayed from its log.
    rows: Table<u32, Row>,
    /// Rows of which another store has still to hear, each with its version.
    untold: Table<u32, (u64, NodeId)>,
    /// Writes of earlier boots are refused.
    fence: u32,
    /// The phase in which a table was last removed.
    removed: u32,
    // A store, lost in a crash.
    /// Versions up to this one were told before the last tick of the timer.
    overdue: u64,
}

/// What a client has asked for.
#[derive(Clone, Debug, Serialize)]
struct Request {
    key: u32,
    /// What it writes; a read has nothing.
    row: Option<Row>,
    /// Who has it.
    kept: NodeSet,
    /// For how many ticks of the timer the next store has not answered.
    waited: u32,
}

impl Protocol for Migration {
    const NAME: &'static str = "Migration";
    const SUMMARY: &'static str = "a table moves to another store while clients use it";
    const UNDERSTANDS: &'static [RequestKind] =
        &[RequestKind::Read, RequestKind::Write, RequestKind::Delete];
    const WORDS: &'static [&'static WordInfo] = &[Moves::INFO];
    const EXAMPLE_WORKLOAD: &'static str =
        r#"Rows(clients: 2, rate: "20/s", keys: 8, reads: "40%", renames: "0%", until: "2s")"#;
    const EXAMPLE_CHECKS: &'static str = "Linearizable, Sessions, StoresAgree, Progress";
    const PROMISES: Promises<Config> = promises::PROMISES;
    type Config = Config;
    type Message = Message;
    type Record = Record;
    type Timer = Timer;
    type Step = Step;

    fn on_request(&mut self, op: OpId, operation: Operation, ctx: &mut Ctx<'_>) {
        self.take(op, operation, ctx);
    }

    fn on_message(&mut self, from: NodeId, message: Message, ctx: &mut Ctx<'_>) {
        match message {
            Message::Read(op, key) => self.on_read(from, op, key, ctx),
            Message::Found(op, value) => self.on_found(from, op, value, ctx),
            Message::Write(op, change) => self.on_write(op, change, ctx),
            Message::Kept(op, version) => self.on_kept(from, op, version, ctx),
            Message::Next(ticket) => self.on_next(ticket, ctx),
            Message::Phase(boot, stage) => self.on_phase(boot, stage, ctx),
            Message::List(number, stage, after, fence) => {
                self.on_list(number, &stage, (after, fence), ctx);
            }
            Message::Rows(number, rows) => self.on_rows(number, rows, ctx),
            Message::Copy(number, rows) => self.on_copy(from, number, rows, ctx),
            Message::TakeDown(number, stage) => self.on_take_down(number, &stage, ctx),
            Message::Drain(number) => self.on_drain(number, ctx),
            Message::Done(number) if ctx.me() == APPLICATION => self.on_drained(number, ctx),
            Message::Done(number) if ctx.me() == MOVER => self.on_done(number, ctx),
            Message::Done(version) => self.on_told(version, ctx),
        }
    }

    fn on_timer(&mut self, timer: Timer, ctx: &mut Ctx<'_>) {
        match timer {
            Timer::Stayed => self.report(ctx),
            Timer::Again => match ctx.me() {
                APPLICATION => self.ask_stores_again(ctx),
                MOVER => self.ask_again(ctx),
                _ => self.tell_again(ctx),
            },
        }
    }

    /// Redo: the log is the state, so recovery takes the same path as normal operation.
    fn apply(&mut self, record: Logged<Record>) {
        match record.into_inner() {
            Record::Booted => self.boots += 1,
            Record::Phase(stage) => self.stage = stage,
            Record::Rows(rows, tell) => self.hold(&rows, tell),
            Record::Told(key, version) => {
                if self.untold.get(&key).is_some_and(|(untold, _)| *untold <= version) {
                    self.untold.remove(&key);
                }
            }
            Record::Fence(boot) => self.fence = boot,
            Record::Removed(number, keys) => {
                self.removed = self.removed.max(number);
                for key in &keys {
                    self.rows.remove(key);
                    self.untold.remove(key);
                }
            }
        }
    }

    fn on_boot(&mut self, ctx: &mut Ctx<'_>) {
        ctx.set_timer(ctx.config().retry, Timer::Again);
        if [APPLICATION, MOVER].contains(&ctx.me()) {
            self.apply(ctx.force(Step::ForceBoot, Record::Booted));
        }
        match ctx.me() {
            APPLICATION => ctx.send(MOVER, Message::Phase(self.boots, self.stage)),
            MOVER => self.ask(APPLICATION, |_| Message::Next(Ticket::default()), ctx),
            _ => {}
        }
    }

    fn new(config: &Config, _: NodeId) -> Self {
        Self {
            stage: Stage::first(config.tables),
            boots: 0,
            written: 0,
            open: Table::new(),
            next: None,
            held: Vec::new(),
            job: Job::default(),
            rows: Table::new(),
            untold: Table::new(),
            fence: 0,
            removed: 0,
            overdue: u64::MAX,
        }
    }

    fn topology(config: &Config) -> Vec<Placement> {
        config.topology()
    }

    fn settings() -> Option<Form> {
        Some(Config::form())
    }

    fn validate(config: &Config) -> Vec<BadSetting> {
        config.refused()
    }

    fn idle_settings(config: &Config) -> Vec<IdleSetting> {
        config.idle()
    }

    fn facts(record: &Record, facts: &mut Facts) {
        match record {
            Record::Phase(stage) => facts.say(&stage.told()),
            Record::Rows(rows, _) => {
                for &(key, Row { value, .. }) in rows {
                    facts.state(match value {
                        Some(value) => Fact::Holds { key, value, beside: 0 },
                        None => Fact::Lacks { key },
                    });
                }
            }
            Record::Removed(_, keys) => {
                keys.iter().for_each(|&key| facts.state(Fact::Lacks { key }));
            }
            Record::Booted | Record::Told(..) | Record::Fence(_) => {}
        }
    }

    fn topic(message: &Message) -> Topic {
        Topic(match message {
            Message::Read(op, _)
            | Message::Found(op, _)
            | Message::Write(op, _)
            | Message::Kept(op, _) => op.0.into(),
            _ => 0,
        })
    }

    fn waiting(&self) -> Option<String> {
        let requests = self.open.len() + self.held.len();
        if requests > 0 {
            return Some(format!("the stores have to answer {requests} requests"));
        }
        if !self.untold.is_empty() {
            return Some(format!("another store has to hear of {} rows", self.untold.len()));
        }
        self.job.is_open().then(|| "a table has to move".to_owned())
    }
}
