//! Checks of transactions.
//!
//! Atomic commitment and its liveness, durability, isolation levels, and invariants that committed
//! transactions preserve.

pub(super) mod atomic_commit;
pub(super) mod conservation;
pub(super) mod durability;
pub(super) mod garbage_collection;
pub(super) mod heuristics;
pub(super) mod isolation;
pub(super) mod no_blocking;
pub(super) mod no_deadlock;
