//! Litmus tests for recovery: legal and illegal traces that differ in one event.
//!
//! ```text
//!   p1 logs 7, logs 8, syncs the first ─╳ restarts ── emits …     one fact decides the verdict
//! ```
//!
//! Each property has both kinds of trace, and random traces compare the checker with its recheck.

use super::*;
use crate::{
    checkers::support::litmus::{
        log::*,
        registers::{invoke, respond},
        *,
    },
    engine::events::operations::Operation,
};

/// Builds a trace in which p1 logs two writes, syncs only the first, crashes and restarts, followed
/// by `facts`.
fn after_a_crash(facts: &[SignalKind]) -> Vec<SignalKind> {
    let before = [logged(P1, 1, 7), logged(P1, 2, 8), synced(P1, 1), crash(P1), boot(P1)];
    [&before[..], facts].concat()
}

#[test]
fn recovered_state_equals_a_log_prefix() {
    legal(PREFIX, &after_a_crash(&[recovered(P1, 2), holds(P1, 8)]));
    legal(PREFIX, &after_a_crash(&[recovered(P1, 1), holds(P1, 7)]));
    legal(PREFIX, &after_a_crash(&[recovered(P1, 0)]));
    let message = illegal(PREFIX, &after_a_crash(&[recovered(P1, 1), holds(P1, 8)]));
    let expected =
        "p1 recovered up to record 1 at 5ms; key 5 holds 8, but its last logged value is 7";
    assert_eq!(message, expected);
    let message = illegal(PREFIX, &after_a_crash(&[recovered(P1, 0), holds(P1, 7)]));
    assert!(message.ends_with("key 5 holds 7, but the log has no write to it"), "{message}");
    untested(PREFIX, &[boot(P1), recovered(P1, 0), logged(P1, 1, 7)]);
}

#[test]
fn entire_state_of_the_prefix_is_served() {
    let message = illegal(PREFIX, &after_a_crash(&[recovered(P1, 2), synced(P1, 2), holds(P1, 8)]));
    assert!(message.ends_with("key 5 is empty, but its last logged value is 8"), "{message}");
    illegal(PREFIX, &after_a_crash(&[recovered(P1, 2), holds(P2, 8)]));
    let twice = illegal(PREFIX, &after_a_crash(&[recovered(P1, 2), holds(P1, 7), holds(P1, 8)]));
    assert!(twice.ends_with("p1 recovered two values for key 5: 7 and 8"), "{twice}");
}

#[test]
fn crash_at_the_same_instant_may_truncate_the_reported_state() {
    let trace = |crashed| {
        let facts = [(0, logged(P1, 1, 7)), (1, boot(P1)), (2, recovered(P1, 1))];
        to_timed_signals(&[&facts[..], &[(crashed, DISTURBED), (crashed, crash(P1))]].concat())
    };
    CheckCase::of("Recovery").expect_verdict(PREFIX, &trace(2), "holds");
    CheckCase::of("Recovery").expect_verdict(PREFIX, &trace(3), "violated");
}

#[test]
fn log_continues_at_the_recovered_lsn() {
    legal(PREFIX, &after_a_crash(&[recovered(P1, 1), holds(P1, 7), logged(P1, 2, 9)]));
    let message =
        illegal(PREFIX, &after_a_crash(&[recovered(P1, 1), holds(P1, 7), logged(P1, 3, 9)]));
    assert_eq!(message, "p1 logged record 3 at 7ms, leaving a gap: its log ended at record 1");
    let message =
        illegal(PREFIX, &after_a_crash(&[recovered(P1, 2), holds(P1, 8), logged(P1, 2, 9)]));
    let expected =
        "p1 logged 9 for key 5 as record 2 at 7ms, but that record already holds 8 for key 5";
    assert_eq!(message, expected);
    legal(PREFIX, &after_a_crash(&[recovered(P1, 2), holds(P1, 8), logged(P1, 2, 8)]));
    let message = illegal(PREFIX, &after_a_crash(&[recovered(P1, 3), holds(P1, 8)]));
    assert_eq!(message, "p1 recovered up to record 3 at 5ms, but the log ended at record 2");
}

#[test]
fn truncated_entries_leave_the_log() {
    let cut = [recovered(P1, 1), holds(P1, 7), crash(P1), boot(P1)];
    let recover_again = |last_lsn, value| {
        after_a_crash(&[&cut[..], &[recovered(P1, last_lsn), holds(P1, value)]].concat())
    };
    legal(PREFIX, &recover_again(1, 7));
    illegal(PREFIX, &recover_again(2, 8));
    let trace = |value| {
        let then = [logged(P1, 2, 9), crash(P1), boot(P1), recovered(P1, 2), holds(P1, value)];
        after_a_crash(&[&cut[..2], &then].concat())
    };
    legal(PREFIX, &trace(9));
    illegal(PREFIX, &trace(8));
}

/// Builds a trace in which p1 logs and syncs one write, the events in `observed` follow, and p1
/// crashes and recovers its log up to `last_lsn`.
fn observed_then_recovered(observed: &[SignalKind], last_lsn: u64) -> Vec<SignalKind> {
    let before = [write(1, 7), logged(P1, 1, 7), synced(P1, 1)];
    let value: &[SignalKind] = if last_lsn == 1 { &[holds(P1, 7)] } else { &[] };
    let after = [&[crash(P1), boot(P1), recovered(P1, last_lsn)][..], value].concat();
    [&before[..], observed, &after].concat()
}

#[test]
fn every_acknowledged_write_is_recovered() {
    legal(ACKNOWLEDGED, &observed_then_recovered(&[ack(1)], 1));
    let message = illegal(ACKNOWLEDGED, &observed_then_recovered(&[ack(1)], 0));
    let expected = "the write of 7 to key 5 was acknowledged at 3ms; p1 recovered only up to \
                    record 0 at 6ms, and the write was record 1";
    assert_eq!(message, expected);
    untested(ACKNOWLEDGED, &observed_then_recovered(&[], 0));
    let unsure = SignalKind::Ended(
        crate::base::ids::OpId(1),
        crate::engine::events::operations::OpOutcome::Unknown,
    );
    untested(ACKNOWLEDGED, &observed_then_recovered(&[unsure], 0));
}

#[test]
fn logged_but_unserved_write_is_lost() {
    let trace = |by, facts: &[SignalKind]| {
        let before = [write(1, 7), logged(P1, 1, 7), synced(P1, 1), ack(1), crash(P1)];
        [&before[..], &[boot(by), recovered(by, 1)], facts].concat()
    };
    legal(ACKNOWLEDGED, &trace(P1, &[holds(P1, 7)]));
    let message = illegal(ACKNOWLEDGED, &trace(P1, &[]));
    let expected = "a response at 3ms confirmed the value 7 of key 5; p1 recovered up to record \
                    1 at 6ms without it";
    assert_eq!(message, expected);
    illegal(ACKNOWLEDGED, &trace(P1, &[holds(P1, 6)]));
    untested(ACKNOWLEDGED, &trace(P2, &[]));
}

#[test]
fn a_write_that_was_acknowledged_and_never_logged_is_lost() {
    let trace = |logs| [write(1, 7), logs, ack(1), boot(P1), recovered(P1, 1), holds(P1, 7)];
    legal(ACKNOWLEDGED, &trace(logged(P1, 1, 7)));
    let message = illegal(ACKNOWLEDGED, &trace(DISTURBED));
    assert!(message.ends_with("and the write was never logged"), "{message}");
}

#[test]
fn a_write_that_a_takeover_lost_is_not_confused_with_a_later_equal_one() {
    let trace = |again: &[SignalKind]| {
        let lost =
            [write(1, 7), logged(P1, 1, 7), ack(1), crash(P1), recovered(P2, 0), write(2, 7)];
        [&lost[..], again, &[crash(P2), boot(P2), recovered(P2, 0)]].concat()
    };
    untested(ACKNOWLEDGED, &trace(&[logged(P2, 1, 7)]));
    illegal(ACKNOWLEDGED, &trace(&[logged(P2, 1, 7), ack(2)]));
    illegal(ACKNOWLEDGED, &trace(&[ack(2), logged(P2, 1, 7)]));
}

#[test]
fn a_response_that_a_former_primary_may_have_sent_is_undecided() {
    let takeover = [write(1, 7), logged(P1, 1, 7), recovered(P2, 0)];
    let loss = [crash(P2), boot(P2), recovered(P2, 0)];
    let retry = logged(P2, 1, 7);
    for trace in [
        [&takeover[..], &[retry, ack(1)], &loss].concat(),
        [&takeover[..], &[ack(1), retry], &loss].concat(),
        [&takeover[..], &[retry], &loss, &[ack(1)]].concat(),
    ] {
        CheckCase::of("Recovery").expect_verdict(ACKNOWLEDGED, &to_signals(&trace), "unknown");
    }
    let only_on_the_new_primary =
        [write(2, 8), logged(P1, 1, 8), write(1, 7), recovered(P2, 0), retry, ack(1)];
    illegal(ACKNOWLEDGED, &[&only_on_the_new_primary[..], &loss].concat());
}

#[test]
fn a_misplaced_write_is_undecided_until_a_recovery_ends_before_it() {
    let check = CheckCase::of("Recovery");
    let beyond_a_gap = [write(1, 7), logged(P1, 2, 7), ack(1), boot(P1), recovered(P1, 2)];
    let overwriting =
        [write(1, 7), logged(P1, 1, 8), logged(P1, 1, 7), ack(1), boot(P1), recovered(P1, 1)];
    for trace in [&beyond_a_gap[..], &overwriting] {
        illegal(PREFIX, trace);
        check.expect_verdict(ACKNOWLEDGED, &to_signals(trace), "unknown");
        assert!(check.may_be_undecided(&to_signals(trace)));
        illegal(ACKNOWLEDGED, &[trace, &[boot(P1), recovered(P1, 0)]].concat());
    }
}

#[test]
fn a_response_may_arrive_after_the_recovery() {
    let trace = |between| [&observed_then_recovered(&[], 0)[..], &[between, ack(1)]].concat();
    legal(
        ACKNOWLEDGED,
        &[&observed_then_recovered(&[], 1)[..], &[ack(1), recovered(P1, 1), holds(P1, 7)]].concat(),
    );
    illegal(ACKNOWLEDGED, &trace(DISTURBED));
    untested(ACKNOWLEDGED, &trace(logged(P1, 1, 7)));
}

#[test]
fn every_write_that_was_read_is_recovered() {
    let read = [invoke(2, 1, Operation::Read { key: 5 }), respond(2, Some(7))];
    legal(READ, &observed_then_recovered(&read, 1));
    let message = illegal(READ, &observed_then_recovered(&read, 0));
    let expected = "a client read 7 from key 5 at 4ms; p1 recovered only up to record 0 at 7ms, \
                    and the write was record 1";
    assert_eq!(message, expected);
    untested(READ, &observed_then_recovered(&read[..1], 0));
    untested(READ, &observed_then_recovered(&[read[0], respond(2, Some(0))], 0));
    illegal(READ, &[&observed_then_recovered(&read[..1], 0)[..], &read[1..]].concat());
}

/// Builds a read that returns 7.
fn read_of_seven(op: u32) -> [SignalKind; 2] {
    [invoke(op, 1, Operation::Read { key: 5 }), respond(op, Some(7))]
}

#[test]
fn a_read_write_that_a_takeover_lost_is_not_confused_with_a_later_equal_one() {
    let trace = |read_again: &[SignalKind]| {
        let first = [write(1, 7), logged(P1, 1, 7)];
        let second = [crash(P1), recovered(P2, 0), write(3, 7), logged(P2, 1, 7)];
        let loss = [crash(P2), boot(P2), recovered(P2, 0)];
        [&first[..], &read_of_seven(2), &second, read_again, &loss].concat()
    };
    untested(READ, &trace(&[]));
    illegal(READ, &trace(&read_of_seven(4)));
}

#[test]
fn a_misplaced_write_that_was_read_is_undecided_until_a_recovery_ends_before_it() {
    let beyond_a_gap = [write(1, 7), logged(P1, 2, 7)];
    let trace = [&beyond_a_gap[..], &read_of_seven(2), &[boot(P1), recovered(P1, 2)]].concat();
    CheckCase::of("Recovery").expect_verdict(READ, &to_signals(&trace), "unknown");
    illegal(READ, &[&trace[..], &[boot(P1), recovered(P1, 0)]].concat());
}

#[test]
fn takeover_is_not_checked_here() {
    let trace = |by| [write(1, 7), logged(P1, 1, 7), ack(1), crash(P1), recovered(by, 0)];
    illegal(ACKNOWLEDGED, &trace(P1));
    untested(ACKNOWLEDGED, &trace(P2));
    let later = [crash(P2), boot(P2), recovered(P2, 0)];
    let case = CheckCase::of("Recovery");
    case.expect_verdict(ACKNOWLEDGED, &to_signals(&[&trace(P2)[..], &later].concat()), "holds");
}

#[test]
fn second_recovery_gives_the_same_state() {
    let recover_again = |between, last_lsn, value: &[SignalKind]| {
        let first = [recovered(P1, 1), holds(P1, 7), between, crash(P1), boot(P1)];
        after_a_crash(&[&first[..], &[recovered(P1, last_lsn)], value].concat())
    };
    legal(IDEMPOTENT, &recover_again(DISTURBED, 1, &[holds(P1, 7)]));
    let message = illegal(IDEMPOTENT, &recover_again(DISTURBED, 0, &[]));
    let expected = "p1 recovered at 5ms and again at 10ms, with nothing logged in between, but the \
                    log ended first at record 1, then at record 0";
    assert_eq!(message, expected);
    illegal(IDEMPOTENT, &recover_again(DISTURBED, 2, &[holds(P1, 8)]));
    illegal(IDEMPOTENT, &recover_again(DISTURBED, 1, &[holds(P1, 8)]));
    illegal(IDEMPOTENT, &recover_again(DISTURBED, 1, &[]));
    untested(IDEMPOTENT, &recover_again(logged(P1, 2, 9), 1, &[holds(P1, 7)]));
    untested(IDEMPOTENT, &after_a_crash(&[recovered(P1, 1), holds(P1, 7)]));
}

#[test]
fn a_node_refuses_to_serve_only_if_synced_data_is_corrupt() {
    legal(REFUSAL, &after_a_crash(&[refuses(P1, 1)]));
    let message = illegal(REFUSAL, &after_a_crash(&[refuses(P1, 2)]));
    let expected = "p1 refused to serve at 5ms because it lacks record 2, but it had synced only up \
                    to record 1, so it should have truncated the torn write";
    assert_eq!(message, expected);
    legal(REFUSAL, &after_a_crash(&[recovered(P1, 2), holds(P1, 8), refuses(P1, 2)]));
    legal(REFUSAL, &after_a_crash(&[recovered(P1, 1), holds(P1, 7)]));
    untested(REFUSAL, &[logged(P1, 1, 7), synced(P1, 1), boot(P1), recovered(P1, 1), holds(P1, 7)]);
}

#[test]
fn a_node_that_refuses_serves_nothing_until_it_boots() {
    for serves in [recovered(P1, 2), logged(P1, 3, 9), applied(P1, 2)] {
        let message = illegal(REFUSAL, &after_a_crash(&[refuses(P1, 1), serves]));
        assert!(message.starts_with("p1 refused to serve at 5ms, but "), "{message}");
        legal(REFUSAL, &after_a_crash(&[refuses(P1, 1), crash(P1), boot(P1), serves]));
    }
}

#[test]
fn a_node_that_refuses_to_serve_loses_nothing_silently() {
    let trace = [write(1, 7), logged(P1, 1, 7), synced(P1, 1), ack(1), boot(P1), refuses(P1, 1)];
    CheckCase::of("Recovery").expect_verdict(ACKNOWLEDGED, &to_signals(&trace), "holds");
    untested(READ, &trace);
}

#[test]
fn second_recoveries_count_unless_both_are_empty() {
    let twice = |first, second| {
        let value = |last_lsn| if last_lsn == 1 { holds(P1, 7) } else { DISTURBED };
        let facts = [recovered(P1, first), value(first), crash(P1), boot(P1)];
        let trace = after_a_crash(&[&facts[..], &[recovered(P1, second), value(second)]].concat());
        CheckCase::of("Recovery").result(IDEMPOTENT, &to_signals(&trace)).exercised
    };
    assert_eq!([twice(0, 0), twice(0, 1), twice(1, 0), twice(1, 1)], [0, 1, 1, 1]);
}

#[test]
fn write_logged_twice_survives_loss_of_the_second_entry() {
    let trace = |last_lsn, value| {
        let logs = [write(1, 7), logged(P1, 1, 7), logged(P1, 2, 7), ack(1)];
        [&logs[..], &[crash(P1), boot(P1), recovered(P1, last_lsn), value]].concat()
    };
    legal(ACKNOWLEDGED, &trace(1, holds(P1, 7)));
    illegal(ACKNOWLEDGED, &trace(0, DISTURBED));
}

#[test]
fn faults_between_a_recovery_and_what_it_serves_change_nothing() {
    let trace = |value| after_a_crash(&[recovered(P1, 1), DISTURBED, HEALED, holds(P1, value)]);
    legal(PREFIX, &trace(7));
    illegal(PREFIX, &trace(8));
    illegal(PREFIX, &after_a_crash(&[recovered(P1, 1), DISTURBED, holds(P1, 8)]));
}

#[test]
fn only_the_read_of_the_lost_write_counts() {
    let other = [invoke(2, 1, Operation::Read { key: 5 }), respond(2, Some(0))];
    let read = [invoke(3, 1, Operation::Read { key: 5 }), respond(3, Some(7))];
    illegal(READ, &observed_then_recovered(&[other, read].concat(), 0));
    legal(READ, &observed_then_recovered(&[other, read].concat(), 1));
}

#[test]
fn a_takeover_does_not_change_what_another_node_has_synced() {
    let logs = [logged(P1, 1, 7), logged(P1, 2, 8)];
    let trace =
        |last_lsn| [&logs[..], &[synced(P1, last_lsn), recovered(P2, 1), refuses(P1, 2)]].concat();
    legal(REFUSAL, &trace(2));
    illegal(REFUSAL, &trace(1));
}

#[test]
fn an_absent_register_holds_zero() {
    let trace = |value| {
        let acknowledged = [write(1, value), logged(P1, 1, value), synced(P1, 1), ack(1)];
        [&acknowledged[..], &[crash(P1), boot(P1), recovered(P1, 1)]].concat()
    };
    for property in [PREFIX, ACKNOWLEDGED] {
        legal(property, &trace(0));
        illegal(property, &trace(7));
    }
}
