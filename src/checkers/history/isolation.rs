//! Checks transaction histories against isolation levels.
//!
//! ```text
//!   T1  append x 1 · r y []          T1 ──misses T2's append to y──▶ T2
//!   T2  append y 1 · r x []          T2 ──misses T1's append to x──▶ T1        a cycle: G2-item
//! ```
//!
//! Sources: Adya 1999, Weak consistency (levels and anomaly names); Kingsbury & Alvaro 2020, Elle
//! (version orders from append-only lists); Cerone & Gotsman 2018, Analysing snapshot isolation.
//!
//! A list reveals its version order, so dependencies are known and cycle detection decides the
//! level in about the time it takes to parse the log. A register does not. For them the checker
//! first tries completion order, which can prove that a level holds. If that fails, it propagates
//! the known constraints and uses real time to guess the rest (`isolation/search.rs`). Long logs
//! are searched in windows (`isolation/windows.rs`). Read atomic and causal consistency need no
//! search (`isolation/visibility.rs`). `isolation/levels.rs` shows how the levels relate.
//!
//! Limits: each value may be written to an object only once. Predicate reads are not recorded or
//! checked. If a register history constrains the version order too little, the verdict is unknown.

mod check;
mod closure;
mod dependency_graph;
mod from_facts;
mod levels;
mod log;
pub mod parse;
mod polygraph;
mod proof;
mod read_anomalies;
mod search;
mod sessions;
mod visibility;
mod windows;

pub(in crate::checkers) use self::from_facts::{
    ChangeHistory, ReportedTransaction, ValueChange, build_log,
};
pub(crate) use self::parse::read_transactions;
pub(crate) use self::{check::check_level, levels::Isolation};
pub use self::{
    check::{IsolationResult, check_isolation},
    log::{ObjectKind, TransactionLog},
    proof::{Anomaly, TransactionSummary, summarize_all},
};

crate::settings! {
    /// A transaction isolation level, from weakest to strongest.
    #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, serde::Deserialize)]
    pub enum Level {
        /// No dirty writes: the writes of different transactions are not interleaved (no G0).
        ReadUncommitted,
        /// No aborted reads, intermediate reads or circular information flow (no G1).
        ReadCommitted,
        /// Each transaction reads from one snapshot, and concurrent writers of an object cannot
        /// both commit.
        SnapshotIsolation,
        /// Objects that a transaction reads do not change until it ends (no G2-item).
        RepeatableRead,
        /// The history is equivalent to some serial order of the transactions.
        Serializable,
        /// The history is equivalent to a serial order that respects real time.
        StrictSerializable,
    }
}

impl Level {
    /// All levels, from weakest to strongest.
    #[allow(dead_code, reason = "for the integration tests")]
    pub const ALL: [Self; 6] = [
        Self::ReadUncommitted,
        Self::ReadCommitted,
        Self::SnapshotIsolation,
        Self::RepeatableRead,
        Self::Serializable,
        Self::StrictSerializable,
    ];

    /// Returns the level's name, which is also its property name.
    pub const fn name(self) -> &'static str {
        match self {
            Self::ReadUncommitted => "read-uncommitted",
            Self::ReadCommitted => "read-committed",
            Self::SnapshotIsolation => "snapshot-isolation",
            Self::RepeatableRead => "repeatable-read",
            Self::Serializable => "serializable",
            Self::StrictSerializable => "strict-serializable",
        }
    }
}

/// The verdict on an isolation level.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum IsolationVerdict {
    /// The level was exercised and holds.
    Holds,
    /// The level is violated by this anomaly.
    Violated(Box<Anomaly>),
    /// The check was inconclusive, for the given reason.
    Unknown(String),
    /// The history has no read that could have violated the level.
    NotExercised,
}
