//! Ledgers: services agree on the transfers between them, right after a restore and at the end.
//!
//! ```text
//!   cut         in the ledgers that one restore leaves:   credits(o) > 0  ⇒  debits(o) > 0
//!   in_flight   in the same ledgers:                      debits(o) > 0   ⇒  debits(o) = credits(o) = 1
//!   balance     both, in the ledgers at the end of the run
//! ```
//!
//! Transfers are matched individually, because a lost credit and a lost debit can cancel out in a
//! sum.
//!
//! Limits: a restore is checked only if all services complete it. The final ledgers are not checked
//! if a node is down or a restore is pending; `progress` reports the latter.

use crate::{
    checkers::{
        prelude::*,
        support::{
            evidence::{self, ensure, node_of, resolve_citations},
            verdicts::{check_result, liveness_result, pluralize},
            wording::witness,
        },
        trackers::ledgers::LedgerTracker,
    },
    engine::events::custom::CustomType as _,
    vocabulary::patterns::{Credited, Debited, LostDisk, Resumes, RollsBack},
};

const CUT: &str = "ledgers.cut";
const IN_FLIGHT: &str = "ledgers.in_flight";
const BALANCE: &str = "ledgers.balance";
const SOURCE: &str = "Chandy & Lamport 1985, Distributed Snapshots";

/// The check's registry entry.
pub(crate) const ENTRY: CheckEntry = CheckEntry {
    name: "Ledgers",
    properties: &[
        PropertyInfo {
            name: CUT,
            demands: "after a restore, every credit in the ledgers has its debit",
            exercised_by: "transfers in a restore that all services completed",
            source: SOURCE,
        },
        PropertyInfo {
            name: IN_FLIGHT,
            demands: "after a restore, every debit in the ledgers has exactly one credit, even if \
                      the transfer was in flight during the backup",
            exercised_by: "transfers in a restore that all services completed",
            source: SOURCE,
        },
        PropertyInfo {
            name: BALANCE,
            demands: "at the end, every transfer in a ledger has one debit and one credit",
            exercised_by: "transfers in ledgers at the end, if all nodes are up and no restore is pending",
            source: "double-entry bookkeeping",
        },
    ],
    build: |text, named, _| {
        named.decode::<NoSettings>(text)?;
        Ok(Box::new(LedgerConsistencyChecker::default()))
    },
};

#[derive(Clone, Default)]
struct LedgerConsistencyChecker {
    faults: FaultStatus,
    tracker: LedgerTracker,
    restored: u64,
    violations: Table<&'static str, Witness>,
}

impl Checker for LedgerConsistencyChecker {
    fn reset(&mut self) {
        *self = Self::default();
    }

    fn on_signal(&mut self, signal: &Signal) {
        self.faults.on_signal(signal);
        let Some(all) = self.tracker.on_signal(signal) else { return };
        self.restored += all.len() as u64;
        for (op, (counts, row)) in all.iter().filter(|(_, (counts, _))| *counts != [1, 1]) {
            let build_witness = || {
                witness(describe_transfer(*op, *counts) + " after the restore", &[*row, *signal])
            };
            self.violations
                .or_insert_with(if counts[0] == 0 { CUT } else { IN_FLIGHT }, build_witness);
        }
    }

    fn finish(&mut self, finish: &EndOfRun<'_>) -> Vec<CheckResult> {
        let transfers = |number| pluralize(number, "transfer", "transfers");
        let [cut, in_flight] = [CUT, IN_FLIGHT].map(|property| {
            let note = transfers(self.restored) + " restored";
            check_result(property, self.violations.get(&property).cloned(), self.restored, note)
        });
        let all = self.tracker.at_rest().unwrap_or_default();
        let unbalanced = all.iter().find(|(_, (counts, _))| *counts != [1, 1]);
        let violation = unbalanced.map(|(op, (counts, row))| {
            witness(describe_transfer(*op, *counts) + " at the end of the run", &[*row])
        });
        let seen = (all.len() as u64, transfers(all.len() as u64) + " in the final ledgers");
        vec![cut, in_flight, liveness_result(BALANCE, (&self.faults, finish), violation, seen)]
    }

    fn recheck(&self, property: &str, witness: &Witness, signals: &[Signal]) -> Result<(), String> {
        let cited = resolve_citations(witness, signals)?;
        let fact_types = [Debited::INFO, Credited::INFO];
        let row = cited.iter().find_map(|(_, row)| {
            fact_types.iter().find_map(|fact_type| fact_type.decode_single(row))
        });
        let op = Some(row.ok_or("no row is cited")?);
        let counts = |rows: &[Signal]| {
            fact_types.map(|fact_type| {
                rows.iter().filter(|row| fact_type.decode_single(row) == op).count()
            })
        };
        let ends = (0..signals.len()).filter(|at| cited.iter().any(|one| one.1 == signals[*at]));
        let mut restored =
            ends.filter_map(|at| Some(counts(&recheck::restored_rows(signals, at)?)));
        let is_unbalanced = match property {
            CUT => restored.any(|[debits, credits]| debits == 0 && credits > 0),
            IN_FLIGHT => restored.any(|counts| !matches!(counts, [0, _] | [1, 1])),
            BALANCE => !matches!(counts(&recheck::final_rows(signals)?), [0, 0] | [1, 1]),
            _ => return evidence::no_such_property(property),
        };
        ensure(is_unbalanced, "the ledgers agree on this transfer")
    }

    fn eventual(&self) -> &'static [&'static str] {
        &[BALANCE]
    }

    fn explorable(&self) -> &'static [&'static str] {
        &[CUT, IN_FLIGHT]
    }

    fn fork(&self) -> Option<Box<dyn Checker>> {
        Some(Box::new(self.clone()))
    }

    fn fold(&self, fold: &mut StableHasher) {
        fold.words(
            [CUT, IN_FLIGHT].map(|property| u64::from(self.violations.contains_key(&property))),
        );
        self.tracker.fold(fold);
    }

    fn broken(&mut self) -> Vec<&'static str> {
        self.violations.keys().copied().collect()
    }
}

fn describe_transfer(op: OpId, [debits, credits]: [u64; 2]) -> String {
    let debits = pluralize(debits, "debit", "debits");
    let credits = pluralize(credits, "credit", "credits");
    format!("transfer {op} has {debits} and {credits}")
}

// Witness recheck, by stateless scans of all signals.
mod recheck {
    use super::*;

    /// Returns a node's last restore epoch and the checker events of its ledger in that epoch.
    fn ledger(signals: &[Signal], node: NodeId) -> (u32, Vec<Signal>) {
        let own = || signals.iter().rev().copied().filter(|one| node_of(&one.what) == Some(node));
        let begins =
            |one: &Signal| one.what == SignalKind::Booted(node) || RollsBack::INFO.matches(one);
        let timeline = own().find(begins).and_then(|signal| RollsBack::INFO.decode_single(&signal));
        (timeline.unwrap_or(0), own().take_while(|signal| !begins(signal)).collect())
    }

    /// Iterates over the services' resumptions after restores, as (index, service, restore epoch).
    fn resumes(signals: &[Signal]) -> impl Iterator<Item = (usize, NodeId, u32)> {
        let all = signals.iter().enumerate().filter(|(_, signal)| Resumes::INFO.matches(signal));
        all.filter_map(|(at, signal)| {
            node_of(&signal.what).map(|node| (at, node, ledger(&signals[..at], node).0))
        })
    }

    /// Returns the rows of all restored ledgers, if the last service resumes at index `end`.
    pub(super) fn restored_rows(signals: &[Signal], end: usize) -> Option<Vec<Signal>> {
        let services = Resumes::INFO.decode_single(&signals[end])?;
        let (.., timeline) = resumes(&signals[..=end]).last()?;
        let first = |node| resumes(&signals[..=end]).find(|one| (one.1, one.2) == (node, timeline));
        let all: Vec<_> = evidence::nodes(signals).into_iter().filter_map(first).collect();
        let rows = all.iter().flat_map(|(at, node, _)| ledger(&signals[..*at], *node).1);
        (all.len() == services as usize).then(|| rows.collect())
    }

    /// Returns the rows of all ledgers at the end of the run.
    pub(super) fn final_rows(signals: &[Signal]) -> Result<Vec<Signal>, String> {
        ensure(evidence::faults_ended(signals), "faults were never over")?;
        let latest = resumes(signals).map(|(at, _, on)| (on, restored_rows(signals, at).is_some()));
        ensure(!matches!(latest.max(), Some((1.., false))), "a restore is pending")?;
        let mut rows = Vec::new();
        for node in evidence::nodes(signals) {
            let own = signals.iter().rev().filter(|signal| node_of(&signal.what) == Some(node));
            let is_lost = own
                .take_while(|one| !Resumes::INFO.matches(one))
                .any(|one| LostDisk::INFO.matches(one));
            ensure(evidence::is_up(signals, node) && !is_lost, "a node has not recovered")?;
            rows.extend(ledger(signals, node).1);
        }
        Ok(rows)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::checkers::support::litmus::*;

    fn debit(op: u32) -> SignalKind {
        fact(P1, Debited::INFO.encode_single(op))
    }

    fn credit(op: u32) -> SignalKind {
        fact(P2, Credited::INFO.encode_single(op))
    }

    /// Returns the events of `node`, one of two services, restoring a backup that contains `rows`.
    fn restore(node: u16, rows: &[SignalKind]) -> Vec<SignalKind> {
        [
            &[fact(node, RollsBack::INFO.encode_single(1))],
            rows,
            &[fact(node, Resumes::INFO.encode_single(2))],
        ]
        .concat()
    }

    fn restore_both(debits: &[SignalKind], credits: &[SignalKind]) -> Vec<SignalKind> {
        [restore(P1, debits), restore(P2, credits)].concat()
    }

    #[test]
    fn a_restored_credit_has_its_debit() {
        legal(CUT, &restore_both(&[debit(1)], &[credit(1)]));
        let message = illegal(CUT, &restore_both(&[], &[credit(1)]));
        assert_eq!(message, "transfer o1 has 0 debits and 1 credit after the restore");
        illegal(CUT, &[vec![debit(1)], restore_both(&[], &[credit(1)])].concat());
        untested(CUT, &restore(P2, &[credit(1)]));
    }

    #[test]
    fn a_restored_debit_is_credited_once() {
        legal(IN_FLIGHT, &restore_both(&[debit(1)], &[credit(1)]));
        illegal(IN_FLIGHT, &restore_both(&[debit(1)], &[]));
        illegal(IN_FLIGHT, &restore_both(&[debit(1)], &[credit(1), credit(1)]));
    }

    #[test]
    fn a_transfer_after_a_service_has_resumed_is_no_part_of_the_restore() {
        legal(
            IN_FLIGHT,
            &[restore(P1, &[debit(1)]), vec![debit(2)], restore(P2, &[credit(1)])].concat(),
        );
    }

    #[test]
    fn at_the_end_both_sides_of_a_transfer_are_in_the_logs() {
        legal(BALANCE, &[debit(1), credit(1)]);
        assert_eq!(
            illegal(BALANCE, &[debit(1)]),
            "transfer o1 has 1 debit and 0 credits at the end of the run"
        );
        let trace = |last: &[SignalKind]| {
            [&[debit(1), credit(1), crash(P1), HEALED, boot(P1)], last].concat()
        };
        legal(BALANCE, &trace(&[as_replay(debit(1))]));
        illegal(BALANCE, &trace(&[]));
        untested(BALANCE, &trace(&[fact(P1, LostDisk::INFO.encode_single(1))]));
        untested(BALANCE, &restore(P1, &[debit(1)]));
    }
}
