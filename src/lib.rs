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
//! # For authors
//!
//! `splitbrain new protocol NAME` generates a crate that uses all of these, with a bug to find.
//!
//! | item | use |
//! |---|---|
//! | [`prelude`] | everything for a protocol, its invariants, its checker and its workload; start at [`Protocol`](prelude::Protocol) and [`Ctx`](prelude::Ctx) |
//! | [`testing`] | sweeps a scenario from a `#[test]` |
//! | [`Registry`](scenario::registry::Registry) | lists the protocols, workloads and checks that scenarios may use |
//! | [`cli::main_with`] | the whole command line, with your registry |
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
//! # Other modules
//!
//! | task | module |
//! |---|---|
//! | read an example of a protocol | [`protocols::two_phase_commit`] |
//! | test an existing library | [`engine::api::replayable`] wraps its state |
//! | check guarantees | [`checkers`] consume [`engine::events::signal`]s and [`engine::events::facts`], and produce witnesses |
//! | generate client requests | [`workload`], using [`engine::events::operations`] |
//! | reuse protocol components | [`blocks`] |
//! | load and validate a scenario | [`scenario`] |
//! | find, shrink and explain failures | [`search`] varies seeds and faults; [`explore`] tries every event order |
//! | measure | [`study`] |
//! | present results | [`report`]: screens, timelines, diagrams, exports |
//! | embed the simulator in a page | [`playground::respond`] answers JSON requests, also on WebAssembly |
//!
//! # A run
//!
//! A scenario is text. Loading it gives a [`Plan`](scenario::plan::Plan), whose runner takes seeds;
//! equal seeds give equal runs.
//!
//! ```
//! use splitbrain::base::ids::Seed;
//! use splitbrain::base::text::source::EditedText;
//! use splitbrain::engine::observe::trace::Recording;
//! use splitbrain::scenario::load::load;
//! use splitbrain::scenario::plan::ExpectationResult;
//! use splitbrain::scenario::registry::Registry;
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
//! # Conventions
//!
//! - **Units.** [`base::time::Time`] and [`base::time::Duration`] are integer nanoseconds of
//!   virtual time. Probabilities are [`base::quantity::Probability`] and rates are
//!   [`base::quantity::Rate`]. Scenarios write them as `"5s"`, `"0.1%"` and `"50/s"`. Limits are
//!   counts, never wall time.
//! - **Ids.** A node's id is its index in [`topology`](engine::api::protocol::Protocol::topology).
//!   Operation ids are allocated per client, and events are numbered in run order.
//! - **Errors.** Invalid input yields a [`Diagnostic`](base::text::diagnostic::Diagnostic) with a
//!   code, a position and a suggestion. Errors are reported together, and nothing is partially
//!   applied. A violated guarantee yields a [`Verdict`](checkers::Verdict) with a witness, never a
//!   panic. A panic is a bug: in the protocol if it comes from a handler, otherwise in this crate.
//! - **Sources.** Each protocol and property cites the paper that defines it, in its header and in
//!   [`PropertyInfo::source`](checkers::PropertyInfo::source).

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
