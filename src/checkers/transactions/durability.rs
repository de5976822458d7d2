//! Durability: acknowledged transactions survive crashes.
//!
//! ```text
//!   client   ◀──ok(o7)──────────────────────────────────────────── the end
//!   p1       yes(t7) ─╳ crash   boot ── replay ──▶ knows commit(t7), or is still prepared?
//!
//!   for all o: ok(o) ⇒ commit(o) was decided, and
//!              ∀ p ∈ voters of commit(o), p up at the end: knows(p, commit) ∨ in_doubt(p)
//! ```
//!
//! Source: Härder & Reuter 1983, the D of ACID. A yes vote without a decision suffices, since the
//! node can still query the outcome. A commit decided after the acknowledgement but before the end
//! of the run also suffices. A node that is down at the end is not checked, because its disk
//! contents are unknown until it restarts; if it is down for good, its records are lost. A
//! transaction that logged nothing is read-only and has nothing to persist. An unacknowledged
//! commit may be lost.
//!
//! The restart of a participant exercises the property. So does that of a coordinator while a participant
//! is in doubt, since a commit then survives only if that participant keeps waiting.
//!
//! Reading values back would need a reader in every scenario and would not identify the faulty
//! node.
//!
//! Limits: an operation and its transaction must share an id, and an operation's `Ok` must mean
//! that it committed. A node that truncates its log must retain the decision in a record.

use crate::{
    base::{
        digest::digest,
        ids::{NodeSet, TxnId},
        table::DenseMap,
    },
    checkers::{
        Finding, FindingKind,
        prelude::*,
        support::{
            evidence::{self, IndexedSignal, ensure, resolve_citations},
            verdicts::{
                ByNode, TxnTracker, TxnView, and_count, check_result, pluralize, signal_order,
            },
            wording::witness,
        },
    },
    engine::events::facts::{Decision, Vote},
};
use std::sync::Arc;

const DURABILITY: &str = "durability";

/// The check's registry entry.
pub(crate) const ENTRY: CheckEntry = CheckEntry {
    name: "Durability",
    properties: &[PropertyInfo {
        name: DURABILITY,
        demands: "at the end of the run, every acknowledged transaction is in the logs of all its \
                  participants",
        exercised_by: "restarts of participants of an acknowledged transaction, and of a coordinator \
                       while a participant is in doubt",
        source: "Haerder & Reuter 1983, Principles of Transaction-Oriented Database Recovery",
    }],
    build: |text, named, catalog| {
        named.decode::<NoSettings>(text)?;
        Ok(Box::new(Durability::new(catalog)))
    },
};

#[derive(Clone)]
struct Durability {
    catalog: Arc<Catalog>,
    txn_views: TxnTracker,
    faults: FaultStatus,
    txns: DenseMap<TxnId, TxnHistory>,
    /// The participants of acknowledged transactions. `restarts` counts their subsequent restarts.
    participants: NodeSet,
    restarts: u64,
    /// The nodes that have decided a transaction, and their restarts while a participant was in doubt.
    coordinators: NodeSet,
    coordinator_restarts: u64,
    last_restart: ByNode<Option<Signal>>,
}

/// The facts emitted for a transaction over the whole run.
#[derive(Clone, Copy, Default)]
struct TxnHistory {
    acknowledged: Option<Signal>,
    commit: Option<Signal>,
    /// Whether any node logged a vote or an abort. A read-only transaction may log nothing.
    is_logged: bool,
    voters: NodeSet,
}

impl Checker for Durability {
    fn reset(&mut self) {
        self.txn_views.reset();
        self.faults = FaultStatus::default();
        self.txns.clear();
        (self.participants, self.restarts) = (NodeSet::EMPTY, 0);
        (self.coordinators, self.coordinator_restarts) = (NodeSet::EMPTY, 0);
        self.last_restart.iter_mut().for_each(|boot| *boot = None);
    }

    fn on_signal(&mut self, signal: &Signal) {
        self.txn_views.on_signal(signal);
        self.faults.on_signal(signal);
        match signal.what {
            SignalKind::Ended(op, OpOutcome::Ok(_)) => {
                let txn = self.txns.entry_or_default(op.into());
                txn.acknowledged.get_or_insert(*signal);
                self.participants = self.participants.union(txn.voters);
            }
            SignalKind::Booted(node) => {
                if self.participants.contains(node) {
                    self.restarts += 1;
                } else if self.coordinators.contains(node) && self.is_any_in_doubt() {
                    self.coordinator_restarts += 1;
                }
                *self.last_restart.of(node) = Some(*signal);
            }
            SignalKind::Stated(_, Fact::Decided(txn, Decision::Commit)) => {
                self.txns.entry_or_default(txn).commit.get_or_insert(*signal);
            }
            SignalKind::Stated(_, Fact::Voted(txn, _) | Fact::Decided(txn, Decision::Abort)) => {
                self.txns.entry_or_default(txn).is_logged = true;
            }
            SignalKind::Stated(coordinator, Fact::RestsOn(txn, nodes)) => {
                self.coordinators.insert(coordinator);
                let txn = self.txns.entry_or_default(txn);
                txn.voters = txn.voters.union(nodes);
                if txn.acknowledged.is_some() {
                    self.participants = self.participants.union(txn.voters);
                }
            }
            _ => {}
        }
    }

    fn finish(&mut self, _: &EndOfRun<'_>) -> Vec<CheckResult> {
        let acknowledged =
            || self.txns.iter().filter(|(_, history)| history.acknowledged.is_some());
        let lost = acknowledged().filter_map(|(&txn, history)| self.loss(txn, history));
        let violation = lost.min_by_key(|(ack, _)| signal_order(ack)).map(|(_, witness)| witness);
        let note = pluralize(acknowledged().count() as u64, "transaction", "transactions");
        let restarts = ["later restart", "later restarts"];
        let mut note =
            and_count(note, " acknowledged, ", self.restarts, restarts) + " of their participants";
        let mut exercised = self.restarts;
        if self.coordinator_restarts > 0 && !self.participants.is_empty() {
            exercised += self.coordinator_restarts;
            note += &format!(", {} of their coordinator", self.coordinator_restarts);
        }
        vec![check_result(DURABILITY, violation, exercised, note)]
    }

    fn finding(&self, _: &str, _: &Witness) -> Finding {
        Finding::of_kind(FindingKind::Unfinished)
    }

    fn premises(&self, _: &str) -> &'static [Premise] {
        &[Premise::Restart]
    }

    fn recheck(&self, property: &str, witness: &Witness, signals: &[Signal]) -> Result<(), String> {
        if property != DURABILITY {
            return evidence::no_such_property(property);
        }
        let cited = resolve_citations(witness, signals)?;
        let Some(txn) = cited.iter().find_map(|(_, signal)| acknowledged_txn(signal)) else {
            return Err("no acknowledgement is cited".to_owned());
        };
        let commit = Fact::Decided(txn, Decision::Commit);
        if cited.len() == 1 {
            let [yes, no] = [Vote::Yes, Vote::No].map(|vote| Fact::Voted(txn, vote));
            let records = [yes, no, Fact::Decided(txn, Decision::Abort)];
            let is_logged = records.iter().any(|fact| evidence::was_emitted(signals, *fact));
            ensure(is_logged, "nobody logged anything about it: it changed nothing")?;
            return ensure(!evidence::was_emitted(signals, commit), "the commit was decided");
        }
        let is_commit = |what| matches!(what, SignalKind::Stated(_, fact) if fact == commit);
        let has_commit = cited.iter().any(|(_, signal)| is_commit(signal.what));
        ensure(has_commit, "no commit of it is cited")?;
        verify_lost_record(&cited, txn, signals)
    }

    fn explorable(&self) -> &'static [&'static str] {
        &[DURABILITY]
    }

    fn fork(&self) -> Option<Box<dyn Checker>> {
        Some(Box::new(self.clone()))
    }

    fn fold(&self, fold: &mut StableHasher) {
        fold.words([u64::from(self.faults.is_disturbed()), self.txns.len() as u64]);
        if self.faults.are_crashes_final() {
            fold.word(u64::MAX);
        }
        for (txn, history) in self.txns.iter() {
            let flags =
                [history.acknowledged.is_some(), history.commit.is_some(), history.is_logged];
            fold.word(u64::from(txn.0));
            fold.words(flags.map(u64::from));
            fold.word(digest(&history.voters).fold.short());
        }
        self.txn_views.fold(fold);
    }

    /// Reports no violation before the first fault, since a transaction may still be about to
    /// become durable.
    fn broken(&mut self) -> Vec<&'static str> {
        let lost = |(txn, history): (&TxnId, &TxnHistory)| self.loss(*txn, history).is_some();
        let violation = self.faults.is_disturbed() && self.txns.iter().any(lost);
        violation.then_some(DURABILITY).into_iter().collect()
    }
}

// Checking.

impl Durability {
    fn new(catalog: &Arc<Catalog>) -> Self {
        Self {
            catalog: Arc::clone(catalog),
            txn_views: TxnTracker::default(),
            faults: FaultStatus::default(),
            txns: DenseMap::new(),
            participants: NodeSet::EMPTY,
            restarts: 0,
            coordinators: NodeSet::EMPTY,
            coordinator_restarts: 0,
            last_restart: ByNode::default(),
        }
    }

    fn is_any_in_doubt(&self) -> bool {
        self.txn_views.live_views().any(|(.., view)| view.yes.is_some() && view.decided.is_none())
    }

    /// If an acknowledged transaction was lost, returns its acknowledgement and the evidence.
    fn loss(&self, txn: TxnId, history: &TxnHistory) -> Option<(Signal, Witness)> {
        let ack = history.acknowledged?;
        let Some(commit) = history.commit else {
            return history.is_logged.then(|| (ack, uncommitted_witness(txn, &ack)));
        };
        let knows = |known: TxnView| match known.decided {
            Some(decision) => decision == Decision::Commit,
            None => known.yes.is_some(),
        };
        let mut live = history.voters.iter().filter(|&node| !self.txn_views.is_down(node));
        if let Some(node) = live.find(|&node| !knows(self.txn_views.get(node, txn))) {
            return Some((ack, self.lost_record_witness(node, txn, ack, commit)));
        }
        let is_gone = |node| self.txn_views.is_down(node) && self.faults.are_crashes_final();
        let gone = self.catalog.node(history.voters.iter().find(|&node| is_gone(node))?);
        let message = format!(
            "{txn} was acknowledged at {}, but its participant {gone} is permanently down",
            ack.at
        );
        Some((ack, witness(message, &[commit, ack])))
    }

    // Witness construction.

    fn lost_record_witness(
        &self,
        node: NodeId,
        txn: TxnId,
        ack: Signal,
        commit: Signal,
    ) -> Witness {
        let name = self.catalog.node(node);
        let description = format!("{txn} was acknowledged at {}", ack.at);
        match self.last_restart.get(node).copied().flatten() {
            Some(boot) if boot.at == Time::ZERO => {
                let message = format!("{description}, but {name} has no record of its commit");
                witness(message, &[commit, ack, boot])
            }
            Some(boot) => {
                let message = format!(
                    "{description}, but {name} has no record of it after restarting at {}",
                    boot.at
                );
                witness(message, &[commit, ack, boot])
            }
            None => {
                witness(format!("{description}, but {name} has no record of it"), &[commit, ack])
            }
        }
    }
}

fn uncommitted_witness(txn: TxnId, ack: &Signal) -> Witness {
    let at = ack.at;
    let message = format!("{txn} was acknowledged at {at}, but no node ever committed it");
    witness(message, &[*ack])
}

// Witness recheck.

fn acknowledged_txn(signal: &Signal) -> Option<TxnId> {
    match signal.what {
        SignalKind::Ended(op, OpOutcome::Ok(_)) => Some(op.into()),
        _ => None,
    }
}

/// Verifies that a live participant of the committed transaction has no record of it. A cited
/// restart must be the last restart of such a node.
fn verify_lost_record(
    cited: &[IndexedSignal],
    txn: TxnId,
    signals: &[Signal],
) -> Result<(), String> {
    let booted = cited.iter().find_map(|(position, signal)| match signal.what {
        SignalKind::Booted(node) => Some((*position, node)),
        _ => None,
    });
    let voters = evidence::emitted_facts(signals).filter_map(|(_, _, fact)| match fact {
        Fact::RestsOn(of, nodes) if of == txn => Some(nodes),
        _ => None,
    });
    let has_no_record = |node: &NodeId| {
        let yes = Fact::Voted(txn, Vote::Yes);
        let is_prepared =
            evidence::facts_since_restart(signals, *node).any(|(_, fact)| fact == yes);
        let decision = evidence::current_decision(signals, *node, txn);
        evidence::is_up(signals, *node)
            && !matches!((decision, is_prepared), (Some(Decision::Commit), _) | (None, true))
    };
    let all = voters.fold(NodeSet::EMPTY, NodeSet::union);
    let Some((position, node)) = booted else {
        let has_lost = |node| has_no_record(&node) || evidence::is_gone(signals, node);
        return ensure(all.iter().any(has_lost), "all know of it");
    };
    let again =
        signals[position + 1..].iter().any(|signal| signal.what == SignalKind::Booted(node));
    ensure(!again, "the node booted again")?;
    ensure(all.contains(node) && has_no_record(&node), "the node knows of it, or need not")
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::checkers::support::litmus::*;

    /// Builds a trace in which p1 votes yes, the coordinator commits and acknowledges, and p1
    /// crashes and restarts. `survived` is what p1 then replays from its log.
    fn after_a_crash(survived: &[SignalKind]) -> Vec<SignalKind> {
        let before = [yes(P1, 1), commit(C, 1), voters(C, 1, &[P1]), ack(1), crash(P1), boot(P1)];
        [&before[..], survived].concat()
    }

    #[test]
    fn acknowledged_commit_survives_a_restart() {
        legal(DURABILITY, &after_a_crash(&[as_replay(commit(P1, 1))]));
        let message = illegal(DURABILITY, &after_a_crash(&[]));
        let expected =
            "t1 was acknowledged at 3ms, but p1 has no record of it after restarting at 5ms";
        assert!(message.starts_with(expected), "{message}");
        illegal(DURABILITY, &after_a_crash(&[as_replay(commit(P1, 2))]));
        illegal(DURABILITY, &after_a_crash(&[as_replay(commit(P2, 1))]));
    }

    #[test]
    fn a_recovered_yes_vote_satisfies_durability_and_an_abort_violates_it() {
        legal(DURABILITY, &after_a_crash(&[as_replay(yes(P1, 1))]));
        illegal(DURABILITY, &after_a_crash(&[as_replay(yes(P1, 1)), abort(P1, 1)]));
    }

    #[test]
    fn a_node_that_relearns_the_commit_or_is_still_down_is_exempt() {
        legal(DURABILITY, &after_a_crash(&[commit(P1, 1)]));
        legal(DURABILITY, &after_a_crash(&[as_replay(yes(P1, 1)), crash(P1)]));
        legal(DURABILITY, &after_a_crash(&[crash(P1)]));
        let gone = illegal(DURABILITY, &after_a_crash(&[crash(P1), HEALED]));
        assert_eq!(gone, "t1 was acknowledged at 3ms, but its participant p1 is permanently down");
    }

    #[test]
    fn acknowledgement_without_a_commit_is_a_violation() {
        let trace = |last| [ack(1), boot(P1), last];
        untested(DURABILITY, &trace(commit(C, 1)));
        let message = illegal(DURABILITY, &trace(abort(C, 1)));
        assert!(message.ends_with("no node ever committed it"), "{message}");
    }

    #[test]
    fn not_exercised_without_an_acknowledgement_or_a_boot() {
        let acked = [yes(P1, 1), commit(C, 1), voters(C, 1, &[P1]), ack(1)];
        untested(DURABILITY, &acked);
        untested(DURABILITY, &[&acked[..3], &[crash(P1), boot(P1)]].concat());
        untested(DURABILITY, &[&acked[..], &[crash(P2), boot(P2)]].concat());
        let ended = |outcome| SignalKind::Ended(crate::base::ids::OpId(1), outcome);
        for outcome in [OpOutcome::Unknown, OpOutcome::NotDone] {
            untested(DURABILITY, &[&acked[..3], &[ended(outcome), crash(P1), boot(P1)]].concat());
        }
    }

    #[test]
    fn a_witness_about_another_node_is_rejected() {
        let trace = after_a_crash(&[as_replay(commit(P1, 1)), boot(P2)]);
        let signals = to_signals(&trace);
        let checker = Durability::new(&Arc::new(Catalog::named(&["c", "p1", "p2"])));
        for boot in [5, 7] {
            let false_witness = witness(String::new(), &[signals[1], signals[3], signals[boot]]);
            assert!(checker.recheck(DURABILITY, &false_witness, &signals).is_err());
        }
    }

    #[test]
    fn a_witness_that_cites_the_boot_of_an_uninvolved_node_is_rejected() {
        let signals = to_signals(&after_a_crash(&[crash(P2), boot(P2)]));
        let case = CheckCase::of("Durability");
        case.expect_verdict(DURABILITY, &signals, "violated");
        case.assert_rejects(DURABILITY, &signals, &[1, 3, 7]);
    }
}
