//! Checks the recovery of a log with transactions, by the balances that the node then serves.
//!
//! ```text
//!   committed    the transfers that have a commit record in the recovered log, each once
//!   atomic       acknowledged ⊆ committed · balances = Σ committed · every audit returns 0
//!   idempotent   a second recovery, with no update or commit logged since, serves the same balances
//! ```
//!
//! The expected balances come from the clients' requests, not from the logged updates, so they do
//! not depend on how the node logs or undoes. The records that recovery itself writes do not count
//! as new. Limits: there is one node, and every account opens at 0.

use super::{ATOMIC, ENTRY, IDEMPOTENT, REFUSAL, Recovery, property_slot};
use crate::{
    base::{ids::TxnId, symbol::intern_list, table::DenseMap},
    checkers::{
        prelude::*,
        support::{
            evidence::{
                IndexedSignal, decode_all, ensure, no_such_property, node_name, verify_any_match,
            },
            verdicts::{check_result, pluralize},
            wording::witness,
        },
    },
    engine::events::custom::DecodedValue,
    vocabulary::patterns::{Balance, CommitLogged, Serves, UpdateLogged},
};
use std::sync::Arc;

const PROPERTIES: [&str; 3] = [IDEMPOTENT, REFUSAL, ATOMIC];

/// The balances that are not 0, by account.
type Balances = Table<u32, i64>;

#[derive(Clone)]
pub(super) struct TransactionRecovery {
    catalog: Arc<Catalog>,
    /// Judges only the refusals, which do not depend on what the records mean.
    refusals: Recovery,
    run: RunState,
}

#[derive(Clone, Default)]
struct RunState {
    decoder: FactDecoder,
    requests: DenseMap<OpId, Operation>,
    /// The updates and the commit records in the log, oldest first.
    updates: Vec<(UpdateLogged, Signal)>,
    commits: Vec<(CommitLogged, Signal)>,
    /// The latest commit record of each request that a recovery has dropped, with that recovery. Only
    /// witnesses need it.
    dropped: Table<OpId, [Signal; 2]>,
    acknowledged: Table<OpId, Signal>,
    /// The result of the previous recovery, if nothing was logged since.
    previous: Option<(Balances, Signal)>,
    has_logged: bool,
    synced_lsn: u64,
    /// Whether the last crash found a record that was not synced.
    has_unsynced_tail: bool,
    recoveries: u64,
    repetitions: u64,
    /// The recoveries that had to tell unsynced records from damaged ones.
    unsynced_tails: u64,
    not_atomic: Option<Witness>,
    not_idempotent: Option<Witness>,
}

impl TransactionRecovery {
    pub(super) fn new(catalog: &Arc<Catalog>) -> Self {
        Self {
            catalog: Arc::clone(catalog),
            refusals: Recovery::new(catalog),
            run: RunState::default(),
        }
    }

    fn on_custom_fact(&mut self, fact: &DecodedValue) {
        let run = &mut self.run;
        if let Some(update) = fact.said.decode::<UpdateLogged>() {
            run.updates.push((update, fact.signal));
            (run.previous, run.has_logged) = (None, true);
        } else if let Some(commit) = fact.said.decode::<CommitLogged>() {
            run.commits.push((commit, fact.signal));
            run.previous = None;
        } else if let Some(Serves { balances }) = fact.said.decode() {
            self.on_serves(to_table(&balances), &fact.signal);
        }
    }

    fn on_recovered(&mut self, last_lsn: u64, signal: &Signal) {
        self.run.unsynced_tails += u64::from(self.run.has_unsynced_tail);
        self.run.updates.retain(|(update, _)| update.lsn <= last_lsn);
        let dropped: Vec<_> =
            self.run.commits.extract_if(.., |(commit, _)| last_lsn < commit.lsn).collect();
        for (commit, logged) in dropped {
            let op = OpId(commit.txn.0);
            self.run.dropped.insert(op, [logged, *signal]);
            self.check_durable(op);
        }
    }

    fn on_success(&mut self, op: OpId, answer: Option<i64>, signal: &Signal) {
        match (self.run.requests.get(&op), answer) {
            (Some(Operation::Transfer { .. }), _) => {
                self.run.acknowledged.insert(op, *signal);
                self.check_durable(op);
            }
            (Some(Operation::Audit), Some(total)) if total != 0 => {
                let message = format!(
                    "an audit returned {total} at {}, but transfers keep the total at 0",
                    signal.at
                );
                self.run.not_atomic.get_or_insert_with(|| witness(message, &[*signal]));
            }
            _ => {}
        }
    }

    fn is_committed(&self, txn: TxnId) -> bool {
        self.run.commits.iter().rev().any(|(commit, _)| commit.txn == txn)
    }

    fn commit_count(&self, txn: TxnId) -> usize {
        self.run.commits.iter().filter(|(commit, _)| commit.txn == txn).count()
    }

    /// Checks that a transfer still has a commit record, if it was acknowledged.
    fn check_durable(&mut self, op: OpId) {
        let txn = TxnId(op.0);
        let Some(&ended) = self.run.acknowledged.get(&op) else { return };
        if self.run.not_atomic.is_some() || self.is_committed(txn) {
            return;
        }
        let acknowledged = format!("{txn} was acknowledged at {}", ended.at);
        self.run.not_atomic = Some(match self.run.dropped.get(&op) {
            Some(&[logged, recovered]) => {
                let node = node_name(&self.catalog, &recovered);
                let message = format!(
                    "{acknowledged}, but {node} recovered without its commit record at {}",
                    recovered.at
                );
                witness(message, &[logged, ended, recovered])
            }
            None => witness(acknowledged + ", but has no commit record", &[ended]),
        });
    }

    fn on_serves(&mut self, balances: Balances, signal: &Signal) {
        self.run.recoveries += u64::from(self.run.has_logged);
        if self.run.not_atomic.is_none() {
            self.run.not_atomic = self.wrong_balance(&balances, signal);
        }
        if let Some((earlier, first)) = &self.run.previous {
            self.run.repetitions += u64::from(self.run.has_logged);
            if let Some((account, before, now)) = first_difference(earlier, &balances) {
                let message = format!(
                    "{} recovered at {} and again at {}, with no transaction in between, but account \
                     {account} held {before}, then {now}",
                    node_name(&self.catalog, signal),
                    first.at,
                    signal.at
                );
                self.run.not_idempotent.get_or_insert(witness(message, &[*first, *signal]));
            }
        }
        self.run.previous = Some((balances, *signal));
    }

    fn wrong_balance(&self, balances: &Balances, signal: &Signal) -> Option<Witness> {
        let committed = self.run.commits.iter().map(|(commit, _)| OpId(commit.txn.0));
        let expected = sum(committed, |op| self.run.requests.get(&op).copied());
        let (account, served, expected) = first_difference(balances, &expected)?;
        let mut message = format!(
            "{} began serving at {} with {served} in account {account}, but its committed transfers \
             leave {expected}",
            node_name(&self.catalog, signal),
            signal.at
        );
        let mut cited = vec![*signal];
        let excess = served.wrapping_sub(expected);
        let explains = |update: &UpdateLogged| {
            let may_exceed = self.commit_count(update.txn) != 1;
            update.account == account
                && (update.delta == excess.wrapping_neg() || update.delta == excess && may_exceed)
        };
        if let Some((update, logged)) =
            self.run.updates.iter().rfind(|(update, _)| explains(update))
        {
            let UpdateLogged { txn, delta, .. } = *update;
            message += &match (self.commit_count(txn), delta == excess) {
                (1.., false) => format!(": it lacks the {delta:+} of {txn}"),
                (1.., true) => format!(": {txn} committed twice"),
                (0, true) => format!(": it has the {delta:+} of {txn}, which never committed"),
                (0, false) => format!(": the {delta:+} of {txn} was undone once too often"),
            };
            cited.push(*logged);
        }
        Some(witness(message, &cited))
    }
}

impl Checker for TransactionRecovery {
    fn reset(&mut self) {
        self.refusals.reset();
        self.run = RunState::default();
    }

    fn on_signal(&mut self, signal: &Signal) {
        match signal.what {
            SignalKind::Invoked(op, _, operation) => self.run.requests.insert(op, operation),
            SignalKind::Ended(op, OpOutcome::Ok(answer)) => self.on_success(op, answer, signal),
            SignalKind::Stated(_, Fact::Recovered(last_lsn)) => self.on_recovered(last_lsn, signal),
            SignalKind::Stated(_, Fact::Refuses(_)) => {
                self.run.recoveries += u64::from(self.run.has_logged);
            }
            SignalKind::Stated(_, Fact::Synced(lsn)) => self.run.synced_lsn = lsn,
            SignalKind::Crashed(_) => {
                let updated = self.run.updates.last().map(|(update, _)| update.lsn);
                let committed = self.run.commits.last().map(|(commit, _)| commit.lsn);
                self.run.has_unsynced_tail = Some(self.run.synced_lsn) < updated.max(committed);
            }
            _ => {
                if let Some(fact) = self.run.decoder.feed(signal) {
                    self.on_custom_fact(&fact);
                }
            }
        }
        self.refusals.on_signal(signal);
    }

    fn finish(&mut self, _: &EndOfRun<'_>) -> Vec<CheckResult> {
        let RunState { recoveries, repetitions, .. } = self.run;
        let repeated =
            pluralize(repetitions, "recovery", "recoveries") + " repeated without new transactions";
        let recovered =
            pluralize(recoveries, "recovery", "recoveries") + " after a transaction had begun";
        let slot = property_slot(REFUSAL);
        let restarts = self.refusals.exercised[slot] + self.run.unsynced_tails;
        let restarted =
            pluralize(restarts, "restart", "restarts") + " with a corrupt log or unsynced records";
        vec![
            check_result(IDEMPOTENT, self.run.not_idempotent.clone(), repetitions, repeated),
            check_result(REFUSAL, self.refusals.violations[slot].clone(), restarts, restarted),
            check_result(ATOMIC, self.run.not_atomic.clone(), recoveries, recovered),
        ]
    }

    fn configured_properties(&self) -> Option<&'static [PropertyInfo]> {
        let own = ENTRY.properties.iter().filter(|it| PROPERTIES.contains(&it.name));
        Some(intern_list(own.copied().collect()))
    }

    fn premises(&self, property: &str) -> &'static [Premise] {
        super::premises(property)
    }

    fn recheck(&self, property: &str, witness: &Witness, signals: &[Signal]) -> Result<(), String> {
        match property {
            ATOMIC => verify_any_match(witness, signals, |cited| recheck_atomic(cited, signals)),
            IDEMPOTENT => {
                verify_any_match(witness, signals, |cited| recheck_idempotent(cited, signals))
            }
            REFUSAL => self.refusals.recheck(property, witness, signals),
            _ => no_such_property(property),
        }
    }

    fn explorable(&self) -> &'static [&'static str] {
        &PROPERTIES
    }

    fn fork(&self) -> Option<Box<dyn Checker>> {
        Some(Box::new(self.clone()))
    }

    fn fold(&self, fold: &mut StableHasher) {
        self.refusals.fold(fold);
        let run = &self.run;
        fold.words(
            [
                run.not_atomic.is_some(),
                run.not_idempotent.is_some(),
                run.previous.is_some(),
                run.has_logged,
                run.has_unsynced_tail,
            ]
            .map(u64::from),
        );
        fold.words([run.commits.len(), run.acknowledged.len()].map(|it| it as u64));
        // The number of a request determines its operation.
        run.requests.iter().for_each(|(op, _)| fold.word(op.0.into()));
        fold.word(u64::MAX);
        for (commit, _) in &run.commits {
            fold.words([commit.lsn, commit.txn.0.into()]);
        }
        run.acknowledged.keys().for_each(|op| fold.word(op.0.into()));
        for (account, value) in run.previous.iter().flat_map(|(balances, _)| balances) {
            fold.words([u64::from(*account), value.cast_unsigned()]);
        }
    }

    fn broken(&mut self) -> Vec<&'static str> {
        let violations = [
            (IDEMPOTENT, &self.run.not_idempotent),
            (REFUSAL, &self.refusals.violations[property_slot(REFUSAL)]),
            (ATOMIC, &self.run.not_atomic),
        ];
        violations.into_iter().filter_map(|(name, it)| it.is_some().then_some(name)).collect()
    }

    fn may_be_undecided(&self) -> bool {
        false
    }
}

fn to_table(balances: &[Balance]) -> Balances {
    balances.iter().map(|it| (it.account, it.value)).collect()
}

/// Returns the balances after these requests, each of which counts once.
fn sum(
    committed: impl Iterator<Item = OpId>,
    request: impl Fn(OpId) -> Option<Operation>,
) -> Balances {
    let mut committed: Vec<OpId> = committed.collect();
    committed.sort_unstable();
    committed.dedup();
    let mut balances = Balances::new();
    for transfer in committed.into_iter().filter_map(request) {
        if let Operation::Transfer { from, to, amount } = transfer {
            *balances.entry_or_default(from) -= amount;
            *balances.entry_or_default(to) += amount;
        }
    }
    balances
}

/// Returns the lowest account whose balances differ, with both.
fn first_difference(left: &Balances, right: &Balances) -> Option<(u32, i64, i64)> {
    let of = |balances: &Balances, account| balances.get(account).copied().unwrap_or(0);
    let all = left.keys().chain(right.keys()).map(|it| (*it, of(left, it), of(right, it)));
    all.filter(|(_, left, right)| left != right).min()
}

// The rechecks read the signals backwards from the cited ones, and keep no state.

fn request(signals: &[Signal], op: OpId) -> Option<Operation> {
    signals.iter().rev().find_map(|signal| match signal.what {
        SignalKind::Invoked(of, _, operation) if of == op => Some(operation),
        _ => None,
    })
}

/// Returns the requests whose commit records no later recovery has dropped.
fn surviving_commits(signals: &[Signal]) -> Vec<OpId> {
    let mut commits = Vec::new();
    for span in decode_all(signals) {
        let Some(CommitLogged { lsn, txn }) = span.decoded.said.decode() else { continue };
        let drops = |signal: &Signal| matches!(signal.what, SignalKind::Stated(_, Fact::Recovered(last)) if last < lsn);
        if !signals[span.last_index..].iter().any(drops) {
            commits.push(OpId(txn.0));
        }
    }
    commits
}

/// Returns the cited ends of recoveries, each with the index of its last signal.
fn cited_states(cited: &[IndexedSignal], signals: &[Signal]) -> Vec<(usize, Balances)> {
    let spans = decode_all(signals).into_iter();
    let spans = spans.filter(|span| cited.iter().any(|(index, _)| *index == span.first_index));
    let states = spans.filter_map(|it| Some((it.last_index, it.decoded.said.decode::<Serves>()?)));
    states.map(|(index, state)| (index, to_table(&state.balances))).collect()
}

fn recheck_atomic(cited: &[IndexedSignal], signals: &[Signal]) -> Result<(), String> {
    if let Some((index, balances)) = cited_states(cited, signals).first() {
        let before = &signals[..*index];
        let expected = sum(surviving_commits(before).into_iter(), |op| request(before, op));
        return ensure(first_difference(balances, &expected).is_some(), "the balances are right");
    }
    let success = cited.iter().find_map(|(index, signal)| match signal.what {
        SignalKind::Ended(op, OpOutcome::Ok(answer)) => Some((*index, op, answer)),
        _ => None,
    });
    let (index, op, answer) = success.ok_or("no recovery or success is cited")?;
    match request(&signals[..index], op) {
        Some(Operation::Audit) => {
            ensure(answer.is_some_and(|total| total != 0), "the audit is right")
        }
        Some(Operation::Transfer { .. }) => {
            let last = cited.iter().map(|(index, _)| *index).fold(index, usize::max);
            ensure(
                !surviving_commits(&signals[..=last]).contains(&op),
                "the commit record has survived",
            )
        }
        _ => Err("the request is no transaction".to_owned()),
    }
}

fn recheck_idempotent(cited: &[IndexedSignal], signals: &[Signal]) -> Result<(), String> {
    let [(first, before), (second, after)] = &cited_states(cited, signals)[..] else {
        return Err("two recoveries are needed".to_owned());
    };
    let is_new = |fact: DecodedValue| {
        fact.said.decode::<UpdateLogged>().is_some() || fact.said.decode::<CommitLogged>().is_some()
    };
    let between = &signals[first + 1..*second];
    ensure(!FactDecoder::all(between).any(is_new), "a transaction came between")?;
    ensure(first_difference(before, after).is_some(), "the balances are equal")
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{
        base::ids::ClientId,
        checkers::support::litmus::{
            C, CheckCase, boot, crash, custom, fact, to_signals, witness_message,
        },
        vocabulary::sentences::UNDO_LOG,
    };

    const TRANSFER: Operation = Operation::Transfer { from: 0, to: 1, amount: 5 };

    fn expect(property: &str, verdict: &str, parts: &[Vec<SignalKind>]) -> CheckResult {
        let case = CheckCase { terms: UNDO_LOG, ..CheckCase::of("Recovery") };
        case.expect_verdict(property, &to_signals(&parts.concat()), verdict)
    }

    fn request(operation: Operation) -> SignalKind {
        SignalKind::Invoked(OpId(1), ClientId(0), operation)
    }

    fn credit() -> Vec<SignalKind> {
        let update = UpdateLogged { lsn: 1, txn: TxnId(1), account: 1, delta: 5 };
        [vec![request(TRANSFER)], custom(C, &update)].concat()
    }

    fn commit() -> Vec<SignalKind> {
        custom(C, &CommitLogged { lsn: 3, txn: TxnId(1) })
    }

    fn success(answer: Option<i64>) -> Vec<SignalKind> {
        vec![SignalKind::Ended(OpId(1), OpOutcome::Ok(answer))]
    }

    fn recovery(last_lsn: u64, balances: &[(u32, i64)]) -> Vec<SignalKind> {
        let balances =
            balances.iter().map(|&(account, value)| Balance { account, value }).collect();
        [
            vec![crash(C), boot(C), fact(C, Fact::Recovered(last_lsn))],
            custom(C, &Serves { balances }),
        ]
        .concat()
    }

    #[test]
    fn a_transfer_remains_exactly_if_its_commit_record_does() {
        let whole = [(0, -5), (1, 5)];
        expect(ATOMIC, "holds", &[credit(), commit(), recovery(3, &whole)]);
        expect(ATOMIC, "holds", &[credit(), commit(), recovery(2, &[])]);
        expect(ATOMIC, "violated", &[credit(), commit(), recovery(2, &whole)]);
        expect(ATOMIC, "violated", &[credit(), commit(), recovery(3, &[])]);
        let twice = recovery(3, &[(0, -10), (1, 10)]);
        expect(ATOMIC, "violated", &[credit(), commit(), commit(), twice]);
        let half = witness_message(expect(ATOMIC, "violated", &[credit(), recovery(1, &[(1, 5)])]));
        assert!(half.ends_with("it has the +5 of t1, which never committed"), "{half}");
    }

    #[test]
    fn an_acknowledgement_counts_even_if_it_arrives_after_the_recovery() {
        expect(ATOMIC, "violated", &[credit(), commit(), success(None), recovery(2, &[])]);
        expect(ATOMIC, "violated", &[credit(), commit(), recovery(2, &[]), success(None)]);
        expect(ATOMIC, "holds", &[credit(), commit(), recovery(2, &[]), commit(), success(None)]);
    }

    #[test]
    fn an_audit_must_return_zero() {
        expect(ATOMIC, "violated", &[vec![request(Operation::Audit)], success(Some(5))]);
    }

    #[test]
    fn only_a_transaction_may_change_what_the_next_recovery_restores() {
        expect(IDEMPOTENT, "holds", &[credit(), recovery(1, &[]), recovery(3, &[])]);
        expect(IDEMPOTENT, "violated", &[credit(), recovery(1, &[]), recovery(1, &[(1, -5)])]);
        let again = recovery(3, &[(0, -5), (1, 5)]);
        expect(IDEMPOTENT, "not_exercised", &[credit(), recovery(1, &[]), commit(), again]);
    }
}
