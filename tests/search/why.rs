//! But-for causes: the causes that `why` reports are real, and the fixes that it suggests work.
//!
//! ```text
//!   scenario@seed ──why──▶ a fix: holds   ═══   the scenario with it, same seed
//! ```

pub(crate) mod commands;
mod exceptions;
mod false_fixes;
mod public_bugs;
mod public_bugs_of_quorums;
pub(crate) mod repairs;
mod spellings;
pub(crate) mod standards;
mod stories;
