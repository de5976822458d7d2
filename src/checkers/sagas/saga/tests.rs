//! Litmus tests for sagas: per property, legal and illegal traces that differ in one event.
//!
//! ```text
//!   chain(7)     0 ──▶ 1 ──▶ 2           diamond(7)   0 ──▶ 1 · 0 ──▶ 2, in parallel
//!   step k lives at node k + 1 of (p1, p2, p3), the plan and the end at c
//! ```
//!
//! Random traces with crashes verify that renaming changes no verdict and that every witness passes
//! its independent recheck.

use super::*;
use crate::{
    base::ids::NodeId,
    checkers::support::litmus::*,
    engine::events::facts::StepKind::{self, Compensable, Kept, Pivot, Retriable},
};
use SagaOutcome::{Compensated, Done, Parked, Partial};
use proptest::prelude::*;

const SAGA: u64 = 7;

fn node_of_step(step: u16) -> u16 {
    step + 1
}
/// Returns an event in which saga step `step` takes effect.
fn did(step: u16) -> SignalKind {
    fact(node_of_step(step), Fact::DidStep(SAGA, step))
}
/// Returns an event in which the compensation of `step` takes effect.
fn undid(step: u16) -> SignalKind {
    fact(node_of_step(step), Fact::UndidStep(SAGA, step))
}
/// Returns an event in which the compensation of `step` arrives before the step itself.
fn tombstoned(step: u16) -> SignalKind {
    fact(node_of_step(step), Fact::Tombstoned(SAGA, step))
}
/// Returns an event in which `step` changes the balance of `account` by `by`.
fn moves(step: u16, account: u32, by: i64) -> SignalKind {
    fact(node_of_step(step), Fact::Moves { saga: SAGA, account, by })
}
fn ended(end: SagaOutcome) -> SignalKind {
    fact(C, Fact::SagaEnded(SAGA, end))
}
/// Returns an event that declares a saga step. `after` is a bit mask of the steps it depends on.
fn planned(step: u16, after: u32, kind: StepKind) -> SignalKind {
    fact(C, Fact::Planned { saga: SAGA, step, after, kind })
}

/// Returns events that declare a saga of three sequential steps, followed by `trace`.
fn chain_of(kinds: [StepKind; 3], trace: &[SignalKind]) -> Vec<SignalKind> {
    let steps = (0..3_u16).zip([0b000, 0b001, 0b010]).zip(kinds);
    let plan = steps.map(|((step, after), kind)| planned(step, after, kind));
    plan.chain(trace.iter().copied()).collect()
}

/// Returns events that declare a saga of three sequential compensable steps, followed by `trace`.
fn chain(trace: &[SignalKind]) -> Vec<SignalKind> {
    chain_of([Compensable; 3], trace)
}

#[test]
fn late_saga_is_within_the_grace_period() {
    let case = |within| CheckCase { settings: within, ..CheckCase::of("Saga") };
    let trace = to_signals(&chain(&[did(0)]));
    case("()").expect_verdict(TERMINATION, &trace, "violated");
    case("(within: \"990ms\")").expect_verdict(TERMINATION, &trace, "violated");
    case("(within: \"1001ms\")").expect_verdict(TERMINATION, &trace, "not_exercised");
}

/// Returns events that declare a saga whose steps 1 and 2 run in parallel after step 0, followed by
/// `trace`.
fn diamond_of(kinds: [StepKind; 3], trace: &[SignalKind]) -> Vec<SignalKind> {
    let steps = (0..3_u16).zip([0b000, 0b001, 0b001]).zip(kinds);
    let plan = steps.map(|((step, after), kind)| planned(step, after, kind));
    plan.chain(trace.iter().copied()).collect()
}

/// Like `diamond_of`, with all three steps compensable.
fn diamond(trace: &[SignalKind]) -> Vec<SignalKind> {
    diamond_of([Compensable; 3], trace)
}

// Termination.

#[test]
fn every_saga_ends_once_faults_are_over() {
    let done = [did(0), did(1), did(2), ended(Done)];
    legal(TERMINATION, &chain(&done));
    let message = illegal(TERMINATION, &chain(&done[..3]));
    assert_eq!(message, "saga 7 started on c at 0s and never ended");
    untested(TERMINATION, &chain(&[DISTURBED, did(0)]));
    illegal(TERMINATION, &chain(&[DISTURBED, did(0), HEALED]));
}

#[test]
fn a_completed_saga_ran_every_step_and_compensated_none() {
    let message = illegal(TERMINATION, &chain(&[did(0), did(1), ended(Done)]));
    assert_eq!(message, "saga 7 ended as completed at 5ms, but its step 2 was not executed");
    illegal(TERMINATION, &chain(&[did(0), did(1), did(2), undid(2), ended(Done)]));
}

#[test]
fn compensated_saga_has_no_active_step() {
    legal(TERMINATION, &chain(&[did(0), undid(0), ended(Compensated)]));
    illegal(TERMINATION, &chain(&[did(0), ended(Compensated)]));
    let late = [did(0), undid(0), ended(Compensated), did(0)];
    let message = illegal(TERMINATION, &chain(&late));
    assert_eq!(message, "saga 7 ended as compensated at 5ms, but its step 0 is still in effect");
}

#[test]
fn a_partial_saga_retains_only_its_kept_steps() {
    let kinds = [Kept, Compensable, Compensable];
    let trace = |trace: &[SignalKind]| chain_of(kinds, trace);
    legal(TERMINATION, &trace(&[did(0), did(1), undid(1), ended(Partial)]));
    legal(TERMINATION, &trace(&[ended(Partial)]));
    illegal(TERMINATION, &trace(&[did(0), did(1), ended(Partial)]));
    illegal(TERMINATION, &trace(&[did(0), did(1), undid(1), undid(0), ended(Partial)]));
}

#[test]
fn a_parked_saga_is_counted_with_its_age_and_may_end_later() {
    let parked = chain(&[did(0), ended(Parked)]);
    let result = CheckCase::of("Saga").expect_verdict(TERMINATION, &to_signals(&parked), "holds");
    assert_eq!(result.note, "1 saga, 1 parked, the oldest for 996ms");
    legal(TERMINATION, &chain(&[did(0), ended(Parked), undid(0), ended(Compensated)]));
    illegal(TERMINATION, &chain(&[ended(Compensated), ended(Parked)]));
    illegal(TERMINATION, &chain(&[did(0), undid(0), ended(Compensated), ended(Done)]));
}

#[test]
fn saga_with_a_lost_plan_must_end_if_a_step_is_active() {
    let lost = [crash(C), boot(C)];
    illegal(TERMINATION, &chain(&[&[did(0)][..], &lost, &[HEALED]].concat()));
    untested(TERMINATION, &chain(&[&lost[..], &[HEALED]].concat()));
    untested(TERMINATION, &chain(&[did(0), crash(C), HEALED]));
}

#[test]
fn compensated_saga_is_never_acknowledged_as_done() {
    let undone = [did(0), undid(0), ended(Compensated)];
    legal(TERMINATION, &chain(&undone));
    let message = illegal(TERMINATION, &chain(&[&[ack(7)][..], &undone].concat()));
    let expected =
        "saga 7 ended as compensated at 6ms, but its client received a success response at 3ms";
    assert_eq!(message, expected);
    legal(TERMINATION, &chain(&[did(0), did(1), did(2), ended(Done), ack(7)]));
}

// Order.

#[test]
fn compensations_run_in_reverse_order() {
    let begun = [did(0), did(1), did(2)];
    let back = |order: [u16; 3]| chain(&[&begun[..], &order.map(undid)].concat());
    legal(REVERSE_ORDER, &back([2, 1, 0]));
    let message = illegal(REVERSE_ORDER, &back([2, 0, 1]));
    let expected = "p1 compensated step 0 of saga 7 at 7ms, while the dependent step 1, executed \
                    by p2 at 4ms, was still in effect";
    assert_eq!(message, expected);
    illegal(REVERSE_ORDER, &back([0, 1, 2]));
    illegal(REVERSE_ORDER, &chain(&[&begun[..], &[undid(0)]].concat()));
}

#[test]
fn parallel_steps_are_undone_in_any_order() {
    let begun = [did(0), did(1), did(2)];
    let back = |order: [u16; 3]| diamond(&[&begun[..], &order.map(undid)].concat());
    legal(REVERSE_ORDER, &back([2, 1, 0]));
    legal(REVERSE_ORDER, &back([1, 2, 0]));
    illegal(REVERSE_ORDER, &back([1, 0, 2]));
    untested(REVERSE_ORDER, &diamond(&[did(0), did(1), undid(1)]));
}

#[test]
fn a_kept_step_may_outlast_its_prerequisite_but_is_not_compensated_after_it() {
    let trace = |trace: &[SignalKind]| chain_of([Compensable, Kept, Compensable], trace);
    let begun = [did(0), did(1), undid(0)];
    legal(REVERSE_ORDER, &trace(&begun));
    let message = illegal(REVERSE_ORDER, &trace(&[&begun[..], &[undid(1)]].concat()));
    let expected = "p2 compensated step 1 of saga 7 at 6ms, after p1 had compensated its \
                    prerequisite, step 0, at 5ms";
    assert_eq!(message, expected);
}

// At most once.

#[test]
fn no_effect_occurs_twice() {
    legal(AT_MOST_ONCE, &chain(&[did(0), undid(0)]));
    illegal(AT_MOST_ONCE, &chain(&[did(0), did(0)]));
    illegal(AT_MOST_ONCE, &chain(&[did(0), undid(0), undid(0)]));
    illegal(AT_MOST_ONCE, &chain(&[did(0), undid(0), did(0)]));
    untested(AT_MOST_ONCE, &chain(&[tombstoned(0)]));
}

#[test]
fn replayed_effect_is_no_duplicate_and_lost_effect_does_not_count() {
    let crashed = [did(0), crash(1), boot(1)];
    legal(AT_MOST_ONCE, &chain(&[&crashed[..], &[as_replay(did(0))]].concat()));
    legal(AT_MOST_ONCE, &chain(&[&crashed[..], &[did(0)]].concat()));
    illegal(AT_MOST_ONCE, &chain(&[&crashed[..], &[as_replay(did(0)), did(0)]].concat()));
    illegal(NO_ORPHAN, &chain(&[&crashed[..], &[undid(0)]].concat()));
    legal(NO_ORPHAN, &chain(&[&crashed[..], &[as_replay(did(0)), undid(0)]].concat()));
}

// Orphan and skipped compensations.

#[test]
fn no_orphan_compensation_and_no_step_after_a_tombstone() {
    legal(NO_ORPHAN, &chain(&[did(0), undid(0)]));
    let message = illegal(NO_ORPHAN, &chain(&[undid(0)]));
    assert_eq!(
        message,
        "p1 compensated step 0 of saga 7 at 3ms, but the step had not been executed"
    );
    legal(NO_ORPHAN, &chain(&[tombstoned(0)]));
    illegal(NO_ORPHAN, &chain(&[tombstoned(0), did(0)]));
    untested(NO_ORPHAN, &chain(&[did(0)]));
}

#[test]
fn no_compensation_is_skipped() {
    let trace = |end, undone: &[SignalKind]| {
        let begun = [did(0), did(1)];
        chain_of([Kept, Compensable, Pivot], &[&begun[..], undone, &[ended(end)]].concat())
    };
    legal(NO_SKIPPED, &trace(Compensated, &[undid(1), undid(0)]));
    let message = illegal(NO_SKIPPED, &trace(Compensated, &[undid(1)]));
    let expected = "saga 7 ended as compensated at 6ms, but step 0, executed by p1 at 3ms, was not \
                    compensated";
    assert_eq!(message, expected);
    legal(NO_SKIPPED, &trace(Partial, &[undid(1)]));
    illegal(NO_SKIPPED, &trace(Partial, &[]));
    untested(NO_SKIPPED, &trace(Done, &[]));
    untested(NO_SKIPPED, &trace(Parked, &[]));
    illegal(NO_SKIPPED, &chain(&[did(0), ended(Compensated), undid(0)]));
}

// Forward.

#[test]
fn no_compensation_after_the_pivot() {
    let trace = |trace: &[SignalKind]| chain_of([Compensable, Pivot, Retriable], trace);
    legal(FORWARD, &trace(&[did(0), undid(0)]));
    illegal(FORWARD, &trace(&[did(0), did(1), undid(0)]));
    untested(FORWARD, &trace(&[did(0), did(1), did(2), ended(Done)]));
    let lost = [did(0), did(1), crash(2), boot(2), undid(0)];
    legal(FORWARD, &trace(&lost));
}

#[test]
fn late_parallel_step_must_be_undone_too() {
    let begun = [did(0), did(1), undid(1), did(2)];
    let rest = [undid(2), undid(0), ended(Compensated)];
    legal(FORWARD, &diamond(&[&begun[..], &rest].concat()));
    illegal(FORWARD, &diamond(&[&begun[..], &rest[1..]].concat()));
    legal(FORWARD, &diamond(&begun));
    let kept = |end| {
        let trace = [&begun[..], &[undid(0), ended(end)]].concat();
        diamond_of([Compensable, Compensable, Kept], &trace)
    };
    illegal(FORWARD, &kept(Compensated));
    illegal(FORWARD, &diamond_of([Compensable, Compensable, Pivot], &begun));
}

#[test]
fn late_step_must_not_depend_on_an_undone_one() {
    let trace = [did(0), undid(0), did(1), undid(1), ended(Compensated)];
    let message = illegal(FORWARD, &chain(&trace));
    let expected = "p2 executed step 1 of saga 7 at 5ms, although p1 had compensated its \
                    prerequisite, step 0, at 4ms";
    assert_eq!(message, expected);
}

// Balances.

#[test]
fn a_completed_saga_conserves_the_total_balance() {
    let trace = |by: i64| chain(&[did(0), moves(0, 1, -5), did(1), moves(1, 2, by), ended(Done)]);
    legal(BALANCE, &trace(5));
    let message = illegal(BALANCE, &trace(4));
    assert_eq!(
        message,
        "saga 7 ended as completed at 7ms, but its debits and credits sum to -1 instead of 0"
    );
}

#[test]
fn a_compensated_saga_changed_no_balance() {
    let trace =
        |by: i64, end| chain(&[did(0), moves(0, 1, -5), undid(0), moves(0, 1, by), ended(end)]);
    legal(BALANCE, &trace(5, Compensated));
    let message = illegal(BALANCE, &trace(4, Compensated));
    assert_eq!(
        message,
        "saga 7 ended as compensated at 7ms, but left the balance of account 1 changed by -1"
    );
    untested(BALANCE, &trace(4, Partial));
    untested(BALANCE, &trace(4, Parked));
    let crossed = [did(0), moves(0, 1, -5), undid(0), moves(0, 2, 5), ended(Compensated)];
    illegal(BALANCE, &chain(&crossed));
}

#[test]
fn balance_change_lost_in_a_crash_does_not_count() {
    let trace = |facts: &[SignalKind]| {
        let before = [did(0), moves(0, 1, -5), undid(0), moves(0, 1, 5), crash(1), boot(1)];
        chain(&[&before[..], facts, &[ended(Compensated), HEALED]].concat())
    };
    let log = [did(0), moves(0, 1, -5), undid(0), moves(0, 1, 5)].map(as_replay);
    legal(BALANCE, &trace(&log));
    illegal(BALANCE, &trace(&log[..2]));
}

#[test]
fn lost_saga_must_leave_no_balance_change() {
    let lost = [crash(C), boot(C), HEALED];
    illegal(BALANCE, &chain(&[&[did(0), moves(0, 1, -5)][..], &lost].concat()));
    let undone = [did(0), moves(0, 1, -5), undid(0), moves(0, 1, 5)];
    legal(BALANCE, &chain(&[&undone[..], &lost].concat()));
}

// Properties of all traces.

fn any_saga_signal() -> impl Strategy<Value = SignalKind> {
    let step = || (0..2_u64, 0..3_u16);
    let end = prop_oneof![Just(Done), Just(Compensated), Just(Partial), Just(Parked)];
    prop_oneof![
        6 => step().prop_map(|(saga, step)| fact(node_of_step(step), Fact::DidStep(saga, step))),
        5 => step().prop_map(|(saga, step)| fact(node_of_step(step), Fact::UndidStep(saga, step))),
        1 => step().prop_map(|(saga, step)| fact(node_of_step(step), Fact::Tombstoned(saga, step))),
        2 => (step(), 0..2_u32, -1..2_i64).prop_map(|((saga, step), account, by)| {
            fact(node_of_step(step), Fact::Moves { saga, account, by })
        }),
        2 => (0..2_u64, end).prop_map(|(saga, end)| fact(C, Fact::SagaEnded(saga, end))),
        1 => (0..4_u16).prop_map(crash),
        1 => Just(HEALED),
    ]
}

/// Generates two sagas with the same plan, then random events. A crashed node restarts immediately
/// and replays a prefix of its log.
fn any_saga_trace() -> impl Strategy<Value = Vec<SignalKind>> {
    let kind = || prop_oneof![Just(Compensable), Just(Kept), Just(Pivot), Just(Retriable)];
    let plan = (prop::array::uniform3(kind()), 0..2_u32, 0..4_u32);
    let script = prop::collection::vec((any_saga_signal(), any::<u64>()), 0..24);
    (plan, script).prop_map(|((kinds, one, two), script)| {
        let mut logs: [Vec<SignalKind>; 4] = Default::default();
        let mut trace = Vec::new();
        for saga in 0..2 {
            for (step, after) in (0..3_u16).zip([0, one, two]) {
                let kind = kinds[usize::from(step)];
                trace.push(fact(C, Fact::Planned { saga, step, after, kind }));
            }
        }
        logs[0].clone_from(&trace);
        for (what, draw) in script {
            trace.push(what);
            match what {
                SignalKind::Crashed(node) => {
                    let log = &mut logs[usize::from(node.0)];
                    log.truncate(draw as usize % (log.len() + 1));
                    trace.push(SignalKind::Booted(node));
                    trace.extend(log.iter().map(|&fact| as_replay(fact)));
                }
                SignalKind::Stated(node, _) => logs[usize::from(node.0)].push(what),
                _ => {}
            }
        }
        trace
    })
}

/// Permutes the ids of the sagas, nodes and accounts.
fn renamed(trace: &[SignalKind]) -> Vec<SignalKind> {
    let node = |node: NodeId| NodeId((node.0 + 1) % 4);
    let fact = |inner| match inner {
        Fact::Planned { saga, step, after, kind } => {
            Fact::Planned { saga: 1 - saga, step, after, kind }
        }
        Fact::DidStep(saga, step) => Fact::DidStep(1 - saga, step),
        Fact::UndidStep(saga, step) => Fact::UndidStep(1 - saga, step),
        Fact::Tombstoned(saga, step) => Fact::Tombstoned(1 - saga, step),
        Fact::Moves { saga, account, by } => {
            Fact::Moves { saga: 1 - saga, account: 9 - account, by }
        }
        Fact::SagaEnded(saga, end) => Fact::SagaEnded(1 - saga, end),
        other => other,
    };
    let what = |what| match what {
        SignalKind::Stated(on_node, inner) => SignalKind::Stated(node(on_node), fact(inner)),
        SignalKind::Replayed(on_node, inner) => SignalKind::Replayed(node(on_node), fact(inner)),
        SignalKind::Crashed(on_node) => SignalKind::Crashed(node(on_node)),
        SignalKind::Booted(on_node) => SignalKind::Booted(node(on_node)),
        other => other,
    };
    trace.iter().map(|&one| what(one)).collect()
}

proptest! {
    #![proptest_config(crate::base::property_tests::seeded(256))]
    #[test]
    fn renaming_ids_changes_no_verdict_and_every_witness_passes_its_recheck(
        trace in any_saga_trace(),
    ) {
        let case = CheckCase::of("Saga");
        let [before, after] = [trace.clone(), renamed(&trace)].map(|trace| {
            let results = case.results(&to_signals(&trace)).into_iter();
            let verdicts = results.map(|results| (results.verdict.word(), results.exercised));
            verdicts.collect::<Vec<_>>()
        });
        prop_assert_eq!(before, after);
    }
}

// Replay order, and independence of nodes and sagas.

#[test]
fn replayed_effect_keeps_its_original_time() {
    let crashed = [crash(1), boot(1)];
    let once = [&[did(0)][..], &crashed, &[as_replay(did(0)), did(0)]].concat();
    let message = illegal(AT_MOST_ONCE, &chain(&once));
    assert!(message.contains("3ms"), "{message}");
    // The first effect was lost, so the second restart replays the second one.
    let twice = [&[did(0)][..], &crashed, &once].concat();
    let message = illegal(AT_MOST_ONCE, &chain(&twice));
    assert!(message.contains("6ms"), "{message}");
}

#[test]
fn replay_restores_no_effect_of_another_node() {
    let lost = [did(0), did(1), crash(1), boot(1)];
    let trace = [&lost[..], &[crash(2), boot(2), as_replay(did(1)), undid(0)]].concat();
    illegal(NO_ORPHAN, &chain(&trace));
}

#[test]
fn tombstone_is_no_step_and_crashed_node_has_no_obligation() {
    legal(TERMINATION, &[tombstoned(0), ended(Done)]);
    illegal(TERMINATION, &[did(0), HEALED]);
    untested(TERMINATION, &[did(0), crash(1), HEALED]);
}

#[test]
fn sagas_are_checked_independently() {
    let of = |saga, step| fact(node_of_step(step), Fact::DidStep(saga, step));
    let moved = |saga, account, by| fact(P1, Fact::Moves { saga, account, by });
    let ends = |saga, end| fact(C, Fact::SagaEnded(saga, end));
    let parked = [of(7, 1), moved(7, 1, 5), ends(7, Parked)];
    let done = [of(8, 0), moved(8, 1, 3), moved(8, 2, -3), ends(8, Done)];
    let both = [parked.as_slice(), &done].concat();
    legal(TERMINATION, &both);
    legal(BALANCE, &both);
    let undone = [of(8, 1), fact(node_of_step(1), Fact::UndidStep(8, 1)), ends(8, Compensated)];
    illegal(TERMINATION, &[&undone[..], &[of(7, 0), ends(7, Compensated)]].concat());
    let facts = [ack(8), did(0), undid(0), ended(Compensated)];
    legal(TERMINATION, &chain(&facts));
}

#[test]
fn unplanned_step_has_no_dependencies() {
    illegal(NO_ORPHAN, &[did(0), fact(P2, Fact::UndidStep(SAGA, 32))]);
}

#[test]
fn all_moves_are_added_up() {
    let trace = chain(&[did(0), moves(0, 1, 5), moves(0, 2, 2), ended(Parked)]);
    let result =
        CheckCase::of("Saga").expect_verdict(BALANCE, &to_signals(&trace), "not_exercised");
    assert_eq!(result.note, "0 sagas, net balance change 7");
}

#[test]
fn only_a_step_whose_compensation_was_refused_may_outlast_its_predecessor() {
    let trace = |refused: u16| {
        let refusal = custom(node_of_step(refused), &UndoRefused { saga: SAGA, step: refused });
        [chain(&[did(0), did(1)]), refusal, vec![undid(0), ended(Parked)]].concat()
    };
    legal(REVERSE_ORDER, &trace(1));
    illegal(REVERSE_ORDER, &trace(2));
}

/// Returns events that declare step 1 as the alternative to step 0 and a pivot after them, followed
/// by `trace`.
fn with_alternative(trace: &[SignalKind]) -> Vec<SignalKind> {
    let plan = [planned(0, 0, Compensable), planned(1, 0, Compensable), planned(2, 0b011, Pivot)];
    [&plan[..], &custom(C, &PlannedAlternative { saga: SAGA, step: 1 }), trace].concat()
}

#[test]
fn a_completed_saga_has_exactly_one_of_a_step_and_its_alternative() {
    let completed =
        |effects: &[SignalKind]| with_alternative(&[effects, &[did(2), ended(Done)]].concat());
    legal(TERMINATION, &completed(&[did(0)]));
    legal(TERMINATION, &completed(&[did(1)]));
    legal(TERMINATION, &completed(&[did(0), undid(0), did(1)]));
    illegal(TERMINATION, &completed(&[did(0), did(1)]));
    illegal(TERMINATION, &completed(&[did(0), undid(0)]));
}

#[test]
fn a_saga_goes_on_after_a_compensation_only_with_an_alternative_in_effect() {
    legal(FORWARD, &with_alternative(&[did(0), undid(0), did(1), did(2), ended(Done)]));
    illegal(FORWARD, &with_alternative(&[did(0), undid(0), did(2)]));
    illegal(FORWARD, &with_alternative(&[did(1), undid(1), did(2)]));
}
