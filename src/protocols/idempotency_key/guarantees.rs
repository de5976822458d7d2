//! The guarantees of idempotency keys, and the settings and faults that void them.
//!
//! ```text
//!   key retained ──▶ one charge, one result        key lost or expired ──▶ a retry charges again
//! ```
//!
//! `tests/patterns/guarantees.rs` checks these guarantees under random settings and faults.

use super::settings::{ChargeLocation, Config, KeyStorage, ProviderKeys};
use crate::{
    base::quantity::Probability,
    engine::api::guarantees::{
        CLIENT_LOSS, DOWN_FOREVER, FAILED_SYNC_READ_AS_NEW, ViolationEvidence,
    },
    protocols::{blocks::dedup_cache::DedupWindow, prelude::*},
};

pub(super) const GUARANTEES: Guarantees<Config> = Guarantees {
    properties: &[
        "idempotency.one_charge",
        "idempotency.same_answer",
        "idempotency.refuses_another_body",
        "idempotency.answered_charged",
        "idempotency.refused_uncharged",
        "idempotency.answered",
        "progress",
    ],
    exceptions: &[
        (
            |config| config.retry_for.is_some(),
            Exception {
                breaks: &["idempotency.answered"],
                settings: "retry_for: shorter than faults last",
                faults: &[],
                why: "A frontend that stops retrying does not know the outcome, so it sends its \
                      client no response.",
                shown: ViolationEvidence::By(&["idempotency_key/a_front_that_gives_up@1"]),
            },
        ),
        (
            |config| config.keys != KeyStorage::Database,
            Exception {
                breaks: &[
                    "idempotency.one_charge",
                    "idempotency.same_answer",
                    "idempotency.refuses_another_body",
                    "idempotency.refused_uncharged",
                ],
                settings: "keys: Memory or Nothing",
                faults: &[],
                why: "A retry reaches a server that has no record of the key, so it is charged \
                      again.",
                shown: ViolationEvidence::By(&["idempotency_key/servers_that_share_no_keys@3"]),
            },
        ),
        (
            |config| config.key_life.is_some(),
            Exception {
                breaks: &[
                    "idempotency.one_charge",
                    "idempotency.same_answer",
                    "idempotency.refuses_another_body",
                    "idempotency.refused_uncharged",
                ],
                settings: "key_life: shorter than anybody asks again",
                faults: &[],
                why: "A retry that arrives after its key has expired is charged again.",
                shown: ViolationEvidence::By(&["idempotency_key/keys_that_expire_at_once@1"]),
            },
        ),
        (
            provider_forgets_keys,
            Exception {
                breaks: &["idempotency.one_charge"],
                settings: "charge: External, provider_keys: any but Honoured(Forever)",
                faults: &[],
                why: "A provider that ignores or has expired the key charges a retried call again.",
                shown: ViolationEvidence::By(&["idempotency_key/provider_ignores_keys@1"]),
            },
        ),
        (
            |config| provider_forgets_keys(config) && config.decline != Probability::NEVER,
            Exception {
                breaks: &["idempotency.refused_uncharged"],
                settings: "charge: External, provider_keys: any but Honoured(Forever), \
                           decline: above 0%",
                faults: &[],
                why: "A provider that ignores or has expired the key can decline the retry of a \
                      call that it has charged.",
                shown: ViolationEvidence::By(&["idempotency_key/provider_declines_the_retry@1"]),
            },
        ),
        (
            |_| true,
            Exception::with(
                &["Wipe", "Lies", FAILED_SYNC_READ_AS_NEW],
                &[
                    "idempotency.one_charge",
                    "idempotency.same_answer",
                    "idempotency.refuses_another_body",
                    "idempotency.answered_charged",
                    "idempotency.refused_uncharged",
                    "idempotency.answered",
                ],
                "After losing synced data, the database forgets keys and charges, and a frontend \
                 forgets accepted requests.",
                &["idempotency_key/disks_that_forget@22", "idempotency_key/disks_that_forget@9"],
            ),
        ),
        (
            |_| true,
            Exception::with(
                &[DOWN_FOREVER],
                &["idempotency.answered", "progress"],
                "A response needs the database and the frontend that accepted the request, and \
                 neither is replicated.",
                &["idempotency_key/a_node_never_returns@1"],
            ),
        ),
        (
            |_| true,
            Exception::with(
                &[CLIENT_LOSS],
                &["idempotency.answered"],
                "A frontend replies once per request, and the reply can be lost.",
                &["idempotency_key/a_lost_reply_leaves_the_client_waiting@1"],
            ),
        ),
    ],
};

fn provider_forgets_keys(config: &Config) -> bool {
    config.charge == ChargeLocation::External
        && config.provider_keys != ProviderKeys::Honoured(DedupWindow::Forever)
}
