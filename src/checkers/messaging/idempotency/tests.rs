//! Litmus tests for idempotency, and an exhaustive comparison with the definitions on short
//! histories.
//!
//! ```text
//!   three requests × their responses × sequences of charges ──checker──▶ must match the definitions
//! ```

use super::*;
use crate::{base::ids::ClientId, checkers::support::litmus::*};
use std::collections::BTreeMap;

fn invoke(op: u32, amount: i64) -> SignalKind {
    SignalKind::Invoked(OpId(op), ClientId(0), Operation::Charge { key: 7, amount })
}

fn ok(op: u32, receipt: i64) -> SignalKind {
    SignalKind::Ended(OpId(op), OpOutcome::Ok(Some(receipt)))
}

fn refused(op: u32) -> SignalKind {
    SignalKind::Ended(OpId(op), OpOutcome::NotDone)
}

fn client_timeout(op: u32) -> SignalKind {
    SignalKind::Ended(OpId(op), OpOutcome::Unknown)
}

/// Returns an event in which `node` charges `amount` under idempotency key 7.
fn charges(node: u16, amount: i64) -> SignalKind {
    fact(node, Fact::Charges { key: 7, amount })
}

#[test]
fn a_key_is_charged_at_most_once_across_all_nodes() {
    legal(ONE_CHARGE, &[charges(P1, 10), fact(P1, Fact::Charges { key: 8, amount: 10 })]);
    let message = illegal(ONE_CHARGE, &[charges(P1, 10), charges(P2, 10)]);
    assert_eq!(
        message,
        "idempotency key 7 was charged twice: p1 charged 10 at 0s, and p2 charged 10 at 1ms"
    );
    illegal(ONE_CHARGE, &[charges(P1, 10), charges(P1, 11)]);
    untested(ONE_CHARGE, &[invoke(1, 10), refused(1)]);
}

#[test]
fn a_replayed_charge_is_the_same_charge() {
    let trace = |last| [charges(P1, 10), crash(P1), boot(P1), last];
    legal(ONE_CHARGE, &trace(as_replay(charges(P1, 10))));
    illegal(ONE_CHARGE, &trace(charges(P1, 10)));
}

#[test]
fn equal_requests_get_equal_responses() {
    let trace = |end| [invoke(1, 10), invoke(2, 10), ok(1, 3), end];
    legal(SAME_ANSWER, &trace(ok(2, 3)));
    illegal(SAME_ANSWER, &trace(ok(2, 4)));
    let message = illegal(SAME_ANSWER, &trace(refused(2)));
    assert_eq!(
        message,
        "identical requests to charge 10 with idempotency key 7 got different responses: success \
         (result 3) for o1, but a refusal for o2"
    );
    untested(SAME_ANSWER, &trace(client_timeout(2)));
    untested(SAME_ANSWER, &[invoke(1, 10), invoke(2, 11), ok(1, 3), refused(2)]);
}

#[test]
fn only_one_body_per_key_takes_effect() {
    let trace = |end| [invoke(1, 10), invoke(2, 11), charges(P1, 10), ok(1, 3), end];
    legal(ANOTHER_BODY, &trace(refused(2)));
    let message = illegal(ANOTHER_BODY, &trace(ok(2, 3)));
    assert_eq!(message, "idempotency key 7 was accepted with two amounts: 10 at 2ms and 11 at 4ms");
    illegal(ANOTHER_BODY, &trace(charges(P2, 11)));
    untested(ANOTHER_BODY, &[invoke(1, 10), invoke(2, 10), ok(1, 3), ok(2, 3)]);
}

#[test]
fn acknowledged_charge_survives() {
    legal(ANSWERED_CHARGED, &[invoke(1, 10), charges(P1, 10), ok(1, 3)]);
    let message = illegal(ANSWERED_CHARGED, &[invoke(1, 10), ok(1, 3)]);
    assert_eq!(
        message,
        "request o1 succeeded at 1ms, but its charge of 10 with idempotency key 7 is missing at \
         the end of the run"
    );
    let trace = |last| [invoke(1, 10), charges(P1, 10), ok(1, 3), crash(P1), boot(P1), last];
    legal(ANSWERED_CHARGED, &trace(as_replay(charges(P1, 10))));
    illegal(ANSWERED_CHARGED, &trace(HEALED));
    legal(ANSWERED_CHARGED, &[invoke(1, 10), charges(P1, 10), ok(1, 3), crash(P1)]);
    untested(ANSWERED_CHARGED, &[invoke(1, 10), charges(P1, 10), refused(1)]);
}

#[test]
fn refused_request_is_never_charged() {
    legal(REFUSED_UNCHARGED, &[invoke(1, 10), invoke(2, 11), charges(P1, 10), refused(2)]);
    let message = illegal(REFUSED_UNCHARGED, &[invoke(1, 10), refused(1), charges(P1, 10)]);
    assert_eq!(
        message,
        "request o1 to charge 10 with idempotency key 7 was refused at 1ms, but p1 made the charge \
         at 2ms"
    );
    illegal(REFUSED_UNCHARGED, &[invoke(1, 10), charges(P1, 10), refused(1)]);
    untested(REFUSED_UNCHARGED, &[invoke(1, 10), charges(P1, 10), ok(1, 3)]);
}

#[test]
fn client_timeout_counts_as_unanswered() {
    legal(ANSWERED, &[invoke(1, 10), accepted(P1, 1), refused(1)]);
    let message = illegal(ANSWERED, &[invoke(1, 10), accepted(P1, 1), client_timeout(1)]);
    assert_eq!(
        message,
        "p1 accepted request o1 at 1ms, but the client timed out at 2ms without a response"
    );
    untested(ANSWERED, &[invoke(1, 10), client_timeout(1)]);
    untested(ANSWERED, &[invoke(1, 10), accepted(P1, 1)]);
}

#[test]
fn refused_retry_counts_as_a_response() {
    let trace = |refused| {
        let begin = [invoke(1, 10), invoke(2, 10), accepted(P1, 1), accepted(P1, 2)];
        [&begin[..], &[retry_refused(P1, refused), client_timeout(1), ok(2, 3)]].concat()
    };
    legal(ANSWERED, &trace(1));
    illegal(ANSWERED, &trace(2));
}

/// Returns the idempotency properties that `trace` violates, computed by brute force as a reference
/// for the checker.
fn violated_by_definition(trace: &[SignalKind]) -> Vec<&'static str> {
    let bodies: BTreeMap<OpId, (u32, i64)> = trace
        .iter()
        .filter_map(|what| match *what {
            SignalKind::Invoked(op, _, Operation::Charge { key, amount }) => {
                Some((op, (key, amount)))
            }
            _ => None,
        })
        .collect();
    let ends: Vec<((u32, i64), OpOutcome)> = trace
        .iter()
        .filter_map(|what| match *what {
            SignalKind::Ended(op, outcome) => Some((bodies[&op], outcome)),
            _ => None,
        })
        .collect();
    let charged: Vec<i64> = trace
        .iter()
        .filter_map(|what| match *what {
            SignalKind::Stated(_, Fact::Charges { amount, .. }) => Some(amount),
            _ => None,
        })
        .collect();
    let is_ok = |outcome: OpOutcome| matches!(outcome, OpOutcome::Ok(_));
    let is_answer = |outcome: OpOutcome| outcome != OpOutcome::Unknown;
    let differ = ends.iter().any(|(body, one)| {
        let other =
            |(of, two): &((u32, i64), OpOutcome)| of == body && two != one && is_answer(*two);
        is_answer(*one) && ends.iter().any(other)
    });
    let ok = ends.iter().filter(|(_, end)| is_ok(*end)).map(|((_, amount), _)| *amount);
    let mut done: Vec<i64> = charged.iter().copied().chain(ok.clone()).collect();
    done.sort_unstable();
    done.dedup();
    let refused = |((_, amount), end): &((u32, i64), OpOutcome)| {
        *end == OpOutcome::NotDone && charged.contains(amount)
    };
    let verdicts = [
        (charged.len() > 1, ONE_CHARGE),
        (differ, SAME_ANSWER),
        (done.len() > 1, ANOTHER_BODY),
        (charged.is_empty() && ok.count() > 0, ANSWERED_CHARGED),
        (ends.iter().any(refused), REFUSED_UNCHARGED),
        (ends.iter().any(|(_, end)| *end == OpOutcome::Unknown), ANSWERED), // All are accepted.
    ];
    verdicts
        .into_iter()
        .filter(|(is_violated, _)| *is_violated)
        .map(|(_, property)| property)
        .collect()
}

/// Covers three requests over two amounts, with every outcome and up to two charges.
#[test]
fn every_short_history_matches_the_definitions() {
    let outcomes: [fn(u32, i64) -> SignalKind; 3] =
        [ok, |op, _| refused(op), |op, _| client_timeout(op)];
    let ends: Vec<[usize; 3]> = (0..27).map(|n| [n % 3, n / 3 % 3, n / 9]).collect();
    let rows: [&[i64]; 6] = [&[], &[10], &[11], &[10, 10], &[10, 11], &[11, 11]];
    let mut checked = 0;
    for (row, ends) in rows.iter().flat_map(|row| ends.iter().map(move |ends| (row, ends))) {
        for (amounts, receipts) in [([10, 10, 11], [1, 1, 1]), ([10, 11, 11], [1, 2, 3])] {
            let ops = || (1..=3_u32).zip(amounts);
            let invocations =
                ops().flat_map(|(op, amount)| [invoke(op, amount), accepted(P2, op.into())]);
            let charged = row.iter().map(|&amount| charges(P1, amount));
            let ended = (1..=3_u32)
                .zip(ends)
                .zip(receipts)
                .map(|((op, end), receipt)| outcomes[*end](op, receipt));
            let trace: Vec<SignalKind> = invocations.chain(charged).chain(ended).collect();
            let results = CheckCase::of("Idempotency").results(&to_signals(&trace));
            assert_eq!(
                crate::checkers::support::verdicts::violated_properties(&results),
                violated_by_definition(&trace),
                "{trace:?}"
            );
            checked += 1;
        }
    }
    assert_eq!(checked, 324);
}
