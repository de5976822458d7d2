//! A participant's side of the work round: its *branch* of each transaction, and the locks.
//!
//! ```text
//!   Execute ──▶ lock one account at a time ──▶ Executed or Rows ──▶ Prepare
//!                 └─ conflict ──▶ wait (`deadlocks.rs`), or roll back ──▶ Failed
//! ```
//!
//! A branch exists only in memory until it is prepared, so a crash erases it with its locks, and
//! the participant may roll it back at any time. A transfer's accounts stay locked from its
//! statements to its outcome, so its changes are computed, and an overdraft is refused, at the vote.

use super::{
    settings::{ConflictPolicy, WorkRound},
    work_round::statements,
    *,
};
use crate::{
    base::table::Set,
    protocols::blocks::database::{LockOutcome, Locks, Mode},
};

/// The branches that are not prepared, and the locks of all that had a work round.
#[derive(Clone, Debug, Default, Serialize)]
pub(super) struct Branches {
    pub(super) open: Table<TxnId, Branch>,
    pub(super) locks: Locks<u32>,
    /// The branches that have ended without preparing, whose late statements are ignored.
    ended: Set<Xid>,
    /// Those of them that have voted `ReadOnly`, and must do so again.
    read_only: Set<Xid>,
}

#[derive(Clone, Debug, Serialize)]
pub(super) struct Branch {
    pub(super) txn: Xid,
    executed: List<Statement>,
    /// The version of the participant's accounts that the branch has read.
    version: Option<u32>,
    pub(super) running: Option<Running>,
    /// The blockers that the checkers know of.
    pub(super) reported_blockers: List<TxnId>,
}

/// A statement that has not taken all of its locks.
#[derive(Clone, Debug, Serialize)]
pub(super) struct Running {
    statement: Statement,
    /// The accounts that it must still lock, the next one last.
    accounts: List<u32>,
}

impl Branches {
    pub(super) fn is_unused(&self) -> bool {
        self.open.is_empty() && self.ended.is_empty() && self.locks.is_empty()
    }
}

impl Branch {
    /// Returns the account whose lock the branch needs next.
    pub(super) fn next_account(&self) -> Option<u32> {
        self.running.as_ref()?.accounts.last().copied()
    }
}

/// Executing statements.
impl TwoPhaseCommit {
    pub(super) fn on_execute(&mut self, txn: Xid, statement: Statement, ctx: &mut Ctx<'_>) {
        if self.has_voted(txn) || self.branches.ended.contains(&txn) {
            return; // A late or duplicated statement.
        }
        let Some(accounts) = self.accounts_to_lock(statement, ctx) else { return };
        let branch = self.branches.open.or_insert_with(txn.key(), || {
            ctx.set_timer(ctx.config().work_limit(), Timer::WorkLimit(txn));
            let executed = List::new();
            Branch { txn, executed, version: None, running: None, reported_blockers: List::new() }
        });
        if branch.running.is_some() || branch.executed.contains(&statement) {
            return;
        }
        branch.running = Some(Running { statement, accounts });
        self.run_statement(txn.key(), ctx);
        self.report_waits(ctx);
    }

    /// Returns the accounts of a statement, the first one last, or `None` if the run has ended.
    fn accounts_to_lock(&self, statement: Statement, ctx: &mut Ctx<'_>) -> Option<List<u32>> {
        match statement {
            Statement::Debit { account, .. } | Statement::Credit { account, .. } => {
                Some(List::from([account]))
            }
            Statement::ReadAll => {
                let accounts = self.audited_accounts(ctx)?;
                let takes_locks = ctx.step(Step::LockReads);
                Some(accounts.iter().rev().copied().filter(|_| takes_locks).collect())
            }
        }
    }

    /// Takes the remaining locks of a branch's statement, and answers once it has all.
    fn run_statement(&mut self, key: TxnId, ctx: &mut Ctx<'_>) {
        let Some(branch) = self.branches.open.get_mut(&key) else { return };
        let Some(running) = &mut branch.running else { return };
        let statement = running.statement;
        let mode = if statement == Statement::ReadAll { Mode::Shared } else { Mode::Exclusive };
        while let Some(&account) = running.accounts.last() {
            // Without a work round, a transfer locks its accounts only when it prepares.
            let is_prepared =
                ctx.config().work == WorkRound::InPrepare && self.locks.contains_key(&account);
            if is_prepared || self.branches.locks.acquire(key, account, mode) == LockOutcome::Waits
            {
                return self.on_conflict(key, account, ctx);
            }
            running.accounts.pop();
        }
        branch.running = None;
        branch.executed.push(statement);
        let txn = branch.txn;
        if statement != Statement::ReadAll {
            return ctx.send(COORDINATOR, Message::Executed(txn, statement));
        }
        if let Some(reading) = self.read_accounts(txn, ctx) {
            let branch = self.branches.open.get_mut(&key).expect("reading ends no branch");
            branch.version = Some(reading.version);
            ctx.send(COORDINATOR, Message::Rows(txn, reading));
        }
    }

    fn on_conflict(&mut self, key: TxnId, account: u32, ctx: &mut Ctx<'_>) {
        match ctx.config().conflict {
            ConflictPolicy::Refuse => {
                self.roll_back(key, format_args!("account {account} is locked"), ctx);
            }
            ConflictPolicy::Wait(policy) => self.wait_for_lock(key, policy, ctx),
        }
    }
}

/// Checking a branch at the vote.
impl TwoPhaseCommit {
    /// Returns whether the participant still has all the work that the coordinator has seen it do.
    pub(super) fn has_all_work(&self, request: &PrepareRequest, ctx: &Ctx<'_>) -> bool {
        if request.version.is_some() {
            if self.branches.read_only.contains(&request.txn) {
                return true;
            }
            // After a crash, a duplicated statement may have read a later version.
            let branch = self.branches.open.get(&request.txn.key());
            return branch.is_some_and(|branch| branch.version == request.version);
        }
        ctx.config().work == WorkRound::InPrepare
            || self.executed_changes(request, ctx) == self.changes(request.operation, ctx)
    }

    /// Returns those of the operation's changes whose statements the branch has executed.
    pub(super) fn executed_changes(&self, request: &PrepareRequest, ctx: &Ctx<'_>) -> Changes {
        let Operation::Transfer { from, to, amount } = request.operation else { return [None; 2] };
        let branch = self.branches.open.get(&request.txn.key());
        let mut changes = self.changes(request.operation, ctx);
        for (change, statement) in changes.iter_mut().zip(statements(from, to, amount)) {
            change.take_if(|_| branch.is_none_or(|branch| !branch.executed.contains(&statement)));
        }
        changes
    }

    /// Ends a branch that has voted `ReadOnly`.
    #[inline]
    pub(super) fn leave_after_reading(&mut self, request: &PrepareRequest, ctx: &mut Ctx<'_>) {
        if request.version.is_some() {
            self.branches.read_only.insert(request.txn);
        }
        self.end_branch(request.txn, ctx);
    }

    /// Makes a branch part of a prepared transaction, which keeps its locks.
    pub(super) fn hand_over_branch(&mut self, txn: Xid, ctx: &mut Ctx<'_>) {
        if self.branches.locks.waits(txn.key()) {
            return self.release_branch(txn, ctx); // Only if a step is omitted.
        }
        self.close_branch(txn.key(), ctx);
    }

    /// Makes statements wait for a transaction that was prepared before a crash.
    pub(super) fn restore_branch_locks(&mut self, prepared: &PreparedTxn) {
        let key = prepared.txn.key();
        for Change { account, .. } in prepared.changes() {
            // If a step is omitted, two prepared transactions can share an account.
            if self.branches.locks.is_available(key, account, Mode::Exclusive) {
                _ = self.branches.locks.acquire(key, account, Mode::Exclusive);
            }
        }
    }
}

/// Ending a branch.
impl TwoPhaseCommit {
    pub(super) fn on_work_limit(&mut self, txn: Xid, ctx: &mut Ctx<'_>) {
        if ctx.step(Step::ExpireWork) {
            let limit = ctx.config().work_limit();
            self.roll_back(txn.key(), format_args!("it was not prepared within {limit}"), ctx);
        }
    }

    /// Aborts a branch that is not prepared, and tells the coordinator.
    pub(super) fn roll_back(&mut self, key: TxnId, reason: fmt::Arguments<'_>, ctx: &mut Ctx<'_>) {
        let Some(&Branch { txn, .. }) = self.branches.open.get(&key) else { return };
        ctx.note(|| txn.remark(format!("rolled back {txn}: {reason}")));
        ctx.emit(Fact::Declined(txn.request()));
        ctx.send(COORDINATOR, Message::Failed(txn));
        self.end_branch(txn, ctx);
    }

    /// Ends a branch that will not prepare, even if its first statement has yet to arrive.
    #[inline]
    pub(super) fn end_branch(&mut self, txn: Xid, ctx: &mut Ctx<'_>) {
        if ctx.config().has_work_rounds() {
            self.branches.ended.insert(txn);
            self.release_branch(txn, ctx);
        }
    }

    /// Releases the locks of a transaction's work round, and resumes the statements that waited.
    #[inline]
    pub(super) fn release_branch(&mut self, txn: Xid, ctx: &mut Ctx<'_>) {
        if !ctx.config().has_work_rounds() {
            return;
        }
        self.close_branch(txn.key(), ctx);
        for granted in self.branches.locks.release(txn.key()) {
            self.run_statement(granted, ctx);
        }
        self.report_waits(ctx);
    }

    fn close_branch(&mut self, key: TxnId, ctx: &mut Ctx<'_>) {
        if let Some(mut branch) = self.branches.open.remove(&key) {
            ctx.cancel_timer(Timer::WorkLimit(branch.txn));
            deadlocks::report_blockers(&mut branch, List::new(), ctx);
        }
    }
}
