//! Checks that committed transactions preserve the total of all values.
//!
//! ```text
//!   key 3   100 ──t1──▶ 90 ──t4──▶ 70      a staged write applies when its node decides commit,
//!   key 8   100 ──t1──▶ 110 ─t4──▶ 130     or, if in doubt at the end, when any node did
//!           ─────────────────────────
//!           Σ first(k)  =  Σ last(k)       over all keys k
//! ```
//!
//! Source: the bank transfers of Gray & Reuter 1993, section 1.2. A node's state is defined by its
//! current log, so a staged write lost in a crash is not applied. A key's initial value is the
//! first `before` emitted for it. The total changes if a transaction is partially applied, or
//! through a *lost update*: a write whose `before` differs from the value it replaces. Errors that
//! cancel out go undetected, and aborted writes are ignored.
//!
//! An audit by clients would not identify the cause, and would sample only one instant.
//!
//! Limits: each key lives on one node. The check does not suit workloads with deposits or
//! withdrawals. A node that is down for good has lost its values; one that may still restart
//! counts with its state before the crash. A node that truncates its log must emit the truncated
//! facts again.

mod recheck;

use crate::{
    base::{ids::TxnId, table::DenseMap},
    checkers::{
        prelude::*,
        support::{
            evidence::{self, ensure, resolve_citations},
            verdicts::{ByNode, Violation, and_count, check_result, classified, signal_order},
            wording::witness,
        },
    },
    engine::events::facts::Decision,
};
use std::{fmt::Write as _, sync::Arc};

const CONSERVATION: &str = "conservation";

/// The check's registry entry.
pub(crate) const ENTRY: CheckEntry = CheckEntry {
    name: "Conservation",
    properties: &[PropertyInfo {
        name: CONSERVATION,
        demands: "the total of all values is constant: no commit changes it, and no node with \
                  values is permanently down",
        exercised_by: "committed transactions that change values",
        source: "Gray & Reuter 1993, Transaction Processing, section 1.2",
    }],
    build: |text, named, catalog| {
        named.decode::<NoSettings>(text)?;
        Ok(Box::new(TotalBalanceChecker::new(catalog)))
    },
};

#[derive(Clone)]
struct TotalBalanceChecker {
    catalog: Arc<Catalog>,
    faults: FaultStatus,
    nodes: ByNode<NodeWrites>,
    /// The first staged write of each key.
    first_writes: Table<u32, StagedWrite>,
    committed: DenseMap<TxnId, Signal>,
    /// The applied writes, by key and then in order of application. Filled by `collect_applied`.
    applied: Vec<StagedWrite>,
}

/// One node's staged writes, in log order.
#[derive(Clone, Default)]
struct NodeWrites {
    /// The crash, while the node is down.
    crashed: Option<Signal>,
    pending: Vec<StagedWrite>,
    applied: Vec<StagedWrite>,
}

#[derive(Clone, Copy)]
struct StagedWrite {
    node: NodeId,
    txn: TxnId,
    key: u32,
    before: i64,
    after: i64,
    signal: Signal,
}

impl Checker for TotalBalanceChecker {
    fn reset(&mut self) {
        self.faults = FaultStatus::default();
        for writes in self.nodes.iter_mut() {
            writes.crashed = None;
            writes.pending.clear();
            writes.applied.clear();
        }
        self.first_writes.clear();
        self.committed.clear();
        self.applied.clear();
    }

    fn on_signal(&mut self, signal: &Signal) {
        self.faults.on_signal(signal);
        match signal.what {
            SignalKind::Stated(node, fact) => {
                if let Fact::Decided(txn, Decision::Commit) = fact {
                    self.committed.or_insert_with(txn, || *signal);
                }
                self.apply_fact(node, fact, signal);
            }
            SignalKind::Replayed(node, fact) => self.apply_fact(node, fact, signal),
            SignalKind::Crashed(node) => self.nodes.of(node).crashed = Some(*signal),
            SignalKind::Booted(node) => {
                let writes = self.nodes.of(node);
                writes.crashed = None;
                writes.pending.clear();
                writes.applied.clear();
            }
            _ => {}
        }
    }

    fn finish(&mut self, _: &EndOfRun<'_>) -> Vec<CheckResult> {
        self.collect_applied();
        let (before, committed) = self.totals();
        let after =
            committed - self.lost_values().map(|(.., value)| i128::from(value)).sum::<i128>();
        let violation = (before != after).then(|| self.violation(before, after));
        let mut txns: List<u32> = self.applied.iter().map(|write| write.txn.0).collect();
        txns.sort_unstable();
        txns.dedup();
        let exercised = txns.len() as u64;
        let mut note = String::with_capacity(64);
        _ = write!(note, "values sum to {after}");
        let note = and_count(note, " after ", exercised, ["committed update", "committed updates"]);
        vec![classified(violation, |witness| check_result(CONSERVATION, witness, exercised, note))]
    }

    fn recheck(&self, property: &str, witness: &Witness, signals: &[Signal]) -> Result<(), String> {
        if property != CONSERVATION {
            return evidence::no_such_property(property);
        }
        let cited = resolve_citations(witness, signals)?;
        let (before, after) = recheck::totals(signals);
        ensure(before != after, "the totals are equal")?;
        let from_to = format!("from {before} to {after}");
        ensure(witness.sentence.contains(&from_to), "the totals are others")?;
        recheck::verify_cause(&cited, signals)
    }

    fn explorable(&self) -> &'static [&'static str] {
        &[CONSERVATION]
    }

    fn fork(&self) -> Option<Box<dyn Checker>> {
        Some(Box::new(self.clone()))
    }

    fn fold(&self, fold: &mut StableHasher) {
        for (node, writes) in self.nodes.iter() {
            for (kind, list) in [(1, &writes.pending), (2, &writes.applied)] {
                fold.words([kind, u64::from(node.0), list.len() as u64]);
                for write in list {
                    fold.words([u64::from(write.txn.0), u64::from(write.key)]);
                    fold.words([write.before as u64, write.after as u64]);
                }
            }
        }
        fold.word(self.first_writes.len() as u64);
        for (&key, first) in &self.first_writes {
            fold.words([u64::from(key), first.before as u64]);
        }
        self.committed.keys().for_each(|txn| fold.word(u64::from(txn.0)));
    }

    /// Every node may restart in model checking, so no values are lost with one.
    fn broken(&mut self) -> Vec<&'static str> {
        self.collect_applied();
        let (before, after) = self.totals();
        (before != after).then_some(CONSERVATION).into_iter().collect()
    }
}

// Checking.

impl TotalBalanceChecker {
    fn new(catalog: &Arc<Catalog>) -> Self {
        Self {
            catalog: Arc::clone(catalog),
            faults: FaultStatus::default(),
            nodes: ByNode::default(),
            first_writes: Table::new(),
            committed: DenseMap::new(),
            applied: Vec::new(),
        }
    }

    fn apply_fact(&mut self, node: NodeId, fact: Fact, signal: &Signal) {
        match fact {
            Fact::Stages { txn, key, before, after } => {
                let write = StagedWrite { node, txn, key, before, after, signal: *signal };
                self.first_writes.or_insert_with(key, || write);
                self.nodes.of(node).pending.push(write);
            }
            Fact::Decided(txn, decision) => {
                let NodeWrites { pending, applied, .. } = self.nodes.of(node);
                if decision == Decision::Commit {
                    applied.extend(pending.iter().filter(|write| write.txn == txn));
                }
                pending.retain(|write| write.txn != txn);
            }
            _ => {}
        }
    }

    /// Collects the applied writes and the pending writes of committed transactions, sorted by key.
    fn collect_applied(&mut self) {
        self.applied.clear();
        for writes in self.nodes.iter_mut() {
            let committed = |write: &&StagedWrite| self.committed.contains_key(&write.txn);
            self.applied.extend(&writes.applied);
            self.applied.extend(writes.pending.iter().filter(committed));
        }
        self.applied.sort_by_key(|write| write.key);
    }

    /// Iterates over each key's applied writes, in order.
    fn writes_by_key(&self) -> impl Iterator<Item = &[StagedWrite]> {
        self.applied.chunk_by(|one, next| one.key == next.key)
    }

    fn totals(&self) -> (i128, i128) {
        let before: i128 = self.first_writes.values().map(|write| i128::from(write.before)).sum();
        let change = |chain: &[StagedWrite]| {
            let first =
                self.first_writes.get(&chain[0].key).map_or(0, |write| i128::from(write.before));
            i128::from(chain[chain.len() - 1].after) - first
        };
        (before, before + self.writes_by_key().map(change).sum::<i128>())
    }

    /// Returns the node's crash if it is down for good.
    fn final_crash(&self, node: NodeId) -> Option<Signal> {
        self.nodes.get(node)?.crashed.filter(|_| self.faults.are_crashes_final())
    }

    /// Iterates over the keys of the nodes that are down for good: the first write of each, the
    /// crash, and its last value.
    fn lost_values(&self) -> impl Iterator<Item = (&StagedWrite, Signal, i64)> {
        self.first_writes.values().filter_map(|first| {
            let crash = self.final_crash(first.node)?;
            let end = self.applied.partition_point(|write| write.key <= first.key);
            let last = self.applied[..end].last().filter(|write| write.key == first.key);
            Some((first, crash, last.map_or(first.before, |write| write.after)))
        })
    }

    // Witness construction.

    fn violation(&self, before: i128, after: i128) -> Violation {
        let change = after - before;
        let total = format!("the sum of all values went from {before} to {after} ({change:+})");
        if let Some((first, crash, _)) = self.lost_values().find(|(.., value)| *value != 0) {
            let on_node = self.lost_values().filter(|(write, ..)| write.node == first.node);
            let lost: i128 = on_node.map(|(.., value)| i128::from(value)).sum();
            let node = self.catalog.node(first.node);
            let message = format!("{total}: {node}, which held {lost}, is permanently down");
            return ("lost node", witness(message, &[first.signal, crash]));
        }
        if let Some((txn, net_change)) = self.unbalanced_txn() {
            let writes = self.applied.iter().filter(|write| write.txn == txn);
            let cited: Vec<Signal> = writes.map(|write| write.signal).collect();
            let message = format!("{total}: the applied writes of {txn} sum to {net_change:+}");
            return ("unbalanced transaction", witness(message, &cited));
        }
        let Some((previous, value, lost)) = self.lost_update() else {
            return ("unexplained", witness(total, &[]));
        };
        let StagedWrite { node, txn, key, before, .. } = lost;
        let node = self.catalog.node(node);
        let message = format!(
            "{total}: {txn} updated key {key} on {node} from the stale value {before} instead of \
             {value}"
        );
        ("lost update", witness(message, &[previous.signal, lost.signal]))
    }

    /// Returns the first transaction whose applied writes do not sum to zero, with that sum.
    fn unbalanced_txn(&self) -> Option<(TxnId, i128)> {
        let mut net_change: Table<TxnId, i128> = Table::new();
        for write in &self.applied {
            *net_change.entry_or_default(write.txn) +=
                i128::from(write.after) - i128::from(write.before);
        }
        net_change.into_iter().find(|&(_, net_change)| net_change != 0)
    }

    /// Finds the first write whose `before` differs from the value it replaced. Returns the write
    /// that established that value, the value, and the offending write.
    fn lost_update(&self) -> Option<(StagedWrite, i64, StagedWrite)> {
        let breaks = self.writes_by_key().filter_map(|chain| {
            let first = self.first_writes.get(&chain[0].key)?;
            let begin = std::iter::once((*first, first.before, chain[0]));
            let pairs = chain.windows(2).map(|pair| (pair[0], pair[0].after, pair[1]));
            begin.chain(pairs).find(|(_, value, lost)| lost.before != *value)
        });
        breaks.min_by_key(|(.., lost)| signal_order(&lost.signal))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::checkers::support::litmus::*;

    /// Builds a trace in which t1 moves 10 from key 1 on p1 to key 2 on p2, with the given
    /// decisions.
    fn transfer(decided: [SignalKind; 2]) -> Vec<SignalKind> {
        let staged = [stages(P1, 1, 1, 100, 90), stages(P2, 1, 2, 50, 60)];
        [&staged[..], &decided].concat()
    }

    #[test]
    fn partially_applied_transfer_changes_the_total() {
        legal(CONSERVATION, &transfer([commit(P1, 1), commit(P2, 1)]));
        let message = illegal(CONSERVATION, &transfer([commit(P1, 1), abort(P2, 1)]));
        assert_eq!(
            message,
            "the sum of all values went from 150 to 140 (-10): the applied writes of t1 sum to -10"
        );
    }

    #[test]
    fn in_doubt_write_counts_if_any_node_committed() {
        legal(CONSERVATION, &transfer([commit(P1, 1), HEALED]));
        legal(CONSERVATION, &transfer([commit(C, 1), HEALED]));
        untested(CONSERVATION, &transfer([HEALED, HEALED]));
        untested(CONSERVATION, &transfer([abort(P1, 1), abort(P2, 1)]));
    }

    #[test]
    fn staged_write_lost_in_a_crash_is_not_applied() {
        let trace = |survived: &[SignalKind]| {
            let committed = transfer([commit(P1, 1), commit(P2, 1)]);
            [&committed[..], &[crash(P1), boot(P1)], survived].concat()
        };
        let write = as_replay(stages(P1, 1, 1, 100, 90));
        legal(CONSERVATION, &trace(&[write, as_replay(commit(P1, 1))]));
        legal(CONSERVATION, &trace(&[write]));
        illegal(CONSERVATION, &trace(&[as_replay(commit(P1, 1))]));
        illegal(CONSERVATION, &trace(&[]));
    }

    #[test]
    fn values_are_lost_with_a_permanently_crashed_node() {
        let committed = transfer([commit(P1, 1), commit(P2, 1)]);
        let trace = |last: &[SignalKind]| [&committed[..], last].concat();
        legal(CONSERVATION, &trace(&[crash(P1)]));
        legal(CONSERVATION, &trace(&[crash(C), HEALED]));
        assert_eq!(
            illegal(CONSERVATION, &trace(&[crash(P1), HEALED])),
            "the sum of all values went from 150 to 60 (-90): p1, which held 90, is permanently down"
        );
    }

    /// Builds two transfers from key 1 to key 2 on one node. The second sees `read` in key 1.
    fn two_transfers(read: i64) -> Vec<SignalKind> {
        let one = [stages(P1, 1, 1, 100, 90), stages(P1, 1, 2, 50, 60), commit(P1, 1)];
        let other = [stages(P1, 2, 1, read, read - 5), stages(P1, 2, 2, 60, 65), commit(P1, 2)];
        [one, other].concat()
    }

    #[test]
    fn a_lost_update_changes_the_total() {
        legal(CONSERVATION, &two_transfers(90));
        let message = illegal(CONSERVATION, &two_transfers(100));
        let expected = "the sum of all values went from 150 to 160 (+10): t2 updated key 1 on p1 \
                        from the stale value 100 instead of 90";
        assert_eq!(message, expected);
    }

    #[test]
    fn a_commit_over_an_aborted_value_changes_the_total() {
        let trace = |read: i64| {
            let dirty = [stages(P1, 1, 1, 100, 90), abort(P1, 1), stages(P1, 2, 2, 50, 55)];
            [&dirty[..], &[stages(P1, 2, 1, read, read - 5), commit(P1, 2)]].concat()
        };
        legal(CONSERVATION, &trace(100));
        illegal(CONSERVATION, &trace(90));
    }

    #[test]
    fn one_transaction_may_lose_its_own_update() {
        let trace = |read: i64| {
            let write = |before, after| stages(P1, 1, 1, before, after);
            [write(100, 90), write(read, read + 10), commit(P1, 1)]
        };
        legal(CONSERVATION, &trace(90));
        illegal(CONSERVATION, &trace(100));
    }

    #[test]
    fn a_witness_of_a_correct_transaction_is_rejected() {
        let signals = to_signals(&two_transfers(100));
        let checker = TotalBalanceChecker::new(&Arc::new(Catalog::named(&["c", "p1"])));
        let recheck = |cited: &[usize], message: &str| {
            let cited: Vec<Signal> = cited.iter().map(|&index| signals[index]).collect();
            checker.recheck(CONSERVATION, &witness(message.to_owned(), &cited), &signals)
        };
        assert_eq!(recheck(&[0, 3], "from 150 to 160"), Ok(()));
        assert!(
            recheck(&[0, 3], "from 150 to 170").is_err(),
            "a counterexample with the wrong total must be rejected"
        );
        assert!(
            recheck(&[0, 1], "from 150 to 160").is_err(),
            "a counterexample whose changes cancel out must be rejected"
        );
        assert!(
            recheck(&[0], "from 150 to 160").is_err(),
            "a counterexample with only half of a transfer must be rejected"
        );
        assert!(
            recheck(&[1, 4], "from 150 to 160").is_err(),
            "a counterexample whose writes are sequential must be rejected"
        );
    }
}
