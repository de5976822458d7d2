//! Checks that transactions satisfy an isolation level, serializability by default.
//!
//! ```text
//!   t1   stages x: 100 ─▶ 90              commit      isolation: t2 read 100 but overwrote 90
//!   t2             stages x: 100 ─▶ 85          commit           (lost-update)
//! ```
//!
//! Source: Adya 1999, Weak Consistency. A staged write is modelled as a read of the old value and a
//! write of the new one, and passed to the checker for recorded histories
//! (`history/isolation.rs`). A key's version order is the order in which its node decides to
//! commit. A write still undecided there is applied last if any node committed it. A transaction's
//! real-time interval, which only `StrictSerializable` uses, runs from its request to its
//! acknowledgement.
//!
//! Conservation detects a lost update through the total. This check also detects transactions that
//! commit in opposite orders on two nodes, which leaves the total unchanged.
//!
//! If a protocol emits its transactions' reads (`Saw`), write skew is detected as well
//! (`isolation/reads.rs`). Real servers run transactions on lists (`isolation/lists.rs`).
//!
//! Limits: without `Saw`, only read-modify-write operations are visible. A write counts even if a
//! crash later loses it.

use crate::{
    base::{ids::TxnId, order::Order as _},
    checkers::{
        Verdict,
        history::isolation::{
            self, Anomaly, ChangeHistory, IsolationVerdict, Level, ReportedTransaction, ValueChange,
        },
        prelude::*,
        support::{
            evidence::{self, ensure, resolve_citations},
            verdicts::{and_count, check_result, classified, pluralize},
            wording::witness,
        },
    },
    engine::events::facts::Decision,
    vocabulary::patterns::Saw,
};

mod lists;
mod reads;

mod recheck;

const ISOLATION: &str = "isolation";
/// Room for the whole note, which every run builds.
const NOTE_BYTES: usize = 128;

/// The check's registry entry.
pub(crate) const ENTRY: CheckEntry = CheckEntry {
    name: "Isolation",
    properties: &[PropertyInfo {
        name: ISOLATION,
        demands: "committed transactions change values only as their isolation level allows",
        exercised_by: "committed writes to a key that another transaction wrote before, and committed \
                       reads of a key that another transaction changed",
        source: "Adya 1999, Weak Consistency: A Generalized Theory and Optimistic Implementations",
    }],
    build: |text, named, catalog| {
        if catalog.cluster_outline().is_some() {
            return Ok(Box::new(lists::ListIsolation::new(named.decode(text)?)));
        }
        let settings = named.decode(text)?;
        Ok(Box::new(Isolation { settings, txn_log: TxnLog::default() }))
    },
};

crate::settings! {
    #[derive(Debug, Clone, Copy, serde::Deserialize)]
    #[serde(deny_unknown_fields, default)]
    pub(crate) struct Settings {
        /// The isolation level that transactions must satisfy. With `Servers` it can also be
        /// `ReadAtomic`, `Causal`, `StrongSessionSnapshotIsolation` or `StrongSessionSerializable`.
        level: Level,
    }
}

impl Default for Settings {
    fn default() -> Self {
        Self { level: Level::Serializable }
    }
}

#[derive(Default)]
struct TxnLog {
    writes: Vec<StagedWrite>,
    /// Each node's first decision per transaction, with its sequence number.
    decided: Table<(TxnId, NodeId), (Decision, usize)>,
    committed: Table<TxnId, ()>,
    /// The first transaction that a node committed after it had aborted it.
    revived: Option<TxnId>,
    invoked: Table<TxnId, Signal>,
    acked: Table<TxnId, Signal>,
    reads: Vec<reads::TxnRead>,
    decoder: FactDecoder,
}

struct Isolation {
    settings: Settings,
    txn_log: TxnLog,
}

#[derive(Clone, Copy)]
struct StagedWrite {
    /// The index of this write in staging order.
    index: usize,
    node: NodeId,
    txn: TxnId,
    key: u32,
    before: i64,
    after: i64,
    signal: Signal,
}

impl Checker for Isolation {
    fn reset(&mut self) {
        let TxnLog { writes, decided, committed, revived, invoked, acked, reads, decoder } =
            &mut self.txn_log;
        writes.clear();
        decided.clear();
        committed.clear();
        *revived = None;
        invoked.clear();
        acked.clear();
        reads.clear();
        *decoder = FactDecoder::default();
    }

    fn on_signal(&mut self, signal: &Signal) {
        let txn_log = &mut self.txn_log;
        match signal.what {
            SignalKind::Stated(node, Fact::Stages { txn, key, before, after }) => {
                let index = txn_log.writes.len();
                txn_log.writes.push(StagedWrite {
                    index,
                    node,
                    txn,
                    key,
                    before,
                    after,
                    signal: *signal,
                });
            }
            SignalKind::Stated(node, Fact::Decided(txn, decision)) => {
                let index = txn_log.decided.len();
                let (first, _) = *txn_log.decided.or_insert_with((txn, node), || (decision, index));
                if decision == Decision::Commit {
                    txn_log.committed.insert(txn, ());
                    if first == Decision::Abort {
                        txn_log.revived.get_or_insert(txn);
                    }
                }
            }
            SignalKind::Invoked(op, ..) => {
                _ = txn_log.invoked.or_insert_with(op.into(), || *signal);
            }
            SignalKind::Ended(op, OpOutcome::Ok(_)) => {
                _ = txn_log.acked.or_insert_with(op.into(), || *signal);
            }
            _ => {}
        }
        if let Some(decoded) = txn_log.decoder.feed(signal).filter(|decoded| !decoded.replayed)
            && let Some(saw) = decoded.said.decode::<Saw>()
        {
            txn_log.reads.push(reads::TxnRead { node: decoded.node, saw, signal: decoded.signal });
        }
    }

    fn finish(&mut self, _: &EndOfRun<'_>) -> Vec<CheckResult> {
        let level = self.settings.level;
        let keys = self.txn_log.key_histories();
        let overwrites: u64 = keys.iter().map(KeyHistory::exercised).sum();
        let reads = self.txn_log.contended_reads(&keys, level);
        let exercised = overwrites + reads;
        let inconclusive = |reason| {
            vec![CheckResult::new(ISOLATION, Verdict::Unknown(reason), exercised, String::new())]
        };
        if let Some(txn) = self.txn_log.revived {
            return inconclusive(format!(
                "a node committed {txn} after it had aborted it, so it is unknown which of its \
                 writes are applied; see atomic_commit.stability"
            ));
        }
        let log = self.txn_log.to_history(&keys);
        let violation = match isolation::check_isolation(&log, level).ruling {
            IsolationVerdict::Violated(anomaly) => {
                Some((anomaly.name, self.txn_log.witness(&keys, &anomaly)))
            }
            IsolationVerdict::Holds | IsolationVerdict::NotExercised => None,
            IsolationVerdict::Unknown(why) => return inconclusive(why),
        };
        let violation = violation.or_else(|| self.txn_log.read_cycle(&keys, level));
        if violation.is_none()
            && reads > 0
            && let Some(txn) = self.txn_log.partial_commit()
        {
            return inconclusive(format!(
                "{txn} is applied only in part, so no read has a place in its order; see \
                 atomic_commit.agreement"
            ));
        }
        let mut note = String::with_capacity(NOTE_BYTES);
        note += &pluralize(overwrites, "write", "writes");
        note += " that overwrote another transaction's write";
        if reads > 0 {
            note = and_count(note, ", ", reads, ["read of a changed key", "reads of changed keys"]);
        }
        let note = note + " (level " + level.name() + ")";
        vec![classified(violation, |witness| check_result(ISOLATION, witness, exercised, note))]
    }

    fn recheck(&self, property: &str, witness: &Witness, signals: &[Signal]) -> Result<(), String> {
        if property != ISOLATION {
            return evidence::no_such_property(property);
        }
        let cited: Vec<usize> =
            resolve_citations(witness, signals)?.into_iter().map(|(index, _)| index).collect();
        let level = self.settings.level;
        let is_violated = recheck::violates_level(&cited, signals, level)
            || recheck::has_read_cycle(&cited, signals, level);
        ensure(is_violated, "the cited changes keep the level")
    }
}

/// The staged writes of one key. The applied ones come first, in version order.
struct KeyHistory {
    key: u32,
    initial: i64,
    writes: List<StagedWrite>,
    applied: usize,
}

impl KeyHistory {
    /// Counts the applied writes that follow another transaction's write to the same key, and so
    /// could violate isolation.
    fn exercised(&self) -> u64 {
        let earliest = |writes: &mut dyn Iterator<Item = &StagedWrite>| {
            writes.min_by_key(|write| write.index).copied()
        };
        let first = earliest(&mut self.writes.iter());
        let other =
            earliest(&mut self.writes.iter().filter(|s| Some(s.txn) != first.map(|f| f.txn)));
        let is_after = |write: &StagedWrite, before: Option<StagedWrite>| {
            before.is_some_and(|before| before.txn != write.txn && before.index < write.index)
        };
        let applied = self.writes[..self.applied].iter();
        applied.filter(|write| is_after(write, first) || is_after(write, other)).count() as u64
    }
}

// Checking.

impl TxnLog {
    /// Returns the write's position in commit order: that of its node's decision, or last if only
    /// another node committed. Returns `None` if the write is not applied.
    fn commit_position(&self, write: &StagedWrite) -> Option<usize> {
        match self.decided.get(&(write.txn, write.node)) {
            Some(&(Decision::Commit, index)) => Some(index),
            Some((Decision::Abort, _)) => None,
            None => self.committed.contains_key(&write.txn).then_some(usize::MAX),
        }
    }

    /// Returns a transaction that one node has committed and whose write another has aborted.
    fn partial_commit(&self) -> Option<TxnId> {
        let is_lost = |write: &&StagedWrite| {
            self.committed.contains_key(&write.txn) && self.commit_position(write).is_none()
        };
        self.writes.iter().find(is_lost).map(|write| write.txn)
    }

    fn key_histories(&self) -> List<KeyHistory> {
        let mut first: Table<(TxnId, NodeId), usize> = Table::from_pool();
        for write in &self.writes {
            first.or_insert_with((write.txn, write.node), || write.index);
        }
        let mut writes: List<_> =
            self.writes.iter().map(|s| (self.commit_position(s), *s)).collect();
        writes.order_by_key(|(position, write)| {
            let begun = first.get(&(write.txn, write.node)).copied();
            ((write.node, write.key), position.is_none(), *position, begun, write.index)
        });
        first.return_to_pool();
        let keys =
            writes.chunk_by(|one, next| (one.1.node, one.1.key) == (next.1.node, next.1.key));
        let key = |of_key: &[(Option<usize>, StagedWrite)]| {
            let writes: List<StagedWrite> = of_key.iter().map(|(_, write)| *write).collect();
            let earliest = writes.iter().min_by_key(|write| write.index);
            KeyHistory {
                key: writes[0].key,
                initial: earliest.map_or(0, |write| write.before),
                applied: of_key.iter().take_while(|(position, _)| position.is_some()).count(),
                writes,
            }
        };
        keys.map(key).collect()
    }

    /// Builds the history checker's input. A partially committed transaction is split in two.
    fn to_history(&self, keys: &[KeyHistory]) -> isolation::TransactionLog {
        let mut indices: Table<(TxnId, bool), Option<u32>> = Table::from_pool();
        // Staging order is nearly sorted, so adding the keys first shifts few entries.
        for write in &self.writes {
            indices.extend([false, true].map(|has_committed| ((write.txn, has_committed), None)));
        }
        let mut all: List<ReportedTransaction> = List::new();
        let mut chains = List::new();
        for key in keys {
            let mut changes = List::new();
            for (index, write) in key.writes.iter().enumerate() {
                let has_committed = index < key.applied;
                let by = *indices.entry_or_default((write.txn, has_committed)).get_or_insert_with(
                    || {
                        all.push(self.txn_summary(write, has_committed));
                        all.len() as u32 - 1
                    },
                );
                let begun = &mut all[by as usize].begun;
                *begun = (*begun).min(write.signal.at);
                changes.push(ValueChange {
                    writer: by,
                    old_value: write.before,
                    new_value: write.after,
                });
            }
            chains.push(ChangeHistory { key: key.key, initial: key.initial, changes });
        }
        indices.return_to_pool();
        isolation::build_log(&all, &chains)
    }

    fn txn_summary(&self, write: &StagedWrite, has_committed: bool) -> ReportedTransaction {
        let at = |signals: &Table<TxnId, Signal>| signals.get(&write.txn).map(|signal| signal.at);
        let ended = at(&self.acked).filter(|_| has_committed);
        let known = [at(&self.invoked), ended, Some(write.signal.at)];
        let begun = known.into_iter().flatten().min().unwrap_or(Time::ZERO);
        ReportedTransaction { id: write.txn.0, has_committed, begun, ended }
    }

    // Witness construction.

    /// Builds a witness that cites the writes to shared keys and any real-time dependencies.
    fn witness(&self, keys: &[KeyHistory], anomaly: &Anomaly) -> Witness {
        let members: Vec<TxnId> = anomaly.members.iter().map(|one| TxnId(one.process)).collect();
        let mut cited = Vec::new();
        for key in keys {
            let own = key.writes.iter().filter(|write| members.contains(&write.txn));
            let own: Vec<&StagedWrite> = own.collect();
            let is_shared = own.iter().any(|write| write.txn != own[0].txn);
            if is_shared || members.len() == 1 {
                cited.extend(own.iter().map(|write| write.signal));
            }
        }
        for dependency in anomaly.dependencies.iter().filter(|one| one.kind == "rt") {
            let (from, to) = dependency.between;
            cited.extend(self.acked.get(&members[from]));
            cited.extend(self.invoked.get(&members[to]));
        }
        witness(describe_anomaly(anomaly, &members), &cited)
    }
}

/// Formats an anomaly, such as `lost-update: t2 wrote 95 to key 3 after t1 had written there; …`.
fn describe_anomaly(anomaly: &Anomaly, members: &[TxnId]) -> String {
    let descriptions: Vec<&str> = anomaly.dependencies.iter().map(|one| &*one.words).collect();
    let mut text =
        if descriptions.is_empty() { anomaly.sentence.clone() } else { descriptions.join("; ") };
    for (index, txn) in members.iter().enumerate().rev() {
        text = text.replace(&format!("T{}", index + 1), &txn.to_string());
    }
    format!("{}: {text}", anomaly.name)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::checkers::support::litmus::{registers::respond, *};

    const LEVELS: [&str; 6] = [
        "ReadUncommitted",
        "ReadCommitted",
        "SnapshotIsolation",
        "RepeatableRead",
        "Serializable",
        "StrictSerializable",
    ];

    /// Asserts that `trace` violates the isolation level `weakest` and all stronger ones, with the
    /// anomaly `name`, and satisfies the weaker ones.
    #[track_caller]
    fn assert_violates_from(weakest: &str, trace: &[SignalKind], name: &str) {
        let weakest = LEVELS.iter().position(|level| *level == weakest).expect("the level exists");
        for (index, level) in LEVELS.iter().enumerate() {
            let settings = format!("(level: {level})");
            let case = CheckCase { settings: &settings, ..CheckCase::of("Isolation") };
            let verdict = if index < weakest { "holds" } else { "violated" };
            let result = case.expect_verdict(ISOLATION, &to_signals(trace), verdict);
            if index >= weakest {
                let message = witness_message(result);
                assert!(message.starts_with(name), "{message}");
            }
        }
    }

    fn saw(txn: u32, key: u32, writer: Option<u32>) -> Vec<SignalKind> {
        custom(C, &Saw { key, txn: TxnId(txn), by: writer.map(TxnId) })
    }

    /// Returns unrelated transactions that exercise even the weakest level.
    fn overwrite() -> [SignalKind; 4] {
        [stages(P1, 8, 9, 0, 1), commit(P1, 8), stages(P1, 9, 9, 1, 2), commit(P1, 9)]
    }

    #[test]
    fn a_reader_that_logs_nothing_must_not_see_half_of_a_transaction() {
        let transfer = [stages(P1, 1, 0, 100, 95), stages(P2, 1, 1, 100, 105), commit(C, 1)];
        let trace = |writer| {
            [&overwrite()[..], &transfer, &saw(2, 0, Some(1)), &saw(2, 1, writer), &[ack(2)]]
                .concat()
        };
        assert_violates_from("SnapshotIsolation", &trace(None), "G-single");
        legal(ISOLATION, &trace(Some(1)));
    }

    #[test]
    fn reads_beside_a_partly_applied_transaction_are_inconclusive() {
        let halves =
            [stages(P1, 1, 0, 100, 95), stages(P2, 1, 1, 100, 105), commit(P1, 1), abort(P2, 1)];
        let trace = [&halves[..], &saw(2, 0, Some(1)), &saw(2, 1, None), &[ack(2)]].concat();
        CheckCase::of("Isolation").expect_verdict(ISOLATION, &to_signals(&trace), "unknown");
    }

    #[test]
    fn a_read_from_a_transaction_that_was_aborted_and_then_committed_is_inconclusive() {
        let attempt = stages(P1, 1, 0, 100, 93);
        let reader = [stages(P1, 2, 0, 93, 83), commit(P1, 2)];
        let trace = [&[attempt, abort(P1, 1), attempt, commit(P1, 1)][..], &reader].concat();
        CheckCase::of("Isolation").expect_verdict(ISOLATION, &to_signals(&trace), "unknown");
        illegal(ISOLATION, &[&[attempt, abort(P1, 1)][..], &reader].concat());
    }

    #[test]
    fn snapshot_isolation_allows_write_skew() {
        let writes =
            [stages(P1, 1, 0, 100, 0), stages(P1, 2, 1, 100, 0), commit(P1, 1), commit(P1, 2)];
        let trace = [&overwrite()[..], &saw(1, 1, None), &saw(2, 0, None), &writes].concat();
        assert_violates_from("RepeatableRead", &trace, "G2-item");
    }

    #[test]
    fn two_writes_of_the_same_version_are_a_lost_update() {
        let trace = |found: i64| {
            let staged = [stages(P1, 1, 3, 100, 90), stages(P1, 2, 3, found, found - 5)];
            [&staged[..], &[commit(P1, 1), commit(P1, 2)]].concat()
        };
        legal(ISOLATION, &trace(90));
        assert_violates_from(
            "SnapshotIsolation",
            &trace(100),
            "lost-update: t2 wrote 95 to key 3 after t1",
        );
        untested(ISOLATION, &[stages(P1, 1, 3, 100, 90), commit(P1, 1)]);
    }

    #[test]
    fn aborted_write_must_not_be_read() {
        let trace = |found: i64| {
            let staged = [stages(P1, 1, 3, 100, 90), stages(P1, 2, 3, found, found - 5)];
            [&staged[..], &[abort(P1, 1), commit(P1, 2)]].concat()
        };
        legal(ISOLATION, &trace(100));
        assert_violates_from("ReadCommitted", &trace(90), "G1a: t2 read 90 from key 3");
        assert_violates_from("ReadUncommitted", &trace(70), "garbage-read: t2 read 70 from key 3");
    }

    #[test]
    fn opposite_commit_orders_on_two_nodes_are_detected() {
        let trace = |first: u32, second: u32| {
            let at_p1 = [stages(P1, 1, 3, 100, 90), commit(P1, 1)];
            let then = [stages(P1, 2, 3, 90, 85), commit(P1, 2)];
            let value = |txn: u32| if txn == 1 { 10 } else { 5 };
            let middle = 50 + value(first);
            let at_p2 = [stages(P2, first, 4, 50, middle), commit(P2, first)];
            let last = [stages(P2, second, 4, middle, 65), commit(P2, second)];
            [at_p1, then, at_p2, last].concat()
        };
        legal(ISOLATION, &trace(1, 2));
        legal("conservation", &trace(2, 1));
        assert_violates_from("ReadUncommitted", &trace(2, 1), "G0");
    }

    #[test]
    fn only_strict_serializability_checks_real_time_order() {
        let invoke = |txn: u32| {
            registers::invoke(txn, 0, crate::engine::events::operations::Operation::Audit)
        };
        // t2 is applied before t1, although t1 was acknowledged before t2 was invoked.
        let first = [invoke(1), stages(P1, 1, 3, 95, 85), respond(1, None), invoke(2)];
        let then = [stages(P1, 2, 3, 100, 95), commit(P1, 2), commit(P1, 1)];
        let trace = [&[stages(P1, 9, 3, 100, 0), abort(P1, 9)][..], &first, &then].concat();
        assert_violates_from("StrictSerializable", &trace, "G0-realtime");
    }
}
