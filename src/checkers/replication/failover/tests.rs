//! Litmus tests for failover: legal and illegal traces that differ in one event.
//!
//! ```text
//!   p1 logs 7 8 ── p2 takes over with 7 ── p1 takes over with 7 8 ── 8 acknowledged   legal
//! ```

use super::*;
use crate::{
    checkers::support::litmus::{log::*, *},
    engine::events::operations::Operation,
};

/// Returns a test case for the failover checker, configured for asynchronous replication.
fn asynchronous() -> CheckCase<'static> {
    CheckCase { settings: "(mode: Asynchronous)", ..CheckCase::of("Takeover") }
}

/// Builds a trace in which p1 logs and acknowledges two writes and then crashes. p2 applies the
/// first `applied_count` writes, and takes over with its log ending at `last_lsn`.
fn failover_trace(applied_count: u64, last_lsn: u64) -> Vec<SignalKind> {
    let invocations = [write(1, 7), write(2, 8)];
    let logs = [logged(P1, 1, 7), synced(P1, 1), logged(P1, 2, 8), synced(P1, 2)];
    let replicated: Vec<SignalKind> = (1..=applied_count).map(|lsn| applied(P2, lsn)).collect();
    let then = [ack(1), ack(2), crash(P1), recovered(P2, last_lsn)];
    [&invocations[..], &logs, &replicated, &then].concat()
}

#[test]
fn a_synchronous_takeover_has_every_acknowledged_write() {
    legal(ACKNOWLEDGED, &failover_trace(2, 2));
    let message = illegal(ACKNOWLEDGED, &failover_trace(1, 1));
    let expected = "the write of 8 to key 5 was acknowledged at 8ms; p2 took over at 10ms \
                    with the log up to record 1, 1 entry behind, and lost 1 acknowledged write";
    assert_eq!(message, expected);
    untested(ACKNOWLEDGED, &failover_trace(2, 2)[..10]);
    untested(ACKNOWLEDGED, &[logged(P1, 1, 7), crash(P1), recovered(P2, 1)]);
}

#[test]
fn an_asynchronous_takeover_may_lose_lagging_writes_and_counts_them() {
    let lost = |has, last_lsn, verdict| {
        asynchronous()
            .expect_verdict(ACKNOWLEDGED, &to_signals(&failover_trace(has, last_lsn)), verdict)
            .note
    };
    assert_eq!(lost(1, 1, "holds"), "1 failover, 1 acknowledged write lost, lag of 1 log entry");
    assert_eq!(lost(0, 0, "holds"), "1 failover, 2 acknowledged writes lost, lag of 2 log entries");
    assert_eq!(lost(2, 1, "violated"), "1 failover, 1 acknowledged write lost, lag of 1 log entry");
}

#[test]
fn only_the_lag_is_lost() {
    legal(BOUNDED, &failover_trace(1, 1));
    let message = illegal(BOUNDED, &failover_trace(2, 1));
    assert_eq!(
        message,
        "p2 took over at 11ms with the log up to record 1, although it had confirmed record 2"
    );
    asynchronous().expect_verdict(BOUNDED, &to_signals(&failover_trace(1, 1)), "holds");
    asynchronous().expect_verdict(BOUNDED, &to_signals(&failover_trace(2, 0)), "violated");
}

#[test]
fn recovering_the_local_log_is_not_a_takeover() {
    let own = [write(1, 7), logged(P1, 1, 7), ack(1), crash(P1), boot(P1), recovered(P1, 0)];
    untested(ACKNOWLEDGED, &own);
    untested(BOUNDED, &own);
}

#[test]
fn a_response_that_arrives_after_the_takeover_counts() {
    let mut late = failover_trace(1, 1);
    late.retain(|what| *what != ack(2));
    legal(ACKNOWLEDGED, &late);
    late.push(ack(2));
    let message = illegal(ACKNOWLEDGED, &late);
    assert!(message.ends_with("p2 took over at 9ms without it"), "{message}");
    asynchronous().expect_verdict(ACKNOWLEDGED, &to_signals(&late), "holds");
    late.insert(late.len() - 1, logged(P2, 2, 8));
    legal(ACKNOWLEDGED, &late);
}

#[test]
fn deposed_primary_must_not_acknowledge() {
    let two = |by| [write(3, 9), logged(by, 3, 9), ack(3)];
    legal(ACKNOWLEDGED, &[&failover_trace(2, 2)[..], &two(P2)].concat());
    let message = illegal(ACKNOWLEDGED, &[&failover_trace(2, 2)[..], &two(P1)].concat());
    assert!(
        message.ends_with("p1 logged it at 13ms, when it was no longer the primary"),
        "{message}"
    );
}

#[test]
fn late_acknowledgement_counts_as_exercised_and_lost() {
    let mut late = failover_trace(1, 1);
    late.retain(|what| *what != ack(2));
    let before = asynchronous().result(ACKNOWLEDGED, &to_signals(&late));
    assert_eq!((before.exercised, before.note.contains("0 acknowledged")), (1, true));
    late.push(ack(2));
    let after = asynchronous().result(ACKNOWLEDGED, &to_signals(&late));
    assert_eq!(after.exercised, 2);
    assert_eq!(after.note, "1 failover, 1 acknowledged write lost, lag of 1 log entry");
}

#[test]
fn a_write_that_was_read_but_not_yet_logged_is_not_lost() {
    let invocation = registers::invoke(2, 1, Operation::Read { key: 5 });
    let read = [write(1, 7), invocation, registers::respond(2, Some(7))];
    let then = [logged(P1, 1, 8), recovered(P2, 1), ack(1)];
    let trace = [&read[..], &then].concat();
    untested(ACKNOWLEDGED, &trace);
    let acked = asynchronous().result(ACKNOWLEDGED, &to_signals(&trace));
    assert_eq!(acked.note, "1 failover, 0 acknowledged writes lost, lag of 0 log entries");
}

/// Returns the events of replica `node` applying the write of `value` at `lsn`.
fn replicates(node: u16, lsn: u64, value: i64) -> [SignalKind; 2] {
    [applied(node, lsn), holds(node, value)]
}

/// Returns the events of `node` becoming the primary of `term`, with its log ending at `last_lsn`.
fn becomes_primary(node: u16, term: u32, last_lsn: u64) -> [SignalKind; 2] {
    [leads(node, term), recovered(node, last_lsn)]
}

#[test]
fn suffix_truncated_by_one_primary_may_return_with_the_next() {
    let trace = |has: u64| {
        let first = [&[write(2, 8), logged(P1, 1, 7), logged(P1, 2, 8)][..], &replicates(P2, 1, 7)]
            .concat();
        let cut_and_back = [becomes_primary(P2, 2, 1), becomes_primary(P1, 3, 2)].concat();
        let then = [&replicates(P2, 2, 8)[..], &[ack(2)], &becomes_primary(P2, 4, has)].concat();
        [first, cut_and_back, then].concat()
    };
    legal(ACKNOWLEDGED, &trace(2));
    let message = illegal(ACKNOWLEDGED, &trace(1));
    assert!(message.starts_with("the write of 8 to key 5 was acknowledged"), "{message}");
}

#[test]
fn truncated_entries_of_a_deposed_primary_are_not_confirmed() {
    let trace = |last_lsn: u64| {
        let first =
            [&[logged(P1, 1, 7)][..], &replicates(P2, 1, 7), &becomes_primary(P2, 2, 1)].concat();
        let deposed_writes = [logged(P1, 2, 8), logged(P1, 3, 9), synced(P1, 3)];
        let follows = [&[logged(P2, 2, 10)][..], &replicates(P1, 2, 10)].concat();
        [&first[..], &deposed_writes, &follows, &becomes_primary(P1, 3, last_lsn)].concat()
    };
    legal(BOUNDED, &trace(2));
    let message = illegal(BOUNDED, &trace(1));
    assert!(
        message.ends_with("with the log up to record 1, although it had confirmed record 2"),
        "{message}"
    );
}

#[test]
fn late_leader_of_an_older_term_does_not_take_over() {
    let trace = |by: u16| {
        let first =
            [&[write(2, 8), logged(P1, 1, 7)][..], &replicates(P2, 1, 7), &replicates(3, 1, 7)]
                .concat();
        let terms = [becomes_primary(3, 3, 1), becomes_primary(P2, 2, 1)].concat();
        let acked = vec![write(1, 7), ack(1)];
        [first, acked, terms, vec![logged(by, 2, 8), ack(2)]].concat()
    };
    legal(ACKNOWLEDGED, &trace(3));
    let message = illegal(ACKNOWLEDGED, &trace(P2));
    assert!(message.ends_with("when it was no longer the primary"), "{message}");
}

#[test]
fn relogged_write_differs_from_the_truncated_entry() {
    let trace = |again: &[SignalKind]| {
        let both = [replicates(P2, 1, 7), replicates(3, 1, 7), replicates(3, 2, 8)].concat();
        let first =
            [&[logged(P1, 1, 7), logged(P1, 2, 8)][..], &both, &becomes_primary(P2, 2, 1)].concat();
        [&first[..], &[logged(P2, 2, 8)], again, &becomes_primary(3, 3, 1)].concat()
    };
    legal(BOUNDED, &trace(&[]));
    let message = illegal(BOUNDED, &trace(&replicates(3, 2, 8)));
    assert!(
        message.ends_with("with the log up to record 1, although it had confirmed record 2"),
        "{message}"
    );
}
