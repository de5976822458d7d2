//! Checks at-least-once and at-most-once delivery of accepted items.
//!
//! ```text
//!   sender    accepted(i) ──▶ ──╳ ──▶ ──▶ (retries)
//!   receiver                           took effect(i)   duplicates are dropped
//!
//!   at least once   faults over ⇒ in the end: known accepted(i) ⇒ known took_effect(i)
//!   at most once    Σ over all nodes and times of emitted took_effect(i)  ≤  1
//! ```
//!
//! Source: Gray & Reuter 1993, section 10.2, recoverable queues. Together the properties give
//! exactly-once processing *as recorded in the receiver's log*. An effect lost in a crash does not
//! count for at-least-once, which exposes items acknowledged before they were durable. It does
//! count for at-most-once, because other nodes may have observed it. Replaying an effect does not
//! duplicate it. A node that is down for good has lost its accepted items and its effects.
//!
//! An item that was acknowledged to its client must take effect even if its acceptance was lost.
//! The acknowledgement is the success of the operation that has the item's number, if the item was
//! accepted while that operation was pending.
//!
//! The check counts effects rather than messages, because messages may be duplicated freely.
//!
//! Limits: the check does not verify which node received an item. A node that truncates its log
//! must emit the truncated facts again.

use crate::checkers::{
    prelude::*,
    support::{
        deadline::{Deadline, applied_event, node_fact, with_deadlines},
        evidence::{self, IndexedSignal, ensure, node_name, resolve_citations},
        grace_period::GracePeriod,
        verdicts::{ByNode, check_result, liveness_result, pluralize, signal_order},
        wording::witness,
    },
};
use std::sync::Arc;

const AT_LEAST_ONCE: &str = "delivery.at_least_once";
const AT_MOST_ONCE: &str = "delivery.at_most_once";

/// The check's registry entry.
pub(crate) const ENTRY: CheckEntry = CheckEntry {
    name: "Delivery",
    properties: &[
        PropertyInfo {
            name: AT_LEAST_ONCE,
            demands: "every accepted item takes effect, at most `within` after its acceptance and \
                      after the end of faults",
            exercised_by: "accepted items that are still in a node's log or were acknowledged to a \
                           client, in a run whose faults ended",
            source: "Gray & Reuter 1993, Transaction Processing, section 10.2",
        },
        PropertyInfo {
            name: AT_MOST_ONCE,
            demands: "no item takes effect twice",
            exercised_by: "items that took effect",
            source: "Gray & Reuter 1993, Transaction Processing, section 10.2",
        },
    ],
    build: |text, named, catalog| {
        with_deadlines(DEADLINES, text, named, || {
            let grace = GracePeriod::new(named.decode(text)?);
            Ok(Box::new(Delivery {
                grace,
                catalog: Arc::clone(catalog),
                faults: FaultStatus::default(),
                nodes: ByNode::default(),
                pending: Table::new(),
                requests: Table::new(),
                effects: Table::new(),
                first_duplicate: None,
            }))
        })
    },
};

const DEADLINES: &[Deadline] = &[Deadline {
    property: AT_LEAST_ONCE,
    starts: |signal| {
        let (_, Fact::Accepted(item)) = node_fact(signal)? else { return None };
        Some((0, item))
    },
    ends: applied_event,
}];

#[derive(Clone)]
struct Delivery {
    grace: GracePeriod,
    catalog: Arc<Catalog>,
    faults: FaultStatus,
    nodes: ByNode<NodeDeliveryState>,
    /// The numbers of the operations that have not ended.
    pending: Table<u64, ()>,
    /// The first acceptance of each item that has a pending operation's number, and the
    /// operation's success if it came later.
    requests: Table<u64, (Signal, Option<Signal>)>,
    /// The checker event at which each message was first processed by its receiver.
    effects: Table<u64, Signal>,
    /// The first message that was processed twice, with both checker events.
    first_duplicate: Option<(u64, Signal, Signal)>,
}

/// The messages that one node has accepted for delivery or processed, according to its current log.
#[derive(Clone, Default)]
struct NodeDeliveryState {
    down: bool,
    accepted: Table<u64, Signal>,
    effects: Table<u64, ()>,
}

impl Checker for Delivery {
    fn reset(&mut self) {
        self.faults = FaultStatus::default();
        self.nodes.iter_mut().for_each(NodeDeliveryState::reset);
        self.pending.clear();
        self.requests.clear();
        self.effects.clear();
        self.first_duplicate = None;
    }

    fn on_signal(&mut self, signal: &Signal) {
        self.faults.on_signal(signal);
        match signal.what {
            SignalKind::Stated(node, fact) => {
                self.nodes.of(node).apply_fact(fact, signal);
                match fact {
                    Fact::TookEffect(item) => self.on_effect(item, signal),
                    Fact::Accepted(item) if self.pending.contains_key(&item) => {
                        self.requests.or_insert_with(item, || (*signal, None));
                    }
                    _ => {}
                }
            }
            SignalKind::Replayed(node, fact) => self.nodes.of(node).apply_fact(fact, signal),
            SignalKind::Crashed(node) => self.nodes.of(node).down = true,
            SignalKind::Booted(node) => self.nodes.of(node).reset(),
            SignalKind::Invoked(op, ..) => _ = self.pending.insert(op.0.into(), ()),
            SignalKind::Ended(op, outcome) => {
                let item = u64::from(op.0);
                self.pending.remove(&item);
                if let (OpOutcome::Ok(_), Some((_, ack))) = (outcome, self.requests.get_mut(&item))
                {
                    *ack = Some(*signal);
                }
            }
            SignalKind::Disturbed | SignalKind::Healed => {}
        }
    }

    fn finish(&mut self, finish: &EndOfRun<'_>) -> Vec<CheckResult> {
        self.grace.finish(&self.faults, finish);
        vec![self.at_least_once(finish), self.at_most_once()]
    }

    fn recheck(&self, property: &str, witness: &Witness, signals: &[Signal]) -> Result<(), String> {
        let cited = resolve_citations(witness, signals)?;
        match property {
            AT_LEAST_ONCE => {
                ensure(self.grace.is_due(cited[0].1.at), "it has time")?;
                verify_no_effect(&cited, signals)
            }
            AT_MOST_ONCE => verify_duplicate_effect(&cited),
            _ => evidence::no_such_property(property),
        }
    }

    fn eventual(&self) -> &'static [&'static str] {
        &[AT_LEAST_ONCE]
    }

    fn explorable(&self) -> &'static [&'static str] {
        &[AT_MOST_ONCE]
    }

    fn fork(&self) -> Option<Box<dyn Checker>> {
        Some(Box::new(self.clone()))
    }

    fn fold(&self, fold: &mut StableHasher) {
        fold.word(u64::from(self.first_duplicate.is_some()));
        self.effects.keys().for_each(|item| fold.word(*item));
    }

    fn broken(&mut self) -> Vec<&'static str> {
        self.first_duplicate.map(|_| AT_MOST_ONCE).into_iter().collect()
    }
}

// Checking.

impl NodeDeliveryState {
    fn reset(&mut self) {
        self.down = false;
        self.accepted.clear();
        self.effects.clear();
    }

    fn apply_fact(&mut self, fact: Fact, signal: &Signal) {
        match fact {
            Fact::Accepted(item) => {
                self.accepted.or_insert_with(item, || *signal);
            }
            Fact::TookEffect(item) => {
                self.effects.insert(item, ());
            }
            _ => {}
        }
    }
}

impl Delivery {
    fn on_effect(&mut self, item: u64, signal: &Signal) {
        match self.effects.get(&item) {
            None => {
                self.effects.insert(item, *signal);
            }
            Some(first) if self.first_duplicate.is_none() => {
                self.first_duplicate = Some((item, *first, *signal));
            }
            Some(_) => {}
        }
    }

    fn at_least_once(&self, finish: &EndOfRun<'_>) -> CheckResult {
        let live = || self.nodes.iter().filter(|(_, items)| !items.down);
        let all = || live().flat_map(|(_, items)| items.accepted.iter());
        let accepted = || all().filter(|(_, signal)| self.grace.is_due(signal.at));
        let are_crashes_final = self.faults.are_crashes_final();
        let surviving =
            || self.nodes.iter().filter(|(_, items)| !(items.down && are_crashes_final));
        let took_effect =
            |item: &u64| surviving().any(|(_, items)| items.effects.contains_key(item));
        let missing = accepted().filter(|(item, _)| !took_effect(item));
        let violation =
            missing.min_by_key(|(_, signal)| signal_order(signal)).map(|(item, signal)| {
                let node = node_name(&self.catalog, signal);
                let at = signal.at;
                let message =
                    format!("{node} accepted item {item} at {at}, but it never took effect");
                witness(message, &[*signal])
            });
        let is_known = |item: &u64| surviving().any(|(_, items)| items.accepted.contains_key(item));
        let forgotten = || {
            let due = self.requests.iter().filter(|(_, (signal, _))| self.grace.is_due(signal.at));
            let unknown = due.filter(|(item, _)| !is_known(item));
            unknown.filter_map(|(item, (signal, ack))| Some((item, *signal, (*ack)?)))
        };
        let violation = violation.or_else(|| {
            let (item, signal, ack) = forgotten().find(|(item, ..)| !took_effect(item))?;
            let node = node_name(&self.catalog, &signal);
            let at = ack.at;
            let message = format!(
                "item {item} was acknowledged to its client at {at}, but {node} lost it in a \
                 crash and it never took effect"
            );
            Some(witness(message, &[signal, ack]))
        });
        let exercised = (accepted().count() + forgotten().count()) as u64;
        let note = pluralize(exercised, "item", "items") + " accepted";
        liveness_result(AT_LEAST_ONCE, (&self.faults, finish), violation, (exercised, note))
    }

    fn at_most_once(&self) -> CheckResult {
        let violation = self.first_duplicate.map(|(item, one, other)| {
            let first = node_name(&self.catalog, &one);
            let again = node_name(&self.catalog, &other);
            let message = format!(
                "item {item} took effect twice: on {first} at {} and on {again} at {}",
                one.at, other.at
            );
            witness(message, &[one, other])
        });
        let exercised = self.effects.len() as u64;
        check_result(
            AT_MOST_ONCE,
            violation,
            exercised,
            pluralize(exercised, "item", "items") + " processed",
        )
    }
}

// Witness recheck.

fn verify_no_effect(cited: &[IndexedSignal], signals: &[Signal]) -> Result<(), String> {
    let [(position, Signal { what, .. }), acks @ ..] = cited else {
        return Err("an acceptance is needed".to_owned());
    };
    let (SignalKind::Stated(node, Fact::Accepted(item))
    | SignalKind::Replayed(node, Fact::Accepted(item))) = *what
    else {
        return Err("the cited event accepts no item".to_owned());
    };
    ensure(evidence::faults_ended(signals), "faults were never over")?;
    let survives = |expected: Fact| {
        evidence::surviving_nodes(signals).into_iter().any(|node| {
            evidence::facts_since_restart(signals, node).any(|(_, fact)| fact == expected)
        })
    };
    match acks {
        [] => {
            ensure(evidence::is_up(signals, node), "the node is down")?;
            let mut known = evidence::facts_since_restart(signals, node);
            ensure(known.any(|(at, _)| at == *position), "the acceptance did not survive")?;
        }
        [(_, Signal { what: SignalKind::Ended(op, OpOutcome::Ok(_)), .. })] => {
            ensure(u64::from(op.0) == item, "another item was acknowledged")?;
            let invokes =
                |signal: &Signal| matches!(signal.what, SignalKind::Invoked(own, ..) if own == *op);
            ensure(signals[..*position].iter().any(invokes), "the item precedes the request")?;
            ensure(!survives(Fact::Accepted(item)), "the acceptance survived")?;
        }
        _ => return Err("only an acknowledgement may follow the acceptance".to_owned()),
    }
    ensure(!survives(Fact::TookEffect(item)), "the item has an effect")
}

fn verify_duplicate_effect(cited: &[IndexedSignal]) -> Result<(), String> {
    let [(_, one), (_, other)] = cited else { return Err("two effects are needed".to_owned()) };
    match (one.what, other.what) {
        (
            SignalKind::Stated(_, Fact::TookEffect(one)),
            SignalKind::Stated(_, Fact::TookEffect(other)),
        ) => ensure(one == other, "the items differ"),
        _ => Err("a cited event is not a new effect".to_owned()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{checkers::support::litmus::*, engine::sim::runner::StopReason};

    #[test]
    fn an_accepted_item_takes_effect() {
        legal(AT_LEAST_ONCE, &[accepted(P1, 7), DISTURBED, HEALED, effect(P2, 7)]);
        let message = illegal(AT_LEAST_ONCE, &[accepted(P1, 7), DISTURBED, HEALED, effect(P2, 8)]);
        assert_eq!(message, "p1 accepted item 7 at 0s, but it never took effect");
        illegal(AT_LEAST_ONCE, &[accepted(P1, 7)]);
    }

    #[test]
    fn late_acceptance_is_within_the_grace_period() {
        let case = |within| CheckCase { settings: within, ..CheckCase::of("Delivery") };
        let trace = to_signals(&[accepted(P1, 7), DISTURBED, HEALED]);
        case("(within: \"997ms\")").expect_verdict(AT_LEAST_ONCE, &trace, "violated");
        case("(within: \"999ms\")").expect_verdict(AT_LEAST_ONCE, &trace, "not_exercised");
        case("(within: \"2s\")").expect_verdict(AT_LEAST_ONCE, &trace, "not_exercised");
    }

    #[test]
    fn effect_lost_in_a_crash_does_not_count() {
        let trace =
            |survived| [accepted(P1, 7), effect(P2, 7), crash(P2), boot(P2), survived, HEALED];
        legal(AT_LEAST_ONCE, &trace(as_replay(effect(P2, 7))));
        illegal(AT_LEAST_ONCE, &trace(DISTURBED));
    }

    #[test]
    fn acceptance_that_is_lost_or_on_a_crashed_node_is_exempt() {
        untested(AT_LEAST_ONCE, &[accepted(P1, 7), crash(P1), boot(P1), HEALED]);
        untested(AT_LEAST_ONCE, &[accepted(P1, 7), crash(P1), HEALED]);
        illegal(AT_LEAST_ONCE, &[accepted(P1, 7), effect(P2, 7), crash(P2), HEALED]);
    }

    #[test]
    fn acknowledged_item_must_take_effect_even_if_its_acceptance_is_lost() {
        let lost =
            |rest: &[SignalKind]| [&[invoke(7), accepted(P1, 7), ack(7), crash(P1)], rest].concat();
        let message = illegal(AT_LEAST_ONCE, &lost(&[boot(P1), HEALED]));
        assert_eq!(
            message,
            "item 7 was acknowledged to its client at 2ms, but p1 lost it in a crash and it never \
             took effect"
        );
        illegal(AT_LEAST_ONCE, &lost(&[HEALED]));
        legal(AT_LEAST_ONCE, &lost(&[boot(P1), HEALED, effect(P2, 7)]));
        // Two `Healed` at one instant mean that the node may restart with the item.
        let mut signals = to_signals(&lost(&[HEALED]));
        signals.extend(signals.last().copied());
        CheckCase::of("Delivery").expect_verdict(AT_LEAST_ONCE, &signals, "not_exercised");
    }

    #[test]
    fn only_a_response_to_the_accepted_request_is_an_acknowledgement() {
        let lost = |start: &[SignalKind]| [start, &[crash(P1), boot(P1), HEALED]].concat();
        untested(AT_LEAST_ONCE, &lost(&[invoke(7), accepted(P1, 7)]));
        untested(AT_LEAST_ONCE, &lost(&[invoke(7), invoke(8), accepted(P1, 7), ack(8)]));
        untested(AT_LEAST_ONCE, &lost(&[accepted(P1, 7), invoke(7), ack(7)]));
        untested(AT_LEAST_ONCE, &lost(&[accepted(P1, 0), invoke(0), ack(0)]));
    }

    #[test]
    fn liveness_is_not_checked_while_faults_last() {
        untested(AT_LEAST_ONCE, &[accepted(P1, 7), DISTURBED]);
        let case = CheckCase { outcome: StopReason::LimitReached, ..CheckCase::of("Delivery") };
        case.expect_verdict(AT_LEAST_ONCE, &to_signals(&[accepted(P1, 7)]), "unknown");
    }

    #[test]
    fn an_item_takes_effect_at_most_once_across_all_nodes() {
        legal(AT_MOST_ONCE, &[effect(P1, 7), effect(P1, 8)]);
        illegal(AT_MOST_ONCE, &[effect(P1, 7), effect(P1, 7)]);
        let message = illegal(AT_MOST_ONCE, &[effect(P1, 7), effect(P2, 7)]);
        assert_eq!(message, "item 7 took effect twice: on p1 at 0s and on p2 at 1ms");
        untested(AT_MOST_ONCE, &[accepted(P1, 7)]);
    }

    #[test]
    fn a_replayed_effect_is_the_same_effect() {
        let trace = |last| [effect(P1, 7), crash(P1), boot(P1), last];
        legal(AT_MOST_ONCE, &trace(as_replay(effect(P1, 7))));
        illegal(AT_MOST_ONCE, &trace(effect(P1, 7)));
    }

    #[test]
    fn first_duplicate_effect_is_reported() {
        let message = illegal(AT_MOST_ONCE, &[effect(P1, 7), effect(P2, 7), effect(C, 7)]);
        assert_eq!(message, "item 7 took effect twice: on p1 at 0s and on p2 at 1ms");
    }
}
