//! Black-box consistency checkers for client histories.
//!
//! ```text
//!   signals of a run ┐              ┌ linearizability ─ zones ┐
//!                    ├─▶ History ──▶│                  search ├─▶ PropertyResult: verdict, proof
//!   lines of a file  ┘   (calls)    ├ sessions                │     └ a minimal set of calls,
//!                                   └ staleness ──────────────┘       and the legal responses
//! ```
//!
//! These checkers use only what clients observed, so they apply to simulated protocols and to
//! histories recorded from real databases. Each checker's header defines its property and its
//! proofs. Transactions span several objects and are checked against isolation levels in
//! `isolation.rs`. Banks, counters and ids are checked by invariants in `workloads.rs`.
//!
//! Limits: outside transactions, objects are checked independently, so a call may access only one
//! key.

pub mod parse;

pub mod calls;
pub mod isolation;
pub mod recorder;
pub(crate) mod workloads;

mod linearizability;
mod sessions;
mod staleness;
mod unique_versions;

pub(in crate::checkers) mod recheck;

mod graph;

pub(in crate::checkers) use linearizability::linearizable_from_the_start;

pub(crate) use self::parse::detect::HistoryKind;
pub use self::{
    linearizability::{LINEARIZABLE, linearizable, models::Model},
    parse::detect::node_log_hint,
    sessions::{SESSIONS, sessions},
    staleness::{STALENESS, StalenessBounds, staleness, versions_behind},
};
use calls::{Call, Value};

/// The object model, initial state and search limit for checking a history.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ModelConfig {
    /// The object's sequential specification.
    pub model: Model,
    /// The initial state: a register's value, or the elements of a list, queue, stack or set. A
    /// lock starts held if this is non-empty.
    pub initial: Vec<Value>,
    /// Maximum number of states that a linearizability search may visit.
    pub states_max: u64,
}

/// The default limit on visited search states, about one second of search.
pub const STATES_MAX: u64 = 4_000_000;

impl ModelConfig {
    /// Creates a configuration with an empty initial state and the default search limit.
    pub fn of(model: Model) -> Self {
        Self { model, initial: Vec::new(), states_max: STATES_MAX }
    }

    /// Returns the initial value of a register or lock.
    pub(crate) fn initial_value(&self) -> Value {
        match (self.model, self.initial.first()) {
            (Model::Mutex, Some(_)) => linearizability::models::HELD,
            (Model::Mutex, None) => linearizability::models::FREE,
            (_, initial) => initial.copied().unwrap_or(Value::NOTHING),
        }
    }
}

/// The result of checking one property of a history.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PropertyResult {
    /// The property's name.
    pub property: &'static str,
    /// The verdict.
    #[doc(alias = "verdict")]
    pub ruling: HistoryVerdict,
    /// The number of responses that could have violated the property.
    pub exercised: u64,
    /// A short summary of the check's coverage.
    pub note: String,
}

/// The verdict on one property of a history.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum HistoryVerdict {
    /// The property was exercised and holds.
    Holds,
    /// The property is violated.
    Violated(Proof),
    /// The check was inconclusive, for the given reason.
    Unknown(String),
    /// No response could have violated the property.
    NotExercised,
}

/// A small set of calls that demonstrates a violation.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Proof {
    /// A one-sentence description of the violation.
    #[doc(alias = "message")]
    pub sentence: String,
    /// The mutually inconsistent calls, in invocation order. Each is needed for the proof.
    pub calls: Vec<Call>,
    /// Calls that wrote the values observed by `calls`. The proof holds regardless of whether and
    /// when they took effect.
    pub context: Vec<Call>,
    /// Responses that would have been legal, formatted for display. May be empty.
    pub legal: Vec<String>,
}
