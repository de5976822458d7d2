//! The guarantees of change data capture, and the settings and faults that void them.
//!
//! ```text
//!   unread log entries are retained ──▶ a replica receives every change, in order
//!   they are dropped ──▶ changes are lost (`if_gone: SkipAhead`) or capture halts (`if_gone: Stop`)
//! ```
//!
//! `tests/patterns/guarantees.rs` checks these guarantees under random settings and faults.

use super::settings::{Capture, Config, OnTruncatedLog, PartitionBy, SchemaHandling};
use crate::{
    engine::api::guarantees::{
        CRASH_LOOP, DOWN_FOREVER, FAILED_SYNC_READ_AS_NEW, ViolationEvidence,
    },
    protocols::{
        blocks::{
            broker::{self, UnreadPolicy},
            database,
        },
        prelude::*,
    },
};

pub(super) const GUARANTEES: Guarantees<Config> = Guarantees {
    properties: &["copy.order", "copy.complete", "copy.converges", "forgetting", "progress"],
    exceptions: &[
        (
            |config| matches!(config.capture, Capture::Polling { .. }),
            Exception {
                breaks: &["forgetting"],
                settings: "capture: Polling(…)",
                faults: &[],
                why: "The source releases a commit when the connector confirms its log position, \
                      which a polling connector never does.",
                shown: ViolationEvidence::By(&["cdc/a_polled_table_has_a_log_that_nobody_reads@1"]),
            },
        ),
        (
            |config| {
                config.capture == Capture::Log
                    && matches!(config.retention, database::Retention::Last(_))
                    && config.if_gone == OnTruncatedLog::Stop
            },
            Exception {
                breaks: &["forgetting", "progress"],
                settings: "retention: Last(…), if_gone: Stop",
                faults: &[],
                why: "If the source has deleted unread log entries, the connector stops and waits \
                      for an operator.",
                shown: ViolationEvidence::By(&["cdc/a_connector_waits_for_a_log_that_is_gone@1"]),
            },
        ),
        (
            |config| config.partition_by == PartitionBy::NewKey,
            Exception {
                breaks: &["copy.complete", "copy.converges"],
                settings: "partition_by: NewKey",
                faults: &[],
                why: "A key change is published only to the new key's partition, so the replica \
                      of the old key keeps the row.",
                shown: ViolationEvidence::By(&["cdc/rename_by_new_key@1"]),
            },
        ),
        (
            |config| matches!(config.capture, Capture::Polling { .. }),
            Exception {
                breaks: &["copy.complete", "copy.converges"],
                settings: "capture: Polling(…)",
                faults: &[],
                why: "Polling cannot see deleted rows, and polling by timestamp also skips \
                      transactions that commit late.",
                shown: ViolationEvidence::By(&["cdc/polling_misses_deletes@1"]),
            },
        ),
        (
            |config| config.alter_at.is_some() && config.reader != SchemaHandling::KnowsBoth,
            Exception {
                breaks: &["copy.order", "copy.complete", "copy.converges"],
                settings: "alter_at: a time, reader: any but KnowsBoth",
                faults: &[],
                why: "A replica that knows only the old schema blocks at, skips or misreads \
                      events in the new one.",
                shown: ViolationEvidence::By(&[
                    "cdc/old_reader_guesses@1",
                    "cdc/old_reader_waits@1",
                ]),
            },
        ),
        (
            |config| matches!(config.retention, database::Retention::Last(_)),
            Exception {
                breaks: &["copy.complete", "copy.converges"],
                settings: "retention: Last(…)",
                faults: &[],
                why: "A connector that falls behind by more than the log retention misses the \
                      deleted changes.",
                shown: ViolationEvidence::By(&["cdc/log_removed_too_early@1"]),
            },
        ),
        (
            |config| {
                config.broker.retention != broker::Retention::Forever
                    && config.broker.unread == UnreadPolicy::Drop
            },
            Exception {
                breaks: &["copy.complete", "copy.converges"],
                settings: "broker: (retention: any but Forever, unread: Drop)",
                faults: &[],
                why: "The broker deletes events before a slow replica has read them.",
                shown: ViolationEvidence::By(&["cdc/consumer_far_behind@1"]),
            },
        ),
        (
            |_| true,
            Exception::with(
                &["Wipe", "Lies", FAILED_SYNC_READ_AS_NEW],
                &["copy.order", "copy.complete", "copy.converges", "forgetting", "progress"],
                "A replica keeps changes that the source's disk lost, and never receives events \
                 that the broker's disk lost.",
                &["cdc/disks_that_forget@24"],
            ),
        ),
        (
            |_| true,
            Exception::with(
                &[DOWN_FOREVER],
                &["copy.complete", "copy.converges", "forgetting", "progress"],
                "Replication needs the source, the connector, the broker and the replica, and \
                 none has a standby.",
                &["cdc/a_node_never_returns@1"],
            ),
        ),
        (
            |config| config.broker.has_dead_letters(),
            Exception {
                breaks: &["copy.complete", "copy.converges"],
                settings: "broker: (dead_letters: After(…))",
                faults: &[CRASH_LOOP],
                why: "The broker dead-letters an event if its consumer crashes at every delivery.",
                shown: ViolationEvidence::By(&["cdc/a_crash_loop_makes_a_dead_letter@1"]),
            },
        ),
        (
            |config| config.broker.may_pile_up_retries(),
            Exception {
                breaks: &["copy.complete", "copy.converges"],
                settings: "broker: (producers: Plain, retry_interval: below 50ms)",
                faults: &[],
                why: "The retry interval must be above the round trip to the broker, or repeated events \
                      form a backlog that can outlast the run.",
                shown: ViolationEvidence::By(&["cdc/retries_outlast_the_run@1"]),
            },
        ),
    ],
};
