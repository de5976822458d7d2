//! Code that subcommands share.
//!
//! Finding and loading scenarios, file I/O, worker threads, and reports for CI.

pub(super) mod address;
pub(super) mod ci;
mod diagnostics;
pub(super) mod divergence;
pub(super) mod embedded;
pub(super) mod file_io;
pub(super) mod help;
pub(super) mod kinder_disks;
pub(super) mod limits;
pub(super) mod loading;
pub(super) mod lookup;
pub(super) mod overrides;
pub(super) mod panics;
pub(super) mod paths;
pub(super) mod postgres;
pub(super) mod program;
pub(crate) mod program_digests;
pub(super) mod schema_files;
pub(super) mod shell;
mod stray;
pub(super) mod streams;
pub(super) mod summary;
pub(super) mod threads;
pub(super) mod unoptimized;
pub(super) mod walk;
pub(super) mod watchdog;
