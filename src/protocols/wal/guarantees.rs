//! The guarantees of the write-ahead log, and the settings and faults that void them.
//!
//! ```text
//!   acknowledged ──▶ logged ──▶ survives a crash        unless the disk loses synced data
//! ```
//!
//! `tests/patterns/guarantees.rs` checks them under random settings and faults.

use super::settings::{
    Acknowledge, Config, DamagePolicy, FailoverMode, RedoStart, STANDBY, SealPolicy, Standby,
    StandbyReads,
};
use crate::{
    engine::api::{
        declarations::Symptom,
        guarantees::{
            CLIENT_RETRIES, DOWN_FOREVER, FAILED_SYNC_READ_AS_NEW, ROT_WITH_FULL_DISK,
            ViolationEvidence,
        },
    },
    protocols::prelude::*,
};

const LATE_SEAL: &str = "seal: Never or WhenIdle(…)";
const NO_SEAL: &str = "seal: Never";
const LATE_SEAL_OF_COMMITS: &str = "transactions: (…), seal: Never or WhenIdle(…)";
const TOLERATES_DAMAGE: &str = "damage: Truncate or Skip";

pub(super) const SYMPTOMS: &[(&str, Symptom)] = &[
    (LATE_SEAL, Symptom::TornTail),
    (NO_SEAL, Symptom::TornTail),
    (LATE_SEAL_OF_COMMITS, Symptom::TornTail),
    (TOLERATES_DAMAGE, Symptom::ToleratedDamage),
];

pub(super) const GUARANTEES: Guarantees<Config> = Guarantees {
    properties: &[
        "recovery.prefix",
        "recovery.acknowledged",
        "recovery.read",
        "recovery.idempotent",
        "recovery.refusal",
        "recovery.atomic",
        "shipping.durable_first",
        "shipping.order",
        "linearizable",
        "progress",
    ],
    exceptions: &[
        (
            |config| config.standby == Standby::Absent,
            Exception {
                breaks: &["shipping.durable_first", "shipping.order"],
                settings: "standby: Absent",
                faults: &[],
                why: "The log shipping properties apply only with a standby.",
                shown: ViolationEvidence::Never("Without one, no run can violate them."),
            },
        ),
        (
            |config| config.transactions.is_none(),
            Exception {
                breaks: &["recovery.atomic"],
                settings: "transactions: None",
                faults: &[],
                why: "Atomicity applies only to transactions.",
                shown: ViolationEvidence::Never("Without them, it is not checked."),
            },
        ),
        (
            |config| config.transactions.is_some(),
            Exception {
                breaks: &[
                    "recovery.prefix",
                    "recovery.acknowledged",
                    "recovery.read",
                    "linearizable",
                ],
                settings: "transactions: (…)",
                faults: &[],
                why: "These properties apply only to reads and writes of single keys.",
                shown: ViolationEvidence::Never(
                    "With transactions, `recovery.atomic` takes their place.",
                ),
            },
        ),
        (
            |config| config.standby_reads == StandbyReads::Served,
            Exception {
                breaks: &["linearizable"],
                settings: "standby_reads: Served",
                faults: &[],
                why: "A read at the standby can be stale, although never older than that client's \
                      earlier reads and writes.",
                shown: ViolationEvidence::By(&["wal/a_standby_that_is_read_is_behind@1"]),
            },
        ),
        (
            |_| true,
            Exception::with(
                &["Rots", "Misdirects"],
                &["progress"],
                "A node with corrupt files refuses to serve until an operator repairs them.",
                &["wal/damaged_files_wait_for_a_repair@1"],
            ),
        ),
        (
            |config| config.seal != SealPolicy::BeforeAcknowledge,
            Exception {
                breaks: &["shipping.order"],
                settings: LATE_SEAL,
                faults: &["Rots"],
                why: "Recovery cannot distinguish bit rot at the end of the log from a torn write, \
                      and truncates the log there.",
                shown: ViolationEvidence::By(&["wal/rot_at_the_end_looks_like_a_torn_tail@1"]),
            },
        ),
        (
            |config| config.seal != SealPolicy::BeforeAcknowledge,
            Exception {
                breaks: &["recovery.acknowledged", "recovery.read", "linearizable"],
                settings: LATE_SEAL,
                faults: &["Rots"],
                why: "Until the last batch is sealed, recovery mistakes bit rot in it for a torn \
                      write.",
                shown: ViolationEvidence::By(&["wal/rot_in_an_unsealed_tail_loses_a_write@1"]),
            },
        ),
        (
            |config| config.seal == SealPolicy::Never,
            Exception {
                breaks: &["recovery.idempotent"],
                settings: NO_SEAL,
                faults: &["Rots"],
                why: "Recovery leaves the tail unsealed, so the next recovery can truncate it.",
                shown: ViolationEvidence::By(&["wal/rot_in_an_unsealed_tail_loses_a_write@1"]),
            },
        ),
        (
            |config| config.seal != SealPolicy::BeforeAcknowledge,
            Exception {
                breaks: &["recovery.idempotent"],
                settings: LATE_SEAL,
                faults: &[ROT_WITH_FULL_DISK],
                why: "On a full disk recovery cannot seal the tail, so the next recovery can \
                      truncate it.",
                shown: ViolationEvidence::By(&["wal/a_full_disk_leaves_the_tail_unsealed@1"]),
            },
        ),
        (
            |_| true,
            Exception::with(
                &[CLIENT_RETRIES],
                &["linearizable"],
                "The server does not deduplicate requests, so a retried write can overwrite a \
                 newer one.",
                &["wal/a_write_that_comes_again@1"],
            ),
        ),
        (
            |config| config.takeover != FailoverMode::Never,
            Exception {
                breaks: &["recovery.prefix", "linearizable"],
                settings: "takeover: After(…)",
                faults: &["JumpClock"],
                why: "Setting the primary's clock back extends its lease past the takeover, so \
                      both nodes serve.",
                shown: ViolationEvidence::By(&[
                    "wal/a_clock_set_back_revives_a_lease@1",
                    "wal/two_nodes_serve_after_a_clock_is_set_back@1",
                ]),
            },
        ),
        (
            |_| true,
            Exception::with(
                &["Wipe", "Lies"],
                &[
                    "recovery.acknowledged",
                    "recovery.read",
                    "recovery.idempotent",
                    "shipping.durable_first",
                    "shipping.order",
                    "linearizable",
                    "progress",
                ],
                "A disk that loses synced data loses acknowledged writes. If there is a standby, \
                 the two logs diverge.",
                &[
                    "wal/disks_that_forget@5",
                    "wal/disks_that_forget@24",
                    "wal/a_lost_disk@1",
                    "wal/a_lying_disk_ships_what_it_has_not@1",
                ],
            ),
        ),
        (
            |config| {
                config.standby == Standby::Asynchronous && config.takeover != FailoverMode::Never
            },
            Exception {
                breaks: &["linearizable"],
                settings: "standby: Asynchronous, takeover: After(…)",
                faults: &[],
                why: "The standby takes over without the latest writes, which clients may already \
                      have read.",
                shown: ViolationEvidence::By(&["wal/a_takeover_takes_back_what_was_read@1"]),
            },
        ),
        (
            |config| matches!(config.acknowledge, Acknowledge::Interval(_) | Acknowledge::Never),
            Exception {
                breaks: &["recovery.acknowledged", "recovery.read", "linearizable"],
                settings: "acknowledge: Interval(…) or Never",
                faults: &["Crash", "FailForce"],
                why: "A write is acknowledged before it is synced, so a crash can lose it.",
                shown: ViolationEvidence::By(&["wal/a_read_shows_what_no_log_has@1"]),
            },
        ),
        (
            |config| config.standby != Standby::Absent,
            Exception {
                breaks: &["progress"],
                settings: "standby: any but Absent",
                faults: &[DOWN_FOREVER],
                why: "A primary that needs its standby's acknowledgement or lease cannot serve \
                      without it.",
                shown: ViolationEvidence::By(&["wal/a_node_never_returns@1"]),
            },
        ),
        (
            |config| config.standby != Standby::Absent,
            Exception {
                breaks: &["recovery.prefix"],
                settings: "standby: any but Absent",
                faults: &["Wipe"],
                why: "A change in flight reaches the standby after the primary has lost its own \
                      log.",
                shown: ViolationEvidence::By(&["wal/a_standby_logs_what_the_primary_lost@1"]),
            },
        ),
        (
            |config| config.takeover != FailoverMode::Never,
            Exception {
                breaks: &["recovery.prefix"],
                settings: "takeover: After(…)",
                faults: &["Lies", FAILED_SYNC_READ_AS_NEW],
                why: "The standby takes over with a change that the primary's disk has lost.",
                shown: ViolationEvidence::By(&[
                    "wal/a_takeover_revives_what_a_lying_disk_lost@1",
                    "wal/a_change_is_seen_after_its_sync_failed@1",
                ]),
            },
        ),
        (
            |_| true,
            Exception::with(
                &[FAILED_SYNC_READ_AS_NEW],
                &[
                    "recovery.read",
                    "recovery.idempotent",
                    "shipping.order",
                    "linearizable",
                    "progress",
                ],
                "Recovery reads changes that never reach the disk, and a power failure takes them \
                 back or leaves a hole in the log.",
                &[
                    "wal/recovery_reads_what_a_failed_sync_lost@1",
                    "wal/a_restart_after_a_failed_sync_leaves_a_hole@1",
                    "wal/a_change_is_seen_after_its_sync_failed@1",
                ],
            ),
        ),
        (
            |config| config.transactions.is_some(),
            Exception {
                breaks: &["recovery.atomic"],
                settings: "transactions: (…)",
                faults: &["Wipe", "Lies", FAILED_SYNC_READ_AS_NEW],
                why: "A disk that loses synced data loses committed transactions.",
                shown: ViolationEvidence::By(&["wal/a_lying_sync_loses_a_transfer@1"]),
            },
        ),
        (
            |config| config.transactions.is_some() && config.seal != SealPolicy::BeforeAcknowledge,
            Exception {
                breaks: &["recovery.atomic"],
                settings: LATE_SEAL_OF_COMMITS,
                faults: &["Rots"],
                why: "Until a commit record is sealed, recovery mistakes bit rot in it for a torn \
                      write.",
                shown: ViolationEvidence::By(&["wal/rot_in_a_commit_record@1"]),
            },
        ),
        (
            |config| {
                config.transactions.is_some()
                    && matches!(config.acknowledge, Acknowledge::Interval(_) | Acknowledge::Never)
            },
            Exception {
                breaks: &["recovery.atomic"],
                settings: "transactions: (…), acknowledge: Interval(…) or Never",
                faults: &["Crash", "FailForce"],
                why: "A transfer is acknowledged before its commit record is synced.",
                shown: ViolationEvidence::By(&["wal/a_commit_is_acknowledged_early@1"]),
            },
        ),
        (
            |config| config.damage != DamagePolicy::Refuse,
            Exception {
                breaks: &[
                    "recovery.prefix",
                    "recovery.acknowledged",
                    "recovery.read",
                    "recovery.idempotent",
                    "recovery.atomic",
                    "linearizable",
                ],
                settings: TOLERATES_DAMAGE,
                faults: &["Rots", "Misdirects"],
                why: "Recovery discards records that were durable, and keeps the pages that have \
                      some of them.",
                shown: ViolationEvidence::By(&[
                    "wal/truncating_at_damage_loses_writes@1",
                    "wal/skipping_damage_leaves_a_hole@1",
                    "wal/truncating_at_damage_takes_back_a_recovery@1",
                    "wal/truncating_at_damage_splits_a_transfer@1",
                ]),
            },
        ),
        (
            |config| config.damage != DamagePolicy::Refuse,
            Exception {
                breaks: &["recovery.prefix"],
                settings: TOLERATES_DAMAGE,
                faults: &["Wipe", "Lies", FAILED_SYNC_READ_AS_NEW],
                why: "Recovery serves pages that are ahead of the log.",
                shown: ViolationEvidence::By(&["wal/a_lying_sync_leaves_pages_ahead@1"]),
            },
        ),
        (
            |config| config.redo_from != RedoStart::CheckpointBegin,
            Exception {
                breaks: &[
                    "recovery.prefix",
                    "recovery.acknowledged",
                    "recovery.read",
                    "recovery.idempotent",
                    "recovery.atomic",
                    "linearizable",
                ],
                settings: "redo_from: CheckpointEnd or LastSegment",
                faults: &["Crash", "FailForce"],
                why: "Recovery skips records that no page has.",
                shown: ViolationEvidence::By(&[
                    "wal/redo_starts_at_the_end_of_the_checkpoint@1",
                    "wal/redo_reads_only_the_last_segment@1",
                    "wal/a_late_redo_splits_a_transfer@1",
                    "wal/a_late_redo_forgets_an_undo@1",
                ]),
            },
        ),
        (
            |config| config.redo_from != RedoStart::CheckpointBegin && config.page_sectors > 1,
            Exception {
                breaks: &["progress"],
                settings: "redo_from: CheckpointEnd or LastSegment, page_sectors: more than 1",
                faults: &["Crash", "FailForce"],
                why: "Recovery skips the image of a torn page.",
                shown: ViolationEvidence::By(&["wal/a_late_redo_misses_a_page_image@1"]),
            },
        ),
        (
            |config| config.transactions.is_some(),
            Exception {
                breaks: &["recovery.atomic"],
                settings: "transactions: (…)",
                faults: &[CLIENT_RETRIES],
                why: "The server does not remember finished requests, so a retried transfer can \
                      commit twice.",
                shown: ViolationEvidence::By(&["wal/a_retried_transfer_commits_twice@1"]),
            },
        ),
    ],
};

/// The restarts of a standby that never takes over test no recovery that clients can see.
pub(super) fn unreachable_properties(
    config: &Config,
    inputs: &ScenarioInputs<'_>,
) -> Vec<UnreachableProperty> {
    if inputs.restarted != [STANDBY] || config.takeover != FailoverMode::Never {
        return Vec::new();
    }
    let recovery = GUARANTEES.properties.iter().filter(|name| name.starts_with("recovery."));
    recovery.map(|it| UnreachableProperty::certain(it, "no fault restarts the primary")).collect()
}
