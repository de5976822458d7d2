//! The guarantees of the outbox, and the settings and faults that void them.
//!
//! ```text
//!   commit ──▶ row ──relay──▶ broker ──▶ consumer      each event once, in order per key
//!   commit ──╳ broker                                  a dual write has weaker guarantees
//! ```
//!
//! `tests/patterns/guarantees.rs` checks these guarantees under random settings and faults.

use super::settings::{
    AckPolicy, Config, Cursor, DualOrder, Publish, RelayAssignment, SlowTransactions,
};
use crate::{
    engine::api::declarations::Symptom,
    engine::api::guarantees::{
        CLIENT_RETRIES, CRASH_LOOP, DOWN_FOREVER, FAILED_SYNC_READ_AS_NEW, ViolationEvidence,
    },
    protocols::{
        blocks::{
            broker::{Producers, Retention, UnreadPolicy},
            dedup_cache::DedupWindow,
        },
        prelude::*,
    },
};

const EXPIRED_AND_STORED_TWICE: &str = "broker: (retention: any but Forever, unread: Drop), and \
                                        producers: Plain, sessions: EndWithCrash or relays: 2 or more";

pub(super) const SYMPTOMS: &[(&str, Symptom)] = &[(EXPIRED_AND_STORED_TWICE, Symptom::Expiry)];

pub(super) const GUARANTEES: Guarantees<Config> = Guarantees {
    properties: &[
        "publication.no_loss",
        "publication.no_phantom",
        "publication.order",
        "publication.exactly_once",
        "forgetting",
        "progress",
    ],
    exceptions: &[
        (
            |config| config.publish == Publish::DualWrite { order: DualOrder::DatabaseFirst },
            Exception {
                breaks: &["publication.no_loss"],
                settings: "publish: DualWrite(order: DatabaseFirst)",
                faults: &["Crash", "FailForce"],
                why: "If the service crashes after the commit and before publishing, the event is \
                      lost.",
                shown: ViolationEvidence::By(&["outbox/dual_write_database_first@1"]),
            },
        ),
        (
            |config| config.publish == Publish::DualWrite { order: DualOrder::BrokerFirst },
            Exception {
                breaks: &["publication.no_phantom"],
                settings: "publish: DualWrite(order: BrokerFirst)",
                faults: &["Crash", "FailForce"],
                why: "If the service crashes after publishing and before the commit, the event \
                      describes an order that does not exist.",
                shown: ViolationEvidence::By(&["outbox/dual_write_broker_first@1"]),
            },
        ),
        (
            |config| {
                let by_id = matches!(config.publish, Publish::Polling { cursor: Cursor::ById, .. });
                by_id && config.slow != SlowTransactions::Never
            },
            Exception {
                breaks: &["publication.no_loss", "publication.order"],
                settings: "publish: Polling(cursor: ById), slow: any but Never",
                faults: &[],
                why: "Ids are assigned before commit, so the relay publishes rows out of commit \
                      order and skips rows that commit below its cursor.",
                shown: ViolationEvidence::By(&["outbox/ids_are_not_the_order_of_commits@1"]),
            },
        ),
        (
            |config| config.publish.is_by_id() && config.slow != SlowTransactions::Never,
            Exception {
                breaks: &["publication.order"],
                settings: "publish: Polling(cursor: GapAware(…) or ByTransaction), slow: any but Never",
                faults: &[],
                why: "The relay publishes the events of a key in id order, which can differ from \
                      commit order.",
                shown: ViolationEvidence::By(&["outbox/ids_in_order_are_not_commits_in_order@1"]),
            },
        ),
        (
            |config| gap_timeout(config).is_some_and(|timeout| timeout <= config.think.1),
            Exception {
                breaks: &["publication.no_loss"],
                settings: "publish: Polling(cursor: GapAware(timeout: up to `think`)), slow: any but Never",
                faults: &[],
                why: "The relay skips the row of a transaction that stays open longer than the \
                      gap timeout.",
                shown: ViolationEvidence::By(&["outbox/gap_taken_for_an_abort@1"]),
            },
        ),
        (
            |config| longest_blocking(config).is_some_and(|longest| longest > DELAY_MAX),
            Exception {
                breaks: &["publication.no_loss", "forgetting"],
                settings: "publish: Polling(cursor: GapAware(timeout: …) or ByTransaction), and a timeout or `think` above 200ms",
                faults: &[],
                why: "One open transaction delays all later events, possibly past the deadline of \
                      the check.",
                shown: ViolationEvidence::By(&["outbox/one_transaction_holds_all_back@1"]),
            },
        ),
        (
            |config| config.wait_for == AckPolicy::Nothing,
            Exception {
                breaks: &["publication.no_loss", "publication.order"],
                settings: "wait_for: Nothing",
                faults: &[],
                why: "The relay does not resend lost events, and events in flight together can be \
                      reordered.",
                shown: ViolationEvidence::By(&["outbox/relay_that_does_not_wait@1"]),
            },
        ),
        (
            |config| config.relays > 1 && config.share != RelayAssignment::ByKey,
            Exception {
                breaks: &["publication.order"],
                settings: "relays: 2 or more, share: ByRow or Everything",
                faults: &[],
                why: "Different relays publish events of the same key, so a later event can \
                      arrive first.",
                shown: ViolationEvidence::By(&["outbox/two_relays_reorder@1"]),
            },
        ),
        (
            |config| config.window != DedupWindow::Forever,
            Exception {
                breaks: &["publication.exactly_once"],
                settings: "window: any but Forever",
                faults: &[],
                why: "A duplicate that arrives after the deduplication window is applied again.",
                shown: ViolationEvidence::By(&["outbox/dedupe_window_too_short@1"]),
            },
        ),
        (
            |config| config.broker.producers == Producers::Plain && config.broker.in_flight_max > 1,
            Exception {
                breaks: &["publication.order"],
                settings: "broker: (producers: Plain, in_flight_max: 2 or more)",
                faults: &[],
                why: "A retried event reaches the broker after later events that were already in \
                      flight.",
                shown: ViolationEvidence::By(&["outbox/many_in_flight_reorder@1"]),
            },
        ),
        (
            drops_unread_events,
            Exception {
                breaks: &["publication.no_loss"],
                settings: "broker: (retention: any but Forever, unread: Drop)",
                faults: &[],
                why: "The broker deletes events before a slow consumer has read them.",
                shown: ViolationEvidence::By(&["outbox/retention_shorter_than_downtime@1"]),
            },
        ),
        (
            |config| drops_unread_events(config) && may_store_twice(config),
            Exception {
                breaks: &["publication.order"],
                settings: EXPIRED_AND_STORED_TWICE,
                faults: &[],
                why: "If an event expires unread and the broker stores it again, the consumer gets \
                      it after later ones.",
                shown: ViolationEvidence::By(&["outbox/an_expired_event_returns_late@1"]),
            },
        ),
        (
            |_| true,
            Exception::with(
                &["Wipe", "Lies", FAILED_SYNC_READ_AS_NEW],
                &[
                    "publication.no_loss",
                    "publication.no_phantom",
                    "publication.order",
                    "publication.exactly_once",
                    "forgetting",
                    "progress",
                ],
                "The database, the broker and the consumer each keep their state on a single disk.",
                &[
                    "outbox/disks_that_forget@8",
                    "outbox/a_lying_disk_leaves_phantoms@1",
                    "outbox/a_lost_disk_loses_the_order@1",
                ],
            ),
        ),
        (
            |config| config.broker.dead_letters_early(),
            Exception {
                breaks: &["publication.no_loss"],
                settings: "broker: (dead_letters: After(4) or fewer)",
                faults: &[],
                why: "The broker counts each crash of a consumer as a failed delivery, and dead-letters \
                      the event after a few. Before version 5, it may count a delayed poll too.",
                shown: ViolationEvidence::By(&["outbox/a_late_poll_counts_as_a_death@1"]),
            },
        ),
        (
            |_| true,
            Exception::with(
                &[CLIENT_RETRIES],
                &["publication.order", "publication.exactly_once"],
                "The service has no idempotency keys, so it commits a retried order twice.",
                &[
                    "outbox/a_request_that_comes_again@1",
                    "outbox/an_order_that_comes_again_is_out_of_order@1",
                ],
            ),
        ),
        (
            |_| true,
            Exception::with(
                &[DOWN_FOREVER],
                &["publication.no_loss", "forgetting", "progress"],
                "Delivery needs the database, a relay, the broker and the consumer, and none is \
                 replicated.",
                &["outbox/a_node_never_returns@1"],
            ),
        ),
        (
            |config| matches!(config.publish, Publish::DualWrite { .. }),
            Exception {
                breaks: &["publication.order"],
                settings: "publish: DualWrite(…)",
                faults: &["Crash", "FailForce"],
                why: "Events that the service sent before a crash can arrive after those that it \
                      sends once restarted.",
                shown: ViolationEvidence::By(&["outbox/a_late_dual_write_is_out_of_order@1"]),
            },
        ),
        (
            |config| config.broker.has_dead_letters(),
            Exception {
                breaks: &["publication.no_loss"],
                settings: "broker: (dead_letters: After(…))",
                faults: &[CRASH_LOOP],
                why: "The broker dead-letters an event if its consumer crashes at every delivery.",
                shown: ViolationEvidence::By(&["outbox/a_crash_loop_makes_a_dead_letter@1"]),
            },
        ),
        (
            |config| config.broker.may_pile_up_retries(),
            Exception {
                breaks: &["publication.no_loss"],
                settings: "broker: (producers: Plain, retry_interval: below 50ms)",
                faults: &[],
                why: "The retry interval must be above the round trip to the broker, or repeated events \
                      form a backlog that can outlast the run.",
                shown: ViolationEvidence::By(&["outbox/retries_outlast_the_run@1"]),
            },
        ),
    ],
};

/// The longest head-of-line blocking under which events are still guaranteed to arrive in time.
const DELAY_MAX: Duration = Duration::from_millis(200);

fn drops_unread_events(config: &Config) -> bool {
    config.broker.retention != Retention::Forever && config.broker.unread == UnreadPolicy::Drop
}

/// The broker recognizes a repeated event only under the same producer id.
fn may_store_twice(config: &Config) -> bool {
    config.broker.producers == Producers::Plain
        || config.broker.ends_session_on_crash()
        || config.relays > 1
}

/// Returns the timeout of a `GapAware` cursor, if slow transactions can cause gaps.
fn gap_timeout(config: &Config) -> Option<Duration> {
    match config.publish {
        Publish::Polling { cursor: Cursor::GapAware { timeout }, .. } => {
            (config.slow != SlowTransactions::Never).then_some(timeout)
        }
        _ => None,
    }
}

/// Returns the longest time for which one transaction can delay the events of others.
fn longest_blocking(config: &Config) -> Option<Duration> {
    let by_transaction =
        matches!(config.publish, Publish::Polling { cursor: Cursor::ByTransaction, .. });
    let has_slow_transactions = by_transaction && config.slow != SlowTransactions::Never;
    gap_timeout(config).or(has_slow_transactions.then_some(config.think.1))
}
