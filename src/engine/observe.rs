//! Observation of a run.
//!
//! The [`trace`] hashes and records events, [`counters`] measure cost, and [`inspect`] takes snapshots.
//! None of them affects what the run does.

pub(crate) mod activity;
pub(crate) mod changes;
pub(crate) mod contention;
pub mod counters;
pub(crate) mod debug_syntax;
pub(crate) mod differences;
pub mod inspect;
pub(super) mod observer;
pub(crate) mod outline;
pub(crate) mod readable;
pub(crate) mod record;
pub(crate) mod tally;
pub mod trace;
pub(crate) mod watch;
pub(crate) mod work;
