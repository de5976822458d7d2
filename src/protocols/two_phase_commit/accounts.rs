//! The application that a participant runs: account balances and their locks.
//!
//! ```text
//!   prepare: compute the changes, lock the accounts ──▶ outcome: apply or discard them, unlock
//! ```

use super::{settings::WorkRound, *};
use crate::protocols::blocks::database::Mode;

/// Account balances and locks.
impl TwoPhaseCommit {
    /// Returns the operation's changes to this participant's accounts.
    pub(super) fn changes(&self, operation: Operation, ctx: &Ctx<'_>) -> Changes {
        let Operation::Transfer { from, to, amount } = operation else { return [None; 2] };
        let config = ctx.config();
        let change = |account, delta: i64| {
            let before = self.balance(account, config);
            let is_local = config.owner(account) == ctx.me();
            is_local.then_some(Change { account, before, after: before + delta })
        };
        [change(from, -amount), change(to, amount)]
    }

    pub(super) fn balance(&self, account: u32, config: &Config) -> i64 {
        self.balances.get(&account).copied().unwrap_or(config.opening_balance)
    }

    /// Returns whether to vote No: on a lock conflict, an overdraft or an injected rejection.
    pub(super) fn should_vote_no(&self, txn: Xid, changes: Changes, ctx: &mut Ctx<'_>) -> bool {
        let is_locked = |account| {
            self.locks.contains_key(&account)
                || !self.branches.locks.is_available(txn.key(), account, Mode::Exclusive)
        };
        let impossible =
            changes.iter().flatten().any(|change| is_locked(change.account) || change.after < 0);
        impossible
            || match &ctx.config().refuse {
                RefusalRule::Never => false,
                RefusalRule::Chance(chance) => ctx.chance("refuse", txn, *chance),
                RefusalRule::Always(names) => {
                    let first = ctx.config().participant(0).0;
                    let me = format!("p{}", ctx.me().0 - first + 1);
                    names.contains(&me)
                }
            }
    }

    pub(super) fn lock(&mut self, prepared: &PreparedTxn) {
        for change in prepared.changes() {
            self.locks.insert(change.account, prepared.txn);
        }
    }

    pub(super) fn restore_locks(&mut self, config: &Config) {
        for (_, prepared) in &self.in_doubt.clone() {
            self.lock(prepared);
            if config.work == WorkRound::First {
                self.restore_branch_locks(prepared);
            }
        }
    }

    /// Commits or discards a prepared transaction and releases its locks.
    pub(super) fn apply_outcome(&mut self, txn: Xid, decision: Decision) {
        if let Some(prepared) = self.in_doubt.remove(&txn)
            && decision == Decision::Commit
        {
            for change in prepared.changes() {
                self.balances.insert(change.account, change.after);
            }
            if let Some(versions) = &mut self.versions {
                versions.commit(&prepared);
            }
        }
        self.locks.retain(|_, holder| *holder != txn);
        if !self.forgets_outcomes {
            self.outcomes.insert(txn, decision);
        }
    }
}
