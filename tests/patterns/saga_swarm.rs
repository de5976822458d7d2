//! Orchestrated sagas: the swarm and the required steps.
//!
//! ```text
//!   swarm.ron × settings × seeds ──▶ S1–S6 and balances hold, exercised, fault classes effective
//!   a scenario per step × seeds, the step omitted ──▶ its property is violated
//! ```
//!
//! Each omitted step has a control run: the same seeds must hold with the step kept.

use crate::pattern::{Pattern, check_seeds, swarm_seeds};

const SAGAS: Pattern = Pattern { folder: "saga_orchestration", protocol: "SagaOrchestration" };

#[test]
#[ignore = "slow"]
fn every_saga_completes_or_is_compensated_under_random_faults() {
    let seeds = swarm_seeds();
    let held = check_seeds(&SAGAS.scenario("swarm", &[]), seeds);
    held.assert_exercised(9, seeds * 9 / 10).assert_effective(7, seeds / 20);
}

const KEPT: &str = r#"[
    (name: "wish", service: Order, kind: Kept),
    (name: "goods", service: Inventory, after: ["wish"]),
    (name: "money", service: Payment, after: ["wish"], kind: Kept),
    (name: "box", service: Shipping, after: ["goods"]),
    (name: "parcel", service: Shipping, after: ["box", "money"], kind: Pivot),
    (name: "letter", service: Notification, after: ["parcel"], kind: Retriable),
]"#;

const NESTED: &str = r#"[
    (name: "order", service: Order),
    (name: "fulfilment", after: ["order"], steps: [
        (name: "left", service: Inventory),
        (name: "right", service: Payment),
        (name: "box", service: Shipping, after: ["left", "right"]),
    ]),
    (name: "letter", service: Notification, after: ["fulfilment"]),
]"#;

#[test]
fn alternative_orchestration_settings_tolerate_random_faults() {
    let breaker = r#"(timeout: "30ms", attempts_max: 3, breaker: On(failures: 3, window: "300ms", open_for: "60ms", probes: 1))"#;
    let settings: [&[(&str, &str)]; 6] = [
        &[("protocol.recovery", "Forward")],
        &[("protocol.recovery", "Partial"), ("protocol.steps", KEPT)],
        &[("protocol.after_crash", "Compensate")],
        &[("protocol.lock", "Semantic")],
        &[("protocol.steps", NESTED), ("protocol.saga_timeout", "\"60ms\"")],
        &[("protocol.call", breaker)],
    ];
    for overrides in settings {
        println!("{overrides:?}");
        check_seeds(&SAGAS.scenario("swarm", overrides), swarm_seeds() / 10).assert_exercised(9, 0);
    }
}

/// Returns the name of a scenario that fails when this protocol step is disabled.
fn ablation_scenario(step: &str) -> &'static str {
    match step {
        "HoldSemanticLock" => "semantic_lock",
        "ReleaseLock" => "lock_is_given_back",
        "ForceEnd" => "compensate_after_crash",
        "KeepUnanswered" => "partial_keeps_what_answers_late",
        _ => "swarm",
    }
}

#[test]
#[ignore = "slow"]
fn omitting_any_protocol_step_violates_the_property_it_guards() {
    SAGAS.assert_every_step_is_necessary(ablation_scenario);
}
