//! Locking: transactions that read, compute and write, and how they are kept from each other's work.
//!
//! ```text
//!  client    worker                                    store          locks
//!    ├─────────▶│                                        │              │
//!    │          ├── Begin ──────────────────────────────▶│  session     │    Pessimistic
//!    │          ├── Begin ───────────────────────────────┼─────────────▶● force Token     Leases
//!    │          │◀─────────────────────────────── Begun ─┴──────────────┤
//!    │          ├── Read ───────────────────────────────▶│ wait for row locks   Pessimistic
//!    │          │                                        ● force Token, if newer   Leases
//!    │          │◀──────────────────────────────── Rows ─┤
//!    │          │ compute                                │
//!    │          ├── Commit ─────────────────────────────▶│ are all rows as they were?   Optimistic
//!    │          │                                        │ has nobody come with a newer token?   Leases
//!    │          │                                        ● force Committed
//!    │◀─────────┤◀─────────── Committed, or Refused ─────┤
//!    │          │ Refused: pause, and begin anew
//! ```
//!
//! The accounts 0 and 1 belong to one owner, as do 2 and 3, and so on. An account may be overdrawn as long as
//! its owner has the money: so each transfer reads a row that it does not write. Two that each read what the
//! other one writes are a *write skew*, which no check of written rows can see.
//!
//! *Optimistic* (Kung & Robinson 1981): nobody waits, and whoever comes second does it all again. That is
//! also how clients use compare-and-set. *Pessimistic* (Eswaran and others 1976): rows are locked until the
//! commit; who waits in a circle is found, or there is an order in which rows are locked. *Leases* (Gray &
//! Cheriton 1989): a lock service lets one worker in at a time, for a while. A worker cannot know how long it
//! was paused, so the store refuses *tokens* that are older than the newest it has seen, and it has seen one
//! as soon as somebody reads with it.
//!
//! Workers of one protocol were chosen over one protocol for each scheme: only what differs is told three
//! times, and a study compares nothing else.
//!
//! Limits: one store, which remembers every transaction. A lease is for the whole table.

use crate::{
    base::{
        ids::{NodeId, NodeSet, OpId, Topic, TxnId},
        list::List,
        settings::{Described as _, Form},
        table::Table,
    },
    blocks::database::{Locks, Mode},
    engine::{
        ctx,
        facts::{Decision, Fact, Facts},
        operations::{Answer, Operation},
        promises::Promises,
        protocol::{BadSetting, Logged, Placement, Protocol},
        requests::RequestKind,
        words::{Word as _, WordInfo, patterns::Saw},
    },
};
use serde::{Deserialize, Serialize};
use settings::Scheme;

pub use settings::Config;

// Which scheme, and how patient everybody is.
pub mod settings;

// What holds under them.
mod promises;

// One transaction, from the first attempt to the last.
mod worker;

// The store with its row locks, and the lock service.
mod store;

/// The store is the first node, workers follow, the lock service is the last one.
const STORE: NodeId = NodeId(0);

/// One variant per arrow in the diagram. The number beside an operation says under what its worker acts: a
/// session of the store, the token of a lease, or only which attempt it is.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Message {
    /// Let me in.
    Begin(OpId),
    /// You are in, under this number. The store says it again now and then.
    Begun(OpId, u64),
    /// What is in these rows? With a lock, there is one of them.
    Read(OpId, u64, List<u32>, Option<Mode>),
    /// This.
    Rows(OpId, u64, List<(u32, Row)>),
    /// Do this, if nobody came between.
    Commit(Transaction),
    /// It is done.
    Committed(OpId),
    /// Not under this number, and never.
    Refused(OpId, u64),
    /// I am out.
    End(OpId, u64),
}

/// An account.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Row {
    balance: i64,
    /// The transaction that wrote it last: its version.
    by: Option<TxnId>,
}

/// What a worker has read and wants to be written.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Transaction {
    op: OpId,
    number: u64,
    saw: List<(u32, Option<TxnId>)>,
    changes: [Change; 2],
}

/// The change of an account.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Change {
    key: u32,
    before: i64,
    after: i64,
}

/// What survives a crash.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Record {
    /// The store: all of a transaction.
    Committed(Transaction),
    /// The lock service: it has given out this token. The store: it has seen it.
    Token(u64),
    /// The store: a new life begins, and sessions of earlier ones are over.
    Started,
}

/// What wakes a node.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Timer {
    /// At a worker: go on with this operation, or ask again.
    Next(OpId),
    /// At the store: does everybody who is in still work?
    AskHolders,
    /// At the lock service: the lease is over.
    LeaseOver,
}

crate::steps! {
    /// The steps that carry the guarantees. A scenario may leave one out to show what it buys.
    pub enum Step {
        /// What the store answers is on its disk.
        ForceCommit => "durability",
        /// Optimistic: a row that is written is still as it was read, else an update is lost.
        ValidateWrites => "isolation",
        /// Optimistic: a row that was only read is still so, too, else writes are skewed.
        ValidateReads => "isolation",
        /// Pessimistic: a row that is only read is locked, too.
        LockReads => "isolation",
        /// Pessimistic: locks are kept until the commit.
        HoldLocks => "isolation",
        /// Pessimistic, where deadlocks are avoided: everybody locks rows in the same order.
        LockInOrder => "progress",
        /// Pessimistic, where deadlocks are broken: the youngest of a circle begins anew.
        BreakDeadlocks => "progress",
        /// Pessimistic: the store asks holders of locks whether they still work: one that has crashed
        /// would keep its locks for ever.
        AskHolders => "progress",
        /// Leases: a token is on disk before anybody has it: else a crash gives it to another one, too.
        ForceToken => "isolation",
        /// Leases: the store refuses tokens that are older than the newest one it has seen. Only the
        /// worker looks at the clock otherwise, and it may be paused after that.
        CheckToken => "isolation",
        /// Leases: the store has seen a token as soon as somebody reads with it, and not only writes.
        FenceReads => "isolation",
    }
}

type Ctx<'a> = ctx::Ctx<'a, Locking>;

/// One node: the store, a worker, or the lock service.
#[derive(Clone, Debug, Default, Serialize)]
pub struct Locking {
    // Replayed from the log.
    rows: Table<u32, Row>,
    done: Table<OpId, ()>,
    /// The newest token that was seen or given out.
    token: u64,
    lives: u64,
    // Lost in a crash.
    jobs: Table<OpId, worker::Job>,
    sessions: Table<TxnId, store::Session>,
    /// How many sessions there were in this life.
    begun: u64,
    locks: Locks<u32>,
    leased_to: Option<(OpId, NodeId)>,
}

impl Protocol for Locking {
    const NAME: &'static str = "Locking";
    const SUMMARY: &'static str = "transactions by versions, by row locks, or under a lease";
    const UNDERSTANDS: &'static [RequestKind] = &[RequestKind::Transfer];
    const WORDS: &'static [&'static WordInfo] = &[Saw::INFO];
    const EXAMPLE_WORKLOAD: &'static str =
        r#"Transfers(clients: 2, rate: "20/s", accounts: 4, until: "2s")"#;
    const EXAMPLE_CHECKS: &'static str = "Isolation, Conservation, Durability, Progress";
    const PROMISES: Promises<Config> = promises::PROMISES;
    type Config = Config;
    type Message = Message;
    type Record = Record;
    type Timer = Timer;
    type Step = Step;

    fn on_request(&mut self, op: OpId, operation: Operation, ctx: &mut Ctx<'_>) {
        let Operation::Transfer { from, to, amount } = operation else {
            return ctx.reply(op, Answer::NotDone);
        };
        if from == to || amount < 0 {
            return ctx.reply(op, Answer::NotDone);
        }
        if !self.jobs.contains_key(&op) {
            self.jobs.insert(op, worker::Job::new(from, to, amount));
            self.begin(op, ctx);
        }
    }

    fn on_message(&mut self, from: NodeId, message: Message, ctx: &mut Ctx<'_>) {
        match message {
            Message::Begin(op) if ctx.me() == STORE => self.open_session(from, op, ctx),
            Message::Begin(op) => self.lease(from, op, ctx),
            Message::Begun(op, number) => self.on_begun(from, op, number, ctx),
            Message::Read(op, number, keys, lock) => {
                self.on_read(from, (op, number), (keys, lock), ctx);
            }
            Message::Rows(op, number, rows) => self.on_rows(op, number, rows, ctx),
            Message::Commit(transaction) => self.on_commit(from, transaction, ctx),
            Message::Committed(op) => self.finish(op, Answer::Done, ctx),
            Message::Refused(op, number) => self.on_refused(op, number, ctx),
            Message::End(op, number) if ctx.me() == STORE => self.on_end(op, number, ctx),
            Message::End(_, number) => self.end_lease(number, ctx),
        }
    }

    fn on_timer(&mut self, timer: Timer, ctx: &mut Ctx<'_>) {
        match timer {
            Timer::Next(op) => self.go_on(op, ctx),
            Timer::AskHolders => self.ask_holders(ctx),
            Timer::LeaseOver => self.leased_to = None,
        }
    }

    /// Redo: the log is the state, so recovery takes the same path as normal operation.
    fn apply(&mut self, record: Logged<Record>) {
        match record.into_inner() {
            Record::Committed(Transaction { op, number, changes, .. }) => {
                for Change { key, after, .. } in changes {
                    self.rows.insert(key, Row { balance: after, by: Some(op.into()) });
                }
                self.done.insert(op, ());
                self.token = self.token.max(number);
            }
            Record::Token(token) => self.token = token,
            Record::Started => self.lives += 1,
        }
    }

    fn on_boot(&mut self, ctx: &mut Ctx<'_>) {
        if ctx.me() == STORE && ctx.config().scheme == Scheme::Pessimistic {
            self.apply(ctx.force(Step::ForceCommit, Record::Started));
        }
    }

    fn new(_: &Config, _: NodeId) -> Self {
        Self::default()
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

    fn facts(record: &Record, facts: &mut Facts) {
        let Record::Committed(Transaction { op, saw, changes, .. }) = record else { return };
        let txn = TxnId::from(*op);
        for &(key, by) in saw {
            facts.say(&Saw { key, txn, by });
        }
        for &Change { key, before, after } in changes {
            facts.state(Fact::Stages { txn, key, before, after });
        }
        facts.state(Fact::RestsOn(txn, NodeSet::of(STORE)));
        facts.state(Fact::Decided(txn, Decision::Commit));
    }

    fn topic(message: &Message) -> Topic {
        match message {
            Message::Commit(transaction) => transaction.op.into(),
            Message::Begin(op)
            | Message::Begun(op, _)
            | Message::Read(op, ..)
            | Message::Rows(op, ..)
            | Message::Committed(op)
            | Message::Refused(op, _)
            | Message::End(op, _) => (*op).into(),
        }
    }

    fn waiting(&self) -> Option<String> {
        let job = self.jobs.keys().next().map(|op| format!("the end of {}", TxnId::from(*op)));
        job.or_else(|| self.sessions.keys().next().map(|txn| format!("{txn} to end")))
    }
}
