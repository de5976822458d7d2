//! The cost of runs: allocations, bytes and time, with bounds that hold on a noisy machine.
//!
//! ```text
//!   allocations   none per event      memory   none per seed      speed   microseconds per run
//!   growth        ten times the work, twelve times the memory
//!   long_runs     `run` within a memory limit
//!   second_runs   the handlers that run to judge silent clients
//! ```
//!
//! This is a separate binary because it installs a counting allocator.

mod allocations;
#[path = "../../src/base/amount.rs"]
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
#[path = "../common/repository.rs"]
mod repository;
mod second_runs;
mod speed;

#[global_allocator]
static COUNTING: counting::Counting = counting::Counting;
