//! Custom types shared by the built-in protocols, the engine and the checkers.
//!
//! ```text
//!   protocol ── Leads { term: 2 } ──▶ one_primary
//! ```
//!
//! They are defined here because protocols and checkers must not depend on each other. A type that
//! only one side uses is defined there.

use crate::{
    base::{
        ids::{NodeId, OpId, TxnId},
        list::List,
    },
    engine::events::{custom::CustomType as _, operations::Operation},
};

pub use crate::engine::clients::retry_policy::RefusedAfterSilence;

/// The offset that turns the number of an order into a key of `SoftDelete`. It exceeds all account
/// keys.
pub(crate) const ORDER_KEY_BASE: u32 = 1 << 30;

/// The maximum number of items in the shop of `Services`. A row is `field * ITEMS_MAX + item`.
pub(crate) const ITEMS_MAX: u32 = 1_000;

/// The phases of a migration, by their number in [`Moves`].
pub(crate) const MIGRATION_PHASES: &[&str] = &[
    "complete",
    "old_only",
    "dual_write",
    "backfill",
    "verify",
    "switch_reads",
    "stop_old_writes",
    "drop_old",
];

crate::words! {
    /// A node is the primary of a term.
    pub struct Leads { term: u32 }

    /// A committing transaction read the version of a key that transaction `by` wrote, or the
    /// initial version if there is none.
    pub struct Saw { key: u32, txn: TxnId, by: Option<TxnId> }

    /// A transaction waits at this node for the lock of `key`, behind `blockers`. It replaces the
    /// transaction's previous wait there. Without blockers, the wait has ended.
    pub struct WaitsFor { txn: TxnId, key: Option<u32>, blockers: List<TxnId> }

    /// A participant in doubt is about to decide without knowing the outcome.
    pub struct Guessed { txn: TxnId }

    /// A participant has received the decision on a transaction that it has no record of.
    pub struct UnknownBranch { txn: TxnId }

    /// A coordinator reports to its operator that a participant may have ended a transaction
    /// differently.
    pub struct Damaged { txn: TxnId, participant: NodeId }

    /// A transaction's update of an account was appended to the log.
    pub struct UpdateLogged { lsn: u64, txn: TxnId, account: u32, delta: i64 }

    /// A compensation record, which undoes the update at the position `undoes`, was appended to the log.
    pub struct UndoLogged { lsn: u64, txn: TxnId, undoes: u64 }

    /// A transaction's commit record was appended to the log.
    pub struct CommitLogged { lsn: u64, txn: TxnId }

    /// The record that ends a transaction's rollback was appended to the log.
    pub struct RollbackLogged { lsn: u64, txn: TxnId }

    /// A node has finished undoing, and starts to serve these balances. All others are 0.
    pub struct Serves { balances: List<Balance> }

    /// The balance of an account.
    pub struct Balance { account: u32, value: i64 }

    /// A service refused to compensate a step, which stays in effect.
    pub struct UndoRefused { saga: u64, step: u16 }

    /// A saga's plan has this step as the alternative to the previous one.
    pub struct PlannedAlternative { saga: u64, step: u16 }

    /// An orchestrator discarded a step's reply, for which it found no saga.
    pub struct MessageDropped { saga: u64, step: u16 }

    /// An orchestrator left a step's reply to an operator, after it had found no saga for it.
    pub struct MessageParked { saga: u64, step: u16 }

    /// A client opens an account.
    pub struct Open { account: u32 }

    /// A client deposits money.
    pub struct Deposit { account: u32, amount: i64 }

    /// A client withdraws money.
    pub struct Withdraw { account: u32, amount: i64 }

    /// A client corrects the last deposit by a signed amount.
    pub struct Correct { account: u32, by: i64 }

    /// A client closes an empty account.
    pub struct Close { account: u32 }

    /// A client queries an account's balance at a stream version.
    pub struct BalanceAt { account: u32, version: i64 }

    /// A client queries an account's balance at the end of a millisecond on the store's clock.
    pub struct BalanceAsOf { account: u32, millis: u64 }

    /// The timestamp of an account event, and the cents that it adds to the account's balance.
    pub struct Dated { stream: u32, version: u64, millis: u64, adds: i64 }

    /// A response with the balance in cents of a stream's events up to a timestamp.
    pub struct StoodAt { stream: u32, millis: u64, balance: i64 }

    /// An event was appended to a stream, with its amount in cents and the transfer that it belongs
    /// to, if any.
    pub struct Happened { stream: u32, version: u64, command: u64, adds: i64, transfer: u64 }

    /// A snapshot or response reports a stream's balance in cents at a version, and the number of
    /// events replayed to compute it.
    pub struct AddsUp { stream: u32, version: u64, to: i64, replayed: u32 }

    /// The migration of a table between stores entered a phase: 1 old only, 2 dual write, 3
    /// backfill, 4 verify, 5 switch reads, 6 stop old writes, 7 drop the old table, 0 when all
    /// tables have moved. A row belongs to table `key % of`.
    pub struct Moves { table: u32, of: u32, phase: u32, from: NodeId, to: NodeId }

    /// A client requests an item's page. `fields` is a bit mask: 1 for the price, 2 for the stock
    /// and 4 for the units sold.
    pub struct Browse { item: u32, fields: u16 }

    /// A client buys a quantity of an item.
    pub struct Purchase { item: u32, quantity: u32 }

    /// A job removes damaged units of an item from the stock.
    pub struct WriteOff { item: u32, quantity: u32 }

    /// An operation removed a quantity of an item from stock, leaving `left` of the initial `of`
    /// units.
    pub struct Took { op: OpId, item: u32, quantity: u32, left: i64, of: u32 }

    /// The order that this operation placed is confirmed.
    pub struct Ordered { op: OpId, item: u32, quantity: u32 }

    /// The owner of a row committed a new value, as this version of its table.
    pub struct Updated { row: u32, version: u32, from: i64, to: i64 }

    /// A web page composed from several services: the numbers of requested and missing rows, and
    /// the displayed rows.
    pub struct Composed { wanted: u32, missing: u32, rows: List<Displayed> }

    /// A row of a page, with its staleness bound in milliseconds, if any.
    pub struct Displayed { row: u32, value: i64, age_ms_max: Option<u64> }

    /// A request for a client operation reached the server that executes it.
    pub struct Arrived { op: OpId }

    /// A service recorded this transfer's debit in its ledger.
    pub struct Debited { op: OpId }

    /// A service recorded this transfer's credit in its ledger.
    pub struct Credited { op: OpId }

    /// A service booted without its database. `disks` counts the disks that it has lost.
    pub struct LostDisk { disks: u16 }

    /// A restore of all services from a backup began, starting this restore epoch (`timeline`).
    pub struct RestoreBegins { timeline: u32 }

    /// A service discards its ledger and joins this restore epoch (`timeline`). The restored rows
    /// follow.
    pub struct RollsBack { timeline: u32 }

    /// A service has reported all its restored rows. `services` counts the participants in the
    /// restore.
    pub struct Resumes { services: u16 }

    /// All services have resumed on this restore epoch (`timeline`).
    pub struct RestoreEnds { timeline: u32 }

    /// An operation's event was logged at this position, with the updates that it implies for read
    /// models.
    pub struct Projects { position: u64, op: OpId, adds: List<Adds> }

    /// An event's increment to one row of the read models of kind `shape`.
    pub struct Adds { shape: u16, row: u32, by: i64 }

    /// The value of a row in a read model of kind `shape`, after applying all events up to a
    /// position.
    pub struct Shows { shape: u16, row: u32, to: i64, upto: u64 }

    /// A monitor reports a read model's applied position and the end of the log.
    pub struct Lags { view: NodeId, upto: u64, end: u64 }
}

/// Returns whether an operation is read-only.
pub(crate) fn is_read_only(operation: Operation) -> bool {
    const QUERIES: [u32; 3] = [BalanceAt::INFO.kind, BalanceAsOf::INFO.kind, Browse::INFO.kind];
    match operation {
        Operation::Own { kind, .. } => QUERIES.contains(&kind),
        _ => matches!(operation, Operation::Read { .. } | Operation::Audit),
    }
}
