//! Checks idempotency keys: a request takes effect once, and its duplicates get the same response.
//!
//! ```text
//!   k1   ├─ charge(7, 10€) ──╌╌╌ ok, receipt 3 ┤
//!   k2        ├─ charge(7, 10€) ─ ok, receipt 3 ┤        k3  ├─ charge(7, 11€) ─ not done ┤
//!   resource          ● charges(7, 10€)
//!
//!   one_charge            Σ over all nodes and times of emitted charges(k)  ≤  1
//!   same_answer           answered(o) ∧ answered(p) ∧ body(o) = body(p)  ⇒  answer(o) = answer(p)
//!   refuses_another_body  |{amount : charged(k, amount) ∨ ok(o: charge(k, amount))}|  ≤  1
//!   answered_charged      ok(o: charge(k, _))  ⇒  in the end charged(k) is known
//!   refused_uncharged     not done(o: charge(k, amount))  ⇒  never charges(k, amount)
//!   answered              accepted(o) ∧ ended(o)  ⇒  ended(o) ≠ unknown ∨ refused(o)
//! ```
//!
//! A body is a key and an amount. Sources: Helland 2012, Idempotence Is Not a Medical Condition,
//! for the single effect and response; Jena & Dalal (draft-ietf-httpapi-idempotency-key-header) for
//! refusing a different body. "In progress" is not a response and never reaches a client.
//!
//! The check counts charges rather than requests, because requests may repeat. A charge lost in a
//! crash before it was durable is never emitted; an emitted charge counts permanently.
//!
//! `answered` covers only *accepted* requests, because no protocol can answer a request sent to a
//! crashed node. It allows *refused* because a client whose retry is refused cannot know whether an
//! earlier attempt took effect: the operation ends as unknown although it got a response.
//!
//! Limits: keys never expire, so a protocol that expires them passes only if no request is repeated
//! afterwards. Operations pending at the end are not checked.

use crate::{
    base::{
        order::Order as _,
        table::{DenseMap, PagedMap},
    },
    checkers::{
        prelude::*,
        support::{
            evidence::{self, node_name, resolve_citations},
            verdicts::{ByNode, check_result, pluralize, refused_retry, signal_order},
            wording::witness,
        },
    },
};
use std::sync::Arc;

const ONE_CHARGE: &str = "idempotency.one_charge";
const SAME_ANSWER: &str = "idempotency.same_answer";
const ANOTHER_BODY: &str = "idempotency.refuses_another_body";
const ANSWERED_CHARGED: &str = "idempotency.answered_charged";
const REFUSED_UNCHARGED: &str = "idempotency.refused_uncharged";
const ANSWERED: &str = "idempotency.answered";

/// The properties that can be checked from client responses alone.
pub(crate) const CLIENT_VISIBLE_PROPERTIES: [&str; 2] = [SAME_ANSWER, ANOTHER_BODY];

const HELLAND: &str = "Helland 2012, Idempotence Is Not a Medical Condition";
const IETF_DRAFT: &str =
    "Jena & Dalal, The Idempotency-Key HTTP Header Field, IETF draft, section 2";

/// The check's registry entry.
pub(crate) const ENTRY: CheckEntry = CheckEntry {
    name: "Idempotency",
    properties: &[
        PropertyInfo {
            name: ONE_CHARGE,
            demands: "at most one charge is made per idempotency key",
            exercised_by: "charges",
            source: HELLAND,
        },
        PropertyInfo {
            name: SAME_ANSWER,
            demands: "identical requests with the same idempotency key get the same response",
            exercised_by: "responses to identical requests with the same idempotency key",
            source: HELLAND,
        },
        PropertyInfo {
            name: ANOTHER_BODY,
            demands: "if requests reuse an idempotency key with different amounts, at most one of \
                      the amounts is accepted",
            exercised_by: "responses to requests whose key was also used with another amount",
            source: IETF_DRAFT,
        },
        PropertyInfo {
            name: ANSWERED_CHARGED,
            demands: "a charge that was confirmed to a client is never lost",
            exercised_by: "requests that succeeded",
            source: HELLAND,
        },
        PropertyInfo {
            name: REFUSED_UNCHARGED,
            demands: "a charge that was refused to a client is never made",
            exercised_by: "requests that were refused",
            source: HELLAND,
        },
        PropertyInfo {
            name: ANSWERED,
            demands: "every accepted request gets a response before its client's timeout",
            exercised_by: "accepted requests that completed or timed out",
            source: "Gilbert & Lynch 2002, Brewer's conjecture",
        },
    ],
    build: |text, named, catalog| {
        named.decode::<NoSettings>(text)?;
        Ok(Box::new(Idempotency {
            catalog: Arc::clone(catalog),
            requests: DenseMap::new(),
            charges: Vec::new(),
            charged_keys: ByNode::default(),
        }))
    },
};

#[derive(Clone)]
struct Idempotency {
    catalog: Arc<Catalog>,
    requests: DenseMap<OpId, Request>,
    /// All payments that nodes executed, in order.
    charges: Vec<(RequestBody, Signal)>,
    /// The idempotency keys for which each node has a record of a payment.
    charged_keys: ByNode<PagedMap<u64, ()>>,
}

/// The body of a payment request: idempotency key and amount.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct RequestBody {
    key: u64,
    amount: i64,
}

#[derive(Clone, Copy)]
struct Request {
    body: RequestBody,
    accepted: Option<Signal>,
    ended: Option<(OpOutcome, Signal)>,
    /// Whether a retry was refused after a timeout, which ends the operation as unknown.
    was_refused: bool,
}

/// The response to a payment request.
#[derive(Clone, Copy)]
struct Response {
    op: OpId,
    body: RequestBody,
    /// The outcome; never `Unknown`.
    outcome: OpOutcome,
    signal: Signal,
}

impl Checker for Idempotency {
    fn reset(&mut self) {
        self.requests.clear();
        self.charges.clear();
        self.charged_keys.iter_mut().for_each(PagedMap::clear);
    }

    fn on_signal(&mut self, signal: &Signal) {
        match signal.what {
            SignalKind::Invoked(op, _, Operation::Charge { key, amount }) => {
                let body = RequestBody { key: key.into(), amount };
                let request = Request { body, accepted: None, ended: None, was_refused: false };
                self.requests.insert(op, request);
            }
            SignalKind::Ended(op, outcome) => {
                if let Some(request) = self.requests.get_mut(&op) {
                    request.ended = Some((outcome, *signal));
                }
            }
            SignalKind::Stated(_, Fact::Accepted(op)) => {
                if let Some(request) = self.requests.get_mut(&OpId(op as u32)) {
                    request.accepted.get_or_insert(*signal);
                }
            }
            SignalKind::Stated(node, Fact::Charges { key, amount }) => {
                self.charges.push((RequestBody { key, amount }, *signal));
                self.charged_keys.of(node).insert(key, ());
            }
            SignalKind::Replayed(node, Fact::Charges { key, .. }) => {
                self.charged_keys.of(node).insert(key, ());
            }
            SignalKind::Stated(_, Fact::Own { .. }) => {
                let request = refused_retry(signal).and_then(|op| self.requests.get_mut(&op));
                if let Some(request) = request {
                    request.was_refused = true;
                }
            }
            SignalKind::Booted(node) => self.charged_keys.of(node).clear(),
            SignalKind::Invoked(..)
            | SignalKind::Stated(..)
            | SignalKind::Replayed(..)
            | SignalKind::Crashed(_)
            | SignalKind::Disturbed
            | SignalKind::Healed => {}
        }
    }

    fn finish(&mut self, _: &EndOfRun<'_>) -> Vec<CheckResult> {
        vec![
            self.one_charge(),
            self.same_answer(),
            self.refuses_another_body(),
            self.answered_charged(),
            self.refused_uncharged(),
            self.all_answered(),
        ]
    }

    fn recheck(&self, property: &str, witness: &Witness, signals: &[Signal]) -> Result<(), String> {
        let cited = resolve_citations(witness, signals)?;
        match property {
            ONE_CHARGE => recheck::verify_duplicate_charge(&cited),
            SAME_ANSWER => recheck::verify_different_responses(&cited, signals),
            ANOTHER_BODY => recheck::verify_conflicting_bodies(&cited, signals),
            ANSWERED_CHARGED => recheck::verify_missing_charge(&cited, signals),
            REFUSED_UNCHARGED => recheck::verify_refused_but_charged(&cited, signals),
            ANSWERED => recheck::verify_unanswered(&cited, signals),
            _ => evidence::no_such_property(property),
        }
    }

    fn explorable(&self) -> &'static [&'static str] {
        &[ONE_CHARGE, SAME_ANSWER, ANOTHER_BODY, REFUSED_UNCHARGED]
    }

    fn fork(&self) -> Option<Box<dyn Checker>> {
        Some(Box::new(self.clone()))
    }

    /// Hashes each request's body and outcome, and the multiset of executed payments.
    fn fold(&self, fold: &mut StableHasher) {
        for (op, Request { body, ended, .. }) in self.requests.iter() {
            for word in [u64::from(op.0), body.key, body.amount as u64] {
                fold.word(word);
            }
            match ended {
                None => fold.word(0),
                Some((OpOutcome::Unknown, _)) => fold.word(1),
                Some((OpOutcome::NotDone, _)) => fold.word(2),
                Some((OpOutcome::Ok(None), _)) => fold.word(3),
                Some((OpOutcome::Ok(Some(value)), _)) => {
                    fold.word(4);
                    fold.word(*value as u64);
                }
            }
        }
        let mut charges: Vec<RequestBody> = self.charges.iter().map(|(body, _)| *body).collect();
        charges.order();
        for RequestBody { key, amount } in charges {
            fold.word(key);
            fold.word(amount as u64);
        }
    }

    fn broken(&mut self) -> Vec<&'static str> {
        crate::checkers::support::verdicts::violated_properties(&[
            self.one_charge(),
            self.same_answer(),
            self.refuses_another_body(),
            self.refused_uncharged(),
        ])
    }
}

// Checking.

impl Response {
    fn is_ok(&self) -> bool {
        matches!(self.outcome, OpOutcome::Ok(_))
    }
}

impl Idempotency {
    fn responses(&self) -> impl Iterator<Item = Response> {
        self.requests.iter().filter_map(|(&op, &Request { body, ended, .. })| match ended? {
            (OpOutcome::Unknown, _) => None,
            (outcome, signal) => Some(Response { op, body, outcome, signal }),
        })
    }

    fn one_charge(&self) -> CheckResult {
        let mut first: DenseMap<u64, (i64, Signal)> = DenseMap::new();
        let violation = self.charges.iter().find_map(|&(RequestBody { key, amount }, signal)| {
            let Some(&(before, earlier)) = first.get(&key) else {
                first.insert(key, (amount, signal));
                return None;
            };
            let message = format!(
                "idempotency key {key} was charged twice: {} charged {before} at {}, and {} \
                 charged {amount} at {}",
                node_name(&self.catalog, &earlier),
                earlier.at,
                node_name(&self.catalog, &signal),
                signal.at
            );
            Some(witness(message, &[earlier, signal]))
        });
        let exercised = self.charges.len() as u64;
        check_result(ONE_CHARGE, violation, exercised, pluralize(exercised, "charge", "charges"))
    }

    fn same_answer(&self) -> CheckResult {
        let mut by_body: PagedMap<RequestBody, List<Response>> = PagedMap::new();
        for one in self.responses() {
            by_body.entry_or_default(one.body).push(one);
        }
        let groups = || by_body.iter().filter(|(_, group)| group.len() > 1);
        let differ = groups().filter_map(|(body, group)| {
            let mut group = group.clone();
            group.order_by_key(|one| (one.signal.at, one.signal.event));
            let other = *group.iter().find(|one| one.outcome != group[0].outcome)?;
            Some((*body, group[0], other))
        });
        let violation = differ
            .min_by_key(|(_, _, other)| (other.signal.at, other.signal.event))
            .map(|(RequestBody { key, amount }, one, other)| {
                let message = format!(
                    "identical requests to charge {amount} with idempotency key {key} got \
                     different responses: {} for {}, but {} for {}",
                    describe_outcome(one.outcome),
                    one.op,
                    describe_outcome(other.outcome),
                    other.op
                );
                witness(message, &[one.signal, other.signal])
            });
        let exercised = groups().map(|(_, group)| group.len() as u64).sum();
        check_result(
            SAME_ANSWER,
            violation,
            exercised,
            pluralize(exercised, "response", "responses") + " to identical requests",
        )
    }

    fn refuses_another_body(&self) -> CheckResult {
        let charged = self.charges.iter().copied();
        let ok = self.responses().filter(Response::is_ok).map(|one| (one.body, one.signal));
        let mut done: List<(RequestBody, Signal)> = charged.chain(ok).collect();
        done.order_by_key(|(_, signal)| (signal.at, signal.event));
        let mut first: DenseMap<u64, (i64, Signal)> = DenseMap::new();
        let violation = done.into_iter().find_map(|(RequestBody { key, amount }, signal)| {
            let &mut (before, earlier) = first.or_insert_with(key, || (amount, signal));
            (before != amount).then(|| {
                let message = format!(
                    "idempotency key {key} was accepted with two amounts: {before} at {} and \
                     {amount} at {}",
                    earlier.at, signal.at
                );
                witness(message, &[earlier, signal])
            })
        });
        let mut amounts: DenseMap<u64, Option<i64>> = DenseMap::new(); // `None` where they differ.
        for Request { body, .. } in self.requests.values() {
            amounts
                .or_insert_with(body.key, || Some(body.amount))
                .take_if(|first| *first != body.amount);
        }
        let contested = |one: &Response| amounts.get(&one.body.key) == Some(&None);
        let exercised = self.responses().filter(contested).count() as u64;
        let note =
            pluralize(exercised, "response", "responses") + " for keys reused with another amount";
        check_result(ANOTHER_BODY, violation, exercised, note)
    }

    fn answered_charged(&self) -> CheckResult {
        let ok = || self.responses().filter(Response::is_ok);
        let is_known = |key: u64| self.charged_keys.iter().any(|(_, keys)| keys.contains_key(&key));
        let missing = ok().filter(|one| !is_known(one.body.key));
        let violation = missing.min_by_key(|one| (one.signal.at, one.signal.event)).map(|one| {
            let Response { op, body, signal, .. } = one;
            let key = one.body.key;
            let message = format!(
                "request {op} succeeded at {}, but its charge of {} with idempotency key {key} is \
                 missing at the end of the run",
                signal.at, body.amount
            );
            witness(message, &[signal])
        });
        let exercised = ok().count() as u64;
        check_result(
            ANSWERED_CHARGED,
            violation,
            exercised,
            pluralize(exercised, "confirmed charge", "confirmed charges"),
        )
    }

    fn refused_uncharged(&self) -> CheckResult {
        let refused = || self.responses().filter(|one| !one.is_ok());
        let mut first_charges: PagedMap<RequestBody, Signal> = PagedMap::new();
        for (body, signal) in &self.charges {
            first_charges.or_insert_with(*body, || *signal);
        }
        let charged =
            refused().filter_map(|one| first_charges.get(&one.body).map(|charge| (one, *charge)));
        let violation = charged.min_by_key(|(one, _)| (one.signal.at, one.signal.event)).map(
            |(Response { op, body: RequestBody { key, amount }, signal, .. }, charge)| {
                let message = format!(
                    "request {op} to charge {amount} with idempotency key {key} was refused at {}, \
                     but {} made the charge at {}",
                    signal.at,
                    node_name(&self.catalog, &charge),
                    charge.at
                );
                witness(message, &[signal, charge])
            },
        );
        let exercised = refused().count() as u64;
        check_result(
            REFUSED_UNCHARGED,
            violation,
            exercised,
            pluralize(exercised, "refused charge", "refused charges"),
        )
    }

    fn all_answered(&self) -> CheckResult {
        let ended = || {
            let accepted = self.requests.iter();
            accepted.filter_map(|(op, one)| Some((*op, one.accepted?, one.ended?, one.was_refused)))
        };
        let timed_out = ended().filter_map(|(op, accepted, (outcome, signal), was_refused)| {
            (outcome == OpOutcome::Unknown && !was_refused).then_some((op, accepted, signal))
        });
        let violation = timed_out
            .min_by(|(.., a), (.., b)| signal_order(a).cmp(&signal_order(b)))
            .map(|(op, accepted, signal)| {
                let message = format!(
                    "{} accepted request {op} at {}, but the client timed out at {} without a \
                     response",
                    node_name(&self.catalog, &accepted),
                    accepted.at,
                    signal.at
                );
                witness(message, &[accepted, signal])
            });
        let exercised = ended().count() as u64;
        check_result(
            ANSWERED,
            violation,
            exercised,
            pluralize(exercised, "accepted request", "accepted requests"),
        )
    }
}

fn describe_outcome(outcome: OpOutcome) -> String {
    match outcome {
        OpOutcome::Ok(Some(value)) => format!("success (result {value})"),
        OpOutcome::Ok(None) => "success".to_owned(),
        OpOutcome::NotDone => "a refusal".to_owned(),
        OpOutcome::Unknown => "no response".to_owned(),
    }
}

mod recheck;

#[cfg(test)]
mod tests;
