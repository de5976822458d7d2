//! External APIs: Stripe's idempotency keys, state that operations read, and webhooks.
//!
//! ```text
//!   shop.run ──Call──▶ psp ──webhook──▶ shop.paid ──▶ "charge, paid.started, paid.succeeded"
//! ```

use super::audited::outcome::Outcome;
use crate::pattern::plan;
use splitbrain::{base::ids::Seed, checkers::Verdict};

const CHARGE: &str = r#"Call(to: "psp.charge", idempotency_key: "order")"#;

/// Runs one request against a simulated payment provider. Returns the resulting events as text, and
/// the verdict of the `events_delivered` property.
fn run(
    api_settings: &str,
    charge_settings: &str,
    [actions, on_webhook]: [&str; 2],
    faults: &str,
) -> (String, Verdict) {
    let text = format!(
        r#"Scenario(title: "Provider", protocol: System(databases: {{"db": ()}},
            externals: {{"psp": (operations: {{"charge": ({charge_settings}), "refund": (undoes: "charge", per: "order"),
                "status": (reads: "charge", per: "order")}}, {api_settings})}},
            services: {{"shop": (database: "db", handlers: [
                (on: Request("run"), do: [{actions}]), (on: Request("paid"), do: [{on_webhook}])])}}),
        workload: Requests([(at: "0s", ask: Call(to: "shop.run", fields: {{"order": 1, "other": 2, "amount": 5}}))]),
        faults: [{faults}], checks: [EndToEnd(only: ["events_delivered"])], run: (for: "30s", quiet_tail: "26s"))"#
    );
    let (mut results, outcome) = Outcome::of(&plan("provider", &text, &[]), Seed(1));
    let events = outcome.events.iter().filter(|recorded| {
        !recorded.name.ends_with(".started") && recorded.name != "shop.run.succeeded"
    });
    let lines = events.map(|event| {
        let name = event.name.split_once('.').map_or(event.name.as_str(), |(_, rest)| rest);
        event.fields["reason"].as_str().map_or(name.to_owned(), |reason| format!("{name} {reason}"))
    });
    (lines.collect::<Vec<_>>().join(", "), results.remove(0).verdict)
}

fn run_events(api_settings: &str, actions: &[&str]) -> String {
    let charge = if api_settings.is_empty() { "" } else { r#"parameters: ["amount"]"# };
    run(api_settings, charge, [&actions.join(", "), ""], "").0
}

#[test]
fn stripe_rejects_an_idempotency_key_reused_with_other_operations_or_parameters() {
    const STRIPE: &str = "preset: Stripe";
    let refund = |key: &str| format!(r#"Call(to: "psp.refund", idempotency_key: "{key}")"#);
    assert_eq!(run_events(STRIPE, &[CHARGE, CHARGE, &refund("other")]), "charge, refund");
    assert_eq!(
        run_events(r#"idempotency_keys: "1h""#, &[CHARGE, &refund("order")]),
        "charge, refund"
    );
    let error = |call: &str| {
        format!("charge, {call}.refused idempotency_error, run.refused idempotency_error")
    };
    assert_eq!(run_events(STRIPE, &[CHARGE, &refund("order")]), error("refund"));
    assert_eq!(run_events(STRIPE, &[CHARGE, r#"Set({"amount": 6})"#, CHARGE]), error("charge"));
}

#[test]
fn a_refund_before_its_charge_blocks_the_charge_unless_stripe_refuses_it() {
    let actions = [r#"Call(to: "psp.refund")"#, CHARGE];
    assert_eq!(run_events("", &actions), "charge.refused undone, run.refused undone");
    let refused = "refund.refused resource_missing, run.refused resource_missing";
    assert_eq!(run_events("preset: Stripe", &actions), refused);
    assert_eq!(
        run_events(r#"idempotency_keys: "1h", undo_blocks_late_call: false"#, &actions),
        "charge"
    );
}

#[test]
fn a_saga_refund_at_stripe_succeeds_with_a_separate_idempotency_key() {
    let saga = r#"Saga(steps: [
        (call: "psp.charge", undo: "psp.refund", idempotency_key: "order", undo_idempotency_key: "other"),
        (call: "shop.paid")])"#;
    let (events, _) = run("preset: Stripe", "", [saga, r#"Refuse("no")"#], "");
    assert_eq!(events, "charge, paid.refused no, refund, run.saga.undone");
}

#[test]
fn a_provider_status_call_returns_the_latest_effect_and_whether_it_was_undone() {
    let status = r#"Set({"amount": 0}), Call(to: "psp.status"),
        If(when: "$amount = 5 AND NOT $undone", then: [Emit("is.paid")], else: [Emit("is.refunded")])"#;
    assert_eq!(run_events("", &[status]), "run.refused not_found");
    let actions = [CHARGE, status, r#"Call(to: "psp.refund")"#, status];
    assert_eq!(run_events("", &actions), "charge, paid, refund, refunded");
}

#[test]
fn a_webhook_is_duplicated_retried_and_abandoned_as_configured() {
    let deliver = |settings: &str, handler: &str, faults: &str| {
        let webhook = format!(r#"webhook: (to: "shop.paid", delay: Fixed("1s"), {settings})"#);
        run("", &webhook, [CHARGE, handler], faults)
    };
    let (once, fail) = (r#"duplicates: "0%""#, r#"Fail("bug")"#);
    let delivered = ("charge, charge.webhook, paid.succeeded".to_owned(), Verdict::Holds);
    assert_eq!(deliver(once, "", ""), delivered);
    for node in ["shop1", "psp1"] {
        let outage = format!(
            r#"(id: "outage", when: At("500ms"), do: Crash(node: Node("{node}"), down: "1s"))"#
        );
        assert_eq!(
            deliver(&format!(r#"{once}, calls: (timeout: "50ms")"#), "", &outage),
            delivered,
            "{node}"
        );
    }
    assert_eq!(deliver(r#"duplicates: "100%""#, "", "").0.matches("paid.succeeded").count(), 2);
    let (events, verdict) = deliver(&format!("{once}, calls: (attempts_max: 2)"), fail, "");
    assert!(
        events.ends_with("paid.failed bug, paid.failed bug, charge.webhook_dropped"),
        "{events}"
    );
    assert!(matches!(verdict, Verdict::Violated(_)), "{verdict:?}");
    assert!(matches!(deliver(once, fail, "").1, Verdict::Unknown(_)));
}
