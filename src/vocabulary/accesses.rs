//! The facts from which `Serial` learns what the actors of a schedule did.
//!
//! ```text
//!   ExecutionBegan ──▶ AccessBegan ──▶ AccessEnded ──▶ …      a statement, a command or a call
//!   DelayEnded                                                the director starts a delayed job
//! ```
//!
//! Only the executions that start during `together` report their accesses.

use crate::{
    base::{fields::Fields, symbol::Symbol},
    engine::events::custom::{CustomField, FieldType, NumberCursor},
};

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum AccessKind {
    Read,
    Write,
    Commit,
    /// A request to a service, a provider, a queue or a broker.
    Call,
}

/// The state of an access's transaction after its answer.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Transaction {
    Open,
    Committed,
    /// It was rolled back, or it has changed nothing.
    Ended,
}

crate::words! {
    /// The latest execution of this node has the id `task`, and this number among those of its handler.
    pub(crate) struct ExecutionBegan { task: u64, number: u32 }

    /// An execution that has had `after` answers begins an access. `channel` tells its open accesses
    /// apart, and those of one transaction share it. `item` is a key of Redis or of a cache, `fixed`
    /// has the values of each row that it selects, and `shape` is a digest of its code without values.
    /// `locks` is 1 for a read that takes locks, and `tries_lock` if it would give up on a lock
    /// instead of waiting.
    pub(crate) struct AccessBegan {
        task: u64,
        channel: u64,
        after: u32,
        kind: AccessKind,
        stores: Vec<Symbol>,
        item: Option<Symbol>,
        fixed: Fields,
        shape: u64,
        locks: u16,
        tries_lock: u16,
        text: Symbol,
        place: Option<Symbol>,
    }

    /// An access has found or changed this many rows or keys, of which `first` is the first. `text`
    /// is its error, or a reply of Redis.
    pub(crate) struct AccessEnded {
        task: u64,
        channel: u64,
        rows: Option<u64>,
        first: Fields,
        text: Option<Symbol>,
        sqlstate: Option<Symbol>,
        transaction: Transaction,
    }

    /// A delayed job becomes ready, after all wall clocks have skipped this many nanoseconds.
    pub(crate) struct DelayEnded { skipped: u64 }
}

impl CustomField for AccessKind {
    const SHAPE: FieldType = FieldType::Number;

    fn put(&self, numbers: &mut Vec<i64>) {
        numbers.push(*self as i64);
    }

    fn take(numbers: &mut NumberCursor<'_>) -> Option<Self> {
        let number = numbers.number()?;
        [Self::Read, Self::Write, Self::Commit, Self::Call]
            .into_iter()
            .find(|it| *it as i64 == number)
    }
}

impl CustomField for Transaction {
    const SHAPE: FieldType = FieldType::Number;

    fn put(&self, numbers: &mut Vec<i64>) {
        numbers.push(*self as i64);
    }

    fn take(numbers: &mut NumberCursor<'_>) -> Option<Self> {
        let number = numbers.number()?;
        [Self::Open, Self::Committed, Self::Ended].into_iter().find(|it| *it as i64 == number)
    }
}
