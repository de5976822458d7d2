//! The coordinator's work round, in which participants lock and execute before the vote.
//!
//! ```text
//!   transfer   Execute(debit) ─▶ Executed ─▶ Execute(credit) ─▶ Executed ─▶ Prepare
//!   audit      Execute(read) to all ─▶ Rows from all ─▶ Prepare
//!   either     Failed, or the deadline ─▶ abort
//! ```
//!
//! An audit always has a work round. If it read inside `Prepare`, a read-only voter would release
//! its locks before the others had read. No participant is prepared during the round, so an abort
//! is never acknowledged, whatever the presumption. `branches.rs` has the participants' side.

use super::{
    audits::Reading,
    settings::{ConflictPolicy, WorkRound},
    *,
};

/// The part of a transaction that one participant executes.
#[derive(Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum Statement {
    /// Takes money from an account.
    Debit {
        /// The payer's account.
        account: u32,
        /// The amount.
        amount: i64,
    },
    /// Adds money to an account.
    Credit {
        /// The payee's account.
        account: u32,
        /// The amount.
        amount: i64,
    },
    /// Reads all of the participant's accounts.
    ReadAll,
}

/// A transaction in its work round.
#[derive(Clone, Debug, Serialize)]
pub(super) struct Round {
    txn: Xid,
    operation: Operation,
    statement: Statement,
    /// The participants that have not yet executed the statement.
    pub(super) awaited: NodeSet,
    readings: List<(NodeId, Reading)>,
}

/// Returns a transfer's statements, in their order.
pub(super) const fn statements(from: u32, to: u32, amount: i64) -> [Statement; 2] {
    [Statement::Debit { account: from, amount }, Statement::Credit { account: to, amount }]
}

/// Returns the statement with which an operation's work round begins, if it has one.
#[inline]
pub(super) fn first_statement(operation: Operation, config: &Config) -> Option<Statement> {
    match operation {
        Operation::Transfer { from, to, amount } if config.work == WorkRound::First => {
            Some(statements(from, to, amount)[0])
        }
        Operation::Audit if config.audited.is_some() => Some(Statement::ReadAll),
        _ => None,
    }
}

impl TwoPhaseCommit {
    pub(super) fn start_round(
        &mut self,
        txn: Xid,
        operation: Operation,
        statement: Statement,
        ctx: &mut Ctx<'_>,
    ) {
        let awaited = NodeSet::EMPTY;
        self.rounds
            .insert(txn, Round { txn, operation, statement, awaited, readings: List::new() });
        self.send_statement(txn, statement, ctx);
        let config = ctx.config();
        let deadline = match config.conflict {
            ConflictPolicy::Refuse => config.vote_deadline,
            ConflictPolicy::Wait(_) => config.work_limit(),
        };
        ctx.set_timer(deadline, Timer::WorkDue(txn));
    }

    fn send_statement(&mut self, txn: Xid, statement: Statement, ctx: &mut Ctx<'_>) {
        let round = self.rounds.get_mut(&txn).expect("the transaction is in its work round");
        let config = ctx.config();
        round.statement = statement;
        round.awaited = match statement {
            Statement::Debit { account, .. } | Statement::Credit { account, .. } => {
                NodeSet::of(config.owner(account))
            }
            Statement::ReadAll => config.cohort(round.operation),
        };
        ctx.broadcast(round.awaited, &Message::Execute(round.txn, statement));
    }

    pub(super) fn on_executed(&mut self, txn: Xid, statement: Statement, ctx: &mut Ctx<'_>) {
        let Some(round) = self.rounds.get(&txn).filter(|round| round.statement == statement) else {
            return; // A duplicate, or too late.
        };
        match (statement, round.operation) {
            (Statement::Debit { .. }, Operation::Transfer { from, to, amount }) => {
                self.send_statement(txn, statements(from, to, amount)[1], ctx);
            }
            _ => self.complete_round(txn, ctx),
        }
    }

    pub(super) fn on_rows(&mut self, from: NodeId, txn: Xid, reading: Reading, ctx: &mut Ctx<'_>) {
        let Some(round) = self.rounds.get_mut(&txn) else { return };
        if round.statement != Statement::ReadAll || !round.awaited.contains(from) {
            return;
        }
        round.awaited.remove(from);
        round.readings.push((from, reading));
        if round.awaited.is_empty() {
            self.complete_round(txn, ctx);
        }
    }

    fn complete_round(&mut self, txn: Xid, ctx: &mut Ctx<'_>) {
        let round = self.rounds.remove(&txn).expect("the transaction is in its work round");
        let Round { txn, operation, statement, readings, .. } = round;
        ctx.cancel_timer(Timer::WorkDue(txn));
        if statement == Statement::ReadAll {
            self.readings.insert(txn, readings);
        }
        self.start_voting(txn, operation, NodeSet::EMPTY, ctx);
    }

    /// Aborts a transaction in its work round. The participants in `failed` have rolled back.
    pub(super) fn abort_round(
        &mut self,
        txn: Xid,
        failed: NodeSet,
        trigger: DecisionTrigger,
        ctx: &mut Ctx<'_>,
    ) {
        let Some(Round { txn, operation, .. }) = self.rounds.remove(&txn) else { return };
        ctx.cancel_timer(Timer::WorkDue(txn));
        let votes = VoteTally::new(txn, Presume::Abort, ctx.config().cohort(operation));
        let is_audit = operation == Operation::Audit;
        self.vote_tallies.insert(txn, VoteTally { is_audit, no: failed, ..votes });
        self.decide(txn, Decision::Abort, trigger, ctx);
    }
}
