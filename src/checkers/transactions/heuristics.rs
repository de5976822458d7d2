//! Checks that the operator learns of every wrong guess, and gets no report without damage.
//!
//! ```text
//!   outcome(t)  =  commit if a node that has not guessed decided so, and otherwise abort
//!   guessed(t) ≠ outcome(t) ⇒ in the end: reported(t)
//!   reported(t) ⇒ guessed(t) ≠ outcome(t), or two nodes decided differently without a guess
//! ```
//!
//! Source: the X/Open XA specification 1991, section 2.3.3. A heuristic decision gives up
//! agreement, so this is what remains to be promised. An abort often leaves no fact, so it is
//! whatever did not commit. A report needs the participant and the coordinator, so none is missing
//! while a node is down.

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
        demands: "the coordinator reports each transaction whose outcome a participant has guessed \
                  wrongly, and none on whose outcome all nodes agree",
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
    /// The decisions that are no guesses.
    commit: Option<Signal>,
    abort: Option<Signal>,
    guessed_commit: Option<Signal>,
    guessed_abort: Option<Signal>,
    /// A guess whose decision is its node's next fact.
    announced: Option<Signal>,
    report: Option<Signal>,
}

impl TxnHistory {
    fn on_decision(&mut self, decision: Decision, signal: &Signal) {
        let guess = self.announced.take();
        let first = match (decision, guess) {
            (Decision::Commit, None) => &mut self.commit,
            (Decision::Abort, None) => &mut self.abort,
            (Decision::Commit, Some(_)) => &mut self.guessed_commit,
            (Decision::Abort, Some(_)) => &mut self.guessed_abort,
        };
        first.get_or_insert(guess.unwrap_or(*signal));
    }

    const fn wrong_guess(&self) -> Option<Signal> {
        if self.commit.is_some() { self.guessed_abort } else { self.guessed_commit }
    }

    const fn is_damaged(&self) -> bool {
        self.wrong_guess().is_some() || self.commit.is_some() && self.abort.is_some()
    }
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
            SignalKind::Stated(_, Fact::Decided(txn, decision)) => {
                txns.entry_or_default(txn).on_decision(decision, signal);
            }
            _ => {}
        }
        let Some(decoded) = decoder.feed(signal).filter(|decoded| !decoded.replayed) else {
            return;
        };
        if let Some(Guessed { txn }) = decoded.said.decode() {
            txns.entry_or_default(txn).announced = Some(decoded.signal);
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
        let guesses = stated::<Guessed>(signals);
        let reports = stated::<Damaged>(signals);
        if let Some((_, report)) = reports.iter().find(|(signal, _)| is_cited(signal)) {
            let decisions = decisions_on(report.txn, &guesses, signals);
            let has_committed = decisions.contains(&(Decision::Commit, false));
            let is_damage = |&(decision, is_guess): &(Decision, bool)| match decision {
                Decision::Commit => is_guess && !has_committed,
                Decision::Abort => has_committed,
            };
            return ensure(!decisions.iter().any(is_damage), "there is damage");
        }
        let (_, guess) = guesses.iter().find(|(it, _)| is_cited(it)).ok_or("no guess is cited")?;
        let decisions = decisions_on(guess.txn, &guesses, signals);
        let has_committed = decisions.contains(&(Decision::Commit, false));
        let wrong = if has_committed { Decision::Abort } else { Decision::Commit };
        ensure(decisions.contains(&(wrong, true)), "no guess is wrong")?;
        ensure(evidence::faults_ended(signals), "faults were never over")?;
        let nodes = evidence::nodes(signals);
        ensure(nodes.iter().all(|node| evidence::is_up(signals, *node)), "a node is down")?;
        ensure(reports.iter().all(|(_, report)| report.txn != guess.txn), "it was reported")
    }
}

impl Heuristics {
    /// Returns whether a transaction has a guess that had the time and the nodes to be reported.
    fn is_due(&self, txn: &TxnHistory) -> bool {
        let Some(guess) = txn.guessed_commit.or(txn.guessed_abort) else { return false };
        let decided_at = txn.commit.map_or(guess.at, |commit| commit.at);
        self.run.down.is_empty() && self.grace.is_due(guess.at.max(decided_at))
    }

    fn false_alarm(&self) -> Option<Violation> {
        let unmixed = self.run.txns.iter().filter(|(_, txn)| !txn.is_damaged());
        let alarms = unmixed.filter_map(|(txn, history)| Some((txn, history.report?)));
        let (txn, report) = alarms.min_by_key(|(_, report)| signal_order(report))?;
        let node = node_name(&self.catalog, &report);
        let message = format!(
            "{node} reported damage to {txn} at {}, but no node decided differently",
            report.at
        );
        Some(("false alarm", witness(message, &[report])))
    }

    fn missing_report(&self) -> Option<Violation> {
        let unreported =
            self.run.txns.iter().filter(|(_, it)| it.report.is_none() && self.is_due(it));
        let wrong = unreported.filter_map(|(txn, it)| Some((txn, it.wrong_guess()?, it.commit)));
        let (txn, guess, commit) = wrong.min_by_key(|(_, guess, _)| signal_order(guess))?;
        let guesser = node_name(&self.catalog, &guess);
        let damage = match &commit {
            Some(commit) => {
                format!(
                    "{} committed {txn} and {guesser} guessed an abort",
                    node_name(&self.catalog, commit)
                )
            }
            None => format!("{guesser} guessed a commit of {txn}, which was never decided"),
        };
        let cited: Vec<Signal> = commit.into_iter().chain([guess]).collect();
        Some(("missing report", witness(damage + ", but the guess was never reported", &cited)))
    }
}

/// Returns the decisions on a transaction, each with whether it is the first after a guess.
fn decisions_on(
    txn: TxnId,
    guesses: &[(Signal, Guessed)],
    signals: &[Signal],
) -> Vec<(Decision, bool)> {
    let mut is_guess = false;
    let mut decisions = Vec::new();
    for signal in signals {
        is_guess |= guesses.iter().any(|(first, guess)| first == signal && guess.txn == txn);
        if let SignalKind::Stated(_, Fact::Decided(decided, decision)) = signal.what
            && decided == txn
        {
            decisions.push((decision, std::mem::take(&mut is_guess)));
        }
    }
    decisions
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
            "c committed t1 and p1 guessed an abort, but the guess was never reported"
        );
    }

    #[test]
    fn a_guessed_commit_is_wrong_although_no_node_logs_the_abort() {
        let guess = [custom(P1, &Guessed { txn: TxnId(1) }), vec![commit(P1, 1)]].concat();
        illegal(REPORTED, &guess);
        legal(REPORTED, &[guess.clone(), report()].concat());
        legal(REPORTED, &[guess, vec![commit(C, 1)]].concat());
    }

    #[test]
    fn a_report_needs_a_mixed_outcome() {
        let message = illegal(REPORTED, &[vec![commit(C, 1), commit(P1, 1)], report()].concat());
        assert_eq!(message, "c reported damage to t1 at 2ms, but no node decided differently");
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
