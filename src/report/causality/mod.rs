//! The causal graph of a recorded run, and the slice of it that leads to a violation.
//!
//! ```text
//!   protocol   messages, facts, timers and records, by subject ─┐
//!   system     executions, their actions, versions of rows ─────┼─▶ typed edges ──▶ graph::Slice
//!   faults     crashes, partitions, lost messages ──────────────┘
//! ```
//!
//! A vertex is a step, and an edge leads from a step to one that it depends on. A run has far more
//! steps than a violation needs, so edges are derived on demand, starting at the witness. This module
//! has no text: `report::story` puts a slice into words. `trace` has the links between single events.
//!
//! Limits: the graph comes from one run, so an edge is a possible cause. Only reruns, as by `shrink`
//! and `why`, show that the failure needs a step.

pub(crate) mod deadlocks;
pub(crate) mod faults;
pub(crate) mod files;
pub(crate) mod graph;
mod prelude;
pub(crate) mod protocol;
pub(crate) mod spans;
pub(crate) mod system;
#[cfg(test)]
mod tests;
pub(crate) mod trace;

use crate::base::time::Duration;

/// A shorter computation or wait is not notable.
pub(crate) const LONG: Duration = Duration::from_millis(100);
