//! The shipped systems fail for the reasons that they state, and their repairs hold.
//!
//! ```text
//!   NAME.ron ──▶ violates its property, shows its cause, and holds without its trigger
//!   NAME_repaired.ron ──▶ holds with the same faults, workload and checks
//!   checkout.ron ──▶ holds ──one small change──▶ violates each safety rule
//! ```

use crate::amount::amount;
use crate::pattern::{self, assert_reach, check_seeds, scenario, violates};
use splitbrain::{
    base::{ids::Seed, text::source::SyntaxTree},
    checkers::{CheckResult, Verdict},
    scenario::plan::Plan,
};

fn repair_seeds() -> u64 {
    amount(2, 20)
}

fn checkout_seeds() -> u64 {
    amount(2, 20)
}

/// The number of seeds in which a failing scenario must fail every time.
const FAILING_SEEDS: u64 = 5;
/// The number of seeds within which a change to the checkout must cause its violation.
const SEARCH_SEEDS_MAX: u64 = 500;

/// A path in a scenario and its new value, as for `--set`.
type Override = (&'static str, &'static str);

const NO_FAULTS: Override = ("faults", "[]");

struct Incident {
    name: &'static str,
    property: &'static str,
    /// A part of the witness.
    witness: &'static str,
    /// A rule that the stated cause violates.
    cause: &'static str,
    /// Each of these alone prevents the failure.
    prevented_by: &'static [Override],
}

const INCIDENTS: [Incident; 37] = [
    Incident {
        name: "dual_write",
        property: "end_to_end.events_delivered",
        witness: "warehouse had not consumed it",
        cause: r#"LeadsTo(after: "orders.inserted", any_of: "orders.OrderPlaced", per: "order")"#,
        prevented_by: &[NO_FAULTS],
    },
    Incident {
        name: "lost_slot",
        property: "end_to_end.events_delivered",
        witness: "search had not consumed it",
        cause: r#"Never(event: "cdc.gap")"#,
        prevented_by: &[("faults.failover", "None")],
    },
    Incident {
        name: "unclean_election",
        property: "end_to_end.events_delivered",
        witness: "warehouse had not consumed it",
        cause: r#"LeadsTo(after: "orders.OrderPlaced", any_of: "picked", per: "order")"#,
        prevented_by: &[("faults.follower", "None"), ("faults.leader", "None")],
    },
    Incident {
        name: "paused_consumer",
        property: "rules.never_older",
        witness: "offers.updated (source_version 5)",
        cause: r#"AtMostOnce(event: "shop.PriceChanged.started", per: "version")"#,
        prevented_by: &[NO_FAULTS, ("protocol.services.shop.consumer.session_timeout", "\"10s\"")],
    },
    Incident {
        name: "expired_offsets",
        property: "end_to_end.events_delivered",
        witness: "billing had not consumed it",
        cause: r#"LeadsTo(after: "orders.OrderPlaced", any_of: "invoiced", per: "order")"#,
        prevented_by: &[NO_FAULTS, ("protocol.brokers.kafka.offset_retention", "\"1h\"")],
    },
    Incident {
        name: "connector_restart",
        property: "rules.credited_once",
        witness: " and accounts.updated",
        cause: r#"AtMostOnce(event: "orders.OrderPlaced", per: "order")"#,
        prevented_by: &[NO_FAULTS],
    },
    Incident {
        name: "restored_database",
        property: "end_to_end.views_match",
        witness: "the view price_list returns",
        cause: r#"Never(event: "price_list.ignored")"#,
        prevented_by: &[("protocol.databases.catalog_db.restore", "None")],
    },
    Incident {
        name: "stale_cache",
        property: "rules.new_price_is_served",
        witness: "price 80",
        cause: r#"AtMostOnce(event: (name: "redis.filled", where: {"price": Is(100)}))"#,
        prevented_by: &[NO_FAULTS],
    },
    Incident {
        name: "expired_lease",
        property: "rules.numbers_are_unique",
        witness: " and counters.updated",
        cause: r#"Increasing(event: "counters.updated", field: "token")"#,
        prevented_by: &[NO_FAULTS, ("protocol.leases.locks.ttl", "\"10s\"")],
    },
    Incident {
        name: "fallback_provider",
        property: "rules.charged_once",
        witness: " and backup_psp.charge",
        cause: r#"Exclusive(events: ["psp.charge", "backup_psp.charge"], per: "order")"#,
        prevented_by: &[NO_FAULTS],
    },
    Incident {
        name: "exhausted_workers",
        property: "rules.checkout_is_available",
        witness: "shop.checkout.rejected",
        cause: r#"AtMostOnce(event: "recommender.suggest.started", per: "request")"#,
        prevented_by: &[NO_FAULTS, ("protocol.services.shop.calls.attempts_max", "1")],
    },
    Incident {
        name: "lost_deposit",
        property: "rules.deposits_add_up",
        witness: "deposited",
        cause: r#"Increasing(event: "accounts.updated", field: "balance", strictly: true)"#,
        prevented_by: &[("workload[0][0].clients", "1")],
    },
    Incident {
        name: "check_then_insert",
        property: "rules.one_user_per_email",
        witness: "@example.com",
        cause: r#"AtMostOnce(event: "users.inserted", per: "email")"#,
        prevented_by: &[("protocol.databases.db.isolation", "Serializable")],
    },
    Incident {
        name: "write_skew",
        property: "rules.shift_is_covered",
        witness: "shift",
        cause: r#"AtMostOnce(event: "rota.updated", per: "shift")"#,
        prevented_by: &[("workload[0][1].from", "\"1s\"")],
    },
    Incident {
        name: "opposite_transfers",
        property: "rules.transfers_succeed",
        witness: "bank.transfer.started",
        cause: r#"Never(event: (name: "bank.transfer.failed", where: {"sqlstate": Is("40P01")}))"#,
        prevented_by: &[("workload[0][1].from", "\"1s\"")],
    },
    Incident {
        name: "contended_row",
        property: "rules.purchases_succeed",
        witness: "shop.buy.started",
        cause: r#"Never(event: (name: "shop.buy.failed", where: {"reason": Is("too_many_attempts")}))"#,
        prevented_by: &[("workload[0][0].clients", "1")],
    },
    Incident {
        name: "job_table",
        property: "rules.sent_once",
        witness: " and mailer.send",
        cause: r#"AtMostOnce(event: "jobs.updated", per: "id")"#,
        prevented_by: &[("protocol.services.worker.instances", "1")],
    },
    Incident {
        name: "outbox_cursor",
        property: "rules.orders_are_picked",
        witness: "returned the row (id ",
        cause: r#"Increasing(event: "outbox.inserted", field: "id")"#,
        prevented_by: &[("workload[0][1].fields.items", "Is(1)")],
    },
    Incident {
        name: "soft_deleted_name",
        property: "rules.live_names_are_unique",
        witness: "apollo",
        cause: r#"Never(event: (name: "projects.inserted", where: {"id": Is(3)}))"#,
        prevented_by: &[],
    },
    Incident {
        name: "job_before_commit",
        property: "rules.users_are_welcomed",
        witness: "returned the row (id ",
        cause: r#"Precedes(first: "users.inserted", then: "worker.Welcome.started", per: "request")"#,
        prevented_by: &[],
    },
    Incident {
        name: "idle_transaction",
        property: "rules.purchases_are_prompt",
        witness: "shop.buy.started",
        cause: r#"LeadsTo(after: "admin.discount.started", any_of: "items.updated", within: "1s")"#,
        prevented_by: &[NO_FAULTS],
    },
    Incident {
        name: "reconciliation_race",
        property: "rules.charged_orders_are_paid",
        witness: "cancelled",
        cause: r#"AtMostOnce(event: "orders.updated", per: "id")"#,
        prevented_by: &[("workload[0][1].from", "\"1s\"")],
    },
    Incident {
        name: "double_booking",
        property: "rules.never_double_booked",
        witness: "taken 2",
        cause: r#"AtMostOnce(event: "seat_events.Held", per: "seat")"#,
        prevented_by: &[("protocol.databases.db.isolation", "Serial")],
    },
    Incident {
        name: "visibility_timeout",
        property: "rules.mailed_once",
        witness: " and mail.send",
        cause: r#"Never(event: "jobs.expired")"#,
        prevented_by: &[("protocol.queues.jobs", r#"(visibility_timeout: "1min")"#)],
    },
    Incident {
        name: "early_acknowledgement",
        property: "end_to_end.events_delivered",
        witness: "its workers had not consumed it",
        cause: r#"LeadsTo(after: "worker.Invoice.started", any_of: "billing.invoice", per: "order")"#,
        prevented_by: &[NO_FAULTS],
    },
    Incident {
        name: "poll_limit",
        property: "rules.uploaded_once",
        witness: " and cdn.upload",
        cause: r#"Never(event: "encoder.poll_timeout")"#,
        prevented_by: &[("protocol.services.encoder.consumer.max_poll_interval", "None")],
    },
    Incident {
        name: "abandoned_work",
        property: "rules.credited_once",
        witness: " and accounts.updated",
        cause: r#"AtMostOnce(event: "loyalty.Placed.started", per: "order")"#,
        prevented_by: &[("protocol.services.loyalty.consumer.on_revocation", "Finish")],
    },
    Incident {
        name: "missed_truncation",
        property: "rules.later_orders_are_picked",
        witness: "was not followed by picked",
        cause: r#"LeadsTo(after: (name: "orders.Placed", where: {"period": Is("after")}), any_of: "warehouse.Placed.started", per: ["order", "period"])"#,
        prevented_by: &[
            ("faults.follower", "None"),
            ("protocol.services.warehouse.consumer.detects_truncation", "true"),
        ],
    },
    Incident {
        name: "webhook_order",
        property: "rules.plan_is_current",
        witness: "the rule's query returned the row",
        cause: r#"Increasing(event: "shop.subscribed.started", field: "plan", per: "customer")"#,
        prevented_by: &[(
            "protocol.externals.psp.operations.subscribe.webhook",
            r#"(to: "shop.subscribed", delay: Fixed("1s"), duplicates: "0%")"#,
        )],
    },
    Incident {
        name: "early_webhook",
        property: "rules.orders_are_paid",
        witness: "the rule's query returned the row",
        cause: r#"Never(event: (name: "shop.paid.succeeded", where: {"rows": Is(0)}))"#,
        prevented_by: &[(
            "protocol.externals.psp.operations.charge.webhook.delay",
            r#"Fixed("1s")"#,
        )],
    },
    Incident {
        name: "retry_job",
        property: "rules.charged_once",
        witness: " and psp.charge",
        cause: r#"AtMostOnce(event: "billing.retry.started", per: "tick")"#,
        prevented_by: &[("protocol.services.billing.instances", "1")],
    },
    Incident {
        name: "dropped_job",
        property: "end_to_end.events_delivered",
        witness: "Onboard",
        cause: r#"Never(event: (name: "worker.Onboard.failed", where: {"reason": Is("no_handler")}))"#,
        prevented_by: &[("protocol.services.web.deploy.at", r#""10s""#)],
    },
    Incident {
        name: "skewed_lock",
        property: "rules.paid_once",
        witness: " and bank.pay",
        cause: r#"AtMostOnce(event: "batches.updated", per: "next")"#,
        prevented_by: &[NO_FAULTS],
    },
    Incident {
        name: "foreign_key_deadlock",
        property: "rules.no_deadlock",
        witness: "bank.book.failed",
        cause: r#"LeadsTo(after: "bank.book.started", any_of: "bank.book.succeeded", per: "request", within: "1s")"#,
        prevented_by: &[("workload[0][0].clients", "1")],
    },
    Incident {
        name: "batch_upserts",
        property: "rules.no_deadlock",
        witness: "stats.flush.failed",
        cause: r#"LeadsTo(after: "stats.flush.started", any_of: "stats.flush.succeeded", per: "request", within: "1s")"#,
        prevented_by: &[("workload[0][2].fields", r#"{"first": Is(1), "last": Is(3)}"#)],
    },
    Incident {
        name: "serializable_no_retry",
        property: "rules.no_conflict_is_reported",
        witness: "school.enrol.failed",
        cause: r#"Never(event: "school.enrol.failed")"#,
        prevented_by: &[("workload[0][0].clients", "1")],
    },
    Incident {
        name: "exhausted_pool",
        property: "rules.pool_suffices",
        witness: "shop.order.failed",
        cause: r#"Never(event: "shop.price.failed")"#,
        prevented_by: &[("protocol.services.shop.pool.size", "5")],
    },
];

fn load_system(name: &str, overrides: &[(&str, &str)]) -> Plan {
    scenario(&format!("system/{name}"), overrides)
}

/// Returns the message that explains the violation of `property`, or `None` if it is not violated.
fn witness_message(property: &str, results: &[CheckResult]) -> Option<String> {
    let result = results.iter().find(|result| result.property == property)?;
    let Verdict::Violated(witness) = &result.verdict else { return None };
    Some(witness.sentence.clone())
}

/// Runs a seed of the named scenario with `rule` as its only check, and returns whether it fails.
fn violates_rule(name: &str, overrides: &[(&str, &str)], rule: &str, seed: u64) -> bool {
    let checks = format!(r#"[Rules({{"probe": {rule}}})]"#);
    let plan =
        load_system(name, &[overrides, &[("checks", &checks), ("expect", "Holds")]].concat());
    violates("rules.probe", &plan.runner().judge(Seed(seed)).1)
}

/// Returns the name and text of each top-level field of a scenario, except `title`, `protocol` and
/// `expect`, which are the only ones that a bug fix may change.
fn fixed_sections(name: &str) -> Vec<(String, String)> {
    let text = pattern::text(&format!("system/{name}"));
    let root = SyntaxTree::parse(&text).expect("the text is valid RON").root;
    let sections =
        root.fields().iter().map(|field| (field.name(&text), field.value.span.of(&text)));
    sections
        .filter(|(section, _)| !["title", "protocol", "expect"].contains(section))
        .map(|(section, value)| (section.to_owned(), value.to_owned()))
        .collect()
}

/// Asserts that all properties hold, and that more than half of the seeds exercise each.
fn assert_holds(plan: &Plan, seeds: u64) {
    let exercised = check_seeds(plan, seeds).exercised;
    assert!(!exercised.is_empty(), "{} must check at least one property", plan.name);
    let is_enough = exercised.values().all(|count| *count > seeds / 2);
    assert_reach(is_enough, format_args!("{}: {exercised:?}", plan.name));
}

#[test]
fn a_repaired_incident_differs_only_in_its_protocol_section() {
    for Incident { name, .. } in INCIDENTS {
        assert_eq!(fixed_sections(name), fixed_sections(&format!("{name}_repaired")), "{name}");
    }
}

#[test]
#[ignore = "slow"]
fn each_incident_fails_for_its_documented_cause() {
    for Incident { name, property, witness: expected, cause, .. } in INCIDENTS {
        let plan = load_system(name, &[]);
        assert!(
            plan.expect.violations().contains(&property),
            "{name} must expect a violation of {property}"
        );
        for seed in 1..=FAILING_SEEDS {
            let message = witness_message(property, &plan.runner().judge(Seed(seed)).1);
            assert!(
                message.as_ref().is_some_and(|message| message.contains(expected)),
                "{name}@{seed}: {message:?}"
            );
            assert!(violates_rule(name, &[], cause, seed), "{name}@{seed} must violate {cause}");
        }
    }
}

#[test]
#[ignore = "slow"]
fn each_incident_passes_without_its_trigger() {
    for Incident { name, cause, prevented_by, .. } in INCIDENTS {
        for &change in prevented_by {
            check_seeds(&load_system(name, &[change]), FAILING_SEEDS);
            assert!(!violates_rule(name, &[change], cause, 1), "{name} with {change:?}: {cause}");
        }
    }
}

#[test]
#[ignore = "slow"]
fn each_repaired_incident_passes_its_checks() {
    for Incident { name, .. } in INCIDENTS {
        assert_holds(&load_system(&format!("{name}_repaired"), &[]), repair_seeds());
    }
}

#[test]
#[ignore = "slow"]
fn random_requests_find_the_three_bugs_of_the_event_driven_shop() {
    let plan = load_system("event_driven_shop", &[]);
    let results = plan.runner().judge(Seed(1)).1;
    for rule in ["never_oversold", "cancelled_is_not_charged", "cancelled_stays_cancelled"] {
        assert!(violates(&format!("rules.{rule}"), &results), "{rule}: {results:?}");
    }
}

#[test]
fn six_kinds_of_view_match_their_event_streams_under_crashes() {
    assert_holds(&load_system("event_sourced", &[]), repair_seeds());
}

#[test]
#[ignore = "slow"]
fn each_small_failing_example_passes_after_one_setting_is_changed() {
    for (name, path, value) in [
        ("view_key_value", "protocol.views.price_list.ordering", "Version"),
        ("view_document", "protocol.views.order_page.join.resolve", "OnRead"),
        ("view_wide_column", "protocol.views.statements.cluster_by", "\"payment\""),
        ("view_search", "protocol.views.search.refresh", "\"50ms\""),
        ("view_time_series", "protocol.views.revenue.on_duplicate", "Ignore"),
        ("view_graph", "protocol.views.invitations.on_missing_vertex", "Create"),
        ("unforced_commit", "ablate", "[]"),
        ("tutorial_5", "protocol.databases.orders_db.replication", "SemiSynchronous"),
    ] {
        let (plan, repaired) = (load_system(name, &[]), load_system(name, &[(path, value)]));
        let results = plan.runner().judge(Seed(1)).1;
        assert!(results.iter().any(pattern::is_violated), "{name} must fail before its repair");
        check_seeds(&repaired, 20);
    }
}

#[test]
fn the_checkout_system_passes_with_every_rule_exercised() {
    let seeds = checkout_seeds();
    check_seeds(&load_system("checkout", &[]), seeds).assert_exercised(13, seeds / 2);
}

#[test]
#[ignore = "slow"]
fn asynchronous_replication_charges_for_an_order_that_no_longer_exists() {
    let asynchronous = [("protocol.databases.orders_db.replication", "Asynchronous")];
    let plan = load_system("checkout", &asynchronous);
    let mut runner = plan.runner();
    let is_charged_for_lost_order = |seed| {
        let message = witness_message("end_to_end.no_orphans", &runner.judge(Seed(seed)).1);
        let lost_order = message.as_ref().and_then(|message| {
            let row = message.split_once("the write of orders (order ")?.1.split_once(')')?.0;
            row.split(' ').next().filter(|_| row.contains("status placed"))
        });
        lost_order.is_some_and(|order| {
            let uncharged =
                format!(r#"Never(event: (name: "psp.charge", where: {{"order": Is({order})}}))"#);
            violates_rule("checkout", &asynchronous, &uncharged, seed)
        })
    };
    assert!((1..=SEARCH_SEEDS_MAX).any(is_charged_for_lost_order));
}

#[test]
#[ignore = "slow"]
fn each_checkout_safety_rule_is_violated_by_some_small_configuration_change() {
    const NO_REFUND: Override = ("protocol.services.shop.handlers[1].do[0].steps[1].undo", "None");
    const NO_PIVOT: Override = ("protocol.services.shop.handlers[1].do[0].steps[2].pivot", "false");
    const SHIP_EARLY: Override =
        ("protocol.services.shop.handlers[1].do[0].steps[2].parallel", "true");
    let changes: [(&str, &[Override]); 7] = [
        ("rules.charged_once", &[("protocol.externals.psp.idempotency_keys", "None")]),
        ("rules.paid_before_shipped", &[NO_PIVOT, SHIP_EARLY]),
        ("rules.shipped_or_refunded", &[NO_REFUND]),
        ("rules.not_both", &[NO_PIVOT]),
        ("rules.never_oversold", &[("protocol.services.inventory.handlers[0].do[0].min", "None")]),
        ("rules.versions_grow", &[("protocol.views.order_status.rebuild_at", "\"20s\"")]),
        ("rules.books_balance", &[NO_REFUND]),
    ];
    for (property, overrides) in changes {
        let plan = load_system("checkout", overrides);
        let mut runner = plan.runner();
        let is_violated =
            (1..=SEARCH_SEEDS_MAX).any(|seed| violates(property, &runner.judge(Seed(seed)).1));
        assert!(is_violated, "{property} must be violated with {overrides:?}");
    }
}

#[test]
#[ignore = "slow"]
fn the_booking_system_passes_with_every_rule_exercised() {
    check_seeds(&load_system("booking", &[]), 100).assert_exercised(13, 0);
}
