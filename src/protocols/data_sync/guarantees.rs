//! The guarantees of data synchronisation, and the settings and faults that void them.
//!
//! ```text
//!   every change is numbered and delivered   ──▶ replicas converge
//!   polling by timestamp, or too rarely      ──▶ replicas miss changes, or lag
//! ```
//!
//! `tests/patterns/guarantees.rs` checks these guarantees under random settings and faults.

use super::settings::{Column, Config, SyncMethod};
use crate::{
    engine::api::guarantees::{
        CRASH_LOOP, DOWN_FOREVER, FAILED_SYNC_READ_AS_NEW, ViolationEvidence,
    },
    protocols::{
        blocks::broker::{Retention, UnreadPolicy},
        prelude::*,
    },
};

/// The longest configured lag for which convergence is still guaranteed.
const LAG_MAX: Duration = Duration::from_millis(200);

pub(super) const GUARANTEES: Guarantees<Config> = Guarantees {
    properties: &["copy.order", "copy.complete", "copy.converges", "progress"],
    exceptions: &[
        (
            |config| matches!(config.way, SyncMethod::Polling { by: Column::UpdatedAt, .. }),
            Exception {
                breaks: &["copy.complete", "copy.converges"],
                settings: "way: Polling(by: UpdatedAt, …)",
                faults: &[],
                why: "Polling by timestamp misses deleted rows, and rows that commit after a \
                      newer timestamp was read.",
                shown: ViolationEvidence::By(&["data_sync/polling_by_timestamp@1"]),
            },
        ),
        (
            |config| match config.way {
                SyncMethod::Polling { every, .. } | SyncMethod::Batch { every } => every > LAG_MAX,
                SyncMethod::Events | SyncMethod::Capture | SyncMethod::Queue => false,
            },
            Exception {
                breaks: &["copy.complete", "copy.converges"],
                settings: "way: Polling or Batch(every: above 200ms)",
                faults: &[],
                why: "A replica is stale until its next poll or batch, possibly past the deadline \
                      of the check.",
                shown: ViolationEvidence::By(&["data_sync/as_old_as_the_last_batch@1"]),
            },
        ),
        (
            |config| {
                let waits = config.copies_upgrade_after.is_some_and(|after| after > LAG_MAX);
                config.way.has_broker() && config.version_2_from.is_some() && waits
            },
            Exception {
                breaks: &["copy.complete", "copy.converges"],
                settings: "version_2_from: …, copies_upgrade_after: above 200ms",
                faults: &[],
                why: "Until it is upgraded, a replica blocks at the first event in the new schema \
                      and applies no later ones.",
                shown: ViolationEvidence::By(&["data_sync/version_2_comes_too_soon@1"]),
            },
        ),
        (
            |config| {
                let broker = &config.broker;
                config.way.has_broker()
                    && broker.retention != Retention::Forever
                    && broker.unread == UnreadPolicy::Drop
            },
            Exception {
                breaks: &["copy.complete", "copy.converges"],
                settings: "broker: (retention: any but Forever, unread: Drop)",
                faults: &[],
                why: "The broker deletes events before a slow replica has read them.",
                shown: ViolationEvidence::By(&["data_sync/analytics_comes_too_late@1"]),
            },
        ),
        (
            |config| config.way.has_broker() && config.broker.dead_letters_early(),
            Exception {
                breaks: &["copy.complete", "copy.converges"],
                settings: "broker: (dead_letters: After(4) or fewer)",
                faults: &[],
                why: "The broker counts each crash of a replica as a failed delivery, and dead-letters \
                      the event after a few. Before version 5, it may count a delayed poll too.",
                shown: ViolationEvidence::By(&["data_sync/a_late_poll_loses_a_row@1"]),
            },
        ),
        (
            |_| true,
            Exception::with(
                &["Wipe", "Lies", FAILED_SYNC_READ_AS_NEW],
                &["copy.order", "copy.complete", "copy.converges", "progress"],
                "A replica keeps changes that the owner's disk lost, and never receives events \
                 that the broker's disk lost.",
                &["data_sync/disks_that_forget@1"],
            ),
        ),
        (
            |_| true,
            Exception::with(
                &[DOWN_FOREVER],
                &["copy.complete", "copy.converges", "progress"],
                "Replication needs every node from the owner to the replica, and none has a \
                 standby.",
                &["data_sync/a_node_never_returns@1"],
            ),
        ),
        (
            |config| config.way.has_broker() && config.broker.has_dead_letters(),
            Exception {
                breaks: &["copy.complete", "copy.converges"],
                settings: "broker: (dead_letters: After(…))",
                faults: &[CRASH_LOOP],
                why: "The broker dead-letters an event if its consumer crashes at every delivery.",
                shown: ViolationEvidence::By(&["data_sync/a_crash_loop_makes_a_dead_letter@1"]),
            },
        ),
        (
            |config| config.way.has_broker() && config.broker.may_pile_up_retries(),
            Exception {
                breaks: &["copy.complete", "copy.converges"],
                settings: "broker: (producers: Plain, retry_interval: below 50ms)",
                faults: &[],
                why: "The retry interval must be above the round trip to the broker, or repeated events \
                      form a backlog that can outlast the run.",
                shown: ViolationEvidence::By(&["data_sync/retries_outlast_the_run@1"]),
            },
        ),
    ],
};
