//! Litmus tests for atomic commit: per property, a legal and an illegal trace that differ in one
//! event.
//!
//! ```text
//!   AC1 … AC5 ──▶ legal · illegal · untested      invalid witnesses ──▶ rejected
//! ```

use super::*;
use crate::{
    base::time::Time,
    checkers::support::{grace_period, litmus::*},
    engine::sim::runner::StopReason,
};
use proptest::prelude::*;

#[test]
fn two_nodes_that_decide_differently_disagree() {
    legal(AGREEMENT, &[commit(C, 1), commit(P1, 1)]);
    let message = illegal(AGREEMENT, &[commit(C, 1), abort(P1, 1)]);
    assert_eq!(message, "c decided to commit t1 at 0s, but p1 decided to abort t1 at 1ms");
}

#[test]
fn decision_before_a_crash_counts_for_agreement() {
    let trace = |last| [commit(C, 1), DISTURBED, crash(C), boot(C), last];
    legal(AGREEMENT, &trace(commit(P1, 1)));
    illegal(AGREEMENT, &trace(abort(P1, 1)));
}

#[test]
fn decisions_of_one_node_or_on_different_transactions_cannot_disagree() {
    untested(AGREEMENT, &[commit(C, 1), abort(P1, 2)]);
    untested(AGREEMENT, &[commit(C, 1), abort(C, 1)]);
}

#[test]
fn a_node_that_decides_the_other_way_after_a_crash_is_unstable() {
    let trace = |last| [commit(C, 1), crash(C), boot(C), last];
    legal(STABILITY, &trace(commit(C, 1)));
    legal(STABILITY, &trace(abort(C, 2)));
    legal(STABILITY, &trace(abort(P1, 1)));
    illegal(STABILITY, &trace(abort(C, 1)));
}

#[test]
fn a_node_that_decides_twice_without_a_crash_is_unstable_too() {
    untested(STABILITY, &[commit(C, 1), commit(C, 1)]);
    illegal(STABILITY, &[commit(C, 1), abort(C, 1)]);
}

#[test]
fn stability_is_exercised_only_by_boots_after_a_decision() {
    untested(STABILITY, &[boot(C), commit(C, 1)]);
    legal(STABILITY, &[boot(C), commit(C, 1), crash(C), boot(C)]);
}

#[test]
fn commit_requires_a_prior_yes_from_every_voter() {
    let trace = |voter| [yes(P1, 1), yes(voter, 1), commit(C, 1), voters(C, 1, &[P1, P2])];
    legal(VALIDITY, &trace(P2));
    let message = illegal(VALIDITY, &trace(C));
    assert!(message.contains("but participant p2 had not voted yes"), "{message}");
    illegal(VALIDITY, &[voters(C, 1, &[P1]), commit(C, 1), yes(P1, 1)]);
}

#[test]
fn commit_after_a_no_vote_is_invalid() {
    legal(VALIDITY, &[no(P1, 2), commit(C, 1)]);
    illegal(VALIDITY, &[no(P1, 1), commit(C, 1)]);
    illegal(VALIDITY, &[commit(C, 1), no(P1, 1)]);
    untested(VALIDITY, &[no(P1, 1), abort(C, 1)]);
}

#[test]
fn an_abort_requires_a_no_vote_a_timeout_or_a_fault() {
    legal(NONTRIVIALITY, &[yes(P1, 1), commit(C, 1)]);
    let message = illegal(NONTRIVIALITY, &[yes(P1, 1), abort(C, 1)]);
    assert_eq!(message, "c aborted t1 at 1ms although there was no fault, timeout or no vote");
    untested(NONTRIVIALITY, &[no(P1, 1), abort(C, 1)]);
    untested(NONTRIVIALITY, &[yes(P1, 1), timed_out(C, 1), abort(C, 1)]);
    untested(NONTRIVIALITY, &[yes(P1, 1), DISTURBED, abort(C, 1)]);
    untested(NONTRIVIALITY, &[abort(C, 1), DISTURBED]);
}

#[test]
fn every_yes_voter_eventually_decides() {
    legal(TERMINATION, &[yes(P1, 1), DISTURBED, HEALED, abort(P1, 1)]);
    illegal(TERMINATION, &[yes(P1, 1), DISTURBED, HEALED, abort(C, 1)]);
    illegal(TERMINATION, &[yes(P1, 1)]);
    untested(TERMINATION, &[yes(P1, 1), DISTURBED]);
    untested(TERMINATION, &[no(P1, 1), HEALED]);
}

#[test]
fn termination_uses_current_node_state() {
    let trace = |survived| {
        [yes(P1, 1), commit(P1, 1), crash(P1), boot(P1), as_replay(yes(P1, 1)), survived, HEALED]
    };
    legal(TERMINATION, &trace(as_replay(commit(P1, 1))));
    illegal(TERMINATION, &trace(DISTURBED));
    untested(TERMINATION, &[yes(P1, 1), crash(P1), boot(P1), HEALED]);
    untested(TERMINATION, &[yes(P1, 1), crash(P1), HEALED]);
}

#[test]
fn recent_vote_is_within_the_grace_period() {
    let case = |within| CheckCase { settings: within, ..CheckCase::of("AtomicCommit") };
    let trace = to_signals(&[yes(P1, 1), HEALED, yes(P2, 1), commit(P2, 1)]);
    case("()").expect_verdict(TERMINATION, &trace, "violated");
    case("(within: \"999ms\")").expect_verdict(TERMINATION, &trace, "violated");
    let result = case("(within: \"1001ms\")").expect_verdict(TERMINATION, &trace, "holds");
    assert_eq!(
        result.exercised, 1,
        "a vote with a decision must be counted as checked, even within the grace period"
    );
}

#[test]
fn truncated_run_leaves_termination_unknown() {
    let case = CheckCase { outcome: StopReason::LimitReached, ..CheckCase::of("AtomicCommit") };
    case.expect_verdict(TERMINATION, &to_signals(&[yes(P1, 1)]), "unknown");
    case.expect_verdict(AGREEMENT, &to_signals(&[commit(C, 1), abort(P1, 1)]), "violated");
}

/// Returns whether some transaction is both committed and aborted, by two nodes that satisfy
/// `is_pair`. Compares all decisions by brute force.
fn has_conflict_by_definition(trace: &[SignalKind], is_pair: fn(NodeId, NodeId) -> bool) -> bool {
    let decisions = |what: &SignalKind| match *what {
        SignalKind::Stated(node, Fact::Decided(txn, decision)) => Some((node, txn, decision)),
        _ => None,
    };
    let decisions: Vec<_> = trace.iter().filter_map(decisions).collect();
    decisions.iter().any(|one| {
        let opposite = |other: &&(NodeId, TxnId, Decision)| one.1 == other.1 && one.2 != other.2;
        decisions.iter().filter(opposite).any(|other| is_pair(one.0, other.0))
    })
}

/// Returns the events from which traces are generated: each commit and abort of two transactions on
/// two nodes, and a restart of the coordinator.
fn alphabet() -> Vec<SignalKind> {
    let node_txns = [(C, 1), (C, 2), (P1, 1), (P1, 2)];
    let decided = node_txns.iter().flat_map(|&(at, txn)| [commit(at, txn), abort(at, txn)]);
    decided.chain([boot(C)]).collect()
}

/// Asserts that the checker finds the same conflicting decisions in `trace` as a brute-force
/// search.
fn assert_matches_definition(trace: &[SignalKind]) {
    let results = CheckCase::of("AtomicCommit").results(&to_signals(trace));
    let violated = |index: usize| results[index].verdict.word() == "violated";
    assert_eq!(
        violated(0),
        has_conflict_by_definition(trace, |one, other| one != other),
        "{trace:?}"
    );
    assert_eq!(
        violated(1),
        has_conflict_by_definition(trace, |one, other| one == other),
        "{trace:?}"
    );
}

#[test]
fn all_small_histories_match_the_definition() {
    let letters = alphabet();
    let mut traces: Vec<Vec<SignalKind>> = vec![vec![]];
    for _ in 0..4 {
        for trace in &traces {
            assert_matches_definition(trace);
        }
        let longer = |trace: &Vec<SignalKind>| {
            let trace = trace.clone();
            letters.iter().map(move |&symbol| [&trace[..], &[symbol]].concat())
        };
        traces = traces.iter().flat_map(longer).collect();
    }
    for trace in &traces {
        assert_matches_definition(trace);
    }
}

proptest! {
    #![proptest_config(crate::base::property_tests::seeded(256))]
    #[test]
    fn random_histories_match_the_definition(
        trace in prop::collection::vec(prop::sample::select(alphabet()), 5..8),
    ) {
        assert_matches_definition(&trace);
    }
}

#[test]
fn a_witness_of_the_wrong_pair_is_rejected() {
    let signals = to_signals(&[commit(C, 1), abort(P1, 2), commit(P1, 2), abort(P2, 1)]);
    let checker = AtomicCommit::new(
        &Arc::new(Catalog::named(&["c", "p1", "p2"])),
        GracePeriod::new(grace_period::Settings::default()),
    );
    let pair = |one: usize, other: usize| witness(String::new(), &[signals[one], signals[other]]);
    let recheck = |property, pair| checker.recheck(property, &pair, &signals).is_ok();
    assert!(recheck(AGREEMENT, pair(0, 3)) && recheck(STABILITY, pair(1, 2)));
    assert!(
        !recheck(AGREEMENT, pair(0, 1)),
        "decisions on different transactions must not conflict"
    );
    assert!(!recheck(AGREEMENT, pair(0, 2)), "two commits must not conflict");
    assert!(!recheck(AGREEMENT, pair(1, 2)) && !recheck(STABILITY, pair(0, 3)));
    assert_eq!(signals[3].at, Time::from_millis(3));
}

#[test]
fn vote_of_a_node_beyond_node_set_capacity_is_ignored() {
    let results = CheckCase::of("AtomicCommit").results(&to_signals(&[yes(64, 1), commit(64, 1)]));
    assert!(results.iter().all(|results| results.verdict.word() != "violated"), "{results:?}");
}
