//! Pairs of a legal and an illegal trace for each property of `Cluster`.
//!
//! The traces of a pair differ in one event.

use super::*;
use crate::{
    checkers::support::litmus::{P1, P2, boot, fact, illegal, legal, registers},
    engine::events::{custom::CustomType, facts::Facts},
};

fn reported(node: u16, describe: impl FnOnce(&mut Facts)) -> Vec<SignalKind> {
    let mut facts = Facts::default();
    describe(&mut facts);
    facts.as_slice().iter().map(|it| fact(node, *it)).collect()
}

fn stated(node: u16, value: &impl CustomType) -> Vec<SignalKind> {
    reported(node, |facts| facts.emit_custom(value))
}

fn lists(node: u16, items: &[i64]) -> Vec<SignalKind> {
    stated(node, &FinalItems { items: items.iter().copied().collect() })
}

fn holds(node: u16, value: i64) -> Vec<SignalKind> {
    stated(
        node,
        &FinalValues { keys: [7].into_iter().collect(), values: [value].into_iter().collect() },
    )
}

fn add(item: u32, outcome: OpOutcome) -> Vec<SignalKind> {
    let operation = Operation::Append { key: 0, value: item.into() };
    vec![registers::invoke(item, 0, operation), SignalKind::Ended(OpId(item), outcome)]
}

const OK: OpOutcome = OpOutcome::Ok(None);

#[test]
fn every_server_must_list_an_acknowledged_item() {
    let trace =
        |outcome| [add(1, OK), add(2, outcome), lists(P1, &[1, 2]), lists(P2, &[1])].concat();
    legal(WRITES_KEPT, &trace(OpOutcome::Unknown));
    let message = illegal(WRITES_KEPT, &trace(OK));
    assert_eq!(message, "the item 2 was acknowledged at 3ms, but is missing on p2 at the end");
    illegal(SERVERS_AGREE, &trace(OpOutcome::Unknown));
    legal(SERVERS_AGREE, &[add(1, OK), lists(P1, &[1]), lists(P2, &[1])].concat());
}

#[test]
fn a_final_value_must_not_be_older_than_an_acknowledged_write() {
    let [begin_1, end_1] = registers::write(1, 0, 1);
    let [begin_2, end_2] = registers::write(2, 1, 2);
    let trace = |writes: &[SignalKind], value| [writes, &holds(P1, value)].concat();
    legal(WRITES_KEPT, &trace(&[begin_1, begin_2, end_1, end_2], 1));
    illegal(WRITES_KEPT, &trace(&[begin_1, end_1, begin_2, end_2], 1));
    // A write with an unknown outcome may take effect at any later time.
    let timeout = SignalKind::Ended(OpId(1), OpOutcome::Unknown);
    legal(WRITES_KEPT, &trace(&[begin_1, timeout, begin_2, end_2], 1));
    illegal(WRITES_KEPT, &trace(&[begin_1, timeout, begin_2, end_2], 0));
    illegal(SERVERS_AGREE, &[trace(&[begin_1, begin_2, end_1, end_2], 1), holds(P2, 2)].concat());
}

#[test]
fn a_listed_item_needs_an_addition_that_has_not_failed() {
    legal(NO_PHANTOMS, &[add(1, OpOutcome::Unknown), lists(P1, &[1])].concat());
    illegal(NO_PHANTOMS, &[add(1, OpOutcome::NotDone), lists(P1, &[1])].concat());
    illegal(NO_PHANTOMS, &[add(1, OK), lists(P1, &[1, 1])].concat());
    illegal(NO_PHANTOMS, &[add(1, OK), lists(P1, &[1, 2])].concat());
    illegal(NO_PHANTOMS, &[add(1, OK), holds(P1, 1)].concat());
}

#[test]
fn every_read_needs_an_earlier_write_of_its_key_that_has_not_failed() {
    let [begin, end] = registers::write(1, 0, 1);
    let read = registers::read(2, 1, 1);
    legal(NO_PHANTOMS, &[&[begin][..], &read, &[end]].concat());
    illegal(NO_PHANTOMS, &[&read[..], &[begin, end]].concat());
    let failure = SignalKind::Ended(OpId(1), OpOutcome::NotDone);
    illegal(NO_PHANTOMS, &[&[begin][..], &read, &[failure]].concat());
    let elsewhere = registers::invoke(1, 0, Operation::Write { key: 8, value: 1 });
    illegal(NO_PHANTOMS, &[[elsewhere, end], read].concat());
}

#[test]
fn only_an_exit_or_a_stall_that_no_fault_explains_is_a_violation() {
    let event = |name, explained: bool| {
        let fields = [("how", "died".into()), ("explained", explained.into())];
        [vec![boot(P1)], reported(P1, |facts| facts.emit_event(name, &fields))].concat()
    };
    legal(NO_EXITS, &event(EXIT, true));
    assert_eq!(illegal(NO_EXITS, &event(EXIT, false)), "p1 died at 1ms");
    legal(RECOVERS, &lists(P1, &[]));
    illegal(RECOVERS, &event(NO_RECOVERY, false));
}
