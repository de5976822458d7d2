//! splitbrain: a deterministic simulator of distributed systems.
//!
//! A *scenario* specifies a protocol, a network, a workload and faults; a *run* is a scenario with
//! a seed. A run executes on one thread in virtual time, so the same seed reproduces it exactly,
//! and `scenario@seed` identifies every bug.
//!
//! ```text
//!   scenario file ──▶ Plan ──▶ Runner ──seed──▶ Run ──▶ summary · timeline · diagrams · JSON
//!                               │ World: nodes, disks, links, clients
//!                               └ Checkers: four verdicts, with rechecked witnesses
//! ```
//!
//! # The API
//!
//! `splitbrain new protocol NAME` generates a crate that uses it, with a bug to find.
//!
//! | item | use |
//! |---|---|
//! | [`prelude`] | everything for a protocol, its invariants, its checker and its workload; start at [`Protocol`](prelude::Protocol) and [`Ctx`](prelude::Ctx) |
//! | [`steps!`], [`settings!`], [`words!`], [`embed!`] | declare a protocol's steps, settings, custom types and embedded enums |
//! | [`testing`] | sweeps a scenario from a `#[test]`, or runs one seed |
//! | [`cli::main_with`] | the whole command line, with your [`Registry`](prelude::Registry) |
//! | [`playground::respond`] | answers the JSON requests of a page, also on WebAssembly |
//!
//! A program that uses only what this documentation shows keeps compiling, unless the book's page
//! *Upgrading* has a step for it. Everything that is hidden here can change in any release.
//!
//! Additions to a registry work like the built-in entries in suggestions, `explain`, sweeps,
//! ablation, exploration and shrinking.
//!
//! ```no_run
//! use splitbrain::{cli, prelude::Registry};
//!
//! fn main() -> std::process::ExitCode {
//!     let registry = Registry::built_in(); // .with_protocol::<Mine>().with_check(…).with_workload(…)
//!     cli::main_with(&registry)
//! }
//! ```
//!
//! # A run
//!
//! A scenario is text. Loading it gives a [`Plan`](testing::Plan), whose runner takes seeds; equal
//! seeds give equal runs.
//!
//! ```
//! use splitbrain::prelude::{Registry, Seed};
//! use splitbrain::testing::{EditedText, ExpectationResult, Recording, load};
//!
//! let text = r#"Scenario(
//!     title: "one transfer",
//!     protocol: TwoPhaseCommit(participants: 2),
//!     network: (latency: Fixed("1ms")),
//!     workload: Requests([(at: "1ms", ask: Transfer(from: 1, to: 2, amount: 5))]),
//!     checks: [AtomicCommit],
//!     run: (for: "1s"),
//! )"#;
//! let source = EditedText::new(text);
//! let plan = load(&Registry::built_in(), "one_transfer", &source).expect("valid");
//! let run = plan.runner().run(Seed(7), Recording::Full);
//! assert_eq!(plan.expectation(&run.judgements), ExpectationResult::Yes);
//! assert_eq!(plan.runner().run(Seed(7), Recording::Full).hash, run.hash);
//! ```
//!
//! # The source
//!
//! The thirteen folders of `src` follow a run from its file to its picture.
//!
//! ```text
//!   cli → { teaching, linux }      teaching → study → report → search → scenario → { protocols, checkers }
//!   { protocols, checkers } → vocabulary → { engine, sql } → base      linux → engine
//! ```
//!
//! | folder | has |
//! |---|---|
//! | `base` | ids, time, named random draws, and source text with positions |
//! | `sql` | a subset of PostgreSQL, and the driver of a real server |
//! | `engine` | the event loop, the network, the disks, the clocks and the faults |
//! | `vocabulary` | the requests and facts that protocols, workloads and checkers share |
//! | `protocols` | two-phase commit, sagas, quorums, logs and further patterns, and their workloads |
//! | `checkers` | verdicts and their witnesses, for runs and for real systems' logs |
//! | `scenario` | loads a file into a plan, and runs a seed |
//! | `search` | sweeps, shrinking, guards, `why` and model checking |
//! | `report` | stories, screens, diagrams and pages |
//! | `study` | measurements over a grid of settings |
//! | `teaching` | the course, the playground, the manual and the help in editors |
//! | `linux` | a simulated kernel, and the tracer that runs real programs on it |
//! | `cli` | the commands: arguments, files and threads |
//!
//! # Conventions
//!
//! - **Units.** [`Time`](prelude::Time) and [`Duration`](prelude::Duration) are integer nanoseconds
//!   of virtual time. Probabilities are [`Probability`](prelude::Probability) and rates are
//!   [`Rate`](prelude::Rate). Scenarios write them as `"5s"`, `"0.1%"` and `"50/s"`. Limits are
//!   counts, never wall time.
//! - **Ids.** A node's id is its index in [`topology`](prelude::Protocol::topology). Operation ids
//!   are allocated per client, and events are numbered in run order.
//! - **Errors.** Invalid input yields a [`Diagnostic`](prelude::Diagnostic) with a code, a position
//!   and a suggestion. Errors are reported together, and nothing is partially applied. A violated
//!   guarantee yields a [`Verdict`](prelude::Verdict) with a witness, never a panic. A panic is a
//!   bug: in the protocol if it comes from a handler, otherwise in this crate.
//! - **Sources.** Each protocol and property cites the paper that defines it, in its header and in
//!   [`PropertyInfo::source`](prelude::PropertyInfo::source).

#![cfg_attr(
    target_family = "wasm",
    allow(dead_code, unused_imports, reason = "much of the crate is used only by `cli`")
)]

// The tests of slices include protocols that are written as a user's.
#[cfg(test)]
extern crate self as splitbrain;

// The public API.
#[cfg(not(target_family = "wasm"))]
pub mod cli;
pub mod prelude;
#[cfg(not(target_family = "wasm"))]
pub mod testing;

/// The playground's back end, for a page that embeds the simulator.
pub mod playground {
    pub use crate::teaching::playground::respond;
}

// The internals. Most are reachable because the integration tests import them, and the macros expand
// to paths in them. They can change in any release.
#[doc(hidden)]
pub mod base;
#[doc(hidden)]
pub mod checkers;
#[doc(hidden)]
pub mod engine;
#[cfg(not(target_family = "wasm"))]
mod linux;
#[doc(hidden)]
pub mod protocols;
#[doc(hidden)]
pub mod report;
#[doc(hidden)]
pub mod scenario;
#[doc(hidden)]
pub mod search;
mod sql;
#[doc(hidden)]
pub mod study;
#[doc(hidden)]
pub mod teaching;
#[doc(hidden)]
pub mod vocabulary;
