//! Litmus tests for publication, and a comparison with a naive checker on small histories.
//!
//! ```text
//!   every short history over two events ──▶ checker ═══ literal definition
//! ```

use super::*;
use crate::{checkers::support::litmus::*, engine::sim::runner::StopReason};

const SERVICE: u16 = C;
const BROKER: u16 = P1;
const RECEIVER: u16 = P2;

/// Returns a trace entry in which the service commits `event` in its commit `number`.
fn commits(event: u64, number: u64) -> SignalKind {
    fact(SERVICE, Fact::Commits { number, key: 5, event })
}

fn publishes(event: u64) -> SignalKind {
    fact(BROKER, Fact::Publishes { key: 5, event })
}

/// Returns a trace entry in which the consumer applies `event`.
fn takes_effect(event: u64) -> SignalKind {
    effect(RECEIVER, event)
}

#[test]
fn committed_event_takes_effect() {
    let trace = |last| [commits(7, 1), publishes(7), DISTURBED, HEALED, last];
    legal(NO_LOSS, &trace(takes_effect(7)));
    let message = illegal(NO_LOSS, &trace(takes_effect(8)));
    let expected = "c committed event 7 (key 5, commit 1) at 0s; it was published at 1ms but never \
                    took effect";
    assert_eq!(message, expected);
    let message = illegal(NO_LOSS, &[commits(7, 1)]);
    let expected = "c committed event 7 (key 5, commit 1) at 0s, but it was never published";
    assert_eq!(message, expected);
}

#[test]
fn commit_or_effect_lost_in_a_crash_does_not_count() {
    let lost = [commits(7, 1), crash(SERVICE), boot(SERVICE), HEALED];
    untested(NO_LOSS, &lost);
    illegal(NO_LOSS, &[&lost[..], &[as_replay(commits(7, 1))]].concat());
    let trace = |survived| {
        [
            commits(7, 1),
            publishes(7),
            takes_effect(7),
            crash(RECEIVER),
            boot(RECEIVER),
            survived,
            HEALED,
        ]
    };
    legal(NO_LOSS, &trace(as_replay(takes_effect(7))));
    illegal(NO_LOSS, &trace(DISTURBED));
}

#[test]
fn crashed_node_is_exempt_but_its_facts_count() {
    untested(NO_LOSS, &[commits(7, 1), crash(SERVICE), HEALED]);
    illegal(NO_LOSS, &[commits(7, 1), takes_effect(7), crash(RECEIVER), HEALED]);
    legal(NO_PHANTOM, &[commits(7, 1), publishes(7), crash(SERVICE), HEALED]);
}

#[test]
fn published_event_is_committed_before_or_after() {
    legal(NO_PHANTOM, &[commits(7, 1), publishes(7)]);
    legal(NO_PHANTOM, &[publishes(7), commits(7, 1)]);
    let message = illegal(NO_PHANTOM, &[publishes(7), commits(8, 1)]);
    assert_eq!(message, "p1 published event 7 at 0s, but it was never committed");
    untested(NO_PHANTOM, &[commits(7, 1), takes_effect(7)]);
}

#[test]
fn commit_lost_in_a_crash_leaves_a_phantom() {
    let trace =
        |survived| [commits(7, 1), publishes(7), crash(SERVICE), boot(SERVICE), survived, HEALED];
    legal(NO_PHANTOM, &trace(as_replay(commits(7, 1))));
    let message = illegal(NO_PHANTOM, &trace(DISTURBED));
    assert_eq!(message, "p1 published event 7 at 1ms, but its commit at 0s was lost in a crash");
}

#[test]
fn liveness_is_not_checked_while_faults_last() {
    untested(NO_LOSS, &[commits(7, 1), DISTURBED]);
    untested(NO_PHANTOM, &[publishes(7), DISTURBED]);
    let case = CheckCase { outcome: StopReason::LimitReached, ..CheckCase::of("Publication") };
    case.expect_verdict(NO_LOSS, &to_signals(&[commits(7, 1)]), "unknown");
}

#[test]
fn event_within_the_grace_period_is_not_lost() {
    let case = CheckCase { settings: "(within: \"990ms\")", ..CheckCase::of("Publication") };
    let at = |at, what| to_timed_signals(&[(at, what)]);
    case.expect_verdict(NO_LOSS, &at(10, commits(7, 1)), "violated");
    case.expect_verdict(NO_LOSS, &at(11, commits(7, 1)), "not_exercised");
    case.expect_verdict(NO_PHANTOM, &at(10, publishes(7)), "violated");
    case.expect_verdict(NO_PHANTOM, &at(11, publishes(7)), "not_exercised");
    let healed = |at| {
        to_timed_signals(&[(1, commits(7, 1)), (2, publishes(8)), (3, DISTURBED), (at, HEALED)])
    };
    for property in [NO_LOSS, NO_PHANTOM] {
        case.expect_verdict(property, &healed(10), "violated");
        case.expect_verdict(property, &healed(11), "not_exercised");
    }
}

#[test]
fn first_effects_of_a_key_are_in_the_order_of_commits() {
    let trace = |one, other| [commits(7, 1), commits(3, 2), takes_effect(one), takes_effect(other)];
    legal(ORDER, &trace(7, 3));
    let message = illegal(ORDER, &trace(3, 7));
    let expected = "p2 applied the events of key 5 out of commit order: event 3 (commit 2) at 2ms, \
                    then event 7 (commit 1) at 3ms";
    assert_eq!(message, expected);
    untested(ORDER, &trace(7, 9));
    // Only first effects are ordered, and each key is ordered independently.
    legal(
        ORDER,
        &[commits(7, 1), commits(3, 2), takes_effect(7), takes_effect(3), takes_effect(7)],
    );
    let other = fact(SERVICE, Fact::Commits { number: 2, key: 6, event: 3 });
    untested(ORDER, &[commits(7, 1), other, takes_effect(3), takes_effect(7)]);
}

#[test]
fn an_effect_before_its_commit_is_ordered_by_the_commit() {
    legal(ORDER, &[takes_effect(7), takes_effect(3), commits(7, 1), commits(3, 2)]);
    illegal(ORDER, &[takes_effect(7), takes_effect(3), commits(3, 1), commits(7, 2)]);
}

#[test]
fn an_event_takes_effect_at_most_once_across_all_nodes() {
    legal(EXACTLY_ONCE, &[takes_effect(7), takes_effect(8)]);
    let message = illegal(EXACTLY_ONCE, &[takes_effect(7), effect(BROKER, 7)]);
    assert_eq!(message, "event 7 took effect twice: on p2 at 0s and on p1 at 1ms");
    let trace = |last| [takes_effect(7), crash(RECEIVER), boot(RECEIVER), last];
    legal(EXACTLY_ONCE, &trace(as_replay(takes_effect(7))));
    illegal(EXACTLY_ONCE, &trace(takes_effect(7)));
    untested(EXACTLY_ONCE, &[commits(7, 1)]);
}

#[test]
fn event_committed_twice_keeps_its_position_and_is_a_duplicate() {
    let trace = [commits(7, 1), commits(3, 2), commits(7, 3), takes_effect(7), takes_effect(3)];
    legal(ORDER, &trace);
    let message = illegal(EXACTLY_ONCE, &trace);
    assert_eq!(message, "c committed event 7 twice: in commit 1 at 0s and in commit 3 at 2ms");
    // A node that truncates its log emits the same commit again.
    legal(EXACTLY_ONCE, &[commits(7, 1), commits(7, 1), takes_effect(7)]);
    // If the first commit is lost, a second one is allowed and determines the order.
    let lost = [commits(7, 1), crash(SERVICE), boot(SERVICE), commits(3, 2), commits(7, 3)];
    legal(EXACTLY_ONCE, &[&lost[..], &[takes_effect(3), takes_effect(7)]].concat());
    illegal(ORDER, &[&lost[..], &[takes_effect(7), takes_effect(3)]].concat());
    let kept =
        [commits(7, 1), crash(SERVICE), boot(SERVICE), as_replay(commits(7, 1)), commits(7, 3)];
    illegal(EXACTLY_ONCE, &kept);
}

/// Returns whether `trace` violates each of the four publication properties, computed by brute
/// force as a reference for the checker.
fn violated_by_definition(trace: &[SignalKind]) -> [bool; 4] {
    let first = |expected: SignalKind| trace.iter().position(|what| *what == expected);
    let of = |event: u64| {
        let number = |what: &SignalKind| match what {
            SignalKind::Stated(_, Fact::Commits { number, event: of, .. }) if *of == event => {
                Some(*number)
            }
            _ => None,
        };
        (trace.iter().find_map(number), first(publishes(event)), first(takes_effect(event)))
    };
    let all = [1, 2].map(of);
    let effects = |event| trace.iter().filter(|what| **what == takes_effect(event)).count();
    let stated = |what: &SignalKind| trace.contains(what);
    let inverted = |one: usize, other: usize| match (all[one], all[other]) {
        ((Some(number), _, Some(effect)), (Some(before), _, Some(sooner))) => {
            number < before && sooner < effect
        }
        _ => false,
    };
    [
        all.iter().any(|(commit, _, effect)| commit.is_some() && effect.is_none()),
        all.iter().any(|(commit, published, _)| published.is_some() && commit.is_none()),
        inverted(0, 1) || inverted(1, 0),
        effects(1) > 1 || effects(2) > 1 || [commits(1, 1), commits(1, 3)].iter().all(stated),
    ]
}

#[test]
fn every_small_history_matches_the_definition() {
    let mut alphabet = Vec::new();
    for event in [1, 2] {
        alphabet.extend([commits(event, event), publishes(event), takes_effect(event)]);
    }
    alphabet.push(commits(1, 3)); // The first event, committed after the second.
    let mut violation_counts = [0_u32; 4];
    for length in 0..=4 {
        for code in 0..alphabet.len().pow(length) {
            let mut rest = code;
            let trace: Vec<SignalKind> = (0..length)
                .map(|_| {
                    let symbol = alphabet[rest % alphabet.len()];
                    rest /= alphabet.len();
                    symbol
                })
                .collect();
            let results = CheckCase::of("Publication").results(&to_signals(&trace));
            let found: Vec<bool> =
                results.iter().map(|one| one.verdict.word() == "violated").collect();
            assert_eq!(found, violated_by_definition(&trace), "{trace:?}");
            for (count, found) in violation_counts.iter_mut().zip(found) {
                *count += u32::from(found);
            }
        }
    }
    assert!(violation_counts.iter().all(|count| *count > 10), "{violation_counts:?}");
}

#[test]
fn first_duplicate_effect_is_reported() {
    let trace = to_timed_signals(&[
        (0, commits(7, 1)),
        (1, takes_effect(7)),
        (2, takes_effect(7)),
        (3, takes_effect(7)),
    ]);
    let message = witness_message(CheckCase::of("Publication").expect_verdict(
        EXACTLY_ONCE,
        &trace,
        "violated",
    ));
    assert!(message.contains("2ms") && !message.contains("3ms"), "{message}");
}
