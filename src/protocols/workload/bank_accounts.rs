//! Bank accounts: clients open and close accounts, deposit, withdraw, transfer, correct and read
//! balances.
//!
//! ```text
//!   BankAccounts(clients: 2, rate: "50/s", accounts: 4, transfers: "20%")
//!
//!   first: each client opens its share of the accounts; then one draw:
//!   │ reads │ old balances │ withdrawals │ transfers │ corrections │ closes │ time travel │ deposits │
//! ```
//!
//! Clients do not track balances, so they also send invalid commands, such as overdrafts, that the
//! bank must reject.
//!
//! Limits: accounts are chosen uniformly.

use super::pacing::{paced, paced_workload, reject_settings};
use crate::{
    engine::events::{custom::CustomType as _, request_kinds::RequestKind},
    protocols::workload::prelude::*,
    vocabulary::patterns::{BalanceAsOf, BalanceAt, Close, Correct, Deposit, Open, Withdraw},
};
use std::sync::Arc;

/// The workload's registry entry.
pub(super) const ENTRY: WorkloadEntry = WorkloadEntry {
    name: "BankAccounts",
    summary: "clients deposit, withdraw and transfer money, and query balances",
    build,
};

paced! {
    /// Settings of the `BankAccounts` workload.
    BankAccounts(operations_max: Bounds::NONE) {
        /// The number of accounts.
        accounts: u32 = 4 => Bounds::from(2),
        /// The largest amount; the smallest is 1.
        amount_max: u32 = 10 => Bounds::from(1),
        /// The share of queries for the current balance.
        reads: Probability = Probability::from_ratio(1, 10),
        /// The share of queries for the balance at an early version of an account.
        old_balances: Probability = Probability::from_ratio(1, 20),
        /// The share of withdrawals.
        withdrawals: Probability = Probability::from_ratio(3, 10),
        /// The share of transfers to another account.
        transfers: Probability = Probability::from_ratio(1, 10),
        /// The share of corrections, which adjust the last deposit by 1 up or down.
        corrections: Probability = Probability::NEVER,
        /// The share of attempts to close an account.
        closes: Probability = Probability::NEVER,
        /// The share of queries for the balance as of a random time between the start of the run
        /// and `until` (1 s if `until` is unset). The time may still lie in the future.
        time_travel: Probability = Probability::NEVER,
    }
}

fn build(text: &str, named: &NamedValue<'_>) -> Result<Arc<dyn Workload>, Vec<Diagnostic>> {
    let settings: BankAccounts = named.settings(text)?;
    let shares = settings.shares();
    let sum: u128 = shares.iter().map(|(share, _)| u128::from(share.as_word())).sum();
    // Allow a rounding error of one unit per share.
    if sum > (1 << 64) + shares.len() as u128 {
        return reject_settings(named, "the shares add up to more than 100%");
    }
    paced_workload(&settings, settings.clone(), named)
}

impl BankAccounts {
    fn shares(&self) -> [(Probability, RequestKind); 7] {
        [
            (self.reads, RequestKind::Read),
            (self.old_balances, RequestKind::Word(BalanceAt::INFO)),
            (self.withdrawals, RequestKind::Word(Withdraw::INFO)),
            (self.transfers, RequestKind::Transfer),
            (self.corrections, RequestKind::Word(Correct::INFO)),
            (self.closes, RequestKind::Word(Close::INFO)),
            (self.time_travel, RequestKind::Word(BalanceAsOf::INFO)),
        ]
    }

    /// Returns the account that this operation opens, if the client has any left to open.
    fn account_to_open(&self, draw: &OperationRng<'_>) -> Option<u32> {
        let account = draw.nth() * u64::from(self.clients) + u64::from(draw.client().0);
        u32::try_from(account).ok().filter(|account| *account < self.accounts)
    }
}

impl OperationGenerator for BankAccounts {
    fn kinds(&self) -> Vec<RequestKind> {
        let shares = self.shares().into_iter();
        let enabled =
            shares.filter(|(share, _)| *share != Probability::NEVER).map(|(_, kind)| kind);
        enabled.chain([Open::INFO, Deposit::INFO].map(RequestKind::Word)).collect()
    }

    fn operation(&self, draw: &mut OperationRng<'_>) -> Operation {
        if let Some(account) = self.account_to_open(draw) {
            return Open { account }.operation();
        }
        let account = draw.below("account", self.accounts.into()) as u32;
        let amount = 1 + draw.below("amount", self.amount_max.into()) as i64;
        let mut rest = draw.draw_u64("kind");
        let drawn = self.shares().into_iter().find(|(share, _)| {
            let hit = share.happens(rest);
            rest = rest.saturating_sub(share.as_word());
            hit
        });
        match drawn.map(|(_, kind)| kind) {
            Some(RequestKind::Read) => Operation::Read { key: account },
            Some(RequestKind::Transfer) => {
                let others = u64::from(self.accounts) - 1;
                let to = (account + 1 + draw.below("to", others) as u32) % self.accounts;
                Operation::Transfer { from: account, to, amount }
            }
            Some(kind) if kind == RequestKind::Word(BalanceAt::INFO) => {
                let version = draw.below("version", 30) as i64;
                BalanceAt { account, version }.operation()
            }
            Some(kind) if kind == RequestKind::Word(Withdraw::INFO) => {
                Withdraw { account, amount }.operation()
            }
            Some(kind) if kind == RequestKind::Word(Correct::INFO) => {
                let by = if amount % 2 == 0 { 1 } else { -1 };
                Correct { account, by }.operation()
            }
            Some(kind) if kind == RequestKind::Word(BalanceAsOf::INFO) => {
                let latest = self.until.unwrap_or(Duration::from_secs(1));
                let millis = draw.below("millis", latest.as_nanos() / 1_000_000 + 1);
                BalanceAsOf { account, millis }.operation()
            }
            Some(_) => Close { account }.operation(),
            None => Deposit { account, amount }.operation(),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::protocols::workload::pacing::tests::{operations, workload};

    #[test]
    fn accounts_are_opened_first_and_each_once() {
        let text = "BankAccounts(clients: 2, accounts: 5)";
        let opened = |client| {
            let invoked = operations(&ENTRY, text, client, 10);
            let opens = |invoked: &&Operation| {
                let Operation::Own { kind, .. } = invoked else { return false };
                *kind == Open::INFO.kind
            };
            invoked.iter().take_while(opens).count()
        };
        assert_eq!([opened(0), opened(1)], [3, 2]);
    }

    #[test]
    fn shares_above_one_are_rejected() {
        let text = r#"BankAccounts(withdrawals: "60%", transfers: "40%")"#;
        assert!(workload(&ENTRY, text).is_err());
        assert!(workload(&ENTRY, "BankAccounts()").is_ok());
    }
}
