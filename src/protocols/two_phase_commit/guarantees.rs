//! The guarantees of two-phase commit, and the faults that void them.
//!
//! ```text
//!   yes, yes ──▶ commit, commit        acknowledged by all ──▶ forgotten
//! ```
//!
//! `tests/patterns/guarantees.rs` checks them under random settings and faults.

use super::settings::Config;
use crate::{
    engine::api::guarantees::{CLIENT_RETRIES, DOWN_FOREVER, FAILED_SYNC_READ_AS_NEW},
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
        "forgetting",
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
                ],
                "A node that loses synced log records forgets its votes and decisions.",
                &["two_phase_commit/disks_that_forget@140"],
            ),
        ),
        (
            |_| true,
            Exception::with(
                &[CLIENT_RETRIES],
                &[
                    "atomic_commit.agreement",
                    "atomic_commit.stability",
                    "atomic_commit.validity",
                    "durability",
                    "conservation",
                ],
                "After a crash, the coordinator restarts a retried transaction under the same id, \
                 which participants may be aborting.",
                &[
                    "two_phase_commit/a_request_that_comes_again@1",
                    "two_phase_commit/a_request_that_comes_again_commits_what_was_aborted@1",
                    "two_phase_commit/a_retry_commits_on_a_vote_of_its_first_attempt@1",
                ],
            ),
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
    ],
};
