//! Code that checkers share.
//!
//! [`evidence`] builds and resolves witnesses, and [`verdicts`] turns observations into results.

pub(super) mod commit_lookup;
pub(super) mod deadline;
pub mod evidence;
pub(super) mod grace_period;
pub(crate) mod invariants;
pub(super) mod lineage;
#[cfg(test)]
pub(super) mod litmus;
pub(crate) mod selection;
pub(crate) mod surviving_logs;
pub mod verdicts;
pub(crate) mod wording;
