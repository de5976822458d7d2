//! Shrinking leaves only the requests and faults that a failure needs.
//!
//! ```text
//!   timers only · a race · a queue of other requests · a fault at a send ──shrink──▶ a known size
//! ```

use splitbrain::{
    base::{ids::Seed, text::source::EditedText},
    engine::sim::cancel::set_stop_check,
    scenario::{load::load, plan::Plan, registry::Registry, write::Draft},
    search::shrink::{CapturedRun, ShrinkContext, ShrinkResult, shrink},
};
use std::{
    cell::Cell,
    panic::{AssertUnwindSafe, catch_unwind},
};

/// Two instances run the same job. No client is involved.
const TIMERS: &str = r#"Scenario(
    title: "A retry job runs on every instance",
    protocol: System(
        databases: {"db": (tables: {"received": (key: "message", initial: {"status": "failed"})})},
        services: {"app": (instances: 2, database: "db", handlers: [
            (on: Timer(name: "retry", every: "500ms", until: "2s"), do: [
                Set({"message": "$tick"}),
                Require(table: "received", field: "status", is: Is("failed")),
                Compute(Uniform("50ms", "300ms")),
                Emit("consumed"),
                Update("received", {"status": "succeeded"}),
            ]),
        ])},
    ),
    workload: Calls([]),
    checks: [Rules({"once": AtMostOnce(event: "consumed", per: "message")})],
    run: (for: "3s"),
)"#;

/// Each checkout races with its own webhook, in a minority of the random delays.
const RACE: &str = r#"Scenario(
    title: "A webhook races with the checkout",
    protocol: System(
        databases: {"db": (tables: {
            "orders": (key: "order", initial: {"status": "pending"}),
            "stock": (key: "item", initial: {"free": 100}),
        })},
        services: {
            "psp": (handlers: [(on: Request("charge"), do: [Reply, Compute(Uniform("1ms", "200ms")), Call(to: "shop.complete")])]),
            "shop": (instances: 2, database: "db", handlers: [
                (on: Request("checkout"), do: [Call(to: "psp.charge"), Call(to: "shop.complete")]),
                (on: Request("complete"), do: [
                    Require(table: "orders", field: "status", is: Is("pending")),
                    Compute(Uniform("5ms", "50ms")),
                    Update("orders", {"status": "processing"}),
                    Add(table: "stock", field: "free", by: -1),
                ]),
            ]),
        },
    ),
    workload: Calls([(to: "shop.checkout", rate: "5/s", until: "3s", fields: {"order": Unique, "item": Is(1)})]),
    checks: [Rules({"once": AtMostOnce(event: "stock.updated", per: "order")})],
    run: (for: "8s", quiet_tail: "4s"),
)"#;

/// One worker handles the orders in turn, so the earlier ones delay order 4 until its cancellation.
const QUEUE: &str = r#"Scenario(
    title: "A cancellation arrives between the check and the charge",
    protocol: System(
        databases: {"db": (tables: {"orders": (key: "order", initial: {"status": "open"})})},
        queues: {"jobs": (order: Arrival)},
        services: {
            "shop": (database: "db", handlers: [
                (on: Request("create"), do: [Enqueue(queue: "jobs", job: "Charge")]),
                (on: Request("cancel"), do: [Update("orders", {"status": "cancelled"})]),
            ]),
            "worker": (workers: 1, database: "db", handlers: [(on: Job("jobs", "Charge"), do: [
                Compute(Fixed("600ms")),
                Require(table: "orders", field: "status", is: Is("open")),
                Compute(Fixed("300ms")),
                Require(table: "orders", field: "status", is: Is("cancelled")),
                Emit("charged_after_cancellation"),
            ])]),
        },
    ),
    workload: Calls([
        (to: "shop.create", think: "100ms", operations_max: 4, fields: {"order": Sequence}),
        (to: "shop.cancel", think: "1s", from: "3500ms", operations_max: 1, fields: {"order": Is(4)}),
    ]),
    checks: [Rules({"not_charged": Never(event: "charged_after_cancellation")})],
    run: (for: "5s"),
)"#;

/// Runs `work`, and returns an error if it panics.
fn catch(work: &mut dyn FnMut()) -> Result<(), String> {
    catch_unwind(AssertUnwindSafe(work)).map_err(|_| "stopped".to_owned())
}

fn plan(text: &str) -> Plan {
    load(&Registry::built_in(), "scenario", &EditedText::new(text))
        .unwrap_or_else(|error| panic!("{:?}\n{text}", error.mistakes))
}

/// Calls `prepare`, then shrinks the first failure of seed 1. Asserts that the shrunk scenario
/// still fails after it is serialized and reloaded.
fn shrink_after(text: &str, runs_max: u32, prepare: impl FnOnce()) -> ShrinkResult {
    let (original, registry) = (plan(text), &Registry::built_in());
    let target = CapturedRun::of(&original, Seed(1), &catch).fingerprints().remove(0);
    prepare();
    let result =
        shrink(ShrinkContext { registry, catch: &catch, runs_max }, &original, Seed(1), &target);
    set_stop_check(None);
    let result = result.expect("the failure can be shrunk");
    let text = result.draft.text();
    assert!(CapturedRun::of(&plan(&text), Seed(9), &catch).fails_with(&target), "{text}");
    result
}

fn shrink_fully(text: &str) -> Draft {
    let result = shrink_after(text, 5_000, || {});
    assert!(!result.cut_short);
    result.draft
}

/// Returns the numbers of faults and of requests.
fn size(draft: &Draft) -> (usize, usize) {
    (draft.faults.len(), draft.operations.len())
}

#[test]
fn shrinking_keeps_a_message_triggered_crash_as_a_fault_rule() {
    let draft = shrink_fully(
        r#"Scenario(
            title: "The coordinator crashes at a vote",
            protocol: TwoPhaseCommit(),
            workload: Transfers(clients: 1, rate: "20/s", accounts: 9, until: "500ms"),
            faults: [(id: "f", when: EachMessage(chance: "30%", label: "Yes"), do: Crash(node: Node("c"), down: "2s"))],
            checks: [NoBlocking(limit: "1s")],
            run: (for: "6s", quiet_tail: "3s"),
        )"#,
    );
    assert_eq!(size(&draft), (1, 1), "{}", draft.text());
}

#[test]
#[ignore = "slow"]
fn a_failure_caused_only_by_timers_shrinks_to_zero_requests() {
    assert_eq!(size(&shrink_fully(TIMERS)), (0, 0));
}

#[test]
#[ignore = "slow"]
fn a_race_that_any_request_can_trigger_shrinks_to_one_request() {
    let draft = shrink_fully(RACE);
    assert_eq!(size(&draft), (0, 1), "{}", draft.text());
}

#[test]
#[ignore = "slow"]
fn shrinking_removes_requests_that_only_add_delay_and_keeps_request_fields() {
    let text = shrink_fully(QUEUE).text();
    let calls: Vec<&str> =
        text.lines().filter_map(|line| Some(line.split_once(" op: ")?.1)).collect();
    let expected = [
        r#"1, node: "gateway", ask: Call(to: "shop.create", fields: {"order": 4})),"#,
        r#"2, node: "gateway", ask: Call(to: "shop.cancel", fields: {"order": 4})),"#,
    ];
    assert_eq!(calls, expected, "{text}");
}

#[test]
#[ignore = "slow"]
fn interrupting_shrinking_at_any_point_leaves_a_failing_scenario() {
    std::thread_local!(static POLLS_LEFT: Cell<u32> = const { Cell::new(0) });
    // Each run is long enough to poll for the request.
    let text = TIMERS.replace(r#"every: "500ms""#, r#"every: "4ms""#);
    for polls in 0..25 {
        POLLS_LEFT.set(polls);
        let stop =
            || set_stop_check(Some(|| POLLS_LEFT.replace(POLLS_LEFT.get().saturating_sub(1)) == 0));
        assert!(shrink_after(&text, 1, stop).cut_short);
    }
}
