//! Checks the visibility and integrity constraints of a table with soft-deleted rows.
//!
//! ```text
//!   unseen       no client reads a row while it is deleted
//!   references   live(r) ∧ r refers to k  ⇒  live(k)                 at the end, on every node
//!   whole        live(k) ∧ r refers to k  ⇒  live(r), or purged      restoring k restores r
//!   unique       live(r) ∧ live(s) ∧ r ≠ s  ⇒  value(r) ≠ value(s)   for rows without a reference
//! ```
//!
//! Sources: Codd 1970 for keys and references; Stonebraker 1989, The Case for Partial Indexes, for
//! constraints that apply only to live rows.
//!
//! Intermediate states within a transaction are ignored: `references`, `unique` and `whole` are
//! checked at the end, after replicas have had time to catch up.
//!
//! Limits: a row references at most one other row. `resurrection.rs` detects resurrected rows, but
//! does not support deliberate restores.

use crate::{
    base::table::PagedMap,
    checkers::{
        prelude::*,
        support::{
            evidence::{self, IndexedSignal},
            grace_period::GracePeriod,
            verdicts::{check_result, liveness_result, pluralize},
            wording::witness,
        },
        trackers::registers::RegisterTracker,
    },
    engine::events::facts::{Purged, RefersTo},
    vocabulary::sentences::describe_key,
};
use std::sync::Arc;

const UNSEEN: &str = "soft_delete.unseen";
const REFERENCES: &str = "soft_delete.references";
const UNIQUE: &str = "soft_delete.unique";
const WHOLE: &str = "soft_delete.whole";

const CODD: &str = "Codd 1970, A Relational Model of Data for Large Shared Data Banks";

/// The check's registry entry.
pub(crate) const ENTRY: CheckEntry = CheckEntry {
    name: "SoftDeletes",
    properties: &[
        PropertyInfo {
            name: UNSEEN,
            demands: "no read returns a row while it is deleted",
            exercised_by: "completed reads of rows that were deleted at some time",
            source: "Stonebraker 1989, The Case for Partial Indexes",
        },
        PropertyInfo {
            name: REFERENCES,
            demands: "at the end of the run, no live row references a deleted row",
            exercised_by: "live rows with a foreign key",
            source: CODD,
        },
        PropertyInfo {
            name: UNIQUE,
            demands: "at the end of the run, live rows without a foreign key have unique values",
            exercised_by: "live rows without a foreign key, except the first on each node",
            source: CODD,
        },
        PropertyInfo {
            name: WHOLE,
            demands: "at the end of the run, every row that references a live row is live or \
                      purged, not soft-deleted",
            exercised_by: "rows that reference a live row",
            source: CODD,
        },
    ],
    build: |text, named, catalog| {
        Ok(Box::new(SoftDeletes {
            grace: GracePeriod::new(named.decode(text)?),
            catalog: Arc::clone(catalog),
            faults: FaultStatus::default(),
            rows: RowTracker::default(),
            reads: Table::new(),
            checked_reads: 0,
            deleted_read: None,
        }))
    },
};

#[derive(Clone)]
struct SoftDeletes {
    grace: GracePeriod,
    catalog: Arc<Catalog>,
    faults: FaultStatus,
    rows: RowTracker,
    /// The reads in progress, each with the values that were not deleted at some time since it
    /// began.
    reads: Table<OpId, PendingRead>,
    checked_reads: u64,
    /// The witness for the first read of a deleted row.
    deleted_read: Option<Witness>,
}

/// The values, references and deletion status of all rows.
#[derive(Clone, Default)]
struct RowTracker {
    registers: RegisterTracker,
    decoder: FactDecoder,
    references: Table<u32, u32>,
    /// The rows that each node has deleted but not purged.
    deleted: PagedMap<(NodeId, u32), Signal>,
    /// The rows that any node has ever deleted.
    ever_deleted: PagedMap<u32, ()>,
}

#[derive(Clone)]
struct PendingRead {
    key: u32,
    invoked: Signal,
    live: List<i64>,
}

impl RowTracker {
    fn on_signal(&mut self, signal: &Signal) {
        match signal.what {
            SignalKind::Stated(node, Fact::Lacks { key })
            | SignalKind::Replayed(node, Fact::Lacks { key })
                if !self.registers.of(node, key).is_empty() =>
            {
                self.deleted.insert((node, key), *signal);
                self.ever_deleted.insert(key, ());
            }
            SignalKind::Stated(node, Fact::Holds { key, .. })
            | SignalKind::Replayed(node, Fact::Holds { key, .. }) => {
                self.deleted.remove(&(node, key));
            }
            SignalKind::Booted(node) => self.deleted.retain(|(of, _), _| *of != node),
            _ => {}
        }
        self.registers.on_signal(signal);
        if let Some(decoded) = self.decoder.feed(signal) {
            if let Some(RefersTo { row, to }) = decoded.said.decode() {
                self.references.insert(row, to);
            }
            if let Some(Purged { row }) = decoded.said.decode() {
                self.deleted.remove(&(decoded.node, row));
            }
        }
    }
}

impl Checker for SoftDeletes {
    fn reset(&mut self) {
        self.faults = FaultStatus::default();
        self.rows = RowTracker::default();
        self.reads.clear();
        (self.checked_reads, self.deleted_read) = (0, None);
    }

    fn on_signal(&mut self, signal: &Signal) {
        self.faults.on_signal(signal);
        match signal.what {
            SignalKind::Stated(_, Fact::Holds { key, value, .. })
            | SignalKind::Replayed(_, Fact::Holds { key, value, .. }) => {
                let open = self.reads.values_mut().filter(|read| read.key == key);
                open.for_each(|read| read.live.push(value));
            }
            SignalKind::Invoked(op, _, Operation::Read { key }) => {
                let live = self.rows.registers.anywhere(key).collect();
                self.reads.insert(op, PendingRead { key, invoked: *signal, live });
            }
            SignalKind::Ended(op, outcome) => {
                if let (Some(read), OpOutcome::Ok(Some(value))) = (self.reads.remove(&op), outcome)
                {
                    self.on_read_response(&read, value, signal);
                }
            }
            _ => {}
        }
        self.rows.on_signal(signal);
    }

    fn finish(&mut self, finish: &EndOfRun<'_>) -> Vec<CheckResult> {
        self.grace.finish(&self.faults, finish);
        let unseen = pluralize(self.checked_reads, "read", "reads")
            + " of rows that were soft-deleted during the run";
        let final_result = |property, (violation, exercised): (Option<Witness>, u64), what| {
            let note = pluralize(exercised, "row", "rows") + what;
            liveness_result(property, (&self.faults, finish), violation, (exercised, note))
        };
        vec![
            check_result(UNSEEN, self.deleted_read.clone(), self.checked_reads, unseen),
            final_result(REFERENCES, self.dangling(), " with a foreign key"),
            final_result(UNIQUE, self.duplicate_values(), " checked for duplicate values"),
            final_result(
                WHOLE,
                self.partial_restores(),
                " that must be live because the parent row is",
            ),
        ]
    }

    fn eventual(&self) -> &'static [&'static str] {
        &[REFERENCES, UNIQUE, WHOLE]
    }

    fn explorable(&self) -> &'static [&'static str] {
        &[UNSEEN]
    }

    fn fork(&self) -> Option<Box<dyn Checker>> {
        Some(Box::new(self.clone()))
    }

    fn fold(&self, fold: &mut StableHasher) {
        self.rows.registers.fold(fold);
        self.rows.ever_deleted.keys().for_each(|key| fold.word(u64::from(*key)));
        for (op, read) in &self.reads {
            fold.words([u64::from(op.0), u64::from(read.key), read.live.len() as u64]);
            read.live.iter().for_each(|value| fold.word(*value as u64));
        }
        fold.word(self.deleted_read.is_some().into());
    }

    fn broken(&mut self) -> Vec<&'static str> {
        self.deleted_read.iter().map(|_| UNSEEN).collect()
    }

    fn recheck(&self, property: &str, witness: &Witness, signals: &[Signal]) -> Result<(), String> {
        evidence::verify_any_match(witness, signals, |cited| {
            let is_violated = match property {
                UNSEEN => is_read_of_deleted(cited, signals),
                REFERENCES | UNIQUE | WHOLE if !evidence::faults_ended(signals) => Some(false),
                REFERENCES | UNIQUE | WHOLE
                    if !cited.iter().all(|(_, it)| self.grace.is_due(it.at)) =>
                {
                    Some(false)
                }
                REFERENCES => is_dangling(cited, signals),
                UNIQUE => are_duplicates(cited, signals),
                WHOLE => is_partial_restore(cited, signals),
                _ => return evidence::no_such_property(property),
            };
            evidence::ensure(is_violated == Some(true), "that is no violation")
        })
    }
}

// Checking.

impl SoftDeletes {
    fn row_name(&self, key: u32) -> String {
        describe_key(&self.catalog, key)
    }

    fn on_read_response(&mut self, read: &PendingRead, value: i64, ended: &Signal) {
        if !self.rows.ever_deleted.contains_key(&read.key) {
            return;
        }
        self.checked_reads += 1;
        if value != 0 && !read.live.contains(&value) && self.deleted_read.is_none() {
            let message = format!(
                "a client read {value} from {} at {}, although the row was deleted throughout \
                 the read",
                self.row_name(read.key),
                ended.at
            );
            self.deleted_read = Some(witness(message, &[read.invoked, *ended]));
        }
    }

    /// Iterates over the referencing rows on live nodes, as (node, row, referenced row, `Signal`).
    fn referring(&self) -> impl Iterator<Item = (NodeId, u32, u32, Signal)> {
        let rows = self.rows.registers.live_registers();
        rows.filter_map(|(node, key, stored)| {
            let (_, signal) = stored.first()?;
            Some((node, key, *self.rows.references.get(&key)?, *signal))
        })
    }

    fn dangling(&self) -> (Option<Witness>, u64) {
        let due_rows = || self.referring().filter(|(.., stored)| self.grace.is_due(stored.at));
        let mut dangling =
            due_rows().filter(|(node, _, to, _)| self.rows.registers.of(*node, *to).is_empty());
        let violation = dangling.next().map(|(node, key, to, stored)| {
            let name = self.catalog.node(node);
            let [key, to] = [key, to].map(|key| self.row_name(key));
            let message = format!(
                "at the end of the run, the live {key} on {name} references the deleted {to}"
            );
            witness(message, &[stored])
        });
        (violation, due_rows().count() as u64)
    }

    fn duplicate_values(&self) -> (Option<Witness>, u64) {
        let mut first: Table<(NodeId, i64), (u32, Signal)> = Table::new();
        let mut exercised = 0;
        let mut violation = None;
        for (node, key, stored) in self.rows.registers.live_registers() {
            let Some((value, signal)) = stored.first() else { continue };
            if self.rows.references.contains_key(&key) || !self.grace.is_due(signal.at) {
                continue;
            }
            exercised += u64::from(first.keys().any(|(of, _)| *of == node));
            let Some((other, other_signal)) = first.get(&(node, *value)) else {
                first.insert((node, *value), (key, *signal));
                continue;
            };
            if violation.is_none() {
                let name = self.catalog.node(node);
                let [one, other] = [*other, key].map(|key| self.row_name(key));
                let message = format!(
                    "at the end of the run, {one} and {other} on {name} are both live with the \
                     value {value}, which must be unique"
                );
                violation = Some(witness(message, &[*other_signal, *signal]));
            }
        }
        (violation, exercised)
    }

    fn partial_restores(&self) -> (Option<Witness>, u64) {
        let mut exercised = 0;
        let mut violation = None;
        for (node, key, stored) in self.rows.registers.live_registers() {
            let Some((_, live)) = stored.first().filter(|(_, stored)| self.grace.is_due(stored.at))
            else {
                continue;
            };
            for (row, _) in self.rows.references.iter().filter(|(_, to)| **to == key) {
                exercised += 1;
                let deletion = self.rows.deleted.get(&(node, *row));
                let deletion = deletion.filter(|deletion| self.grace.is_due(deletion.at));
                if let Some(deletion) = deletion.filter(|_| violation.is_none()) {
                    let name = self.catalog.node(node);
                    let [key, row] = [key, *row].map(|key| self.row_name(key));
                    let message = format!(
                        "at the end of the run, {key} on {name} is live, but its child \
                         {row} is still soft-deleted"
                    );
                    violation = Some(witness(message, &[*live, *deletion]));
                }
            }
        }
        (violation, exercised)
    }
}

// Witness recheck. Each function returns whether the witness is valid, or `None` if it cites the
// wrong kind of signal.

/// Returns the node, key and value of a `Holds` event, if it is the row's final state on a live
/// node.
fn final_row((position, signal): &IndexedSignal, signals: &[Signal]) -> Option<(NodeId, u32, i64)> {
    let (SignalKind::Stated(node, Fact::Holds { key, value, .. })
    | SignalKind::Replayed(node, Fact::Holds { key, value, .. })) = signal.what
    else {
        return None;
    };
    let is_first = evidence::final_values(signals, node, key).first() == Some(&(*position, value));
    (is_first && evidence::is_up(signals, node)).then_some((node, key, value))
}

/// Returns the row that `key` most recently referenced.
fn refers_to(signals: &[Signal], key: u32) -> Option<u32> {
    let fact_value =
        FactDecoder::all(signals).filter_map(|decoded| decoded.said.decode::<RefersTo>());
    fact_value.filter(|fact_value| fact_value.row == key).last().map(|fact_value| fact_value.to)
}

fn is_read_of_deleted(cited: &[IndexedSignal], signals: &[Signal]) -> Option<bool> {
    let [(start, invoked), (end, ended)] = cited else { return None };
    let SignalKind::Invoked(op, _, Operation::Read { key }) = invoked.what else { return None };
    let SignalKind::Ended(of, OpOutcome::Ok(Some(seen))) = ended.what else { return None };
    let nodes = evidence::nodes(signals);
    let was_held = |upto: usize| {
        let stored =
            nodes.iter().flat_map(|node| evidence::final_values(&signals[..upto], *node, key));
        stored.into_iter().any(|(_, value)| value == seen)
    };
    let was_ever_deleted = (0..*end).any(|at| match signals[at].what {
        SignalKind::Stated(node, Fact::Lacks { key: of })
        | SignalKind::Replayed(node, Fact::Lacks { key: of }) => {
            of == key && !evidence::final_values(&signals[..at], node, key).is_empty()
        }
        _ => false,
    });
    let was_written = signals[*start..*end].iter().any(|signal| {
        matches!(signal.what, SignalKind::Stated(_, Fact::Holds { key: of, value, .. })
            | SignalKind::Replayed(_, Fact::Holds { key: of, value, .. }) if of == key && value == seen)
    });
    Some(op == of && seen != 0 && was_ever_deleted && !was_held(*start) && !was_written)
}

fn is_dangling(cited: &[IndexedSignal], signals: &[Signal]) -> Option<bool> {
    let [stored] = cited else { return None };
    let (node, key, _) = final_row(stored, signals)?;
    Some(evidence::final_values(signals, node, refers_to(signals, key)?).is_empty())
}

fn are_duplicates(cited: &[IndexedSignal], signals: &[Signal]) -> Option<bool> {
    let [one, other] = cited else { return None };
    let one = final_row(one, signals)?;
    let other = final_row(other, signals)?;
    let refers = refers_to(signals, one.1).or(refers_to(signals, other.1)).is_some();
    Some(one.0 == other.0 && one.1 != other.1 && one.2 == other.2 && !refers)
}

fn is_partial_restore(cited: &[IndexedSignal], signals: &[Signal]) -> Option<bool> {
    let [one, other] = cited else { return None };
    let ((node, key, _), (position, deletion)) = match final_row(one, signals) {
        Some(live) => (live, other),
        None => (final_row(other, signals)?, one),
    };
    let (SignalKind::Stated(at, Fact::Lacks { key: of })
    | SignalKind::Replayed(at, Fact::Lacks { key: of })) = deletion.what
    else {
        return None;
    };
    let was_live = !evidence::final_values(&signals[..*position], node, of).is_empty();
    let since = evidence::facts_since_restart(signals, node).filter(|(after, _)| after > position);
    let mut since = since.map(|(_, fact)| fact);
    let was_written = since.any(|fact| matches!(fact, Fact::Holds { key, .. } if key == of));
    let purged = FactDecoder::all(&signals[*position..])
        .any(|decoded| decoded.node == node && decoded.said.decode() == Some(Purged { row: of }));
    let is_known =
        evidence::facts_since_restart(signals, node).any(|(known, _)| known == *position);
    Some(
        at == node
            && refers_to(signals, of)? == key
            && was_live
            && is_known
            && !was_written
            && !purged,
    )
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{
        base::ids::ClientId,
        checkers::support::litmus::*,
        engine::events::custom::{CustomType, ValueRole},
    };

    fn stores_row(key: u32, value: i64) -> SignalKind {
        fact(P1, Fact::Holds { key, value, beside: 0 })
    }

    fn deletes_row(key: u32) -> SignalKind {
        fact(P1, Fact::Lacks { key })
    }

    /// Encodes `value` as the trace events that p1 would emit for it.
    fn emit(value: &impl CustomType) -> Vec<SignalKind> {
        value.say().facts(ValueRole::States).map(|fact_value| fact(P1, fact_value)).collect()
    }

    /// Returns the events that declare a foreign key from row 9 to row 5.
    fn refers() -> Vec<SignalKind> {
        emit(&RefersTo { row: 9, to: 5 })
    }

    #[test]
    fn deleted_row_is_never_read() {
        let invocation = SignalKind::Invoked(OpId(1), ClientId(0), Operation::Read { key: 5 });
        let response = |seen| SignalKind::Ended(OpId(1), OpOutcome::Ok(Some(seen)));
        legal(UNSEEN, &[stores_row(5, 7), deletes_row(5), invocation, response(0)]);
        let message = illegal(UNSEEN, &[stores_row(5, 7), deletes_row(5), invocation, response(7)]);
        assert_eq!(
            message,
            "a client read 7 from key 5 at 3ms, although the row was deleted throughout the read"
        );
        legal(UNSEEN, &[stores_row(5, 7), invocation, deletes_row(5), response(7)]);
        legal(
            UNSEEN,
            &[stores_row(5, 7), deletes_row(5), invocation, stores_row(5, 7), response(7)],
        );
        untested(UNSEEN, &[stores_row(5, 7), invocation, response(7)]);
    }

    #[test]
    fn no_live_row_refers_to_a_deleted_one() {
        let trace = |last: &[SignalKind]| {
            [&refers()[..], &[stores_row(5, 7), stores_row(9, 1)], last].concat()
        };
        legal(REFERENCES, &trace(&[]));
        untested(REFERENCES, &trace(&[deletes_row(9), deletes_row(5)]));
        let message = illegal(REFERENCES, &trace(&[deletes_row(5)]));
        let expected = "at the end of the run, the live key 9 on p1 references the deleted key 5";
        assert_eq!(message, expected);
    }

    #[test]
    fn no_two_live_rows_have_the_same_value() {
        legal(UNIQUE, &[stores_row(5, 7), deletes_row(5), stores_row(6, 7), stores_row(8, 1)]);
        let message = illegal(UNIQUE, &[stores_row(5, 7), stores_row(6, 7)]);
        assert_eq!(
            message,
            "at the end of the run, key 5 and key 6 on p1 are both live with the value 7, which must be \
             unique"
        );
        let order = [&refers()[..], &[stores_row(5, 7), stores_row(9, 7)]].concat();
        untested(UNIQUE, &order);
    }

    #[test]
    fn restoring_a_row_restores_its_dependents() {
        let before = [
            &refers()[..],
            &[stores_row(5, 7), stores_row(9, 1), deletes_row(9), deletes_row(5), stores_row(5, 7)],
        ];
        let before = before.concat();
        legal(WHOLE, &[&before[..], &[stores_row(9, 1)]].concat());
        let message = illegal(WHOLE, &before);
        let expected =
            "at the end of the run, key 5 on p1 is live, but its child key 9 is still soft-deleted";
        assert_eq!(message, expected);
        legal(WHOLE, &[&before[..], &emit(&Purged { row: 9 })].concat());
    }
}
