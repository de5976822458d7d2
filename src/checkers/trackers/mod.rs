//! State derived from a run's signals (the events reported to checkers): in-doubt transactions,
//! held locks, replication lag, queues.
//!
//! ```text
//!   signals ──▶ prepared   in-doubt periods, held locks   ┐
//!           ──▶ lock_waits waits and deadlocks            │
//!           ──▶ copy_lags  changes not yet visible        ├──▶ checks · metrics · charts · page
//!           ──▶ queues     items awaiting their effect    │
//!           ──▶ logs       unsynced entries, replica lag  │
//!           ──▶ leadership downtime after a crash        │
//!           ──▶ ledgers    debits and credits             │
//!           ──▶ restores   recovery point and time        │
//!           ──▶ sagas      steps, compensations, outcome  │
//!           ──▶ cutovers   rows that differ across stores ┘
//!           ──▶ transactions, registers, homes, commit_scope   shared by the above and the checkers
//! ```
//!
//! Checks, metrics and charts that measure the same quantity use the same tracker, so they cannot
//! disagree. A tracker reports each interval as soon as it closes, and the open ones on request.
//! Callers retain only the results they need; a sweep retains none. The checks that re-verify a
//! violation's evidence are independent of these trackers.
//!
//! Read staleness is computed in `checkers::history`, because it also applies to imported
//! histories.

mod prelude;

pub(crate) mod lock_waits;
pub mod prepared;

// Delays between an action and its effect.
pub(crate) mod copy_keys;
pub(crate) mod copy_lags;
pub(crate) mod leadership;
pub mod logs;
pub mod queues;
pub mod sagas;

// Backup and restore.
pub mod ledgers;
pub mod restores;

pub mod cutovers;

// Per-node state shared by trackers and checkers.
pub mod commit_scope;
pub(crate) mod homes;
pub mod registers;
pub mod transactions;

use crate::{
    base::time::Time,
    engine::sim::runner::{RunSummary, StopReason},
};

/// Returns the time up to which the run was simulated. Open intervals are measured up to this time.
pub fn simulated_until(end: &RunSummary) -> Time {
    match end.outcome {
        StopReason::Finished => end.end,
        StopReason::LimitReached => end.quiet_at,
    }
}
