//! A bank: transfers move money between accounts, and reads return all balances at once.
//!
//! ```text
//!   transfer {"from":0,"to":1,"amount":5}      read -> {"0":95,"1":5}      audit -> 100
//!
//!   bank.total          every read sums to the initial total, or else to that of the first read
//!   bank.non_negative   no read shows a negative balance
//! ```
//!
//! Limits: balances do not show which transfers a read has seen, so a stale read or a transfer that
//! is lost as a whole goes unnoticed.

use super::{Call, InvariantResult, Workload, WorkloadError, anomaly, integer};
use crate::checkers::{
    history::isolation::{Anomaly, TransactionSummary},
    logs::{history::EventLog, records::RawValue},
    support::verdicts::pluralize,
};

enum Operation<'l> {
    Transfer,
    Read(Balances<'l>),
}

/// The result of a read.
struct Balances<'l> {
    value: RawValue<'l>,
    total: i128,
    /// The first account with a negative balance, and that balance.
    overdrawn: Option<(String, i128)>,
}

impl<'l> Balances<'l> {
    /// Parses an object, a list of balances or of `[account, balance]`, or a total. A null
    /// balance counts as zero.
    fn parse(value: RawValue<'l>) -> Result<Self, String> {
        let mut total = 0;
        let mut overdrawn = None;
        let mut add = |account: &dyn ToString, balance: &RawValue<'_>| {
            let balance = if *balance == RawValue::Null { 0 } else { integer(balance)? };
            total += balance;
            if balance < 0 && overdrawn.is_none() {
                overdrawn = Some((account.to_string(), balance));
            }
            Ok::<(), String>(())
        };
        match &value {
            RawValue::Map(accounts) => accounts.iter().try_for_each(|(name, it)| add(name, it))?,
            RawValue::List(all) => {
                all.iter().enumerate().try_for_each(|(at, it)| match it.as_list() {
                    Some([name, balance]) => add(name, balance),
                    _ => add(&at, it),
                })?;
            }
            other => total = integer(other)?,
        }
        Ok(Self { value, total, overdrawn })
    }

    fn has_accounts(&self) -> bool {
        !matches!(self.value, RawValue::Number(_))
    }
}

type Read<'a> = (&'a Call<Operation<'a>>, &'a Balances<'a>);

pub(super) fn check(
    log: &EventLog,
    initial: Option<RawValue<'_>>,
    allows_negative: bool,
) -> Result<Vec<InvariantResult>, WorkloadError> {
    let initial = initial.map(Balances::parse).transpose().map_err(|error| {
        WorkloadError::Initial(format!("a bank starts with a total or with balances, and {error}"))
    })?;
    let calls =
        Workload::Bank.read_calls(log, |invoke, result| match (invoke.function, result) {
            ("transfer", _) => Ok(Some(Operation::Transfer)),
            (_, None) | ("audit", Some(RawValue::Null)) => Ok(None),
            ("audit", Some(value)) | (_, Some(value @ (RawValue::Map(_) | RawValue::List(_)))) => {
                Ok(Some(Operation::Read(Balances::parse(value)?)))
            }
            (_, Some(other)) => Err(format!(
                "a read of a bank returns all balances, such as {{\"a\":95,\"b\":5}}, not {other}"
            )),
        })?;
    let reads: Vec<Read<'_>> = (calls.iter())
        .filter_map(|call| match &call.operation {
            Operation::Read(balances) => Some((call, balances)),
            Operation::Transfer => None,
        })
        .collect();
    let transfers = calls.len() - reads.len();
    // Without a transfer, reads say nothing about isolation.
    let exercised = |count: usize| if transfers == 0 { 0 } else { count };
    let initial = initial.map(|balances| balances.total);
    let compared = reads.len().saturating_sub(usize::from(initial.is_none()));
    let mut note = format!(
        "{}, {}",
        pluralize(transfers as u64, "transfer", "transfers"),
        pluralize(reads.len() as u64, "read", "reads")
    );
    match (initial, reads.first()) {
        (Some(total), _) => note = format!("{note}; the initial total is {total}"),
        (None, Some((_, first))) => note = format!("{note}; the first sums to {}", first.total),
        (None, None) => {}
    }
    let wrong_total = find_wrong_total(&reads, initial);
    let mut results =
        vec![InvariantResult::new("bank.total", wrong_total, exercised(compared), note)];
    if !allows_negative {
        let count = reads.iter().filter(|(_, balances)| balances.has_accounts()).count();
        let note = pluralize(count as u64, "read of all balances", "reads of all balances");
        let negative = reads.iter().find_map(negative_balance);
        results.push(InvariantResult::new("bank.non_negative", negative, exercised(count), note));
    }
    Ok(results)
}

fn find_wrong_total(reads: &[Read<'_>], initial: Option<i128>) -> Option<Anomaly> {
    let first = reads.first()?;
    let expected = initial.unwrap_or(first.1.total);
    let wrong = reads.iter().find(|(_, balances)| balances.total != expected)?;
    let total = wrong.1.total;
    let (sentence, members) = match initial {
        Some(_) => {
            (format!("T1 read a total of {total}, but the bank holds {expected}"), vec![wrong])
        }
        None => {
            (format!("T1 read a total of {expected}, and T2 one of {total}"), vec![first, wrong])
        }
    };
    Some(anomaly("wrong-total", sentence, members.into_iter().map(summarize).collect()))
}

fn negative_balance(read: &Read<'_>) -> Option<Anomaly> {
    let (account, balance) = read.1.overdrawn.as_ref()?;
    let sentence = format!(
        "T1 read a balance of {balance} in account {account}; add --allow-negative if overdrafts \
         are allowed"
    );
    Some(anomaly("negative-balance", sentence, vec![summarize(read)]))
}

fn summarize((call, balances): &Read<'_>) -> TransactionSummary {
    call.summary(format!("read -> {}", balances.value))
}
