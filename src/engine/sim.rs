//! The discrete-event simulation in virtual time.
//!
//! [`world`] has the event loop, and [`runner`] hides its protocol type. An event passes admission,
//! its handler runs, and the handler's effects are performed in order.

mod admission;
pub mod cancel;
mod catalog;
pub mod clock;
pub(super) mod core;
mod deferred;
pub(super) mod deferred_effect;
pub(super) mod effects;
pub(super) mod event;
mod interruption;
pub(crate) mod limits;
pub(super) mod node;
pub(super) mod payloads;
pub(crate) mod progress;
pub(super) mod random_source;
mod recovered;
pub mod runner;
mod scheduler;
pub mod setup;
mod state_digest;
mod timers;
pub(crate) mod variation;
pub mod world;
pub(crate) mod wreckage;

pub(crate) use effects::{UNNAMED_STEP, UNNAMED_SYNC};
