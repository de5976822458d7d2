//! Litmus tests for the table replication check (`Copy`): legal and illegal traces that differ in
//! one event.
//!
//! ```text
//!   source C   commit(n, key, value)        replicas P1, P2   copied(n, key, value)
//! ```
//!
//! A value of `None` is a deletion. All but the last test are about key 5.

use super::{COMPLETE, CONVERGES, ORDER};
use crate::base::amount::amount;
use crate::checkers::{
    prelude::*,
    support::litmus::{
        C, CheckCase, DISTURBED, HEALED, P1, P2, as_replay, boot, crash, fact, illegal, legal,
        to_signals, to_timed_signals, untested,
    },
};

/// Returns an event in which `node` stores `value` under `key`, or deletes the key if `None`.
fn row_state(node: u16, key: u32, value: Option<i64>) -> SignalKind {
    match value {
        Some(value) => fact(node, Fact::Holds { key, value, beside: 0 }),
        None => fact(node, Fact::Lacks { key }),
    }
}

/// Returns the events of the source database setting key 5 to `value` in commit `number`.
fn commit(number: u64, value: Option<i64>) -> [SignalKind; 2] {
    [fact(C, Fact::Commits { number, key: 5, event: number }), row_state(C, 5, value)]
}

/// Returns the events of replica `node` applying commit `number`, which sets key 5 to `value`.
fn copied(node: u16, number: u64, value: Option<i64>) -> [SignalKind; 2] {
    [fact(node, Fact::Applied(number)), row_state(node, 5, value)]
}

/// Marks the events as replayed from the log after a restart.
fn replayed(facts: [SignalKind; 2]) -> [SignalKind; 2] {
    facts.map(as_replay)
}

/// Returns the events of the source database setting key 5 to 7, and then to 9.
fn two_commits() -> [[SignalKind; 2]; 2] {
    [commit(1, Some(7)), commit(2, Some(9))]
}

fn trace(parts: &[[SignalKind; 2]]) -> Vec<SignalKind> {
    parts.concat()
}

#[test]
fn a_copy_exposes_the_states_of_a_key_in_commit_order() {
    let [one, two] = two_commits();
    let exposed =
        |first: [SignalKind; 2], second: [SignalKind; 2]| trace(&[one, two, first, second]);
    legal(ORDER, &exposed(copied(P1, 1, Some(7)), copied(P1, 2, Some(9))));
    let message = illegal(ORDER, &exposed(copied(P1, 2, Some(9)), copied(P1, 1, Some(7))));
    assert_eq!(
        message,
        "p1 went back to an older version at 7ms: it exposed key 5 = 7 from commit 1 after key 5 = \
         9 from commit 2"
    );
    legal(ORDER, &exposed(copied(P1, 2, Some(9)), copied(P1, 2, Some(9))));
    untested(ORDER, &trace(&[one, copied(P1, 1, Some(7))]));
}

#[test]
fn a_copy_exposes_no_uncommitted_state() {
    let [one, two] = two_commits();
    let exposed = |last| trace(&[one, two, copied(P1, 1, Some(7)), last]);
    legal(ORDER, &exposed(copied(P1, 2, Some(9))));
    illegal(ORDER, &exposed(copied(P1, 2, Some(900))));
    illegal(ORDER, &exposed(copied(P1, 2, None)));
    illegal(ORDER, &exposed(copied(P1, 3, Some(9))));
}

#[test]
fn commit_lost_in_a_crash_is_not_committed() {
    let [one, two] = two_commits();
    let exposed = [one, two, copied(P1, 1, Some(7)), copied(P1, 2, Some(9))];
    let crashed = |kept: &[[SignalKind; 2]]| {
        [&trace(&exposed)[..], &[crash(C), boot(C)], &trace(kept)].concat()
    };
    legal(ORDER, &crashed(&[replayed(one), replayed(two)]));
    illegal(ORDER, &crashed(&[replayed(one)]));
    illegal(ORDER, &crashed(&[replayed(one), commit(2, Some(8))]));
}

#[test]
fn every_key_reaches_its_last_commit() {
    let [one, two] = two_commits();
    legal(COMPLETE, &trace(&[one, two, copied(P1, 2, Some(9))]));
    let message = illegal(COMPLETE, &trace(&[one, two, copied(P1, 1, Some(7))]));
    assert_eq!(
        message,
        "the source committed key 5 = 9 at 3ms (commit 2), but at the end of the run p1 still has \
         key 5 = 7 from commit 1"
    );
    illegal(COMPLETE, &trace(&[one, two]));
    illegal(COMPLETE, &trace(&[one, commit(2, None), copied(P1, 1, Some(7))]));
    legal(COMPLETE, &trace(&[one, commit(2, None)]));
    untested(COMPLETE, &trace(&[one, copied(P1, 1, Some(7))]));
}

#[test]
fn copy_that_lost_a_version_or_is_permanently_down_is_incomplete() {
    let [one, two] = two_commits();
    let exposed = trace(&[one, two, copied(P1, 1, Some(7)), copied(P1, 2, Some(9))]);
    let then = |rest: &[SignalKind]| [&exposed[..], &[crash(P1)], rest, &[HEALED]].concat();
    legal(COMPLETE, &then(&[&[boot(P1)][..], &replayed(copied(P1, 2, Some(9)))].concat()));
    illegal(COMPLETE, &then(&[&[boot(P1)][..], &replayed(copied(P1, 1, Some(7)))].concat()));
    illegal(COMPLETE, &then(&[boot(P1)]));
    assert!(
        illegal(COMPLETE, &then(&[])).ends_with("at the end of the run p1 is permanently down")
    );
    illegal(CONVERGES, &then(&[]));
}

#[test]
fn copies_converge_to_the_source() {
    let [one, two] = two_commits();
    let first = copied(P1, 1, Some(7));
    legal(CONVERGES, &trace(&[one, two, first, copied(P1, 2, Some(9))]));
    let message = illegal(CONVERGES, &trace(&[one, two, first, copied(P1, 2, Some(8))]));
    assert_eq!(message, "at the end of the run, the source has key 5 = 9, but p1 has key 5 = 8");
    illegal(CONVERGES, &trace(&[one]));
    illegal(CONVERGES, &trace(&[one, first, copied(P1, 2, None)]));
    let gone = commit(2, None);
    legal(CONVERGES, &trace(&[one, gone, first, copied(P1, 2, None)]));
    illegal(CONVERGES, &trace(&[one, gone, first]));
}

#[test]
fn each_copy_is_responsible_for_the_keys_it_exposed() {
    let [one, two] = two_commits();
    let first = copied(P1, 1, Some(7));
    illegal(COMPLETE, &trace(&[one, two, first, copied(P2, 2, Some(9))]));
    illegal(CONVERGES, &trace(&[one, two, first, copied(P2, 2, Some(9))]));
    illegal(CONVERGES, &trace(&[one, commit(2, None), first, copied(P2, 2, None)]));
    legal(CONVERGES, &trace(&[one, two, copied(P2, 2, Some(9))]));
}

#[test]
fn copies_that_share_a_key_must_share_all_keys_and_shards_need_not() {
    let [one, two] = two_commits();
    let row = |node| row_state(node, 6, Some(1));
    let other = [fact(C, Fact::Commits { number: 3, key: 6, event: 3 }), row(C)];
    let shows_other = |node| [fact(node, Fact::Applied(3)), row(node)];
    let shards = [one, two, other, copied(P1, 2, Some(9)), shows_other(P2)];
    for property in [COMPLETE, CONVERGES] {
        legal(property, &trace(&shards));
        let message = illegal(property, &[&trace(&shards)[..], &shows_other(P1)].concat());
        assert!(message.ends_with("p2 does not have the key"), "{message}");
    }
}

#[test]
fn liveness_is_not_checked_while_faults_last() {
    let [one, two] = two_commits();
    let late = [&trace(&[one, two, copied(P1, 1, Some(7))])[..], &[DISTURBED]].concat();
    untested(COMPLETE, &late);
    untested(CONVERGES, &late);
    illegal(COMPLETE, &[&late[..], &[HEALED]].concat());
}

#[test]
fn late_change_is_within_the_grace_period() {
    let one = commit(1, Some(7));
    let two = commit(2, Some(9));
    let exposed = copied(P1, 1, Some(7));
    // The run ends at 1 s, and the grace period is 500 ms.
    let gives = |changed, healed, verdict| {
        let at = |at: u64, facts: [SignalKind; 2]| facts.map(|what| (at, what));
        let trace = [at(0, one), at(1, exposed), at(changed, two)].concat();
        let mut trace = [&trace[..], &[(healed, HEALED), (600, DISTURBED)]].concat();
        trace.sort_by_key(|(at, _)| *at);
        for property in [COMPLETE, CONVERGES] {
            let result =
                CheckCase::of("Copy").expect_verdict(property, &to_timed_signals(&trace), verdict);
            assert_eq!(result.exercised, u64::from(verdict == "violated"), "{result:?}");
        }
    };
    gives(500, 500, "violated");
    gives(501, 501, "not_exercised");
    gives(501, 500, "not_exercised");
    gives(500, 501, "not_exercised");
}

#[test]
fn a_witness_that_miscites_the_value_of_a_copy_is_rejected() {
    let signals = to_signals(&trace(&[commit(1, Some(7)), copied(P1, 1, Some(8))]));
    let case = CheckCase::of("Copy");
    case.expect_verdict(CONVERGES, &signals, "violated");
    case.assert_rejects(CONVERGES, &signals, &[1, 2]);
}

/// Compares the checker with a direct transcription of the definitions, on every short history over
/// two values and a deletion.
#[test]
fn checker_matches_the_definition_on_every_short_history() {
    let values = [Some(7), Some(9), None];
    let mut traces = 0;
    for first in values {
        for second in values {
            let commits = [commit(1, first), commit(2, second)];
            let right = [first, second];
            let versions = (1..=2).flat_map(|number| values.map(|value| (number, value)));
            let versions: Vec<(u64, Option<i64>)> = versions.collect();
            for one in &versions {
                for two in &versions {
                    let copies = [copied(P1, one.0, one.1), copied(P1, two.0, two.1)];
                    let history = trace(&[commits[0], commits[1], copies[0], copies[1]]);
                    let is_true = |(number, value): &(u64, Option<i64>)| {
                        right[*number as usize - 1] == *value
                    };
                    let ordered = one.0 <= two.0 && is_true(one) && is_true(two);
                    let mutates = traces % amount(37, 1) == 0;
                    assert_verdict(ORDER, ordered, &history, mutates);
                    assert_verdict(COMPLETE, two.0 == 2, &history, mutates);
                    assert_verdict(CONVERGES, two.1 == second, &history, mutates);
                    traces += 1;
                }
            }
        }
    }
    assert_eq!(traces, 9 * 36);
}

/// Asserts whether `history` satisfies `property`. With `also_mutated`, also tests the checker on
/// mutated copies of the history.
fn assert_verdict(property: &str, should_hold: bool, history: &[SignalKind], also_mutated: bool) {
    if !also_mutated {
        let verdict = CheckCase::of("Copy").result(property, &to_signals(history)).verdict;
        assert_eq!(verdict.word(), if should_hold { "holds" } else { "violated" }, "{history:?}");
    } else if should_hold {
        legal(property, history);
    } else {
        illegal(property, history);
    }
}
