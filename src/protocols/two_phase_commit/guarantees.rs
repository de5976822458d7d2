//! The guarantees of two-phase commit, and the faults that void them.
//!
//! ```text
//!   yes, yes ──▶ commit, commit        acknowledged by all ──▶ forgotten
//! ```
//!
//! `tests/patterns/guarantees.rs` checks them under random settings and faults.

use super::{Config, settings::*};
use crate::{
    engine::api::guarantees::{
        CLIENT_RETRIES, DOWN_FOREVER, FAILED_SYNC_READ_AS_NEW, ViolationEvidence,
    },
    protocols::prelude::*,
};

pub(super) const GUARANTEES: Guarantees<Config> = Guarantees {
    properties: &[
        "atomic_commit.agreement",
        "atomic_commit.stability",
        "atomic_commit.validity",
        "atomic_commit.nontriviality",
        "atomic_commit.termination",
        "durability",
        "conservation",
        "isolation",
        "forgetting",
        "no_deadlock",
        "heuristics.reported",
        "progress",
    ],
    exceptions: &[
        (
            |_| true,
            Exception::with(
                &["Wipe", "Lies", FAILED_SYNC_READ_AS_NEW],
                &[
                    "atomic_commit.agreement",
                    "atomic_commit.stability",
                    "atomic_commit.validity",
                    "durability",
                    "conservation",
                    "isolation",
                ],
                "A node that loses synced log records forgets its votes and decisions.",
                &["two_phase_commit/disks_that_forget@1", "two_phase_commit/disks_that_forget@140"],
            ),
        ),
        (
            |config| config.ids == IdScheme::Request,
            Exception {
                breaks: &[
                    "atomic_commit.agreement",
                    "atomic_commit.stability",
                    "atomic_commit.validity",
                    "durability",
                    "conservation",
                ],
                settings: "ids: Request",
                faults: &[CLIENT_RETRIES],
                why: "After a crash, the coordinator restarts a retried transaction under the same \
                      id, which participants may be aborting.",
                shown: ViolationEvidence::By(&[
                    "two_phase_commit/a_request_that_comes_again@1",
                    "two_phase_commit/a_request_that_comes_again_commits_what_was_aborted@1",
                    "two_phase_commit/a_retry_commits_on_a_vote_of_its_first_attempt@1",
                ]),
            },
        ),
        (
            |_| true,
            Exception::with(
                &[DOWN_FOREVER],
                &["durability", "conservation", "forgetting", "progress"],
                "No node is replicated: its commits are lost with it, and its transactions never finish.",
                &["two_phase_commit/a_node_never_returns@1"],
            ),
        ),
        (
            |config| config.conflict == ConflictPolicy::Wait(DeadlockPolicy::Local),
            Exception {
                breaks: &["no_deadlock"],
                settings: "conflict: Wait(Local)",
                faults: &[],
                why: "No participant sees a cycle across participants, so it lasts until \
                      `work_limit`.",
                shown: ViolationEvidence::By(&["two_phase_commit/distributed_deadlock@1"]),
            },
        ),
        (
            |config| matches!(config.conflict, ConflictPolicy::Wait(DeadlockPolicy::Global { .. })),
            Exception {
                breaks: &["no_deadlock"],
                settings: "conflict: Wait(Global(…))",
                faults: &[],
                why: "Detection takes up to `every` and a round trip to the coordinator, and \
                      longer while that is unreachable.",
                shown: ViolationEvidence::By(&["two_phase_commit/the_deadlock_detector_is_down@1"]),
            },
        ),
        (
            |config| {
                config.ids == IdScheme::Counter
                    && matches!(config.conflict, ConflictPolicy::Wait(_))
            },
            Exception {
                breaks: &["no_deadlock"],
                settings: "ids: Counter, conflict: Wait(…)",
                faults: &["Wipe", "Lies", FAILED_SYNC_READ_AS_NEW],
                why: "A coordinator that has lost its epoch gives a retry a lower id than its first \
                      attempt, whose locks the retry then waits for.",
                shown: ViolationEvidence::By(&["two_phase_commit/a_retry_waits_for_itself@1"]),
            },
        ),
        (
            |config| config.in_doubt != InDoubtPolicy::Wait,
            Exception {
                breaks: &[
                    "atomic_commit.agreement",
                    "atomic_commit.stability",
                    "atomic_commit.validity",
                    "durability",
                    "conservation",
                    "isolation",
                ],
                settings: "in_doubt: Guess(…)",
                faults: &[],
                why: "A guess can contradict the decision. The coordinator can only report that.",
                shown: ViolationEvidence::By(&[
                    "two_phase_commit/a_wrong_guess@1",
                    "two_phase_commit/guesses_under_load@1",
                    "two_phase_commit/guesses_under_load@13",
                    "two_phase_commit/a_guess_reverses_an_unsynced_commit@1",
                ]),
            },
        ),
        (
            |config| config.in_doubt != InDoubtPolicy::Wait,
            Exception {
                breaks: &["heuristics.reported"],
                settings: "in_doubt: Guess(…)",
                faults: &["Wipe", "Lies", FAILED_SYNC_READ_AS_NEW, CLIENT_RETRIES],
                why: "A guess goes unreported if a disk loses it, or if a retry decides its \
                      transaction again.",
                shown: ViolationEvidence::By(&["two_phase_commit/a_lost_disk_hides_a_guess@1"]),
            },
        ),
        (
            |config| config.outcomes == OutcomeRetention::Forgotten,
            Exception {
                breaks: &[
                    "atomic_commit.agreement",
                    "atomic_commit.stability",
                    "atomic_commit.validity",
                    "atomic_commit.nontriviality",
                    "durability",
                    "conservation",
                    "isolation",
                ],
                settings: "outcomes: Forgotten",
                faults: &["Duplicate", "duplication", "replay"],
                why: "A participant takes a repeated `Prepare` of a finished transaction for a new \
                      one.",
                shown: ViolationEvidence::By(&["two_phase_commit/a_replayed_prepare@1"]),
            },
        ),
        (
            |config| {
                config.outcomes == OutcomeRetention::Forgotten
                    && config.unknown == UnknownReaction::Resend
            },
            Exception {
                breaks: &["forgetting", "progress"],
                settings: "outcomes: Forgotten, unknown: Resend",
                faults: &[],
                why: "Once an `Ack` is lost, the participant answers every repeated decision with \
                      `Unknown`.",
                shown: ViolationEvidence::By(&["two_phase_commit/a_commit_is_resent_forever@1"]),
            },
        ),
        (
            |config| {
                config.outcomes == OutcomeRetention::Forgotten
                    && config.unknown == UnknownReaction::Report
            },
            Exception {
                breaks: &["heuristics.reported"],
                settings: "outcomes: Forgotten, unknown: Report",
                faults: &[],
                why: "A participant also answers `Unknown` if it has already applied the decision, \
                      so most such reports are false alarms.",
                shown: ViolationEvidence::By(&["two_phase_commit/a_scan_causes_a_false_alarm@1"]),
            },
        ),
        (
            |config| config.termination == Termination::Scan(ScanSchedule::AtBoot),
            Exception {
                breaks: &["atomic_commit.termination", "progress"],
                settings: "termination: Scan(AtBoot)",
                faults: &[],
                why: "A participant that misses the scan or a presumed decision stays in doubt \
                      until the coordinator restarts.",
                shown: ViolationEvidence::By(&[
                    "two_phase_commit/a_scan_at_boot_misses_a_participant@1",
                ]),
            },
        ),
        (
            |config| {
                config.in_doubt != InDoubtPolicy::Wait
                    && config.outcomes == OutcomeRetention::Forgotten
            },
            Exception {
                breaks: &["heuristics.reported"],
                settings: "in_doubt: Guess(…), outcomes: Forgotten",
                faults: &["Duplicate", "duplication", "replay"],
                why: "A participant guesses about a transaction that it has prepared again, and the \
                      coordinator, which has forgotten that, judges the guess by its presumption.",
                shown: ViolationEvidence::By(&["two_phase_commit/a_replayed_prepare_is_guessed@1"]),
            },
        ),
    ],
};
