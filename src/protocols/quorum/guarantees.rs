//! The guarantees of quorum replication, and the settings and faults that void them.
//!
//! ```text
//!   R + W > N, write-back and totally ordered versions ──▶ linearizable
//! ```
//!
//! `tests/patterns/guarantees.rs` checks them under random settings and faults.

use super::settings::{Config, Order, QuorumKind, ReadRepair};
use crate::{
    engine::api::{
        declarations::Symptom,
        guarantees::{CLIENT_RETRIES, FAILED_SYNC_READ_AS_NEW, ViolationEvidence},
    },
    protocols::prelude::*,
};

const NO_OVERLAP: &str = "r + w <= n or w <= n / 2";
const SLOPPY: &str = "quorum: Sloppy";
const NO_WRITE_BACK: &str = "read_repair: any but On";
const NO_VERSION_QUERY: &str = "order: any but Query";

pub(super) const SYMPTOMS: &[(&str, Symptom)] = &[
    (NO_OVERLAP, Symptom::MissedWrite),
    (SLOPPY, Symptom::MissedWrite),
    (NO_WRITE_BACK, Symptom::ReadInversion),
    (NO_VERSION_QUERY, Symptom::DiscardedWrite),
];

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
            |config| !config.are_quorums_large_enough(),
            Exception {
                breaks: &["linearizable"],
                settings: NO_OVERLAP,
                faults: &[],
                why: "The quorums need not overlap, so a request can miss the last write.",
                shown: ViolationEvidence::By(&["quorum/partial_quorums_are_stale@1"]),
            },
        ),
        (
            |config| config.quorum == QuorumKind::Sloppy,
            Exception {
                breaks: &["linearizable"],
                settings: SLOPPY,
                faults: &[],
                why: "A write that is stored on fallbacks can be missed by a read of the home \
                      replicas.",
                shown: ViolationEvidence::By(&["quorum/sloppy_quorum_is_stale@1"]),
            },
        ),
        (
            |config| config.read_repair() != ReadRepair::On,
            Exception {
                breaks: &["linearizable"],
                settings: NO_WRITE_BACK,
                faults: &[],
                why: "Unless a read writes its result back first, a later read can return an older \
                      value.",
                shown: ViolationEvidence::By(&["quorum/inversion_without_write_back@1"]),
            },
        ),
        (
            |config| config.order() != Order::Query,
            Exception {
                breaks: &["linearizable"],
                settings: NO_VERSION_QUERY,
                faults: &[],
                why: "Unless a write first queries the latest version, it can be ordered before an \
                      earlier write.",
                shown: ViolationEvidence::By(&["quorum/skewed_clocks_lose_the_later_write@1"]),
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
