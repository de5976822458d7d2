//! The guarantees of primary-replica replication, and the settings and faults that void them.
//!
//! ```text
//!   replicated ──▶ acknowledged ──▶ survives failover      asynchronous: recent writes can be lost
//! ```
//!
//! `tests/patterns/guarantees.rs` checks these guarantees under random settings and faults.

use super::settings::{Config, Failover, Reads, Replication};
use crate::{
    engine::api::guarantees::{DOWN_FOREVER, FAILED_SYNC_READ_AS_NEW, ViolationEvidence},
    protocols::prelude::*,
};

pub(super) const GUARANTEES: Guarantees<Config> = Guarantees {
    properties: &["linearizable", "takeover.acknowledged", "replicas_agree", "progress"],
    exceptions: &[
        (
            |config| config.reads != Reads::Primary,
            Exception {
                breaks: &["linearizable"],
                settings: "reads: AnyReplica or Token",
                faults: &[],
                why: "Replication lag makes reads at a replica stale.",
                shown: ViolationEvidence::By(&["primary_replica/a_replica_is_behind_its_reader@1"]),
            },
        ),
        (
            |config| matches!(config.failover, Failover::ByHand { .. }),
            Exception {
                breaks: &["linearizable"],
                settings: "failover: ByHand(…)",
                faults: &[],
                why: "Manual failover has no lease, so the deposed primary serves stale reads \
                      until it learns of the new term (split brain).",
                shown: ViolationEvidence::By(&[
                    "primary_replica/a_deposed_primary_answers_reads@1",
                ]),
            },
        ),
        (
            |config| {
                config.replication == Replication::Asynchronous
                    && config.failover != Failover::Never
            },
            Exception {
                breaks: &["linearizable", "takeover.acknowledged"],
                settings: "replication: Asynchronous, and failover: ByHand(…) or Monitors(…)",
                faults: &[],
                why: "A failover loses the acknowledged writes that the old primary had not yet \
                      replicated.",
                shown: ViolationEvidence::By(&[
                    "primary_replica/an_asynchronous_failover_takes_back_writes@1",
                ]),
            },
        ),
        (
            |_| true,
            Exception::with(
                &["Wipe", "Lies", FAILED_SYNC_READ_AS_NEW],
                &["linearizable", "takeover.acknowledged", "replicas_agree"],
                "A node that loses synced data forgets writes that it acknowledged.",
                &[
                    "primary_replica/disks_that_forget@1",
                    "primary_replica/a_lying_disk_and_a_failover@1",
                ],
            ),
        ),
        (
            |config| matches!(config.failover, Failover::ByHand { .. }),
            Exception {
                breaks: &["progress"],
                settings: "failover: ByHand(…)",
                faults: &["Wipe"],
                why: "A primary that loses its disk forgets its role, and only the operator can \
                      promote a node.",
                shown: ViolationEvidence::By(&[
                    "primary_replica/a_lost_disk_waits_for_the_operator@1",
                ]),
            },
        ),
        (
            |_| true,
            Exception::with(
                &[DOWN_FOREVER],
                &["replicas_agree", "progress"],
                "Replicas catch up only from a primary, which needs enough replicas. Replacing a dead \
                 one needs `failover`, which is off by default, and its monitors.",
                &[
                    "primary_replica/a_node_never_returns@1",
                    "primary_replica/the_replicas_never_return@1",
                ],
            ),
        ),
    ],
};
