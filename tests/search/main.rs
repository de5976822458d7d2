//! Many runs: what sweeps, explorations, studies and matrices find, and how failures are analysed.
//!
//! ```text
//!   planted bugs ──▶ seeds · single faults · every order ──▶ fingerprint ──▶ shrink ──▶ why
//! ```

mod ablate;
#[path = "../../src/base/amount.rs"]
mod amount;
mod boundary;
mod corpus;
mod diagrams;
mod explore;
mod explorer;
#[path = "../common/faulty.rs"]
#[allow(dead_code, reason = "this binary uses only some of the protocols")]
mod faulty;
mod fingerprints;
mod invariants;
#[path = "../common/laws/mod.rs"]
mod laws;
mod matrix;
mod model;
mod panics;
#[path = "../common/parallel.rs"]
mod parallel;
mod planted;
mod planted_systems;
#[path = "../../src/base/property_tests.rs"]
mod property_tests;
mod race;
#[path = "../common/repository.rs"]
mod repository;
mod shrink;
mod shrink_design;
mod shrink_requests;
mod stories;
mod story_lines;
mod study;
mod sweep_jobs;
mod why;
