//! Parameter studies: run many seeds over a grid of settings and estimate metrics per cell.
//!
//! ```text
//!   file ──▶ Study ──▶ grid of cells ──blocks of seeds──▶ samples, in seed order
//!                         └ closed form                       └ estimates ──▶ table · charts
//! ```
//!
//! A sweep tests whether a guarantee holds. A study measures a cost and compares it with a formula.
//! All cells use the same seeds (common random numbers), so differences come from the settings
//! instead of random variation. This module spawns no threads and opens no files.

pub mod file;

pub mod closed_forms;
pub mod metrics;

pub mod observed;

pub mod estimate;
pub mod failures;

pub mod grid;
pub mod run;

pub mod plots;
pub mod table;
