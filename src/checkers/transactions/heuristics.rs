//! Checks that the operator learns of every transaction that a guess has split, and of no other.
//!
//! ```text
//!   guessed(t) ∧ decided(t, commit) ∧ decided(t, abort) ⇒ in the end: reported(t)
//!   reported(t) ⇒ decided(t, commit) ∧ decided(t, abort)
//! ```
//!
//! Source: the X/Open XA specification 1991, section 2.3.3. A heuristic decision gives up
//! agreement, so this is what remains to be promised. A report needs the participant and the
//! coordinator, so none is missing while a node is down.

use crate::{
    base::{
        ids::{NodeSet, TxnId},
        table::DenseMap,
    },
    checkers::{
        Finding, FindingKind,
        prelude::*,
        support::{
            evidence::{self, ensure, node_name, resolve_citations},
            grace_period::GracePeriod,
            verdicts::{
                Violation, and_count, check_result, classified, liveness_result, pluralize,
                signal_order,
            },
            wording::witness,
        },
    },
    engine::events::{custom::CustomType, facts::Decision},
    vocabulary::patterns::{Damaged, Guessed, UnknownBranch},
};
use std::sync::Arc;

const REPORTED: &str = "heuristics.reported";

/// The check's registry entry.
pub(crate) const ENTRY: CheckEntry = CheckEntry {
    name: "Heuristics",
    properties: &[PropertyInfo {
        name: REPORTED,
        demands: "the coordinator reports each transaction that a participant's guess has left with \
                  a mixed outcome, and no transaction whose outcome is not mixed",
        exercised_by: "guesses in a run whose faults ended, reports, and decisions that reach a \
                       participant without a record of their transaction",
        source: "X/Open 1991, Distributed Transaction Processing: The XA Specification, section 2.3.3",
    }],
    build: |text, named, catalog| {
        let grace = GracePeriod::new(named.decode(text)?);
        Ok(Box::new(Heuristics { grace, catalog: Arc::clone(catalog), run: RunState::default() }))
    },
};

struct Heuristics {
    grace: GracePeriod,
    catalog: Arc<Catalog>,
    run: RunState,
}

#[derive(Default)]
struct RunState {
    decoder: FactDecoder,
    faults: FaultStatus,
    down: NodeSet,
    txns: DenseMap<TxnId, TxnHistory>,
    /// The decisions that found no transaction, each of which can cause a false alarm.
    unknown_branches: u64,
}

/// The first fact of each kind about a transaction.
#[derive(Clone, Copy, Default)]
struct TxnHistory {
    commit: Option<Signal>,
    abort: Option<Signal>,
    guess: Option<Signal>,
    report: Option<Signal>,
}

impl Checker for Heuristics {
    fn reset(&mut self) {
        self.run = RunState::default();
    }

    fn on_signal(&mut self, signal: &Signal) {
        let RunState { decoder, faults, down, txns, unknown_branches } = &mut self.run;
        faults.on_signal(signal);
        match signal.what {
            SignalKind::Crashed(node) if node.0 < 64 => down.insert(node),
            SignalKind::Booted(node) if node.0 < 64 => down.remove(node),
            SignalKind::Stated(_, Fact::Decided(txn, Decision::Commit)) => {
                txns.entry_or_default(txn).commit.get_or_insert(*signal);
            }
            SignalKind::Stated(_, Fact::Decided(txn, Decision::Abort)) => {
                txns.entry_or_default(txn).abort.get_or_insert(*signal);
            }
            _ => {}
        }
        let Some(decoded) = decoder.feed(signal).filter(|decoded| !decoded.replayed) else {
            return;
        };
        if let Some(Guessed { txn }) = decoded.said.decode() {
            txns.entry_or_default(txn).guess.get_or_insert(decoded.signal);
        } else if let Some(Damaged { txn, .. }) = decoded.said.decode() {
            txns.entry_or_default(txn).report.get_or_insert(decoded.signal);
        } else if let Some(UnknownBranch { .. }) = decoded.said.decode() {
            *unknown_branches += 1;
        }
    }

    fn finish(&mut self, finish: &EndOfRun<'_>) -> Vec<CheckResult> {
        self.grace.finish(&self.run.faults, finish);
        let txns = || self.run.txns.values();
        let guesses = txns().filter(|txn| self.is_due(txn)).count() as u64;
        let reports = txns().filter(|txn| txn.report.is_some()).count() as u64;
        let note = pluralize(guesses, "transaction", "transactions") + " with a guess";
        let note = and_count(note, ", ", reports, ["report", "reports"]);
        let unknown = self.run.unknown_branches;
        let note = and_count(note, ", ", unknown, ["unknown branch", "unknown branches"]);
        let exercised = guesses + reports + unknown;

        let result = match self.false_alarm() {
            Some(alarm) => {
                classified(Some(alarm), |witness| check_result(REPORTED, witness, exercised, note))
            }
            None if guesses == 0 => check_result(REPORTED, None, exercised, note),
            None => classified(self.missing_report(), |witness| {
                liveness_result(REPORTED, (&self.run.faults, finish), witness, (exercised, note))
            }),
        };
        vec![result]
    }

    fn eventual(&self) -> &'static [&'static str] {
        &[REPORTED]
    }

    fn finding(&self, _: &str, _: &Witness) -> Finding {
        let is_alarm = self.false_alarm().is_some();
        Finding::of_kind(if is_alarm { FindingKind::Occurred } else { FindingKind::Unfinished })
    }

    fn recheck(&self, property: &str, witness: &Witness, signals: &[Signal]) -> Result<(), String> {
        if property != REPORTED {
            return evidence::no_such_property(property);
        }
        let cited = resolve_citations(witness, signals)?;
        let is_cited = |signal: &Signal| cited.iter().any(|(_, other)| other == signal);
        let is_mixed = |txn| {
            let decisions = [Decision::Commit, Decision::Abort];
            decisions.iter().all(|it| evidence::was_emitted(signals, Fact::Decided(txn, *it)))
        };
        let reports = stated::<Damaged>(signals);
        if let Some((_, report)) = reports.iter().find(|(signal, _)| is_cited(signal)) {
            return ensure(!is_mixed(report.txn), "the outcome is mixed");
        }
        let guesses = stated::<Guessed>(signals);
        let (_, guess) = guesses.iter().find(|(it, _)| is_cited(it)).ok_or("no guess is cited")?;
        ensure(is_mixed(guess.txn), "the outcome is not mixed")?;
        ensure(evidence::faults_ended(signals), "faults were never over")?;
        let nodes = evidence::nodes(signals);
        ensure(nodes.iter().all(|node| evidence::is_up(signals, *node)), "a node is down")?;
        ensure(reports.iter().all(|(_, report)| report.txn != guess.txn), "it was reported")
    }
}

impl Heuristics {
    /// Returns whether a transaction has a guess that had the time and the nodes to be reported.
    fn is_due(&self, txn: &TxnHistory) -> bool {
        let latest = [txn.commit, txn.abort, txn.guess].into_iter().flatten().map(|it| it.at).max();
        txn.guess.is_some()
            && self.run.down.is_empty()
            && latest.is_some_and(|latest| self.grace.is_due(latest))
    }

    fn false_alarm(&self) -> Option<Violation> {
        let unmixed =
            self.run.txns.iter().filter(|(_, it)| it.commit.is_none() || it.abort.is_none());
        let alarms = unmixed.filter_map(|(txn, history)| Some((txn, history.report?)));
        let (txn, report) = alarms.min_by_key(|(_, report)| signal_order(report))?;
        let node = node_name(&self.catalog, &report);
        let message = format!(
            "{node} reported a mixed outcome of {txn} at {}, but no node decided differently",
            report.at
        );
        Some(("false alarm", witness(message, &[report])))
    }

    fn missing_report(&self) -> Option<Violation> {
        let unreported =
            self.run.txns.iter().filter(|(_, it)| it.report.is_none() && self.is_due(it));
        let mixed =
            unreported.filter_map(|(txn, it)| Some((txn, [it.guess?, it.commit?, it.abort?])));
        let (txn, cited) = mixed.min_by_key(|(_, [guess, ..])| signal_order(guess))?;
        let [guesser, committer, aborter] = cited.map(|signal| node_name(&self.catalog, &signal));
        let message = format!(
            "{committer} committed {txn} and {aborter} aborted it, but the guess of {guesser} was \
             never reported"
        );
        Some(("missing report", witness(message, &cited)))
    }
}

/// Returns the stated facts of one custom type, each with its first signal.
fn stated<T: CustomType>(signals: &[Signal]) -> Vec<(Signal, T)> {
    let values = FactDecoder::all(signals).filter(|value| !value.replayed);
    values.filter_map(|value| Some((value.signal, value.said.decode()?))).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::checkers::support::litmus::*;

    fn guessed_abort() -> Vec<SignalKind> {
        [custom(P1, &Guessed { txn: TxnId(1) }), vec![abort(P1, 1)]].concat()
    }

    fn report() -> Vec<SignalKind> {
        custom(C, &Damaged { txn: TxnId(1), participant: NodeId(P1) })
    }

    #[test]
    fn a_wrong_guess_must_be_reported() {
        legal(REPORTED, &[vec![commit(C, 1)], guessed_abort(), report()].concat());
        legal(REPORTED, &[vec![abort(C, 1)], guessed_abort()].concat());
        let message = illegal(REPORTED, &[vec![commit(C, 1)], guessed_abort()].concat());
        assert_eq!(
            message,
            "c committed t1 and p1 aborted it, but the guess of p1 was never reported"
        );
    }

    #[test]
    fn a_report_needs_a_mixed_outcome() {
        let message = illegal(REPORTED, &[vec![commit(C, 1), commit(P1, 1)], report()].concat());
        assert_eq!(
            message,
            "c reported a mixed outcome of t1 at 2ms, but no node decided differently"
        );
        legal(REPORTED, &[vec![commit(C, 1), abort(P1, 1)], report()].concat());
        legal(REPORTED, &custom(P1, &UnknownBranch { txn: TxnId(1) }));
    }

    #[test]
    fn no_report_is_due_during_faults_or_without_a_guess() {
        untested(REPORTED, &[vec![commit(C, 1), DISTURBED], guessed_abort()].concat());
        untested(REPORTED, &[vec![commit(C, 1), crash(C), HEALED], guessed_abort()].concat());
        untested(REPORTED, &[commit(C, 1), abort(P1, 1)]);
    }
}
