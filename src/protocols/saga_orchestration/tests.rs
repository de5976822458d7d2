//! Unit tests of the saga orchestration handlers.
//!
//! ```text
//!   Bench: place, Did, Refused, Do, Undo ──▶ [Force(record), Send(Do | Undo | Did | Undid), Reply]
//! ```
//!
//! They check the order of effects within a handler, which full runs do not show.

use super::*;
use crate::engine::api::test_bench::{Bench, BenchEffect, EffectOf};

type Effect = EffectOf<SagaOrchestration>;

const SAGA: u64 = 1;
const ORDER: Order = Order { customer: 3, item: 2, quantity: 1 };

fn step_id(step: u16) -> StepId {
    StepId { saga: SAGA, step }
}

fn step_request(step: u16) -> StepRequest {
    StepRequest { at: step_id(step), order: ORDER, refusal: RejectionKind::Final }
}

/// Formats the log writes and messages among the effects.
fn format_effects(effects: &[Effect]) -> Vec<String> {
    let one = |effect: &Effect| match effect {
        BenchEffect::Force(step, record) => Some(format!("{step}: {record:?}")),
        BenchEffect::Write(record) => Some(format!("{record:?}")),
        BenchEffect::Send(to, message) => Some(format!("{message:?} to {to}")),
        _ => None,
    };
    effects.iter().filter_map(one).collect()
}

/// Places an order for one unit and returns the orchestrator's effects.
fn place_order(bench: &mut Bench<SagaOrchestration>) -> Vec<String> {
    let place = OrderRequest::Place { customer: 3, item: 2, quantity: 1 };
    format_effects(&bench.request("orchestrator", OpId(SAGA as u32), place.into()))
}

fn deliver(bench: &mut Bench<SagaOrchestration>, from: &str, message: Message) -> Vec<String> {
    format_effects(&bench.message("orchestrator", from, message))
}

#[test]
fn a_call_is_forced_before_it_is_sent() {
    let mut bench = Bench::new(Config::default());
    assert_eq!(
        place_order(&mut bench),
        [
            "LogBeforeCall: saga 1 runs, steps: called, pending, pending, pending, pending",
            "Do(step 0 of saga 1) to order",
        ]
    );
    assert_eq!(
        deliver(&mut bench, "order", Message::Did(step_id(0))),
        [
            "LogBeforeCall: saga 1 runs, steps: done, called, called, pending, pending",
            "Do(step 1 of saga 1) to inventory",
            "Do(step 2 of saga 1) to payment",
        ]
    );
}

#[test]
fn a_rejection_aborts_the_saga_and_compensates_unanswered_calls() {
    let mut bench = Bench::new(Config::default());
    place_order(&mut bench);
    deliver(&mut bench, "order", Message::Did(step_id(0)));
    assert_eq!(
        deliver(&mut bench, "inventory", Message::Refused(step_id(1))),
        [
            "ForceTurn: saga 1 compensates, steps: done, refused, called, pending, pending",
            "Undo(step 2 of saga 1) to payment",
        ]
    );
    assert_eq!(
        deliver(&mut bench, "payment", Message::Undid(step_id(2))),
        [
            "saga 1 compensates, steps: done, refused, undone, pending, pending",
            "Undo(step 0 of saga 1) to order",
        ]
    );
    assert_eq!(
        deliver(&mut bench, "order", Message::Undid(step_id(0))),
        [
            "ForceEnd: saga 1 compensates, steps: undone, refused, undone, pending, pending; compensated"
        ]
    );
}

#[test]
fn a_service_executes_once_and_replies_after_the_force() {
    let mut bench: Bench<SagaOrchestration> = Bench::new(Config::default());
    let mut send = |message| format_effects(&bench.message("payment", "orchestrator", message));
    let did = "Did(step 2 of saga 1) to orchestrator";
    assert_eq!(
        send(Message::Do(step_request(2))),
        [
            "ForceEffect: did step 2 of saga 1; the credit of customer 3 by -5; the revenue from customer 3 by +5",
            did
        ]
    );
    assert_eq!(send(Message::Do(step_request(2))), [did]);
    let undid = "Undid(step 2 of saga 1) to orchestrator";
    assert_eq!(
        send(Message::Undo(step_request(2))),
        [
            "ForceEffect: undid step 2 of saga 1; the credit of customer 3 by +5; the revenue from customer 3 by -5",
            undid
        ]
    );
    assert_eq!(send(Message::Undo(step_request(2))), [undid]);
    assert_eq!(send(Message::Do(step_request(2))), ["Refused(step 2 of saga 1) to orchestrator"]);
}

#[test]
fn a_compensation_that_comes_first_leaves_a_tombstone() {
    let mut bench: Bench<SagaOrchestration> = Bench::new(Config::default());
    let mut send = |message| format_effects(&bench.message("inventory", "orchestrator", message));
    assert_eq!(
        send(Message::Undo(step_request(1))),
        ["ForceEffect: barred step 1 of saga 1", "Undid(step 1 of saga 1) to orchestrator"]
    );
    assert_eq!(send(Message::Do(step_request(1))), ["Refused(step 1 of saga 1) to orchestrator"]);
}

#[test]
fn a_rereading_compensation_does_not_overwrite_concurrent_updates() {
    let config = Config { update: settings::Update::Reread, ..Config::default() };
    let mut bench: Bench<SagaOrchestration> = Bench::new(config);
    let mut send =
        |message| format_effects(&bench.message("inventory", "orchestrator", message)).len();
    let other = StepRequest { at: StepId { saga: 2, step: 1 }, ..step_request(1) };
    assert_eq!((send(Message::Do(step_request(1))), send(Message::Do(other))), (2, 2));
    assert_eq!(
        send(Message::Undo(step_request(1))),
        0,
        "the compensation must not overwrite the other saga's later update"
    );
    assert_eq!(send(Message::Undo(other)), 2);
    assert_eq!(send(Message::Undo(step_request(1))), 2);
}

#[test]
fn invalid_plans_are_rejected_with_reasons() {
    let step = |name: &str, after: &[&str], kind| settings::StepPlan {
        name: name.to_owned(),
        service: settings::Service::Order,
        action: None,
        instead_of: None,
        after: after.iter().map(|&name| name.to_owned()).collect(),
        kind,
        call: None,
        steps: Vec::new(),
    };
    let error_count = |steps: &[settings::StepPlan]| {
        let config = Config { steps: steps.to_vec(), ..Config::default() };
        SagaOrchestration::validate(&config).len()
    };
    let first = step("first", &[], StepKind::Compensable);
    let pivot = step("pivot", &["first"], StepKind::Pivot);
    let letter = step("letter", &["pivot"], StepKind::Retriable);
    assert_eq!(error_count(&[first.clone(), pivot.clone(), letter.clone()]), 0);
    assert_eq!(error_count(&[]), 1, "an empty plan is rejected");
    assert_eq!(
        error_count(std::slice::from_ref(&pivot)),
        1,
        "an unknown predecessor must be rejected"
    );
    assert_eq!(
        error_count(&[first.clone(), first.clone()]),
        1,
        "a duplicate step name must be rejected"
    );
    let early = step("early", &[], StepKind::Retriable);
    assert_eq!(
        error_count(&[first.clone(), early, pivot.clone()]),
        1,
        "a retriable step before the pivot must be rejected"
    );
    let kept = step("kept", &["first"], StepKind::Kept);
    assert_eq!(
        error_count(&[first, kept]),
        1,
        "a `Kept` step after a `Compensable` one must be rejected"
    );
}

#[test]
fn an_alternative_takes_the_place_of_a_plain_compensable_step() {
    let errors = |alternatives: &str| {
        let text = format!(
            r#"#![enable(implicit_some)] (steps: [
                (name: "pay"), (name: "ship", after: ["pay"], kind: Pivot), {alternatives}
            ])"#
        );
        let config: Config = ron::from_str(&text).expect("the settings parse");
        let errors = SagaOrchestration::validate(&config);
        errors.into_iter().map(|error| error.reason).collect::<Vec<_>>().join("; ")
    };
    let voucher = r#"(name: "voucher", instead_of: "pay")"#;
    assert_eq!(errors(&format!(r#"{voucher}, (name: "bill", instead_of: "voucher")"#)), "");
    let cases = [
        (r#"(name: "bill", instead_of: "pya")"#, "must be listed before its alternative"),
        (r#"(name: "bill", instead_of: "ship")"#, "must be of kind `Compensable`"),
        (r#"(name: "bill", instead_of: "pay")"#, "already has an alternative"),
        (r#"(name: "bill", instead_of: "voucher", after: ["pay"])"#, "remove its `after`"),
        (r#"(name: "pay", instead_of: "voucher")"#, "two steps are named `pay`"),
        (r#"(name: "mail", after: ["voucher"])"#, "`after` must name the step that it replaces"),
    ];
    for (step, reason) in cases {
        let found = errors(&format!("{voucher}, {step}"));
        assert!(found.contains(reason), "{step}: {found}");
    }
}
