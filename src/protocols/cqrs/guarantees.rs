//! The guarantees of CQRS, and those that clients lose without a consistency token.
//!
//! ```text
//!   every view = the projection of the first n events      n eventually reaches the end of the log
//!   read-your-writes and monotonic reads                   with a token, on demand, or in one database
//! ```
//!
//! `tests/patterns/guarantees.rs` checks these guarantees under random settings and faults.

use super::settings::{Config, ReadConsistency, Update};
use crate::{
    engine::api::guarantees::{DOWN_FOREVER, FAILED_SYNC_READ_AS_NEW, ViolationEvidence},
    protocols::prelude::*,
};

const ALL: &[&str] = &[
    "read_models.projection",
    "read_models.read_your_writes",
    "read_models.monotonic_reads",
    "read_models.lag",
    "read_models.complete",
    "progress",
];

pub(super) const GUARANTEES: Guarantees<Config> = Guarantees {
    properties: ALL,
    exceptions: &[
        (
            |config| {
                let is_fresh =
                    config.reads == ReadConsistency::Token || config.update == Update::OnDemand;
                !is_fresh && !config.remote_views().is_empty()
            },
            Exception {
                breaks: &["read_models.read_your_writes", "read_models.monotonic_reads"],
                settings: "reads: AsItIs or Delay(…), and place: Apart",
                faults: &[],
                why: "Views are eventually consistent: each lags behind the store by a different \
                      amount.",
                shown: ViolationEvidence::By(&[
                    "cqrs/a_view_is_behind_its_reader@1",
                    "cqrs/a_reader_goes_back_in_time@1",
                ]),
            },
        ),
        (
            |config| config.update == Update::OnDemand,
            Exception {
                breaks: &["read_models.complete"],
                settings: "update: OnDemand",
                faults: &[],
                why: "A view fetches events only when a client queries it.",
                shown: ViolationEvidence::By(&["cqrs/nobody_asks_a_view@1"]),
            },
        ),
        (
            |_| true,
            Exception::with(
                &["Wipe", "Lies", FAILED_SYNC_READ_AS_NEW],
                &[
                    "read_models.projection",
                    "read_models.read_your_writes",
                    "read_models.monotonic_reads",
                    "read_models.complete",
                    "progress",
                ],
                "The store is not replicated, so a disk fault can lose events that clients and \
                 views have already seen.",
                &[
                    "cqrs/disks_that_forget@1",
                    "cqrs/a_view_waits_for_what_is_lost@1",
                    "cqrs/a_lost_table_shows_less_than_before@1",
                    "cqrs/a_lying_disk_takes_a_deposit_back@1",
                ],
            ),
        ),
        (
            |_| true,
            Exception::with(
                &["Wipe", "Lies", FAILED_SYNC_READ_AS_NEW],
                &["read_models.lag"],
                "A store that has lost its range of probe ids reuses them, and can accept a \
                 delayed response to an earlier probe.",
                &["cqrs/a_monitor_reuses_a_probe_id@1"],
            ),
        ),
        (
            |_| true,
            Exception::with(
                &[DOWN_FOREVER],
                &["read_models.complete", "progress"],
                "Views receive events only from the store, which is not replicated.",
                &["cqrs/a_node_never_returns@1"],
            ),
        ),
    ],
};
