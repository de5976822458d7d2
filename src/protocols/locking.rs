//! Locking: concurrency control for read-modify-write transactions.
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
//!    │          ├── Commit ─────────────────────────────▶│ are all rows unchanged?   Optimistic
//!    │          │                                        │ is the token still the newest?   Leases
//!    │          │                                        ● force Committed
//!    │◀─────────┤◀─────────── Committed, or Refused ─────┤
//!    │          │ Refused: back off and retry
//! ```
//!
//! Accounts 0 and 1 have the same owner, as do 2 and 3, and so on. An account may be overdrawn if
//! the owner's total covers it, so each transfer reads a row that it does not write. Two transfers
//! that each read a row that the other writes cause *write skew*, which validating written rows
//! cannot detect.
//!
//! - *Optimistic* (Kung & Robinson 1981): transactions never block, and the loser of a conflict
//!   retries. Clients use compare-and-set in the same way.
//! - *Pessimistic* (Eswaran et al. 1976): rows are locked until commit. Deadlocks are either
//!   detected or avoided by lock ordering.
//! - *Leases* (Gray & Cheriton 1989): a lock service admits one worker at a time, for a limited
//!   period. A worker cannot know how long it was paused, so the store rejects *fencing tokens*
//!   older than the newest that it has seen in a read or a write.
//!
//! All three schemes share one protocol, so that common code exists once and a study compares only
//! the concurrency control.
//!
//! Limits: one store, which remembers every transaction. A lease is for the whole table.

use crate::{
    base::{
        debug_text::{debug_state, debug_text},
        ids::TxnId,
        settings::Described as _,
    },
    engine::{
        api::{context, protocol::Protocol},
        events::{
            custom::{CustomType as _, CustomTypeInfo},
            facts::Decision,
        },
    },
    protocols::{
        blocks::database::{Locks, Mode},
        prelude::*,
    },
    vocabulary::{events, patterns::Saw},
};
use serde::{Deserialize, Serialize};
use settings::Scheme;

pub use settings::Config;

pub mod settings;

mod guarantees;

mod worker;

mod store;

/// The store is the first node, followed by the workers and then the lock service.
const STORE: NodeId = NodeId(0);

/// Messages between workers, the store and the lock service.
///
/// The `u64` after the operation identifies the attempt. Depending on the scheme it is a session
/// id, a fencing token or a plain counter.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Message {
    /// Requests a session or a lease.
    Begin(OpId),
    /// Grants a session or a lease. The store resends it periodically as a liveness probe.
    Begun(OpId, u64),
    /// Reads rows. A locking read has exactly one key.
    Read(OpId, u64, List<u32>, Option<Mode>),
    /// The response to `Read`.
    Rows(OpId, u64, List<(u32, Row)>),
    /// Commits a transaction unless it conflicts with another.
    Commit(Transaction),
    /// Confirms that the transaction has committed.
    Committed(OpId),
    /// Aborts this attempt permanently.
    Refused(OpId, u64),
    /// Releases a session or a lease.
    End(OpId, u64),
}

debug_text!(Message {
    Self::Begin(op) => "Begin({op:?})";
    Self::Begun(op, token) => "Begun({op:?}, token {})", unpacked(*token, 32);
    Self::Read(op, token, keys, mode) =>
        "Read({op:?}, token {}, keys {keys:?}, lock {mode:?})", unpacked(*token, 32);
    Self::Rows(op, token, rows) => "Rows({op:?}, token {}, {})", unpacked(*token, 32), keyed(rows);
    Self::Commit(transaction) => "Commit({transaction:?})";
    Self::Committed(op) => "Committed({op:?})";
    Self::Refused(op, token) => "Refused({op:?}, token {})", unpacked(*token, 32);
    Self::End(op, token) => "End({op:?}, token {})", unpacked(*token, 32);
});

/// An account's balance and version.
#[derive(Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Row {
    balance: i64,
    /// The last transaction that wrote the row, which serves as its version.
    by: Option<TxnId>,
}

debug_text!(Row {
    Self { balance, by } => "(balance {balance:?}, written by {by:?})";
});

/// A transaction's read set and writes, as submitted for commit.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Transaction {
    op: OpId,
    number: u64,
    saw: List<(u32, Option<TxnId>)>,
    changes: [BalanceChange; 2],
}

debug_text!(Transaction {
    Self { op, number, saw, changes } =>
        "({op:?}, token {}, {changes:?}, read versions {})", unpacked(*number, 32), keyed(saw);
});

/// An account's balance before and after a transaction.
#[derive(Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename = "Change")]
pub struct BalanceChange {
    key: u32,
    before: i64,
    after: i64,
}

debug_text!(BalanceChange {
    Self { key, before, after } => "key {key:?}: {before:?} to {after:?}";
});

/// Log records of the store and the lock service.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Record {
    /// A transaction committed at the store.
    Committed(Transaction),
    /// A fencing token issued by the lock service or seen by the store.
    Token(u64),
    /// A new incarnation of the store, which invalidates all earlier sessions.
    Started,
}

debug_text!(Record {
    Self::Committed(transaction) => "Committed({transaction:?})";
    Self::Token(token) => "Token({})", unpacked(*token, 32);
    Self::Started => "Started";
});

/// Timers of all roles.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Timer {
    /// Continues a worker's operation, or resends its last request.
    Next(OpId),
    /// Makes the store probe whether the owners of open sessions are still active.
    AskHolders,
    /// Expires the current lease at the lock service.
    LeaseOver,
}

crate::steps! {
    /// The mechanisms that the guarantees depend on. A scenario can disable each one.
    pub enum Step {
        /// A commit is durable before the store acknowledges it.
        ForceCommit => "durability",
        /// Optimistic: written rows must be unchanged since they were read. This prevents lost
        /// updates.
        ValidateWrites => "isolation",
        /// Optimistic: rows that were only read must be unchanged too. This prevents write skew.
        ValidateReads => "isolation",
        /// Pessimistic: a row that is only read is locked, too.
        LockReads => "isolation",
        /// Pessimistic: locks are held until the commit (strict two-phase locking, 2PL).
        HoldLocks => "isolation",
        /// Pessimistic, with deadlock avoidance: all transactions lock rows in the same order.
        LockInOrder => "progress",
        /// Pessimistic, with deadlock detection: the youngest transaction in a cycle aborts and
        /// retries.
        BreakDeadlocks => "progress",
        /// Pessimistic: the store probes lock holders, because a crashed worker would keep its
        /// locks forever.
        AskHolders => "progress",
        /// Leases: a fencing token is durable before it is issued, so that it is not reissued after
        /// a crash.
        ForceToken => "isolation",
        /// Leases: the store rejects fencing tokens older than the newest it has seen. A worker's
        /// own expiry check is not enough, because the worker can pause right after it.
        CheckToken => "isolation",
        /// Leases: reads advance the store's fencing token, not only writes.
        FenceReads => "isolation",
    }
}

type Ctx<'a> = context::Ctx<'a, Locking>;

/// The state of a node: the store, a worker or the lock service.
#[derive(Clone, Default, Serialize)]
pub struct Locking {
    // Replayed from the log.
    rows: Table<u32, Row>,
    committed: Table<OpId, ()>,
    /// The newest fencing token seen or issued.
    token: u64,
    /// The number of times that the store has booted. It forms the high bits of session ids.
    incarnation: u64,
    // Lost in a crash.
    transfers: Table<OpId, worker::PendingTransfer>,
    sessions: Table<TxnId, store::Session>,
    /// The number of sessions opened in this incarnation.
    sessions_opened: u64,
    locks: Locks<u32>,
    lease_holder: Option<(OpId, NodeId)>,
}

debug_state!(Locking {
    rows, committed,
    token => unpacked(*token, 32),
    incarnation, transfers, sessions, sessions_opened, locks, lease_holder,
});

impl Protocol for Locking {
    const NAME: &'static str = "Locking";
    const SUMMARY: &'static str =
        "optimistic concurrency, row locks, or leases with fencing tokens";
    const UNDERSTANDS: &'static [RequestKind] = &[RequestKind::Transfer];
    const WORDS: &'static [&'static CustomTypeInfo] = &[Saw::INFO];
    const EXAMPLE_WORKLOAD: &'static str =
        r#"Transfers(clients: 2, rate: "20/s", accounts: 4, until: "2s")"#;
    const EXAMPLE_CHECKS: &'static str = "Isolation, Conservation, Durability, Progress";
    const PROMISES: Guarantees<Config> = guarantees::GUARANTEES;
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
        if !self.transfers.contains_key(&op) {
            self.transfers.insert(op, worker::PendingTransfer::new(from, to, amount));
            self.start_attempt(op, ctx);
        }
    }

    fn on_message(&mut self, from: NodeId, message: Message, ctx: &mut Ctx<'_>) {
        match message {
            Message::Begin(op) if ctx.me() == STORE => self.open_session(from, op, ctx),
            Message::Begin(op) => self.grant_lease(from, op, ctx),
            Message::Begun(op, attempt_id) => self.on_begun(from, op, attempt_id, ctx),
            Message::Read(op, attempt_id, keys, lock) => {
                self.on_read(from, op, attempt_id, keys, lock, ctx);
            }
            Message::Rows(op, attempt_id, rows) => self.on_rows(op, attempt_id, rows, ctx),
            Message::Commit(transaction) => self.on_commit(from, transaction, ctx),
            Message::Committed(op) => self.finish(op, Answer::Done, ctx),
            Message::Refused(op, attempt_id) => self.on_refused(op, attempt_id, ctx),
            Message::End(op, attempt_id) if ctx.me() == STORE => {
                self.end_session(op, attempt_id, ctx);
            }
            Message::End(_, attempt_id) => self.end_lease(attempt_id, ctx),
        }
    }

    fn on_timer(&mut self, timer: Timer, ctx: &mut Ctx<'_>) {
        match timer {
            Timer::Next(op) => self.advance_transfer(op, ctx),
            Timer::AskHolders => self.probe_lock_holders(ctx),
            Timer::LeaseOver => self.expire_lease(ctx),
        }
    }

    /// Applies a log record. Recovery and normal operation share this path.
    fn apply(&mut self, record: Logged<Record>) {
        match record.into_inner() {
            Record::Committed(Transaction { op, number, changes, .. }) => {
                for BalanceChange { key, after, .. } in changes {
                    self.rows.insert(key, Row { balance: after, by: Some(op.into()) });
                }
                self.committed.insert(op, ());
                self.token = self.token.max(number);
            }
            Record::Token(token) => self.token = token,
            Record::Started => self.incarnation += 1,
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

    fn declarations(_: &Config) -> Declarations {
        crate::vocabulary::declare(events::LOCKING)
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

    fn facts(record: &Record, facts: &mut Facts) {
        let Record::Committed(Transaction { op, saw, changes, .. }) = record else { return };
        let txn = TxnId::from(*op);
        for &(key, by) in saw {
            facts.emit_custom(&Saw { key, txn, by });
        }
        for &BalanceChange { key, before, after } in changes {
            facts.emit(Fact::Stages { txn, key, before, after });
        }
        facts.emit(Fact::RestsOn(txn, NodeSet::of(STORE)));
        facts.emit(Fact::Decided(txn, Decision::Commit));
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
        let transfer = self
            .transfers
            .keys()
            .next()
            .map(|op| format!("transaction {} to finish", TxnId::from(*op)));
        transfer.or_else(|| {
            self.sessions.keys().next().map(|txn| format!("transaction {txn} to release its locks"))
        })
    }
}
