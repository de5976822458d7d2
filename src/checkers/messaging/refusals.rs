//! Checks that a payment request is rejected only because of a fault or a conflicting amount.
//!
//! ```text
//!   provider      ─╳ down ───── up ─────────────────────────────
//!   k1   ├─ charge(7, 10€) ─ not done ┤                             justified by the fault
//!   k1                                   ├─ charge(7, 10€) ─ not done ┤      unjustified: violation
//!
//!   not done(o: charge(k, amount))  ⇒  a node was down or a fault was active while o was pending,
//!                                      or another amount had been requested under k
//! ```
//!
//! Source: Jena & Dalal (draft-ietf-httpapi-idempotency-key-header), sections 2.6 and 2.7: reusing
//! a key for a different request is an error, but retrying after a failure is not. A transient
//! failure must therefore not be stored as the key's response.
//!
//! This is separate from `Idempotency`, because a service may give up early even without faults and
//! still meet all its other guarantees.
//!
//! Limits: only charges are checked, since other refusals have protocol-specific reasons. A crash
//! ends when its node restarts. No signal marks the end of any other fault, so it counts as active
//! until all faults end.

use crate::{
    base::ids::EventId,
    checkers::{
        prelude::*,
        support::{
            evidence::{self, ensure, resolve_citations},
            verdicts::{ByNode, check_result, pluralize},
            wording::witness,
        },
    },
};

const REFUSALS: &str = "refusals";

/// The check's registry entry.
pub(crate) const ENTRY: CheckEntry = CheckEntry {
    name: "Refusals",
    properties: &[PropertyInfo {
        name: REFUSALS,
        demands: "a charge is refused only if its idempotency key was used with another amount, or \
                  if a fault occurred during the request",
        exercised_by: "charges that were refused",
        source: "Jena & Dalal, The Idempotency-Key HTTP Header Field, IETF draft, section 2",
    }],
    build: |text, named, _| {
        named.decode::<NoSettings>(text)?;
        Ok(Box::new(PaymentRejectionChecker::default()))
    },
};

#[derive(Default)]
struct PaymentRejectionChecker {
    down: ByNode<bool>,
    /// The id of the event that injected the latest fault, unless that fault was a crash.
    last_fault: Option<EventId>,
    is_fault_active: bool,
    requests: Table<OpId, Request>,
    refused: u64,
    violation: Option<Witness>,
}

#[derive(Clone, Copy)]
struct Request {
    key: u32,
    amount: i64,
    invoked: Signal,
    is_pending: bool,
    /// Whether a fault was active while the request was pending.
    overlaps_fault: bool,
}

impl Checker for PaymentRejectionChecker {
    fn reset(&mut self) {
        self.down.iter_mut().for_each(|down| *down = false);
        (self.last_fault, self.is_fault_active) = (None, false);
        self.requests.clear();
        (self.refused, self.violation) = (0, None);
    }

    fn on_signal(&mut self, signal: &Signal) {
        match signal.what {
            SignalKind::Invoked(op, _, Operation::Charge { key, amount }) => {
                let is_down = self.down.iter().any(|(_, down)| *down);
                let overlaps_fault = is_down || self.is_fault_active || self.last_fault.is_some();
                let invoked = *signal;
                let is_pending = true;
                self.requests
                    .insert(op, Request { key, amount, invoked, is_pending, overlaps_fault });
            }
            SignalKind::Ended(op, outcome) => self.on_end(op, outcome, signal),
            SignalKind::Crashed(node) => {
                *self.down.of(node) = true;
                // A crash emits `Disturbed` and then `Crashed` in the same event.
                self.last_fault = self.last_fault.filter(|event| *event != signal.event);
                self.mark_fault_overlap();
            }
            SignalKind::Booted(node) => *self.down.of(node) = false,
            SignalKind::Disturbed => {
                let before = self.last_fault.replace(signal.event);
                self.is_fault_active |= before.is_some_and(|before| before != signal.event);
                self.mark_fault_overlap();
            }
            SignalKind::Healed => (self.last_fault, self.is_fault_active) = (None, false),
            _ => {}
        }
    }

    fn finish(&mut self, _: &EndOfRun<'_>) -> Vec<CheckResult> {
        let note = pluralize(self.refused, "refused charge", "refused charges");
        vec![check_result(REFUSALS, self.violation.clone(), self.refused, note)]
    }

    fn recheck(&self, property: &str, witness: &Witness, signals: &[Signal]) -> Result<(), String> {
        ensure(property == REFUSALS, "this check does not judge that")?;
        let cited = resolve_citations(witness, signals)?;
        let [(invoked, one), (ended, other)] = cited.as_slice() else {
            return Err("a request and its end are needed".to_owned());
        };
        let SignalKind::Invoked(op, _, Operation::Charge { key, amount }) = one.what else {
            return Err("no charge is cited".to_owned());
        };
        ensure(other.what == SignalKind::Ended(op, OpOutcome::NotDone), "it was not refused")?;
        let before = &signals[..*invoked];
        let nodes = evidence::nodes(before).into_iter();
        ensure(nodes.into_iter().all(|node| evidence::is_up(before, node)), "a node was down")?;
        let healed =
            before.iter().rposition(|signal| signal.what == SignalKind::Healed).unwrap_or(0);
        let is_crash = |event| {
            let of_event = |signal: &&Signal| signal.event == event;
            before
                .iter()
                .filter(of_event)
                .any(|signal| matches!(signal.what, SignalKind::Crashed(_)))
        };
        let mut faults =
            before[healed..].iter().filter(|signal| signal.what == SignalKind::Disturbed);
        ensure(faults.all(|fault| is_crash(fault.event)), "a fault went on")?;
        ensure(evidence::is_fault_free(&signals[*invoked..*ended]), "a fault struck meanwhile")?;
        let has_other_amount = |signal: &Signal| {
            matches!(signal.what, SignalKind::Invoked(_, _, Operation::Charge { key: of, amount: other_amount })
                if of == key && other_amount != amount)
        };
        let contested = signals[..*ended].iter().any(has_other_amount);
        ensure(!contested, "another amount was asked for")
    }
}

// Checking.

impl PaymentRejectionChecker {
    fn mark_fault_overlap(&mut self) {
        let open = self.requests.values_mut().filter(|request| request.is_pending);
        open.for_each(|request| request.overlaps_fault = true);
    }

    fn on_end(&mut self, op: OpId, outcome: OpOutcome, signal: &Signal) {
        let Some(request) = self.requests.get_mut(&op).filter(|request| request.is_pending) else {
            return;
        };
        request.is_pending = false;
        let Request { key, amount, invoked, overlaps_fault, .. } = *request;
        if outcome != OpOutcome::NotDone {
            return;
        }
        self.refused += 1;
        let mut others = self.requests.values();
        let contested = others.any(|other| other.key == key && other.amount != amount);
        if !overlaps_fault && !contested && self.violation.is_none() {
            let message = format!(
                "a charge of {amount} with idempotency key {key} was refused at {}, although no \
                 other amount used the key and no fault had occurred since the request at {}",
                signal.at, invoked.at
            );
            self.violation = Some(witness(message, &[invoked, *signal]));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{base::ids::ClientId, checkers::support::litmus::*};

    fn charge(op: u32, amount: i64) -> SignalKind {
        SignalKind::Invoked(OpId(op), ClientId(0), Operation::Charge { key: 5, amount })
    }

    fn refused(op: u32) -> SignalKind {
        SignalKind::Ended(OpId(op), OpOutcome::NotDone)
    }

    #[test]
    fn past_outage_does_not_justify_a_refusal() {
        let outage = [crash(P1), charge(1, 10), refused(1), boot(P1)];
        legal(REFUSALS, &outage);
        let message = illegal(REFUSALS, &[&outage[..], &[charge(2, 10), refused(2)]].concat());
        let expected = "a charge of 10 with idempotency key 5 was refused at 5ms, although no \
                        other amount used the key and no fault had occurred since the request at \
                        4ms";
        assert_eq!(message, expected);
    }

    #[test]
    fn a_fault_or_a_conflicting_amount_justifies_a_refusal() {
        legal(REFUSALS, &[charge(1, 10), DISTURBED, refused(1)]);
        legal(REFUSALS, &[DISTURBED, charge(1, 10), refused(1)]);
        illegal(REFUSALS, &[DISTURBED, HEALED, charge(1, 10), refused(1)]);
        legal(REFUSALS, &[charge(1, 11), charge(2, 10), refused(2)]);
        illegal(REFUSALS, &[charge(1, 10), refused(1), charge(2, 11)]);
    }

    #[test]
    fn success_or_timeout_is_not_a_refusal() {
        for outcome in [OpOutcome::Ok(None), OpOutcome::Unknown] {
            untested(REFUSALS, &[charge(1, 10), SignalKind::Ended(OpId(1), outcome)]);
        }
    }
}
