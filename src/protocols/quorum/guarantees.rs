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
        guarantees::{
            CLIENT_RETRIES, FAILED_SYNC_READ_AS_NEW, LOSS_AT_TWO_NODES, ViolationEvidence,
        },
    },
    protocols::prelude::*,
};

const NO_OVERLAP: &str = "r + w <= n";
const SLOPPY: &str = "quorum: Sloppy";
const NO_WRITE_BACK: &str = "read_repair: any but On, and r below n";
const NO_VERSION_QUERY: &str = "order: any but Query";
const TOMBSTONES_EXPIRE: &str = "tombstone_life: …";

const LOST_WRITE: &str = "The replicas that two quorums share may have lost the write.";

pub(super) const SYMPTOMS: &[(&str, Symptom)] = &[
    (NO_OVERLAP, Symptom::MissedWrite),
    (SLOPPY, Symptom::MissedWrite),
    (NO_WRITE_BACK, Symptom::ReadInversion),
    (NO_VERSION_QUERY, Symptom::DiscardedWrite),
    (TOMBSTONES_EXPIRE, Symptom::Expiry),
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
            |config| config.overlap() == 0,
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
            |config| config.read_repair() != ReadRepair::On && config.r() < u32::from(config.n),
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
            |config| config.tombstone_life.is_some(),
            Exception {
                breaks: &["linearizable"],
                settings: TOMBSTONES_EXPIRE,
                faults: &[],
                why: "Once a tombstone has expired, a replica that missed the deletion brings the \
                      value back.",
                shown: ViolationEvidence::By(&["quorum/an_expired_tombstone_lets_a_value_rise@1"]),
            },
        ),
        (
            |config| !survives_one_loss(config),
            Exception {
                breaks: &["linearizable"],
                settings: "any but (r + w > n + 1, read_repair: On)",
                faults: &["Wipe", "Lies", FAILED_SYNC_READ_AS_NEW],
                why: LOST_WRITE,
                shown: ViolationEvidence::By(&[
                    "quorum/wiped_disk_breaks_intersection@1",
                    "quorum/a_lying_disk_breaks_intersection@1",
                ]),
            },
        ),
        (
            survives_one_loss,
            Exception {
                breaks: &["linearizable"],
                settings: "r + w > n + 1, read_repair: On",
                faults: &[LOSS_AT_TWO_NODES],
                why: LOST_WRITE,
                shown: ViolationEvidence::By(&["quorum/two_wiped_disks_break_a_larger_overlap@1"]),
            },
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

/// Returns whether every value that a client has seen is on two replicas of any read quorum.
fn survives_one_loss(config: &Config) -> bool {
    config.overlap() >= 2 && config.read_repair() == ReadRepair::On
}
