//! Checks the five properties of an atomic commitment protocol.
//!
//! ```text
//!   for all txns t, nodes n, m                                     Bernstein, Hadzilacos & Goodman
//!   AC1 agreement      decided(n,t,x) ∧ decided(m,t,y) ⇒ x = y             (n ≠ m)
//!   AC2 stability      decided(n,t,x) ∧ later decided(n,t,y) ⇒ x = y
//!   AC3 validity       commit(t) with voters S ⇒ ∀ p ∈ S: p voted yes before; no node voted no
//!   AC4 nontriviality  no fault ∧ no vote no ∧ no time-out ⇒ t is not aborted
//!   AC5 termination    no fault, or all repaired ⇒ in the end: voted yes ⇒ decided
//! ```
//!
//! Source: Bernstein, Hadzilacos & Goodman 1987, chapter 7. A decision is a log record that has
//! taken effect, not a message. Emitted decisions are never retracted, so AC1 and AC2 apply across
//! crashes. A node that contradicts itself violates only AC2. AC3 considers the votes emitted
//! before the commit lists its voters. AC5 uses each node's *current* state: a vote lost in a crash
//! creates no obligation, and a decision lost in a crash must be reached again.
//!
//! Each property has its own verdict, so that an ablation shows *which* one fails.
//!
//! Limits: remaining in doubt during a fault is allowed here; `no_blocking` checks that.

mod decisions;
mod recheck;

use self::decisions::{DecisionLog, DecisionRecord};
use crate::{
    base::{
        digest::digest,
        ids::{NodeSet, TxnId},
        table::DenseMap,
    },
    checkers::{
        prelude::*,
        support::{
            deadline::{Deadline, node_fact, with_deadlines},
            evidence::{self, decision_name, ensure, node_name, resolve_citations},
            grace_period::GracePeriod,
            verdicts::{
                ByNode, TxnTracker, check_result, classified, liveness_result, pluralize,
                signal_order, violated_properties,
            },
            wording::witness,
        },
    },
    engine::events::facts::{Decision, Vote},
};
use std::sync::Arc;

const AGREEMENT: &str = "atomic_commit.agreement";
const STABILITY: &str = "atomic_commit.stability";
const VALIDITY: &str = "atomic_commit.validity";
const NONTRIVIALITY: &str = "atomic_commit.nontriviality";
const TERMINATION: &str = "atomic_commit.termination";

/// The check's registry entry.
pub(crate) const ENTRY: CheckEntry = CheckEntry {
    name: "AtomicCommit",
    properties: &[
        PropertyInfo {
            name: AGREEMENT,
            demands: "all nodes that decide a transaction reach the same decision",
            exercised_by: "transactions decided by two nodes or more",
            source: "Bernstein, Hadzilacos & Goodman 1987, chapter 7, AC1",
        },
        PropertyInfo {
            name: STABILITY,
            demands: "a node never reverses its decision, not even after a crash",
            exercised_by: "restarts of a node after a decision",
            source: "Bernstein, Hadzilacos & Goodman 1987, chapter 7, AC2",
        },
        PropertyInfo {
            name: VALIDITY,
            demands: "a transaction commits only if every node it involves voted yes",
            exercised_by: "committed transactions",
            source: "Bernstein, Hadzilacos & Goodman 1987, chapter 7, AC3",
        },
        PropertyInfo {
            name: NONTRIVIALITY,
            demands: "without a fault, a timeout or a no vote, a transaction is not aborted",
            exercised_by: "transactions decided without a no vote or a timeout, in a run without \
                           faults",
            source: "Bernstein, Hadzilacos & Goodman 1987, chapter 7, AC4",
        },
        PropertyInfo {
            name: TERMINATION,
            demands: "every node that voted yes learns the decision, at most `within` after its \
                      vote and after the end of faults",
            exercised_by: "yes votes that are still in a node's log at the end of a run whose \
                           faults ended",
            source: "Bernstein, Hadzilacos & Goodman 1987, chapter 7, AC5",
        },
    ],
    build: |text, named, catalog| {
        with_deadlines(DEADLINES, text, named, || {
            let grace = GracePeriod::new(named.decode(text)?);
            Ok(Box::new(AtomicCommit::new(catalog, grace)))
        })
    },
};

const DEADLINES: &[Deadline] = &[Deadline {
    property: TERMINATION,
    starts: |signal| {
        let (node, Fact::Voted(txn, Vote::Yes)) = node_fact(signal)? else { return None };
        Some((node, txn.0.into()))
    },
    ends: |signal| {
        let (node, Fact::Decided(txn, _)) = node_fact(signal)? else { return None };
        Some((node, txn.0.into()))
    },
}];

#[derive(Clone)]
struct AtomicCommit {
    grace: GracePeriod,
    catalog: Arc<Catalog>,
    txn_views: TxnTracker,
    faults: FaultStatus,
    txns: DenseMap<TxnId, TxnHistory>,
    /// Every decision ever emitted.
    decisions: DecisionLog,
    /// The first commit that lists a voter which had not voted Yes.
    missing_vote: Option<(Signal, TxnId, NodeId)>,
    has_decided: ByNode<bool>,
    restarts_after_decision: u64,
}

/// All votes and decisions ever emitted for a transaction.
#[derive(Clone, Copy, Default)]
struct TxnHistory {
    yes: NodeSet,
    no: Option<Signal>,
    commit: Option<Signal>,
    abort: Option<Signal>,
    may_abort: bool,
}

impl Checker for AtomicCommit {
    fn reset(&mut self) {
        self.txn_views.reset();
        self.faults = FaultStatus::default();
        self.txns.clear();
        self.decisions.clear();
        self.missing_vote = None;
        self.has_decided.iter_mut().for_each(|has| *has = false);
        self.restarts_after_decision = 0;
    }

    fn on_signal(&mut self, signal: &Signal) {
        self.txn_views.on_signal(signal);
        self.faults.on_signal(signal);
        match signal.what {
            SignalKind::Stated(node, fact) => self.on_fact(node, fact, signal),
            SignalKind::Booted(node) => {
                self.restarts_after_decision += u64::from(*self.has_decided.of(node));
            }
            _ => {}
        }
    }

    fn finish(&mut self, finish: &EndOfRun<'_>) -> Vec<CheckResult> {
        self.decisions.sort();
        self.grace.finish(&self.faults, finish);
        vec![
            self.agreement(),
            self.stability(),
            self.validity(),
            self.nontriviality(),
            self.termination(finish),
        ]
    }

    fn premises(&self, property: &str) -> &'static [Premise] {
        match property {
            STABILITY => &[Premise::Restart],
            NONTRIVIALITY => &[Premise::NoFault],
            _ => &[],
        }
    }

    fn eventual(&self) -> &'static [&'static str] {
        &[TERMINATION]
    }

    fn recheck(&self, property: &str, witness: &Witness, signals: &[Signal]) -> Result<(), String> {
        let cited = resolve_citations(witness, signals)?;
        match property {
            AGREEMENT => recheck::verify_conflicting_decisions(&cited, |one, other| one != other),
            STABILITY => recheck::verify_conflicting_decisions(&cited, |one, other| one == other),
            VALIDITY => recheck::verify_invalid_commit(&cited, signals),
            NONTRIVIALITY => recheck::verify_unjustified_abort(&cited, signals),
            TERMINATION => {
                ensure(cited.iter().all(|(_, vote)| self.grace.is_due(vote.at)), "it has time")?;
                recheck::verify_still_in_doubt(&cited, signals)
            }
            _ => evidence::no_such_property(property),
        }
    }

    fn explorable(&self) -> &'static [&'static str] {
        &[AGREEMENT, STABILITY, VALIDITY, NONTRIVIALITY]
    }

    fn fork(&self) -> Option<Box<dyn Checker>> {
        Some(Box::new(self.clone()))
    }

    fn fold(&self, fold: &mut StableHasher) {
        let flags = [self.faults.is_disturbed(), self.missing_vote.is_some()];
        fold.words(flags.map(u64::from));
        fold.word(self.txns.len() as u64);
        for (txn, history) in self.txns.iter() {
            let txn_flags = [
                history.may_abort,
                history.no.is_some(),
                history.commit.is_some(),
                history.abort.is_some(),
            ];
            fold.word(u64::from(txn.0));
            fold.words(txn_flags.map(u64::from));
            fold.word(digest(&history.yes).fold.short());
        }
        self.decisions.fold(fold);
    }

    fn broken(&mut self) -> Vec<&'static str> {
        self.decisions.sort();
        let results = [self.agreement(), self.stability(), self.validity(), self.nontriviality()];
        violated_properties(&results)
    }
}

// Checking.

impl AtomicCommit {
    fn new(catalog: &Arc<Catalog>, grace: GracePeriod) -> Self {
        Self {
            grace,
            catalog: Arc::clone(catalog),
            txn_views: TxnTracker::default(),
            faults: FaultStatus::default(),
            txns: DenseMap::new(),
            decisions: DecisionLog::default(),
            missing_vote: None,
            has_decided: ByNode::default(),
            restarts_after_decision: 0,
        }
    }

    fn on_fact(&mut self, node: NodeId, fact: Fact, signal: &Signal) {
        match fact {
            Fact::Voted(txn, Vote::Yes) if node.0 < 64 => {
                self.txns.entry_or_default(txn).yes.insert(node);
            }
            Fact::Voted(txn, Vote::No) => {
                self.txns.entry_or_default(txn).no.get_or_insert(*signal);
            }
            Fact::TimedOut(txn) | Fact::Declined(txn) => {
                self.txns.entry_or_default(txn).may_abort = true;
            }
            Fact::RestsOn(txn, nodes) => {
                let missing = nodes.minus(self.txns.entry_or_default(txn).yes);
                let first = missing.iter().next().map(|missing| (*signal, txn, missing));
                self.missing_vote = self.missing_vote.or(first);
            }
            Fact::Decided(txn, decision) => {
                self.decisions.push(DecisionRecord { txn, node, decision, signal: *signal });
                *self.has_decided.of(node) = true;
                let txn = self.txns.entry_or_default(txn);
                let first = match decision {
                    Decision::Commit => &mut txn.commit,
                    Decision::Abort => &mut txn.abort,
                };
                first.get_or_insert(*signal);
            }
            _ => {}
        }
    }

    fn agreement(&self) -> CheckResult {
        let shared = self.decisions.count_multi_node_txns();
        let conflict = self.decisions.first_conflict(|one, other| one.node != other.node);
        let role = |record: &DecisionRecord| self.catalog.role_of.get(usize::from(record.node.0));
        let violation = conflict.map(|(one, other)| {
            let kind = if role(&one) == role(&other) { "within a role" } else { "across roles" };
            (kind, self.conflict_witness(&one, &other))
        });
        let note = pluralize(shared, "transaction", "transactions") + " decided by several nodes";
        classified(violation, |witness| check_result(AGREEMENT, witness, shared, note))
    }

    fn stability(&self) -> CheckResult {
        let conflict = self.decisions.first_conflict(|one, other| one.node == other.node);
        let violation = conflict.map(|(one, other)| self.conflict_witness(&one, &other));
        let note = pluralize(self.restarts_after_decision, "restart", "restarts")
            + " of a node that had decided";
        check_result(STABILITY, violation, self.restarts_after_decision, note)
    }

    fn conflict_witness(&self, one: &DecisionRecord, other: &DecisionRecord) -> Witness {
        let message =
            format!("{}, but {}", self.describe_decision(one), self.describe_decision(other));
        witness(message, &[one.signal, other.signal])
    }

    fn describe_decision(&self, record: &DecisionRecord) -> String {
        let DecisionRecord { txn, node, decision, signal } = record;
        let node = self.catalog.node(*node);
        format!("{node} decided to {} {txn} at {}", decision_name(*decision), signal.at)
    }

    fn validity(&self) -> CheckResult {
        let commits = self.txns.values().filter(|txn| txn.commit.is_some()).count() as u64;
        let note = pluralize(commits, "transaction", "transactions") + " committed";
        let violation = self
            .commit_without_yes_vote()
            .map(|witness| ("missing vote", witness))
            .or_else(|| Some(("no vote ignored", self.commit_despite_no_vote()?)));
        classified(violation, |witness| check_result(VALIDITY, witness, commits, note))
    }

    fn commit_without_yes_vote(&self) -> Option<Witness> {
        let (signal, txn, missing) = self.missing_vote?;
        let message = format!(
            "{} decided to commit {txn} at {}, but participant {} had not voted yes",
            node_name(&self.catalog, &signal),
            signal.at,
            self.catalog.node(missing)
        );
        Some(witness(message, &[signal]))
    }

    fn commit_despite_no_vote(&self) -> Option<Witness> {
        let both =
            self.txns.iter().filter_map(|(txn, history)| Some((txn, history.no?, history.commit?)));
        let (txn, no, commit) =
            both.min_by_key(|(_, no, commit)| signal_order(no).max(signal_order(commit)))?;
        let message = format!(
            "{} decided to commit {txn} at {}, but {} voted no at {}",
            node_name(&self.catalog, &commit),
            commit.at,
            node_name(&self.catalog, &no),
            no.at
        );
        Some(witness(message, &[no, commit]))
    }

    fn nontriviality(&self) -> CheckResult {
        if self.faults.is_disturbed() {
            let note = "applies only to runs without faults".to_owned();
            return check_result(NONTRIVIALITY, None, 0, note);
        }
        let unopposed = self.txns.iter().filter(|(_, txn)| txn.no.is_none() && !txn.may_abort);
        let decided = unopposed.filter(|(_, txn)| txn.commit.or(txn.abort).is_some());
        let exercised = decided.clone().count() as u64;
        let aborted = decided.filter_map(|(txn, history)| Some((txn, history.abort?)));
        let violation = aborted.min_by_key(|(_, abort)| signal_order(abort)).map(|(txn, abort)| {
            let node = node_name(&self.catalog, &abort);
            let message = format!(
                "{node} aborted {txn} at {} although there was no fault, timeout or no vote",
                abort.at
            );
            witness(message, &[abort])
        });
        let note =
            pluralize(exercised, "transaction", "transactions") + " that had no reason to abort";
        check_result(NONTRIVIALITY, violation, exercised, note)
    }

    fn termination(&self, finish: &EndOfRun<'_>) -> CheckResult {
        let voted = || {
            let live = self.txn_views.live_views();
            let all = live.filter_map(|(node, txn, view)| Some((node, txn, view, view.yes?)));
            all.filter(|(.., view, vote)| view.decided.is_some() || self.grace.is_due(vote.at))
        };
        let exercised = voted().count() as u64;
        let in_doubt = voted().filter(|(_, _, view, _)| view.decided.is_none());
        let first = in_doubt.min_by_key(|(.., vote)| signal_order(vote));
        let violation = first.map(|(node, txn, _, vote)| {
            let node = self.catalog.node(node);
            let message = format!(
                "{node} voted yes on {txn} but never learned the decision, although faults had \
                 ended"
            );
            witness(message, &[vote])
        });
        let note = pluralize(exercised, "yes vote", "yes votes")
            + " whose voter had to learn the decision";
        if self.txn_views.is_any_down() {
            return check_result(
                TERMINATION,
                None,
                0,
                "a node is still down at the end".to_owned(),
            );
        }
        liveness_result(TERMINATION, (&self.faults, finish), violation, (exercised, note))
    }
}

#[cfg(test)]
mod tests;
