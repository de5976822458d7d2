//! Checks that concurrent writes are all kept as siblings.
//!
//! ```text
//!   k1   ├─write 7─┤ ok                  at the end, r1 stores the siblings 7 and 8
//!   k2       ├─write 8─┤ ok              violated if only one remains, as with last-write-wins
//!
//!   lost(w)  ⇔  ok(w)  ∧  no node stores w at the end  ∧  no write of the register began after w
//!               ∧  some node stores a write concurrent with w
//! ```
//!
//! Source: DeCandia and others 2007, Dynamo, section 4.4: causally unrelated versions are kept as
//! siblings for clients to merge. This is a separate check because a register can be linearizable
//! while it discards all but one of the concurrent writes.
//!
//! The check does not require that a client has read the value it overwrites: most clients read
//! first, but none reports that dependency.
//!
//! Limits: a write is not checked if a delete may have followed it, or if no node reports a value of
//! its register. Writes of the same value are indistinguishable. A crashed node counts with its values
//! unless it is down for good. `ReplicasKeep` covers writes that are lost to an older write.

use crate::{
    base::{ids::EventId, table::PagedMap},
    checkers::{
        Finding, FindingKind,
        prelude::*,
        support::{
            evidence::{self, ensure, resolve_citations},
            verdicts::{check_result, completion_order, pluralize, signal_order},
            wording::witness,
        },
        trackers::registers::RegisterTracker,
    },
};

const CONCURRENT: &str = "concurrent_writes";

/// The check's registry entry.
pub(crate) const ENTRY: CheckEntry = CheckEntry {
    name: "ConcurrentWrites",
    properties: &[PropertyInfo {
        name: CONCURRENT,
        demands: "concurrent writes are all stored as siblings at the end of the run, unless a \
                  later write replaces them",
        exercised_by: "acknowledged writes with a concurrent write and no later one",
        source: "DeCandia and others 2007, Dynamo, section 4.4",
    }],
    build: |text, named, _| {
        named.decode::<NoSettings>(text)?;
        Ok(Box::<ConcurrentWrites>::default())
    },
};

#[derive(Default)]
struct ConcurrentWrites {
    faults: FaultStatus,
    registers: RegisterTracker,
    writes: Table<OpId, ClientWrite>,
    /// The key of each delete, and its acknowledgement if any.
    deletes: Table<OpId, (u32, Option<Signal>)>,
}

/// A write as observed by its client.
#[derive(Clone, Copy)]
struct ClientWrite {
    key: u32,
    value: i64,
    invoked: Signal,
    acked: Option<Signal>,
}

impl Checker for ConcurrentWrites {
    fn reset(&mut self) {
        self.faults = FaultStatus::default();
        self.registers.reset();
        self.writes.clear();
        self.deletes.clear();
    }

    fn on_signal(&mut self, signal: &Signal) {
        self.faults.on_signal(signal);
        self.registers.on_signal(signal);
        match signal.what {
            SignalKind::Invoked(op, _, Operation::Delete { key }) => {
                self.deletes.insert(op, (key, None));
            }
            SignalKind::Invoked(op, _, Operation::Write { key, value }) => {
                self.writes.insert(op, ClientWrite { key, value, invoked: *signal, acked: None });
            }
            SignalKind::Ended(op, OpOutcome::Ok(_)) => {
                if let Some(write) = self.writes.get_mut(&op) {
                    write.acked = Some(*signal);
                }
                if let Some((_, acked)) = self.deletes.get_mut(&op) {
                    *acked = Some(*signal);
                }
            }
            _ => {}
        }
    }

    fn finish(&mut self, _: &EndOfRun<'_>) -> Vec<CheckResult> {
        let mut exercised = 0;
        let mut violation = None;
        let mut last_writes = PagedMap::new();
        let mut last_deletes = PagedMap::new();
        for write in self.writes.values() {
            let last = last_writes.entry_or_default(write.key);
            *last = Some((write.invoked.at, write.invoked.event)).max(*last);
        }
        for (key, acked) in self.deletes.values() {
            let last = last_deletes.entry_or_default(*key);
            *last = Some(completion_order(acked.as_ref())).max(*last);
        }
        for (&op, write) in &self.writes {
            // Protocols may store 0 as an empty register.
            let Some(acked) = write.acked.filter(|_| write.value != 0) else { continue };
            let others = || {
                self.writes
                    .iter()
                    .filter(|&(&other, other_write)| other != op && other_write.key == write.key)
            };
            let last = |by_key: &PagedMap<u32, Option<(Time, EventId)>>| *by_key.get(&write.key)?;
            let may_be_deleted =
                last(&last_deletes) >= Some((write.invoked.at, write.invoked.event));
            if may_be_deleted || last(&last_writes) > Some((acked.at, acked.event)) {
                continue;
            }
            let overlaps = |other: &ClientWrite| {
                other.acked.is_none_or(|ended| signal_order(&write.invoked) < signal_order(&ended))
            };
            let concurrent = || others().map(|(_, other)| other).filter(|other| overlaps(other));
            let is_reported = self.registers.anywhere(write.key).next().is_some();
            exercised += u64::from(is_reported && concurrent().any(|other| other.acked.is_some()));
            let winner = concurrent().find(|other| self.is_stored(other));
            if let Some(winner) = winner.filter(|_| violation.is_none() && !self.is_stored(write)) {
                violation = Some(lost_write_witness(write, &acked, winner));
            }
        }
        let note = pluralize(exercised, "concurrent write", "concurrent writes");
        vec![check_result(CONCURRENT, violation, exercised, note)]
    }

    fn finding(&self, _: &str, _: &Witness) -> Finding {
        Finding::of_kind(FindingKind::Unfinished)
    }

    fn recheck(&self, property: &str, witness: &Witness, signals: &[Signal]) -> Result<(), String> {
        ensure(property == CONCURRENT, "this check does not judge that")?;
        let cited = resolve_citations(witness, signals)?;
        let [(invoked, one), (ended, other)] = cited.as_slice() else {
            return Err("a write and its end are needed".to_owned());
        };
        let SignalKind::Invoked(op, _, Operation::Write { key, value }) = one.what else {
            return Err("no write is cited".to_owned());
        };
        ensure(
            matches!(other.what, SignalKind::Ended(of, OpOutcome::Ok(_)) if of == op),
            "it was not done",
        )?;
        let stored: Vec<i64> = evidence::surviving_nodes(signals)
            .into_iter()
            .flat_map(|node| evidence::final_values(signals, node, key))
            .map(|(_, value)| value)
            .collect();
        ensure(value != 0 && !stored.contains(&value), "somebody holds it")?;
        let mut overlapped = false;
        for (began, signal) in signals.iter().enumerate() {
            let SignalKind::Invoked(of, _, other) = signal.what else { continue };
            let is_end = |signal: &Signal| matches!(signal.what, SignalKind::Ended(by, OpOutcome::Ok(_)) if by == of);
            let is_older = signals[..*invoked].iter().any(is_end);
            match other {
                Operation::Delete { key: other_key } if other_key == key => {
                    ensure(is_older, "somebody may have deleted it")?;
                }
                Operation::Write { key: other_key, value } if other_key == key && of != op => {
                    ensure(began < *ended, "another write came after it")?;
                    overlapped |= !is_older && stored.contains(&value);
                }
                _ => {}
            }
        }
        ensure(overlapped, "nothing is held that was written at the same time")
    }
}

// Checking.

impl ConcurrentWrites {
    fn is_stored(&self, write: &ClientWrite) -> bool {
        self.registers.survives(write.key, write.value, &self.faults)
    }
}

fn lost_write_witness(write: &ClientWrite, acked: &Signal, winner: &ClientWrite) -> Witness {
    let ClientWrite { key, value, invoked, .. } = write;
    let message = format!(
        "the write of {value} to key {key} was acknowledged at {}, but was lost: at the end \
         of the run the register holds the concurrently written {}",
        acked.at, winner.value
    );
    witness(message, &[*invoked, *acked])
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{base::ids::ClientId, checkers::support::litmus::*, engine::events::facts::Fact};

    /// Returns an event in which p1 stores `value` under key 5: as a sibling of the previous values
    /// if `beside` is nonzero, otherwise in place of them.
    fn stores_value(value: i64, beside: u16) -> SignalKind {
        fact(P1, Fact::Holds { key: 5, value, beside })
    }

    fn write(op: u32, value: i64) -> SignalKind {
        SignalKind::Invoked(OpId(op), ClientId(op as u16), Operation::Write { key: 5, value })
    }

    #[test]
    fn concurrent_writes_are_both_stored() {
        let trace = |stored: &[SignalKind]| {
            [&[write(1, 7), write(2, 8), ack(1), ack(2), stores_value(7, 0)], stored].concat()
        };
        legal(CONCURRENT, &trace(&[stores_value(8, 1)]));
        let message = illegal(CONCURRENT, &trace(&[stores_value(8, 0)]));
        let expected = "the write of 7 to key 5 was acknowledged at 2ms, but was lost: at the \
                        end of the run the register holds the concurrently written 8";
        assert_eq!(message, expected);
    }

    #[test]
    fn a_write_may_overwrite_writes_that_completed_before_it_began() {
        let trace = [write(1, 7), ack(1), write(2, 8), ack(2), stores_value(8, 0)];
        untested(CONCURRENT, &trace);
        let third = [write(1, 7), write(2, 8), ack(1), ack(2), write(3, 9), stores_value(9, 0)];
        untested(CONCURRENT, &third);
    }

    #[test]
    fn unacknowledged_write_may_be_lost() {
        let unknown = SignalKind::Ended(OpId(1), OpOutcome::Unknown);
        untested(CONCURRENT, &[write(1, 7), write(2, 8), unknown, ack(2), stores_value(8, 0)]);
    }

    #[test]
    fn write_lost_to_an_older_one_is_not_concurrent() {
        let older = [write(1, 6), ack(1), write(2, 7), ack(2), stores_value(6, 0)];
        untested(CONCURRENT, &older);
    }
}
