//! The subcommands, one module each.
//!
//! Each has its clap arguments and an entry point that returns the exit code.

pub(super) mod ablate;
pub(super) mod check;
pub(super) mod completions;
pub(super) mod diff;
pub(super) mod events;
pub(super) mod exercise;
pub(super) mod explain;
pub(super) mod explore;
pub(super) mod judge;
pub(super) mod list;
pub(super) mod lsp;
pub(super) mod matrix;
pub(super) mod merge;
pub(super) mod new;
pub(super) mod play;
pub(super) mod race;
pub(super) mod replay;
pub(super) mod report;
pub(super) mod run;
pub(super) mod shrink;
pub(super) mod study;
pub(super) mod sweep;
pub(super) mod why;
