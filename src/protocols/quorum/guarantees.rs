//! The guarantees of quorum replication, and the settings and faults that void them.
//!
//! ```text
//!   R + W > N, write-back and totally ordered versions ──▶ linearizable
//! ```
//!
//! `tests/patterns/guarantees.rs` checks them under random settings and faults.

use super::settings::{Config, Order, Purge, QuorumKind, ReadRepair, Refill};
use crate::{
    engine::api::{
        declarations::Symptom,
        guarantees::{
            ADVERSARIAL_LATENCY, CLIENT_RETRIES, DOWN_FOREVER, FAILED_SYNC_READ_AS_NEW,
            LOSS_AT_TWO_NODES, ViolationEvidence,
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
    properties: &["linearizable", "replicas_keep", "stays_deleted", "progress"],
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
            |config| !survives_one_loss(config) && !survives_wipes(config),
            Exception {
                breaks: &["linearizable"],
                settings: "any but (r + w > n + 1, read_repair: On) or (refill: From(Enough) or \
                           From(All), w above 1, read_repair: On)",
                faults: &["Wipe", "Lies", FAILED_SYNC_READ_AS_NEW],
                why: LOST_WRITE,
                shown: ViolationEvidence::By(&[
                    "quorum/wiped_disk_breaks_intersection@1",
                    "quorum/a_lying_disk_breaks_intersection@1",
                ]),
            },
        ),
        (
            |config| survives_one_loss(config) && !survives_wipes(config),
            Exception {
                breaks: &["linearizable"],
                settings: "r + w > n + 1, read_repair: On, refill: Never or From(One)",
                faults: &[LOSS_AT_TWO_NODES],
                why: LOST_WRITE,
                shown: ViolationEvidence::By(&["quorum/two_wiped_disks_break_a_larger_overlap@1"]),
            },
        ),
        (
            survives_wipes,
            Exception {
                breaks: &["linearizable"],
                settings: "refill: From(Enough) or From(All)",
                faults: &["Lies", FAILED_SYNC_READ_AS_NEW],
                why: "A replica does not notice that it has lost only some writes, so it does not \
                      refill.",
                shown: ViolationEvidence::By(&["quorum/a_lying_disk_is_not_refilled@1"]),
            },
        ),
        (
            survives_wipes,
            Exception {
                breaks: &["linearizable"],
                settings: "refill: From(Enough) or From(All)",
                faults: &["Wipe with drift_max"],
                why: "A coordinator with a slow clock can count an acknowledgement from the lost \
                      disk after the copy.",
                shown: ViolationEvidence::By(&["quorum/a_slow_clock_outlasts_a_refill@1"]),
            },
        ),
        (
            |config| config.refill != Refill::Never,
            Exception {
                breaks: &["progress"],
                settings: "refill: From(…)",
                faults: &[LOSS_AT_TWO_NODES, r#"Wipe with down: "forever""#],
                why: "A refill waits for sources that are gone, or that wait for a refill too.",
                shown: ViolationEvidence::By(&["quorum/two_refills_wait_for_each_other@1"]),
            },
        ),
        (
            |config| {
                let is_safe = config.copies_every_write() && config.quorum == QuorumKind::Strict;
                !config.moves.is_empty() && !is_safe
            },
            Exception {
                breaks: &["linearizable", "replicas_keep"],
                settings: "moves: […], with refill: From(One) or quorum: Sloppy",
                faults: &[],
                why: "The sources of the target's copy may all have missed a write.",
                shown: ViolationEvidence::By(&["quorum/a_move_copies_from_a_stale_replica@1"]),
            },
        ),
        (
            |config| !config.moves.is_empty() && config.read_repair() != ReadRepair::On,
            Exception {
                breaks: &["linearizable"],
                settings: "moves: […], and read_repair: any but On",
                faults: &[],
                why: "A read may have returned an unfinished write that only the former home has.",
                shown: ViolationEvidence::By(&["quorum/a_move_drops_a_value_that_was_read@1"]),
            },
        ),
        (
            |config| !config.moves.is_empty(),
            Exception {
                breaks: &["linearizable", "replicas_keep"],
                settings: "moves: […]",
                faults: &["Wipe", "Lies", FAILED_SYNC_READ_AS_NEW],
                why: "A coordinator that has lost the record of a move uses the former homes.",
                shown: ViolationEvidence::By(&["quorum/a_wiped_coordinator_forgets_a_move@1"]),
            },
        ),
        (
            |config| !config.moves.is_empty(),
            Exception {
                breaks: &["progress"],
                settings: "moves: […]",
                faults: &[DOWN_FOREVER, "Wipe", "Lies", FAILED_SYNC_READ_AS_NEW],
                why: "A move needs its target, its sources and every coordinator, and their records \
                      of its stages.",
                shown: ViolationEvidence::By(&["quorum/a_move_waits_for_a_lost_coordinator@1"]),
            },
        ),
        (
            |config| config.purge == Purge::Never,
            Exception {
                breaks: &["stays_deleted"],
                settings: "purge: Never",
                faults: &[],
                why: "A replica that missed a delete keeps the value until a repair reaches it, and \
                      spreads it if the tombstone has expired by then.",
                shown: ViolationEvidence::By(&["incidents/a_deleted_row_returns@1"]),
            },
        ),
        (
            |config| config.purge == Purge::AfterRepair,
            Exception {
                breaks: &["stays_deleted"],
                settings: "purge: AfterRepair",
                faults: &[
                    "Delay",
                    "SlowLink",
                    "Duplicate",
                    "duplication",
                    "replay",
                    ADVERSARIAL_LATENCY,
                ],
                why: "An older version that arrives after the purge brings the value back.",
                shown: ViolationEvidence::By(&["quorum/a_late_store_outlives_a_purge@1"]),
            },
        ),
        (
            |config| config.purge == Purge::AfterRepair,
            Exception {
                breaks: &["stays_deleted"],
                settings: "purge: AfterRepair",
                faults: &["Wipe", "Lies", FAILED_SYNC_READ_AS_NEW, DOWN_FOREVER],
                why: "The only copy of a tombstone can be lost with its replica.",
                shown: ViolationEvidence::By(&["quorum/a_tombstone_is_lost_with_its_disk@1"]),
            },
        ),
        (
            |config| config.purge == Purge::AfterRepair,
            Exception {
                breaks: &["stays_deleted"],
                settings: "purge: AfterRepair",
                faults: &[CLIENT_RETRIES],
                why: "A retried write gets a new version, which its tombstone does not outrank.",
                shown: ViolationEvidence::By(&["quorum/a_retried_write_undoes_a_delete@1"]),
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

/// Returns whether a refill restores every value that a client has seen.
fn survives_wipes(config: &Config) -> bool {
    config.copies_every_write() && config.w() >= 2 && config.read_repair() == ReadRepair::On
}

/// Returns whether every value that a client has seen is on two replicas of any read quorum.
fn survives_one_loss(config: &Config) -> bool {
    config.overlap() >= 2 && config.read_repair() == ReadRepair::On
}
