//! Explicit-state model checking: a breadth-first search of all reachable states of a model.
//!
//! ```text
//!   Model ──initial, successors──▶ breadth_first ──▶ ExploreResult { report, seen }
//!                                     │ VisitedSet: key, parent and ordinal of every state
//!                                     └ shortest counterexamples, replayed from an initial state
//! ```
//!
//! A model provides initial states and enumerates successors in a stable order. A state can be
//! bit-packed or a snapshot of a simulated system. The search is exhaustive because random walks
//! rarely reach all states of even a small system, and cannot show that they did.

mod prelude;

pub mod model;

pub mod breadth_first;

pub mod frontier;

pub mod visited;

mod invariants;
mod monitors;
pub(crate) mod scope;
pub mod world;

pub mod models;
