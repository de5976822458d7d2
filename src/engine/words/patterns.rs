//! Words that built-in patterns or the engine state and checks judge.
//!
//! ```text
//!   protocol ── Leads { term: 2 } ──▶ one_primary
//! ```
//!
//! They stand below both, because a protocol and a check may not know each other. Whatever only one of
//! them uses stands with it.

use super::{Operation, Word as _};
use crate::base::ids::{NodeId, OpId, TxnId};
use crate::base::list::List;

crate::words! {
    /// A node is the primary of a term.
    pub struct Leads { term: u32 }

    /// What was in a key when a transaction read it that commits now: the value that another one had
    /// written, or none where it was there from the start.
    pub struct Saw { key: u32, txn: TxnId, by: Option<TxnId> }

    /// A client received a refusal after an earlier request of the same operation had timed out. It
    /// got a response, and its operation still ends as unknown: the earlier request may be done.
    pub struct RefusedAfterSilence {}

    /// A client opens an account.
    pub struct Open { account: u32 }

    /// A client pays money in.
    pub struct Deposit { account: u32, amount: i64 }

    /// A client takes money out.
    pub struct Withdraw { account: u32, amount: i64 }

    /// The last deposit was too small by this amount, or too large where it is negative.
    pub struct Correct { account: u32, by: i64 }

    /// A client closes an empty account.
    pub struct Close { account: u32 }

    /// A client asks for the balance that an account had after so many events.
    pub struct BalanceAt { account: u32, version: i64 }

    /// A client asks for the balance that an account had at the end of this millisecond of the store's clock.
    pub struct BalanceAsOf { account: u32, millis: u64 }

    /// An event has this timestamp, and adds this amount to its stream.
    pub struct Dated { stream: u32, version: u64, millis: u64, adds: i64 }

    /// A response: the events of a stream with a timestamp up to this one add up to this balance.
    pub struct StoodAt { stream: u32, millis: u64, balance: i64 }

    /// An event stands in its stream: what it adds, and to which transfer it belongs, if to any.
    pub struct Happened { stream: u32, version: u64, command: u64, adds: i64, transfer: u64 }

    /// The events of a stream up to this version come to this, says a snapshot, or an answer for which so
    /// many events were read again.
    pub struct AddsUp { stream: u32, version: u64, to: i64, replayed: u32 }

    /// A table moves from one store to another and is in this phase: 1 old only, 2 dual write, 3 backfill,
    /// 4 verify, 5 switch reads, 6 stop old writes, 7 take down, 0 when all tables have moved. Of so many
    /// tables, a row is in the one that is left over when its key is divided by their number.
    pub struct Moves { table: u32, of: u32, phase: u32, from: NodeId, to: NodeId }

    /// A client requests the page of an item and names its fields: the sum of 1 for the price, 2 for the
    /// stock and 4 for the units sold.
    pub struct Browse { item: u32, fields: u16 }

    /// A client buys a quantity of an item.
    pub struct Purchase { item: u32, quantity: u32 }

    /// A job removes damaged units of an item from the stock.
    pub struct WriteOff { item: u32, quantity: u32 }

    /// An operation took a quantity of an item, and left so much of the initial stock.
    pub struct Took { op: OpId, item: u32, quantity: u32, left: i64, of: u32 }

    /// The order of an operation is confirmed.
    pub struct Ordered { op: OpId, item: u32, quantity: u32 }

    /// The owner of a row committed a new value, as this version of its table.
    pub struct Updated { row: u32, version: u32, from: i64, to: i64 }

    /// A page: how many rows were wanted, how many it marks as missing, and those that it displays.
    pub struct Composed { wanted: u32, missing: u32, rows: List<Displayed> }

    /// A row of a page, and how many milliseconds out of date it may be, if there is a bound.
    pub struct Displayed { row: u32, value: i64, age_ms_max: Option<u64> }

    /// A request for an operation of a client has arrived at the server that does the work.
    pub struct Arrived { op: OpId }

    /// A service's ledger has the debit of this transfer.
    pub struct Debited { op: OpId }

    /// A service's ledger has the credit of this transfer.
    pub struct Credited { op: OpId }

    /// A service has booted without its database; it has lost so many disks.
    pub struct LostDisk { disks: u16 }

    /// All services are to be restored from a backup, which begins this timeline.
    pub struct RestoreBegins { timeline: u32 }

    /// A service discards its ledger and joins this timeline. The restored rows follow.
    pub struct RollsBack { timeline: u32 }

    /// A service has stated all its restored rows. So many services take part in the restore.
    pub struct Resumes { services: u16 }

    /// All services have resumed on this timeline.
    pub struct RestoreEnds { timeline: u32 }

    /// An event of an operation stands at this position of a log, and this is what it means to those who
    /// keep read models of it.
    pub struct Projects { position: u64, op: OpId, adds: List<Adds> }

    /// An event adds this to a row of the read models of a shape.
    pub struct Adds { shape: u16, row: u32, by: i64 }

    /// A read model of a shape shows this in a row, by all events up to a position.
    pub struct Shows { shape: u16, row: u32, to: i64, upto: u64 }

    /// A monitor says that a read model has all events up to a position, and where the log ends.
    pub struct Lags { view: NodeId, upto: u64, end: u64 }
}

/// Whether a request changes nothing.
pub(crate) fn only_reads(operation: Operation) -> bool {
    const QUERIES: [u32; 3] = [BalanceAt::INFO.kind, BalanceAsOf::INFO.kind, Browse::INFO.kind];
    match operation {
        Operation::Own { kind, .. } => QUERIES.contains(&kind),
        _ => matches!(operation, Operation::Read { .. } | Operation::Audit),
    }
}
