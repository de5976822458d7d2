//! Unit tests of the saga choreography handlers.
//!
//! ```text
//!   Bench: Assigned, then Batch(event) ──▶ [Force(turn), Send(Publish), Send(Ack)]
//! ```
//!
//! They check the order of effects and the contents of each record, which full runs do not show.

use super::*;
use crate::{
    engine::api::test_bench::{Bench, BenchEffect, EffectOf},
    protocols::blocks::broker::{Message as ToBroker, Offset},
};

type Effect = EffectOf<SagaChoreography>;

const ORDER: Order = Order { customer: 3, item: 2, quantity: 1 };
const INVENTORY: u16 = 1;
const PAYMENT: u16 = 2;
const SHIPPING: u16 = 3;

/// Delivers `events` from the broker to `node` in order. Returns the effects of the last one,
/// without timers and trace annotations.
fn deliver(bench: &mut Bench<SagaChoreography>, node: &str, events: &[StepEvent]) -> Vec<Effect> {
    let mut effects = Vec::new();
    for step_event in events {
        let partition = Partition { topic: step_event.topic(), number: 0 };
        let group = Config::group(NodeId(bench_step(bench, node)));
        let assigned = ToBroker::Assigned { group, partitions: vec![partition] };
        bench.message(node, "broker", Message::Broker(assigned));
        let start = Offset(0);
        let event = Event { saga: 7, order: ORDER, what: *step_event };
        let batch = Batch {
            group,
            asked: Position { partition, offset: start },
            expired: start,
            first: start,
            attempt: 1,
            events: vec![event],
        };
        effects = bench.message(node, "broker", Message::Broker(ToBroker::Batch(batch)));
    }
    let hidden = |effect: &Effect| {
        matches!(
            effect,
            BenchEffect::Mark(_) | BenchEffect::SetTimer(..) | BenchEffect::CancelTimer(_)
        )
    };
    effects.into_iter().filter(|effect| !hidden(effect)).collect()
}

/// Returns the index of the saga step that the service `node` executes.
fn bench_step(bench: &Bench<SagaChoreography>, node: &str) -> u16 {
    let SagaChoreography::Service(service) = bench.state(node) else {
        panic!("expected a service")
    };
    service.step_config.step
}

fn bench() -> Bench<SagaChoreography> {
    Bench::new(Config::default())
}

/// Returns the transaction synced to disk, the published event and the number of effects.
fn summarize(effects: &[Effect]) -> (LocalTxn, Option<StepEvent>, usize) {
    let BenchEffect::Force("ForceTurn", Record::Turn(txn)) = &effects[0] else {
        panic!("the first effect must be a synced log write: {effects:?}")
    };
    let published = effects[1..].iter().find_map(|effect| match effect {
        BenchEffect::Send(_, Message::Broker(ToBroker::Publish { event, .. })) => Some(event.what),
        _ => None,
    });
    let last = effects.last().expect("there is at least one effect");
    let acked = matches!(last, BenchEffect::Send(_, Message::Broker(ToBroker::Ack { .. })));
    assert!(acked, "the acknowledgement comes last: {effects:?}");
    (txn.clone(), published, effects.len())
}

#[test]
fn position_effect_and_event_are_one_record_forced_before_publishing() {
    let (txn, published, effects) =
        summarize(&deliver(&mut bench(), "payment", &[StepEvent::Did(ROOT)]));
    let step_effect = txn.deed.expect("the step has an effect");
    assert_eq!((step_effect.fate, txn.at.is_some()), (StepOutcome::Done, true));
    let from = AccountKind::Credit.account_id(3);
    let to = AccountKind::Earned.account_id(3);
    assert_eq!(step_effect.moved, Some(Transfer { from, to, amount: 5 }));
    assert_eq!(
        (txn.publishes, published),
        (Some(StepEvent::Did(PAYMENT)), Some(StepEvent::Did(PAYMENT)))
    );
    assert_eq!(effects, 3, "expected a synced log write, an event and an acknowledgement");
}

#[test]
fn a_service_waits_for_all_its_predecessors() {
    let did = [StepEvent::Did(INVENTORY), StepEvent::Did(PAYMENT)];
    let (txn, published, _) = summarize(&deliver(&mut bench(), "shipping", &did[..1]));
    assert_eq!((txn.deed, published), (None, None));
    let (txn, published, _) = summarize(&deliver(&mut bench(), "shipping", &did));
    assert_eq!(
        (txn.deed.map(|step_effect| step_effect.fate), published),
        (Some(StepOutcome::Done), Some(StepEvent::Did(SHIPPING)))
    );
}

#[test]
fn a_step_whose_successors_abort_before_it_runs_leaves_a_tombstone() {
    let mut bench = bench();
    let (txn, published, _) =
        summarize(&deliver(&mut bench, "payment", &[StepEvent::Undid(SHIPPING)]));
    assert_eq!(txn.deed, Some(StepEffect { fate: StepOutcome::Tombstone, moved: None }));
    assert_eq!(published, Some(StepEvent::Undid(PAYMENT)));
    let (txn, published, _) = summarize(&deliver(&mut bench, "payment", &[StepEvent::Did(ROOT)]));
    assert_eq!(
        (txn.deed, published),
        (None, None),
        "a step that arrives after its compensation must do nothing"
    );
}

#[test]
fn a_completed_step_is_compensated_once_by_reversing_its_transfer() {
    let mut bench = bench();
    let (done, ..) = summarize(&deliver(&mut bench, "inventory", &[StepEvent::Did(ROOT)]));
    let (undone, published, _) =
        summarize(&deliver(&mut bench, "inventory", &[StepEvent::Failed(SHIPPING)]));
    let reversed = done.deed.and_then(|step_effect| step_effect.moved).map(Transfer::reversed);
    assert_eq!(undone.deed, Some(StepEffect { fate: StepOutcome::Undone, moved: reversed }));
    assert_eq!(published, Some(StepEvent::Undid(INVENTORY)));
    let (again, published, _) =
        summarize(&deliver(&mut bench, "inventory", &[StepEvent::Undid(SHIPPING)]));
    assert_eq!((again.deed, published), (None, None));
}

#[test]
fn a_cancel_request_takes_effect_only_before_the_pivot_runs() {
    let cancel = StepEvent::Cancel(SHIPPING);
    let (txn, published, _) = summarize(&deliver(&mut bench(), "shipping", &[cancel]));
    let fate = txn.deed.map(|step_effect| step_effect.fate);
    assert_eq!((fate, published), (Some(StepOutcome::Tombstone), Some(StepEvent::Undid(SHIPPING))));
    let late = [StepEvent::Did(INVENTORY), StepEvent::Did(PAYMENT), cancel];
    let (txn, published, _) = summarize(&deliver(&mut bench(), "shipping", &late));
    assert_eq!((txn.deed, published), (None, None));
}

#[test]
fn invalid_plans_are_rejected_with_reasons() {
    let step = |name: &str, after: &[&str], kind| settings::StepPlan {
        name: name.to_owned(),
        action: Action::Note,
        after: after.iter().map(|&name| name.to_owned()).collect(),
        kind,
    };
    let valid_plan = [
        step("order", &[], StepKind::Compensable),
        step("shipping", &["order"], StepKind::Pivot),
        step("letter", &["shipping"], StepKind::Retriable),
    ];
    let reasons = |steps: &[settings::StepPlan]| {
        let config = Config { steps: steps.to_vec(), ..Config::default() };
        SagaChoreography::validate(&config).len()
    };
    assert_eq!((reasons(&valid_plan), reasons(&[]), reasons(&valid_plan[..1])), (0, 1, 1));
    let [order, shipping, letter] = &valid_plan;
    let late = step("late", &["shipping"], StepKind::Compensable);
    assert_eq!(reasons(&[order.clone(), shipping.clone(), late]), 1);
    let early = step("early", &["order"], StepKind::Retriable);
    assert_eq!(reasons(&[order.clone(), early, shipping.clone()]), 1);
    let kept = step("kept", &["order"], StepKind::Kept);
    assert_eq!(reasons(&[order.clone(), kept, shipping.clone()]), 1);
    assert_eq!(reasons(&[order.clone(), shipping.clone(), shipping.clone()]), 2);
    assert_eq!(reasons(&[shipping.clone(), letter.clone()]), 2);
}
