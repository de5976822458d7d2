//! Simulated storage, and what survives a crash.
//!
//! Most protocols append typed records to a log. [`disk`] has raw files with torn and lost writes.
//! Both share one [`device`], which has the latency model and the disk faults.
//!
//! ```text
//!   disk handle ──▶ tape ──▶ session ──calls──▶ jobs ──▶ disk ──power failure──▶ images ──▶ outcome
//! ```

pub(crate) mod calls;
pub mod device;
pub mod disk;
pub(crate) mod effects;
pub(crate) mod file_system;
pub(crate) mod images;
mod jobs;
pub(super) mod log;
pub(super) mod node_storage;
pub(crate) mod outcome;
mod power_failure;
pub(crate) mod session;
pub(crate) mod tape;
