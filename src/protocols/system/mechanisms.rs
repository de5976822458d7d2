//! Algorithms and data structures that components embed.
//!
//! Like those of `blocks`, they know nothing of their host's model or messages. They are here
//! because only `System` uses them.

pub(super) mod replicated_log;
pub(super) mod saga_plan;
pub(crate) mod view_store;
