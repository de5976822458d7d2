//! The guarantees of quorum replication, and the settings and faults that void them.
//!
//! ```text
//!   R + W > N, write-back and totally ordered versions ──▶ linearizable
//! ```
//!
//! `tests/patterns/guarantees.rs` checks them under random settings and faults.

use super::settings::{Config, Order};
use crate::{
    engine::api::guarantees::{CLIENT_RETRIES, FAILED_SYNC_READ_AS_NEW, ViolationEvidence},
    protocols::prelude::*,
};

pub(super) const GUARANTEES: Guarantees<Config> = Guarantees {
    properties: &["linearizable", "replicas_keep", "progress"],
    exceptions: &[
        (
            |config| matches!(config.order(), Order::CoordinatorClock | Order::ClientClock),
            Exception {
                breaks: &["replicas_keep"],
                settings: "order: CoordinatorClock or ClientClock",
                faults: &[
                    "offset_max",
                    "offset_deviation",
                    "drift_max",
                    "client_offset_max",
                    "JumpClock",
                ],
                why: "With clock skew, a later write can get an earlier timestamp and be \
                      discarded.",
                shown: ViolationEvidence::By(&["quorum/skewed_clocks_lose_the_later_write@1"]),
            },
        ),
        (
            |config| config.order() == Order::Query && !config.quorums_intersect(),
            Exception {
                breaks: &["replicas_keep"],
                settings: "order: Query, unless r + w > n and quorum: Strict",
                faults: &[],
                why: "A write whose version query misses the previous write can get a lower version.",
                shown: ViolationEvidence::By(&["quorum/a_version_query_misses_the_last_write@1"]),
            },
        ),
        (
            |config| !config.is_linearizable(),
            Exception {
                breaks: &["linearizable"],
                settings: "mode: Dynamo, unless r + w > n, w > n / 2, order: Query, \
                           read_repair: On, quorum: Strict",
                faults: &[],
                why: "A read can miss the last write, or return an older value than an earlier \
                      read did.",
                shown: ViolationEvidence::By(&["quorum/inversion_without_write_back@1"]),
            },
        ),
        (
            |_| true,
            Exception::with(
                &["Wipe", "Lies", FAILED_SYNC_READ_AS_NEW],
                &["linearizable"],
                "The only replica that two quorums share may have lost the write.",
                &[
                    "quorum/wiped_disk_breaks_intersection@1",
                    "quorum/a_lying_disk_breaks_intersection@1",
                ],
            ),
        ),
        (
            |_| true,
            Exception::with(
                &[CLIENT_RETRIES],
                &["linearizable", "replicas_keep"],
                "A retried write gets a new version, and can overwrite a later write.",
                &["quorum/a_write_that_comes_again@1"],
            ),
        ),
    ],
};
