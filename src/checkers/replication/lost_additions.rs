//! Checks that added items survive until they are overwritten or deleted, and that counters add up.
//!
//! ```text
//!   k1   ├─append 7─┤ ok                at the end, 7 and 8 are both stored
//!   k2      ├─append 8─┤ ok             violated if one is missing: one cart overwrote the other
//!
//!   lost(v)  ⇔  ok(v)  ∧  every other write or delete of the register completed before v began
//!              ∧  no node stores v at the end
//!
//!   counters:   final value  =  all acknowledged increments + some of those with unknown outcome
//! ```
//!
//! Sources: DeCandia and others 2007, Dynamo, section 4.4 ("add to cart" is never lost); Shapiro
//! and others 2011 for counters. `ConcurrentWrites` is a weaker check that applies more widely: it
//! requires overwrites to be kept as siblings if they were concurrent.
//!
//! Limits: additions of the same value are indistinguishable. A crashed node counts with its values
//! unless it is down for good.

use crate::{
    base::{ids::EventId, table::PagedMap},
    checkers::{
        Finding, FindingKind,
        prelude::*,
        support::{
            deadline::{Deadline, with_deadlines},
            evidence::{self, ensure, resolve_citations},
            grace_period::GracePeriod,
            verdicts::{check_result, completion_order, liveness_result, pluralize},
            wording::{format_siblings, witness},
        },
        trackers::registers::RegisterTracker,
    },
};
use std::sync::Arc;

const ADDITIONS_KEPT: &str = "additions_kept";
const COUNTS_ADD_UP: &str = "counts_add_up";

/// The registry entry of the check that items added to a register are not lost.
pub(crate) const KEPT_ENTRY: CheckEntry = CheckEntry {
    name: "AdditionsKept",
    properties: &[PropertyInfo {
        name: ADDITIONS_KEPT,
        demands: "a value added to a register is still stored at the end of the run, unless a \
                  client overwrote or deleted the register",
        exercised_by: "acknowledged additions that no client overwrote or deleted",
        source: "DeCandia and others 2007, Dynamo, section 4.4",
    }],
    build: |text, named, _| {
        named.decode::<NoSettings>(text)?;
        Ok(Box::<NoLostAdditions>::default())
    },
};

/// The registry entry of the check for counters.
pub(crate) const COUNTS_ENTRY: CheckEntry = CheckEntry {
    name: "CountsAddUp",
    properties: &[PropertyInfo {
        name: COUNTS_ADD_UP,
        demands: "every replica of a counter converges to the sum of its increments, at most \
                  `within` after the last increment and after the end of faults",
        exercised_by: "replicas of counters with at least two increments",
        source: "Shapiro, Preguica, Baquero and Zawirski 2011, Conflict-free Replicated Data Types",
    }],
    build: |text, named, catalog| {
        with_deadlines(DEADLINES, text, named, || {
            let grace = GracePeriod::new(named.decode(text)?);
            let catalog = Arc::clone(catalog);
            let faults = FaultStatus::default();
            let held = RegisterTracker::default();
            let updates = Table::new();
            Ok(Box::new(CounterChecker { grace, catalog, faults, registers: held, updates }))
        })
    },
};

const DEADLINES: &[Deadline] = &[Deadline::after(COUNTS_ADD_UP, |signal| {
    let SignalKind::Invoked(op, _, request) = signal.what else { return None };
    as_update(request).map(|_| (0, op.0.into()))
})];

/// A client's append, write or delete on a register.
#[derive(Clone, Copy)]
struct Update {
    key: u32,
    /// The value written; `None` for a delete.
    value: Option<i64>,
    replaces: bool,
    invoked: Signal,
    ended: Option<(Signal, OpOutcome)>,
}

impl Update {
    /// Returns the last point of the run at which the update may have taken effect.
    fn effective_until(&self) -> (Time, EventId) {
        let completion = self.ended.as_ref().filter(|(_, outcome)| *outcome != OpOutcome::Unknown);
        completion_order(completion.map(|(signal, _)| signal))
    }
}

/// The two latest values of [`Update::effective_until`] among a key's writes and deletes, latest
/// first.
type LastReplacements = [Option<(Time, EventId)>; 2];

fn last_replacements(updates: &Table<OpId, Update>) -> PagedMap<u32, LastReplacements> {
    let mut by_key = PagedMap::<u32, LastReplacements>::new();
    for update in updates.values().filter(|update| update.replaces) {
        let last = by_key.entry_or_default(update.key);
        let until = Some(update.effective_until());
        *last = [last[0].max(until), last[1].max(last[0].min(until))];
    }
    by_key
}

/// Records the invocation or completion of an update.
fn record_update(updates: &mut Table<OpId, Update>, signal: &Signal) {
    match signal.what {
        SignalKind::Invoked(op, _, request) => {
            if let Some((key, value, replaces)) = as_update(request) {
                let invoked = *signal;
                updates.insert(op, Update { key, value, replaces, invoked, ended: None });
            }
        }
        SignalKind::Ended(op, outcome) => {
            if let Some(update) = updates.get_mut(&op) {
                update.ended.get_or_insert((*signal, outcome));
            }
        }
        _ => {}
    }
}

/// Returns an update's key, its value, and whether it replaces the existing values.
fn as_update(request: Operation) -> Option<(u32, Option<i64>, bool)> {
    match request {
        Operation::Append { key, value } => Some((key, Some(value), false)),
        Operation::Write { key, value } => Some((key, Some(value), true)),
        Operation::Delete { key } => Some((key, None, true)),
        _ => None,
    }
}

#[derive(Default)]
struct NoLostAdditions {
    faults: FaultStatus,
    registers: RegisterTracker,
    updates: Table<OpId, Update>,
}

impl Checker for NoLostAdditions {
    fn reset(&mut self) {
        self.faults = FaultStatus::default();
        self.registers.reset();
        self.updates.clear();
    }

    fn on_signal(&mut self, signal: &Signal) {
        self.faults.on_signal(signal);
        self.registers.on_signal(signal);
        record_update(&mut self.updates, signal);
    }

    fn finish(&mut self, _: &EndOfRun<'_>) -> Vec<CheckResult> {
        let mut exercised = 0;
        let mut violation = None;
        let replacements = last_replacements(&self.updates);
        for update in self.updates.values() {
            let (Some(value), Some((done, OpOutcome::Ok(_)))) = (update.value, update.ended) else {
                continue;
            };
            // A write is among the replacements that last beyond its invocation, so it takes two.
            let other =
                replacements.get(&update.key).and_then(|two| two[usize::from(update.replaces)]);
            let may_be_replaced = other >= Some((update.invoked.at, update.invoked.event));
            // Protocols may store 0 as an empty register.
            if value == 0 || may_be_replaced {
                continue;
            }
            exercised += 1;
            if violation.is_none() && !self.registers.survives(update.key, value, &self.faults) {
                let message = format!(
                    "the addition of {value} to key {} was acknowledged at {} and never \
                     overwritten or deleted, but no replica stores it at the end of the run",
                    update.key, done.at
                );
                violation = Some(witness(message, &[update.invoked, done]));
            }
        }
        let note =
            pluralize(exercised, "addition", "additions") + " acknowledged and never overwritten";
        vec![check_result(ADDITIONS_KEPT, violation, exercised, note)]
    }

    fn finding(&self, _: &str, _: &Witness) -> Finding {
        Finding::of_kind(FindingKind::Unfinished)
    }

    fn recheck(&self, property: &str, witness: &Witness, signals: &[Signal]) -> Result<(), String> {
        ensure(property == ADDITIONS_KEPT, "this check does not judge that")?;
        let cited = resolve_citations(witness, signals)?;
        let [(began, request), (_, ended)] = cited.as_slice() else {
            return Err("an addition and its end are needed".to_owned());
        };
        let (SignalKind::Invoked(op, _, request), SignalKind::Ended(of, OpOutcome::Ok(_))) =
            (request.what, ended.what)
        else {
            return Err("no addition that was done is cited".to_owned());
        };
        let Some((key, Some(value), _)) = as_update(request).filter(|_| op == of) else {
            return Err("nothing was added".to_owned());
        };
        for signal in signals {
            let SignalKind::Invoked(other, _, request) = signal.what else { continue };
            let replaces =
                matches!(as_update(request), Some((candidate, _, true)) if candidate == key);
            let is_completion = |signal: &Signal| matches!(signal.what, SignalKind::Ended(by, OpOutcome::Ok(_) | OpOutcome::NotDone) if by == other);
            let is_harmless =
                other == op || !replaces || signals[..*began].iter().any(is_completion);
            ensure(is_harmless, "somebody may have replaced it")?;
        }
        let mut stored = evidence::surviving_nodes(signals)
            .into_iter()
            .flat_map(|node| evidence::final_values(signals, node, key));
        ensure(value != 0 && !stored.any(|(_, stored)| stored == value), "somebody holds it")
    }
}

struct CounterChecker {
    grace: GracePeriod,
    catalog: Arc<Catalog>,
    faults: FaultStatus,
    registers: RegisterTracker,
    updates: Table<OpId, Update>,
}

impl Checker for CounterChecker {
    fn reset(&mut self) {
        self.faults = FaultStatus::default();
        self.registers.reset();
        self.updates.clear();
    }

    fn on_signal(&mut self, signal: &Signal) {
        self.faults.on_signal(signal);
        self.registers.on_signal(signal);
        record_update(&mut self.updates, signal);
    }

    fn finish(&mut self, finish: &EndOfRun<'_>) -> Vec<CheckResult> {
        self.grace.finish(&self.faults, finish);
        let mut exercised = 0;
        let mut violation = None;
        for (node, key, stored) in self.registers.live_registers() {
            let additions = || self.updates.values().filter(|update| update.key == key);
            let Some(last) = additions().map(|update| update.invoked.at).max() else { continue };
            let Some((_, reported)) = stored.first() else { continue };
            if additions().count() < 2 || !self.grace.is_due(last) {
                continue;
            }
            exercised += 1;
            let mut min = 0;
            let mut max = 0;
            for update in additions() {
                let value = update.value.unwrap_or(0);
                match update.ended {
                    Some((_, OpOutcome::Ok(_))) => (min, max) = (min + value, max + value),
                    Some((_, OpOutcome::NotDone)) => {}
                    Some((_, OpOutcome::Unknown)) | None => {
                        (min, max) = (min + value.min(0), max + value.max(0));
                    }
                }
            }
            let is_sum = matches!(stored, [(total, _)] if (min..=max).contains(total));
            if violation.is_none() && !is_sum {
                let sum =
                    if min == max { min.to_string() } else { format!("between {min} and {max}") };
                let values: Vec<i64> = stored.iter().map(|(value, _)| *value).collect();
                let message = format!(
                    "at the end of the run, {} holds {} in counter {key}, but the sum of its \
                     increments is {sum}",
                    self.catalog.node(node),
                    format_siblings(&values)
                );
                violation = Some(witness(message, &[*reported]));
            }
        }
        let note = pluralize(exercised, "counter replica", "counter replicas") + " checked";
        vec![liveness_result(COUNTS_ADD_UP, (&self.faults, finish), violation, (exercised, note))]
    }

    fn eventual(&self) -> &'static [&'static str] {
        &[COUNTS_ADD_UP]
    }

    fn recheck(&self, property: &str, witness: &Witness, signals: &[Signal]) -> Result<(), String> {
        ensure(property == COUNTS_ADD_UP, "this check does not judge that")?;
        ensure(evidence::faults_ended(signals), "faults were never over")?;
        evidence::verify_any_match(witness, signals, |cited| {
            let [(position, signal)] = cited else {
                return Err("one node is needed".to_owned());
            };
            let (SignalKind::Stated(node, Fact::Holds { key, value, .. })
            | SignalKind::Replayed(node, Fact::Holds { key, value, .. })) = signal.what
            else {
                return Err("nobody holds it".to_owned());
            };
            ensure(evidence::is_up(signals, node), "the node is down")?;
            let stored = evidence::final_values(signals, node, key);
            ensure(stored.contains(&(*position, value)), "it holds something else in the end")?;
            self.verify_wrong_sum(signals, key, (stored.len() == 1).then_some(value))
        })
    }
}

// Witness recheck.

impl CounterChecker {
    fn verify_wrong_sum(
        &self,
        signals: &[Signal],
        key: u32,
        total: Option<i64>,
    ) -> Result<(), String> {
        let mut outcomes = PagedMap::new();
        for signal in signals {
            if let SignalKind::Ended(op, outcome) = signal.what {
                outcomes.or_insert_with(op, || outcome);
            }
        }
        let mut acknowledged = 0;
        let mut uncertain = Vec::new();
        let mut additions = 0;
        for signal in signals {
            let SignalKind::Invoked(op, _, request) = signal.what else { continue };
            let Some((_, value, _)) = as_update(request).filter(|(of, ..)| *of == key) else {
                continue;
            };
            ensure(self.grace.is_due(signal.at), "it has time")?;
            additions += 1;
            match outcomes.get(&op) {
                Some(OpOutcome::Ok(_)) => acknowledged += value.unwrap_or(0),
                Some(OpOutcome::NotDone) => {}
                Some(OpOutcome::Unknown) | None => uncertain.push(value.unwrap_or(0)),
            }
        }
        ensure(additions > 1, "nobody else added to it")?;
        let decrements: i64 = uncertain.iter().filter(|value| **value < 0).sum();
        let increments: i64 = uncertain.iter().filter(|value| **value > 0).sum();
        let is_wrong =
            |total| total < acknowledged + decrements || acknowledged + increments < total;
        ensure(total.is_none_or(is_wrong), "it may be the sum")
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{base::ids::ClientId, checkers::support::litmus::*};

    fn invoke(op: u32, request: Operation) -> SignalKind {
        SignalKind::Invoked(OpId(op), ClientId(op as u16), request)
    }

    fn append(op: u32, value: i64) -> SignalKind {
        invoke(op, Operation::Append { key: 5, value })
    }

    /// Returns an event in which p1 stores `value` under key 5: as a sibling of the previous values
    /// if `beside` is nonzero, otherwise in place of them.
    fn stores_value(value: i64, beside: u16) -> SignalKind {
        fact(P1, Fact::Holds { key: 5, value, beside })
    }

    #[test]
    fn concurrent_additions_are_both_stored() {
        let trace = |last| [append(1, 7), append(2, 8), ack(1), ack(2), stores_value(7, 0), last];
        legal(ADDITIONS_KEPT, &trace(stores_value(8, 1)));
        let message = illegal(ADDITIONS_KEPT, &trace(stores_value(8, 0)));
        let expected = "the addition of 7 to key 5 was acknowledged at 2ms and never \
                        overwritten or deleted, but no replica stores it at the end of the run";
        assert_eq!(message, expected);
    }

    #[test]
    fn overwritten_or_deleted_additions_may_be_missing() {
        let deletes = invoke(2, Operation::Delete { key: 5 });
        let writes = invoke(2, Operation::Write { key: 5, value: 8 });
        for replaces in [deletes, writes] {
            illegal(ADDITIONS_KEPT, &[replaces, ack(2), append(1, 7), ack(1)]);
        }
        untested(ADDITIONS_KEPT, &[deletes, append(1, 7), ack(1), ack(2)]);
        untested(
            ADDITIONS_KEPT,
            &[append(1, 7), ack(1), deletes, SignalKind::Ended(OpId(2), OpOutcome::Unknown)],
        );
        illegal(ADDITIONS_KEPT, &[append(1, 7), ack(1), invoke(2, Operation::Delete { key: 6 })]);
    }

    #[test]
    fn counter_equals_acknowledged_plus_some_unknown_increments() {
        let trace = |outcome, total| {
            [
                append(1, 7),
                append(2, -2),
                ack(1),
                SignalKind::Ended(OpId(2), outcome),
                stores_value(total, 0),
            ]
        };
        legal(COUNTS_ADD_UP, &trace(OpOutcome::Ok(None), 5));
        let message = illegal(COUNTS_ADD_UP, &trace(OpOutcome::Ok(None), 7));
        assert_eq!(
            message,
            "at the end of the run, p1 holds 7 in counter 5, but the sum of its increments is 5"
        );
        legal(COUNTS_ADD_UP, &trace(OpOutcome::Unknown, 7));
        legal(COUNTS_ADD_UP, &trace(OpOutcome::Unknown, 5));
        illegal(COUNTS_ADD_UP, &trace(OpOutcome::Unknown, 8));
        illegal(COUNTS_ADD_UP, &trace(OpOutcome::NotDone, 5));
        let several =
            [append(1, 7), append(2, 8), ack(1), ack(2), stores_value(7, 0), stores_value(8, 1)];
        illegal(COUNTS_ADD_UP, &several);
        untested(COUNTS_ADD_UP, &[append(1, 7), ack(1), stores_value(8, 0)]);
    }
}
