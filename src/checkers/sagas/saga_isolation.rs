//! Detects dirty reads and lost updates between concurrent sagas.
//!
//! ```text
//!   saga 1   ├ moves x by −5 ┤                    ├ undoes: x by +5 ┤
//!   saga 2                    ├ moves x by −1 ┤                         saga.dirty_read
//!
//!   saga 1   ├ x: 9 → 4 ┤                         ├ undoes: x := 9 ┤
//!   saga 2                ├ x: 4 → 3 ┤                                  saga.lost_update
//! ```
//!
//! A step that changes a balance also reads it. The read is *dirty* if the balance includes a
//! change that another saga later compensates. An update is *lost* if, after another saga changed a
//! balance, a compensation applies anything but the inverse of its own saga's change. Sagas rule
//! out neither (Garcia-Molina & Salem 1987 give up isolation), so a scenario uses this check to
//! count the anomalies or to verify a countermeasure.
//!
//! A full serializability check (Adya 1999) with sagas as transactions would fail every run, and
//! only these two anomalies have countermeasures in the literature.
//!
//! Limits: a refused step is not checked, although it may have read dirty data. Effects lost in a
//! crash still count.

use crate::{
    base::order::Order as _,
    checkers::{
        prelude::*,
        support::{
            evidence::{self, IndexedSignal, ensure},
            verdicts::{check_result, pluralize},
            wording::witness,
        },
    },
    vocabulary::sentences::describe_balance,
};
use std::sync::Arc;

const DIRTY_READ: &str = "saga.dirty_read";
const LOST_UPDATE: &str = "saga.lost_update";
const SOURCE: &str = "Richardson 2018, Microservices Patterns, section 4.3";

/// The check's registry entry.
pub(crate) const ENTRY: CheckEntry = CheckEntry {
    name: "SagaIsolation",
    properties: &[
        PropertyInfo {
            name: DIRTY_READ,
            demands: "no step updates a balance that includes another saga's change that is later \
                      compensated",
            exercised_by: "steps that update a balance that another saga changed before",
            source: SOURCE,
        },
        PropertyInfo {
            name: LOST_UPDATE,
            demands: "a compensation reverts only its own saga's change to a balance",
            exercised_by: "compensations of balance changes",
            source: SOURCE,
        },
    ],
    build: |text, named, catalog| {
        named.decode::<NoSettings>(text)?;
        Ok(Box::new(SagaIsolation {
            catalog: Arc::clone(catalog),
            last_compensation: None,
            accounts: Table::new(),
        }))
    },
};

struct SagaIsolation {
    catalog: Arc<Catalog>,
    /// The latest compensation and its saga. Balance changes in the same event belong to it.
    last_compensation: Option<(Signal, u64)>,
    /// The changes to each account, in order.
    accounts: Table<u32, Vec<BalanceChange>>,
}

/// A saga's change to an account balance.
#[derive(Clone, Copy)]
struct BalanceChange {
    saga: u64,
    delta: i64,
    direction: Direction,
    signal: Signal,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Direction {
    Forward,
    Compensation,
}

impl Checker for SagaIsolation {
    fn reset(&mut self) {
        self.last_compensation = None;
        self.accounts.clear();
    }

    fn on_signal(&mut self, signal: &Signal) {
        let SignalKind::Stated(_, fact) = signal.what else { return };
        match fact {
            Fact::UndidStep(saga, _) => self.last_compensation = Some((*signal, saga)),
            Fact::Moves { saga, account, by } => {
                let is_compensation = self.last_compensation.is_some_and(|(undo, of)| {
                    of == saga && (undo.at, undo.event) == (signal.at, signal.event)
                });
                let direction =
                    if is_compensation { Direction::Compensation } else { Direction::Forward };
                let moves = self.accounts.entry_or_default(account);
                moves.push(BalanceChange { saga, delta: by, direction, signal: *signal });
            }
            _ => {}
        }
    }

    fn finish(&mut self, _: &EndOfRun<'_>) -> Vec<CheckResult> {
        vec![self.dirty_reads(), self.lost_updates()]
    }

    fn recheck(&self, property: &str, witness: &Witness, signals: &[Signal]) -> Result<(), String> {
        if property != DIRTY_READ && property != LOST_UPDATE {
            return evidence::no_such_property(property);
        }
        evidence::verify_any_match(witness, signals, |cited| {
            let mut cited = cited.to_vec();
            cited.order_by_key(|(position, _)| *position);
            let [first, between, last] = cited.as_slice() else {
                return Err("three changes of a balance are needed".to_owned());
            };
            let [one, other, undo] =
                [as_balance_change(first)?, as_balance_change(between)?, as_balance_change(last)?];
            ensure(one.1 == other.1 && other.1 == undo.1, "they are of different balances")?;
            ensure(one.0 == undo.0 && one.0 != other.0, "they are not of two sagas")?;
            let undoes = |found: &IndexedSignal| {
                signals[..found.0].iter().any(|signal| {
                let same = (signal.at, signal.event) == (found.1.at, found.1.event);
                same && matches!(signal.what, SignalKind::Stated(_, Fact::UndidStep(of, _)) if of == undo.0)
            })
            };
            ensure(undoes(last) && !undoes(first), "nothing is taken back")?;
            if property == DIRTY_READ {
                return Ok(());
            }
            let own: i128 =
                signals[..last.0].iter().filter_map(|signal| own_delta(signal, one)).sum();
            ensure(i128::from(undo.2) != -own, "it takes back what it did")
        })
    }
}

fn saga_name(change: &Signal) -> String {
    as_balance_change(&(0, *change))
        .map_or("a saga".to_owned(), |(saga, ..)| format!("saga {saga}"))
}

fn account_name(catalog: &Catalog, change: &Signal) -> String {
    let account = as_balance_change(&(0, *change)).map(|(_, account, _)| account);
    account.map_or("an account".to_owned(), |account| describe_balance(catalog, account))
}

/// Returns the saga, account and delta of a cited balance change.
fn as_balance_change(found: &IndexedSignal) -> Result<(u64, u32, i64), String> {
    match found.1.what {
        SignalKind::Stated(_, Fact::Moves { saga, account, by }) => Ok((saga, account, by)),
        _ => Err("a cited event changes no balance".to_owned()),
    }
}

fn own_delta(signal: &Signal, (saga, account, _): (u64, u32, i64)) -> Option<i128> {
    match signal.what {
        SignalKind::Stated(_, Fact::Moves { saga: of, account: at, by })
            if (of, at) == (saga, account) =>
        {
            Some(by.into())
        }
        _ => None,
    }
}

impl SagaIsolation {
    fn dirty_reads(&self) -> CheckResult {
        let mut reads = 0;
        let mut dirty = 0;
        let mut first = None::<[Signal; 3]>;
        for moves in self.accounts.values() {
            // The index of each saga's first compensation.
            let mut compensations: Table<u64, usize> = Table::new();
            for (index, one) in
                moves.iter().enumerate().filter(|(_, one)| one.direction == Direction::Compensation)
            {
                compensations.or_insert_with(one.saga, || index);
            }
            let mut later_undone: Vec<(&BalanceChange, usize)> = Vec::new();
            for (index, read) in moves.iter().enumerate() {
                later_undone.extend(compensations.get(&read.saga).map(|&undo| (read, undo)));
                later_undone.retain(|&(_, undo)| index < undo);
                if read.direction == Direction::Compensation
                    || moves[..index].iter().all(|one| one.saga == read.saga)
                {
                    continue;
                }
                reads += 1;
                let found = later_undone.iter().rfind(|(one, _)| one.saga != read.saga);
                let found = found.map(|&(one, undo)| [one.signal, read.signal, moves[undo].signal]);
                dirty += u64::from(found.is_some());
                first = first.or(found);
            }
        }
        let violation = first.map(|[one, read, undo]| {
            let message = format!(
                "{} updated {} at {}, when it included a change that {} made at {} and \
                 compensated at {}",
                saga_name(&read),
                account_name(&self.catalog, &read),
                read.at,
                saga_name(&one),
                one.at,
                undo.at
            );
            witness(message, &[one, read, undo])
        });
        let note = format!(
            "{}, with {}",
            pluralize(reads, "update of a shared balance", "updates of shared balances"),
            pluralize(dirty, "dirty read", "dirty reads")
        );
        check_result(DIRTY_READ, violation, reads, note)
    }

    fn lost_updates(&self) -> CheckResult {
        let mut compensations = 0;
        let mut lost = 0;
        let mut first = None::<[Signal; 3]>;
        for moves in self.accounts.values() {
            for (index, undo) in
                moves.iter().enumerate().filter(|(_, one)| one.direction == Direction::Compensation)
            {
                compensations += 1;
                let own = moves[..index].iter().filter(|one| one.saga == undo.saga);
                let sum: i128 = own.clone().map(|one| i128::from(one.delta)).sum();
                let Some(start) = moves[..index].iter().position(|one| one.saga == undo.saga)
                else {
                    continue;
                };
                let other = moves[start..index].iter().find(|one| one.saga != undo.saga);
                let found = other.filter(|_| i128::from(undo.delta) != -sum);
                lost += u64::from(found.is_some());
                first =
                    first.or(found.map(|other| [moves[start].signal, other.signal, undo.signal]));
            }
        }
        let violation = first.map(|[one, other, undo]| {
            let message = format!(
                "{} changed {} at {}; its compensation at {} overwrote the update that {} made at \
                 {}",
                saga_name(&one),
                account_name(&self.catalog, &one),
                one.at,
                undo.at,
                saga_name(&other),
                other.at
            );
            witness(message, &[one, other, undo])
        });
        let note = format!(
            "{} in {}",
            pluralize(lost, "lost update", "lost updates"),
            pluralize(compensations, "compensation", "compensations")
        );
        check_result(LOST_UPDATE, violation, compensations, note)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::checkers::support::litmus::*;

    /// Returns an event in which `saga` changes the balance of account 3 by `by`.
    fn moves(saga: u64, by: i64) -> SignalKind {
        fact(P1, Fact::Moves { saga, account: 3, by })
    }
    /// Returns an event in which `saga` compensates its step 0.
    fn undid(saga: u64) -> SignalKind {
        fact(P1, Fact::UndidStep(saga, 0))
    }

    /// Builds checker input in which the entries of each group share one timestamp and event id, so
    /// that they happen atomically.
    fn grouped_signals(parts: &[&[SignalKind]]) -> Vec<Signal> {
        let mut signals = to_signals(&parts.iter().map(|part| part[0]).collect::<Vec<_>>());
        for (index, part) in parts.iter().enumerate().rev() {
            for &what in &part[1..] {
                signals.insert(index + 1, Signal { what, ..signals[index] });
            }
        }
        signals
    }

    #[test]
    fn change_of_a_later_compensated_balance_is_a_dirty_read() {
        let case = CheckCase::of("SagaIsolation");
        let dirty = [&[moves(1, -5)][..], &[moves(2, -1)], &[undid(1), moves(1, 5)]];
        let result = case.expect_verdict(DIRTY_READ, &grouped_signals(&dirty), "violated");
        assert_eq!(result.note, "1 update of a shared balance, with 1 dirty read");
        let clean = [&[moves(1, -5)][..], &[undid(1), moves(1, 5)], &[moves(2, -1)]];
        case.expect_verdict(DIRTY_READ, &grouped_signals(&clean), "holds");
        case.expect_verdict(DIRTY_READ, &grouped_signals(&dirty[..2]), "holds");
        case.expect_verdict(DIRTY_READ, &grouped_signals(&dirty[..1]), "not_exercised");
    }

    #[test]
    fn a_compensation_that_restores_an_old_value_loses_intervening_updates() {
        let case = CheckCase::of("SagaIsolation");
        let begun = [&[moves(1, -5)][..], &[moves(2, -1)]];
        let lost = [begun[0], begun[1], &[undid(1), moves(1, 6)]];
        let result = case.expect_verdict(LOST_UPDATE, &grouped_signals(&lost), "violated");
        assert_eq!(result.note, "1 lost update in 1 compensation");
        let kept = [begun[0], begun[1], &[undid(1), moves(1, 5)]];
        case.expect_verdict(LOST_UPDATE, &grouped_signals(&kept), "holds");
        case.expect_verdict(LOST_UPDATE, &grouped_signals(&begun), "not_exercised");
    }

    #[test]
    fn changes_of_different_balances_do_not_conflict() {
        let of = |saga, account, by| fact(P1, Fact::Moves { saga, account, by });
        for accounts in [[3, 3, 4], [4, 3, 3], [3, 4, 3]] {
            let [one, other, undo] = accounts;
            let parts = [&[of(1, one, -5)][..], &[of(2, other, -1)], &[undid(1), of(1, undo, 6)]];
            let verdict = if other == one { "holds" } else { "not_exercised" };
            CheckCase::of("SagaIsolation").expect_verdict(
                DIRTY_READ,
                &grouped_signals(&parts),
                verdict,
            );
            CheckCase::of("SagaIsolation").expect_verdict(
                LOST_UPDATE,
                &grouped_signals(&parts),
                "holds",
            );
        }
    }
}
