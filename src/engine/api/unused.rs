//! Ready types for the parts of [`Protocol`](super::protocol::Protocol) that a small protocol lacks.
//!
//! ```text
//!   type Config = NoSettings;   type Record = NoRecords;   type Timer = NoTimers;   type Step = NoSteps;
//! ```
//!
//! Rust has no defaults for associated types. The three enums have no values, so the compiler rejects
//! a handler that logs a record or sets a timer with them.

use super::protocol::{Step, StepInfo};
use serde::{Deserialize, Serialize};

/// The settings of a protocol that has none. A scenario writes `protocol: Name()`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct NoSettings {}

/// The records of a protocol that logs nothing, and so forgets everything in a crash.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum NoRecords {}

/// The timers of a protocol that sets none.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum NoTimers {}

/// The steps of a protocol that names none. It syncs a record with
/// [`Ctx::write_synced`](super::context::Ctx::write_synced).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum NoSteps {}

impl Step for NoSteps {
    const ALL: &'static [StepInfo] = &[];

    fn index(self) -> usize {
        match self {}
    }
}
