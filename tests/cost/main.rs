//! What runs cost: allocations, bytes and time, with bounds that a noisy machine does not move.
//!
//! ```text
//!   allocations   none per event      memory   none per seed      speed   microseconds per run
//!   growth        ten times the work, twelve times the memory
//!   long_runs     `run` within a memory limit
//! ```
//!
//! A program of its own, for the allocator that counts.

mod allocations;
#[path = "../common/amount.rs"]
mod amount;
#[path = "../common/counting.rs"]
mod counting;
#[path = "../common/echo.rs"]
mod echo;
mod growth;
mod long_runs;
mod memory;
#[path = "../common/pattern.rs"]
mod pattern;
mod speed;

#[global_allocator]
static COUNTING: counting::Counting = counting::Counting;
