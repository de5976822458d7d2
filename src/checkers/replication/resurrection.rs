//! Checks that a value deleted by a replica is not resurrected.
//!
//! ```text
//!   r1   holds 7 ── lacks ──────────────────────── holds 7     violated: 7 was not written again
//!   r3   holds 7 ───────╳ offline ╳── anti-entropy ─▲
//!
//!   violated  ⇔  ∃ v:  a replica stored v and deleted it  ∧  every write of v had completed by then
//!                  ∧  a live replica stores v at the end
//! ```
//!
//! Sources: Demers and others 1987, Epidemic Algorithms, section 2, on death certificates; Saito and
//! Shapiro 2005, Optimistic Replication, section 4.3.
//!
//! The check follows deletions by replicas rather than by clients, because a client's delete may
//! legitimately miss a write that its replica had not yet received.
//!
//! Limits: values should be unique. One that is written again after its deletion counts as new. If
//! it was written more often than a replica deleted it in one incarnation, that replica may have missed
//! the write that survives, and the verdict is unknown. A replica that is down at the end, or that the
//! quiet tail did not repair, may retain deleted values. So may the former home of a moved register.

use crate::{
    base::{ids::EventId, table::PagedMap},
    checkers::{
        Verdict,
        prelude::*,
        support::{
            deadline::{Deadline, node_fact, with_deadlines},
            evidence::{self, ensure},
            grace_period::GracePeriod,
            verdicts::{completion_order, liveness_result, pluralize},
            wording::witness,
        },
        trackers::{
            homes::{Home, HomeTracker},
            registers::RegisterTracker,
        },
    },
};
use std::sync::Arc;

const STAYS_DELETED: &str = "stays_deleted";

/// The check's registry entry.
pub(crate) const ENTRY: CheckEntry = CheckEntry {
    name: "StaysDeleted",
    properties: &[PropertyInfo {
        name: STAYS_DELETED,
        demands: "a deleted value disappears from all replicas, unless it is written again, at \
                  most `within` after the deletion and after the end of faults",
        exercised_by: "values that a replica stored and then deleted",
        source: "Demers and others 1987, Epidemic Algorithms for Replicated Database Maintenance",
    }],
    build: |text, named, catalog| {
        with_deadlines(DEADLINES, text, named, || {
            let grace = GracePeriod::new(named.decode(text)?);
            let faults = FaultStatus::default();
            let held = RegisterTracker::default();
            let deleted = Vec::new();
            let writes = Table::new();
            let catalog = Arc::clone(catalog);
            Ok(Box::new(NoResurrection {
                grace,
                catalog,
                faults,
                registers: held,
                homes: HomeTracker::default(),
                deleted,
                crashes: Table::new(),
                writes,
            }))
        })
    },
};

const DEADLINES: &[Deadline] = &[Deadline::after(STAYS_DELETED, |signal| {
    let (node, Fact::Lacks { key }) = node_fact(signal)? else { return None };
    Some((node, key.into()))
})];

/// A replica's deletion of a value.
struct Deletion {
    key: u32,
    value: i64,
    /// The replica, and the number of its earlier crashes.
    incarnation: (NodeId, u32),
    signal: Signal,
}

struct NoResurrection {
    grace: GracePeriod,
    catalog: Arc<Catalog>,
    faults: FaultStatus,
    registers: RegisterTracker,
    homes: HomeTracker,
    deleted: Vec<Deletion>,
    crashes: Table<NodeId, u32>,
    /// Each write's key, value and completion. The completion is `None` while it may still take
    /// effect.
    writes: Table<OpId, (u32, i64, Option<Signal>)>,
}

/// Returns the key and value that an operation writes, if any.
fn written(operation: Operation) -> Option<(u32, i64)> {
    match operation {
        Operation::Write { key, value } | Operation::Append { key, value } => Some((key, value)),
        _ => None,
    }
}

impl Checker for NoResurrection {
    fn reset(&mut self) {
        self.faults = FaultStatus::default();
        self.registers.reset();
        self.homes.reset();
        self.deleted.clear();
        self.crashes.clear();
        self.writes.clear();
    }

    fn on_signal(&mut self, signal: &Signal) {
        self.faults.on_signal(signal);
        match signal.what {
            SignalKind::Stated(node, Fact::Lacks { key }) => {
                let incarnation = (node, self.crashes.get(&node).copied().unwrap_or(0));
                for &(value, _) in self.registers.of(node, key) {
                    self.deleted.push(Deletion { key, value, incarnation, signal: *signal });
                }
            }
            SignalKind::Crashed(node) => *self.crashes.entry_or_default(node) += 1,
            SignalKind::Invoked(op, _, operation) => {
                if let Some((key, value)) = written(operation) {
                    self.writes.insert(op, (key, value, None));
                }
            }
            SignalKind::Ended(op, OpOutcome::Ok(_) | OpOutcome::NotDone) => {
                if let Some((.., completion)) = self.writes.get_mut(&op) {
                    *completion = Some(*signal);
                }
            }
            _ => {}
        }
        self.registers.on_signal(signal);
        self.homes.on_signal(signal);
    }

    fn finish(&mut self, finish: &EndOfRun<'_>) -> Vec<CheckResult> {
        self.grace.finish(&self.faults, finish);
        let due_deletions =
            || self.deleted.iter().filter(|deletion| self.grace.is_due(deletion.signal.at));
        let exercised = due_deletions().count() as u64;
        let last_writes = self.last_writes();
        let is_final = |Deletion { key, value, signal, .. }: &&Deletion| {
            last_writes.get(&(*key, *value)).is_none_or(|last| *last < (signal.at, signal.event))
        };
        let survivors: Vec<_> = due_deletions()
            .filter(is_final)
            .filter(|deletion| self.holder(deletion.key, deletion.value).is_some())
            .collect();
        let violation = self
            .first_unambiguous(&survivors)
            .and_then(|deleted| self.resurrection_witness(deleted));

        let note = pluralize(exercised, "value", "values") + " that had to stay deleted";
        let mut result =
            liveness_result(STAYS_DELETED, (&self.faults, finish), violation, (exercised, note));
        if let (Verdict::Holds, Some(Deletion { key, value, .. })) =
            (&result.verdict, survivors.first())
        {
            result.verdict = Verdict::Unknown(format!(
                "{value} is stored in key {key} after its deletion, but it was written more than \
                 once, so the deletion may have missed a write: write unique values"
            ));
        }
        vec![result]
    }

    fn eventual(&self) -> &'static [&'static str] {
        &[STAYS_DELETED]
    }

    fn recheck(&self, property: &str, witness: &Witness, signals: &[Signal]) -> Result<(), String> {
        ensure(property == STAYS_DELETED, "this check does not judge that")?;
        ensure(evidence::faults_ended(signals), "faults were never over")?;
        evidence::verify_any_match(witness, signals, |cited| {
            let deletion = cited.iter().find_map(|(position, signal)| match signal.what {
                SignalKind::Stated(node, Fact::Lacks { key }) => {
                    Some((*position, node, key, signal.at))
                }
                _ => None,
            });
            let Some((deletion, node, key, at)) = deletion else {
                return Err("no deletion is cited".to_owned());
            };
            let stored = cited.iter().find_map(|(position, signal)| match signal.what {
                SignalKind::Stated(by, Fact::Holds { key: of, value, .. })
                | SignalKind::Replayed(by, Fact::Holds { key: of, value, .. }) => {
                    (of == key).then_some((*position, by, value))
                }
                _ => None,
            });
            let Some((position, by, value)) = stored else {
                return Err("nobody holds it".to_owned());
            };
            ensure(cited.len() == 2, "something else is cited")?;
            ensure(self.grace.is_due(at), "it has time")?;
            let before = evidence::final_values(&signals[..deletion], node, key);
            ensure(before.iter().any(|(_, before)| *before == value), "it was not held before")?;
            ensure(evidence::is_healthy(signals, by), "its holder is down or faulty")?;
            let in_the_end = evidence::final_values(signals, by, key);
            ensure(in_the_end.contains(&(position, value)), "it is not held in the end")?;
            ensure(
                was_written_before(signals, (key, value), deletion),
                "it may have been written again",
            )
        })
    }
}

// Checking.

impl NoResurrection {
    /// Returns the latest completion among the writes of each key and value.
    fn last_writes(&self) -> PagedMap<(u32, i64), (Time, EventId)> {
        let mut last_writes = PagedMap::new();
        for (key, value, completion) in self.writes.values() {
            let order = completion_order(completion.as_ref());
            let last = last_writes.or_insert_with((*key, *value), || order);
            *last = order.max(*last);
        }
        last_writes
    }

    /// Returns the first deletion whose replica has deleted the value once for each of its writes.
    /// A crash resets the count, because it can undo a deletion that the replica then repeats.
    fn first_unambiguous<'a>(&self, deletions: &[&'a Deletion]) -> Option<&'a Deletion> {
        if deletions.is_empty() {
            return None;
        }

        let is_refusal = |end: Signal| matches!(end.what, SignalKind::Ended(_, OpOutcome::NotDone));
        let mut write_counts = PagedMap::new();
        for (key, value, completion) in self.writes.values() {
            let count = write_counts.or_insert_with((*key, *value), || 0_u64);
            *count += u64::from(!completion.is_some_and(is_refusal));
        }

        let copy_of = |deletion: &Deletion| (deletion.incarnation, deletion.key, deletion.value);
        let mut deletion_counts = PagedMap::new();
        for deletion in &self.deleted {
            *deletion_counts.or_insert_with(copy_of(deletion), || 0_u64) += 1;
        }

        deletions.iter().copied().find(|deletion| {
            write_counts.get(&(deletion.key, deletion.value))
                <= deletion_counts.get(&copy_of(deletion))
        })
    }

    /// Returns a live replica that stores a value at the end, and the event in which it did so.
    fn holder(&self, key: u32, value: i64) -> Option<(NodeId, Signal)> {
        let mut stored = self
            .registers
            .live_registers()
            .filter(|(node, of, _)| *of == key && !self.faults.is_left_faulty(*node))
            .filter(|(node, ..)| self.homes.home(&self.catalog, *node, key) != Home::Former);
        stored.find_map(|(node, _, stored)| {
            let (_, signal) = stored.iter().find(|(other_value, _)| *other_value == value)?;
            Some((node, *signal))
        })
    }

    fn resurrection_witness(&self, deletion: &Deletion) -> Option<Witness> {
        let Deletion { key, value, incarnation: (deleter, _), signal } = *deletion;
        let (holder, stored) = self.holder(key, value)?;
        let deleter = self.catalog.node(deleter);
        let message = format!(
            "{deleter} deleted {value} from key {key} at {} and no client wrote it again, but \
             {} stores it at the end of the run",
            signal.at,
            self.catalog.node(holder)
        );
        Some(witness(message, &[signal, stored]))
    }
}

// Witness recheck.

/// Returns whether every write of the value completed before `position`.
fn was_written_before(signals: &[Signal], wrote: (u32, i64), position: usize) -> bool {
    signals.iter().all(|signal| {
        let SignalKind::Invoked(op, _, operation) = signal.what else { return true };
        let is_completion = |signal: &Signal| {
            matches!(signal.what, SignalKind::Ended(of, OpOutcome::Ok(_) | OpOutcome::NotDone) if of == op)
        };
        written(operation) != Some(wrote) || signals[..position].iter().any(is_completion)
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{base::ids::ClientId, checkers::support::litmus::*};

    fn stores_value(node: u16, value: i64) -> SignalKind {
        fact(node, Fact::Holds { key: 5, value, beside: 0 })
    }

    fn deletes_value(node: u16) -> SignalKind {
        fact(node, Fact::Lacks { key: 5 })
    }

    fn write(op: u32, value: i64) -> SignalKind {
        SignalKind::Invoked(OpId(op), ClientId(0), Operation::Write { key: 5, value })
    }

    #[test]
    fn deleted_value_stays_deleted() {
        let before =
            [write(1, 7), stores_value(P1, 7), stores_value(P2, 7), ack(1), deletes_value(P1)];
        let trace = |last: &[SignalKind]| [&before[..], last].concat();
        legal(STAYS_DELETED, &trace(&[deletes_value(P2)]));
        let message = illegal(STAYS_DELETED, &trace(&[]));
        let expected = "p1 deleted 7 from key 5 at 4ms and no client wrote it again, but p2 \
                        stores it at the end of the run";
        assert_eq!(message, expected);
        illegal(STAYS_DELETED, &trace(&[deletes_value(P2), stores_value(P1, 7)]));
        untested(STAYS_DELETED, &[write(1, 7), stores_value(P1, 7), ack(1), deletes_value(P2)]);
    }

    #[test]
    fn rewritten_value_counts_as_new() {
        let trace = |again| {
            [
                write(1, 7),
                stores_value(P1, 7),
                ack(1),
                deletes_value(P1),
                again,
                stores_value(P1, 7),
            ]
        };
        legal(STAYS_DELETED, &trace(write(2, 7)));
        illegal(STAYS_DELETED, &trace(write(2, 8)));
        let late =
            [write(1, 7), stores_value(P1, 7), deletes_value(P1), ack(1), stores_value(P1, 7)];
        legal(STAYS_DELETED, &late);
    }

    #[test]
    fn a_lagging_replica_may_delete_an_earlier_write_of_the_same_value() {
        let writes = [write(1, 7), ack(1), write(2, 7), ack(2)];
        let deletion = [stores_value(P1, 7), deletes_value(P1)];
        let trace = |count| [&writes[..], &deletion.repeat(count), &[stores_value(P1, 7)]].concat();
        CheckCase::of("StaysDeleted").expect_verdict(
            STAYS_DELETED,
            &to_signals(&trace(1)),
            "unknown",
        );
        illegal(STAYS_DELETED, &trace(2));
    }

    #[test]
    fn a_deletion_that_is_repeated_after_a_crash_covers_no_further_write() {
        let replayed =
            SignalKind::Replayed(NodeId(P1), Fact::Holds { key: 5, value: 7, beside: 0 });
        let trace = |second_value, crashed, restored| {
            [
                write(1, 7),
                ack(1),
                write(2, second_value),
                ack(2),
                stores_value(P1, 7),
                deletes_value(P1),
                crash(crashed),
                boot(crashed),
                restored,
                deletes_value(P1),
                HEALED,
                stores_value(P1, 7),
            ]
        };
        // The crash loses the deletion, or the write too.
        for restored in [replayed, stores_value(P1, 7)] {
            let signals = to_signals(&trace(7, P1, restored));
            CheckCase::of("StaysDeleted").expect_verdict(STAYS_DELETED, &signals, "unknown");
            illegal(STAYS_DELETED, &trace(8, P1, restored));
        }
        illegal(STAYS_DELETED, &trace(7, P2, stores_value(P1, 7)));
    }

    #[test]
    fn a_replica_that_is_down_or_within_the_grace_period_may_keep_a_deleted_value() {
        let before = [stores_value(P1, 7), stores_value(P2, 7), deletes_value(P1)];
        legal(STAYS_DELETED, &[&before[..], &[crash(P2), HEALED]].concat());
        untested(STAYS_DELETED, &[&before[..], &[DISTURBED]].concat());
        let case = |within| CheckCase { settings: within, ..CheckCase::of("StaysDeleted") };
        case("(within: \"998ms\")").expect_verdict(STAYS_DELETED, &to_signals(&before), "violated");
        case("(within: \"999ms\")").expect_verdict(
            STAYS_DELETED,
            &to_signals(&before),
            "not_exercised",
        );
    }
}
