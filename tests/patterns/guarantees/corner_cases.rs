//! Runs in which a guarantee depends on a rarely taken path of its protocol.
//!
//! ```text
//!   split votes · a clock set back · a late subscriber · an abandoned probe · invalid settings
//! ```

use crate::pattern::{check_seeds, plan, scenario};
use splitbrain::{
    base::{ids::Seed, text::source::EditedText},
    engine::{events::operations::OpOutcome, observe::trace::Recording},
    scenario::{load::load, plan::ExpectationResult, registry::Registry},
};

#[test]
fn a_primary_is_elected_after_repeated_split_votes() {
    let plan = scenario("primary_replica/swarm", &[]);
    let results = plan.runner().judge(Seed(12_872)).1;
    assert_eq!(plan.expectation(&results), ExpectationResult::Yes);
}

#[test]
fn an_outbox_relay_takes_over_after_the_clock_is_set_back() {
    let text = r#"Scenario(
        title: "t",
        protocol: Outbox(relays: 2, takeover_after: "200ms"),
        workload: Requests([
            (at: "3200ms", ask: Append(key: 0, value: 1)),
            (at: "3200ms", ask: Append(key: 1, value: 2)),
        ]),
        faults: [
            (id: "gone", when: At("3s"), do: Crash(node: Node("relay"), down: "forever")),
            (id: "back", when: At("3050ms"), do: JumpClock(node: Node("orders"), by: "-3s")),
        ],
        checks: [Publication],
        run: (for: "5s", quiet_tail: "1500ms"),
    )"#;
    assert_eq!(check_seeds(&plan("clock", text, &[]), 5).exercised["publication.no_loss"], 5);
}

#[test]
#[ignore = "slow"]
fn retention_keeps_events_for_a_service_that_subscribes_late() {
    let text = r#"Scenario(
        title: "t",
        protocol: SagaChoreography(broker: (checkpoints: Every(2), retention: Events(0))),
        workload: Orders(clients: 1, rate: "50/s", until: "150ms"),
        faults: [(id: "late", when: At("0s"), do: Cut(groups: [Nodes(["payment"]), Rest], for: "200ms"))],
        checks: [Saga, Progress],
        run: (for: "6s", quiet_tail: "5s"),
    )"#;
    assert_eq!(check_seeds(&plan("late", text, &[]), 5).exercised["saga.termination"], 5);
}

/// The breaker opens at about 50 ms and admits a probe from 100 ms on. The front end abandons the
/// probe at the end of its retry window, before the probe times out.
#[test]
fn an_abandoned_probe_frees_its_slot_in_the_circuit_breaker() {
    let text = r#"Scenario(
        title: "t",
        protocol: IdempotencyKey(servers: 1, retry_for: "140ms", call: (
            timeout: "50ms",
            breaker: On(failures: 1, window: "1s", open_for: "50ms", probes: 1),
        )),
        network: (latency: Fixed("1ms")),
        workload: Requests([
            (at: "1ms", node: "front1", ask: Charge(key: 1, amount: 5)),
            (at: "500ms", node: "front1", ask: Charge(key: 2, amount: 5)),
        ]),
        faults: [(id: "cut", when: At("0s"), do: Cut(groups: [Nodes(["front1"]), Rest], for: "300ms"))],
        checks: [Progress],
        run: (for: "3s"),
    )"#;
    let plan = plan("probe", text, &[]);
    for seed in 1..=20 {
        let history = plan.runner().run(Seed(seed), Recording::HashOnly).history;
        let outcome = history[1].ending.map(|ending| ending.1);
        assert!(matches!(outcome, Some(OpOutcome::Ok(_))), "{outcome:?}");
    }
}

/// Returns the errors of a scenario with this protocol and workload.
fn load_errors(protocol: &str, workload: &str) -> String {
    let text = format!(
        r#"Scenario(title: "t", protocol: {protocol}, workload: {workload}(rate: "5/s"), checks: [Progress], run: (for: "1s"))"#
    );
    let loaded = load(&Registry::built_in(), "t", &EditedText::new(text));
    loaded.err().map(|error| format!("{:?}", error.mistakes)).unwrap_or_default()
}

#[test]
fn a_balance_setting_that_could_overflow_is_rejected() {
    assert_eq!(load_errors("Locking(balance: 1000000000000)", "Transfers"), "");
    assert!(load_errors("Locking(balance: 9223372036854775807)", "Transfers").contains("balance"));
}

#[test]
fn the_call_settings_of_nested_saga_steps_are_validated() {
    let nested = |base: &str| {
        let call = format!(r#"(retry: Exponential(base: "{base}", cap: "1s", jitter: Full))"#);
        let step = format!(r#"(name: "inner", service: Order, call: {call})"#);
        load_errors(
            &format!(r#"SagaOrchestration(steps: [(name: "outer", steps: [{step}])])"#),
            "Orders",
        )
    };
    assert_eq!(nested("1ms"), "");
    assert!(nested("2s").contains("cap"));
}
