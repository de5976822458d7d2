//! The guarantees of soft deletes, which hold under all settings unless a disk loses data.
//!
//! ```text
//!   deleted ──▶ invisible · unreferenced · name reusable · fully restorable
//! ```
//!
//! `tests/patterns/guarantees.rs` checks them under random settings and faults.

use super::settings::Config;
use crate::{
    engine::api::guarantees::{DOWN_FOREVER, FAILED_SYNC_READ_AS_NEW},
    protocols::prelude::*,
};

pub(super) const GUARANTEES: Guarantees<Config> = Guarantees {
    properties: &[
        "soft_delete.unseen",
        "soft_delete.references",
        "soft_delete.unique",
        "soft_delete.whole",
        "replicas_agree",
        "progress",
    ],
    exceptions: &[
        (
            |_| true,
            Exception::with(
                &["Wipe"],
                &["soft_delete.references", "soft_delete.unique", "soft_delete.whole"],
                "Replication is asynchronous, so a server that loses its disk can recover a \
                 change without an earlier one, such as an order without its account.",
                &[
                    "soft_delete/what_no_copy_had_is_lost@1",
                    "soft_delete/a_rebuilt_server_mixes_old_and_new_rows@1",
                ],
            ),
        ),
        (
            |_| true,
            Exception::with(
                &["Lies", FAILED_SYNC_READ_AS_NEW],
                &[
                    "soft_delete.references",
                    "soft_delete.unique",
                    "soft_delete.whole",
                    "replicas_agree",
                ],
                "A server that loses a synced change without noticing reuses its version for a \
                 different change.",
                &[
                    "soft_delete/a_lying_disk_gives_a_version_twice@1",
                    "soft_delete/a_lying_disk_gives_a_name_twice@1",
                    "soft_delete/a_lying_disk_leaves_a_reference@1",
                    "soft_delete/a_lying_disk_restores_half_a_row@1",
                ],
            ),
        ),
        (
            |_| true,
            Exception::with(
                &[DOWN_FOREVER],
                &[
                    "soft_delete.references",
                    "soft_delete.unique",
                    "soft_delete.whole",
                    "replicas_agree",
                ],
                "Replicas repair missed changes only from the server, so they stay inconsistent \
                 while it is down.",
                &[
                    "soft_delete/a_copy_keeps_a_dangling_reference@1",
                    "soft_delete/a_copy_keeps_a_name_twice@1",
                    "soft_delete/a_copy_misses_a_purge@1",
                ],
            ),
        ),
    ],
};
