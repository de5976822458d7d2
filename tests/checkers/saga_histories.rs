//! Sagas produce exactly the histories of an independent enumeration.
//!
//! ```text
//!   sagas/complete.rs   a recursion over plans: all complete histories of one saga, and of two
//!   here                seeds under wide latencies, until each of them was seen, and no other
//! ```
//!
//! A history is the effects at the resources, in global order. It does not show which step failed,
//! so histories that differ only in that count once. Only a lack of seeds can make the observed set
//! smaller than the enumeration, so the number of seeds is a limit that fails the test, not a
//! sample.

use super::sagas::{
    complete,
    heard::SagaObserver,
    naive::{Effect, EffectKind},
};
use splitbrain::{
    base::{ids::Seed, text::source::EditedText},
    scenario::{load::load, plan::Plan, registry::Registry},
};
use std::collections::BTreeSet;

const SEEDS_MAX: u64 = 400_000;

/// A sortable effect: its saga, whether it is a compensation, and its step.
type Line = (u64, bool, u16);

/// Converts a saga's action to the tuple `(saga, is_compensation, step)`.
fn to_line((saga, (kind, step)): (u64, Effect)) -> Line {
    (saga, kind == EffectKind::Undo, step)
}

/// Returns the RON list of `steps` saga steps that run in sequence, each with the fields `extra`.
fn sequential_steps(steps: usize, extra: &str) -> String {
    let one = |k: usize| match k {
        0 => format!(r#"(name: "s0"{extra})"#),
        k => format!(r#"(name: "s{k}"{extra}, after: ["s{}"])"#, k - 1),
    };
    format!("[{}]", (0..steps).map(one).collect::<Vec<_>>().join(", "))
}

/// Loads a scenario in which `orders` sagas start at once, with random latency and no message loss.
fn concurrent_orders(protocol: &str, orders: u64) -> Plan {
    let order =
        |n: u64| format!(r#"(at: "1ms", client: {n}, ask: Own(kind: 1, key: 0, value: 1))"#);
    let orders: Vec<String> = (1..=orders).map(order).collect();
    let text = format!(
        r#"Scenario(
            title: "every history",
            protocol: {protocol},
            network: (
                latency: LogUniform("100us", "60ms"),
                client: (latency: LogUniform("100us", "2s")),
            ),
            disk: (force: Fixed("10us")),
            workload: Requests([{}]),
            patience: "100s",
            checks: [Saga],
            run: (for: "30s", quiet_tail: "20s"),
        )"#,
        orders.join(", ")
    );
    load(&Registry::built_in(), "every history", &EditedText::new(text))
        .expect("the scenario is valid")
}

fn orchestration_plan(steps: &str, orders: u64) -> Plan {
    let patient = r#"call: (timeout: "20s"), compensation: (timeout: "20s")"#;
    concurrent_orders(
        &format!(r#"SagaOrchestration(steps: {steps}, refuse: Chance("50%"), {patient})"#),
        orders,
    )
}

/// Runs seeds until every expected history has occurred; any other history fails the test.
fn assert_exact_histories(plan: &Plan, expected: &BTreeSet<Vec<Line>>) {
    let mut runner = plan.runner();
    let mut seen = BTreeSet::new();
    for seed in 1..=SEEDS_MAX {
        let mut observer = SagaObserver::default();
        let results = runner.judged_before(Seed(seed), &mut observer);
        let first = observer.ends.iter().map(|(saga, _)| *saga).min().expect("some saga ended");
        let history: Vec<Line> = observer
            .effects
            .iter()
            .map(|&(saga, effect)| to_line((saga - first, effect)))
            .collect();
        assert!(
            expected.contains(&history),
            "seed {seed} has the unexpected history {history:?}: {results:?}"
        );
        seen.insert(history);
        if seen.len() == expected.len() {
            println!("{} histories, all seen by seed {seed}", seen.len());
            return;
        }
    }
    let missing: Vec<_> = expected.difference(&seen).collect();
    panic!("{} of {} histories never occurred: {missing:?}", missing.len(), expected.len());
}

fn single_saga_histories(histories: &[Vec<Effect>]) -> BTreeSet<Vec<Line>> {
    let lines =
        |history: &Vec<Effect>| history.iter().map(|&effect| to_line((0, effect))).collect();
    histories.iter().map(lines).collect()
}

/// Returns all interleavings of two sagas that each follow one of `histories`, omitting end events.
fn two_saga_histories(histories: &[Vec<Effect>]) -> BTreeSet<Vec<Line>> {
    let mut all = BTreeSet::new();
    complete::two_interleaved(histories, |history| {
        let effects = history.iter().filter_map(|&(saga, event)| match event {
            complete::Event::Effect(effect) => Some(to_line((saga, effect))),
            complete::Event::End(_) => None,
        });
        all.insert(effects.collect());
    });
    all
}

#[test]
fn an_orchestrated_saga_produces_every_valid_history_and_no_other() {
    for steps in 1..=4 {
        let histories = complete::of_chain(steps);
        let expected = single_saga_histories(&histories);
        assert_eq!(expected.len(), steps + 1, "one history succeeds, and one fails at each step");
        assert_exact_histories(
            &orchestration_plan(&sequential_steps(steps, ", service: Order"), 1),
            &expected,
        );
    }
    let diamond = r#"[(name: "a", service: Order), (name: "b", service: Inventory, after: ["a"]),
        (name: "c", service: Payment, after: ["a"])]"#;
    let expected = single_saga_histories(&complete::histories(&[0b000, 0b001, 0b001]));
    assert_eq!(
        expected.len(),
        6,
        "two of seven histories differ only in the step that failed first"
    );
    assert_exact_histories(&orchestration_plan(diamond, 1), &expected);
}

#[test]
#[ignore = "slow"]
fn two_orchestrated_sagas_produce_every_valid_interleaving_and_no_other() {
    let steps = r#"[(name: "a", service: Order), (name: "b", service: Payment, after: ["a"])]"#;
    let expected = two_saga_histories(&complete::of_chain(2));
    // With 0, 2 or 2 effects each: the sum of C(a + b, a) over all pairs.
    assert_eq!(expected.len(), 1 + 4 + 4 * 6);
    assert_exact_histories(&orchestration_plan(steps, 2), &expected);
}

/// Returns the possible histories of a choreographed saga of `steps` sequential steps. The empty
/// history is excluded, because the first step cannot fail.
fn choreography_histories(steps: usize) -> Vec<Vec<Effect>> {
    complete::of_chain(steps).into_iter().filter(|history| !history.is_empty()).collect()
}

fn choreography_plan(steps: usize, orders: u64) -> Plan {
    let mut plan = sequential_steps(steps, "");
    plan.truncate(plan.len() - 2);
    plan += ", kind: Pivot)]";
    // In one partition the events of two sagas would keep their order.
    let broker = "broker: (partitions: 2)";
    concurrent_orders(
        &format!(r#"SagaChoreography(steps: {plan}, refuse: Chance("50%"), {broker})"#),
        orders,
    )
}

#[test]
#[ignore = "slow"]
fn a_choreographed_saga_produces_every_valid_history_and_no_other() {
    for steps in 2..=4 {
        let expected = single_saga_histories(&choreography_histories(steps));
        assert_eq!(
            expected.len(),
            steps,
            "one history succeeds, and one fails at each step but the first"
        );
        assert_exact_histories(&choreography_plan(steps, 1), &expected);
    }
}

#[test]
#[ignore = "slow"]
fn two_choreographed_sagas_produce_every_valid_interleaving_and_no_other() {
    let expected = two_saga_histories(&choreography_histories(2));
    assert_eq!(expected.len(), 4 * 6);
    assert_exact_histories(&choreography_plan(2, 2), &expected);
}
