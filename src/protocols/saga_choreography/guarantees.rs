//! The guarantees of choreographed sagas, and the settings and faults that void them.
//!
//! ```text
//!   every event arrives ──▶ every saga ends        the broker drops one ──▶ its saga waits for ever
//! ```
//!
//! `tests/patterns/guarantees.rs` checks them under random settings and faults.

use super::settings::Config;
use crate::{
    engine::api::guarantees::{DOWN_FOREVER, FAILED_SYNC_READ_AS_NEW, ViolationEvidence},
    protocols::{
        blocks::{
            broker::{Retention, UnreadPolicy},
            saga_policies::{FailedUndo, RefusalRule},
        },
        prelude::*,
    },
};

pub(super) const GUARANTEES: Guarantees<Config> = Guarantees {
    properties: &[
        "saga.termination",
        "saga.reverse_order",
        "saga.at_most_once",
        "saga.no_orphan_compensation",
        "saga.no_skipped_compensation",
        "saga.forward_after_pivot",
        "saga.balance",
        "progress",
    ],
    exceptions: &[
        (
            |config| {
                config.broker.retention != Retention::Forever
                    && config.broker.unread == UnreadPolicy::Drop
            },
            Exception {
                breaks: &["saga.termination", "progress"],
                settings: "broker: (retention: any but Forever, unread: Drop)",
                faults: &[],
                why: "The broker deletes events before a slow service has read them, so their \
                      sagas never finish.",
                shown: ViolationEvidence::By(&["saga_choreography/events_dropped_unread@1"]),
            },
        ),
        (
            |config| config.subscriptions.is_some(),
            Exception {
                breaks: &["saga.termination", "progress"],
                settings: "subscriptions: […]",
                faults: &[],
                why: "If the subscription table omits an event, no service reacts to it and its \
                      saga never finishes.",
                shown: ViolationEvidence::By(&["saga_choreography/textbook_subscription_table@1"]),
            },
        ),
        (
            |_| true,
            Exception::with(
                &["Wipe", "Lies", FAILED_SYNC_READ_AS_NEW],
                &[
                    "saga.termination",
                    "saga.reverse_order",
                    "saga.no_skipped_compensation",
                    "saga.forward_after_pivot",
                    "saga.balance",
                    "progress",
                ],
                "A node that loses synced log records forgets steps or events whose effects \
                 remain on other nodes.",
                &[
                    "saga_choreography/disks_that_forget@301",
                    "saga_choreography/disks_that_forget@72",
                ],
            ),
        ),
        (
            |_| true,
            Exception::with(
                &[DOWN_FOREVER],
                &["saga.termination", "saga.balance", "progress"],
                "A saga needs the broker and each of its services, and none is replicated.",
                &["saga_choreography/a_node_never_returns@1"],
            ),
        ),
        (
            |config| config.broker.may_pile_up_retries(),
            Exception {
                breaks: &["saga.termination", "progress"],
                settings: "broker: (producers: Plain, retry_interval: below 50ms)",
                faults: &[],
                why: "The retry interval must be above the round trip to the broker, or repeated events \
                      form a backlog that can outlast the run.",
                shown: ViolationEvidence::By(&["saga_choreography/retries_outlast_the_run@1"]),
            },
        ),
        (
            |config| {
                matches!(config.refuse_undo, RefusalRule::Always(_))
                    && config.failed_undo == FailedUndo::Retry
            },
            Exception {
                breaks: &["saga.termination", "progress"],
                settings: "refuse_undo: Always(…), failed_undo: Retry",
                faults: &[],
                why: "Each refused compensation holds up its partition until its event is \
                      dead-lettered, and forever without dead letters.",
                shown: ViolationEvidence::By(&[
                    "saga_choreography/a_refused_compensation_is_redelivered@1",
                ]),
            },
        ),
    ],
};
