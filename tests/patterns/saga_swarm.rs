//! Orchestrated sagas: the swarm.
//!
//! ```text
//!   swarm.ron × settings × seeds ──▶ S1–S6 and balances hold, exercised, fault classes effective
//! ```

use crate::pattern::{Pattern, check_seeds, swarm_seeds};

const SAGAS: Pattern = Pattern { folder: "saga_orchestration" };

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
