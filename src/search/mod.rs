//! Finding and analysing failures: seed sweeps, shrinking, ablation and replay.
//!
//! ```text
//!   Plan ──▶ sweep ──▶ Worker::block × many ──▶ SweepStats, merged in seed order
//!                          └ failures by fingerprint        │
//!   JSON Lines ◀─── one object per line ◀───────────────────┴──▶ verdict ──▶ summary
//! ```
//!
//! Nothing here reads a clock, starts a thread or opens a file: the command line supplies the
//! executor. Floats are used only for statistics.

mod observed;
mod prelude;

pub mod fingerprint;

pub mod divergence;

mod reasons;
pub mod recording;
mod repairs;

pub mod freeze;

pub mod why;

mod discarded;
pub mod export;

pub mod shrink;

pub mod seeds;

pub mod sweep_stats;

// Running seeds.
pub mod block;
pub mod sweep;

// Evaluating a sweep.
pub mod confidence;
mod exemptions;
pub mod floors;
pub(crate) mod guard;
pub(crate) mod near;
pub(crate) mod nondeterminism;
pub mod quarantine;
pub(crate) mod repetition;
pub mod requirements;
pub mod verdict;

// Reporting a sweep.
pub mod lines;
pub mod merge;
pub(crate) mod model;
pub mod summary;

pub(crate) mod sweep_account;

// Systematic experiments.
pub mod ablate;
pub(crate) mod boundary;
pub mod explore;
pub mod matrix;
pub(crate) mod race;

pub(crate) mod scale;

pub mod stepper;

pub mod branch;
