//! Readers of the log files of real systems.
//!
//! ```text
//!                      ┌ history      invocations and completions ──▶ checkers::history::parse::events
//!   text ──▶ records ──┼ nodes        facts, requests and responses ─▶ checkers::history::parse::facts
//!                      └ application  times, names and fields ──────▶ checkers::rules::log
//! ```
//!
//! This layer knows file formats and the usual names of fields, but no model, rule or verdict. It
//! lies below `checkers`, whose public functions take the text of a log.

pub(crate) mod application;
pub(crate) mod history;
pub(crate) mod nodes;
pub(crate) mod records;

/// A parse error on one line of a history file.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LineError {
    /// The 1-based line number.
    pub line: usize,
    /// A description of the problem and the expected input.
    pub message: String,
}
