//! Rechecks idempotency witnesses against the full list of signals.
//!
//! ```text
//!   ended(o) ──invoked(o)──▶ key and amount        emitted charges(k, amount) ──▶ key and amount
//!   charged at the end  =  some node has emitted or replayed the charge since its last restart
//! ```
//!
//! Each query rescans the run and shares no code with the checker. A response identifies only its
//! operation, so the body is looked up in the invocation.

use crate::checkers::{
    prelude::*,
    support::evidence::{self, IndexedSignal, ensure},
};

type RecheckResult = Result<(), String>;

/// Returns the key and amount that `op` requested.
fn request_body(signals: &[Signal], op: OpId) -> Result<(u64, i64), String> {
    let mut bodies = signals.iter().filter_map(|signal| match signal.what {
        SignalKind::Invoked(of, _, Operation::Charge { key, amount }) if of == op => {
            Some((u64::from(key), amount))
        }
        _ => None,
    });
    bodies.next().ok_or_else(|| format!("{op} asked for no charge"))
}

fn charge(found: &IndexedSignal) -> Result<(u64, i64), String> {
    match found.1.what {
        SignalKind::Stated(_, Fact::Charges { key, amount }) => Ok((key, amount)),
        _ => Err("a cited event is no new charge".to_owned()),
    }
}

fn completion(found: &IndexedSignal) -> Result<(OpId, OpOutcome), String> {
    match found.1.what {
        SignalKind::Ended(op, outcome) => Ok((op, outcome)),
        _ => Err("a cited event ends no operation".to_owned()),
    }
}

/// Returns the key and amount of a charge or a successful response.
fn effective_body(found: &IndexedSignal, signals: &[Signal]) -> Result<(u64, i64), String> {
    match found.1.what {
        SignalKind::Ended(op, OpOutcome::Ok(_)) => request_body(signals, op),
        _ => charge(found),
    }
}

fn pair(cited: &[IndexedSignal]) -> Result<[&IndexedSignal; 2], String> {
    match cited {
        [one, other] => Ok([one, other]),
        _ => Err("two events are needed".to_owned()),
    }
}

pub(super) fn verify_duplicate_charge(cited: &[IndexedSignal]) -> RecheckResult {
    let [one, other] = pair(cited)?;
    ensure(charge(one)?.0 == charge(other)?.0, "the keys differ")
}

pub(super) fn verify_different_responses(
    cited: &[IndexedSignal],
    signals: &[Signal],
) -> RecheckResult {
    let [one, other] = pair(cited)?;
    let (one, first) = completion(one)?;
    let (other, second) = completion(other)?;
    ensure(
        request_body(signals, one)? == request_body(signals, other)?,
        "they asked for different things",
    )?;
    let timed_out = first == OpOutcome::Unknown || second == OpOutcome::Unknown;
    ensure(!timed_out, "silence is no answer")?;
    ensure(first != second, "they heard the same")
}

pub(super) fn verify_conflicting_bodies(
    cited: &[IndexedSignal],
    signals: &[Signal],
) -> RecheckResult {
    let [one, other] = pair(cited)?;
    let one = effective_body(one, signals)?;
    let other = effective_body(other, signals)?;
    ensure(one.0 == other.0, "the keys differ")?;
    ensure(one.1 != other.1, "the amounts are the same")
}

pub(super) fn verify_missing_charge(cited: &[IndexedSignal], signals: &[Signal]) -> RecheckResult {
    let [answer] = cited else { return Err("one event is needed".to_owned()) };
    let (op, outcome) = completion(answer)?;
    ensure(matches!(outcome, OpOutcome::Ok(_)), "it was not answered ok")?;
    let (expected, _) = request_body(signals, op)?;
    let mut nodes = evidence::nodes(signals).into_iter();
    let is_charged = nodes.any(|node| {
        let mut known = evidence::facts_since_restart(signals, node);
        known.any(|(_, fact)| matches!(fact, Fact::Charges { key, .. } if key == expected))
    });
    ensure(!is_charged, "it is charged")
}

pub(super) fn verify_refused_but_charged(
    cited: &[IndexedSignal],
    signals: &[Signal],
) -> RecheckResult {
    let [one, other] = pair(cited)?;
    let (refusal, charged) = if completion(one).is_ok() { (one, other) } else { (other, one) };
    let (op, outcome) = completion(refusal)?;
    ensure(outcome == OpOutcome::NotDone, "it was not refused")?;
    ensure(request_body(signals, op)? == charge(charged)?, "something else is charged")
}

pub(super) fn verify_unanswered(cited: &[IndexedSignal], signals: &[Signal]) -> RecheckResult {
    let [one, other] = pair(cited)?;
    // A late acceptance may follow the client's timeout.
    let (accepted, timeout) = if completion(one).is_ok() { (other, one) } else { (one, other) };
    let (op, outcome) = completion(timeout)?;
    request_body(signals, op)?;
    ensure(outcome == OpOutcome::Unknown, "it was answered")?;
    ensure(!evidence::was_refused(signals, op), "it was refused")?;
    let was_accepted = matches!(accepted.1.what, SignalKind::Stated(_, Fact::Accepted(item)) if item == u64::from(op.0));
    ensure(was_accepted, "it was not accepted")
}
