//! Reads a client history into events, without interpreting its operations.
//!
//! ```text
//!   records ──roles, outcomes──▶ decode ──▶ order ──▶ EventLog
//! ```
//!
//! `checkers::history::parse::events` documents the format, and turns the events into calls.

mod decode;
mod log;
mod order;
mod outcomes;
mod processes;
mod roles;

pub(crate) use self::{
    log::{Event, EventLog, HistoryOptions, LogFile},
    order::Order,
    roles::ROLES,
};

use crate::base::time::Time;

/// The kind of timing information that a history has.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Timing {
    /// Events have timestamps.
    #[default]
    Times,
    /// Only the order of events is known.
    Events,
}

/// The position of an invocation or response in a history.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct EventPosition {
    /// The position in the total order that checkers use.
    pub rank: u32,
    /// The line index or event number shown in reports.
    pub event: u64,
    /// The timestamp.
    pub at: Time,
}

/// Normalizes the operation names of other tools, such as `get` and `put`.
pub(crate) fn canonical_function(function: &str) -> &str {
    match function {
        "get" | "r" => "read",
        "put" | "set" | "w" => "write",
        "compare-and-set" | "compare_and_set" | "compare-and-swap" | "compare_and_swap" => "cas",
        other => other,
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum EventKind {
    Invoke,
    Ok,
    Fail,
    Info,
}
