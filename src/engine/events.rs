//! The events that a run reports to its checkers.
//!
//! A [`signal`] carries a client operation, a fact or a fault. [`operations`] and [`facts`] are shared
//! by all protocols, and [`custom`] types extend them. A scenario's rules read [`named`] events.

pub mod custom;
pub(crate) mod decoder;
pub(crate) mod derived;
pub mod facts;
pub mod format;
pub(crate) mod invariants;
pub mod named;
pub mod operations;
pub mod request_kinds;
pub mod signal;
