//! The guarantees of orchestrated sagas, and the settings and faults that void them.
//!
//! ```text
//!   do, do, do ╳ ──▶ undo, undo, undo        commutative compensations restore the balances
//! ```
//!
//! `tests/patterns/guarantees.rs` checks them under random settings and faults.

use super::settings::{Config, Lock, Recovery, UnmatchedPolicy, Update};
use crate::{
    engine::api::guarantees::{
        CLIENT_RETRIES, DOWN_FOREVER, FAILED_SYNC_READ_AS_NEW, ViolationEvidence,
    },
    protocols::{
        blocks::{
            rpc::{self, Budget},
            saga_policies::{FailedUndo, RefusalRule},
        },
        prelude::*,
    },
};

pub(super) const GUARANTEES: Guarantees<Config> = Guarantees {
    properties: &[
        "saga.termination",
        "saga.reverse_order",
        "saga.at_most_once",
        "saga.no_orphan_compensation",
        "saga.no_skipped_compensation",
        "saga.forward_after_pivot",
        "saga.balance",
        "saga.unattended",
        "progress",
    ],
    exceptions: &[
        (
            |config| config.recovery == Recovery::Forward,
            Exception {
                breaks: &["saga.termination", "progress"],
                settings: "recovery: Forward",
                faults: &[],
                why: "A step that is always rejected, for lack of stock or credit, is retried \
                      forever.",
                shown: ViolationEvidence::By(&["saga_orchestration/forward_without_goods@1"]),
            },
        ),
        (
            |config| config.recovery == Recovery::Manual,
            Exception {
                breaks: &["saga.unattended"],
                settings: "recovery: Manual",
                faults: &[],
                why: "A saga with a failed step is suspended until an operator decides.",
                shown: ViolationEvidence::By(&[
                    "saga_orchestration/a_failed_saga_waits_for_a_person@1",
                ]),
            },
        ),
        (
            |config| {
                let rpc::Settings { attempts_max, budget, .. } = &config.compensation;
                *attempts_max < u16::MAX || *budget != Budget::Unlimited
            },
            Exception {
                breaks: &["saga.unattended"],
                settings: "compensation: (attempts_max: …) or (budget: Limited(…))",
                faults: &[],
                why: "When a compensation runs out of retries, its saga is suspended for an \
                      operator.",
                shown: ViolationEvidence::By(&["saga_orchestration/a_compensation_gives_up@1"]),
            },
        ),
        (
            |config| config.update == Update::BeforeImage && config.lock != Lock::Semantic,
            Exception {
                breaks: &["saga.balance"],
                settings: "update: BeforeImage, lock: any but Semantic",
                faults: &[],
                why: "A compensation that restores the previous value overwrites the updates of \
                      other sagas.",
                shown: ViolationEvidence::By(&["saga_orchestration/lost_update@1"]),
            },
        ),
        (
            |config| config.update == Update::Reread,
            Exception {
                breaks: &["saga.termination", "progress"],
                settings: "update: Reread",
                faults: &[],
                why: "A compensation cannot run once another saga has changed the value, so it is \
                      retried until its attempts run out.",
                shown: ViolationEvidence::By(&["saga_orchestration/a_compensation_that_rereads@1"]),
            },
        ),
        (
            |_| true,
            Exception::with(
                &["Wipe", "Lies", FAILED_SYNC_READ_AS_NEW],
                &[
                    "saga.termination",
                    "saga.reverse_order",
                    "saga.no_skipped_compensation",
                    "saga.forward_after_pivot",
                    "saga.balance",
                ],
                "A node that loses synced log records forgets sagas or steps whose effects remain \
                 on other nodes.",
                &["saga_orchestration/disks_that_forget@10"],
            ),
        ),
        (
            |_| true,
            Exception::with(
                &[DOWN_FOREVER],
                &["saga.termination", "saga.balance", "progress"],
                "No node is replicated, so a saga cannot finish without the orchestrator and each \
                 service that it calls, and a service's balances are lost with it.",
                &["saga_orchestration/a_node_never_returns@1"],
            ),
        ),
        (
            |config| {
                matches!(config.refuse_undo, RefusalRule::Always(_))
                    && config.failed_undo == FailedUndo::Retry
            },
            Exception {
                breaks: &["saga.termination", "progress"],
                settings: "refuse_undo: Always(…), failed_undo: Retry",
                faults: &[],
                why: "A compensation that is always refused is retried forever, and blocks the \
                      earlier ones.",
                shown: ViolationEvidence::By(&[
                    "saga_orchestration/a_refused_compensation_blocks_the_rest@1",
                ]),
            },
        ),
        (
            |config| {
                config.refuse_undo != RefusalRule::Never && config.failed_undo != FailedUndo::Retry
            },
            Exception {
                breaks: &["saga.unattended"],
                settings: "refuse_undo: any but Never, failed_undo: Park or Continue",
                faults: &[],
                why: "A saga whose compensation is refused is suspended for an operator.",
                shown: ViolationEvidence::By(&[
                    "saga_orchestration/a_refused_compensation_is_parked@1",
                ]),
            },
        ),
        (
            |config| config.deletes_sagas() && config.unmatched != UnmatchedPolicy::Drop,
            Exception {
                breaks: &["saga.unattended"],
                settings: "store: (keep_finished: …), unmatched: Redeliver(…)",
                faults: &[],
                why: "A reply that arrives after its saga was deleted never finds it, and is \
                      parked.",
                shown: ViolationEvidence::By(&[
                    "saga_orchestration/a_duplicate_outlives_its_saga@1",
                ]),
            },
        ),
        (
            |config| config.deletes_sagas(),
            Exception {
                breaks: &[
                    "saga.termination",
                    "saga.reverse_order",
                    "saga.no_skipped_compensation",
                    "saga.forward_after_pivot",
                    "saga.balance",
                ],
                settings: "store: (keep_finished: …)",
                faults: &[CLIENT_RETRIES],
                why: "A retry of an order whose saga was deleted starts that saga again, which can \
                      end differently.",
                shown: ViolationEvidence::By(&[
                    "saga_orchestration/a_retry_restarts_a_deleted_saga@1",
                ]),
            },
        ),
    ],
};
